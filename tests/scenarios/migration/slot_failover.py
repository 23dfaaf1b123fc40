"""Failovers during and right after the move of a slot: open slots carry on, and no node keeps keys that have moved away."""

import os
import shutil

import pytest

from support.cluster import fast_failure_detection, node_id, nodes_seen_by
from support.scenario import contains, equal, program_from
from support.shards import SLOT, Shards, cut_replication, keys_in_slot, marks, owner_seen_by
from support.wait import eventually


def check_promoted_replica_drops_moved_keys(options, keys, restart):
    shards = Shards(options.server)
    replica = shards.add_replica(shards.source)
    shards.source.call("EVAL", f"for i = 1, {keys} do redis.call('SET', '{{b}}' .. i, i) end", 1, "b")
    shards.source.call("SET", "f", "stays")
    shards.wait_until_replicas_have_all()
    cut_replication(replica)  # the source's deletions never arrive
    shards.move()
    eventually(lambda: owner_seen_by(replica) == node_id(shards.target), 30, "the replica knows the new owner")
    if restart:
        shards.source.kill()
        replica.terminate()
        replica.start()
        equal(keys_in_slot(replica), keys)
        replica.call("CLUSTER", "FAILOVER", "TAKEOVER")
    else:
        with fast_failure_detection(shards.servers):
            shards.fail_over(shards.source, replica)
    eventually(lambda: keys_in_slot(replica) == 0, 20, "the promoted replica drops the keys")
    eventually(lambda: replica.info("persistence")["aof_rewrite_in_progress"] == "0", 60)
    replica.kill()
    replica.start()
    shards.wait_until_agreed()
    equal((replica.call("KEYS", "*"), marks(replica)), ([b"f"], []))


@pytest.mark.threads
def test_a_promoted_replica_drops_the_keys_of_a_slot_that_has_moved(options):
    check_promoted_replica_drops_moved_keys(options, 1000, restart=False)


@pytest.mark.extended
def test_a_replica_remembers_over_a_restart_which_slots_have_moved(options):
    check_promoted_replica_drops_moved_keys(options, 5000, restart=True)


@pytest.mark.extended
def test_a_source_that_died_after_the_hand_over_returns_to_its_own_shard(options):
    shards = Shards(options.server)
    source, replica = shards.source, shards.add_replica(shards.source)
    source.call("CLUSTER", "SAVECONFIG")
    shutil.copy(source.path("nodes.conf"), source.path("before"))
    shards.move()
    with fast_failure_detection(shards.servers):
        shards.fail_over(source, replica)
    shutil.copy(source.path("before"), source.path("nodes.conf"))  # as if it had died before it could save the change
    # It learns of its successor first, and loses its last slot to the target.
    shards.target.stop()
    source.start()
    eventually(lambda: owner_seen_by(source, 0) == node_id(replica), 30, "it knows its successor")
    shards.target.cont()
    eventually(lambda: source.info("replication").get("master_link_status") == "up", 60, "it follows a primary")
    equal(nodes_seen_by(source)[node_id(source)].primary_id, node_id(replica))
    equal(shards.target.info("stats")["sync_full"], "0")


def half_move(shards):
    shards.source.call("MSET", "{b}moved", 1, "{b}stays", 2)
    shards.open_slot()
    shards.migrate("{b}moved")


def check_move_carries_on(shards):
    source, target = shards.source, shards.target
    eventually(lambda: marks(source) == [f"[{SLOT}->-{node_id(target)}]"], 10, "the source's mark names the target")
    eventually(lambda: marks(target) == [f"[{SLOT}-<-{node_id(source)}]"], 10, "the target's mark names the source")
    with source.client() as client, target.client() as other:
        equal(client("GET", "{b}stays"), b"2")
        equal(client("GET", "{b}moved"), f"ASK {SLOT} {target.address}".encode())
        equal(other("GET", "{b}moved"), f"MOVED {SLOT} {source.address}".encode())
        equal(other.pipeline([["ASKING"], ["GET", "{b}moved"]]), [b"OK", b"1"])
    shards.migrate("{b}stays")
    shards.close_slot()
    shards.wait_until_agreed()  # no node has an open slot
    equal(target.call("MGET", "{b}moved", "{b}stays"), [b"1", b"2"])


def test_a_move_carries_on_after_failovers_of_source_and_target(options):
    shards = Shards(options.server)
    of_source, of_target = shards.add_replica(shards.source), shards.add_replica(shards.target)
    half_move(shards)
    shards.wait_until_replicas_have_all()
    with fast_failure_detection(shards.servers):
        shards.fail_over(shards.source, of_source)
        shards.fail_over(shards.target, of_target)
    check_move_carries_on(shards)


def test_a_move_carries_on_after_manual_failovers_to_and_fro(options):
    shards = Shards(options.server, cluster_manual_failover_timeout=600_000)
    pairs = [(primary, shards.add_replica(primary)) for primary in (shards.source, shards.target)]
    half_move(shards)
    for primary, replica in pairs:
        for new, old in ((replica, primary), (primary, replica)):
            for server in shards.servers:
                eventually(lambda: nodes_seen_by(server)[node_id(new)].primary_id == node_id(old), 60, f"{server} knows the roles")
            shards.wait_until_replicas_have_all()
            new.call("CLUSTER", "FAILOVER")
            eventually(lambda: old.info("replication")["role"] == "slave", 90, f"{new} takes over")
            eventually(lambda: marks(old), 30, "the former primary has the mark again")
    check_move_carries_on(shards)


