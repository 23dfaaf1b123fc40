"""How much a node with tiering-dir holds, and that it keeps its memory limit when the disk cannot keep up."""

import itertools

import pytest

from support.backups import backup, new_server, restore, send
from support.cluster_tool import report
from support.one_shard import offset_of
from support.peak_memory import MB, evicted_keys, peak_bytes
from support.scenario import contains, equal
from support.slow_disk import HUNG, SlowDisks
from support.tiering import check_values, figure, fill, fill_until_refused, tiered_server, value_of, wait_until_written
from support.volume import Volume
from support.wait import eventually

LARGE = value_of(0) * 40
LARGE_KEYS = range(2000)  # ten times maxmemory
GROWTH_MAX = 36 * MB  # of an empty node: maxmemory, and the buffers of the disk and of a load


@pytest.fixture(autouse=True)
def without_stress(monkeypatch):
    monkeypatch.delenv("TESSERA_TEST_TIERING", raising=False)


def fill_with_hashes(server):
    send(server, (("HSET", number, "text", LARGE) for number in LARGE_KEYS))


def follow(replica, primary):
    replica.call("REPLICAOF", primary.host, primary.port)
    eventually(lambda: replica.info()["master_link_status"] == "up", 120, "the replica has loaded")


def test_hot_values_keep_a_share_of_a_cache_that_is_full_of_keys(options):
    server, numbers = tiered_server(options, maxmemory_policy="allkeys-lru"), itertools.count()

    def add_keys(count):
        send(server, (("SET", f"{next(numbers):0300}", bytes(200)) for _ in range(count)))

    while evicted_keys(server) < 3000:
        add_keys(1000)
    fill(server, range(50))
    send(server, (("ZADD", "scores", number, value_of(number)[:100]) for number in range(4000)))
    reads, stored = figure(server, "fetched_values"), figure(server, "stored_bytes")
    for _ in range(20):
        send(server, [*(("GET", number) for number in range(50)), *[("ZINCRBY", "scores", 1, "member")] * 5])
        add_keys(10)
    assert figure(server, "fetched_values") - reads < 150
    assert figure(server, "stored_bytes") - stored < 2 * MB


@pytest.mark.extended
@pytest.mark.parametrize("appendonly", ["no", "yes"])
def test_the_default_capacity_survives_a_restart(options, appendonly):
    volume = Volume(megabytes=220)
    files = {"directory": volume.path, "appendonly": appendonly, "rdbcompression": "no", "auto_aof_rewrite_percentage": 0}
    server = tiered_server(options, maxmemory_policy="allkeys-lru", **files)
    capacity = figure(server, "capacity_bytes")
    fill_with_hashes(server)
    if appendonly == "no":
        send(server, [("SAVE",)])
    server.terminate()
    server.start()
    equal((figure(server, "capacity_bytes"), server.call("DBSIZE")), (capacity, len(LARGE_KEYS)))
    contains(server.info()["config_warnings"], "tiering-dir is on a file system in memory")


@pytest.mark.extended
def test_a_cache_keeps_its_size_when_another_file_fills_the_volume(options):
    volume = Volume(megabytes=150)
    server = tiered_server(options, tiering_dir=volume.path, tiering_max_size="1gb", maxmemory_policy="allkeys-lru")
    fill_with_hashes(server)
    wait_until_written(server)
    volume.fill()
    for first in range(0, 1000, 100):
        send(server, (("SET", f"new{number}", LARGE) for number in range(first, first + 100)))
        assert server.call("DBSIZE") >= len(LARGE_KEYS) - 20
    assert evicted_keys(server) > 0


@pytest.mark.extended
def test_a_replica_with_a_failing_disk_does_not_load_into_its_memory(options):
    disks = SlowDisks()
    primary, replica = new_server(options, repl_diskless_sync_delay=0), tiered_server(options, prefix=disks.prefix)
    fill_with_hashes(primary)
    before = peak_bytes(replica)
    disks.fail_tiering(replica)
    replica.call("REPLICAOF", primary.host, primary.port)
    eventually(lambda: "cannot be written" in replica.log() or "with success" in replica.log(), 120, "the load has ended")
    assert peak_bytes(replica) - before < GROWTH_MAX
    disks.heal(replica)
    follow(replica, primary)
    equal(replica.call("DBSIZE"), len(LARGE_KEYS))


