"""On proxy-port, three shards look like one server. tests/compat/proxy_port_test.py compares the replies themselves."""

import hashlib
import socket

import pytest

from support.cluster import redis_cli
from support.process import run
from support.proxy_port import KEYS, ProxiedShards, connect
from support.resp import encode
from support.scenario import contains, equal
from support.wait import eventually


def wait_until_blocked(observer, id):
    eventually(lambda: b"flags=b" in observer.ok("CLIENT", "LIST", "ID", id), 60, "the client is blocked")


@pytest.mark.extended
def test_every_node_shows_one_standalone_primary(options):
    cluster = ProxiedShards(options.server, cluster_databases=2, enable_debug_command="yes")
    replica = cluster.add_replica(cluster.source)
    names = [f"key:{i}".encode() for i in range(300)] + [f"{{b}}:{i}".encode() for i in range(700)]
    connect(replica).ok("MSET", *(word for name in names for word in (name, name)))
    for server in cluster.servers:
        client = connect(server)
        info = eventually(lambda: (info := client.info())["proxy_unreachable_shards"] == "0" and info)
        equal([info[name] for name in ("redis_mode", "cluster_enabled", "role")], ["standalone", "0", "master"])
        contains(info["db0"], "keys=1000,")
        hello = client("HELLO", 3)
        equal((hello[b"mode"], hello[b"role"], client("ROLE")[::2]), (b"standalone", b"master", [b"master", []]))
        equal(client("CLUSTER", "SLOTS"), b"ERR This instance has cluster support disabled")
        equal(client("CONFIG", "GET", "cluster-enabled"), {b"cluster-enabled": b"no"})
        eventually(lambda: int(client.info()["connected_clients"]) == len(client("CLIENT", "LIST").splitlines()))
        equal(client("MGET", *names, "missing"), [*names, None])
        equal((client("DBSIZE"), sorted(client("KEYS", "*"))), (1000, sorted(names)))
        equal(
            client.pipeline([("SELECT", 1), ("DBSIZE",), ("RANDOMKEY",), ("SELECT", 2)]), [b"OK", 0, None, b"ERR DB index is out of range"]
        )
    equal(cluster.target.client()("GET", "b").code, "MOVED", "the data port")

    port = replica.options["proxy-port"]
    equal(sorted(redis_cli("-p", port, "--scan").encode().split()), sorted(names), "each key once")
    contains(redis_cli("-p", port, "--bigkeys"), "Sampled 1000 keys")
    contains(redis_cli("-p", port, "--pipe", input="".join(f"SET piped:{i} x\r\n" for i in range(5000))), "errors: 0, replies: 5000")
    assert "rror" not in run(["redis-benchmark", "-p", port, "-n", 100, "-c", 5, "-r", 1000, "-q"])

    client = connect(replica)
    equal((client("FLUSHALL"), [server.call("DBSIZE") for server in cluster.servers[:3]]), (b"OK", [0, 0, 0]))
    client.pipeline([("SET", key, 1) for key in KEYS])
    equal({client("RANDOMKEY").decode() for _ in range(60)}, set(KEYS))
    equal(client("WAIT", 1, 50), 0, "two of the shards have no replica")
    equal(client.pipeline([("SET", KEYS[0], 2), ("WAIT", 1, 50)]), [b"OK", 0], "the earlier writes still count")
    equal(connect(replica).pipeline([("SET", KEYS[0], 2), ("WAIT", 1, 0)] * 2), [b"OK", 1] * 2)

    equal(client.pipeline([("FLUSHALL",), ("DEBUG", "SET-ACTIVE-EXPIRE", 0), ("DEBUG", "POPULATE", 2000), ("DBSIZE",)])[-1], 2000)
    client.pipeline([("PEXPIRE", f"key:{i}", 1) for i in range(1, 2000)])
    eventually(lambda: client("KEYS", "*") == [b"key:0"])
    equal((client("SCAN", 0, "COUNT", 5000, "TYPE", "hash"), client("DBSIZE")), ([b"0", []], 2000))
    equal(client("RANDOMKEY"), b"key:0", "among keys that have expired")


