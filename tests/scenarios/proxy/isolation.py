"""Transactions across shards beside queries over all shards, expiry, slow clients and limits."""

import socket
import struct
import time

import pytest

from scenarios.proxy.cross_slot import Halted, execute, wait_for_field
from support.process import Server
from support.proxy_port import KEYS, ProxiedShards, connect
from support.scenario import contains, equal
from support.wait import eventually

A, B, C = KEYS


def wait_until_locks_are_gone(servers):
    for server in servers:
        wait_for_field(server, "proxy_open_transactions", 0)


@pytest.mark.parametrize("isolated", [True, False])
def test_queries_beside_a_half_applied_transaction(options, isolated):
    halted = Halted(options.server, proxy_atomic_multi_key="yes" if isolated else "no")
    decider, prepared, last = halted.servers
    halted.client.ok("FT.CREATE", "index", "SCHEMA", "n", "NUMERIC")
    writes = [write for key in KEYS for write in (("HSET", key, "n", 1), ("TS.ADD", f"{{{key}}}series", 1, 1, "LABELS", "a", "b"))]
    halted.client.pipeline([("MULTI",), *writes])
    halted.begin("EXEC")
    prepared.call("CLIENT", "PAUSE", 600_000, "WRITE")  # its COMMIT waits
    halted.pause.ok("CLUSTER", "TXN", "RESUME")
    eventually(lambda: decider.call("DBSIZE") == last.call("DBSIZE") == 2, 60, "two shards have applied it")

    search, series = connect(decider), prepared.client()
    search.send("FT.SEARCH", "index", "*", "LIMIT", 0, 0, "TIMEOUT", 0)
    series.send("TS.QUERYINDEX", "a=b")
    if isolated:
        wait_for_field(prepared, "proxy_open_transactions", 3)
        prepared.call("CLIENT", "UNPAUSE")
    equal((search.read()[0], len(series.read())), (3, 3) if isolated else (2, 2))
    prepared.call("CLIENT", "UNPAUSE")
    equal(halted.client.read(), [1] * 6)
    wait_until_locks_are_gone(halted.servers)


@pytest.mark.extended
def test_queries_keep_the_total_of_running_transfers(options):
    cluster = ProxiedShards(options.server)
    writer, readers = connect(cluster.source), [connect(cluster.target), cluster.third.client()]
    writer.ok("FT.CREATE", "index", "SCHEMA", "n", "NUMERIC")
    execute(writer, *(("HSET", key, "n", 0) for key in KEYS))
    transfers = [("MULTI",), ("HINCRBY", A, "n", -2), ("HINCRBY", B, "n", 1), ("HINCRBY", C, "n", 1), ("EXEC",)] * 10
    for _ in range(30):
        for command in transfers:
            writer.send(*command)
        for reader in readers:
            reader.send("FT.AGGREGATE", "index", "*", "TIMEOUT", 0, "GROUPBY", 0, "REDUCE", "SUM", 1, "@n", "AS", "total")
        equal([reader.read()[1] for reader in readers], [[b"total", b"0"]] * 2)
        for _ in transfers:
            writer.read()
    equal(writer("HGET", A, "n"), b"-600")


@pytest.mark.release
def test_a_query_whose_client_leaves_ends_its_pause(options):
    halted = Halted(options.server)
    halted.begin_mset("new")
    with connect(halted.servers[1]) as client:
        client.send("TS.QUERYINDEX", "a=b")
        wait_for_field(halted.servers[0], "proxy_open_transactions", 2)
        # A reset. After a plain close the server completes the query, because the client may still read.
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    wait_for_field(halted.servers[0], "proxy_open_transactions", 1)
    equal(halted.go_on(), b"OK")


@pytest.mark.extended
def test_a_locked_key_does_not_expire(options):
    halted = Halted(options.server)
    server, key = halted.servers[1], halted.keys[1]
    unlocked = next(name for name in map(str, range(1000)) if server.client()("SET", name, 1) == b"OK")
    lifetime_ms = 100
    while True:  # until the transaction has locked the key in its lifetime
        lifetime_ms *= 2
        end_ms = halted.client.pipeline([("SET", key, 1, "PX", lifetime_ms), ("PEXPIRETIME", key)])[1]
        halted.client.pipeline([("MULTI",), *(("PERSIST", name) for name in halted.keys)])
        halted.begin("EXEC")
        server.call("SET", unlocked, 1, "PXAT", max(end_ms, 1))
        if server.call("EXISTS", unlocked):
            break
        halted.go_on()
    eventually(lambda: not server.info().get("db0", "").startswith("keys=2,"), 60, "the other key has expired")
    equal((halted.go_on(), server.call("TTL", key)), ([0, 1, 0], -1))


