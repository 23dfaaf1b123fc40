"""The start loads what the last run kept current, and keeps the files that it has not read."""

import os
import shutil
from pathlib import Path

import pytest

from support.folders import (
    AOF,
    DEFAULTS,
    NOTHING,
    ONLY_AOF,
    SNAPSHOTS,
    data_files,
    fetch_rdb,
    next_file_time,
    prefixes,
    server_in,
    until_rewritten,
    write,
)
from support.process import Server, temporary_directory
from support.scenario import contains, equal

ENDINGS = pytest.mark.parametrize("ending", [Server.terminate, Server.kill])


def run_once(binary, directory, settings, prefix, ending=Server.terminate):
    """Returns the prefixes that the server had before it wrote its own."""
    server = server_in(binary, directory, settings)
    found = prefixes(server)
    write(server, prefix)
    ending(server)
    return found


def lasting_files(directory):
    """Without the one that the next of its kind replaces."""
    return [name for name in data_files(directory) if name != "dump.rdb.replaced"]


def rdb_of(binary, prefix):
    directory = temporary_directory()
    run_once(binary, directory, DEFAULTS, prefix)
    return os.path.join(directory, "dump.rdb")


@pytest.mark.sanitized
@ENDINGS
@pytest.mark.parametrize("aof", [AOF, ONLY_AOF], ids=str)
def test_the_aof_can_be_turned_on_and_off_between_starts(options, aof, ending):
    directory = temporary_directory()
    shutil.copy(rdb_of(options.reference, "a"), directory)
    expected = "a"
    for settings, prefix in zip((aof, DEFAULTS, aof, SNAPSHOTS, aof, aof), "bcdefg"):
        equal(
            run_once(options.server, directory, settings, prefix, Server.terminate if settings is SNAPSHOTS else ending), expected, settings
        )
        expected += prefix
    equal(lasting_files(directory), ["appendonlydir", "dump.rdb"])


@pytest.mark.parametrize("settings", [DEFAULTS, SNAPSHOTS, NOTHING], ids=str)
def test_an_aof_that_was_turned_on_at_run_time_is_loaded(options, settings):
    server = server_in(options.server, settings=settings)
    write(server, "a")
    server.call("CONFIG", "SET", "appendonly", "yes")
    until_rewritten(server)
    write(server, "b")
    server.kill()
    equal(prefixes(server.start()), "ab")
    server.kill()
    equal(prefixes(server.start()), "" if settings is NOTHING else "ab")


def test_a_snapshot_after_the_aof_was_turned_off_is_loaded(options):
    server = server_in(options.server, settings=AOF)
    write(server, "a")
    server.call("CONFIG", "SET", "appendonly", "no")
    write(server, "b")
    equal((server.terminate(), prefixes(server.start())), (0, "ab"))


@pytest.mark.extended
def test_a_large_snapshot_gets_its_aof_before_the_first_write(options):
    server = server_in(options.server, enable_debug_command="yes")
    server.call("DEBUG", "POPULATE", 100_000, "a", 500)
    equal(server.terminate(), 0)
    for settings, prefix, expected in ((ONLY_AOF, "b", "a"), (DEFAULTS, "c", "ab"), (DEFAULTS, "d", "abc")):
        equal(run_once(options.server, server.directory, settings, prefix, Server.kill), expected)


@pytest.mark.parametrize("moment", ["stopped", "running", "tried"])
@pytest.mark.parametrize("settings", [AOF, DEFAULTS], ids=str)
def test_an_empty_server_takes_a_file_that_is_copied_in(options, settings, moment):
    server = server_in(options.server, settings=settings)
    if moment == "tried":
        server.call("SET", "test", 1)
        server.call("DEL", "test")
    if moment != "running":
        equal(server.terminate(), 0)
    shutil.copy(rdb_of(options.reference, "a"), server.directory)
    equal(server.terminate(), 0)
    write(server.start(), "b")
    server.kill()
    equal(prefixes(server.start()), "ab")
    equal([name for name in data_files(server.directory) if "not-loaded" in name or "replaced" in name], [])


def test_a_file_beside_an_aof_with_data_is_kept(options):
    directory = temporary_directory()
    run_once(options.server, directory, AOF, "a")
    for prefix, kept in (("x", "dump.rdb.not-loaded"), ("y", "dump.rdb.not-loaded.2")):
        shutil.copy(rdb_of(options.reference, prefix), directory)
        server = server_in(options.server, directory, AOF)
        contains(server.log(), "dump.rdb is not loaded")
        equal(prefixes(server), "a")
        server.call("SAVE")
        equal(server.terminate(), 0)
        contains(server.log(), f"That file is kept as {kept}")
    os.rename(server.path("dump.rdb.not-loaded"), server.path("dump.rdb"))
    shutil.rmtree(server.path("appendonlydir"))
    equal(prefixes(server.start()), "x")


