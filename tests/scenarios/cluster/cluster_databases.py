"""A cluster with several databases (`cluster-databases`): slots move with the keys of all of them, replicas take over and restart with
all of them. Against Valkey 9, its valkey-cli moves slots too."""

import os

import pytest

from support.cluster import Cluster, node_id
from support.process import run
from support.resp import Error
from support.scenario import contains, equal
from support.shards import Shards
from support.slots import key_slot
from support.wait import eventually

DATABASES = 3
TAGS = [f"tag{i}" for i in range(40)]


def on_owner(cluster, tag, database):
    client = eventually(lambda: cluster.primary_of(key_slot(tag)), 60, f"somebody serves {tag}").client()
    client.ok("SELECT", database)
    return client


def owners(cluster):
    return [id for id, node in cluster.nodes().items() if node.is_primary and node.ranges]


def fill(cluster):
    for tag in TAGS:
        for database in range(DATABASES):
            with on_owner(cluster, tag, database) as client:
                client.ok("SET", f"{{{tag}}}", f"{tag} in {database}")


def check(cluster):
    for tag in TAGS:
        for database in range(DATABASES):
            with on_owner(cluster, tag, database) as client:
                equal(client("GET", f"{{{tag}}}"), f"{tag} in {database}".encode())


@pytest.mark.release
@pytest.mark.against("debian", "valkey")
def test_databases_survive_moves_and_failovers(options):
    cluster = Cluster(options.server, 6, node_timeout_ms=5000, cluster_databases=DATABASES, appendonly="yes")
    cluster.create(replicas=1)
    fill(cluster)

    source = cluster.primary_of(key_slot(TAGS[0]))
    target = next(server for server in map(cluster.by_id, owners(cluster)) if server is not source)
    slot = key_slot(TAGS[0])
    with on_owner(cluster, TAGS[0], 1) as client:
        client.ok("SET", f"{{{TAGS[0]}}}2", "only in the second")
    with source.client() as client, target.client() as other:
        contains(str(client("SELECT", DATABASES)), "out of range")
        contains(str(client("SWAPDB", 0, 1)), "not allowed in cluster mode")
        equal(client("CONFIG", "GET", "cluster-databases"), [b"cluster-databases", b"%d" % DATABASES])
        other.ok("CLUSTER", "SETSLOT", slot, "IMPORTING", node_id(source))
        client.ok("CLUSTER", "SETSLOT", slot, "MIGRATING", node_id(target))
        client.ok("MULTI")
        client.ok("SELECT", 1)
        client.ok("GETDEL", f"{{{TAGS[0]}}}2")
        equal(client("EXEC"), [b"OK", b"only in the second"])  # and no ASK
        client.ok("SELECT", 0)
        for database in range(DATABASES):
            # While there are keys in any of them the slot cannot be given away.
            assert isinstance(client("CLUSTER", "SETSLOT", slot, "NODE", node_id(target)), Error)
            client.ok("SELECT", database)
            equal(client("CLUSTER", "COUNTKEYSINSLOT", slot), 1)
            keys = client.ok("CLUSTER", "GETKEYSINSLOT", slot, 10)
            equal(client("MIGRATE", "127.0.0.1", target.port, "", database, 5000, "KEYS", *keys), b"OK")
            contains(str(client("GET", keys[0])), "ASK")
        other.ok("CLUSTER", "SETSLOT", slot, "NODE", node_id(target))
        client.ok("CLUSTER", "SETSLOT", slot, "NODE", node_id(target))
    cluster.wait_until_agreed()
    check(cluster)

    valkey_cli = os.path.join(os.path.dirname(options.reference), "valkey-cli")
    if os.path.exists(valkey_cli):
        count = len([tag for tag in TAGS if cluster.primary_of(key_slot(tag)) is source])
        assert count > 0
        slots = sum(last - first + 1 for first, last in cluster.nodes()[node_id(source)].ranges)
        run([valkey_cli, "--cluster", "reshard", source.address, "--cluster-from", node_id(source),
             "--cluster-to", node_id(target), "--cluster-slots", slots // 2, "--cluster-yes"], timeout_s=600)  # fmt: skip
        cluster.wait_until_agreed()
        check(cluster)

    cluster.wait_until_replicas_have_all()
    target.kill()
    eventually(lambda: all(cluster.primary_of(key_slot(tag)) is not target for tag in TAGS), 60, "a replica took over")
    cluster.wait_until_agreed()
    check(cluster)
    target.start()
    cluster.wait_until_agreed()
    for server in cluster.servers:
        server.kill()
    for server in cluster.servers:
        server.start()
    cluster.wait_until_agreed()
    check(cluster)


def test_no_key_of_an_open_slot_gets_a_second_value_through_another_database(options):
    shards = Shards(options.server, cluster_databases=2)
    with shards.source.client() as source, shards.target.client() as target:
        source.ok("SET", "{b}k", "in 0")
        source.ok("SELECT", 1)
        source.ok("SET", "{b}k", "in 1")
        shards.open_slot()
        shards.migrate("{b}k")
        for command in ("MOVE {b}k 0", "COPY {b}k {b}k DB 0", "COPY {b}k {b}k REPLACE DB 0"):
            contains(str(source(*command.split())), "TRYAGAIN", command)
        contains(source.pipeline([["MULTI"], ["MOVE", "{b}k", 0], ["EXEC"]])[1], b"TRYAGAIN")
        contains(source("EVAL", "return redis.call('MOVE', KEYS[1], 0)", 1, "{b}k"), b"non local key")
        contains(source("EVAL", "redis.call('SELECT', 0) return redis.call('SET', KEYS[1], 1)", 1, "{b}k"), b"non local key")
        contains(source("COPY", "{b}k", "{b}k", "DB", 1), b"are the same")

        def asking(*commands):
            return target.pipeline([["ASKING"], *commands])[-1]

        contains(str(asking(["MOVE", "{b}k", 1])), "TRYAGAIN")
        contains(str(asking(["COPY", "{b}k", "{b}k", "DB", 1])), "TRYAGAIN")
        contains(str(asking(["MULTI"], ["GET", "{b}k"], ["SELECT", 1], ["SET", "{b}k", 2], ["EXEC"])), "TRYAGAIN")
        contains(asking(["EVAL", "redis.call('SELECT', 1) return redis.call('SET', KEYS[1], 1)", 1, "{b}k"]), b"non local key")
        shards.migrate("{b}k", database=1)
        shards.close_slot()
        equal(
            target.pipeline([["GET", "{b}k"], ["SELECT", 1], ["GET", "{b}k"], ["COPY", "{b}k", "{b}copy", "DB", 0]]),
            [b"in 0", b"OK", b"in 1", 1],
        )


def test_redis_cli_moves_the_keys_of_all_databases(options):
    shards = Shards(options.server, cluster_databases=DATABASES)
    first_key = next(key for key in map(str, range(100_000)) if key_slot(key) == 0)
    with shards.source.client() as client:
        client.pipeline([("SELECT", 1), ("SET", first_key, "in 1"), ("SELECT", 2), ("SET", first_key, "in 2")])
    ends = ("--cluster-from", node_id(shards.source), "--cluster-to", node_id(shards.target))
    shards.redis_cli("--cluster", "reshard", shards.source.address, *ends, "--cluster-slots", 1, "--cluster-yes")
    with shards.target.client() as client:
        equal(client.pipeline([("SELECT", 1), ("GET", first_key), ("SELECT", 2), ("GET", first_key)])[1::2], [b"in 1", b"in 2"])
