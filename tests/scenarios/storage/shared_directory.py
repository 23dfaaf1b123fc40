"""Several servers with one data directory, and volumes that lack something."""

import fcntl
import glob
import os
import shutil
import signal
from pathlib import Path

import pytest

from support.cluster import info_of, redis_cli
from support.cluster_client import ClusterClient
from support.folders import DEFAULTS, data_files, until_rewritten
from support.network_share import network_share
from support.ports import free_port
from support.process import Server, at_end, run, temporary_directory
from support.scenario import contains, equal
from support.slow_disk import HUNG, SlowDisks
from support.volume import Volume
from support.wait import eventually

AOF = {"appendonly": "yes"}
SNAPSHOTS = {"save": "3600 1"}
BOTH_KINDS = pytest.mark.parametrize(
    "files", [pytest.param(AOF, marks=pytest.mark.extended), pytest.param(SNAPSHOTS, marks=pytest.mark.release)], ids=["aof", "snapshots"]
)
JOURNAL = ".appendonlydir.appendonly.aof.next"


def keys(server):
    return sorted(key.decode() for key in server.call("KEYS", "*"))


def kept_files(directory):
    return sorted(glob.glob(f"{directory}/*.not-loaded*"))


def keys_in(binary, directory, **settings):
    server = Server(binary, directory=directory, **settings).start()
    found = keys(server)
    server.kill()
    return found


def file_names(server):
    return tuple(server.call("CONFIG", "GET", name)[1].decode() for name in ("dbfilename", "appenddirname"))


def node(binary, directory, name, **settings):
    return Server(binary, directory=directory, cluster_enabled="yes", cluster_config_file=f"{name}.conf", **settings)


def start_together(servers):
    for server in servers:
        server.launch()
    for server in servers:
        server.wait_until_ready()


def fill_alone(server, key):
    server.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    eventually(lambda: info_of(server)["cluster_state"] == "ok", 30, "the node serves")
    server.call("SET", key, 1)


@BOTH_KINDS
def test_a_cluster_in_one_directory_keeps_its_keys(options, files):
    directory = temporary_directory()
    nodes = [node(options.server, directory, f"nodes-{number}", **files) for number in range(6)]
    start_together(nodes)
    redis_cli("--cluster", "create", *[server.address for server in nodes], "--cluster-replicas", 1, "--cluster-yes")
    eventually(lambda: all(info_of(server)["cluster_state"] == "ok" for server in nodes), 60, "the cluster serves")
    client = ClusterClient([server.port for server in nodes])
    for number in range(300):
        equal(client("SET", f"k{number}", number), b"OK")
    eventually(lambda: sum(server.call("DBSIZE") for server in nodes) == 600, 60, "the replicas have all keys")
    before = [(file_names(server), keys(server)) for server in nodes]
    equal([len({names[kind] for names, _ in before}) for kind in range(2)], [6, 6])
    for ending, order in ((signal.SIGTERM, nodes[::-1]), (signal.SIGKILL, nodes[3:] + nodes[:3])):
        for server in nodes:
            server.signal(ending)
        equal([server.wait() for server in nodes], [0 if ending == signal.SIGTERM else -ending] * 6)
        for server in order:
            equal((file_names(server.start()), keys(server)), before[nodes.index(server)])
    equal(kept_files(directory), [])


@pytest.mark.extended
def test_nodes_find_their_files_in_a_copied_directory(options):
    directory = temporary_directory()
    first = node(options.server, directory, f"{directory}/a").start()
    equal(file_names(node(options.server, directory, f"{directory}/b").start()), ("dump-b.rdb", "appendonlydir-b"))
    first.kill()
    copy = shutil.copytree(directory, os.path.join(temporary_directory(), "copy"), ignore=shutil.ignore_patterns(".*"))
    equal(file_names(node(options.server, copy, f"{copy}/b").start()), ("dump-b.rdb", "appendonlydir-b"))
    first = node(options.server, copy, f"{copy}/a").start()
    equal(file_names(first), ("dump.rdb", "appendonlydir"))
    first.kill()
    os.rename(f"{copy}/a.conf", f"{copy}/renamed.conf")
    equal(file_names(node(options.server, copy, "renamed").start()), ("dump.rdb", "appendonlydir"))