@pytest.mark.parametrize("backup", ["saved", "sent"])
def test_a_backup_is_restored_as_with_redis(options, backup):
    server = server_in(options.server, settings=ONLY_AOF)
    path = os.path.join(temporary_directory(), "dump.rdb")
    write(server, "a")
    server.call("SAVE")
    fetch_rdb(server, path) if backup == "sent" else shutil.copy(server.path("dump.rdb"), path)
    write(server, "b")
    equal(server.terminate(), 0)
    next_file_time()
    shutil.copy(path, server.directory)
    equal(prefixes(server.start(appendonly="no")), "a")
    server.call("CONFIG", "SET", "appendonly", "yes")
    until_rewritten(server)
    server.kill()
    equal(prefixes(server.start(appendonly="yes")), "a")
    server.kill()
    equal(prefixes(server.start(appenddirname="appendonlydir.not-loaded")), "ab")


def test_the_snapshot_is_kept_when_the_aof_is_loaded_against_the_configuration(options):
    server = server_in(options.server, settings=AOF)
    write(server, "a")
    server.call("SAVE")
    server.call("FLUSHDB")
    server.kill()
    equal((prefixes(server.start(appendonly="no")), server.terminate()), ("", 0))
    equal(prefixes(server.start(dbfilename="dump.rdb.replaced")), "a")


def test_an_aof_that_is_put_back_is_loaded(options):
    directory, backup = temporary_directory(), os.path.join(temporary_directory(), "backup")
    run_once(options.server, directory, AOF, "a")
    shutil.copytree(os.path.join(directory, "appendonlydir"), backup)
    run_once(options.server, directory, DEFAULTS, "b")
    shutil.copytree(backup, os.path.join(directory, "appendonlydir"), copy_function=shutil.copyfile, dirs_exist_ok=True)
    equal(run_once(options.server, directory, AOF, "c"), "a")
    equal(prefixes(server_in(options.server, directory, dbfilename="dump.rdb.not-loaded", appenddirname="none")), "ab")


@pytest.mark.parametrize("settings", [DEFAULTS, SNAPSHOTS], ids=str)
def test_rewrites_without_appendonly_leave_one_aof(options, settings):
    server = server_in(options.server, settings=settings)
    for prefix in "abc":
        server.call("SAVE")
        server.call("BGREWRITEAOF")
        until_rewritten(server)
        next_file_time()
        write(server, prefix)
        server.kill()
        server.start(**AOF if prefix == "c" else {})
    equal(prefixes(server), "abc" if settings is DEFAULTS else "")
    assert "appendonlydir.not-loaded" not in data_files(server.directory)


@ENDINGS
def test_a_snapshot_that_a_script_has_fetched_is_no_instruction(options, ending):
    server = server_in(options.server, settings=ONLY_AOF)
    write(server, "a")
    fetch_rdb(server, server.path("dump.rdb"))
    server.call("FLUSHALL")
    server.call("BGREWRITEAOF")
    until_rewritten(server)
    ending(server)
    equal(run_once(options.server, server.directory, ONLY_AOF, "b", ending), "")
    equal(run_once(options.server, server.directory, DEFAULTS, "c"), "b")
    equal(lasting_files(server.directory), ["appendonlydir", "dump.rdb"])


@pytest.mark.parametrize("ours, theirs", [(AOF, AOF), (DEFAULTS, ONLY_AOF), (AOF, DEFAULTS), (DEFAULTS, DEFAULTS)], ids=str)
def test_redis_may_use_the_directory_in_between(options, ours, theirs):
    directory = temporary_directory()
    run_once(options.server, directory, AOF, "a")
    run_once(options.server, directory, ours, "b")
    found = run_once(options.reference, directory, theirs, "c")
    equal(run_once(options.server, directory, theirs, "d"), found + "c")


@pytest.mark.parametrize("last", [DEFAULTS, ONLY_AOF], ids=str)
def test_file_times_decide_nothing(options, last):
    directory = temporary_directory()
    first = ONLY_AOF if last is DEFAULTS else DEFAULTS
    run_once(options.server, directory, first, "a")
    run_once(options.server, directory, last, "b")
    copy = shutil.copytree(directory, os.path.join(temporary_directory(), "copy"), copy_function=shutil.copyfile)
    os.utime(os.path.join(copy, "dump.rdb"), (0, 0) if last is DEFAULTS else None)
    equal(run_once(options.server, copy, first, "c"), "ab")
    equal(lasting_files(copy), ["appendonlydir", "dump.rdb"])


def test_a_start_without_appendonly_does_not_outrank_an_aof_that_it_has_not_read(options):
    directory = temporary_directory()
    run_once(options.reference, directory, ONLY_AOF, "a")
    equal(run_once(options.server, directory, DEFAULTS, "b"), "")
    equal(run_once(options.server, directory, AOF, "c"), "a")
    equal(data_files(directory), ["appendonlydir", "dump.rdb", "dump.rdb.not-loaded"])


def test_a_damaged_file_that_redis_would_ignore_does_not_stop_the_start(options):
    directory = temporary_directory()
    Path(directory, "dump.rdb").write_bytes(Path(rdb_of(options.reference, "a")).read_bytes()[:-20])
    equal(run_once(options.server, directory, AOF, "b"), "")
    equal(data_files(directory), ["appendonlydir", "dump.rdb", "dump.rdb.not-loaded"])
