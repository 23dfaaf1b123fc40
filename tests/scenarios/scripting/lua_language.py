"""Scripts run in Lua 5.1, and give Redis's results and errors. The expected values are those of Redis 7.2."""

import pytest

from support.lua import fails, library, returns
from support.process import Server
from support.proxy_port import ProxiedShards, connect
from support.rdb import encode_text, sign_dump
from support.scenario import equal


def test_the_language_is_lua_5_1(options):
    with Server(options.server).start().client() as client:
        for number, (script, expected) in enumerate([
            ("local function f(...) return #arg end return f(1, 2)", 2),
            (r"return (string.gsub('a-b', '\-', '_'))", b"a_b"),
            ("local function f(...) return select('#', unpack({...})) end return f('a', nil, 'c')", 3),
            ("return string.format('%.2f', 10.125)", b"10.12"),
            ("math.randomseed(10) return math.random(1, 1000000)", 878852),
            ("return string.sub('hello', 2, 9999999999)", b"ello"),
            ("return {string.find(string.rep('a', 300), string.rep('a?', 300))}", [1, 300]),
        ]):  # fmt: skip
            returns(client, script, expected)
            client.ok("FUNCTION", "LOAD", library(f"f{number}", script))
            equal(client("FCALL", f"f{number}", 0), expected, f"as a function: {script}")


def test_a_command_takes_7999_unpacked_values(options):
    push = "local t = {} for i = 1, ARGV[1] do t[i] = i end redis.call('del', 'l') return redis.call('rpush', 'l', unpack(t))"
    with Server(options.server).start().client() as client:
        for count in (7900, 7997, 7998, 7999):
            returns(client, push, count, count)
        fails(client, push, "too many results to unpack", 8000)


def test_random_numbers_continue_across_scripts(options):
    with Server(options.server).start().client() as client:
        for expected in ([397, 841], [354, 447]):
            returns(client, "return {math.random(1000), math.random(1000)}", expected)


def test_json_keeps_one_key_order(options):
    for process in range(2):
        with Server(options.server).start().client() as client:
            texts = set()
            for number in range(200):
                client.ok("EVAL", f"local t = {{}} for i = 1, {number} do t['k{process}-{number}-' .. i] = i end", 0)
                texts.add(client("EVAL", "return cjson.encode(cjson.decode(ARGV[1]))", 0, '{"id":1,"name":2,"queue":3,"args":4,"retry":5}'))
            equal(texts, {b'{"name":2,"args":4,"id":1,"retry":5,"queue":3}'})


def test_json_keeps_a_huge_numeric_key(options):
    script = "local t = cjson.decode(cjson.encode({[1e10] = 1, [5] = 2})) return {t['10000000000'], t['5']}"
    equal(Server(options.server).start().call("EVAL", script, 0), [1, 2])


def test_a_syntax_error_is_worded_by_lua_5_1(options):
    with Server(options.server).start().client() as client:
        equal(
            client("EVAL", r"return '\300'", 0),
            b"ERR Error compiling script (new function): user_script:1: escape sequence too large near '''",
        )


@pytest.mark.extended
def test_every_command_refuses_other_dialects_as_redis_does(options):
    cluster = ProxiedShards(options.server)
    redis, direct, proxied = Server(options.reference).start().client(), cluster.source.client(), connect(cluster.source)
    for statement in ("goto next ::next::", "local n = 1LL", "local s = 'a\\z\n b'"):
        code = library("f", statement)
        payload = sign_dump(b"\xf5" + encode_text(code.encode()), version=10)
        for command in (["EVAL", statement, 0], ["SCRIPT", "LOAD", statement], ["FUNCTION", "LOAD", code],
                        ["FUNCTION", "LOAD", "REPLACE", code], ["FUNCTION", "RESTORE", payload]):  # fmt: skip
            refusal = redis(*command)
            assert refusal.startswith(b"ERR Error compiling"), refusal
            equal([direct(*command), proxied(*command)], [refusal] * 2, command)
            if command[0] != "EVAL":
                equal(direct("CLUSTER", "APPLY", *command), refusal, command)
    equal(direct("CLUSTER", "SHARED"), [])
    for server in cluster.servers:
        equal((server.call("FUNCTION", "LIST"), server.info("memory")["number_of_cached_scripts"]), ([], "0"))


def test_the_option_for_the_engine_has_no_effect(options):
    server = Server(options.server, lua_engine="luajit").start()
    with server.client() as client:
        fails(client, "goto next ::next::", "Error compiling script")
        for engine in ("lua", "luajit"):
            client.ok("CONFIG", "SET", "lua-engine", engine)
            returns(client, r"return '\x41'", b"x41")
