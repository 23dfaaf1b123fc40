"""A stranger without the password tries every port and every command of each setup."""

import contextlib
import re

import pytest

from support import bus
from support.cluster import node_id, nodes_seen_by
from support.group_ports import GroupWithPorts
from support.http import get
from support.passwords import PASSWORD, ClusterWithPassword, Listener, logging_in
from support.ports import free_port
from support.process import Server
from support.resp import Client, Error
from support.scenario import equal
from support.shaped_cluster import ShapedCluster

SECRET = re.compile(f"{PASSWORD}|private".encode())
OPEN_COMMANDS = {"auth", "hello", "quit", "reset", "cluster|syncjoin"}


def single_server(options):
    return logging_in(Server(options.server, requirepass=PASSWORD).start(), PASSWORD)


def cluster_node(options):
    cluster = ClusterWithPassword(options.server)
    cluster.create(replicas=0)
    cluster.servers[0].call("CONFIG", "SET", "proxy-port", free_port())
    return cluster.servers[0]


def node_of_shape(options):
    cluster = ShapedCluster(options.server, 1, 1, requirepass=PASSWORD)
    cluster.add(proxy_port=free_port()), cluster.add(proxy_port=free_port())
    cluster.wait_for("done")
    return cluster.primaries()[0]


def group_member(options):
    primary = GroupWithPorts(options.server, requirepass=PASSWORD).primary()
    primary.call("CONFIG", "SET", "replica-port", free_port(), "sentinel-password", PASSWORD)
    return primary


def every_command(server):
    """Each has the least number of arguments."""
    for row in server.call("COMMAND"):
        for name, arity, *_ in row[9] or [row]:
            words = name.decode().split("|")
            yield name.decode(), words + ["0"] * (abs(arity) - len(words))


def try_client_port(port, commands):
    for name, command in commands:
        # A long request ends the connection of a client that has not logged in.
        with Client(port) as client, contextlib.suppress(ConnectionError, EOFError):
            reply = client(*command)
            assert isinstance(reply, Error) or name in OPEN_COMMANDS, (port, command, reply)
            assert not SECRET.search(repr(reply).encode()), (port, command, reply)
    with Client(port) as client:
        for user in ("internal connection", "supervised node", "health check"):
            assert all(isinstance(client("AUTH", user, password), Error) for password in ("", "0" * 40))


def try_bus(server, members):
    """Returns all that the stranger has received. It speaks under its own ID, and under those of the members."""
    listener, own, received = Listener(), "a" * 40, b""
    claim = {"epoch": 1000, "config_epoch": 1000, "slots": bus.ALL_SLOTS, "port": listener.port, "bus_port": listener.port}
    bodies = {
        bus.FAIL: members[-1].encode(),
        bus.PUBLISH: bus.publish(b"news", b"false"),
        bus.PUBLISHSHARD: bus.publish(b"{b}news", b"false"),
        bus.UPDATE: bus.update(1000, own, bus.ALL_SLOTS),
    }
    for sender in (own, *members):
        peer = bus.Peer(server)
        with contextlib.suppress(ConnectionError, TimeoutError):
            for kind in (bus.MEET, *range(len(bus.NAMES))):
                peer.send(bus.message(kind, sender, bodies.get(kind, b""), force=True, **claim))
            bus.attended(server)
            server.call("PUBLISH", "other", "private message")
            peer.socket.settimeout(0.3)
            while data := peer.socket.recv(1 << 16):
                received += data
        peer.close()
    return received + listener.received


def state_of(server):
    epoch = re.search(rb"(cluster_current|failover_group)_epoch:\d+", server.call("INFO", "cluster") + cluster_info(server))
    return server.call("GET", "{b}private"), server.call("ACL", "LIST"), server.info()["role"], epoch and epoch[0]


def cluster_info(server):
    return server.call("CLUSTER", "INFO") if server.options.get("cluster-enabled") else b""


@pytest.mark.sanitized
@pytest.mark.parametrize("setup", [single_server, cluster_node, node_of_shape, group_member])
def test_a_stranger_gets_nothing(options, setup):
    server = setup(options)
    server.call("CONFIG", "SET", "metrics-port", free_port())
    server.call("SET", "{b}private", "private value")
    ports = server.call("CONFIG", "GET", "port", "proxy-port", "primary-port", "replica-port", "sentinel-port", "metrics-port")
    ports = {name.decode(): int(port) for name, port in zip(ports[::2], ports[1::2]) if int(port)}
    before, commands = state_of(server), list(every_command(server))
    assert {"cluster|syncplan", "cluster|syncshared", "cluster|forward", "psync"} <= dict(commands).keys()

    with server.client() as subscriber:
        subscriber.ok("SUBSCRIBE", "news")
        for path in ("/", "/status", "/login", "/memory", "/metrics"):
            assert not SECRET.search(get(ports["metrics-port"], path)[1].encode()), path
        for port in set(ports.values()) - {ports["metrics-port"]}:
            try_client_port(port, commands)
        if setup is not single_server:
            members = [id for id in nodes_seen_by(server) if id != node_id(server)] if cluster_info(server) else ["b" * 40]
            assert not SECRET.search(try_bus(server, members))
        server.call("PUBLISH", "news", "true")
        equal(subscriber.read()[2], b"true")
    equal(state_of(server), before)
