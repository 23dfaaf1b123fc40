"""Commands whose cost must not depend on how many functions, groups, clients and so on the server has, and the measurement of that
cost in the server's own CPU time. Used by tests/scenarios/clients/lookup_costs.py and bench/growth."""

import contextlib
import dataclasses
import os
from collections.abc import Callable

from .process import Server
from .resp import Client, Error
from .wait import eventually

BATCHES = 4
HOUR_MS = 3_600_000

Command = list[object]
# By label: the commands of call number i. Together they leave the population about as large as it was.
Calls = dict[str, Callable[[int], list[Command]]]
Connect = Callable[[], Client]


@dataclasses.dataclass(frozen=True)
class Subject:
    name: str
    populate: Callable[[Client, Connect, int], Calls]
    large: int  # the size of the large population
    calls_per_batch: int


SUBJECTS: list[Subject] = []


# A batch must last about a millisecond. The cost of a shorter one is mostly that of waking the server.
def subject(large: int, calls_per_batch: int = 1000) -> Callable[[Callable[[Client, Connect, int], Calls]], None]:
    return lambda populate: SUBJECTS.append(Subject(populate.__name__.replace("_", " "), populate, large, calls_per_batch))


def run(client: Client, commands: list[Command]) -> None:
    for command, reply in zip(commands, client.pipeline(commands)):
        assert not isinstance(reply, Error), f"{str(command)[:200]}: {reply}"


def chosen(call: int, n: int) -> int:
    """One of 100 members that are spread over the population. Every batch uses the same ones, so that they are in the processor's
    cache at both sizes. Cache misses alone would make a lookup several times as expensive in the large population."""
    return call % 100 * 7919 % n


def library(name: str, functions: list[str]) -> str:
    return f"#!lua name={name}\n" + "".join(f"redis.register_function('{f}', function() return 1 end)\n" for f in functions)


def wait_until_blocked(client: Client, count: int) -> None:
    eventually(lambda: int(client.info("clients")["blocked_clients"]) == count, 60, "all clients are blocked")


@subject(10_000)
def functions(client: Client, connect: Connect, n: int) -> Calls:
    run(client, [["FUNCTION", "LOAD", library(f"l{at}", [f"f{at + i}" for i in range(100)])] for at in range(0, n, 100)])
    return {"FCALL": lambda i: [["FCALL", f"f{chosen(i, n)}", 0]]}


@subject(4_000, calls_per_batch=100)
def libraries(client: Client, connect: Connect, n: int) -> Calls:
    run(client, [["FUNCTION", "LOAD", library(f"l{i}", [f"f{i}"])] for i in range(n)])
    return {
        "FUNCTION LOAD and DELETE": lambda i: [["FUNCTION", "LOAD", library("new", ["new"])], ["FUNCTION", "DELETE", "new"]],
        "FUNCTION LOAD REPLACE": lambda i: [["FUNCTION", "LOAD", "REPLACE", library(f"l{i % n}", [f"f{i % n}"])]],
        "FUNCTION STATS": lambda i: [["FUNCTION", "STATS"]],
        "INFO memory": lambda i: [["INFO", "memory"]],
    }


@subject(10_000)
def scripts(client: Client, connect: Connect, n: int) -> Calls:
    digests = client.pipeline(["SCRIPT", "LOAD", f"return {i}"] for i in range(n))
    return {"EVALSHA": lambda i: [["EVALSHA", digests[chosen(i, n)], 0]], "EVAL, new": lambda i: [["EVAL", f"return -{i}", 0]]}


@subject(20_000, calls_per_batch=100)
def groups(client: Client, connect: Connect, n: int) -> Calls:
    run(client, [["XADD", "s", f"{i + 1}-0", "f", "v"] for i in range(3000)])
    run(client, [["XGROUP", "CREATE", "s", f"g{i:06}", "$"] for i in range(n)])
    return {
        "XDELEX DELREF": lambda i: [["XDELEX", "s", "DELREF", "IDS", 1, f"{1001 + i}-0"]],
        "XDELEX ACKED": lambda i: [["XDELEX", "s", "ACKED", "IDS", 1, f"{2001 + i}-0"]],
        "XADD MAXLEN DELREF": lambda i: [["XADD", "s", "MAXLEN", 2000, "DELREF", "*", "f", "v"]],
        "XREADGROUP and XACKDEL DELREF": lambda i: [
            ["XREADGROUP", "GROUP", "g000000", "c", "STREAMS", "s", 0],
            ["XCLAIM", "s", "g000000", "c", 0, f"{2501 + i}-0", "FORCE"],
            ["XACKDEL", "s", "g000000", "DELREF", "IDS", 1, f"{2501 + i}-0"],
        ],
        "XGROUP CREATE and DESTROY": lambda i: [["XGROUP", "CREATE", "s", "a", "$"], ["XGROUP", "DESTROY", "s", "a"]],
    }


