"""Slot migration with synchronous replication: a failure in the middle loses no write and undoes no deletion."""

import contextlib
import re
import shutil
from pathlib import Path

import pytest

from support.cluster import info_of, node_id
from support.in_sync import held_back, wait_for_in_sync
from support.resp import Error, ReplyError
from support.router import NotServed, Router, Unknown
from support.scenario import contains, equal
from support.shards import SLOT, Shards, ended_migration, keys_in_slot, last_migration, marks, owner_seen_by
from support.slow_disk import SlowDisks
from support.wait import eventually

NOT_READY = (OSError, ReplyError)
DROP_NONE, DROP_ALL, DROP_UPDATES = -1, -2, 7


def start(options, **more):
    settings = {"node_timeout_ms": 2000, "target_sync_replicas": -1, "min_sync_replicas": 0, "cluster_allow_replica_migration": "no"}
    return Shards(options.server, enable_debug_command="yes", **{**settings, **more})


def add_in_sync_replica(cluster, primary):
    replica = cluster.add_replica(primary)
    wait_for_in_sync(primary, [replica])
    return replica


def add_empty_target(cluster):
    """A new shard without slots becomes the target. Returns its primary and its replica."""
    cluster.target = cluster.add_server(cluster.binary)
    cluster.target.call("CLUSTER", "MEET", cluster.source.host, cluster.source.port)
    cluster.wait_until_agreed()
    return cluster.target, add_in_sync_replica(cluster, cluster.target)


def call(cluster, *command):
    """Follows redirections, and repeats the command until it is executed."""

    def attempt():
        with contextlib.closing(Router([cluster.third, *cluster.servers])) as router:
            return [router.ok(*command)]

    return eventually(attempt, 90, f"{command} is executed", ignore=(ReplyError, NotServed, Unknown))[0]


def key_count(server):
    """Includes uncommitted keys."""
    return sum(int(str(line).split(",")[0].split("=")[1]) for line in server.info("keyspace").values())


def drop_bus_messages(servers, kind):
    for server in servers:
        server.call("DEBUG", "DROP-CLUSTER-PACKET-FILTER", kind)


def lose_data(server):
    server.kill()
    shutil.rmtree(server.path("appendonlydir"))


@pytest.mark.extended
def test_an_interrupted_migrate_leaves_no_second_copy(options):
    cluster = start(options)
    source_replica, target_replica = (add_in_sync_replica(cluster, primary) for primary in (cluster.source, cluster.target))
    cluster.target.call("CONFIG", "SET", "min-sync-replicas", 1)  # so that it goes on waiting for its replica
    call(cluster, "MSET", "{b}timeout", 1, "{b}failover", 2, "{b}kept", 3)
    cluster.source.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    call(cluster, "SET", "{b}expired", "old", "PX", 1)
    cluster.open_slot()
    eventually(lambda: call(cluster, "SET", "{b}expired", "on the target", "NX"))
    migrate = ("MIGRATE", cluster.target.host, cluster.target.port)

    # The target has the key, and the source gets no confirmation.
    with held_back(target_replica), cluster.source.client() as client:
        assert isinstance(client(*migrate, "{b}timeout", 0, 60_000), Error)
        equal(key_count(cluster.target), 2)
        equal(client("EVAL", "return redis.call('DEL', KEYS[1])", 1, "{b}timeout").code, "TRYAGAIN", "a script may be repeated")
    equal(call(cluster, "DEL", "{b}timeout"), 1)
    equal(call(cluster, "GET", "{b}timeout"), None, "a deleted key")
    equal(call(cluster, "GET", "{b}expired"), b"on the target")
    cluster.source.call("DEBUG", "SET-ACTIVE-EXPIRE", 1)
    eventually(lambda: keys_in_slot(cluster.source) == 2)

    # The source fails meanwhile. Its successor knows nothing of the MIGRATE.
    wait_for_in_sync(cluster.target, [target_replica])
    wait_for_in_sync(cluster.source, [source_replica])
    with held_back(target_replica), cluster.source.client() as client:
        client.send(*migrate, "{b}failover", 0, 60_000)
        eventually(lambda: key_count(cluster.target) == 2)
        cluster.fail_over(cluster.source, source_replica)
    equal(call(cluster, "DEL", "{b}failover"), 1)
    equal(call(cluster, "GET", "{b}failover"), None, "a key that was deleted after a failover")

    cluster.migrate("{b}kept")
    cluster.close_slot()
    equal(call(cluster, "MGET", "{b}timeout", "{b}failover", "{b}kept"), [None, None, b"3"])


