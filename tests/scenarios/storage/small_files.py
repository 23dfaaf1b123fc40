"""The configuration, the ACL file, the shared settings and the declared shape on a slow or hung disk, and sick nodes in a change."""

import os

import pytest

from support.process import Server, temporary_directory
from support.proxy_port import ProxiedShards, connect
from support.scenario import contains, equal
from support.shaped_cluster import ShapedCluster
from support.slow_disk import HUNG, SlowDisks
from support.wait import eventually

HUNG_DISK = b"ERR the disk does not respond. The file may still be written"


def files():
    directory = temporary_directory()
    paths = {"config_file": os.path.join(directory, "tessera.conf"), "aclfile": os.path.join(directory, "users.acl")}
    for path in paths.values():
        open(path, "w").close()
    return paths


def text_of(path):
    with open(path) as file:
        return file.read()


def logs_in(server, password):
    with server.client() as client:
        return client("AUTH", "shop", password) == b"OK"


def set_password(client, password):
    equal(client("ACL", "SETUSER", "shop", "reset", "on", f">{password}", "~*", "+@all"), b"OK")


def is_saved(server):
    return server.info("cluster")["shared_settings_unsaved"] == "0"


@pytest.mark.threads
@pytest.mark.parametrize("command, path", [(("CONFIG", "REWRITE"), "config_file"), (("ACL", "SAVE"), "aclfile")], ids=["config", "acl"])
def test_only_its_client_waits_for_a_file(options, command, path):
    disks, paths = SlowDisks(), files()
    server = Server(options.server, prefix=disks.prefix, cluster_node_timeout=600_000, pidfile="server.pid", **paths).start()
    before = disks.calls_of_main_thread(server)
    first, second, other = server.client(), server.client(), server.client()
    disks.hang(server)
    first.send(*command)
    eventually(lambda: disks.waiting_calls(server) == 1)
    other.ok("CONFIG", "SET", "timeout", 7777)
    other.ok("ACL", "SETUSER", "user7777")
    second.send(*command)
    eventually(lambda: other.info("clients")["blocked_clients"] == "2")
    disks.heal(server)
    equal((first.read(), second.read()), (b"OK", b"OK"))
    contains(text_of(paths[path]), "7777")

    other.ok("CONFIG", "SET", "timeout", 8888)
    other.ok("ACL", "SETUSER", "user8888")
    equal(other.pipeline([("MULTI",), command, ("EXEC",)])[-1], [b"OK"])
    contains(text_of(paths[path]), "8888")

    other.ok("CONFIG", "SET", "cluster-node-timeout", 200)
    disks.hang(server)
    equal(other(*command), HUNG_DISK)
    equal(other.pipeline([("MULTI",), command, ("EXEC",)])[-1], [HUNG_DISK])
    equal(disks.calls_of_main_thread(server), before)


@pytest.mark.extended
def test_a_hung_disk_does_not_keep_the_process_from_exiting(options):
    disks = SlowDisks()
    server = Server(options.server, prefix=disks.prefix, pidfile="server.pid", logfile="log", **files()).start()
    disks.hang(server)
    waiting = server.client()
    waiting.send("CONFIG", "REWRITE")
    eventually(lambda: disks.waiting_calls(server) >= 1)
    server.client().send("SHUTDOWN", "NOW")
    equal(server.wait(), 0)


@pytest.mark.extended
def test_a_minority_of_sick_nodes_does_not_stop_a_change(options):
    disks = SlowDisks()
    cluster = ProxiedShards(options.server, prefix=disks.prefix, appendonly="no", node_timeout_ms=600_000)
    replica = cluster.add_replica(cluster.source)
    client = connect(cluster.target)
    set_password(client, "healthy")

    def change(password, through=client):
        set_password(through, password)
        for server in cluster.servers:
            eventually(lambda: logs_in(server, password), what=f"{server} has the password {password}")

    eventually(lambda: logs_in(replica, "healthy") and is_saved(replica))
    os.mkdir(replica.path("nodes.conf.shared.tmp"))
    change("unwritable")
    eventually(lambda: "Cannot save the shared settings" in replica.log())
    assert not is_saved(replica)

    # The entry node's own disk is not needed either.
    for server in (replica, cluster.target):
        disks.hang(server)
    os.rmdir(replica.path("nodes.conf.shared.tmp"))
    change("hung")
    disks.heal(cluster.target)

    with cluster.third.client() as admin:
        admin.ok("CONFIG", "SET", "maxclients", 1)
        admin.ok("CLIENT", "KILL", "TYPE", "normal")
        set_password(client, "full")
        eventually(lambda: admin("AUTH", "shop", "full") == b"OK")
        admin.ok("CONFIG", "SET", "maxclients", 100)

    # The file of the replica still has the first password.
    replica.kill()
    for server in cluster.running():
        server.stop()
    replica.start()
    with replica.client() as early:
        early.ok("AUTH", "shop", "healthy")
        equal(early("DBSIZE"), b"LOADING This node is catching up with the shared settings")
        for server in cluster.servers:
            server.cont()
        assert early.at_end()
    eventually(lambda: logs_in(replica, "full") and not replica.info("server")["not_ready_because"], 60)

    # A replica's port does not depend on one of the primaries.
    through_replica = [connect(replica) for _ in range(3)]
    cluster.third.stop()
    for one in through_replica:
        set_password(one, "frozen")
    cluster.third.cont()
    for server in cluster.servers:
        eventually(lambda: logs_in(server, "frozen") and is_saved(server))


@pytest.mark.extended
def test_a_change_waits_for_the_disks_of_a_majority(options):
    disks = SlowDisks()
    cluster = ProxiedShards(options.server, prefix=disks.prefix, appendonly="no", node_timeout_ms=600_000)
    client = connect(cluster.source)
    for server in (cluster.source, cluster.target):
        disks.slow_down(server, sync_s=HUNG)
    client.send("ACL", "SETUSER", "shop", "on", ">secret")
    for server in (cluster.source, cluster.target):
        eventually(lambda: not is_saved(server))
    eventually(lambda: is_saved(cluster.third))
    assert not any(logs_in(server, "secret") for server in cluster.servers)
    disks.heal(cluster.target)
    equal(client.read(), b"OK")

    disks.slow_down(cluster.target, sync_s=HUNG)
    for server in (cluster.source, cluster.target):
        server.call("CONFIG", "SET", "cluster-node-timeout", 3000)
    contains(client("ACL", "DELUSER", "shop"), b"cannot save the shared settings: the disk does not respond")


@pytest.mark.threads
def test_a_declared_shape_is_saved_before_the_reply(options):
    disks = SlowDisks()
    cluster = ShapedCluster(options.server, 1, 0, prefix=disks.prefix, appendonly="no", cluster_node_timeout=600_000)
    server = cluster.add()
    cluster.add()
    cluster.wait_for("done")
    client, other = server.client(), server.client()
    id = client.ok("CLIENT", "ID")
    for command in (("CLUSTER", "PLAN", "PAUSE"), ("CONFIG", "SET", "cluster-replicas-per-shard", 1)):
        before = text_of(server.path("nodes.conf.shape"))
        disks.hang(server)
        client.send(*command)
        eventually(lambda: b"flags=b" in other.ok("CLIENT", "LIST", "ID", id))
        disks.heal(server)
        equal(client.read(), b"OK")
        assert text_of(server.path("nodes.conf.shape")) != before
