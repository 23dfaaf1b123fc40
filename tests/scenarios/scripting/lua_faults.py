"""The Lua faults that Redis and Valkey have fixed are absent: each bad input gets an error or the right value, and
the server stays up. The inputs were written from the descriptions in release notes and advisories.
"""

import pytest

from support.all_types import link_is_up
from support.lua import fails, is_error, library, lua_server, returns, wait_until_busy
from support.process import Server
from support.scenario import equal
from support.wait import eventually

READ_ONLY = "Attempt to modify a readonly table"


def test_collecting_garbage_while_code_is_read(options):
    """CVE-2025-49844: the parser's chunk name was freed by a collection in the reader function."""
    script = """
        local pieces, i = {ARGV[1] ~= '' and ARGV[1] or nil}, 0
        local chunk = load(function()
          collectgarbage()
          local filler = {} for j = 1, 100 do filler[j] = 'f' .. 10000 + j end
          i = i + 1
          return pieces[i]
        end)
        collectgarbage()
        return {select(2, pcall(chunk)) or 'no error', (string.dump(chunk):find('f10%d%d%d'))}"""
    with lua_server(options) as (_, client):
        returns(client, script, [b"(load):1: x"], "error('x')")
        returns(client, script.replace("select(2, pcall(chunk)) or 'no error'", "pcall(chunk)"), [1], "")


def test_unpack_with_extreme_ranges(options):
    """CVE-2025-46817: the number of results overflowed."""
    with lua_server(options) as (_, client):
        for bounds in ("-2^31, 2^31 - 1", "0, 2^31 - 1", "-1, 2^31 - 1", "-2^31, 0", "1, 2^31 - 1", "1, 1e6"):
            fails(client, f"return unpack({{1, 2, 3}}, {bounds})", "too many results to unpack")
        for bounds, count in (("2^31 - 2, 2^31 - 1", 2), ("-2^31, -2^31 + 1", 2), ("2^31 - 1, -2^31", 0)):
            returns(client, f"return select('#', unpack({{}}, {bounds}))", count)


def test_long_brackets(options):
    """CVE-2025-46819: the lexer read out of bounds after a long delimiter."""
    with lua_server(options) as (_, client):
        returns(client, "local level = string.rep('=', 1e5) return loadstring('return [' .. level .. '[x]' .. level .. ']')()", b"x")
        fails(client, "return [" + "=" * 100_000 + "[x]=]", "unfinished long string")
        fails(client, "return [" + "=" * 100_000, "invalid long string delimiter")


@pytest.mark.heavy("memory")
@pytest.mark.long_form(1)
def test_a_delimiter_of_two_gigabytes(options):
    """The same fault at the size at which the lexer's counter overflows."""
    script = """
        local level, i = string.rep('=', 2^24), 0
        local chunk = load(function()
          i = i + 1
          return ({[1] = 'return [', [67] = '[x]', [133] = ']'})[i] or i < 133 and level or nil
        end)
        return assert(chunk)()"""
    with lua_server(options) as (_, client):
        fails(client, script)


def test_no_script_changes_what_the_next_one_sees(options):
    """CVE-2025-46818: a script could leave code behind for another user's script."""
    with lua_server(options) as (_, client):
        for change in ("getmetatable('').__index = {}", "getmetatable('').__add = error", "getmetatable('').__index.len = nil", "string.len = nil",
                       "rawset(getmetatable(''), '__index', {})", "setmetatable(getmetatable(''), {})", "setmetatable(_G, nil)", "x = 1",
                       "rawset(_G, 'x', 1)", "_G.redis = nil", "redis.call = nil", "cjson.encode = nil", "table.insert(math, 1)",
                       "table.move({1}, 1, 1, 1, math)",
                       "loadstring('x = 1')()", "coroutine.wrap(function() x = 1 end)()", "coroutine.wrap(loadstring('tostring = 1'))()"):  # fmt: skip
            fails(client, change, READ_ONLY)
        for change in ("getmetatable(_G).__index = nil", "getmetatable(string).__index.len = nil", "error(string)", "error(_G)",
                       "setmetatable(cjson.null, {})", "setmetatable(1, {})"):  # fmt: skip
            fails(client, change)
        returns(client, "return {('abc'):len(), type(string.source), type(rawget(_G, 'line')), #math}", [3, b"nil", b"nil", 0])
        fails(client, "return x", "nonexistent global variable 'x'")


