"""The backlog continues in a temporary file, for replicas that are new, slow or away."""

import contextlib
import glob
import os
import random

import pytest

from support.all_types import link_is_up, same, wait_until_caught_up
from support.copies import assert_same, follow
from support.one_shard import cluster_shard, is_primary, wait_until_in_sync
from support.peak_memory import MB, peak_bytes
from support.process import Server
from support.proxy import Proxy
from support.scenario import contains, equal
from support.slow_disk import HUNG, SlowDisks
from support.volume import Volume
from support.wait import eventually

SETTINGS = {"megabytes": 60}
OPTIONS = {"repl_diskless_sync_delay": 0, "enable_debug_command": "yes"}
WARNING = "The replication backlog cannot continue on disk"


def number(server, name):
    return int(server.info()[name])


def syncs(server):
    """Full and partial ones."""
    return number(server, "sync_full"), number(server, "sync_partial_ok")


def write(server, megabytes, after_each=lambda: None):
    """The dataset stays small, and changes if a part of the stream is lost or repeated."""
    with server.client() as client:
        for _ in range(megabytes):
            value = random.randbytes(MB // 16)
            client.pipeline([command for i in range(16) for command in (("SET", f"value:{i}", value), ("INCR", "count"))])
            after_each()


def write_at_the_pace_of_the_disk(server, megabytes):
    write(server, megabytes, lambda: eventually(lambda: number(server, "mem_clients_slaves") < 28 * MB, interval_s=0.005))


def add_replica(primary, port=None, **options):
    replica = Server(primary.binary, replicaof=[primary.host, port or primary.port], **OPTIONS, **options).start()
    converge(primary, replica)
    return replica


def converge(*servers):
    wait_until_in_sync(servers)
    equal(len({server.call("DEBUG", "DIGEST") for server in servers}), 1, "different digests")


def segments(server):
    """The open files without a name."""
    found = []
    for link in glob.glob(f"/proc/{server.pid}/fd/*"):
        with contextlib.suppress(FileNotFoundError):
            target = os.readlink(link)
            if target.startswith(server.directory) and target.endswith("(deleted)") and ".rdb" not in target:
                found.append(link)
    return found


def wait_until_freed(server):
    eventually(lambda: number(server, "repl_backlog_file_bytes") == 0 and not segments(server), what="the file is freed")


@contextlib.contextmanager
def away(primary, replica):
    replica.stop()
    primary.call("CLIENT", "KILL", "TYPE", "replica")
    yield
    replica.cont()


@contextlib.contextmanager
def new_replica(primary, binary=None):
    """The replica reads neither its snapshot nor the stream until the block ends."""
    primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 600)
    replica = Server(binary or primary.binary, replicaof=[primary.host, primary.port], **OPTIONS).start()
    eventually(lambda: number(primary, "sync_full") == 1)
    replica.stop()
    primary.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    eventually(lambda: "Starting BGSAVE for SYNC" in primary.log())
    yield replica
    replica.cont()


@pytest.mark.threads
@pytest.mark.sanitized
def test_a_replica_that_restarts_continues_from_the_file(options):
    primary = Server(options.server, **OPTIONS).start()
    replica = add_replica(primary, save="3600 1")
    write(primary, 10, lambda: wait_until_caught_up(primary, replica))
    equal((number(primary, "repl_backlog_file_bytes"), segments(primary)), (0, []), "a replica that keeps up needs no file")
    primary.call("SET", "large", bytes(3 * MB))
    eventually(lambda: number(primary, "mem_clients_slaves") < MB, what="a large command is freed when it is acknowledged")
    replica.terminate()
    eventually(lambda: number(primary, "repl_backlog_absent_replicas") == 1)
    primary.call("SET", "large", random.randbytes(5 * MB))
    write(primary, 45)
    eventually(lambda: number(primary, "repl_backlog_file_bytes") > 40 * MB and number(primary, "mem_clients_slaves") < 6 * MB)
    assert len(segments(primary)) > 1
    replica.start()
    converge(primary, replica)
    equal((syncs(primary), number(primary, "repl_backlog_absent_replicas")), ((1, 1), 0))
    wait_until_freed(primary)


