"""Files and snapshots that do not fit into the container. A cache evicts keys while it loads, and other servers report why they cannot."""

import random

import pytest

from support.backups import FAR_MS, new_server, send
from support.memory_group import MemoryGroup
from support.peak_memory import MB, evicted_keys
from support.process import Server
from support.scenario import contains, equal
from support.wait import eventually

pytestmark = pytest.mark.extended

VALUE = random.Random(1).randbytes(10_000)
DOES_NOT_FIT = "the data does not fit into the container's memory of 40.0 MiB"
CACHE = {"maxmemory": "20mb", "maxmemory_policy": "allkeys-lru"}


def strings(megabytes, *more, value=VALUE):
    return [("SET", f"string:{number}", value, *more) for number in range(megabytes * MB // len(value))]


def stopped_with(options, writes, **more):
    server = new_server(options, **{"save": "3600 1", "rdbcompression": "no", "auto_aof_rewrite_percentage": 0} | more)
    send(server, writes)
    equal(server.terminate(), 0)
    return server


def put_into_container(server, megabytes=40):
    group = MemoryGroup(megabytes * MB)
    server.prefix = group.prefix()
    return group


def check_refusal(server, reason, **more):
    group = put_into_container(server)
    server.options |= {name.replace("_", "-"): value for name, value in more.items()}
    equal((server.launch().wait(), group.kills()), (1, 0))
    for text in (DOES_NOT_FIT, reason, "Raise the container's memory limit"):
        contains(server.log().splitlines()[-1], text)


def read_collections(server):
    with server.client() as client:
        keys = [key for key in client.ok("KEYS", "*") if not key.startswith(b"string:")]
        reads = [("LRANGE", key, 0, -1) if key.startswith(b"list") else ("GET", key) for key in keys]
        return dict(zip(keys, zip(client.pipeline(reads), client.pipeline(("PEXPIRETIME", key) for key in keys))))


@pytest.mark.parametrize("repeats", [1, 800])
def test_a_cache_evicts_while_it_loads_an_rdb_file(options, repeats):
    value = VALUE * repeats
    server = stopped_with(options, strings(140, value=value))
    group = put_into_container(server, 100)
    server.start(maxmemory="64mb", maxmemory_policy="allkeys-lru")
    assert server.call("DBSIZE") > (55 if repeats == 1 else 30) * MB // len(value)
    any_value = server.call("EVAL_RO", "return redis.call('get', redis.call('randomkey'))", 0)  # evictions may still go on
    equal((any_value == value, group.kills()), (True, 0))
    contains(server.log(), "keys were evicted during the load")


@pytest.mark.parametrize("settings, megabytes", [(CACHE, 80), ({}, 87)])
def test_a_file_that_fits_is_loaded_whole(options, settings, megabytes):
    writes = strings(megabytes)
    server = stopped_with(options, writes)
    put_into_container(server, 100)
    server.start(**settings)
    contains(server.log(), f"seconds, {len(writes)} keys")


def test_a_server_that_may_not_evict_reports_why_it_cannot_start(options):
    writes = strings(50)
    server = stopped_with(options, writes)
    check_refusal(server, "maxmemory-policy is noeviction")
    check_refusal(server, "finds no more keys to evict", maxmemory_policy="volatile-lru")
    server.prefix = []
    equal(server.start().call("DBSIZE"), len(writes))


def changes(chance, count):
    """Commands that depend on the old values of their keys, some of them in transactions and across databases."""
    for step in range(count):
        first, second = (f"list:{number}" for number in chance.sample(range(300), 2))
        counter, other = (f"counter:{number}" for number in chance.sample(range(300), 2))
        yield from chance.choice(
            [
                [("RPUSH", first, step), ("INCR", counter)],
                [("RPUSH", first, step), ("LMOVE", first, second, "LEFT", "RIGHT")],
                [("SET", counter, step, "PXAT", FAR_MS + step), ("DEL", first)],
                [("SET", counter, step, "KEEPTTL")],
                [("MULTI",), ("SET", other, 1), ("INCR", counter), ("RENAME", counter, other), ("INCR", other), ("EXEC",)],
                [("COPY", counter, other, "DB", 1, "REPLACE"), ("DEL", other), ("SELECT", 1), ("MOVE", other, 0), ("SELECT", 0)],
                [("RPUSH", first, step), ("SORT", first, "BY", "nosort", "GET", "counter:*", "STORE", f"list-sorted:{step}")],
            ]
        )


def test_evictions_leave_no_partial_values_in_memory_or_in_the_aof(options):
    chance, filling = random.Random(1), strings(60)
    writes = [*changes(chance, 2000), *filling[:4000], *changes(chance, 150), *filling[4000:], *changes(chance, 150)]
    server = stopped_with(options, writes, appendonly="yes", save="")
    expected = read_collections(server.start())
    equal(server.terminate(), 0)

    group = put_into_container(server)
    server.start(maxmemory="20mb", maxmemory_policy="allkeys-random")
    server.call("CONFIG", "SET", "maxmemory", 0)
    loaded = read_collections(server)
    assert 50 < len(loaded) < len(expected) - 50
    equal(loaded, {key: expected.get(key) for key in loaded})

    send(server, [("RPUSH", f"list:{number}", "new") for number in range(300)])
    in_memory = read_collections(server)
    equal((server.terminate(), group.kills()), (0, 0))
    server.prefix = []
    equal(read_collections(server.start(maxmemory=0)), in_memory)


def test_a_key_without_a_ttl_is_never_lost_under_a_volatile_policy(options):
    writes = [("SET", "kept", 1), *strings(50, "PXAT", FAR_MS), ("INCR", "kept")]
    server = stopped_with(options, writes, appendonly="yes", save="")
    put_into_container(server)
    equal(server.start(maxmemory="20mb", maxmemory_policy="volatile-lru").call("GET", "kept"), b"2")
    server = stopped_with(options, writes + [("PERSIST", key) for _, key, *_ in writes[1:100]], appendonly="yes", save="")
    check_refusal(server, "may need a key that was evicted", maxmemory="20mb", maxmemory_policy="volatile-random")


def test_a_replica_does_not_keep_the_keys_that_its_primary_has_evicted_during_the_load(options):
    primary = new_server(options, save="3600 1", rdbcompression="no", repl_diskless_sync_delay=0)
    replica = Server(options.server, replicaof=[primary.host, primary.port]).start()
    eventually(lambda: replica.info("replication")["master_link_status"] == "up")
    writes = strings(50)
    send(primary, writes)
    eventually(lambda: replica.call("DBSIZE") == len(writes))
    equal(primary.terminate(), 0)
    put_into_container(primary)
    primary.start(**CACHE)
    assert evicted_keys(primary) > 0
    eventually(lambda: replica.client()("DBSIZE") == primary.call("DBSIZE"), 60, "both have the same keys")
    equal(primary.info("stats")["sync_partial_ok"], "0")


def test_a_replica_survives_a_snapshot_that_does_not_fit(options):
    primary, writes = new_server(options, rdbcompression="no", repl_diskless_sync_delay=0), strings(50)
    send(primary, writes)
    replica = Server(options.server, replicaof=[primary.host, primary.port])
    group = put_into_container(replica)
    replica.start()
    eventually(lambda: DOES_NOT_FIT in replica.log() or not replica.running(), 60, "the replica gives up")
    equal(group.kills(), 0)
    equal(replica.info("replication")["master_link_status"], "down")
