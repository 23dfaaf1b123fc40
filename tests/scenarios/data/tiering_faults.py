"""The disk of tiering-dir is damaged, full or hung."""

import os
import random

import pytest

from chaos.mix import Mix, Vocabulary
from support import http
from support.backups import new_server, send
from support.group import Group
from support.ports import free_port
from support.proxy_port import ProxiedShards, connect
from support.scenario import contains, equal
from support.shards import ended_migration, keys_in_slot
from support.slow_disk import HUNG, SlowDisks
from support.tiering import (
    ALL_COLD,
    check_values,
    cold_server,
    damage,
    figure,
    file_of,
    fill,
    fill_until_refused,
    tiered_server,
    wait_until_written,
)
from support.volume import Volume
from support.wait import eventually

SETTINGS = {"rounds": 15, "seed": 1}
TEXT = b"precious"


@pytest.mark.sanitized
def test_a_damaged_value_is_never_used(options):
    writes = [("HSET", "bad", "field", TEXT), ("RPUSH", "names", "bad"), ("FT.CREATE", "old", "SCHEMA", "field", "TEXT"), ("SAVE",)]
    server = cold_server(options, writes, repl_diskless_sync_delay=0, search_timeout=0)
    client, repair = server.client(), damage(server, TEXT)
    for command in [
        "HGETALL bad",
        "HSET bad other 1",
        "DUMP bad",
        "SORT names BY *->field ALPHA",
        "SORT names BY nosort GET *->field STORE sorted",
        "EVAL return(redis.call('HLEN','bad')) 0",
        "FT.SEARCH old precious",
        "FT.AGGREGATE old * LOAD *",
        "FT.GET old bad",
        "DEBUG DIGEST",
        "DEBUG OBJECT bad",
    ]:
        contains(str(client(*command.split())), "IOERR", command)
    equal(client.pipeline([("MULTI",), ("DEL", "names"), ("HLEN", "bad"), ("EXEC",)])[-1].code, "EXECABORT")
    saved = os.stat(server.path("dump.rdb")).st_ino
    equal((client("SAVE").code, os.stat(server.path("dump.rdb")).st_ino), ("ERR", saved))
    replica = new_server(options, replicaof=[server.host, server.port])
    eventually(lambda: "trying again" in replica.log(), 30, "the synchronisation fails")
    equal((replica.call("DBSIZE"), figure(server, "damaged_records")), (0, 1))
    contains(server.log(), "cannot read the key 'bad'")
    client.ok("FT.CREATE", "new", "SCHEMA", "field", "TEXT")
    eventually(lambda: "IOERR" in str(client("FT.INFO", "new")), 30, "the index reports the document")

    repair()
    eventually(lambda: client("FT.SEARCH", "new", TEXT) == [1, b"bad", [b"field", TEXT]], 30, "the document is indexed")
    eventually(lambda: replica.info()["master_link_status"] == "up", 30, "the replica has loaded")
    equal(replica.call("HGET", "bad", "field"), TEXT)


def test_a_damaged_key_can_be_deleted_while_saves_fail(options):
    server = cold_server(options, [("SET", "bad", TEXT)], save="3600 1")
    client = server.client()
    damage(server, TEXT)
    client.ok("BGSAVE")
    eventually(lambda: b"MISCONF" in client("SET", "key", 1), 30, "the save has failed")
    equal((client("DEL", "bad"), client("SAVE"), client("SET", "key", 1)), (1, b"OK", b"OK"))


def test_a_damaged_value_neither_migrates_nor_splits_a_transaction(options):
    cluster = ProxiedShards(options.server, **ALL_COLD)
    cluster.source.call("SET", "b", TEXT)
    wait_until_written(cluster.source)
    damage(cluster.source, TEXT)
    client = connect(cluster.target)
    contains(str(client.pipeline([("MULTI",), ("SET", "a", 1), ("COPY", "b", "{b}2"), ("APPEND", "{b}2", 1), ("EXEC",)])[-1]), "IOERR")
    equal(client("EXISTS", "a"), 0)
    cluster.begin_move()
    contains(ended_migration(cluster.source)[1], "IOERR")
    equal(keys_in_slot(cluster.source), 1)
    client.ok("SET", "b", "new")
    cluster.move()


