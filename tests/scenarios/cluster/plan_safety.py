"""The plan of a declared shape makes nothing worse: it stops no shard, evicts no key, and weakens no promise."""

import pytest

from support.cluster import Cluster, node_id, nodes_seen_by
from support.cluster_client import ClusterClient
from support.resp import ReplyError
from support.scenario import contains, equal
from support.shaped_cluster import ShapedCluster
from support.wait import eventually

pytestmark = pytest.mark.extended
SYNC = {"target_sync_replicas": -1}
KEYS = [f"key:{number}" for number in range(100)]


def formed(options, shards, replicas, spares=0, **server_options):
    cluster = ShapedCluster(options.server, shards, replicas, **{"cluster_node_timeout": 2000, **server_options})
    for _ in range(shards * (1 + replicas)):
        cluster.add()
    cluster.wait_for("done")
    for _ in range(spares):
        cluster.add()
    cluster.wait_for("done")
    return cluster


def declare(cluster, shards, replicas):
    cluster.running()[0].call("CONFIG", "SET", "cluster-shards", shards, "cluster-replicas-per-shard", replicas)


def client_of(cluster):
    return ClusterClient([server.port for server in cluster.running()], patience_s=10)


def assert_writable(cluster):
    client = client_of(cluster)
    equal([client("SET", key, 1) for key in KEYS], [b"OK"] * len(KEYS))


def accepts_writes(primary):
    return primary.info("replication")["sync_accepts_writes"] == "1"


def replicas_of(cluster, primary):
    ports = {node.port for node in nodes_seen_by(primary).values() if node.primary_id == node_id(primary)}
    return [server for server in cluster.servers if server.port in ports]


def evicted(cluster):
    return sum(int(server.info("stats")["evicted_keys"]) for server in cluster.running())


def load_version(cluster, version):
    for primary in cluster.primaries():
        primary.call("FUNCTION", "LOAD", "REPLACE", f"#!lua name=app\nredis.register_function('version', function() return {version} end)")


def versions(cluster):
    return [primary.call("FCALL", "version", 0) for primary in cluster.primaries()]


def assert_shrink_waits_for_memory(cluster, room):
    """`room`: the bytes that each node gets beyond what it uses."""
    keys = sum(primary.call("DBSIZE") for primary in cluster.primaries())
    for server in cluster.servers:
        server.call("CONFIG", "SET", "maxmemory", int(server.info("memory")["used_memory"]) + room)
    shards = len(cluster.servers) - 1
    declare(cluster, shards, 0)
    eventually(lambda: cluster.plan()["state"] == "waiting" or len(cluster.primaries()) == shards, 60, "the plan stops")
    equal(evicted(cluster), 0, "evicted keys")
    cluster.wait_for("waiting", "maxmemory")
    for server in cluster.servers:
        server.call("CONFIG", "SET", "maxmemory", 0)
    cluster.wait_for("done", shape=(shards, 0))
    eventually(lambda: sum(primary.call("DBSIZE") for primary in cluster.primaries()) == keys, 10, "all keys are there")


def test_a_shrink_counts_the_search_indexes(options):
    cluster = formed(options, 2, 0, maxmemory_policy="allkeys-lru", appendonly="no")
    cluster.servers[0].call("FT.CREATE", "texts", "SCHEMA", "text", "TEXT")
    for server in cluster.servers:
        with server.client() as client:
            client.pipeline(
                ("HSET", f"text:{number}", "text", " ".join(f"w{number}x{word}" for word in range(20))) for number in range(8000)
            )
    # The other shard's keys take about 1 MB, and their index several times that.
    assert_shrink_waits_for_memory(cluster, 3_000_000)


