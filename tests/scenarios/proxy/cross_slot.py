"""Commands with keys of several shards: what waits for their locks, their limits, and how they block.
tests/compat/cross_slot_test.py compares their replies with those of one server."""

import itertools
import shutil

import pytest

from support.cluster import nodes_seen_by
from support.halted import Halted, execute, wait_for_field
from support.proxy_port import KEYS, ProxiedShards, connect, next_message
from support.scenario import contains, equal
from support.shards import SLOT, Shards, cut_replication, restore_replication
from support.slots import key_slot
from support.wait import eventually

A, B, C = KEYS


def test_other_commands_wait_for_the_locks(options):
    halted = Halted(options.server)
    server, key = halted.servers[1], halted.keys[1]
    other, slot = server.client(), server.call("CLUSTER", "KEYSLOT", key)
    script = ("EVAL", "return redis.call('GET', ARGV[1])", 0, key)
    cases = [
        (("DBSIZE",), 1),
        (("GET", key), b"1"),
        (script, b"2"),
        (("CLUSTER", "SETSLOT", slot, "STABLE"), b"OK"),
        (("FLUSHALL",), b"OK"),
    ]
    for value, (command, reply) in enumerate(cases):
        halted.begin_mset(value)
        other.send(*command)
        wait_for_field(server, "proxy_open_transactions", 2)
        equal((halted.go_on(), other.read()), (b"OK", reply))
    equal(other("DBSIZE"), 0)

    flusher = connect(server)
    halted.begin_mset("flushed")
    flusher.send("FLUSHALL")
    wait_for_field(halted.servers[0], "proxy_open_transactions", 2)
    equal((halted.go_on(), flusher.read(), flusher("DBSIZE")), (b"OK", b"OK", 0))


def test_locked_keys_are_not_evicted(options):
    halted = Halted(options.server, maxmemory_policy="allkeys-random")
    server, (source, _, destination) = halted.servers[0], halted.keys
    halted.client.ok("RPUSH", source, "moved", "stays")
    halted.client.pipeline([("SET", f"filler:{i}", i) for i in range(30)])
    halted.begin("LMOVE", source, destination, "LEFT", "LEFT")
    server.call("CONFIG", "SET", "maxmemory", 1)
    eventually(lambda: server.info()["db0"].startswith("keys=1,"), 60, "all other keys are evicted")
    server.call("CONFIG", "SET", "maxmemory", 0)
    equal((halted.go_on(), halted.client("LRANGE", source, 0, -1)), (b"moved", [b"stays"]))


def test_a_large_command_evicts_nothing_on_its_entry_node(options):
    cluster = ProxiedShards(options.server, appendonly="no", maxmemory_policy="allkeys-random")
    entry, value = cluster.target, b"x" * 6_000_000
    client = connect(entry)
    client.ok("SET", B, "cached")
    entry.call("CONFIG", "SET", "maxmemory", int(entry.info()["used_memory"]) + (5 << 20))
    equal([client("MSET", A, value, C, value), client("RENAME", A, C), client("GET", B)], [b"OK", b"OK", b"cached"])


@pytest.mark.parametrize("rewritten", [False, True])
def test_prepared_work_survives_a_restart(options, rewritten):
    halted = Halted(options.server, appendonly="yes", appendfsync="always")
    decider, prepared, _ = halted.servers
    halted.begin_mset("new")
    if rewritten:
        prepared.call("BGREWRITEAOF")
        wait_for_field(prepared, "aof_rewrite_in_progress", 0)
    prepared.kill()
    halted.pause.close()
    equal(decider.call("GET", halted.keys[0]), b"new")
    prepared.start()
    equal((halted.client.read(), halted.client("MGET", *KEYS)), (b"OK", [b"new"] * 3))
    for server in halted.servers:
        wait_for_field(server, "proxy_open_transactions", 0)


@pytest.mark.sanitized
def test_prepared_work_leaves_no_key_in_a_slot_that_has_moved(options):
    """The same happens to a promoted replica that has missed both the commit and the migration."""
    halted = Halted(options.server, appendonly="yes", appendfsync="always")
    decider, prepared, _ = halted.servers
    kept = halted.keys[1]
    moved = next(key for key in map("m{}".format, itertools.count()) if key_slot(key) == key_slot(kept) + 1)
    halted.begin("MSET", *(word for key in (*halted.keys, moved) for word in (key, "new")))
    prepared.kill()
    halted.pause.close()
    eventually(lambda: decider.info().get("db0", "").startswith("keys=1,"), 60, "the transaction is decided")
    decider.call("CLUSTER", "SETSLOT", key_slot(moved), "IMPORTING", halted.ids[1])
    decider.call("CLUSTER", "SETSLOT", key_slot(moved), "NODE", halted.ids[0])
    prepared.start()
    eventually(lambda: prepared.client()("GET", kept) == b"new", 60, "the work is applied")
    equal(prepared.call("KEYS", "*"), [kept.encode()])
    prepared.kill()
    equal(prepared.start().call("CLUSTER", "COUNTKEYSINSLOT", key_slot(moved)), 0, "after the AOF is loaded")


