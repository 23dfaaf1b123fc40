"""Events of a declared shape. Each ends with the plan at `done`, because the nodes must settle afterwards."""

import contextlib
import time

from support.slots import key_slot

from . import faults
from .node import wait_for
from .setup import NODE_TIMEOUT_MS
from .workload import TAGS

# A failure is noticed within two node timeouts. A plan that reacts to it does so at once.
_REACTION_S = 3 * NODE_TIMEOUT_MS / 1000


def _declare(world, shape):
    world.note(f"declare {shape[0]} shards with {shape[1]} replicas")
    world.deployment.declare(shape, world.chance.choice([node for node in world.deployment.nodes if node.running()]))


def _declare_another_shape(world):
    deployment = world.deployment
    _declare(
        world, world.chance.choice([shape for shape in deployment.shapes_that_fit() if shape != deployment.shape] or [deployment.shape])
    )


def _grow(world):
    """Returns a shape with one shard fewer, or None if the nodes are too few for that."""
    deployment = world.deployment
    shards, replicas = max(deployment.shapes_that_fit())
    if shards == 3:
        return None
    _declare(world, (shards, replicas))
    deployment.settle()
    return shards - 1, replicas


def change_of_shape(world):
    """The spares have old functions or none."""
    world.invariants.residents.load_functions()
    _declare_another_shape(world)


def fault_in_change_of_shape(world):
    _declare_another_shape(world)
    time.sleep(world.chance.uniform(0, 2))
    fault = world.chance.choice((faults.crash, faults.terminate, faults.freeze))
    fault(world, world.chance.choice(world.deployment.nodes))


def lost_replica_in_shrink(world):
    """The replica with the last name is the one that the smaller shape has no place for."""
    if not (smaller := _grow(world)):
        return
    deployment = world.deployment
    replica = [node for node in deployment.nodes if len(deployment.shard_of(node)) > 1 and not node.is_primary()][
        -world.chance.randint(1, 2)
    ]
    deployment.nodes[0].call("CLUSTER", "PLAN", "PAUSE")
    _declare(world, smaller)
    faults.lose_volume(world, replica)
    wait_for(lambda: deployment.plan(replica)["state"] == "paused", f"{replica} has joined again")
    replica.call("CLUSTER", "PLAN", "RESUME")


def shrink_without_memory(world):
    """Each node has room for a little more than it holds, and the first slots that would move are much larger."""
    if not (smaller := _grow(world)):
        return
    deployment = world.deployment
    primaries = [deployment.primary(shard) for shard in deployment.shards]
    keys = {}
    for primary in primaries:
        keys[primary] = next(key for key in map("ballast:{}".format, range(1000)) if deployment.owns_key(primary, key))
        primary.call("SETRANGE", keys[primary], 6_000_000, "x")
    deployment.settle()

    def evicted():
        return sum(int(node.info("stats")["evicted_keys"]) for node in deployment.nodes)

    before = evicted()
    for shard in deployment.shards:
        limit = int(deployment.primary(shard).info("memory")["used_memory"]) + 4_000_000
        for node in shard:
            node.configure(maxmemory=limit, maxmemory_policy="allkeys-random")
    _declare(world, smaller)
    wait_for(lambda: deployment.plan(primaries[0])["state"] in ("waiting", "done"), "the plan stops")
    assert evicted() == before, "the plan has caused evictions"
    for node in deployment.nodes:
        faults.restore_memory_limit(world, node)
    deployment.settle()
    for key in keys.values():
        assert deployment.owner_of_key(key).call("DEL", key) == 1, f"{key} is lost"


def slots_move_together(world):
    """The group has a slot that is being written. Its owner fails when the moves begin."""
    deployment = world.deployment
    keys = [f"{{{world.any_tag()}}}group", *(f"group:{world.chance.random()}" for _ in range(5))]

    def switch(value):
        for node in deployment.nodes:
            node.configure(cluster_colocate_slots=value)

    def use_keys():
        # In parallel, so that the group is busy enough on a slow machine.
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(deployment.nodes[0].client(proxy=True)) for _ in range(10)] * 10
            for client in clients:
                client.send("EXISTS", *keys)
            for client in clients:
                client.read()
        return [deployment.owner(key_slot(key)) for key in keys]

    before = use_keys()
    switch("yes")
    wait_for(lambda: use_keys() != before or len(set(before)) == 1, "a slot of the group moves")
    world.chance.choice((faults.crash, faults.terminate))(world, deployment.owner(key_slot(keys[0])))
    deployment.settle()
    switch("yes")
    wait_for(lambda: len(set(use_keys())) == 1, "the group is on one shard")
    switch("no")


def drain(world):
    deployment = world.deployment
    node = world.any_node()
    world.note("drain {}", node)

    def answer():
        with node.client() as client:
            reply = client("CLUSTER", "DRAIN")
        return (reply == b"DRAINED" or reply.startswith(b"ERR cannot drain")) and reply

    reply = wait_for(answer, f"{node} is drained", interval_s=0.2)
    world.note(reply.decode())
    has_spare = len(deployment.nodes) > sum(map(len, deployment.shards))
    assert reply == b"DRAINED" or not has_spare, "a spare could have taken its place"
    world.workload.wait_for_writes(10)
    faults.terminate(world, node)


def replicas_of_one_shard_die(world):
    """The plan may repair that shard with the replicas of the others, but must not stop those."""
    deployment = world.deployment
    shard = deployment.shard_of(world.any_primary())
    other_tags = [tag for tag in TAGS if world.owner(tag) not in shard]
    replicas = deployment.replicas(shard)
    for replica in replicas:
        world.note("kill -9 {}", replica)
        replica.kill()
    time.sleep(_REACTION_S)
    world.workload.wait_for_writes(20, other_tags)
    for primary in [node for node in deployment.nodes if node not in shard and node.is_primary()] if world.setup.synchronous else ():
        wait_for(lambda: primary.info("replication")["sync_accepts_writes"] == "1", f"{primary} accepts writes")
    for replica in replicas:
        world.note("start {}", replica)
        deployment.restart(replica)
