"""`tessera-cluster backup --follow`, `history` and `restore --until`."""

import glob
import os
import re
import time

import pytest

from support.all_types import differences
from support.backups import backup, digest, fill_with_everything, has_everything, new_path, new_server, restore, send
from support.cluster_tool import report, tool
from support.copies import SOURCE, EqualShards, Follower, back_up, contents, covered_now, covered_ranges, time_text, writes_to
from support.http import metrics, value
from support.ports import free_port
from support.process import Server
from support.proxy_port import KEYS, ProxiedShards, connect
from support.scenario import contains, equal
from support.shards import SLOT
from support.slots import key_slot
from support.wait import eventually


def files_in(path):
    return sorted(glob.glob(f"{path}/changes-*"))


@pytest.mark.release
def test_the_second_before_a_flush_of_a_cluster(options):
    source, server, cluster = EqualShards(options.server, 3), new_server(options), EqualShards(options.server, 2)
    send(source.source, [("SET", f"{{{tag}}}fixed{i}", i) for tag in "bf" for i in range(20)])
    with writes_to(source) as writes:
        writes.wait_for_writes(100, 120)
        path, follower = back_up(options, source.source)
        follower.kill()
        writes.wait_for_writes(100, 120)
        follower.start().reports("Resuming")
        begin = time.time()
        source.move_by_keys(key_slot("f"), source.target)
        source.move_atomically(SLOT, SLOT + 1000, source.target)
        end = time.time()
        writes.wait_for_writes(100, 120)
    second = covered_now(options, path, whole_second=True)
    expected = digest(*source.servers)
    for node in source.servers:
        node.call("FLUSHALL")
    source.target.call("SET", "{b}later", 1)
    covered_now(options, path)

    restore(options, path, cluster.source, "--until", second)
    equal(differences(digest(*cluster.servers), expected), "")
    restore(options, path, server)
    equal(server.call("KEYS", "*"), [b"{b}later"])
    ranges = covered_ranges(options, path)
    for moment in (begin + (end - begin) * i / 10 for i in range(10)):
        if any(first <= moment <= last for first, last in ranges):
            restore(options, path, server, "--until", time_text(moment), "--overwrite")
            equal(len(server.call("KEYS", "*fixed*")), 40, "keys while slots were moving")


def test_an_empty_history_deletes_keys_only_by_force(options):
    source, server = new_server(options), new_server(options)
    path, _ = back_up(options, source)
    arguments = ["--until", covered_now(options, path), "--overwrite"]
    server.call("SET", "key", 1)
    tool(options.server, "restore", path, "--address", server.address, *arguments, exit_code=1, says="no keys to restore")
    equal(server.call("DBSIZE"), 1)
    restore(options, path, server, *arguments, "--force")
    equal(server.call("DBSIZE"), 0)


@pytest.mark.extended
@pytest.mark.threads
def test_a_transaction_across_shards_is_restored_wholly(options):
    source, server = ProxiedShards(options.server, node_timeout_ms=120_000), new_server(options)
    (first, slow, last), keys = zip(*sorted(zip(source.servers, KEYS), key=lambda pair: pair[0].call("CLUSTER", "MYSHARDID")))
    path, _ = back_up(options, first)
    client, pause = connect(first), last.client()
    # The second shard prepares its part, and cannot commit it when the others do.
    pause.ok("CLUSTER", "TXN", "PAUSE")
    client.send("MSET", *(word for key in keys for word in (key, 1)))
    eventually(lambda: int(last.info()["proxy_open_transactions"]) >= 3, 60, "it waits behind the two locks of the pause")
    slow.call("CLIENT", "PAUSE", 120_000, "WRITE")
    pause.ok("CLUSTER", "TXN", "RESUME")
    eventually(lambda: first.call("GET", keys[0]), 60, "it is decided")
    first.call("CONFIG", "RESETSTAT")
    eventually(
        lambda: not re.match("calls=[0-3],", first.info("commandstats").get("cmdstat_cluster|nodes", "calls=0,")),
        60,
        "the backup reads offsets",
    )
    restore(options, path, server)
    equal(server.call("DBSIZE"), 0)
    slow.call("CLIENT", "UNPAUSE")
    equal(client.read(), b"OK")
    restore(options, path, server, "--until", covered_now(options, path))
    equal(server.call("DBSIZE"), 3)


