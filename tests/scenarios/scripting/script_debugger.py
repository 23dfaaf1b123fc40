"""SCRIPT DEBUG, as redis-cli --ldb drives it, beside what the reference server answers."""

import difflib
import os
import re

from support.process import Server, run
from support.resp import Client, Error
from support.scenario import equal
from support.wait import eventually

COUNTING = """local total = 0
local function add(n)
  local before = total
  total = total + n
  return before
end

for i = 1, 3 do
  redis.call('incrby', KEYS[1], i)
  add(i)
end
redis.breakpoint()
redis.debug('total', total, ARGV, nil, 1.5)
local ok, caught = pcall(function()
  error('on purpose')
end)
return redis.call('get', KEYS[1])
"""

FAILING = """#!lua flags=no-writes
local co = coroutine.create(function(a) local b = coroutine.yield(a)
  return b end)
coroutine.resume(co, 1)
coroutine.resume(co, 2)
while #ARGV > 0 do table.remove(ARGV) end
local function deep(n) if n == 0 then return 0 end
  return 1 + deep(n - 1)
end
local depth = deep(2) + deep(1)
return nothing
"""

# What is typed, and the script. Each session ends with the script or with its abortion.
SESSIONS = [
    ("steps", COUNTING, ["s"] * 60),
    ("steps through calls and an error", FAILING, ["n"] * 60),
    (
        "looks",
        COUNTING,
        ["list", "l 9 1", "l 0 1", "l 99", "whole", "b", "b 4 x 99", "b", "c", "t", "p n", "p total", "p none", "p KEYS"]
        + ["p before", "b -4", "b -4", "c", "p total", "b 0", "c"],
    ),
    (
        "speaks",
        COUNTING,
        ["redis set k v", "r get k", "r get none", "r hset h f 1 g 2", "r hgetall h", "r nonsense", "r", "nonsense"]
        + ["e 1+1", "e {1,{2},'a\"b',{x=true}}", "e return nil", "e none", "e redis.call('get', KEYS[1])", "e error('x')"]
        + ["e redis.setresp(3)", "r hget h none", "r zadd z 1.5 m", "r zscore z m", "m", "m 10", f"e '{'x' * 99}'", "m 0"]
        + ["s", "abort"],
    ),
    ("is restarted", COUNTING, ["s", "t", "restart", "s", "c", "c"]),
    ("does not compile", "return (\n", ["s"]),
]


def transcript(server, script, typed, mode):
    """What redis-cli shows of a session, without colours and what is a matter of taste or chance."""
    path = os.path.join(server.directory, "script.lua")
    with open(path, "w") as file:
        file.write(script)
    server.call("FLUSHALL")
    arguments = ["redis-cli", "-p", server.port, mode, "--eval", path, "counter", ",", "one", "two"]
    text = run(arguments, input="".join(line + "\n" for line in typed))
    text = re.sub(r"\x1b\[[0-9;]*m", "", text)
    text = re.sub(r"@0x[0-9a-f]+", "@", text)
    session, end, _ = text.partition("(Lua debugging session ended")  # behind it redis-cli goes on without a debugger
    return session + end


def test_sessions_are_those_of_the_reference(options):
    ours, reference = Server(options.server).start(), Server(options.reference).start()
    for mode, (what, script, typed) in [("--ldb", each) for each in SESSIONS] + [("--ldb-sync-mode", SESSIONS[0])]:
        shown, expected = (transcript(server, script, typed, mode).splitlines() for server in (ours, reference))
        assert re.search("session ended|session can't start", "".join(expected)), f"{what}: the reference's has not ended"
        difference = list(difflib.unified_diff(expected, shown, "reference", "ours", lineterm="", n=1))
        assert not difference, f"{what} ({mode}):\n" + "\n".join(difference)


class Session:
    """A debugging session without redis-cli: commands in, lines out."""

    def __init__(self, server, mode, script, *arguments):
        self.client = Client(server.port, timeout_s=20)
        self.client.ok("SCRIPT", "DEBUG", mode)
        self.first = self.client("EVAL", script, *(arguments or ["0"]))

    def __call__(self, *words):
        return [line.decode() for line in self.client(*words)]