@pytest.mark.extended
def test_the_usual_reset_empties_all_nodes(options):
    directory = temporary_directory()
    nodes = [node(options.server, directory, name, **AOF).start() for name in "ab"]
    for server in nodes:
        fill_alone(server, "old")
        server.call("SAVE")
        equal(server.terminate(), 0)
    run(["rm", "-r", *(f"{directory}/{name}" for name in ("a.conf", "b.conf", "dump.rdb", "appendonlydir"))])
    equal([keys(server.start()) for server in nodes], [[], []])
    equal(keys_in(options.server, directory, dbfilename="dump-b.rdb.not-loaded"), ["old"])


@pytest.mark.parametrize("files", [AOF, SNAPSHOTS], ids=["aof", "snapshots"])
def test_a_node_that_is_alone_may_get_another_nodes_file(options, files):
    server = node(options.server, temporary_directory(), "a", **files).start()
    fill_alone(server, "k")
    equal(server.terminate(), 0)
    equal((keys(server.start(cluster_config_file="b.conf")), file_names(server)), (["k"], ("dump.rdb", "appendonlydir")))
    equal(glob.glob(server.path("*.owner")), [])


def test_a_new_node_leaves_the_files_of_a_stopped_one_in_a_shared_directory(options):
    directory = temporary_directory()
    first, _ = (node(options.server, directory, name, **AOF).start() for name in "ab")
    fill_alone(first, "k")
    equal(first.terminate(), 0)
    equal((keys(node(options.server, directory, "c", **AOF).start()), keys(first.start())), ([], ["k"]))


@pytest.mark.extended
def test_servers_with_different_snapshots_keep_their_own_aofs(options):
    directory = temporary_directory()
    servers = {name: Server(options.server, directory=directory, dbfilename=f"{name}.rdb", **AOF).start() for name in "ab"}
    for order in ("ba", "ab"):
        for name in order:
            servers[name].call("INCR", name)
            equal(servers[name].terminate(), 0)
        equal([keys(servers[name].start()) for name in order], [[name] for name in order])
    equal((file_names(servers["b"]), kept_files(directory)), (("b.rdb", "appendonlydir-b"), []))


def test_nodes_keep_names_that_differ(options):
    directory = temporary_directory()
    for name in "ab":
        server = node(options.server, directory, name, dbfilename=f"{name}.rdb", appendfilename=f"{name}.aof", **AOF).start()
        equal(file_names(server), (f"{name}.rdb", "appendonlydir"))


@pytest.mark.release
def test_nodes_that_shared_an_aof_under_redis_keep_their_keys(options):
    directory = temporary_directory()
    old = [node(options.reference, directory, name, **AOF).start() for name in "ab"]
    for server, key in zip(old, "ab"):
        fill_alone(server, key)
    for server in old:
        equal(server.terminate(), 0)
    new = {name: node(options.server, directory, name, **AOF) for name in "ab"}
    start_together(new.values())
    for name, server in new.items():
        contains(keys(server), name)
    assert file_names(new["a"]) != file_names(new["b"])


def overlapping_servers(binary, old_binary=None, **settings):
    old = Server(old_binary or binary, **AOF, **settings).start()
    old.call("SET", "early", 1)
    new = Server(binary, directory=old.directory, **AOF, **settings).start()
    for server, key in ((old, "old"), (new, "new"), (old, "older")):
        server.call("SET", key, "x" * 5000)  # each write gets a checksum line
    return old, new


OVERLAP = ["early", "new", "old", "older"]


def rewrite(server):
    server.call("BGREWRITEAOF")
    until_rewritten(server)


def keep_locks(dead_server):
    for path in glob.glob(dead_server.path(".*")):
        descriptor = os.open(path, os.O_RDONLY)
        at_end(lambda descriptor=descriptor: os.close(descriptor))
        fcntl.flock(descriptor, fcntl.LOCK_EX)


def until_it_has_joined(*servers):
    eventually(
        lambda: any("has another server's data" in server.log() for server in servers), 30, "a server appends to the other one's AOF"
    )


@pytest.mark.parametrize("ending", [Server.terminate, Server.kill])
@pytest.mark.parametrize("volume", ["local", "smb_share", "network_share"])
def test_a_rolling_update_keeps_the_writes_of_both_servers(options, volume, ending):
    old, new = overlapping_servers(options.server, prefix=() if volume == "local" else network_share(volume))
    ending(old)
    new.call("SET", "late", 1)
    ending(new)
    equal(keys(new.start()), sorted([*OVERLAP, "late"]))
    equal((data_files(new.directory), keys_in(options.reference, new.directory, **AOF)), (["appendonlydir"], keys(new)))