@pytest.mark.extended
def test_swapdb_on_all_shards(options):
    source, server = ProxiedShards(options.server), new_server(options)
    client = connect(source.source)
    client.pipeline([("SET", key, 1) for key in KEYS])
    path, _ = back_up(options, source.source)
    before = covered_now(options, path)
    equal(client.pipeline([("SWAPDB", 0, 1), *(("SET", key, 2) for key in KEYS)]), [b"OK"] * 4)
    for moment, values in ((covered_now(options, path), (b"2", b"1")), (before, (b"1", None))):
        restore(options, path, server, "--until", moment, "--overwrite")
        equal(server.client().pipeline([("MGET", *KEYS), ("SELECT", 1), ("MGET", *KEYS)])[::2], [[each] * 3 for each in values])


@pytest.mark.extended
def test_everything_or_a_pattern(options):
    source, cluster = new_server(options), EqualShards(options.server, 2, cluster_databases=4)
    path, _ = back_up(options, source)
    fill_with_everything(source)
    send(
        source,
        [
            ("SADD", "draft", 1, 2),
            ("SUNIONSTORE", "next", "draft"),
            ("SADD", "next", 3),
            ("RENAME", "next", "user:1"),
            ("SET", "user:2", 1),
        ],
    )
    send(
        source,
        [
            ("MSET", "name:1", "c", "name:2", "b", "name:3", "a"),
            ("SORT", "user:1", "BY", "name:*", "GET", "name:*", "ALPHA", "STORE", "user:names"),
        ],
    )
    moment, expected = covered_now(options, path), digest(source)
    send(
        source,
        [
            ("FLUSHDB",),
            ("MSET", "user:3", 1, "other", 1, "moved", 1),
            ("MOVE", "moved", 1),
            ("SWAPDB", 1, 2),
            ("COPY", "other", "a", "DB", 2),
        ],
    )
    send(source, [("SET", "flushed", 1), ("FLUSHDB",), ("SET", "swapped", 1), ("SWAPDB", 1, 3), ("SWAPDB", 2, 1)], database=1)
    last, at_last = covered_now(options, path), digest(source)
    equal(len(re.findall("FLUSHDB of database 0 by", tool(options.server, "history", path))), 1)

    restore(options, path, cluster.source, "--until", last)
    equal(differences(digest(*cluster.servers), at_last), "")
    restore(options, path, new_server(options, databases=1), "--until", moment, exit_code=1, says="keys in database 3")
    restore(options, path, cluster.source, "--until", moment, "--overwrite")
    has_everything(cluster.servers, expected)
    restore(options, path, source, "--until", moment, "--match", "user:*", exit_code=1, says="is not empty")
    restore(options, path, source, "--until", moment, "--match", "user:*", "--overwrite")
    equal(sorted(source.call("KEYS", "*")), [b"other", b"user:1", b"user:2", b"user:names"])
    equal(source.call("LRANGE", "user:names", 0, -1), [b"a", b"b", b"c"])
    equal(sorted(source.call("SMEMBERS", "user:1")), [b"1", b"2", b"3"])


@pytest.mark.extended
@pytest.mark.threads
def test_gaps_and_damage(options):
    source, target, port = new_server(options, **SOURCE), new_server(options), free_port()
    path, follower = back_up(options, source, "--metrics-address", f"127.0.0.1:{port}")
    tool(options.server, "backup", path, "--address", source.address, "--follow", exit_code=1, says="another backup")
    before = covered_now(options, path)
    follower.kill()
    (file,) = files_in(path)
    equal([os.stat(name).st_mode & 0o077 for name in (path, file)], [0, 0])
    with open(file, "ab") as log:
        log.write(b"half a header")
    source.call("APPEND", "key", "a marked value")
    in_gap = time.time() + 0.1
    time.sleep(1.1)
    follower.start().reports("has a gap")
    equal(value(metrics(port), "tessera_backup_gaps_total"), 1)
    contains(restore(options, path, target, "--until", time_text(in_gap), exit_code=1, says="does not cover"), "Gap from")
    os.environ["TZ"] = "EAST-2"
    for text in ("2020-03-01 14:02:59", "2020-03-01T13:02:59+01:00", "2020-03-01 12:02:59 UTC"):
        restore(options, path, target, "--until", text, exit_code=1, says="does not cover 2020-03-01T12:02:59.000Z\nCovered from")
    restore(options, path, target, "--until", "2026-02-30 00:00:00", exit_code=2, says="is not a time")
    restore(options, path, target)
    equal(target.call("GET", "key"), b"a marked value")

    follower.kill()
    with open(file, "r+b") as log:
        log.seek(log.read().index(b"marked"))
        log.write(b"M")
    valid = re.search(r"It is valid up to (\S+)", restore(options, path, target, "--overwrite", exit_code=1, says="is damaged at byte"))[1]
    equal(target.call("GET", "key"), b"a marked value")
    for moment in (before, valid):
        tool(options.server, "restore", path, "--check", "--until", moment, says="is valid")
    follower.start().reports("starting a new file").reports("covers the time")
    equal(len(files_in(path)), 2)


