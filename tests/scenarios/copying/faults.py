"""A copy applies every change once, although processes are killed and slots move on both sides."""

import random
import signal
import types

import pytest

from support.all_types import link_is_up
from support.backups import new_path, new_server, restore, send
from support.cluster import node_id, redis_cli
from support.copies import (
    SOURCE,
    EqualShards,
    Follower,
    assert_same,
    covered_ranges,
    cut_over,
    follow,
    primaries_of,
    sides,
    time_text,
    writes_to,
)
from support.group import Group
from support.process import Server, end_all
from support.scenario import equal
from support.shards import SLOT, cut_replication
from support.slots import key_slot
from support.wait import eventually

SETTINGS = {"seeds": 1, "seed": 0, "slots": 200, "keys": 10_000}


def snapshots(follower):
    return follower.output().count("Reading a snapshot")


def move_slots(cluster, writes):
    cluster.move_by_keys(key_slot("f"), cluster.target)
    writes.wait_for_writes(50, 120)
    cluster.move_atomically(SLOT - 100, SLOT + 700, cluster.target)
    writes.wait_for_writes(50, 120)


def copy_through_faults(options, source, url, kill_source_primary):
    """A new snapshot would hide a wrong resumption, so only a failover of the source may need one, and that comes first."""
    target = EqualShards(options.server, 2)
    replica = target.add_replica(target.target)
    with writes_to(source) as writes:
        writes.wait_for_writes(100, 120)
        follower = follow(options, url, target, "--read-only")
        kill_source_primary()
        writes.wait_for_writes(100, 120)
        wait_for_copy(source, target, 1)
        expected = snapshots(follower)
        if isinstance(source, EqualShards):
            move_slots(source, writes)
        move_slots(target, writes)
        wait_for_copy(source, target, 2)

        follower.kill()
        target.move_atomically(0, 2000, target.target)
        writes.wait_for_writes(100, 120)
        follower.start().reports()

        cut_replication(replica)
        writes.wait_for_writes(100, 120)
        wait_for_copy(source, target, 3)
        target.replace_primary(target.target, replica)
        writes.wait_for_writes(100, 120)
    cut_over(options, url, target)
    follower.ends()
    assert_same(source, target)
    equal(snapshots(follower), expected, "snapshots")


def wait_for_copy(source, target, step):
    """The last value comes in a later round than all that has happened before the call."""
    reader, writer = (side.primary_of(SLOT) if isinstance(side, EqualShards) else primaries_of(side)[0] for side in (target, source))
    for text in (f"{step}a", f"{step}b", f"{step}c"):
        writer.call("SET", "{b}step", text)
        eventually(lambda: reader.call("GET", "{b}step") == text.encode(), 90, "the copy catches up")


def copy_a_cluster(options, binary):
    source = EqualShards(binary, 3)
    replica = source.add_replica(source.source)
    if "valkey" in binary:
        source.add_replica(source.target)  # CLUSTER SETSLOT then waits for replicas
    copy_through_faults(options, source, source, lambda: source.replace_primary(source.source, replica))


@pytest.mark.release
def test_a_tessera_cluster(options):
    copy_a_cluster(options, options.server)


@pytest.mark.release
@pytest.mark.against("redis-8", "valkey")
def test_a_cluster_of_another_vendor(options):
    copy_a_cluster(options, options.reference)


@pytest.mark.release
@pytest.mark.against("redis-6.2", "valkey")
def test_a_single_server(options):
    source = Server(options.reference, appendonly="yes", **SOURCE).start()
    copy_through_faults(options, source, source, lambda: (source.kill(), source.start()))


