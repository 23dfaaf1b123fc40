"""Atomic slot migration (CLUSTER MIGRATESLOTS, CLUSTER MIGRATION) moves all keys, under load, whichever node crashes meanwhile."""

import glob
import os
import socket
import subprocess
import time

import pytest

from support.cluster import Cluster, node_id
from support.process import Server, run
from support.resp import encode
from support.scenario import contains, equal, program_from
from support.shards import Shards, ended_migration
from support.slots import SLOTS, key_slot
from support.wait import eventually
from support.writer import ClusterWriter

TAG = "moved"
SLOT = key_slot(TAG)


def migrations(server):
    with server.client() as client:
        return [dict(zip(flat[::2], flat[1::2])) for flat in client.ok("CLUSTER", "GETSLOTMIGRATIONS")]


def fill_slot(client, keys, padding=0):
    """In steps, because one large script can keep a node silent for its node timeout on a busy machine."""
    for first in range(1, keys, 50_000):
        script = f"for i = {first}, {min(first + 49_999, keys)} do redis.call('SET', ARGV[1] .. i, i) end"
        client.ok("EVAL", script, 1, TAG, f"{{{TAG}}}" + "x" * padding)


def source_and_target(cluster, slot=SLOT):
    source = cluster.primary_of(slot)
    ids = [id for id, node in cluster.nodes().items() if node.is_primary and node.ranges]
    return source, next(server for server in map(cluster.by_id, ids) if server is not source)


