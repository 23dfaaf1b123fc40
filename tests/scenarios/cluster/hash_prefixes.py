"""cluster-hash-prefixes: the slots of keys, joining and refused nodes, and the tools."""

import itertools
import os

import pytest

from support.backups import backup, new_server, restore, send
from support.cluster import nodes_seen_by, redis_cli
from support.cluster_client import ClusterClient
from support.cluster_tool import tool
from support.copies import SOURCE, EqualShards, assert_same, back_up, calls, compare, copy, covered_now, cut_over, follow, writes_to
from support.process import Server
from support.proxy_port import ProxiedShards, connect, next_message
from support.scenario import contains, equal
from support.shaped_cluster import ShapedCluster
from support.slots import SLOTS, key_slot
from support.wait import eventually

RULES = "bull:*: wp:"
QUEUE = next(name for name in map("bull:{}:".format, itertools.count()) if key_slot(name) < SLOTS // 3)  # on the first shard
QUEUE_SLOT = key_slot(QUEUE)
ADD_JOB = "local id = redis.call('INCR', KEYS[1]) redis.call('SET', ARGV[1] .. id, 'job') return redis.call('LPUSH', KEYS[2], id)"


def add_jobs(client, count):
    for _ in range(count):
        client.ok("EVAL", ADD_JOB, 2, QUEUE + "id", QUEUE + "wait", QUEUE)


def rules_of(server):
    return server.info("cluster").get("cluster_hash_prefixes")


def lone_node(binary, timeout_ms=1000, **more):
    """It has all slots, and a key."""
    server = Server(binary, cluster_enabled="yes", cluster_node_timeout=timeout_ms, appendonly="yes", **SOURCE, **more).start()
    server.call("CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
    with server.client() as client:
        eventually(lambda: client("SET", "wp:1", "kept") == b"OK", 60, "the node serves")
    return server


def fails_to_start(server, text):
    equal(server.launch().wait(), 1)
    contains(server.log(), text)


def test_a_queue_stays_in_one_slot(options):
    cluster = ProxiedShards(options.server, cluster_hash_prefixes=RULES, ts_compaction_policy="max:1M:1d")
    owner, other = cluster.source, cluster.target
    client = connect(other)
    add_jobs(client, 30)
    equal((other.call("CLUSTER", "KEYSLOT", QUEUE + "1"), owner.call("CLUSTER", "COUNTKEYSINSLOT", QUEUE_SLOT)), (QUEUE_SLOT, 32))
    for server in cluster.servers:
        equal((server.info("stats")["proxy_cross_slot_commands"], calls(server, r"cluster\|txn")), ("0", 0))
    equal([other.client()("GET", key).code for key in (QUEUE + "1", "{b}", QUEUE + "{b}")], ["ASK", "MOVED", "MOVED"])

    client.ok("MSET", QUEUE + "{a}", "tagged", "wp:1", 1)
    client.ok("LPUSH", QUEUE + "wait", "{a}")
    equal((len(client.ok("KEYS", QUEUE + "*")), len(client.ok("KEYS", QUEUE + "1"))), (33, 1))
    equal(client.ok("SORT", QUEUE + "wait", "BY", "nosort", "GET", QUEUE + "*"), [b"tagged"] + [b"job"] * 30)
    client.ok("TS.ADD", QUEUE + "series", 1, 1)
    equal(owner.call("EXISTS", QUEUE + "series", QUEUE + "series_MAX_60000"), 2)
    listener = connect(cluster.third)
    listener("SSUBSCRIBE", QUEUE + "events")
    client.ok("SPUBLISH", QUEUE + "events", "hello")
    equal(next_message(listener)[-1], b"hello")


def test_joining_nodes_take_the_rules_and_keep_them(options):
    first = lone_node(options.server, 15_000, cluster_hash_prefixes="wp: bull:*:")
    caller, called = (Server(options.server, cluster_enabled="yes").start() for _ in range(2))
    caller.call("CLUSTER", "MEET", first.host, first.port)
    first.call("CLUSTER", "MEET", called.host, called.port)
    for server in (first, caller, called):
        eventually(lambda: sum("handshake" not in node.flags for node in nodes_seen_by(server).values()) == 3, 60, "all have met")
        equal(rules_of(server), RULES)
    called.terminate()
    equal(rules_of(called.start()), RULES)
    called.call("CLUSTER", "RESET")
    called.terminate()
    equal(rules_of(called.start()), None)

    first.kill()
    first.options["cluster-hash-prefixes"] = "wp:"
    fails_to_start(first, f"was created with '{RULES}'")
    fails_to_start(Server(options.reference, directory=first.directory, cluster_enabled="yes"), "corrupted cluster config file")
    equal(first.start(cluster_hash_prefixes=None).call("CLUSTER", "GETKEYSINSLOT", key_slot("wp:"), 9), [b"wp:1"])
    fails_to_start(Server(options.server, cluster_enabled="yes", cluster_hash_prefixes="wp:*"), "* must be followed")


def test_a_declared_shape_admits_a_node_without_the_option(options):
    cluster = ShapedCluster(options.server, 1, 0, cluster_join_secret="secret")
    for _ in range(2):
        cluster.add(cluster_hash_prefixes=RULES)
    cluster.wait_for("done")
    late = cluster.add()
    eventually(lambda: late.call("CLUSTER", "SLOTS"), 60, "the node has joined")
    equal(rules_of(late), RULES)


@pytest.mark.extended
def test_nodes_with_other_rules_are_refused(options):
    own = lone_node(options.server, cluster_hash_prefixes=RULES)
    others = [lone_node(options.server, cluster_hash_prefixes="wp:"), lone_node(options.server), lone_node(options.reference)]

    def is_refused(other):
        own.call("CLUSTER", "MEET", other.host, other.port)
        other.call("CLUSTER", "MEET", own.host, own.port)
        return f":{other.port}: its cluster-hash-prefixes are" in own.log()

    for other in others:
        eventually(lambda: is_refused(other), 60, "the node is refused")
    for server in (own, *others):
        eventually(lambda: len(nodes_seen_by(server)) == 1, 60, "the handshakes have failed")
        equal(server.call("GET", "wp:1"), b"kept")
    with own.client() as older_tool:
        older_tool.ok("REPLCONF", "rdb-only", 1)
        contains(older_tool("PSYNC", "?", -1).decode(), "cluster-hash-prefixes")
    redis_cli("-p", own.port, "--rdb", own.path("fetched.rdb"))


def queue_commands():
    for number in itertools.count():
        yield "LPUSH", f"{QUEUE}list{number % 5}", number
        yield "INCR", f"bull:{number % 7}:count{number % 3}"
        yield "APPEND", f"other:{number % 20}", number


@pytest.mark.release
@pytest.mark.parametrize("of_source, of_target", [(None, RULES), (RULES, RULES), (RULES, "other:")], ids=["added", "same", "changed"])
def test_copy_backup_and_restore(options, of_source, of_target):
    source, target = (EqualShards(options.server, 2, cluster_hash_prefixes=rules) for rules in (of_source, of_target))
    ClusterClient([target.source.port])("SET", QUEUE + "old", 1)
    with writes_to(source, queue_commands()) as writes:
        writes.wait_for_writes(100, 120)
        follower = follow(options, source, target, "--overwrite")
        history, _ = back_up(options, source.source)
        source.move_atomically(QUEUE_SLOT, QUEUE_SLOT + 1000, source.target)
        source.move_by_keys(QUEUE_SLOT, source.source)
        target.move_atomically(QUEUE_SLOT, QUEUE_SLOT, target.target)
        writes.wait_for_writes(50, 120)
    compare(options, source, target)
    assert_same(source, target)
    follower.kill()
    if of_source:
        source.source.call("RPOPLPUSH", QUEUE + "list0", QUEUE + "active")
    source.target.call("FLUSHALL")
    follower.start().reports("Resuming")
    cut_over(options, source, target)
    assert_same(source, target)

    for path, arguments in ((backup(options, source.source), ()), (history, ("--until", covered_now(options, history)))):
        output = restore(options, path, target.source, "--overwrite", *arguments)
        equal("Keys that shared a slot" in output, of_target != RULES)
        assert_same(source, target)


def test_a_copy_keeps_the_compaction_rules_that_fit_the_target(options):
    source, target = new_server(options, **SOURCE), EqualShards(options.server, 1, cluster_hash_prefixes=RULES)
    for one, other in (("wp:kept", "wp:sum"), ("wp:split", "{wp:split}sum")):
        send(source, [("TS.CREATE", one), ("TS.CREATE", other), ("TS.CREATERULE", one, other, "AGGREGATION", "sum", 10)])
    assert "wp:kept" not in copy(options, source, target, says='"wp:split" loses a compaction rule')
    equal(["sum" in str(target.source.call("TS.INFO", key)) for key in ("wp:kept", "wp:split")], [True, False])


@pytest.mark.extended
def test_status_and_copy_propose_a_rule(options):
    cluster, proposal = ProxiedShards(options.server), "cluster-hash-prefixes 'bull:*:'"
    assert proposal not in tool(options.server, "status", cluster.source.address)
    add_jobs(connect(cluster.source), 150)
    assert any(calls(server, r"cluster\|txn") for server in cluster.servers)
    for port in (cluster.third.port, cluster.third.options["proxy-port"]):
        contains(" ".join(tool(options.server, "status", f"127.0.0.1:{port}").split()), proposal)
    for rules in (None, RULES):
        output = copy(options, cluster, EqualShards(options.server, 1, cluster_hash_prefixes=rules), "--dry-run")
        equal(proposal in output, rules is None, output)


def test_an_unfinished_import_drops_no_key_under_other_rules(options):
    cluster = ProxiedShards(options.server, appendonly="yes", appendfsync="always")
    node, link = cluster.target, cluster.target.client()
    keys = [f"{QUEUE}{i}" for i in range(30)]
    connect(node).pipeline([("SET", key, 1) for key in keys])
    count = node.call("DBSIZE")
    source = cluster.source.call("CLUSTER", "MYID")
    link.ok("CLUSTER", "SYNCSLOTS", "ESTABLISH", "SOURCE", source, "NAME", "a" * 40, "SLOTSRANGE", QUEUE_SLOT, QUEUE_SLOT)
    node.kill()
    os.remove(node.path("nodes.conf"))
    node.start(cluster_hash_prefixes=RULES)
    assert node.call("DBSIZE") == count > 0
