"""A replica that is known to lack writes waits for its primary. The simulator checks for how long."""

import glob
import time

import pytest

from support.cluster import node_id, nodes_seen_by
from support.cluster_tool import tool
from support.one_shard import group_shard, is_primary, wait_until_in_sync
from support.resp import ReplyError
from support.scenario import contains, equal
from support.shards import Shards, cut_replication, restore_replication
from support.wait import eventually

NOT_READY = (OSError, ReplyError)
WAITS = "this node lacks writes of its primary"


def shard(options, **settings):
    cluster = Shards(options.server, **{"node_timeout_ms": 2000, "appendonly": "yes", **settings})
    primary, replica = cluster.source, cluster.add_replica(cluster.source)
    write(primary, "early")
    wait_until_in_sync([primary, replica])
    eventually(lambda: "copy foreign" not in open(replica.path("nodes.conf")).read(), 60, "the replica has saved its state")
    return cluster, primary, replica


def write(server, prefix, count=100, size=10):
    with server.client() as client:
        equal(set(client.pipeline([("SET", f"{{b}}{prefix}:{number}", "x" * size) for number in range(count)])), {b"OK"})


def until_voters_know_the_writes(cluster, primary):
    """A write is settled after a second and a half. Each round sees a later message, also if a process has stalled."""
    for _ in range(3):
        after_ms = time.time() * 1000 + 1000
        for voter in (cluster.target, cluster.third):
            eventually(lambda: nodes_seen_by(voter)[node_id(primary)].pong_received_ms > after_ms, 60, f"{voter} gets a message")


def until_logged(server, text):
    eventually(lambda: text in server.log(), 90, f"{server} logs {text!r}")


def all_have_keys(servers, count):
    eventually(lambda: all(server.call("DBSIZE") == count for server in servers), 90, f"all have {count} keys", ignore=NOT_READY)


@pytest.mark.extended
@pytest.mark.parametrize("stop", ["SIGTERM", "SHUTDOWN"])
@pytest.mark.parametrize("appendonly", ["yes", None], ids=["aof", "default persistence"])
def test_a_clean_stop_beside_a_hung_replica_loses_nothing(options, stop, appendonly):
    _, primary, replica = shard(options, shutdown_timeout=1, appendonly=appendonly, save=None)
    replica.stop()
    write(primary, "late", 600, 50_000)
    if stop == "SHUTDOWN":
        primary.client().send("SHUTDOWN")
    equal(primary.terminate() if stop == "SIGTERM" else primary.wait(), 0)
    replica.cont()
    until_logged(replica, WAITS)
    all_have_keys([primary.start(), replica], 700)


@pytest.mark.extended
def test_a_group_waits_too(options):
    servers = group_shard(options.server, appendonly="yes", shutdown_timeout=1)
    primary, *replicas = sorted(servers, key=is_primary, reverse=True)
    write(primary, "early")
    wait_until_in_sync(servers)
    for replica in replicas:
        cut_replication(replica)
    write(primary, "late")
    equal(primary.terminate(), 0)
    eventually(lambda: any(WAITS in replica.log() for replica in replicas), 90, "a replica waits")
    for replica in replicas:
        restore_replication(replica)
    all_have_keys([primary.start(), *replicas], 200)


@pytest.mark.extended
def test_the_status_names_the_command_that_ends_the_wait(options):
    cluster, primary, replica = shard(options)
    cut_replication(replica)
    write(primary, "late")
    equal(primary.terminate(), 0)
    until_logged(replica, WAITS)
    tool(options.server, "status", cluster.target.address, exit_code=1, says="CLUSTER FAILOVER FORCE")
    replica.call("CLUSTER", "FAILOVER", "FORCE")
    eventually(lambda: is_primary(replica), 30, "the replica takes over")
    equal(replica.call("DBSIZE"), 100)