@pytest.mark.release
@pytest.mark.long_form(2, megabytes=3000)
def test_a_new_replica_survives_more_writes_than_the_default_limit(options):
    primary = Server(options.server, **OPTIONS).start()
    before = peak_bytes(primary)
    with new_replica(primary) as replica:
        write_at_the_pace_of_the_disk(primary, 256 + options.megabytes)
    write_at_the_pace_of_the_disk(primary, options.megabytes)
    converge(primary, replica)
    equal(syncs(primary), (1, 0))
    assert peak_bytes(primary) - before < 100 * MB
    wait_until_freed(primary)


@pytest.mark.extended
@pytest.mark.against("debian", "redis-8", "valkey")
def test_other_servers_and_a_copy_read_the_file(options):
    primary, target = (Server(options.server, **OPTIONS).start() for _ in range(2))
    with new_replica(primary, options.reference) as replica:
        # The filter must replace this command, although it is longer than an extent of the file.
        primary.call("FT.CREATE", "index", "PREFIX", 1, "x" * 3 * MB, "SCHEMA", "text", "TEXT")
        primary.call("FT.DROPINDEX", "index")
        write(primary, 20)
        eventually(lambda: number(primary, "repl_backlog_file_bytes") > 15 * MB)
    same(primary, replica)
    equal((syncs(primary), number(replica, "unexpected_error_replies")), ((1, 0), 0))
    wait_until_freed(primary)

    with Proxy(primary.port) as proxy:
        follow(options, f"redis://127.0.0.1:{proxy.port}", target)
        proxy.freeze()
        eventually(lambda: write(primary, 5) or number(primary, "repl_backlog_file_bytes") > 10 * MB, 60)
        proxy.thaw()
        eventually(lambda: target.call("GET", "count") == primary.call("GET", "count"), 60)
        assert_same(primary, target)
        equal(syncs(primary), (2, 0))


@pytest.mark.extended
def test_the_bytes_that_a_broken_link_has_lost_are_sent_again(options):
    primary = Server(options.server, **OPTIONS).start()
    with Proxy(primary.port) as proxy:
        replica = add_replica(primary, proxy.port)
        proxy.freeze()
        write(primary, 30)
        proxy.cut()
        proxy.thaw()
        converge(primary, replica)
    equal(syncs(primary), (1, 1))


@pytest.mark.extended
def test_a_primary_that_restarts_keeps_the_stream_for_its_replicas(options):
    primary = Server(options.server, save="3600 1", **OPTIONS).start()
    replica = add_replica(primary)
    write(primary, 1)
    converge(primary, replica)
    primary.terminate()
    replica.stop()
    primary.start()
    write(primary, 8)
    replica.cont()
    converge(primary, replica)
    equal(syncs(primary), (0, 1))


@pytest.mark.extended
def test_the_successor_keeps_the_stream_for_a_primary_that_restarts(options):
    old, successor = cluster_shard(options.server, 2, appendonly="yes", cluster_node_timeout=30_000)
    write(old, 1)
    converge(old, successor)
    old.terminate()
    eventually(lambda: is_primary(successor) and successor.client()("INCR", "other") == 1)
    write(successor, 20)
    old.start()
    converge(old, successor)
    equal((number(successor, "sync_full"), number(successor, "repl_backlog_absent_replicas")), (0, 0))


@pytest.mark.extended
@pytest.mark.parametrize("replica_restarts", [False, True])
def test_the_successor_keeps_the_stream_for_a_primary_that_has_crashed(options, replica_restarts):
    old, successor = cluster_shard(options.server, 2, appendonly="yes", cluster_node_timeout=30_000)
    write(old, 2)
    converge(old, successor)
    old.kill()
    if replica_restarts:
        successor.kill()
        successor.start()
    successor.call("CLUSTER", "FAILOVER", "TAKEOVER")
    eventually(lambda: is_primary(successor) and successor.client()("INCR", "other") == 1)
    write(successor, 8)
    old.start()
    converge(old, successor)
    equal((number(successor, "sync_full"), number(successor, "repl_backlog_absent_replicas")), (0, 0))


