"""A cluster with listed voters survives the stops and failures that it would survive if the primaries voted."""

import itertools
import re
import signal

import pytest

from support import namespaces
from support.builds import build_last_release
from support.cluster import info_of, node_id, nodes_seen_by
from support.process import Server, run
from support.resp import ReplyError
from support.scenario import equal
from support.shaped_cluster import ShapedCluster
from support.slots import SLOTS
from support.wait import eventually
from support.zones import add_nodes, assert_nothing_is_lost, fail_over_and_regain, fill_and_write, kill_zone, wait_for_failover, zone_of

# `pairs` is the most pairs of nodes that are stopped. `previous` is a server of the last release, or is built from Git.
SETTINGS = {"pairs": 1, "previous": None}

NOT_YET = (OSError, ReplyError)


def in_three_zones(binary, shards, replicas=1, **options):
    cluster = ShapedCluster(binary, shards, replicas, cluster_node_timeout=2000, **options)
    add_nodes(cluster, shards * (replicas + 1))
    cluster.wait_for("done")
    return cluster


def stop_together(servers):
    for server in servers:
        server.signal(signal.SIGTERM)
    equal([server.wait() for server in servers], [0] * len(servers))
    equal([server for server in servers if "may be no majority" in server.log()], [], "servers that waited in vain")


def assert_serves_without(cluster, writer, lost):
    """The leases that the lost nodes have renewed are over by the time that they are suspected."""
    ids = {node.id for node in cluster.nodes().values() if node.port in {server.port for server in lost}}

    def suspects_them(server):
        return all({"fail", "fail?"} & set(node.flags) for node in cluster.nodes(server).values() if node.id in ids)

    eventually(lambda: all(map(suspects_them, cluster.running())), 60, "the lost nodes are suspected", interval_s=0.2)
    wait_for_failover(cluster, lost)
    assert_nothing_is_lost(cluster, writer)


def regain(cluster, lost):
    for server in lost:
        server.start()
    cluster.wait_for("done")


@pytest.mark.parametrize("shards", [pytest.param(3, marks=pytest.mark.extended), pytest.param(4, marks=pytest.mark.release)])
@pytest.mark.long_form(6, pairs=100)
def test_two_nodes_of_different_shards_stop(options, shards):
    cluster = in_three_zones(options.server, shards)
    writer = fill_and_write(cluster)
    same_shard, primaries = set(cluster.owners().values()), cluster.primaries()
    pairs = [pair for pair in itertools.combinations(cluster.servers, 2) if frozenset(node.port for node in pair) not in same_shard]
    pairs.sort(key=lambda pair: -len(set(pair) & set(primaries)))
    for pair in pairs[: options.pairs]:
        stop_together(pair)
        assert_serves_without(cluster, writer, pair)
        regain(cluster, pair)
    writer.end()


@pytest.mark.parametrize("voters", [pytest.param("auto", marks=pytest.mark.extended), pytest.param("all", marks=pytest.mark.release)])
def test_all_primaries_stop_and_then_all_nodes(options, voters):
    cluster = in_three_zones(options.server, 3, cluster_voters=voters)
    writer = fill_and_write(cluster)
    primaries = cluster.primaries()
    stop_together(primaries)
    assert_serves_without(cluster, writer, primaries)
    regain(cluster, primaries)
    writer.end()
    stop_together(cluster.servers)
    regain(cluster, cluster.servers)


@pytest.mark.release
@pytest.mark.parametrize("shards", [3, 4])
def test_all_replicas_are_killed_and_then_each_zone(options, shards):
    cluster = in_three_zones(options.server, shards, target_sync_replicas=-1, min_sync_replicas=0)
    writer = fill_and_write(cluster)
    replicas = set(cluster.servers) - set(cluster.primaries())
    for server in replicas:
        server.kill()
    assert_serves_without(cluster, writer, replicas)
    regain(cluster, replicas)
    for zone in "abc":
        fail_over_and_regain(cluster, writer, kill_zone(cluster, zone))
    writer.end()


@pytest.mark.extended
def test_both_replicas_stop_although_their_saves_would_take_all_the_time(options):
    cluster = ShapedCluster(options.server, 1, 2, appendonly="no", save="3600 1", shutdown_timeout=1)
    add_nodes(cluster, 3)
    cluster.wait_for("done")
    [primary] = cluster.primaries()
    primary.call("SETRANGE", "large", 60 << 20, "x")
    with primary.client() as client:
        client.ok("SET", "last", 1)
        eventually(lambda: client.ok("WAIT", 2, 1000) == 2, 60)
    for server in set(cluster.servers) - {primary}:
        stop_together([server])
    assert "cluster_voters" not in info_of(primary), "the primary still needs a replica's vote"
    equal(primary.call("SET", "last", 2), b"OK")


