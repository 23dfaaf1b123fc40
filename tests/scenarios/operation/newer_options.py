"""Options of Redis 8 and Valkey 9: each one acts, or has a documented reason why it does not."""

import os
import re
from pathlib import Path

import pytest
from support.one_shard import wait_until_in_sync
from support.process import Server, StartFailed, run
from support.scenario import contains, equal
from support.wait import eventually

NEWEST = {
    "backupdirname": "saved", "backup-sealed-ttl": "60", "bitmap-default-roaring": "yes", "stream-stats": "yes",
    "off-cpu-tracking": "no", "json-legacy-rdb-depth-limit": "yes", "repl-compression-max-latency": "5", "tls-groups": "X25519",
    "cluster-bus-port-protected-mode": "yes", "forkless-policy": "prefer-forkless", "repl-throttling-enabled": "yes",
    "priority-preemptive-poll-interval-us": "100", "hotkeys-top-k": "8", "hotkeys-sampling-percentage": "5", "hotkeys-window-seconds": "2",
    "cluster-replica-priority": "3", "cluster-replica-no-failover": "if-empty", "maxclients-reserved": "4",
    "priority-subnets": "127.0.0.0/8 ::1", "maxmemory-scripts": "10%",
}  # fmt: skip


def test_the_options_of_the_newest_servers_load_and_are_rewritten(options, tmp_path):
    path = tmp_path / "server.conf"
    path.write_text("".join(f"{name} {value}\n" for name, value in NEWEST.items()) + "commandlog-reply-larger-than 2kb\n")
    server = Server(options.server, config_file=str(path)).start()
    server.call("CONFIG", "REWRITE")
    server.terminate()
    server.start()
    for name, value in {**NEWEST, "commandlog-reply-larger-than": "2048"}.items():
        equal(server.call("CONFIG", "GET", name)[1].decode(), value, name)


def test_the_help_gives_a_reason_for_each_ignored_option(options):
    entries = run([options.server, "--help"]).split("\n  --")
    ignored = [entry for entry in entries if "; no effect" in entry]
    assert ignored
    equal([entry.split()[0] for entry in ignored if "Ignored, because " not in entry], [])


def test_a_scan_continues_on_another_server_with_the_same_hash_seed(options):
    clients = [Server(options.server, hash_seed="secret").start().client() for _ in range(2)]
    names = [b"name:%d" % i for i in range(600)]
    for client, order in zip(clients, (names, names[::-1])):
        client.pipeline([("SET", name, 1) for name in order] + [("SADD", "set", *order)])
    for command in (["SCAN"], ["SSCAN", "set"]):
        cursor, seen = 0, set()
        while cursor != b"0":
            clients.reverse()
            cursor, found = clients[0].ok(*command, cursor, "MATCH", "name:*")
            seen.update(found)
        equal(len(seen), len(names))


def test_a_replica_without_persistence_deletes_the_file_of_its_synchronisation(options):
    primary = Server(options.server, repl_diskless_sync="no").start()
    primary.call("SET", "key", 1)
    for save, files in (("", []), ("3600 1", ["dump.rdb"])):
        replica = Server(options.server, replicaof=[primary.host, primary.port], rdb_del_sync_files="yes", save=save).start()
        wait_until_in_sync([primary, replica])
        eventually(lambda: [name for name in os.listdir(replica.directory) if name.endswith(".rdb")] == files)


def stopped_with_aof(options):
    server = Server(options.server, appendonly="yes").start()
    server.call("SET", "first", "one")
    server.call("SET", "last", "two")
    server.call("SAVE")
    server.terminate()
    return server, next(Path(server.path("appendonlydir")).glob("*.incr.aof"))


