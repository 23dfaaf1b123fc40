"""Bloom filters: replies, Redis's formats, the error rate, and large filters. No Redis with this module can be installed, so the
expected values come from Redis's command reference. Long form: --set=megabytes=1024."""

import math
import struct

import pytest

from support.all_types import link_is_up, wait_until_caught_up
from support.process import Server, StartFailed
from support.rdb import sign_dump
from support.scenario import contains, equal
from support.wait import eventually

SETTINGS = {
    "megabytes": 64,  # size of the large filter
}

# BF.RESERVE bf 0.1 10, BF.ADD bf item1.
BITS_PER_ITEM = struct.unpack("<d", bytes.fromhex("4af7d49edef01840"))[0]
HEADER = struct.pack("<QIIIQQQddIQB", 1, 1, 5, 2, 8, 64, 1, 0.05, BITS_PER_ITEM, 5, 10, 0)
BITMAP = bytes.fromhex("0108008000042000")


def check(client, script):
    for command, expected in script:
        equal(client(*command.split()), expected, command)


def test_replies(options):
    server = Server(options.server).start()
    with server.client() as client:
        check(client, [
            ("BF.ADD f a", 1), ("BF.ADD f a", 0), ("BF.MADD f a b", [0, 1]), ("BF.EXISTS f b", 1), ("BF.MEXISTS f a z", [1, 0]),
            ("BF.CARD f", 2), ("BF.CARD none", 0), ("BF.EXISTS none a", 0), ("TYPE f", b"MBbloom--"),
            ("BF.INFO f", [b"Capacity", 100, b"Size", 240, b"Number of filters", 1, b"Number of items inserted", 2, b"Expansion rate", 2]),
            ("BF.INFO f capacity", [100]), ("BF.INFO f x", b"Invalid information value"), ("BF.INFO none", b"ERR not found"),
            ("BF.DEBUG f", [b"size:2", b"bytes:144 bits:1152 hashes:8 hashwidth:64 capacity:100 size:2 ratio:0.005"]),
            ("BF.RESERVE f 0.1 10", b"ERR item exists"), ("BF.RESERVE g x 10", b"ERR bad error rate"),
            ("BF.RESERVE g 1 10", b"ERR error rate must be in the range (0.000000, 1.000000)"),
            ("BF.RESERVE g 0.1 0", b"ERR capacity must be in the range [1, 1073741824]"),
            ("BF.RESERVE g 0.1 10 EXPANSION 2 NONSCALING", b"Nonscaling filters cannot expand"),
            ("BF.RESERVE g 1e-300 1000000000", b"ERR Insufficient memory to create filter"),
            ("BF.RESERVE g 0.0001 2 NONSCALING", b"OK"), ("BF.MADD g a b c d", [1, 1, b"ERR non scaling filter is full"]),
            ("BF.ADD g a", 0), ("BF.INFO g EXPANSION", [None]),
            ("BF.INSERT h NOCREATE ITEMS a", b"ERR not found"), ("BF.INSERT h CAPACITY x ITEMS a", b"Bad capacity"),
            ("BF.INSERT h CAPACITY 2 ERROR 0.0001 EXPANSION 3 ITEMS a b c", [1, 1, 1]), ("BF.INFO h CAPACITY", [8]),
            ("BF.INSERT h CAPACITY 2 ITEMS", b"ERR wrong number of arguments for 'bf.insert' command"),
            ("SET s x", b"OK"), ("BF.EXISTS s a", 0),
            ("BF.ADD s a", b"WRONGTYPE Operation against a key holding the wrong kind of value"),
        ])  # fmt: skip
        equal(client("EVAL", "return redis.call('BF.MADD', KEYS[1], 'a', 'c')", 1, "f"), [0, 1])
    with server.client(protocol=3) as client:
        equal([repr(client("BF.ADD", "f", "d")), repr(client("BF.MEXISTS", "f", "d", "z"))], ["True", "[True, False]"])
        check(client, [("BF.INFO f FILTERS", {b"Number of filters": 1})])
        equal(client("BF.INFO", "f")[b"Number of items inserted"], 4)


def test_formats_are_those_of_redis(options):
    def double(value):
        return b"\x04" + struct.pack("<d", value)

    module_id = b"\x81" + bytes.fromhex("3016e5a289bef804")
    items = b"\2\1\2\1\2\5\2\2\2\x0a" + double(0.05) + b"\2\5" + double(BITS_PER_ITEM) + b"\2\x40\x40\2\0\5\x08" + BITMAP + b"\2\1\0"
    with Server(options.server).start().client() as client:
        check(client, [("BF.RESERVE bf 0.1 10", b"OK"), ("BF.ADD bf item1", 1), ("BF.SCANDUMP bf 0", [1, HEADER]),
                       ("BF.SCANDUMP bf 1", [9, BITMAP]), ("BF.SCANDUMP bf 9", [0, b""])])  # fmt: skip
        equal(client("DUMP", "bf"), sign_dump(b"\7" + module_id + items, 10))
        equal(client("BF.LOADCHUNK", "loaded", 9, BITMAP), b"ERR not found")
        equal(client("BF.LOADCHUNK", "loaded", 1, HEADER[:-1]), b"ERR received bad data")
        equal([client("BF.LOADCHUNK", "loaded", 1, HEADER), client("BF.LOADCHUNK", "loaded", 9, BITMAP)], [b"OK"] * 2)
        contains(client("BF.LOADCHUNK", "loaded", 10, BITMAP), b"Too big for current filter")
        equal(client("DUMP", "loaded"), client("DUMP", "bf"))


