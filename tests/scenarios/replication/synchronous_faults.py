"""Rounds of faults under writes and reads. With synchronous replication no acknowledged write is lost, no value that was read
disappears, and no refused write or deleted key appears. With `off` the same rounds must show lost writes and dirty reads.

Several clusters and failover groups run side by side, because a round mostly waits. With `power_loss` every round cuts the power
of all nodes of a deployment, which then run with appendfsync always on an ext4 of their own. That needs root.
"""

import collections
import concurrent.futures
import contextlib
import itertools
import os
import random
import resource
import shutil
import threading
import time

import pytest

from support.cluster import Cluster, node_id
from support.group import Group
from support.in_sync import cut_replication, restore_replication
from support.resp import Error, ReplyError
from support.router import NotServed, Router, Unknown
from support.volume import Volume
from support.wait import eventually
from support.writer import Writer

pytestmark = pytest.mark.release
SETTINGS = {
    "rounds": 20,
    "seconds": float("inf"),  # start no round after this time
    "deployments": 4,
    "node_timeout_ms": 600,
    "seed": 1,
    "off": False,  # replicate asynchronously
    "power_loss": False,
}

TAG, SLOT = "{key}", 12539
TRANSIENT = (OSError, ReplyError, EOFError)


class Caller(Router):
    """Finds the primary of the slot. Returns None if the outcome of a command is unknown."""

    def __init__(self, servers):
        super().__init__(servers, random, timeout_s=3, connect_timeout_s=1)
        self._on_primary = False

    def send(self, node, commands, database=None, asking=False):
        before, *replies, after = super().send(node, [("ROLE",), *commands, ("ROLE",)], database, asking)
        self._on_primary = before[0] == after[0] == b"master"
        return replies

    def __call__(self, *command):
        try:
            _, reply = self.request(SLOT, [command])
        except NotServed as failure:
            return failure.reply
        except Unknown:
            return None
        if not self._on_primary:
            self.owners.clear()
        return reply if self._on_primary or command[0] not in ("SMEMBERS", "EXISTS") else None


