"""`tessera-cluster backup` and `restore`: between all kinds of deployment, while slots move, and with bad files and targets."""

import glob
import gzip
import json
import os
import random
import shutil
import subprocess

import pytest

from support.all_types import commands_of_every_type, differences, fill_bytes
from support.background import Background
from support.backups import FAR_MS, backup, digest, fill_with_everything, has_everything, new_cluster, new_path, new_server, restore, send
from support.certificates import Authority
from support.cluster import node_id, nodes_seen_by, redis_cli
from support.cluster_tool import finish_tool, start_tool, tool
from support.dataset import read_all
from support.group import Group
from support.manual import tool_user
from support.ports import free_port
from support.process import Server, temporary_directory
from support.rdb import encode_text
from support.resp import ReplyError
from support.scenario import contains, equal, newer_servers
from support.scripted_primary import rdb_file
from support.shards import SLOT, Shards, keys_in_slot, owner_seen_by
from support.slots import key_slot
from support.volume import Volume
from support.wait import eventually

SETTINGS = {
    "backups": 8,  # how many to take while a slot keeps moving
}
# It also limits the wait for each reply, so it must outlast a stall of a busy machine.
SHORT_TIMEOUT = ("--timeout", 5)


def strings_in(options, path):
    """Reads each file with a server, which does not involve `restore`. Fails if a key is in two files."""
    reader, held = new_server(options), {}
    for file in glob.glob(f"{path}/*.rdb"):
        shutil.copy(file, reader.path("dump.rdb"))
        reader.call("DEBUG", "RELOAD", "NOSAVE")
        keys = reader.call("KEYS", "*")
        equal(sorted(held.keys() & set(keys)), [], f"keys of {file} that another file has too")
        held.update(zip(keys, reader.call("MGET", *keys) if keys else []))
    reader.kill()
    return held


def test_everything_survives_from_server_to_cluster_to_group(options):
    server = new_server(options)
    fill_with_everything(server)
    expected = digest(server)
    of_server = backup(options, server, says=f"Backed up {len(expected)} keys")
    subprocess.run(["sha256sum", "--check", "--strict", "--quiet", "MANIFEST"], cwd=of_server, check=True)
    equal({os.stat(file).st_mode & 0o077 for file in [of_server, *glob.glob(f"{of_server}/*")]}, {0})

    cluster = new_cluster(options.server, cluster_databases=4, enable_debug_command="yes")
    primaries, replica = list(cluster.servers), cluster.add_replica(cluster.source)
    restore(
        options, of_server, replica, says=f"Restored {len(expected)} keys, 1 function library, 1 search index into a cluster of 3 shards"
    )
    has_everything(primaries, expected)
    equal(digest(replica), digest(cluster.source))

    cluster.source.call("SET", "{b}later", 1)
    restore(options, of_server, replica, exit_code=1, says="is not empty")
    equal(cluster.source.call("GET", "{b}later"), b"1")
    restore(options, of_server, replica, "--overwrite")
    has_everything(primaries, expected)

    of_cluster = backup(options, replica, says="3 files")
    has_everything(primaries, expected)
    with Group(options.server, enable_debug_command="yes", target_sync_replicas=1, cluster_node_timeout=15_000) as group:
        restore(options, of_cluster, group.replicas()[0], says="into the failover group mymaster")
        has_everything([group.primary()], expected)
        of_group = backup(options, group.replicas()[0])

    restored = new_server(options)
    restore(options, of_group, restored)
    has_everything([restored], expected)
    equal(differences(read_all(restored, 4), read_all(server, 4)), "")
    equal(restored.call("HPEXPIRETIME", "fields", "FIELDS", 2, "short", "long"), [FAR_MS, -1])
    restored.call("TS.ADD", "{t}raw", 11, 1)
    equal(restored.call("TS.RANGE", "{t}sum", "-", "+"), [[0, b"5"]])


