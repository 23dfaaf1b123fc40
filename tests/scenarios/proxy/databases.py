"""A cluster with proxy-port has the databases of one server."""

import pytest

from support.cluster import node_id, redis_cli
from support.ports import free_port
from support.process import Server
from support.proxy_port import KEYS, ProxiedShards, connect
from support.scenario import contains, equal
from support.shards import Shards, ended_migration
from support.slots import key_slot
from support.wait import eventually

TAG_OF_SLOT_0 = "{06S}"


def in_database(server, number):
    client = connect(server)
    client.ok("SELECT", number)
    return client


def fill(client, value, keys=KEYS):
    client.ok("MSET", *(word for key in keys for word in (key, value)))


def test_clearing_a_cache_keeps_the_jobs(options):
    cluster = ProxiedShards(options.server)
    jobs, cache = connect(cluster.source), connect(cluster.target)
    jobs.ok("RPUSH", "queue", *range(100))
    equal(cache.pipeline([("SELECT", 1), ("SET", "queue", "page"), ("FLUSHDB",), ("DBSIZE",)]), [b"OK", b"OK", b"OK", 0])
    equal(jobs("LLEN", "queue"), 100)
    equal(jobs.pipeline([("MOVE", "queue", 15), ("SELECT", 15), ("RENAME", "queue", "b"), ("SCAN", 0, "COUNT", 1000)])[-1][1], [b"b"])
    equal(jobs("SELECT", 16), b"ERR DB index is out of range")
    equal(jobs("CONFIG", "GET", "databases"), [b"databases", b"16"])


@pytest.mark.sanitized
def test_the_port_of_one_node_gives_all_nodes_their_databases(options):
    cluster = Shards(options.server, databases=20, appendonly="yes")
    with cluster.source.client() as client:
        equal(client("SELECT", 1), b"ERR SELECT is not allowed in cluster mode")
        equal(client("MOVE", "b", 1), b"ERR MOVE is not allowed in cluster mode")
        equal(client("COPY", "b", "b", "DB", 1), b"ERR DB index is out of range")
        equal(client("CONFIG", "GET", "databases"), [b"databases", b"1"])
    cluster.third.options["proxy-port"] = free_port()
    cluster.third.call("CONFIG", "SET", "proxy-port", cluster.third.options["proxy-port"])
    client = in_database(cluster.third, 19)
    fill(client, "x")
    cluster.move()
    cluster.target.terminate()
    cluster.target.start()
    replica = cluster.add_replica(cluster.target)
    eventually(lambda: replica.info("keyspace").get("db19", "").startswith("keys=2,"))
    equal(client("MGET", *KEYS), [b"x"] * 3)


def test_redis_cli_reshards_all_databases(options):
    cluster = ProxiedShards(options.server)
    keys = [f"{TAG_OF_SLOT_0}{i}" for i in range(25)]
    equal(key_slot(keys[0]), 0)
    clients = {number: in_database(cluster.third, number) for number in (0, 1, 7)}
    for number, client in clients.items():
        fill(client, number, keys)
    nodes = ["--cluster-from", node_id(cluster.source), "--cluster-to", node_id(cluster.target)]
    redis_cli("--cluster", "reshard", cluster.source.address, *nodes, "--cluster-slots", 1, "--cluster-yes")
    equal(cluster.source.info("keyspace"), {})
    for number, client in clients.items():
        equal(client("MGET", *keys), [b"%d" % number] * len(keys))


