"""Cross-compiles the server and its unit tests for arm64 and runs them under qemu, alone and together with the native server.

qemu-user shows neither the speed nor the weaker memory order of a real arm64 processor.
"""

import os
import random
import shlex
import subprocess

import pytest

from support.all_types import fill_all, same, wait_until_caught_up
from support.builds import build
from support.cluster import Cluster
from support.dataset import Held, read_all
from support.process import Server, run, temporary_directory
from support.scenario import ROOT, Skip, contains, equal
from support.tutorial import walk

pytestmark = [pytest.mark.heavy("memory"), pytest.mark.long_form(30, whole=True)]
SETTINGS = {
    "built": None,  # use this arm64 build as it is (default: bring build/arm64 up to date)
    "whole": False,  # with -O2, the slow unit tests, and the resharding of the tutorial
}

QEMU = ["qemu-aarch64", "-L", os.path.join(ROOT, "build/arm64-root")]
# qemu 7 needs seconds and gigabytes to keep track of the addresses that each arena reserves. This makes it reserve fewer.
FEW_ADDRESSES = ["-R", "12G"]
NEEDS_ALL_ADDRESSES = "Arena.NamesEveryGranuleOfLargeRegions"
NEEDS_SECCOMP = "OwnAddresses.AreFoundWithoutNetlink"  # which qemu-user does not emulate
UNIT_TESTS = ["processor", "protocol", "persistence", "cluster", "config", "acl", "store", "vectors", "server"]


def program(options, path):
    if options.built:
        return os.path.join(os.path.abspath(options.built), path)
    subprocess.run(["conf/arm64-root"], cwd=ROOT, check=True)
    if int(run(["aarch64-linux-gnu-g++", "-dumpversion"]).split(".")[0]) < 16:
        raise Skip("no GCC 16 for arm64")
    return build("arm64", path, definitions=[f"-DCMAKE_CXX_FLAGS_RELEASE={'-O2' if options.whole else '-O1'} -g1"])


def emulated_server(options):
    """A script that starts the arm64 server, for use wherever a test takes the path of a server."""
    script = os.path.join(temporary_directory(), "tessera-arm64")
    command = [*QEMU, *FEW_ADDRESSES, program(options, "server/tessera-server")]
    with open(script, "w") as file:
        file.write(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
    os.chmod(script, 0o755)
    return script


def both_directions(options):
    arm64 = emulated_server(options)
    return [(options.server, arm64), (arm64, options.server)]


def test_unit_tests(options):
    def passes(name, limit, pattern):
        command = [*QEMU, *limit, program(options, f"tests/{name}_tests"), "--gtest_brief=1", f"--gtest_filter={pattern}"]
        return subprocess.run(command).returncode == 0

    assert passes("store", [], NEEDS_ALL_ADDRESSES)
    others = f"-{NEEDS_ALL_ADDRESSES}:{NEEDS_SECCOMP}{'' if options.whole else ':*.SLOW_*'}"
    equal([name for name in UNIT_TESTS if not passes(name, FEW_ADDRESSES, others)], [], "failed programs")


def test_tutorial_on_arm64(options):
    walk(Cluster(emulated_server(options), 6, 5000), keys=300, reshard=options.whole)


def test_tutorial_on_both_processors(options):
    binaries = [emulated_server(options), options.server] * 3
    walk(Cluster(binaries, 6, 5000, io_threads=2, io_threads_always_active="yes"), keys=300, reshard=options.whole)


def test_files_load_on_the_other_processor(options):
    for writer, reader in both_directions(options):
        first = Server(writer, appendonly="yes").start()
        fill_all(first)
        first.call("SAVE")
        exact, propagated = read_all(first), read_all(first, view=Held.propagated)
        equal(first.terminate(), 0)
        from_rdb = Server(reader, directory=first.directory).start()
        equal(read_all(from_rdb), exact, "loaded from the RDB file")
        from_rdb.kill()
        from_aof = Server(reader, directory=first.directory, appendonly="yes").start()
        equal(read_all(from_aof, view=Held.propagated), propagated, "loaded from the AOF")


def computed_writes():
    """Commands whose results depend on rounding, on the signedness of char, or on the precision of long double."""
    draw = random.Random(1)
    for i in range(200):
        member = draw.randbytes(6)
        yield "ZADD", "a", draw.random(), member
        yield "ZADD", "b", draw.random(), member
        yield "ZADD", "by-bytes", 0, member
        yield "GEOADD", "places", draw.uniform(-180, 180), draw.uniform(-85, 85), i
        yield "PFADD", "counter", member
        yield "APPEND", "bits", member
        yield "INCRBYFLOAT", "sum", draw.uniform(0, 1000)
        yield "HINCRBYFLOAT", "sums", i % 3, draw.uniform(0, 1000)
    yield "ZUNIONSTORE", "weighted", 2, "a", "b", "WEIGHTS", 0.1, -0.7
    yield "GEOSEARCHSTORE", "distances", "places", "FROMLONLAT", 13, 52, "BYRADIUS", 20000, "km", "STOREDIST"
    yield "SORT", "a", "ALPHA", "STORE", "sorted"


def test_replicas_on_the_other_processor_hold_the_same(options):
    for primary_binary, replica_binary in both_directions(options):
        primary = Server(primary_binary, repl_diskless_sync_delay=0).start()
        fill_all(primary, ":synchronised")
        replica = Server(replica_binary, replicaof=[primary.host, primary.port]).start()
        wait_until_caught_up(primary, replica)
        fill_all(primary, ":propagated")
        with primary.client(timeout_s=60) as client:
            for command in computed_writes():
                client.ok(*command)
        same(primary, replica)
        for command in [("PFCOUNT", "counter"), ("BITCOUNT", "bits"), ("DUMP", "by-bytes"), ("GEOPOS", "places", *range(200))]:
            equal(replica.call(*command), primary.call(*command), command[0])


def test_scripts_run(options):
    server = Server(emulated_server(options)).start()
    script = "local sum = 0 for i = 1, 100000 do sum = sum + i end redis.call('SET', KEYS[1], sum) return cjson.encode({sum})"
    equal(server.call("EVAL", script, 1, "sum"), b"[5000050000]")
    equal(server.call("GET", "sum"), b"5000050000")


def test_crash_report_names_the_function(options):
    server = Server(emulated_server(options), enable_debug_command="yes").start()
    try:
        server.call("DEBUG", "SEGFAULT")
    except OSError:
        pass
    server.wait()
    contains(server.log(), "crashed by signal: 11")
    contains(server.log(), "tessera::Dispatcher::Call at")  # the handler itself ends in a tail call
