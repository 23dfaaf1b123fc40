"""A node serves the cluster bus during a long transaction. bench/stalls --failover covers the long commands of the data types."""

import pytest

from support.cluster import info_of
from support.one_shard import cluster_shard, group_shard, is_primary, primary_of, wait_until_in_sync
from support.scenario import equal
from support.wait import eventually


def begin_long_transaction(server, seconds):
    """Returns the client while EXEC is running."""
    client = server.client(timeout_s=120)
    client.pipeline([["MULTI"], ("INCR", "n"), ("DEBUG", "LOG", "it has begun"), *[("DEBUG", "SLEEP", 0.01)] * (100 * seconds)])
    client.send("EXEC")
    eventually(lambda: "it has begun" in server.log())
    return client


@pytest.mark.extended
def test_a_transaction_longer_than_the_node_timeout_causes_no_failover(options):
    members = group_shard(options.server, cluster_node_timeout=4000)
    primary = primary_of(members)
    equal(begin_long_transaction(primary, 10).read()[0], 1)
    wait_until_in_sync(members)
    assert is_primary(primary) and not any(" as failing" in member.log() for member in members)


def test_a_manual_failover_waits_for_the_running_transaction(options):
    primary, replica = cluster_shard(options.server, 2, cluster_manual_failover_timeout=600_000)
    client = begin_long_transaction(primary, 1)
    replica.call("CLUSTER", "FAILOVER")
    equal(client.read()[0], 1)
    eventually(lambda: is_primary(replica) and info_of(replica)["cluster_state"] == "ok")
    equal(replica.call("GET", "n"), b"1")
