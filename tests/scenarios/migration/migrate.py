"""MIGRATE: keys move between servers while clients go on writing, and no acknowledged write is lost on the way."""

import concurrent.futures
import random
import select
import threading
import time

import pytest

from support.cluster import Cluster, node_id
from support.cluster_client import ClusterClient
from support.process import Server
from support.proxy import Proxy
from support.resp import Error
from support.scenario import contains, equal
from support.slots import key_slot
from support.wait import eventually


def migrate(client, target, *keys, options=(), db=0, timeout_ms=25000):
    return client("MIGRATE", "127.0.0.1", target.port, "", db, timeout_ms, *options, "KEYS", *keys)


@pytest.mark.extended
def test_between_all_kinds_of_servers(options):
    tessera, other = Server(options.server).start(), Server(options.server).start()
    redis = Server(options.reference).start()
    for source, target in ((tessera, other), (tessera, redis), (redis, tessera)):
        start = time.monotonic()
        with source.client() as here, target.client() as there:
            here("FLUSHALL"), there("FLUSHALL")
            here("SET", "plain", "value"), here("SET", "number", "17", "EX", "1000"), here("SET", "long", "x" * 100_000)
            equal(migrate(here, target, "plain", "number", "missing", "long"), b"OK")
            equal(here("DBSIZE"), 0)
            equal(there("MGET", "plain", "number", "missing", "long"), [b"value", b"17", None, b"x" * 100_000])
            equal(there("TTL", "plain"), -1)
            left_s = there("TTL", "number")
            assert 998 - (time.monotonic() - start) <= left_s <= 1000
            equal(migrate(here, target, "missing"), b"NOKEY")
            # To another database, with COPY; then over what stands there.
            here("SET", "k", "1")
            equal(here("MIGRATE", "127.0.0.1", target.port, "k", 3, 25000, "COPY"), b"OK")
            equal(here("GET", "k"), b"1")
            reply = migrate(here, target, "k", db=3)
            assert isinstance(reply, Error), reply
            equal(reply, b"ERR Target instance replied with error: BUSYKEY Target key name already exists.")
            here("SET", "k", "2")
            equal(migrate(here, target, "k", db=3, options=["REPLACE"]), b"OK")
            there("SELECT", 3)
            equal(there("GET", "k"), b"2")
            equal(here("EXISTS", "k"), 0)


def test_some_keys_refused(options):
    source, target = Server(options.server).start(), Server(options.server).start()
    with source.client() as here, target.client() as there:
        here("MSET", "a", "1", "b", "2", "c", "3")
        there("SET", "b", "taken")
        contains(migrate(here, target, "a", "b", "c"), b"BUSYKEY")
        equal(here("MGET", "a", "b", "c"), [None, b"2", None])
        equal(there("MGET", "a", "b", "c"), [b"1", b"taken", b"3"])


def test_passwords(options):
    source, target = Server(options.server).start(), Server(options.server, requirepass="secret").start()
    with source.client() as here, target.client() as there:
        there("AUTH", "secret")
        here("SET", "k", "v")
        contains(migrate(here, target, "k"), b"Target instance replied with error: NOAUTH")
        contains(migrate(here, target, "k", options=["AUTH", "wrong"]), b"Target instance replied with error: WRONGPASS")
        equal(here("GET", "k"), b"v")
        equal(migrate(here, target, "k", options=["AUTH", "secret"]), b"OK")
        here("SET", "k2", "v")
        equal(migrate(here, target, "k2", options=["AUTH2", "default", "secret"]), b"OK")
        equal(there("MGET", "k", "k2"), [b"v", b"v"])


@pytest.mark.timed
def test_silent_and_dead_targets(options):
    source, target = Server(options.server).start(), Server(options.server).start()
    with source.client() as here, source.client() as bystander:
        here("SET", "k", "v")
        equal(migrate(here, target, "k", options=["COPY"]), b"OK")
        target.stop()
        start = time.monotonic()
        here.send("MIGRATE", "127.0.0.1", target.port, "k", 0, 2000, "REPLACE")
        equal(bystander("GET", "k"), b"v")
        assert not select.select([here.socket], [], [], 0)[0], "the bystander waited for MIGRATE"
        equal(here.read(), b"IOERR error or timeout reading to target instance")
        assert 1.9 < time.monotonic() - start < 3.9, "MIGRATE waits for its timeout once"
        equal(here("GET", "k"), b"v")
        target.cont()
        # A kept connection whose other end went away meanwhile is noticed and replaced.
        eventually(lambda: migrate(here, target, "k", options=["REPLACE", "COPY"]) == b"OK", 60)
        target.kill()
        target.start()
        equal(migrate(here, target, "k", options=["REPLACE"]), b"OK")
        here("SET", "k", "v")
        target.kill()
        contains(migrate(here, target, "k"), b"IOERR")
        equal(here("GET", "k"), b"v")