def test_a_rolling_update_from_redis(options):
    old, new = overlapping_servers(options.server, options.reference)
    equal((old.terminate(), new.terminate()), (0, 0))
    equal(keys(new.start()), OVERLAP)


@pytest.mark.parametrize("third_stays", [False, True])
def test_a_rollback_after_an_update_loses_nothing(options, third_stays):
    old, new = overlapping_servers(options.server)
    equal(old.terminate(), 0)
    third = Server(options.server, directory=old.directory, **AOF).start()
    if not third_stays:
        equal(third.terminate(), 0)
    new.call("SET", "late", 1)
    equal(new.terminate(), 0)
    equal((keys(new.start()), data_files(new.directory)), (sorted([*OVERLAP, "late"]), ["appendonlydir"]))


@pytest.mark.parametrize("ending", [Server.terminate, Server.kill])
@pytest.mark.parametrize("rewrites", [False, True])
def test_an_idle_second_server_costs_no_write(options, ending, rewrites):
    first = Server(options.server, **AOF, **SNAPSHOTS).start()
    second = Server(options.server, directory=first.directory, **AOF, **SNAPSHOTS).start()
    for key in "ab":
        first.call("SET", key, 1)
        if key == "a" and rewrites:  # after a restart, either server may have the lock
            rewrite(first)
            until_it_has_joined(second)
        ending(first)
        equal(keys(first.start())[-1], key)
    equal((first.terminate(), second.terminate(), keys(first.start())), (0, 0, ["a", "b"]))


def test_the_new_server_writes_the_aof_again_after_a_rewrite_by_the_old_one(options):
    old, new = overlapping_servers(options.server)
    rewrite(old)
    until_it_has_joined(new)
    new.call("SET", "late", 1)
    equal(old.terminate(), 0)
    eventually(lambda: new.info()["aof_rewrites"] == "1", 30, "the new server makes its own AOF")
    new.kill()
    equal(keys(new.start()), ["early", "late", "new"])
    new.kill()
    equal(keys(new.start(appenddirname="appendonlydir.replaced")), ["early", "late", "old", "older"])


def test_a_write_right_after_the_other_servers_rewrite_is_logged(options):
    old, new = overlapping_servers(options.server)
    with new.client() as client:
        client.ok("SELECT", 1)
        rewrite(old)
        client.ok("SET", "late", 1)
    kill_together(old, new)
    equal(new.start().client().pipeline([("SELECT", 1), ("KEYS", "*")])[1], [b"late"])


def displaced_by_the_new_server(binary, **settings):
    old = Server(binary, **AOF, **settings).start()
    old.call("SET", "early", 1)
    new = Server(binary, directory=old.directory, appendonly="no", **settings).start()
    new.call("SET", "new", 1)
    new.call("CONFIG", "SET", "appendonly", "yes")
    until_rewritten(new)
    until_it_has_joined(old)
    return old, new


@pytest.mark.parametrize("appendonly", ["yes", "no"])
def test_a_second_server_does_not_rewrite_the_aof_of_the_first(options, appendonly):
    first = Server(options.server, **AOF).start()
    second = Server(options.server, directory=first.directory, appendonly=appendonly).start()
    eventually(lambda: second.client()("BGREWRITEAOF") and "another server has its lock" in second.log(), 30, "the rewrite is refused")
    for server, key in ((first, "a"), (second, "b")):
        server.call("SET", key, 1)
        server.kill()
    equal(keys(first.start()), ["a", "b"] if appendonly == "yes" else ["a"])


@pytest.mark.parametrize("first_is_idle", [False, True])
def test_a_second_server_that_turns_the_aof_on_costs_the_first_no_write(options, first_is_idle):
    first = Server(options.server, **AOF, **SNAPSHOTS).start()
    first.call("SET", "early", 1)
    second = Server(options.server, directory=first.directory, appendonly="no").start()
    if not first_is_idle:
        first.call("SET", "unread", 1)
    second.call("CONFIG", "SET", "appendonly", "yes")
    # An idle server may still append a checksum, and then keeps its AOF.
    until_it_has_joined(*[first] * first_is_idle, second)
    if not first_is_idle:
        contains(str(second.client()("BGREWRITEAOF")), "Can't execute an AOF background rewriting")
    for server, key in ((first, "a"), (second, "b")):
        server.call("SET", key, 1)
    kill_together(first, second)
    equal(keys(first.start()), ["a", "b", "early"] + ["unread"] * (not first_is_idle))


