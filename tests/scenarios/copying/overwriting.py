"""Copies and restores into a target that has data: its memory, its shared functions, and mistakes that would empty it."""

import os

import pytest

from support.backups import LIBRARY, backup, digest, new_server, restore, send
from support.copies import SOURCE, EqualShards, back_up, copy, covered_now, follow
from support.process import Server
from support.scenario import equal
from support.wait import eventually

VALUE = "x" * 10_000


def fill(server, prefix, megabytes):
    send(server, [("SET", f"{prefix}:{i}", VALUE) for i in range(100 * megabytes)])


def server_with_room(options, megabytes, **more):
    server = new_server(options, **more)
    server.call("CONFIG", "SET", "maxmemory", int(server.info("memory")["used_memory"]) + (megabytes << 20))
    return server


@pytest.mark.extended
def test_a_flush_is_undone_although_old_and_new_keys_do_not_fit_together(options):
    server = server_with_room(options, 16, repl_backlog_size="1mb")
    fill(server, "old", 10)
    path, _ = back_up(options, server)
    moment, expected = covered_now(options, path), digest(server)
    server.call("FLUSHALL")
    fill(server, "new", 9)
    restore(options, path, server, "--until", moment, "--overwrite")
    equal(digest(server), expected)


@pytest.mark.parametrize("policy", ["noeviction", "allkeys-random"])
def test_a_copy_resumes_after_all_keys_have_changed(options, policy):
    source, target = new_server(options, repl_backlog_size=16384), server_with_room(options, 10, maxmemory_policy=policy)
    fill(source, "old", 6)
    follow(options, source, target).kill()
    source.call("FLUSHALL")
    fill(source, "new", 6)
    copy(options, source, target, says="nearly full")
    equal(digest(target), digest(source))


def test_a_target_above_its_limit_is_overwritten(options):
    source, target = new_server(options), server_with_room(options, 3)
    limit = target.info("memory")["maxmemory"]
    target.call("CONFIG", "SET", "maxmemory", 0)
    fill(target, "old", 5)
    target.call("CONFIG", "SET", "maxmemory", limit)
    send(source, [("SET", "key", 1), ("FUNCTION", "LOAD", LIBRARY)])
    copy(options, source, target, "--overwrite")
    equal(digest(target), digest(source))


def ways_to_overwrite(options, source, target):
    path, (changes, _) = backup(options, source), back_up(options, source)
    yield lambda **expected: restore(options, path, target, "--overwrite", **expected)
    yield lambda **expected: restore(options, changes, target, "--overwrite", **expected)
    yield lambda **expected: copy(options, source, target, "--overwrite", **expected)


TIERED, COMPRESSED = {"tiering_dir": "values", "tiering_max_size": "100mb"}, {"value_compression": "yes"}
TOO_LARGE = {
    "streams": (TIERED, lambda: [("XADD", i % 50, "*", "field", VALUE) for i in range(800)]),
    "huge": (TIERED, lambda: [("SETRANGE", "huge", 9 << 20, "x")]),
    "names": (TIERED, lambda: [("SET", f"{i}{VALUE}", "x" * 100) for i in range(800)]),
    "lists": (COMPRESSED, lambda: [("RPUSH", i, VALUE) for i in range(800)]),
    "random": (COMPRESSED, lambda: [("SET", i, os.urandom(10_000)) for i in range(800)]),
}


@pytest.mark.extended
@pytest.mark.parametrize("name", TOO_LARGE)
def test_data_that_must_stay_in_memory_is_refused_first(options, name):
    feature, writes = TOO_LARGE[name]
    source, target = new_server(options, **SOURCE), server_with_room(options, 4, **feature)
    send(source, writes())
    target.call("SET", "old", 1)
    for overwrite in ways_to_overwrite(options, source, target):
        overwrite(exit_code=1, says="but its maxmemory is")
        equal(target.call("KEYS", "*"), [b"old"])


@pytest.mark.extended
@pytest.mark.parametrize("feature", [TIERED, COMPRESSED])
def test_data_that_can_leave_the_memory_is_accepted(options, feature):
    source, target = new_server(options, **SOURCE), server_with_room(options, 6, **feature)
    fill(source, "new", 10)
    for overwrite in ways_to_overwrite(options, source, target):
        send(target, [("FLUSHALL",), ("SET", "old", 1)])
        overwrite()
        equal(target.call("DBSIZE"), 1000)


