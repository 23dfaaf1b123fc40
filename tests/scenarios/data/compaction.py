"""Resident memory follows the data, the server stays within its container, and moving blocks changes no value."""

import random

import pytest

from support import fragmenting
from support.fragmenting import MB, is_compact
from support.memory_group import MemoryGroup
from support.process import Server
from support.resp import Error
from support.scenario import contains, equal
from support.wait import eventually

DEBUG = {"enable_debug_command": "yes"}


def blocks_moved(server):
    return int(server.info("stats")["active_defrag_hits"])


def wait_until_compact(server):
    eventually(lambda: is_compact(server), 120, "resident memory follows the used memory", interval_s=0.1)


@pytest.mark.release
def test_memory_comes_back_after_deletions(options):
    for thin_out in (fragmenting.thin_out_strings, fragmenting.thin_out_hashes, fragmenting.thin_out_long_strings):
        server = Server(options.server, memory_compaction="no", **DEBUG).start()
        thin_out(server)
        client = server.client(timeout_s=300)  # the digest reads every value
        digest = client.ok("DEBUG", "DIGEST")
        assert not is_compact(server), thin_out.__name__
        equal(blocks_moved(server), 0)
        contains(server.call("MEMORY", "DOCTOR").decode(), "memory-compaction yes")
        server.call("CONFIG", "SET", "activedefrag", "yes")
        wait_until_compact(server)
        equal(client.ok("DEBUG", "DIGEST"), digest)
        assert int(server.info("stats")["active_defrag_key_hits"]) > 0
        server.call("CONFIG", "RESETSTAT")
        eventually(lambda: server.info("memory")["active_defrag_running"] == "0", 120, "compaction ends")
        server.kill()


@pytest.mark.release
def test_a_cache_whose_values_grow_survives_in_300_mb(options):
    group = MemoryGroup(300 * MB)
    server = Server(options.server, prefix=group.prefix()).start()
    fragmenting.grow_values(server)
    equal(group.kills(), 0)
    peak = fragmenting.peak_resident_bytes(server)
    assert peak <= 1.4 * 200 * MB, peak
    assert int(server.info("memory")["used_memory"]) > 190 * MB, "the cache stays full"
    wait_until_compact(server)