@pytest.mark.sanitized
def test_scripts_settings_and_statistics_cover_all_shards(options):
    cluster = ProxiedShards(options.server, search_timeout=0)
    client, other = connect(cluster.source, protocol=3), connect(cluster.third)
    script = "return redis.call('INCR', KEYS[1])"
    digest = hashlib.sha1(script.encode()).hexdigest()
    equal(client("EVALSHA", digest, 1, KEYS[1]).code, "NOSCRIPT")
    equal(client("EVAL", script, 1, KEYS[0]), 1)
    equal(client.pipeline([("EVALSHA", digest, 1, KEYS[1]), ("INCR", KEYS[1])]), [1, 2], "on another shard, and in order")
    equal(client.pipeline([("MULTI",), ("EVALSHA", digest, 1, KEYS[2]), ("EXEC",)])[-1], [1])
    # An error of a script is no redirection, whatever it says.
    for code in ("MOVED", "TRYAGAIN", "NOSCRIPT", "UNBLOCKED force"):
        equal(client("EVAL", f"redis.call('INCR', KEYS[1]) return {{err='{code} 1 x'}}", 1, KEYS[2]).code, code.split()[0])
    equal(client("GET", KEYS[2]), b"5")
    # Without declared keys, the first key that a script uses decides where it runs.
    undeclared = "pcall(redis.call, 'APPEND', ARGV[1], 'a') return redis.call('APPEND', ARGV[2], 'b')"
    for key in (f"{{{key}}}text" for key in KEYS):
        equal(client.pipeline([("SET", key, "x"), ("EVAL", undeclared, 0, key, key), ("GET", key)]), [b"OK", 3, b"xab"])
    equal(client("EVAL", undeclared, 0, f"{{{KEYS[1]}}}once", KEYS[2]), 2)
    equal(client("GET", f"{{{KEYS[1]}}}once"), b"a")

    library = "#!lua name=l\nredis.register_function('f', function(keys) return keys[1] end)"
    loads = [("FUNCTION", "LOAD", "REPLACE", library), ("SCRIPT", "LOAD", script)]
    client.pipeline(loads)
    shared = cluster.source.call("CLUSTER", "SHARED")
    equal(other.pipeline(loads), [b"l", digest.encode()])
    equal(cluster.source.call("CLUSTER", "SHARED"), shared, "loading the same code again is no change")
    cluster.target.call("FUNCTION", "FLUSH")
    other.pipeline(loads)
    equal([other("FCALL", "f", 1, key).decode() for key in KEYS], KEYS)
    equal(other.info()["number_of_functions"], "1")
    equal(other("FUNCTION", "RESTORE", other("FUNCTION", "DUMP")), b"ERR Library l already exists")
    client.ok("CONFIG", "SET", "slowlog-log-slower-than", 0, "busy-reply-threshold", 10)
    equal({server.call("CONFIG", "GET", "slowlog-log-slower-than")[1] for server in cluster.servers}, {b"0"})
    client.pipeline([("CLIENT", "SETNAME", "shop"), ("SLOWLOG", "RESET"), ("HOTKEYS", "START", "METRICS", 1, "NET", "COUNT", 2)])
    client.pipeline([("SET", key, "x" * 100 * (index + 1)) for index, key in enumerate(KEYS)])
    address = "%s:%d" % client.socket.getsockname()
    equal([entry[4:6] for entry in other("SLOWLOG", "GET", -1) if entry[3][0] == b"SET"], [[address.encode(), b"shop"]] * 3)
    equal([key.decode() for key in client("HOTKEYS", "GET")[0][b"by-net-bytes"][::2]], [KEYS[2], KEYS[1]])
    client.ok("CONFIG", "SET", "slowlog-max-len", 3)
    for key in reversed(KEYS):
        client.ok("STRLEN", key)
    equal([(len(entry), entry[3][1].decode()) for entry in other("SLOWLOG", "GET", -1)], [(6, key) for key in KEYS])
    equal(other("SLOWLOG", "LEN"), 3)
    histogram = client("LATENCY", "HISTOGRAM", "strlen")[b"strlen"]
    equal((histogram[b"calls"], max(histogram[b"histogram_usec"].values())), (3, 3))
    contains(client("CONFIG", "SET", "daemonize", "yes"), b"immutable")

    client.ok("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
    equal(other.pipeline([*(("HSET", f"doc:{i}", "n", i) for i in range(30)), ("FT.SEARCH", "i", "*", "LIMIT", 0, 0)])[-1], [30])
    cursor = other("FT.AGGREGATE", "i", "*", "LOAD", 1, "n", "WITHCURSOR", "COUNT", 20)[1]
    equal(len(connect(cluster.target)("FT.CURSOR", "READ", "i", cursor)[0]), 11)

    # The slow script runs on the entry node of `other`, and then on another node.
    for busy, free in ((KEYS[2], KEYS[1]), (KEYS[1], KEYS[2])):
        client.send("EVAL", "while true do end", 1, busy)
        eventually(lambda: other("GET", busy).startswith(b"BUSY"))
        last = other.pipeline([("MULTI",), ("EXISTS", free), ("CLIENT", "GETNAME"), ("EXEC",)])[-1]
        equal(last.code, "EXECABORT") if busy == KEYS[2] else equal(last, [1, None])
        equal((other("EXISTS", free), other("SCRIPT", "KILL")), (1, b"OK"))
        contains(client.read(), b"killed")


@pytest.mark.sanitized
def test_transactions_and_blocked_clients(options):
    cluster = ProxiedShards(options.server, cluster_databases=2)
    client, other = connect(cluster.source), connect(cluster.target)
    key, id = KEYS[2], client("CLIENT", "ID")
    mixed = [("MULTI",), ("SET", key, 0), ("CLIENT", "SETNAME", "n"), ("SELECT", 1), ("INCR", key), ("EXEC",), ("GET", key), ("SELECT", 0)]
    equal(client.pipeline(mixed)[-3:-1], [[b"OK", b"OK", b"OK", 1], b"1"])
    for change, reply in ((("INCR", key), None), (("PING",), [2])):
        client.ok("WATCH", key)
        other.ok(*change)
        equal(client.pipeline([("MULTI",), ("INCR", key), ("EXEC",)])[-1], reply)

    # Commands for all shards or all nodes follow the others.
    code = "return redis.call('GET', KEYS[1])"
    digest = hashlib.sha1(code.encode()).hexdigest()
    for second in (key, KEYS[0]):
        commands = [
            ("SCRIPT", "LOAD", code),
            ("EVALSHA", digest, 1, key),
            ("EXISTS", second),
            ("INFO", "cluster"),
            ("SELECT", 1),
            ("SCAN", 0),
        ]
        commands += [("SELECT", 0), ("CONFIG", "SET", "hz", 11), ("CONFIG", "GET", "hz"), ("CLUSTER", "INFO"), ("SCRIPT", "FLUSH")]
        replies = [digest.encode(), b"2", int(second == key), b"# Cluster\r\ncluster_enabled:0\r\n", b"OK", [b"0", [key.encode()]]]
        replies += [b"OK", b"OK", [b"hz", b"11"], b"ERR This instance has cluster support disabled", b"OK"]
        equal(client.pipeline([("MULTI",), *commands, ("EXEC",), ("PING",)])[-2:], [replies, b"PONG"])
    client.send_raw(b"MULTI\r\nSCAN 0\r\nINFO\r\nEXEC\r\n".join([b"CLIENT REPLY OFF\r\n", b"CLIENT REPLY ON\r\n"]))
    equal((client.read(), client("PING")), (b"OK", b"PONG"))
    contains(client.pipeline([("MULTI",), ("FUNCTION", "FLUSH"), ("FCALL", "f", 0), ("EXEC",)])[-1], b"after it has changed one")

    client.ok("DEL", key)
    client.send_raw(encode(("BLPOP", key, 0)) + encode(("SET", KEYS[0], "after")))
    wait_until_blocked(other, id)
    equal((other("GET", KEYS[0]), other("RPUSH", key, "job")), (None, 1))
    equal(client.read_many(2), [[key.encode(), b"job"], b"OK"])
    client.send("BLPOP", *(f"{{{key}}}none" for key in KEYS), 0)
    eventually(lambda: all(server.info()["blocked_clients"] == "1" for server in cluster.servers))
    equal((other.info()["blocked_clients"], other("RPUSH", f"{{{key}}}none", "x"), client.read()[1]), ("1", 1, b"x"))
    client.send("BLPOP", key, 0)
    wait_until_blocked(other, id)
    equal((other("CLIENT", "UNBLOCK", id, "ERROR"), client.read().code), (1, "UNBLOCKED"))
    client.send("BLPOP", key, 0)
    wait_until_blocked(other, id)
    client.close()
    eventually(lambda: cluster.third.info()["blocked_clients"] == "0")
    equal(other.pipeline([("RPUSH", key, "kept"), ("LLEN", key)]), [1, 1])

    # A client that has closed its side, or has sent garbage, still gets the earlier replies.
    for ending, last in ((b"", []), (b"BLPOP none 0\r\n", []), (b"*x\r\n", [b"ERR Protocol error: invalid multibulk length"])):
        leaving = connect(cluster.source)
        leaving.send_raw(f"LLEN {key}\r\nPING\r\nDBSIZE\r\n".encode() + ending)
        leaving.socket.shutdown(socket.SHUT_WR)
        equal(leaving.read_many(3 + len(last)), [1, b"PONG", 2, *last])
        assert leaving.at_end()
    equal(other("CLIENT", "KILL", "ID", other("CLIENT", "ID"), "SKIPME", "no"), 1)
    assert other.at_end()


@pytest.mark.sanitized
def test_the_requests_of_a_client_that_has_closed_are_executed(options):
    cluster = ProxiedShards(options.server)
    observer = connect(cluster.source)
    for between in (("PUBLISH", "channel", 1), ("MSET", KEYS[0], 1, KEYS[1], 1), ("DBSIZE",), ("SELECT", 0)):
        keys = [f"{between[0]}:{i}" for i in range(20)]
        with connect(cluster.target) as client:
            client.send_raw(b"".join(encode(("SET", key, 1)) + encode(between) for key in keys))
        eventually(lambda: observer("EXISTS", *keys) == len(keys), 30, f"the writes around {between[0]} are executed")
    eventually(lambda: len(observer.ok("CLIENT", "LIST").splitlines()) == 1)


def test_a_write_that_waits_for_a_migration_outlives_its_connection(options):
    cluster = ProxiedShards(options.server)
    mover, observer = cluster.source.client(), cluster.source.client()
    mover.ok("SET", "b", 1)
    with socket.create_server(("127.0.0.1", 0)) as silent_target:
        mover.send("MIGRATE", *silent_target.getsockname(), "b", 0, 60_000)
        with silent_target.accept()[0]:
            with cluster.source.client() as writer:
                id = writer.ok("CLIENT", "ID")
                writer.send("INCR", "b")
                wait_until_blocked(observer, id)
            observer.ok("PING")
    eventually(lambda: observer("GET", "b") == b"2")


@pytest.mark.extended
def test_info_counts_the_replicas_that_every_shard_has(options):
    cluster = ProxiedShards(options.server)
    client = connect(cluster.source)
    for primary in cluster.servers[:3]:
        equal(client.info("replication")["connected_slaves"], "0")
        cluster.add_replica(primary)
    equal(client.info("replication")["connected_slaves"], "1")
    equal(client.pipeline([("EVAL", "return redis.call('INCR', KEYS[1])", 1, KEYS[1]), ("WAIT", 1, 0)]), [1, 1])


def test_a_library_keeps_its_first_line(options):
    cluster = ProxiedShards(options.server)
    cluster.add_replica(cluster.source)
    for line in (b"#!lua name=l \n", b'#!LUA  name="l"\r\n', b"#!lua name=l\n"):
        code = line + b"redis.register_function('f', function() return 1 end)"
        connect(cluster.source).ok("FUNCTION", "LOAD", "REPLACE", code)
        equal({connect(server)("FUNCTION", "LIST", "WITHCODE")[0][-1] for server in cluster.servers}, {code})
        equal(len({server.call("FUNCTION", "DUMP") for server in cluster.servers}), 1)