@pytest.mark.extended
def test_values_longer_than_one_argument(options):
    server, chance = new_server(options), random.Random(1)
    items = [chance.randbytes(1000) for _ in range(1200)]
    send(server, [
        ("RPUSH", "{b}list", *items), ("SADD", "{b}set", *items), ("PEXPIREAT", "{b}list", FAR_MS),
        ("HSET", "{b}hash", *items), ("HPEXPIREAT", "{b}hash", FAR_MS, "FIELDS", 1, items[0]),
    ])  # fmt: skip
    path = backup(options, server)
    cluster = new_cluster(options.server, proto_max_bulk_len="1mb", enable_debug_command="yes")
    cluster.open_slot()  # so that every part is redirected
    restore(options, path, cluster.third)
    cluster.close_slot()
    equal(digest(cluster.target), digest(server))
    tool(options.server, "restore", path, path, "--address", cluster.third.address, "--overwrite", says="Skipped 3 keys")
    equal(digest(cluster.target), digest(server))

    server.call("SETRANGE", "string", 2 << 20, "x")
    restore(options, backup(options, server), cluster.third, "--overwrite", exit_code=1, says="Raise proto-max-bulk-len")
    equal(keys_in_slot(cluster.target), 3)


def fill_slot(server, tag, count):
    values = {f"{{{tag}}}{i}".encode(): f"value {i}".encode() for i in range(count)}
    send(server, [("SET", key, value) for key, value in values.items()])
    return values


