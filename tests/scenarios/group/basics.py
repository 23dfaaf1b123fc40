"""A failover group forms, looks like a standalone server, and replaces its primary."""

import os
import pathlib
import threading
import time

import pytest

from support import http
from support.cluster import fast_failure_detection
from support.group import Group
from support.ports import free_port
from support.process import Server, StartFailed
from support.resp import Error
from support.scenario import contains, equal
from support.wait import eventually


def refusal(group, node, *command):
    with group.client(node) as client:
        reply = client(*command)
    assert isinstance(reply, Error), f"{command} at {node}: {reply!r}"
    return bytes(reply).decode()


def write_everywhere(group, key, replicas):
    with group.client(group.primary()) as client:
        client.ok("SET", key, "1")
        eventually(lambda: client.ok("WAIT", replicas, 1000) >= replicas, 60, "the replicas have the write")


def test_looks_standalone(options):
    ports = [free_port() for _ in range(3)]
    with Group(options.server, node_options=lambda index: {"metrics-port": ports[index]}) as group:
        primary, replica = group.primary(), group.replicas()[0]
        equal((primary.info()["cluster_enabled"], primary.info()["redis_mode"]), ("0", "standalone"))
        contains(refusal(group, primary, "CLUSTER", "SLOTS"), "cluster support disabled")
        with primary.client() as client, replica.client() as reader, replica.client() as listener:
            listener.ok("SUBSCRIBE", "news")
            client.ok("SELECT", 9)
            client.ok("MSET", "a", 1, "b", 2)
            equal(client.ok("EVAL", "return redis.call('MGET', 'a', 'b')", 0), [b"1", b"2"])
            client.ok("SWAPDB", 9, 3)
            client.ok("PUBLISH", "news", "hello")
            equal(listener.read(), [b"message", b"news", b"hello"])
            reader.ok("SELECT", 3)
            equal(reader.ok("MGET", "a", "b"), [b"1", b"2"])
        contains(refusal(group, replica, "SET", "a", 1), "READONLY")
        contains(refusal(group, replica, "REPLICAOF", "NO", "ONE"), "not allowed in a failover group")
        equal(group.info(replica)["failover_group_primary"], primary.address)
        equal([http.get(port, "/readyz")[0] for port in ports], [200] * 3)
        serving = [http.value(http.metrics(port), "redis_failover_group_serves_writes") for port in ports]
        equal(serving, [int(node is primary) for node in group.nodes])


def test_the_replica_with_most_data_wins(options):
    with Group(options.server, appendonly="yes") as group:
        old = group.primary()
        # With equal data the smaller ID would win.
        behind, ahead = sorted(group.replicas(), key=lambda node: node.call("CLUSTER", "MYID"))
        behind.call("CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")
        behind.call("CLIENT", "KILL", "TYPE", "master")
        write_everywhere(group, "late", replicas=1)
        with fast_failure_detection(group.nodes):
            old.kill()
            equal(group.primary(), ahead)
        behind.call("CONFIG", "SET", "masteruser", "", "masterauth", "")
        old.start()
        equal(group.wait_until_settled(), ahead)
        equal([node.call("GET", "late") for node in group.nodes], [b"1"] * 3)


def test_planned_failovers_lose_no_write(options):
    with Group(options.server, cluster_node_timeout=15000) as group:
        acknowledged, stopping = [0], threading.Event()

        def count():
            while not stopping.is_set():
                for node in group.nodes:
                    try:
                        with node.client() as client:
                            while not stopping.is_set() and not isinstance(client("INCR", "n"), Error):
                                acknowledged[0] += 1
                                time.sleep(0.002)
                    except OSError:
                        time.sleep(0.01)

        def replaces_primary(act):
            old, before = group.wait_until_settled(), acknowledged[0]
            eventually(lambda: acknowledged[0] > before + 5)
            act(old)
            return group.primary(among=[node for node in group.nodes if node is not old])

        writer = threading.Thread(target=count, daemon=True)
        writer.start()
        target = group.replicas()[1]
        equal(replaces_primary(lambda old: old.call("FAILOVER", "TO", target.host, target.port)), target)
        replaces_primary(lambda old: group.replicas()[0].call("FAILOVER"))
        last = replaces_primary(lambda old: equal(old.terminate(), 0))
        stopping.set()
        writer.join()
        equal(int(last.call("GET", "n")), acknowledged[0])
        assert "failed: standing for election" not in last.log(), "the primary has not handed over"


def test_a_witness_votes_and_holds_nothing(options):
    with Group(options.server, witnesses=1) as group:
        first, second, witness = group.nodes
        write_everywhere(group, "k", replicas=1)
        contains(refusal(group, witness, "GET", "k"), "MASTERDOWN This node is a witness")
        contains(refusal(group, witness, "FLUSHALL"), "READONLY")
        contains(refusal(group, witness, "PSYNC", "?", -1), "NOMASTERLINK")
        equal((witness.info()["role"], witness.info("keyspace")), ("slave", {}))
        witness.call("FAILOVER")
        equal(group.primary(among=[second]), second)
        group.wait_until_settled()
        with fast_failure_detection(group.nodes):
            second.kill()
            equal(group.primary(), first)
        equal(first.call("GET", "k"), b"1")