@pytest.mark.extended
def test_false_positives_stay_within_the_rate(options):
    items, probes = 20_000, 60_000
    with Server(options.server).start().client(timeout_s=120) as client:
        for rate, arguments in ((0.01, [items]), (0.01, [1000]), (0.001, [500, "EXPANSION", 4]), (0.02, [items, "NONSCALING"])):
            client.ok("DEL", "f")
            client.ok("BF.RESERVE", "f", rate, *arguments)
            client.ok("BF.MADD", "f", *range(items))
            assert all(client.ok("BF.MEXISTS", "f", *range(items)))
            wrong = sum(client.ok("BF.MEXISTS", "f", *range(items, items + probes)))
            print(f"  rate {rate}, {arguments}: {wrong / probes:.5f}")
            # Three standard deviations of the sample.
            assert 0 < wrong <= rate * probes + 3 * math.sqrt(rate * probes), (rate, arguments, wrong)


def test_options_and_limits_do_not_change_replicas(options):
    debug = {"enable_debug_command": "yes"}
    primary = Server(options.server, bf_initial_size=7, repl_diskless_sync_delay=0, **debug).start()
    replica = Server(options.server, bf_error_rate=0.2, replicaof=[primary.host, primary.port], **debug).start()
    wait_until_caught_up(primary, replica)
    with primary.client() as client:
        contains(client("CONFIG", "SET", "bf-error-rate", 2), b"between 0 and 1")
        check(client, [("CONFIG SET bf-expansion-factor 5 maxmemory 50mb", b"OK"), ("CONFIG GET bf-init*", [b"bf-initial-size", b"7"]),
                       ("BF.ADD f a", 1), ("BF.INFO f CAPACITY", [7]), ("BF.INFO f EXPANSION", [5]),
                       ("BF.RESERVE huge 0.01 100000000", b"ERR Insufficient memory to create filter"),
                       ("BF.RESERVE g 0.00001 1000 EXPANSION 32768", b"OK")])  # fmt: skip
        equal(client("BF.MADD", "g", *range(1010))[-1], b"ERR problem inserting into filter")
    wait_until_caught_up(primary, replica)
    equal(replica.call("DEBUG", "DIGEST"), primary.call("DEBUG", "DIGEST"))


def test_libraries_find_the_module(options):
    server = Server(options.server, loadmodule=["/usr/local/lib/redis/modules/redisbloom.so", "ERROR_RATE", 0.1]).start()
    contains(server.log(), "redisbloom.so: this module is built in")
    with server.client() as client:
        assert [b"name", b"bf", b"ver", 80800, b"path", b"", b"args", []] in client.ok("MODULE", "LIST")
        contains(client("INFO", "modules"), b"module:name=bf,ver=80800,")
        assert b"bloom" in client.ok("ACL", "CAT") and b"bf.add" in client.ok("ACL", "CAT", "bloom")
        entry = client.ok("COMMAND", "INFO", "bf.add")[0]
        equal([entry[2], entry[3:6], sorted(entry[6])], [[b"write", b"denyoom", b"module"], [1, 1, 1], [b"@bloom", b"@slow", b"@write"]])
        check(client, [("ACL SETUSER u on nopass ~* +@bloom -@write", b"OK"), ("AUTH u x", b"OK"), ("BF.EXISTS f a", 0)])
        equal([client("BF.ADD", "f", "a").code, client("GET", "f").code], ["NOPERM"] * 2)
    try:
        Server(options.server, loadmodule="/redisai.so").start()
        raise AssertionError("the server started with a module that it lacks")
    except StartFailed as refused:
        contains(str(refused), "modules are not supported")


@pytest.mark.against("redis-8")
def test_redis_8_without_the_module_does_not_lose_filters_silently(options):
    primary = Server(options.server, repl_diskless_sync_delay=0).start()
    replica = Server(options.reference, replicaof=[primary.host, primary.port]).start()
    eventually(lambda: link_is_up(replica), 60, "the replica follows")
    primary.call("BF.ADD", "f", "a")
    eventually(lambda: "MBbloom--" in replica.log(), 60, "the replica refuses the snapshot")


def resident_megabytes(server, field):
    with open(f"/proc/{server.pid}/status") as status:
        return next(int(line.split()[1]) for line in status if line.startswith(field)) / 1024


@pytest.mark.extended
@pytest.mark.long_form(2, megabytes=1024)
def test_a_large_filter_is_saved_and_loaded_without_a_second_copy(options):
    server = Server(options.server, enable_debug_command="yes").start()
    with server.client(timeout_s=300) as client:
        client.ok("BF.RESERVE", "f", 0.01, int(options.megabytes * 2**23 / 11.03))
        chunk = b"\x01" * 2**20
        for megabyte in range(1, options.megabytes):
            client.ok("BF.LOADCHUNK", "f", megabyte * len(chunk) + 1, chunk)
        before = resident_megabytes(server, "VmRSS")
        expected = client.ok("DEBUG", "DIGEST")
        # These writes touch nearly every page while the snapshot holds it.
        batches = [("BF.MADD", "f", *range(start, start + 100)) for start in range(0, 150 * options.megabytes, 100)]
        client.pipeline([("BGSAVE",), *batches])
        eventually(lambda: client.info("persistence")["rdb_bgsave_in_progress"] == "0", 300, "the save ends")
    peak = resident_megabytes(server, "VmHWM")
    server.kill()
    equal(server.start(300).client(timeout_s=300).ok("DEBUG", "DIGEST"), expected)
    loaded = resident_megabytes(server, "VmHWM")
    print(f"  resident MB: {before:.0f} before the save, {peak:.0f} at most during it, {loaded:.0f} at most while loading")
    assert max(peak, loaded) < before + 20 + options.megabytes / 8
