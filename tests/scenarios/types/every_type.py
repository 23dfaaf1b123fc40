"""Every data type in server/types/ works with the features that all types share. The values come from support/samples/."""

import random

import pytest

from chaos.arguments import Arguments
from chaos.commands import defines_an_index
from support.all_types import link_is_up, wait_until_caught_up
from support.process import Server, run
from support.rdb import sign_dump
from support.resp import Error
from support.samples import SAMPLES
from support.scenario import contains, equal, like_redis_7
from support.shards import SLOT, Shards
from support.wait import eventually

SETTINGS = {
    "type": None,  # only the sample with this KEY
}

DEBUG = {"enable_debug_command": "yes", "repl_diskless_sync_delay": 0}
PREFIX = "{b}"  # of the keys in SLOT


def samples(options):
    return [sample for sample in SAMPLES if options.type in (None, sample.KEY)]


def create(server, commands):
    with server.client(timeout_s=120) as client:
        equal([reply for reply in client.pipeline(list(commands)) if isinstance(reply, Error)][:1], [])


def keys_of(sample):
    """The two keys that the sample's templates use."""
    return f"{PREFIX}{sample.KEY}:0", f"{PREFIX}{sample.KEY}:1"


def fill(options, server):
    for sample in samples(options):
        large, small = keys_of(sample)
        kept = f"{PREFIX}{sample.KEY}:kept"
        create(server, [*sample.large(large), *sample.small(small), *sample.small(kept), ("PEXPIREAT", kept, 2**42)])
        create(server, [("COPY", large, f"{large}:copy")])


def change(options, server, rounds=4, seed=1):
    """Sends every write command of each type. Some of them fail, as they may."""
    chance = random.Random(seed)
    templates = [template for sample in samples(options) for template in sample.TEMPLATES.values()]
    with server.client(timeout_s=120) as client:
        for template in templates * rounds:
            client.pipeline(Arguments(chance, PREFIX, None, 1, 1).commands(template))


def digest(server):
    return server.call("DEBUG", "DIGEST")


def test_every_write_command_has_a_template(options):
    with Server(options.server).start().client(protocol=3) as client:
        names = [
            name for module in client.ok("MODULE", "LIST") for name in client.ok("COMMAND", "LIST", "FILTERBY", "MODULE", module[b"name"])
        ]
        writes = {entry[0].decode().lower() for entry in client.ok("COMMAND", "INFO", *names) if b"write" in entry[2]}
    writes = {name for name in writes if not defines_an_index(name)}
    assert writes
    equal(sorted(writes - {name for sample in SAMPLES for name in sample.TEMPLATES}), [])


@pytest.mark.extended
def test_commands_on_keys_of_any_type(options):
    server = Server(options.server, **DEBUG).start()
    fill(options, server)
    with server.client() as client:
        for sample in samples(options):
            for key in keys_of(sample):
                equal(client("TYPE", key), sample.TYPE)
                assert key.encode() in client.ok("SCAN", 0, "COUNT", 1000, "TYPE", sample.TYPE)[1]
                equal(client("GET", key).code, "WRONGTYPE")
                client.ok("RESTORE", "restored", 0, client.ok("DUMP", key), "REPLACE")
                client.ok("COPY", key, "copy", "REPLACE")
                client.ok("RENAME", "copy", "renamed")
                equal(len(set(client.ok("DEBUG", "DIGEST-VALUE", key, "restored", "renamed"))), 1, key)
            large, small = keys_of(sample)
            assert client.ok("MEMORY", "USAGE", large) > 300_000 > 10 * client.ok("MEMORY", "USAGE", small) > 0
        copies = [f"{keys_of(sample)[0]}:copy" for sample in samples(options)]
        before = client.ok("DEBUG", "DIGEST-VALUE", *copies)
        change(options, server)
        equal(client("DEBUG", "DIGEST-VALUE", *copies), before, "copies after their originals changed")