@pytest.mark.extended
def test_a_minority_does_not_serve_until_forced(options):
    with Group(options.server, cluster_node_timeout=2000) as group:
        primary = group.primary()
        write_everywhere(group, "k", replicas=2)
        contains(refusal(group, primary, "FAILOVER", "TAKEOVER"), "A majority of the voters is reachable")
        for replica in group.replicas():
            replica.kill()
        eventually(lambda: primary.info()["role"] == "slave")
        contains(refusal(group, primary, "SET", "k", 2), "READONLY")
        contains(refusal(group, primary, "EVAL", "return redis.call('GET', 'k')", 0), "MASTERDOWN")
        equal(primary.call("PING"), b"PONG")
        eventually(lambda: group.info(primary)["failover_group_reachable_voters"] == "1")
        primary.call("FAILOVER", "TAKEOVER")
        equal(group.primary().call("INCR", "k"), 2)
        for node in group.nodes:
            if node is not primary:
                node.start()
        equal(group.wait_until_settled(), primary)
        equal(group.info(primary)["failover_group_voters"], "3")


@pytest.mark.extended
def test_a_replica_is_forced_when_the_primary_never_returns(options):
    """After a restart of all, the replicas cannot know how much more the primary has."""
    with Group(options.server, appendonly="yes", cluster_node_timeout=2000) as group:
        primary, (replica, other) = group.primary(), group.replicas()
        write_everywhere(group, "k", replicas=2)
        contains(refusal(group, replica, "FAILOVER", "FORCE"), "The primary has not failed")
        contains(refusal(group, primary, "FAILOVER", "FORCE"), "must be sent to a replica")
        eventually(lambda: replica.info()["aof_rewrite_in_progress"] == replica.info()["aof_rewrite_scheduled"] == "0")
        for node in (replica, other, primary):
            node.kill()
        for node in (replica, other):
            node.start()
        eventually(lambda: "A FAILOVER FORCE would take over" in replica.log(), 60)
        contains(refusal(group, replica, "FAILOVER", "TAKEOVER"), "use FAILOVER FORCE")
        replica.call("FAILOVER", "FORCE")
        equal(group.wait_until_settled(), replica)
        equal(replica.call("INCR", "k"), 2)


@pytest.mark.extended
def test_a_cache_survives_restarts_of_its_primary(options):
    """No node has data files. The primary comes back at once, first with its nodes.conf and then without."""
    with Group(options.server, cluster_node_timeout=2000) as group:
        write_everywhere(group, "k", replicas=2)
        for keeps_identity in (True, False):
            old = group.primary()
            old.kill()
            for name in os.listdir(old.directory):
                if not name.endswith(".log") and not (keeps_identity and name.startswith("nodes.conf")):
                    os.remove(old.path(name))
            old.start()
            assert group.wait_until_settled() is not old
            equal([node.call("GET", "k") for node in group.nodes], [b"1"] * 3)


@pytest.mark.extended
def test_an_empty_primary_waits_for_its_only_replica(options):
    with Group(options.server, witnesses=1, cluster_node_timeout=2000) as group:
        primary, replica, _ = group.nodes
        write_everywhere(group, "k", replicas=1)
        eventually(lambda: " slave " in pathlib.Path(primary.path("nodes.conf")).read_text(), what="the replica's role is saved")
        replica.stop()
        primary.kill()
        primary.start()
        eventually(lambda: any("role=replica,health=failed" in line for line in group.info(primary).values()), 60)
        contains(refusal(group, primary, "SET", "k", 2), "a replica may have more data")
        eventually(lambda: f"member {replica.address} may have some" in primary.log(), 60)
        replica.cont()
        equal(group.wait_until_settled(), replica)
        equal(primary.call("GET", "k"), b"1")


def test_bad_options_are_refused(options):
    def start_fails(reason, directory=None, **line):
        try:
            Server(options.server, directory=directory, **line).start()
        except StartFailed as error:
            return contains(str(error), reason)
        raise AssertionError(f"started with {line}")

    start_fails("needs failover-group-members", failover_group="g")
    start_fails("cannot be combined", failover_group="g", failover_group_members="127.0.0.1:1", cluster_enabled="yes")
    start_fails("needs failover-group", failover_witness="yes")
    start_fails("host[:port[@bus-port]]", failover_group="g", failover_group_members="127.0.0.1:70000")
    start_fails("twice", failover_group="g", failover_group_members=["127.0.0.1:1", "127.0.0.1:1"])
    with Group(options.server, size=1) as group:
        node = group.primary()
        contains(refusal(group, node, "CONFIG", "SET", "failover-group", "other"), "cannot be changed")
        contains(refusal(group, node, "FAILOVER"), "NOGOODSLAVE")
        node.call("SET", "key", 1)  # waits until nodes.conf says that this node is the primary
    start_fails("failover-group is not set", node.directory)
    start_fails("belongs to the failover group mymaster", node.directory, cluster_enabled="yes")
    start_fails("not to a witness", node.directory, failover_group="mymaster", failover_group_members=node.address, failover_witness="yes")
