"""A script that is undone and repeated draws the same again. Its runs write their draws to the log, which is not undone."""

import collections
import itertools
import re

import pytest

from support.halted import Halted, execute, wait_for_field
from support.proxy_port import KEYS, ProxiedShards, connect
from support.scenario import equal
from support.wait import eventually

A, B, C = KEYS
KEYLESS_DRAWS = "math.random(1e9), redis.call('TIME')[2] % 100, math.random(1e9)"
ALL_DRAWS = f"""{KEYLESS_DRAWS}, redis.call('SPOP', '{{b}}set'), redis.call('SPOP', '{{b}}set', 2)[2], redis.call('SRANDMEMBER', '{{b}}set'),
redis.call('HRANDFIELD', '{{b}}hash', -3)[3], redis.call('ZRANDMEMBER', '{{b}}zset'), redis.call('VRANDMEMBER', '{{b}}vectors'),
redis.call('SCARD', '{{b}}set')"""


def script(name, draws, then):
    return f"local drawn = table.concat({{{draws}}}, ',') redis.log(redis.LOG_WARNING, 'run {name} drew ' .. drawn) {then} return drawn"


def check_runs(servers, name, reply):
    def runs():
        return [drawn.encode() for server in servers for drawn in re.findall(rf"run {name} drew (\S+)\n", server.log())]

    eventually(lambda: len(runs()) > 1, 30, "the script has run again")
    equal(set(runs()), {reply})


@pytest.mark.extended
@pytest.mark.sanitized
def test_all_runs_of_a_script_have_the_same_draws(options):
    cluster = ProxiedShards(options.server, maxmemory_policy="allkeys-lfu")
    clients, names, numbers = [connect(server) for server in cluster.servers], itertools.count(), []
    clients[0].pipeline([("VADD", "{b}vectors", "VALUES", 2, 1, i, i) for i in range(20)])
    # DBSIZE causes a third run, which locks all slots.
    then = f"redis.call('INCR', '{C}') redis.call('INCR', '{B}') redis.call('DBSIZE')"

    def as_function(client, code):
        name = f"f{next(names)}"
        client.ok("FUNCTION", "LOAD", f"#!lua name={name}\nredis.register_function('{name}', function() {code} end)")
        return client("FCALL", name, 1, A)

    def in_transaction(client, code):
        earlier = [("SRANDMEMBER", "{b}set"), ("SPOP", "{b}set", 3), ("EVAL", "return math.random(9)", 1, A)]
        return execute(client, *earlier, ("EVAL", code, 1, A))[-1]

    ways = [
        (ALL_DRAWS, lambda client, code: client("EVAL", code, 1, A)),
        (ALL_DRAWS, lambda client, code: client("EVAL", code, 2, B, C)),
        (KEYLESS_DRAWS, lambda client, code: client("EVAL", code, 0)),
        (ALL_DRAWS, as_function),
        (ALL_DRAWS, in_transaction),
    ]
    for size in (200, 3000):
        pairs = [word for i in range(size) for word in (i, f"m{i}")]
        clients[0].pipeline([("SADD", "{b}set", *pairs[1::2]), ("HSET", "{b}hash", *pairs), ("ZADD", "{b}zset", *pairs)])
        for client, (draws, call) in itertools.product(clients, ways):
            name = next(names)
            reply = call(client, script(name, draws, then))
            check_runs(cluster.servers, name, reply)
            numbers.append(reply.split(b",")[0])
    equal(clients[0]("GET", C), b"%d" % len(numbers))
    assert len(set(numbers)) > len(numbers) - len(clients), "each request has its own draws, but the nodes start with the same number"


def test_a_script_that_waits_for_a_lock_keeps_its_draws(options):
    halted = Halted(options.server)
    server, client = halted.servers[0], halted.servers[0].client()
    halted.begin_mset(5)
    client.send("EVAL", script("waiting", KEYLESS_DRAWS, "redis.call('GET', ARGV[1])"), 0, halted.keys[0])
    wait_for_field(server, "proxy_open_transactions", 2)
    halted.go_on()
    check_runs([server], "waiting", client.read())


@pytest.mark.extended
def test_a_rare_write_to_another_shard_keeps_its_rate(options):
    client = connect(ProxiedShards(options.server).target)
    for _ in range(1000):
        client.ok("EVAL", "if math.random() < 0.1 then redis.call('INCR', ARGV[1]) end", 1, A, C)
    assert 50 < int(client("GET", C)) < 160


@pytest.mark.extended
def test_randomkey_in_a_script_favours_no_shard(options):
    client = connect(ProxiedShards(options.server).target)
    client.pipeline([("SET", key, 1) for key in (A, B, *(f"{{{C}}}{i}" for i in range(8)))])
    draw = "local keys = {} for i = 1, 500 do keys[i] = redis.call('RANDOMKEY') end return keys"
    counts = collections.Counter(client.ok("EVAL", f"redis.call('DEL', '{B}') redis.call('SET', 'new', 1) {draw}", 0))
    assert len(counts) == 10 and all(15 < counts[key] < 100 for key in (A.encode(), b"new")), counts
