"""With default settings, the server logs the writes since its last snapshot."""

import glob
import os
import shutil
import time
from pathlib import Path

import pytest

from support.cluster import info_of, redis_cli
from support.cluster_client import ClusterClient
from support.folders import (
    AOF,
    NOTHING,
    SNAPSHOTS,
    data_files,
    fetch_rdb,
    next_file_time,
    prefixes,
    server_in,
    until_logged,
    until_on,
    until_rewritten,
    write,
)
from support.process import Server, run, temporary_directory
from support.scenario import contains, equal
from support.slow_disk import HUNG, SlowDisks
from support.volume import Volume
from support.wait import eventually


def log_files(server):
    return sorted(glob.glob(server.path("dump.rdb.*.incr")), key=lambda path: int(path.split(".")[-2]))


def state(server):
    info = server.info("persistence")
    return info["crash_log_status"], info["crash_log_reason"]


def crash(server):
    until_logged(server)
    server.kill()
    return server.start()


def follows(replica):
    eventually(lambda: replica.info("replication")["master_link_status"] == "up", 30, "the replica follows")


@pytest.mark.sanitized
def test_a_kill_loses_nothing(options):
    server = server_in(options.server, enable_debug_command="yes")
    for snapshot in (None, "SAVE", None, "BGSAVE", "FLUSHALL", None):
        with server.client() as client:
            client.ok("SELECT", 3)
            client.ok("INCR", "before")
            if snapshot:
                client.ok(snapshot)
            client.ok("INCR", "after")
            client.ok("EVAL", "redis.call('RPUSH', 'list', 1) redis.call('SELECT', 5) return redis.call('INCR', 'script')", 0)
        write(server, "a", 100)
        digest = server.call("DEBUG", "DIGEST")
        equal(crash(server).call("DEBUG", "DIGEST"), digest, snapshot)
    assert int(server.info()["rdb_changes_since_last_save"]) >= 100


def test_the_log_changes_nothing_that_clients_see(options):
    config = Path(temporary_directory(), "tessera.conf")
    config.write_text("")
    server = server_in(options.server, config_file=str(config))
    write(server, "a")
    info = server.info("persistence")
    equal([info[name] for name in ("aof_enabled", "rdb_saves", "rdb_changes_since_last_save", "crash_log_status")], ["0", "0", "10", "on"])
    equal(server.call("CONFIG", "GET", "appendonly"), [b"appendonly", b"no"])
    server.call("CONFIG", "REWRITE")
    equal(server.terminate(), 0)
    equal(data_files(server.directory), ["dump.rdb"])
    write(server.start(), "b")
    equal(prefixes(crash(server)), "ab")
    write(server, "c")
    with server.client() as client:
        client.send("SHUTDOWN", "NOSAVE")
        equal(server.wait(), 0)
    equal((data_files(server.directory), prefixes(server.start())), (["dump.rdb"], "a"))
    server.call("CONFIG", "SET", "appendonly", "no")
    eventually(lambda: not log_files(server), 30, "the log is removed")
    server.call("CONFIG", "REWRITE")
    server.kill()
    equal(state(server.start())[0], "off")


@pytest.mark.parametrize("settings", [SNAPSHOTS, NOTHING, {"save": "3600 1"}, {"maxmemory_policy": "allkeys-lru"}], ids=str)
def test_stated_settings_and_caches_have_no_log(options, settings):
    server = server_in(options.server, settings=settings)
    write(server, "a")
    equal((state(server)[0], data_files(server.directory)), ("off", []))


def test_a_save_removes_what_it_has_replaced(options):
    server = server_in(options.server)
    server.call("SET", "large", "x" * 100_000)
    server.call("SAVE")
    eventually(lambda: len(log_files(server)) == 1 and os.path.getsize(log_files(server)[0]) < 1000, 30, "the old file goes")


def test_keys_that_expired_before_a_start_stay_gone(options):
    server = server_in(options.server)
    server.call("SADD", "set", "old")
    server.call("PEXPIRE", "set", 300)
    expired = time.time() + 0.35
    equal(server.terminate(), 0)
    eventually(lambda: time.time() > expired, 30, "the key expires")
    server.start().call("SADD", "set", "new")
    equal(crash(server).call("SMEMBERS", "set"), [b"new"])
    server.call("SET", "kept", 1, "PX", 1000)
    expired = time.time() + 1.05
    server.call("SAVE")
    was_extended = server.call("PERSIST", "kept")
    until_logged(server)
    server.kill()
    eventually(lambda: time.time() > expired, 30, "the time in the snapshot passes")
    equal(server.start().call("EXISTS", "kept"), was_extended)


