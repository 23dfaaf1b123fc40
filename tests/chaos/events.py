"""The events: one function and one table entry each. The clients write all the while, and the invariants are checked afterwards."""

import signal
import time
from dataclasses import dataclass

from support.slots import key_slot
from support.slow_disk import SlowDisks

from . import bulk, faults, lasting, partitions, process_faults, reshaping, shared
from .episode import Episode
from .migration import AtomicMove, KeyMove
from .node import wait_for
from .workload import TAGS


@dataclass
class Event:
    action: object
    cluster_only: bool = False
    elections: bool = False  # it needs nodes that elect: a cluster or a failover group
    isolation: bool = False  # it needs namespaces, for a partition or a small disk
    peers: str = "without"  # runs with Redis or Valkey: "without" them, "also" with them, or "only" with them
    declared: str = "also"  # the same for a declared shape. Its plan would undo some events, or change their shards meanwhile
    synchronous: bool = True  # False: it expects writes that synchronous replication would refuse
    needs: object = None  # a further condition, as a function of the setup

    def fits(self, setup, isolated):
        return (
            self.peers != ("without" if setup.peer else "only")
            and self.declared != ("without" if setup.declared else "only")
            and (self.synchronous or not setup.synchronous)
            and (setup.elects or not self.elections)
            and (setup.cluster or not self.cluster_only)
            and (isolated or not self.isolation)
            and (not self.needs or self.needs(setup))
        )


def _any_fault(world, node):
    choices = [faults.crash, faults.die, faults.terminate, faults.freeze, faults.fail_over, faults.rewrite_aof]
    world.chance.choice(choices + [faults.isolate] * bool(world.network))(world, node)


def _tags_of(world, primary):
    return [tag for tag in TAGS if world.owner(tag) is primary]


# Replication


def _break_link(world, primary, new_history):
    """Returns when a replica has connected again."""
    counter = "sync_full" if new_history else "sync_partial_ok"
    before = primary.info("stats")[counter]
    world.note(f"{'full' if new_history else 'partial'} sync from {{}}", primary)
    if new_history:
        primary.call("DEBUG", "CHANGE-REPL-ID")
    primary.call("CLIENT", "KILL", "TYPE", "replica")
    wait_for(lambda: primary.info("stats")[counter] != before or not primary.is_primary(), f"{counter} grows at {primary}", interval_s=0.01)


def partial_sync(world):
    _break_link(world, world.any_primary(), new_history=False)


def full_sync(world):
    primary = world.any_primary()
    with faults.slow_snapshots(primary):
        _break_link(world, primary, new_history=True)
        world.deployment.settle()


def crash_in_full_sync(world):
    primary = world.any_primary()
    with faults.slow_snapshots(primary):
        _break_link(world, primary, new_history=True)
        time.sleep(world.chance.uniform(0, 0.7))
        faults.crash(world, world.replica_of(primary))


def cut_replica(world):
    tag = world.any_tag()
    primary = world.owner(tag)
    with faults.cut_off(world, primary, [world.replica_of(primary)]):
        world.workload.wait_for_writes(40, [tag])


def rolling_restart(world):
    """Each node of a shard is stopped and continues from its AOF. None may need a full synchronisation."""
    shard = world.deployment.shard_of(world.any_node())

    def full_syncs():
        return sum(node.log().count("Full resync from master") for node in shard)

    for node in shard:
        node.configure(repl_backlog_size="64mb")
        node.options["repl-backlog-size"] = "64mb"
        wait_for(node.persistence_is_idle, f"{node} has a complete AOF")
    before = full_syncs()
    for node in world.chance.sample(shard, len(shard)):
        faults.terminate(world, node)
        world.deployment.settle()
    assert full_syncs() == before, "a rolling restart has caused a full synchronisation"
    for node in shard:
        node.configure(repl_backlog_size="1mb")
        del node.options["repl-backlog-size"]


def crash_of_all(world):
    world.note("kill -9 and start " + ", ".join("{}" for _ in world.deployment.nodes), *world.deployment.nodes)
    for node in world.deployment.nodes:
        node.kill()
    for node in world.chance.sample(world.deployment.nodes, len(world.deployment.nodes)):
        world.deployment.restart(node)