def test_the_shards_abort_without_the_entry_node(options):
    halted = Halted(options.server)
    halted.begin_mset("new")
    halted.servers[2].kill()
    equal([server.call("GET", key) for server, key in zip(halted.servers[:2], halted.keys)], [None, None])
    equal(halted.servers[1].info()["proxy_transaction_recoveries"], "1")


@pytest.mark.extended
def test_nothing_waits_for_a_decider_that_has_failed(options):
    halted = Halted(options.server, cluster_require_full_coverage="no", proxy_timeout=1)
    (decider, prepared, last), key = halted.servers, halted.keys[1]
    halted.begin_mset("new")
    reader, counter, crossing = prepared.client(), prepared.client(), connect(prepared)
    free_keys = [name for name in map(str, range(40)) if reader("GET", name) is None]
    reader.send("GET", key)
    counter.send("DBSIZE")  # redis-cli --cluster fix begins with it
    wait_for_field(prepared, "proxy_open_transactions", 3)
    crossing.send("MGET", *free_keys)  # it waits behind DBSIZE
    decider.stop()
    halted.pause.ok("CLUSTER", "TXN", "RESUME")
    wait_for_field(last, "proxy_open_transactions", 1)
    lost = nodes_seen_by(prepared)[halted.ids[0]].ranges[0]
    for server in (prepared, last):
        server.call("CONFIG", "SET", "cluster-node-timeout", 500)
    for client in (reader, counter):
        contains(client.read(), b"waits for a failed shard")
    for server in (prepared, last):
        server.call("CONFIG", "SET", "cluster-node-timeout", 120_000)
    crossing.read()
    eventually(lambda: crossing("MGET", *free_keys) == [None] * len(free_keys), 60, "the other slots are served")
    contains(crossing("MGET", key, *free_keys), b"waits for a failed shard")

    for server in (prepared, last):
        server.call("CLUSTER", "FORGET", halted.ids[0])
    last.call("CLUSTER", "ADDSLOTSRANGE", *lost)
    # If the slots have a new owner before MSET has failed, proxy-port repeats it there.
    value = b"new" if halted.client.read() == b"OK" else None
    eventually(lambda: crossing("MGET", *KEYS) == [value] * 3, 60, "the new owner of the slots lets the transaction end")


def test_a_refusal_of_one_shard_changes_nothing(options):
    cluster = ProxiedShards(options.server)
    client = connect(cluster.target)
    client.ok("ACL", "SETUSER", "shop", "on", "nopass", "~*", "+@all", "-@dangerous")
    client.ok("AUTH", "shop", "any")
    client.ok("MSET", A, "old", B, "old", C, "old")
    for server, refusal, cure, code in (
        (cluster.source, "CONFIG SET maxmemory 1", "CONFIG SET maxmemory 0", b"OOM"),
        (cluster.third, "CONFIG SET min-replicas-to-write 1", "CONFIG SET min-replicas-to-write 0", b"NOREPLICAS"),
        (cluster.third, "ACL SETUSER shop -set -rename", "ACL SETUSER shop +rename", b"NOPERM"),
    ):
        server.call(*refusal.split())
        contains(execute(client, *(("SET", key, "new") for key in KEYS)), b"EXECABORT Transaction discarded because of: " + code)
        contains(client("COPY", C, A, "REPLACE") if code == b"OOM" else client("RENAME", C, A), code)  # maxmemory allows RENAME
        server.call(*cure.split())
        equal(client("MGET", *KEYS), [b"old"] * 3)
    equal(client("RENAME", C, A), b"OK", "the user needs no permission for the effects")
    contains(cluster.source.client()("CLUSTER", "TXN", "DECIDE", "id", 0, "", ""), b"syntax error")