@pytest.mark.threads
def test_open_slots_in_both_directions(options):
    cluster = new_cluster(options.server)
    source, target = cluster.source, cluster.target
    expected = {**fill_slot(source, "b", 30), **fill_slot(target, "c", 30)}
    cluster.open_slot()
    source.call("CLUSTER", "SETSLOT", key_slot("c"), "IMPORTING", node_id(target))
    target.call("CLUSTER", "SETSLOT", key_slot("c"), "MIGRATING", node_id(source))
    cluster.migrate(*(f"{{b}}{i}" for i in range(10)))
    target.call("MIGRATE", source.host, source.port, "", 0, 20_000, "KEYS", *(f"{{c}}{i}" for i in range(10)))
    # After a MIGRATE that has timed out, clients go on with the source's copy.
    source.call("MIGRATE", target.host, target.port, "{b}20", 0, 20_000, "COPY")
    source.call("SET", "{b}20", "newer")
    expected[b"{b}20"] = b"newer"
    equal(strings_in(options, backup(options, cluster.third)), expected)

    # What `redis-cli --cluster backup` writes if the slots open after it has checked the cluster.
    path, nodes = temporary_directory(), []
    for index, node in enumerate(cluster.servers):
        redis_cli("-p", node.port, "--rdb", f"{path}/redis-node-{node.host}-{node.port}-{node_id(node)}.rdb")
        nodes.insert(0, {"name": node_id(node), "slots": [[index * 16384 // 3, (index + 1) * 16384 // 3 - 1]]})
    with open(f"{path}/nodes.json", "w") as file:
        json.dump(nodes, file)
    server = new_server(options)
    restore(options, path, server, says="Restored 60 keys")
    equal(server.call("MGET", *expected), list(expected.values()))


def test_half_an_atomic_migration(options):
    cluster = new_cluster(options.server)
    expected = fill_slot(cluster.source, "b", 100)
    # The target has the keys, and waits for its replica before it takes the slot.
    replica = cluster.add_replica(cluster.target)
    replica.stop()
    cluster.begin_move()
    eventually(
        lambda: int(cluster.target.info("commandstats").get("cmdstat_set", "calls=0").split(",")[0][6:]) == 100, 30, "the keys arrive"
    )
    path = backup(options, cluster.third)
    replica.cont()
    equal(strings_in(options, path), expected)


def snapshots_started(server):
    return server.log().count("Starting BGSAVE for SYNC")


def delay_snapshots(server):
    """A node takes one snapshot at a time. The next waits until the returned client is closed."""
    server.call("CONFIG", "SET", "rdb-key-save-delay", 60_000_000)
    client = server.client()
    client.ok("REPLCONF", "capa", "eof", "rdb-only", 1)
    client.ok("PSYNC", "?", -1)
    server.call("CONFIG", "SET", "rdb-key-save-delay", 0)
    return client


def start_backup(options, cluster, delayed):
    path = new_path()
    running = start_tool(options.server, "backup", path, "--address", cluster.third.address)
    for server in delayed:
        eventually(lambda: server.info("replication")["connected_slaves"] == "2", 60, "the backup waits for its snapshot")
    return path, running


def move_and_wait(cluster):
    """Until the source has deleted the keys. Then the two change their roles."""
    cluster.move()
    eventually(
        lambda: keys_in_slot(cluster.source) == 0 and owner_seen_by(cluster.source) == node_id(cluster.target), 60, "the keys are gone"
    )
    cluster.source, cluster.target = cluster.target, cluster.source


@pytest.mark.extended
def test_keys_move_between_the_snapshots(options):
    """Each time, snapshots that merely start together would miss the keys that move."""
    cluster = new_cluster(options.server)
    expected = {**fill_slot(cluster.source, "b", 20), **fill_slot(cluster.target, "c", 2), **fill_slot(cluster.third, "a", 2)}
    expected.update(fill_slot(cluster.source, "f", 2))  # these stay

    # The slot leaves a node whose snapshot is late.
    with delay_snapshots(cluster.source):
        path, running = start_backup(options, cluster, [cluster.source])
        eventually(lambda: snapshots_started(cluster.target) == 1, 60, "the target has taken its snapshot")
        move_and_wait(cluster)
    finish_tool(running)
    equal(strings_in(options, path), expected)

    # The slot is away for its owner's snapshot, and back before the last snapshot.
    owner, other = cluster.source, cluster.target
    with delay_snapshots(cluster.third):
        before = snapshots_started(owner), snapshots_started(other)
        with delay_snapshots(owner):
            path, running = start_backup(options, cluster, [owner, cluster.third])
            eventually(lambda: snapshots_started(other) == before[1] + 1, 60, "the other node has taken its snapshot")
            move_and_wait(cluster)
        eventually(lambda: snapshots_started(owner) == before[0] + 2, 60, "the owner has taken its snapshot")
        move_and_wait(cluster)
    finish_tool(running)
    equal(strings_in(options, path), expected)

    # Single keys leave a node whose snapshot is late.
    cluster.open_slot()
    with delay_snapshots(cluster.source):
        before = snapshots_started(cluster.third)
        path, running = start_backup(options, cluster, [cluster.source])
        eventually(lambda: snapshots_started(cluster.third) > before, 60, "the third node has taken its snapshot")
        cluster.migrate(*(f"{{b}}{i}" for i in range(10)))
    finish_tool(running)
    equal(strings_in(options, path), expected)


class Mover(Background):
    """Moves the slot of {b} around the three primaries for ever, atomically and key by key in turn."""

    def __init__(self, cluster):
        super().__init__()
        self.cluster, self.moves = cluster, 0

    def work(self):
        cluster = self.cluster
        while not self.stopping.is_set():
            if self.moves % 2:
                cluster.move()
            else:
                cluster.open_slot()
                while keys := cluster.source.call("CLUSTER", "GETKEYSINSLOT", SLOT, 2):
                    cluster.migrate(*keys)
                cluster.close_slot()
            owner = node_id(cluster.target)
            eventually(lambda: all(owner_seen_by(node) == owner for node in cluster.servers), 60, "all know the owner", 0.005)
            eventually(lambda: keys_in_slot(cluster.source) == 0, 60, "the source is empty", 0.005)
            cluster.source, cluster.target, cluster.third = cluster.target, cluster.third, cluster.source
            self.moves += 1


@pytest.mark.extended
@pytest.mark.long_form(2, backups=1000)
def test_every_key_once_while_a_slot_keeps_moving(options):
    cluster = new_cluster(options.server)
    expected = {**fill_slot(cluster.source, "b", 300), **fill_slot(cluster.target, "c", 10)}
    paths = []
    with Mover(cluster) as mover:
        while mover.is_alive() and (len(paths) < options.backups or mover.moves < 2):
            paths.append(backup(options, cluster.servers[0]))
    if mover.error:
        raise mover.error
    for path in paths:
        equal(differences(strings_in(options, path), expected), "", path)
    print(f"{len(paths)} backups during {mover.moves} moves")


@pytest.mark.release
def test_files_of_redis_and_valkey(options):
    cluster = new_cluster(options.reference)
    expected = {**fill_slot(cluster.source, "b", 20), **fill_slot(cluster.target, "c", 20)}
    equal(strings_in(options, backup(options, cluster.third)), expected)
    path, server = temporary_directory(), new_server(options)
    redis_cli("--cluster", "backup", cluster.source.address, path)
    restore(options, path, server, says="Restored 40 keys")
    equal(server.call("MGET", *expected), list(expected.values()))
    os.remove(glob.glob(f"{path}/*{node_id(cluster.target)}.rdb")[0])
    restore(options, path, server, "--overwrite", exit_code=1, says="with slots 5461-10921 is missing")
    os.remove(f"{path}/nodes.json")
    restore(options, path, server, "--overwrite", exit_code=1, says="it has no nodes.json")

    for binary in newer_servers():
        other = Server(binary, repl_diskless_sync_delay=0).start()
        send(other, [command for _, command in commands_of_every_type()])
        send(other, [("HSET", "fields", "a", 1), ("HPEXPIREAT", "fields", FAR_MS, "FIELDS", 1, "a"), ("SAVE",)])
        expected = read_all(other, 1)
        for source in (other.path("dump.rdb"), backup(options, other)):
            restore(options, source, server, "--overwrite")
            equal(differences(read_all(server, 1), expected), "")
            equal(server.call("HPEXPIRETIME", "fields", "FIELDS", 1, "a"), [FAR_MS])


@pytest.mark.release
def test_bad_files_and_targets_change_nothing(options):
    server = new_server(options)
    fill_bytes(server, 200)
    send(server, [("SET", "key", 1)], database=9)
    path = backup(options, server)
    target = new_server(options)
    target.call("SET", "precious", 1)

    def refused(source, says, *arguments, **more):
        restore(options, source, target, "--overwrite", *arguments, exit_code=1, says=says, **more)
        equal(target.call("KEYS", "*"), [b"precious"])

    def damaged(name, change):
        copy = shutil.copytree(path, new_path())
        with open(f"{copy}/{name}", "r+b") as file:
            data = change(file.read())
            file.seek(0)
            file.truncate(file.write(data))
        return copy

    shard = "tessera-shard-1.rdb"
    refused(damaged(shard, lambda data: data[:-100]), "the data ends at byte")
    refused(damaged(shard, lambda data: data[:-1] + bytes([data[-1] ^ 1])), "checksum")
    refused(damaged(shard, lambda data: data[:-8] + bytes(8)), "does not have the checksum that the MANIFEST lists")
    refused(damaged(shard, lambda data: data + b"*1\r\n$4\r\nPING\r\n"), "data follows the end of the RDB")
    refused(damaged("MANIFEST", lambda data: data[: data.rindex(b"# end")]), "MANIFEST is incomplete")
    refused(damaged("MANIFEST", lambda data: data.replace(b"shard-1", b"shard-2")), "No such file")
    refused(temporary_directory(), "has no complete backup")
    tool(options.server, "restore", path, "--check", says="The files are valid: 201 keys")
    with open(f"{path}/{shard}", "rb") as file:
        zipped, directory = gzip.compress(file.read(), 1), temporary_directory()
    with open(f"{directory}/dump.rdb.gz", "wb", buffering=0) as file:
        file.write(zipped[:-1000])
        refused(directory, "it cannot be decompressed")
        file.write(zipped[-1000:])
        tool(options.server, "restore", directory, "--check", says="The files are valid: 201 keys")

    target.call("ACL", "SETUSER", "weak", "on", ">secret", "~*", "+@all", "-restore")
    refused(path, "NOPERM", "--user", "weak", password="secret")
    target.call("CONFIG", "SET", "maxmemory", "3mb")
    refused(path, "its maxmemory is 3.0 MiB")
    target = new_server(options, databases=4)
    target.call("SET", "precious", 1)
    refused(path, "the option databases must be at least 10")

    restore(options, path, new_server(options, replicaof=[server.host, server.port]), "--overwrite", exit_code=1, says="is a replica")
    restore(options, path, new_server(options, cluster_enabled="yes"), *SHORT_TIMEOUT, exit_code=1, says="no primary serves slots 0-16383")
    evicting = new_server(options, maxmemory="4200kb", maxmemory_policy="allkeys-lru")
    restore(options, path, evicting, exit_code=1, says="has evicted keys")


@pytest.mark.extended
def test_an_interrupted_backup_is_never_restored(options):
    server, series, single = new_server(options), new_path(), new_path()
    fill_slot(server, "b", 100)
    backup(options, server, "--keep", 2, path=series)
    (first,) = os.listdir(series)
    server.call("CONFIG", "SET", "rdb-key-save-delay", 5_000_000)
    for path, arguments in ((series, ["--keep", 2]), (single, [])):
        running = start_tool(options.server, "backup", path, "--address", server.address, *arguments)
        eventually(lambda: [file for file in glob.glob(f"{path}/**/*.rdb", recursive=True) if first not in file], 60, "the file exists")
        backup(options, server, *arguments, path=path, exit_code=1, says="another backup is being written")
        running.kill()
        running.communicate()
    tool(options.server, "restore", single, "--check", exit_code=1, says="it has no MANIFEST")
    equal(len(os.listdir(series)), 2)
    tool(options.server, "restore", series, "--check", says=f"Verifying {series}/{first}/")

    server.call("CONFIG", "SET", "rdb-key-save-delay", 0)
    backup(options, server, path=single)
    backup(options, server, path=single, exit_code=1, says="holds a backup already")
    backup(options, server, path=series, exit_code=1, says="is not empty")
    os.mkdir(f"{series}/notes")
    backup(options, server, "--keep", 2, path=series)
    server.call("SET", "newest", 1)
    backup(options, server, "--keep", 2, path=series, says=f"Deleting the old backup {series}/{first}")
    kept = sorted(os.listdir(series))
    equal((len(kept), kept[-1]), (3, "notes"))
    tool(options.server, "restore", series, "--check", says="101 keys")

    # Old backups that the operator has compressed or moved stay.
    shutil.copytree(single, f"{series}/2001-01-01T00-00-00Z")
    subprocess.run(["gzip", "-r", f"{series}/2001-01-01T00-00-00Z"], check=True)
    os.symlink(single, f"{series}/2002-01-01T00-00-00Z")
    backup(options, server, "--keep", 1, path=series)
    kept = sorted(os.listdir(series))
    equal([len(os.listdir(f"{series}/{name}")) for name in kept], [2, 2, 2, 0])

    # A backup that fails deletes its own files, and no others.
    server.call("CONFIG", "SET", "rdb-key-save-delay", 5_000_000)
    running = start_tool(options.server, "backup", series, "--keep", 1, "--address", server.address)
    eventually(lambda: len(glob.glob(f"{series}/*/*.rdb")) == 3, 60, "the file exists")
    server.kill()
    finish_tool(running, 1, server.address)
    equal(sorted(os.listdir(series)), kept)


def test_a_function_that_does_not_load_costs_no_keys(options):
    path = os.path.join(temporary_directory(), "dump.rdb")
    for server, code, exit_code, says, keys, libraries in (
        (new_server(options), b"#!js name=lib\n", 1, "is not written in Lua", [], 0),
        (new_server(options), b"#!lua name=lib\nend", 0, "is restored, but cannot be used", [b"key"], 1),
        (Server(options.reference).start(), b"#!lua name=lib\nend", 1, "the keys are restored", [b"key"], 0),
    ):
        with open(path, "wb") as file:
            file.write(rdb_file(b"\xf5" + encode_text(code) + b"\0" + encode_text(b"key") + encode_text(b"value")))
        restore(options, path, server, exit_code=exit_code, says=says)
        equal((server.call("KEYS", "*"), len(server.call("FUNCTION", "LIST"))), (keys, libraries))


@pytest.mark.extended
def test_through_a_primary_that_was_replaced(options):
    cluster = Shards(options.server, node_timeout_ms=2000, appendonly="no", enable_debug_command="yes")
    old, successor = cluster.source, cluster.add_replica(cluster.source)
    old.call("DEBUG", "DROP-CLUSTER-PACKET-FILTER", -2)
    eventually(lambda: "fail?" in nodes_seen_by(old)[node_id(successor)].flags, 60, "the old primary is cut off")
    with successor.client() as client:
        client("CLUSTER", "FAILOVER", "TAKEOVER")  # unless it has been elected already
    eventually(lambda: successor.call("SET", "{b}new", 1), 60, "the successor serves", ignore=(ReplyError,))
    equal(strings_in(options, backup(options, old)), {b"{b}new": b"1"})


@pytest.mark.extended
def test_a_shard_is_down(options):
    cluster, path = new_cluster(options.server), new_path()
    cluster.target.kill()
    backup(
        options, cluster.source, *SHORT_TIMEOUT, path=path, exit_code=1, says=f"cannot back up slots 5461-10921: {cluster.target.address}"
    )
    equal(os.listdir(path), [])


def test_a_full_disk(options):
    server, volume = new_server(options), Volume(megabytes=1)
    fill_bytes(server, 200)
    backup(options, server, path=volume.path, exit_code=1, says="No space left on device")
    equal(os.listdir(volume.path), [])


@pytest.mark.extended
def test_users_passwords_and_tls(options):
    authority, tls_port = Authority(), free_port()
    server = new_server(options, tls_port=tls_port, **authority.server_options())
    fill_with_everything(server)
    expected = digest(server)
    for name, password in (("backup", "one"), ("restore", "two")):
        server.call(*tool_user("backup", name), f">{password}")
    tls = ["--address", f"{server.host}:{tls_port}", *authority.arguments(authority.issue("client"))]
    password_file, path = os.path.join(temporary_directory(), "password"), new_path()
    with open(password_file, "w") as file:
        file.write("two\n")

    def refused(says, *arguments, password="one"):
        tool(options.server, "backup", path, *arguments, password=password, exit_code=1, says=says)

    with server.client() as client:
        client.ok("CONFIG", "SET", "requirepass", "three")
        refused("REDISCLI_AUTH", *tls, password=None)
        refused("WRONGPASS", *tls, "--user", "backup", password="two")
        refused("NOPERM", *tls, "--user", "restore", password="two")
        refused("does it need --tls?", *tls[:2])
        refused("the TLS handshake failed", *tls, "--cacert", Authority("other").certificate)
        refused("certificate required", *tls[:5], password=None)
        tool(options.server, "backup", path, *tls, "--user", "backup", password="one")
        tool(options.server, "restore", path, *tls, "--overwrite", "--user", "restore", "--password-file", password_file)
        contains(restore(options, path, server, "--overwrite", password="three"), "Restored")
        client.ok("CONFIG", "SET", "requirepass", "")
    has_everything([server], expected)
