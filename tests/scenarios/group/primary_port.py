"""primary-port leads to the primary from every node, with the rights and limits of a direct connection; replica-port to a replica."""

import os
import socket

import pytest

from support import namespaces
from support.certificates import Authority
from support.group_ports import NAME, GroupWithPorts
from support.ports import free_port
from support.resp import Client, encode
from support.scenario import contains, equal
from support.wait import eventually


def raw(node, **options):
    """A connection that has sent nothing yet."""
    return Client(node.options["primary-port"], host=node.host, **options)


def address_seen(client):
    return dict(field.split("=", 1) for field in client("CLIENT", "INFO").decode().split())["addr"]


def is_refused(connect):
    try:
        connect()("PING")
    except OSError:
        return True
    return False


def test_replica_port_leads_to_a_replica(options):
    group = GroupWithPorts(options.server, requirepass="secret")
    for node in group.nodes:
        node.options["replica-port"] = free_port()
        node.call("CONFIG", "SET", "replica-port", node.options["replica-port"])
    primary, (promoted, other) = group.primary(), group.replicas()
    with primary.client() as client:
        contains(client("CONFIG", "SET", "primary-port", 0).decode(), "Unable to listen")

    def served_by(client):
        return int(client.info("server")["tcp_port"])

    equal(Client(primary.options["replica-port"])("GET", "key").code, "NOAUTH")
    relayed = {served_by(client): client for client in (primary.via_replica_port(), primary.via_replica_port())}
    direct = {node.port: node.via_replica_port() for node in (promoted, other)}
    equal(sorted(relayed), sorted(direct))
    for port, client in [*relayed.items(), *direct.items()]:
        equal((served_by(client), client("SET", "key", 1).code), (port, "READONLY"))
        equal(address_seen(client), "%s:%d" % client.socket.getsockname())

    primary.call("FAILOVER", "TO", promoted.host, promoted.port)
    group.primary(among=[promoted])
    group.wait_until_settled()
    for clients in (relayed, direct):
        assert is_refused(lambda: clients[promoted.port]), "the new primary keeps a client of replica-port"
        equal(served_by(clients[other.port]), other.port)

    primary.kill()
    other.kill()
    eventually(lambda: served_by(promoted.via_replica_port()) == promoted.port, what="without replicas, the node itself serves")


def test_every_node_leads_to_the_primary(options):
    group = GroupWithPorts(options.server, witnesses=1, requirepass="secret")
    primary = group.primary()
    primary.call("ACL", "SETUSER", "reader", "on", ">read", "~*", "+get")
    value = os.urandom(3 << 20)
    for count, node in enumerate(group.nodes, 1):
        client = raw(node)
        equal(client("INCR", "count").code, "NOAUTH")
        client.ok("AUTH", "reader", "read")
        equal(client("INCR", "count").code, "NOPERM")
        client.ok("HELLO", 3, "AUTH", "default", "secret")
        equal(client("INCR", "count"), count)
        equal(address_seen(client), "%s:%d" % client.socket.getsockname())
        equal(client.pipeline([("SET", "large", value), ("GET", "large")]), [b"OK", value])
        # A client that stops sending still gets its replies.
        client.send("GET", "large")
        client.socket.shutdown(socket.SHUT_WR)
        equal(client.read(), value)
        assert client.at_end()
        # The primary notices that a blocked client has gone, and its last error arrives.
        with node.via_primary_port() as blocked:
            blocked.send("BLPOP", "queue", 0)
            eventually(lambda: primary.info("clients")["blocked_clients"] == "1")
        eventually(lambda: primary.info("clients")["blocked_clients"] == "0")
        with node.via_primary_port() as broken:
            broken.send_raw(b"*1\r\n$x\r\n")
            contains(broken.read(), b"Protocol error")
            assert broken.at_end()
        for header in (b"\0RELAY nonsense 1\r\n", b"\0RELAY 10.0.0.1 70000\r\n", b"\0"):
            with raw(node) as broken:
                broken.send_raw(header)
                assert broken.at_end(), header


@pytest.mark.extended
def test_a_change_of_primary_closes_connections(options):
    group = GroupWithPorts(options.server, cluster_node_timeout=3000)
    for count, change in enumerate((lambda old: old.sentinel().ok("SENTINEL", "FAILOVER", NAME), lambda old: old.stop())):
        old, others = group.primary(), group.replicas()
        clients = [node.via_primary_port() for node in group.nodes]
        for client in clients:
            client.ok("PING")
            client.send("BLPOP", "nothing", 0)
        eventually(lambda: old.info("clients")["blocked_clients"] == "3")
        change(old)
        for node, client in zip(group.nodes, clients):
            if node is not old:
                equal(client.socket.recv(100), b"", "closed without an error reply")
        group.primary(among=others)
        old.cont()
        equal(clients[group.nodes.index(old)].socket.recv(100), b"")
        group.wait_until_settled()
        equal([node.via_primary_port()("INCR", "count") for node in group.nodes], [3 * count + 1, 3 * count + 2, 3 * count + 3])


@pytest.mark.extended
def test_new_clients_wait_for_a_primary(options):
    group = GroupWithPorts(options.server, cluster_node_timeout=2000)
    old, others = group.primary(), group.replicas()
    old.kill()
    with raw(others[0]) as impatient:
        impatient.send("SET", "abandoned", 1)

    def write():
        reply = raw(others[0])("SET", "waited", 1)
        assert reply == b"OK" or reply.code == "MASTERDOWN", reply  # the latter if a busy machine delays the election
        return reply == b"OK"

    eventually(write, 60)
    equal(group.primary().call("EXISTS", "abandoned"), 0)
    others[1].kill()
    eventually(lambda: others[0].info("replication")["role"] != "master")
    contains(raw(others[0])("PING"), b"MASTERDOWN The failover group has no primary")


