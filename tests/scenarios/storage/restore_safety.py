"""A restore that exits with 0 has done all its work, and one that cannot finish deletes nothing."""

import glob
import os
import random
import shutil
import subprocess

import pytest

from support.backups import LIBRARY, backup, new_cluster, new_path, new_server, restore, send
from support.cluster import node_id
from support.cluster_tool import tool
from support.group import Group
from support.process import Server, temporary_directory
from support.rdb import encode_text
from support.resp import ReplyError
from support.scenario import contains, equal
from support.scripted_primary import rdb_file
from support.shaped_cluster import ShapedCluster
from support.slots import key_slot
from support.wait import eventually


def precious(server):
    server.call("SET", "{b}precious", 1)
    return server


def refused(options, source, target, says, *arguments, **more):
    output = restore(options, source, target, "--overwrite", *arguments, exit_code=1, says=says, **more)
    equal(target.call("GET", "{b}precious"), b"1", output)
    return output


def saved(server, path):
    server.call("SAVE")
    return shutil.copy(server.path("dump.rdb"), path)


def count_keys(servers):
    return sum(server.call("DBSIZE") for server in servers)


@pytest.mark.extended
def test_a_spare_is_not_a_shard(options):
    source = new_server(options)
    send(source, [("FUNCTION", "LOAD", LIBRARY), ("FT.CREATE", "books", "SCHEMA", "title", "TEXT")])
    send(source, [("HSET", f"book:{i}", "title", "story") for i in range(1000)])
    cluster = ShapedCluster(options.server, 3, 1, target_sync_replicas=-1, appendonly="no", cluster_node_timeout=15_000)
    spare = [cluster.add() for _ in range(7)][-1]
    cluster.wait_for("done")
    equal(cluster.roles()[7], "spare")
    primaries = cluster.primaries()

    def is_whole():
        equal(count_keys(primaries), 1000)
        for primary in primaries:
            equal(primary.call("FCALL", "answer", 0), 42)
            eventually(lambda: primary.call("FT.SEARCH", "books", "story", "LIMIT", 0, 0) == [1000], 30, "the index has all books")

    restore(options, backup(options, source), spare, says="1 function library, 1 search index into a cluster of 3 shards")
    is_whole()
    path = backup(options, spare, says="3 files")
    restore(options, path, spare, "--overwrite", says="Restored 1,000 keys")
    is_whole()
    tool(options.server, "status", spare.address, says="Cluster of 3 shards")

    for server in cluster.servers[:6]:
        server.call("ACL", "SETUSER", "tool", "on", ">secret", "~*", "+@all")
    backup(options, primaries[0], "--user", "tool", password="secret", says="1,000 keys")
    restore(options, path, primaries[0], "--overwrite", "--user", "tool", password="secret", says="Restored 1,000 keys")


def test_keys_that_are_moving_to_a_node_without_slots(options):
    cluster = new_cluster(options.server)
    source, empty = cluster.source, Server(options.server, cluster_enabled="yes").start()
    empty.call("CLUSTER", "MEET", source.host, source.port)
    eventually(lambda: all(node_id(empty).encode() in node.call("CLUSTER", "NODES") for node in cluster.servers), 60, "all know the node")
    eventually(lambda: b"cluster_state:ok" in empty.call("CLUSTER", "INFO"), 60, "the node knows all slots")
    send(source, [("SET", "{b}stays", 1), ("SET", "{b}moves", 1)])
    empty.call("CLUSTER", "SETSLOT", key_slot("b"), "IMPORTING", node_id(source))
    source.call("CLUSTER", "SETSLOT", key_slot("b"), "MIGRATING", node_id(empty))
    source.call("MIGRATE", empty.host, empty.port, "{b}moves", 0, 20_000)
    path = backup(options, source, says="Backed up 2 keys")
    restore(options, path, source, "--overwrite", says="Restored 2 keys")


@pytest.mark.extended
def test_one_shard_cannot_take_the_data(options):
    source = new_server(options)
    send(source, [("SET", f"key:{i}", i) for i in range(100)])
    path, cluster = backup(options, source), new_cluster(options.server)
    first, last = precious(cluster.source), cluster.third
    last.call("SET", "{a}precious", 1)

    def refused_by_shard(says, *arguments, **more):
        refused(options, path, first, says, "--timeout", 1, *arguments, **more)
        equal(last.call("GET", "{a}precious"), b"1")

    # The tool flushes the shards in the order of CLUSTER NODES, so each is tried.
    for node in (first, last):
        node.call("CONFIG", "SET", "min-replicas-to-write", 1)
        refused_by_shard("NOREPLICAS")
        node.call("CONFIG", "SET", "min-replicas-to-write", 0)
        for server in cluster.servers:
            server.call("ACL", "SETUSER", "tool", "on", ">secret", "~*", "+@all")
        node.call("ACL", "SETUSER", "tool", "-flushall")
        refused_by_shard("NOPERM", "--user", "tool", password="secret")