def crash_of_all_with_lost_volume(world):
    """The primary that loses its volume dies first, so that its replicas' files have all that it acknowledged."""
    primary = world.any_primary()
    world.note("kill -9 {}, and erase its volume", primary)
    primary.kill()
    primary.erase_volume()
    for replica in world.deployment.siblings(primary):
        wait_for(lambda: replica.info("replication").get("master_link_status") != "up", f"{replica} has read all that {primary} sent")
        wait_for(replica.persistence_is_idle, f"{replica} has written its AOF")
    crash_of_all(world)
    world.deployment.replace_dead_primary(primary)
    world.deployment.rejoin(primary)


def _draw_host(world):
    """One node of each shard: as many primaries as the majority can spare, and replicas where they have no vote."""
    deployment, setup = world.deployment, world.setup
    shards = world.chance.sample(deployment.shards, len(deployment.shards))
    all_vote = setup.all_voters or setup.group
    spare_votes = (len(deployment.nodes if all_vote else shards) - 1) // 2
    primaries = [deployment.primary(shard) for shard in shards[:spare_votes]]
    return primaries, [] if all_vote else [world.chance.choice(deployment.replicas(shard)) for shard in shards[spare_votes:]]


def lost_host(world):
    """The other nodes have equally slow disks, which keeps the candidates in step. They restart first to get these disks."""
    deployment, disks = world.deployment, SlowDisks()
    usual_prefixes = {node: node.prefix for node in deployment.nodes}
    for node in deployment.nodes:
        node.prefix = node.prefix + disks.prefix
    crash_of_all(world)
    for node, prefix in usual_prefixes.items():
        node.prefix = prefix
    deployment.settle()
    world.workload.wait_for_writes(20)
    primaries, replicas = _draw_host(world)
    host, sync_s = primaries + replicas, world.chance.choice((0, 0.01, 0.05, 0.1, 0.2))
    others = [node for node in deployment.nodes if node not in host]
    world.note("kill -9 " + ", ".join("{}" for _ in host) + f" at once; the others' syncs take {sync_s} s", *host)
    for node in host:
        node.signal(signal.SIGKILL)
    for node in others:
        disks.slow_down(node, sync_s=sync_s)
    for node in primaries:
        deployment.replace_dead_primary(node)
    for node in others:
        disks.heal(node)
    for node in host:
        node.kill()
        deployment.restart(node)


# Disks and memory


def crash_in_rewrite(world):
    node = world.any_node()
    with faults.slow_snapshots(node):
        world.note("BGREWRITEAOF at {}", node)
        wait_for(lambda: node.call("BGREWRITEAOF"), f"{node} begins a rewrite")
        time.sleep(world.chance.uniform(0, 0.7))
        faults.crash(world, node)


def full_disk(world):
    with faults.full_disk(world, world.any_node()):
        time.sleep(world.chance.uniform(0, 1))


def hand_over_from_full_disk(world):
    primary = world.any_primary()
    with faults.full_disk(world, primary):
        wait_for(lambda: not primary.is_primary(), f"{primary} hands over")


def hand_over_to_full_disk(world):
    """The primary restarts while a replica cannot write its AOF. Then that replica crashes, and starts from what its AOF has."""
    tag = world.any_tag()
    primary = world.owner(tag)
    replica = world.replica_of(primary)
    with faults.full_disk(world, replica):
        world.workload.wait_for_writes(30, [tag])
        faults.terminate(world, primary)
        # Replication may or may not resume: a full sync can need the disk.
        time.sleep(world.chance.uniform(1, 2))
        world.note("kill -9 {}", replica)
        replica.kill()
    world.note("start {}", replica)
    world.deployment.restart(replica)


def eviction(world):
    with faults.memory_shortage(world, world.any_primary()):
        time.sleep(0.5)


def flush(world):
    """The history is judged first, because a flush destroys it."""
    world.check()
    world.workload.pause()
    world.workload.take_history()
    tag = world.any_tag()
    primary = world.owner(tag)
    tags = _tags_of(world, primary)
    commands = [["FLUSHALL"], ["FLUSHDB"]]
    if world.setup.cluster and not world.setup.peer:
        commands.append(["CLUSTER", "FLUSHSLOT", key_slot(tag)])
    command = [*world.chance.choice(commands), world.chance.choice(("SYNC", "ASYNC"))]
    prefixes = tuple(prefix.encode() for prefix in ([tag] if command[0] == "CLUSTER" else tags))
    world.note(" ".join(map(str, command)) + " at {}", primary)
    primary.call(*command)
    world.invariants.expect_flush(lambda database, key: key.startswith(prefixes) and (command[0] != "FLUSHDB" or database == 0))
    world.workload.resume()


# Slot migration