def test_other_databases_wait_for_a_node_that_lacks_them(options):
    cluster = ProxiedShards(options.server)
    cluster.options["cluster_databases"] = 1
    replica = cluster.add_replica(cluster.source)
    first, second = connect(cluster.target), in_database(cluster.target, 1)
    fill(first, "kept")
    for command in (["SET", "b", 1], ["MSET", "b", 1, KEYS[1], 1], ["FLUSHDB"], ["EVAL", "redis.call('set', 'b', 1)", 1, "b"]):
        contains(second(*command), b"Only database 0 accepts writes")
    equal(first("MOVE", "b", 1).code, "ERR")
    equal(first("EVAL", "redis.call('select', 1) redis.call('del', 'b')", 1, "b").code, "ERR")
    equal(first.pipeline([("MULTI",), ("SELECT", 1), ("DEL", "b"), ("EXEC",)])[-1].code, "EXECABORT")
    equal(first.pipeline([("MULTI",), ("SELECT", 1), ("DEL", *KEYS), ("EXEC",)])[-1].code, "EXECABORT")
    move = "redis.call('copy', KEYS[1], KEYS[1], 'db', 1) redis.call('del', KEYS[1])"
    equal(first("EVAL", move, len(KEYS), *KEYS).code, "ERR")
    equal((first("MGET", *KEYS), second("GET", "b")), ([b"kept"] * 3, None))
    cluster.wait_until_replicas_have_all()

    replica.terminate()
    del replica.options["cluster-databases"]
    replica.start()
    eventually(lambda: second("SET", "b", 1) == b"OK")
    eventually(lambda: "db1" in replica.info("keyspace"))


def test_unused_databases_take_no_memory(options):
    servers = [Server(options.server, cluster_enabled="yes", cluster_databases=count).start() for count in (1, 16)]
    one, sixteen = (int(server.info("memory")["used_memory"]) for server in servers)
    assert sixteen - one < 500_000


@pytest.mark.extended
@pytest.mark.sanitized
def test_swapdb_reaches_all_shards_their_replicas_and_their_files(options):
    cluster = ProxiedShards(options.server, appendonly="yes")
    replica = cluster.add_replica(cluster.source)
    live, staging, worker = connect(cluster.target), in_database(replica, 1), connect(cluster.source)
    fill(live, "old")
    fill(staging, "new")
    staging.ok("RPUSH", "jobs", "job")
    worker.send("BLPOP", "jobs", 0)
    equal((staging("SWAPDB", 0, 1), worker.read()[1]), (b"OK", b"job"))
    equal((live("MGET", *KEYS), staging("MGET", *KEYS)), ([b"new"] * 3, [b"old"] * 3))
    equal((live("SWAPDB", 0, 16), live("SWAPDB", "x", 1)), (b"ERR DB index is out of range", b"ERR invalid first DB index"))
    contains(cluster.source.client()("SWAPDB", 0, 1), b"not allowed in cluster mode")

    swap = ("SWAPDB", 1, 0)
    equal(live.pipeline([("MULTI",), swap, ("MGET", *KEYS), swap, ("EXEC",)])[-1], [b"OK", [b"old"] * 3, b"OK"])
    contains(live.pipeline([("MULTI",), swap, ("RENAME", *KEYS[:2]), ("EXEC",)])[-1], b"after SWAPDB")
    for _ in range(6):
        staging.send(*swap)
        equal(len(set(live("MGET", *KEYS))), 1)
        equal(staging.read(), b"OK")

    eventually(lambda: replica.client().pipeline([("READONLY",), ("GET", KEYS[0])])[1] == b"new")
    cluster.third.kill()
    cluster.third.start()
    equal(live("MGET", *KEYS), [b"new"] * 3)


@pytest.mark.extended
def test_swapdb_while_a_slot_migrates(options):
    cluster = ProxiedShards(options.server)
    live, staging = connect(cluster.third), in_database(cluster.third, 1)
    fill(live, "old")
    fill(staging, "new")
    cluster.open_slot()
    cluster.migrate("b")
    live.send("SWAPDB", 0, 1)
    eventually(lambda: cluster.third.info()["proxy_retried_requests"] != "0", 60, "the swap waits")
    cluster.migrate("b", database=1)
    cluster.close_slot()
    equal((live.read(), live("MGET", *KEYS)), (b"OK", [b"new"] * 3))

    # The target waits for its replica, with the keys of the slot.
    cluster.source, cluster.target = cluster.target, cluster.source
    replica = cluster.add_replica(cluster.target)
    replica.stop()
    cluster.begin_move()
    live.ok("SWAPDB", 0, 1)
    replica.cont()
    if ended_migration(cluster.source)[0] != "success":
        ended_migration(cluster.target)
        cluster.move()
    equal((live("MGET", *KEYS), staging("MGET", *KEYS), live("DBSIZE")), ([b"old"] * 3, [b"new"] * 3, 3))
