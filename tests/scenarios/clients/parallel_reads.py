"""Plain reads run on the I/O threads, and clients see no difference."""

import os
import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.certificates import Authority
from support.cluster import Cluster
from support.group import Group
from support.ports import free_port
from support.process import Server, run
from support.resp import Client, encode
from support.scenario import Skip
from support.wait import eventually

pytestmark = pytest.mark.threads
THREADS = {"io_threads": 8, "io_threads_always_active": "yes"}
DATA = """SET text abcdef EXAT 9999999999; HSET hash f v g w; HEXPIREAT hash 9999999999 FIELDS 1 g; RPUSH list a b c; SADD set a b
    ZADD zset 1 a 1 b"""
READS = """GET text; MGET text none hash; STRLEN text; GETRANGE text 1 2; SUBSTR text 1 2; GETBIT text 1; BITCOUNT text; EXISTS text none
    TYPE hash; TTL hash; PTTL hash; EXPIRETIME text; PEXPIRETIME text; HGET hash f; HMGET hash f x; HGETALL hash; HKEYS hash; HVALS hash
    HLEN hash; HEXISTS hash g; HSTRLEN hash f; HSCAN hash 0; LLEN list; LINDEX list 1; LRANGE list 0 -1; LPOS list c; SISMEMBER set a
    SMISMEMBER set a x; SCARD set; SMEMBERS set; SSCAN set 0; ZCARD zset; ZSCORE zset a; ZMSCORE zset a x; ZRANK zset b; ZREVRANK zset b
    ZSCAN zset 0; ZRANGE zset 0 -1 WITHSCORES; ZREVRANGE zset 0 0; ZRANGEBYSCORE zset 0 9; ZREVRANGEBYSCORE zset 9 0
    ZRANGEBYLEX zset - +; ZREVRANGEBYLEX zset + -; ZCOUNT zset 0 9; ZLEXCOUNT zset - +"""


def commands_in(text):
    return [command.split() for command in re.split("[;\n]", text)]


def start(options, **more):
    server = Server(options.server, **{**THREADS, "enable_debug_command": "yes", **more}).start()
    client = server.client()
    client.pipeline(commands_in(DATA))
    client.ok("CONFIG", "RESETSTAT")
    return server, client


def parallel_count(server):
    return int(server.info("stats")["io_threaded_commands_processed"])


def parallel_reply(server, client, *command):
    before = parallel_count(server)
    reply = client(*command)
    assert parallel_count(server) == before + 1
    return reply


@pytest.mark.sanitized
@pytest.mark.parametrize("protocol", [2, 3])
def test_replies_and_statistics_are_those_of_one_thread(options, protocol):
    """A handler that changes a key on an I/O thread ends the process, and so fails this test."""
    reads = commands_in(READS)
    keys = ("text", "hash", "list", "set", "zset", "none")

    def observe(threads):
        server, control = start(options, io_threads=threads, maxmemory_policy="allkeys-lfu", lfu_log_factor=0, lfu_decay_time=0)
        client = server.client(protocol=protocol)
        replies = [client.ok(*read) for read in reads]
        assert parallel_count(control) == (len(reads) if threads > 1 else 0)
        replies += [client(read[0], key, *read[2:]) for read in reads if "TTL" not in read[0] for key in keys]
        replies += client.pipeline([*reads, *reads, ("APPEND", "text", "x"), *reads])
        info = control.info("everything")
        calls = [re.sub(r"usec\w*=[\d.]+", "", info[f"cmdstat_{read[0].lower()}"]) for read in reads]
        totals = [info[field] for field in ("keyspace_hits", "keyspace_misses", "total_error_replies", "total_commands_processed")]
        return (
            replies,
            calls,
            totals,
            re.findall(rb"tot-(?:net|cmds)\S+", client("CLIENT", "INFO")),
            [client("OBJECT", "FREQ", key) for key in keys],
        )

    assert observe(8) == observe(1)