def test_written_while_under_way(options):
    """The target sleeps while the keys travel: they can be read, and who writes them waits and finds them gone."""
    source, target = Server(options.server, appendonly="yes").start(), Server(options.server).start()
    with source.client() as here, source.client() as reader, source.client() as writer, target.client() as there:
        here("MSET", "a", "1", "b", "2")
        target.stop()
        here.send("MIGRATE", "127.0.0.1", target.port, "", 0, 20000, "KEYS", "a", "b")
        eventually(lambda: b"cmd=migrate" in reader("CLIENT", "LIST"))
        equal(reader("MGET", "a", "b"), [b"1", b"2"])
        writer.send("APPEND", "a", "3")
        writer.send("PING")  # waits behind it
        with source.client() as second:
            second.send("MIGRATE", "127.0.0.1", target.port, "b", 0, 20000)
            equal(reader("SET", "c", "3"), b"OK")
            equal(select.select([here.socket, writer.socket, second.socket], [], [], 0.2)[0], [])
            target.cont()
            equal(here.read(), b"OK")
            equal([writer.read(), writer.read()], [1, b"PONG"])
            equal(second.read(), b"NOKEY")
        equal(there("MGET", "a", "b"), [b"1", b"2"])
        equal(here("MGET", "a", "b", "c"), [b"3", None, b"3"])
    # The log tells the same story.
    source.kill()
    source.start()
    equal(source.call("MGET", "a", "b", "c"), [b"3", None, b"3"])


def test_a_script_waits_for_keys_under_way(options):
    """Its write would be deleted together with the key when the target confirms the older value."""
    source, target = Server(options.server).start(), Server(options.server).start()
    with source.client() as here, source.client() as reader, source.client() as named, source.client() as unnamed:
        here("MSET", "a", "1", "b", "2")
        target.stop()
        here.send("MIGRATE", "127.0.0.1", target.port, "", 0, 20000, "KEYS", "a", "b")
        eventually(lambda: b"cmd=migrate" in reader("CLIENT", "LIST"))
        named.send("EVAL", "return redis.call('APPEND', KEYS[1], 3)", 1, "a")
        unnamed.send("EVAL", "return redis.call('APPEND', 'b', 4)", 0)
        equal(reader("EVAL_RO", "return redis.call('GET', KEYS[1])", 1, "a"), b"1")
        target.cont()
        equal([here.read(), named.read(), unnamed.read()], [b"OK", 1, 1])
        equal((here("MGET", "a", "b"), target.call("MGET", "a", "b")), ([b"3", b"4"], [b"1", b"2"]))


def test_a_key_that_never_rests(options):
    source, target = Server(options.server).start(), Server(options.server).start()
    acknowledged = {}

    def write(number):
        key = f"hot:{number}"
        with source.client() as client:
            value = 0
            while client("SET", key, value, "XX") is not None:
                acknowledged[key] = value
                value += 1

    keys = [f"hot:{n}" for n in range(4)]
    with source.client() as here, target.client() as there:
        for _ in range(10):
            there("FLUSHALL")
            for key in keys:
                here("SET", key, "-1")
            acknowledged.update({key: -1 for key in keys})
            writers = [threading.Thread(target=write, args=(n,)) for n in range(4)]
            for writer in writers:
                writer.start()
            time.sleep(0.05)
            equal(migrate(here, target, *keys), b"OK")
            for writer in writers:
                writer.join()
            equal({key: int(there("GET", key)) for key in keys}, acknowledged)
        equal(here("SET", "after", "1"), b"OK")


class MovingSlots:
    """Two nodes; what either answers to the other's MIGRATE comes late."""

    def __init__(self, options, delay_s):
        self.nodes = Cluster(options.server, nodes=2, node_timeout_ms=15000, appendonly="no").servers
        first, second = self.nodes
        first.call("CLUSTER", "ADDSLOTSRANGE", 0, 16382), second.call("CLUSTER", "ADDSLOTS", 16383)
        first.call("CLUSTER", "SET-CONFIG-EPOCH", 1), second.call("CLUSTER", "SET-CONFIG-EPOCH", 2)
        first.call("CLUSTER", "MEET", "127.0.0.1", second.port)
        for node in self.nodes:
            eventually(lambda: b"cluster_state:ok" in node.call("CLUSTER", "INFO"))
        self.ids = [node_id(node) for node in self.nodes]
        self.proxies = [Proxy(node.port) for node in self.nodes]
        for proxy in self.proxies:
            proxy.delay_s = delay_s

    def begin(self, slot, source, target):
        self.nodes[target].call("CLUSTER", "SETSLOT", slot, "IMPORTING", self.ids[source])
        self.nodes[source].call("CLUSTER", "SETSLOT", slot, "MIGRATING", self.ids[target])

    def move(self, slot, source, target):
        self.begin(slot, source, target)
        with self.nodes[source].client(timeout_s=60) as client:
            while keys := client("CLUSTER", "GETKEYSINSLOT", slot, 10):
                reply = migrate(client, self.proxies[target], *keys)
                assert reply in (b"OK", b"NOKEY"), reply
        for node in (target, source):
            self.nodes[node].call("CLUSTER", "SETSLOT", slot, "NODE", self.ids[target])