@pytest.mark.extended
def test_limits_and_figures(options):
    cluster = ProxiedShards(options.server, proxy_max_transfer="10kb", slowlog_log_slower_than=0)
    client, names = connect(cluster.target), [f"element:{i}" for i in range(5000)]
    for fill, move in (
        (["RPUSH", *names], ("LMOVE", A, C, "LEFT", "RIGHT")),
        (["SADD", *names], ("SMOVE", A, C, names[7])),
        (["ZADD", *(word for name in names for word in (1, name))], ("ZMOVE", A, C, "MAX")),
    ):
        client.pipeline([("DEL", A, C), (fill[0], A, *fill[1:]), (fill[0], C, *fill[1:])])
        assert client.ok(*move)
        contains(client("RENAME", A, B), b"exceed proxy-max-transfer")
        equal((client("EXISTS", A), client("EXISTS", B)), (1, 0))
    info = client.info()
    assert 0 < int(info["proxy_copied_bytes"]) < 2000
    equal((info["proxy_cross_slot_commands"], info["proxy_cross_shard_commands"]), ("9", "9"))
    assert [b"RENAME", b"(slots: 2, shards: 2)", A.encode(), B.encode()] in [entry[3] for entry in client("SLOWLOG", "GET", -1)]
    equal(client("TS.CREATERULE", A, B, "AGGREGATION", "avg", 10).code, "CROSSSLOT")

    client.pipeline([("DEL", A, C), ("RPUSH", A, *names), ("ZADD", C, *(word for name in names for word in (1, name)))])
    reserve = """local job, lease = redis.call('LPOP', KEYS[1]), redis.call('TIME')[2] + math.random(1000)
    redis.call('ZADD', KEYS[3], lease, 'reserved ' .. job)
    return {job, redis.call('LMOVE', KEYS[1], KEYS[2], 'LEFT', 'LEFT'), redis.call('LLEN', KEYS[1]), redis.call('ZCARD', KEYS[3])}"""
    equal(client("EVAL", reserve, 3, A, B, C), [b"element:0", b"element:1", 4998, 5001])
    equal(execute(client, ("LREM", A, 1, names[2]), ("LMOVE", A, B, "LEFT", "LEFT")), [1, b"element:3"])
    drain = "local n = 0 while redis.pcall('LPOP', KEYS[1]) do n = n + 1 end return n"
    contains(client("EVAL", drain, 2, A, B), b"exceed proxy-max-transfer")
    client.ok("CONFIG", "SET", "proxy-max-transfer", "1mb")
    equal(client("EVAL", drain, 2, A, B), 4996)
    equal({client("CMS.MERGE", key, 2, A).code for key in (B, C)}, {"WRONGTYPE"}, "the error of one server, although no keys are found")


@pytest.mark.sanitized
def test_scripts_and_functions(options):
    cluster = ProxiedShards(options.server, busy_reply_threshold=10)
    client, other = connect(cluster.target), connect(cluster.target)
    swap = "function(k) return redis.call('SET', k[1], redis.call('GETSET', k[2], redis.call('GET', k[1]))) end"
    client.ok("FUNCTION", "LOAD", f"#!lua name=library\nredis.register_function('swap', {swap})")
    equal(client.pipeline([("MSET", A, 1, C, 2), ("FCALL", "swap", 2, A, C), ("MGET", A, C)])[1:], [b"OK", [b"2", b"1"]])
    client.send("EVAL", "redis.call('DEL', KEYS[1]) while true do end", 2, A, C)
    eventually(lambda: other("SCRIPT", "KILL") == b"OK", 60, "the script is killed")
    contains(client.read(), b"killed")
    equal(other("MGET", A, C), [b"2", b"1"])


