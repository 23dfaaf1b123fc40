"""A pipeline is answered, counted, logged and propagated as if its commands had come one by one.

Keys are fetched ahead of their commands, and reads of one kind are executed together. Neither may show.
"""

import argparse
import glob
import random
from collections.abc import Sequence

import pytest

from support.cluster import Cluster, info_of, node_id
from support.process import Server
from support.resp import Client, encode
from support.scenario import equal
from support.slots import key_slot
from support.wait import eventually

Command = Sequence[object]

KEYS = [f"key:{number}" for number in range(12)]
EXPIRED = [f"expired:{number}" for number in range(60)]
READS = (
    "GET K",
    "get K",
    "STRLEN K",
    "EXISTS K",
    "EXISTS K K",
    "MGET K K",
    "HGET K field",
    "TYPE K",
    "ECHO K",
    "PING",
    "OBJECT ENCODING K",
)
CHANGES = (
    "SET K V",
    "SET K V",
    "SET K V",
    "APPEND K V",
    "DEL K",
    "HSET K field V",
    "RENAME K K",
    "PEXPIREAT K 99999999999999",
    "PERSIST K",
)
SELDOM = ("SELECT 0", "SELECT 1", "SWAPDB 0 1", "MOVE K 1")
COUNTERS = ("keyspace_hits", "keyspace_misses", "expired_keys", "total_error_replies", "total_commands_processed", "acl_access_denied_key")


def draw_commands(draw: random.Random) -> list[Command]:
    def filled(pattern: str, keys: list[str]) -> Command:
        value = "v" * draw.choice((1, 1, 9, 9, 100, 20_000))
        return [draw.choice(keys) if word == "K" else value if word == "V" else word for word in pattern.split()]

    commands: list[Command] = []
    while len(commands) < 1500:
        read = draw.choice(READS)
        commands += [filled(read, draw.choice((KEYS, KEYS, KEYS, EXPIRED))) for _ in range(draw.choice((1, 2, 5, 40)))]
        commands += [filled(draw.choice(CHANGES), KEYS) for _ in range(draw.randrange(6))]
        if draw.random() < 0.1:
            commands.append(filled(draw.choice(SELDOM), KEYS))
    commands += [["FLUSHDB"], *(["GET", key] for key in KEYS), ["GET", "one", "too many"], ["GET", "short"], ["GET"]]
    return [*commands, ["GET", "long" * 10_000], ["GET", "short"], ["GET", "long" * 10_000]]