def test_truncated_payloads_are_refused(options):
    server = Server(options.server).start()
    for sample in samples(options):
        create(server, sample.small(sample.KEY))
        body = server.call("DUMP", sample.KEY)[:-10]
        cuts = sorted({*range(1, len(body), 1 + len(body) // 150), len(body) - 1})
        # A 0 ends the items, so the second form reaches the type's own reader.
        damaged = [form for cut in cuts for form in (body[:cut], body[:cut] + b"\0") if form != body]
        with server.client() as client:
            replies = client.pipeline([("RESTORE", "damaged", 0, sign_dump(form)) for form in damaged])
        equal([reply for reply in replies if not reply.startswith(b"ERR Bad data format")], [], sample.KEY)


@pytest.mark.release
def test_files_hold_the_same(options):
    for settings in ({"save": "900 1"}, {"appendonly": "yes"}, {"appendonly": "yes", "aof_use_rdb_preamble": "no"}):
        server = Server(options.server, **DEBUG, **settings).start()
        fill(options, server)
        if "appendonly" in settings:
            server.call("BGREWRITEAOF")
            eventually(lambda: server.info("persistence")["aof_rewrite_in_progress"] == "0", 60, "the rewrite ends")
        change(options, server)
        expected = digest(server)
        equal(server.terminate(), 0)
        equal(digest(server.start()), expected, str(settings))
        if "save" in settings:
            contains(run([options.server, "--check-rdb", server.path("dump.rdb")]), "RDB looks OK")


@pytest.mark.extended
def test_a_snapshot_ignores_later_changes(options):
    server = Server(options.server, **DEBUG).start()
    fill(options, server)
    expected = digest(server)
    server.call("CONFIG", "SET", "rdb-key-save-delay", 1_000_000 // int(server.call("DBSIZE")))
    server.call("BGSAVE")
    change(options, server)
    assert digest(server) != expected
    eventually(lambda: server.info("persistence")["rdb_bgsave_in_progress"] == "0", 60, "the save ends")
    server.kill()
    equal(digest(server.start()), expected)


@pytest.mark.release
def test_replicas_hold_the_same_while_memory_is_compacted(options):
    primary = Server(options.server, compaction_stress="yes", value_compression="yes", value_compression_stress="yes", **DEBUG).start()
    fill(options, primary)
    replica = Server(options.server, replicaof=[primary.host, primary.port], **DEBUG).start()
    for seed in range(3):
        change(options, primary, seed=seed)
        moved = int(primary.info("stats")["active_defrag_hits"])
        eventually(lambda: int(primary.info("stats")["active_defrag_hits"]) > moved, 60, "blocks move")
        wait_until_caught_up(primary, replica)
        equal(digest(replica), digest(primary))
    equal(primary.info("stats")["sync_full"], "1")
    equal(replica.info("stats")["unexpected_error_replies"], "0")


def test_a_replica_without_the_type_cannot_follow(options):
    primary = Server(options.server, repl_diskless_sync_delay=0).start()
    replica = Server(options.reference, replicaof=[primary.host, primary.port], **like_redis_7(options.reference)).start()
    eventually(lambda: link_is_up(replica), 60, "the replica follows")
    for sample in samples(options):
        create(primary, sample.small(sample.KEY))
        if "Disconnecting replica" not in primary.log():
            eventually(lambda: not link_is_up(replica), 60, "the replica is disconnected")
            contains(primary.log(), "which it does not support")
        with primary.client() as client:
            contains(client("PSYNC", "?", -1), b"which this replica does not support", sample.KEY)
        primary.call("FLUSHALL")
    primary.call("SET", "plain", 1)
    eventually(lambda: link_is_up(replica) and replica.call("GET", "plain") == b"1", 60, "it follows again")


@pytest.mark.release
def test_both_kinds_of_slot_migration(options):
    shards = Shards(options.server, **DEBUG)
    replica = shards.add_replica(shards.target)
    fill(options, shards.source)
    twin = Server(options.server, **DEBUG).start()
    fill(options, twin)
    shards.move()
    wait_until_caught_up(shards.target, replica)
    equal([digest(shards.target), digest(replica)], [digest(twin)] * 2, "after an atomic migration")

    shards.wait_until_agreed()
    shards.source, shards.target = shards.target, shards.third
    shards.open_slot()
    shards.migrate(*shards.source.call("CLUSTER", "GETKEYSINSLOT", SLOT, 1000))
    shards.close_slot()
    equal(digest(shards.target), digest(twin), "after MIGRATE")


def test_values_are_evicted(options):
    server = Server(options.server, maxmemory_policy="allkeys-random").start()
    fill(options, server)
    server.call("CONFIG", "SET", "maxmemory", 1)
    eventually(lambda: server.call("DBSIZE") == 0, 60, "all keys are evicted")
