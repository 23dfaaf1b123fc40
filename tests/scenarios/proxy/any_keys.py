"""Scripts that use keys which they have not declared, and requests whose keys are all on one shard."""

import itertools

import pytest

from support.halted import Halted, execute, wait_for_field
from support.proxy_port import KEYS, ProxiedShards, connect, next_message
from support.scenario import contains, equal
from support.slots import SLOTS, key_slot
from support.wait import eventually

A, B, C = KEYS
TRANSFER = "redis.call('DECRBY', KEYS[1], 10) return redis.call('INCRBY', ARGV[1], 10)"


def neighbours(key, count=1):
    """Keys of other slots on the same shard."""
    names = map("near{}".format, itertools.count())
    return list(itertools.islice((name for name in names if key_slot(name) * 3 // SLOTS == key_slot(key) * 3 // SLOTS), count))


def copied_bytes(client):
    return int(client.info()["proxy_copied_bytes"])


@pytest.mark.sanitized
def test_a_script_that_is_undone_leaves_no_trace(options):
    cluster = ProxiedShards(
        options.server, notify_keyspace_events="Kl", value_compression="yes", search_timeout=0, enable_debug_command="yes"
    )
    replica = cluster.add_replica(cluster.source)
    client, subscriber = connect(cluster.target), connect(cluster.target)
    client.ok("FT.CREATE", "index", "SCHEMA", "title", "TEXT")
    client.pipeline(
        [("SET", "{b}text", "x" * 50_000, "EX", 1000), ("RPUSH", "{b}list", *range(10_000)), ("HSET", "{b}old", "title", "hello")]
    )
    subscriber.ok("SUBSCRIBE", "__keyspace@0__:{b}list")
    script = """
    local id = redis.call('INCR', KEYS[1])
    local results = {redis.call('SETBIT', '{b}text', 7, 1), redis.call('APPEND', '{b}text', 'y'), redis.call('LPOP', '{b}list')}
    redis.call('RENAME', '{b}old', '{b}new')
    redis.call('PUBLISH', '__keyspace@0__:{b}list', 'message')
    redis.pcall('HSET', ARGV[1] .. id, 'state', 'new')
    return results"""
    equal(client("EVAL", script, 1, A, f"{{{C}}}job:"), [0, 50_001, b"0"])
    equal(client.pipeline([("GET", A), ("LLEN", "{b}list"), ("HGET", f"{{{C}}}job:1", "state")]), [b"1", 9999, b"new"])
    assert client("TTL", "{b}text") > 0
    equal(client("FT.SEARCH", "index", "hello", "NOCONTENT"), [1, b"{b}new"])
    equal(sorted(next_message(subscriber)[2] for _ in range(2)), [b"lpop", b"message"])
    client.ok("RPOP", "{b}list")
    equal(next_message(subscriber)[2], b"rpop")
    eventually(lambda: replica.call("DEBUG", "DIGEST") == cluster.source.call("DEBUG", "DIGEST"))


@pytest.mark.sanitized
def test_pipelines_and_transactions_keep_their_order_and_watches(options):
    cluster = ProxiedShards(options.server)
    client, other, texts = connect(cluster.target), connect(cluster.third), itertools.count()

    def transfer():  # a new text starts on the shard of its declared key
        return ("EVAL", f"{TRANSFER} -- {next(texts)}", 1, A, C)

    pipeline = [("SET", C, 1), transfer(), ("GET", A), ("PING",), ("GET", C), transfer(), ("MGET", A, C)]
    equal(client.pipeline(pipeline), [b"OK", 11, b"-10", b"PONG", b"11", 21, [b"-20", b"21"]])
    equal(client.pipeline([("MULTI",), ("INCR", A), transfer(), ("EXEC",), ("GET", C)])[-2:], [[-19, 31], b"31"])
    client.ok("WATCH", A)
    equal(execute(client, ("INCR", A), transfer()), [-28, 41])
    client.ok("WATCH", A)
    other.ok("SET", A, 0)
    equal(execute(client, transfer()), None)
    client.send("CLIENT", "REPLY", "SKIP")
    client.send(*transfer())
    equal(client("GET", C), b"51")


def test_a_script_sees_all_keys_with_its_own_changes(options):
    client = connect(ProxiedShards(options.server).target)
    client.ok("MSET", "other", 1, *(word for i in range(300) for word in (f"key:{i}", i)))
    script = """
    redis.call('DEL', 'key:0', 'key:1') redis.call('SET', 'key:1', 1) redis.call('SET', 'key:new', 1) redis.call('SET', 'new', 1)
    local scanned, cursor = {}, '0'
    repeat
      local reply = redis.call('SCAN', cursor, 'MATCH', 'key:*', 'COUNT', 50)
      cursor = reply[1]
      for _, key in ipairs(reply[2]) do scanned[#scanned + 1] = key end
    until cursor == '0'
    return {redis.call('KEYS', 'key:*'), scanned, redis.call('DBSIZE')}"""
    listed, scanned, count = client("EVAL", script, 0)
    expected = sorted([b"key:new", *(b"key:%d" % i for i in range(1, 300))])
    equal((sorted(listed), sorted(scanned), count), (expected, expected, 302))
    delete = "for _, key in ipairs(redis.call('KEYS', '*')) do redis.call('DEL', key) end"
    equal(client("EVAL", f"{delete} redis.call('SET', 'last', 1) return redis.call('RANDOMKEY')", 0), b"last")
    equal(client("EVAL", "redis.call('FLUSHALL') return redis.call('INCR', 'last')", 0), 1)
    equal([client("EVAL", f"redis.call('PUBLISH', 'c', 1) return redis.call('INCR', '{key}')", 0) for key in KEYS], [1] * 3)
    contains(client("EVAL", "redis.call('DEL', KEYS[1]) redis.call('FT._LIST')", 2, A, B), b"has changed nothing")
    equal(client("DBSIZE"), 4)


def test_no_lock_stops_a_script_halfway(options):
    halted = Halted(options.server)
    server, locked = halted.servers[0], halted.keys[0]
    (free,) = neighbours(locked)
    script = ("EVAL", TRANSFER, 1, free, locked)
    for client, commands in itertools.product((server.client(), connect(server)), ([script], [("MULTI",), script, ("EXEC",)])):
        client.ok("SET", free, 100)
        halted.begin_mset(5)
        for command in commands:
            client.send(*command)
        wait_for_field(server, "proxy_open_transactions", 2)
        equal(server.call("GET", free), b"100")
        equal(halted.go_on(), b"OK")
        assert [client.read() for _ in commands][-1] in (15, [15])
        equal(client("GET", free), b"90")


def test_keys_of_one_shard_need_no_copy_and_no_record(options):
    cluster = ProxiedShards(options.server, enable_debug_command="yes")
    replica = cluster.add_replica(cluster.source)
    client, worker, (second, third) = connect(cluster.target), connect(cluster.third), neighbours(A, 2)
    client.pipeline([("RPUSH", A, *range(5000)), ("SETBIT", third, 80_000_000, 1)])
    script = "redis.call('SETBIT', KEYS[3], 1, 1) return redis.call('ZADD', KEYS[2], 1, redis.call('LPOP', KEYS[1]))"
    equal(client("EVAL", script, 3, A, second, third), 1)
    client.ok("WATCH", A, second)
    equal(execute(client, ("RENAME", third, second), ("DEL", A, second)), [b"OK", 2])
    worker.send("BRPOPLPUSH", A, second, 0)
    wait_for_field(cluster.source, "blocked_clients", 1)
    equal((client("RPUSH", A, "job"), worker.read(), copied_bytes(client)), (1, b"job", 0))
    assert "cmdstat_cluster|txn" not in cluster.source.info("commandstats")
    eventually(lambda: replica.call("DEBUG", "DIGEST") == cluster.source.call("DEBUG", "DIGEST"))

    worker.send("BRPOPLPUSH", third, A, 0)
    wait_for_field(cluster.source, "blocked_clients", 1)
    cluster.move()
    equal((client("RPUSH", third, "later"), worker.read(), client("LPOP", A)), (1, b"later", b"later"))


@pytest.mark.extended
def test_the_cost_of_a_script_is_linear(options):
    client = connect(ProxiedShards(options.server, node_timeout_ms=120_000, proxy_max_transfer="1mb").target)
    client.ok("RPUSH", A, *(f"{i:0900}" for i in range(2000)))
    costs = []
    for count in (50, 500):
        before = copied_bytes(client)
        client.ok(
            "EVAL", "for i = 1, ARGV[1] do redis.call('RPUSH', KEYS[2], redis.call('LPOP', KEYS[1])) end", 2, A, f"{{{C}}}{count}", count
        )
        costs.append(copied_bytes(client) - before)
    assert costs[1] < 11 * costs[0]
    client.ok("MSET", *(word for i in range(500) for word in (f"link:{i}", i + 1)))
    follow = "local i = 0 while true do local next = redis.call('GET', 'link:' .. i) if not next then return i end i = next end"
    equal(client("EVAL", follow, 0), b"500")


@pytest.mark.extended
def test_many_due_jobs_move_to_a_long_queue(options):
    client, jobs = connect(ProxiedShards(options.server, node_timeout_ms=120_000).target), [f"{i:0900}" for i in range(9000)]
    client.pipeline([("RPUSH", A, *jobs[:5000]), ("ZADD", C, *(word for job in jobs[5000:] for word in (1, job)))])
    script = """local due = redis.call('ZRANGEBYSCORE', KEYS[2], 0, 1)
    redis.call('ZREMRANGEBYRANK', KEYS[2], 0, #due - 1)
    for _, job in ipairs(due) do redis.call('RPUSH', KEYS[1], job) end"""
    equal(client.pipeline([("EVAL", script, 2, A, C), ("LLEN", A), ("ZCARD", C)]), [None, 9000, 0])


def test_a_queue_drains_at_maxmemory(options):
    client = connect(ProxiedShards(options.server).target)
    client.pipeline([("RPUSH", A, "job"), ("CONFIG", "SET", "maxmemory", 1)])
    equal(client("EVAL", "redis.call('ZADD', KEYS[2], 1, 'x') redis.call('LPOP', KEYS[1])", 2, A, C).code, "OOM")
    equal(client("EVAL", "return redis.call('ZADD', KEYS[2], 1, redis.call('LPOP', KEYS[1]))", 2, A, C), 1)


@pytest.mark.sanitized
def test_other_scripts_run_while_one_waits_for_a_shard(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000, busy_reply_threshold=0)
    entry, slow = cluster.target, cluster.third
    clients, direct = [connect(entry) for _ in range(3)], entry.client()
    script = """redis.call('INCR', KEYS[1])
    return {coroutine.wrap(function() return redis.call('INCR', ARGV[1]) end)(), KEYS[1], (pcall(error))}"""
    keys = list(zip(*(neighbours(key, len(clients)) for key in KEYS)))
    slow.call("CONFIG", "RESETSTAT")
    forwarded_before = entry.info()["proxy_forwarded_requests"]
    slow.stop()
    for client, own in zip(clients, keys):
        client.send("EVAL", script, 2, *own)
    wait_for_field(entry, "proxy_forwarded_requests", int(forwarded_before) + 3 * len(clients))
    equal(direct("EVAL", "collectgarbage() return KEYS[1]", 1, B), B.encode())
    direct.ok("SCRIPT", "FLUSH")
    slow.cont()
    equal([client.read() for client in clients], [[1, own[0].encode(), None] for own in keys])

    endless = "redis.call('DEL', ARGV[1]) while true do redis.call('DBSIZE') end"
    victim = clients[0]("CLIENT", "ID")
    clients[0].send("EVAL", endless, 0, keys[0][0])
    eventually(lambda: "cmdstat_dbsize" in slow.info("commandstats"))
    equal(direct("CLIENT", "KILL", "ID", victim), 1)
    equal(clients[1]("GET", keys[0][0]), b"1", "the script ends with its client, and frees its locks")
    direct.ok("CONFIG", "SET", "busy-reply-threshold", 1000)
    clients[1].send("EVAL", endless, 0, keys[0][0])
    eventually(lambda: direct("SCRIPT", "KILL") == b"OK", 60, "the script is killed")
    contains(clients[1].read(), b"killed")
    equal(clients[1]("GET", keys[0][0]), b"1")


@pytest.mark.extended
def test_the_time_that_a_script_waits_gives_no_client_a_busy_error(options):
    cluster = ProxiedShards(options.server, busy_reply_threshold=3000)
    entry = cluster.target
    client, direct = connect(entry), entry.client()
    client.send("EVAL", "while true do redis.call('DBSIZE') for i = 1, 1e6 do end end", 0)
    eventually(lambda: "Slow script detected" in entry.log(), 60, "the script is slow")
    equal({direct("PING") for _ in range(30)}, {b"PONG"})
    direct.ok("SCRIPT", "KILL")
    contains(client.read(), b"killed")


def test_undeclared_keys_of_a_slot_that_migrates_key_by_key(options):
    cluster = ProxiedShards(options.server)
    client = connect(cluster.third)
    client.ok("MSET", "{b}gone", 1, "{b}here", 2)
    cluster.open_slot()
    cluster.migrate("{b}gone")
    equal([client("EVAL", TRANSFER, 1, C, key) for key in ("{b}gone", "{b}here")], [11, 12])
    retried = cluster.third.info()["proxy_retried_requests"]
    client.send("EVAL", TRANSFER + " ", 1, "{b}gone", "{b}here")
    eventually(lambda: int(cluster.third.info()["proxy_retried_requests"]) > int(retried) + 5, 60, "the script waits")
    cluster.migrate("{b}here")
    cluster.close_slot()
    equal((client.read(), client("GET", "{b}gone")), (22, b"1"))


def test_wait_covers_the_shards_of_undeclared_keys(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000)
    replicas = [cluster.add_replica(primary) for primary in list(cluster.servers)]
    client = connect(cluster.target)
    equal([client("EVAL", TRANSFER, 1, A, C), client("WAIT", 1, 0)], [10, 1])
    replicas[2].stop()
    equal([client("EVAL", TRANSFER, 1, A, C), client("WAIT", 1, 100)], [20, 0])
    equal(cluster.source.info()["proxy_cross_shard_commands"], "1", "the shard of the declared key has run the second one")
    replicas[2].cont()
    equal(client("WAIT", 1, 0), 1)


def test_a_client_side_cache_covers_undeclared_keys(options):
    cluster = ProxiedShards(options.server)
    cache = connect(cluster.target, protocol=3)
    cache.ok("CLIENT", "TRACKING", "ON")
    cache.ok("EVAL", "return redis.call('EXISTS', ARGV[1])", 1, A, C)
    cluster.third.call("SET", C, 1)
    equal(next_message(cache), [b"invalidate", [C.encode()]])


@pytest.mark.extended
def test_the_undo_of_a_script_causes_no_eviction(options):
    cluster = ProxiedShards(
        options.server, maxmemory="30mb", maxmemory_policy="allkeys-lru", maxmemory_eviction_tenacity=100, appendonly="no"
    )
    client, value = connect(cluster.target), "x" * 100_000
    for i in range(400):
        client.ok("SET", f"{{b}}{i}", value)
    keys = client("DBSIZE")
    execute(client, ("SET", A, value * 10), ("EVAL", "return 1", 1, A))
    assert client("DBSIZE") > keys - 50


def test_a_temporary_key_travels_only_once(options):
    client = connect(ProxiedShards(options.server, proxy_max_transfer="100kb").target)
    client.ok("SET", A, "x" * 10_000)
    probe = [("COPY", A, C), ("APPEND", C, "y"), ("UNLINK", C)]
    equal(execute(client, *probe * 100, *probe[:2], ("STRLEN", C), ("RENAME", A, C)), [1, 10_001, 1] * 100 + [1, 10_001, 10_001, b"OK"])
    equal(client("STRLEN", C), 10_000)


@pytest.mark.sanitized
def test_the_keys_of_a_job_are_fetched_together(options):
    cluster = ProxiedShards(options.server)
    client, prefix = connect(cluster.target), f"{{{A}}}job:"
    script = """for part in ('abcdefghij'):gmatch('.') do redis.call('INCR', ARGV[1] .. ':' .. part) end
    for i = 2, #ARGV do redis.call('INCR', ARGV[i]) end return redis.call('INCR', ARGV[1])"""

    def requests_for(job, *others):
        before = int(cluster.target.info()["proxy_forwarded_requests"])
        equal(client("EVAL", script, 1, B, f"{prefix}{job}", *others), 1)
        return int(cluster.target.info()["proxy_forwarded_requests"]) - before

    first = requests_for(9, C)
    assert requests_for(10, C) <= first - 10
    cluster.third.call("CONFIG", "SET", "min-replicas-to-write", 1)
    requests_for(11)  # it does not need the key of that shard
    equal(client("MGET", C, f"{prefix}10:j"), [b"2", b"1"])


def test_permissions_cover_undeclared_keys(options):
    cluster = ProxiedShards(options.server)
    admin, client = connect(cluster.target), connect(cluster.target)
    admin.ok("ACL", "SETUSER", "shop", "on", "nopass", f"~{A}", f"~{B}", "+@all", "-keys")
    admin.ok("SET", C, "secret")
    client.ok("AUTH", "shop", "any")
    script = f"redis.call('INCR', '{B}') return redis.call(unpack(ARGV))"
    for command in [("GET", C), ("KEYS", "*")] * 2:  # the entry node runs the first, and a delegate the others
        contains(client("EVAL", script, 1, A, *command).lower(), b"no permissions")
    equal(client("EVAL", script, 1, A, "GET", B), b"5")


def test_a_query_over_all_shards_does_not_stop_a_script_halfway(options):
    client = connect(ProxiedShards(options.server).target)
    client.ok("FT.CREATE", "index", "SCHEMA", "title", "TEXT")
    client.ok("SET", A, 100)
    for query in ("FT.SEARCH index *", "FT.AGGREGATE index *", "TS.MGET FILTER a=b", "TS.QUERYINDEX a=b"):
        reply = client("EVAL", f"redis.call('DECRBY', KEYS[1], 10) return redis.call(unpack(ARGV)) -- {query}", 1, A, *query.split())
        contains(reply, b"has changed nothing")
        equal(client("GET", A), b"100", query)
