"""A cluster with a declared shape forms, grows, shrinks and repairs itself."""

import os

import pytest

from support.certificates import Authority
from support.cluster import Cluster, node_id
from support.process import Server, StartFailed, temporary_directory
from support.scenario import contains, equal
from support.shaped_cluster import ShapedCluster
from support.wait import eventually
from support.writer import ClusterWriter

pytestmark = pytest.mark.long_form(3, long=True)
SETTINGS = {"long": False}

SYNCHRONOUS = {"target_sync_replicas": -1, "cluster_voters": "all"}


def formed(options, shards, replicas, **server_options):
    cluster = ShapedCluster(options.server, shards, replicas, **{"cluster_node_timeout": 2000, **server_options})
    for _ in range(shards * (1 + replicas)):
        cluster.add()
    cluster.wait_for("done")
    return cluster


def reply_of(server, *command):
    with server.client() as client:
        return client(*command)


def refusal_to_drain(server):
    return eventually(lambda: not (reply := reply_of(server, "CLUSTER", "DRAIN")).startswith(b"TRYAGAIN") and reply, 60, "all nodes report")


def not_ready_because(server):
    return server.info("server")["not_ready_because"]


def writer_for(cluster):
    writer = ClusterWriter([server.port for server in cluster.servers], keys=60)
    writer.interval_s = 0.005
    writer.start()
    eventually(lambda: writer.writes > len(writer.keys), 120, "every key is written")
    return writer


def finish(writer):
    equal(writer.verify(), [], "acknowledged writes that are lost")
    writer.end()


def count_moved(before, after):
    """Slots whose shard has no node in common with their former one."""
    return sum(before[slot].isdisjoint(after[slot]) for slot in before)


@pytest.mark.extended
def test_forms_repairs_grows_and_drains(options):
    cluster = ShapedCluster(options.server, 3, 1, cluster_join_secret="open sesame", cluster_node_timeout=5000, **SYNCHRONOUS)
    first = cluster.add(availability_zone="a")
    cluster.wait_for("forming", "waiting for the seed")
    for zone in "abbc":
        cluster.add(availability_zone=zone)
    cluster.wait_for("forming", "needs 6 nodes, and 5 have found each other")
    contains(not_ready_because(first), "the cluster has not formed yet")
    cluster.add(availability_zone="c")
    cluster.wait_for("done")
    eventually(lambda: not any(not_ready_because(server) for server in cluster.servers), 60, "all nodes are ready")
    zones = {server.port: server.options["availability-zone"] for server in cluster.servers}
    equal([len({zones[port] for port in shard}) for shard in set(cluster.owners().values())], [2, 2, 2], "zones of each shard")
    equal(sorted(zones[server.port] for server in cluster.primaries()), ["a", "b", "c"], "zones of the primaries")
    contains(refusal_to_drain(first), b"5 nodes would remain, but 3 shards need 6 to accept writes")
    writer = writer_for(cluster)

    victim = cluster.primaries()[0]
    old_id = node_id(victim)
    cluster.lose_volume(victim)
    victim.start()
    eventually(lambda: all(old_id not in cluster.nodes(server) for server in cluster.servers), 120, "the old ID is forgotten")
    cluster.wait_for("done")

    # New nodes with the old shape in their configuration are spares. They do not undo a change.
    first.call("CLUSTER", "PLAN", "PAUSE")
    cluster.servers[1].call("CONFIG", "SET", "cluster-shards", 4)
    extra = [cluster.add(availability_zone=zone) for zone in "ab"]
    cluster.wait_for("paused", "a replica of", shape=(4, 1))
    equal(extra[0].call("CONFIG", "GET", "cluster-shards")[1], b"4")
    equal(len(cluster.primaries()), 3)
    extra[0].call("CLUSTER", "PLAN", "RESUME")
    cluster.wait_for("done", shape=(4, 1))
    equal(sorted(node.slots for node in cluster.nodes().values() if node.ranges), [4096] * 4)

    # Two nodes drain while the larger shape is still declared.
    cluster.drain(*extra)
    for server in extra:
        server.kill()
    cluster.wait_for("waiting", "needs 8 nodes, and 6 are available")
    equal(len(cluster.primaries()), 3)
    finish(writer)