@pytest.mark.release
def test_a_full_container_refuses_writes_or_evicts(options):
    for size in (100, 5000):
        group = MemoryGroup(64 * MB)
        server = Server(options.server, prefix=group.prefix()).start()
        writes = [("SET", i, "v" * size) for i in range(100 * MB // (size + 100))]
        with server.client() as client:
            replies = client.pipeline(writes)
            refused = [reply for reply in replies if isinstance(reply, Error)]
            equal({reply.code for reply in refused}, {"OOM"})
            equal(client("DBSIZE"), len(writes) - len(refused))
            assert int(client.info("memory")["used_memory"]) > 48 * MB
            contains(server.log(), "The container's memory is nearly full")
            client.ok("CONFIG", "SET", "maxmemory-policy", "allkeys-random")
            # Compaction may fall behind for a moment, since its pauses are limited in time.
            assert client.pipeline(("SET", f"new:{i}", "v" * 900) for i in range(100_000)).count(b"OK") > 90_000
            assert int(client.info("memory")["used_memory"]) > 40 * MB
        equal(group.kills(), 0)
        server.kill()


@pytest.mark.extended
def test_moving_values_does_not_overfill_a_container(options):
    """The values move to pages that are not resident, so their old pages must be returned as fast."""
    group, value, keys = MemoryGroup(400 * MB), b"v" * 30_000, range(3500)
    server = Server(options.server, prefix=group.prefix(), memory_compaction="no").start()
    with server.client(timeout_s=120) as client:
        for key in keys:
            client.pipeline([("SET", key, value), ("SET", f"gap:{key}", value[:20_000])])
        client.ok("DEL", *(f"gap:{key}" for key in keys))
        client.ok("MEMORY", "PURGE")
        limit = (fragmenting.anonymous_bytes(server) // MB + 9) * MB
        group.set_limit(limit)
        eventually(lambda: int(client.info("memory")["container_memory_limit"]) == limit, 30, "the server knows the new limit")
        client.ok("CONFIG", "SET", "memory-compaction", "yes")
        eventually(lambda: blocks_moved(server) > len(keys) / 2, 60, "most values have moved")
        assert all(client("GET", key) == value for key in keys)
    equal(group.kills(), 0)


def refusals(client, commands):
    """Sends one command at a time, since a long pipeline of large values would itself fill the container."""
    errors = [reply for reply in (client(*command) for command in commands) if isinstance(reply, Error)]
    assert all(b"OOM" in error for error in errors), errors[0]
    return len(errors)


def test_scripts_do_not_overfill_a_container(options):
    server = Server(options.server, prefix=MemoryGroup(64 * MB).prefix()).start()
    with server.client() as client:
        assert refusals(client, (("EVAL", "return redis.call('SET', KEYS[1], ARGV[1])", 1, i, "v" * 50_000) for i in range(1500))) > 0


@pytest.mark.release
def test_large_values_replace_small_ones_in_a_container(options):
    server = Server(
        options.server, prefix=MemoryGroup(100 * MB).prefix(), maxmemory="75%", maxmemory_policy="allkeys-random", **DEBUG
    ).start()
    with server.client(timeout_s=120) as client:
        client.ok("DEBUG", "POPULATE", 550_000, "small", 100)
        assert refusals(client, (("SET", i, "v" * MB) for i in range(150))) < 150
        eventually(lambda: client("SET", "last", "v" * MB) == b"OK", 120, "writes are accepted")


@pytest.mark.extended
def test_a_stalled_replica_does_not_overfill_a_container(options):
    settings = {"maxmemory_policy": "allkeys-lru", "repl_diskless_sync_delay": 0, "repl_backlog_file_size": 0}
    server = Server(options.server, prefix=MemoryGroup(100 * MB).prefix(), **settings).start()
    with server.client(timeout_s=120) as client:
        refusals(client, (("SET", i, "v" * 20_000) for i in range(5000)))
        replica = Server(options.server, replicaof=["127.0.0.1", server.port]).start()
        eventually(lambda: replica.info("replication")["master_link_status"] == "up", 120, "the replica is synchronised")
        replica.stop()
        refusals(client, (("SET", i, "w" * 20_000) for i in range(5000)))
        eventually(lambda: "used up: dropping replica" in server.log(), 60, "the replica is disconnected")
        eventually(lambda: client("SET", "last", "v") == b"OK", 120, "writes are accepted")


@pytest.mark.timed  # on a busy machine, the kernel can kill the server before it refuses writes
def test_flushed_data_that_a_snapshot_holds_does_not_overfill_a_container(options):
    server = Server(options.server, prefix=MemoryGroup(64 * MB).prefix(), rdb_key_save_delay=100_000, **DEBUG).start()
    with server.client() as client:
        client.ok("DEBUG", "POPULATE", 8000, "old", 5000)
        client.ok("BGSAVE")
        client.ok("FLUSHDB", "ASYNC")
        assert refusals(client, (("SET", i, "v" * 20_000) for i in range(3500))) > 0


def random_writes(chance, count):
    for _ in range(count):
        key, member = chance.randrange(40), chance.randrange(3000)
        text = f"{member}:".ljust(chance.choice((5, 60, 900, 3000, 70_000 if key == 0 else 20)), "v")
        yield chance.choice((
            ("SET", f"string:{member}", text), ("SET", f"long key:{key}".ljust(600), text, "EX", 10_000), ("DEL", f"string:{member}"),
            ("APPEND", f"string:{member}", "x"), ("HSET", f"hash:{key}", member, text), ("HDEL", f"hash:{key}", member),
            ("HSETEX", f"hash:{key}", "EX", 10_000, "FIELDS", 1, member, text), ("SADD", f"set:{key}", text), ("SADD", f"ints:{key}", member),
            ("ZADD", f"zset:{key}", member, text), ("RPUSH", f"list:{key % 4}", text), ("LPOP", f"list:{key}"),
            ("XADD", f"stream:{key}", "*", "f", text), ("XGROUP", "CREATE", f"stream:{key}", "g", 0, "MKSTREAM"),
            ("XREADGROUP", "GROUP", "g", key, "STREAMS", f"stream:{key}", ">"), ("ARSET", f"array:{key}", member, text),
            ("COPY", f"hash:{key}", f"copy:{key % 3}", "REPLACE"), ("UNLINK", f"copy:{key}"), ("GET", f"string:{member}"),
        ))  # fmt: skip


@pytest.mark.extended
def test_moving_every_block_changes_nothing(options):
    stress = {"compaction_stress": "yes", "list_compress_depth": 1, **DEBUG}
    primary = Server(
        options.server, appendonly="yes", repl_diskless_sync_delay=0, io_threads=2, io_threads_always_active="yes", **stress
    ).start()
    replica = Server(options.server, replicaof=["127.0.0.1", primary.port], **DEBUG).start()
    chance = random.Random(1)
    big = chance.randbytes(4 * MB)
    with primary.client(timeout_s=120) as client, primary.client(timeout_s=120) as slow_reader:
        client.ok("SET", "big", big)
        staying = {b"stays:%d" % i for i in range(2000)}
        client.pipeline(("SET", key, key) for key in staying)
        for _ in range(4):  # these replies wait in the server, and refer to the value
            slow_reader.send("GET", "big")
        cursor, scanned = 0, set()
        while cursor != b"0":
            moved = blocks_moved(primary)
            client(chance.choice(("BGSAVE", "BGREWRITEAOF")))
            client.pipeline(random_writes(chance, 2000))
            eventually(lambda: blocks_moved(primary) > moved, 60, "blocks move")
            cursor, keys = client("SCAN", cursor, "COUNT", 400)
            scanned.update(keys)
        equal(staying - scanned, set())
        assert slow_reader.read_many(4) == [big] * 4
        equal(client("WAIT", 1, 60_000), 1)
    digest = replica.call("DEBUG", "DIGEST")
    equal(primary.call("DEBUG", "DIGEST"), digest)
    equal(primary.terminate(), 0)
    equal(primary.start().call("DEBUG", "DIGEST"), digest)
    equal(primary.terminate(), 0)


@pytest.mark.extended
def test_list_compress_depth_saves_memory(options):
    server = Server(options.server, **DEBUG).start()
    jobs = [b'{"class":"Mailer","queue":"default","retry":true,"args":[%d]}' % i for i in range(20_000)]
    with server.client() as client:
        client.ok("RPUSH", "plain", *jobs)
        plain = client("MEMORY", "USAGE", "plain")
        client.ok("CONFIG", "SET", "list-compress-depth", 1)
        client.pipeline(("RPUSH", "pushed", job) for job in jobs)
        client.ok("RESTORE", "restored", 0, client("DUMP", "pushed"))
        client.ok("SORT", "pushed", "BY", "nosort", "STORE", "sorted")
        client.ok("COPY", "pushed", "copied")
        for key in ("pushed", "restored", "sorted", "copied"):
            assert client("MEMORY", "USAGE", key) < plain / 3, key
            assert client("LRANGE", key, 0, -1) == jobs, key
        equal((client("LINDEX", "pushed", 10_000), client("LPOS", "pushed", jobs[7000], "RANK", -1)), (jobs[10_000], 7000))
        digest = client("DEBUG", "DIGEST")
        client.ok("DEBUG", "RELOAD")
        equal(client("DEBUG", "DIGEST"), digest)
        assert client("MEMORY", "USAGE", "plain") < plain / 3
        assert client("RPOP", "pushed", 20_000) == jobs[::-1]