def test_a_missing_permission_is_found_first(options):
    source, target = new_server(options, **SOURCE), new_server(options)
    source.call("RPUSH", "new", 1)
    send(target, [("SET", "old", 1), ("ACL", "SETUSER", "default", "-restore")])
    for overwrite in ways_to_overwrite(options, source, target):
        overwrite(exit_code=1, says="The target is unchanged")
        equal(target.call("KEYS", "*"), [b"old"])


@pytest.mark.extended
def test_a_history_whose_peak_does_not_fit_is_refused_first(options):
    source, target = new_server(options, **SOURCE), server_with_room(options, 8)
    path, _ = back_up(options, source)
    fill(source, "kept", 4)
    send(source, [("RPUSH", "queue", VALUE), ("LPOP", "queue")] * 600)
    before_peak = covered_now(options, path)
    fill(source, "brief", 6)
    source.call("DEL", *source.call("KEYS", "brief:*"))
    after_peak = covered_now(options, path)
    fill(target, "own", 5)
    expected = digest(target)
    for chosen in ((), ("--match", "kept:*")):
        restore(options, path, target, "--until", after_peak, "--overwrite", *chosen, exit_code=1, says="while it replays the history")
        equal(digest(target), expected)
    restore(options, path, target, "--until", before_peak, "--overwrite")
    restore(options, path, target, "--until", after_peak, "--overwrite", "--match", "kept:*")
    equal(digest(target), digest(source))


@pytest.mark.parametrize("kind", ["history", "backup", "copy"])
def test_shared_functions_do_not_return_after_a_failover(options, kind):
    source, cluster = new_server(options, **SOURCE), EqualShards(options.server, 1)
    primary, replica = cluster.source, cluster.add_replica(cluster.source)
    send(source, [("SET", "key", 1), ("FUNCTION", "LOAD", LIBRARY)])
    for code in (LIBRARY.replace("42", "43"), LIBRARY.replace("lib", "later").replace("answer", "later")):
        primary.call("CLUSTER", "APPLY", "FUNCTION", "LOAD", code)
    if kind == "copy":
        copy(options, source, primary, "--overwrite")
    else:
        restore(options, backup(options, source) if kind == "backup" else back_up(options, source)[0], primary, "--overwrite")
    eventually(
        lambda: replica.info()["role"] == "master" or not replica.client()("CLUSTER", "FAILOVER"), 60, "the failover ends", interval_s=0.5
    )
    replica.call("CLUSTER", "APPLY", "CONFIG", "SET", "timeout", 0)  # the node has then applied all entries as a primary
    equal((replica.call("FCALL", "answer", 0), len(replica.call("FUNCTION", "LIST"))), (42, 1))
    equal([entry[3] for entry in replica.call("CLUSTER", "SHARED") if entry[1] == b"function"], [] if kind == "copy" else [b"lib"])


def test_nothing_does_not_overwrite_something(options):
    empty, full = new_server(options, **SOURCE), new_server(options)
    send(full, [("SET", "shop:1", 1)], database=3)
    expected = digest(full)
    copy(options, empty, full, "--overwrite", exit_code=1, says="swapped")
    restore(options, backup(options, empty), full, "--overwrite", exit_code=1, says="no keys to restore")
    empty.call("SET", "other", 1)
    copy(options, empty, full, "--overwrite", "--match", "shop:*", exit_code=1, says="swapped")
    copy(options, empty, full, "--overwrite", "--match", "new:*")
    equal(digest(full), expected)
    copy(options, empty, full, "--overwrite", "--match", "shop:*", "--discard-target")
    equal(digest(full), {})


def test_a_source_without_search_replaces_the_indexes(options):
    source, target = Server(options.reference, **SOURCE).start(), new_server(options)
    source.call("SET", "key", 1)
    target.call("FT.CREATE", "old", "SCHEMA", "a", "TAG")
    copy(options, source, target, "--overwrite")
    equal(target.call("FT._LIST"), [])