def test_redis_cli_finishes_a_move_after_a_failover(options):
    shards = Shards(options.server)
    replica, _ = shards.add_replica(shards.source), shards.add_replica(shards.target)
    half_move(shards)
    shards.wait_until_replicas_have_all()
    failed = shards.source
    with fast_failure_detection(shards.servers):
        shards.fail_over(failed, replica)
    failed.start()
    eventually(lambda: failed.info("replication").get("master_link_status") == "up" and marks(failed), 60, "it returns as a replica")
    shards.redis_cli("--cluster", "fix", replica.address, check=False)
    shards.wait_until_agreed()
    equal(shards.primary_of(SLOT).call("MGET", "{b}moved", "{b}stays"), [b"1", b"2"])  # it may choose either node


@pytest.mark.extended
def test_replicas_know_open_slots_after_a_full_sync_and_a_restart(options):
    shards = Shards(options.server, appendonly="no")
    of_source, of_target = shards.add_replica(shards.source), shards.add_replica(shards.target)
    eventually(lambda: os.path.exists(of_source.path("dump.rdb")))
    of_source.kill()
    os.remove(of_source.path("dump.rdb"))
    half_move(shards)
    of_source.start()
    shards.wait_until_replicas_have_all()
    of_target.call("SAVE")
    of_target.terminate()
    of_target.start()
    shards.wait_until_replicas_have_all()
    equal((shards.source.info("stats")["sync_full"], shards.target.info("stats")["sync_full"]), ("2", "1"))
    with fast_failure_detection(shards.servers):
        shards.fail_over(shards.target, of_target)
        shards.fail_over(shards.source, of_source)
    check_move_carries_on(shards)


def test_replicas_redirect_reads_and_forget_closed_slots(options):
    shards = Shards(options.server)
    of_source, of_target = shards.add_replica(shards.source), shards.add_replica(shards.target)
    half_move(shards)
    shards.wait_until_replicas_have_all()
    moved = f"MOVED {SLOT} {shards.source.address}".encode()
    with of_source.client() as client, of_target.client() as other:
        equal(client("GET", "{b}moved"), moved)
        client.ok("READONLY")
        equal([client("GET", "{b}stays"), client("GET", "{b}moved")], [b"2", f"ASK {SLOT} {shards.target.address}".encode()])
        equal(other.pipeline([["ASKING"], ["GET", "{b}moved"]])[1], moved)
        other.ok("READONLY")
        equal(other.pipeline([["ASKING"], ["GET", "{b}moved"], ["ASKING"], ["SET", "{b}moved", 3]])[1::2], [b"1", moved])
        contains(client("CLUSTER", "SETSLOT", SLOT, "STABLE"), b"only with masters")
    # One replica gets the command, the other misses it and needs a full sync.
    of_source.kill()
    for server in (shards.source, shards.target):
        server.call("CLUSTER", "SETSLOT", SLOT, "STABLE")
    of_source.start()
    shards.wait_until_agreed()
    for server in shards.servers:
        server.kill()  # a rewrite would rename and delete files
        for name in os.listdir(server.path("appendonlydir")):
            with open(server.path("appendonlydir", name), "rb") as file:
                assert b"SETSLOT" not in file.read(), "other servers could not load this AOF"


@pytest.mark.against("debian", "redis-8")
def test_replicas_that_know_no_open_slots_get_no_errors(options):
    shards = Shards(options.server)
    replica = shards.add_replica(shards.source, options.reference)
    half_move(shards)
    check_move_carries_on(shards)
    shards.wait_until_replicas_have_all()
    equal((replica.info("stats")["unexpected_error_replies"], keys_in_slot(replica)), ("0", 0))
    equal(shards.source.info("stats")["sync_full"], "1")


@pytest.mark.extended
def test_an_import_of_a_primary_that_sends_no_marks_is_not_dropped(options):
    """The slot comes back to a shard that had given it away."""
    shards = Shards(options.server, node_timeout_ms=2000, source=options.reference)
    replica = shards.add_replica(shards.source)
    shards.open_slot()
    shards.close_slot()
    shards.wait_until_agreed()
    shards.source, shards.target = shards.target, shards.source
    half_move(shards)
    shards.wait_until_replicas_have_all()
    shards.fail_over(shards.target, replica)
    check_move_carries_on(shards)


@pytest.mark.extended
def test_valkey_and_tessera_replicas_carry_on_for_each_other(options):
    valkey = program_from("TESSERA_VALKEY")
    shards = Shards(options.server, node_timeout_ms=2000, source=valkey)
    of_source, of_target = shards.add_replica(shards.source), shards.add_replica(shards.target, valkey)
    half_move(shards)
    eventually(lambda: marks(of_source), 10, "the replica has the mark from the stream")
    of_source.kill()
    shutil.rmtree(of_source.path("appendonlydir"))
    of_source.start()  # a full sync, in which Valkey puts the marks into the snapshot
    shards.wait_until_replicas_have_all()
    shards.fail_over(shards.source, of_source)
    shards.fail_over(shards.target, of_target)
    check_move_carries_on(shards)


@pytest.mark.extended
def test_a_promoted_replica_drops_what_its_redis_primary_had_half_imported(options):
    redis = program_from("TESSERA_REDIS_8")
    shards = Shards(options.server, node_timeout_ms=2000, source=redis, target=redis)
    replica = shards.add_replica(shards.target)
    shards.source.call("EVAL", "for i = 1, 2000 do redis.call('SET', '{b}' .. i, string.rep('v', 1000)) end", 1, "b")
    shards.source.call("CONFIG", "SET", "rdb-key-save-delay", 10_000)
    shards.target.call("CLUSTER", "MIGRATION", "IMPORT", SLOT, SLOT)
    eventually(lambda: keys_in_slot(replica) > 0, 30, "keys arrive")
    shards.fail_over(shards.target, replica)
    eventually(lambda: keys_in_slot(replica) == 0, 20, "the promoted replica drops the keys")
    equal((marks(replica), keys_in_slot(shards.source)), ([], 2000))