@pytest.mark.extended
def test_admits_only_nodes_that_prove_the_secret(options):
    path = os.path.join(temporary_directory(), "secret")
    with open(path, "w") as file:
        file.write("open sesame\n")
    authority = Authority()
    tls = authority.client(authority.issue("client"))
    cluster = ShapedCluster(options.server, 1, 1, tls=tls, requirepass="pw", masterauth="pw", **authority.server_options())
    members = [cluster.add(cluster_join_secret="open sesame"), cluster.add(cluster_join_secret_file=path)]
    cluster.wait_for("done")

    # Neither of its two shapes may reach the cluster.
    stranger = cluster.add(cluster_join_secret="guess", cluster_shards=2)
    stranger.terminate()
    stranger.start(cluster_shards=3)
    cluster.wait_for("forming", "its cluster-join-secret differs", servers=[stranger])
    stranger.call("CLUSTER", "MEET", "127.0.0.1", members[0].port)
    eventually(lambda: members[0].call("CLUSTER", "MYID").decode() in cluster.nodes(stranger), 60, "the MEET is answered")
    cluster.wait_for("waiting", "has not reached a majority", servers=[stranger], known=3)
    equal(len(cluster.nodes(members[0])), 2)
    assert not_ready_because(stranger)

    stranger.call("CONFIG", "SET", "cluster-join-secret", "open sesame")
    cluster.wait_for("done", shape=(1, 1))
    equal(cluster.roles()[3], "spare")
    eventually(lambda: not not_ready_because(stranger), 60, "a spare is ready")


@pytest.mark.extended
def test_keeps_the_only_copy(options):
    cluster = formed(options, 3, 0)
    first, second, last = cluster.servers
    for server in cluster.servers:
        for key in "bcd":  # one in each shard
            reply_of(server, "SET", key, "x" * 6_000_000)
    first.call("CONFIG", "SET", "maxmemory", first.info("memory")["used_memory"])
    second.call("CONFIG", "SET", "cluster-shards", 1)
    cluster.wait_for("waiting", "cannot shrink: each of 1 shards would hold")
    contains(refusal_to_drain(last), b"ERR cannot drain this node")
    second.call("CONFIG", "SET", "cluster-shards", 3)
    cluster.wait_for("done", shape=(3, 0))
    first.call("CONFIG", "SET", "maxmemory", 0)

    # Its epoch would win against any that the other nodes have now.
    last.call("CLUSTER", "BUMPEPOCH")
    old_id = node_id(last)
    eventually(lambda: cluster.nodes()[old_id].config_epoch == cluster.nodes(last)[old_id].config_epoch, 60, "the epoch is known")
    last.kill()
    cluster.add()
    cluster.wait_for("waiting", f"CLUSTER FORGET {old_id}", servers=[first, second], known=4)
    contains(cluster.plan()["detail"], "holds the only copy")
    for server in cluster.running():
        reply_of(server, "CLUSTER", "FORGET", old_id)
    cluster.wait_for("done")
    if options.long:
        last.start()
        cluster.wait_for("done")


def test_one_command_starts_a_drain_on_any_node(options):
    cluster = formed(options, 2, 1, cluster_node_timeout=15000)
    coordinator = cluster.plan()["coordinator"]
    replica = next(server for server in cluster.servers if server not in cluster.primaries() and node_id(server) != coordinator)
    assert replica.call("CLUSTER", "DRAIN").startswith(b"DRAINING")
    eventually(lambda: "drained" in cluster.roles().values(), 60, "the node is drained")


@pytest.mark.extended
def test_a_changed_file_changes_the_shape(options):
    cluster = formed(options, 1, 1, cluster_node_timeout=15000)
    first, second = cluster.servers

    def restart(server, **changes):
        server.terminate()
        server.start(**changes)

    first.call("CONFIG", "SET", "cluster-replicas-per-shard", 0)
    cluster.wait_for("done", shape=(1, 0))
    equal(cluster.roles(), {1: "primary", 2: "spare"})
    restart(second)
    cluster.wait_for("done", shape=(1, 0))
    restart(second, cluster_shards=0)
    eventually(lambda: cluster.plan(first)["state"] == "off", 60, "the shape is withdrawn")
    assert "cluster_plan_state" not in first.info("cluster")
    restart(second, cluster_shards=1)
    cluster.wait_for("done", shape=(1, 1))
    eventually(lambda: first.info("cluster")["cluster_plan_state"] == "done", 60, "INFO shows the state")


def test_a_rewritten_file_changes_nothing(options):
    for command_line in ({}, {"cluster_shards": 1}):
        path = os.path.join(temporary_directory(), "tessera.conf")
        with open(path, "w") as file:
            file.write("cluster-enabled yes\ncluster-shards 1\n")
        server = Server(options.server, config_file=path, **command_line).start()
        server.call("CONFIG", "SET", "cluster-shards", 2)
        server.call("CONFIG", "REWRITE")
        server.call("CONFIG", "SET", "cluster-shards", 3)
        server.terminate()
        equal(server.start().call("CONFIG", "GET", "cluster-shards")[1], b"3")


