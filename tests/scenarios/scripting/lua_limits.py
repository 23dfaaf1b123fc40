"""No script ends or starves the server: recursion and memory are bounded, a script's memory evicts no key, and
SCRIPT KILL stops every loop.
"""

import select

import pytest

from support.lua import fails, is_error, library, lua_server, returns, wait_until_busy
from support.memory_group import MemoryGroup
from support.process import Server
from support.scenario import equal
from support.wait import eventually

MB = 1 << 20
NO_MEMORY = "not enough memory"
# `block(i)` is a string of one megabyte that differs for each i.
BLOCK = "local base = string.rep(string.rep('x', 1024), 1024) local function block(i) return i .. base end "


def peak_resident(server):
    with open(f"/proc/{server.pid}/status") as status:
        return next(int(line.split()[1]) * 1024 for line in status if line.startswith("VmHWM:"))


def script_memory(client):
    return int(client.info("memory")["used_memory_vm_total"])


def store_keys(client, megabytes):
    client.pipeline(["SET", f"key{i}", "v" * 100_000] for i in range(megabytes * 10))


def keys_are_kept(client, megabytes):
    equal(client("SET", "one more", 1), b"OK")
    equal(client.info("stats")["evicted_keys"], "0", "evicted keys")
    equal(client("DBSIZE"), megabytes * 10 + 1)


@pytest.mark.extended
@pytest.mark.parametrize("prefix", [(), ("prlimit", f"--stack={128 << 10}")], ids=["usual stack", "small stack"])
def test_endless_recursion_is_an_error(options, prefix):
    recursions = [
        "local function f(s) return (s:gsub('.', f)) end return f('a')",
        "local t = {} setmetatable(t, {__index = function(_, k) return (k:gsub('.', t)) end}) return t.a",
        "local function f() return coroutine.wrap(f)() end return f()",
        "local function f() error(select(2, coroutine.resume(coroutine.create(f))), 0) end f()",
        "local function f() table.sort({1, 2}, f) end f()",
        "local function f() table.foreach({1}, f) end f()",
        "local function f() table.foreachi({1}, f) end f()",
        "local function f() assert(load(f)) end f()",
        "local function f() error(select(2, pcall(f)), 0) end f()",
        "local function f() error(select(2, xpcall(f, type))) end f()",
        "local function f() return 1 + f() end assert(xpcall(f, f))",
        "local function f() return 1 + f() end return f()",
        "return tostring(setmetatable({}, {__tostring = function(o) return (tostring(o)) end}))",
        "string.format('%s', setmetatable({}, {__tostring = function(o) return (string.format('%s', o)) end}))",
        "return setmetatable({}, {__index = function(o, k) return o[k + 1] + 1 end})[1]",
        "return string.find(string.rep('a', 3e5), string.rep('a?', 3e5))",
        "assert(loadstring('return ' .. string.rep('(', 1e5)))",
        # The deepest level also decodes deeply nested data.
        "local j, deep = cjson.new(), string.rep('[', 7000) j.decode_max_depth(1e6) "
        "local function f() if not pcall(string.gsub, 'a', '.', f) and deep then local text = deep deep = nil j.decode(text) end error() end f()",
    ]
    with lua_server(options, prefix=prefix) as (_, client):
        for script in recursions:
            is_error(client("EVAL_RO", script, 0), "", script)
        client.ok("FUNCTION", "LOAD", library("f", recursions[0]))
        is_error(client("FCALL_RO", "f", 0), "stack overflow")


def test_the_arguments_of_resume_overflow_a_coroutine(options):
    script = """
        local arguments, depth = {}, 0
        for i = 1, 7900 do arguments[i] = i end
        local function descend() depth = depth + 1 if depth % 100 == 0 then coroutine.yield() end return 1 + descend() end
        local thread = coroutine.create(descend)
        while true do assert(coroutine.resume(thread, unpack(arguments))) end"""
    with lua_server(options) as (_, client):
        reply = client("EVAL", script, 0)
        assert b"stack overflow" in reply or b"too many arguments to resume" in reply, reply


@pytest.mark.extended
def test_encoding_a_large_value_evicts_nothing(options):
    with lua_server(options, maxmemory="100mb", maxmemory_policy="allkeys-lru") as (_, client):
        store_keys(client, 20)
        for call, length in (
            ("cjson.encode({ARGV[1]})", 12_000_004),
            ("cmsgpack.pack(ARGV[1])", 12_000_005),
            ("struct.pack('s', ARGV[1])", 12_000_001),
        ):
            returns(client, f"return #{call}", length, "x" * 12_000_000)
        keys_are_kept(client, 20)
        eventually(lambda: script_memory(client) < 8 * MB, 30, "the scripts' memory is released")


