"""A snapshot is encoded beside the main thread, and shows one moment whatever happens meanwhile."""

import os
import random
import shutil
from pathlib import Path

import pytest

from support.lookups import main_thread_cpu_us
from support.process import Server, temporary_directory
from support.resp import parse_info
from support.scenario import equal
from support.wait import eventually

pytestmark = pytest.mark.extended
MB = 2**20


def new_server(options, **more):
    return Server(options.server, enable_debug_command="yes", repl_diskless_sync_delay=0, **more)


def text(size):
    chance = random.Random(1)
    words = [chance.randbytes(3).hex().encode() for _ in range(500)]
    return (b" ".join(chance.choices(words, k=10_000)) * (size // 60_000 + 1))[:size]


def process_cpu_us(server):
    """It includes the threads that have ended."""
    fields = Path(f"/proc/{server.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) * 1e6 / os.sysconf("SC_CLK_TCK")


def wait_for_snapshots(server):
    names = ("rdb_bgsave_in_progress", "aof_rewrite_in_progress")
    eventually(lambda: set(map(server.info("persistence").get, names)) == {"0"}, 120, "the snapshot ends", 0.2)
    equal(server.info("persistence")["rdb_last_bgsave_status"], "ok")


def digest_of_file(options, server):
    reader = new_server(options)
    shutil.copy(server.path("dump.rdb"), reader.directory)
    return reader.start().call("DEBUG", "DIGEST")


@pytest.mark.parametrize("kind, value_bytes", [("BGSAVE", 2**15), ("BGSAVE", 64 * MB), ("BGREWRITEAOF", MB), ("replica", 2**15)])
def test_the_main_thread_does_the_smaller_part(options, kind, value_bytes):
    server, value = new_server(options).start(), text(value_bytes)
    server.client().pipeline([("SET", i, value) for i in range(64 * MB // value_bytes)])
    main_us, all_us = main_thread_cpu_us(server), process_cpu_us(server)
    if kind == "replica":
        replica = new_server(options, replicaof=[server.host, server.port]).start()
        eventually(lambda: replica.info("replication")["master_link_status"] == "up", 120)
    else:
        server.call(kind)
        wait_for_snapshots(server)
    assert main_thread_cpu_us(server) - main_us < (process_cpu_us(server) - all_us) / 2


@pytest.mark.sanitized
def test_writes_to_a_huge_string_copy_only_their_pages(options):
    server = new_server(options).start()
    client = server.client()
    client.ok("SETRANGE", "big", 65 * MB, "end")
    digest, before = client("DEBUG", "DIGEST"), int(client.info("memory")["used_memory"])
    writes = [
        ("SETBIT", "big", 7, 1),
        ("SETRANGE", "big", 40 * MB - 3, "across pages"),
        ("APPEND", "big", "more"),
        ("BITFIELD", "big", "SET", "i64", 8 * MB - 9, -1, "INCRBY", "u8", 8 * 65 * MB, 1),
    ]
    info = client.pipeline([("BGSAVE",), *writes, ("DEBUG", "SLEEP", 0.002), ("INFO", "memory")])[-1]
    assert int(parse_info(info)["used_memory"]) < before + 16 * MB
    wait_for_snapshots(server)
    equal(digest_of_file(options, server), digest)
    equal(client("GETRANGE", "big", -7, -1), b"fndmore")


def changes(number):
    value = b"%d " % number + text(70_000)
    for i in range(100):
        yield from [("SET", f"short{i}", number), ("APPEND", f"medium{i}", value[:2000]), ("SETRANGE", f"long{i % 20}", i * 999, value)]
        for key in (i, "large"):
            yield from [("HSET", f"h{key}", i, value[:900]), ("HEXPIRE", f"h{key}", 9000 + number, "FIELDS", 1, i)]
            yield from [("RPUSH", f"l{key}", value[:900]), ("SADD", f"s{key}", value[i:900]), ("ZADD", f"z{key}", number, value[i:900])]
            yield from [
                ("XADD", f"x{key}", "*", "f", value[:900]),
                ("JSON.SET", f"j{key}", "$", f"[{number}]"),
                ("BF.ADD", f"b{key}", number),
            ]


@pytest.mark.sanitized
@pytest.mark.threads
@pytest.mark.parametrize("form", ["plain", "compressed", "on disk"])
def test_a_save_shows_its_first_moment(options, form):
    more = {} if form == "plain" else {"value_compression": "yes", "value_compression_stress": "yes"}
    if form == "on disk":
        more |= {"tiering_dir": temporary_directory(), "tiering_stress": "yes"}
    server = new_server(options, rdb_key_save_delay=1000, **more).start()
    client = server.client()
    client.pipeline(list(changes(1)))
    digest = client("DEBUG", "DIGEST")
    client.pipeline([("BGSAVE",), *changes(2), ("FLUSHDB",)])
    wait_for_snapshots(server)
    equal(digest_of_file(options, server), digest)


@pytest.mark.sanitized
@pytest.mark.threads
@pytest.mark.parametrize("command", ["FLUSHALL", "BGSAVE CANCEL", "SHUTDOWN NOSAVE"])
def test_a_save_can_end_while_its_thread_works(options, command):
    server = new_server(options).start()
    client = server.client()
    client.pipeline([("SET", "big", text(32 * MB)), *(("COPY", "big", i) for i in range(100)), ("BGSAVE",)])
    eventually(lambda: client.info("persistence")["current_save_keys_processed"] != "0")
    client.send(*command.split())
    if command.startswith("SHUTDOWN"):
        return equal(server.wait(), 0)
    wait_for_snapshots(server)
    server.call("FLUSHALL")
    eventually(lambda: int(server.info("memory")["used_memory"]) < 24 * MB, what="the snapshot has released the string")