@pytest.mark.extended
def test_a_sentinel_setup(options):
    primary, target = Server(options.reference, **SOURCE).start(), new_server(options)
    replica = Server(options.reference, replicaof=[primary.host, primary.port], **SOURCE).start()
    eventually(lambda: link_is_up(replica), 60, "the replica is in sync")
    sentinel = Server(options.reference, sentinel=[], save=None)
    sentinel.config_file = sentinel.path("sentinel.conf")
    with open(sentinel.config_file, "w") as file:
        file.write(f"sentinel monitor shop {primary.host} {primary.port} 1\n")
    secret = sentinel.path("password")
    with open(secret, "w") as file:
        file.write("of-sentinels")
    url, source = f"redis+sentinel://{sentinel.start().address}/shop", types.SimpleNamespace(servers=[primary, replica])
    follower = follow(options, url, target)
    with primary.client() as client:
        equal(client.pipeline([("INCR", "n"), ("WAIT", 1, 0), ("WAIT", 2, 300)]), [1, 1, 1], "the follower does not count")
    with writes_to(source) as writes:
        writes.wait_for_writes(100, 120)
        eventually(lambda: sentinel.call("SENTINEL", "REPLICAS", "shop"), 60, "the Sentinel knows the replica")
        primary.kill()
        eventually(lambda: sentinel.client()("SENTINEL", "FAILOVER", "shop") == b"OK", 60, "the failover starts")
        follower.reports(replica.address)
        writes.wait_for_writes(100, 120)
    sentinel.call("ACL", "SETUSER", "default", ">of-sentinels")
    cut_over(options, url, target, exit_code=3, says="NOAUTH")
    cut_over(options, url, target, "--from-sentinel-password-file", secret)
    assert_same(source, target)


@pytest.mark.release
def test_failover_groups_lose_the_nodes_that_were_named(options):
    groups = [Group(options.server, cluster_node_timeout=30_000, target_sync_replicas=-1, **SOURCE).start() for _ in range(2)]
    source, target = (types.SimpleNamespace(servers=group.nodes) for group in groups)
    follower = follow(options, *(group.primary() for group in groups), "--read-only")
    for group in groups:
        with writes_to(source) as writes:
            writes.wait_for_writes(100, 120)
        group.primary().terminate()
        group.primary()
    cut_over(options, source, target)
    follower.ends()
    assert_same(source, target)


@pytest.mark.release
@pytest.mark.long_form(10, slots=3400, keys=50_000)
@pytest.mark.against("redis-8")
def test_redis_cli_reshards_both_sides_under_a_copy_and_a_backup(options):
    keys, path, restored = options.keys, new_path(), new_server(options)
    source, target = EqualShards(options.reference, 3), EqualShards(options.server, 3)
    for node in source.servers:
        node.client().pipeline(("SET", f"fixed:{i}", i) for i in range(keys))
    follower = follow(options, source, target)
    Follower(options.server, "backup", path, "--address", source.source.address).reports("covers the time")
    with writes_to(source):
        for cluster in (source, target):
            redis_cli("--cluster", "reshard", cluster.source.address, "--cluster-from", node_id(cluster.source), "--cluster-to", node_id(cluster.target),
                      "--cluster-slots", options.slots, "--cluster-yes")  # fmt: skip
    cut_over(options, source, target)
    assert_same(source, target)
    equal(snapshots(follower), 3)
    for first, last in covered_ranges(options, path):
        for step in range(int((last - first) * 4) + 1):
            restore(options, path, restored, "--overwrite", "--match", "fixed:*", "--until", time_text(first + step / 4))
            equal(restored.call("DBSIZE"), keys)


@pytest.mark.release
def test_shards_of_the_target_resume_from_different_positions(options):
    source, target = new_server(options, **SOURCE), EqualShards(options.server, 2)
    target.target.call("CONFIG", "SET", "appendonly", "yes")
    eventually(lambda: target.target.info("persistence")["aof_rewrite_in_progress"] == "0", 60, "the AOF is written")
    with writes_to(source) as writes:
        follower = follow(options, source, target)
        target.source.call("SAVE")
        writes.wait_for_writes(100, 120)
        wait_for_copy(source, target, 1)
        for process in (follower, *target.servers):
            process.kill()
        target.source.start()
        target.target.start(appendonly="yes")
        follower.start().reports("Resuming").reports()
        second = follow(options, source, target)
        follower.ends("has taken over", exit_code=1)
    cut_over(options, source, target)
    assert_same(source, target)
    equal(snapshots(follower) + snapshots(second), 1)


@pytest.mark.extended
def test_the_target_stays_readable_while_a_shard_starts_again(options):
    source, target = new_server(options, repl_backlog_size=16384), new_server(options)
    send(source, [("DEBUG", "POPULATE", 1000), ("SET", "gone", 1)])
    follower = follow(options, source, target)
    follower.kill()
    send(source, [("DEL", "gone"), *(("SET", "filler", "x" * 50_000) for _ in range(40)), ("CONFIG", "SET", "rdb-key-save-delay", 300)])
    follower.start().reports("no longer has the missing changes")
    with target.client() as client:
        while "has caught up" not in follower.output()[follower.seen :]:
            assert client("DBSIZE") > 1000 and follower.process.poll() is None
    assert_same(source, target)

    target.call("FLUSHALL")
    follower.reports("the target has lost changes").reports()
    target.call("LPUSH", "n", "foreign")
    source.call("INCR", "n")
    follower.reports("WRONGTYPE").reports()
    assert_same(source, target)


