"""Disks that are slow or hang. A call that hangs until the test ends it shows who waits for it, without any timing."""

import random
import signal
import time

import pytest

from support import http
from support.cluster import node_id, nodes_seen_by
from support.in_sync import held_back, wait_for_in_sync
from support.memory_group import MemoryGroup
from support.one_shard import cluster_shard, group_shard, is_primary, primary_of, wait_until_in_sync
from support.ports import free_port
from support.process import Server
from support.proxy_port import KEYS, ProxiedShards, connect
from support.resp import Error, ReplyError
from support.scenario import contains, equal
from support.shards import SLOT, Shards, ended_migration, owner_seen_by
from support.slots import key_slot
from support.slow_disk import HUNG, SlowDisks
from support.volume import Volume
from support.wait import eventually
from support.writer import PipelineWriter, check

pytestmark = pytest.mark.long_form(10, rounds=150)
SETTINGS = {"rounds": 6, "seed": 1}  # of the power losses

NOT_READY = (OSError, ReplyError)
# Which calls hang, and the setting with which replies depend on them.
HANGS = {"sync": ("always", {"sync_s": HUNG}), "write": ("everysec", {"write_s": HUNG})}


@pytest.fixture
def disks():
    return SlowDisks()


def standalone(options, disks, **settings):
    return Server(options.server, prefix=disks.prefix, **{"appendonly": "yes", "metrics_port": free_port(), **settings}).start()


def readiness(server):
    return http.get(int(server.options["metrics-port"]), "/readyz")


def wait_for_call(disks, server):
    eventually(lambda: disks.waiting_calls(server) > 0, 60, "a call waits for the disk")


def persistence_is_idle(server):
    info = server.info("persistence")
    return info["aof_rewrite_in_progress"] == info["aof_rewrite_scheduled"] == info["rdb_bgsave_in_progress"] == "0"


@pytest.mark.threads
@pytest.mark.parametrize("call", HANGS)
def test_only_writers_wait_for_a_hung_disk(options, disks, call):
    appendfsync, delays = HANGS[call]
    server = standalone(options, disks, appendfsync=appendfsync, cluster_node_timeout=600_000)
    server.call("SET", "settled", "old")
    disks.warm_up(server)
    disks.slow_down(server, **delays)
    with server.client(timeout_s=60) as writer:
        writer.send("SET", "waiting", "new")
        wait_for_call(disks, server)
        equal(server.call("PING"), b"PONG")
        equal(server.call("GET", "settled"), b"old")
        eventually(lambda: int(server.info("persistence")["disk_wait_ms"]) > 300, 60, "INFO shows the wait")
        assert not writer.at_end(0.1) and not writer._buffer, "the write is acknowledged too early"
        disks.heal(server)
        writer.socket.settimeout(60)
        equal(writer.read(), b"OK")
    server.kill()
    equal(server.start().call("GET", "waiting"), b"new")


@pytest.mark.threads
def test_readers_go_on_if_a_write_hangs_behind_a_sync(options, disks):
    server = standalone(options, disks, appendfsync="always", cluster_node_timeout=600_000)
    disks.warm_up(server)
    disks.slow_down(server, sync_s=HUNG)
    with server.client(timeout_s=60) as first, server.client(timeout_s=60) as second:
        first.send("SET", "first", 1)
        wait_for_call(disks, server)
        server.call("CONFIG", "SET", "appendfsync", "no")
        disks.hang(server)
        second.send("SET", "second", 1)
        eventually(lambda: disks.waiting_calls(server) == 2, 60, "the write hangs too")
        equal(server.call("GET", "other"), None)
        disks.heal(server)
        equal([first.read(), second.read()], [b"OK"] * 2)
    server.kill()
    equal(server.start().call("DBSIZE"), 2)