@pytest.mark.extended
def test_a_client_that_does_not_read_holds_no_lock(options):
    cluster = ProxiedShards(options.server)
    client, slow, value = connect(cluster.source), connect(cluster.source), b"x" * (2 << 20)
    client.ok("MSET", B, value, C, value)
    for _ in range(8):
        slow.send("MGET", A, B, C)
    eventually(lambda: int(cluster.source.info()["proxy_cross_slot_commands"]) > 1, 60, "the slow client has a reply")
    for _ in range(20):
        client.ok("MSET", *(word for key in KEYS for word in (f"{{{key}}}other", 1)))
    assert all(slow.read() == [None, value, value] for _ in range(8))


def test_the_part_of_one_shard_has_a_limit(options):
    client, value = connect(ProxiedShards(options.server, proto_max_bulk_len="1mb").target), "x" * 600_000
    contains(client("MSET", A, value, "{b}other", value, C, 1), b"for one shard exceeds proto-max-bulk-len")
    equal((client("DBSIZE"), client("MSET", A, value, C, value)), (0, b"OK"))


@pytest.mark.extended
def test_a_script_that_outlasts_its_locks_changes_nothing(options):
    cluster = ProxiedShards(options.server)
    client = connect(cluster.target)
    cluster.target.call("CONFIG", "SET", "cluster-node-timeout", 2000)
    wait = "local start = os.clock() while os.clock() - start < 1.6 do end"
    contains(client("EVAL", f"redis.call('MSET', KEYS[1], 1, KEYS[2], 1) {wait}", 2, A, C), b"must end well within cluster-node-timeout")
    cluster.target.call("CONFIG", "SET", "cluster-node-timeout", 60_000)
    eventually(lambda: client("MGET", A, C) == [None, None], 60, "the keys are unchanged")
    wait_until_locks_are_gone(cluster.servers)


def test_migrate_with_keys_of_several_shards(options):
    client, elsewhere = connect(ProxiedShards(options.server).target), Server(options.server).start()
    migrate = ("MIGRATE", elsewhere.host, elsewhere.port, "", 0, 60_000, "KEYS", *KEYS)
    client.ok("MSET", B, 2, C, 3)
    equal(client.pipeline([migrate, migrate, ("DBSIZE",)]), [b"OK", b"NOKEY", 0])
    equal(elsewhere.call("MGET", *KEYS), [None, b"2", b"3"])
    client.ok("MSET", A, 1, C, 4)
    contains(client(*migrate), b"BUSYKEY")
    equal(client("MGET", *KEYS), [None, None, b"4"])


def test_a_busy_script_only_delays_a_decided_transaction(options):
    halted = Halted(options.server, busy_reply_threshold=1)
    prepared = halted.servers[1]
    script = prepared.client()
    halted.begin_mset("new")
    free_key = next(key for key in map(str, range(1000)) if script("GET", key) is None)
    script.send("EVAL", "while true do end", 1, free_key)
    eventually(lambda: b"BUSY" in prepared.client()("PING"), 60, "the script is busy")
    halted.pause.ok("CLUSTER", "TXN", "RESUME")
    eventually(lambda: halted.servers[2].call("DBSIZE") == 1, 60, "the last shard has committed")
    eventually(lambda: halted.servers[2].info()["proxy_retried_requests"] != "0", 60, "the entry node sends COMMIT again")
    prepared.call("SCRIPT", "KILL")
    equal(halted.client.read(), b"OK")


@pytest.mark.sanitized
def test_a_delayed_pop_ends_when_its_client_leaves(options):
    halted = Halted(options.server)
    server, keys = halted.servers[0], halted.keys
    for count, queues in enumerate((keys[:1], keys[:2]), 1):
        halted.client.pipeline([("MULTI",), *(("RPUSH", key, "job") for key in keys)])
        halted.begin("EXEC")
        worker = connect(server)
        worker.send("BRPOP", *queues, 0)
        wait_for_field(server, "proxy_open_transactions", 2)
        time.sleep(0.06)  # the worker's own timeout
        worker.socket.shutdown(socket.SHUT_WR)
        assert worker.at_end(), "the command is still waiting for the lock"
        equal((halted.go_on(), halted.client("LLEN", keys[0])), ([count] * 3, count))
