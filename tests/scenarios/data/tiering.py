"""tiering-dir. The comparison with Redis and the harness also run with every value on disk."""

import os
import random

import pytest

from support import http
from support.backups import backup, restore, send
from support.peak_memory import MB, evicted_keys, peak_bytes
from support.ports import free_port
from support.process import StartFailed, temporary_directory
from support.scenario import contains, equal
from support.shaped_cluster import ShapedCluster
from support.shards import Shards, keys_in_slot
from support.tiering import check_values, cold_server, figure, file_of, fill, fill_until_refused, tiered_server, value_of
from support.wait import eventually

SETTINGS = {"megabytes": 8}  # of maxmemory, for the test with ten times as much data


@pytest.fixture(autouse=True)
def without_stress(monkeypatch):
    monkeypatch.delenv("TESSERA_TEST_TIERING", raising=False)


@pytest.mark.threads
@pytest.mark.sanitized
@pytest.mark.parametrize("compression", ["no", "yes"])
def test_every_type_comes_back_unchanged(options, compression):
    texts = [f"element {number} " * 5 for number in range(3000)]
    writes = [
        ("SET", "string", random.Random(1).randbytes(3 * MB)),
        ("SET", "empty", ""),
        ("HSET", "hash", *texts),
        ("HEXPIREAT", "hash", 2**32, "FIELDS", 1, texts[0]),
        ("RPUSH", "list", *texts),
        ("SADD", "set", *texts),
        ("SADD", "numbers", -(2**63), -1, 0, 2**63 - 1),
        ("ZADD", "zset", *(word for number, text in enumerate(texts) for word in (number // 100, text))),
        ("JSON.SET", "json", "$", str(texts).replace("'", '"')),
    ]
    keys = sorted({write[1] for write in writes})
    reads = [(*command, key) for key in keys for command in [("DUMP",), ("TYPE",), ("OBJECT", "ENCODING")]]
    reads += [("ZRANK", "zset", texts[150]), ("LREM", "list", 1, texts[1500]), ("SREM", "set", texts[7]), ("DEBUG", "DIGEST")]
    same = {"hash_seed": "fixed", "list_compress_depth": 1}
    plain = tiered_server(options, tiering_dir="", maxmemory=0, **same)
    send(plain, writes)
    server = cold_server(options, writes, value_compression=compression, **same)
    equal(figure(server, "values"), len(keys))
    equal(server.client().pipeline(reads), plain.client().pipeline(reads))


@pytest.mark.sanitized
def test_commands_that_need_no_value_read_nothing(options):
    server = cold_server(options, [*(("SET", number, value_of(number)) for number in range(9)), ("JSON.SET", "json", "$", "[1]")])
    commands = "DEL 0,EXISTS 1,TTL 1,TYPE json,STRLEN 1,SCAN 0 TYPE string,SET 2 new,RENAME json other,COPY 4 copy,PEXPIRE 5 1,MOVE 6 1"
    send(server, [command.split() for command in commands.split(",")])
    eventually(lambda: server.info()["expired_keys"] == "1", 30, "the key expires")
    equal(figure(server, "reads"), 0)
    equal(server.client().pipeline([("DEL", 4), ("GET", "copy"), ("SWAPDB", 0, 1), ("GET", 6)])[1::2], [value_of(4), value_of(6)])
    equal((figure(server, "reads"), figure(server, "blocking_reads")), (2, 0))


@pytest.mark.threads
def test_fields_of_cold_hashes_expire(options):
    server = cold_server(options, [("HSETEX", number, "PX", 500, "FIELDS", 1, "field", value_of(number)) for number in range(2000)])
    eventually(lambda: server.call("DBSIZE") == 0, 60, "all fields have expired")
    equal(figure(server, "blocking_reads"), 0)


@pytest.mark.extended
def test_hot_values_stay_in_memory_and_reads_write_nothing(options):
    port = free_port()
    server = tiered_server(options, metrics_port=port)
    fill(server, range(30_000))
    hot = range(0, 30_000, 100)
    for first in range(0, 30_000, 1000):
        check_values(server, [*hot, *range(first, first + 1000)])
    stored = figure(server, "stored_bytes")
    check_values(server, range(6000))  # more than the memory holds
    assert figure(server, "stored_bytes") - stored < MB
    reads = figure(server, "reads")
    check_values(server, hot)
    assert figure(server, "reads") - reads < len(hot) / 10
    contains(str(http.get(port, "/metrics")), "tiering_disk_ok 1")


@pytest.mark.release
def test_disk_space_is_reused_and_returned(options):
    server, chance = tiered_server(options, tiering_max_size=34 * MB), random.Random(1)
    fill(server, range(24_000))
    fill(server, chance.choices(range(24_000), k=40_000))
    check_values(server, range(24_000))
    assert os.path.getsize(file_of(server)) <= 34 * MB
    assert figure(server, "written_bytes") < 2.5 * figure(server, "stored_bytes")
    server.call("FLUSHALL")
    eventually(lambda: os.path.getsize(file_of(server)) < MB and figure(server, "value_bytes") == 0, 60, "the file shrinks")


@pytest.mark.extended
def test_the_policy_applies_when_the_disk_is_full_too(options):
    server = tiered_server(options, tiering_max_size=18 * MB)
    stored, error = fill_until_refused(server)
    equal((error.code, server.info()["tiering_status"]), ("OOM", "full"))
    assert len(stored) > 14_000
    check_values(server, stored)
    server.call("CONFIG", "SET", "maxmemory-policy", "allkeys-adaptive")
    fill(server, range(-20_000, 0))
    assert 0.85 < server.call("DBSIZE") / len(stored) < 1.1


@pytest.mark.extended
def test_the_policy_applies_when_the_keys_fill_the_memory(options):
    server = tiered_server(options)
    stored, error = fill_until_refused(server, prefix="k" * 400)
    equal((error.code, server.info()["tiering_status"]), ("OOM", "ok"))
    assert figure(server, "values") > 0.98 * len(stored)
    check_values(server, stored, prefix="k" * 400)


def test_a_script_may_change_more_than_the_memory_holds(options):
    server = tiered_server(options)
    send(server, [("SETRANGE", number, 100_000, "x") for number in range(1000)])
    before = peak_bytes(server)
    equal(server.call("EVAL", "for i = 0, 999 do redis.call('APPEND', i, 'y') end", 0), None)
    assert peak_bytes(server) - before < 30 * MB
    equal(server.call("GETRANGE", 0, -2, -1), b"xy")


def test_many_large_reads_share_little_memory(options):
    server = tiered_server(options, maxmemory=16 * MB, maxmemory_policy="allkeys-lru")
    send(server, [("SETRANGE", number, MB, "x") for number in range(100)])
    before, clients = peak_bytes(server), [server.client() for _ in range(100)]
    for number, client in enumerate(clients):
        client.send("GETRANGE", number, -1, -1)
    equal({client.read() for client in clients}, {b"x"})
    assert peak_bytes(server) - before < 30 * MB and evicted_keys(server) == 0


@pytest.mark.release
def test_the_old_values_of_a_snapshot_cause_no_eviction(options):
    server = tiered_server(options, tiering_max_size=34 * MB, maxmemory_policy="allkeys-lru", rdb_key_save_delay=100)
    fill(server, range(22_000))
    server.call("BGSAVE")
    fill(server, range(22_000))
    equal(evicted_keys(server), 0)


@pytest.mark.extended
def test_the_server_deletes_only_its_own_files(options):
    directory = temporary_directory()
    foreign = os.path.join(directory, "tessera-values-of-a-user.tier")
    with open(foreign, "w") as file:
        file.write("notes")
    dead, living = (tiered_server(options, tiering_dir=directory) for _ in range(2))
    equal(os.stat(file_of(living)).st_mode & 0o777, 0o600)
    dead.kill()
    tiered_server(options, tiering_dir=directory).terminate()
    equal({entry.path for entry in os.scandir(directory)}, {foreign, file_of(living)})
    with pytest.raises(StartFailed, match="Cannot create a file in tiering-dir"):
        tiered_server(options, tiering_dir=foreign)


@pytest.mark.release
@pytest.mark.long_form(5, megabytes=100)
def test_ten_times_the_memory(options):
    memory = {"maxmemory": options.megabytes * MB, "repl_backlog_size": 65536}
    numbers = range(options.megabytes * 10 * 1024)
    server = tiered_server(options, appendonly="yes", repl_diskless_sync_delay=0, **memory)

    def check(one):
        equal(one.call("DBSIZE"), len(numbers))
        check_values(one, numbers[::7])
        assert peak_bytes(one) < 1.15 * memory["maxmemory"] + 64 * MB, "with the buffers of a snapshot and the AOF"

    fill(server, numbers)
    check(server)
    server.kill()
    server.start()
    replica = tiered_server(options, replicaof=[server.host, server.port], repl_diskless_load="swapdb", **memory)
    eventually(lambda: replica.info()["master_link_status"] == "up", 300, "the replica has loaded")
    send(server, [*(("SETRANGE", number, 0, value_of(number)[:9]) for number in numbers[::7]), ("WAIT", 1, 0)])
    check(replica)
    equal(figure(replica, "blocking_reads"), 0)
    send(replica, [("SAVE",)])
    replica.terminate()
    restored = tiered_server(options, **memory)
    restore(options, backup(options, server), restored)
    for one in (server, restored, tiered_server(options, directory=replica.directory, **memory)):
        check(one)


@pytest.mark.release
def test_a_slot_that_is_larger_than_the_memory_migrates(options):
    cluster = Shards(options.server, appendonly="no", tiering_dir="values", maxmemory=12 * MB, repl_backlog_size=65536)
    fill(cluster.source, range(60_000), prefix="{b}")
    cluster.move()
    equal(keys_in_slot(cluster.target), 60_000)
    check_values(cluster.target, range(0, 60_000, 7), prefix="{b}")
    eventually(lambda: figure(cluster.source, "value_bytes") == 0, 60, "the source has freed its disk")


@pytest.mark.release
def test_a_declared_shape_counts_the_disk(options):
    cluster = ShapedCluster(
        options.server, 2, 0, appendonly="no", tiering_dir="values", tiering_max_size=50 * MB, maxmemory=16 * MB, cluster_node_timeout=2000
    )
    for _ in range(2):
        cluster.add()
    cluster.wait_for("done")
    for tag in "ab":  # one in each shard
        owner = next(server for server in cluster.servers if server.client()("EXISTS", tag) == 0)
        fill(owner, range(35_000), prefix=f"{{{tag}}}")
    cluster.servers[0].call("CONFIG", "SET", "cluster-shards", 1)
    cluster.wait_for("waiting", "maxmemory")
    for server in cluster.servers:
        server.call("CONFIG", "SET", "tiering-max-size", 200 * MB)
    cluster.wait_for("done", shape=(1, 0))
    eventually(lambda: sorted(server.call("DBSIZE") for server in cluster.servers) == [0, 70_000], 60, "one node has all keys")
