"""Moves many slots key by key in the background, as redis-cli does, until a fault breaks that off."""

import itertools

from support.cluster import redis_cli
from support.resp import ReplyError
from support.slots import key_slot

from .node import NOT_YET, wait_for
from .workload import TAGS

_SLOTS = 24


class Reshard:
    """It returns from its constructor at a random moment of the move. After the episode's repair, `redis-cli --cluster fix` ends it.

    The slots get a client of their own. It uses only database 0, because redis-cli moves no other. It deletes nothing, because an
    interrupted MIGRATE leaves a key at both ends, as in Redis."""

    def __init__(self, episode):
        self._episode, self._world, self._deployment = episode, episode.world, episode.deployment
        self.ends = self.source, self.target = episode.primaries[:2]
        tags = (tag for tag in episode.tags_of(self.source) if self._is_unused(key_slot(tag)))
        self._waiting, self._begun = list(itertools.islice(tags, _SLOTS)), []
        episode.after_repair.callback(self._finish)
        client = episode.add_recorder(list(self._waiting), only_logs=True, interval_s=0.002)
        self._world.workload.wait_for_clients(10 * _SLOTS, [client])
        self._world.note(f"move {_SLOTS} slots key by key from {{}} to {{}}", *self.ends)
        self._ids = [node.id() for node in self.ends]
        self._is_over = False
        episode.in_background(self._move_all)
        fault_after = episode.chance.randint(1, _SLOTS - 2)
        wait_for(lambda: len(self._begun) >= fault_after or self._is_over, "the reshard advances", interval_s=0.001)
        episode.sleep(0, 0.01)

    def _is_unused(self, slot):
        return slot not in map(key_slot, TAGS) and self.source.call("CLUSTER", "COUNTKEYSINSLOT", slot) == 0

    def _move_all(self):
        try:
            with self.source.client(timeout_s=5) as source, self.target.client(timeout_s=5) as target:
                for tag in self._waiting:
                    self._begun.append(tag)
                    self._move(key_slot(tag), source, target)
        except NOT_YET as error:
            self._world.note("the reshard breaks off: " + repr(error)[:100].replace("{", "{{").replace("}", "}}"))
        self._is_over = True

    def _move(self, slot, source, target):
        source_id, target_id = self._ids
        login = ["AUTH2", *self._world.setup.login] if self._world.setup.login else []
        target.ok("CLUSTER", "SETSLOT", slot, "IMPORTING", source_id)
        source.ok("CLUSTER", "SETSLOT", slot, "MIGRATING", target_id)
        while keys := source.ok("CLUSTER", "GETKEYSINSLOT", slot, 3):
            source.ok("MIGRATE", self.target.host, self.target.port, "", 0, 3000, *login, "KEYS", *keys)
        for client in (target, source):
            client.ok("CLUSTER", "SETSLOT", slot, "NODE", target_id)

    def _finish(self):
        # In the middle of a failover, the fix would hand out the slots of the dead node.
        self._deployment.settle()
        self._world.note("redis-cli --cluster fix")
        wait_for(self._check_or_fix, "redis-cli --cluster check finds nothing to fix", interval_s=0.5)
        if not (self._world.setup.synchronous or all(node.is_primary() for node in self.ends)):
            self._world.allowances.unsure_tags.update(self._begun)

    def _check_or_fix(self):
        setup = self._world.setup
        password = ["--no-auth-warning", "-a", setup.login[1]] if setup.login else []
        tool = [*setup.tool_arguments(), *password, "--cluster"]
        output = redis_cli(*tool, "check", self.source.address, check=False)
        if "[OK] All 16384 slots covered" in output and "[ERR]" not in output and "[WARNING]" not in output:
            return True
        output = redis_cli(*tool, "fix", self.source.address, "--cluster-replace", "--cluster-yes", check=False, timeout_s=120)
        raise ReplyError(output[-2000:])  # the caller checks again, and reports the last output if it gives up