def test_snapshots_leave_no_gap_and_old_ones_are_deleted(options):
    source, target = new_server(options), new_server(options)
    source.call("SET", "key", 1)
    path, follower = back_up(options, source, "--snapshot-every", "1s", "--retention", "2s")
    oldest = files_in(path)[0]
    follower.reports("Deleting the old file")
    eventually(lambda: oldest not in files_in(path), 60, "the oldest file is deleted")
    # For a moment, the newest file can be ahead of the one before it.
    eventually(lambda: len(covered_ranges(options, path)) == 1, 60, "the files leave no gap")
    follower.kill()
    first = covered_ranges(options, path)[0][0]
    assert first <= time.time() - 2
    restore(options, path, target, "--until", time_text(first))
    equal(contents(target), contents(source))


def test_a_resumed_backup_reports_that_it_covers_the_time(options):
    _, follower = back_up(options, new_server(options, **SOURCE))
    follower.kill()
    follower.start().reports("Resuming").reports("covers the time")


def test_a_series_and_the_changes_share_a_directory(options):
    source, target = new_server(options, **SOURCE), new_server(options)
    path, follower = back_up(options, source)
    source.call("SET", "key", 1)
    backup(options, source, "--keep", 2, path=path)
    source.call("SET", "key", 2)
    covered_now(options, path)
    follower.kill()
    advice = re.search(r"--until (\S+Z)", restore(options, path, target, exit_code=1, says="newer than the backup"))[1]
    restore(options, path, target, "--until", advice)
    equal(target.call("GET", "key"), b"2")

    source.call("SET", "key", 3)
    last = covered_ranges(options, path)[-1][1]
    eventually(lambda: time.time() > int(last) + 1.1, 30, "the next second begins")
    backup(options, source, "--keep", 2, path=path)
    restore(options, path, target, "--overwrite", "--match", "key", exit_code=1, says="newer than the changes")
    restore(options, path, target, "--overwrite")
    equal(target.call("GET", "key"), b"3")


def test_history_shows_that_the_source_was_replaced(options):
    source, other, target = new_server(options), new_server(options), new_server(options)
    source.call("SET", "first", 1)
    path, follower = back_up(options, source)
    source.kill()
    source.start().call("SET", "second", 1)
    covered_now(options, path)
    follower.kill()
    Follower(options.server, "backup", path, "-p", other.port, "--snapshot-every=1s", "--accept-new-source").reports(
        "covers the time"
    ).kill()
    tool(options.server, "history", path, says="The source restarted or was replaced by")
    times = sorted({event["restore_until"] for event in report(options.server, "history", path)["events"]})
    for until, key in zip(times, (b"first", b"second"), strict=True):
        restore(options, path, target, "--until", until, "--overwrite")
        equal(target.call("KEYS", "*"), [key])


def test_a_backup_follows_the_failover_of_a_sentinel(options):
    primary, target = Server(options.reference, **SOURCE).start(), new_server(options)
    replica = Server(options.reference, replicaof=[primary.host, primary.port], **SOURCE).start()
    eventually(lambda: replica.info("replication")["master_link_status"] == "up", 60, "the replica is in sync")
    sentinel = Server(options.reference, sentinel=[], save=None)
    sentinel.config_file = sentinel.path("sentinel.conf")
    with open(sentinel.config_file, "w") as file:
        file.write(f"sentinel monitor shop {primary.host} {primary.port} 1\n")
    url, by_name = f"redis+sentinel://{sentinel.start().address}/shop", new_path()
    eventually(lambda: sentinel.call("SENTINEL", "REPLICAS", "shop") and primary.call("PUBSUB", "CHANNELS"), 60, "the Sentinel knows both")
    Follower(options.server, "backup", by_name, url).reports("covers the time")
    by_address, _ = back_up(options, primary)
    primary.kill()
    eventually(lambda: sentinel.client()("SENTINEL", "FAILOVER", "shop") == b"OK", 60, "the failover starts")
    eventually(lambda: replica.client()("SET", "later", 1) == b"OK", 60, "the replica accepts writes")
    for path in (by_name, by_address):
        restore(options, path, target, "--until", covered_now(options, path), "--overwrite")
        equal(target.call("KEYS", "*"), [b"later"])
