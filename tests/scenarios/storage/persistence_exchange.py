"""RDB and AOF files go from the reference to us and back, and Redis's own checkers accept ours."""

import itertools
import os
import shutil
import time

import pytest

from compat.filling import fill_at_random, fill_every_encoding, known_families
from support.dataset import Held, not_expired, read_all
from support.process import Server, StartFailed, run, temporary_directory
from support.rdb import crc64
from support.resp import Error, encode
from support.scenario import contains, equal, version_of
from support.wait import eventually


def content():
    """Commands for every shape that a string takes in a file: integers of each width, compressible, binary, large, expiring."""
    yield from (("SET", f"int:{i}", value) for i, value in enumerate(
        [0, -1, 127, 128, -128, -129, 32767, 32768, -32769, 2**31 - 1, 2**31, -(2**31), 2**63 - 1, -(2**63), "007", "+1", "1.5"]
    ))  # fmt: skip
    yield from (("SET", f"len:{n}", "x" * n) for n in (0, 1, 4, 5, 20, 21, 63, 64, 255, 256, 16383, 16384, 70000))
    yield from (("SET", f"noise:{n}", os.urandom(n)) for n in (1, 19, 21, 64, 1000, 20000))
    yield "SET", b"\x00\xff\r\n", b"\r\n\x00"
    yield "SET", "", ""
    yield "SET", "k" * 20000, "long key"
    yield "SET", "repeated", b"abcabcabd" * 3000
    for i in range(3000):
        yield "SET", f"key:{i}", f"value:{i}"
    for i in range(0, 3000, 3):
        yield "PEXPIREAT", f"key:{i}", 4_000_000_000_000 + i
    yield "SET", "short lived", "v", "PX", "1"
    for database in (1, 9, 15):
        yield "SELECT", database
        yield "SET", "here", database
    yield "SELECT", 0


def fill(server):
    with server.client() as client:
        for reply in client.pipeline(content()):
            assert not isinstance(reply, Error), reply


def same(server, expected, what="", view=Held.exact):
    now_ms = time.time() * 1000
    held, expected = not_expired(read_all(server, view=view), now_ms), not_expired(expected, now_ms)
    different = sorted(key for key in held.keys() | expected.keys() if held.get(key) != expected.get(key))
    shown = {key: (held.get(key), expected.get(key)) for key in different[:2]}
    equal(shown, {}, f"{what}: {len(different)} keys differ, as (loaded, expected)")


def both_ways(options):
    for writer, reader in itertools.product(dict.fromkeys((options.server, options.reference)), repeat=2):
        if options.server not in (writer, reader):
            continue
        print(f"  {os.path.basename(writer)} -> {os.path.basename(reader)}", flush=True)
        yield writer, reader


def wait_for_rewrite(server):
    def done():
        info = server.info("persistence")
        return info["aof_rewrite_in_progress"] == info["aof_rewrite_scheduled"] == "0"

    eventually(done, 90, "the AOF is rewritten")


def moved(server, binary, **options):
    """Another server on a copy of the directory."""
    directory = temporary_directory()
    shutil.copytree(server.directory, directory, dirs_exist_ok=True)
    return Server(binary, directory=directory, **options)


@pytest.mark.extended
def test_rdb(options):
    for writer, reader in both_ways(options):
        for compression in ("yes", "no"):
            first = Server(writer, rdbcompression=compression).start()
            fill(first)
            equal(first.call("SAVE"), b"OK")
            expected = read_all(first)
            contains(run(["redis-check-rdb", first.path("dump.rdb")]), "\\o/ RDB looks OK! \\o/")
            first.kill()
            second = moved(first, reader).start()
            same(second, expected)
            second.kill()


def test_rdb_in_the_background(options):
    server = Server(options.server).start()
    fill(server)
    contains(server.call("BGSAVE"), b"Background saving started")
    eventually(lambda: server.info("persistence")["rdb_bgsave_in_progress"] == "0", 90)
    equal(server.info("persistence")["rdb_last_bgsave_status"], "ok")
    contains(run(["redis-check-rdb", server.path("dump.rdb")]), "RDB looks OK!")