def test_one_large_slot_evicts_nothing(options):
    cluster = formed(options, 3, 0, maxmemory_policy="allkeys-lru", appendonly="no")
    client = client_of(cluster)
    for tag in "bcd":  # one in each shard
        for number in range(100):
            client("SET", f"{{{tag}}}{number}", "x" * 100_000)
    # Half of the third shard's data would fit.
    assert_shrink_waits_for_memory(cluster, 8_000_000)


def test_a_shard_is_repaired_during_a_shrink(options):
    cluster = formed(options, 4, 1, **SYNC)
    cluster.servers[0].call("CLUSTER", "PLAN", "PAUSE")
    declare(cluster, 3, 1)
    cluster.wait_for("paused", shape=(3, 1))
    # The smaller shape has no place for these two replicas, and keeps at least one of their shards.
    for replica in cluster.servers[6:]:
        equal(replica.info("replication")["role"], "slave")
        cluster.lose_volume(replica)
    cluster.servers[7].start()
    cluster.servers[0].call("CLUSTER", "PLAN", "RESUME")
    cluster.wait_for("done", shape=(3, 1))
    assert_writable(cluster)


def test_a_shrink_frees_a_node_for_a_repair(options):
    cluster = formed(options, 4, 1, **SYNC)
    for replica in cluster.servers[6:]:
        replica.kill()
    declare(cluster, 3, 1)
    cluster.wait_for("done", shape=(3, 1))
    assert_writable(cluster)


def test_no_shard_gives_up_a_replica_that_it_needs(options):
    cluster = formed(options, 3, 2, min_sync_replicas=2, **SYNC)
    broken, *healthy = cluster.primaries()
    for replica in replicas_of(cluster, broken):
        replica.kill()
    cluster.wait_for("waiting", "needs 9 nodes", known=9)
    equal([(len(replicas_of(cluster, primary)), accepts_writes(primary)) for primary in healthy], [(2, True)] * 2)


def test_replica_migration_leaves_the_replicas_that_writes_need(options):
    cluster = Cluster(options.server, 9, 2000, repl_diskless_sync_delay=0, min_sync_replicas=2, **SYNC)
    cluster.create(replicas=2)
    broken, *healthy = cluster.servers[:3]
    eventually(lambda: all(accepts_writes(primary) for primary in cluster.servers[:3]), 60, "all shards accept writes")
    dead = replicas_of(cluster, broken)
    ids = [node_id(replica) for replica in dead]
    for replica in dead:
        replica.kill()
    eventually(lambda: all(nodes_seen_by(healthy[0])[id].failed for id in ids), 60, "the replicas have failed")
    # A replica migrates five seconds after that. The servers' own clock shows when the time has passed.
    since = int(broken.info("server")["uptime_in_seconds"])
    eventually(lambda: int(broken.info("server")["uptime_in_seconds"]) > since + 7, 60)
    equal([(len(replicas_of(cluster, primary)), accepts_writes(primary)) for primary in healthy], [(2, True)] * 2)
    for server in cluster.running():
        server.call("CONFIG", "SET", "min-sync-replicas", 1)
    eventually(lambda: accepts_writes(broken), 60, "a replica that its shard can spare migrates")


def test_a_shape_without_enough_replicas_waits(options):
    cluster = formed(options, 3, 1, **SYNC)
    declare(cluster, 6, 0)
    eventually(lambda: cluster.plan()["state"] == "waiting", 10, "the plan waits")
    cluster.wait_for("waiting", "min-sync-replicas", shape=(6, 0))
    assert_writable(cluster)


def test_the_eligible_replicas_stay(options):
    cluster = formed(options, 3, 2, **SYNC)
    for primary in cluster.primaries():
        replicas_of(cluster, primary)[0].call("CONFIG", "SET", "sync-eligible", "no")
    declare(cluster, 3, 1)
    cluster.wait_for("done", shape=(3, 1))
    spares = [cluster.servers[number - 1] for number, role in cluster.roles().items() if role == "spare"]
    equal([spare.call("CONFIG", "GET", "sync-eligible")[1] for spare in spares], [b"no"] * 3)
    assert_writable(cluster)