@pytest.mark.extended
@pytest.mark.parametrize("cache", [{"appendonly": "no"}, {"maxmemory_policy": "allkeys-lru"}])
def test_a_cache_does_not_wait(options, cache):
    _, primary, replica = shard(options, **cache)
    cut_replication(replica)
    write(primary, "late")
    equal(primary.terminate(), 0)
    eventually(lambda: is_primary(replica), 90, "the replica takes over")
    assert WAITS not in replica.log()


@pytest.mark.extended
def test_writes_that_the_primary_discards_are_not_awaited_for_a_minute(options):
    _, primary, replica = shard(options, appendonly="no", save="3600 1")
    cut_replication(replica)
    write(primary, "late")
    primary.client().send("SHUTDOWN", "NOSAVE")
    eventually(lambda: is_primary(replica), 45, "the replica takes over")


@pytest.mark.extended
@pytest.mark.parametrize("takes_writes", [False, True])
def test_a_loading_primary_succeeds_its_successor_only_if_that_has_taken_no_writes(options, takes_writes):
    cluster, primary, successor = shard(options)
    write(primary, "more", 900)
    wait_until_in_sync([primary, successor])
    primary.kill()
    primary.options["key-load-delay"] = 500_000
    primary.launch()
    eventually(lambda: successor.call("DEL", "{b}none") == 0, 90, "the replica takes over", ignore=NOT_READY)
    if takes_writes:
        write(successor, "late")
    until_voters_know_the_writes(cluster, successor)
    successor.kill()
    primary.call("CONFIG", "SET", "key-load-delay", 0)
    if takes_writes:
        until_logged(primary, "never caught up with its primary")
    else:
        eventually(lambda: is_primary(primary), 90, "the old primary serves")
        contains(primary.log(), "Election won")
    all_have_keys([primary, successor.start()], 1100 if takes_writes else 1000)


@pytest.mark.extended
def test_a_primary_that_gets_no_answers_pauses_writes(options):
    cluster, primary, replica = shard(options, node_timeout_ms=120_000)
    for server in (replica, cluster.target, cluster.third):
        server.stop()
    write(primary, "late")
    until_logged(primary, "writes wait until")
    with primary.client() as client:
        client.send("SET", "{b}held", 1)
        eventually(lambda: primary.info("clients")["blocked_clients"] == "1", 30, "the write waits")
        equal(primary.call("GET", "{b}held"), None)
        cluster.target.cont()
        equal(client.read(), b"OK")


@pytest.mark.extended
def test_a_primary_that_dies_in_each_load_is_replaced(options):
    _, primary, replica = shard(options, node_timeout_ms=8000)
    write(primary, "more", 39_900)
    wait_until_in_sync([primary, replica])
    primary.kill()
    (log,) = glob.glob(primary.path("appendonlydir", "*.incr.aof"))
    with open(log, "ab") as file:
        file.write(b"damage\r\n*1\r\n$4\r\nPING\r\n")
    primary.options["key-load-delay"] = 50

    def supervise():
        if not primary.running():
            primary.launch()
        return is_primary(replica)

    eventually(supervise, 30, "the replica takes over")
    equal(replica.call("DBSIZE"), 40_000)


@pytest.mark.extended
def test_a_load_that_was_interrupted_once_is_no_failure(options):
    _, primary, replica = shard(options, node_timeout_ms=4000, maxmemory_policy="allkeys-lru")
    primary_id = node_id(primary)
    cut_replication(replica)
    write(primary, "late", 39_900)
    primary.call("BGREWRITEAOF")  # the files then cannot supply what the replica lacks
    eventually(lambda: primary.info("persistence")["aof_rewrite_in_progress"] == "0", 60, "the rewrite ends")
    primary.options["key-load-delay"] = 200
    for _ in range(2):
        primary.kill()
        primary.launch()
        restarted_ms = time.time() * 1000
        eventually(lambda: nodes_seen_by(replica)[primary_id].pong_received_ms > restarted_ms, 60, "the replica sees the load")
    eventually(lambda: primary.call("DBSIZE") == 40_000, 90, "the primary has loaded", ignore=NOT_READY)
    assert is_primary(primary) and not is_primary(replica)