def atomic_migration(world, tag=None, target=None):
    with AtomicMove(world, tag, target) as move:
        move.complete()


def key_migration(world, tag=None, target=None):
    move = KeyMove(world, tag, target)
    move.open()
    move.move_keys(batches=2)
    world.workload.wait_for_writes(20, [move.tag])
    move.complete()


def fault_in_atomic_migration(world):
    with AtomicMove(world) as move:
        victim = move.any_participant()
        move.begin()
        time.sleep(world.chance.choice((0, 0.003, 0.01, 0.03, 0.1)))
        _any_fault(world, victim)


def fault_after_atomic_migration(world):
    with AtomicMove(world) as move:
        move.complete()
        _any_fault(world, move.any_participant())


def source_dies_after_migration(world):
    with AtomicMove(world) as move:
        move.complete()
        faults.die(world, move.source)


def _migration_with_cut(end):
    def action(world):
        """One end cannot reach its replicas, and dies once the migration has ended one way or the other."""
        with AtomicMove(world) as move:
            victim = getattr(move, end)
            with faults.cut_off(world, victim, world.deployment.siblings(victim)):
                move.begin()
                wait_for(lambda: move.has_arrived() or move.has_ended(), "the migration ends")
                world.note("kill -9 {}", victim)
                victim.kill()
                world.excuse_unreplicated_writes(victim)
                # The kernel would still deliver what the dead process had sent, so the network heals after the election.
                world.deployment.replace_dead_primary(victim)
            world.note("start {}", victim)
            world.deployment.restart(victim)

    return action


def eviction_in_atomic_migration(world):
    with AtomicMove(world) as move, faults.memory_shortage(world, move.source):
        move.begin()
        move.wait_until_ended()


def fault_in_key_migration(world):
    move = KeyMove(world)
    move.open()
    move.move_keys(batches=3)
    _any_fault(world, move.any_participant())
    world.deployment.settle()
    world.workload.wait_for_writes(20, [move.tag])
    move.complete()


def fault_after_key_migration(world):
    move = KeyMove(world)
    move.open()
    move.complete()
    _any_fault(world, move.any_participant())


def _migration_with_peer(to_peer):
    def action(world):
        """Both kinds of migration, between a shard whose primary is the peer and one whose primary is Tessera."""
        deployment = world.deployment
        with_peer = world.chance.choice([shard for shard in deployment.shards if any(node.is_peer for node in shard)])
        other = world.chance.choice([shard for shard in deployment.shards if shard is not with_peer])
        for shard, is_peer in ((with_peer, True), (other, False)):
            if deployment.primary(shard).is_peer != is_peer:
                faults.fail_over(world, next(node for node in shard if node.is_peer == is_peer))
                deployment.settle()
        source, target = (other, with_peer) if to_peer else (with_peer, other)
        for migrate, tag in zip((atomic_migration, key_migration), world.chance.sample(TAGS, 2)):
            if world.owner(tag) not in source:
                key_migration(world, tag, source)
                deployment.settle()
            migrate(world, tag, target)
            deployment.settle()

    return action


def _at(choose, fault):
    return lambda world: fault(world, getattr(world, choose)())


def _episodes(kind, functions, **conditions):
    """Each has the name of its function. A plan would change the shards meanwhile."""
    return {
        function.__name__.replace("_", "-"): Event(kind.event(function), cluster_only=True, declared="without", **conditions)
        for function in functions
    }