@pytest.mark.parametrize("change", ["other", "same", "with its times", "sent", "deleted"])
def test_the_rdb_file_can_be_replaced_after_a_crash(options, change):
    server = server_in(options.server)
    backup = os.path.join(temporary_directory(), "backup.rdb")
    write(server, "a")
    server.call("SAVE")
    copy = shutil.copy2 if change == "with its times" else shutil.copy
    fetch_rdb(server, backup) if change == "sent" else copy(server.path("dump.rdb"), backup)
    write(server, "b")
    if change == "other":
        server.call("SAVE")
    write(server, "c")
    server.kill()
    next_file_time()
    os.remove(server.path("dump.rdb")) if change == "deleted" else copy(backup, server.path("dump.rdb"))
    run(["chmod", "-R", "+r", server.directory])
    equal(prefixes(server.start()), "" if change == "deleted" else "a")
    write(server, "d")
    equal(prefixes(crash(server)), "d" if change == "deleted" else "ad")
    if change not in ("other", "deleted"):
        equal(prefixes(server_in(options.server, server.path("dump.rdb.incr.not-loaded"))), "abc")


def test_writes_that_wait_for_the_disk_do_not_count_as_data(options):
    disks = SlowDisks()
    server = server_in(options.server, prefix=disks.prefix)
    server.call("SET", "k", "x" * 8400)
    server.call("CONFIG", "SET", "maxmemory", int(server.info("memory")["used_memory"]) + (2 << 20))
    disks.hang(server)
    with server.client() as client:
        for _ in range(5000):
            client.ok("SET", "k", "x" * 8400)
    disks.heal(server)


def test_the_same_backup_can_be_put_back_after_each_crash(options):
    server = server_in(options.server)
    write(server, "a")
    equal(server.terminate(), 0)
    backup = shutil.copy2(server.path("dump.rdb"), temporary_directory())
    for _ in range(3):
        next_file_time()
        shutil.copy2(backup, server.directory)
        equal((prefixes(server.start()), os.path.getmtime(server.path("dump.rdb"))), ("a", os.path.getmtime(backup)))
        write(server, "b")
        server.kill()


def test_the_rdb_file_can_be_put_back_before_a_kill(options):
    server = server_in(options.server)
    write(server, "a")
    server.call("SAVE")
    backup = shutil.copy(server.path("dump.rdb"), temporary_directory())
    next_file_time()
    shutil.copy(backup, server.path("dump.rdb"))
    next_file_time()
    write(server, "b")
    equal(prefixes(crash(server)), "a")


def test_fetched_snapshots_leave_few_files(options):
    server = server_in(options.server)
    for _ in range(20):
        fetch_rdb(server, os.path.join(temporary_directory(), "backup.rdb"))
    eventually(lambda: len(log_files(server)) <= 17, 30, "a snapshot replaces the files")


@pytest.mark.parametrize(
    "command",
    [
        "chmod go= dump.rdb",
        "ln dump.rdb link && rm link",
        "chmod -R +r .",
        "cp -r . {}",
        "cp -a . {}",
        "cp * {}",
        "touch * && cp -a . {}",
        "chmod -R g+w .",
        "touch * .dump*",
    ],
)
def test_a_copy_of_the_directory_has_all_writes(options, command):
    server = server_in(options.server)
    write(server, "a")
    server.kill()
    next_file_time()
    copy = temporary_directory() if "{}" in command else server.directory
    run(["sh", "-c", f"cd {server.directory} && {command.format(copy)}"])
    equal(prefixes(server_in(options.server, copy)), "a")


def test_a_script_may_fetch_snapshots_into_the_directory(options):
    server = server_in(options.server)
    for _ in range(2):
        server.call("INCR", "count")
        fetch_rdb(server, server.path("dump.rdb"))
        next_file_time()
        server.call("INCR", "count")
    equal(crash(server).call("GET", "count"), b"4")
    equal((server.terminate(), data_files(server.directory)), (0, ["dump.rdb"]))


