"""Copies that change the numbers of databases, or that merge several sources or databases."""

import random

import pytest

from support.backups import LIBRARY, new_server, send
from support.cluster_tool import tool
from support.copies import SOURCE, EqualShards, arrives, assert_untouched, compare, contents, copy, cut_over, follow
from support.scenario import equal
from support.wait import eventually


def servers(options, count, **more):
    return [new_server(options, **{**SOURCE, **more}) for _ in range(count)]


def gets_keys(target, *keys):
    eventually(lambda: sorted(target.call("KEYS", "*")) == sorted(key.encode() for key in keys), 60, f"the target has {keys}")


@pytest.mark.extended
def test_databases_in_urls(options):
    source, target = servers(options, 2)
    send(source, [("SET", "zero", 1), ("COPY", "zero", "three", "DB", 3)])
    for of_source, of_target, keys in (
        ("", "/0", [(0, b"zero"), (3, b"three")]),
        ("/3", "", [(3, b"three")]),
        ("/3", "/0", [(0, b"three")]),
        ("/0", "/5", [(5, b"zero")]),
    ):
        target.call("FLUSHALL")
        for command in ("copy", "compare"):
            output = tool(options.server, command, f"redis://{source.address}{of_source}", f"redis://{target.address}{of_target}")
            equal("Only database" in output, bool(of_source))
        equal(sorted(contents(target)), keys)
    copy(options, source, f"{target.address}/5", "--overwrite", exit_code=1, says="has keys in database 3")
    copy(options, source, target, "--map-db", "3:16", "--overwrite", exit_code=1, says="no database 16")
    copy(options, source, f"{target.address}/0", "--overwrite", exit_code=1, says="also delete keys in database 5")
    copy(options, source, target, "--map-db", "3:4", "--overwrite", exit_code=1, says="also delete keys in database 5")
    for text, *arguments in (
        ("not FROM:TO", "--map-db", "3"),
        ("twice", "--map-db", "3:0", "--map-db", "3:1"),
        ("not copied", "--db", 0, "--map-db", "3:0"),
        ("twice", "--from", source.address),
        ("too many operands", source.address),
    ):
        copy(options, source, target, *arguments, exit_code=2, says=text)


@pytest.mark.extended
def test_sources_in_their_own_databases_resume(options):
    (a, b), target = servers(options, 2), EqualShards(options.server, 2, cluster_databases=4)
    chosen = ("--db", 0, "--db", 1, "--map-db", f"{b.address}=0:2", "--map-db", f"{b.address}=1:3")
    for source in (a, b):
        source.call("MSET", "n", source.port, "moved", 1)
    follower = follow(options, [a, b], target, *chosen)
    follower.kill()
    target.move_atomically(3000, 4000, target.target)
    for source in (a, b):
        send(source, [("INCR", "n"), ("MOVE", "moved", 1), ("COPY", "n", "copied", "DB", 1)])
    a.call("FLUSHDB")
    follower.start().reports()
    equal(follower.output().count("Reading a snapshot"), 2)
    b.call("SWAPDB", 0, 1)
    follower.reports("SWAPDB").reports()
    cut_over(options, a, target, "--db", 0, "--db", 1, exit_code=1, says="give the same")
    cut_over(options, [b, a], target, *chosen)
    equal(contents(target), contents(a) | {(db + 2, key): value for (db, key), value in contents(b).items()})
    copy(options, b, target, "--overwrite", exit_code=1, says="has been cut over")


def test_a_name_that_exists_twice_is_refused(options):
    a, b, target = servers(options, 3)
    for source in (a, b):
        source.call("SET", "twice", source.port)
    copy(options, [a, b], target, exit_code=1, says='the key "twice" is both in')
    compare(options, [a, b], target, exit_code=1, says='"twice": in several sources')
    b.call("COPY", "twice", "twice", "DB", 1)
    copy(options, b, target, "--map-db", "1:0", "--dry-run", exit_code=1, says=f"and in database 1 of {b.address}")
    a.call("FUNCTION", "LOAD", LIBRARY)
    send(b, [("FLUSHALL",), ("FUNCTION", "LOAD", LIBRARY.replace("42", "43"))])
    copy(options, [a, b], target, exit_code=1, says='library "lib" differs')
    assert_untouched(target)

    b.call("FUNCTION", "FLUSH")
    follower = follow(options, [a, b], target)
    b.call("SET", "twice", "later")
    follower.ends('the key "twice" is both in', exit_code=1)
    equal(target.call("GET", "twice"), a.call("GET", "twice"))
    b.call("RENAME", "twice", "once")
    copy(options, [a, b], target)
    equal(contents(target), contents(a) | contents(b))


@pytest.mark.extended
@pytest.mark.parametrize("how", [(), ("--scan",)], ids=["psync", "scan"])
def test_a_source_deletes_only_its_own_keys(options, how):
    a, b, target = servers(options, 3, notify_keyspace_events="EA", save="")
    send(a, [("SADD", "a", 1), ("RPUSH", "passed", 1), ("FUNCTION", "LOAD", LIBRARY)])
    b.call("SADD", "b", 2)
    target.call("SET", "stale", 1)
    follower = follow(options, [a, b], target, "--overwrite", *how)
    gets_keys(target, "a", "b", "passed")
    a.call("LPOP", "passed")
    gets_keys(target, "a", "b")
    send(b, [("SUNIONSTORE", "passed", "a", "b"), ("DEL", "a", "b")])
    gets_keys(target, "a", "passed")
    equal(target.call("SMEMBERS", "passed"), [b"2"])
    send(b, [("FUNCTION", "FLUSH"), ("FLUSHALL",), ("SET", "flushed", 1)])
    gets_keys(target, "a", "flushed")
    b.kill()
    b.start().call("SET", "restarted", 1)
    gets_keys(target, "a", "restarted")
    equal(target.call("FCALL", "answer", 0), 42)

    follower.kill()
    b.call("RENAME", "restarted", "resumed")
    follower.start().reports()
    cut_over(options, [a, b], target, says="2 keys compared")
    follower.ends()
    equal(contents(target), contents(a) | contents(b))


def test_keys_move_between_merged_databases(options):
    source, target, chance = new_server(options, **SOURCE), EqualShards(options.server, 1).source, random.Random(1)
    follower, places, commands = follow(options, source, target, "--map-db", "1:0"), dict.fromkeys("abcdef", 0), []
    for i in range(300):
        key = chance.choice(list(places))
        commands += [("SELECT", places[key]), ("RPUSH", key, i), ("RPOPLPUSH", key, f"log:{places[key]}")][: chance.choice((2, 3))]
        places[key] = 1 - places[key]
        commands.append(("FLUSHDB",) if i == 100 else ("MOVE", key, places[key]))
    send(source, [*commands, ("SET", "end", 1)])
    arrives(target, "end", b"1")
    equal(contents(target), {(0, key): value for (_, key), value in contents(source).items()})
    equal(follower.output().count("Reading a snapshot"), 1)


def test_a_late_deletion_is_no_conflict(options):
    source, target = servers(options, 2, notify_keyspace_events="EA")
    send(source, [("SET", "key", 1)], database=1)
    follower = follow(options, source, target, "--map-db", "1:0", "--scan")
    send(source, [("MOVE", "key", 0)], database=1)  # a scan reads the lower database first
    follower.reports("has moved to another source or database").reports()
    equal(contents(target), contents(source))