@pytest.mark.extended
@pytest.mark.parametrize("call", HANGS)
def test_writers_get_an_error_if_the_disk_stays_hung(options, disks, call):
    appendfsync, delays = HANGS[call]
    server = standalone(options, disks, appendfsync=appendfsync, cluster_node_timeout=60_000)
    server.call("SET", "settled", "old")
    server.call("CONFIG", "SET", "cluster-node-timeout", 500)
    disks.slow_down(server, **delays)
    with server.client(timeout_s=60) as client:
        equal(client("SET", "executed", 1).code, "UNCOMMITTED")
        equal(client("SET", "refused", 1).code, "MISCONF")
        equal(client("GET", "settled"), b"old")
        status, text = readiness(server)
        equal(status, 503)
        contains(text, "the disk does not respond")
        contains(server.log(), "This node is not ready: the disk does not respond")
        equal(http.value(http.metrics(int(server.options["metrics-port"])), "redis_disk_stalled"), 1)
        server.call("CONFIG", "SET", "cluster-node-timeout", 60_000)
        disks.heal(server)
        eventually(lambda: client("SET", "later", 1) == b"OK", 60, "writes are accepted again")
    eventually(lambda: readiness(server)[0] == 200, 60, "the node is ready again")
    server.kill()
    equal(server.start().call("MGET", "settled", "refused", "later"), [b"old", None, b"1"])


@pytest.mark.parametrize("command", ["FLUSHALL ASYNC", "CLUSTER SETSLOT 10000 IMPORTING {target}"], ids=["flush", "setslot"])
def test_a_reply_that_waits_for_the_disk_also_waits_for_the_replicas(options, disks, command):
    cluster = Shards(
        options.server, prefix=disks.prefix, node_timeout_ms=60_000, save="3600 1", target_sync_replicas=-1, min_sync_replicas=0
    )
    primary = cluster.source
    replica = cluster.add_replica(primary)
    wait_for_in_sync(primary, [replica])
    with primary.client(timeout_s=60) as client:
        with held_back(replica):
            disks.slow_down(primary, sync_s=HUNG)
            client.send(*command.format(target=node_id(cluster.target)).split())
            eventually(lambda: primary.info("clients")["blocked_clients"] == "1", 30, "the command waits for the disk")
            disks.heal(primary)
            eventually(lambda: primary.info("replication")["sync_held_replies"] == "1", 30, "its reply waits for the replica")
        equal(client.read(), b"OK")


def shard_of_cluster(binary, cluster_node_timeout, **settings):
    """The other shards vote, because a node with a hung disk cannot."""
    cluster = Shards(binary, node_timeout_ms=cluster_node_timeout, enable_debug_command="yes", **settings)
    primary = cluster.primary_of(key_slot("w0"))
    return [primary, cluster.add_replica(primary)]


@pytest.mark.extended
@pytest.mark.parametrize(
    "shard, call",
    [
        (shard_of_cluster, "sync"),
        (group_shard, "write"),
        pytest.param(shard_of_cluster, "write", marks=pytest.mark.extended),
        pytest.param(group_shard, "sync", marks=pytest.mark.extended),
    ],
)
def test_a_primary_with_a_hung_disk_hands_over(options, disks, shard, call):
    servers = shard(options.server, prefix=disks.prefix, appendonly="yes", appendfsync=HANGS[call][0], cluster_node_timeout=2000)
    old = primary_of(servers)
    writer = PipelineWriter(old.port, 0)
    writer.start()
    eventually(lambda: writer.acknowledged, 60, "writes are acknowledged")
    disks.hang(old)
    others = [server for server in servers if server is not old]
    new = primary_of(others)
    eventually(lambda: new.call("SET", "{w0}after", 1), 60, "the new primary accepts writes", ignore=NOT_READY)
    writer.join(60)
    assert not writer.is_alive(), "the writer still waits for its replies"
    writer.error = None
    check(new, [writer], "after the hand-over")
    contains(old.log(), "This node's disk does not respond")
    disks.heal(old)
    wait_until_in_sync(servers)
    equal(old.call("DEBUG", "DIGEST"), primary_of(servers).call("DEBUG", "DIGEST"))


@pytest.mark.extended
@pytest.mark.timed
def test_roles_stay_if_all_disks_are_slow(options, disks):
    servers = cluster_shard(options.server, prefix=disks.prefix, appendonly="yes", appendfsync="always", cluster_node_timeout=2000)
    primary = primary_of(servers)
    for server in servers:
        disks.slow_down(server, sync_s=2.5)
    with primary.client(timeout_s=60) as client:
        replies = [client("SET", "k", number) for number in range(5)]
    assert all(reply == b"OK" or reply.code in ("UNCOMMITTED", "MISCONF") for reply in replies), replies
    assert b"OK" in replies, f"no write was acknowledged: {replies}"
    equal([is_primary(server) for server in servers], [server is primary for server in servers])