def test_save_points(options):
    server = Server(options.server, save="1 5").start()
    with server.client() as client:
        # One transaction: a save between the writes could leave too few changes for another save.
        client.pipeline([("MULTI",), *(("SET", f"k{i}", i) for i in range(10)), ("EXEC",)])
        eventually(lambda: client.info("persistence")["rdb_changes_since_last_save"] == "0", 90, "saved on its own")
    server.kill()
    server.start()
    equal(server.call("DBSIZE"), 10)


def types_known_to_both(options):
    """(rows, families) that both servers know."""
    servers = [Server(binary).start() for binary in (options.server, options.reference)]
    known = known_families(servers)
    for server in servers:
        server.kill()
    return known


SMALL_PACKED = {
    "hash_max_listpack_entries": 8, "hash_max_listpack_value": 16, "set_max_intset_entries": 8, "zset_max_listpack_entries": 8,
    "zset_max_listpack_value": 16, "list_max_listpack_size": 4, "stream_node_max_entries": 5, "hll_sparse_max_bytes": 100, "list_compress_depth": 1,
}  # fmt: skip


@pytest.mark.release
def test_every_type_in_an_rdb(options):
    rows, families = types_known_to_both(options)
    for seed, (writer, reader) in enumerate(both_ways(options)):
        for settings in ({}, {"rdbcompression": "no", **SMALL_PACKED}):
            first = Server(writer, **settings).start()
            fill_every_encoding(first, families)
            fill_at_random(first, seed, rows, families, version=version_of(options.reference))
            equal(first.call("SAVE"), b"OK")
            expected = read_all(first)
            contains(run(["redis-check-rdb", first.path("dump.rdb")]), "\\o/ RDB looks OK! \\o/")
            first.kill()
            # Thresholds of the reader are its own: what is packed in the file need not stay so.
            for theirs in ({}, SMALL_PACKED):
                second = moved(first, reader, **theirs).start()
                same(second, expected, f"{settings} -> {theirs}")
                second.kill()


@pytest.mark.extended
def test_every_type_in_an_aof(options):
    rows, families = types_known_to_both(options)
    for seed, (writer, reader) in enumerate(both_ways(options)):
        for preamble in ("yes", "no"):
            first = Server(writer, appendonly="yes", aof_use_rdb_preamble=preamble).start()
            fill_every_encoding(first, families)
            fill_at_random(first, f"before {seed}", rows, families, 4, version=version_of(options.reference))
            with first.client() as client:
                client.ok("BGREWRITEAOF")
                wait_for_rewrite(first)
            fill_at_random(first, f"after {seed}", rows, families, 6, version=version_of(options.reference))
            expected = read_all(first, view=Held.rewritten)
            first.terminate()
            contains(run(["redis-check-aof", first.path("appendonlydir", "appendonly.aof.manifest")]), "All AOF files and manifest are valid")
            second = moved(first, reader, appendonly="yes").start()
            same(second, expected, f"preamble {preamble}", Held.rewritten)
            second.kill()


@pytest.mark.extended
def test_function_libraries_are_handed_on(options):
    """From an RDB of the reference through a server of ours, its AOF and a replica, and back."""
    call = "redis.register_function{function_name='f', callback=function() return 17 end, flags={'no-writes'}}"
    code = "#!lua name=mylib\n" + call
    first = Server(options.reference).start()
    first.call("FUNCTION", "LOAD", code)
    equal(first.call("SAVE"), b"OK")
    first.kill()
    second = moved(first, options.server).start()
    second.call("CONFIG", "SET", "aof-use-rdb-preamble", "no")
    second.call("FLUSHALL")
    second.call("CONFIG", "SET", "appendonly", "yes")
    wait_for_rewrite(second)
    replica = Server(options.reference).start()
    replica.call("REPLICAOF", "127.0.0.1", second.port)
    eventually(lambda: replica.info("replication")["master_link_status"] == "up", 90, "synchronised")
    equal(replica.call("FCALL", "f", 0), 17)
    replica.kill()
    second.kill()
    third = moved(second, options.server, appendonly="yes").start()
    equal(third.call("SAVE"), b"OK")
    third.kill()
    last = moved(third, options.reference).start()
    equal(last.call("FCALL", "f", 0), 17)
    last.kill()