def test_dangerous_functions_do_not_exist(options):
    """Without newproxy no script has a finalizer (CVE-2024-46981), and without package none loads a library (CVE-2022-0543)."""
    with lua_server(options) as (_, client):
        for name in "newproxy getfenv setfenv package require module dofile loadfile io debug print".split():
            fails(client, f"return {name}", f"nonexistent global variable '{name}'")
            returns(client, f"return (pcall(loadstring('return {name}')))", None)
        returns(client, "local names = {} for name in pairs(os) do names[#names + 1] = name end return names", [b"clock"])


def test_bytecode_is_refused(options):
    """CVE-2015-4335: no loader checks bytecode."""
    with lua_server(options) as (_, client):
        bytecode = client.ok("EVAL", "return string.dump(function() return 1 end)", 0)
        is_error(client("EVAL", bytecode, 0), "Error compiling")
        is_error(client("EVAL", b"#!lua\n" + bytecode, 0), "Error compiling")
        is_error(client("FUNCTION", "LOAD", b"#!lua name=code\n" + bytecode), "Error compiling")
        returns(client, "return type(loadstring(ARGV[1]))", b"nil", bytecode)
        returns(client, "return type(load(function() return table.remove(ARGV) end))", b"nil", bytecode)


def test_vararg_functions_with_many_parameters(options):
    """CVE-2014-5461: a call with too few arguments wrote beyond the stack."""
    parameters = ", ".join(f"p{i}" for i in range(150))
    with lua_server(options) as (_, client):
        returns(client, f"local function f({parameters}, ...) return p149 or 7 end return coroutine.wrap(function() return (f()) end)()", 7)


def test_hex_digits_of_bit(options):
    """CVE-2024-31449: the most negative number of digits overran a buffer."""
    with lua_server(options) as (_, client):
        returns(client, "return {bit.tohex(65535, -2^31), bit.tohex(65535, 2^31 - 1)}", [b"0000FFFF", b"0000ffff"])


def test_sizes_and_offsets_of_struct(options):
    """CVE-2015-8080, CVE-2018-11219, CVE-2020-14147."""
    with lua_server(options) as (_, client):
        for call, error in (("pack('i99999999999', 1)", "integral size overflow"), ("unpack('c4294967295', 'a')", "integral size overflow"),
                            ("pack('i33', 1)", "larger than limit"), ("pack('c2147483647', 'a')", "string too short"),
                            ("unpack('b', 'a', 0)", "offset must be 1 or greater"), ("unpack('i4', 'abcd', 2^31 - 1)", "too short"),
                            ("unpack('bc0', '\\255a')", "too short"), ("unpack('s', 'no end')", "unfinished string"),
                            ("unpack(string.rep('b', 9000), string.rep('a', 9000))", "stack overflow")):  # fmt: skip
            fails(client, f"return struct.{call}", error)
        returns(client, "return struct.size('c2147483647c2147483647')", 4294967294)
        returns(client, "return select('#', struct.unpack(string.rep('b', 5000), string.rep('a', 5000)))", 5001)


def test_lengths_and_nesting_of_cmsgpack_and_cjson(options):
    """CVE-2018-11218, CVE-2022-24834. The sizes that overflowed are in lua_limits.py."""
    with lua_server(options) as (_, client):
        for head in (b"\xdb", b"\xdd", b"\xdf"):
            fails(client, "return cmsgpack.unpack(ARGV[1])", "Missing bytes", head + b"\xff\xff\xff\xff\x01")
        for data in (b"\x91" * 200_000, b"\x81\x01" * 200_000, b"\x01" * 200_000):
            fails(client, "return cmsgpack.unpack(ARGV[1])", "", data)
        fails(client, "return cmsgpack.unpack_limit('a', 1, 2^31 - 1)")
        returns(client, "local t = {} for i = 1, 3000 do t[i] = 1 end return #cmsgpack.pack(unpack(t))", 3000)
        returns(client, "local t = {} t[1] = t return cmsgpack.pack(t)", b"\x91" * 16 + b"\xc0")
        unlimited = "local j = cjson.new() j.encode_max_depth(2^31 - 1) j.decode_max_depth(2^31 - 1) "
        fails(client, unlimited + "local t = {} t.t = t return j.encode(t)", "excessive nesting")
        fails(client, unlimited + "return j.decode(string.rep('[', 1e6))", "too many nested")