@pytest.mark.threads
def test_saves_and_rewrites_do_not_stop_clients(options, disks):
    server = standalone(options, disks, save="3600 1")
    server.call("SET", "k", 0)
    before = disks.calls_of_main_thread(server)
    for number, command in enumerate(["BGREWRITEAOF", "BGSAVE", "SAVE", "FLUSHALL"], 1):
        disks.slow_down(server, sync_s=HUNG, change_s=HUNG if number % 2 else 0)
        with server.client(timeout_s=60) as operator:
            operator.send(command)
            wait_for_call(disks, server)
            equal(server.call("SET", "k", number), b"OK", command)
            equal(server.call("GET", "k"), str(number).encode(), command)
            disks.heal(server)
            assert not isinstance(operator.read(), Error), command
        eventually(lambda: persistence_is_idle(server), 60)
    for value in ("no", "yes"):
        server.call("CONFIG", "SET", "appendonly", value)
        eventually(lambda: persistence_is_idle(server), 60)
    equal(disks.calls_of_main_thread(server), before)
    server.kill()
    equal(server.start().call("GET", "k"), b"4")


@pytest.mark.release
def test_save_gets_an_error_if_the_disk_stays_hung(options, disks, tmp_path):
    server = standalone(options, disks, appendonly="no", enable_debug_command="yes", enable_protected_configs="yes")
    server.call("SET", "k", 1)
    disks.hang(server)
    with server.client(timeout_s=120) as operator:
        for command in (["SAVE"], ["CONFIG", "SET", "dir", str(tmp_path)]):
            contains(operator(*command), b"the disk does not respond")
        assert isinstance(operator("DEBUG", "RELOAD"), Error)
        eventually(lambda: "Saves and AOF rewrites make no progress" in server.log())
        equal(operator("INCR", "k"), 2)
        disks.heal(server)
        eventually(lambda: operator("SAVE") == b"OK", 60, "SAVE works again")
    server.kill()
    equal(server.start().call("GET", "k"), b"2")


@pytest.mark.threads
def test_writes_during_a_rewrite_that_never_ends_survive(options, disks):
    server = standalone(options, disks)
    server.call("SET", "before", 1)
    server.call("BGREWRITEAOF")
    disks.slow_down(server, sync_s=HUNG)
    server.call("SET", "during", 1)
    server.kill()
    equal(server.start().call("MGET", "before", "during"), [b"1", b"1"])


@pytest.mark.seeded
@pytest.mark.extended
@pytest.mark.parametrize("appendfsync", ["always", "everysec"])
def test_power_fails_during_a_rewrite_on_a_slow_disk(options, disks, appendfsync):
    """What remains is a prefix of the writes. With `always`, it has all that were acknowledged."""
    volume, chance = Volume("ext4", 64), random.Random(options.seed)
    server = standalone(options, disks, directory=volume.path, appendfsync=appendfsync)
    for _ in range(options.rounds):
        acknowledged = server.call("LLEN", "log")
        disks.slow_down(server, sync_s=0.05)
        with server.client() as client:
            client.ok("BGREWRITEAOF")
            end = time.monotonic() + chance.uniform(0, 0.5)
            while time.monotonic() < end:
                acknowledged = client.ok("RPUSH", "log", acknowledged)
        with volume.without_power():
            server.kill()
        log = server.start().call("LRANGE", "log", 0, -1)
        equal(log, [str(number).encode() for number in range(acknowledged if appendfsync == "always" else len(log))])


@pytest.mark.extended
def test_the_loop_of_a_cluster_node_leaves_files_to_other_threads(options, disks):
    cluster = Shards(options.server, prefix=disks.prefix, save="3600 1")
    before = {server: disks.calls_of_main_thread(server) for server in cluster.servers}
    cluster.source.call("SET", "b", 1)
    replica = cluster.add_server(options.server)
    before[replica] = disks.calls_of_main_thread(replica)
    for server in cluster.servers[:-1]:
        replica.call("CLUSTER", "MEET", server.host, server.port)
    eventually(lambda: replica.call("CLUSTER", "REPLICATE", node_id(cluster.target)), 60, ignore=NOT_READY)
    cluster.wait_until_agreed()
    cluster.wait_until_replicas_online()
    cluster.move()
    eventually(lambda: is_primary(replica) or replica.call("CLUSTER", "FAILOVER") and False, 60, interval_s=1, ignore=NOT_READY)
    cluster.wait_until_agreed()
    cluster.wait_until_replicas_online()
    cluster.target.call("CLUSTER", "RESET")
    equal({server: disks.calls_of_main_thread(server) for server in cluster.servers}, before)


