"""Moves the slot of one hash tag to another shard, atomically or key by key, as an operator's tool would."""

from support.resp import Error, ReplyError
from support.slots import key_slot

from .node import wait_for

_BALLAST_KEYS = 2000
_ADD_BALLAST = "for i = 1, ARGV[1] do redis.call('SET', KEYS[1] .. i, i) end return 1"
_DELETE_BALLAST = "local n = 0 for i = 1, ARGV[1] do n = n + redis.call('DEL', KEYS[1] .. i) end return n"
_ENDED = (b"success", b"failed", b"cancelled", b"canceled", b"completed")


class Move:
    def __init__(self, world, tag=None, target=None):
        self.world, self.deployment = world, world.deployment
        self.tag = tag or world.any_tag()
        self.slot = key_slot(self.tag)
        self._from = self.deployment.shard_of(world.owner(self.tag))
        self._to = target or world.chance.choice([shard for shard in self.deployment.shards if shard is not self._from])
        self._find_primaries()

    def _find_primaries(self):
        self.source, self.target = self.deployment.primary(self._from), self.deployment.primary(self._to)

    def any_participant(self):
        """Mostly one of the two primaries."""
        return self.world.chance.choice([self.source, self.target, *self._from, *self._to])

    def has_arrived(self):
        return self.deployment.owns(self.target, self.slot)


class AtomicMove(Move):
    """As a context manager it adds keys to the slot, so that the move and the source's cleanup take long enough to be interrupted."""

    def __enter__(self):
        self._run_on_ballast(_ADD_BALLAST)
        self.deployment.wait_for_replicas(self._from)
        return self

    def __exit__(self, error, *unused):
        if error is None:
            self.deployment.settle()
            self.wait_until_ended()
            self.deployment.settle()
            left = self._run_on_ballast(_DELETE_BALLAST)
            assert left == _BALLAST_KEYS, f"only {left} of {_BALLAST_KEYS} keys are left that slot {self.slot} held before it was moved"

    def _run_on_ballast(self, script):
        def run():
            return [self.world.owner(self.tag).call("EVAL", script, 1, f"{self.tag}ballast:", _BALLAST_KEYS)]

        return wait_for(run, f"slot {self.slot} accepts a script")[0]

    def _speaks_only_redis(self, node):
        return node.is_peer and self.world.setup.peer == "redis"

    def begin(self):
        self._find_primaries()
        at_target = self.world.chance.random() < 0.5
        if self.source.is_peer or self.target.is_peer:
            at_target = self.world.setup.peer == "redis"
        self.world.note(
            f"move slot {self.slot} atomically from {{}} to {{}}, asking the {'target' if at_target else 'source'}",
            self.source,
            self.target,
        )
        if at_target:
            self.target.call("CLUSTER", "MIGRATION", "IMPORT", self.slot, self.slot)
        else:
            self.source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", self.slot, self.slot, "NODE", self.target.id())

    def _jobs(self, node):
        command = ("MIGRATION", "STATUS", "ALL") if self._speaks_only_redis(node) else ("GETSLOTMIGRATIONS",)
        return [dict(zip(job[::2], job[1::2])) for job in node.call("CLUSTER", *command)]

    def has_ended(self):
        return all(job[b"state"] in _ENDED for node in (self.source, self.target) for job in self._jobs(node))

    def wait_until_ended(self):
        self._find_primaries()
        wait_for(self.has_ended, f"the migration of slot {self.slot} ends")

    def complete(self):
        """Returns as soon as the target has the slot. FLUSHDB and others end a migration, so it may take several attempts."""
        for _ in range(6):
            self.begin()
            # A job appears at the source a moment after it has appeared at the target, or the other way round.
            wait_for(lambda: self.has_arrived() or self.has_ended(), f"the migration of slot {self.slot} ends", interval_s=0.005)
            if self.has_arrived():
                return
            self.deployment.settle()
            if self.world.owner(self.tag) in self._to:
                return
        raise AssertionError(f"slot {self.slot} does not move: {self._jobs(self.source)[:1]} {self._jobs(self.target)[:1]}")


class KeyMove(Move):
    def open(self):
        self.world.note(f"move slot {self.slot} key by key from {{}} to {{}}", self.source, self.target)
        self.world.allowances.shifted_expiries = True
        self.deployment.moves_keys = True
        self._mark()

    def _mark(self):
        self.target.call("CLUSTER", "SETSLOT", self.slot, "IMPORTING", self.source.id())
        self.source.call("CLUSTER", "SETSLOT", self.slot, "MIGRATING", self.target.id())

    def move_keys(self, batches):
        """Moves this many batches of keys in each database. Returns whether no key was left."""
        login = ["AUTH2", *self.world.setup.login] if self.world.setup.login else []
        empty = True
        with self.source.client() as client:
            for database in range(self.world.setup.databases):
                client.ok("SELECT", database)
                for _ in range(batches):
                    if not (keys := client.ok("CLUSTER", "GETKEYSINSLOT", self.slot, 5)):
                        break
                    empty = False
                    reply = client("MIGRATE", self.target.host, self.target.port, "", database, 30_000, *login, "KEYS", *keys)
                    if isinstance(reply, Error):
                        error = AssertionError if b"BUSYKEY" in reply else ReplyError
                        raise error(f"MIGRATE of {keys} in database {database} from {self.source}: {reply.decode()}")
        return empty

    def complete(self):
        """Goes on with whichever nodes are the primaries now."""

        def emptied():
            self._find_primaries()
            self._mark()
            return self.move_keys(batches=10)

        wait_for(emptied, f"all keys of slot {self.slot} have moved")
        self.world.note(f"give slot {self.slot} to {{}}", self.target)
        for node in (self.target, self.source):
            node.call("CLUSTER", "SETSLOT", self.slot, "NODE", self.target.id())
        self.deployment.moves_keys = False
