"""Runs in which every node is full, and has a hard memory limit of 1.25 times maxmemory plus 64 MB. See README.md."""

import contextlib
import random
import time

from support.memory_group import MemoryGroup
from support.peak_memory import MB
from support.readers import SteadyReader, stuck_client, stuck_replica
from support.slots import key_slot
from support.slow_disk import SlowDisks
from support.writer import Writer

from . import faults
from .deployment import Cluster
from .events import Event
from .full_model import Model
from .invariants import Allowances
from .migration import AtomicMove, KeyMove
from .node import wait_for
from .world import World

ROLES = ("cache", "store", "tiered")
_TAGS = [f"{{full{number}}}" for number in range(30)]
_TIERED_FACTOR = 10
# A round without new data begins with so much free, because connections and statistics count a little too.
_FREE_BYTES = MB
# A cache may evict up to half of its data for these, because their old values can fill the container.
_BORROWING_EVENTS = {"stalled-save", "slow-replica"}


def adapt(setup, role, maxmemory):
    """The options of a production server replace the stress options."""
    vars(setup).update(replicas=1, compacts=False, tiers=False, megabits=None, tls=False, tls_context=None, _tls_options={})
    setup.min_sync_replicas = 0 if setup.synchronous else None  # writes go on without the replica
    setup.memory_options = {"maxmemory": maxmemory, "maxmemory-policy": "noeviction" if role == "store" else "allkeys-lru"}
    setup.options |= {"auto-aof-rewrite-min-size": "64mb", "appendfsync": "everysec", "rdbcompression": "no"}  # the values are random
    if role == "tiered":
        setup.memory_options |= {"tiering-dir": "values", "tiering-max-size": 15 * maxmemory}


