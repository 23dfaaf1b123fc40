"""A primary crashes and is restarted at once. Its load never ends by itself here, so only a hand-over can bring the writes back."""

import shutil
from pathlib import Path

import pytest

from support.certificates import Authority
from support.cluster import Cluster, info_of, node_id
from support.one_shard import cluster_shard, group_shard, is_primary, wait_until_in_sync
from support.ports import free_port
from support.process import Server
from support.proxy_port import ProxiedShards, connect
from support.resp import Error, ReplyError
from support.slots import key_slot
from support.wait import eventually
from support.writer import ClusterWriter

NOT_READY = (OSError, ReplyError)
KEYS = 10_000
SLOW_LOAD = {"key-load-delay": 50_000}  # microseconds for each key
AOF = {"appendonly": "yes"}
ASKS = "still loads its files"
SHARDS = {
    "cluster": lambda binary: cluster_shard(binary, 2, **AOF),
    "snapshots": lambda binary: cluster_shard(binary, 2, save="3600 1"),
    "all voters": lambda binary: cluster_shard(binary, 3, cluster_voters="all", **AOF),
    "synchronous": lambda binary: cluster_shard(binary, 2, target_sync_replicas=1, min_sync_replicas=1, **AOF),
    "password": lambda binary: with_password(cluster_shard(binary, 2, **AOF)),
    "group": lambda binary: group_shard(binary, **AOF),
}


def with_password(servers):
    """The default user stays, for the test. Replication gets a user with the least that it needs."""
    user = "replication on >secret +psync +replconf +ping"
    for server in servers:
        server.call("ACL", "SETUSER", *user.split())
        server.call("CONFIG", "SET", "masteruser", "replication", "masterauth", "secret")
        server.options["user"] = user.split()
    return servers


def filled(servers):
    """The primary comes first in the result."""
    primary, *replicas = sorted(servers, key=is_primary, reverse=True)
    with primary.client() as client:
        client.pipeline([("SET", f"{{a}}{index}", index) for index in range(KEYS)])
    wait_until_in_sync(servers)
    return primary, *replicas


def restart_slowly(server, **options):
    server.kill()
    server.options.update(SLOW_LOAD, **options)
    server.launch()


def is_loading(server):
    return server.info("persistence")["loading"] == "1"


def finish_load(server):
    eventually(lambda: server.call("CONFIG", "SET", "key-load-delay", 0), ignore=NOT_READY)
    eventually(lambda: not is_loading(server))


def accepts_write(server):
    return server.call("SET", "{a}after", 1)


def successor_among(replicas):
    return eventually(lambda: next(filter(is_primary, replicas), None), what="a replica takes over")


def disconnect(primary, replicas):
    for replica in replicas:
        replica.stop()
    primary.call("CLIENT", "KILL", "TYPE", "replica")


@pytest.mark.parametrize("kind", [kind if kind == "cluster" else pytest.param(kind, marks=pytest.mark.extended) for kind in SHARDS])
def test_a_replica_takes_over_while_the_primary_loads(options, kind):
    primary, *replicas = servers = filled(SHARDS[kind](options.server))
    if kind == "snapshots":
        primary.call("SAVE")
    restart_slowly(primary)
    successor = successor_among(replicas)
    assert successor.call("DBSIZE") == KEYS and is_loading(primary)
    finish_load(primary)
    eventually(lambda: accepts_write(successor), ignore=NOT_READY)
    wait_until_in_sync(servers)
    assert primary.call("DBSIZE") == KEYS + 1
    assert successor.info("stats")["sync_full"] == "0"


@pytest.mark.sanitized
@pytest.mark.extended
@pytest.mark.parametrize("kind", ["cluster", "password", "group"])
def test_the_replica_gets_the_writes_that_only_the_files_have(options, kind):
    primary, *replicas = servers = filled(SHARDS[kind](options.server))
    with primary.client() as client:
        client.pipeline([("SET", "{a}large", "x" * 100_000)] * 30)  # the position is then far from the beginning of the file
        wait_until_in_sync(servers)
        disconnect(primary, replicas)
        client.pipeline([("APPEND", "{a}large", "y" * 100_000)] * 10)
        client.pipeline([("PUBLISH", "news", "a gap in the AOF of a group"), ("SELECT", 2), ("MULTI",), *[("INCR", "{a}n")] * 2, ("EXEC",)])
    digest = primary.call("DEBUG", "DIGEST")
    restart_slowly(primary)
    for replica in replicas:
        replica.cont()
    successor = successor_among(replicas)
    assert successor.call("DEBUG", "DIGEST") == digest and is_loading(primary)
    finish_load(primary)
    wait_until_in_sync(servers)
    assert [server.call("DEBUG", "DIGEST") for server in servers] == [digest] * len(servers)
    assert successor.info("stats")["sync_full"] == "0"


def test_a_client_that_awaits_the_load_is_closed_at_the_hand_over(options):
    primary, replica = filled(SHARDS["cluster"](options.server))
    replica.stop()
    restart_slowly(primary)
    waiting, other = (eventually(primary.client) for _ in range(2))
    assert b"loading:1" in waiting.ok("INFO") and other.ok("CLUSTER", "MYID")
    replica.cont()
    with pytest.raises(ConnectionError):
        waiting.read()
    assert other("GET", "a").startswith(b"MOVED") and is_loading(primary)