@pytest.mark.extended
def test_a_source_that_goes_back_deletes_only_equal_copies(options):
    cluster = start(options, appendonly="no")
    source, target = cluster.source, cluster.target
    unchanged = {
        "{b}string": ("SET", "x" * 100_000),
        "{b}hash": ("HSET", *range(2000)),
        "{b}set": ("SADD", *(f"member{n}" for n in range(2000))),
        "{b}stream": ("XADD", "*", "a", 1),
        "{b}json": ("JSON.SET", "$", '{"a":[1,2.5]}'),
        "{b}filter": ("BF.ADD", "a"),
        "{b}series": ("TS.ADD", 1, 1.5),
        "{b}counted": ("PFADD", "a"),
    }
    for key, (command, *words) in unchanged.items():
        call(cluster, command, key, *words)
    call(cluster, "SET", "{b}changed", "old")
    source.call("SAVE")
    call(cluster, "PFCOUNT", "{b}counted")  # it changes only the cache in the value
    cluster.open_slot()
    cluster.migrate("{b}changed", *unchanged)
    call(cluster, "SET", "{b}changed", "acknowledged")

    source.kill()
    source.start()
    eventually(lambda: f"deleted {len(unchanged)} copies" in source.log(), 60, "the source has compared its keys")
    contains(source.log(), f'1 keys have other values on node {node_id(target)}, for example "{{b}}changed"')
    equal(call(cluster, "DEL", "{b}changed"), 1)
    equal(call(cluster, "GET", "{b}changed"), b"acknowledged")


@pytest.mark.extended
def test_a_source_that_may_not_dump_deletes_copies_and_warns(options):
    cluster = start(options, appendonly="no")
    source, target = cluster.source, cluster.target
    call(cluster, "SET", "{b}key", "value")
    source.call("SAVE")
    cluster.open_slot()
    cluster.migrate("{b}key")
    target.call("ACL", "SETUSER", "default", "-dump")

    source.kill()
    source.start()
    eventually(lambda: "deleted 1 copies" in source.log(), 60, "the source has deleted the copy")
    contains(source.log(), "deleted without a comparison")
    equal(call(cluster, "DEL", "{b}key"), 1)
    equal(call(cluster, "GET", "{b}key"), None)


@pytest.mark.extended
def test_a_demoted_source_that_takes_over_again_still_leads_to_the_moved_keys(options):
    cluster = start(options, min_sync_replicas=1)
    source = cluster.source
    replica, _ = (add_in_sync_replica(cluster, primary) for primary in (source, cluster.target))
    call(cluster, "SET", "{b}key", "acknowledged")
    cluster.open_slot()
    cluster.migrate("{b}key")

    source.call("CONFIG", "SET", "masterauth", "wrong")  # it gets no marks from its successor
    replica.call("CLUSTER", "FAILOVER")
    eventually(lambda: source.info("replication")["role"] == "slave", 60, "the failover")
    lose_data(replica)
    replica.start()
    eventually(lambda: source.info("replication")["role"] == "master", 60, "the source takes over again")
    equal(call(cluster, "GET", "{b}key"), b"acknowledged")


@pytest.mark.extended
def test_a_replica_stays_in_sync_while_it_saves_an_open_slot(options):
    disks = SlowDisks()
    cluster = start(options, min_sync_replicas=1, node_timeout_ms=30_000, prefix=disks.prefix)
    replica, _ = (add_in_sync_replica(cluster, primary) for primary in (cluster.source, cluster.target))
    disks.slow_down(replica, sync_s=1)
    cluster.target.call("CLUSTER", "SETSLOT", SLOT, "IMPORTING", node_id(cluster.source))
    operator = cluster.source.client()
    operator.send("CLUSTER", "SETSLOT", SLOT, "MIGRATING", node_id(cluster.target))
    eventually(lambda: marks(replica), 60, "the replica knows that the slot is open")

    def has_saved():
        equal(cluster.source.info("replication")["sync_accepts_writes"], "1")
        return disks.waiting_calls(replica) == 0

    eventually(has_saved, 60, "the replica has saved the open slot")
    equal(operator.read(), b"OK")


@pytest.mark.extended
def test_a_slot_that_opens_fails_no_read_of_another_slot(options):
    cluster = start(options, min_sync_replicas=1)
    replica = add_in_sync_replica(cluster, cluster.source)
    call(cluster, "SET", "{b}key", "settled")
    replica.kill()
    eventually(lambda: cluster.source.info("replication")["sync_accepts_writes"] == "0")
    with cluster.source.client() as client:
        equal(client("CLUSTER", "SETSLOT", 10_000, "IMPORTING", node_id(cluster.target)).code, "UNCOMMITTED")
        equal(client("GET", "{b}key"), b"settled")


@pytest.mark.extended
def test_each_offer_to_a_failed_target_is_logged(options):
    cluster = start(options, cluster_require_full_coverage="no")
    source, target = cluster.source, cluster.target
    call(cluster, "SET", "{b}key", "acknowledged")
    for count in (1, 2):
        wait_for_in_sync(target, [])
        drop_bus_messages([target], DROP_ALL)
        cluster.begin_move()
        eventually(lambda: source.log().count("Offering 1 slots") == count, 60, "an offer")
        target.kill()
        eventually(lambda: source.log().count("are not served until") == count, 60, "a warning")
        target.start()
        equal(call(cluster, "GET", "{b}key"), b"acknowledged")
        cluster.wait_until_agreed()
        ended_migration(source)


