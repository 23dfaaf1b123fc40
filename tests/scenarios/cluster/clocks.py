"""A cluster under load whose clocks are not to be relied on: wall clocks are set, and a primary's machine is paused."""

import random
import threading
import time

import pytest

from support.clocks import settable_clocks, shift_clocks
from support.cluster import Cluster, nodes_seen_by
from support.process import Server
from support.resp import Client, Error
from support.scenario import equal
from support.slots import key_slot
from support.wait import eventually
from support.writer import ClusterWriter

SETTINGS = {
    "rounds": 1,  # how often a primary stalls
}

NODE_TIMEOUT_MS = 2000


def built(options):
    cluster = Cluster(options.server, 6, NODE_TIMEOUT_MS, prefix=settable_clocks(), repl_diskless_sync_delay=0)
    cluster.create(replicas=1)
    cluster.wait_until_replicas_online()
    return cluster


def state_changes(cluster):
    return [line for server in cluster.servers for line in server.log().splitlines() if "Cluster state changed" in line]


@pytest.mark.extended
@pytest.mark.timed
def test_wall_clocks_are_set(options):
    """Nobody notices, but for the dates that users are shown."""
    cluster = built(options)
    before = state_changes(cluster)
    writer = ClusterWriter([server.port for server in cluster.servers]).start()
    for shifts in ([20] * 6, [0, 86400, -3600, 20, -20, 1.5]):
        for server, wall_s in zip(cluster.servers, shifts):
            shift_clocks(server, wall_s=wall_s)
        time.sleep(1.2 * NODE_TIMEOUT_MS / 1000)  # as long as a lease that nobody renews
        for server, wall_s in zip(cluster.servers, shifts):
            for node in nodes_seen_by(server).values():
                if "myself" not in node.flags:
                    age_s = time.time() + wall_s - node.pong_received_ms / 1000
                    assert -0.5 < age_s < NODE_TIMEOUT_MS / 1000, f"{server} heard {node.id} {age_s:.1f} s ago"
    equal(writer.verify(), [], "lost writes")
    writer.end()
    equal(state_changes(cluster), before, "changes of the cluster's state")
    equal(writer.client.counts["CLUSTERDOWN"], 0, "CLUSTERDOWN replies")
    equal(dict(writer.failures), {}, "failed writes")


def test_idle_times_do_not_follow(options):
    """In Redis what was used before the clock was set back has been idle for 194 days."""
    server = Server(options.server, prefix=settable_clocks()).start()
    with server.client() as client:
        client.ok("SET", "used", "v")
        for wall_s in (-20, 86400, 0):
            shift_clocks(server, wall_s=wall_s)
            eventually(lambda: abs(int(client.ok("TIME")[0]) - time.time() - wall_s) < 5, 20, "the new time")
            # In one transaction, so that no new second begins between the two commands.
            equal(client.pipeline([("MULTI",), ("SET", "new", "v"), ("OBJECT", "IDLETIME", "new"), ("EXEC",)])[-1], [b"OK", 0])
            assert client.ok("OBJECT", "IDLETIME", "used") < 60


def write_until_refused(port, key, acknowledged):
    """Counts upwards in one key; where the connection ends, the last write may have been done or not."""
    try:
        with Client(port, timeout_s=60) as client:
            number = 0
            while not isinstance(client("SET", key, number), Error):
                acknowledged[key] = number
                number += 1
    except OSError:
        pass


@pytest.mark.extended
@pytest.mark.long_form(10, rounds=100)
def test_a_primary_stands_still_and_no_clock_shows_it(options):
    """As in a virtual machine that is paused. What it acknowledges when it goes on would be lost: its replica took over."""
    cluster = built(options)
    slot, behind_s = key_slot("{still}"), {}
    for _ in range(options.rounds):
        cluster.wait_until_agreed()
        cluster.wait_until_replicas_online()
        primary = cluster.primary_of(slot)
        nodes = cluster.nodes().values()
        id = next(node.id for node in nodes if node.port == primary.port)
        replica = cluster.by_id(next(node.id for node in nodes if node.primary_id == id))
        acknowledged = {}
        clients = [
            threading.Thread(target=write_until_refused, args=(primary.port, f"{{still}}:{i}", acknowledged), daemon=True)
            for i in range(20)
        ]
        for client in clients:
            client.start()
        eventually(lambda: len(acknowledged) == len(clients), 30, "all write")
        time.sleep(random.uniform(0, 0.05))  # in the middle of any work
        primary.stop()
        stopped = time.monotonic()
        eventually(lambda: replica.info("replication")["role"] == "master", 60, f"{replica} takes over")
        behind_s[primary] = behind_s.get(primary, 0) + time.monotonic() - stopped
        shift_clocks(primary, wall_s=-behind_s[primary], steady_s=-behind_s[primary])
        primary.cont()
        for client in clients:
            client.join(60)
            assert not client.is_alive(), "a client still waits"
        with replica.client() as client:
            found = {key: int(client.ok("GET", key) or -1) for key in acknowledged}
        lost = {key: (number, found[key]) for key, number in acknowledged.items() if found[key] < number}
        equal(lost, {}, "lost writes: acknowledged, found")
