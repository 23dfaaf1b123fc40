"""Scripts run in Lua 5.1 and give Redis's results. Code that only LuaJIT compiles runs there, wherever a library travels, and
`lua-engine luajit` runs everything there. The expected values are those of Redis 7.2.
"""

from support.all_types import link_is_up, wait_until_caught_up
from support.lua import ENGINE_NAME, GOTO, each_engine, fails, is_error, library, returns
from support.process import Server
from support.scenario import equal
from support.wait import eventually

WHICH = f"return {ENGINE_NAME}"
# Only Lua 5.1 compiles this statement.
ODD_ESCAPE = r"local dash = '\-' "
LIBRARIES = [library("plain", WHICH), library("jumps", GOTO + WHICH), library("escapes", ODD_ESCAPE + WHICH)]


def engines_of_libraries(server):
    return [server.call("FCALL_RO", name, 0).decode() for name in ("plain", "jumps", "escapes")]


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


def test_a_script_with_goto_runs_in_luajit(options):
    for (_, client), default in zip(each_engine(options), (b"lua", b"luajit")):
        for head, engine in (("", default), (GOTO, b"luajit"), ("#!lua flags=no-writes\n" + GOTO, b"luajit")):
            returns(client, head + WHICH, engine)
            digest = client.ok("SCRIPT", "LOAD", head + WHICH + " ")
            equal(client("EVALSHA_RO", digest, 0), engine, head)
            client.ok("SCRIPT", "FLUSH")
            is_error(client("EVALSHA", digest, 0), "NOSCRIPT")


def test_the_engine_can_be_changed_while_the_server_runs(options):
    server = Server(options.server).start()
    for code in LIBRARIES:
        server.call("FUNCTION", "LOAD", code)
    digest = server.call("SCRIPT", "LOAD", WHICH)
    for engine in ("luajit", "lua"):
        server.call("CONFIG", "SET", "lua-engine", engine)
        equal(server.call("EVALSHA", digest, 0).decode(), engine)
        equal(engines_of_libraries(server), [engine, "luajit", "lua"])


def test_a_syntax_error_is_worded_by_lua_5_1(options):
    with Server(options.server).start().client() as client:
        equal(
            client("EVAL", r"return '\300'", 0),
            b"ERR Error compiling script (new function): user_script:1: escape sequence too large near '''",
        )


def test_the_script_cache_holds_both_kinds(options):
    """Evicting a script of one engine must not release a script of the other."""
    with Server(options.server).start().client() as client:
        scripts = [f"{GOTO * (number % 3 == 0)}return {number}" for number in range(1200)]
        loaded = client.pipeline(["SCRIPT", "LOAD", script] for script in scripts[:100])
        equal(client.pipeline(["EVAL", script, 0] for script in scripts[100:]), list(range(100, 1200)))
        equal(client.pipeline(["EVALSHA", digest, 0] for digest in loaded), list(range(100)))
        equal(client.pipeline(["EVAL", script, 0] for script in scripts[-400:]), list(range(800, 1200)))


def test_the_fallback_obeys_transactions_and_users(options):
    with Server(options.server).start().client() as client:
        increment = "return redis.call('incr', KEYS[1])"
        replies = client.pipeline(
            [["MULTI"], ["EVAL", increment, 1, "n"], ["EVAL", GOTO + increment, 1, "n"], ["EVAL", increment, 1, "n"], ["EXEC"]]
        )
        equal(replies[-1], [1, 2, 3])
        is_error(client("EVAL_RO", GOTO + increment, 1, "n"), "Write commands are not allowed")
        client.ok("ACL", "SETUSER", "reader", "on", "nopass", "~*", "+eval", "+get")
        client.ok("AUTH", "reader", "any")
        is_error(client("EVAL", GOTO + increment, 1, "n"), "ACL failure")
        equal(client("GET", "n"), b"3")


def test_libraries_survive_restarts_with_either_engine(options):
    for storage in ("rdb", "aof", "rewritten aof"):
        server = Server(options.server, appendonly="no" if storage == "rdb" else "yes", appendfsync="always").start()
        for code in LIBRARIES:
            server.call("FUNCTION", "LOAD", code)
        if storage == "rdb":
            server.call("SAVE")
        elif storage == "rewritten aof":
            server.call("BGREWRITEAOF")
            eventually(lambda: server.info("persistence")["aof_rewrite_in_progress"] == "0", 60, "the AOF is rewritten")
        for engine in ("lua", "luajit"):
            server.kill()
            server.start(lua_engine=engine)
            equal(engines_of_libraries(server), [engine, "luajit", "lua"], storage)


def test_libraries_reach_replicas_of_either_engine(options):
    primary = Server(options.server, repl_diskless_sync_delay=0).start()

    def replicas():
        started = {
            engine: Server(options.server, replicaof=["127.0.0.1", primary.port], lua_engine=engine).start() for engine in ("lua", "luajit")
        }
        eventually(lambda: all(map(link_is_up, started.values())), 90, "the links are up")
        return list(started.items())

    by_stream = replicas()
    for code in LIBRARIES:
        primary.call("FUNCTION", "LOAD", code)
    primary.call("EVAL", GOTO + "redis.call('set', 'k', 'v')", 0)
    for engine, replica in by_stream + replicas():
        wait_until_caught_up(primary, replica)
        equal(engines_of_libraries(replica), [engine, "luajit", "lua"], str(replica))
        equal(replica.call("GET", "k"), b"v")


def test_libraries_of_both_engines_share_one_name_space(options):
    server = Server(options.server).start()
    with server.client() as client:
        for code in LIBRARIES:
            client.ok("FUNCTION", "LOAD", code)
        is_error(client("FUNCTION", "LOAD", library("plain", GOTO).replace("name=plain", "name=other", 1)), "already exists")
        dump = client.ok("FUNCTION", "DUMP")
        for head, engine in ((GOTO, b"luajit"), ("", b"lua")):
            client.ok("FUNCTION", "LOAD", "REPLACE", library("plain", head + WHICH))
            equal(client("FCALL", "plain", 0), engine)
        is_error(client("FUNCTION", "LOAD", "REPLACE", library("plain", WHICH, head=GOTO + "local broken = nil + 1 ")))
        client.ok("FUNCTION", "DELETE", "jumps")
        equal(client("FCALL", "plain", 0), b"lua", "after a failed replacement and another library's deletion")
        for policy in ("REPLACE", "FLUSH"):
            client.ok("FUNCTION", "RESTORE", dump, policy)
            equal(engines_of_libraries(server), ["lua", "luajit", "lua"], policy)
        client.ok("FUNCTION", "FLUSH")
        is_error(client("FCALL", "jumps", 0), "not found")


def test_the_debugger_steps_through_either_engine(options):
    server = Server(options.server).start()
    for head, engine in (("", b"lua"), (GOTO, b"luajit")):
        with server.client() as client:
            client.ok("SCRIPT", "DEBUG", "SYNC")
            client.ok("EVAL", f"local x = 41\n{head}x = x + 1\n{WHICH}", 0)
            client.ok("step")
            equal(client("print", "x"), [b"<value> 41"])
            equal(client("continue")[-1], b"<endsession>")
            equal(client.read(), engine)