class Load:
    """One writer adds numbers to a few sets, and one reader reads the sets."""

    def __init__(self, servers, keys):
        self.keys = keys
        self.acknowledged, self.refused, self.read, self.uncommitted = set(), set(), set(), 0
        self.threads = [Writer(self._steps(step, Caller(servers)), 0.04) for step in (self._write, self._read)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        for thread in self.threads:
            thread.end()
        assert not any(thread.error for thread in self.threads), [thread.error for thread in self.threads]

    def _steps(self, step, caller):
        with contextlib.closing(caller):
            for number in itertools.count():
                step(caller, self.keys[number % len(self.keys)], number)
                yield 1

    def _write(self, caller, key, number):
        reply = caller("SADD", key, number)
        if reply == 1:
            self.acknowledged.add(number)
        elif isinstance(reply, Error) and reply.code == "UNCOMMITTED":
            self.uncommitted += 1
        elif isinstance(reply, Error):
            self.refused.add(number)

    def _read(self, caller, key, _):
        if isinstance(reply := caller("SMEMBERS", key), list):
            self.read.update(map(int, reply))


class Deployment:
    def __init__(self, options, index):
        self.random = random.Random(options.seed * 1000 + index)
        self.on, self.timeout_s = not options.off, options.node_timeout_ms / 1000
        self.minimum = index // 2 % 2
        settings = {
            "appendonly": "yes",
            "appendfsync": "always" if index % 3 == 0 or options.power_loss else "everysec",
            "repl_diskless_sync_delay": 0,
            "cluster_allow_replica_migration": "no",
            "cluster_require_full_coverage": "no",
            "target_sync_replicas": -1 if self.on else 0,
            "min_sync_replicas": self.minimum,
        }
        self.faults = [self.cut_and_kill] * 3 + [self.kill, self.pause, self.cut, self.kill_all, self.hand_over]
        if self.minimum:  # a primary that may go on alone can be the only in-sync copy
            self.faults.append(self.lose_files)
        if index % 2:
            self.servers = Group(options.server, cluster_node_timeout=options.node_timeout_ms, **settings).start().nodes
            self.shards = [self.servers]
        else:
            cluster = Cluster(options.server, node_timeout_ms=options.node_timeout_ms, **settings)
            cluster.create()
            self.servers = cluster.servers
            nodes = cluster.nodes().values()
            by_port = {server.port: server for server in self.servers}
            self.shards = [[by_port[n.port] for n in nodes if p.id in (n.id, n.primary_id)] for p in nodes if p.is_primary]
            self.faults += [self.migrate_atomically, self.migrate_keys] * 2
        self.caller = Caller(self.servers)
        self.deleted = []  # keys whose deletion was acknowledged in this round
        self.volume = None
        if options.power_loss:
            self.move_to_volume()
            self.faults = [self.lose_power] + [fault for fault in self.faults if fault.__name__.startswith("migrate")][:2]
        self.settle()

    def move_to_volume(self):
        self.settle()
        self.kill_all()
        self.volume = Volume("ext4", 64)
        for server in self.servers:
            server.directory = shutil.copytree(server.directory, os.path.join(self.volume.path, str(server.port)))
        self.volume.sync()

    def _settled(self, shard):
        infos = {server: server.info("replication") for server in shard}
        primaries = [server for server, info in infos.items() if info["role"] == "master"]
        replicas = [info for info in infos.values() if info["role"] != "master"]
        if len(primaries) != 1 or any(info.get("master_link_status") != "up" for info in replicas):
            return None
        return None if self.on and any(int(info.get("in_sync", 0)) != 1 for info in replicas) else primaries[0]

    def settle(self):
        """Restarts what is down. Afterwards `primaries` has each shard's primary, and `shard` owns the slot."""
        for server in self.servers:
            if not server.running():
                server.launch()

        def settled():
            self.primaries = [self._settled(shard) for shard in self.shards]
            if not all(self.primaries):
                return False
            for shard, primary in zip(self.shards, self.primaries):
                with primary.client() as client:
                    reply = client("SET", TAG, "probe")
                if reply == b"OK" or reply.startswith((b"ASK ", b"TRYAGAIN ")):
                    self.shard, self.primary = shard, primary
                    return True
            return False

        eventually(settled, 120, "the deployment has recovered", interval_s=0.15, ignore=TRANSIENT)

    def eventually_call(self, *command):
        def reply():
            result = self.caller(*command)
            return result is not None and not isinstance(result, Error) and [result]

        return eventually(reply, 120, f"a reply to {command}", interval_s=0.03)[0]

    def run_round(self, number):
        fault = self.random.choice(self.faults)
        keys = [f"{TAG}{number}:{i}" for i in range(2)]
        with Load(self.servers, keys) as load:
            self.a_moment()
            with contextlib.suppress(*TRANSIENT):  # a node may refuse, or fail over by itself meanwhile
                fault()
            self.settle()
        present = {int(member) for key in keys for member in self.eventually_call("SMEMBERS", key)}
        self.caller("DEL", *keys)
        returned = {key for key in self.deleted if self.eventually_call("EXISTS", key) != 0}
        self.deleted.clear()
        faults = {"lost": load.acknowledged - present, "dirty": load.read - present}
        faults |= {"refused but present": load.refused & present, "deleted but present": returned}
        if self.on and any(faults.values()):
            raise AssertionError(f"round {number}, {fault.__name__} on {[s.port for s in self.servers]}: {faults}")
        counts = {"rounds": 1, fault.__name__: 1, "acknowledged": len(load.acknowledged), "uncommitted": load.uncommitted}
        return collections.Counter({**counts, **{name: len(values) for name, values in faults.items()}})

    # ---- faults

    def a_moment(self):
        time.sleep(self.random.uniform(0.1, 0.4))

    def a_while(self):
        time.sleep(self.random.uniform(0.1, 2.5) * self.timeout_s)

    @contextlib.contextmanager
    def without_replicas(self, shard, primary):
        replicas = [server for server in shard if server is not primary]
        try:
            for replica in replicas:
                cut_replication(replica)
            yield
        finally:
            for replica in replicas:
                eventually(lambda: not replica.running() or restore_replication(replica) or True, ignore=TRANSIENT)

    def cut(self):
        with self.without_replicas(self.shard, self.primary):
            self.a_while()

    def cut_and_kill(self):
        with self.without_replicas(self.shard, self.primary):
            self.a_moment()
            self.primary.kill()
        time.sleep(self.timeout_s)
        self.a_while()

    def kill(self):
        self.random.choice(self.shard).kill()
        self.a_while()

    def pause(self):
        server = self.random.choice(self.shard)
        server.stop()
        self.a_while()
        server.cont()

    def kill_all(self):
        for server in self.servers:
            server.kill()

    def lose_files(self):
        self.primary.kill()
        shutil.rmtree(self.primary.path("appendonlydir"))

    def lose_power(self):
        for server in self.servers:
            server.stop()
        with self.volume.without_power():
            self.kill_all()

    def crash(self, server):
        """Ends a party to a migration."""
        if self.volume:
            return self.lose_power()
        was_primary = server in self.primaries
        server.kill()
        if was_primary and self.minimum and self.random.random() < 0.3:
            shutil.rmtree(server.path("appendonlydir"))

    def hand_over(self):
        self.primary.terminate()

    def _other_shard(self):
        return self.random.choice([pair for pair in zip(self.shards, self.primaries) if pair[0] is not self.shard])

    def migrate_atomically(self):
        shard, target = self._other_shard()
        self.primary.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", node_id(target))
        time.sleep(self.random.uniform(0, 0.12))
        self.crash(self.random.choice([*shard, *self.shard, target, self.primary]))
        self.a_while()

    def migrate_keys(self):
        shard, target = self._other_shard()
        source_shard, source = self.shard, self.primary
        doomed = [f"{TAG}doomed:{self.random.getrandbits(48)}" for _ in range(3)]
        self.eventually_call("MSET", *itertools.chain.from_iterable((key, "x") for key in doomed))

        def move(source, target, count):
            target.call("CLUSTER", "SETSLOT", SLOT, "IMPORTING", node_id(source))
            source.call("CLUSTER", "SETSLOT", SLOT, "MIGRATING", node_id(target))
            if keys := source.call("CLUSTER", "GETKEYSINSLOT", SLOT, count):
                source.call("MIGRATE", target.host, target.port, "", 0, 5000, "REPLACE", "KEYS", *keys)

        with contextlib.suppress(*TRANSIENT):
            move(source, target, 1)
            victims = self.random.choice([(source_shard, source), (shard, target)])
            crash = threading.Timer(self.random.uniform(0.02, 0.3), self.crash, [victims[1]])
            if self.volume:
                crash.start()
                with contextlib.suppress(*TRANSIENT):
                    move(source, target, 4)
                crash.join()
            else:
                with self.without_replicas(*self.random.choice([victims, (shard, target)])):
                    crash.start()
                    with contextlib.suppress(*TRANSIENT):
                        move(source, target, 4)
                    crash.join()
                self.a_while()

        # A copy that the interrupted MIGRATE has left on the target must not bring these keys back.
        self.settle()
        for key in doomed:
            self.eventually_call("DEL", key)
            self.deleted.append(key)

        def finish():
            self.settle()
            source, target = (self.primaries[self.shards.index(s)] for s in (source_shard, shard))
            if self.shard is not shard:
                source = self.primary  # a third shard, if an atomic migration of the last round has ended late
                move(source, target, 1000)
                if source.call("CLUSTER", "COUNTKEYSINSLOT", SLOT) != 0:
                    return False
            for server in (target, source):
                server.call("CLUSTER", "SETSLOT", SLOT, "NODE", node_id(target))
            return True

        eventually(finish, 180, "the slot has moved", ignore=TRANSIENT)


def run_rounds(options):
    numbers, totals, lock = itertools.count(), collections.Counter(), threading.Lock()
    failed, deadline = threading.Event(), time.monotonic() + options.seconds

    def run(index):
        try:
            deployment = Deployment(options, index)
            while not failed.is_set() and time.monotonic() < deadline and (number := next(numbers)) < options.rounds:
                counts = deployment.run_round(number)
                with lock:
                    totals.update(counts)
                    if totals["rounds"] % 50 == 0:
                        print(f"{totals['rounds']} rounds", flush=True)
        except BaseException:
            failed.set()
            raise

    try:
        with concurrent.futures.ThreadPoolExecutor(options.deployments) as pool:
            list(pool.map(run, range(options.deployments)))
    finally:
        print(dict(sorted(totals.items())))
        print(f"CPU time of this harness: {sum(resource.getrusage(resource.RUSAGE_SELF)[:2]):.0f} s")
    assert totals["acknowledged"] > 0
    assert not options.off or (totals["lost"] > 0 and totals["dirty"] > 0), "the rounds find no fault without the option"


@pytest.mark.seeded
@pytest.mark.long_form(15, rounds=1000, deployments=8)
def test_nothing_is_lost(options):
    run_rounds(options)


@pytest.mark.long_form(15, rounds=1000, deployments=8)
def test_asynchronous_replication_loses_writes(options):
    options.off = True
    run_rounds(options)


@pytest.mark.seeded
@pytest.mark.long_form(5, rounds=100)
def test_power_loss(options):
    options.power_loss = True
    run_rounds(options)