@pytest.mark.sanitized
@pytest.mark.parametrize("damage", ["cut", "zeroes", "byte", "missing"])
def test_the_log_is_not_replayed_past_a_gap(options, damage):
    server = server_in(options.server)
    for prefix in "abc":
        write(server, prefix)
        fetch_rdb(server, os.path.join(temporary_directory(), "backup.rdb"))  # it begins a new file
    until_logged(server)
    server.kill()
    path = Path(log_files(server)[1])
    text = path.read_bytes()
    at = text.index(b"b:0")
    path.write_bytes({"cut": text[:at], "zeroes": text[:at].ljust(len(text), b"\0"), "byte": text.replace(b"b:0", b"x:0")}.get(damage, b""))
    equal(prefixes(server.start()), "a")
    write(server, "d")
    equal(prefixes(crash(server)), "ad")


def test_a_log_that_cannot_be_loaded_does_not_stop_the_start(options):
    server = server_in(options.server)
    write(server, "a")
    server.call("SAVE")
    server.call("MOVE", "a:0", 9)
    until_logged(server)
    server.kill()
    equal(server.start(databases=4).call("DBSIZE"), 10)
    contains(server.log(), "They are kept in dump.rdb.incr.not-loaded")


@pytest.mark.threads
def test_the_log_gives_way_to_a_disk_that_hangs(options):
    disks = SlowDisks()
    server = server_in(options.server, prefix=disks.prefix)
    disks.slow_down(server, write_s=HUNG)
    with server.client(timeout_s=30) as client:
        for _ in range(100):
            client.ok("INCR", "count")
    equal(state(server), ("paused", "the disk is slow, so replies do not wait for it"))
    eventually(lambda: "The crash log is paused" in server.log(), 30, "the log says so")
    disks.slow_down(server)
    until_on(server)
    equal(crash(server).call("GET", "count"), b"100")


@pytest.mark.extended
def test_the_log_resumes_after_it_has_dropped_writes(options):
    disks = SlowDisks()
    server = server_in(options.server, prefix=disks.prefix)
    disks.slow_down(server, write_s=HUNG)
    with server.client(timeout_s=30) as client:
        for _ in range(200):
            client.ok("SET", "large", "x" * (1 << 20))
            client.ok("INCR", "count")
    equal(state(server), ("paused", "the disk cannot keep up"))
    disks.slow_down(server)
    until_on(server)
    server.call("INCR", "count")
    equal(crash(server).call("GET", "count"), b"201")


@pytest.mark.extended
def test_the_log_leaves_room_for_snapshots(options):
    volume = Volume("ext4", 64)
    server = server_in(options.server, dir=volume.path, rdbcompression="no")
    with server.client() as client:
        for number in range(3000):
            client.ok("SET", number % 100, "x" * 100_000)
            assert shutil.disk_usage(volume.path).free > 8 << 20
    until_on(server)
    ballast = volume.fill()
    server.call("SET", "large", "x" * 100_000)
    eventually(lambda: state(server)[0] == "paused", 30, "the log pauses")
    server.call("SET", "k", 1)
    os.remove(ballast)
    until_on(server)
    equal(crash(server).call("DBSIZE"), 102)


@pytest.mark.extended
def test_the_log_stays_on_a_full_volume_until_a_save_needs_its_room(options):
    volume = Volume("ext4", 32)
    server = server_in(options.server, dir=volume.path)
    server.call("SET", "a:0", os.urandom(2 << 20))
    server.call("SAVE")
    server.call("SET", "b:0", "x" * 500_000)
    until_logged(server)
    volume.fill()
    for _ in range(2):
        server.kill()
        equal(prefixes(server.start()), "ab")
        eventually(lambda: "The crash log is paused" in server.log(), 30, "the server looks at its volume")
    server.call("DEL", "a:0")
    equal((server.terminate(), prefixes(server.start())), (0, "b"))


@pytest.mark.extended
@pytest.mark.parametrize("restarts", [False, True])
def test_the_log_gives_its_room_to_a_new_aof(options, restarts):
    volume = Volume("ext4", 64)
    server = server_in(options.server, dir=volume.path)
    for _ in range(3):
        server.call("SET", "a:0", os.urandom(1 << 20))
    until_logged(server)
    server.stop()  # or the ballast could take the room that the log gives up
    volume.fill()
    if restarts:
        server.kill()
        server.start(**AOF)
    else:
        server.cont()
        eventually(lambda: not glob.glob(f"{volume.path}/*.incr"), 30, "the log is removed")
        server.call("CONFIG", "SET", "appendonly", "yes")
    until_rewritten(server)
    server.call("SET", "b:0", 1)
    equal(prefixes(server), "ab")


