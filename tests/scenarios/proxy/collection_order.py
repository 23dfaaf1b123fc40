"""A script across shards sees the order and the cursors that the owner of a collection shows to plain commands."""

import itertools

import pytest

from support.halted import execute
from support.proxy_port import KEYS, ProxiedShards, connect
from support.scenario import equal

SETTINGS = {"members": 3000}

A, B, C = KEYS
CALL = "return redis.call(unpack(ARGV))"
SCAN_LOOP = """
local found, cursor = {}, '0'
repeat
  local reply = redis.call(ARGV[1], ARGV[2], cursor)
  cursor = reply[1]
  for _, element in ipairs(reply[2]) do found[#found + 1] = element end
until cursor == '0'
return found"""
# A long loop makes a large value travel.
LONG_LOOP = "for i = 1, 50 do redis.call('TYPE', ARGV[2]) end "


def across(script, *arguments):
    """With these keys it runs on its entry node."""
    return ("EVAL", script, 2, A, B, *arguments)


def fill(client, size):
    pairs = [word for i in range(size) for word in (i, f"m{i}")]
    keys = {command: f"{{{C}}}{command}{size}" for command in ("SSCAN", "HSCAN", "ZSCAN")}
    client.pipeline([("SADD", keys["SSCAN"], *pairs[1::2]), ("HSET", keys["HSCAN"], *pairs), ("ZADD", keys["ZSCAN"], *pairs)])
    return keys


@pytest.mark.extended
@pytest.mark.sanitized
@pytest.mark.long_form(1, members=100_000)
def test_a_scan_continues_in_any_script_on_any_node(options):
    clients = [connect(server) for server in ProxiedShards(options.server).servers]
    entries = itertools.cycle(clients)
    for size in (200, options.members):
        for command, key in fill(clients[0], size).items():
            cursor, found = 0, []
            while cursor != b"0":
                step = (command, key, cursor, "COUNT", size // 10)
                cursor, elements = expected = clients[0].ok(*step)
                equal(next(entries)(*across(CALL, *step)), expected)
                equal(execute(next(entries), step, across(CALL, *step)), [expected] * 2)
                found += elements
            for client in clients:
                equal(client(*across(LONG_LOOP + SCAN_LOOP, command, key)), found)


@pytest.mark.extended
@pytest.mark.sanitized
@pytest.mark.long_form(1, members=100_000)
def test_listings_have_the_order_of_the_owner(options):
    clients = [connect(server) for server in ProxiedShards(options.server).servers]
    plain, mixed = clients[0], f"{{{C}}}mixed"
    plain.pipeline([("SADD", mixed, "first", 3, 1, 2, "last"), ("SREM", mixed, "first")])
    reads = [("SMEMBERS", mixed)]
    for size in (5, 200, options.members):
        keys = fill(plain, size)
        reads += [("SMEMBERS", keys["SSCAN"]), *((command, keys["HSCAN"]) for command in ("HKEYS", "HVALS", "HGETALL"))]
    for client, read in itertools.product(clients, reads):
        equal(client(*across(LONG_LOOP + CALL, *read)), plain(*read))


@pytest.mark.extended
@pytest.mark.sanitized
def test_the_order_after_a_change_is_the_one_that_remains(options):
    clients = [connect(server) for server in ProxiedShards(options.server).servers]
    plain, key = clients[0], f"{{{C}}}set"
    grow = "for i = 1, 300 do redis.call('SADD', ARGV[2], 'new' .. i) end "
    changes = [
        grow,
        "redis.call('SPOP', ARGV[2], 20) ",
        "redis.call('DEL', ARGV[2]) " + grow,
        "redis.call('FLUSHDB') " + grow,
        "redis.call('SCARD', ARGV[2]) redis.call('FLUSHALL') " + grow,
        "redis.call('SADD', KEYS[1], 'a') redis.call('SUNIONSTORE', ARGV[2], KEYS[1], ARGV[2]) ",
        "redis.call('TS.ADD', ARGV[2] .. 'raw', 100, 1) " + grow,
    ]
    for client, change, read in itertools.product(clients[1:], changes, [("SMEMBERS", key), ("SSCAN", key, 0)]):
        plain.pipeline(
            [("FLUSHALL",), ("SADD", key, *(f"m{i}" for i in range(200))), ("TS.CREATE", key + "raw"), ("TS.CREATE", key + "sum")]
        )
        plain.pipeline([("TS.CREATERULE", key + "raw", key + "sum", "AGGREGATION", "sum", 10), ("TS.ADD", key + "raw", 1, 1)])
        equal(client(*across(change + CALL, *read)), plain(*read), change)
        equal(execute(client, ("FLUSHDB",), ("SADD", key, "queued"), across(grow + CALL, *read))[2], plain(*read))