@pytest.mark.extended
def test_a_synchronous_replica_has_just_stopped(options):
    """The primary does not know that yet, so it would execute FLUSHALL and then fail to commit it."""
    path = backup(options, precious(new_server(options)))
    with Group(options.server, witnesses=1, target_sync_replicas=-1, cluster_node_timeout=3000) as group:
        primary, (replica,) = group.primary(), group.replicas()
        eventually(lambda: precious(primary), 30, "the group accepts writes", ignore=(ReplyError,))
        replica.stop()
        restore(options, path, primary, "--overwrite", "--timeout", 4, exit_code=1)
        replica.cont()
        equal(eventually(lambda: [group.primary().call("GET", "{b}precious")], 30, ignore=(OSError, ReplyError)), [b"1"])


@pytest.mark.extended
def test_rights_that_cover_only_a_part(options):
    source, target = new_server(options), precious(new_server(options, proto_max_bulk_len="1mb"))
    send(source, [*(("SET", f"shop:{i}", i) for i in range(50)), ("SET", "blog:1", 1)])
    send(source, [("RPUSH", "shop:list", *(random.Random(i).randbytes(1000) for i in range(1200)))])
    send(source, [("FT.CREATE", "orders", "PREFIX", 1, "shop:", "SCHEMA", "title", "TEXT"), ("FT.DICTADD", "words", "tessera")])
    path, login = backup(options, source), {"password": "secret"}
    target.call("FUNCTION", "LOAD", LIBRARY)
    for rules, says in (
        (("~shop:*", "+@all"), 'key "blog:1"'),
        (("~*", "+@all", "-rpush"), "'rpush'"),
        (("~*", "+@all", "-exec"), "'exec'"),
        (("~*", "+@all", "-function|flush"), "'function|flush'"),
        (("~*", "+@all", "-ft.dictadd"), "FT.DICTADD"),
    ):
        target.call("ACL", "SETUSER", "tool", "reset", "on", ">secret", *rules)
        refused(options, path, target, says, "--user", "tool", **login)
    target.call("ACL", "SETUSER", "tool", "reset", "on", ">secret", "~shop:*", "~blog:*", "+@all", "-function|list", "-ft._list")
    restore(options, path, target, "--overwrite", "--user", "tool", says="Restored 52 keys", **login)
    equal(target.call("FUNCTION", "LIST"), [])


@pytest.mark.extended
def test_memory_for_keys_and_indexes(options):
    source = new_server(options)
    source.call("DEBUG", "POPULATE", 100_000, "k", 2)
    target = precious(new_server(options))
    idle = int(target.info("memory")["used_memory"])
    target.call("CONFIG", "SET", "maxmemory", idle + (3 << 19))
    path = backup(options, source)
    refused(options, path, target, "would need about")
    target.call("CONFIG", "SET", "maxmemory", idle + (4 << 20))
    restore(options, path, target, "--overwrite", says="Restored 100,000 keys")

    source.call("FLUSHALL")
    chance = random.Random(1)
    send(source, [("HSET", f"text:{i}", "body", " ".join(chance.randbytes(3).hex() for _ in range(50))) for i in range(2000)])
    restore(options, backup(options, source), target, "--overwrite", says="Restored 2,000 keys")
    source.call("FT.CREATE", "texts", "SCHEMA", "body", "TEXT")
    refused(options, backup(options, source), precious(target), "with the search indexes")


@pytest.mark.extended
def test_values_and_functions_that_the_target_cannot_load(options):
    source, redis = new_server(options), precious(Server(options.reference).start())
    source.call("BF.ADD", "filter", "item")
    refused(options, backup(options, source), redis, 'cannot hold values like "filter"')

    target, path = precious(new_server(options, proto_max_bulk_len="1mb")), os.path.join(temporary_directory(), "dump.rdb")
    source.call("RPUSH", "list", random.Random(1).randbytes(2 << 20))
    refused(options, backup(options, source), target, "Raise proto-max-bulk-len")
    with open(path, "wb") as file:
        file.write(rdb_file(b"\xf5" + encode_text(b"#!lua name=lib\nend") + b"\0" + encode_text(b"key") + encode_text(b"value")))
    refused(options, path, target, 'the function library "lib" cannot be used')
    restore(options, path, target, "--overwrite", "--accept-risks", says='"lib" is restored, but cannot be used')
    restore(options, path, redis, "--overwrite", "--accept-risks", exit_code=1, says="the keys are restored")
    for server in (target, redis):
        equal(server.call("KEYS", "*"), [b"key"])


def test_the_targets_own_file(options):
    """With save points, FLUSHALL replaces dump.rdb by an empty file."""
    server = precious(new_server(options, save="3600 1"))
    server.call("SAVE")
    restore(options, server.path("dump.rdb"), server, "--overwrite", says="Restored 1 key ")
    equal(server.call("GET", "{b}precious"), b"1")