def test_deep_results_and_long_commands(options):
    """CVE-2021-32626: C code pushed more values than the Lua stack had space for."""
    with lua_server(options) as (server, client):
        for nesting in ("t = {t}", "t = {map = {k = t}}", "t = {set = {[t] = true}}"):
            with server.client() as reader:  # The reply is too deep for the client's parser.
                reader.send("EVAL", f"local t = {{}} for i = 1, 20000 do {nesting} end return t", 0)
                reader.send("ECHO", "done")
                assert b"-ERR reached lua stack limit" in reader.read_until(b"done\r\n"), nesting
        returns(client, "return #redis.call('command')[1]", 10)
        returns(client, "return select('#', string.match(string.rep('a', 32), string.rep('(a)', 32)))", 32)
        with server.client() as debugger:
            debugger.ok("SCRIPT", "DEBUG", "SYNC")
            debugger.ok("EVAL", "return 1", 0)
            debugger("redis", "exists", *range(1000))
            equal(debugger("continue")[-1], b"<endsession>")


def test_errors_and_results_with_odd_tables(options):
    """An error without a text, or a metamethod that fails while the server reads a table, ended Redis."""
    trap = "setmetatable({}, {__index = error, __newindex = error, __tostring = error, __len = error})"
    with lua_server(options) as (_, client):
        fails(client, "error({})", "ERR unknown error")
        for value in ("{err = {}}", "{err = 'E', source = {}, line = {}}", trap, "cjson.null", "error", "coroutine.create(function() end)"):
            fails(client, f"error({value})")
        is_error(client("FUNCTION", "LOAD", "#!lua name=odd\nlocal t = {} t[nil] = 1"))
        returns(client, f"return {trap}", [])
        returns(client, "return _G", [])


def test_line_breaks_do_not_forge_replies(options):
    """CVE-2025-67733."""
    with lua_server(options) as (_, client):
        for script in ("error(ARGV[1])", "error(ARGV[1], 0)", "error({err = ARGV[1]})", "return redis.error_reply(ARGV[1])", "return {err = ARGV[1]}",
                       "return redis.status_reply(ARGV[1])", "loadstring('error(1)', '=' .. ARGV[1])()", "return _G[ARGV[1]]"):  # fmt: skip
            reply, echo = client.pipeline([["EVAL", script, 0, "X y\r\n+forged"], ["ECHO", "next"]])
            assert b"y  +forged" in reply and echo == b"next", (script, reply, echo)


def test_loading_right_after_an_asynchronous_flush(options):
    """Valkey released the old functions in the new interpreter."""
    with lua_server(options) as (_, client):
        for generation in range(3):
            loads = [["FUNCTION", "LOAD", library(f"f{i}", f"return {generation * 100 + i}")] for i in range(100)]
            replies = client.pipeline([["FUNCTION", "FLUSH", "ASYNC"], *loads, *(["FCALL", f"f{i}", 0] for i in range(100))])
            equal(replies[-100:], [generation * 100 + i for i in range(100)])


def test_a_full_sync_arrives_during_a_slow_function(options):
    """CVE-2026-23631: the replica freed the function that it was running."""

    def replica_waits(primary):
        return "wait_bgsave" in primary.info("replication").get("slave0", "")

    with lua_server(options, busy_reply_threshold=10) as (replica, client):
        primary = Server(options.server, repl_diskless_sync_delay=1000).start()
        primary.call("FUNCTION", "LOAD", library("f", "return 'new'"))
        client.ok("FUNCTION", "LOAD", library("f", "while true do end"))
        client.ok("REPLICAOF", "127.0.0.1", primary.port)
        eventually(lambda: replica_waits(primary), 60, "the replica waits for the snapshot")
        with replica.client() as caller:
            caller.send("FCALL_RO", "f", 0)
            wait_until_busy(client)
            primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
            eventually(
                lambda: not replica_waits(primary) and primary.info("persistence")["rdb_bgsave_in_progress"] == "0",
                60,
                "the snapshot is sent",
            )
            wait_until_busy(client)
            client.ok("FUNCTION", "KILL")
            is_error(caller.read(), "killed by user")
        eventually(lambda: link_is_up(replica), 90, "the link is up")
        equal(client("FCALL_RO", "f", 0), b"new")
