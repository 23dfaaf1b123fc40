"""A cluster of the last release is upgraded node by node under writes, and loses none."""

import pytest

from support.bank import Bank
from support.builds import build_last_release
from support.ports import free_port
from support.proxy_port import KEYS, ProxiedShards, connect
from support.scenario import equal
from support.shaped_cluster import ShapedCluster
from support.wait import eventually
from support.zones import ZONES, assert_nothing_is_lost, fill_and_write

SETTINGS = {"previous": None}  # its server; without one, it is built from Git

FAR_MS = 4_000_000_000_000
LIBRARY = "#!lua name=upgrade\nredis.register_function('read', function(keys) return redis.call('MGET', unpack(keys)) end)"


def restart_as(server, binary):
    equal(server.terminate(), 0)
    server.binary = binary
    server.start()


def wait_until_no_node_differs(servers):
    def differences(server):
        info = server.info("all")
        return [int(info[f"nodes_with_other_{kind}"]) for kind in ("options", "users", "functions")]

    eventually(lambda: all(differences(server) == [0, 0, 0] for server in servers), 60, "no node differs")


@pytest.mark.heavy("memory")
@pytest.mark.long_form(4)
@pytest.mark.parametrize("first", ["replicas", "primaries"])
def test_rolling_upgrade(options, first):
    cluster = ProxiedShards(options.previous or build_last_release(), appendonly="yes")
    primaries = list(cluster.servers)
    replicas = [cluster.add_replica(primary) for primary in primaries]
    acknowledged = dict.fromkeys(KEYS, 0)
    with Bank(lambda chance: connect(chance.choice(cluster.servers))) as bank:
        for server in replicas + primaries if first == "replicas" else primaries + replicas:
            bank.goes_on()
            restart_as(server, options.server)
            cluster.wait_until_agreed()
            cluster.wait_until_replicas_online()
            wait_until_no_node_differs(cluster.servers)
            client = connect(server)
            client.ok("SELECT", 1)
            for key in KEYS:
                acknowledged[key] += isinstance(client("INCR", key), int)
            # These keys are in two slots of one shard, whose replica may run the other release.
            eventually(lambda: connect(server).pipeline([("SET", "b", server.port), ("RENAME", "b", "f")]) == [b"OK"] * 2)
            cluster.wait_until_replicas_online()
            for node in (primaries[0], replicas[0]):
                eventually(lambda: node.client().pipeline([("READONLY",), ("GET", "f")])[1] == b"%d" % server.port)
        bank.goes_on()
    for key in KEYS:
        equal(eventually(lambda: isinstance(count := client("INCR", key), int) and count), acknowledged[key] + 1)
    cluster.wait_until_replicas_have_all()
    assert not any("does not exist here" in server.log() for server in cluster.servers)


def add_node(cluster):
    cluster.add(availability_zone=ZONES[len(cluster.servers) % len(ZONES)], proxy_port=free_port())


def fill_every_shard(client):
    client.ok("FUNCTION", "LOAD", LIBRARY)
    client.ok("FT.CREATE", "index", "PREFIX", 1, "document:", "SCHEMA", "text", "TEXT")
    for number in range(30):
        client.ok("HSET", f"document:{number}", "text", "word")
        client.ok("HPEXPIREAT", f"document:{number}", FAR_MS, "FIELDS", 1, "text")
        client.ok("TS.ADD", f"series:{number}", 1, number, "LABELS", "kind", "test")


def read_every_shard(server):
    with connect(server) as client:
        return (
            client("FT.SEARCH", "index", "word", "LIMIT", 0, 0),
            len(client("TS.MRANGE", "-", "+", "FILTER", "kind=test")),
            len(client("KEYS", "document:*")),
            client("FCALL", "read", 3, "data:0", "data:1", "data:2"),
            {client("HPEXPIRETIME", f"document:{number}", "FIELDS", 1, "text")[0] for number in range(30)},
        )


@pytest.mark.heavy("memory")
@pytest.mark.long_form(4)
@pytest.mark.parametrize("first", ["coordinator", "others"])
def test_rolling_upgrade_of_a_synchronous_shape(options, first):
    """Halfway, the cluster grows by a shard. So each release plans for the other."""
    cluster = ShapedCluster(options.previous or build_last_release(), 3, 2, target_sync_replicas=-1)
    for _ in range(9):
        add_node(cluster)
    cluster.wait_for("done")
    writer = fill_and_write(cluster)
    fill_every_shard(connect(cluster.servers[0]))

    def check(shards):
        cluster.wait_for("done", shape=(shards, 2))
        wait_until_no_node_differs(cluster.servers)
        assert_nothing_is_lost(cluster, writer)
        for server in cluster.servers:
            eventually(lambda: read_every_shard(server) == ([30], 30, 30, [b"0", b"1", b"2"], {FAR_MS}), 60, f"{server} reads all shards")
        bank.goes_on()

    coordinator = cluster.plan()["coordinator"].encode()
    order = sorted(cluster.servers, key=lambda server: (server.call("CLUSTER", "MYID") == coordinator) != (first == "coordinator"))
    with Bank(lambda chance: connect(chance.choice(cluster.servers))) as bank:
        for server in order[:4]:
            restart_as(server, options.server)
            check(3)
        cluster.binary = options.server
        for _ in range(3):
            add_node(cluster)
        cluster.servers[0].call("CONFIG", "SET", "cluster-shards", 4)
        check(4)
        for server in order[4:]:
            restart_as(server, options.server)
            check(4)
    writer.end()