def test_memory_held_by_a_function_evicts_nothing(options):
    with lua_server(options, maxmemory="32mb", maxmemory_policy="allkeys-lru") as (_, client):
        store_keys(client, 10)
        client.ok("FUNCTION", "LOAD", library("hold", BLOCK + "for i = 1, 30 do held[i] = block(i) end", head="local held = {} "))
        client.ok("FCALL", "hold", 0)
        assert script_memory(client) > 30 * MB
        keys_are_kept(client, 10)
        client.ok("FUNCTION", "FLUSH")
        eventually(lambda: script_memory(client) < 8 * MB, 30, "the function's memory is released")


@pytest.mark.release
def test_the_memory_limit_covers_every_library(options):
    references = BLOCK + "local t = {} for i = 1, 900 do t[i] = base end "
    with lua_server(options, maxmemory="64mb") as (server, client):
        for script in (
            "return #cjson.encode(string.rep('x', 360e6))",
            references + "return #cjson.encode(t)",
            references + "return #cmsgpack.pack(t)",
            references + "return #struct.pack(string.rep('s', 900), unpack(t))",
            references + "return #table.concat(t)",
            references + "return #string.format(string.rep('%s', 900), unpack(t))",
            references + "return #string.gsub(string.rep('a', 900), 'a', {a = base})",
            references + "redis.call('set', 'big', base) for i = 1, 900 do t[i] = redis.call('getrange', 'big', i, -1) end",
            BLOCK + "return #cjson.decode('[' .. string.rep('[],', 2e6) .. '1]')",
            BLOCK + "local t = {} for i = 1, 900 do t[i] = block(i) end",
            references + "return t",
            "local t = {} for i = 1, 40 do t = {t, t} end return t",
            BLOCK + "assert(load(function() return base end))",
        ):
            fails(client, script, NO_MEMORY)
            assert peak_resident(server) < 250 * MB, f"a peak of {peak_resident(server) // MB} MB after: {script}"
        eventually(lambda: script_memory(client) < 8 * MB, 30, "the scripts' memory is released")


@pytest.mark.heavy("memory")
@pytest.mark.long_form(1)
def test_a_huge_string_is_encoded_or_refused(options):
    """Without maxmemory. Six times the string's length does not fit into 32 bits."""
    with lua_server(options) as (_, client):
        reply = client("EVAL", "return #cjson.encode(string.rep('x', 360e6))", 0)
        if reply != 360_000_002:
            is_error(reply, NO_MEMORY)


@pytest.mark.extended
def test_garbage_is_collected_before_a_refusal(options):
    live = BLOCK + "local live = {} for i = 1, 36 do live[i] = block(i) end "
    with lua_server(options, maxmemory="64mb") as (_, client):
        returns(client, live + "for i = 1, 100 do local short = block(-i) end return #live", 36)
        returns(client, live + "local part = base:sub(1, 1000) for i = 1, 60000 do local short = i .. part end return #live", 36)


def test_a_stopped_collector_does_not_outlast_its_script(options):
    with lua_server(options) as (_, client):
        client.ok("EVAL", "collectgarbage('setpause', 1e6) collectgarbage('setstepmul', 1) collectgarbage() collectgarbage('stop')", 0)
        kilobytes = client.ok("EVAL", "for i = 1, 3e5 do local t = {i, i, i} end return collectgarbage('count')", 0)
        assert kilobytes < 10_000, kilobytes


def test_operations_at_the_memory_limit_fail_cleanly(options):
    """The script fills its memory to the last bytes. Lua 5.1 exits the process if it cannot grow the stack of a suspended coroutine."""
    script = """
        local arguments = {} for i = 1, 5000 do arguments[i] = i end
        local function wait() while true do coroutine.yield() end end
        local created, wrapped, dead = coroutine.create(wait), coroutine.wrap(wait), coroutine.create(function() end)
        coroutine.resume(dead)
        local operations = {
          function(...) coroutine.resume(created, ...) end, wrapped, function(...) coroutine.resume(dead, ...) end, cmsgpack.pack,
          function() cjson.encode(arguments) end, function() redis.call('command') end, function() loadstring('return 1') end}
        local held, count = {}, 0
        for i = 1, 2000 do held[i] = false end
        local function hold(piece) held[count + 1] = count .. piece count = count + 1 end
        local pieces = {base, base:sub(1, 30000), base:sub(1, 1000), ''}
        local function at_the_limit(...)
          for i = 1, #pieces do while count < 1999 and pcall(hold, pieces[i]) do end end
          for i = 1, #operations do pcall(operations[i], ...) end
        end
        at_the_limit(unpack(arguments))
        return count"""
    with lua_server(options, maxmemory="64mb") as (_, client):
        reply = client("EVAL", BLOCK + script, 0)
        if not isinstance(reply, int):
            is_error(reply, NO_MEMORY)