@pytest.mark.parametrize("ending", [Server.terminate, Server.kill])
def test_a_rolling_update_may_turn_the_aof_on_by_a_command(options, ending):
    old = Server(options.server, **AOF, **SNAPSHOTS).start()
    new = Server(options.server, directory=old.directory, appendonly="no").start()
    old.call("SET", "old", 1)
    new.call("CONFIG", "SET", "appendonly", "yes")
    new.call("SET", "new", 1)
    equal(old.terminate(), 0)
    if ending is Server.kill:
        eventually(lambda: new.info()["aof_rewrites"] == "1", 30, "the new server makes its own AOF")
    ending(new)
    equal(keys(old.start()), ["new"])
    old.kill()
    equal(keys(old.start(appenddirname="appendonlydir.replaced")), ["new", "old"])


def test_a_key_that_has_expired_on_both_servers_can_be_set_again(options):
    old = Server(options.server, **AOF).start()
    old.call("SET", "session", 1, "PX", 1500)
    new = Server(options.server, directory=old.directory, **AOF).start()
    new.call("SET", "first", 1)
    eventually(lambda: old.call("EXISTS", "session") + new.call("EXISTS", "session") == 0, 30, "the key expires")
    new.call("SET", "session", 2)
    old.call("SET", "last", 1)
    equal((old.terminate(), new.terminate(), old.start().call("GET", "session")), (0, 0, b"2"))


def test_a_write_after_an_expiration_is_replayed_alike_beside_another_server(options):
    old, new = overlapping_servers(options.server)
    new.call("SET", "n", 10, "PX", 1)
    eventually(lambda: new.info()["expired_keys"] == "1", 30, "the key expires")
    new.call("INCR", "n")
    kill_together(old, new)
    equal(old.start().call("GET", "n"), b"1")


def kill_together(*servers):
    """Neither outlives the other."""
    for server in servers:
        server.stop()
    for server in servers:
        server.kill()


@pytest.mark.parametrize("other", ["idle", "idle since the AOF was on", "replica"])
def test_a_server_without_writes_of_its_own_does_not_keep_the_aof_from_being_turned_on(options, other):
    server = Server(options.server, repl_diskless_sync_delay=0, appendonly="yes" if "was on" in other else "no").start()
    server.call("SET", "a", 1)
    role = {"replicaof": [server.host, server.port]} if other == "replica" else {}
    second = Server(options.server, directory=server.directory, **AOF, **role).start()
    server.call("CONFIG", "SET", "appendonly", "no")
    with server.client() as client:
        client.ok("SET", "b", 1)
        equal(client("WAIT", len(role), 30_000), len(role))
    until_rewritten(second)
    second.stop()
    server.call("SET", "c", 1)
    server.call("CONFIG", "SET", "appendonly", "yes")
    until_rewritten(server)
    kill_together(server, second)
    equal(keys(server.start(appendonly="yes")), ["a", "b", "c"])


def test_only_the_server_that_writes_rewrites_automatically(options):
    idle, busy = overlapping_servers(options.server, auto_aof_rewrite_min_size="1mb")
    busy.call("CONFIG", "SET", "auto-aof-rewrite-percentage", 0)
    busy.call("SET", "large", "x" * (2 << 20))
    eventually(lambda: int(idle.info()["aof_current_size"]) > 2 << 20, 30, "the idle server sees the size")
    busy.call("CONFIG", "SET", "auto-aof-rewrite-percentage", 100)
    until_it_has_joined(idle)
    equal(idle.info()["aof_rewrites"], "0")
    kill_together(idle, busy)
    contains(keys(idle.start()), "large")


def test_a_server_goes_on_logging_while_it_makes_its_own_base(options):
    old, new = overlapping_servers(options.server, enable_debug_command="yes")
    rewrite(old)
    until_it_has_joined(new)
    new.call("CONFIG", "SET", "rdb-key-save-delay", 1_000_000)
    new.call("DEBUG", "POPULATE", 100)
    old.kill()
    eventually(lambda: "rewriting started" in new.log(), 30, "the new server begins its base")
    new.call("SET", "late", 1)
    new.kill()
    equal(keys(old.start()), ["early", "late", "old", "older"])


