"""Nodes whose options differ, and replicas that have stopped following their primary."""

import os

import pytest

from support.backups import new_server, send
from support.cluster_tool import tool
from support.group import Group
from support.one_shard import is_primary, primary_of, wait_until_in_sync
from support.resp import ReplyError
from support.scenario import contains, equal
from support.shards import Shards, ended_migration
from support.wait import eventually

NOT_READY = (OSError, ReplyError)


def in_cluster(options, **settings):
    """Returns a primary with 32 databases, and its replica with 16."""
    cluster = Shards(options.server, node_timeout_ms=2000, cluster_databases=32, **settings)
    cluster.options["cluster_databases"] = 16
    return cluster.source, cluster.add_replica(cluster.source)


def in_group(options, **settings):
    group = Group(options.server, witnesses=1, databases=32, cluster_node_timeout=2000, **settings)
    group.start()
    group.wait_until_settled()
    primary, (replica,) = group.primary(), group.replicas()
    replica.terminate()
    replica.start(databases=16)
    group.wait_until_settled()
    return primary, replica


def wait_for_log(server, text):
    eventually(lambda: text in server.log(), 60, f"{server} logs {text!r}")


def is_saved_as_behind(replica):
    with open(replica.path("nodes.conf")) as file:
        return "copy behind" in file.read()


def check_that_it_declines(replica):
    start = len(replica.log())
    eventually(lambda: "Not standing for election: " in replica.log()[start:] or is_primary(replica), 60)
    assert not is_primary(replica)


def read(server, key):
    return eventually(lambda: [server.call("GET", key)], 60, ignore=NOT_READY)[0]


@pytest.mark.release
@pytest.mark.parametrize("shard", [in_cluster, in_group])
def test_a_replica_that_lacks_a_database_is_not_elected(options, shard):
    primary, replica = shard(options, appendonly="yes", cluster_replica_validity_factor=0)
    send(primary, [("SET", "b", "early")])
    wait_until_in_sync([primary, replica])
    send(primary, [("SET", "b", "high")], database=20)
    send(primary, [("SET", "b", "late")])
    wait_for_log(replica, "database 20 does not exist here")
    primary.kill()
    check_that_it_declines(replica)
    contains(replica.log(), "This replica has stopped following")
    eventually(lambda: is_saved_as_behind(replica), 60)
    replica.kill()
    check_that_it_declines(replica.start())
    equal(read(primary.start(), "b"), b"late")


@pytest.mark.extended
def test_a_stopped_replica_still_beats_an_older_snapshot(options):
    primary, replica = in_group(options, save="3600 1")
    eventually(lambda: primary.info("cluster")["nodes_with_other_options"] == "1", 10, "the nodes compare their databases")
    tool(options.server, "status", primary.address, says="The nodes differ in their databases")
    send(primary, [("SET", "b", "saved"), ("SAVE",), ("SET", "b", "replicated"), ("SELECT", 20), ("SET", "b", "high")])
    wait_for_log(replica, "This replica has stopped following")
    primary.kill()
    primary.start()
    equal(read(primary_of([replica]), "b"), b"replicated")


@pytest.mark.extended
def test_a_replica_with_corrected_options_is_elected_again(options):
    primary, replica = in_group(options, appendonly="yes")
    send(primary, [("SELECT", 20), ("SET", "b", "high"), ("SELECT", 0), ("SET", "b", "missed")])
    eventually(lambda: is_saved_as_behind(replica), 60)
    replica.terminate()
    replica.start(databases=32)
    eventually(lambda: not is_saved_as_behind(replica), 60)
    primary.kill()
    equal(read(primary_of([replica]), "b"), b"missed")


def test_plain_replication_compares_the_databases(options):
    primary = new_server(options, databases=32, repl_diskless_sync_delay=0)
    replica = new_server(options, replicaof=[primary.host, primary.port])
    wait_until_in_sync([primary, replica])
    contains(primary.log(), "has 16 databases, and this server has 32")
    contains(replica.log(), "has 32 databases, and this server has 16")
    equal(replica.info("replication")["slave_priority"], "100")
    send(primary, [("SET", "b", "high")], database=20)
    eventually(lambda: replica.info("replication")["slave_priority"] == "0", 60, "Sentinel would not promote it")


def test_a_migration_to_a_node_with_lower_limits(options):
    cluster = Shards(options.server, cluster_databases=32)
    cluster.target.terminate()
    cluster.target.start(cluster_databases=16, proto_max_bulk_len="1mb", client_query_buffer_limit="1mb")
    cluster.wait_until_agreed()
    cluster.wait_for_internal_secrets()
    send(cluster.source, [("SET", "b", "high")], database=20)
    cluster.begin_move()
    equal(ended_migration(cluster.source)[0], "failed")
    equal(cluster.source.client().pipeline([("SELECT", 20), ("GETDEL", "b")])[1], b"high")
    value = os.urandom(3 << 20)
    cluster.source.call("HSET", "b", "field", value)
    cluster.move()
    assert cluster.target.call("HGET", "b", "field") == value