@pytest.mark.sanitized
@pytest.mark.parametrize(
    "reason, setup, first",
    [
        ("writes", "PING", "SET text new"),
        ("other_commands", "PING", "SELECT 1"),
        ("errors", "PING", "GET hash"),
        ("errors", "ACL SETUSER default resetkeys ~text", "MGET text secret"),
        ("client_state", "MULTI", "GET text"),
        ("expired_keys", "DEBUG SET-ACTIVE-EXPIRE 0; SET old 1 PX 1; DEBUG SLEEP 0.01", "MGET text old"),
        ("expired_keys", "DEBUG SET-ACTIVE-EXPIRE 0; HPEXPIRE hash 1 FIELDS 1 f; DEBUG SLEEP 0.01", "HGETALL hash"),
        ("large_values", "SETRANGE large 99999 x", "GET large"),
        ("miss_events", "CONFIG SET notify-keyspace-events Em", "GET none"),
    ],
)
def test_the_main_thread_takes_over(options, reason, setup, first):
    def observe(threads):
        server, client = start(options, io_threads=threads)
        client.pipeline(commands_in(setup))
        replies = client.pipeline([first.split(), *[("GET", "text")] * 20, ("EXEC",)])
        stats = client.info("stats")
        assert stats["io_threads_main_thread_reason"] == (reason if threads > 1 else "none")
        return replies, [stats[field] for field in ("keyspace_hits", "keyspace_misses", "expired_keys", "io_threaded_commands_processed")]

    assert observe(8) == observe(1)


@pytest.mark.sanitized
def test_input_that_ends_anywhere(options):
    server, client = start(options)
    requests = encode(["STRLEN", "text"]) + b'\r\nLLEN "list"\r\n' + encode(["SCARD", "set"]) * 2
    for cut in range(1, len(requests)):
        client.send_raw(requests[:cut])
        server.call("PING")
        client.send_raw(requests[cut:])
        assert client.read_many(4) == [6, 3, 2, 2]
    client.send_raw(encode(["STRLEN", "text"]) + b"*x\r\n")
    assert (client.read(), client.read()[:18]) == (6, b"ERR Protocol error")


def test_the_main_thread_expands_a_compressed_value(options):
    _, client = start(options, value_compression="yes", value_compression_stress="yes")
    assert [client("GET", "text") for _ in range(20)] == [b"abcdef"] * 20
    assert client.info("stats")["io_threads_main_thread_reason"] == "cold_values"


def test_observers_see_the_reads(options):
    server, client = start(options, slowlog_log_slower_than=0)
    monitor = server.client()
    monitor.ok("MONITOR")
    client.ok("LLEN", "list")
    assert monitor.read().endswith(b'"LLEN" "list"')
    assert (client("SLOWLOG", "GET", 1)[0][3], parallel_count(server)) == ([b"LLEN", b"list"], 1)


def test_a_read_resets_the_idle_time(options):
    server, client = start(options)
    client.ok("RESTORE", "idle", 0, client("DUMP", "text"), "IDLETIME", 1000)
    parallel_reply(server, client, "EXISTS", "idle")
    assert client("OBJECT", "IDLETIME", "idle") >= 1000
    parallel_reply(server, client, "GET", "idle")
    assert client("OBJECT", "IDLETIME", "idle") < 1000


@pytest.mark.extended
def test_a_pause_holds_reads(options):
    _, client = start(options)
    began = time.monotonic()
    client.ok("CLIENT", "PAUSE", 300)
    assert client("LLEN", "list") == 3 and time.monotonic() - began > 0.25


def test_tls_and_users(options):
    authority, port = Authority(), free_port()
    server, control = start(options, tls_port=port, **authority.server_options())
    control.ok("ACL", "SETUSER", "reader", "on", ">secret", "~text", "+get")
    control.ok("CONFIG", "SET", "requirepass", "other")
    client = Client(port, tls=authority.client(authority.issue("client")))
    assert client("GET", "text").startswith(b"NOAUTH")
    client.ok("AUTH", "reader", "secret")
    assert parallel_reply(control, client, "GET", "text") == b"abcdef"
    assert client("GET", "none").startswith(b"NOPERM") and client("STRLEN", "text").startswith(b"NOPERM")


