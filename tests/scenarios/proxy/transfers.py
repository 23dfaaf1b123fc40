"""The clients of support/bank.py during faults, migrations and backups."""

import collections
import contextlib
import random
import time

import pytest

from support import namespaces
from support.backups import backup, new_server, restore
from support.bank import Bank, Broken
from support.cluster import node_id
from support.in_sync import wait_for_in_sync
from support.proxy_port import ProxiedShards, connect
from support.resp import ReplyError
from support.shards import ended_migration, owner_seen_by
from support.slots import key_slot
from support.wait import eventually

SETTINGS = {"rounds": None, "seed": 1, "only": "", "backups": 3}  # without `rounds`, each fault happens once
NODE_TIMEOUT_S = 1.5


def through(servers):
    return lambda chance: connect(chance.choice(servers))


def wait_for(condition, what):
    return eventually(condition, 90, what, ignore=(OSError, ReplyError))


def is_primary(server):
    return server.info("replication")["role"] == "master"


class Rounds:
    """Three synchronous shards of two nodes. In each round, a new bank works through two nodes, of which `entry` is the first."""

    def __init__(self, options, network):
        self.network, self.totals = network, collections.Counter()
        self.cluster = ProxiedShards(
            options.server, hosts=network.hosts, node_timeout_ms=int(NODE_TIMEOUT_S * 1000), target_sync_replicas=-1, min_sync_replicas=0
        )
        self.servers = self.cluster.servers
        self.shards = [(primary, self.cluster.add_replica(primary)) for primary in list(self.servers)]
        self.settle()

    def play(self, name, fault):
        self.chance = random.Random(name)
        self.entry, other = self.chance.sample(self.servers, 2)
        self.bank = Bank(through([self.entry, self.entry, other]), name=name)
        print(f"round {name} at {time.strftime('%T')}: {fault.__name__}, through {self.entry} and {other}", flush=True)
        with self.bank:
            self.bank.goes_on(1)
            fault(self)
            self.bank.pause_s = 0.05
            self.settle()
            self.bank.pause_s = 0.002
            self.bank.goes_on(1)
        self.bank.delete()
        for server in self.servers:
            wait_for(lambda: server.info()["proxy_open_transactions"] == "0", f"{server} has no lock and no record")
        self.totals.update(self.bank.errors, transfers=sum(teller.done for teller in self.bank.tellers))

    def settle(self):
        def in_sync(shard):
            replica, primary = sorted(shard, key=is_primary)
            return wait_for_in_sync(primary, [replica], timeout_s=1) is None

        self.cluster.start()
        for shard in self.shards:
            eventually(lambda: in_sync(shard), 90, "the replica is in sync", ignore=(OSError, AssertionError))
        self.cluster.wait_until_agreed()

    def primary(self, shard=None):
        shard = shard or self.chance.choice(self.shards)
        return wait_for(lambda: next(filter(is_primary, shard), None), "the shard has a primary")

    def host(self, server):
        return self.network.hosts[self.servers.index(server)]

    def outage(self):
        """It may end before the locks expire, before the failover, or after it."""
        self.bank.pause_s = 0.05
        time.sleep(self.chance.choice((0.1, 0.9, 2)) * NODE_TIMEOUT_S)

    def kill(self, *servers):
        for server in servers:
            server.kill()
        self.outage()

    def freeze(self, server):
        server.stop()
        self.outage()
        server.cont()

    def cut(self, server, others):
        self.network.split([self.host(server)], [self.host(other) for other in others if other is not server])
        self.outage()
        self.network.heal()

    def choose_move(self):
        """A slot of the bank, its shard, and another shard."""
        slot = key_slot(self.chance.choice(self.bank.keys))
        owner = wait_for(lambda: self.cluster.primary_of(slot), "the slot has an owner")
        return slot, *sorted(self.chance.sample(self.shards, 3), key=lambda shard: owner not in shard)[:2]


def kill_entry(r):
    r.kill(r.entry)


def kill_primary(r):
    r.kill(r.primary())


def kill_entry_and_primary(r):
    r.kill(r.entry, r.primary())


def freeze_entry(r):
    r.freeze(r.entry)


def freeze_primary(r):
    r.freeze(r.primary())


def cut_off_entry(r):
    r.cut(r.entry, r.servers)


def cut_off_primary(r):
    r.cut(r.primary(), r.servers)


def cut_entry_from_primary(r):
    r.cut(r.entry, [r.primary()])


