"""`tessera-cluster run` behaves like one server for users, readiness, signals and tools."""

import contextlib
import os
import signal
from pathlib import Path

import pytest

from support import namespaces
from support.backups import new_path, new_server
from support.certificates import Authority
from support.cluster_tool import report, tool
from support.every_tool import BACKUP_USER, use_every_tool
from support.process import run, temporary_directory
from support.proxy import Proxy
from support.proxy_port import ProxiedShards
from support.resp import Client
from support.scenario import contains, equal
from support.supervisor import DATA, Supervisor, check_data, write_data
from support.wait import eventually

pytestmark = pytest.mark.extended


def test_the_nodes_do_not_depend_on_the_users(options):
    cluster, users = Supervisor(options), Path(temporary_directory(), "users.acl")
    users.write_text("user default on >secret ~* &* +@all\n")
    cluster.password = "secret"
    cluster.start("--shards", 2, "--aclfile", users).wait_for_shape(2)
    client = cluster.connect()
    write_data(client)
    client.ok("ACL", "LOAD")
    client.ok(*"ACL SETUSER admin on >secret ~* &* +@all".split())
    client.ok("ACL", "SETUSER", "default", "off")
    client.ok("ACL", "SAVE")
    equal([line.split()[1] for line in users.read_text().splitlines()], ["admin", "default"])
    for port in (cluster.port, cluster.node_port, new_server(options).port):
        equal([Client(port)("AUTH", "supervised node", password).code for password in ("", "secret")], ["WRONGPASS"] * 2)
    cluster.stop()
    cluster.user = "admin"
    cluster.start("--shards", 1, "--aclfile", users).wait_for_shape(1)
    check_data(cluster.connect())


def test_a_new_node_takes_the_changed_password(options):
    cluster = Supervisor(options)
    cluster.start("--shards", 1).connect().ok("CONFIG", "SET", "requirepass", "secret")
    cluster.stop()
    early = cluster.start("--shards", 2).connect(2)
    cluster.wait_for("Ready to accept connections", 2)
    with contextlib.suppress(ConnectionError):
        equal(early("PING"), b"NOAUTH Authentication required.")
    equal(cluster.connect(2)("PING").code, "NOAUTH")


def test_readiness_signals_and_local_tools(options, monkeypatch):
    monkeypatch.setenv("TESSERA_PASSWORD", "secret")
    cluster = Supervisor(options).start("--shards", 2, "--bind", "127.0.0.1 127.0.0.2")
    cluster.wait_for("Starting 2 nodes")
    second = Supervisor(options).start("--shards", 1, "--port", cluster.port)
    cluster.wait_for("Ready to accept connections")
    client = Client(cluster.port)
    equal(client("HELLO", 2, "DATAPORT", cluster.node_port).code, "NOAUTH")
    client.ok("AUTH", "secret")
    write_data(client)
    second.ends_with(1, f"cannot listen on port {cluster.port}")
    with pytest.raises(ConnectionRefusedError):
        Client(cluster.node_port + 10000, host="127.0.0.2")
    contains(client("ACL", "SETUSER", "default", "resetpass", ">other"), b"with CONFIG SET requirepass")

    client.ok("HELLO", 2, "DATAPORT", client.ok("HELLO", 2, "DATAPORT", 0)[0])
    equal(client("CLUSTER", "NODES").code, "NOAUTH")

    cluster.process.send_signal(signal.SIGHUP)
    equal(len(report(options.server, "status", "--data", cluster.directory)["nodes"]), 2)
    equal(report(options.server, "backup", new_path(), "--data", cluster.directory)["keys"], len(DATA))
    tool(options.server, "status", f"127.0.0.2:{cluster.port}", exit_code=3, says="NOAUTH")
    cluster.stop()


def test_a_damaged_in_sync_replica_does_not_block_the_start(options):
    cluster, shape = Supervisor(options), ["--shards", 1, "--replicas", 1, "--target-sync-replicas", 1, "--min-sync-replicas", 1]
    cluster.start(*shape).wait_for_shape(2)
    eventually(lambda: cluster.connect()("SET", "key", "kept") == b"OK", 60, "the replica is in sync")
    replica = max((1, 2), key=lambda node: cluster.connect(node).info()["role"])
    eventually(lambda: list(cluster.directory.glob(f"node-{replica}/appendonlydir/*.base.*")), 60, "the replica has its files")
    cluster.stop()
    for path in cluster.directory.glob(f"node-{replica}/appendonlydir/*.base.*"):
        path.write_text("damaged\n")
    cluster.start(*shape).wait_for_shape(2)
    eventually(lambda: cluster.connect()("GET", "key") == b"kept", 60, "the cluster serves")


