"""The memory that maxmemory does not count has a budget. The cause of an excess gives way, and no key is evicted for it."""

import os
import socket
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.backups import new_cluster, new_server, send
from support.memory_group import MemoryGroup
from support.peak_memory import MB, evicted_keys, leave_free, peak_bytes
from support.proxy_port import ProxiedShards, connect
from support.readers import SteadyReader, is_connected, stuck_client, stuck_replica
from support.resp import encode
from support.scenario import contains, equal
from support.shards import ended_migration, keys_in_slot
from support.slow_disk import SlowDisks
from support.tiering import tiered_server, value_of
from support.wait import eventually

DROPPING = "The memory for buffers is used up: dropping"
CACHE = {"maxmemory_policy": "allkeys-lru", "repl_diskless_sync_delay": 0}


def full_cache(options, writes, free_bytes=MB, **more):
    server = new_server(options, **CACHE, **more)
    send(server, writes)
    leave_free(server.client(), free_bytes)
    return server


def cache_in_container(options):
    """Its budget is 14 MB, and 46 MB with the reserve."""
    group = MemoryGroup(200 * MB)
    server = new_server(options, prefix=group.prefix(), maxmemory="130mb", rdbcompression="no", **CACHE)
    send(server, strings(128))
    return server, group


def large_list(megabytes):
    return [("RPUSH", "list", b"x" * 10_000)] * (105 * megabytes)


def strings(megabytes):
    return [("SET", number, os.urandom(10_000)) for number in range(100 * megabytes)]


def dropped_snapshots(server):
    return int(server.info("stats")["dropped_snapshots"])


@pytest.mark.extended
@pytest.mark.parametrize("port", ["port", "proxy-port"])
def test_a_forgotten_monitor_is_closed(options, port):
    cluster = port == "proxy-port" and ProxiedShards(options.server)
    nodes = [cluster.source, cluster.target] if cluster else [new_server(options)]
    for node in nodes:
        node.call("CONFIG", "SET", "maxmemory", "16mb")
    monitor = connect(nodes[-1]) if cluster else nodes[0].client()
    monitor.ok("MONITOR")
    before = list(map(peak_bytes, nodes))
    send(nodes[0], [("SET", "b", b"x" * 10_000)] * 12_000)
    contains("".join(node.log() for node in nodes), f"{DROPPING} client")
    assert all(peak_bytes(node) - peak < 70 * MB for node, peak in zip(nodes, before))


@pytest.mark.extended
def test_values_that_only_replies_hold_evict_nothing(options):
    server = new_server(options, maxmemory="32mb", **CACHE)
    send(server, strings(2))
    readers = []
    for version in range(10):
        server.call("SET", "large", bytes([version]) * (8 * MB))
        readers.append(stuck_client(server, ("GET", "large")))
        equal(readers[-1].socket.recv(1), b"$")
    eventually(lambda: not all(is_connected(server, reader) for reader in readers), 60, "a stuck reader is closed")
    equal(evicted_keys(server), 0)


@pytest.mark.timed
def test_only_a_stuck_reader_without_a_limit_of_its_own_is_closed(options):
    server, read = full_cache(options, large_list(45)), ("LRANGE", "list", 0, -1)
    steady, spared = stuck_client(server, read), stuck_client(server, ("CLIENT", "NO-EVICT", "ON"), read)
    with SteadyReader(steady, 300_000):
        for _ in range(2):
            stuck = stuck_client(server, read)
            eventually(lambda: not is_connected(server, stuck), 60, "the stuck reader is closed")
        assert is_connected(server, steady) and is_connected(server, spared)
    equal(evicted_keys(server), 0)


@pytest.mark.timed
def test_a_client_that_still_writes_its_pipeline_is_not_stuck(options):
    server = full_cache(options, large_list(45))
    client = stuck_client(server, ("LRANGE", "list", 0, -1))
    for _ in range(50):
        client.send_raw(encode(["PING"]) * 1000)
        time.sleep(0.1)
    assert is_connected(server, client)
    eventually(lambda: not is_connected(server, client), 60, "it is closed when it neither writes nor reads")


@pytest.mark.release
def test_a_pipeline_that_is_written_before_it_is_read_may_use_the_reserve(options):
    (server, group), key, value = cache_in_container(options), b"k" * 1000, b"v" * 4000
    server.call("SET", key, value)
    client, pipeline = server.client(), encode(["GET", key]) * 20_000
    client.send_raw(pipeline)
    assert all(client.read() == value for _ in range(20_000))
    with pytest.raises(ConnectionError):
        client.send_raw(pipeline * 10)
    equal((group.kills(), evicted_keys(server)), (0, 0))


