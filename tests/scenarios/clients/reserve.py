"""Nodes and operators connect to a node that is at maxclients, and ordinary clients cannot use up their reserve."""

import resource
import socket

import pytest

from support import http
from support.backups import backup
from support.certificates import Authority
from support.cluster_tool import tool
from support.group import Group
from support.ports import free_port
from support.process import Server, run
from support.proxy_port import KEYS, ProxiedShards, connect
from support.resp import Client
from support.scenario import contains, equal
from support.shaped_cluster import ShapedCluster
from support.wait import eventually

pytestmark = pytest.mark.extended
REFUSAL = b"ERR max number of clients"


def fill(client):
    """Leaves this client as the only one, and no place for another."""
    client.ok("CONFIG", "SET", "maxclients", 1)
    client.ok("CLIENT", "KILL", "TYPE", "normal")
    return client


def is_refused(client, *command):
    return client(*command).startswith(REFUSAL) and client.at_end()


def is_linked(client):
    return client.info("replication").get("master_link_status") == "up"


def test_an_operator_gets_in_and_a_client_does_not(options):
    server = Server(options.server, requirepass="secret").start()
    holder = server.client()
    holder.ok("AUTH", "secret")
    holder.ok("ACL", "SETUSER", "shop", "on", ">shop", "~*", "+@all", "-@dangerous")
    fill(holder)

    def logged_in(*login):
        client = server.client()
        client.ok("AUTH", *login)
        return client

    for command in (("PING",), ("HELLO", 3), ("CLIENT", "SETINFO", "lib-name", "x"), ("GET", "k"), ("MULTI",), ("NOTHING",)):
        assert is_refused(server.client(), *command) and is_refused(logged_in("secret"), *command), command
    equal(holder.info("stats")["rejected_connections"], "12")
    # A command for nodes opens nothing unless the user may run it.
    for client, error in ((server.client(), b"NOAUTH"), (logged_in("shop", "shop"), b"NOPERM")):
        contains(client("REPLCONF", "capa", "eof"), error)
        assert is_refused(client, "GET", "k")
    client = logged_in("secret")
    client.send("DBSIZE")
    client.send("GET", "k")
    equal((client.read(), client.read()), (0, REFUSAL + b" reached"))

    redis_cli = ["redis-cli", "-p", server.port, "--no-auth-warning", "-a", "secret"]
    contains(run([*redis_cli, "INFO", "clients"]), "maxclients:1")
    contains(run([*redis_cli, "CLIENT", "LIST"]), "cmd=client|list")
    operator = logged_in("secret")
    operator.ok("CONFIG", "SET", "maxclients", 2)
    equal(operator("PING"), b"PONG")
    assert is_refused(server.client(), "PING")


@pytest.mark.parametrize("tls", [False, True], ids=["plain", "tls"])
def test_a_crowd_does_not_use_up_the_reserve(options, tls):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    authority, tls_port = Authority(), free_port()
    # The soft limit has no room for the reserve until the server raises it.
    limit = ["prlimit", "--nofile=256:"]
    server = Server(options.server, prefix=limit, maxclients=10, tls_port=tls_port, **authority.server_options(tls_auth_clients="no"))
    server.start()
    port, context = (tls_port, authority.client()) if tls else (server.port, None)
    holder = fill(server.client())
    crowd = []
    for command, count in ((("SELECT", 0), 300), (("INFO", "cluster"), 150)):
        for _ in range(count):
            crowd.append(server.client())
            crowd[-1].ok(*command)
    assert crowd[0].read().startswith(REFUSAL) and crowd[300].read().startswith(REFUSAL)
    silent = [socket.create_connection((server.host, port)) for _ in range(900)]
    with Client(port, tls=context) as operator:
        contains(operator("CLIENT", "LIST"), b"cmd=client|list")
    replica = Server(
        options.server, replicaof=[server.host, port], **authority.server_options("replica", tls_replication="yes" if tls else "no")
    )
    holder.ok("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    with replica.start().client() as client:
        eventually(lambda: is_linked(client), 60)
    assert "Too many open files" not in server.log()
    for connection in crowd + silent:
        connection.close()


def test_the_nodes_of_a_full_cluster_reach_each_other(options):
    cluster = ProxiedShards(options.server, appendonly="no")
    replica = cluster.add_replica(cluster.target)
    client, page_port = connect(cluster.source), free_port()
    cluster.source.call("CONFIG", "SET", "metrics-port", page_port)
    for key in KEYS:
        client.ok("TS.ADD", f"{{{key}}}series", 1, 1, "LABELS", "kind", "any")
    client.ok("SET", "{b}moved", 1)
    source = cluster.source.client()
    ids = [server.call("CLUSTER", "MYID") for server in cluster.servers]
    target, third = fill(cluster.target.client()), fill(cluster.third.client())
    assert is_refused(cluster.target.client(), "PING") and is_refused(connect(cluster.target), "PING")

    replica.kill()
    with replica.start().client() as restarted:
        eventually(lambda: is_linked(restarted), 60)
    eventually(lambda: connect(replica)("MGET", *KEYS) == [None] * 3, 60, "the links of proxy-port are up")
    equal(len(source.ok("TS.QUERYINDEX", "kind=any")), 3)
    source.ok("FT.CREATE", "index", "SCHEMA", "title", "TEXT")
    equal((third.ok("FT._LIST"), source.ok("FT.SEARCH", "index", "*")), ([b"index"], [0]))
    equal(connect(cluster.target)("CONFIG", "SET", "hz", 11), b"OK")
    eventually(lambda: third.ok("CONFIG", "GET", "hz")[1] == b"11")
    eventually(lambda: repr(http.get(page_port, "/")).count("has reached maxclients") >= 2, 60, "the status page has their reports")
    contains(tool(options.server, "status", cluster.third.address, exit_code=1, says="has reached maxclients"), cluster.source.address)
    backup(options, cluster.third)

    slot = source.ok("CLUSTER", "KEYSLOT", "b")
    cluster.open_slot()
    cluster.migrate("{b}moved", "{b}series")
    cluster.close_slot()
    eventually(lambda: target("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", ids[2]) == b"OK")
    eventually(lambda: third("GET", "{b}moved") == b"1", 60)


@pytest.mark.release
def test_a_full_cluster_with_tls_and_passwords_keeps_its_declared_shape(options):
    authority = Authority()
    context = authority.client(authority.issue("client"))
    cluster = ShapedCluster(
        options.server, 1, 1, tls=context, requirepass="secret", cluster_node_timeout=15_000, **authority.server_options()
    )
    holders = [fill(cluster.add().client()) for _ in range(2)]
    cluster.wait_for("done")
    assert any(is_linked(holder) for holder in holders)


@pytest.mark.release
def test_a_full_group_fails_over(options):
    with Group(options.server, requirepass="secret", cluster_node_timeout=4000) as group:
        primary = group.primary()
        holders = {node: fill(group.client(node)) for node in group.replicas()}
        group.call(primary, "CLUSTER", "APPLY", "ACL", "SETUSER", "shop")
        primary.kill()
        successor = group.primary()
        assert all(eventually(lambda: is_linked(holder), 60) for node, holder in holders.items() if node is not successor)
        backup(options, successor, password="secret")
