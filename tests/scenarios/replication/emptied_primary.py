"""A standalone replica follows a primary that has lost its data, and keeps one copy of the earlier dataset."""

import glob
import os
import shutil

import pytest

from support.backups import new_path, restore, send
from support.network_share import network_share
from support.process import Server
from support.scenario import equal
from support.wait import eventually

COPY = "dump.rdb.before-sync"
SNAPSHOTS = {"save": "3600 1"}


class Pair:
    def __init__(self, binary, **settings):
        self.primary = Server(binary, repl_diskless_sync_delay=0).start()
        self.replica = Server(binary, replicaof=[self.primary.host, self.primary.port], **settings).start()

    def follows(self):
        def has_all():
            ours, theirs = self.replica.info(), self.primary.info()
            return ours["master_link_status"] == "up" and all(ours.get(name) == theirs.get(name) for name in ("master_replid", "db0"))

        eventually(has_all, 30, "the replica follows")

    def write(self, keys):
        send(self.primary, [("SET", f"key:{i}", i) for i in range(keys)])
        self.follows()

    def restart_primary(self):
        self.primary.kill()
        self.primary.start()
        self.replica.call("REPLICAOF", self.primary.host, self.primary.port)  # it reconnects at once

    def logs(self, text, times=1):
        eventually(lambda: self.replica.log().count(text) == times, 30, f"the replica logs '{text}'")

    def copies(self):
        return sorted(os.path.basename(path) for pattern in ("*before-sync*", "temp-*") for path in glob.glob(self.replica.path(pattern)))

    def keys_in_copy(self):
        return Server(self.replica.binary, preload_file="rdb:" + self.replica.path(COPY)).start().call("DBSIZE")


@pytest.mark.parametrize("files", [SNAPSHOTS, pytest.param({"appendonly": "yes"}, marks=pytest.mark.extended)], ids=["snapshots", "aof"])
def test_the_fullest_dataset_is_kept_until_flushall(options, files):
    pair = Pair(options.server, **files)
    for restarts, (keys, kept) in enumerate([(100, 100), (300, 300), (20, 300)], 1):
        pair.write(keys)
        pair.restart_primary()
        pair.follows()
        pair.logs("tessera-cluster restore COPY", restarts)
        equal(pair.keys_in_copy(), kept)
        pair.replica.kill()
        pair.replica.start()
    pair.follows()
    eventually(lambda: pair.copies() == [COPY], 30, "there is one copy")
    restore(options, shutil.copy(pair.replica.path(COPY), new_path()), pair.primary)
    equal(pair.primary.call("DBSIZE"), 300)
    pair.primary.call("FLUSHALL")
    eventually(lambda: pair.copies() == [], 30, "the copy is removed")


def saving_slowly(options, **settings):
    pair = Pair(options.server, rdb_key_save_delay=1_000_000, **SNAPSHOTS, **settings)
    pair.write(1000)
    pair.restart_primary()
    pair.logs("may have lost its data")
    return pair


def test_the_replica_replies_during_the_save_and_can_be_promoted(options):
    pair = saving_slowly(options)
    equal(pair.replica.call("GET", "key:7"), b"7")
    pair.replica.call("REPLICAOF", "NO", "ONE")
    equal(pair.replica.call("DBSIZE"), 1000)
    eventually(lambda: pair.copies() == [], 30, "the unfinished copy is removed")


def test_flushall_cancels_the_save(options):
    pair = saving_slowly(options, replica_read_only="no")
    pair.replica.call("FLUSHALL")
    pair.follows()
    eventually(lambda: pair.copies() == [], 30, "the unfinished copy is removed")


@pytest.mark.extended
def test_the_save_outlasts_the_connection(options):
    pair = Pair(options.server, rdb_key_save_delay=10_000, prefix=network_share(), **SNAPSHOTS)
    pair.write(300)
    pair.restart_primary()
    pair.logs("may have lost its data")
    pair.restart_primary()
    pair.follows()
    pair.logs("dataset is kept in")
    equal((pair.replica.log().count("may have lost its data"), pair.keys_in_copy()), (1, 300))


def test_the_replica_follows_if_the_copy_fails(options):
    pair = Pair(options.server, **SNAPSHOTS)
    os.makedirs(pair.replica.path(COPY, "obstacle"))
    pair.write(1000)
    pair.restart_primary()
    pair.follows()
    pair.logs("dataset is not kept in")


@pytest.mark.parametrize("files", [SNAPSHOTS, {}], ids=["primary with its data", "replica without persistence"])
def test_no_copy_is_made(options, files):
    pair = Pair(options.server, **files)
    pair.write(10)
    if files:
        pair.primary.call("SAVE")
        pair.write(11)
    pair.restart_primary()
    pair.follows()
    pair.replica.call("SAVE")  # the disk thread has then done all earlier jobs
    equal(pair.copies(), [])