@pytest.mark.extended
@pytest.mark.timed
def test_publishers_wait_for_a_subscriber_unless_it_hardly_reads(options):
    (server, group), message = cache_in_container(options), b"x" * 50_000
    steady, *slow = [stuck_client(server, ("SUBSCRIBE", "news")) for _ in range(4)]
    eventually(lambda: server.call("PUBSUB", "NUMSUB", "news")[1] == 4)
    with SteadyReader(steady, 20 * MB) as reader, SteadyReader(slow[0], 100_000):
        send(server, [("PUBLISH", "news", message)] * 2000)
        eventually(lambda: reader.received > 2000 * len(message), 60, "the steady subscriber has all messages")
        equal([is_connected(server, client) for client in slow], [False] * 3)
        for client in (steady, slow[0]):
            client.socket.shutdown(socket.SHUT_RD)
    equal((group.kills(), evicted_keys(server), server.log().count(DROPPING)), (0, 0, 3))


@pytest.mark.extended
@pytest.mark.timed
def test_the_writes_during_a_synchronisation_may_use_the_reserve(options):
    (server, group), megabyte = cache_in_container(options), [("SET", 0, b"x" * 10_000)] * 105
    replica = stuck_replica(server)
    with SteadyReader(replica, 4 * MB):
        send(server, megabyte * 28)
        equal((is_connected(server, replica), server.info("stats")["buffer_waits"]), (True, "0"))
        send(server, megabyte * 70)
        contains(server.log(), f"{DROPPING} replica")
    equal((group.kills(), evicted_keys(server)), (0, 0))


@pytest.mark.release
def test_a_migration_to_a_frozen_target_is_dropped_and_can_be_repeated(options):
    cluster, writes = new_cluster(options.server, **CACHE), [("SET", f"{{b}}{key}", value) for _, key, value in strings(60)]
    send(cluster.source, writes)
    leave_free(cluster.source.client(), 3 * MB)
    cluster.target.call("CLIENT", "PAUSE", 600_000, "WRITE")
    cluster.begin_move()
    eventually(lambda: int(cluster.source.info("memory")["mem_buffers"]) > MB, 60, "the snapshot is under way")
    cluster.target.stop()
    send(cluster.source, writes)
    contains(ended_migration(cluster.source)[1], "exceeded the memory budget")
    cluster.target.cont()
    cluster.target.call("CLIENT", "UNPAUSE")
    equal(ended_migration(cluster.target)[0], "failed")
    cluster.move()
    equal((keys_in_slot(cluster.target), evicted_keys(cluster.source)), (len(writes), 0))


@pytest.mark.extended
def test_an_explicit_limit_keeps_its_meaning(options):
    server = new_server(options, maxmemory="16mb", client_output_buffer_limit="normal 80mb 0 0")
    monitor = server.client()
    monitor.ok("MONITOR")
    send(server, [("SET", "b", b"x" * 10_000)] * 10_000)
    eventually(lambda: "exceed client-output-buffer-limit" in server.log())
    assert DROPPING not in server.log()


@pytest.mark.extended
def test_a_frozen_replica_is_dropped(options):
    writes = strings(4)
    server = full_cache(options, writes, free_bytes=3 * MB)
    replica = new_server(options, replicaof=["127.0.0.1", server.port])
    eventually(lambda: "state=online" in server.info("replication").get("slave0", ""))
    replica.stop()
    send(server, writes * 16)
    eventually(lambda: f"{DROPPING} replica" in server.log())
    equal(evicted_keys(server), 0)


@pytest.mark.extended
@pytest.mark.parametrize("kind", ["strings", "collections", "flushed"])
def test_a_stalled_snapshot_is_dropped_before_keys_are_evicted(options, kind):
    writes = [("HSET", number % 30, number, os.urandom(2000)) for number in range(20_000)] if kind == "collections" else strings(40)
    server = full_cache(options, writes, free_bytes=3 * MB)
    replica = stuck_replica(server)
    send(server, [("FLUSHDB", "ASYNC")] * (kind == "flushed") + writes)
    eventually(lambda: not is_connected(server, replica))
    equal((dropped_snapshots(server), evicted_keys(server)), (1, 0))


