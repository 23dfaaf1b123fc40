"""An event of several steps in a cluster, which may leave nodes dead, frozen or cut off. The episode repairs them at its end.

An event is a function of an Episode. process_faults.py and partitions.py have them.
"""

import contextlib
import itertools
import threading
import time

from support.resp import ReplyError
from support.slots import key_slot

from . import faults
from .history import failover_excuses
from .setup import NODE_TIMEOUT_MS

TIMEOUT_S = NODE_TIMEOUT_MS / 1000


class Episode:
    """Roles are those at its beginning, because a node may not answer later."""

    def __init__(self, world):
        self.world, self.deployment, self.chance = world, world.deployment, world.chance
        self.nodes = self.deployment.nodes
        self.terms = self.deployment.terms()
        # In random order, but the first one has a slot that the workload writes.
        first = world.any_primary()
        others = [term.primary for term in self.terms if term.primary is not first]
        self.primaries = [first, *self.shuffled(others)]
        self._ranges = {primary: self.deployment.myself(primary).ranges for primary in self.primaries}
        self._successors = {}
        self._interrupted = []
        self.after_repair = contextlib.ExitStack()

    @classmethod
    def event(cls, steps):
        """The action for the table of events."""

        def action(world):
            episode = cls(world)
            steps(episode)
            episode.repair()
            episode.after_repair.close()
            episode.deployment.settle()
            episode._excuse_losses()

        return action

    def repair(self):
        for node in self.nodes:
            node.cont()
        self.start(*(node for node in self.nodes if not node.running()))
        for node in self.nodes:
            node.wait_until_ready()

    def may_lose_writes(self, *nodes):
        """In the shards of these nodes, a replica may miss writes. That excuses their loss only if the primary is replaced."""
        self._interrupted += nodes

    def _excuse_losses(self):
        for shard, first, last in zip(self.deployment.shards, self.terms, self.deployment.terms()):
            if set(shard) & set(self._interrupted) and not self.world.setup.synchronous:
                successor = self._successors.get(first.primary)
                self.world.allowances.excuses += failover_excuses(shard, first, last, self.world.checked_at, self.world.now(), successor)

    # Choices

    def shuffled(self, nodes):
        return self.chance.sample(nodes, len(nodes))

    def replica_of(self, primary):
        return self.world.replica_of(primary)

    def all_but(self, *nodes):
        return [node for node in self.nodes if node not in nodes]

    def tags_of(self, primary):
        """Hash tags of slots that the primary has, without end. They differ from those of the workload."""
        tags = (f"{{episode{number}}}" for number in itertools.count())
        return (tag for tag in tags if any(first <= key_slot(tag) <= last for first, last in self._ranges[primary]))

    def sleep(self, least_s, most_s):
        """Chance decides the moment of the next step."""
        time.sleep(self.chance.uniform(least_s, most_s))

    def sleep_timeouts(self, least, most):
        self.sleep(least * TIMEOUT_S, most * TIMEOUT_S)

    # Steps

    def _each(self, text, action, nodes):
        for node in nodes:
            action(node)
            self.world.note(text + " {}", node)

    def kill(self, *nodes):
        self._each("kill -9", lambda node: node.kill(), nodes)

    def freeze(self, *nodes):
        self._each("SIGSTOP", lambda node: node.stop(), nodes)

    def thaw(self, *nodes):
        self._each("SIGCONT", lambda node: node.cont(), nodes)

    def start(self, *nodes):
        """It does not wait until they answer."""
        self._each("start", lambda node: node.launch(), nodes)

    def send(self, node, *command):
        """It does not wait for the reply, and the command may fail."""

        def send():
            with contextlib.suppress(OSError, ReplyError), node.client(timeout_s=10) as client:
                client(*command)

        self.world.note(" ".join(command) + " at {}", node)
        self.in_background(send)

    def in_background(self, function):
        thread = threading.Thread(target=function, daemon=True)
        thread.start()
        self.after_repair.callback(thread.join)

    def slow_down_snapshots(self, node):
        self.after_repair.enter_context(faults.slow_snapshots(node))

    def wait_for_successor(self, primary):
        """Returns the replica that has replaced it."""
        successor = self.deployment.replace_dead_primary(primary)
        self._successors[primary] = (self.deployment.term(successor), self.world.now())
        self.world.note("{} has replaced {}", successor, primary)
        return successor

    def add_recorder(self, tags, **options):
        """One more client for the history, until the episode ends. Returns when it has written."""
        client = self.world.workload.add_recorder(tags, **options)
        self.after_repair.callback(client.end)
        self.world.workload.wait_for_clients(1, [client])
        return client
