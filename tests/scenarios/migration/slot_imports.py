"""The target of an atomic slot migration: what its replicas and its AOF get, and what the source may send."""

import os
import re

import pytest

from support.all_types import commands_of_every_type, differences
from support.cluster import node_id, nodes_seen_by
from support.dataset import Held, read_all
from support.resp import Error, encode
from support.scenario import ROOT, contains, equal, newer_servers, program_from

from support.shards import (SLOT, Shards, cut_replication, ended_migration, keys_in_slot, last_migration, owner_seen_by,
                            restore_replication)  # fmt: skip
from support.wait import eventually

LIBRARY = "#!lua name=library\nredis.register_function('answer', function() return 42 end)"

# Commands that reach replicas in another form than the client sent.
REWRITTEN = [
    "SET {b}set v EX 1000", "SETEX {b}setex 1000 v", "SET {b}getex v", "GETEX {b}getex EX 1000", "SET {b}expire v", "EXPIRE {b}expire 1000",
    "INCRBYFLOAT {b}float 1.5", "HINCRBYFLOAT {b}hash f 1.5", "HSET {b}hash g 1 h 2", "HEXPIRE {b}hash 1000 FIELDS 1 g",
    "HSETEX {b}hsetex EX 1000 FIELDS 1 f v", "SADD {b}spop a b c", "SPOP {b}spop", "XADD {b}stream MAXLEN ~ 5 * f v",
    "XGROUP CREATE {b}stream g 0", "XREADGROUP GROUP g c STREAMS {b}stream >", "RPUSH {b}list a b", "BLPOP {b}list 0", "PFADD {b}hll a",
    "PFCOUNT {b}hll",
]  # fmt: skip


def write_rewritten(server, suffix, database):
    with server.client() as client:
        client.ok("SELECT", database)
        for command in REWRITTEN:
            client.ok(*[word + suffix if word.startswith("{b}") else word for word in command.split()])
        client.ok(
            "EVAL",
            "redis.call('SET', KEYS[1], 1, 'EX', 1000) redis.call('SET', KEYS[2], 2, 'PX', 999999)",
            2,
            "{b}1" + suffix,
            "{b}2" + suffix,
        )