@pytest.mark.extended
@pytest.mark.parametrize("case", ["other host", "second crash", "same host"])
def test_the_role_returns_from_another_host(options, case):
    primary, replica = servers = filled(SHARDS["cluster"](options.server))
    if case != "same host":
        replica.call("CONFIG", "SET", "availability-host", "other")
    restart_slowly(primary)
    successor_among([replica])
    eventually(lambda: accepts_write(replica), ignore=NOT_READY)
    if case == "second crash":
        eventually(lambda: "roleReturnsFrom" in Path(primary.path("nodes.conf")).read_text())
        restart_slowly(primary)
    finish_load(primary)
    if case == "same host":
        wait_until_in_sync(servers)
        assert not is_primary(primary) and "roleReturnsFrom" not in Path(primary.path("nodes.conf")).read_text()
    else:
        successor_among([primary])
        wait_until_in_sync(servers)
    assert [server.call("DBSIZE") for server in servers] == [KEYS + 1] * 2


@pytest.mark.extended
def test_an_imported_snapshot_is_not_handed_over(options):
    """The usual way to move data into a new cluster."""
    source, _ = filled(cluster_shard(options.server, 2))
    source.call("SAVE")
    primary, replica = cluster_shard(options.server, 2, save="3600 1")
    primary.kill()
    shutil.copy(source.path("dump.rdb"), primary.path("dump.rdb"))
    restart_slowly(primary)
    eventually(lambda: "another replication history" in replica.log())
    finish_load(primary)
    eventually(lambda: accepts_write(primary), ignore=NOT_READY)
    eventually(lambda: replica.call("DBSIZE") == KEYS + 1, ignore=NOT_READY)
    assert not is_primary(replica)


@pytest.mark.extended
@pytest.mark.parametrize("reason", ["restarted too", "no failover"])
def test_some_replicas_are_not_asked(options, reason):
    primary, replica = filled(SHARDS["cluster"](options.server))
    primary.kill()
    if reason == "restarted too":
        replica.kill()
        replica.start()
    else:
        replica.call("CONFIG", "SET", "cluster-replica-no-failover", "yes")
    restart_slowly(primary)
    eventually(lambda: int(info_of(primary).get("cluster_stats_messages_pong_received", 0)) >= 3, ignore=NOT_READY)
    finish_load(primary)
    eventually(lambda: accepts_write(primary), ignore=NOT_READY)
    assert ASKS not in primary.log() and primary.call("DBSIZE") == KEYS + 1


def test_bad_requests_for_the_missing_end_are_refused(options):
    primary, replica = filled(SHARDS["cluster"](options.server))
    replica.kill()
    history = primary.info("replication")["master_replid"]

    def refusal(position):
        with primary.client() as client:
            reply = client("REPLCONF", "missing-end", position)
        return reply.decode() if isinstance(reply, Error) else ""

    assert "not loading" in refusal(f"{history}:0")
    restart_slowly(primary)
    eventually(lambda: "another replication history" in refusal("other:0"))
    assert all("needs <replication ID>:<offset>" in refusal(position) for position in ("", history, f"{history}:-1", f"{history}:x"))
    assert primary.call("REPLCONF", "missing-end", f"{history}:{2**62}") == []


@pytest.mark.extended
def test_clients_are_redirected_while_two_primaries_load(options):
    cluster = Cluster(options.server, **AOF)
    cluster.create()
    writer = ClusterWriter([server.port for server in cluster.servers], keys=KEYS // 5).start()
    writer.wait_for_writes(KEYS // 2)
    cluster.wait_until_replicas_have_all()
    crashed = [cluster.primary_of(0), cluster.primary_of(key_slot("a"))]
    former_ids = list(map(node_id, crashed))
    for server in crashed:
        server.kill()
    for server in crashed:
        restart_slowly(server)
    writer.wait_for_writes(KEYS // 5)
    assert writer.verify() == [] and all(map(is_loading, crashed))
    with crashed[1].client() as client:
        assert client("GET", "a").startswith(b"MOVED")
        assert not {owner[2].decode() for _, _, owner, *_ in client("CLUSTER", "SLOTS")} & set(former_ids)
    writer.end()


@pytest.mark.release
def test_proxy_ports_follow_a_hand_over_with_tls(options):
    class ShardsWithTls(ProxiedShards):
        def add_server(self, binary):
            self.options["tls_port"] = free_port()
            return super().add_server(binary)

    cluster = ShardsWithTls(options.server, tls_replication="yes", **Authority().server_options())
    primary, replica = cluster.source, cluster.add_replica(cluster.source)
    with primary.client() as client:
        client.pipeline([("SET", f"{{b}}{index}", index) for index in range(KEYS)])
    wait_until_in_sync([primary, replica])
    disconnect(primary, [replica])
    primary.call("SET", "b", 1)
    restart_slowly(primary)
    replica.cont()
    successor_among([replica])
    for count, server in enumerate([cluster.third, replica, primary], 2):
        eventually(lambda: connect(server)("GET", "b") == b"%d" % (count - 1), what=f"{server} forwards")
        connect(server).ok("INCR", "b")
    assert is_loading(primary)


@pytest.mark.release
def test_a_copy_of_a_running_primary_hands_nothing_over(options):
    primary, replica = filled(SHARDS["cluster"](options.server))
    clone = Server(options.server, **{**primary.options, **SLOW_LOAD})
    shutil.copytree(primary.directory, clone.directory, dirs_exist_ok=True)
    clone.launch()
    eventually(lambda: "Another process is running as" in clone.log())
    assert accepts_write(primary) and not is_primary(replica) and ASKS not in clone.log()
