"""CLUSTER SLOT-STATS counts the memory of each slot while values of every kind change, and again after a restart."""

from collections import Counter

import pytest

from support.all_types import Families, fill_all, random_load
from support.cluster import info_of
from support.process import Server
from support.scenario import equal
from support.slots import key_slot
from support.wait import eventually


def told(server):
    rows = server.call("CLUSTER", "SLOT-STATS", "SLOTSRANGE", 0, 16383)
    figures = {slot: dict(zip(figures[::2], figures[1::2])) for slot, figures in rows}
    return {slot: values[b"memory-bytes"] for slot, values in figures.items() if values[b"memory-bytes"]}


def added_up(server):
    sums = Counter()
    with server.client() as client:
        keys = client("KEYS", "*")
        for key, size in zip(keys, client.pipeline([("MEMORY", "USAGE", key) for key in keys])):
            sums[key_slot(key)] += size or 0
    return dict(sums)


def wait_until_serving(server):
    eventually(lambda: info_of(server)["cluster_state"] == "ok", 30, "the cluster is up")


def is_right(server):
    """Expired keys are counted until they are deleted, a moment later."""
    eventually(lambda: told(server) == added_up(server), 30, "each slot is the sum of its keys")


@pytest.mark.release
def test_memory_of_a_slot_is_that_of_its_keys(options):
    families = Families(options.server)
    server = Server(options.server, cluster_enabled="yes", cluster_slot_stats_enabled="mem", appendonly="yes").start()
    server.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_until_serving(server)
    fill_all(server)
    is_right(server)
    with random_load(server, families) as load:
        load.wait_for_writes(3000, 90)
    is_right(server)
    assert len(told(server)) > 50
    server.terminate()
    server.start()
    wait_until_serving(server)
    is_right(server)
    server.call("FLUSHALL")
    equal(told(server), {})


def traffic(server):
    """Bytes in and out of the slot of the key b."""
    values = server.call("CLUSTER", "SLOT-STATS", "SLOTSRANGE", 3300, 3300)[0][1]
    values = dict(zip(values[::2], values[1::2]))
    return values[b"network-bytes-in"], values[b"network-bytes-out"]


def counting_node(binary):
    return Server(binary, cluster_enabled="yes", cluster_slot_stats_enabled="yes", repl_diskless_sync_delay=0).start()


def counting_primary(binary):
    server = counting_node(binary)
    server.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_until_serving(server)
    return server


def add_replica(binary, primary):
    replica = counting_node(binary)
    replica.call("CLUSTER", "MEET", primary.host, primary.port)
    with replica.client() as client:
        eventually(lambda: client("CLUSTER", "REPLICATE", primary.call("CLUSTER", "MYID")) == b"OK", 60, "it follows")
    eventually(lambda: "online" in primary.info("replication").get("slave0", ""), 60, "the replica is online")
    wait_until_serving(replica)
    return replica


# Commands, bytes in, bytes out, and what a replica adds to those. Redis 8.8 and Valkey 9.1 pass this case too.
TRAFFIC = [
    ("SET b v", 27, 5, 27),
    ("SET b v EX 1000", 45, 5, 57),
    ("GET b", 20, 7, 0),
    ("MULTI;GET b;EXEC", 49, 22, 0),
    ("MULTI;SET b v;PING;SET b w;EXEC", 83, 67, 83),
    ("MULTI;SET b v;DISCARD", 27, 0, 0),
    ("WATCH b;SET b v;MULTI;GET b;EXEC", 69, 10, 27),
    ("SPUBLISH b m", 32, 36, 0),
]


def test_traffic_is_counted_as_in_redis_and_valkey(options):
    primary = counting_primary(options.server)
    with primary.client() as client, primary.client() as subscriber:
        subscriber("SSUBSCRIBE", "b")
        for replicas in (0, 1):
            if replicas:
                replica = add_replica(options.server, primary)
            for commands, bytes_in, bytes_out, replicated in TRAFFIC:
                client.ok("CONFIG", "RESETSTAT")
                client.pipeline(command.split() for command in commands.split(";"))
                equal(traffic(primary), (bytes_in, bytes_out + replicas * replicated), f"{commands}, {replicas} replicas")
        equal(client.pipeline([["SET", "other", "v"], ["WAIT", 1, 0]])[1], 1)
        with replica.client() as far_subscriber:
            far_subscriber("SSUBSCRIBE", "x{b}")
            for server in (primary, replica):
                server.call("CONFIG", "RESETSTAT")
            client.send_raw(b"SET b v\r\n")
            client.read()
            equal(traffic(primary), (9, 5 + 27), "an inline command")
            client("SPUBLISH", "x{b}", "m")
            eventually(lambda: traffic(replica) == (27, 35), 10, "the replica has counted the write and the message")


def test_statistics_start_again_with_a_new_owner(options):
    primary = counting_primary(options.server)
    primary.call("GET", "b")
    primary.call("CLUSTER", "DELSLOTS", 1)
    equal(traffic(primary), (20, 5), "another slot has left")
    primary.call("CLUSTER", "DELSLOTS", 3300)
    primary.call("CLUSTER", "ADDSLOTS", 1, 3300)
    equal(traffic(primary), (0, 0))
    wait_until_serving(primary)
    replica = add_replica(options.server, primary)
    primary.call("GET", "b")
    replica.call("CLUSTER", "FAILOVER", "TAKEOVER")
    eventually(lambda: primary.info("replication")["role"] == "slave", 60, "the primary has stepped down")
    equal(traffic(primary), (0, 0))
