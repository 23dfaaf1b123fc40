"""Valkey's options for elections, manual failovers and CLUSTER FORGET."""

import pytest
from support.cluster import node_id
from support.one_shard import cluster_shard
from support.scenario import contains, equal
from support.wait import eventually


def test_a_manual_failover_ends_at_the_lower_time_limit(options):
    primary, replica = cluster_shard(options.server, 2, cluster_manual_failover_timeout=600_000)
    replica.call("CONFIG", "SET", "cluster-manual-failover-timeout", 700_000)
    primary.call("CONFIG", "SET", "cluster-manual-failover-timeout", 500)
    replica.call("CLIENT", "PAUSE", 600_000, "WRITE")  # so it cannot catch up
    primary.call("SET", "key", 1)
    replica.call("CLUSTER", "FAILOVER")
    for server in (primary, replica):
        eventually(lambda: "Manual failover timed out" in server.log())
    contains(primary.log(), "at most 500 ms")
    equal(primary.call("INCR", "key"), 2)


@pytest.mark.parametrize("preferred", [0, 1])
def test_a_primary_that_stops_hands_over_to_the_replica_with_the_lowest_priority(options, preferred):
    primary, *replicas = cluster_shard(options.server, 3, cluster_replica_priority=5)
    for replica, priority in ((replicas[preferred], 1), (replicas[1 - preferred], 9)):
        with primary.client() as subscriber:
            subscriber("SUBSCRIBE", "sent")
            replica.call("CONFIG", "SET", "cluster-replica-priority", priority)
            replica.call("PUBLISH", "sent", "")  # it follows the priority on the bus
            subscriber.read()
    primary.terminate()
    contains(primary.log().split("Asking replica")[1].splitlines()[0], node_id(replicas[preferred]))


def test_the_time_for_which_a_node_is_forgotten(options):
    primary, replica = cluster_shard(options.server, 2, cluster_blacklist_ttl=7)
    primary.call("CLUSTER", "FORGET", node_id(replica))
    contains(primary.log(), "for 7 s")
