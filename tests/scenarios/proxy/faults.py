"""Clients of proxy-port during migrations, hand-overs and crashes."""

import itertools
import socket

import pytest

from support.in_sync import held_back, wait_for_in_sync
from support.proxy_port import KEYS, ProxiedShards, connect
from support.resp import encode
from support.scenario import contains, equal
from support.shards import SLOT
from support.wait import eventually
from support.writer import Writer


def counters_of(name):
    return [f"{{{key}}}{name}:{i}" for i in range(3) for key in KEYS]


def increments(client, keys):
    """Pipelines of increments. Each must be answered with the next number."""
    for done in itertools.count(0, 4):
        equal(client.pipeline([("INCR", key) for key in keys * 4]), [done + step for step in (1, 2, 3, 4) for _ in keys])
        yield 1


def counting(server, name):
    return Writer(increments(connect(server), counters_of(name)), 0.002)


def wait_for_blocked(server, count):
    eventually(lambda: server.info()["blocked_clients"] == str(count), 60, f"{count} clients are blocked")


def scan_some(client, cursor, found, steps):
    for _ in range(steps):
        cursor, names = client.ok("SCAN", cursor)
        assert int(cursor) < 2**53
        found.update(names)
        if cursor == b"0":
            break
    return cursor


@pytest.mark.extended
@pytest.mark.parametrize("synchronous", [False, True])
@pytest.mark.sanitized
def test_no_request_fails_during_maintenance(options, synchronous):
    cluster = ProxiedShards(options.server, **({"target_sync_replicas": -1, "min_sync_replicas": 0} if synchronous else {}))
    first, replica = cluster.source, cluster.add_replica(cluster.source)
    if synchronous:
        wait_for_in_sync(first, [replica])
    client, popper, reader = (connect(cluster.third) for _ in range(3))
    names = {f"{{b}}{i}".encode() for i in range(400)}
    client.pipeline([("SET", name, 1) for name in names])
    popper.send("BLPOP", "{b}jobs", 0)
    reader.send("XREAD", "BLOCK", 0, "STREAMS", "{b}feed", "$")
    wait_for_blocked(first, 2)
    found = set()
    with counting(cluster.target, "one") as one, counting(replica, "two") as two:

        def goes_on():
            one.wait_for_writes(3)
            two.wait_for_writes(3)

        goes_on()
        cursor = scan_some(client, 0, found, 20)
        cluster.move()
        goes_on()
        equal(scan_some(client, cursor, found, 1000), b"0")
        assert names <= found

        cluster.source, cluster.target = cluster.target, cluster.source
        cluster.wait_until_agreed()
        wait_for_blocked(cluster.source, 2)
        cluster.open_slot()
        cluster.migrate(counters_of("one")[0], counters_of("two")[3], *list(names)[:200])
        goes_on()
        found = set()
        scan_some(client, 0, found, 1000)
        equal((len(found), len(client("KEYS", "*")), client("DBSIZE")), (418, 418, 418))
        client.ok("XADD", "{b}feed", "1-1", "written", "on the target")
        client.send("EXISTS", *names)
        cluster.migrate(*cluster.source.call("CLUSTER", "GETKEYSINSLOT", SLOT, 1000))
        cluster.close_slot()
        equal((client.read(), reader.read()[0][1][0][0]), (400, b"1-1"))
        goes_on()

        cluster.wait_until_agreed()
        client.ok("WATCH", "{b}0")
        equal(first.terminate(), 0)
        goes_on()
    equal(client.pipeline([("MULTI",), ("DEL", "{b}0"), ("EXEC",)])[-1], None, "the watch has ended with its node")
    equal((client("RPUSH", "{b}jobs", "job"), popper.read()), (1, [b"{b}jobs", b"job"]))


def test_a_slot_that_stays_half_migrated(options):
    cluster = ProxiedShards(options.server)
    client, other = connect(cluster.third), connect(cluster.source)
    client.ok("MSET", "{b}here", 0, "{b}there", 0)
    client.ok("WATCH", "{b}new")
    cluster.open_slot()
    cluster.migrate("{b}there")
    other.ok("SET", "{b}new", 1)
    equal(client.pipeline([("MULTI",), ("INCR", "{b}here"), ("EXEC",)])[-1], None, "the watched key was created on the target")
    for key in ("{b}here", "{b}there"):
        equal(client.pipeline([("WATCH", key), ("MULTI",), ("INCR", key), ("EXEC",)])[-1], [1])
        equal(client("EVAL", "return redis.call('INCR', KEYS[1])", 1, key), 2)
    equal((client("FLUSHALL"), [server.call("DBSIZE") for server in cluster.servers]), (b"OK", [0, 0, 0]))


@pytest.mark.extended
@pytest.mark.sanitized
def test_requests_wait_for_the_next_primary_and_no_write_runs_twice(options):
    cluster = ProxiedShards(options.server, target_sync_replicas=-1, min_sync_replicas=0, proxy_timeout=120_000)
    replica = cluster.add_replica(cluster.source)
    wait_for_in_sync(cluster.source, [replica])
    writer, reader, other = (connect(cluster.third) for _ in range(3))
    writer.ok("SET", "{b}read", "value")
    with held_back(replica):
        before = cluster.source.info()["rdb_changes_since_last_save"]
        writer.send("INCR", "b")
        eventually(lambda: cluster.source.info()["rdb_changes_since_last_save"] != before)
        equal(other("GET", "{b}read"), b"value", "a held reply delays no other client")
        cluster.source.stop()
        reader.send("GET", "{b}read")
        equal(other("INCR", KEYS[1]), 1)
        cluster.source.kill()
    # Only now, because a replica that is held back for half the node timeout leaves the in-sync set.
    for server in cluster.running():
        server.call("CONFIG", "SET", "cluster-node-timeout", 4000)
    reply = writer.read()
    equal(reply.code, "UNCOMMITTED")
    contains(reply, b"may or may not")
    equal((other("INCR", "{b}later"), reader.read()), (1, b"value"))
    assert writer("GET", "b") in (None, b"1")
    equal(writer("WAIT", 0, 0), 0)


