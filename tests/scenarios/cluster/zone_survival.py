"""A cluster with a declared shape in three zones survives the loss of any one."""

from collections import Counter

import pytest

from support.cluster_client import ClusterClient
from support.scenario import contains, equal
from support.shaped_cluster import ShapedCluster
from support.wait import eventually
from support.writer import ClusterWriter

# `growths` has the zone that is lost during each growth by one shard.
SETTINGS = {"shards": 4, "growths": "a", "node_timeout_ms": 2000}

ZONES = "abc"
DATA = {f"data:{number}": b"%d" % number for number in range(1000)}


def add_nodes(cluster, count):
    for _ in range(count):
        cluster.add(availability_zone=ZONES[len(cluster.servers) % len(ZONES)])


def zone_of(server):
    return server.options["availability-zone"]


def kill_zone(cluster, zone):
    lost = [server for server in cluster.servers if zone_of(server) == zone]
    for server in lost:
        server.kill()
    return lost


def client_of(cluster):
    return ClusterClient([server.port for server in cluster.running()], patience_s=60)


def wait_for_failover(cluster, lost):
    ports = {server.port for server in lost}

    def serves(server):
        owners = [node for node in cluster.nodes(server).values() if node.ranges]
        return b"cluster_state:ok" in server.call("CLUSTER", "INFO") and not any(node.port in ports for node in owners)

    eventually(lambda: all(map(serves, cluster.running())), 90, "the other zones serve all slots", interval_s=0.2)


def assert_nothing_is_lost(cluster, writer):
    equal(writer.verify(), [], "acknowledged writes that are lost")
    writer.resume()
    writer.wait_for_writes(len(writer.keys), 120)
    client = client_of(cluster)
    equal([key for key, value in DATA.items() if client("GET", key) != value], [], "keys that are lost")
    client.close()


def fail_over_and_regain(cluster, writer, lost):
    wait_for_failover(cluster, lost)
    assert_nothing_is_lost(cluster, writer)
    for server in lost:
        server.start()
    cluster.wait_for("done")
    assert_nothing_is_lost(cluster, writer)


@pytest.mark.long_form(10, shards=15, growths="abc", node_timeout_ms=5000)
def test_loses_each_zone_and_no_write(options):
    # A shard that has lost its only replica goes on accepting writes.
    synchronous = {"target_sync_replicas": -1, "min_sync_replicas": 0}
    cluster = ShapedCluster(options.server, options.shards, 1, cluster_node_timeout=options.node_timeout_ms, **synchronous)
    add_nodes(cluster, 2 * options.shards)
    cluster.wait_for("done")
    client = client_of(cluster)
    equal({client("SET", key, value) for key, value in DATA.items()}, {b"OK"})
    writer = ClusterWriter([server.port for server in cluster.servers], keys=200)
    writer.interval_s = 0.002
    writer.start().wait_for_writes(len(writer.keys))

    for zone in ZONES:
        fail_over_and_regain(cluster, writer, kill_zone(cluster, zone))

    for shards, zone in enumerate(options.growths, options.shards + 1):
        add_nodes(cluster, 2)
        cluster.servers[0].call("CONFIG", "SET", "cluster-shards", shards)
        eventually(lambda: len(cluster.primaries()) == shards, 120, "the new shard has its first slots", interval_s=0.01)
        lost = kill_zone(cluster, zone)
        sizes = Counter(cluster.owners().values()).values()
        assert len(sizes) < shards or min(sizes) < 0.98 * max(sizes), "the growth ended before the zone was lost"
        fail_over_and_regain(cluster, writer, lost)
        equal(len(cluster.primaries()), shards)
    writer.end()


def test_nodes_that_are_named_zone_by_zone(options):
    cluster = ShapedCluster(options.server, 3, 1)
    for zone in "aaabbb":
        cluster.add(availability_zone=zone)
    cluster.wait_for("done")
    for zone in "ccc":
        cluster.add(availability_zone=zone)
    cluster.wait_for("done")
    equal([number for number, role in cluster.roles().items() if role == "spare"], [6, 8, 9])
    wait_for_failover(cluster, kill_zone(cluster, "a"))


def test_explicit_voters_are_respected(options):
    cluster = ShapedCluster(options.server, 4, 1, cluster_voters="primaries")
    add_nodes(cluster, 8)
    cluster.wait_for("done")
    # By default one of the replicas would vote, because one zone has half of the primaries.
    primaries = cluster.primaries()
    for server in set(cluster.servers) - set(primaries):
        server.kill()
    eventually(lambda: b"cluster_nodes_fail:4" in primaries[0].call("CLUSTER", "INFO"), 60, "the replicas have failed")
    contains(primaries[0].call("CLUSTER", "INFO"), b"cluster_voting_nodes_fail:0")
