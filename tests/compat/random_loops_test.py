"""Random scripts that loop over large collections and keyspaces. The proxy-port of three shards must give the replies, the random
numbers, the data and the idle times of one server. Each server has its own order, so a script must see that of its plain commands."""

import random

import pytest

from support.process import Server
from support.proxy_port import KEYS, ProxiedShards, connect
from support.scenario import equal

SETTINGS = {"seed": 1, "items": 150, "scripts": 12}

IDLE_S = 100_000
SOURCES = (
    "KEYS item:*; SCAN 0 MATCH item:*; SCAN 0 MATCH item:*1 COUNT 3; SCAN 0 MATCH item:* TYPE hash COUNT 100; LRANGE list 0 -1;"
    "SMEMBERS set; SSCAN set 0; HKEYS hash; HSCAN hash 0 COUNT 30; ZRANGE zset 0 -1 REV; ZSCAN zset 0"
)
# k: the key of the item; l: another key of it; p: the key of the previous item; n: its name
COMMANDS = (
    "GET k; STRLEN k; APPEND k x; SET l n; HGET k f; HGET k n; HINCRBY k f 1; HDEL k f; HLEN p; LPOP k; LINDEX k 0; RPUSH k n; RPOPLPUSH k p;"
    "DEL k; UNLINK k l; EXISTS k; EXISTS k l; TYPE k; TOUCH k; PEXPIRETIME k; PEXPIREAT k 9000000000000; RENAME k l; MGET k p;"
    "OBJECT IDLETIME k; OBJECT IDLETIME p; SREM set n; ZSCORE zset n"
)
SCRIPT = """
local source, names, cursor_at = {%s}, {}, %d
repeat
  local reply = redis.call(unpack(source))
  if cursor_at > 0 then source[cursor_at], reply = reply[1], reply[2] end
  for _, name in ipairs(reply) do names[#names + 1] = name end
until cursor_at == 0 or source[cursor_at] == '0'
local sorted, results, p = {}, {}, 'none'
for i, name in ipairs(names) do sorted[i] = name:gsub('item:', '') end
table.sort(sorted)
math.randomseed(ARGV[1])
local function run(chance, ...)
  if math.random() > chance then return end
  local reply = redis.pcall(...)
  if ... == 'OBJECT' and reply then reply = reply >= tonumber(ARGV[2]) end
  results[#results + 1] = redis.sha1hex(cjson.encode(reply))
end
for _, n in ipairs(sorted) do
  local k, l = 'item:' .. n, 'log:' .. n .. ':lines'
  %s
  p = k
end
return {names, results, math.random(1e9)}"""


def in_lua(words):
    return ", ".join(word if word in "klpn" else repr(word) for word in words)


def in_batches(client, commands):
    return [reply for at in range(0, len(commands), 1000) for reply in client.pipeline(commands[at : at + 1000])]


def payloads(client):
    """Strings, hashes and lists: small ones, those that stay at their owners in a loop, and those that always stay."""
    fills = [
        fill for size in (1, 6000, 40_000) for fill in (["SET", "x" * size], ["HSET", "f", 1, "g", "x" * size], ["RPUSH", 1, "x" * size])
    ]
    return [client.pipeline([(name, "sample", *rest), ("DUMP", "sample"), ("DEL", "sample")])[1] for name, *rest in fills]


def filling(chance, names, values):
    weights = [len(names)] * 3 + [100] * 3 + [20] * 3
    pairs = [word for name in names for word in (name, name)]
    items = [("RESTORE", f"item:{name}", 0, chance.choices(values, weights)[0], "IDLETIME", IDLE_S) for name in names]
    return [("FLUSHALL",), ("RPUSH", "list", *names), ("SADD", "set", *names), ("HSET", "hash", *pairs), ("ZADD", "zset", *pairs), *items]


def plain_listing(client, source, cursor_at):
    if not cursor_at:
        return client.ok(*source)
    command, names = list(source), []
    while command[cursor_at - 1] != b"0":
        command[cursor_at - 1], found = client.ok(*command)
        names += found
    return names


def idle_keys(client, names):
    times = in_batches(client, [("OBJECT", "IDLETIME", f"item:{name}") for name in names])
    return {name for name, seconds in zip(names, times) if (seconds or 0) >= IDLE_S}


@pytest.mark.extended
@pytest.mark.seeded
@pytest.mark.long_form(15, items=100_000, scripts=40)
def test_random_loops(options):
    shared = {"enable_debug_command": "yes", "appendonly": "no", "busy_reply_threshold": 0}
    entries = [connect(server, timeout_s=600) for server in ProxiedShards(options.server, node_timeout_ms=120_000, **shared).servers]
    single, chance = Server(options.server, **shared).start().client(timeout_s=600), random.Random(options.seed)
    values, names = payloads(single), [f"0{number}" for number in chance.sample(range(10 * options.items), options.items)]
    for number in range(options.scripts):
        source = chance.choice(SOURCES.split(";")).split()
        cursor_at = source.index("0") + 1 if source[0].endswith("SCAN") else 0
        body = [
            f"run({chance.choice([1, 1, 0.5, 0.1])}, {in_lua(command.split())})" for command in chance.choices(COMMANDS.split(";"), k=4)
        ]
        script, keys = SCRIPT % (in_lua(source), cursor_at, " ".join(body)), chance.sample(KEYS, chance.randint(0, 2))
        fill, outcomes, what = filling(chance, names, values), [], f"script {number}: {source} {body}"
        for client in (chance.choice(entries), single):
            in_batches(client, fill)
            order = plain_listing(client, source, cursor_at)
            listed, *results = client.ok("EVAL", script, len(keys), *keys, number, IDLE_S)
            arrange = sorted if source[0] == "KEYS" else list  # the shards have no fixed order
            equal(arrange(listed), arrange(order), what)
            outcomes.append((results, idle_keys(client, names), client.ok("DBSIZE"), client.ok("DEBUG", "DIGEST")))
        for aspect, ours, expected in zip(("replies", "idle keys", "size", "values"), *outcomes):
            equal(ours, expected, f"{aspect} of {what}")