class FullWorld(World):
    """Each event concerns one shard, which gets all the writes meanwhile."""

    def __init__(self, seed, setup, logs, role):
        self.seed, self.setup, self.role = seed, setup, role
        self.maxmemory = setup.memory_options["maxmemory"]
        self.hard_limit = self.maxmemory * 5 // 4 + 64 * MB
        self.groups = [MemoryGroup(self.hard_limit) for _ in range(setup.nodes)]
        self.deployment, self.disks = Cluster(setup, logs, None), SlowDisks()
        for node, group in zip(self.deployment.nodes, self.groups):
            node.prefix = group.prefix() + self.disks.prefix
        self.model = Model(seed, _TAGS, self.deployment.nodes)
        self.allowances, self.record, self._touched = Allowances(), [], []
        self.shard, self.writer, self._began = None, None, time.monotonic()

    @property
    def primary(self):
        return self.deployment.primary(self.shard)

    def now(self):
        return time.monotonic() - self._began

    def tags_of(self, shard):
        ranges = self.deployment.myself(self.deployment.primary(shard)).ranges
        return [tag for tag in _TAGS if any(first <= key_slot(tag) <= last for first, last in ranges)]

    def start(self):
        self.deployment.start()
        for shard in self.deployment.shards:
            self._fill(shard)
        # A node takes some memory for its first redirection, which may come while another shard is filled.
        for shard in self.deployment.shards:
            self.make_room(shard, 0)

    def play(self, number, name, event):
        self.chance = random.Random(f"{self.seed}:{number}")
        self.shard = self.chance.choice(self.deployment.shards)
        self.model.busy_tags = self.tags_of(self.shard)
        self.model.adds_keys = self.role == "cache" and self.chance.random() < 0.3
        self.note(f"event {number}: {name} at {{}}{', with new keys' * self.model.adds_keys}", self.primary, indent="")
        self.resume_writes()
        try:
            event.action(self)
            self.wait_for_writes(MB)
        finally:
            self.stop_writes()
            self._check_kills()
        for shard in [shard for shard in self.deployment.shards if set(shard) & set(self._touched)]:
            self._check_after(name, shard)
            self._fill(shard)
        self._touched = []

    def finish(self):
        for shard in self.deployment.shards:
            self._check(shard, may_be_evicted=False)
        return f"{self.model.checked} values were checked"

    def resume_writes(self):
        self.writer = Writer(self.model.writes()).start()

    def stop_writes(self):
        if self.writer:
            self.writer.end()

    def wait_for_writes(self, count):
        self.writer.wait_for_writes(count, timeout_s=60 + count // MB)

    def _check_kills(self):
        for node, group in zip(self.deployment.nodes, self.groups):
            if group.kills():
                raise AssertionError(f"the kernel has killed {node} for lack of memory")

    def _check_after(self, event_name, shard):
        may_lend = self.role == "cache" and event_name in _BORROWING_EVENTS
        before = self.model.bytes_of(self.tags_of(shard))
        self._check(shard, may_be_evicted=self.model.adds_keys or may_lend)
        after = self.model.bytes_of(self.tags_of(shard))
        assert self.model.adds_keys or after >= before * 0.45, f"the cache has kept only {after} of {before} bytes"

    def _check(self, shard, may_be_evicted):
        self.deployment.settle()
        primary, tags = self.deployment.primary(shard), self.tags_of(shard)
        if may_be_evicted:
            self.make_room(shard, 0)
        self.model.check(primary, tags, may_be_evicted)
        self.deployment.wait_for_replicas(shard)
        self.model.check(*self.deployment.siblings(primary), tags)
        self._check_kills()

    def _free_bytes(self, primary, tags):
        if self.role == "tiered":
            return _TIERED_FACTOR * self.maxmemory + _FREE_BYTES - self.model.bytes_of(tags)
        memory = primary.info("memory")
        # The backlog is empty after a restart.
        unused_backlog = max(MB - int(memory["mem_replication_backlog"]), 0)
        return self.maxmemory - int(memory["used_memory"]) + int(memory["mem_not_counted_for_evict"]) - unused_backlog

    def make_room(self, shard, wanted_bytes):
        primary, tags = self.deployment.primary(shard), self.tags_of(shard)
        wait_for(primary.persistence_is_idle, f"{primary} ends its snapshots")
        while (missing := wanted_bytes + _FREE_BYTES - self._free_bytes(primary, tags)) > 0:
            self.model.delete(primary, tags, missing // 2)

    def _fill(self, shard):
        """Until the shard evicts keys, refuses writes, or has ten times its maxmemory."""
        primary, tags = self.deployment.primary(shard), self.tags_of(shard)

        def signs_of_fullness():
            return primary.info("stats")["evicted_keys"], self.model.refusals

        before = signs_of_fullness()
        while self._free_bytes(primary, tags) > _FREE_BYTES if self.role == "tiered" else signs_of_fullness() == before:
            for _ in range(1 + self.maxmemory // (4 * MB)):
                wait_for(lambda: self.model.add(tags) or signs_of_fullness() != before, f"{primary} answers writes")
        self.deployment.settle()
        self.make_room(shard, 0)
        if self.role == "cache":
            self.model.check(primary, tags, may_be_evicted=True)


def _flood(world):
    """More bytes than the hard limit leaves beyond maxmemory."""
    world.wait_for_writes(world.hard_limit - world.maxmemory + 8 * MB)


def slow_saves(world):
    for node in world.shard:
        wait_for(node.persistence_is_idle, f"{node} is ready for a rewrite")
        world.disks.slow_down(node, write_s=0.003)
        for command in ("BGREWRITEAOF", "BGSAVE"):
            wait_for(lambda: node.call(command), f"{node} accepts {command}")
    world.wait_for_writes(world.maxmemory)
    for node in world.shard:
        world.disks.heal(node)


def stalled_save(world):
    primary = world.primary
    primary.configure(rdb_key_save_delay=1_000_000)
    wait_for(lambda: primary.call("BGSAVE"), f"{primary} accepts BGSAVE")
    primary.configure(rdb_key_save_delay=0)
    _flood(world)
    with primary.client() as client:
        client("BGSAVE", "CANCEL")  # it may have been dropped


def frozen_replica(world):
    replica = world.replica_of(world.primary)
    replica.stop()
    _flood(world)
    replica.cont()


def slow_replica(world):
    """A second replica reads its snapshot slowly or not at all."""
    with stuck_replica(world.primary) as replica:
        with SteadyReader(replica, MB) if world.chance.random() < 0.5 else contextlib.nullcontext():
            _flood(world)


def stuck_clients(world):
    primary, keys = world.primary, world.model.keys[world.model.busy_tags[0]]
    clients = [stuck_client(node, ("MONITOR",)) for node in world.shard]
    clients += [stuck_client(primary, *(key.read() for key in world.chance.choices(keys, k=3000))) for _ in range(6)]
    world.wait_for_writes((world.hard_limit - world.maxmemory) // 2)  # MONITOR shows most bytes as four
    for client in clients:
        client.close()


def _prepare_move(world, kind):
    """The slot goes to the shard with the fewest tags, which gets room for it."""
    target = min((shard for shard in world.deployment.shards if shard is not world.shard), key=lambda shard: len(world.tags_of(shard)))
    tag = min(world.model.busy_tags, key=lambda tag: world.model.bytes_of([tag]))
    world.stop_writes()
    world.make_room(target, world.model.bytes_of([tag]) * 5 // 4)
    world.resume_writes()
    return kind(world, tag, target)


def atomic_migration(world):
    _prepare_move(world, AtomicMove).complete()


def key_migration(world):
    move = _prepare_move(world, KeyMove)
    move.open()
    move.complete()


def primary_dies(world):
    """Asynchronous replication may lose the last writes, so there are none in that instant."""
    primary = world.primary
    world.wait_for_writes(4 * MB)
    if not world.setup.synchronous:
        world.stop_writes()
        world.deployment.settle()
        primary.kill()
        world.resume_writes()
    faults.die(world, primary)


FULL_EVENTS = {
    "slow-saves": Event(slow_saves),
    "stalled-save": Event(stalled_save),
    "frozen-replica": Event(frozen_replica),
    "slow-replica": Event(slow_replica),
    "stuck-clients": Event(stuck_clients),
    "atomic-migration": Event(atomic_migration),
    "key-migration": Event(key_migration),
    "manual-failover": Event(lambda world: faults.fail_over(world, world.primary)),
    "primary-dies": Event(primary_dies),
}