def start(options: argparse.Namespace, settings: dict[str, object]) -> Server:
    """A server with keys that have expired, but that no command has found yet."""
    server = Server(options.server, appendonly="yes", enable_debug_command="yes", **settings).start()
    with server.client() as client:
        if "cluster_enabled" in settings:
            client.ok("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            eventually(lambda: info_of(server)["cluster_state"] == "ok", 30, "it serves")
        client.ok("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        client.pipeline([("SET", key, "old", "PX", 20) for key in (*EXPIRED, "last")])
        eventually(lambda: client("GET", "last") is None, 30, "the keys have expired")
        if "cluster_enabled" in settings:
            client.ok("CLUSTER", "DELSLOTS", key_slot(KEYS[0]))
        client.ok("CONFIG", "RESETSTAT")
    return server


def heard(client: Client) -> list[object]:
    """The next reply, and the pushes before it."""
    frames = [client.read_any_frame()]
    while frames[-1][0] == ">":
        frames.append(client.read_any_frame())
    return frames


def records_of(server: Server) -> dict[str, object]:
    with server.client() as client:
        kinds = ("LARGE-REPLY", "LARGE-REQUEST")
        records: dict[str, object] = {kind: [entry[2:4] for entry in client.ok("COMMANDLOG", "GET", -1, kind)] for kind in kinds}
        info = client.info("everything")
        records |= {name: info[name] for name in COUNTERS}
        records |= {name: text for name, text in info.items() if name.startswith("errorstat")}
        records |= {
            name: [part for part in text.split(",") if "usec" not in part] for name, text in info.items() if name.startswith("cmdstat")
        }
        records["histogram"] = client.ok("LATENCY", "HISTOGRAM", "GET")[1][-1][-1]
    with open(glob.glob(server.path("appendonlydir", "*.incr.aof"))[0], "rb") as file:
        # Behind the key `last`, for the instants of expiry differ. So do the places of checksum lines.
        records["log"] = [line for line in file.read().rsplit(b"last", 1)[1].split(b"\r\n") if not line.startswith(b"#")]
    return records


def compare(options: argparse.Namespace, *greeting: str, **settings: object) -> None:
    """Both servers get the same commands after `greeting`: the first in one piece, the second one by one."""
    commands = [*(line.split() for line in greeting), *draw_commands(random.Random(repr((greeting, settings))))]
    servers = [start(options, settings) for _ in range(2)]
    with servers[0].client() as at_once, servers[1].client() as one_by_one:
        at_once.send_raw(b"".join(map(encode, commands)))
        for command in commands:
            one_by_one.send(*command)
            if command[0] == "HELLO":  # returns the id of the client
                at_once.read()
                one_by_one.read()
            else:
                equal(heard(at_once), heard(one_by_one), str(command)[:100])
        pipelined, single = map(records_of, servers)
    for name in pipelined | single:
        equal(pipelined.get(name), single.get(name), name)


def test_plain(options: argparse.Namespace) -> None:
    compare(options)
    compare(options, io_threads=2, io_threads_always_active="yes")


def test_in_a_cluster_that_lacks_a_slot(options: argparse.Namespace) -> None:
    compare(options, cluster_enabled="yes", cluster_require_full_coverage="no")


@pytest.mark.extended
def test_for_a_slot_on_its_way(options: argparse.Namespace) -> None:
    """ASKING is good for one command, and each key is where it is."""
    cluster = Cluster(options.server, 2, 5000)
    source, target = cluster.servers
    source.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    target.call("CLUSTER", "MEET", "127.0.0.1", source.port)
    cluster.wait_until_agreed()
    slot = key_slot("tag")
    source.call("SET", "{tag}old", "here")
    target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", node_id(source))
    source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", node_id(target))
    old, new = ("GET", "{tag}old"), ("GET", "{tag}new")
    with source.client() as giver, target.client() as taker:
        equal(giver.pipeline([old, new, old]), [b"here", f"ASK {slot} {target.address}".encode(), b"here"])
        equal(taker.pipeline([("ASKING",), new, new]), [b"OK", None, f"MOVED {slot} {source.address}".encode()])


def test_of_a_user_who_may_not_read_all(options: argparse.Namespace) -> None:
    compare(options, "ACL SETUSER some on nopass +@all ~key:[1-9]* ~expired:*", "AUTH some any")


@pytest.mark.extended
def test_of_a_client_that_gets_pushes(options: argparse.Namespace) -> None:
    compare(options, "HELLO 3", "CLIENT TRACKING ON")
    compare(options, "HELLO 3", "CONFIG SET notify-keyspace-events Emx", "MULTI", "PSUBSCRIBE *", "EXEC")


@pytest.mark.extended
def test_with_logs_of_large_commands(options: argparse.Namespace) -> None:
    for request, reply in ((30_000, 19_000), (27, -1), (-1, 100)):
        compare(options, commandlog_request_larger_than=request, commandlog_reply_larger_than=reply)


def test_with_those_who_want_every_command(options: argparse.Namespace) -> None:
    server = Server(options.server, slowlog_log_slower_than=0).start()
    reads = [("GET", key) for key in KEYS]
    with server.client() as client, server.client() as monitor:
        client.pipeline(reads)
        equal([entry[3][1].decode() for entry in client.ok("SLOWLOG", "GET", len(KEYS))], KEYS[::-1], "the slow log")
        client.ok("CONFIG", "SET", "slowlog-log-slower-than", -1)
        client.ok("HOTKEYS", "START", "METRICS", 1, "NET", "COUNT", len(KEYS))
        client.pipeline(reads)
        client.ok("HOTKEYS", "STOP")
        equal([key for key in KEYS if repr(key.encode()) not in repr(client.ok("HOTKEYS", "GET"))], [], "keys that HOTKEYS missed")
        monitor.ok("MONITOR")
        client.pipeline(reads)
        equal([monitor.read().split(b'"')[-2].decode() for _ in KEYS], KEYS, "what the monitor saw")


def test_of_inline_commands(options: argparse.Namespace) -> None:
    """Words in quotes are kept in a place that the next such word takes over."""
    draw = random.Random(1)
    words = [f"word{number}".encode() for number in range(300)]
    forms = (b"ECHO %s\r\n", b"ECHO %s\n\n", b'ECHO "%s"\r\n', b"'ECHO' '%s'\r\n")
    with Server(options.server).start().client() as client:
        client.send_raw(b"".join(draw.choice(forms) % word for word in words))
        equal(client.read_many(len(words)), words)


def test_with_a_reply_skipped(options: argparse.Namespace) -> None:
    with Server(options.server).start().client() as client:
        client.send_raw(b"".join(map(encode, [("CLIENT", "REPLY", "SKIP"), ("ECHO", "a"), ("ECHO", "b"), ("ECHO", "c"), ("PING",)])))
        equal(client.read_until(b"+PONG\r\n"), b"$1\r\nb\r\n$1\r\nc\r\n+PONG\r\n")