@pytest.mark.extended
@pytest.mark.parametrize("megabytes, reason", [(66, "64 MB behind the primary"), (1, "a second behind the primary")])
def test_a_replica_that_is_far_behind_is_not_ready(options, megabytes, reason):
    primary, replica = cluster_shard(options.server, 2)
    eventually(lambda: replica.info("server")["not_ready_because"] == "")
    replica.call("CLIENT", "PAUSE", 600_000, "WRITE")
    write(primary, megabytes)
    eventually(lambda: reason in replica.info("server")["not_ready_because"])
    replica.call("CLIENT", "UNPAUSE")
    converge(primary, replica)
    equal(replica.info("server")["not_ready_because"], "")


@pytest.mark.release
def test_a_replica_that_is_far_behind_does_not_count_for_writes(options):
    primary = Server(options.server, min_replicas_to_write=1, min_replicas_max_lag=600, repl_timeout=600, **OPTIONS).start()
    replica = add_replica(primary)
    replica.stop()
    with primary.client() as client:
        written = 0
        while client("SET", "key", bytes(MB)) == b"OK":
            written += 1
            assert written < 400
            eventually(lambda: int(client.info("memory")["mem_clients_slaves"]) < 60 * MB, interval_s=0.005)
    assert written >= 255
    replica.cont()
    converge(primary, replica)
    equal((syncs(primary), primary.call("INCR", "count")), ((1, 0), 1))


@pytest.mark.extended
@pytest.mark.parametrize(
    "option, value",
    [
        ("repl-backlog-file-size", 0),
        ("repl-backlog-file-size", "8mb"),
        ("repl-backlog-file-ttl", 0),
        ("repl-backlog-file-ttl", 1),
        ("client-output-buffer-limit", "replica 12mb 0 0"),
    ],
)
def test_beyond_a_limit_a_replica_needs_a_snapshot(options, option, value):
    primary = Server(options.server, **OPTIONS).start()
    primary.call("CONFIG", "SET", option, value)
    replica = add_replica(primary)
    limit = int(primary.call("CONFIG", "GET", "repl-backlog-file-size")[1])

    def check_size():
        assert number(primary, "repl_backlog_file_bytes") <= limit

    with away(primary, replica):
        write(primary, 20, check_size)
        eventually(lambda: number(primary, "repl_backlog_absent_replicas") == 0)
        wait_until_freed(primary)
    converge(primary, replica)
    equal(syncs(primary), (2, 0))


@pytest.mark.extended
def test_an_explicit_limit_counts_the_file(options):
    primary = Server(options.server, client_output_buffer_limit=["replica", "30mb", 0, 0], **OPTIONS).start()
    with new_replica(primary) as replica:
        write(primary, 25)
        eventually(lambda: number(primary, "repl_backlog_file_bytes") > 15 * MB)
        equal(number(primary, "client_output_buffer_limit_disconnections"), 0)
        write(primary, 6)
        eventually(lambda: number(primary, "client_output_buffer_limit_disconnections") == 1)
    converge(primary, replica)
    equal(syncs(primary), (2, 0))


