"""One run: its nodes, clients and invariants, and the record of what happened. Events get this object."""

import contextlib
import datetime
import random

from support.bank import Bank
from support.namespaces import Network
from support.process import Server
from support.slots import key_slot
from support.wait import TimedOut

from .declared import Declared
from .deployment import Cluster, Group, Standalone
from .history import Excuse
from .invariants import Allowances, Invariants
from .mix import Vocabulary
from .node import wait_for
from .workload import TAGS, Workload, use_hash_prefixes


def _vocabulary(setup):
    servers = [Server(binary).start() for binary in (setup.server, setup.peer_server) if binary]
    # The plan of a declared shape waits while the shards have different functions. residents.py changes them on all shards.
    vocabulary = Vocabulary(*servers, cluster=setup.cluster, databases=setup.databases, functions=not setup.declared)
    for server in servers:
        server.kill()
    return vocabulary


class World:
    def __init__(self, seed, setup, logs, isolated):
        """`isolated`: this program runs in namespaces of its own, so nodes can have their own addresses and disks."""
        self.seed, self.setup = seed, setup
        self.chance = random.Random(f"{seed}:start")
        shape = Declared if setup.declared else Cluster if setup.cluster else Group if setup.group else Standalone
        self.network = Network(setup.nodes) if isolated else None
        for host in self.network.hosts if isolated and setup.megabits else ():
            self.network.throttle(host, setup.megabits)
        if setup.hash_prefixes:
            use_hash_prefixes()
        self.deployment = shape(setup, logs, self.network)
        self.workload = Workload(seed, setup, self.deployment.nodes, _vocabulary(setup))
        self.invariants = Invariants(self.deployment, self.workload, random.Random(f"{seed}:invariants"))
        self.allowances = Allowances()
        self.record = []
        self._touched = []
        self.checked_at = 0.0
        self._bank = None

    def start(self):
        self.deployment.start()
        self.workload.resume()
        self.workload.wait_for_writes(100)
        if self.setup.light:
            self.workload.keep_only_history()
        self.check()

    def play(self, number, name, event):
        # Each event has its own random numbers, so that the timing of one does not change the choices of the next.
        self.chance = random.Random(f"{self.seed}:{number}")
        self.note(f"event {number}: {name}", indent="")
        self._open_bank(f"bank{number}")
        self.workload.wait_for_writes(20)
        event.action(self)
        self.check()

    def finish(self):
        """Returns a summary."""
        if not self.setup.light:
            with contextlib.suppress(TimedOut):
                wait_for(lambda: not self.workload.generators_without_success(), "")
            assert not (missing := self.workload.generators_without_success()), f"these generators never succeeded: {missing}"
        self.check(loaded=self.deployment.nodes)
        self.workload.pause()
        succeeded, invariants = self.workload.succeeded(), self.invariants
        return (
            f"{succeeded.total()} requests of {len(succeeded) - 1} generators succeeded; "
            f"{invariants.judged_writes} recorded writes, of which {invariants.excused_writes} were lost with an excuse"
        )

    def now(self):
        return self.workload.now()

    def stop_writes(self):
        self.workload.running.clear()

    def note(self, text, *nodes, indent="  "):
        """Records a step, and prints it. `text` has a {} for each node; the files of their shards are checked afterwards."""
        self._touched += nodes
        self.record.append(f"{datetime.datetime.now():%H:%M:%S.%f}"[:-3] + f" {self.now():8.3f}  {indent}{text.format(*nodes)}")
        print(self.record[-1], flush=True)

    def check(self, loaded=()):
        """It loads the files of the shards of these nodes, and of those that the event has concerned."""
        self.deployment.settle()
        self.workload.wait_for_writes(10)
        self.workload.wait_for_proxied_writes(2)
        self._close_bank()
        self.workload.pause()
        if self.network:
            wait_for(self.network.has_delivered_all, "the requests of closed connections have arrived")
        self.deployment.settle()
        self.invariants.check(self.allowances, loaded if self.setup.light else [*loaded, *self._touched])
        self.allowances, self._touched, self.checked_at = Allowances(), [], self.workload.now()
        self.workload.switch_halves()
        self.workload.resume()

    def _open_bank(self, name):
        def connect(chance):
            return chance.choice(self.deployment.nodes).client(proxy=True, timeout_s=10)

        if self.setup.has_proxy_port and not self.setup.light:
            self._bank = Bank(connect, tellers=2, pause_s=0.05, name=name, tags=[*TAGS, "", ""])
            self._bank.open()

    def _close_bank(self):
        bank, self._bank = self._bank, None
        if bank is None:
            return
        # An excused loss may be one shard's part of a transfer.
        if self.allowances.excuses or self.allowances.unsure_tags:
            bank.close()
        else:
            bank.goes_on(1)
            bank.close()
            bank.judge()
        bank.delete()
        for node in self.deployment.nodes:
            wait_for(lambda: node.info()["proxy_open_transactions"] == "0", f"{node} has no lock and no record of a transaction")

    def excuse_unreplicated_writes(self, node):
        """To be called when a node that could not reach its replicas has stopped acknowledging writes."""
        if not self.setup.synchronous:
            self.allowances.excuses.append(Excuse(node, self.checked_at, self.workload.now()))

    # What events choose from. A primary is drawn by way of a slot that is being written, because other shards are idle.

    def any_tag(self):
        return self.chance.choice(TAGS)

    def owner(self, tag):
        return self.deployment.owner(key_slot(tag))

    def any_primary(self):
        return self.owner(self.any_tag())

    def replica_of(self, primary):
        return self.chance.choice(self.deployment.siblings(primary))

    def any_replica(self):
        return self.replica_of(self.any_primary())

    def any_node(self):
        return self.chance.choice(self.deployment.shard_of(self.any_primary()))
