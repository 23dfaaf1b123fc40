"""A planned operation that succeeds logs no warning. The same event without a plan does."""

import re
import time

import pytest

from support.backups import new_path, restore
from support.cluster import node_id
from support.cluster_tool import tool
from support.copies import back_up, cut_over, follow
from support.group import Group
from support.in_sync import wait_for_in_sync
from support.process import Server
from support.scenario import equal
from support.shaped_cluster import ShapedCluster
from support.shards import SLOT, Shards, owner_seen_by
from support.supervisor import Supervisor, write_data
from support.wait import eventually

pytestmark = pytest.mark.extended

# These avoid warnings about the machine.
QUIET = {"maxmemory": "100mb", "maxclients": 500, "tcp_backlog": 128, "repl_diskless_sync_delay": 0}
SYNC_REPLICAS = pytest.mark.parametrize("sync_replicas", [0, -1], ids=["asynchronous", "synchronous"])


def warnings_of(*servers):
    return "\n".join(line for server in servers for line in server.log().splitlines() if re.search(r":\d\d\.\d{3} # ", line))


def check_quiet(*servers):
    assert not (warnings := warnings_of(*servers)), warnings


def wait_for_warning(server, text):
    eventually(lambda: text in warnings_of(server), 60, f"{server} warns of '{text}'")


def wait_until_following(primary, *replicas):
    def follows(replica):
        info = replica.info("replication")
        return info.get("master_link_status") == "up" and info["master_replid"] == primary.info("replication")["master_replid"]

    eventually(lambda: primary.info("replication")["role"] == "master" and all(map(follows, replicas)), 60, "the replicas follow")


@pytest.mark.release
def test_replication_and_persistence(options):
    first = Server(options.server, appendonly="yes", **QUIET).start()
    write_data(first.client())
    for command, field in (("BGSAVE", "rdb_bgsave_in_progress"), ("BGREWRITEAOF", "aof_rewrite_in_progress")):
        first.call(command)
        eventually(lambda: first.info()[field] == "0", 60, f"{command} ends")
    second, third = (Server(options.server, replicaof=[first.host, first.port], **QUIET).start() for _ in range(2))
    wait_until_following(first, second, third)
    first.call("FAILOVER", "TO", second.host, second.port)
    wait_until_following(second, first, third)
    first.call("REPLICAOF", "NO", "ONE")
    wait_until_following(first, third)
    with pytest.raises(ConnectionError):
        second.call("SHUTDOWN")
    equal(second.wait(), 0)
    check_quiet(first, second, third)

    first.call("CONFIG", "SET", "repl-timeout", 1)
    third.stop()
    wait_for_warning(first, "Disconnecting timedout replica")
    third.cont()
    first.kill()
    wait_for_warning(third, "Error condition on socket for SYNC")


@pytest.mark.release
def test_backup_restore_and_copy(options):
    source, target = (Server(options.server, **QUIET).start() for _ in range(2))
    write_data(source.client())
    path = new_path()
    output = tool(options.server, "backup", path, source.address) + restore(options, path, target)
    backup, copy = back_up(options, source)[1], follow(options, source, target, "--overwrite")
    for follower in (backup, copy):
        eventually(lambda: "0 changes, lag" in follower.output(), 60, "the tool reports its progress")
    before = backup.output(), copy.output()
    time.sleep(6.5)  # longer than the interval of progress lines
    equal((backup.output(), copy.output()), before)
    source.call("SET", "key", "value")
    for follower in (backup, copy):
        follower.reports("1 change")
    output += cut_over(options, source, target)
    copy.ends()
    backup.process.terminate()
    backup.process.wait(60)
    assert "Warning" not in output + backup.output() + copy.output()
    assert "Connection with replica" not in source.log()
    check_quiet(source, target)


def test_slot_migrations_and_failovers(options):
    shards = Shards(options.server, **QUIET)

    def give_slot_to(server, loser):
        server.call("CLUSTER", "SETSLOT", SLOT, "NODE", node_id(server))
        server.call("CLUSTER", "BUMPEPOCH")
        eventually(lambda: owner_seen_by(loser) == node_id(server), 60, "the slot has moved")

    def turn_around():
        shards.wait_until_agreed()
        shards.source, shards.target = shards.target, shards.source

    shards.source.call("SET", "{b}", "value")
    shards.move()
    turn_around()
    shards.open_slot()
    shards.migrate("{b}")
    give_slot_to(shards.target, shards.source)
    turn_around()
    replica, sibling = (shards.add_replica(shards.third) for _ in range(2))
    replica.call("CLUSTER", "FAILOVER")
    wait_until_following(replica, shards.third, sibling)
    shards.wait_until_agreed()
    check_quiet(*shards.servers)

    shards.open_slot()
    give_slot_to(shards.target, shards.source)
    wait_for_warning(shards.source, "before all its keys were migrated; dropping 1 keys")
    turn_around()
    give_slot_to(replica, shards.source)
    wait_for_warning(shards.source, "Lost 1 slots")


@pytest.mark.release
@SYNC_REPLICAS
def test_a_declared_shape(options, sync_replicas):
    settings = {"cluster_join_secret": "a long secret of the test", "cluster_node_timeout": 15_000, "target_sync_replicas": sync_replicas}
    cluster = ShapedCluster(options.server, 1, 1, **settings, **QUIET)

    def wait_for_shards(count):
        cluster.wait_for("done", shape=(count, 1))
        replicas = set(cluster.running()) - set(cluster.primaries())
        eventually(lambda: all(replica.info().get("master_link_status") == "up" for replica in replicas), 60, "the replicas follow")

    first, _ = cluster.add(), cluster.add()
    wait_for_shards(1)
    write_data(cluster.primaries()[0].client())
    first.call("CONFIG", "SET", "cluster-shards", 2)
    added = [cluster.add(cluster_shards=2) for _ in range(2)]
    wait_for_shards(2)
    for server in cluster.servers:
        equal(server.terminate(), 0)
        server.start()
        wait_for_shards(2)
    added[0].call("CONFIG", "SET", "cluster-shards", 1)
    cluster.drain(*added)
    for server in added:
        equal(server.terminate(), 0)
    wait_for_shards(1)
    check_quiet(*cluster.servers)


@pytest.mark.timed  # a group that takes seconds to form logs a warning
@SYNC_REPLICAS
def test_a_failover_group(options, sync_replicas):
    group = Group(options.server, appendonly="yes", cluster_node_timeout=5000, target_sync_replicas=sync_replicas, **QUIET).start()

    def settled_primary():
        primary = group.wait_until_settled()
        if sync_replicas:
            wait_for_in_sync(primary, group.replicas())
        return primary

    first = settled_primary()
    write_data(first.client())
    first.call("FAILOVER")
    eventually(lambda: group.primary() is not first, 60, "a replica takes over")
    for node in group.nodes:
        settled_primary()
        equal(node.terminate(), 0)
        node.start()
    primary = settled_primary()
    check_quiet(*group.nodes)

    primary.kill()
    wait_for_warning(group.primary(), "Election won")


@pytest.mark.release
def test_the_supervisor(options):
    cluster = Supervisor(options)
    given = ["--maxmemory", "1gb", "--maxclients", 500, "--tcp-backlog", 128, "--bind", "127.0.0.2", "--dir", cluster.directory]
    for shards in (1, 2, 1):
        cluster.start("--shards", shards, "--replicas", 1, *given).wait_for_shape(2 * shards)
        write_data(cluster.connect())
        cluster.stop()
        check_quiet(cluster)