@pytest.mark.extended
def test_scripts_fit_inside_the_container(options):
    """Scripts and functions together, with no maxmemory."""
    group = MemoryGroup(256 * MB)
    server = Server(options.server, prefix=group.prefix()).start()
    with server.client(timeout_s=120) as client:
        store_keys(client, 20)
        # The reply needs memory too, while the script's data is still there.
        fails(
            client,
            BLOCK + "local t = {} pcall(function() for i = 1, 900 do t[i] = block(i) end end) "
            "t[#t] = nil t[#t] = nil for i = #t + 1, 900 do t[i] = base end return t",
            NO_MEMORY,
        )
        fill = BLOCK + "for i = 1, 900 do held[i] = block(i) end"
        fails(client, "local held = {} " + fill, NO_MEMORY)
        client.ok("FUNCTION", "LOAD", library("fill", fill, head="local held = {} "))
        is_error(client("FCALL", "fill", 0), NO_MEMORY)
        fails(client, BLOCK + "local t = {} for i = 1, 900 do t[i] = block(i) end", NO_MEMORY)
        equal(client("DBSIZE"), 200)
    equal(group.kills(), 0)


def test_every_loop_can_be_killed(options):
    spin = "local function spin() while true do end end "
    loops = [
        spin + "spin()",
        spin + "while true do pcall(spin) end",
        spin + "while true do xpcall(spin, spin) end",
        spin + "while true do xpcall(error, spin) end",
        spin + "while true do coroutine.resume(coroutine.create(spin)) end",
        spin + "while true do pcall(coroutine.wrap(function() while true do pcall(coroutine.wrap(spin)) end end)) end",
        spin + "while true do load(spin) end",
        spin + "table.sort({1, 2}, spin)",
        spin + "string.gsub('a', '.', spin)",
        spin + "error(setmetatable({}, {__newindex = spin, __index = spin, __tostring = spin}))",
        "local function f() return f() end f()",
        "local function f(n) if n > 0 then for i = 1, 9 do coroutine.wrap(f)(n - 1) end end end f(30)",
        "while true do collectgarbage() end",
        "while true do redis.pcall('get', 'k') end",
        BLOCK + "while true do redis.sha1hex(base) end",
        BLOCK + "while true do base:upper() end",
        "string.find(string.rep('a', 100), string.rep('a*', 20) .. 'b')",
        "for _ in string.gmatch(string.rep('a', 1e5), '.-.-b') do end",
        "string.find(string.rep('a', 2e6), string.rep('a', 1e6) .. 'b', 1, true)",
        "for i = 1, 1e3 do string.rep('', 2^31 - 1) end",
        "for i = 1, 1e3 do table.insert({}, -2^31 + 1, 1) end",
    ]
    with lua_server(options, busy_reply_threshold=10) as (server, _):
        with server.client() as caller, server.client() as killer:
            for script in loops:
                print(f"    {script}", flush=True)
                caller.send("EVAL_RO", script, 0)
                # A script that ends by itself needs no SCRIPT KILL.
                eventually(lambda: killer("SCRIPT", "KILL") == b"OK" or select.select([caller.socket], [], [], 0)[0], 30, script,
                           interval_s=0.01, ignore=())  # fmt: skip
                caller.read()
                equal(caller("EVAL", "return 1", 0), 1)


def test_a_killed_function_leaves_its_library_usable(options):
    body = """
        worker = worker or coroutine.wrap(function(n) while true do for i = 1, n do end n = coroutine.yield(n) end end)
        if args[1] then while true do worker(10) end end
        return coroutine.wrap(function() local n = 0 for i = 1, 3e5 do n = n + 1 end return n end)()"""
    with lua_server(options, busy_reply_threshold=10) as (server, client):
        client.ok("FUNCTION", "LOAD", library("f", body, head="local worker "))
        with server.client() as caller:
            caller.send("FCALL", "f", 0, "spin")
            wait_until_busy(client)
            client.ok("FUNCTION", "KILL")
            is_error(caller.read(), "killed by user")
        equal(client("FCALL", "f", 0), 300_000)
        is_error(client("FUNCTION", "LOAD", "#!lua name=slow\nwhile true do end"), "FUNCTION LOAD timeout")