@subject(50_000)
def consumers(client: Client, connect: Connect, n: int) -> Calls:
    client.ok("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
    run(client, [["XGROUP", "CREATECONSUMER", "s", "g", f"c{i:06}"] for i in range(n)])
    return {
        "XGROUP CREATECONSUMER and DELCONSUMER": lambda i: [["XGROUP", verb, "s", "g", "a"] for verb in ("CREATECONSUMER", "DELCONSUMER")],
        "XADD and XREADGROUP": lambda i: [["XADD", "s", "*", "f", "v"], ["XREADGROUP", "GROUP", "g", f"c{i % n:06}", "STREAMS", "s", ">"]],
        "XINFO GROUPS": lambda i: [["XINFO", "GROUPS", "s"]],
    }


@subject(20_000, calls_per_batch=20)
def pending_entries(client: Client, connect: Connect, n: int) -> Calls:
    run(client, [["XADD", "s", "*", "f", "v"] for _ in range(n)])
    run(client, [["XGROUP", "CREATE", "s", "g", 0], ["XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"]])
    # Each XADD serves one of them. The others try again in vain.
    waiting = BATCHES * 20 + 1
    for i in range(waiting):
        connect().send("XREADGROUP", "GROUP", "g", f"w{i}", "BLOCK", 0, "CLAIM", HOUR_MS, "STREAMS", "s", ">")
    wait_until_blocked(client, waiting)
    return {
        "XREADGROUP CLAIM, none idle": lambda i: [["XREADGROUP", "GROUP", "g", "d", "CLAIM", HOUR_MS, "STREAMS", "s", ">"]],
        "XREADGROUP CLAIM COUNT 1": lambda i: [["XREADGROUP", "GROUP", "g", "d", "COUNT", 1, "CLAIM", 0, "STREAMS", "s", ">"]],
        "XADD, readers blocked with CLAIM": lambda i: [["XADD", "s", "*", "f", "v"]],
    }


@subject(800, calls_per_batch=5)
def blocked_clients(client: Client, connect: Connect, n: int) -> Calls:
    for i in range(n):
        connect().send("BLPOP", "shared", f"own{i}", 0)
    wait_until_blocked(client, n)
    return {"SET": lambda i: [["SET", "other", i]] * 20, "RPUSH to their key": lambda i: [["RPUSH", "shared", i]]}


@subject(20_000)
def watched_keys(client: Client, connect: Connect, n: int) -> Calls:
    client.ok("CONFIG", "SET", "maxmemory-clients", "1gb")  # the memory of a client is then computed for each of its commands
    run(client, [["WATCH", *(f"k{at + i}" for i in range(100))] for at in range(0, n, 100)])
    return {"PING of the watcher": lambda i: [["PING"]], "SWAPDB of other databases": lambda i: [["SWAPDB", 1, 2]]}


@subject(800)
def watchers(client: Client, connect: Connect, n: int) -> Calls:
    for _ in range(n):
        connect().ok("WATCH", "k")
    return {"WATCH and UNWATCH": lambda i: [["WATCH", "k"], ["UNWATCH"]]}


@subject(10_000)
def users(client: Client, connect: Connect, n: int) -> Calls:
    run(client, [["ACL", "SETUSER", f"u{i}", "on", ">secret", "+@all", "~*"] for i in range(n)])
    return {
        "AUTH": lambda i: [["AUTH", f"u{chosen(i, n)}", "secret"]],
        "ACL SETUSER and DELUSER": lambda i: [["ACL", "SETUSER", "new", "on"], ["ACL", "DELUSER", "new"]],
    }


@subject(20_000)
def channels(client: Client, connect: Connect, n: int) -> Calls:
    listener = connect()
    for command in ("SUBSCRIBE", "SSUBSCRIBE"):
        listener.send(command, *(f"c{i}" for i in range(n)))
        listener.read_many(n)
    return {
        "PUBLISH": lambda i: [["PUBLISH", f"c{chosen(i, n)}", "m"]],
        "SPUBLISH": lambda i: [["SPUBLISH", f"c{chosen(i, n)}", "m"]],
        "PUBSUB NUMSUB": lambda i: [["PUBSUB", "NUMSUB", "c1"]],
        "SUBSCRIBE and UNSUBSCRIBE": lambda i: [["SUBSCRIBE", "new"], ["UNSUBSCRIBE", "new"]],
    }


def main_thread_cpu_us(server: Server) -> float:
    with open(os.path.join("/proc", str(server.pid), "schedstat")) as file:
        return int(file.read().split()[0]) / 1000


def is_asleep(server: Server) -> bool:
    with open(os.path.join("/proc", str(server.pid), "stat")) as file:
        return file.read().rpartition(")")[2].split()[0] == "S"


def costs_us(server: Server, measured: Subject, n: int) -> dict[str, float]:
    """CPU time per call with a population of `n`, by label: that of the second cheapest batch. The server must be new."""
    with contextlib.ExitStack() as connections:

        def connect() -> Client:
            return connections.enter_context(server.client(timeout_s=300))

        def settled_cpu_us() -> float:
            # The kernel brings the counter up to date when the thread goes to sleep.
            eventually(lambda: is_asleep(server), 60, "the server is idle", interval_s=0.001)
            return main_thread_cpu_us(server)

        client = connect()
        costs = {}
        for label, commands in measured.populate(client, connect, n).items():
            samples = []
            for first in range(0, BATCHES * measured.calls_per_batch, measured.calls_per_batch):
                batch = [command for i in range(first, first + measured.calls_per_batch) for command in commands(i)]
                before = settled_cpu_us()
                run(client, batch)
                samples.append((settled_cpu_us() - before) / measured.calls_per_batch)
            costs[label] = sorted(samples)[1]
        return costs