def test_slots_do_not_move_to_a_shard_that_promises_less(options):
    cluster = formed(options, 1, 1, appendonly="no")
    for server in cluster.servers:
        server.call("CONFIG", "SET", "target-sync-replicas", -1, "appendonly", "yes")
    new = [cluster.add(), cluster.add()]
    declare(cluster, 2, 1)
    for option, value in (("target-sync-replicas", -1), ("appendonly", "yes")):
        eventually(lambda: option in cluster.plan()["detail"] or len(cluster.primaries()) == 2, 60, f"the plan names {option}")
        equal((cluster.plan()["state"], len(cluster.primaries())), ("waiting", 1))
        for server in new:
            server.call("CONFIG", "SET", option, value)
    cluster.wait_for("done", shape=(2, 1))


def test_a_node_gets_the_functions_before_its_slots(options):
    cluster = formed(options, 2, 0, spares=1)
    for server in cluster.servers:
        server.call("ACL", "SETUSER", "node", "on", ">secret", "~*", "+@all", "-function")
        server.call("CONFIG", "SET", "masteruser", "node", "masterauth", "secret")
    for version, shards in ((1, 3), (1, 2), (2, 3)):
        load_version(cluster, version)
        declare(cluster, shards, 0)
        cluster.wait_for("done", shape=(shards, 0))
        equal(versions(cluster), [version] * shards)
    last = cluster.servers[2]
    last.kill()
    equal(last.start().call("FCALL", "version", 0), 2, "from the AOF")
    cluster.wait_for("done")

    last.call("FUNCTION", "LOAD", "REPLACE", "#!lua name=app\nredis.register_function('version', function() return 3 end)")
    declare(cluster, 2, 0)
    cluster.wait_for("waiting", "have different functions")
    load_version(cluster, 3)
    cluster.wait_for("done", shape=(2, 0))


def test_a_spare_takes_definitions_without_replicas(options):
    for replica_options in (SYNC, {"min_replicas_to_write": 1}):
        cluster = formed(options, 2, 1, spares=1, **replica_options)
        first, spare = cluster.primaries()[0], cluster.servers[-1]
        for create_at, drop_at in ((first, first), (spare, spare)):
            create_at.call("FT.CREATE", "index", "SCHEMA", "field", "TAG")
            client = client_of(cluster)
            for key in KEYS:
                client("HSET", key, "field", "value")
            for server in cluster.servers:
                eventually(
                    lambda: server.call("FT.SEARCH", "index", "*", "LIMIT", 0, 0) == [len(KEYS)],
                    10,
                    f"{server} finds all",
                    ignore=(ReplyError,),
                )
            drop_at.call("FT.DROPINDEX", "index", "DD")
            equal([primary.call("DBSIZE") for primary in cluster.primaries()], [0, 0])
        for server in cluster.servers:
            server.kill()


def test_nodes_with_new_names_displace_nobody(options):
    cluster = formed(options, 3, 0)
    contains(cluster.servers[0].log(), "has no join secret")
    owners = cluster.owners()
    for name in ("another-1", "node-0", "node-1"):
        cluster.add(cluster_announce_human_nodename=name)
    cluster.wait_for("done")
    assert cluster.owners() == owners, "slots have moved"


def test_a_cache_replaces_a_lost_shard(options):
    cluster = formed(options, 3, 0, cluster_replace_lost_shards="yes")
    load_version(cluster, 1)
    assert_writable(cluster)
    for lost in (cluster.servers[2:], cluster.servers[1:]):
        for server in lost:
            cluster.lose_volume(server)
        for server in lost:
            server.start()
        cluster.wait_for("done")
        contains(cluster.servers[0].log(), "Giving up the")
        assert cluster.servers[0].call("DBSIZE") > 0
        equal(versions(cluster), [1, 1, 1])
        assert_writable(cluster)