def test_a_lock_that_is_never_released_does_not_keep_the_aof_from_being_turned_on(options):
    server = Server(options.server, **AOF).start()
    server.kill()
    keep_locks(server)
    server.start(appendonly="no").call("SET", "k", 1)
    server.call("CONFIG", "SET", "appendonly", "yes")
    until_rewritten(server)
    server.kill()
    equal(keys(server.start(appendonly="yes")), ["k"])


def test_a_second_server_joins_an_aof_that_is_still_empty(options):
    first = Server(options.server, **AOF).start()
    first.call("SAVE")
    os.utime(first.path("dump.rdb"), (0, 0))  # so that it seems to be another server's
    second = Server(options.server, directory=first.directory, **AOF).start()
    for server, key in ((first, "a"), (second, "b")):
        server.call("SET", key, 1)
        server.kill()
    equal(keys(first.start()), ["a", "b"])


def test_a_last_write_of_the_old_server_does_not_displace_the_new_ones_aof(options):
    old, new = displaced_by_the_new_server(options.server)
    old.call("SET", "last", 1)
    new.call("SET", "late", 1)
    equal((old.terminate(), new.terminate(), keys(old.start())), (0, 0, ["early", "last", "late", "new"]))


@pytest.mark.parametrize("cause", ["rollback", "request", "size"])
def test_the_old_server_makes_a_new_aof(options, cause):
    old, new = displaced_by_the_new_server(options.server, auto_aof_rewrite_min_size="1mb")
    if cause == "rollback":
        equal(new.terminate(), 0)
    if cause == "request":
        rewrite(old)
    eventually(
        lambda: old.call("SET", "late", "x" * (2 << 20 if cause == "size" else 1)) and old.info()["aof_rewrites"] != "0", 30, "it rewrites"
    )
    old.kill()
    new.kill()
    equal(keys(old.start()), ["early", "late"])


def test_two_servers_keep_to_their_own_databases(options):
    old, new = overlapping_servers(options.server)
    size = sum(map(os.path.getsize, glob.glob(old.path("appendonlydir/*.[ar][od][fb]"))))
    eventually(lambda: int(old.info()["aof_current_size"]) >= size, 30, "the old server notices the new one")
    with old.client() as one, new.client() as other:
        other.ok("SELECT", 1)
        for key in "ab":
            one.ok("SET", key, 1)
            other.ok("SET", key.upper(), 1)
    equal((old.terminate(), new.terminate(), keys(new.start())), (0, 0, ["a", "b", *OVERLAP]))


@pytest.mark.parametrize("files", [AOF, {"save": None}], ids=["aof", "defaults"])
def test_locks_that_are_never_released_cost_no_write(options, files):
    server = Server(options.server, **files).start()
    server.call("SET", "a", 1)
    server.kill()
    keep_locks(server)
    for key in "bc":
        server.start().call("SET", key, 1)
        equal(server.terminate(), 0)
    equal(keys(server.start()), ["a", "b", "c"])


@pytest.mark.parametrize("steps", range(3))
def test_the_start_finishes_a_takeover_of_the_last_release(options, steps):
    old, new = Server(options.server, **AOF).start(), Server(options.server, **AOF).start()
    for server, key in ((old, "old"), (new, "new")):
        server.call("SET", key, 1)
        equal(server.terminate(), 0)
    os.renames(new.path("appendonlydir"), old.path("aside-new/appendonlydir"))
    Path(old.path(".appendonlydir.appendonly.aof.lock")).write_text("process 1 on host (port 1)\n1\nprimary\nstopped\n")
    Path(old.path(JOURNAL)).write_text("".join(["aside-new\n", "aside-new.first\n", "moved\n"][: steps + 1]))
    for name in os.listdir(old.path("appendonlydir"))[: (0, 1, None)[steps]]:
        os.makedirs(old.path("aside-new.first/appendonlydir"), exist_ok=True)
        shutil.move(old.path("appendonlydir", name), old.path("aside-new.first/appendonlydir"))
    equal((keys(old.start()), os.path.exists(old.path(JOURNAL))), (["new"], False))
    equal(keys_in(options.server, old.path("aside-new.first"), **AOF), ["old"])