@pytest.mark.release
def test_every_type_dumped_and_restored(options):
    rows, families = types_known_to_both(options)
    for seed, (writer, reader) in enumerate(both_ways(options)):
        for settings in ({}, SMALL_PACKED):
            first, second = Server(writer, **settings).start(), Server(reader, sanitize_dump_payload="yes").start()
            fill_every_encoding(first, families)
            fill_at_random(first, f"dumped {seed}", rows, families, 6, version=version_of(options.reference))
            with first.client() as source, second.client() as target:
                for database in range(16):
                    source.ok("SELECT", database)
                    target.ok("SELECT", database)
                    for key in source("KEYS", "*"):
                        payload = source("DUMP", key)
                        if payload is not None:
                            target.ok("RESTORE", key, max(0, source("PEXPIRETIME", key)), payload, "ABSTTL")
            same(second, read_all(first), f"{settings}")
            first.kill()
            second.kill()


@pytest.mark.release
def test_aof(options):
    for writer, reader in both_ways(options):
        for preamble in ("yes", "no"):
            first = Server(writer, appendonly="yes", appendfsync="always", aof_use_rdb_preamble=preamble).start()
            fill(first)
            with first.client() as client:
                client.ok("BGREWRITEAOF")
                wait_for_rewrite(first)
                for command in (
                    ("SET", "after", "rewrite"), ("INCRBYFLOAT", "f", "1.5"), ("SET", "e", "x", "EX", 100000), ("APPEND", "e", "y"),
                    ("SELECT", 5), ("SET", "five", "\r\n"), ("MULTI",), ("SET", "m", 1), ("INCR", "m"), ("EXEC",), ("SELECT", 0),
                    ("DEL", "key:1"), ("RENAME", "key:2", "renamed"), ("GETEX", "renamed", "PXAT", 4000000000000), ("SWAPDB", 7, 5),
                    ("MOVE", "key:4", 9), ("COPY", "key:5", "copied", "DB", 3), ("PERSIST", "renamed"),
                ):  # fmt: skip
                    client.ok(*command)
            expected = read_all(first)
            first.kill()
            manifest = first.path("appendonlydir", "appendonly.aof.manifest")
            contains(run(["redis-check-aof", manifest]), "All AOF files and manifest are valid")
            second = moved(first, reader, appendonly="yes").start()
            same(second, expected)
            second.call("SET", "goes", "on")
            expected = read_all(second)
            second.terminate()
            second.start()
            same(second, expected, "after another restart")
            second.kill()


@pytest.mark.release
def test_aof_cut_at_a_moment(options):
    """aof-timestamp-enabled: redis-check-aof takes back what came later than a time, and everybody loads the file."""
    for writer, reader in both_ways(options):
        first = Server(writer, appendonly="yes", aof_timestamp_enabled="yes").start()
        first.call("SET", "k", "early")
        early = int(first.call("TIME")[0])
        eventually(lambda: int(first.call("TIME")[0]) > early + 1, 60)
        with first.client() as client:
            for command in (("MULTI",), ("SET", "k", "late"), ("SELECT", 3), ("SET", "l", "late"), ("EXEC",)):
                client.ok(*command)
        first.terminate()
        whole = moved(first, reader, appendonly="yes").start()
        equal(whole.call("GET", "k"), b"late")
        manifest = first.path("appendonlydir", "appendonly.aof.manifest")
        contains(run(["redis-check-aof", "--truncate-to-timestamp", early + 1, manifest]), "Successfully truncated AOF")
        cut = moved(first, reader, appendonly="yes").start()
        equal(cut.call("GET", "k"), b"early")
        equal(cut.call("DBSIZE"), 1)
        for server in (whole, cut):
            server.kill()


