"""Slow scripts: their node is not considered failed, its clients get BUSY, and a client can kill the script."""

import time

import pytest

from support.cluster import Cluster, nodes_seen_by, signature
from support.process import Server
from support.resp import Error
from support.scenario import equal
from support.slots import key_slot
from support.wait import eventually

SETTINGS = {
    "seconds": 6,  # how long the slow script runs
}

NODE_TIMEOUT_MS = 2000
SPIN = "while true do end"


def built(options, node_timeout_ms=NODE_TIMEOUT_MS, **more):
    cluster = Cluster(options.server, 6, node_timeout_ms, repl_diskless_sync_delay=0, **more)
    cluster.create(replicas=1)
    cluster.wait_until_replicas_online()
    return cluster


def pair_of(cluster, slot):
    """The primary that serves the slot, and its replica."""
    primary = cluster.primary_of(slot)
    nodes = cluster.nodes().values()
    id = next(node.id for node in nodes if node.port == primary.port)
    return primary, cluster.by_id(next(node.id for node in nodes if node.primary_id == id))


def is_busy(server):
    """As a client that connects only now sees it."""
    with server.client() as client:
        return client("PING").startswith(b"BUSY ")


def kill_script(server, script):
    with server.client() as client:
        equal(client("SCRIPT", "KILL"), b"OK")
    reply = script.read()
    assert isinstance(reply, Error) and b"Script killed by user" in reply, reply


@pytest.mark.release
@pytest.mark.long_form(2, seconds=60)
def test_a_slow_script_is_no_dead_node(options):
    """Nor is it on a replica. Nobody suspects them, and the clients of the others notice nothing."""
    cluster = built(options, busy_reply_threshold=500)
    busy, _ = pair_of(cluster, key_slot("a"))
    calm, busy_replica = next((p, r) for p, r in map(lambda k: pair_of(cluster, key_slot(k)), "bcdefgh") if p is not busy)
    key = next(k for k in "bcdefgh" if cluster.primary_of(key_slot(k)) is calm)
    before = signature(calm)
    with busy.client(timeout_s=60) as script, busy_replica.client(timeout_s=60) as reading, calm.client() as writer:
        reading.ok("READONLY")
        script.send("EVAL", SPIN, 0)
        reading.send("EVAL_RO", SPIN, 0)
        end = time.monotonic() + options.seconds
        written = 0
        while time.monotonic() < end:
            writer.ok("SET", key, written)
            written += 1
            if written % 100 == 0:
                suspected = [node.id for node in nodes_seen_by(calm).values() if {"fail", "fail?"} & set(node.flags)]
                equal(suspected, [], "suspected nodes")
            time.sleep(0.001)
        for server, client in ((busy, script), (busy_replica, reading)):
            assert is_busy(server), f"{server} says nothing of its script"
            kill_script(server, client)
        equal(script("SET", "a", 1), b"OK", "the node after its script")
    equal(signature(calm), before, "the cluster")
    cluster.wait_until_agreed()


@pytest.mark.release
def test_who_cannot_be_ended_gives_way(options):
    """A script has written and keeps running. Its node stops responding, the replica takes over, and no client gets a success."""
    cluster = built(options, node_timeout_ms=1000, busy_reply_threshold=300, cluster_stuck_script_timeout=500)
    primary, replica = pair_of(cluster, key_slot("a"))
    with primary.client(timeout_s=120) as script:
        script.ok("SET", "a", "whole")
        cluster.wait_until_replicas_have_all()
        # By the processor's time, which passes no faster than the other nodes' clocks.
        script.send("EVAL", "redis.call('SET', KEYS[1], 'half') local t = os.clock() while os.clock() - t < 6 do end return 1", 1, "a")
        eventually(lambda: is_busy(primary), 20, "the script is noticed")
        with primary.client() as client:
            reply = client("SCRIPT", "KILL")
            assert reply.startswith(b"UNKILLABLE "), reply
        eventually(lambda: replica.info("replication")["role"] == "master", 60, f"{replica} takes over")
        assert is_busy(primary), "the script ended too early for this test"
        assert script.at_end(60) and not script._buffer, f"acknowledged and lost: {bytes(script._buffer)}"
    cluster.wait_until_agreed()
    with replica.client() as client:
        equal(client("GET", "a"), b"whole")


def test_nothing_is_left_of_half_a_script(options):
    """SHUTDOWN NOSAVE ends the server inside a script that has written. All writes that were acknowledged before survive."""
    server = Server(options.server, appendonly="yes", appendfsync="always", busy_reply_threshold=200).start()
    with server.client() as writer, server.client() as script:
        # Both in one loop iteration if possible: the reply to the write must not wait for the script.
        writer.send("SET", "acknowledged", 1)
        script.send("EVAL", f"redis.call('SET', 'half', 1) {SPIN}", 0)
        equal(writer.read(), b"OK")
        eventually(lambda: is_busy(server), 20, "the script is noticed")
        reply = writer("SHUTDOWN", "SAVE")
        assert reply.startswith(b"BUSY "), reply
        writer.send("SHUTDOWN", "NOSAVE")
        equal(writer.at_end(), True, "the connection's end")
        equal(script.at_end() and bytes(script._buffer), b"", "what the script's client hears")
    server.wait()
    server.start()
    with server.client() as client:
        equal(client("MGET", "acknowledged", "half"), [b"1", None])