def wait_for_five_voters(cluster):
    for server in cluster.servers:
        eventually(lambda: (info := info_of(server))["cluster_voters"] == "all" and int(info["cluster_voters_count"]) == 5, 60)


@pytest.mark.extended
def test_a_target_that_restarts_keeps_the_keys_of_accepted_slots(options):
    cluster = start(options, cluster_voters="all", cluster_require_full_coverage="no", appendfsync="always")
    source, target = cluster.source, cluster.target
    others = [cluster.third, cluster.add_replica(cluster.third), cluster.add_replica(cluster.third)]
    wait_for_five_voters(cluster)
    for server in cluster.servers:
        server.call("CONFIG", "SET", "cluster-node-timeout", 15_000)
    call(cluster, "SET", "{b}key", "acknowledged")
    acceptance = re.compile(rb",1:0:\w{40}:%d-" % SLOT)

    def outcome():
        """A start does not read the spare file. A call can miss the acceptance while the target replaces its files."""
        stored = [path for path in Path(target.directory).glob("nodes.conf*") if path.suffix != ".spare"]
        if any(acceptance.search(path.read_bytes()) for path in stored):
            return "accepted"
        return "failed" if last_migration(source)["state"] == b"failed" else None

    def accept_without_a_majority():
        """Fails if the grant has expired meanwhile."""
        drop_bus_messages([target], DROP_ALL)
        drop_bus_messages(others, DROP_NONE)
        try:
            cluster.begin_move()
            eventually(lambda: last_migration(source)["state"] in (b"failover-granted", b"failed"), 60, interval_s=0.01)
            drop_bus_messages(others, DROP_ALL)
        finally:
            drop_bus_messages([target], DROP_NONE)
            target.call("DEBUG", "CLUSTERLINK", "KILL", "TO", node_id(source))  # its ping was lost
        return eventually(outcome, 60) == "accepted"

    eventually(accept_without_a_majority, 120, interval_s=1, ignore=NOT_READY)
    target.kill()
    for server in (source, *others):  # no message arrives while the target loads
        server.stop()
    target.start()
    for server in (source, *others):
        server.cont()
    drop_bus_messages(others, DROP_NONE)
    equal(call(cluster, "GET", "{b}key"), b"acknowledged")


@pytest.mark.extended
def test_a_claim_that_only_the_source_has_heard_loses_nothing(options):
    cluster = start(options, cluster_voters="all", cluster_require_full_coverage="no")
    source, target = cluster.source, cluster.target
    replica = add_in_sync_replica(cluster, target)
    others = [replica, cluster.third, cluster.add_replica(cluster.third)]
    wait_for_five_voters(cluster)
    call(cluster, "SET", "{b}key", "acknowledged")
    target_id = node_id(target)

    drop_bus_messages(others, DROP_ALL)
    cluster.begin_move()
    eventually(lambda: owner_seen_by(source) == target_id or "Offering 1 slots" in source.log() or "keeps the slots" in source.log(), 60)
    lose_data(target)
    drop_bus_messages(others, DROP_UPDATES)
    eventually(lambda: replica.info("replication")["role"] == "master", 90, "an election")
    drop_bus_messages(others, DROP_NONE)
    target.start()
    eventually(lambda: all(info_of(server)["cluster_state"] == "ok" for server in cluster.servers), 60, "all nodes serve")
    equal(call(cluster, "GET", "{b}key"), b"acknowledged")
    cluster.wait_until_agreed()


@pytest.mark.extended
def test_the_replica_of_a_new_shard_takes_over_slots_that_it_has_not_heard_of(options):
    cluster = start(options)
    target, replica = add_empty_target(cluster)
    call(cluster, "SET", "{b}key", "acknowledged")

    drop_bus_messages([replica], DROP_ALL)
    cluster.begin_move()
    equal(ended_migration(cluster.source), ("success", ""))
    lose_data(target)
    drop_bus_messages([replica], DROP_NONE)
    equal(call(cluster, "GET", "{b}key"), b"acknowledged")
    contains(replica.log(), "this shard takes 1 slots")
    equal(owner_seen_by(cluster.source, SLOT), node_id(replica))


@pytest.mark.extended
def test_a_new_shard_keeps_the_keys_that_it_has_imported_one_by_one(options):
    cluster = start(options)
    target, _ = add_empty_target(cluster)
    call(cluster, "SET", "{b}key", "acknowledged")
    cluster.open_slot()
    cluster.migrate("{b}key")
    lose_data(target)
    target.start()
    equal(call(cluster, "GET", "{b}key"), b"acknowledged")