@pytest.mark.extended
def test_compaction_rules_across_slots(options):
    source = new_server(options)
    pairs = [*((f"raw:{i}", f"sum:{i}") for i in range(30)), ("{t}raw", "{t}sum"), ("ended", "deleted")]
    for raw, sums in pairs:
        send(source, [("TS.CREATE", raw), ("TS.CREATE", sums), ("TS.CREATERULE", raw, sums, "AGGREGATION", "sum", 10)])
    source.call("DEL", "deleted")
    path, cluster = backup(options, source), new_cluster(options.server)
    output = refused(options, path, precious(cluster.source), "30 compaction rules")
    for raw, sums in pairs[:30]:
        contains(output, f'"{raw}" -> "{sums}"')
    restore(options, path, cluster.source, "--overwrite", "--accept-risks", says="Restored 63 keys")

    def rules_in(path):
        server = new_server(options)
        restore(options, path, server)
        return [raw for raw, _ in pairs for info in [server.call("TS.INFO", raw)] if info[info.index(b"rules") + 1]]

    equal(rules_in(backup(options, cluster.source)), ["{t}raw"])
    equal(len(rules_in(path)), 31)


def test_two_snapshots_of_one_server(options):
    source, other, target, directory = new_server(options), new_server(options), precious(new_server(options)), temporary_directory()
    send(source, [("SET", f"key:{i}", "old") for i in range(10)])
    old, old_backup = saved(source, f"{directory}/dump-old.rdb"), backup(options, source)
    send(source, [("SET", "key:1", "new"), ("DEL", "key:2")])
    new = saved(source, f"{directory}/dump.rdb")
    refused(options, directory, target, f"{old} and {new} have keys in common")
    refused(options, old, target, "have keys in common", new)
    refused(options, old_backup, target, "have keys in common", backup(options, source))
    restore(options, new, target, old, "--overwrite", "--accept-risks", says="Restored 10 keys")
    equal(target.call("GET", "key:1"), b"new")

    # The files of different servers add up.
    send(other, [("SET", f"other:{i}", 1) for i in range(5)])
    saved(other, old)
    restore(options, directory, target, "--overwrite", says="Restored 14 keys")
    other.call("SET", "key:1", "other")
    restore(options, new, target, saved(other, old), "--overwrite", says="which come from the first")


@pytest.mark.extended
def test_parts_of_a_backup(options):
    cluster, target = new_cluster(options.server), precious(new_server(options))
    for node, tag in zip(cluster.servers, "bca"):
        node.call("SET", tag, 1)
    path = backup(options, cluster.source)
    first, second, third = sorted(glob.glob(f"{path}/*.rdb"))
    restore(options, first, new_server(options), says=f"{second} belongs to the same backup")
    shutil.copy(first, second)
    refused(options, first, target, "does not have the checksum", second, third)
    os.remove(second)
    refused(options, first, target, "tessera-shard-2.rdb is missing", third)
    restore(options, first, new_server(options), third, "--accept-risks", says="Restored 2 keys")
    os.rename(f"{path}/MANIFEST", f"{path}/INCOMPLETE")
    refused(options, first, target, "it was interrupted", third)

    path = temporary_directory()
    subprocess.run(
        ["redis-cli", "--cluster", "backup", cluster.source.address, path], check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    )
    first, second, third = glob.glob(f"{path}/*.rdb")
    os.remove(second)
    refused(options, first, target, "is missing", third)


def test_a_series_whose_newest_backup_was_renamed(options):
    source, target, series = new_server(options), precious(new_server(options)), new_path()
    for key in ("old", "new"):
        source.call("SET", key, 1)
        backup(options, source, "--keep", 3, path=series)
    newest = sorted(glob.glob(f"{series}/*"))[-1]
    os.rename(newest, f"{series}/before-upgrade")
    refused(options, series, target, "before-upgrade is newer than")
    shutil.make_archive(newest, "tar", f"{series}/before-upgrade")
    shutil.rmtree(f"{series}/before-upgrade")
    restore(options, series, target, "--overwrite", says=f"Warning: {newest}.tar is newer than")


def test_files_as_other_systems_save_them(options):
    source, directory = precious(new_server(options)), temporary_directory()
    path = backup(options, source)
    with open(f"{path}/MANIFEST", "rb") as file:
        manifest = file.read()

    def check_with(text, **expected):
        with open(f"{path}/MANIFEST", "wb") as file:
            file.write(text)
        tool(options.server, "restore", path, "--check", **{"says": "The files are valid: 1 key", **expected})

    check_with(manifest.decode().encode("utf-16"), exit_code=1, says="UTF-16")
    for text in (manifest.replace(b"\n", b"\r\n"), b"\xef\xbb\xbf" + manifest, manifest.replace(b"  ", b" *") + b" \n\n"):
        check_with(text)
    subprocess.run(["gzip", f"{path}/tessera-shard-1.rdb"], check=True)
    check_with(manifest)

    saved(source, f"{directory}/dump.rdb")
    for name, content in (("._dump.rdb", b"\x00\x05\x16\x07"), ("password", b"\xef\xbb\xbfsecret\r\n")):
        with open(f"{directory}/{name}", "wb") as file:
            file.write(content)
    restore(
        options, directory, new_server(options, requirepass="secret"), "--password-file", f"{directory}/password", says="Restored 1 key"
    )