def test_others_go_on_and_nothing_stays(options):
    """In a process of its own: a flush there, of a server that saves and is just saving, reaches neither data nor files."""
    server = Server(options.server, save="3600 1", appendonly="yes", rdb_key_save_delay=1000).start()
    with server.client() as other:
        for number in range(1000):
            other.ok("SET", f"key:{number}", number)
        other.ok("BGSAVE")
        session = Session(server, "YES", "redis.call('flushall')\nredis.call('set', 'a', 1)\nreturn redis.call('dbsize')")
        session("s")
        session("s")
        equal(session("p"), ["No local variables in the current context."], "variables")
        equal(other("DBSIZE"), 1000, "keys during the session")
        equal(session("c"), ["<endsession>"], "the end")
        equal(session.client.read(), 1, "the script's reply")
        eventually(lambda: other.info("persistence")["rdb_bgsave_in_progress"] == "0", 30, "the save has ended")
        equal(other.info("persistence")["rdb_last_bgsave_status"], "ok", "the save under way")
        equal(other("DBSIZE"), 1000, "keys afterwards")
        assert "is debugging a script" in server.log(), "nothing in the log"
    server.kill()
    server.start()
    equal(server.call("DBSIZE"), 1000, "keys after a restart")


def test_a_session_does_the_work_of_the_worker_threads(options):
    server = Server(options.server, search_workers=1, search_timeout=0).start()
    server.call("FT.CREATE", "i", "SCHEMA", "t", "TEXT")
    server.call("HSET", "a", "t", "word " * 300_000)
    script = "redis.call('hset', 'b', 't', string.rep('word ', 30000))\nreturn redis.call('ft.search', 'i', 'word', 'limit', 0, 0)"
    session = Session(server, "YES", script)
    equal(session("c"), ["<endsession>"], "the end")
    equal(session.client.read(), [2], "the script's reply")
    equal(server.call("FT.SEARCH", "i", "word", "NOCONTENT"), [1, b"a"])


def test_the_session_ends_with_its_client_or_server(options):
    server = Server(options.server).start()
    endless = "while true do\n local a = 1\nend"

    def children():
        return run(["ps", "-o", "pid=", "--ppid", server.pid], check=False).split()

    for typed in ((), ("c",)):
        session = Session(server, "YES", endless)
        equal(len(children()), 1, "processes for the session")
        if typed:
            session.client.send(*typed)
        session.client.close()
        eventually(lambda: not children(), 20, "the process has ended with its client")
    server.call("CONFIG", "SET", "busy-reply-threshold", 100)
    session = Session(server, "YES", endless)
    assert "infinite loop" in session("c")[0], "an endless loop is not stopped"
    orphan = children()[0]
    server.kill()
    eventually(lambda: not os.path.exists(f"/proc/{orphan}"), 20, "the process has ended with the server")


def test_in_sync_mode_everybody_waits_and_changes_stay(options):
    server = Server(options.server, appendonly="yes").start()
    session = Session(server, "SYNC", "redis.call('set', 'a', 1)\nredis.call('set', 'b', 2)\nreturn 1")
    session("s")
    with server.client() as other:
        other.send("MGET", "a", "b")
        session.client.close()  # the script runs on to its end
        equal(other.read(), [b"1", b"2"], "keys")
    session = Session(server, "SYNC", "local ok = pcall(function()\n return 1 end)\nredis.call('set', 'c', 3)")
    session("b", "2")
    session("c")
    equal(session("a"), ["<endsession>"], "the end")
    reply = session.client.read()
    assert isinstance(reply, Error) and "aborted for user request" in str(reply), f"aborted: {reply}"
    server.kill()
    server.start()
    equal(server.call("MGET", "a", "b", "c"), [b"1", b"2", None], "keys after a restart")
    idle = Session(server, "SYNC", "return redis.call('set', 'd', 4)")
    equal(server.terminate(), 0, "exit code of a server that is asked to end meanwhile")
    idle.client.close()
    server.start()
    equal(server.call("GET", "d"), b"4", "the key of the script that ran on")


def test_what_cannot_be_debugged_says_so(options):
    server = Server(options.server).start()
    with server.client() as client:
        digest = client.ok("SCRIPT", "LOAD", "return 1")
        for mode, refused in (("YES", False), ("SYNC", False), ("perhaps", True), ("NO", False)):
            equal(isinstance(client("SCRIPT", "DEBUG", mode), Error), refused, f"SCRIPT DEBUG {mode}")
        equal(client("EVAL", "return redis.breakpoint()", 0), None, "EVAL without a debugger")
        client.ok("SCRIPT", "DEBUG", "YES")
        assert "use EVAL" in str(client("EVALSHA", digest, 0)), "EVALSHA is debugged"
        client.ok("MULTI")
        client.ok("EVAL", "return 1", 0)
        client.ok("SCRIPT", "DEBUG", "NO")
        for reply in client("EXEC"):
            assert "outside a pipeline" in str(reply), f"in a transaction: {reply}"
