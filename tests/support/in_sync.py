"""Helpers for tests of synchronous replication."""

import contextlib

from .resp import ReplyError
from .wait import eventually


def in_sync_count(server):
    return int(server.info("replication").get("in_sync_replicas", -1))


def wait_for_in_sync(primary, replicas, timeout_s=90.0):
    """Waits until the primary accepts writes, and these replicas know that they may be elected."""

    def formed():
        info = primary.info("replication")
        ready = int(info.get("in_sync_replicas", -1)) == len(replicas) and int(info.get("sync_accepts_writes", 0)) == 1
        return ready and all(int(replica.info("replication").get("in_sync", 0)) == 1 for replica in replicas)

    eventually(formed, timeout_s, f"{primary} has {len(replicas)} in-sync replicas", ignore=(OSError, ReplyError))


def cut_replication(replica):
    """Breaks the replica's link, and keeps it broken by a wrong password. The cluster bus goes on."""
    replica.call("CONFIG", "SET", "masterauth", "wrong")
    replica.call("CLIENT", "KILL", "TYPE", "master")


def restore_replication(replica):
    replica.call("CONFIG", "SET", "masterauth", "")


@contextlib.contextmanager
def held_back(*replicas):
    """The replicas stay connected and on the bus, but apply and confirm nothing."""
    for replica in replicas:
        replica.call("CLIENT", "PAUSE", 600_000, "WRITE")
    try:
        yield
    finally:
        for replica in replicas:
            if replica.running():
                replica.call("CLIENT", "UNPAUSE")