def test_taken_and_renewed_before_the_target_answers(options):
    moving = MovingSlots(options, delay_s=0.5)
    source, target = moving.nodes
    client = ClusterClient([source.port], timeout_s=20)
    equal(client("RPUSH", "jobs", "old"), 1)
    moving.begin(key_slot("jobs"), 0, 1)
    with source.client() as mover:
        mover.send("MIGRATE", "127.0.0.1", moving.proxies[1].port, "jobs", 0, 20000)
        eventually(lambda: target.call("DBSIZE") == 1, interval_s=0.01)
        equal(client("LPOP", "jobs"), b"old")
        equal(client("RPUSH", "jobs", "new"), 1)
        equal(mover.read(), b"OK")
    equal(client("LRANGE", "jobs", 0, -1), [b"new"])


@pytest.mark.extended
def test_marks_of_slots_outlive_the_process(options):
    """Keys have left the source, and only the mark tells clients where they are: it must not be behind its acknowledgement."""
    cluster = Cluster(options.server, nodes=2, node_timeout_ms=15_000)
    cluster.start()
    for server, slots in zip(cluster.servers, ((0, 8191), (8192, 16383))):
        server.call("CLUSTER", "ADDSLOTSRANGE", *slots)
    cluster.servers[0].call("CLUSTER", "MEET", "127.0.0.1", cluster.servers[1].port)
    cluster.wait_until_agreed()
    source, target = cluster.servers
    moved = 0
    for number in range(20):
        key = f"key:{number}"
        slot = key_slot(key.encode())
        if slot > 8191 or moved == 3:
            continue
        with source.client() as here, target.client() as there:
            here.ok("SET", key, "100")
            there.ok("CLUSTER", "SETSLOT", slot, "IMPORTING", node_id(source))
            commands = [("CLUSTER", "SETSLOT", slot, "MIGRATING", node_id(target)), ("MIGRATE", "127.0.0.1", target.port, key, 0, 5000)]
            equal(here.pipeline(commands), [b"OK", b"OK"])
        source.kill()
        source.start()
        eventually(lambda: source.call("CLUSTER", "INFO").startswith(b"cluster_state:ok"), 60)
        with source.client() as here, target.client() as there:
            equal(here("INCR", key), f"ASK {slot} 127.0.0.1:{target.port}".encode())
            equal(there.pipeline([("ASKING",), ("INCR", key)])[1], 101)
            for client in (there, here):
                client.ok("CLUSTER", "SETSLOT", slot, "NODE", node_id(target))
        moved += 1
    equal(moved, 3)


@pytest.mark.extended
def test_every_answer_is_right_while_slots_move(options):
    """Each key has one client, which therefore knows every answer."""
    moving = MovingSlots(options, delay_s=0.02)
    tags = ("a", "b", "c")
    end = time.monotonic() + 5

    def work(worker):
        client = ClusterClient([node.port for node in moving.nodes], timeout_s=30)
        held = {f"{worker}:{number}{{{tags[number % 3]}}}": [] for number in range(30)}
        number, chance = 0, random.Random(worker)
        while time.monotonic() < end:
            key, values = chance.choice(list(held.items()))
            number += 1
            value = b"%d" % number
            action = chance.choice(("push", "pop", "pop", "set", "delete", "read"))
            if key.startswith(f"{worker}:1") and action != "delete":  # some are strings
                equal(client("SET", key, value, "GET"), values[0] if values else None, key)
                values[:] = [value]
            elif action in ("push", "set"):
                values.append(value)
                equal(client("RPUSH", key, value), len(values), key)
            elif action == "pop":
                equal(client("LPOP", key), values.pop(0) if values else None, key)
            elif action == "read":
                equal(client("LRANGE", key, 0, -1), values, key)
            else:
                equal(client("DEL", key), int(bool(values)), key)
                values.clear()
        return client.counts["ASK"]

    with concurrent.futures.ThreadPoolExecutor() as pool:
        workers = [pool.submit(work, worker) for worker in range(4)]
        moves = 0
        while time.monotonic() < end:
            for tag in tags:
                moving.move(key_slot(tag), moves % 2, 1 - moves % 2)
            moves += 1
        asked = sum(worker.result() for worker in workers)
    print(f"  {moves * len(tags)} slots moved, {asked} commands sent after their key")
    assert asked > 0
