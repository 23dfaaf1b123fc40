"""Faults that leave a node half alive, and last. probes.py checks the service meanwhile.

Each fault is a context manager. It begins the fault at a node, and yields the nodes that are sick then.
"""

import contextlib
import functools
import time
from collections.abc import Callable, Iterator

from support.background import Background
from support.clocks import settable_clocks, shift_clocks
from support.resp import ReplyError
from support.slow_disk import HUNG, SlowDisks

from . import faults
from .node import Node
from .probes import Probes
from .setup import NODE_TIMEOUT_MS
from .workload import TAGS
from .world import World

Sick = Iterator[list[Node]]
Fault = Callable[[World, Node], contextlib.AbstractContextManager[list[Node]]]

_TIMEOUT_S = NODE_TIMEOUT_MS / 1000


def _restart_with(world: World, node: Node, prefix: list[str]) -> None:
    """Only these events preload a library, because it hides system calls from the sanitizers. The node keeps its role."""
    was_primary = node.is_primary()
    usual, node.prefix = node.prefix, node.prefix + prefix
    faults.terminate(world, node)
    node.prefix = usual
    world.deployment.settle()
    if was_primary and not node.is_primary():
        faults.fail_over(world, node)
        world.deployment.settle()


def _expect_hand_over(world: World, node: Node, tags: list[str]) -> None:
    """`tags` are those that the node had."""
    setup = world.setup
    if tags and setup.elects and (setup.min_sync_replicas or 0) < len(world.deployment.siblings(node)):
        world.workload.wait_for_writes(20, tags)


def _tags_of(world: World, node: Node) -> list[str]:
    return [tag for tag in TAGS if world.owner(tag) is node]


@contextlib.contextmanager
def _delayed_disk(world: World, node: Node, **delays: float) -> Sick:
    disks = SlowDisks()
    _restart_with(world, node, disks.prefix)
    tags = _tags_of(world, node)
    world.note(f"slow down the disk of {{}}: {', '.join(f'{name} {value:g}' for name, value in delays.items())}", node)
    disks.slow_down(node, **delays)
    if world.chance.random() < 0.5:
        with contextlib.suppress(ReplyError):  # one may be running
            node.call("BGREWRITEAOF")
    yield [node]
    _expect_hand_over(world, node, tags)
    world.note("heal the disk of {}", node)
    disks.heal(node)


slow_syncs = functools.partial(_delayed_disk, sync_s=_TIMEOUT_S / 4)
slow_writes = functools.partial(_delayed_disk, write_s=_TIMEOUT_S / 20)
hung_syncs = functools.partial(_delayed_disk, sync_s=HUNG)
hung_disk = functools.partial(_delayed_disk, sync_s=HUNG, write_s=HUNG, change_s=HUNG)


@contextlib.contextmanager
def full_disk(world: World, node: Node) -> Sick:
    tags = _tags_of(world, node)
    with faults.full_disk(world, node):
        yield [node]
        _expect_hand_over(world, node, tags)


@contextlib.contextmanager
def one_way_cut(world: World, node: Node) -> Sick:
    other = world.chance.choice([other for other in world.deployment.nodes if other is not node])
    primaries = [end for end in (node, other) if end.is_primary()]
    world.note("drop the packets from {} to {}", node, other)
    world.network.cut([(node.place, other.place)])
    yield [node, other]
    world.note("heal the network")
    world.network.heal()
    world.deployment.settle()
    for primary in primaries:
        if not primary.is_primary():
            world.excuse_unreplicated_writes(primary)


class _Stutter(Background):
    def __init__(self, node: Node) -> None:
        super().__init__()
        self._node = node

    def work(self) -> None:
        while not self.stopping.is_set():
            self._node.stop()
            self.stopping.wait(_TIMEOUT_S / 4)
            self._node.cont()
            time.sleep(0.005)


@contextlib.contextmanager
def stuttering(world: World, node: Node) -> Sick:
    world.note("let {} run for 1 % of the time", node)
    with _Stutter(node):
        yield [node]
    world.note("let {} run", node)


@contextlib.contextmanager
def wrong_clock(world: World, node: Node) -> Sick:
    _restart_with(world, node, settable_clocks())
    shift_s = world.chance.choice((-3600, 3600))
    world.note(f"shift the wall clock of {{}} by {shift_s} s", node)
    shift_clocks(node, wall_s=shift_s)
    yield []
    world.note("correct the wall clock of {}", node)
    shift_clocks(node)


@contextlib.contextmanager
def dead_replica(world: World, node: Node) -> Sick:
    """It stops first, so that requests are waiting for it when it dies."""
    replica = world.replica_of(node) if node.is_primary() else node
    world.note("SIGSTOP and kill -9 {}", replica)
    replica.stop()
    time.sleep(0.3)
    replica.kill()
    yield [replica]
    world.note("start {}", replica)
    world.deployment.restart(replica)


def event(fault: Fault) -> Callable[[World], None]:
    def action(world: World) -> None:
        deployment = world.deployment
        node = world.any_primary() if world.chance.random() < 0.7 else world.any_replica()
        owners = {tag: world.owner(tag) for tag in TAGS}
        with fault(world, node) as sick:
            # With synchronous replication, a primary depends on its replicas.
            affected = [member for end in sick for member in deployment.shard_of(end)] if world.setup.synchronous else sick
            healthy_tags = [tag for tag in TAGS if owners[tag] not in affected]
            answering = [end for end in sick if end.running() and fault is not stuttering]
            with Probes([other for other in deployment.nodes if other not in sick], answering, healthy_tags).running():
                world.workload.wait_for_writes(20, healthy_tags)

    return action