def test_limits_and_back_pressure(options):
    group = GroupWithPorts(options.server)
    primary, relay = group.primary(), group.replicas()[0]
    admin, relay_admin = primary.client(), relay.client()

    def relay_memory():
        return int(relay_admin.info("memory")["used_memory"])

    # A client that does not read: its replies pile up on the primary, whose limit applies, and not on the relay.
    admin.ok("SET", "large", "x" * (1 << 20))
    equal(admin("WAIT", 2, 0), 2)
    before = relay_memory()
    slow = relay.via_primary_port()
    slow.send_raw(encode(["GET", "large"]) * 100)
    eventually(lambda: int(admin.info("clients")["client_recent_max_output_buffer"]) > 20 << 20)
    assert relay_memory() - before < 8 << 20
    admin.ok("CONFIG", "SET", "client-output-buffer-limit", "normal 10mb 0 0")
    eventually(lambda: admin.info("stats")["client_output_buffer_limit_disconnections"] == "1")
    assert slow.at_end()

    # A primary that does not read: the client's writes block.
    fast = relay.via_primary_port()
    fast.ok("PING")
    primary.stop()
    fast.socket.settimeout(0.5)
    try:
        fast.send_raw(b"*2\r\n$4\r\nECHO\r\n$%d\r\n" % (200 << 20) + bytes(100 << 20))
        raise AssertionError("the relay has buffered 100 MB")
    except TimeoutError:
        assert relay_memory() - before < 8 << 20
    finally:
        primary.cont()
    fast.close()

    # The primary may close before or after the relay has sent the request.
    admin.ok("CONFIG", "SET", "maxclients", 1)
    contains(raw(relay)("PING"), b"max number of clients")
    admin.ok("CONFIG", "SET", "maxclients", 100)

    relay_admin.ok("CONFIG", "SET", "maxclients", 1)
    contains(raw(relay)("PING"), b"max number of clients")
    relay_admin.ok("CONFIG", "SET", "maxclients", 100)
    relay_admin.ok("CONFIG", "SET", "timeout", 1)
    assert raw(relay).at_end()


@pytest.mark.extended
def test_tls_and_client_certificates(options):
    authority = Authority()
    context = authority.client(authority.issue("alice"))
    group = GroupWithPorts(options.server, tls_auth_clients_user="CN", **authority.server_options())
    group.primary().call("ACL", "SETUSER", "alice", "on", "~*", "+@all")
    assert is_refused(lambda: raw(group.nodes[0], tls=context)), "no tls-port"
    for node in group.nodes:
        node.call("CONFIG", "SET", "tls-port", free_port())
    for node in group.nodes:
        client = node.via_primary_port(tls=context)
        equal(client("ACL", "WHOAMI"), b"alice")
        equal(client("SET", "key", "value"), b"OK")
        equal(address_seen(client), "%s:%d" % client.socket.getsockname())
        assert is_refused(lambda: raw(node, tls=authority.client())), "no certificate"
        equal(raw(node)("ACL", "WHOAMI"), b"default")
    replica = group.replicas()[0]
    replica.call("CONFIG", "SET", "port", 0)
    assert is_refused(lambda: raw(replica)), "no plain port"
    assert is_refused(replica.sentinel), "no plain port"


@pytest.mark.in_child(launch=namespaces.run_inside)
@pytest.mark.extended
def test_a_relay_does_not_make_a_client_local(options):
    """The nodes reach each other on the loopback interface, and the client comes from another address of this namespace."""
    with namespaces.Network(0) as network:
        group = GroupWithPorts(options.server, bind="0.0.0.0", enable_debug_command="local")
        primary = group.primary()

        def remote(node, port="primary-port"):
            return Client(node.options[port], host=network.CLIENT)

        for node in group.nodes:
            equal(remote(node)("PING").code, "DENIED")
            equal(remote(node, "sentinel-port")("PING").code, "DENIED")
            equal(raw(node)("DEBUG", "SLEEP", 0), b"OK")
        forger = remote(primary)
        forger.send_raw(b"\0RELAY 127.0.0.1 1\r\n")
        equal(forger("PING").code, "DENIED")

        primary.call("CONFIG", "SET", "protected-mode", "no")
        for node in group.nodes:
            contains(remote(node)("DEBUG", "SLEEP", 0), b"not allowed")
        forger = remote(primary)
        forger.send_raw(b"\0RELAY 192.0.2.1 1\r\n")
        equal(address_seen(forger), "%s:%d" % forger.socket.getsockname())

        primary.call("ACL", "SETUSER", "default", ">secret")
        equal(remote(primary, "sentinel-port")("SENTINEL", "FAILOVER", NAME).code, "NOPERM")


@pytest.mark.in_child(launch=namespaces.run_inside)
@pytest.mark.extended
def test_a_relay_that_is_cut_closes_its_client(options):
    """The bus goes on, so the primary does not count as failed."""
    with namespaces.Network(3) as network:
        group = GroupWithPorts(options.server, hosts=network.hosts, protected_mode="no", cluster_node_timeout=5000)
        primary, relay = group.primary(), group.replicas()[0]
        client = relay.via_primary_port()
        client.ok("PING")
        network.close_port(network.hosts[group.nodes.index(primary)], primary.options["primary-port"])
        client.send("PING")
        assert client.at_end(60)