def lose_unreplicated_steps(r):
    """A primary loses its replica, then the coordinator, and dies with records that no other node has."""
    shard = r.chance.choice([shard for shard in r.shards if r.entry not in shard])
    primary = r.primary(shard)
    r.network.split(*([r.host(server)] for server in shard))
    time.sleep(0.1)
    r.entry.kill()
    time.sleep(0.2)
    primary.kill()
    r.entry.start()
    time.sleep(2 * NODE_TIMEOUT_S)
    r.network.heal()


def hand_over(r):
    assert r.primary().terminate() == 0


def migrate_atomically(r):
    slot, source, target = r.choose_move()

    def moved():
        if owner_seen_by(r.primary(source), slot) in map(node_id, target):
            return True
        (primary := r.primary(source)).call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", node_id(r.primary(target)))
        return ended_migration(primary)[0] == "success"

    wait_for(moved, f"slot {slot} moves")


def kill_in_migration(r):
    slot, *shards = r.choose_move()
    source, target = map(r.primary, shards)
    with contextlib.suppress(ReplyError):
        source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", node_id(target))
    time.sleep(r.chance.uniform(0, 0.05))
    r.kill(r.chance.choice((source, target, r.entry)))


def migrate_key_by_key(r):
    slot, *shards = r.choose_move()

    def moved():
        source, target = map(r.primary, shards)
        if owner_seen_by(target, slot) != node_id(target):
            target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", node_id(source))
            source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", node_id(target))
            r.bank.goes_on(1)
            while keys := source.call("CLUSTER", "GETKEYSINSLOT", slot, 100):
                source.call("MIGRATE", target.host, target.port, "", 0, 20_000, "KEYS", *keys)
            r.bank.goes_on(1)
        return [server.call("CLUSTER", "SETSLOT", slot, "NODE", node_id(target)) for server in (target, source)]

    wait_for(moved, f"slot {slot} moves")


FAULTS = [
    kill_entry, kill_primary, kill_entry_and_primary, freeze_entry, freeze_primary, cut_off_entry, cut_off_primary, cut_entry_from_primary,
    lose_unreplicated_steps, hand_over, migrate_atomically, kill_in_migration, migrate_key_by_key,
]  # fmt: skip


@pytest.mark.release
@pytest.mark.seeded
@pytest.mark.long_form(35, rounds=500)
@pytest.mark.in_child(launch=namespaces.run_inside)
def test_fault_rounds(options):
    faults = [fault for fault in FAULTS if options.only in fault.__name__]
    with namespaces.Network(6) as network:
        rounds = Rounds(options, network)
        for number in range(options.rounds or len(faults)):
            rounds.play(f"{options.seed}-{number}", faults[number % len(faults)])
        print(dict(rounds.totals))


@pytest.mark.extended
def test_the_locks_of_a_frozen_coordinator_end_without_it(options):
    cluster = ProxiedShards(options.server, appendonly="no", node_timeout_ms=2000)
    primaries, entry = list(cluster.servers), cluster.add_replica(cluster.source)

    def open_transactions():
        return sum(int(server.info()["proxy_open_transactions"]) for server in primaries)

    def freeze_with_waiting_requests():
        entry.cont()
        bank.goes_on(1)
        entry.stop()
        return open_transactions() >= 5

    with Bank(through([entry]), tellers=10, pause_s=0) as bank:
        wait_for(freeze_with_waiting_requests, "the coordinator has locks")
        began = time.monotonic()
        wait_for(lambda: open_transactions() == 0, "the shards finish the transactions")
        print(f"the last lock ended after {time.monotonic() - began:.1f} s")
        entry.cont()
        bank.goes_on(1)


@pytest.mark.extended
@pytest.mark.long_form(3, backups=200)
def test_a_backup_has_each_transfer_wholly_or_not_at_all(options):
    cluster, copy = ProxiedShards(options.server, appendonly="no"), new_server(options)
    paths = []
    with Bank(through(cluster.servers)) as bank:
        for _ in range(options.backups):
            bank.goes_on()
            paths.append(backup(options, cluster.third))
    assert not bank.errors
    for path in paths:
        restore(options, path, copy, "--overwrite")
        bank.judge_copy(copy.client())


@pytest.mark.extended
def test_the_checker_fails_without_the_locks(options):
    cluster = ProxiedShards(options.server, appendonly="no", enable_debug_command="yes")
    for server in cluster.servers:
        server.call("DEBUG", "CROSS-SLOT-LOCKS", 0)
    with pytest.raises(Broken), Bank(through(cluster.servers), pause_s=0) as bank:
        bank.goes_on(5000)