def test_refuses_bad_input(options):
    server = Server(options.server, cluster_enabled="yes").start()
    equal(server.call("CLUSTER", "PLAN")[:2], [b"state", b"off"])
    assert not os.path.exists(server.path("nodes.conf.shape"))
    request = f"sender {'a' * 40}\n"
    for command, error in (
        (("CLUSTER", "DRAIN"), b"needs a declared shape"),
        (("CLUSTER", "DRAIN", "NOW"), b"ERR unknown subcommand or wrong number"),
        (("CLUSTER", "PLAN", "PAUSE"), b"without a declared shape"),
        (("CLUSTER", "PLAN", "STOP"), b"ERR unknown subcommand or wrong number"),
        (("CLUSTER", "SYNCPLAN", "STEP", request), b"malformed"),
        (("CLUSTER", "SYNCPLAN", "STEP", request + "shards -1\nend\n"), b"malformed"),
        (("CLUSTER", "SYNCPLAN", "STEP", request + "step 4\nend\n"), b"not the coordinator"),
        (("CONFIG", "SET", "cluster-shards", 1001), b"between 0 and 1000"),
    ):
        contains(reply_of(server, *command), error)
    server.call("CLUSTER", "SYNCPLAN", "REPORT", request + "shards 3\nversion 9\nend\n", "nonce", "proof")
    equal(server.call("CONFIG", "GET", "cluster-shards")[1], b"0", "after a stranger's declaration")
    server.call("CONFIG", "SET", "cluster-shards", 1)
    eventually(lambda: server.call("CLUSTER", "PLAN")[3] == b"cluster-seeds is not set", 60, "the plan names the missing option")
    server.terminate()

    with open(server.path("nodes.conf.shape"), "w") as file:
        file.write("shards 1\n")
    for changes, error in (({}, "is damaged"), ({"cluster_join_secret_file": server.path("none")}, "Cannot read cluster-join-secret-file")):
        try:
            server.start(**changes)
        except StartFailed as failure:
            contains(str(failure), error)
        else:
            raise AssertionError(f"the server has started with {changes}")


def test_an_existing_cluster_adopts_a_shape(options):
    old = Cluster(options.server, repl_diskless_sync_delay=0)
    old.create()
    old.wait_until_replicas_online()
    cluster = ShapedCluster(options.server, 3, 1)
    cluster.servers = old.servers
    before = cluster.owners()
    old.servers[4].call("CONFIG", "SET", "cluster-shards", 3)
    cluster.wait_for("done", shape=(3, 1))
    assert cluster.owners() == before, "slots or replicas have moved"
    equal([line for server in old.servers for line in server.log().splitlines() if "Cluster plan: working" in line], [])
    old.check()


@pytest.mark.release
def test_grows_and_shrinks_by_the_shape_alone(options):
    for server_options in ({}, SYNCHRONOUS):
        cluster = formed(options, 3, 1, cluster_node_timeout=5000, **server_options)
        writer = writer_for(cluster)
        extra = [cluster.add() for _ in range(4)]
        cluster.wait_for("done")
        before = cluster.owners()
        extra[0].call("CONFIG", "SET", "cluster-shards", 5)
        cluster.wait_for("done", shape=(5, 1))
        assert abs(count_moved(before, cluster.owners()) - 16384 * 2 // 5) <= 2

        cluster.servers[0].call("CONFIG", "SET", "cluster-shards", 3)
        # The coordinator dies while slots move.
        eventually(lambda: "slots" in cluster.plan()["detail"], 60, "slots move")
        coordinator = next(server for server in cluster.servers if node_id(server) == cluster.plan()["coordinator"])
        coordinator.kill() if server_options else coordinator.terminate()
        coordinator.start()
        cluster.wait_for("done", shape=(3, 1))
        equal([number for number, role in cluster.roles().items() if role == "spare"], [7, 8, 9, 10])
        for server in extra:
            server.kill()
        cluster.wait_for("done")

        # A forgotten node returns with its files.
        extra[0].start()
        cluster.wait_for("done", shape=(3, 1))
        finish(writer)
        for server in cluster.servers:
            server.kill()


@pytest.mark.release
def test_changes_the_number_of_replicas(options):
    cluster = formed(options, 3, 1, cluster_node_timeout=5000)
    writer = writer_for(cluster)
    for shards, replicas in ((2, 2), (6, 0), (3, 1)):
        cluster.servers[0].call("CONFIG", "SET", "cluster-shards", shards, "cluster-replicas-per-shard", replicas)
        cluster.wait_for("done", shape=(shards, replicas))
        equal([len(shard) for shard in set(cluster.owners().values())], [1 + replicas] * shards)
    finish(writer)
