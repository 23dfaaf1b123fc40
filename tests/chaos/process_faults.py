"""Episodes in which the processes of a cluster are killed and frozen at the worst moments."""

import shutil
from pathlib import Path

from .episode import TIMEOUT_S
from .node import wait_for
from .reshard import Reshard

# Elections


def return_in_election(e):
    e.kill(e.primaries[0])
    e.sleep(0.9 * TIMEOUT_S, 2 * TIMEOUT_S + 0.5)


def candidate_dies(e):
    primary = e.primaries[0]
    replica = e.replica_of(primary)
    e.may_lose_writes(primary)
    e.kill(primary)
    e.sleep(TIMEOUT_S + 0.3, TIMEOUT_S + 2)
    e.kill(replica)
    e.sleep(0, 1)
    e.start(replica)
    e.sleep_timeouts(0, 1)


def voter_dies(e):
    primary, voter, *_ = e.primaries
    e.kill(primary)
    e.sleep(TIMEOUT_S, TIMEOUT_S + 1.5)
    e.kill(voter)
    e.sleep(0, 1)
    e.start(voter)
    e.sleep_timeouts(0, 2)


def successor_dies(e):
    primary = e.primaries[0]
    e.may_lose_writes(primary)
    e.kill(primary)
    successor = e.wait_for_successor(primary)
    e.start(primary)
    e.sleep(0, 1)
    e.kill(successor)
    e.sleep_timeouts(0, 3)


def death_in_manual_failover(e):
    primary = e.primaries[0]
    replica = e.replica_of(primary)
    e.may_lose_writes(primary)
    e.send(replica, "CLUSTER", "FAILOVER", *e.chance.choice([(), (), ("FORCE",), ("TAKEOVER",)]))
    e.sleep(0, 0.25)
    e.kill(e.chance.choice([primary, replica, e.chance.choice(e.all_but(primary, replica))]))
    e.sleep_timeouts(0, 2)


# Several deaths


def replica_dies_twice(e):
    """The second time it may be loading or synchronising."""
    replica = e.replica_of(e.primaries[0])
    e.kill(replica)
    e.sleep_timeouts(0, 2)
    e.start(replica)
    e.sleep(0, 0.3)
    e.kill(replica)


def primary_and_replica_die(e):
    primary = e.primaries[0]
    both = e.shuffled([primary, e.replica_of(primary)])
    e.may_lose_writes(primary)
    e.kill(both[0])
    e.sleep(0, 0.05)
    e.kill(both[1])
    e.sleep_timeouts(0, 2.5)
    e.start(e.chance.choice(both))
    e.sleep_timeouts(0, 2)


def two_primaries_die(e):
    e.kill(*e.primaries[:2])
    e.sleep_timeouts(0, 2)


# Snapshots


def _kill_in_snapshot(e, command):
    node = e.world.any_node()
    e.slow_down_snapshots(node)
    e.send(node, command)
    e.sleep(0, 0.6)
    e.kill(node)
    return node


def death_in_save(e):
    _kill_in_snapshot(e, "BGSAVE")
    e.sleep_timeouts(0, 2)


def deaths_in_rewrite_and_start(e):
    node = _kill_in_snapshot(e, "BGREWRITEAOF")
    e.sleep_timeouts(0, 0.3)
    e.start(node)
    e.sleep(0, 0.1)
    e.kill(node)


def _begin_first_sync(e):
    """A replica returns without its data. Gives its primary and the replica, at a random moment of the synchronisation."""
    primary = e.primaries[0]
    replica = e.replica_of(primary)
    e.may_lose_writes(primary)
    e.slow_down_snapshots(primary)
    before = primary.info("stats")["sync_full"]
    e.kill(replica)
    e.world.note("delete the data of {}", replica)
    shutil.rmtree(replica.path("appendonlydir"))
    for file in Path(replica.directory).glob("*.rdb"):
        file.unlink()
    e.start(replica)
    wait_for(lambda: primary.info("stats")["sync_full"] != before, f"{primary} begins a full synchronisation", interval_s=0.005)
    e.sleep(0, 0.6)
    return primary, replica


def primary_dies_in_first_sync(e):
    primary, _ = _begin_first_sync(e)
    e.kill(primary)
    e.sleep_timeouts(0, 3)


def replica_dies_in_first_sync(e):
    primary, replica = _begin_first_sync(e)
    e.kill(replica)
    e.start(replica)
    e.sleep(0, 0.5)
    e.kill(e.chance.choice([primary, replica]))
    e.sleep_timeouts(0, 0.5)


def primary_freezes_in_first_sync(e):
    primary, _ = _begin_first_sync(e)
    e.freeze(primary)
    e.sleep_timeouts(0.5, 2.5)


# Frozen processes


def primary_freezes_until_replaced(e):
    e.freeze(e.primaries[0])
    e.wait_for_successor(e.primaries[0])
    e.sleep(0, 1)


def primary_of_frozen_replica_dies(e):
    primary = e.primaries[0]
    replica = e.replica_of(primary)
    e.may_lose_writes(primary)
    e.freeze(replica)
    e.sleep_timeouts(0.5, 2)
    e.kill(primary)
    e.sleep(0, 0.2)
    e.thaw(replica)
    e.sleep_timeouts(0, 3)


def two_primaries_freeze(e):
    e.freeze(*e.primaries[:2])
    e.sleep_timeouts(0.5, 3)


def all_freeze(e):
    e.freeze(*e.nodes)
    e.sleep_timeouts(0.5, 3)
    for node in e.shuffled(e.nodes):
        e.thaw(node)
        e.sleep(0, 0.2)


# A reshard that breaks off


def source_dies_in_reshard(e):
    e.kill(Reshard(e).source)
    e.sleep_timeouts(0, 3)


def target_dies_in_reshard(e):
    e.kill(Reshard(e).target)
    e.sleep_timeouts(0, 3)


def both_crash_in_reshard(e):
    e.kill(*Reshard(e).ends)
    e.sleep_timeouts(0, 0.3)


def freeze_in_reshard(e):
    e.freeze(e.chance.choice(Reshard(e).ends))
    e.sleep_timeouts(0.5, 2.5)


def any_process_faults(e):
    """Several faults of all kinds overlap."""
    e.may_lose_writes(*e.nodes)
    commands = [["BGSAVE"], ["BGREWRITEAOF"], ["CLUSTER", "FAILOVER", *e.chance.choice([(), ("FORCE",)])]]
    for _ in range(e.chance.randint(2, 6)):
        node, step = e.chance.choice(e.nodes), e.chance.choice([e.kill, e.kill, e.freeze, e.thaw, *commands])
        if not node.running():
            e.start(node)
        elif step in commands:
            e.send(node, *step)
        else:
            step(node)
        e.sleep_timeouts(0, 1.2)


EPISODES = [
    return_in_election, candidate_dies, voter_dies, successor_dies, death_in_manual_failover, replica_dies_twice, primary_and_replica_die,
    two_primaries_die, death_in_save, deaths_in_rewrite_and_start, primary_dies_in_first_sync, replica_dies_in_first_sync,
    primary_freezes_in_first_sync, primary_freezes_until_replaced, primary_of_frozen_replica_dies, two_primaries_freeze, all_freeze,
    source_dies_in_reshard, target_dies_in_reshard, both_crash_in_reshard, freeze_in_reshard, any_process_faults,
]  # fmt: skip
