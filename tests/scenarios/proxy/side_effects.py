"""Requests across shards treat indexes, idle times, watches and full memory as one server does."""

import pytest

from support.halted import execute
from support.proxy_port import KEYS, ProxiedShards, connect, next_message
from support.scenario import equal

A, B, C = KEYS


@pytest.mark.sanitized
def test_queries_and_flushes_in_scripts_and_transactions(options):
    cluster = ProxiedShards(options.server, search_timeout=0)
    client, newer = connect(cluster.target), connect(cluster.third, protocol=3)
    create, search = ("FT.CREATE", "index", "SCHEMA", "title", "TEXT"), ("FT.SEARCH", "index", "hello", "NOCONTENT")
    fill = [("HSET", key, "title", "hello") for key in KEYS]
    client.ok(*create)
    for caller in (client, newer):
        caller.pipeline(fill)
        equal(caller("EVAL", "return redis.call('DEL', unpack(redis.call(unpack(ARGV)), 2))", 0, *search), 3)
    equal(newer("HGETALL", A), {})
    equal(client("EVAL", "return redis.pcall('FT.SEARCH', 'missing', '*').err ~= nil", 0), 1)
    client.pipeline(fill)
    before, deleted, after = execute(client, search, ("DEL", A), search)
    equal((before[0], deleted, after[0]), (3, 1, 2))
    client.ok("EVAL", "redis.call('FLUSHDB') redis.call('SET', 'key', 1)", 0)
    equal([server.call("FT._LIST") for server in cluster.servers], [[]] * 3)
    client.ok(*create)
    equal(execute(client, ("FLUSHALL",), create), [b"OK"] * 2)


def test_a_run_that_is_undone_keeps_idle_times_and_watches(options):
    cluster = ProxiedShards(options.server)
    client, watcher = connect(cluster.target), connect(cluster.third)
    client.ok("SADD", A, "member")
    for key in KEYS[::-1]:
        client.ok("RESTORE", key, 0, client("DUMP", A), "REPLACE", "IDLETIME", 1000)
    watcher.ok("WATCH", A)
    script = """local function idle(key) return math.floor(redis.call('OBJECT', 'IDLETIME', key) / 500) end
    return {idle(KEYS[1]), redis.call('SREM', KEYS[1], 'other'), idle(KEYS[1]), idle(ARGV[1]), idle(ARGV[2])}"""
    equal(client("EVAL", script, 1, *KEYS), [2, 0, 0, 2, 2])
    equal([client("OBJECT", "IDLETIME", key) // 500 for key in KEYS], [0, 2, 2])
    equal(execute(watcher, ("SCARD", A)), [1])
    client.ok("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu", "lfu-decay-time", 0)
    client.ok("RESTORE", C, 0, client("DUMP", A), "REPLACE", "FREQ", 100)
    equal(client("EVAL", "return redis.call('OBJECT', 'FREQ', ARGV[1])", 2, *KEYS), 100)


def test_a_script_does_not_use_a_destination_that_it_never_reaches(options):
    client = connect(ProxiedShards(options.server).target)
    client.ok("SADD", B, "member")
    client.ok("RESTORE", B, 0, client("DUMP", B), "REPLACE", "IDLETIME", 1000)
    script = "redis.pcall('RPOPLPUSH', KEYS[1], KEYS[2]) return math.floor(redis.call('OBJECT', 'IDLETIME', KEYS[2]) / 500)"
    equal([client("EVAL", script, 2, A, B), client("OBJECT", "IDLETIME", B) // 500], [2, 2])
    client.ok("RPUSH", A, "element")  # the command now reaches the destination, and fails for its type
    equal([client("EVAL", script, 2, A, B), client("OBJECT", "IDLETIME", B) // 500], [0, 0])


def test_new_keys_and_full_memory(options):
    cluster = ProxiedShards(options.server, notify_keyspace_events="En")
    client, subscriber = connect(cluster.target), connect(cluster.third)
    client.ok("SADD", A, 1, 2)
    subscriber.ok("SUBSCRIBE", "__keyevent@0__:new")
    execute(client, ("RENAME", A, C), ("RENAME", C, A))
    equal({next_message(subscriber)[2].decode() for _ in range(2)}, {A, C})
    client.ok("CONFIG", "SET", "maxmemory", 1)
    equal(client.pipeline([("SMOVE", A, C, 1), ("RENAME", C, B)]), [1, b"OK"])
    equal(client("COPY", A, C).code, "OOM")
    script = "return {redis.pcall('SET', KEYS[2], 1).err:sub(1, 3), redis.call('DEL', KEYS[1])}"
    equal(client("EVAL", "local reply = redis.pcall('SET', KEYS[2], 1) return reply.err and reply.err:sub(1, 3)", 2, A, C), b"OOM")
    equal(client("EVAL", script, 2, A, C), [b"OOM", 1])


def test_workers_that_load_one_library_share_the_change(options):
    cluster = ProxiedShards(options.server)
    workers = [connect(server) for server in cluster.servers * 30]
    for worker in workers:
        worker.send("FUNCTION", "LOAD", "REPLACE", "#!lua name=jobs\nredis.register_function('one', function() return 1 end)")
    equal({worker.read() for worker in workers}, {b"jobs"})
    (entry,) = cluster.source.call("CLUSTER", "SHARED")
    assert entry[entry.index(b"version") + 1] < 10
    equal([workers[-1]("FCALL", "one", 1, key) for key in KEYS], [1] * 3)
