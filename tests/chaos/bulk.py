"""Events that copy much data: large values on slow links, backup, restore and copy."""

import contextlib
import os

from support.cluster_tool import start_tool
from support.copies import EqualShards, Follower
from support.large_values import digests, write_large_values
from support.process import temporary_directory
from support.resp import Error
from support.wait import TimedOut

from . import faults
from .contents import differences, read_contents
from .migration import AtomicMove, KeyMove
from .node import DISK_MEGABYTES, PATIENCE_S, wait_for
from .setup import NODE_TIMEOUT_MS

_SLOW_MEGABITS = 100
_LARGE_DISK_MEGABYTES = 1000
_DEFAULT_NODE_TIMEOUT_MS = 15000


@contextlib.contextmanager
def _default_node_timeout(world):
    """A replica must confirm a write within half the node timeout. Tens of megabytes take longer than the short one of these runs."""
    nodes = world.deployment.nodes if world.setup.synchronous else []
    for node in nodes:
        node.configure(cluster_node_timeout=_DEFAULT_NODE_TIMEOUT_MS)
    yield
    for node in nodes:
        node.configure(cluster_node_timeout=NODE_TIMEOUT_MS)


@contextlib.contextmanager
def _large_values(world, tag):
    """Within it, the slot of the tag holds large values of every type, and its primary's link is slow."""
    deployment = world.deployment
    volumes = [node.volume for node in deployment.nodes if node.volume]
    for volume in volumes:
        volume.resize(_LARGE_DISK_MEGABYTES)
    megabytes, source = world.chance.choice((1, 15, 36)), world.owner(tag)
    world.note(f"write large values, up to {megabytes} MB, at {{}}", source)
    # The node timeout is short, and the bus shares the link with the replicas. Any node of the shard can become its primary.
    slow_nodes = deployment.shard_of(source) if world.network and world.setup.megabits else []
    for node in slow_nodes:
        world.network.throttle(node.place, None)
    element_bytes = world.chance.choice((3000, 20_000))

    def write():
        with world.owner(tag).client(timeout_s=PATIENCE_S / 2) as client:
            return digests(client, write_large_values(client, f"{tag}large:", megabytes << 20, element_bytes))

    with _default_node_timeout(world):
        expected = wait_for(write, "the large values are committed")
    keys = list(expected)
    deployment.settle()
    for node in slow_nodes:
        world.network.throttle(node.place, world.setup.megabits)
    if world.network:
        world.network.throttle(source.place, _SLOW_MEGABITS)
    yield
    deployment.settle()
    if world.network and not world.setup.megabits:
        world.network.throttle(source.place, None)
    for node in deployment.shard_of(world.owner(tag)):
        with node.client() as client:
            changed = [key for key, digest in digests(client, keys).items() if digest != expected[key]]
        assert not changed, f"these values have changed on {node}: {changed}"
    wait_for(lambda: [world.owner(tag).call("DEL", *keys)], "the large values can be deleted")
    deployment.settle()
    for node in deployment.nodes:
        wait_for(node.persistence_is_idle, f"{node} is ready for a rewrite")
        wait_for(lambda: node.call("BGREWRITEAOF") and node.call("SAVE"), f"{node} rewrites its files")
    for node in deployment.nodes:
        wait_for(node.persistence_is_idle, f"{node} ends its rewrite")
    for volume in volumes:
        wait_for(lambda: _used_megabytes(volume) < DISK_MEGABYTES / 2, "the old files are deleted")
        volume.resize(DISK_MEGABYTES)


def _used_megabytes(volume):
    status = os.statvfs(volume.path)
    return (status.f_blocks - status.f_bfree) * status.f_frsize / 2**20


def large_values_in_atomic_migration(world):
    tag = world.any_tag()
    with _large_values(world, tag), _default_node_timeout(world), AtomicMove(world, tag) as move:
        move.complete()


def large_values_in_key_migration(world):
    tag = world.any_tag()
    with _large_values(world, tag), _default_node_timeout(world):
        move = KeyMove(world, tag)
        move.open()
        move.complete()


