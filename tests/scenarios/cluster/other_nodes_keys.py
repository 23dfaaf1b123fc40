"""A primary starts from files that have keys of other nodes' slots."""

import glob
import os
import shutil

import pytest

from support.backups import send
from support.cluster import SLOTS, node_id, nodes_seen_by, redis_cli
from support.process import Server
from support.scenario import contains, equal
from support.wait import eventually

COPY = "dump.rdb.other-slots"
HALF = SLOTS // 2
FIRST_KEY, SECOND_KEY = "b", "a"  # in the first and the second half of the slots


def new_node(options, **settings):
    return Server(options.server, cluster_enabled="yes", repl_diskless_sync_delay=0, **settings).start()


def wait_until_ok(*nodes):
    eventually(lambda: all(b"cluster_state:ok" in node.call("CLUSTER", "INFO") for node in nodes), 60, "the cluster is ok")


def two_primaries(options, **settings):
    nodes = [new_node(options, **settings) for _ in range(2)]
    for number, node in enumerate(nodes):
        node.call("CLUSTER", "SET-CONFIG-EPOCH", number + 1)
        node.call("CLUSTER", "ADDSLOTSRANGE", number * HALF, (number + 1) * HALF - 1)
    nodes[0].call("CLUSTER", "MEET", nodes[1].host, nodes[1].port)
    wait_until_ok(*nodes)
    for node in nodes:
        node.call("CLUSTER", "SAVECONFIG")
    return nodes


def files_of_both_halves(options, keys, **settings):
    """A stopped server with that many keys in each half."""
    server = Server(options.server, **settings).start()
    send(server, [("SET", f"{{{tag}}}{i}", "old") for tag in (FIRST_KEY, SECOND_KEY) for i in range(keys)])
    server.call("SAVE")
    server.terminate()
    return server


def restart_from(source, node):
    node.kill()
    os.replace(shutil.copy(source.path("dump.rdb"), node.path("new.rdb")), node.path("dump.rdb"))
    node.start()


def holds(node, keys):
    eventually(lambda: node.call("DBSIZE") == keys, 30, f"{node} has {keys} keys")


def copies(node):
    return sorted(os.path.basename(path) for path in glob.glob(node.path("*other-slots*")))


def keys_in(options, preload_file):
    return Server(options.server, preload_file=preload_file).start().call("DBSIZE")


@pytest.mark.parametrize("keys", [10, pytest.param(2000, marks=pytest.mark.extended)])
def test_deleted_keys_do_not_return(options, keys):
    nodes, source = two_primaries(options), files_of_both_halves(options, keys)
    for node in nodes:
        restart_from(source, node)
        holds(node, keys)
        contains(node.log(), f"kept in {COPY}")
    wait_until_ok(*nodes)
    nodes[0].call("DEL", "{b}0")
    nodes[0].call("SET", "{b}1", "new")
    redis_cli("--cluster", "fix", nodes[0].address, "--cluster-replace", "--cluster-yes")
    equal(nodes[0].call("MGET", "{b}0", "{b}1"), [None, b"new"])
    equal(keys_in(options, "rdb:" + nodes[0].path(COPY)), 2 * keys)


def test_each_file_is_kept_once(options):
    node, _ = two_primaries(options)
    first, second = files_of_both_halves(options, 3), files_of_both_halves(options, 5)
    for source, expected in ((first, [COPY]), (first, [COPY]), (second, [COPY, COPY + ".2"])):
        restart_from(source, node)
        node.kill()
        node.start()
        equal(copies(node), expected)
    equal([keys_in(options, "rdb:" + node.path(name)) for name in copies(node)], [6, 10])


def test_the_aof_is_kept_once(options):
    node, _ = two_primaries(options, appendonly="yes")
    source = files_of_both_halves(options, 10, appendonly="yes")
    node.terminate()
    shutil.rmtree(node.path("appendonlydir"))
    shutil.copytree(source.path("appendonlydir"), node.path("appendonlydir"))
    for _ in range(2):
        holds(node.start(), 10)
        node.terminate()
    equal(copies(node), ["appendonlydir.other-slots"])
    equal(keys_in(options, "aof:" + node.path("appendonlydir.other-slots", "appendonly.aof.manifest")), 20)


def test_the_keys_stay_if_the_file_cannot_be_kept(options):
    node, _ = two_primaries(options)
    os.makedirs(node.path(COPY + ".tmp", "obstacle"))
    restart_from(files_of_both_halves(options, 10), node)
    eventually(lambda: "stay until the next start" in node.log(), 30, "the warning")
    equal(node.call("DBSIZE"), 20)


@pytest.mark.extended
@pytest.mark.parametrize("failover", [False, True], ids=["restart", "failover"])
def test_an_interrupted_migration_loses_nothing(options, failover):
    source, target = two_primaries(options, appendonly="yes")
    slot = source.call("CLUSTER", "KEYSLOT", FIRST_KEY)
    source.call("MSET", "{b}moved", 1, "{b}left", 2)
    if failover:
        replica = new_node(options, appendonly="yes")
        replica.call("CLUSTER", "MEET", target.host, target.port)
        wait_until_ok(replica)
        replica.call("CLUSTER", "REPLICATE", node_id(target))
        eventually(lambda: replica.info()["master_link_status"] == "up", 30, "the replica is online")
    target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", node_id(source))
    source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", node_id(target))
    source.call("MIGRATE", target.host, target.port, "{b}moved", 0, 10_000)
    if failover:
        holds(replica, 1)
        replica.call("CLUSTER", "FAILOVER", "TAKEOVER")
        eventually(lambda: all(nodes_seen_by(node)[node_id(replica)].ranges for node in (source, target)), 30, "the failover")
        eventually(lambda: replica.info()["aof_rewrite_in_progress"] == "0", 30, "the AOF is complete")
        target = replica
    target.kill()
    wait_until_ok(target.start(), source)
    equal((target.call("DBSIZE"), copies(target)), (1, []))
    redis_cli("--cluster", "fix", source.address, "--cluster-yes")
    equal(redis_cli("-c", "-p", source.port, "MGET", "{b}moved", "{b}left").split()[-2:], ["1", "2"])