def test_a_rewrite_asked_for_within_a_transaction(options):
    """It waits for the end: the log behind the new base must not repeat what the base holds."""
    server = Server(options.server, appendonly="yes", appendfsync="always").start()
    with server.client() as client:
        client.pipeline([("MULTI",), ("INCR", "n"), ("BGREWRITEAOF",), ("INCR", "n"), ("EXEC",)])
    wait_for_rewrite(server)
    server.kill()
    server.start()
    equal(server.call("GET", "n"), b"2")


def test_aof_switched_on_later(options):
    server = Server(options.server).start()
    fill(server)
    server.call("CONFIG", "SET", "appendonly", "yes")
    wait_for_rewrite(server)
    assert os.path.exists(server.path("appendonlydir", "appendonly.aof.manifest"))
    server.call("SET", "later", "v")
    expected = read_all(server)
    server.terminate()
    server.start(appendonly="yes")
    same(server, expected)


def test_cut_tail_is_loaded_or_refused(options):
    server = Server(options.server, appendonly="yes", appendfsync="always").start()
    for i in range(20):
        server.call("SET", f"k{i}", i)
    server.kill()
    name = next(n for n in os.listdir(server.path("appendonlydir")) if n.endswith("incr.aof"))
    path = server.path("appendonlydir", name)
    with open(path, "rb") as file:
        whole = file.read()
    whole = whole[: whole.rindex(b"\r\n$2\r\n19\r\n") + 10]  # a line with a checksum may follow
    for cut in (1, 3, 10, 17):
        with open(path, "wb") as file:
            file.write(whole[:-cut])
        server.start(aof_load_truncated="yes")
        equal(server.call("DBSIZE"), 19, f"{cut} bytes cut")
        server.kill()
        with open(path, "wb") as file:
            file.write(whole[:-cut])
        try:
            server.start(aof_load_truncated="no")
        except StartFailed:
            pass
        else:
            raise AssertionError("a truncated AOF was loaded against aof-load-truncated no")
    with open(path, "wb") as file:
        file.write(whole[:100] + b"garbage" + whole[107:])
    try:
        server.start(aof_load_truncated="yes")
    except StartFailed:
        pass
    else:
        raise AssertionError("an AOF with garbage in the middle was loaded")


