"""Scripts that loop over many keys: their requests, their transfers, and the clients beside them."""

import pytest

from support.halted import execute
from support.proxy_port import KEYS, ProxiedShards, connect
from support.scenario import contains, equal
from support.wait import eventually

SETTINGS = {"keys": 2000, "hashes": 300, "list_mb": 1}

A, B, C = KEYS
SCAN = """
local cursor, count = 0, 0
repeat
  local reply = redis.call({})
  assert(#reply[2] < 200, 'far more than COUNT')
  cursor = reply[1]
  for _, name in ipairs(reply[2]) do count = count + {} end
until cursor == '0'
return count"""
EACH = "local count = 0 for _, name in ipairs({}) do count = count + {} end return count"
ENDLESS = "redis.call('SET', 'partial', 1) while true do redis.call('DBSIZE') end"


def measure(cluster, client, *command):
    """Returns the reply, the requests between nodes, and the copied bytes."""

    def totals():
        infos = [server.info() for server in cluster.servers]
        return [sum(int(info[field]) for info in infos) for field in ("proxy_forwarded_requests", "proxy_copied_bytes")]

    before, reply, after = totals(), client(*command), totals()
    return reply, after[0] - before[0], after[1] - before[1]


@pytest.mark.extended
@pytest.mark.long_form(2, keys=100_000)
def test_a_loop_takes_requests_by_the_batch(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000)
    client, ids = connect(cluster.target), [f"{i * 7919:x}" for i in range(options.keys)]
    client.pipeline([("RPUSH", A, *ids), ("RPUSH", f"{{{A}}}queue", *ids), ("SADD", C, *ids)])
    for prefix, names in (("job:", ids), ("cache:", ids), ("n", range(options.keys))):
        client.ok("MSET", *(word for name in names for word in (f"{prefix}{name}", 1)))
    read = "redis.call('GET', 'job:' .. name)"
    equal(client("EVAL", SCAN.format("'SCAN', cursor, 'MATCH', 'n*77'", 1), 0), options.keys // 100)
    for script in (
        SCAN.format("'SCAN', cursor, 'MATCH', 'cache:*'", "redis.call('DEL', name)"),
        SCAN.format(f"'SSCAN', '{C}', cursor", read),
        EACH.format("ARGV", read),
        f"local count = 0 for i = 1, #ARGV do local name = redis.call('RPOP', '{{{A}}}queue') count = count + {read} end return count",
        f"local count = 0 for i = 1, #ARGV do local name = redis.call('SPOP', '{C}') count = count + {read} end return count",
        "local count = 0 for i = 0, #ARGV - 1 do count = count + redis.call('GET', 'n' .. i) end return count",
        EACH.format("redis.call('KEYS', 'n*')", "redis.call('UNLINK', name)"),
        EACH.format(f"redis.call('LRANGE', '{A}', 0, -1)", f"{read} * redis.call('DEL', 'job:' .. name, 'job:' .. name .. ':logs')"),
    ):
        count, requests, _ = measure(cluster, client, "EVAL", script, 0, *(ids if "ARGV" in script else []))
        print(requests, "requests")
        equal(count, options.keys, script)
        assert requests < 50 + options.keys / 50, script
    equal(client("DBSIZE"), 1)


def test_a_loop_with_other_arguments_for_each_key(options):
    cluster = ProxiedShards(options.server)
    client, keys = connect(cluster.target), [f"feed:{i}" for i in range(300)]
    client.pipeline([("ZADD", key, *range(200)) for key in keys])
    step = "redis.call('ZADD', name, 1000, name) * redis.call('ZREMRANGEBYRANK', name, 0, 0)"
    count, requests, _ = measure(cluster, client, "EVAL", EACH.format("KEYS", step), len(keys), *keys)
    assert count == len(keys) and requests < 60
    equal(client.pipeline([("ZRANK", key, key) for key in keys]), [99] * len(keys))


@pytest.mark.long_form(1, hashes=4000, list_mb=70)
def test_large_values_travel_only_if_a_command_needs_them(options):
    cluster = ProxiedShards(options.server)
    client, keys = connect(cluster.target), [f"hash:{i}" for i in range(options.hashes)]
    client.pipeline([("HSET", key, "small", 1, "large", "x" * 20_000) for key in keys])
    for names, command, declared in (
        ("KEYS", "'HGET', name, 'small'", keys),
        ("redis.call('KEYS', '*')", "'HGET', name, 'small'", []),
        ("redis.call('KEYS', '*')", "'HDEL', name, 'small'", []),
        ("redis.call('KEYS', '*')", "'HLEN', name", []),
        ("redis.call('KEYS', '*')", "'DEL', name", []),
    ):
        count, requests, copied = measure(cluster, client, "EVAL", EACH.format(names, f"redis.call({command})"), len(declared), *declared)
        equal(count, len(keys))
        assert requests < 70 and copied < 1000 * len(keys), command
    client.pipeline([("RPUSH", A, *["x" * 1024] * 1024)] * options.list_mb)
    equal(client.pipeline([("RENAME", A, C), ("LLEN", C)]), [b"OK", 1024 * options.list_mb])


def start_endless_script(cluster):
    client = connect(cluster.target)
    client.send("EVAL", ENDLESS, 0)
    eventually(lambda: all("cmdstat_dbsize" in server.info("commandstats") for server in cluster.servers))
    return client


def test_a_script_on_all_keys_leaves_other_databases_alone(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000, cluster_databases=2, busy_reply_threshold=0)
    other = connect(cluster.third)
    other.ok("SELECT", 1)
    with start_endless_script(cluster) as script:
        equal(other.pipeline([("MSET", A, 1, C, 2), ("GET", A), ("RENAME", A, B), ("DBSIZE",)]), [b"OK", b"1", b"OK", 2])
        equal(execute(other, ("INCR", B), ("INCR", C)), [2, 3])
        equal(other("EVAL", EACH.format("redis.call('KEYS', '*')", "redis.call('PEXPIRE', name, 1)"), 0), 2)
        eventually(lambda: other("DBSIZE") == 0, 30, "the keys expire")
        other.ok("FLUSHDB")
        other.send("EVAL", "redis.call('SELECT', 0) return redis.call('INCR', 'partial')", 2, A, C)
        eventually(lambda: any(server.info()["waiting_for_lock"] != "0" for server in cluster.servers), 30, "it waits")
        cluster.target.call("CLIENT", "KILL", "ADDR", "%s:%d" % script.socket.getsockname())
    equal(other.read(), 1)


@pytest.mark.release
def test_a_long_script_ends_before_a_waiting_request_would_fail(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=5000, busy_reply_threshold=0)
    client = start_endless_script(cluster)
    equal(connect(cluster.third)("GET", "partial"), None)
    contains(client.read(), b"has changed nothing")