@pytest.mark.extended
def test_the_log_leaves_a_slow_disk_to_a_save(options):
    disks = SlowDisks()
    server = server_in(options.server, prefix=disks.prefix)
    disks.slow_down(server, write_s=HUNG)
    server.call("SET", "a:0", 1)
    server.call("BGSAVE")
    eventually(lambda: state(server) == ("paused", "the disk is too slow for it and a save"), 30, "the log pauses")
    server.call("SET", "b:0", 1)
    disks.slow_down(server)
    until_on(server)
    equal(prefixes(crash(server)), "ab")


@pytest.mark.extended
def test_a_shutdown_without_a_save_ends_on_a_disk_that_hangs(options):
    disks = SlowDisks()
    server = server_in(options.server, prefix=disks.prefix)
    disks.hang(server)
    with server.client() as client:
        client.ok("SET", "k", 1)
        client.send("SHUTDOWN", "NOSAVE")
        equal(server.wait(25), 0)  # other waits for the disk take 30 s


@pytest.mark.extended
@pytest.mark.parametrize("reason", ["dir is in memory", "dir is not writable"])
def test_the_log_is_off_where_it_is_of_no_use(options, reason):
    volume = Volume() if "memory" in reason else Volume("ext4", 32)
    if "writable" in reason:
        volume.remount("ro")
    server = server_in(options.server, dir=volume.path)
    write(server, "a")
    equal((state(server), glob.glob(f"{volume.path}/dump*")), (("off", reason), []))


def test_a_second_server_runs_without_the_log(options):
    first = server_in(options.server)
    write(first, "a")
    second = server_in(options.server, first.directory)
    equal((state(second), prefixes(second)), (("off", "another server has used the same dir and dbfilename since the last save"), "a"))
    write(first, "b")
    equal(prefixes(crash(first)), "ab")
    equal(second.terminate(), 0)
    write(first, "c")
    equal(prefixes(crash(first)), "abc")
    second.start()
    equal(first.terminate(), 0)
    second.call("SAVE")
    until_on(second)
    write(second, "d")
    equal(prefixes(crash(second)), "abcd")


def test_the_log_lasts_until_a_new_aof_has_its_base(options):
    server = server_in(options.server)
    write(server, "a")
    server.call("CONFIG", "SET", "rdb-key-save-delay", 1_000_000, "appendonly", "yes")
    write(server, "b")
    server.kill()
    equal(prefixes(server_in(options.server, server.directory, AOF)), "ab")
    eventually(lambda: not log_files(server), 30, "the AOF replaces the log")


@pytest.mark.parametrize("load", ["disabled", "swapdb"])
def test_a_replica_continues_after_a_crash_and_so_does_its_primary(options, load):
    primary = server_in(options.server)
    primary.call("INCR", "count")
    replica = server_in(options.server, replicaof=[primary.host, primary.port], repl_diskless_load=load)
    follows(replica)
    until_on(replica)
    for victim, count in ((replica, 2), (primary, 3), (replica, 4)):
        with primary.client() as client:
            equal(client("INCR", "count"), count)
            equal(client("WAIT", 1, 30_000), 1)
        equal(crash(victim).call("GET", "count"), b"%d" % count)
        eventually(lambda: primary.info("replication")["connected_slaves"] == "1", 30, "the replica connects")
        follows(replica)
        until_on(replica)  # a full synchronisation pauses the log
        if count == 2:
            equal(primary.info("stats")["sync_full"], "1")
    equal(replica.call("GET", "count"), b"4")


@pytest.mark.extended
def test_a_cluster_survives_the_kill_of_all_nodes(options):
    nodes = [server_in(options.server, cluster_enabled="yes") for _ in range(6)]
    redis_cli("--cluster", "create", *[server.address for server in nodes], "--cluster-replicas", 1, "--cluster-yes")

    def serves():
        eventually(lambda: all(info_of(server)["cluster_state"] == "ok" for server in nodes), 60, "the cluster serves")

    serves()
    client = ClusterClient([server.port for server in nodes])
    for number in range(1000):
        equal(client("INCR", f"k{number}"), 1)
    for server in nodes:
        until_logged(server)
    for step in (Server.kill, Server.start):
        for server in nodes:
            step(server)
    serves()
    eventually(lambda: sum(server.call("DBSIZE") for server in nodes) == 2000, 60, "primaries and replicas have all keys")
    client = ClusterClient([server.port for server in nodes])
    equal({client("GET", f"k{number}") for number in range(1000)}, {b"1"})