@pytest.mark.release
def test_a_start_waits_for_a_failing_disk(options):
    disks = SlowDisks()
    server = tiered_server(options, prefix=disks.prefix, key_load_delay=1_000_000)
    before = peak_bytes(server)
    fill_with_hashes(server)
    fill(server, range(10), prefix="small")
    send(server, [("SAVE",)])
    server.kill()
    server.launch()
    eventually(lambda: server.info()["loading"] == "1", 60, ignore=OSError)
    disks.fail_tiering(server)
    server.call("CONFIG", "SET", "key-load-delay", 0)
    eventually(lambda: figure(server, "errors") >= 10, 60, "the server has tried for a while")
    assert peak_bytes(server) - before < GROWTH_MAX
    disks.heal(server)
    server.wait_until_ready()
    check_values(server, range(10), prefix="small")


@pytest.mark.release
@pytest.mark.parametrize("blocks", [False, True])
def test_a_replica_applies_its_backlog_within_the_limit(options, blocks):
    disks = SlowDisks()
    primary, replica = new_server(options, repl_diskless_sync_delay=0), tiered_server(options, prefix=disks.prefix)
    before = peak_bytes(replica)
    fill_with_hashes(primary)
    follow(replica, primary)
    wait_until_written(replica)
    disks.slow_down(replica, write_s=HUNG)
    send(primary, (("HINCRBY", number, "count", 1) for number in LARGE_KEYS))
    goal = offset_of(primary)
    eventually(lambda: int(replica.info()["slave_read_repl_offset"]) >= goal, 60, "the writes have arrived")
    primary.kill()
    disks.slow_down(replica, write_s=0.03)
    eventually(lambda: replica.info()["tiering_status"] == "ok", 60)
    send(replica, [("MULTI",), ("REPLICAOF", "NO", "ONE"), ("EXEC",)] if blocks else [("REPLICAOF", "NO", "ONE")])
    assert peak_bytes(replica) - before < GROWTH_MAX
    assert figure(replica, "blocking_reads") <= (len(LARGE_KEYS) / 4 if blocks else 0)
    equal(set(replica.client().pipeline(("HGET", number, "count") for number in LARGE_KEYS)), {b"1"})


@pytest.mark.extended
@pytest.mark.parametrize("disk", [{"tiering_dir": ""}, {"tiering_max_size": 20 * MB}])
def test_a_replica_that_is_too_small_is_reported(options, disk):
    primary = tiered_server(options, repl_diskless_sync_delay=0)
    small, large = tiered_server(options, **disk), tiered_server(options)
    send(primary, (("SET", number, LARGE) for number in range(1000)))
    for replica in (large, small):
        follow(replica, primary)
    eventually(lambda: "As a primary it would evict keys" in small.log(), 30, "the replica warns")
    contains(str(report(options.server, "status", small.address)), "Small replica")
    assert "As a primary" not in large.log() and "Small replica" not in str(report(options.server, "status", large.address))


@pytest.mark.extended
def test_the_estimate_knows_when_the_keys_fill_the_memory(options):
    server, prefix = tiered_server(options), "k" * 400
    fill(server, range(9000), prefix)
    assert "Full memory" not in str(report(options.server, "status", server.address))
    estimate = int(server.info()["data_capacity_bytes"])
    fill_until_refused(server, prefix="x" * 400)
    assert 0.85 < int(server.info()["data_bytes"]) / estimate < 1.15
    contains(str(report(options.server, "status", server.address)), "Full memory")


@pytest.mark.extended
def test_a_restore_leaves_a_cache_its_memory_for_hot_values(options):
    source, target = new_server(options), tiered_server(options, maxmemory_policy="allkeys-lru")
    for_keys = 8 * MB - int(target.info()["used_memory_startup"])
    fill(source, range(int(for_keys * 0.85 / 450)), prefix="k" * 400)
    path = backup(options, source)
    restore(options, path, target, "--dry-run", says="its maxmemory is")
    target.call("CONFIG", "SET", "maxmemory-policy", "noeviction")
    assert "its maxmemory is" not in restore(options, path, target)