def large_values_in_files(world):
    """A replica gets them by a full synchronisation, and the primary from its rewritten AOF."""
    tag = world.any_tag()
    with _large_values(world, tag):
        faults.lose_volume(world, world.replica_of(world.owner(tag)))
        world.deployment.settle()
        primary = world.owner(tag)
        faults.rewrite_aof(world, primary)
        faults.crash(world, primary)


def _any_address(world):
    """A replica outside a cluster or a group does not lead the tools to its primary."""
    return world.chance.choice(world.deployment.nodes) if world.setup.elects else world.any_primary()


def _run_tool(world, node, *arguments):
    """Returns None after a success, or else the tool's output."""
    setup = world.setup
    world.note(f"tessera-cluster {arguments[0]} at {{}}", node)
    tool = start_tool(setup.server, *arguments, "--address", node.address, *setup.tool_arguments(), password=setup.login and setup.login[1])
    output = tool.communicate(timeout=300)[0]
    return output if tool.returncode else None


def _assert_data(world, expected, when):
    world.deployment.settle()
    texts = differences(expected, "expected", world.invariants.read_all(), "found   ")
    assert not texts, "\n".join([f"{len(texts)} keys are wrong {when}:", *texts[:5]])


def _back_up_at_rest(world):
    """Returns the directory and the data. The shards get the same functions first, because a backup can hold only one set."""
    world.check()
    world.workload.pause()
    if not world.setup.declared:
        for shard in world.deployment.shards:
            world.deployment.primary(shard).call("FUNCTION", "FLUSH")
    data, directory = world.invariants.read_all(), os.path.join(temporary_directory(), "backup")
    failure = _run_tool(world, _any_address(world), "backup", directory)
    assert failure is None, failure
    return directory, data


def backup_and_restore(world):
    directory, data = _back_up_at_rest(world)
    tag = world.any_tag()
    world.owner(tag).call("SET", f"{tag}after the backup", 1)
    failure = _run_tool(world, _any_address(world), "restore", directory, "--overwrite")
    assert failure is None, failure
    _assert_data(world, data, "after the restore")
    world.workload.resume()


def restore_into_a_shard_that_refuses_writes(world):
    directory, data = _back_up_at_rest(world)
    primary = world.any_primary()
    world.note("{} refuses writes", primary)
    primary.configure(min_replicas_to_write=5)
    with primary.client() as client:
        assert isinstance(client("FLUSHALL"), Error)
    failure = _run_tool(world, _any_address(world), "restore", directory, "--overwrite", "--timeout", 2)
    primary.configure(min_replicas_to_write=0)
    assert failure is not None, "the restore has succeeded"
    _assert_data(world, data, f"after a restore that failed with {failure}")
    world.workload.resume()


def copy_through_failover(world):
    """The target has other hash prefixes, so the slots of the two sides do not correspond."""
    setup = world.setup
    target = EqualShards(setup.server, 2, cluster_databases=setup.databases, cluster_hash_prefixes="queue:")
    login = "{}:{}@".format(*setup.login) if setup.login else ""
    source = f"redis://{login}{_any_address(world).address}"
    arguments = [word.replace("--", "--from-", 1) if word.startswith("--") else word for word in setup.tool_arguments()]
    world.note("tessera-cluster copy --follow")
    follower = Follower(setup.server, "copy", "--from", source, *arguments, "--to", target.source.address).reports()
    faults.die(world, world.any_primary())
    world.check()
    world.workload.pause()
    expected = world.invariants.read_all()

    def wrong_keys():
        first, second = (read_contents(node, setup.databases, setup.exact_streams, True) for node in target.servers)
        return differences(expected, "source", first | second, "target")

    with contextlib.suppress(TimedOut):
        wait_for(lambda: not wrong_keys(), "", interval_s=0.5)
    assert not (texts := wrong_keys()), "\n".join([f"{len(texts)} keys are wrong in the copy:", *texts[:5], follower.output()])
    for process in (follower, *target.servers):
        process.kill()
    os.truncate(follower.path, 0)  # it would be printed after the run's summary
    world.workload.resume()


def backup_under_writes(world):
    directory = os.path.join(temporary_directory(), "backup")
    node = _any_address(world)
    failure = _run_tool(world, node, "backup", directory) or _run_tool(world, node, "restore", directory, "--check")
    assert failure is None, failure
