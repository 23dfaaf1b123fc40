"""With synchronous replication, every in-sync copy loses data. A replica outside the set still has it, and must not be overwritten."""

import os
import shutil
from pathlib import Path

import pytest

from support.cluster import nodes_seen_by
from support.in_sync import wait_for_in_sync
from support.one_shard import cluster_shard, group_shard, is_primary, primary_of, wait_until_in_sync
from support.resp import ReplyError
from support.scenario import contains, equal
from support.shards import Shards
from support.wait import eventually

pytestmark = pytest.mark.extended
OPTIONS = {"appendonly": "no", "save": "3600 1", "target_sync_replicas": 1, "min_sync_replicas": 0}
KEY = "b"  # in the first of three shards
WARNING = "gives up the promise of synchronous replication"


def write_after_a_snapshot(servers, eligible="yes"):
    """Returns the primary, its in-sync replica, and the other replica."""
    primary = primary_of(servers)
    member, outsider = (server for server in servers if server is not primary)
    outsider.call("CONFIG", "SET", "sync-eligible", "no")
    wait_for_in_sync(primary, [member])
    outsider.call("CONFIG", "SET", "sync-eligible", eligible)
    primary.call("SET", KEY, 0)
    wait_until_in_sync(servers)
    # The primary notices a new replica at its next tick. Until that is saved, the replica's copy does not count.
    nodes_file = Path(primary.directory, "nodes.conf")
    eventually(lambda: nodes_file.read_text().count("=all") == 2, 60, "the primary has saved that both replicas follow it")
    # The primary saves last. A PING in between would otherwise make the snapshot of a replica the longer one.
    for server in (member, outsider, primary):
        server.call("SAVE")
    with primary.client() as client:
        equal(client.pipeline([("INCR", KEY)] * 1000)[-1], 1000)
    wait_until_in_sync(servers)
    return primary, member, outsider


def served_value(servers):
    return eventually(lambda: primary_of(servers).call("GET", KEY), 60, "a primary serves", ignore=(OSError, ReplyError))


@pytest.mark.parametrize(
    "start, case",
    [(group_shard, "runs"), (group_shard, "restarts"), (group_shard, "is not eligible"), (cluster_shard, "runs")],
)
def test_the_outsider_takes_over_from_a_restarted_primary(options, start, case):
    servers = start(options.server, **OPTIONS, cluster_node_timeout=5000)
    primary, member, outsider = write_after_a_snapshot(servers, eligible="no" if case == "is not eligible" else "yes")
    primary.stop()
    member.kill()
    primary.kill()
    if case == "restarts":
        equal(outsider.terminate(), 0)
        outsider.start()
    member.start()
    primary.start()
    equal(served_value(servers), b"1000")
    assert is_primary(outsider)
    contains(primary.log(), WARNING)
    wait_until_in_sync(servers)


def shard_among_three(options):
    cluster = Shards(options.server, node_timeout_ms=2000, cluster_allow_replica_migration="no", **OPTIONS)
    first = cluster.servers[0]
    return [first, cluster.add_replica(first), cluster.add_replica(first)]


@pytest.mark.parametrize("saved, expected", [("before the failover", b"1000"), ("after a later write", b"later")])
def test_an_outsider_that_has_missed_a_failover_wins_only_with_all_writes(options, saved, expected):
    servers = shard_among_three(options)
    primary, member, outsider = write_after_a_snapshot(servers)
    equal(outsider.terminate(), 0)
    eventually(lambda: any("fail" in node.flags for node in nodes_seen_by(member).values()), 60, "the outsider counts as failed")
    member.call("CLUSTER", "FAILOVER")
    wait_for_in_sync(member, [primary])
    member.call("SET", KEY, "later")
    if saved == "after a later write":
        member.call("SAVE")
    member.stop()
    primary.kill()
    member.kill()
    for server in (outsider, primary, member):
        server.start()
    equal(served_value(servers), expected)


def test_an_outsider_wins_with_a_newer_replication_id_than_the_files_of_the_others(options):
    servers = shard_among_three(options)
    primary, member, outsider = write_after_a_snapshot(servers, eligible="no")
    member.call("CLUSTER", "FAILOVER")
    wait_for_in_sync(member, [primary])
    member.call("SET", KEY, "later")
    wait_until_in_sync(servers)
    equal(outsider.terminate(), 0)
    eventually(lambda: any("fail" in node.flags for node in nodes_seen_by(primary).values()), 60, "the outsider counts as failed")
    primary.call("CLUSTER", "FAILOVER")
    wait_for_in_sync(primary, [member])
    primary.stop()
    member.kill()
    primary.kill()
    for server in (outsider, member, primary):
        server.start()
    equal(served_value(servers), b"later")


def lose_volume(server):
    server.kill()
    shutil.rmtree(server.directory)
    os.mkdir(server.directory)


def test_the_outsider_is_elected_if_the_primary_has_lost_its_volume(options):
    primary, member, outsider = write_after_a_snapshot(shard_among_three(options))
    primary.stop()
    member.kill()
    lose_volume(primary)
    member.start()
    primary.start()
    equal(served_value([member, outsider]), b"1000")
    contains(outsider.log(), WARNING)


def test_a_longer_copy_of_an_abandoned_history_is_not_elected(options):
    primary, member, outsider = write_after_a_snapshot(shard_among_three(options))
    equal(outsider.terminate(), 0)
    primary.stop()
    member.kill()
    primary.kill()
    member.start()
    primary.start()
    equal(served_value([primary, member]), b"0")
    if is_primary(member):
        primary, member = member, primary
    wait_for_in_sync(primary, [member])
    primary.call("SET", KEY, "committed")
    member.call("SAVE")
    primary.stop()
    member.kill()
    lose_volume(primary)
    for server in (outsider, member, primary):
        server.start()
    equal(served_value([member, outsider]), b"committed")
