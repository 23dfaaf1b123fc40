"""Streams on their own: what Redis 7.2 does differently from the reference that the comparisons run against, and large
streams, which are copied, saved and deleted without holding others up."""

import threading
import time

import pytest

from support.dataset import Held, read_all
from support.process import Server
from support.resp import Error, encode
from support.scenario import equal, program_from
from support.wait import eventually

pytestmark = pytest.mark.long_form(3, entries=1_000_000)
SETTINGS = {
    "entries": 100_000,  # of the large stream
}

BATCH = 2000


def fields(flat):
    return dict(zip(flat[::2], flat[1::2]))


def test_consumers_are_made_by_looking(options):
    server = Server(options.server).start()
    with server.client() as client:
        client.ok("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
        equal(client("XREADGROUP", "GROUP", "g", "reader", "STREAMS", "s", ">"), None)
        equal(client("XCLAIM", "s", "g", "claimer", 0, "1-0"), [])
        equal(client("XAUTOCLAIM", "s", "g", "auto", 0, 0), [b"0-0", [], []])
        idle = {consumer[b"name"]: consumer for consumer in map(fields, client("XINFO", "CONSUMERS", "s", "g"))}
        equal(sorted(idle), [b"auto", b"claimer", b"reader"])
        equal({consumer[b"inactive"] for consumer in idle.values()}, {-1})
        client.ok("XADD", "s", "1-0", "f", "v")
        equal(client("XREADGROUP", "GROUP", "g", "reader", "NOACK", "STREAMS", "s", ">"), [[b"s", [[b"1-0", [b"f", b"v"]]]]])
        client.ok("XADD", "s", "2-0", "f", "v")
        client.ok("XREADGROUP", "GROUP", "g", "claimer", "STREAMS", "s", ">")
        after = {consumer[b"name"]: consumer[b"inactive"] for consumer in map(fields, client("XINFO", "CONSUMERS", "s", "g"))}
        equal(after[b"reader"], -1, "what needs no acknowledgement is no activity")
        assert after[b"claimer"] >= 0
        group = fields(fields(client("XINFO", "STREAM", "s", "FULL"))[b"groups"][0])
        times = {fields(c)[b"name"]: (fields(c)[b"seen-time"], fields(c)[b"active-time"]) for c in group[b"consumers"]}
        equal(times[b"auto"][1], -1)
        assert times[b"claimer"][1] > times[b"claimer"][0] - 1000 and abs(times[b"auto"][0] / 1000 - time.time()) < 60


def test_what_is_refused(options):
    server = Server(options.server).start()
    with server.client() as client:
        for i in (5, 6):
            client.ok("XADD", "s", f"{i}-0", "f", "v")
        client.ok("XDEL", "s", "6-0")
        equal(client("XSETID", "s", "5-5"), Error(b"ERR The ID specified in XSETID is smaller than current max_deleted_entry_id"))
        client.ok("XADD", "t", "5-18446744073709551615", "f", "v")
        equal(client("XADD", "t", "5-*", "f", "v"),
              Error(b"ERR The ID specified in XADD is equal or smaller than the target stream top item"))  # fmt: skip
        equal(client("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", "t", ">"),
              Error(b"ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified."))  # fmt: skip


class Pinger(threading.Thread):
    """The longest that a PING waited."""

    def __init__(self, server):
        super().__init__(daemon=True)
        self.client, self.worst_s, self.stopping = server.client(timeout_s=60), 0.0, False
        self.start()

    def run(self):
        with self.client as client:
            while not self.stopping:
                start = time.monotonic()
                client("PING")
                self.worst_s = max(self.worst_s, time.monotonic() - start)
                time.sleep(0.0005)

    def stop(self):
        self.stopping = True
        self.join(60)
        return self.worst_s * 1000


def fill(client, entries):
    for first in range(1, entries + 1, BATCH):
        last = min(first + BATCH, entries + 1)
        client.socket.sendall(b"".join(encode(["XADD", "s", f"{i}-0", "sensor", i % 100, "temperature", "21.5"]) for i in range(first, last)))
        for _ in range(first, last):
            client.read()
    client.ok("XGROUP", "CREATE", "s", "g", "0")
    read = 0
    while read < entries:
        read += len(client.ok("XREADGROUP", "GROUP", "g", f"c{read % 7}", "COUNT", 5000, "STREAMS", "s", ">")[0][1])


def milliseconds_of(server, *command):
    """Of its last and only call."""
    server.call("CONFIG", "RESETSTAT")
    server.call(*command)
    stats = server.info("commandstats")[f"cmdstat_{command[0].lower()}"]
    return int(dict(pair.split("=") for pair in stats.split(","))["usec"]) / 1000


@pytest.mark.release
@pytest.mark.timed
def test_a_large_stream_stays_calm(options):
    server = Server(options.server).start()
    with server.client(timeout_s=120) as client:
        fill(client, options.entries)
        figures = {}
        for name, command in (("COPY", ["COPY", "s", "t", "REPLACE"]), ("DEL", ["DEL", "t"]), ("UNLINK", ["UNLINK", "t"])):
            tries = []
            for _ in range(5):  # Others may take the processor away in the midst of one.
                client("COPY", "s", "t")
                tries.append(milliseconds_of(server, *command))
            figures[name] = min(tries)
        pinger = Pinger(server)
        client.ok("BGSAVE")
        while server.info("persistence")["rdb_bgsave_in_progress"] == "1":
            client.ok("XADD", "s", "*", "f", "v")
            for entry in client.ok("XPENDING", "s", "g", "-", "+", 1):
                client.ok("XACK", "s", "g", entry[0])
        figures["a PING while saving"] = pinger.stop()
        equal(server.info("persistence")["rdb_last_bgsave_status"], "ok")
        print("  ms at most: " + ", ".join(f"{name} {figure:.2f}" for name, figure in figures.items()), flush=True)
        # A step of the copying or freeing is a shared node and not an entry.
        for name in ("COPY", "DEL", "UNLINK"):
            assert figures[name] < 5, f"{name} of {options.entries} entries took {figures[name]} ms"


@pytest.mark.release
def test_a_large_stream_is_saved_as_it_was(options):
    """What is written meanwhile is not in the file."""
    server = Server(options.server, save="").start()
    with server.client(timeout_s=120) as client:
        fill(client, min(options.entries, 5000))
        expected = read_all(server)
        client.socket.sendall(encode(["BGSAVE"]) + b"".join(encode(command) for i in range(200) for command in (
            ["XADD", "s", "*", "f", "v"], ["XDEL", "s", f"{i * 20 + 1}-0"], ["XACK", "s", "g", f"{i * 10 + 7}-0"], ["XGROUP", "DELCONSUMER", "s", "g", f"c{i}"],
            ["XCLAIM", "s", "g", "thief", 0, f"{i * 5 + 3}-0"], ["XTRIM", "s", "MAXLEN", "~", 5000 - i * 20],
        )))  # fmt: skip
        for _ in range(1 + 200 * 6):
            client.read()
        eventually(lambda: server.info("persistence")["rdb_bgsave_in_progress"] == "0", 60)
        server.kill()
        server.start()
        assert read_all(server, view=Held.exact) == expected, "the file holds something else than the server did when the save began"


@pytest.mark.release
def test_many_pending_entries_get_no_index(options):
    server = Server(options.server).start()
    with server.client() as client:
        client.pipeline(("XADD", "s", f"{i + 1}-0", "f", "v") for i in range(5000))
        for group in range(10):
            client.ok("XGROUP", "CREATE", "s", group, 0)
            client.ok("XREADGROUP", "GROUP", group, "c", "STREAMS", "s", ">")
        before = client.ok("MEMORY", "USAGE", "s")
        equal(client.ok("XACKDEL", "s", 0, "ACKED", "IDS", 1, "1-0"), [2])
        assert client.ok("MEMORY", "USAGE", "s") < before * 1.1


def test_fields_of_redis_8_appear_with_its_version_or_its_features(options):
    def newer_fields(client):
        """Whether XINFO STREAM has idmp-duration, whether its FULL form has, and whether that has nacked-count."""
        short, full = (fields(client.ok("XINFO", "STREAM", "s", *form)) for form in ([], ["FULL"]))
        equal(len(short), 16 if b"idmp-duration" in short else 10)
        return b"idmp-duration" in short, b"idmp-duration" in full, b"nacked-count" in fields(full[b"groups"][0])

    for version, idmp, nacked in (("7.2.4", False, False), ("8.4.0", False, False), ("8.6.0", True, False), ("8.8.0", True, True)):
        with Server(options.server, redis_version=version).start().client() as client:
            for use in (["XADD", "s", "IDMP", "producer", "message", "*", "f", "v"], ["XCFGSET", "s", "IDMP-MAXSIZE", 7]):
                client.ok("DEL", "s")
                client.ok("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")
                equal(newer_fields(client), (idmp, idmp, nacked), version)
                client.ok(*use)
                equal(newer_fields(client), (True, True, nacked), version)


@pytest.mark.extended
def test_a_stream_from_redis_8_has_idmp_fields_only_if_it_uses_them(options):
    redis = program_from("TESSERA_REDIS_8")
    theirs, ours = Server(redis).start(), Server(options.server).start()
    for key, idmp in (("plain", []), ("used", ["IDMP", "producer", "message"])):
        theirs.call("XADD", key, *idmp, "*", "f", "v")
        ours.call("RESTORE", key, 0, theirs.call("DUMP", key))
        equal(b"idmp-duration" in ours.call("XINFO", "STREAM", key), bool(idmp), key)


def test_a_group_has_never_read_more_entries_than_were_added(options):
    def positions(server):
        return [(group[b"entries-read"], group[b"lag"]) for group in map(fields, server.call("XINFO", "GROUPS", "s"))]

    server, reference = Server(options.server, appendonly="yes").start(), Server(options.reference).start()
    for each in (server, reference):
        each.call("XADD", "s", "1-0", "f", "v")
        each.call("XADD", "s", "2-0", "f", "v")
        each.call("XSETID", "s", "2-0", "ENTRIESADDED", 9)
        each.call("XGROUP", "CREATE", "s", "lowered", "1-0", "ENTRIESREAD", 8)
        each.call("XSETID", "s", "2-0", "ENTRIESADDED", 2)
        each.call("XGROUP", "CREATE", "s", "created", "1-0", "ENTRIESREAD", 5)
        each.call("XGROUP", "CREATE", "s", "set", "$")
        each.call("XGROUP", "SETID", "s", "set", "1-0", "ENTRIESREAD", 5)
        each.call("XGROUP", "CREATE", "s", "reading", "1-0", "ENTRIESREAD", 2)
        each.call("XREADGROUP", "GROUP", "reading", "c", "STREAMS", "s", ">")
    equal(positions(server), [(2, 0)] * 4)
    server.terminate()
    equal(positions(server.start()), [(2, 0)] * 4, "from the AOF")
    server.call("RESTORE", "s", 0, reference.call("DUMP", "s"), "REPLACE")
    equal(positions(server), [(2, 0)] * 4, "from a server that keeps the higher numbers")