@pytest.mark.release
def test_one_shard_loses_both_replicas(options):
    cluster = in_three_zones(options.server, 1, replicas=2)
    writer = fill_and_write(cluster)
    [primary] = cluster.primaries()
    replicas = [server for server in cluster.servers if server is not primary]
    stop_together(replicas)
    assert_serves_without(cluster, writer, replicas)
    regain(cluster, replicas)

    replicas[0].kill()
    eventually(lambda: "cluster_voters" not in info_of(primary), 60, "the dead replica has lost its vote")
    replicas[1].kill()
    assert_serves_without(cluster, writer, replicas)
    regain(cluster, replicas)

    # The manual's way out of the case that remains.
    ids = [node_id(server) for server in replicas]
    for server in replicas:
        server.kill()
    eventually(lambda: info_of(primary)["cluster_nodes_pfail"] == "2", 60, "the replicas are suspected")
    equal(info_of(primary)["cluster_state"], "fail")
    equal([primary.call("CLUSTER", "FORGET", id) for id in ids], [b"OK", b"OK"])
    wait_for_failover(cluster, replicas)
    assert_nothing_is_lost(cluster, writer)
    writer.end()


@pytest.mark.release
@pytest.mark.parametrize("replaces", ["no", "yes"])
@pytest.mark.parametrize("voters", ["auto", "all", "primaries"])
def test_the_nodes_of_two_shards_return_empty(options, voters, replaces):
    cluster = in_three_zones(options.server, 3, cluster_voters=voters, cluster_replace_lost_shards=replaces)
    kept = cluster.owners()[0]
    [survivor] = [server for server in cluster.primaries() if server.port in kept]
    survivor.call("SET", "{06S}", "in slot 0")
    for server in cluster.servers:
        if server.port not in kept:
            cluster.lose_volume(server)
    for server in set(cluster.servers) - set(cluster.running()):
        server.start()

    def follow_the_plan():
        plan = cluster.plan(survivor)
        for id in re.findall(r"CLUSTER FORGET (\w{40})", plan["detail"]) if replaces == "no" else []:
            for server in cluster.servers:
                if id in cluster.nodes(server):
                    server.call("CLUSTER", "FORGET", id)
        return plan["state"] == "done" and not any(node["role"] == "failed" for node in plan["nodes"]) and len(plan["nodes"]) == 6

    eventually(lambda: int(info_of(survivor)["cluster_nodes_pfail"]) + int(info_of(survivor)["cluster_nodes_fail"]) > 0, 60)
    eventually(follow_the_plan, 60, "the cluster has recovered", interval_s=0.3, ignore=NOT_YET)
    cluster.wait_for("done")
    [owner] = [server for server in cluster.primaries() if server.port in cluster.owners()[0]]
    equal(owner.call("GET", "{06S}"), b"in slot 0")


@pytest.mark.release
@pytest.mark.in_child(launch=namespaces.run_inside)
def test_a_primary_serves_although_a_firewall_drops_its_connections(options):
    with namespaces.Network(3) as network:
        settings = {"cluster_enabled": "yes", "cluster_node_timeout": 2000, "protected_mode": "no"}
        servers = [Server(options.server, port=6379, prefix=host.prefix, host=host.address, **settings).start() for host in network.hosts]
        for number, server in enumerate(servers):
            server.call("CLUSTER", "ADDSLOTSRANGE", number * SLOTS // 3, (number + 1) * SLOTS // 3 - 1)
            server.call("CLUSTER", "MEET", servers[0].host, 6379)
        eventually(lambda: all(info_of(server)["cluster_state"] == "ok" for server in servers), 60)
        table = "table inet out {\nchain output { type filter hook output priority 0;\ntcp dport 16379 drop\n}\n}\n"
        run([*network.hosts[0].prefix, "nft", "-f", "-"], input=table)

        # A node closes a link only after its ping has waited for a node timeout.
        def writes_until_the_links_are_closed():
            equal(servers[0].call("SET", "{06S}", 1), b"OK")
            return sum(node.link == "disconnected" for node in nodes_seen_by(servers[0]).values()) == 2

        eventually(writes_until_the_links_are_closed, 60, interval_s=0.05)
        pings = int(info_of(servers[0])["cluster_stats_messages_ping_sent"])

        def writes_while_it_renews_its_lease():
            equal(servers[0].call("SET", "{06S}", 2), b"OK")
            return int(info_of(servers[0])["cluster_stats_messages_ping_sent"]) > pings + 16

        eventually(writes_while_it_renews_its_lease, 60, interval_s=0.05)


@pytest.mark.heavy("memory")
@pytest.mark.parametrize("shards", [3, 4])
def test_a_zone_dies_halfway_through_an_upgrade(options, shards):
    cluster = in_three_zones(options.previous or build_last_release(), shards, target_sync_replicas=-1, min_sync_replicas=0)
    writer = fill_and_write(cluster)
    for number, server in enumerate(cluster.servers, 1):
        equal(server.terminate(), 0)
        server.binary = options.server
        regain(cluster, [server])
        assert_nothing_is_lost(cluster, writer)
        if number in (shards, shards + 1):
            fail_over_and_regain(cluster, writer, kill_zone(cluster, zone_of(cluster.servers[number])))
    expected = str(2 * shards - 1)
    eventually(lambda: all(info_of(server)["cluster_voters_count"] == expected for server in cluster.servers), 60, "the new voters")
    primaries = cluster.primaries()[:2]
    stop_together(primaries)
    assert_serves_without(cluster, writer, primaries)
    writer.end()
