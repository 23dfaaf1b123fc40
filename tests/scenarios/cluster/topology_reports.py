"""CLUSTER INFO, SHARDS and SLOTS."""

import pytest

from support.cluster import info_of, node_id, nodes_seen_by
from support.ports import free_port
from support.process import Server
from support.scenario import equal, program_from
from support.shards import Shards
from support.wait import eventually


def shard_of(server, seen_by):
    id = node_id(server).encode()
    with seen_by.client(protocol=3) as client:
        return next(shard for shard in client.ok("CLUSTER", "SHARDS") if any(node[b"id"] == id for node in shard[b"nodes"]))


def zones(server):
    with server.client(protocol=3) as client:
        return [primary[3].get(b"availability-zone") for _, _, primary in client.ok("CLUSTER", "SLOTS")]


def test_zones_shard_ids_and_statistics(options):
    cluster = Shards(options.server, availability_zone="a")
    source, target, third = cluster.servers
    target.call("CONFIG", "SET", "availability-zone", "eu west")
    third.call("CONFIG", "SET", "availability-zone", "")
    eventually(lambda: all(zones(server) == [b"a", b"eu west", None] for server in cluster.servers))
    shard = shard_of(target, source)
    equal((shard[b"id"], shard[b"nodes"][0][b"availability-zone"]), (target.call("CLUSTER", "MYSHARDID"), b"eu west"))

    source.call("PUBLISH", "channel", "message")
    received = eventually(lambda: int(info_of(target)["cluster_stats_pubsub_bytes_received"]))
    assert int(info_of(source)["cluster_stats_bytes_sent"]) > int(info_of(source)["cluster_stats_pubsub_bytes_sent"]) == 2 * received

    source.call("MSET", *(word for n in range(1500) for word in (f"{{b}}{n}", n)))
    cluster.move()
    wanted = {"active_tasks": 0, "active_trim_running": 0, "active_trim_current_job_keys": 1500, "active_trim_current_job_trimmed": 1500,
              "stats_active_trim_started": 1, "stats_active_trim_completed": 1, "stats_active_trim_cancelled": 0}  # fmt: skip
    eventually(lambda: info_of(source).items() >= {(f"cluster_slot_migration_{name}", str(value)) for name, value in wanted.items()})


@pytest.mark.extended
def test_failed_nodes_are_counted(options):
    cluster = Shards(options.server, node_timeout_ms=1000)
    fields = ["cluster_nodes_fail", "cluster_voting_nodes_fail", "cluster_nodes_pfail", "cluster_voting_nodes_pfail"]
    for victim, counts in ((cluster.add_replica(cluster.third), "1000"), (cluster.third, "2100"), (cluster.target, "2111")):
        victim.kill()
        eventually(lambda: [info_of(cluster.source)[field] for field in fields] == list(counts), 60)


def test_a_replica_is_listed_without_any_write(options):
    cluster = Shards(options.server, repl_ping_replica_period=3600, repl_timeout=7200)
    replica = cluster.add_replica(cluster.source)
    for server in cluster.servers:
        eventually(lambda: [node[1] for node in server.call("CLUSTER", "SLOTS")[0][2:]] == [cluster.source.port, replica.port])
        equal([node[b"health"] for node in shard_of(replica, server)[b"nodes"]], [b"online"] * 2)


def test_a_reset_replica_leaves_its_shard(options):
    cluster = Shards(options.server, cluster_ping_interval=200)
    replica = cluster.add_replica(cluster.source)
    replica.call("CLUSTER", "RESET")
    for server in cluster.servers[:3]:
        eventually(lambda: len(shard_of(cluster.source, server)[b"nodes"]) == 1)
        equal(shard_of(replica, server)[b"slots"], [])


@pytest.mark.extended
def test_zones_are_exchanged_with_valkey(options):
    cluster = Shards(options.server, source=program_from("TESSERA_VALKEY"), availability_zone="a", cluster_ping_interval=200)
    eventually(lambda: all(zones(server) == [b"a"] * 3 for server in cluster.servers), 60)
    missing = info_of(cluster.source).keys() - info_of(cluster.target).keys()
    equal([field for field in missing if not field.startswith("cluster_stats_messages_")], [])


def test_a_bus_port_that_is_announced_at_run_time_spreads(options):
    cluster = Shards(options.server, cluster_ping_interval=200)
    id = node_id(cluster.source)
    for port in (free_port(), cluster.source.port + 10000):
        cluster.source.call("CONFIG", "SET", "cluster-announce-bus-port", port)
        eventually(lambda: nodes_seen_by(cluster.target)[id].bus_port == port)


def test_go_redis_gets_only_the_fields_that_it_knows(options):
    client = Server(options.server, cluster_enabled="yes", availability_zone="a").start().client()
    client.ok("CLIENT", "SETINFO", "LIB-NAME", "go-redis(,go1.22)")
    (shard,) = client("CLUSTER", "SHARDS")
    equal(shard[::2], [b"slots", b"nodes"])
    assert b"availability-zone" not in shard[3][0]
