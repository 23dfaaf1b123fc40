"""All nodes are on one machine, and its address changes. The nodes have neither seeds nor host names."""

import shutil
from pathlib import Path

import pytest

from support import namespaces
from support.cluster import Cluster, info_of, nodes_seen_by
from support.process import Server, run, temporary_directory
from support.scenario import equal
from support.wait import eventually

OLD, NEW = "127.0.0.2", "127.0.0.3"


def move(server, announce):
    server.host = NEW
    return server.start(bind=NEW, bind_source_addr=NEW, cluster_announce_ip=NEW if announce else None)


def wait_until_found(cluster, address):
    def found():
        return all(
            (node.host, node.link) == (address, "connected") for server in cluster.servers for node in nodes_seen_by(server).values()
        )

    eventually(found, 60, f"the nodes have found each other at {address}")
    cluster.wait_until_agreed()


def value_at(server):
    return run(["redis-cli", "-c", "-h", server.host, "-p", server.port, "GET", "k"]).strip()


@pytest.mark.parametrize("announce", [False, pytest.param(True, marks=pytest.mark.release)])
def test_a_restart_at_a_new_address(options, announce):
    cluster = Cluster(
        options.server, nodes=3, node_timeout_ms=1000, host=OLD, bind_source_addr=OLD, cluster_announce_ip=OLD if announce else None
    )
    cluster.create(replicas=0)
    first, second, third = cluster.servers
    eventually(lambda: "OK" in run(["redis-cli", "-c", "-h", OLD, "-p", first.port, "SET", "k", "v"]), 60, "the key is written")
    for server in cluster.servers:
        equal(server.terminate(), 0)

    # A node of another cluster has the third node's port, and a clone of the first starts before its original.
    stranger = Server(options.server, host=NEW, port=third.port, cluster_enabled="yes").start()
    clone = Server(options.server, directory=shutil.copytree(first.directory, temporary_directory(), dirs_exist_ok=True), **first.options)
    move(clone, announce)
    move(second, announce)
    eventually(lambda: int(info_of(stranger).get("cluster_stats_messages_ping_received", 0)) >= 2, 60, "the stranger is probed twice")
    equal(len(nodes_seen_by(stranger)), 1)
    assert " # Node" not in stranger.log()
    for server in (second, clone):
        equal(sorted(node.host for node in nodes_seen_by(server).values()), [OLD, OLD, NEW])
    stranger.kill()

    move(first, announce)
    move(third, announce)
    wait_until_found(cluster, NEW)
    eventually(lambda: [value_at(server) for server in cluster.servers] == ["v"] * 3, 60, "the key is served")


@pytest.mark.release
@pytest.mark.in_child(launch=namespaces.run_inside)
def test_the_address_changes_while_the_nodes_run(options):
    with namespaces.Network(1) as network:
        (host,) = network.hosts
        for words in ("link add docker0 type bridge", "addr add 172.17.0.1/16 dev docker0", "link set docker0 up"):
            run([*host.prefix, "ip", *words.split()])
        cluster = Cluster(options.server, nodes=3, hosts=[host] * 3, bind="0.0.0.0")
        cluster.create(replicas=0)
        run(["redis-cli", "-c", "-h", host.address, "-p", cluster.servers[0].port, "SET", "k", "v"])

        def uptime_s():
            info = run([*host.prefix, "redis-cli", "-p", cluster.servers[-1].port, "INFO", "server"])
            return int(info.partition("uptime_in_seconds:")[2].split()[0])

        # For some checks of the nodes, only the bridge has an address.
        run([*host.prefix, "ip", "addr", "flush", "dev", "eth0"])
        until_s = uptime_s() + 2
        eventually(lambda: uptime_s() >= until_s, 60, "the nodes have checked their address", interval_s=0.2)
        host.move(f"{network.subnet}.42")
        for server in cluster.servers:
            server.host = host.address
        wait_until_found(cluster, host.address)
        equal([value_at(server) for server in cluster.servers], ["v"] * 3)
        assert not any("172.17.0.1" in server.log() for server in cluster.servers)


@pytest.mark.release
@pytest.mark.in_child(launch=namespaces.run_inside)
def test_two_clusters_with_replicas_on_one_machine(options):
    with namespaces.Network(1) as network:
        (host,) = network.hosts
        clusters = [Cluster(options.server, hosts=[host] * 6, bind="0.0.0.0", repl_diskless_sync_delay=0) for _ in range(2)]
        servers = [server for cluster in clusters for server in cluster.servers]
        for number, cluster in enumerate(clusters):
            cluster.create()
            cluster.wait_until_replicas_online()
            run(["redis-cli", "-c", "-h", host.address, "-p", cluster.servers[0].port, "SET", "k", number])
            cluster.wait_until_replicas_have_all()
        for address, restarts in ((42, True), (43, False)):
            for server in servers if restarts else ():
                server.kill()
            host.move(f"{network.subnet}.{address}")
            for server in servers:
                server.host = host.address
                if restarts:
                    server.start()
            for number, cluster in enumerate(clusters):
                wait_until_found(cluster, host.address)
                cluster.wait_until_replicas_online()
                for server in cluster.servers:
                    equal((len(nodes_seen_by(server)), value_at(server), server.info("server")["config_warnings"]), (6, str(number), ""))


@pytest.mark.release
@pytest.mark.in_child(launch=namespaces.run_inside)
@pytest.mark.parametrize("comes", ["old address", "new address"])
def test_the_nodes_start_before_the_machine_has_its_address(options, comes):
    with namespaces.Network(1) as network:
        (host,) = network.hosts
        for words in ("link add docker0 type bridge", "addr add 172.17.0.1/16 dev docker0", "link set docker0 up"):
            run([*host.prefix, "ip", *words.split()])
        cluster = Cluster(options.server, nodes=3, hosts=[host] * 3, bind="0.0.0.0")
        cluster.create(replicas=0)
        run(["redis-cli", "-c", "-h", host.address, "-p", cluster.servers[0].port, "SET", "k", "v"])
        for server in cluster.servers:
            equal(server.terminate(), 0)
        run([*host.prefix, "ip", "addr", "flush", "dev", "eth0"])
        for server in cluster.servers:
            server.launch()

        def value_inside(server):
            return run([*host.prefix, "redis-cli", "-c", "-p", server.port, "GET", "k"], check=False).strip()

        eventually(lambda: [value_inside(server) for server in cluster.servers] == ["v"] * 3, 60, "the nodes serve on the bridge")
        assert not any("172.17.0.1" in Path(server.path("nodes.conf")).read_text() for server in cluster.servers)
        host.move(host.address if comes == "old address" else f"{network.subnet}.42")
        for server in cluster.servers:
            server.host = host.address
        wait_until_found(cluster, host.address)
        equal([value_at(server) for server in cluster.servers], ["v"] * 3)
