"""Users, TLS and limits on proxy-port, and who may forward requests."""

from pathlib import Path

import pytest

from support.certificates import Authority
from support.cluster import node_id
from support.ports import free_port
from support.process import Server, StartFailed
from support.proxy_port import KEYS, ProxiedShards, connect
from support.scenario import contains, equal
from support.shaped_cluster import ShapedCluster
from support.wait import eventually


def test_the_owner_checks_the_clients_own_user(options):
    cluster = ProxiedShards(options.server)
    admin, client = connect(cluster.target), connect(cluster.third)
    admin.ok("ACL", "SETUSER", "shop", "on", ">pw", "~{b}shop*", "+@all", "-@admin")
    client.ok("AUTH", "shop", "pw")
    equal((client("MSET", "{b}shop", 1, KEYS[1], 1).code, admin("DBSIZE")), ("NOPERM", 0))
    equal(client("CONFIG", "SET", "maxmemory", 1).code, "NOPERM")
    equal(client("EVALSHA", client.ok("SCRIPT", "LOAD", "return 7"), 1, "{b}shop"), 7)
    contains(client("EVAL", "return redis.call('GET', '{b}secret')", 1, "{b}shop"), b"ACL")
    contains(cluster.source.client(protocol=3)("ACL", "LOG")[0][b"client-info"], b"addr=127.0.0.1:%d " % client.socket.getsockname()[1])
    equal({entry[5] for entry in admin("ACL", "LOG")}, {b"toplevel", b"lua"}, "the denials of all nodes")
    equal((admin("ACL", "LOG", "RESET"), cluster.source.call("ACL", "LOG")), (b"OK", []))
    cluster.source.call("ACL", "SETUSER", "shop", "-get")
    equal(client("GET", "{b}shop").code, "NOPERM")
    admin.ok("ACL", "DELUSER", "shop")
    assert client.at_end()

    cluster.third.call("ACL", "SETUSER", "local", "on", "nopass", "~*", "+@all")
    contains(connect(cluster.third).pipeline([("AUTH", "local", ""), ("GET", "b")])[1], b"NOPERM User local does not exist on node")
    cluster.source.call("CONFIG", "SET", "maxmemory", 1)
    full = connect(cluster.source)
    equal((admin("SET", "b", 1).code, full.pipeline([("MULTI",), ("INCR", KEYS[1]), ("EXEC",)])[-1]), ("OOM", [1]))
    equal([reply.code for reply in full.pipeline([("MULTI",), ("INCR", "b"), ("EXEC",)])[1:]], ["OOM", "EXECABORT"])

    # Not even a client that may do everything can open a link, or send its directives.
    direct = cluster.source.client()
    contains(direct("CLUSTER", "FORWARD", 6, node_id(cluster.target), direct("CLUSTER", "FORWARD")), b"Only a member")
    contains(direct("CLUSTER", "FORWARD", 6, node_id(cluster.target), 0), b"Only a member")
    contains(direct("CLUSTER", "FORWARD", 5, node_id(cluster.target), 0), b"no common protocol")
    contains(admin("", "s", 1, "default"), b"unknown command")

    equal(admin.pipeline([("CONFIG", "SET", "requirepass", "pw"), ("CONFIG", "GET", "masterauth")]), [b"OK", [b"masterauth", b"pw"]])
    admin.ok("CONFIG", "SET", "requirepass", "")
    for name in ("requirepass", "masterauth"):
        direct.ok("CLUSTER", "UNSHARE", "option", name)

    cluster.source.terminate()
    cluster.source.start(requirepass="unknown to the others")
    contains(admin("GET", "b"), b"refuses masteruser and masterauth: NOAUTH")


def secured_shards_and_spare(binary, timeout_ms=15_000):
    """All nodes require TLS and the password "pw". Only the spare has a proxy-port."""
    authority = Authority()
    tls = authority.client(authority.issue("client"))
    cluster = ShapedCluster(
        binary, 3, 0, tls, requirepass="pw", masterauth="pw", cluster_node_timeout=timeout_ms, **authority.server_options()
    )
    for _ in range(3):
        cluster.add()
    cluster.wait_for("done")
    return cluster, cluster.add(proxy_port=free_port())