@pytest.mark.release
def test_a_save_on_a_hung_disk_is_dropped_and_repeated(options):
    disks, writes = SlowDisks(), strings(40)
    server = full_cache(options, writes, prefix=disks.prefix, save="3600 1")
    disks.slow_down(server, write_s=600)
    server.call("BGSAVE")
    send(server, writes[:2500])
    equal((dropped_snapshots(server), evicted_keys(server), server.info("persistence")["rdb_last_bgsave_status"]), (1, 0, "err"))
    disks.heal(server)
    eventually(lambda: server.info("persistence")["rdb_last_bgsave_status"] == "ok", 60)


@pytest.mark.timed
def test_writes_wait_for_a_save_on_a_slow_disk(options):
    disks, writes = SlowDisks(), strings(40)
    server = full_cache(options, writes, prefix=disks.prefix, rdbcompression="no")
    disks.slow_down(server, write_s=600)
    server.call("BGSAVE")
    with ThreadPoolExecutor() as threads:
        sending = threads.submit(send, server, writes)
        eventually(lambda: server.info("stats")["buffer_waits"] != "0", 60, interval_s=0.01)
        disks.heal(server)
        sending.result()
    eventually(lambda: server.info("persistence")["rdb_saves"] == "1", 60)
    equal((dropped_snapshots(server), evicted_keys(server)), (0, 0))


@pytest.mark.release
@pytest.mark.parametrize("change", [("HINCRBY", "n", 1), ("EXPIRE", 9999)])
def test_changes_of_cold_values_do_not_fill_a_stalled_snapshot(options, change):
    server, keys = tiered_server(options, **CACHE), range(40_000)
    send(server, (("HSET", key, "text", value_of(key) + value_of(-key)) for key in keys))
    replica, before = stuck_replica(server), peak_bytes(server)
    send(server, ((change[0], key, *change[1:]) for key in keys))
    assert peak_bytes(server) - before < 24 * MB, peak_bytes(server)
    equal((is_connected(server, replica), evicted_keys(server)), (False, 0))


@pytest.mark.extended
def test_a_stalled_snapshot_does_not_fill_the_disk_of_cold_values(options):
    server, writes = tiered_server(options, tiering_max_size="80mb", **CACHE), strings(55)
    send(server, writes)
    replica = stuck_replica(server)
    send(server, writes[::2])
    equal((is_connected(server, replica), evicted_keys(server)), (False, 0))
    contains(server.log(), "in tiering-dir")


@pytest.mark.extended
def test_a_huge_request_is_in_memory_once(options):
    server = new_server(options, maxmemory="32mb")
    before, value = peak_bytes(server), b"x" * 100_000
    equal(server.client()("MSET", *[word for key in range(1600) for word in (key, value)]).code, "OOM")
    assert peak_bytes(server) - before < 185 * MB


@pytest.mark.release
def test_clients_cannot_fill_a_container(options):
    group = MemoryGroup(104 * MB)
    server = new_server(options, prefix=group.prefix(), maxmemory="32mb", **CACHE)
    send(server, [*large_list(8), *strings(18)])
    readers = [stuck_client(server, ("LRANGE", "list", 0, -1)) for _ in range(12)]
    readers += [stuck_client(server) for _ in range(4)]
    for reader in readers[-4:]:
        reader.send_raw(encode(["GET", 1]) * 4000)
    eventually(lambda: server.info("commandstats")["cmdstat_lrange"].startswith("calls=12,"), 120, ignore=(KeyError,))
    with pytest.raises(OSError):
        server.call("SET", "huge", b"x" * (120 * MB))
    equal((group.kills(), evicted_keys(server), len(server.call("LRANGE", "list", 0, -1))), (0, 0, 840))


@pytest.mark.release
@pytest.mark.parametrize("compression", ["no", "yes"])
def test_unread_replies_of_mget_cannot_fill_a_container(options, compression):
    group = MemoryGroup(104 * MB)
    server = new_server(options, prefix=group.prefix(), value_compression=compression, value_compression_stress=compression)
    send(server, [("SET", key, b"x" * 4000) for key in range(3000)])
    readers = [stuck_client(server, ("MGET", *range(3000))) for _ in range(12)]
    equal(({reader.socket.recv(1) for reader in readers}, group.kills()), ({b"*"}, 0))


@pytest.mark.release
def test_many_unread_pipelines_cannot_fill_a_container(options):
    server, group = cache_in_container(options)
    server.call("SET", "short", b"x" * 4000)
    readers = [stuck_client(server) for _ in range(100)]
    for reader in readers:
        reader.send_raw(encode(["GET", "short"]) * 2000)
    eventually(lambda: DROPPING in server.log() or group.kills(), 60)
    equal((group.kills(), evicted_keys(server)), (0, 0))
