"""Writers that are slowed for memory, over TLS and proxy-port and with tiering. Their pipelines still run whole and in order."""

import contextlib
import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.backups import send
from support.certificates import Authority
from support.memory_group import MemoryGroup
from support.peak_memory import MB, evicted_keys
from support.ports import free_port
from support.pressure import cache_in_container, dropped_snapshots, waits
from support.proxy_port import ProxiedShards, connect, wait_for_links
from support.resp import Client
from support.scenario import equal
from support.shards import ended_migration, keys_in_slot
from support.slow_disk import SlowDisks
from support.tiering import tiered_server
from support.wait import eventually

WRITERS = 4


def writes_of(megabytes):
    return [("SET", f"{{b}}{number}", os.urandom(10_000)) for number in range(100 * megabytes)]


def write_and_count(client, writer, writes, window=100_000):
    """The counter behind each write shows a request that is lost, repeated or out of order."""
    pipeline = [request for write in writes for request in (write, ("INCR", f"{{b}}counter:{writer}"))]
    expected = [reply for count in range(1, len(writes) + 1) for reply in (b"OK", count)]
    equal(client.pipeline(pipeline, window), expected)


@contextlib.contextmanager
def slowed_writers(server, new_client, writes):
    """Each client sends its share of the writes at once. When one waits for memory, the caller must remove the pressure."""
    waits_before = waits(server)
    with ThreadPoolExecutor(WRITERS) as threads:
        results = [threads.submit(write_and_count, new_client(), writer, writes[writer::WRITERS]) for writer in range(WRITERS)]
        eventually(lambda: waits(server) > waits_before, 60, "a writer waits for memory", interval_s=0.01)
        yield
        for result in results:
            result.result()
    assert new_client().pipeline([("GET", key) for _, key, _ in writes], window=50) == [value for _, _, value in writes]


def cluster_with_source_in_container(options, prefix=()):
    cluster, group = ProxiedShards(options.server, appendonly="no", node_timeout_ms=30_000, rdbcompression="no"), MemoryGroup(128 * MB)
    cluster.source.kill()
    cluster.source.prefix = [*group.prefix(), *prefix]
    cluster.source.start()
    cluster.wait_until_agreed()
    wait_for_links(cluster.servers)
    send(cluster.source, writes_of(85))
    return cluster, group


@pytest.mark.release
@pytest.mark.timed
@pytest.mark.parametrize("io_threads", [1, 2])
def test_tls_writers_outlast_a_slow_save(options, io_threads):
    authority, port, disks = Authority(), free_port(), SlowDisks()
    tls = authority.server_options(tls_port=port, tls_auth_clients="no")
    server, group = cache_in_container(options, writes_of(90), disks.prefix, maxmemory_policy="noeviction", io_threads=io_threads, **tls)
    writes = writes_of(90)
    disks.slow_down(server, write_s=600)
    server.call("BGSAVE")
    with slowed_writers(server, lambda: Client(port, tls=authority.client(), timeout_s=120), writes):
        disks.slow_down(server, write_s=0.002)
    equal((group.kills(), dropped_snapshots(server)), (0, 0))


@pytest.mark.release
@pytest.mark.timed
@pytest.mark.parametrize("entry", ["source", "third"])
def test_writers_on_proxy_port_outlast_a_slow_save(options, entry):
    """The save may be dropped, because proxy-port reads up to 1 MB ahead of each writer."""
    disks, writes = SlowDisks(), writes_of(85)
    cluster, group = cluster_with_source_in_container(options, disks.prefix)
    disks.slow_down(cluster.source, write_s=600)
    cluster.source.call("BGSAVE")
    with slowed_writers(cluster.source, lambda: connect(getattr(cluster, entry), timeout_s=120), writes):
        disks.slow_down(cluster.source, write_s=0.002)
    equal(group.kills(), 0)


@pytest.mark.release
@pytest.mark.timed
def test_a_migration_under_many_writes_is_not_dropped(options):
    (cluster, group), writes = cluster_with_source_in_container(options), writes_of(85)
    clients = [connect(cluster.source, timeout_s=120) for _ in range(WRITERS)]
    cluster.target.call("CLIENT", "PAUSE", 3000, "WRITE")  # so that the migration does not end before the writers begin
    cluster.begin_move()
    with ThreadPoolExecutor(WRITERS) as threads:
        results = [threads.submit(write_and_count, client, writer, writes[writer::WRITERS], 4) for writer, client in enumerate(clients)]
        for result in results:
            result.result()
    equal((ended_migration(cluster.source), group.kills()), (("success", ""), 0))
    equal(keys_in_slot(cluster.target), len(writes) + WRITERS)


@pytest.mark.release
@pytest.mark.timed
def test_writers_outlast_a_save_that_fills_the_tiering_file(options):
    server = tiered_server(options, tiering_max_size=34 * MB, maxmemory_policy="allkeys-lru", rdb_key_save_delay=50_000)
    writes = writes_of(22)
    send(server, writes_of(22))
    server.call("BGSAVE")
    with slowed_writers(server, lambda: server.client(timeout_s=120), writes):
        server.call("CONFIG", "SET", "rdb-key-save-delay", 0)
    equal((evicted_keys(server), dropped_snapshots(server)), (0, 0))