@pytest.mark.parametrize("files", [AOF, {"save": None}], ids=["aof", "defaults"])
@pytest.mark.parametrize("order", [1, -1], ids=["primary first", "replica first"])
def test_a_replica_in_the_directory_of_its_primary_doubles_no_write(options, files, order):
    primary = Server(options.server, repl_diskless_sync_delay=0, **files)
    replica = Server(options.server, directory=primary.directory, replicaof=[primary.host, primary.port], **files)
    for server in (primary, replica)[::order]:
        server.start()
    for count in (1, 2, 3):
        with primary.client() as client:
            equal((client("INCR", "count"), client("WAIT", 1, 30_000)), (count, 1))
        equal(primary.terminate(), 0)
        primary.start()
    equal((replica.terminate(), primary.terminate(), primary.start().call("GET", "count")), (0, 0, b"3"))


@pytest.mark.parametrize(
    ("files", "slow_call"), [(SNAPSHOTS, "sync"), (DEFAULTS, "sync"), (DEFAULTS, "rename"), (DEFAULTS, "first rename")]
)
def test_a_replica_with_a_slow_disk_does_not_replace_the_later_save_of_its_primary(options, files, slow_call):
    files = {"save": None} | files
    disks = SlowDisks()
    primary = Server(options.server, repl_diskless_sync_delay=0, **files).start()
    replica = Server(options.server, directory=primary.directory, prefix=disks.prefix, **files).start()
    disks.slow_down(replica, sync_s=HUNG)
    replica.call("REPLICAOF", primary.host, primary.port)
    eventually(lambda: replica.info()["master_link_status"] == "up", 30, "the replica has its copy")
    if slow_call == "first rename":
        os.remove(primary.path("dump.rdb"))
    if slow_call != "sync":
        # The replica reserves space for its file after the last look at the primary's.
        disks.slow_down(replica, change_s=0.5)
        eventually(lambda: all(os.stat(path).st_blocks > 16 for path in glob.glob(primary.path("temp-*"))), 60, "the replica has looked")
        disks.slow_down(replica, change_s=HUNG)
    primary.call("SET", "late", 1)
    equal(primary.terminate(), 0)
    disks.heal(replica)
    eventually(lambda: not glob.glob(primary.path("temp-*")), 30, "the replica is done with the received file")
    equal(keys(primary.start()), ["late"])


def test_a_received_snapshot_replaces_the_earlier_save_of_another_server(options):
    primary = Server(options.server, repl_diskless_sync_delay=0).start()
    primary.call("SET", "new", 1)
    old = Server(options.server, **SNAPSHOTS).start()
    new = Server(options.server, directory=old.directory, **SNAPSHOTS).start()
    old.call("SET", "old", 1)
    equal(old.terminate(), 0)
    new.call("REPLICAOF", primary.host, primary.port)
    eventually(lambda: new.info()["master_link_status"] == "up", 30, "the replica has its copy")
    eventually(lambda: not glob.glob(new.path("temp-*")), 30, "the replica is done with the received file")
    new.kill()
    equal(keys(new.start()), ["new"])


def test_a_replica_in_the_directory_of_its_primary_leaves_no_copies(options):
    primary = Server(options.server, repl_diskless_sync_delay=0, **AOF, **SNAPSHOTS)
    replica = Server(options.server, directory=primary.directory, replicaof=[primary.host, primary.port], **AOF, **SNAPSHOTS)
    for count in (1, 2, 3):
        with primary.start().client() as client:
            replica.start()
            equal((client("INCR", "count"), client("WAIT", 1, 30_000)), (count, 1))
        equal((primary.terminate(), replica.terminate()), (0, 0))
    equal(kept_files(primary.directory), [])


def test_a_replica_does_not_replace_the_aof_of_its_primary(options):
    primary = Server(options.server, repl_diskless_sync_delay=0, **AOF).start()
    primary.call("SET", "early", 1)
    replica = Server(options.server, directory=primary.directory, replicaof=[primary.host, primary.port], **AOF).start()
    eventually(lambda: replica.info()["master_link_status"] == "up", 30, "the replica follows")
    replica.call("REPLICAOF", primary.host, free_port())
    primary.call("SET", "late", 1)
    primary.kill()
    equal(replica.terminate(), 0)
    equal((keys(primary.start()), kept_files(primary.directory)), (["early", "late"], []))


