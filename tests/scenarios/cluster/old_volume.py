"""A primary starts from an old snapshot of its whole volume. Its running replica takes over with all keys."""

import shutil

import pytest

from support.one_shard import is_primary, wait_until_in_sync
from support.resp import ReplyError
from support.scenario import equal
from support.shards import Shards
from support.wait import eventually


def write(server, prefix):
    with server.client() as client:
        equal(set(client.pipeline([("SET", f"{{b}}{prefix}:{number}", "x") for number in range(100)])), {b"OK"})


def take_snapshot(server, folder):
    server.stop()
    shutil.copytree(server.path(), folder)
    server.cont()


def return_to_snapshot(primary, replica, folder):
    write(primary, "late")
    wait_until_in_sync([primary, replica])
    primary.kill()
    shutil.rmtree(primary.path())
    shutil.copytree(folder, primary.path())
    primary.start()
    eventually(lambda: is_primary(replica), 30, "the replica takes over")
    eventually(lambda: primary.call("DBSIZE") == 200, 60, "the old primary has all keys", ignore=(OSError, ReplyError))
    equal(replica.call("DBSIZE"), 200)


@pytest.mark.extended
def test_the_snapshot_does_not_list_the_replica(options, tmp_path):
    cluster = Shards(options.server, node_timeout_ms=120_000, appendonly="yes")
    primary = cluster.source
    write(primary, "early")
    take_snapshot(primary, tmp_path / "snapshot")
    return_to_snapshot(primary, cluster.add_replica(primary), tmp_path / "snapshot")


@pytest.mark.extended
def test_the_primary_is_a_replica_in_the_snapshot(options, tmp_path):
    cluster = Shards(options.server, node_timeout_ms=120_000, appendonly="yes")
    first, second = cluster.source, cluster.add_replica(cluster.source)
    write(first, "early")
    wait_until_in_sync([first, second])
    take_snapshot(second, tmp_path / "snapshot")
    second.call("CLUSTER", "FAILOVER")
    eventually(lambda: is_primary(second) and not is_primary(first), 60, "the roles are swapped")
    cluster.wait_until_agreed()
    return_to_snapshot(second, first, tmp_path / "snapshot")