def move(source, target, *ranges):
    with source.client() as client:
        client.ok("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *ranges, "NODE", node_id(target))
    return eventually(
        lambda: next((job for job in migrations(source)[:1] if job[b"state"] in (b"success", b"failed", b"cancelled")), None),
        60,
        "the migration ends",
    )


def test_all_keys_move_and_replicas_have_them(options):
    cluster = Cluster(options.server, 6, node_timeout_ms=15_000, appendonly="yes", enable_debug_command="yes")
    cluster.create(replicas=1)
    source, target = source_and_target(cluster)
    with source.client() as client:
        for i in range(3000):
            client.ok("SET", f"{{{TAG}}}{i}", f"value {i}")
        client.ok("SET", f"{{{TAG}}}soon", "gone", "PX", 100_000)
        client.ok("HSET", f"{{{TAG}}}hash", "field", "value")
        client.ok("HEXPIRE", f"{{{TAG}}}hash", 1000, "FIELDS", 1, "field")
        client.ok("RPUSH", f"{{{TAG}}}list", *range(1000))
        client.ok("XADD", f"{{{TAG}}}stream", "1-1", "a", "b")
        client.ok("XGROUP", "CREATE", f"{{{TAG}}}stream", "group", 0)
        digest = client.ok("DEBUG", "DIGEST-VALUE", f"{{{TAG}}}hash", f"{{{TAG}}}list", f"{{{TAG}}}stream")
    job = move(source, target, SLOT, SLOT)
    equal((job[b"state"], job[b"message"]), (b"success", b""))
    cluster.wait_until_agreed()
    with target.client() as client:
        equal(client("CLUSTER", "COUNTKEYSINSLOT", SLOT), 3004)
        equal(client("GET", f"{{{TAG}}}2999"), b"value 2999")
        equal(client("DEBUG", "DIGEST-VALUE", f"{{{TAG}}}hash", f"{{{TAG}}}list", f"{{{TAG}}}stream"), digest)
        assert 0 < client.ok("PTTL", f"{{{TAG}}}soon") <= 100_000
        equal(client("DBSIZE"), 3004)
    eventually(lambda: source.call("DBSIZE") == 0, 20, "the source has dropped them")
    cluster.wait_until_replicas_have_all()


def test_writes_go_on_while_slots_go_to_and_fro(options):
    cluster = Cluster(options.server, 6, node_timeout_ms=15_000, appendonly="yes")
    cluster.create(replicas=1)
    writer = ClusterWriter([server.port for server in cluster.servers])
    writer.start()
    for _ in range(6):
        source, target = source_and_target(cluster)
        first, last = cluster.nodes()[node_id(source)].ranges[0]
        job = move(source, target, first, (first + last) // 2)
        equal((job[b"state"], job[b"message"]), (b"success", b""))
        cluster.wait_until_agreed()
    equal(writer.verify(), [])
    writer.end()
    equal(writer.failures, {})
    print(writer.report())


@pytest.mark.release
def test_whoever_dies_no_write_is_lost_and_no_slot_open(options):
    cluster = Cluster(options.server, 6, appendonly="yes", appendfsync="always", repl_diskless_sync_delay=0, node_timeout_ms=2000)
    cluster.create(replicas=1)
    writer = ClusterWriter([server.port for server in cluster.servers])
    writer.start()
    source, target = source_and_target(cluster)
    with source.client() as client:
        client.ok("EVAL", f"for i = 1, 200000 do redis.call('SET', '{{{TAG}}}' .. i, i) end", 1, TAG)
    for round in range(8):
        source, target = source_and_target(cluster)
        with source.client() as client:
            client.ok("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", node_id(target))
        time.sleep(0.02 * 2**round)
        victim = (source, target)[round % 2]
        victim.kill()
        eventually(lambda: cluster.primary_of(SLOT) is not None, 60, "somebody serves the slot")
        victim.start()
        cluster.wait_until_agreed()
        cluster.wait_until_replicas_online()
        for server in cluster.servers:
            assert "[" not in server.call("CLUSTER", "NODES").decode(), "a slot is open"
        eventually(
            lambda: sum(server.call("CLUSTER", "COUNTKEYSINSLOT", SLOT) != 0 for server in cluster.servers) == 2,
            60,
            "the keys are with one primary and its replica",
        )
        with eventually(lambda: cluster.primary_of(SLOT), 60, "an owner").client() as client:
            equal(client("CLUSTER", "COUNTKEYSINSLOT", SLOT), 200_000)
    equal(writer.verify(), [])
    writer.end()


@pytest.mark.release
def test_slots_that_come_back_at_once_wait_until_their_old_keys_are_dropped(options):
    """These are dropped a few at a time all the same."""
    cluster = Cluster(options.server, 3, node_timeout_ms=15_000)
    cluster.create(replicas=0)
    source, target = source_and_target(cluster)
    with source.client() as client, target.client() as other, source.client() as replica:
        # The source drops keys only as fast as this replica reads, so the test cannot miss it.
        client.ok("CONFIG", "SET", "repl-diskless-sync-delay", 0)
        replica.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 18)
        replica.send("SYNC")
        eventually(lambda: "state=online" in source.info("replication").get("slave0", ""), 20)
        fill_slot(client, 300_000)
        equal(move(source, target, SLOT, SLOT)[b"state"], b"success")
        other.ok("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", node_id(source))
        counts = [client("CLUSTER", "COUNTKEYSINSLOT", SLOT)]
        while not any(before > after > 0 for before, after in zip(counts, counts[1:]) if before < 250_000):
            assert counts[-1] > 0 and migrations(target)[0][b"state"] != b"success", counts
            assert replica.socket.recv(1 << 18)
            counts.append(client("CLUSTER", "COUNTKEYSINSLOT", SLOT))
        replica.close()
        ended_migration(target)
        equal((migrations(target)[0][b"state"], client("CLUSTER", "COUNTKEYSINSLOT", SLOT)), (b"success", 300_000))


@pytest.mark.extended
def test_scripts_and_transactions_do_not_wait_for_old_keys(options):
    cluster = Cluster(options.server, 3, node_timeout_ms=15_000)
    cluster.create(replicas=0)
    source, target = source_and_target(cluster)
    # A replica that reads nothing keeps the source from dropping the keys.
    with source.client() as client, source.client() as replica:
        source.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
        replica.socket.sendall(encode(["SYNC"]))
        eventually(lambda: "state=online" in source.info("replication").get("slave0", ""), 20)
        client.ok("EVAL", f"for i = 1, 3000 do redis.call('SET', '{{{TAG}}}' .. i, string.rep('v', 10000)) end", 1, TAG)
        equal(move(source, target, SLOT, SLOT)[b"state"], b"success")
        equal(client("CLUSTER", "COUNTKEYSINSLOT", SLOT), 3000)
        words = ["CLUSTER", "SYNCSLOTS", "ESTABLISH", "SOURCE", node_id(target), "NAME", "a" * 40, "SLOTSRANGE", SLOT, SLOT]
        contains(client("EVAL", "return redis.pcall(unpack(ARGV))", 0, *words), b"dedicated connection")
        contains(client.pipeline([["MULTI"], words, ["EXEC"]])[-1][0], b"dedicated connection")


@pytest.mark.extended
def test_slots_move_while_clients_keep_both_ends_busy(options):
    """The stream of their writes must not outrun the link, nor the target's slow commands starve it."""
    cluster = Cluster(options.server, 3, node_timeout_ms=15000)
    cluster.create(replicas=0)
    source, target = source_and_target(cluster)
    source.call("EVAL", f"for i = 1, 100000 do redis.call('SET', '{{{TAG}}}' .. i, i) end", 1, TAG)
    loads = [
        [source.port, "-P", 16, "-r", 1000, "SET", f"{{{TAG}}}__rand_int__", "v" * 10],
        [target.port, "-c", 1, "EVAL", "for i = 1, 50000 do end", 0],
    ]
    clients = [
        subprocess.Popen(
            ["redis-benchmark", "-n", "100000000", "-p", *map(str, load)], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )
        for load in loads
    ]
    try:
        eventually(lambda: source.call("DBSIZE") == 101_000, 20, "the load has begun")
        job = move(source, target, SLOT, SLOT)
    finally:
        for client in clients:
            client.kill()
            client.wait()
    equal((job[b"state"], job[b"message"], target.call("CLUSTER", "COUNTKEYSINSLOT", SLOT)), (b"success", b"", 101_000))


@pytest.mark.extended
def test_half_moved_keys_are_nobodys(options):
    """Neither counted nor found at the target, and dropped when the migration is cancelled."""
    cluster = Shards(options.server)
    source, target = source_and_target(cluster)
    replica = cluster.add_replica(target)
    with source.client() as client, target.client() as other:
        fill_slot(client, 300_000)
        contains(str(client("CLUSTER", "CANCELSLOTMIGRATIONS")), "No migrations ongoing")
        replica.stop()  # the migration cannot end without it
        id = other.ok("CLUSTER", "MIGRATION", "IMPORT", SLOT, SLOT)
        eventually(lambda: other("CLUSTER", "COUNTKEYSINSLOT", SLOT) > 0, 30, "keys arrive")
        equal(len(client("CLUSTER", "MIGRATION", "STATUS", "ID", id)), 1)
        equal(other("DBSIZE"), 0)
        equal(other("SCAN", 0, "COUNT", 1000), [b"0", []])
        equal(other("RANDOMKEY"), None)
        contains(str(other("GET", f"{{{TAG}}}1")), "MOVED")
        contains(str(client("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", node_id(target))), "already migrating")
        equal(other("CLUSTER", "MIGRATION", "CANCEL", "ID", id), 1)
        replica.cont()
        eventually(lambda: other("CLUSTER", "COUNTKEYSINSLOT", SLOT) == 0, 30, "what had come is dropped")
        equal(client("CLUSTER", "COUNTKEYSINSLOT", SLOT), 300_000)
        equal(client("SET", f"{{{TAG}}}1", "again"), b"OK")
    equal(move(source, target, SLOT, SLOT)[b"state"], b"success")


@pytest.mark.release
def test_what_is_dropped_stays_dropped(options):
    """Also in snapshots that begin while it is: for a replica, and for the append-only file."""
    cluster = Cluster(options.server, 6, appendonly="yes", auto_aof_rewrite_percentage=0, repl_diskless_sync_delay=0, node_timeout_ms=2000)
    cluster.create(replicas=1)
    source, target = source_and_target(cluster)
    replica = cluster.by_id(next(id for id, node in cluster.nodes().items() if node.primary_id == node_id(source)))
    with source.client(timeout_s=60) as client:
        fill_slot(client, 500_000)
        cluster.wait_until_replicas_have_all()
        replica.stop()  # keeps the source from dropping all keys before the pause
        client.ok("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", node_id(target))
        eventually(lambda: "Dropping" in source.log(), 60, "the keys are dropped", interval_s=0.001)
        client.ok("CLIENT", "PAUSE", 3000, "WRITE")  # and nothing more is, so that both snapshots begin in the midst of it
        assert client("CLUSTER", "COUNTKEYSINSLOT", SLOT) > 0, "too late"
        client("BGREWRITEAOF")
        replica.kill()
        replica.start(appendonly="no")  # empty, so that it needs a full synchronisation
        eventually(lambda: client("CLUSTER", "COUNTKEYSINSLOT", SLOT) == 0, 60, "all are dropped")
        eventually(lambda: client.info("persistence")["aof_rewrite_in_progress"] == "0", 60, "the file is written anew")
    cluster.wait_until_replicas_have_all()
    equal(replica.call("CLUSTER", "COUNTKEYSINSLOT", SLOT), 0)
    source.kill()
    source.start()
    equal(source.call("CLUSTER", "COUNTKEYSINSLOT", SLOT), 0)


@pytest.mark.release
def test_replicas_are_waited_for_while_keys_are_dropped(options):
    """Otherwise their unread output would disconnect them, and they would need a full synchronisation."""
    cluster = Cluster(options.server, 6, appendonly="no", repl_diskless_sync_delay=0, node_timeout_ms=2000)
    cluster.create(replicas=1)
    cluster.wait_until_replicas_online()  # the keys must reach the replica as a stream, not in its first snapshot
    source, target = source_and_target(cluster)
    replica = cluster.by_id(next(id for id, node in cluster.nodes().items() if node.primary_id == node_id(source)))
    with source.client(timeout_s=60) as client:
        fill_slot(client, 500_000, padding=100)
        cluster.wait_until_replicas_have_all()
        client.ok("CONFIG", "SET", "client-output-buffer-limit", "replica 32mb 0 0")
        full_synchronisations = client.info("stats")["sync_full"]
        replica.stop()
        client.ok("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", node_id(target))
        eventually(lambda: "Dropping" in source.log(), 60, "the keys are dropped")
        counts = [0]

        def halted():
            counts.append(client("CLUSTER", "COUNTKEYSINSLOT", SLOT))
            return counts[-1] == counts[-2]

        eventually(halted, 60, "no more are dropped", interval_s=0.3)
        assert counts[-1] > 0, "all were dropped while the replica stood still"
        replica.cont()
        eventually(lambda: client("CLUSTER", "COUNTKEYSINSLOT", SLOT) == 0, 60, "all are dropped")
        cluster.wait_until_replicas_have_all()
        equal(replica.call("CLUSTER", "COUNTKEYSINSLOT", SLOT), 0)
        equal(client.info("stats")["sync_full"], full_synchronisations)


def test_who_owns_some_of_the_slots_keeps_only_those(options):
    """After a crash during a migration, a part of which the cluster has settled differently."""
    mine, lost = key_slot("mine"), key_slot("lost")
    server = Server(options.server, cluster_enabled="yes", appendonly="yes")
    server.start()
    with server.client() as client:
        client.ok("CLUSTER", "ADDSLOTSRANGE", 0, lost - 1, lost + 1, SLOTS - 1)
        client.ok("CONFIG", "SET", "cluster-require-full-coverage", "no")
    server.kill()
    (log,) = glob.glob(os.path.join(server.directory, "appendonlydir", "*.incr.aof"))
    establish = ["CLUSTER", "SYNCSLOTS", "ESTABLISH", "SOURCE", "a" * 40, "NAME", "b" * 40, "SLOTSRANGE"]
    with open(log, "ab") as file:
        for command in (["SELECT", 0], [*establish, mine, mine, lost, lost], ["SET", "mine", 1], ["SET", "lost", 1]):
            file.write(encode(command))
    server.start()
    with server.client() as client:
        eventually(lambda: client("CLUSTER", "COUNTKEYSINSLOT", lost) == 0, 20, "the key of the slot that is not ours is dropped")
        equal(client("KEYS", "*"), [b"mine"])
        equal(client("DBSIZE"), 1)


REFUSED = {
    "TESSERA_VALKEY": [
        "MIGRATESLOTS SLOTSRANGE 1 2 NODE x", "MIGRATESLOTS SLOTSRANGE 1 2 NODE {unknown}", "MIGRATESLOTS SLOTSRANGE 1 2 NODE {self}",
        "MIGRATESLOTS SLOTSRANGE 2 1 NODE {other}", "MIGRATESLOTS SLOTSRANGE 1 99999 NODE {other}", "MIGRATESLOTS SLOTSRANGE 1 2",
        "MIGRATESLOTS SLOTSRANGE 1 3 3 4 NODE {other}", "MIGRATESLOTS SLOTSRANGE 1 NODE {other}", "MIGRATESLOTS FOO 1 1 NODE {other}",
        "MIGRATESLOTS SLOTSRANGE 1 2 NODE {other} SLOTSRANGE 2 3 NODE {other}", "MIGRATESLOTS", "GETSLOTMIGRATIONS x", "CANCELSLOTMIGRATIONS",
        "SYNCSLOTS", "SYNCSLOTS FOO", "SYNCSLOTS ACK", "SYNCSLOTS ESTABLISH", "SYNCSLOTS SNAPSHOT-EOF",
        "SYNCSLOTS ESTABLISH SOURCE {self} NAME {unknown} SLOTSRANGE 1 1", "SYNCSLOTS ESTABLISH SOURCE {other} NAME {unknown} SLOTSRANGE 1 1",
    ],
    "TESSERA_REDIS_8": [
        "MIGRATION", "MIGRATION IMPORT", "MIGRATION IMPORT 1", "MIGRATION IMPORT 2 1", "MIGRATION IMPORT 1 99999", "MIGRATION IMPORT 1 3 3 4",
        "MIGRATION IMPORT a b", "MIGRATION IMPORT 1 2", "MIGRATION STATUS", "MIGRATION STATUS ALL", "MIGRATION STATUS ID x", "MIGRATION STATUS ID",
        "MIGRATION CANCEL ALL", "MIGRATION CANCEL ID x", "MIGRATION FOO",
    ],
}  # fmt: skip


@pytest.mark.extended
def test_the_makers_words_are_refused_as_they_refuse_them(options):
    for variable, commands in REFUSED.items():
        binary = program_from(variable)
        answers = []
        for server in (options.server, binary):
            cluster = Cluster(server, 2, node_timeout_ms=2000).start()
            first, second = cluster.servers
            first.call("CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
            second.call("CLUSTER", "SET-CONFIG-EPOCH", 5)
            first.call("CLUSTER", "MEET", "127.0.0.1", second.port)
            eventually(
                lambda: len(cluster.nodes()) == 2
                and all("cluster_state:ok" in s.call("CLUSTER", "INFO").decode() for s in cluster.servers),
                30,
                "both know each other",
            )
            names = {"self": node_id(first), "other": node_id(second), "unknown": "0123456789" * 4}
            with first.client() as client:
                replies = [str(client("CLUSTER", *command.format(**names).split())) for command in commands]
            answers.append([reply.replace(names["self"], "self").replace(names["other"], "other") for reply in replies])
        for command, ours, theirs in zip(commands, *answers):
            equal(ours, theirs, f"CLUSTER {command}")


@pytest.mark.extended
def test_slots_go_to_real_servers_and_back_under_load(options):
    for variable in ("TESSERA_VALKEY", "TESSERA_REDIS_8"):
        binary = program_from(variable)
        cluster = Cluster([options.server, binary, options.server], 3, node_timeout_ms=15_000)
        cluster.create(replicas=0)
        cluster.wait_for_internal_secrets()
        writer = ClusterWriter([server.port for server in cluster.servers], keys=200)
        writer.start()
        ours, theirs = cluster.servers[:2]
        for _ in range(3):
            for source, target in ((ours, theirs), (theirs, ours)):
                id = target.call("CLUSTER", "MIGRATION", "IMPORT", 0, 2000) if variable == "TESSERA_REDIS_8" else None
                if id is None:
                    equal(move(source, target, 0, 2000)[b"message"], b"")
                eventually(lambda: {cluster.primary_of(slot) for slot in (0, 1000, 2000)} == {target}, 30, f"{target} has the slots")
                cluster.wait_until_agreed()
        equal(writer.verify(), [])
        writer.end()
        equal(writer.failures, {})
        print(f"{binary}: {writer.report()}")


@pytest.mark.extended
def test_valkey_cli_rebalances_with_it(options):
    cluster = Cluster(options.server, 3, node_timeout_ms=15_000)
    cluster.create(replicas=0)
    cli = os.path.join(os.path.dirname(program_from("TESSERA_VALKEY")), "valkey-cli")
    source, target = source_and_target(cluster)
    run([cli, "--cluster", "reshard", source.address, "--cluster-from", node_id(source), "--cluster-to", node_id(target), "--cluster-slots", 1500,
         "--cluster-yes", "--cluster-use-atomic-slot-migration"])  # fmt: skip
    cluster.wait_until_agreed()
    run([cli, "--cluster", "rebalance", source.address, "--cluster-use-atomic-slot-migration"])
    cluster.wait_until_agreed()
    assert all(abs(node.slots - SLOTS / 3) < SLOTS / 50 for node in cluster.nodes().values())
    equal({job[b"state"] for server in cluster.servers for job in migrations(server)}, {b"success"})
    contains(source.call("INFO", "commandstats").decode() + target.call("INFO", "commandstats").decode(), "migrateslots")