@pytest.mark.sanitized
def test_blocked_clients(options):
    cluster = ProxiedShards(options.server)
    client, waiters = connect(cluster.third), [connect(server) for server in cluster.servers[1:]]
    waiter, id = waiters[0], waiters[0]("CLIENT", "ID")

    def block(*command):
        wait_for_field(cluster.source, "blocked_clients", 0)
        waiter.send(*command)
        wait_for_field(cluster.source, "blocked_clients", 1)
        eventually(lambda: b"flags=b" in client("CLIENT", "LIST", "ID", id), 60, "the entry node knows it")

    block("BRPOP", *KEYS, 0)
    equal((client("CLIENT", "UNBLOCK", id, "ERROR"), waiter.read().code), (1, "UNBLOCKED"))
    block("BLMOVE", A, B, "LEFT", "LEFT", 0)
    equal((client("RPUSH", A, "job"), waiter.read(), client("LPOP", B)), (1, b"job", b"job"))
    client.ok("XADD", C, "1-0", "old", "entry")
    block("XREAD", "BLOCK", 0, "STREAMS", A, C, "$", "$")
    equal((client("XADD", C, "2-0", "a", "b"), waiter.read()), (b"2-0", [[C.encode(), [[b"2-0", [b"a", b"b"]]]]]))
    client.ok("DEL", C)

    block("BLPOP", *KEYS, 0)
    execute(client, ("RPUSH", B, "first"), ("RPUSH", C, "stays"))
    equal((waiter.read()[1], client("LPOP", C)), (b"first", b"stays"))
    block("BLPOP", *KEYS, 0)
    waiters[1].send("BLPOP", *KEYS, 0)
    wait_for_field(cluster.source, "blocked_clients", 2)
    waiter.close()
    wait_for_field(cluster.source, "blocked_clients", 1)
    cluster.move()
    equal((client("RPUSH", A, "moved"), waiters[1].read()[1]), (1, b"moved"))


