"""Replicas in a cluster or a group that must not serve reads, because they have never had their primary's data."""

from support.cluster import node_id, nodes_seen_by
from support.group import Group
from support.one_shard import primary_of
from support.resp import ReplyError
from support.scenario import contains, equal
from support.shards import Shards, cut_replication, restore_replication
from support.wait import eventually


def test_a_new_replica_of_a_cluster_redirects_reads_until_it_has_the_data(options):
    shards = Shards(options.server)
    shards.source.call("SET", "b", "value")
    replica = shards.add_server(options.server)
    replica.call("CONFIG", "SET", "masterauth", "wrong")
    replica.call("CLUSTER", "MEET", shards.source.host, shards.source.port)
    eventually(lambda: node_id(shards.source) in nodes_seen_by(replica), 60, "the replica knows its primary")
    replica.call("CLUSTER", "REPLICATE", node_id(shards.source))
    shards.wait_until_agreed()

    def read():
        return replica.client().pipeline([("READONLY",), ("GET", "b"), ("GET", "b")])[1:]

    equal(read(), [f"MOVED 3300 {shards.source.address}".encode()] * 2)
    restore_replication(replica)
    eventually(lambda: read() == [b"value"] * 2, 30, "the replica has the key")
    cut_replication(replica)
    eventually(lambda: read() == [b"value"] * 2, 30, "the replica serves its copy without a link")


def test_a_new_replica_of_a_group_refuses_reads_until_it_has_the_data(options):
    group = Group(options.server, masterauth="wrong")
    for node in group.nodes:
        node.launch()
    primary = primary_of(group.nodes)
    eventually(lambda: primary.call("SET", "k", "value"), 60, ignore=(OSError, ReplyError))
    replica = next(node for node in group.nodes if node is not primary)
    contains(replica.client()("GET", "k"), b"MASTERDOWN")
    contains(replica.client()("EVAL", "return redis.call('GET', KEYS[1])", 1, "k"), b"MASTERDOWN")
    equal((replica.call("EVAL", "return 1", 0), replica.call("DBSIZE")), (1, 0))
    contains(replica.client().pipeline([("CLIENT", "CAPA", "redirect"), ("GET", "k")])[1], b"REDIRECT")
    restore_replication(replica)
    eventually(lambda: replica.client()("GET", "k") == b"value", 30, "the replica has the key")