@pytest.mark.extended
def test_the_source_closes_an_idle_connection_during_the_snapshot(options):
    source, target = new_server(options, **SOURCE), new_server(options)
    send(source, [("DEBUG", "POPULATE", 12), ("CONFIG", "SET", "rdb-key-save-delay", 100_000)])
    follower = Follower(options.server, "copy", *sides(source, target)).reports("Reading a snapshot")
    source.call("CLIENT", "KILL", "TYPE", "normal")  # as its `timeout` does
    assert "Lost the connection" not in follower.reports().output()


def test_a_target_without_enough_memory(options):
    source, target = new_server(options), new_server(options)
    follower = follow(options, source, target)
    target.call("CONFIG", "SET", "maxmemory", 1)
    source.call("INCR", "n")
    follower.reports("OOM")
    target.call("CONFIG", "SET", "maxmemory", 0)
    wait_for_copy(source, target, 1)
    assert_same(source, target)
    target.call("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", 1)
    source.call("INCR", "n")
    follower.reports("has evicted keys")


def test_a_replica_that_is_reset_is_no_target_any_more(options):
    target = EqualShards(options.server, 1)
    follow(options, new_server(options), target, "--read-only")
    replica = target.add_replica(target.source)
    equal(replica.call("COPY-STATE")[0], b"read-only")
    replica.call("CLUSTER", "RESET")
    eventually(lambda: replica.call("COPY-STATE")[:2] == [b"", b""], 30, "the positions are gone")


@pytest.mark.extended
def test_a_copy_starts_during_a_migration_and_finds_a_new_shard(options):
    source, target = EqualShards(options.server, 2), new_server(options)
    send(source.source, [*(("RPUSH", f"{{b}}{i}", i) for i in range(3)), *(("SET", f"{{f}}{i}", str(i) * 500_000) for i in range(15))])
    source.open_slot()
    source.migrate("{b}0")
    follower = follow(options, source, target)
    equal(target.call("DBSIZE"), 18)
    source.migrate("{b}1", "{b}2")
    source.close_slot()
    source.wait_until_agreed()
    new = source.add_server(options.server)
    for server in source.servers[:2]:
        new.call("CLUSTER", "MEET", server.host, server.port)
    source.wait_until_agreed()
    source.move_atomically(0, SLOT - 1, new)
    new.call("DEL", "{f}0")
    cut_over(options, source, target)
    assert_same(source, target)
    assert "again" not in follower.output()


def move_slots_at_random(options, binary, seed):
    chance, source, target = random.Random(seed), EqualShards(binary, 3), EqualShards(options.server, 2)
    follower = Follower(options.server, "copy", *sides(source, target))
    with writes_to(source) as writes:
        writes.wait_for_writes(100, 120)
        for _ in range(8):
            cluster, slot = chance.choice([source, source, target]), key_slot(chance.choice("bf"))
            to = chance.choice([node for node in cluster.servers if node is not cluster.primary_of(slot)])
            follower.process.send_signal(chance.choice([signal.SIGSTOP, signal.SIGCONT]))
            if chance.random() < 0.5:
                cluster.move_atomically(slot, slot, to)
            else:
                cluster.move_by_keys(
                    slot, to, lambda: (follower.kill(), follower.start()) if chance.random() < 0.05 else writes.wait_for_writes(1, 120)
                )
    follower.process.send_signal(signal.SIGCONT)
    wait_for_copy(source, target, 1)
    cut_over(options, source, target)
    assert_same(source, target)


@pytest.mark.release
@pytest.mark.seeded
@pytest.mark.long_form(5, seeds=30)
@pytest.mark.against("redis-8")
def test_slots_move_back_and_forth_while_the_tool_is_stopped_or_killed(options):
    for seed in range(options.seed, options.seed + options.seeds):
        print(f"seed {seed}")
        move_slots_at_random(options, options.reference if seed % 2 else options.server, seed)
        end_all()