@pytest.mark.parametrize("damage", [b"?4\r\nlast", b"$999\r\nla"])
def test_a_corrupt_end_of_the_aof_is_cut_off_up_to_the_limit(options, damage):
    server, aof = stopped_with_aof(options)
    aof.write_bytes(aof.read_bytes().replace(b"$4\r\nlast", damage))
    with pytest.raises(StartFailed, match="Bad file format"):
        server.start(aof_load_corrupt_tail_max_size=10)
    server.start(aof_load_corrupt_tail_max_size=1000).call("SET", "next", "three")
    server.terminate()
    equal(server.start(aof_load_corrupt_tail_max_size=0).call("MGET", "first", "last", "next"), [b"one", None, b"three"])


def test_a_damaged_value_at_the_end_of_the_aof_is_never_served(options):
    server, aof = stopped_with_aof(options)
    aof.write_bytes(aof.read_bytes().replace(b"two", b"twx"))
    with pytest.raises(StartFailed, match="Bad file format"):
        server.start(aof_load_corrupt_tail_max_size=1000)


@pytest.mark.parametrize(
    "file", ["rdb:{}/dump.rdb", "aof:{}/appendonlydir/appendonly.aof.manifest", "aof:{}/appendonlydir/appendonly.aof.1.incr.aof"]
)
def test_a_preloaded_file_replaces_the_servers_own_files(options, file):
    backup, _ = stopped_with_aof(options)
    server = Server(options.server, appendonly="yes").start()
    server.call("SET", "own", 1)
    server.terminate()
    with pytest.raises(StartFailed, match="No such file"):
        server.start(preload_file=file.format(server.path("missing")))
    server.start(preload_file=file.format(backup.directory)).call("SET", "next", 1)
    server.terminate()
    equal(sorted(server.start(preload_file=None).call("KEYS", "*")), [b"first", b"last", b"next"])


def test_a_failed_command_of_the_primary_can_stop_the_replica(options):
    primary = Server(options.server, repl_diskless_sync_delay=0).start()
    replica = Server(options.server, replicaof=[primary.host, primary.port], replica_read_only="no").start(
        propagation_error_behavior="panic-on-replicas"
    )
    wait_until_in_sync([primary, replica])
    replica.call("SET", "key", "text")
    primary.call("INCR", "key")
    wait_until_in_sync([primary, replica])
    replica.call("CONFIG", "SET", "replica-read-only", "yes")
    primary.call("INCR", "key")
    equal(replica.wait(30), 1)


def test_a_failed_command_of_the_aof_can_stop_the_start(options):
    server, aof = stopped_with_aof(options)
    aof.write_bytes(aof.read_bytes() + b"*2\r\n$4\r\nINCR\r\n$4\r\nlast\r\n")
    with pytest.raises(StartFailed, match="propagation-error-behavior"):
        server.start(propagation_error_behavior="panic")


def test_the_size_of_slow_log_entries(options):
    server = Server(options.server, slowlog_log_slower_than=0, slowlog_entry_max_argc=3).start()
    server.call("CONFIG", "SET", "slowlog-entry-max-string-len", 4)
    server.call("MGET", "abcdef", "b", "c")
    equal(server.call("SLOWLOG", "GET", 1)[0][3], [b"MGET", b"abcd... (2 more bytes)", b"... (2 more arguments)"])


def test_the_format_of_timestamps_in_the_log(options):
    server = Server(options.server, prefix=["env", "TZ=XYZ3:30"], log_timestamp_format="iso8601").start()
    assert re.search(r":M \d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}-03:30 \* Server initialized", server.log())
    server.call("CONFIG", "SET", "log-timestamp-format", "milliseconds")
    server.call("SAVE")
    assert re.search(r":M \d{13} \* DB saved", server.log())


def test_eval_evicts_only_its_own_scripts_above_the_memory_limit(options):
    server = Server(options.server, maxmemory_scripts=3500).start()
    loaded = server.call("SCRIPT", "LOAD", "return 'loaded'")
    for i in range(10):
        equal(server.call("EVAL", f"return {i}".ljust(1000), 0), i)
    equal(server.info("stats")["evicted_scripts"], "7")
    contains(server.call("EVALSHA", loaded, 0), b"loaded")