@pytest.mark.extended
def test_tls_and_a_password_through_a_spare(options):
    cluster, spare = secured_shards_and_spare(options.server)
    client, value = connect(spare, tls=cluster.tls), b"x" * 3_000_000
    equal(client("GET", "b").code, "NOAUTH")
    equal(client.pipeline([("AUTH", "pw"), *(("SET", key, value) for key in KEYS), ("DBSIZE",)]), [b"OK"] * 4 + [3])
    client.ok("CONFIG", "SET", "cluster-shards", 4)
    eventually(lambda: spare in cluster.primaries(), 120)
    assert client("MGET", *KEYS) == [value] * 3
    plain = connect(spare)
    plain.send("PING")
    assert plain.at_end()


@pytest.mark.release
def test_shards_resolve_a_transaction_over_tls(options):
    cluster, spare = secured_shards_and_spare(options.server, timeout_ms=120_000)  # the pause ends within it
    client = connect(spare, tls=cluster.tls)
    client.ok("AUTH", "pw")
    client.ok("MSET", *(word for key in KEYS for word in (key, "old")))
    ids = {server: server.call("CLUSTER", "MYSHARDID") for server in cluster.primaries()}
    eventually(lambda: all(id in Path(spare.path("nodes.conf")).read_bytes() for id in ids.values()), 60, "the spare knows the shards' IDs")
    shards = sorted(ids, key=ids.get)  # the order in which they are locked

    def wait_for_locks(server, count):
        eventually(lambda: server.info()["proxy_open_transactions"] == str(count), 60, f"{server} has {count} locks")

    for server in shards:
        wait_for_locks(server, 0)
    with shards[2].client() as pause:
        pause.ok("CLUSTER", "TXN", "PAUSE")
        client.send("MSET", *(word for key in KEYS for word in (key, "new")))
        wait_for_locks(shards[2], 3)  # the pause has two
        spare.kill()
    for server in shards:
        wait_for_locks(server, 0)
    equal(shards[1].info()["proxy_transaction_recoveries"], "1")
    equal([server.call("GET", *server.call("KEYS", "*")) for server in shards], [b"old"] * 3)


def test_the_port_needs_a_cluster(options):
    with pytest.raises(StartFailed, match="proxy-port needs cluster-enabled"):
        Server(options.server, proxy_port=free_port()).start()


def test_internal_commands_are_for_nodes_and_tools(options):
    server = Server(options.server, cluster_enabled="yes").start()

    def is_allowed(rules, command):
        server.call("ACL", "SETUSER", "someone", "reset", "on", "nopass", *rules.split())
        with server.client() as client:
            client.ok("AUTH", "someone", "")
            return "NOPERM" not in str(client(*command.split()))

    internal = [
        "CLUSTER SHARDKEYS 1 2 3 4 5 6 7",
        "CLUSTER TXN PAUSE",
        "CLUSTER SYNCPLAN x",
        "TS._SHARD a b",
        "FT._VERSIONS a b",
        "COPY-STATE",
    ]
    for command in internal:
        for rules in ("db=1 +cluster -keys", "db=1 ~* +@all", "~* +cluster +@read", "~* +@all -psync"):
            assert not is_allowed(rules, command), (rules, command)
        assert is_allowed("~* +@all -flushall", command), command
    assert is_allowed("+cluster|txn", "CLUSTER TXN PAUSE") and is_allowed("+cluster +psync", "CLUSTER TXN PAUSE")


def test_requirepass_is_enough_for_the_nodes(options):
    cluster = ShapedCluster(options.server, 2, 1, requirepass="pw")
    entry = cluster.add(proxy_port=free_port())
    for _ in range(3):
        cluster.add()
    cluster.wait_for("done")
    commands = [("AUTH", "pw"), ("MSET", KEYS[0], 1, KEYS[2], 1), ("WAIT", 1, 0), ("DBSIZE",), ("CONFIG", "SET", "hz", 11)]
    equal(connect(entry).pipeline(commands), [b"OK", b"OK", 1, 2, b"OK"])


def test_a_replica_with_a_password_follows_a_primary_without_one(options):
    cluster = ProxiedShards(options.server)
    replica = cluster.add_replica(cluster.source).client()
    replica.pipeline([("CONFIG", "SET", "requirepass", "pw"), ("CLIENT", "KILL", "TYPE", "master")])
    cluster.source.call("SET", "b", 1)
    eventually(lambda: replica("DBSIZE") == 1)