def test_blocked_clients_are_served_in_their_order(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=600_000)
    owner, entry = cluster.source, cluster.target
    client, direct, waiters = connect(entry), owner.client(), [connect(entry) for _ in range(5)]

    def block_all(*command):
        for count, waiter in enumerate(waiters, 1):
            waiter.send(*command)
            wait_for_field(owner, "blocked_clients", count)

    block_all("BLPOP", A, C, 0)
    pops = [(direct, [("LPOP", A)]), (direct, [("BLPOP", A, 0.001)]), (client, [("BLPOP", A, C, 0.001)])]
    for job, (thief, pop) in enumerate([*pops, (client, [("MULTI",), ("RPOP", A), ("EXEC",)])]):
        assert thief.pipeline([("RPUSH", A, job), *pop])[-1] in (None, [None])
        equal(waiters[job].read()[1], b"%d" % job)
    equal((client("RPUSH", A, "last"), waiters[-1].read()[1], client("DBSIZE")), (1, b"last", 0))

    client.pipeline([("XGROUP", "CREATE", key, "g", 0, "MKSTREAM") for key in (A, C)])
    block_all("XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "BLOCK", 0, "STREAMS", A, C, ">", ">")
    owner.call("CONFIG", "RESETSTAT")
    execute(direct, *[("XADD", A, "*", "a", "b")] * 2)
    assert all(waiter.read() for waiter in waiters[:2])
    client.ok("MSET", "{b}after", "the attempts", "{k1}after", "")
    contains(owner.info("commandstats")["cmdstat_xreadgroup"].encode(), b"calls=2,")
    client.ok("XGROUP", "DESTROY", A, "g")
    equal([waiter.read().code for waiter in waiters[2:]], ["NOGROUP"] * 3)


@pytest.mark.sanitized
def test_a_blocked_client_gets_the_element_that_came_first(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000)
    client = connect(cluster.target)
    pops = [(("BLPOP", A, B, C, 0), "RPUSH"), (("BLMPOP", 0, 3, A, B, C, "LEFT"), "RPUSH"), (("BZPOPMIN", A, B, C, 0), "ZADD")]
    for pop, push in pops:
        for pushes in ([(cluster.third, C), (cluster.source, A)], [(cluster.source, A), (cluster.third, C)]):
            client.send(*pop)
            for server in cluster.servers:
                wait_for_field(server, "blocked_clients", 1)
            cluster.target.stop()
            for server, key in pushes:
                server.call(push, key, 1, 1)
            cluster.target.cont()
            equal(client.read()[0].decode(), pushes[0][1])
            client.ok("DEL", A, C)
    for first, second in ((A, C), (C, A)):
        client.send("BLPOP", first, second, 0)
        for server in (cluster.source, cluster.third):
            wait_for_field(server, "blocked_clients", 1)
        execute(connect(cluster.source), ("RPUSH", first, 1), ("RPUSH", second, 1))
        equal((client.read()[0].decode(), client("DEL", A, C)), (first, 1), "after one transaction")


@pytest.mark.sanitized
def test_a_slot_that_migrates_key_by_key(options):
    cluster = ProxiedShards(options.server)
    client = connect(cluster.third)
    client.ok("MSET", "{b}gone", 1, "{b}here", 2)
    cluster.open_slot()
    cluster.migrate("{b}gone")
    client.ok("WATCH", "{b}gone")
    equal(execute(client, ("INCR", "{b}gone"), ("INCR", C)), [2, 1])
    equal(client.pipeline([("RENAME", C, "{b}new"), ("COPY", "{b}here", C)]), [b"OK", 1])
    client.send("MGET", "{b}gone", "{b}here", "{b}new", C)
    cluster.migrate("{b}here")
    cluster.close_slot()
    equal(client.read(), [b"2", b"2", b"1", b"2"])


@pytest.mark.extended
def test_a_key_that_migrate_is_sending(options):
    cluster, elsewhere = ProxiedShards(options.server), Shards(options.server).source
    client, mover = connect(cluster.third), cluster.source.client()
    client.ok("SET", A, "old")
    elsewhere.call("CLIENT", "PAUSE", 120_000, "WRITE")
    mover.send("MIGRATE", elsewhere.host, elsewhere.port, A, 0, 120_000)
    wait_for_field(elsewhere, "blocked_clients", 1)
    others = [word for key in map(str, range(20_000)) if key_slot(key) != SLOT for word in (key, 1)]
    cpu_s = float(cluster.source.info()["used_cpu_user"])
    client.ok("MSET", *others)
    assert float(cluster.source.info()["used_cpu_user"]) - cpu_s < 1, "the work is searched once for each slot"
    client.send("MSET", A, "new", C, "new")
    eventually(lambda: cluster.third.info()["proxy_retried_requests"] != "0", 60, "the transaction waits")
    elsewhere.call("CLIENT", "UNPAUSE")
    equal((mover.read(), client.read(), client("GET", A)), (b"OK", b"OK", b"new"))


def test_commands_that_need_more_than_their_keys(options):
    client = connect(ProxiedShards(options.server).target)
    client.pipeline(
        [("TS.CREATE", A), ("TS.CREATE", "{b}sum"), ("TS.CREATERULE", A, "{b}sum", "AGGREGATION", "sum", 10), ("TS.ADD", A, 1, 5)]
    )
    equal(client("EVAL", "return redis.call('TS.GET', KEYS[1], 'LATEST')", 2, "{b}sum", C), [0, b"5"])
    equal(client("RENAME", A, C).code, "CROSSSLOT")
    client.pipeline([("XGROUP", "CREATE", key, "g", 0, "MKSTREAM") for key in (B, C)])
    read = ("XREADGROUP", "GROUP", "g", "c", "STREAMS", B, C, ">", ">")
    equal(execute(client, ("SWAPDB", 0, 0), read, read)[1:], [None, None])


def test_indexes_events_and_client_side_caches_follow(options):
    cluster = ProxiedShards(options.server, search_timeout=0)
    client, cache = connect(cluster.third), connect(cluster.target, protocol=3)
    client.ok("FT.CREATE", "index", "SCHEMA", "title", "TEXT")
    client.ok("HSET", A, "title", "moving")
    client.ok("RENAME", A, C)
    equal(client("FT.SEARCH", "index", "moving", "NOCONTENT"), [1, C.encode()])
    events = connect(cluster.third)
    client.pipeline([("ZADD", B, 2, "b"), ("ZADD", "{b}all", 1, "a", 2, "b", 3, "c"), ("CONFIG", "SET", "notify-keyspace-events", "Kz")])
    events.ok("SUBSCRIBE", "__keyspace@0__:{b}all")
    client.pipeline([("ZMOVE", B, "{b}all", "MIN"), ("ZREM", "{b}all", "a")])
    equal(next_message(events)[2], b"zrem", "the move has not changed its destination")
    cache.ok("CLIENT", "TRACKING", "ON")
    for command in ("MGET", "SUNION"):
        cache.ok(command, A, B)
        execute(client, ("SADD", A, command), ("DEL", C))
        equal(next_message(cache), [b"invalidate", [A.encode()]])


@pytest.mark.extended
def test_nodes_that_lack_the_feature(options):
    redis = shutil.which("redis-server")
    cluster = ProxiedShards(options.server)
    client = connect(cluster.target)
    replica = Shards.add_replica(cluster, cluster.source, redis)
    contains(client("MSET", A, 1, B, 1), b"CROSSSLOT Keys in request don't hash to the same slot, and a replica does not support")
    cut_replication(replica)
    wait_for_field(cluster.source, "connected_slaves", 0)
    client.ok("MSET", A, 1, B, 1)
    restore_replication(replica)
    eventually(lambda: replica.client()("DBSIZE") == 1, 60, "the replica has the key")
    replica.call("CLUSTER", "FAILOVER", "TAKEOVER")
    eventually(lambda: b"does not support transactions" in client("MGET", A, B), 60, "the reply names the old node")