@pytest.mark.release
def test_a_damaged_primary_hands_over_and_is_repaired(options):
    with Group(options.server, cluster_node_timeout=2000, repl_diskless_sync_delay=0, **ALL_COLD) as group:
        group.wait_until_settled()
        damaged = group.primary()
        send(damaged, [("SET", "key", TEXT), ("WAIT", 2, 0)])
        wait_until_written(damaged)
        damage(damaged, TEXT)
        equal(damaged.client()("GET", "key").code, "IOERR")
        eventually(lambda: group.primary() is not damaged, 60, "it has handed over")
        group.primary().call("APPEND", "key", "!")
        eventually(lambda: damaged.client()("GET", "key") == TEXT + b"!", 60, "it has the value again")


@pytest.mark.release
def test_a_hanging_read_delays_only_its_client(options):
    disks, port = SlowDisks(), free_port()
    server = cold_server(options, [("SET", "cold", TEXT)], prefix=disks.prefix, metrics_port=port)
    disks.slow_down(server, read_s=HUNG)
    waiting = server.client()
    waiting.send("GET", "cold")
    eventually(lambda: figure(server, "waiting_clients") == 1, 30, "the server replies while that client waits")
    equal(server.call("INCR", "counter"), 1)
    contains(str(waiting.read()), "IOERR The disk of tiering-dir does not respond")
    eventually(lambda: "tiering-dir" in str(http.get(port, "/readyz")), 30, "the node is not ready")
    disks.heal(server)
    eventually(lambda: waiting("GET", "cold") == TEXT and server.info()["tiering_status"] == "ok", 30, "the disk works again")


def test_a_waiting_write_outlives_its_client_and_its_primary(options):
    disks = SlowDisks()
    primary = cold_server(options, [("SET", "cold", TEXT)], prefix=disks.prefix, repl_diskless_sync_delay=0)
    replica = new_server(options, replicaof=[primary.host, primary.port], prefix=disks.prefix, **ALL_COLD)
    send(primary, [("INCR", "counter"), ("WAIT", 1, 0)])
    wait_until_written(replica)
    for server in (primary, replica):
        disks.slow_down(server, read_s=HUNG)
    with primary.client() as client:
        client.send("APPEND", "cold", "!")
    eventually(lambda: figure(primary, "waiting_clients") == 1, 30, "the write waits")
    disks.heal(primary)
    eventually(lambda: figure(replica, "waiting_clients") == 1, 30, "the stream waits")
    primary.kill()
    disks.heal(replica)
    eventually(lambda: replica.call("GET", "cold") == TEXT + b"!", 30, "the replica has the write")


@pytest.mark.release
def test_a_hanging_write_evicts_nothing(options):
    disks = SlowDisks()
    server = tiered_server(options, prefix=disks.prefix, maxmemory_policy="allkeys-lru")
    server.call("RPUSH", "cold", "first", bytes(100_000))
    disks.slow_down(server, write_s=HUNG)
    stored, error = fill_until_refused(server)
    equal((error.code, server.info()["tiering_status"]), ("IOERR", "hanging"))
    server.call("CONFIG", "SET", "maxmemory", "6mb")
    equal(server.client()("LPOP", "cold").code, "IOERR", "the list would return to the memory")
    check_values(server, stored)
    disks.heal(server)
    eventually(lambda: server.info()["tiering_status"] == "ok", 30, "the disk works again")
    fill(server, range(-5000, 0))
    check_values(server, stored)


@pytest.mark.release
def test_a_full_disk_loses_nothing(options):
    volume = Volume(megabytes=11)
    server = tiered_server(options, tiering_dir=volume.path, tiering_max_size="1gb")
    stored, error = fill_until_refused(server)
    equal((error.code, server.info()["tiering_status"]), ("OOM", "full"))
    check_values(server, stored)
    volume.resize(64)
    # The status alone proves nothing, because the reads may have freed a little of the file.
    eventually(lambda: figure(server, "capacity_bytes") > 11 << 20, 30, "the server has noticed the space")
    equal(server.info()["tiering_status"], "ok")
    fill(server, range(-5000, 0))
    check_values(server, stored)