def contents(server, databases):
    """Keys, values, expiries and field expiries. A replica is read with READONLY."""

    class Reader:
        def client(self):
            client = server.client()
            client.ok("READONLY")
            return client

    held = read_all(Reader(), databases, Held.propagated)
    with Reader().client() as client:
        for (database, key), (content, _) in list(held.items()):
            if content[0] == "hash":
                fields = [field for field, _ in content[1]]
                client.ok("SELECT", database)
                held[database, key + b" fields"] = client.ok("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)
    return held


def has_begun(source):
    with source.client() as client:
        status = client("CLUSTER", "GETSLOTMIGRATIONS")
        if isinstance(status, Error):  # Redis
            status = client.ok("CLUSTER", "MIGRATION", "STATUS", "ALL")
    return any(
        state in job
        for job in status
        for state in (b"snapshotting", b"replicating", b"waiting-to-pause", b"send-bulk-and-stream", b"send-stream")
    )


def check_copies_of_import(options, source, databases=1, redis=False):
    shards = Shards(options.server, node_timeout_ms=2000, source=source, **({"cluster_databases": databases} if databases > 1 else {}))
    replica = shards.add_replica(shards.target)
    with shards.source.client() as client:
        client.ok("FUNCTION", "LOAD", LIBRARY)
        assert not any(isinstance(reply, Error) for reply in client.pipeline(command for _, command in commands_of_every_type("{b}")))
    for database in range(databases):
        write_rewritten(shards.source, "before", database)
    shards.target.call("CLIENT", "PAUSE", 60_000, "WRITE")  # keeps the migration open for more writes
    shards.target.call("CLUSTER", "MIGRATION", "IMPORT", SLOT, SLOT)
    eventually(lambda: has_begun(shards.source), 30, "the source has taken its snapshot")
    for database in range(databases):
        write_rewritten(shards.source, "during", database)
    keys = keys_in_slot(shards.source)
    shards.target.call("CLIENT", "UNPAUSE")
    equal(ended_migration(shards.target), ("success", ""))
    shards.wait_until_agreed()
    shards.wait_until_replicas_have_all()
    equal(keys_in_slot(shards.target), keys)
    expected = contents(shards.target, databases)
    assert expected[0, b"{b}setduring"][1] > 0, "the key has lost its expiry"
    equal(differences(contents(replica, databases), expected), "", "the replica")
    functions = shards.target.call("FUNCTION", "LIST")
    equal(len(functions), int(redis), "only Redis sends its functions along")
    equal(replica.call("FUNCTION", "LIST"), functions)
    equal(replica.info("stats")["unexpected_error_replies"], "0")
    replica.kill()
    shards.target.kill()
    shards.target.start()
    shards.wait_until_agreed()
    equal(differences(contents(shards.target, databases), expected), "", "the AOF")
    equal(shards.target.call("FUNCTION", "LIST"), functions)


@pytest.mark.extended
def test_replica_and_aof_get_an_import_from_tessera(options):
    check_copies_of_import(options, options.server, databases=2)


@pytest.mark.extended
def test_replica_and_aof_get_an_import_from_valkey(options):
    valkey = program_from("TESSERA_VALKEY")
    check_copies_of_import(options, valkey, databases=2)


@pytest.mark.extended
def test_replica_and_aof_get_an_import_from_redis(options):
    redis = program_from("TESSERA_REDIS_8")
    check_copies_of_import(options, redis, redis=True)


@pytest.mark.parametrize("rule", ["+@node", "+psync"], ids=["category", "long_rule"])
def test_the_node_user_of_the_manual_moves_slots(options, rule):
    check_node_user_moves_slots(options, options.server, rule)


@pytest.mark.against("valkey")
def test_the_node_user_of_the_manual_moves_slots_to_and_from_valkey(options):
    check_node_user_moves_slots(options, options.reference, "+psync")


def check_node_user_moves_slots(options, other, with_rule):
    with open(os.path.join(ROOT, "docs/guides/users.md")) as page:
        rules = next(line.split() for line in re.findall(r"^ *user node (.*)$", page.read(), re.M) if with_rule in line)
    password = next(rule[1:] for rule in rules if rule.startswith(">"))
    shards = Shards(options.server, target=other, cluster_databases=2)
    for server in shards.servers:
        server.call("ACL", "SETUSER", "node", *rules)
        server.call("CONFIG", "SET", "masteruser", "node", "masterauth", password)
    with shards.source.client() as client:
        client.pipeline(command for _, command in commands_of_every_type("{b}") if not command[0].startswith("AR"))
    for name, begin in (("out", shards.begin_move), ("back", lambda: shards.target.call("CLUSTER", "MIGRATION", "IMPORT", SLOT, SLOT))):
        hold = other == options.server or name == "back"  # a Valkey target would not wait
        if hold:
            shards.target.call("CLIENT", "PAUSE", 60_000, "WRITE")
        else:
            write_rewritten(shards.source, name, 1)
        keys = keys_in_slot(shards.source)
        begin()
        if hold:
            eventually(lambda: has_begun(shards.source), 30, "the source has taken its snapshot")
            write_rewritten(shards.source, name, 1)
            shards.target.call("CLIENT", "UNPAUSE")
        equal(ended_migration(shards.source), ("success", ""))
        shards.wait_until_agreed()
        equal((keys_in_slot(shards.target), shards.target.call("ACL", "LOG"), shards.source.call("ACL", "LOG")), (keys, [], []))
        shards.source, shards.target = shards.target, shards.source


def establish(shards, user=None):
    """A connection that plays the source of an import of SLOT."""
    link = shards.target.client()
    if user:
        link.ok("AUTH", user, "any")
    link.ok("CLUSTER", "SYNCSLOTS", "ESTABLISH", "SOURCE", node_id(shards.source), "NAME", os.urandom(20).hex(), "SLOTSRANGE", SLOT, SLOT)
    return link


def send(link, *commands):
    link.socket.sendall(b"".join(encode(command.split() if isinstance(command, str) else command) for command in commands))


def test_a_cancelled_import_leaves_nothing_in_replica_and_aof(options):
    shards = Shards(options.server, cluster_databases=2)
    replica = shards.add_replica(shards.target)
    with establish(shards) as link:
        send(link, "SELECT 1", "SET {b}other v", "SELECT 0", "MULTI", "SET {b}1 v PXAT 4000000000000", "RPUSH {b}2 a", "EXEC")
        eventually(lambda: keys_in_slot(replica) == 2, 30, "the replica has the keys")
        contains(shards.target.client()("CLUSTER", "FLUSHSLOT", SLOT), b"import in progress")
        equal(shards.target.call("CLUSTER", "MIGRATION", "CANCEL", "ALL"), 1)

    def holds_nothing(server):
        with server.client() as client:
            return client.pipeline([["CLUSTER", "COUNTKEYSINSLOT", SLOT], ["SELECT", 1], ["CLUSTER", "COUNTKEYSINSLOT", SLOT]]) == [
                0,
                b"OK",
                0,
            ]

    eventually(lambda: holds_nothing(replica), 30, "the replica drops the keys")
    shards.target.kill()
    shards.target.start()
    eventually(lambda: holds_nothing(shards.target), 30, "the AOF brings none back")


def test_an_import_changes_only_its_slots_and_only_with_permission(options):
    shards = Shards(options.server, cluster_databases=2)
    target = shards.target
    target.call("SET", "c", "kept")
    target.call("FUNCTION", "LOAD", LIBRARY)
    target.call("ACL", "SETUSER", "link", "on", "nopass", "+cluster|syncslots")
    target.call("ACL", "SETUSER", "some", "on", "nopass", "+@all", "~{b}some*")
    own_slot = target.call("CLUSTER", "KEYSLOT", "c")
    attempts = [
        ("link", ["SET c changed"], "not part of the import"), ("link", ["FLUSHALL"], "only keys of its slots"),
        ("link", ["SET {b}k v"], "NOPERM"), ("some", ["SET {b}k v"], "NOPERM"),
        (None, ["SET {b}k v", "RENAME {b}k c"], "not part of the import"), (None, ["MULTI", "DEL c", "EXEC"], "not part of the import"),
        (None, ["RPUSH {b}l 1", "SORT {b}l STORE c"], "not part of the import"), (None, ["FLUSHDB"], "only keys of its slots"),
        (None, [f"CLUSTER FLUSHSLOT {own_slot}"], "only keys of its slots"), (None, ["TRIMSLOTS RANGES 1 0 16383"], "only keys of its slots"),
        (None, [f"CLUSTER SETSLOT {own_slot} STABLE"], "only keys of its slots"), (None, ["PUBLISH channel m"], "only keys of its slots"),
        (None, [["EVAL", "redis.call('DEL', 'c')", 1, "{b}k"]], "scripts"), (None, ["FUNCTION FLUSH"], "functions"),
    ]  # fmt: skip
    for user, commands, reason in attempts:
        with establish(shards, user) as link:
            send(link, *commands, "SET {b}after v")
            assert link.at_end(10), f"{commands} did not end the import"
        state, message = ended_migration(target)
        equal(state, "failed")
        contains(message, reason)
        eventually(lambda: keys_in_slot(target) == 0, 30, "no key of the import stays")
        equal((target.call("GET", "c"), target.call("FCALL", "answer", 0)), (b"kept", 42), str(commands))


def test_moving_a_slot_needs_access_to_all_databases(options):
    shards = Shards(options.server, cluster_databases=2)
    shards.source.call("ACL", "SETUSER", "one", "on", "nopass", "+@all", "~*", "db=1")
    with shards.source.client() as client:
        client.ok("AUTH", "one", "any")
        client.ok("SELECT", 1)
        target = node_id(shards.target)
        for command in (f"MIGRATESLOTS SLOTSRANGE {SLOT} {SLOT} NODE {target}", "CANCELSLOTMIGRATIONS", "MIGRATION IMPORT 6000 6000",
                        f"FLUSHSLOT {SLOT}", f"SYNCSLOTS ESTABLISH SOURCE {target} NAME {'a' * 40} SLOTSRANGE 6000 6000"):  # fmt: skip
            contains(client("CLUSTER", *command.split()), b"NOPERM", command)


def test_an_import_does_not_become_part_of_a_busy_script(options):
    """The script has turned off replication for its own writes."""
    shards = Shards(options.server, busy_reply_threshold=10)
    replica = shards.add_replica(shards.target)
    with establish(shards) as link, shards.target.client() as runner, shards.target.client() as other:
        runner.send("EVAL", "redis.set_repl(redis.REPL_NONE) while true do end", 0)
        eventually(lambda: isinstance(other("PING"), Error), 30, "the script is busy")
        send(link, "MULTI", "SET {b}k v", "EXEC")
        for _ in range(3):  # the link has been read by then
            contains(other("PING"), b"BUSY")
        other.ok("SCRIPT", "KILL")
        contains(runner.read(), b"killed")
        eventually(lambda: keys_in_slot(replica) == 1, 10, "the replica has the key")


@pytest.mark.extended
def test_the_source_keeps_the_slot_while_an_electable_replica_lacks_it(options):
    shards = Shards(options.server, node_timeout_ms=2000)
    replica = shards.add_replica(shards.target)
    shards.source.call("SET", "{b}k", "v")
    cut_replication(replica)
    shards.begin_move()
    state, message = ended_migration(shards.source)
    equal(state, "failed")
    contains(message, f"replica {node_id(replica)} has not confirmed")
    equal((shards.source.call("GET", "{b}k"), owner_seen_by(shards.target)), (b"v", node_id(shards.source)))

    shards.begin_move()
    eventually(lambda: last_migration(shards.target)["state"] == b"waiting-for-paused", 30, "the target waits for its replica")
    shards.source.call("SET", "{b}meanwhile", "writes go on")
    restore_replication(replica)
    equal(ended_migration(shards.source), ("success", ""))
    shards.fail_over(shards.target, replica)
    equal(replica.call("MGET", "{b}k", "{b}meanwhile"), [b"v", b"writes go on"])


@pytest.mark.extended
def test_other_sources_keep_the_slot_too(options):
    for source in newer_servers():
        shards = Shards(options.server, node_timeout_ms=2000, source=source)
        cut_replication(shards.add_replica(shards.target))
        shards.source.call("SET", "{b}k", "v")
        shards.target.call("CLUSTER", "MIGRATION", "IMPORT", SLOT, SLOT)
        contains(ended_migration(shards.target)[1], "has not confirmed")
        equal((shards.source.call("APPEND", "{b}k", "v"), owner_seen_by(shards.target)), (2, node_id(shards.source)))


def test_keys_that_expire_or_are_evicted_during_a_move_stay_away(options):
    shards = Shards(options.server)
    source, target, replica = shards.source, shards.target, shards.add_replica(shards.target)
    source.call("MSET", "{b}kept", 1, "{b}expires", 2)
    source.call("SET", "{b}evicted", 3, "EX", 1000)
    source.call("HSET", "{b}hash", "kept", 1, "expires", 2)
    target.call("CLIENT", "PAUSE", 60_000, "WRITE")
    shards.begin_move()
    eventually(lambda: has_begun(source), 30, "the source has taken its snapshot")
    source.call("PEXPIRE", "{b}expires", 1)
    source.call("HPEXPIRE", "{b}hash", 1, "FIELDS", 1, "expires")
    source.call("EVAL", "redis.set_repl(redis.REPL_REPLICA) redis.call('SET', KEYS[1], 4)", 1, "{b}unlogged")
    source.call("CONFIG", "SET", "maxmemory-policy", "volatile-random", "maxmemory", 1)
    eventually(lambda: keys_in_slot(source) == 3 and source.call("HLEN", "{b}hash") == 1, 30, "they are gone at the source")
    target.call("CLIENT", "UNPAUSE")
    equal(ended_migration(source), ("success", ""))
    shards.wait_until_agreed()
    shards.wait_until_replicas_have_all()
    equal((sorted(target.call("KEYS", "*")), target.call("HKEYS", "{b}hash")), ([b"{b}hash", b"{b}kept", b"{b}unlogged"], [b"kept"]))
    equal(differences(contents(replica, 1), contents(target, 1)), "")


def test_a_full_target_fails_the_import_instead_of_evicting_its_keys(options):
    shards = Shards(options.server, maxmemory_policy="allkeys-random")
    shards.source.call("EVAL", "for i = 1, 300 do redis.call('SET', '{b}' .. i, string.rep('v', 100000)) end", 1, "b")
    shards.target.call("CONFIG", "SET", "maxmemory", int(shards.target.info("memory")["used_memory"]) + 10_000_000)
    shards.begin_move()
    equal(ended_migration(shards.source)[0], "failed")
    contains(ended_migration(shards.target)[1], "OOM")
    equal(keys_in_slot(shards.source), 300)


@pytest.mark.extended
def test_a_failed_replica_is_waited_for_but_not_one_that_never_stands(options):
    shards = Shards(options.server, node_timeout_ms=2000)
    replica = shards.add_replica(shards.target)
    id = node_id(replica)
    shards.source.call("SET", "{b}k", "v")
    replica.stop()
    eventually(lambda: nodes_seen_by(shards.target)[id].failed, 60, "the replica has failed")
    shards.begin_move()
    equal(ended_migration(shards.source)[0], "failed")
    replica.cont()
    replica.call("CONFIG", "SET", "cluster-replica-no-failover", "yes")
    eventually(lambda: "nofailover" in nodes_seen_by(shards.target)[id].flags, 30, "the target knows")
    shards.wait_until_replicas_online()
    cut_replication(replica)
    shards.move()


def test_a_replica_behind_address_translation_confirms_too(options):
    shards = Shards(options.server, replica_announce_port=1)
    replica = shards.add_replica(shards.target)
    shards.source.call("SET", "{b}k", "v")
    shards.move()
    equal(keys_in_slot(replica), 1)
