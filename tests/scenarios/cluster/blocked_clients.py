"""Clients that wait for keys while another node begins to serve those keys."""

import pytest

from support.cluster import node_id
from support.group import Group
from support.in_sync import wait_for_in_sync
from support.process import Server
from support.proxy_port import ProxiedShards, connect
from support.scenario import equal
from support.shards import SLOT, Shards
from support.slots import SLOTS
from support.wait import eventually

NEIGHBOUR = "k2"  # on the shard of "b", in another slot
ENTRY = [[b"1-1", [b"f", b"v"]]]


def wait_for_blocked(server, count):
    eventually(lambda: int(server.info("clients")["blocked_clients"]) == count, 60, f"{count} clients wait at {server}")


def redirectable(server):
    client = server.client()
    client.ok("CLIENT", "CAPA", "redirect")
    return client


@pytest.mark.parametrize("sync_replicas", [0, -1])
def test_a_demoted_primary_replies_moved(options, sync_replicas):
    cluster = ProxiedShards(options.server, target_sync_replicas=sync_replicas, min_sync_replicas=0, cluster_manual_failover_timeout=60_000)
    old, new = cluster.source, cluster.add_replica(cluster.source)
    if sync_replicas:
        wait_for_in_sync(old, [new])
    worker, reader, one_slot, two_slots = old.client(), old.client(), connect(old), connect(cluster.third)
    worker.send("BLPOP", "b", 0)
    reader.ok("READONLY")
    reader.send("XREAD", "BLOCK", 0, "STREAMS", "{b}stream", "$")
    one_slot.send("BLPOP", "{b}1", 0)
    two_slots.send("BLPOP", NEIGHBOUR, "{b}2", 0)
    wait_for_blocked(old, 4)
    new.call("CLUSTER", "FAILOVER")
    equal((worker.read(), worker("PING")), (f"MOVED {SLOT} {new.address}".encode(), b"PONG"))
    producer = connect(new)
    producer.ok("XADD", "{b}stream", "1-1", "f", "v")
    equal(reader.read(), [[b"{b}stream", ENTRY]])
    for client, key in ((one_slot, b"{b}1"), (two_slots, b"{b}2")):
        producer.ok("RPUSH", key, "job")
        equal(client.read(), [key, b"job"])

    if sync_replicas:
        wait_for_in_sync(new, [old])
    cluster.wait_until_agreed()
    worker = new.client()
    worker.send("BLPOP", "b", 0)
    one_slot.send("BLPOP", "{b}1", 0)
    wait_for_blocked(new, 2)
    new.terminate()
    equal(worker.read(), f"MOVED {SLOT} {old.address}".encode())
    connect(old).ok("RPUSH", "{b}1", "job")
    equal(one_slot.read(), [b"{b}1", b"job"])


def test_a_primary_that_loses_all_slots_replies_moved(options):
    cluster = Shards(options.server)
    worker = cluster.source.client()
    worker.send("BZPOPMIN", "b", 0)
    wait_for_blocked(cluster.source, 1)
    cluster.source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, SLOTS // 3 - 1, "NODE", node_id(cluster.target))
    equal(worker.read(), f"MOVED {SLOT} {cluster.target.address}".encode())


@pytest.mark.parametrize("atomic", [True, False])
def test_proxy_port_follows_any_key_of_a_wait(options, atomic):
    cluster = ProxiedShards(options.server)
    cases = [
        (("BRPOP", NEIGHBOUR, "{b}l", 0), ("RPUSH", "{b}l", "x"), [b"{b}l", b"x"]),
        (("BZPOPMIN", NEIGHBOUR, "{b}z", 0), ("ZADD", "{b}z", 1, "x"), [b"{b}z", b"x", b"1"]),
        (("XREAD", "BLOCK", 0, "STREAMS", NEIGHBOUR, "{b}s", "$", "$"), ("XADD", "{b}s", "1-1", "f", "v"), [[b"{b}s", ENTRY]]),
    ]
    workers = [connect(server, timeout_s=30) for server in cluster.servers]
    for worker, (wait, _, _) in zip(workers, cases):
        worker.send(*wait)
    wait_for_blocked(cluster.source, len(cases))
    if atomic:
        cluster.move()
    else:
        cluster.open_slot()
        cluster.close_slot()
    for worker, (_, push, reply) in zip(workers, cases):
        connect(cluster.third).ok(*push)
        equal(worker.read(), reply)


def test_failover_redirects_only_when_there_is_a_new_primary(options):
    old, new = (Server(options.server, repl_diskless_sync_delay=0).start() for _ in range(2))
    new.call("REPLICAOF", old.host, old.port)
    eventually(lambda: "state=online" in old.info("replication").get("slave0", ""), 60)
    plain, (worker, reader, transaction, latecomer) = old.client(), (redirectable(old) for _ in range(4))
    for client in (plain, worker):
        client.send("BRPOP", "jobs", 0)
    reader.ok("READONLY")
    reader.send("XREAD", "BLOCK", 0, "STREAMS", "stream", "$")
    transaction.pipeline([("MULTI",), ("PING",), ("SET", "k", "v")])
    wait_for_blocked(old, 3)
    new.stop()
    old.call("FAILOVER", "TO", new.host, new.port, "TIMEOUT", 1, "FORCE")
    equal(plain.read().code, "UNBLOCKED")
    latecomer.send("GET", "k")
    wait_for_blocked(old, 3)
    new.cont()
    equal([worker.read(), latecomer.read(), transaction("EXEC")], [f"REDIRECT {new.address}".encode()] * 3)
    for command in (("FLUSHALL",), ("DBSIZE",), ("EVAL", "#!lua\nreturn 1", 0), ("EVAL_RO", "return 1", 0)):
        equal(worker(*command).code, "REDIRECT")
    equal(transaction("PING"), b"PONG")
    new.call("XADD", "stream", "1-1", "f", "v")
    equal(reader.read(), [[b"stream", ENTRY]])


def test_a_failover_group_redirects(options):
    with Group(options.server, witnesses=1, cluster_node_timeout=15_000) as group:
        old, (new,) = group.primary(), group.replicas()
        plain, worker = old.client(), redirectable(old)
        for client in (plain, worker):
            client.send("BRPOP", "jobs", 0)
        wait_for_blocked(old, 2)
        old.call("FAILOVER")
        equal((plain.read().code, worker.read()), ("UNBLOCKED", f"REDIRECT {new.address}".encode()))
