"""A replica that is ordered to leave its primary keeps none of its keys, whenever it dies.

With those keys it would claim their slots at the next start, and could take them from their owner.
"""

import itertools
import os
import shutil

import pytest

from support.cluster import Cluster, info_of, node_id
from support.network_share import REFUSE_SAVES, network_share
from support.scenario import contains, equal
from support.wait import eventually

pytestmark = pytest.mark.extended
FILES = ({"appendonly": "yes"}, {"appendonly": "no", "save": "3600 1"}, {"appendonly": "no", "save": ""})
WAYS_OUT = (("RESET", "SOFT"), ("RESET", "HARD"), ("REPLICATE", "NO", "ONE"))


def primary_and_replica(options, files):
    """The replica has a key of its primary in its files."""
    cluster = Cluster(options.server, 2, 5000, repl_diskless_sync_delay=0, **files)
    primary, replica = cluster.servers
    primary.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    replica.call("CLUSTER", "MEET", "127.0.0.1", primary.port)
    cluster.wait_until_agreed()
    primary.call("SET", "key", "old")
    replica.call("CLUSTER", "REPLICATE", node_id(primary))
    cluster.wait_until_replicas_have_all()
    replica.call("SAVE")
    return cluster


def test_killed_afterwards(options):
    for files, way_out in itertools.product(FILES, WAYS_OUT):
        cluster = primary_and_replica(options, files)
        primary, replica = cluster.servers
        equal(replica.call("CLUSTER", *way_out), b"OK")
        replica.kill()
        replica.start()
        equal(replica.call("DBSIZE"), 0, f"keys after {way_out} with {files}")
        if "RESET" in way_out:
            equal(info_of(replica)["cluster_slots_assigned"], "0", "slots of a node that was reset")
        primary.kill()
        replica.kill()


def test_killed_before_nodes_conf_tells(options):
    """With empty files and its old role it gets all keys again."""
    for files in FILES:
        cluster = primary_and_replica(options, files)
        primary, replica = cluster.servers
        replica.call("CLUSTER", "SAVECONFIG")
        with open(replica.path("nodes.conf"), "rb") as file:
            as_replica = file.read()
        replica.call("CLUSTER", "REPLICATE", "NO", "ONE")
        replica.kill()
        with open(replica.path("nodes.conf"), "wb") as file:
            file.write(as_replica)
        replica.start()
        cluster.wait_until_replicas_have_all()
        equal(replica.call("DBSIZE"), 1, f"keys with {files}")
        primary.kill()
        replica.kill()


def test_a_file_that_cannot_be_replaced_is_removed(options):
    _, replica = primary_and_replica(options, {"appendonly": "no", "prefix": network_share()}).servers
    open(replica.path(REFUSE_SAVES), "w").close()
    equal(replica.call("CLUSTER", "RESET"), b"OK")
    equal(os.path.exists(replica.path("dump.rdb")), False, "the old file is there")
    contains(replica.log(), "dump.rdb is removed instead")


def test_a_backup_beside_the_aof_stays(options):
    _, replica = primary_and_replica(options, {"appendonly": "yes", "save": ""}).servers
    equal(replica.call("CLUSTER", "RESET"), b"OK")
    replica.kill()
    shutil.rmtree(replica.path("appendonlydir"))
    replica.start(appendonly="no")
    equal(replica.call("DBSIZE"), 1)


def test_what_it_is_given_next_is_kept(options):
    _, node = primary_and_replica(options, {"appendonly": "yes", "appendfsync": "always"}).servers
    with node.client() as client:
        equal(client.pipeline([("MULTI",), ("CLUSTER", "RESET"), ("EXEC",)])[-1], [b"OK"])
    node.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    eventually(lambda: info_of(node)["cluster_state"] == "ok", 30, "it serves")
    node.call("SET", "own", "new")
    node.kill()
    node.start()
    equal(node.call("KEYS", "*"), [b"own"])