def test_a_node_serves_while_its_configuration_cannot_be_saved(options, disks):
    cluster = Shards(options.server, prefix=disks.prefix)
    bystander = cluster.third
    bystander.call("SET", "a", 1)
    disks.slow_down(bystander, sync_s=HUNG, change_s=HUNG)
    cluster.source.call("SET", "b", 1)
    cluster.move()
    eventually(lambda: owner_seen_by(bystander) == node_id(cluster.target), 60, "the node learns the new owner")
    wait_for_call(disks, bystander)
    equal(bystander.call("INCR", "a"), 2)
    with bystander.client() as client:
        contains(client("GET", "b").decode(), f"MOVED {SLOT} {cluster.target.address}")
    # Its pongs keep arriving.
    pong_ms = lambda: nodes_seen_by(cluster.source)[node_id(bystander)].pong_received_ms
    first_ms = pong_ms()
    eventually(lambda: pong_ms() > first_ms, 60, "another pong")


@pytest.mark.extended
@pytest.mark.parametrize("slow_end", ["source", "target"])
@pytest.mark.parametrize("kind", ["atomic", "key by key"])
def test_slots_move_from_and_to_a_slow_disk(options, disks, slow_end, kind):
    cluster = Shards(options.server, prefix=disks.prefix)
    cluster.source.call("SET", "b", "value")
    disks.slow_down(getattr(cluster, slow_end), sync_s=0.7)
    if kind == "atomic":
        cluster.begin_move()
        equal(ended_migration(cluster.source), ("success", ""))
    else:
        cluster.open_slot()
        cluster.migrate("b")
        cluster.close_slot()
    for server in cluster.servers:
        server.kill()
    cluster.start()
    eventually(lambda: cluster.target.call("GET", "b") == b"value", 60, ignore=NOT_READY)
    eventually(lambda: {owner_seen_by(server) for server in cluster.servers} == {node_id(cluster.target)}, 60)


@pytest.mark.extended
@pytest.mark.parametrize("call", HANGS)
def test_a_server_with_a_hung_disk_can_be_stopped(options, disks, call):
    appendfsync, delays = HANGS[call]
    server = standalone(options, disks, appendfsync=appendfsync, cluster_node_timeout=60_000)
    server.call("SET", "settled", "old")
    server.call("CONFIG", "SET", "cluster-node-timeout", 500)
    disks.slow_down(server, **delays)
    with server.client(timeout_s=60) as client:
        equal(client("SET", "k", 1).code, "UNCOMMITTED")
        server.signal(signal.SIGTERM)
        eventually(lambda: "the disk does not respond" in server.log().rpartition("SIGTERM")[2], 60, "the server refuses")
        equal(client("GET", "settled"), b"old")
        client.send("SHUTDOWN", "NOSAVE", "FORCE")
        server.wait()
    equal(server.start().call("GET", "settled"), b"old")


def test_a_write_that_hangs_in_a_closed_file_is_noticed(options, disks):
    server = standalone(options, disks, cluster_node_timeout=60_000)
    disks.slow_down(server, write_s=HUNG)
    with server.client(timeout_s=60) as client:
        client.send("SET", "k", 1)
        wait_for_call(disks, server)
        server.call("CONFIG", "SET", "appendonly", "no")
        server.call("CONFIG", "SET", "appendonly", "yes", "cluster-node-timeout", 500)
        eventually(lambda: server.info("persistence")["disk_stalled"] == "1", 60, "the server reports its disk")
        assert server.client(timeout_s=60)("SET", "k", 2).code in ("MISCONF", "UNCOMMITTED")


@pytest.mark.parametrize("next_command", ["PING", "BGSAVE"])
def test_a_flush_survives_a_shutdown_without_a_save(options, disks, next_command):
    server = standalone(options, disks, appendonly="no", save="3600 1")
    server.client().pipeline([("SET", "old", 1), ("SAVE",), ("CONFIG", "SET", "rdb-key-save-delay", 2_000_000)])
    disks.slow_down(server, change_s=0.3)
    with server.client() as client:
        client.pipeline([("MULTI",), ("FLUSHALL",), ("SET", "new", 1), (next_command,), ("EXEC",)])
        eventually(lambda: next_command == "PING" or "Background saving started" in server.log())
        client.send("SHUTDOWN", "NOSAVE")
        server.wait()
    equal(server.start().call("GET", "old"), None)