@pytest.mark.extended
def test_cluster(options):
    cluster = Cluster(options.server, node_timeout_ms=15_000, **THREADS).start()
    cluster.create()
    primary = cluster.primary_of(cluster.servers[0].call("CLUSTER", "KEYSLOT", "a"))
    client = primary.client()
    assert client.pipeline([("SET", "a", 1), ("WAIT", 1, 0)]) == [b"OK", 1]
    assert parallel_reply(primary, client, "MGET", "a", "{a}none") == [b"1", None]
    assert client("GET", "b").startswith(b"MOVED") and client("MGET", "a", "d").startswith(b"CROSSSLOT")
    replica = Client(int(client("ROLE")[2][0][1]))
    assert replica("GET", "a").startswith(b"MOVED")
    replica.ok("READONLY")
    assert parallel_reply(replica, replica, "GET", "a") == b"1"
    assert replica("GET", "b").startswith(b"MOVED")
    client.ok("CLUSTER", "SETSLOT", client("CLUSTER", "KEYSLOT", "a"), "MIGRATING", cluster.primary_of(0).call("CLUSTER", "MYID"))
    assert client("GET", "{a}none").startswith(b"ASK")


def test_a_group_hides_uncommitted_writes(options):
    with Group(options.server, target_sync_replicas=2, min_sync_replicas=2, cluster_node_timeout=15_000, **THREADS) as group:
        primary = group.primary()
        writer, reader, control = (group.client(primary) for _ in range(3))
        eventually(lambda: writer("MSET", "changed", 1, "other", 1) == b"OK")
        replica = group.replicas()[0]
        replica.stop()
        writer.send("SET", "changed", 2)
        eventually(lambda: control.info()["sync_held_replies"] == "1")
        assert parallel_reply(control, reader, "GET", "other") == b"1"
        reader.send("GET", "changed")
        eventually(lambda: control.info()["sync_held_replies"] == "2")
        replica.cont()
        assert reader.read() == b"2"


@pytest.mark.sanitized
@pytest.mark.parametrize("compression", ["no", "yes"])
def test_many_clients_read_the_same_keys_beside_writers(options, compression):
    server, control = start(options, list_compress_depth=1, list_max_listpack_size=8, value_compression=compression)
    control.ok("ACL", "SETUSER", "default", "-flushall")
    control.ok("RPUSH", "list", *["x" * 100] * 100)
    reads = commands_in(READS)
    expected = control.pipeline(reads)

    def work(number):
        client = server.client()
        for turn in range(20):
            client.ok("MSET", "left", number, "right", number, number, turn)
            *replies, (left, right, own) = client.pipeline([*reads, ("MGET", "left", "right", number)])
            assert (replies, left, int(own)) == (expected, right, turn)

    with ThreadPoolExecutor(16) as pool:
        list(pool.map(work, range(16)))
    assert parallel_count(server) > 1000


@pytest.mark.extended
def test_reads_of_a_full_cache_keep_its_size(options):
    server, client = start(options, maxmemory="16mb", maxmemory_policy="volatile-lru")
    client.ok("RPUSH", "long", *["x" * 1000] * 100)
    sizes = []
    for turn in range(4):
        client.pipeline((("SET", f"{turn}:{i}", "x" * 8000, "EX", 1000) for i in range(2200)), window=10)
        sizes.append(client("DBSIZE"))
        run(["redis-benchmark", "-p", server.port, "-c", 10, "-n", 500, "LRANGE", "long", 0, -1])
        sizes.append(client("DBSIZE"))
    assert max(sizes) < min(sizes) * 1.1 and parallel_count(server) > 1000


def test_auto_follows_the_cores(options):
    cores = sorted(os.sched_getaffinity(0))
    if len(cores) < 2:
        raise Skip("one core")
    server = Server(options.server, prefix=["taskset", "-c", str(cores[0])], io_threads="auto").start()
    assert (server.call("CONFIG", "GET", "io-threads")[1], server.info("server")["io_threads"]) == (b"auto", "1")
    os.sched_setaffinity(server.pid, cores[:2])
    eventually(lambda: server.info("server")["io_threads"] == "2")