@pytest.mark.release
def test_a_slow_disk_ends_a_wait_at_the_wait_limit(options):
    disks = SlowDisks()
    server = cold_server(options, [("SETRANGE", number, 100_000, "x") for number in range(12)], prefix=disks.prefix)
    server.call("CONFIG", "SET", "cluster-node-timeout", 1000, "query-memory-limit", "1mb")  # one read at a time
    disks.slow_down(server, read_s=3)
    clients = [server.client(timeout_s=60) for _ in range(12)]
    for number, client in enumerate(clients):
        client.send("GETRANGE", number, -1, -1)
    equal({bytes(client.read()) for client in clients}, {b"x", b"IOERR The disk of tiering-dir is too slow"})
    disks.heal(server)
    eventually(lambda: all(client("GETRANGE", 0, -1, -1) == b"x" for client in clients), 30, "the clients are served again")


@pytest.mark.sanitized
@pytest.mark.parametrize("in_transaction", [False, True])
def test_a_replica_survives_a_failed_read_in_a_write(options, in_transaction):
    primary = new_server(options, repl_diskless_sync_delay=0)
    replica = new_server(options, replicaof=[primary.host, primary.port], **ALL_COLD)
    send(primary, [("SET", "bad", TEXT), ("RPUSH", "names", "bad"), ("WAIT", 1, 0)])
    wait_until_written(replica)
    damage(replica, TEXT)
    replica.call("CONFIG", "SET", "masterauth", "wrong")  # delays the repair
    writes = [("INCR", "counter"), ("SORT", "names", "BY", "nosort", "GET", "*", "STORE", "sorted")]
    send(primary, [("MULTI",), *writes, ("EXEC",)] if in_transaction else writes)
    eventually(lambda: "tiering-dir has failed" in replica.log(), 30)
    equal(replica.info()["master_repl_offset"] == "0", in_transaction, "half of a transaction has no offset")
    replica.call("CONFIG", "SET", "masterauth", "")
    replica.call("REPLICAOF", primary.host, primary.port)
    eventually(lambda: replica.client()("LRANGE", "sorted", 0, -1) == [TEXT], 60, "a full synchronisation has repaired it")
    equal(replica.call("GET", "counter"), b"1")


@pytest.mark.extended
@pytest.mark.sanitized
def test_json_mset_survives_the_loss_of_a_document_that_it_has_pushed_to_the_disk(options):
    server = tiered_server(options)
    send(server, [("JSON.SET", "last", "$", b'{"text":"%s"}' % (TEXT * 12_000)), ("EXPIRE", "last", 1000)])
    fill(server, range(14_000))
    wait_until_written(server)
    server.call("JSON.GET", "last")  # it returns to the memory, and keeps its record
    damage(server, TEXT * 200)
    triples = [word for number in range(1500) for word in (f"new{number}", "$", '"%s"' % ("x" * 10_000))]
    send(server, [("MULTI",), ("JSON.MSET", *triples, "last", "$.more", 1), ("EXEC",)])  # a transaction waits for the disk
    equal(server.call("JSON.GET", "last"), b'{"text":"%s","more":1}' % (TEXT * 12_000))
    assert server.call("TTL", "last") > 0 and figure(server, "errors") > 0


@pytest.mark.seeded
@pytest.mark.release
@pytest.mark.long_form(5, rounds=1000)
def test_no_command_ends_the_process_when_its_values_are_lost(options):
    server = new_server(options, rdb_key_save_delay=100_000, notify_keyspace_events="KEA", **ALL_COLD)
    mix, client, failures = Mix(random.Random(options.seed), Vocabulary(server, databases=2)), server.client(), 0
    for _ in range(options.rounds):
        client.ok("FLUSHALL")
        for _ in range(200):
            client.pipeline(mix.draw("k:").commands)
        client("BGSAVE")
        os.truncate(file_of(server), 0)
        failures += sum("IOERR" in str(client.pipeline(mix.draw("k:").commands)) for _ in range(200))
    assert failures > 0 and client("PING") == b"PONG"
