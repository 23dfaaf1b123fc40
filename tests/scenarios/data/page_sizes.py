"""The server stores and frees keys correctly where the kernel's pages have 16 or 64 KiB (emulated by support/large_pages.c)."""

import os

import pytest

from support.process import Server, run, temporary_directory
from support.resp import Error
from support.scenario import ROOT, equal

KEYS = 24_000
RUN = 800  # keys that fill about one and a half pages in each of the arena's 16 regions
MANY_KEYS = 250_000  # enough for the arena's table of pages to grow in every region


def value_of(number):
    return (b"%d;" % number).ljust(1000, b"v")


def store(client, numbers):
    replies = client.pipeline([("SET", number, value_of(number)) for number in numbers], window=200)
    equal([reply for reply in replies if isinstance(reply, Error)][:1], [], "errors of SET")


def check(client, numbers):
    values = client.pipeline([("GET", number) for number in numbers], window=200)
    equal([number for number, value in zip(numbers, values) if value != value_of(number)][:5], [], "keys with wrong values")


def exercise(options, page_bytes):
    library = os.path.join(temporary_directory(), "large_pages.so")
    run(["cc", "-O2", "-shared", "-fPIC", f"-DPAGE_BYTES={page_bytes}", "-o", library, f"{ROOT}/tests/support/large_pages.c"])
    server = Server(options.server, prefix=["env", f"LD_PRELOAD={library}"], enable_debug_command="yes").start()
    with server.client(timeout_s=60) as client:
        store(client, range(KEYS))
        # Memory that goes back to the kernel then lies next to memory that is in use.
        kept = [number for number in range(KEYS) if number // RUN % 4 == 0]
        deleted = sorted(set(range(KEYS)) - set(kept))
        client.pipeline([("DEL", number) for number in deleted], window=200)
        client.ok("MEMORY", "PURGE")
        check(client, kept)
        store(client, deleted)
        check(client, range(KEYS))
        client.ok("FLUSHALL", "SYNC")
        client.ok("MEMORY", "PURGE")
        client.ok("DEBUG", "POPULATE", MANY_KEYS, "key", 900)
        equal(client.ok("DBSIZE"), MANY_KEYS, "keys stored")
    equal(server.terminate(), 0, "exit code")


@pytest.mark.extended
def test_pages_of_16_kib(options):
    exercise(options, 16 << 10)


@pytest.mark.release
def test_pages_of_64_kib(options):
    exercise(options, 64 << 10)
