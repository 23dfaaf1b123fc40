"""CLUSTER SETSLOT by hand: commands that are left out or wrong, and TIMEOUT."""

import pytest

from support.cluster import Cluster, node_id
from support.in_sync import wait_for_in_sync
from support.scenario import equal
from support.shards import SLOT, Shards, ended_migration, marks, owner_seen_by
from support.slots import SLOTS
from support.wait import eventually


@pytest.mark.parametrize("case", ["plain", "last slot", "target restarts", "synchronous"])
def test_only_the_source_is_told_the_new_owner(options, case):
    cluster = Shards(
        options.server, target_sync_replicas=-1 if case == "synchronous" else 0, min_sync_replicas=0, cluster_ping_interval=300
    )
    source, target, target_id = cluster.source, cluster.target, node_id(cluster.target)
    if case == "synchronous":
        for server in cluster.servers:
            wait_for_in_sync(server, [])
    if case == "last slot":
        source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, SLOT - 1, SLOT + 1, SLOTS // 3 - 1, "NODE", target_id)
        equal(ended_migration(source), ("success", ""))
    source.call("SET", "b", "value")
    cluster.open_slot()
    cluster.migrate("b")
    if case == "target restarts":
        target.terminate()
    source.call("CLUSTER", "SETSLOT", SLOT, "NODE", target_id)
    cluster.start().wait_until_agreed(timeout_s=30)
    equal((owner_seen_by(cluster.third), target.call("GET", "b")), (target_id, b"value"))


def test_a_leftover_mark_does_not_take_a_slot_from_a_third_node(options):
    cluster = Shards(options.server, cluster_ping_interval=100)
    source, bystander = cluster.source, cluster.third
    source.call("SET", "b", "value")
    bystander.call("CLUSTER", "SETSLOT", SLOT, "IMPORTING", node_id(source))
    cluster.open_slot()
    cluster.migrate("b")
    source.call("CLUSTER", "SETSLOT", SLOT, "NODE", node_id(cluster.target))
    eventually(lambda: owner_seen_by(bystander) == node_id(cluster.target))
    equal(cluster.target.call("GET", "b"), b"value")


def test_a_node_cannot_migrate_to_itself(options):
    cluster = Shards(options.server)
    for server, action in ((cluster.source, "MIGRATING"), (cluster.target, "IMPORTING")):
        equal((server.client()("CLUSTER", "SETSLOT", SLOT, action, node_id(server)), marks(server)), (b"ERR Target node is myself", []))


def test_timeout_waits_for_the_replicas(options):
    cluster = Shards(options.server)
    source, replica, target_id = cluster.source, cluster.add_replica(cluster.source), node_id(cluster.target)
    eventually(lambda: "state=online" in source.info("replication")["slave0"])
    client, migrating = source.client(), ("CLUSTER", "SETSLOT", SLOT, "MIGRATING", target_id)
    replica.stop()
    equal((client(*migrating, "TIMEOUT", 50), marks(source)), (b"NOREPLICAS Not enough good replicas to write.", []))
    equal(client.pipeline([("MULTI",), ("CLUSTER", "SETSLOT", SLOT, "STABLE", "TIMEOUT", 0), ("EXEC",)])[-1], [b"OK"])
    with source.client() as leaving:
        leaving.send("CLUSTER", "SETSLOT", SLOT + 1, "MIGRATING", target_id, "TIMEOUT", 0)
        client.send(*migrating, "TIMEOUT", 0)
        eventually(lambda: source.info("clients")["blocked_clients"] == "2")
    eventually(lambda: source.info("clients")["blocked_clients"] == "1")
    replica.cont()
    equal((client.read(), marks(replica)), (b"OK", [f"[{SLOT}->-{target_id}]"]))
    equal(client("CLUSTER", "SETSLOT", SLOT, "NODE", "x", "TIMEOUT", 0), b"ERR Unknown node x")
    equal((client("CLUSTER", "SETSLOT", SLOT, "STABLE", "TIMEOUT", 0), marks(replica)), (b"OK", []))


@pytest.mark.extended
def test_a_rebalance_empties_two_primaries(options):
    cluster = Cluster(options.server, nodes=3)
    keeper, *leaving = cluster.servers
    for number, (server, slots) in enumerate(zip(cluster.servers, ((40, SLOTS - 1), (0, 19), (20, 39))), 1):
        server.call("CLUSTER", "SET-CONFIG-EPOCH", number)
        server.call("CLUSTER", "ADDSLOTSRANGE", *slots)
    for server in leaving:
        server.call("CLUSTER", "MEET", keeper.host, keeper.port)
    cluster.wait_until_agreed()
    weights = [f"{node_id(server)}=0" for server in leaving]
    cluster.redis_cli("--cluster", "rebalance", keeper.address, "--cluster-threshold", "0.01", "--cluster-weight", *weights)
    cluster.wait_until_agreed()
    equal(cluster.nodes()[node_id(keeper)].slots, SLOTS)