@pytest.mark.extended
def test_a_replica_that_starts_during_a_save_continues_its_stream(options, disks):
    cluster = Shards(options.server, prefix=disks.prefix, appendonly="yes", target_sync_replicas=-1, min_sync_replicas=0)
    primary, replica = cluster.source, cluster.add_replica(cluster.source)
    wait_for_in_sync(primary, [replica])
    primary.call("SET", "b", "value")
    eventually(lambda: "AOF rewrite finished" in replica.log(), 60)
    replica.terminate()
    replica.launch()
    eventually(lambda: disks.slow_down(replica, sync_s=0.3) is None, 60, ignore=(FileNotFoundError,), interval_s=0.001)
    wait_for_in_sync(primary, [replica])
    equal(primary.info("stats")["sync_full"], "1")


@pytest.mark.release
def test_a_replica_with_a_hung_aof_stays_within_its_container(options, disks):
    group = MemoryGroup(64 << 20)
    primary = Server(options.server, repl_diskless_sync_delay=0).start()
    replica = Server(options.server, prefix=group.prefix() + disks.prefix, appendonly="yes", replicaof=[primary.host, primary.port]).start()
    eventually(lambda: "AOF rewrite finished" in replica.log(), 60)
    disks.slow_down(replica, write_s=HUNG)

    def flood(last):
        with primary.client(timeout_s=60) as client:
            client.pipeline((["SET", "key", b"x" * 20_000] for _ in range(5000)), window=20)
            client.ok("SET", "key", last)
        eventually(lambda: group.kills() or replica.call("GET", "key") == last, 60, "the replica goes on")
        equal(group.kills(), 0)

    flood(b"first")
    # The new base takes a while, and the writes go on.
    replica.call("CONFIG", "SET", "rdb-key-save-delay", 3_000_000)
    disks.heal(replica)
    flood(b"last")
    eventually(lambda: replica.info("persistence")["aof_last_write_status"] == "ok", 60, "the AOF is complete again")
    primary.kill()
    replica.kill()
    equal(replica.start().call("GET", "key"), b"last")


@pytest.mark.extended
def test_an_import_waits_for_a_hung_aof(options, disks):
    cluster = Shards(options.server, prefix=disks.prefix, node_timeout_ms=60_000, appendonly="yes", maxmemory="1gb")
    with cluster.source.client(timeout_s=60) as client:
        client.pipeline((["SET", f"{{b}}{number}", random.randbytes(20_000)] for number in range(2000)), window=20)
    disks.slow_down(cluster.target, write_s=HUNG)
    cluster.begin_move()
    wait_for_call(disks, cluster.target)
    time.sleep(2)  # the whole slot could arrive meanwhile
    assert int(cluster.target.info("memory")["used_memory"]) < 30 << 20
    disks.heal(cluster.target)
    equal(ended_migration(cluster.source), ("success", ""))
    equal(cluster.target.call("DBSIZE"), 2000)


def test_an_import_succeeds_only_when_its_claim_is_saved(options, disks):
    cluster = Shards(options.server, prefix=disks.prefix, node_timeout_ms=60_000)
    cluster.source.call("SET", "b", "value")
    cluster.target.call("CLUSTER", "SAVECONFIG")
    disks.slow_down(cluster.target, sync_s=HUNG)
    cluster.begin_move()
    eventually(lambda: owner_seen_by(cluster.target) == node_id(cluster.target), 60)
    assert "owns the slots now" not in cluster.target.log()
    disks.heal(cluster.target)
    eventually(lambda: "owns the slots now" in cluster.target.log(), 60)
    equal(cluster.target.call("GET", "b"), b"value")


def test_a_transaction_waits_until_its_slot_is_saved(options, disks):
    cluster = ProxiedShards(options.server, prefix=disks.prefix, node_timeout_ms=60_000)
    cluster.open_slot()
    disks.slow_down(cluster.target, sync_s=HUNG)
    operator, client = cluster.target.client(timeout_s=60), connect(cluster.target)
    operator.send("CLUSTER", "SETSLOT", SLOT, "NODE", node_id(cluster.target))
    eventually(lambda: owner_seen_by(cluster.target) == node_id(cluster.target), 60)
    client.send("MSET", KEYS[0], 1, KEYS[2], 2)
    assert not client.at_end(0.3) and not client._buffer, "the write is acknowledged too early"
    disks.heal(cluster.target)
    client.socket.settimeout(60)
    equal((operator.read(), client.read()), (b"OK", b"OK"))
