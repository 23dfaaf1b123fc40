"""Compaction rules where they meet retention, slot migration and synchronous replication."""

import random

from support.all_types import wait_until_caught_up
from support.group import Group
from support.in_sync import held_back, wait_for_in_sync
from support.process import Server
from support.resp import Error
from support.scenario import contains, equal
from support.shards import SLOT, Shards
from support.slots import key_slot
from support.wait import eventually

TAG = next(f"{{{n}}}" for n in range(1 << 20) if key_slot(str(n)) == SLOT)
RAW, SUMS = TAG + "raw", TAG + "sums"
EXACT = {"sum": sum, "count": len, "min": min, "max": max, "first": lambda values: values[0], "last": lambda values: values[-1]}


def create(call, aggregator="sum", duration=60, retention=0):
    call("TS.CREATE", RAW, "RETENTION", retention)
    call("TS.CREATE", SUMS)
    call("TS.CREATERULE", RAW, SUMS, "AGGREGATION", aggregator, duration)


def written(call, key=SUMS):
    return [(time, float(value)) for time, value in call("TS.RANGE", key, "-", "+")]


def refused(reply, part):
    assert isinstance(reply, Error), reply
    contains(reply.decode(), part)


def test_an_interval_past_the_retention_is_not_computed_again(options):
    client = Server(options.server).start().client()
    create(client.ok, retention=100)
    for time in (10, 40, 50, 130):
        client.ok("TS.ADD", RAW, time, 2)
    for interval in [(50, 50), ("-", "+"), (130, 130)]:
        refused(client("TS.DEL", RAW, *interval), "older than retention")
    equal(written(client.ok), [(0, 6)])
    client.ok("TS.ADD", RAW, 45, 3)
    client.ok("TS.ADD", RAW, 50, 1, "ON_DUPLICATE", "LAST")
    equal(written(client.ok), [(0, 8)])
    client.ok("TS.ADD", RAW, 70, 1)
    equal(client.ok("TS.DEL", RAW, 70, 70), 1)

    client.ok("TS.CREATE", "means")
    client.ok("TS.CREATERULE", RAW, "means", "AGGREGATION", "avg", 60)
    client.ok("TS.ADD", RAW, 131, 1)
    refused(client("TS.ADD", RAW, 46, 1), "older than retention")
    client.ok("DEL", SUMS, "means")
    equal(client.ok("TS.DEL", RAW, "-", "+"), 5, "the rules have ended")


def test_late_samples_count_in_intervals_longer_than_the_retention(options):
    primary = Server(options.server, enable_debug_command="yes", repl_diskless_sync_delay=0).start()
    client, rng = primary.client(), random.Random(1)
    client.ok("TS.CREATE", RAW, "RETENTION", 20)
    for name in EXACT:
        client.ok("TS.CREATE", name)
        client.ok("TS.CREATERULE", RAW, name, "AGGREGATION", name, 100)
    replica, samples = None, {}
    for now in range(0, 1000, 5):
        if now == 450:
            replica = Server(options.server, enable_debug_command="yes", replicaof=[primary.host, primary.port]).start()
            wait_until_caught_up(primary, replica)
        for time in (now, max(0, now - rng.randrange(20))):
            if time not in samples:
                samples[time] = rng.randrange(1000)
                client.ok("TS.ADD", RAW, time, samples[time])
    wait_until_caught_up(primary, replica)
    for name, reduce in EXACT.items():
        expected = [(start, reduce([samples[t] for t in sorted(samples) if start <= t < start + 100])) for start in range(0, 900, 100)]
        equal(written(client.ok, name), expected, name)
    equal(replica.call("DEBUG", "DIGEST"), primary.call("DEBUG", "DIGEST"))


def test_a_rule_waits_while_its_keys_are_on_two_nodes(options):
    shards = Shards(options.server)
    source, target = shards.source.client(), shards.target.client()

    def at_target(*command):
        target.ok("ASKING")
        return target(*command)

    create(source.ok)
    source.ok("TS.ADD", RAW, 10, 1)
    source.ok("SET", TAG + "other", "v")
    shards.open_slot()
    source.ok("TS.ADD", RAW, 20, 1)
    shards.migrate(RAW)
    for command in [("TS.ADD", RAW, 70, 2), ("TS.MADD", RAW, 70, 2), ("TS.INCRBY", RAW, 1), ("TS.DEL", RAW, 10, 10), ("TS.INFO", RAW)]:
        refused(at_target(*command), "TRYAGAIN")
    for command in [("TS.GET", SUMS, "LATEST"), ("TS.RANGE", SUMS, "-", "+", "LATEST"), ("RENAME", SUMS, TAG + "other")]:
        refused(source(*command), "TRYAGAIN")
    equal(written(at_target, RAW), [(10, 1), (20, 1)])
    shards.migrate(SUMS, TAG + "other")
    equal(at_target("TS.ADD", RAW, 70, 2), 70)
    shards.close_slot()
    target.ok("TS.ADD", RAW, 130, 4)
    equal(written(target.ok), [(0, 2), (60, 2)])


def test_replies_wait_for_the_other_keys_that_they_show(options):
    group = Group(options.server, target_sync_replicas=-1).start()
    primary, replicas = group.primary(), group.replicas()
    wait_for_in_sync(primary, replicas)
    for node in group.nodes:
        node.call("CONFIG", "SET", "cluster-node-timeout", 120_000)
    create(primary.call)
    primary.call("HSET", "doc", "t", "a")
    commands = [("DEL", SUMS), ("TS.INFO", RAW), ("FT.CREATE", "i", "SCHEMA", "t", "TAG"), ("FT.GET", "i", "doc"), ("FT._LIST",),
                ("FT.DICTADD", "d", "word"), ("FT.DICTDUMP", "d")]  # fmt: skip
    clients = [primary.client() for _ in commands]
    with held_back(replicas[0]):
        for held, (client, command) in enumerate(zip(clients, commands), 1):
            client.send(*command)
            eventually(lambda: int(primary.info("replication")["sync_held_replies"]) == held, 10, f"{command[0]} waits for the replica")
    assert not any(isinstance(client.read(), Error) for client in clients)
