"""`cluster-voters all`: replicas vote too. A Redis node that joins ends it."""

import pytest

from support.cluster import Cluster, info_of, node_id, nodes_seen_by
from support.resp import ReplyError
from support.scenario import equal
from support.slots import SLOTS
from support.wait import eventually

pytestmark = pytest.mark.extended
NOT_YET = (OSError, ReplyError)


def create(binary, shards, nodes, **options):
    cluster = Cluster(binary, nodes=nodes, node_timeout_ms=2000, appendonly="no", repl_diskless_sync_delay=0, **options)
    primaries = cluster.servers[:shards]
    for number, primary in enumerate(primaries):
        primary.call("CLUSTER", "ADDSLOTSRANGE", number * SLOTS // shards, (number + 1) * SLOTS // shards - 1)
        primary.call("CLUSTER", "SET-CONFIG-EPOCH", number + 1)
    for server in cluster.servers[1:]:
        server.call("CLUSTER", "MEET", primaries[0].host, primaries[0].port)
    for number, replica in enumerate(cluster.servers[shards:]):
        eventually(lambda: replica.call("CLUSTER", "REPLICATE", node_id(primaries[number % shards])), ignore=NOT_YET)
    for replica in cluster.servers[shards:]:
        eventually(lambda: replica.info()["master_link_status"] == "up", 60)
    return cluster


def wait_for_voters(servers, rule, count):
    def agreed():
        seen = {(info["cluster_state"], info.get("cluster_voters"), info.get("cluster_voters_count")) for info in map(info_of, servers)}
        return seen == {("ok", rule, str(count))}

    eventually(agreed, 60, f"{count} voters by the rule {rule}")


def test_one_shard_fails_over(options):
    cluster = create(options.server, shards=1, nodes=3)
    primary, *replicas = cluster.servers
    eventually(lambda: primary.call("SET", "n", 0), 60, ignore=NOT_YET)
    with primary.client() as client:
        for server in cluster.servers:
            server.call("CONFIG", "SET", "cluster-voters", "all")
        # The primary serves throughout the change.
        eventually(lambda: client.ok("INCR", "n") and info_of(primary)["cluster_voters"] == "all", 60, interval_s=0.002)
        written = client.ok("INCR", "n")
        eventually(lambda: client.ok("WAIT", 2, 1000) == 2)
    wait_for_voters(cluster.servers, "all", 3)
    primary.kill()
    winner = eventually(lambda: next((node for node in replicas if node.info()["role"] == "master"), None), 60)
    equal(eventually(lambda: winner.call("INCR", "n"), 60, ignore=NOT_YET), written + 1)


def test_six_nodes_survive_the_loss_of_two_primaries(options):
    cluster = create(options.server, shards=3, nodes=6, cluster_voters="all")
    wait_for_voters(cluster.servers, "all", 6)
    dead, alive = cluster.servers[:2], cluster.servers[2:]
    ids = [node_id(server) for server in dead]
    for server in dead:
        server.kill()
    eventually(lambda: all(nodes_seen_by(server)[id].slots == 0 for server in alive for id in ids), 60, "both are replaced")
    wait_for_voters(alive, "all", 4)
    for server in dead:
        server.start()
    wait_for_voters(cluster.servers, "all", 6)


def test_another_server_brings_the_default_rule_back(options):
    cluster = create(options.server, shards=1, nodes=3, cluster_voters="all")
    own = list(cluster.servers)
    wait_for_voters(own, "all", 3)
    del cluster.options["cluster_voters"]
    other = cluster.add_server(options.reference)
    other.call("CLUSTER", "MEET", own[0].host, own[0].port)
    wait_for_voters(own, "primaries", 1)
    eventually(lambda: info_of(other)["cluster_state"] == "ok", 60)
    id = node_id(other)
    eventually(lambda: all(id in nodes_seen_by(server) for server in own), 60)
    other.kill()
    for server in own:
        server.call("CLUSTER", "FORGET", id)
    wait_for_voters(own, "all", 3)


def test_a_voter_that_was_away_for_long_helps_to_replace_the_primary(options):
    cluster = create(options.server, shards=1, nodes=3, cluster_voters="all")
    primary, replica, away = cluster.servers
    wait_for_voters(cluster.servers, "all", 3)
    id = node_id(away)
    away.kill()
    eventually(lambda: nodes_seen_by(primary)[id].failed, 60)
    until_s = int(primary.info()["uptime_in_seconds"]) + 12  # six node timeouts
    eventually(lambda: int(primary.info()["uptime_in_seconds"]) > until_s, 60, interval_s=0.5)
    with primary.client() as client:
        equal((client("SET", "k", 1), client("WAIT", 1, 30_000)), (b"OK", 1))
    primary.kill()
    away.start()
    equal(eventually(lambda: replica.call("INCR", "k"), 60, ignore=NOT_YET), 2)


@pytest.mark.against("debian", "valkey")
def test_another_server_is_elected_after_the_list_has_ended(options):
    cluster = create(options.server, shards=3, nodes=3, cluster_voters="all")
    own = list(cluster.servers)
    wait_for_voters(own, "all", 3)
    del cluster.options["cluster_voters"]
    other = cluster.add_server(options.reference)
    other.call("CLUSTER", "MEET", own[0].host, own[0].port)
    wait_for_voters(own, "primaries", 3)
    eventually(lambda: other.call("CLUSTER", "REPLICATE", node_id(own[0])), ignore=NOT_YET)
    cluster.wait_until_agreed()
    cluster.wait_until_replicas_online()
    own[0].kill()
    eventually(lambda: other.info()["role"] == "master", 60, "the replica is elected")