@pytest.mark.extended
def test_a_damaged_file_disconnects_only_its_reader(options):
    primary = Server(options.server, **OPTIONS).start()
    replica = add_replica(primary)
    with away(primary, replica):
        other = Server(options.server, replicaof=[primary.host, primary.port], **OPTIONS).start()
        eventually(lambda: link_is_up(other))
        write(primary, 20, lambda: wait_until_caught_up(primary, other))
        eventually(lambda: number(primary, "mem_clients_slaves") < 6 * MB)
        with open(max(segments(primary), key=os.path.getsize), "r+b") as segment:
            segment.seek(3 * MB // 2)
            segment.write(b"damage")
            segment.flush()
            os.fsync(segment.fileno())
    converge(primary, replica, other)
    equal((primary.log().count("wrong checksum"), syncs(primary)), (1, (3, 1)))
    equal(other.log().count("Connection with master lost"), 0)


@pytest.mark.extended
def test_a_file_that_hangs_delays_neither_clients_nor_the_aof(options):
    disks = SlowDisks()
    primary = Server(options.server, prefix=disks.prefix, appendonly="yes", auto_aof_rewrite_percentage=0, **OPTIONS).start()
    replica = add_replica(primary)
    changes = disks.calls_of_main_thread(primary).changes
    disks.slow_down(primary, change_s=HUNG)  # the AOF is open already
    with away(primary, replica):
        write(primary, 20)
        eventually(lambda: disks.waiting_calls(primary) == 1)
        equal(primary.client().pipeline([("INCR", "count"), ("WAITAOF", 1, 0, 0)])[1], [1, 0])
        assert number(primary, "mem_clients_slaves") > 18 * MB
    converge(primary, replica)
    equal((syncs(primary), disks.calls_of_main_thread(primary).changes), ((1, 1), changes))
    equal(primary.terminate(), 0)


@pytest.mark.sanitized
def test_writes_to_the_file_that_no_replica_needs_any_more_evict_no_keys(options):
    disks = SlowDisks()
    primary = Server(options.server, prefix=disks.prefix, save="", **OPTIONS).start()
    replica = add_replica(primary)
    write(primary, 2)
    primary.call("CONFIG", "SET", "maxmemory", number(primary, "used_memory") + 3 * MB, "maxmemory-policy", "allkeys-lru")
    disks.slow_down(primary, change_s=HUNG)
    with away(primary, replica):
        write(primary, 20)
        eventually(lambda: disks.waiting_calls(primary) == 1)
    converge(primary, replica)
    eventually(lambda: number(primary, "mem_clients_slaves") < 6 * MB, what="the backlog has freed the blocks")
    write(primary, 1)
    equal(number(primary, "evicted_keys"), 0)
    disks.heal(primary)
    eventually(lambda: number(primary, "mem_not_counted_for_evict") < 6 * MB, what="the writes have freed the blocks")


@pytest.mark.extended
@pytest.mark.parametrize("kind, reason", [("tmpfs", "in memory"), ("read-only", "Read-only"), ("full", "No space")])
def test_without_a_usable_disk_the_stream_stays_in_memory(options, kind, reason):
    volume = Volume("tmpfs" if kind == "tmpfs" else "ext4", 100 if kind == "full" else 400)
    if kind == "read-only":
        volume.remount("ro")
    primary = Server(options.server, dir=volume.path, **OPTIONS).start()
    with new_replica(primary) as replica:
        write(primary, 20)
        eventually(lambda: WARNING in primary.log() and number(primary, "repl_backlog_file_bytes") == 0)
        assert number(primary, "mem_clients_slaves") > 18 * MB
    converge(primary, replica)
    equal((syncs(primary), primary.log().count(WARNING)), ((1, 0), 1))
    contains(primary.log(), reason)


@pytest.mark.extended
def test_the_file_gives_its_space_back(options):
    volume = Volume("ext4", 400)
    primary = Server(options.server, dir=volume.path, **OPTIONS).start()
    replica = add_replica(primary)

    def free_bytes():
        status = os.statvfs(volume.path)
        return status.f_bavail * status.f_frsize

    with away(primary, replica):
        write(primary, 30)
        eventually(lambda: number(primary, "mem_clients_slaves") < 6 * MB)
        with open(os.path.join(volume.path, "ballast"), "wb") as ballast:
            os.posix_fallocate(ballast.fileno(), 0, free_bytes() - MB)
        eventually(lambda: free_bytes() > 20 * MB)
        primary.call("SAVE")
    converge(primary, replica)
    equal((syncs(primary), primary.log().count(WARNING)), ((2, 0), 1))

    os.remove(ballast.name)

    def is_awaited_again():
        primary.call("CLIENT", "KILL", "TYPE", "replica")
        return number(primary, "repl_backlog_absent_replicas") == 1

    eventually(is_awaited_again)
