"""DEBUG and the hidden options that tests of others use: what they promise happens, and ends when they are set back."""

import os
import time

import pytest

from support.cluster import info_of, node_id, nodes_seen_by
from support.process import Server
from support.resp import Error
from support.scenario import contains, equal
from support.wait import eventually


def pair(options, **more):
    """Two nodes that know each other, without slots."""
    first, second = (
        Server(options.server, cluster_enabled="yes", enable_debug_command="yes", **more).start() for _ in range(2)
    )  # fmt: skip
    first.call("CLUSTER", "MEET", "127.0.0.1", second.port)
    for server in (first, second):
        eventually(lambda s=server: [n.link for n in nodes_seen_by(s).values() if "handshake" not in n.flags] == ["connected"] * 2, 60)
    return first, second


@pytest.mark.extended
def test_messages_of_a_type_are_lost(options):
    first, second = pair(options, cluster_node_timeout=1000)
    other = node_id(second)
    with first.client() as listener:
        listener.send("SUBSCRIBE", "news")
        listener.read()
        first.call("DEBUG", "DROP-CLUSTER-PACKET-FILTER", 4)  # PUBLISH
        second.call("PUBLISH", "news", "lost")
        # A node that has received a later ping on the same link has skipped the message.
        heard = lambda: int(info_of(first)["cluster_stats_messages_received"])  # noqa: E731
        before = heard()
        eventually(lambda: heard() >= before + 3, 60, "pings and pongs still come")
        first.call("DEBUG", "DROP-CLUSTER-PACKET-FILTER", -1)
        second.call("PUBLISH", "news", "heard")
        equal(listener.read(), [b"message", b"news", b"heard"])
    first.call("DEBUG", "DROP-CLUSTER-PACKET-FILTER", -2)
    eventually(lambda: "fail?" in nodes_seen_by(first)[other].flags, 60, "a node that is not heard is suspected")
    first.call("DEBUG", "DROP-CLUSTER-PACKET-FILTER", -1)
    eventually(lambda: "fail?" not in nodes_seen_by(first)[other].flags, 60, "it is heard again")


def test_links_break(options):
    first, second = pair(options)
    other = node_id(second)

    def links():
        with first.client() as client:
            every = [dict(zip(link[::2], link[1::2])) for link in client.ok("CLUSTER", "LINKS")]
        found = [link for link in every if link[b"node"] == other.encode()]
        # Right after they have met there may be a third, which is about to end.
        return {link[b"direction"]: link[b"create-time"] for link in found} if len(found) == 2 else {}

    eventually(lambda: len(links()) == 2, 60, "a link each way")
    before = links()
    first.call("DEBUG", "CLUSTERLINK", "KILL", "to", other)
    eventually(lambda: links().get(b"to", before[b"to"]) != before[b"to"], 60, "a new link to the node")
    equal(links()[b"from"], before[b"from"])
    first.call("DEBUG", "CLUSTERLINK", "KILL", "ALL", other)
    eventually(lambda: links().get(b"from", before[b"from"]) != before[b"from"], 60, "a new link from it")
    with first.client() as client:
        equal(client("DEBUG", "CLUSTERLINK", "KILL", "over", other), b"ERR Unknown direction over")
        equal(client("DEBUG", "CLUSTERLINK", "KILL", "to", "x"), b"ERR Unknown node x")


@pytest.mark.timed
def test_pings_as_often_as_wanted(options):
    first, _ = pair(options)
    sent = lambda: int(info_of(first)["cluster_stats_messages_ping_sent"])  # noqa: E731
    first.call("CONFIG", "SET", "cluster-ping-interval", 100)
    before, began = sent(), time.monotonic()
    # One ping a second is sent to some node in any case.
    eventually(lambda: sent() >= before + 20, 15, "twenty pings")
    assert time.monotonic() - began < 15


def test_what_is_done_from_time_to_time_stops(options):
    server = Server(options.server, enable_debug_command="yes").start()
    server.call("DEBUG", "PAUSE-CRON", 1)
    server.call("SET", "k", "v", "PX", 1)
    time.sleep(0.4)
    equal(server.call("DBSIZE"), 1)
    server.call("DEBUG", "PAUSE-CRON", 0)
    eventually(lambda: server.call("DBSIZE") == 0, 60, "the key expires")
    server.call("DEBUG", "PAUSE-CRON", 1)
    equal(server.terminate(), 0, "a paused server can be ended")


def test_wrong_checksums_count_or_not(options):
    server = Server(options.server, enable_debug_command="yes").start()
    server.call("SET", "k", "v")
    server.call("SAVE")
    with open(server.path("dump.rdb"), "r+b") as file:
        file.seek(-1, os.SEEK_END)
        last = file.read(1)[0]
        file.seek(-1, os.SEEK_END)
        file.write(bytes([last ^ 1]))
    with server.client() as client:
        assert isinstance(client("DEBUG", "RELOAD", "NOSAVE"), Error)
        client.ok("DEBUG", "SET-SKIP-CHECKSUM-VALIDATION", 1)
        client.ok("DEBUG", "RELOAD", "NOSAVE")
        equal(client("GET", "k"), b"v")


@pytest.mark.extended
def test_output_buffers_stay_or_go(options):
    server = Server(options.server, enable_debug_command="yes").start()
    with server.client() as idle, server.client() as client:
        idle.ok("CLIENT", "SETNAME", "idle")

        def kept():
            line = next(line for line in client.ok("CLIENT", "LIST").decode().splitlines() if " name=idle " in line)
            return int(line.split(" rbs=")[1].split()[0])

        client.ok("DEBUG", "REPLYBUFFER", "RESIZING", 0)
        client.ok("DEBUG", "REPLYBUFFER", "PEAK-RESET-TIME", 100)
        time.sleep(0.5)
        assert kept() > 0
        client.ok("DEBUG", "REPLYBUFFER", "RESIZING", 1)
        eventually(lambda: kept() == 0, 60, "the buffer of an idle client is given back")


def test_only_when_allowed(options):
    server = Server(options.server).start()
    with server.client() as client:
        for words in (("PAUSE-CRON", 1), ("SET-SKIP-CHECKSUM-VALIDATION", 1), ("DROP-CLUSTER-PACKET-FILTER", 1)):
            contains(client("DEBUG", *words), b"DEBUG command not allowed")
