"""An option that restricts access acts, or stops the start."""

import grp
import os
import socket

import pytest
from support.certificates import Authority
from support.ports import free_port
from support.process import Server, StartFailed, run
from support.scenario import contains, equal
from support.wait import eventually


def tls_server(options, authority, name="server", **settings):
    port = free_port()
    return Server(options.server, tls_port=port, **authority.server_options(name, **settings)), port


def test_the_group_of_the_unix_socket(options):
    allowed = [group for group in grp.getgrall() if os.geteuid() == 0 or group.gr_gid in (os.getegid(), *os.getgroups())]
    group = max(allowed, key=lambda group: (group.gr_gid != os.getegid(), -group.gr_gid))
    for name in (group.gr_name, group.gr_gid):
        server = Server(options.server, unixsocket="socket", unixsocketgroup=name).start()
        equal(os.stat(server.path("socket")).st_gid, group.gr_gid)


@pytest.mark.parametrize("settings, reason", [
    ({"unixsocket": "socket", "unixsocketgroup": "no-such-group"}, "no such group"),
    ({"unixsocketgroup": ["two", "words"]}, "wrong number of arguments"),
    ({"priority_subnets": "127.0.0.0/33"}, "IP addresses or subnets"),
    ({"tls_expected_peer_name": " "}, "at least one name"),
    ({"cluster_bus_port_protected_mode": "true"}, "'yes' or 'no'"),
    ({"cluster_bus_port_protected_mode": "yes", "cluster_enabled": "yes"}, "needs tls-cluster yes"),
    ({"role": ["reader", "+@read"]}, "ACL roles are not supported"),
])  # fmt: skip
def test_a_restriction_that_cannot_be_applied_stops_the_start(options, settings, reason):
    with pytest.raises(StartFailed, match=reason):
        Server(options.server, **settings).start()


def test_a_firewall_mark_without_the_capability_stops_the_start(options):
    unprivileged = ["setpriv", "--bounding-set=-net_admin,-net_raw", "--inh-caps=-all"] if os.geteuid() == 0 else []
    with pytest.raises(StartFailed, match="CAP_NET_ADMIN"):
        Server(options.server, prefix=unprivileged, socket_mark_id=7).start()


def test_connections_are_reserved_for_the_priority_subnets(options):
    server = Server(options.server, maxclients=3, maxclients_reserved=2, priority_subnets="::1,127.0.0.2/31").start()
    connections = []

    def is_admitted(source):
        connections.append(socket.create_connection((server.host, server.port), 30, (source, 0)))
        connections[-1].sendall(b"PING\r\n")
        return connections[-1].recv(100) == b"+PONG\r\n"

    equal([is_admitted(f"127.0.0.{host}") for host in (2, 1, 4, 3, 3)], [True, True, False, True, False])


def test_only_the_listed_groups_are_used_for_the_key_exchange(options):
    authority = Authority()
    server, port = tls_server(options, authority, tls_auth_clients="no", tls_groups="P-384")
    server.start()

    def connect(curve):
        context = authority.client()
        context.set_ecdh_curve(curve)
        context.wrap_socket(socket.create_connection((server.host, port), 30)).close()

    connect("secp384r1")
    with pytest.raises(OSError):
        connect("prime256v1")
    contains(server.client()("CONFIG", "SET", "tls-groups", "unknown"), b"Unable to update TLS")
    server.call("CONFIG", "SET", "tls-groups", "P-256")
    connect("prime256v1")


@pytest.mark.extended
def test_a_client_gets_the_certificate_that_it_supports(options):
    authority = Authority()
    server, port = tls_server(options, authority, tls_auth_clients="no")
    certificate, key = authority.issue("same-algorithm")
    with pytest.raises(StartFailed, match="another key algorithm"):
        server.start(tls_alt_cert_file=certificate, tls_alt_key_file=key)
    run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=second", "-keyout", key, "-out", certificate])
    server.start()
    for algorithm, name in (("ed25519", "second"), ("ECDSA+SHA256", "server")):
        output = run(["openssl", "s_client", "-connect", f"{server.host}:{port}", "-sigalgs", algorithm], input="")
        contains(output.replace(" ", ""), f"subject=CN={name}")


def test_a_replica_checks_the_name_of_its_primary(options):
    authority = Authority()
    primary, port = tls_server(options, authority, tls_expected_peer_name="not-for-clients", repl_diskless_sync_delay=0)
    replica, _ = tls_server(options, authority, "replica", tls_replication="yes", tls_expected_peer_name="other")
    primary.start()
    replica.start(replicaof=[primary.host, port])
    eventually(lambda: "certificate verify failed" in replica.log())
    replica.call("CONFIG", "SET", "tls-expected-peer-name", "other localhost")
    eventually(lambda: replica.info("replication")["master_link_status"] == "up")


@pytest.mark.extended
def test_a_protected_bus_accepts_only_the_expected_name(options):
    authority, bus_port = Authority(), free_port()
    server, port = tls_server(options, authority, tls_cluster="yes", tls_expected_peer_name="node", tls_protocols="TLSv1.2")
    server.start(cluster_enabled="yes", cluster_port=bus_port, cluster_bus_port_protected_mode="yes")

    def connect(context, to, session=None):
        return context.wrap_socket(socket.create_connection((server.host, to), 30), session=session)

    connect(authority.client(authority.issue("node", extensions="subjectAltName=DNS:node")), bus_port).close()
    application = authority.client(authority.issue("application"))
    with connect(application, port) as client:
        for session in (None, client.session):
            with pytest.raises(OSError):
                connect(application, bus_port, session)
    for setting in (("tls-cluster", "no"), ("tls-cluster-mixed", "yes")):
        contains(server.client()("CONFIG", "SET", *setting), b"cluster-bus-port-protected-mode")