PROCESS_FAULTS = _episodes(Episode, process_faults.EPISODES)
PARTITIONS = _episodes(partitions.Partition, partitions.EPISODES, isolation=True, needs=partitions.fit)
EVENTS = {
    "atomic-migration": Event(atomic_migration, cluster_only=True, peers="also"),
    "key-migration": Event(key_migration, cluster_only=True, peers="also"),
    "migration-to-peer": Event(_migration_with_peer(to_peer=True), cluster_only=True, peers="only"),
    "migration-from-peer": Event(_migration_with_peer(to_peer=False), cluster_only=True, peers="only"),
    "manual-failover": Event(_at("any_primary", faults.fail_over), peers="also"),
    "primary-dies": Event(_at("any_primary", faults.die), peers="also"),
    "hand-over": Event(_at("any_primary", faults.terminate), peers="also"),
    "restart-replica": Event(_at("any_replica", faults.terminate), peers="also"),
    "rolling-restart": Event(rolling_restart, elections=True, declared="without"),
    "restart-from-rdb": Event(_at("any_node", faults.restart_from_rdb)),
    "crash": Event(_at("any_node", faults.crash)),
    "crash-with-long-load": Event(_at("any_primary", faults.crash_with_long_load), elections=True),
    "crash-of-all": Event(crash_of_all),
    "crash-of-all-with-lost-volume": Event(crash_of_all_with_lost_volume, elections=True, declared="without"),
    "lost-host": Event(lost_host, elections=True),
    "lost-aof": Event(_at("any_primary", faults.lose_aof), elections=True),
    "shared-settings-while-down": Event(shared.change_while_a_node_is_down, elections=True),
    "freeze": Event(_at("any_node", faults.freeze)),
    "lost-volume": Event(_at("any_node", faults.lose_volume)),
    "rewrite": Event(_at("any_node", faults.rewrite_aof)),
    "crash-in-rewrite": Event(crash_in_rewrite),
    "partial-sync": Event(partial_sync, peers="also"),
    "full-sync": Event(full_sync, peers="also"),
    "crash-in-full-sync": Event(crash_in_full_sync),
    "isolate-primary": Event(_at("any_primary", faults.isolate), isolation=True),
    "cut-replica": Event(cut_replica, isolation=True, synchronous=False),
    "full-disk": Event(full_disk, isolation=True),
    "hand-over-from-full-disk": Event(hand_over_from_full_disk, elections=True, isolation=True),
    "hand-over-to-full-disk": Event(hand_over_to_full_disk, isolation=True, synchronous=False),
    "lasting-slow-syncs": Event(lasting.event(lasting.slow_syncs)),
    "lasting-slow-writes": Event(lasting.event(lasting.slow_writes)),
    "lasting-hung-syncs": Event(lasting.event(lasting.hung_syncs)),
    "lasting-hung-disk": Event(lasting.event(lasting.hung_disk)),
    "lasting-full-disk": Event(lasting.event(lasting.full_disk), isolation=True),
    "lasting-one-way-cut": Event(lasting.event(lasting.one_way_cut), isolation=True),
    "lasting-stutter": Event(lasting.event(lasting.stuttering)),
    "lasting-wrong-clock": Event(lasting.event(lasting.wrong_clock)),
    "lasting-dead-replica": Event(lasting.event(lasting.dead_replica)),
    "eviction": Event(eviction, peers="also"),
    "flush": Event(flush, peers="also"),
    "fault-in-atomic-migration": Event(fault_in_atomic_migration, cluster_only=True, declared="without"),
    "fault-after-atomic-migration": Event(fault_after_atomic_migration, cluster_only=True, declared="without"),
    "source-dies-after-migration": Event(source_dies_after_migration, cluster_only=True, declared="without"),
    "migration-from-cut-source": Event(
        _migration_with_cut("source"), cluster_only=True, isolation=True, synchronous=False, declared="without"
    ),
    "migration-to-cut-target": Event(
        _migration_with_cut("target"), cluster_only=True, isolation=True, synchronous=False, declared="without"
    ),
    "eviction-in-atomic-migration": Event(eviction_in_atomic_migration, cluster_only=True),
    "fault-in-key-migration": Event(fault_in_key_migration, cluster_only=True),
    "fault-after-key-migration": Event(fault_after_key_migration, cluster_only=True),
    "large-values-in-atomic-migration": Event(bulk.large_values_in_atomic_migration, cluster_only=True),
    "large-values-in-key-migration": Event(bulk.large_values_in_key_migration, cluster_only=True),
    "large-values-in-files": Event(bulk.large_values_in_files),
    "backup-under-writes": Event(bulk.backup_under_writes),
    "backup-and-restore": Event(bulk.backup_and_restore),
    "refused-restore": Event(bulk.restore_into_a_shard_that_refuses_writes),
    "copy-through-failover": Event(bulk.copy_through_failover, declared="only"),
    "change-of-shape": Event(reshaping.change_of_shape, declared="only"),
    "fault-in-change-of-shape": Event(reshaping.fault_in_change_of_shape, declared="only"),
    "lost-replica-in-shrink": Event(reshaping.lost_replica_in_shrink, declared="only"),
    "shrink-without-memory": Event(reshaping.shrink_without_memory, declared="only"),
    "slots-move-together": Event(reshaping.slots_move_together, declared="only"),
    "drain": Event(reshaping.drain, declared="only"),
    "replicas-of-one-shard-die": Event(reshaping.replicas_of_one_shard_die, declared="only"),
    **PROCESS_FAULTS,
    **PARTITIONS,
}