@pytest.mark.extended
def test_a_replica_of_another_primary_takes_the_aof_over(options):
    primary = Server(options.server, repl_diskless_sync_delay=0).start()
    primary.call("SET", "k", 1)
    old = Server(options.server, **AOF).start()
    new = Server(options.server, directory=old.directory, replicaof=[primary.host, primary.port], **AOF).start()
    equal(old.terminate(), 0)
    eventually(lambda: new.info()["aof_rewrites"] == "1", 30, "the replica takes over")
    equal(new.terminate(), 0)
    equal(keys(old.start()), ["k"])


def test_a_second_server_saves_what_it_has_loaded_from_the_aof(options):
    first = Server(options.server, **AOF, **SNAPSHOTS).start()
    first.call("SAVE")
    first.call("SET", "k", 1)
    equal(Server(options.server, directory=first.directory, **AOF, **SNAPSHOTS).start().terminate(), 0)
    first.kill()
    equal(keys_in(options.reference, first.directory), ["k"])


def test_the_snapshot_of_another_server_is_kept(options):
    old = Server(options.server, **SNAPSHOTS).start()
    new = Server(options.server, directory=old.directory, **SNAPSHOTS).start()
    for server, key in ((old, "old"), (new, "new")):
        server.call("SET", key, 1)
        equal(server.terminate(), 0)
    equal(keys(new.start()), ["new"])
    equal(keys_in(options.server, new.directory, dbfilename="dump.rdb.replaced"), ["old"])


def test_a_server_that_is_alone_keeps_the_usual_names(options):
    server = Server(options.server, enable_protected_configs="yes", **AOF, **SNAPSHOTS).start()
    Server(options.server, directory=server.directory).start()  # it writes nothing
    first, second = server.directory, temporary_directory()
    server.call("SET", "k", 1)
    for change in (("appendonly", "no"), ("appendonly", "yes"), ("dir", second), ("dir", first), ("dbfilename", "other.rdb")):
        server.call("CONFIG", "SET", *change)
        eventually(lambda: server.info()["aof_rewrite_in_progress"] == "0", 30, "the rewrite ends")
        server.call("SAVE")
    equal(keys_in(options.server, second, **AOF), ["k"])
    server.kill()
    server.port = free_port()
    equal(keys(server.start()), ["k"])
    server.call("SAVE")
    for directory, more in ((first, ["other.rdb"]), (second, [])):
        equal(sorted(name for name in os.listdir(directory) if not name.startswith((".", "server-"))), ["appendonlydir", "dump.rdb", *more])


def test_files_are_written_on_a_network_share(options):
    directory = temporary_directory()
    config = Path(directory, "tessera.conf")
    config.write_text("")
    server = node(options.server, directory, "nodes", config_file=str(config), prefix=network_share(), tiering_dir=directory, **AOF).start()
    for command in ("SAVE", "CONFIG REWRITE", "CLUSTER SAVECONFIG", "BGREWRITEAOF"):
        server.call(*command.split())
    eventually(lambda: server.info()["aof_rewrites"] == "1", 30, "the rewrite ends")
    contains(config.read_text(), "appendonly yes")
    server.call("CONFIG", "SET", "save", "3600 1")
    equal(server.terminate(), 0)
    equal(file_names(server.start()), ("dump.rdb", "appendonlydir"))


@pytest.mark.extended
def test_a_configuration_that_is_mounted_as_one_file_is_rewritten(options):
    Volume()  # skips the test where nothing can be mounted
    outside, inside = Path(temporary_directory(), "redis.conf"), Path(temporary_directory(), "redis.conf")
    outside.write_text("# mine\n" + "maxmemory 1mb\n" * 100)
    inside.touch()
    run(["mount", "--bind", outside, inside])
    at_end(lambda: run(["umount", "-l", inside]))
    server = Server(options.server, config_file=str(inside)).start()
    server.call("CONFIG", "SET", "maxmemory", "2gb")
    server.call("CONFIG", "REWRITE")
    assert outside.read_text().startswith("# mine\nmaxmemory 2gb\n") and "1mb" not in outside.read_text()
    equal(os.listdir(inside.parent), ["redis.conf"])


@pytest.mark.extended
def test_a_replica_without_persistence_needs_no_writable_directory(options):
    primary = Server(options.server, repl_diskless_sync_delay=0).start()
    primary.call("SET", "k", 1)
    volume = Volume()
    volume.remount("ro")
    replica = Server(options.server, dir=volume.path, replicaof=[primary.host, primary.port]).start()
    eventually(lambda: keys(replica) == ["k"], 30, "the replica has the key")