def test_a_damaged_replica_synchronises_again(options):
    cluster, shape = Supervisor(options), ["--shards", 1, "--replicas", 1]
    cluster.start(*shape).wait_for_shape(2)
    write_data(cluster.connect())
    primary, replica = sorted((1, 2), key=lambda node: cluster.connect(node).info()["role"])

    def is_settled():
        with cluster.connect(replica) as client:
            info = client.info()
            is_writing = "1" in (info["aof_rewrite_in_progress"], info["aof_rewrite_scheduled"])
            return client("DBSIZE") == len(DATA) and info["master_link_status"] == "up" and not is_writing

    def damage(node):
        for path in cluster.directory.glob(f"node-{node}/appendonlydir/*.base.*"):
            path.write_text("damaged\n")

    def set_aside():
        return {path.parents[1] for path in cluster.directory.glob("*/damaged-*/appendonlydir/*.base.*")}

    eventually(is_settled, 60, "the replica has its files")
    damage(replica)
    os.kill(int(cluster.connect(replica).info()["process_id"]), signal.SIGKILL)
    cluster.wait_for("will synchronise again")
    check_data(cluster.connect())
    eventually(is_settled, 60, "the replica has the data again")
    equal(len(set_aside()), 1)

    cluster.stop()
    damage(replica)
    damage(primary)
    cluster.start(*shape).ends_with(1, f"node-{primary} cannot start")
    equal(len(set_aside()), 1)


@pytest.mark.release
@pytest.mark.in_child(launch=namespaces.run_inside)
def test_every_tool_needs_only_the_shared_port(options):
    with namespaces.Network(2) as network:
        first, second = Supervisor(options), Supervisor(options)
        second.node_port = first.node_port
        for cluster, host, shards in zip((first, second), network.hosts, (2, 1)):
            rule = f"iifname eth0 tcp dport != {cluster.port} drop"
            table = f"table inet one {{\nchain input {{ type filter hook input priority 0;\n{rule}\n}}\n}}\n"
            run([*host.prefix, "nft", "-f", "-"], input=table)
            cluster.prefix = host.prefix
            cluster.start("--shards", shards, "--bind", "*", "--requirepass", "secret")
        first.wait_for_shape(2)
        second.wait_for_shape(1)
        use_every_tool(options, f"{network.hosts[0].address}:{first.port}", f"{network.hosts[1].address}:{second.port}", "secret")


def test_a_backup_through_a_tunnel_with_tls(options):
    authority, folder = Authority(), temporary_directory()
    certificate, key = f"{folder}/tls.crt", f"{folder}/tls.key"
    cluster = Supervisor(options, TESSERA_CERTIFICATES=folder)
    Path(folder, "ca.crt").write_bytes(Path(authority.certificate).read_bytes())
    cluster.tls = authority.client(authority.issue("node", into=(certificate, key)))
    cluster.start("--shards", 2).wait_for_shape(2)
    write_data(cluster.connect())
    with Proxy(cluster.port) as tunnel:
        tls = ["--tls", "--cacert", authority.certificate, "--cert", certificate, "--key", key]
        made = report(options.server, "backup", new_path(), "-p", tunnel.port, *tls)
        equal(made["keys"], len(DATA))
        assert tunnel.from_target > made["bytes"]


def test_the_backup_user_on_an_ordinary_proxy_port(options):
    node = ProxiedShards(options.server, node_timeout_ms=120_000).source
    client = Client(port := int(node.call("CONFIG", "GET", "proxy-port")[1]))
    client.ok("ACL", "SETUSER", *BACKUP_USER)
    tool(options.server, "backup", new_path(), "-p", port, "--user", "backup", password="b")
    client.ok("HELLO", 2, "DATAPORT", node.port)
    contains(client("CLUSTER", "NODES"), b"cluster support disabled")