def test_a_read_of_a_cursor_is_not_repeated(options):
    """The lost reply may have had rows, which a second read would skip."""
    cluster = ProxiedShards(options.server, search_timeout=0)
    client = connect(cluster.third)
    client.ok("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
    client.pipeline([("HSET", key, "n", 1) for key in KEYS])
    cursor = client.ok("FT.AGGREGATE", "i", "*", "LOAD", 1, "n", "WITHCURSOR", "COUNT", 1)[1]
    before = cluster.third.info()["proxy_forwarded_requests"]
    cluster.source.stop()
    client.send("FT.CURSOR", "READ", "i", cursor)
    eventually(lambda: cluster.third.info()["proxy_forwarded_requests"] != before)
    cluster.source.kill()
    equal(client.read().code, "UNCOMMITTED")


def test_a_migrate_that_a_failover_interrupts_is_not_repeated(options):
    cluster = ProxiedShards(options.server)
    replica = cluster.add_replica(cluster.source)
    client = connect(cluster.third)
    equal(client.pipeline([("SET", "b", 1), ("WAIT", 1, 0)]), [b"OK", 1])
    with socket.create_server(("127.0.0.1", 0)) as listener:
        client.send("MIGRATE", *listener.getsockname(), "b", 0, 600_000)
        destination, _ = listener.accept()
    with destination:
        replica.call("CLUSTER", "FAILOVER", "TAKEOVER")
        equal(client.read().code, "READONLY")
    equal(client("GET", "b"), b"1")


def test_a_slow_shard_does_not_hold_back_the_earlier_replies_of_a_pipeline(options):
    cluster = ProxiedShards(options.server)
    client = connect(cluster.third)
    for count in (1, 2):
        cluster.source.call("CLIENT", "PAUSE", 600_000, "WRITE")
        client.send_raw(b"".join(encode(("INCR", key)) for key in reversed(KEYS)))
        equal([client.read(), client.read()], [count, count])
        cluster.source.call("CLIENT", "UNPAUSE")
        equal(client.read(), count)


def test_a_dead_shard_fails_only_its_own_keys(options):
    cluster = ProxiedShards(options.server, cluster_require_full_coverage="no", proxy_timeout=300)
    client = connect(cluster.third)
    cluster.source.kill()
    eventually(lambda: cluster.third.info()["proxy_unreachable_shards"] == "1")
    replies = client.pipeline([("INCR", key) for key in KEYS * 2])
    equal([reply if isinstance(reply, int) else reply.code for reply in replies], ["CLUSTERDOWN", 1, 1, "CLUSTERDOWN", 2, 2])
    contains(replies[0], f"not executed: the shard at {cluster.source.address}".encode())
    contains(client("DEL", *KEYS), b"CLUSTERDOWN The command was not executed")
    for server in cluster.running():
        server.call("CONFIG", "SET", "proxy-atomic-multi-key", "no")
    contains(client("DEL", *KEYS), b"executed for the others")
    equal((client("DBSIZE").code, cluster.third.info()["proxy_timed_out_requests"]), ("CLUSTERDOWN", "5"))
    cluster.source.start()
    eventually(lambda: client("INCR", KEYS[0]) == 1, 60)


@pytest.mark.extended
def test_a_client_that_does_not_read_uses_bounded_memory(options):
    # The logs would keep the long names below.
    cluster = ProxiedShards(options.server, appendonly="no", commandlog_request_larger_than=-1, slowlog_log_slower_than=-1)
    slow, other = connect(cluster.third), connect(cluster.third)
    value = bytes(range(256)) * 4096
    other.ok("MSET", KEYS[0], value, KEYS[1], value, "{b}large", value * 20)
    slow.send_raw(b"".join(encode(("GET", key)) for key in KEYS[:2] * 100))
    eventually(lambda: int(cluster.third.info()["mem_clients_normal"]) > 30 << 20, 60, "the output fills")
    assert other("GET", "{b}large") == value * 20
    assert sum(int(server.info()["keyspace_hits"]) for server in cluster.servers) < 100
    assert all(slow.read() == value for _ in range(200))

    before = int(cluster.third.info()["used_memory"])
    cluster.source.stop()
    for i in range(10, 60):
        other.ok("CLIENT", "SETNAME", str(i) * (1 << 19))
    other.ok("CLIENT", "SETNAME", "")
    growth = int(cluster.third.info()["used_memory"]) - before
    cluster.source.cont()
    assert growth < 30 << 20, "a node that stalls gets only the latest state of a client"

    other.ok("CONFIG", "SET", "client-output-buffer-limit", "normal 2mb 0 0")
    slow.send("GET", "{b}large")
    assert slow.at_end()
    equal(other("STRLEN", KEYS[0]), len(value))