def test_torn_rdb_is_refused(options):
    server = Server(options.server).start()
    fill(server)
    server.call("SAVE")
    server.kill()
    with open(server.path("dump.rdb"), "rb") as file:
        whole = file.read()
    # With the words that people's alerts look for.
    for damaged, words in (
        (whole[: len(whole) // 2], "Short read or OOM loading DB"),
        (whole[:1000] + bytes([whole[1000] ^ 1]) + whole[1001:], "Internal error in RDB reading"),
        (b"NOTREDIS" + whole[8:], "Wrong signature trying to load DB from file"),
    ):
        with open(server.path("dump.rdb"), "wb") as file:
            file.write(damaged)
        try:
            server.start()
        except StartFailed as failure:
            reason = str(failure).splitlines()[-1]
            contains(reason, words)
            equal(reason.count("Fatal error loading the DB"), 1)
        else:
            raise AssertionError("a damaged RDB was loaded")


def test_an_rdb_with_a_key_twice_is_refused(options):
    server = Server(options.server)
    once = b"\x00\x03key\x01v"
    with open(server.path("dump.rdb"), "wb") as file:
        file.write(b"REDIS0011\xfe\x00" + once + b"\x00\x05other\x01v" + once + b"\xff" + bytes(8))
    try:
        server.start()
    except StartFailed as failure:
        contains(str(failure), "the key occurs twice")
        contains(str(failure), "at byte 27")
    else:
        raise AssertionError("it was loaded")


def test_automatic_rewrite(options):
    server = Server(options.server, appendonly="yes", auto_aof_rewrite_min_size="64kb", auto_aof_rewrite_percentage=100).start()
    with server.client() as client:

        def rewritten():
            client.pipeline([("SET", f"k{i % 10}", "x" * 100) for i in range(200)])
            return any(".2.base." in name for name in os.listdir(server.path("appendonlydir")))

        eventually(rewritten, 90, "rewritten on its own")
        assert int(client.info("persistence")["aof_base_size"]) < 64 * 1024
    expected = read_all(server)
    server.terminate()
    server.start()
    same(server, expected)


def test_a_file_says_which_reader_it_takes(options):
    """Redis 7.2 does not know expiries of fields: it must refuse the file, and not stop in the midst of it."""
    server = Server(options.server, enable_debug_command="yes").start()
    path = server.path("dump.rdb")

    def version():
        server.call("SAVE")
        with open(path, "rb") as file:
            return file.read(9)

    server.call("HSET", "hash", "a", 1, "b", 2)
    equal((version(), server.call("DUMP", "hash")[-10]), (b"REDIS0010", 10))
    server.call("HPEXPIREAT", "hash", 4_000_000_000_000, "FIELDS", 1, "a")
    equal((version(), server.call("DUMP", "hash")[-10]), (b"REDIS0012", 12))
    server.terminate()
    # As Tessera wrote such files before.
    with open(path, "r+b") as file:
        content = b"REDIS0010" + file.read()[9:-8]
        file.seek(0)
        file.write(content + crc64(content).to_bytes(8, "little"))
    server.start()
    equal(server.call("HPEXPIRETIME", "hash", "FIELDS", 2, "a", "b"), [4_000_000_000_000, -1])
    server.call("HPERSIST", "hash", "FIELDS", 1, "a")
    equal(version(), b"REDIS0010")


def test_a_log_with_commands_that_failed_on_a_replica_loads(options):
    """Tessera used to log what its primary said, also when it did not know it."""

    def sum_line(offset, text):
        place = b"%d,%d" % (offset, len(text))
        return b"#SUM:%s,%016x\r\n" % (place, crc64(place, crc64(text)))

    server = Server(options.server, appendonly="yes")
    os.mkdir(server.path("appendonlydir"))
    with open(server.path("appendonlydir", "appendonly.aof.manifest"), "w") as file:
        file.write("file appendonly.aof.1.incr.aof seq 1 type i\n")

    def write(log):
        with open(server.path("appendonlydir", "appendonly.aof.1.incr.aof"), "wb") as file:
            file.write(log)

    text = b"".join(encode(command) for command in (("SET", "a", 1), ("NOSUCH", "b", 2), ("SET", "c", 3)))
    write(text + sum_line(len(text), text))
    server.start()
    equal(server.call("MGET", "a", "b", "c"), [b"1", None, b"3"])
    contains(server.log(), "Unknown command 'NOSUCH'")
    server.terminate()
    # Another server may have meant it.
    write(text)
    try:
        server.start()
    except StartFailed as failure:
        contains(str(failure), "Unknown command 'NOSUCH' reading the append only file")
    else:
        raise AssertionError("it was passed over")
    write(encode(("SELECT", 20)) + encode(("SET", "a", 1)))
    try:
        server.start()
    except StartFailed as failure:
        contains(str(failure), "raise 'databases'")
    else:
        raise AssertionError("it landed elsewhere")
    server.start(databases=32)


def test_saving_and_loading_can_be_slowed_down(options):
    server = Server(options.server, enable_debug_command="yes").start()
    with server.client() as client:
        client.ok("DEBUG", "POPULATE", 50)
        client.ok("CONFIG", "SET", "rdb-key-save-delay", 200_000)
        client.ok("BGSAVE")
        client.ok("CONFIG", "SET", "rdb-key-save-delay", 0)
        eventually(lambda: int(client.info("persistence")["current_save_keys_processed"]) > 1, 30, "it goes on")
        equal(client.info("persistence")["rdb_bgsave_in_progress"], "1")
        client.ok("FLUSHALL")  # gives it up
        client.ok("DEBUG", "POPULATE", 50)
        client.ok("SAVE")
    server.terminate()
    server.options["key-load-delay"] = 10_000_000
    server.launch()
    eventually(lambda: server.info("persistence")["loading"] == "1", 30, "loading")
    with server.client() as client:
        equal(client("GET", "key:1").code, "LOADING")
        client.ok("CONFIG", "SET", "key-load-delay", 0)
        eventually(lambda: client("DBSIZE") == 50, 30, "loaded")
