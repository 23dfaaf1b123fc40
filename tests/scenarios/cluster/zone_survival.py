"""A cluster with a declared shape in three zones survives the loss of any one."""

from collections import Counter

import pytest

from support.cluster_tool import report
from support.scenario import contains, equal
from support.shaped_cluster import ShapedCluster
from support.wait import eventually
from support.zones import ZONES, add_nodes, fail_over_and_regain, fill_and_write, kill_zone, wait_for_failover

# `growths` has the zone that is lost during each growth by one shard.
SETTINGS = {"shards": 4, "growths": "a", "node_timeout_ms": 2000}


@pytest.mark.extended
@pytest.mark.long_form(10, shards=15, growths="abc", node_timeout_ms=5000)
def test_loses_each_zone_and_no_write(options):
    # A shard that has lost its only replica goes on accepting writes.
    synchronous = {"target_sync_replicas": -1, "min_sync_replicas": 0}
    cluster = ShapedCluster(options.server, options.shards, 1, cluster_node_timeout=options.node_timeout_ms, **synchronous)
    add_nodes(cluster, 2 * options.shards)
    cluster.wait_for("done")
    writer = fill_and_write(cluster)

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


@pytest.mark.extended
def test_status_has_a_remedy_for_a_synchronous_shard_in_one_zone(options):
    cluster = ShapedCluster(options.server, 3, 1, target_sync_replicas=-1)
    for _ in range(6):
        cluster.add()
    cluster.wait_for("done")
    zones = {port: zone for shard, pair in zip(set(cluster.owners().values()), ("aa", "bc", "bc")) for port, zone in zip(shard, pair)}
    for server in cluster.servers:
        server.call("CONFIG", "SET", "availability-zone", zones[server.port])

    def names_remedy():
        return "Add a node outside zone a" in str(report(options.server, "status", cluster.servers[0].address))

    def is_spread():
        return all(len({zones[port] for port in shard}) > 1 for shard in set(cluster.owners().values()))

    eventually(names_remedy, 60, "status names the remedy", interval_s=0.5)
    zones[cluster.add(availability_zone="b").port] = "b"
    eventually(is_spread, 120, "each shard is in two zones", interval_s=0.5)
    cluster.wait_for("done")
    assert is_spread() and not names_remedy()


@pytest.mark.extended
def test_nodes_that_are_named_zone_by_zone(options):
    cluster = ShapedCluster(options.server, 3, 1, cluster_node_timeout=2000)
    for zone in "aaabbb":
        cluster.add(availability_zone=zone)
    cluster.wait_for("done")
    for zone in "ccc":
        cluster.add(availability_zone=zone)
        cluster.wait_for("done")  # otherwise a later node may join first, and get the place
    equal([number for number, role in cluster.roles().items() if role == "spare"], [6, 8, 9])
    wait_for_failover(cluster, kill_zone(cluster, "a"))


@pytest.mark.extended
def test_explicit_voters_are_respected(options):
    cluster = ShapedCluster(options.server, 4, 1, cluster_voters="primaries", cluster_node_timeout=2000)
    add_nodes(cluster, 8)
    cluster.wait_for("done")
    # By default one of the replicas would vote, because one zone has half of the primaries.
    primaries = cluster.primaries()
    for server in set(cluster.servers) - set(primaries):
        server.kill()
    eventually(lambda: b"cluster_nodes_fail:4" in primaries[0].call("CLUSTER", "INFO"), 60, "the replicas have failed")
    contains(primaries[0].call("CLUSTER", "INFO"), b"cluster_voting_nodes_fail:0")
