"""Synchronous replication: what waits, what does not, the errors, and who is elected."""

import contextlib
import os
import random
import select
import shutil

import pytest

from chaos.mix import Mix, Vocabulary
from support import http
from support.cluster import Cluster, node_id
from support.group import Group
from support.in_sync import cut_replication, held_back, in_sync_count, restore_replication, wait_for_in_sync
from support.one_shard import cluster_shard
from support.ports import free_port
from support.process import Server, run
from support.resp import Error, ReplyError, encode, frame_value
from support.scenario import contains, equal
from support.shards import Shards
from support.wait import eventually

# No timeout may end a wait while a test looks at it.
LONG_TIMEOUT_MS = 120_000
GIVES_UP = "gives up the promise of synchronous replication"
NOT_READY = (OSError, ReplyError)


def synchronous_group(options, size=3, witnesses=0, **more):
    group = Group(options.server, size=size, witnesses=witnesses, target_sync_replicas=-1, **more).start()
    wait_for_in_sync(group.primary(), group.replicas())
    return group, group.primary(), group.replicas()


def configure(nodes, *words):
    for node in nodes:
        node.call("CONFIG", "SET", *words)


def lose_volumes(nodes, cut_off):
    for node in nodes:
        node.kill()
    restore_replication(cut_off)  # its wrong password would keep new nodes off its bus
    for node in nodes:
        shutil.rmtree(node.directory)
        os.mkdir(node.directory)
        node.launch()


def figure(server, name):
    return int(server.info("replication")[name])


def has_output(client):
    return bool(select.select([client.socket], [], [], 0)[0])


def code_of(reply):
    return reply.code if isinstance(reply, Error) else reply


@pytest.mark.extended
def test_replies_wait_for_what_they_show(options):
    group, primary, replicas = synchronous_group(options, notify_keyspace_events="K$", node_options=lambda _: {"metrics-port": free_port()})
    configure(group.nodes, "cluster-node-timeout", LONG_TIMEOUT_MS)
    primary.call("MSET", "settled", "old", "key", "old")
    listener, cache, popper = primary.client(), primary.client(protocol=3), primary.client()
    listener("SUBSCRIBE", "__keyspace@0__:key")
    cache.ok("CLIENT", "TRACKING", "ON")
    cache.ok("GET", "key")
    popper.send("BLPOP", "list", 0)
    eventually(lambda: int(primary.info("clients")["blocked_clients"]) == 1)
    waiting = [
        (("SET", "key", "new"), b"OK"),
        (("RPUSH", "list", "a"), 1),
        (("GET", "key"), b"new"),
        (("SET", "key", "other", "NX"), None),
        (("SCAN", 0, "MATCH", "key", "COUNT", 1000), [b"0", [b"key"]]),
        (("KEYS", "k*"), [b"key"]),
        (("DBSIZE",), 2),
        (("EVAL_RO", "return redis.call('GET', 'key')", 0), b"new"),
        (("SORT_RO", "nothing", "GET", "*"), []),
    ]
    clients = [primary.client() for _ in waiting]
    with held_back(replicas[0]):
        for count, (client, (command, _)) in enumerate(zip(clients, waiting), 1):
            client.send(*command)
            held = count + (count >= 2)  # the push serves the blocked client
            eventually(lambda: figure(primary, "sync_held_replies") == held, what=f"{command} is held")
        equal(primary.call("GET", "settled"), b"old")
        equal(primary.call("PUBLISH", "channel", "message"), 0)
        assert figure(primary, "sync_commit_lag_bytes") > 0
        samples = {name.split("_", 1)[1]: value for name, _, value in http.metrics(primary.options["metrics-port"])}
        equal([samples[name] for name in ("in_sync_replicas", "sync_accepts_writes", "sync_held_replies")], [2, 1, held])
        assert samples["sync_commit_lag_bytes"] > 0 and "sync_commit_lag_seconds" in samples
        equal(len(primary.info("replication")["in_sync_replica_ids"].split()), 2)
        equal([has_output(client) for client in (*clients, listener, cache, popper)], [False] * (len(clients) + 3))
    equal([client.read() for client in clients], [reply for _, reply in waiting])
    equal(popper.read(), [b"list", b"a"])
    equal(listener.read()[2], b"set")
    cache.read_until(b"key\r\n")

    # Held replies count against the output limit.
    primary.call("SET", "large", "x" * 200_000)
    configure([primary], "client-output-buffer-limit", "normal 100kb 0 0")
    with held_back(replicas[0]), primary.client() as client:
        client.send("SET", "large", "y", "GET")
        assert client.at_end()

    # Switching it off releases what is held, and it can be switched on again.
    with held_back(replicas[0]), primary.client() as client:
        client.send("SET", "key", "last")
        eventually(lambda: figure(primary, "sync_held_replies") == 1)
        configure([primary], "target-sync-replicas", 0)
        equal(client.read(), b"OK")
    configure([primary], "target-sync-replicas", -1)
    wait_for_in_sync(primary, replicas)
    configure([replicas[0]], "sync-eligible", "no")
    wait_for_in_sync(primary, replicas[1:])
    with held_back(replicas[0]):
        equal(primary.call("SET", "key", "without the distant replica"), b"OK")
    with primary.client() as client:
        equal(code_of(client("FAILOVER", "TO", replicas[0].host, replicas[0].port)), "NOGOODSLAVE")
    configure([primary], "target-sync-replicas", 0)
    contains(primary.log(), GIVES_UP)


@pytest.mark.extended
def test_every_type_hides_its_uncommitted_writes(options):
    """After each write command, DUMP of its keys either waits or shows the old value."""
    primary, replica = cluster_shard(options.server, 2, cluster_node_timeout=LONG_TIMEOUT_MS)
    vocabulary = Vocabulary(primary, cluster=True)
    configure([primary], "target-sync-replicas", -1)
    wait_for_in_sync(primary, [replica])
    mix = Mix(random.Random(1), vocabulary)
    writer, control, pauser = primary.client(), primary.client(), replica.client()
    readers = [primary.client() for _ in range(8)]

    def send(client, *command):
        """Returns whether the reply is held."""
        before = int(control.info("replication")["sync_held_replies"])
        client.send(*command)
        eventually(lambda: has_output(client) or int(control.info("replication")["sync_held_replies"]) > before, interval_s=0.001)
        return not has_output(client)

    def holds_readers(name):
        *preparation, command = mix.commands(name, f"{{{name}}}")
        writer.pipeline([*preparation, ("DBSIZE",)])
        keys = sorted({word for word in command if isinstance(word, str) and word.startswith(f"{{{name}}}")})
        before = control.pipeline([("DUMP", key) for key in keys])
        pauser.ok("CLIENT", "PAUSE", LONG_TIMEOUT_MS, "WRITE")
        send(writer, *command)
        waits = [send(reader, "DUMP", key) for reader, key in zip(readers, keys)]
        pauser.ok("CLIENT", "UNPAUSE")
        writer.read()
        for reader, key, old, waited in zip(readers, keys, before, waits):
            assert reader.read() == old or waited, f"DUMP {key} shows the uncommitted {command}"
        return any(waits)

    # A random command often changes nothing, so it gets a second draw.
    idle = [name for name in vocabulary.templates if not holds_readers(name)]
    writer.ok("FLUSHALL")
    held = len(vocabulary.templates) - sum(not holds_readers(name) for name in idle)
    assert held > len(vocabulary.templates) // 2, held

    # These show keys that they do not name.
    writer.ok("FLUSHALL")
    writer.ok("FT.CREATE", "index", "ON", "JSON", "SCHEMA", "$.n", "AS", "n", "NUMERIC")
    writer.pipeline([("TS.CREATE", "{t}raw", "LABELS", "a", "b"), ("TS.CREATE", "{t}sum")])
    writer.ok("TS.CREATERULE", "{t}raw", "{t}sum", "AGGREGATION", "sum", 1000)
    queries = [
        ("FT.SEARCH", "index", "*"),
        ("FT.AGGREGATE", "index", "*"),
        ("TS.MGET", "FILTER", "a=b"),
        ("TS.GET", "{t}sum", "LATEST"),
        ("TS.RANGE", "{t}sum", "-", "+", "LATEST"),
        ("CLUSTERSCAN", writer.ok("CLUSTERSCAN", 0)[0], "COUNT", 100_000),
        ("CLUSTER", "SLOT-STATS", "ORDERBY", "KEY-COUNT"),
        ("FUNCTION", "LIST"),
    ]
    with held_back(replica):
        assert send(writer, "JSON.SET", "document", "$", '{"n":1}') and send(primary.client(), "TS.ADD", "{t}raw", 1, 1)
        equal([query for reader, query in zip(readers, queries) if not send(reader, *query)], [], "replies that do not wait")
        equal(control("TS.GET", "{t}sum"), [])
    assert not any(isinstance(reader.read(), Error) for reader in readers)


@pytest.mark.extended
def test_transactions_expiry_and_eviction_wait_too(options):
    group, primary, (replica,) = synchronous_group(options, witnesses=1, enable_debug_command="yes")
    configure(group.nodes, "cluster-node-timeout", LONG_TIMEOUT_MS)

    def hold(*command, client=None):
        client, before = client or primary.client(), figure(primary, "sync_held_replies")
        client.send(*command)
        eventually(lambda: has_output(client) or figure(primary, "sync_held_replies") > before, interval_s=0.005)
        assert not has_output(client), f"{command} does not wait"
        return client

    def check(clients, replies):
        equal([client.read() for client in clients], replies)

    writer, watcher = primary.client(), primary.client()
    writer.pipeline([("MULTI",), ("INCR", "a"), ("INCR", "b")])
    watcher.pipeline([("WATCH", "a"), ("MULTI",), ("PING",)])
    with held_back(replica):
        clients = [hold("EXEC", client=writer), hold("GET", "b"), hold("EXEC", client=watcher)]
    check(clients, [[1, 1], b"1", None])

    with held_back(replica):
        clients = [hold("SWAPDB", 0, 1), hold("GET", "a")]
    check(clients, [b"OK", None])

    primary.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    writer.pipeline([("FLUSHALL",), ("SET", "expired", 1, "PX", 1), ("DEBUG", "SLEEP", 0.002)])
    with held_back(replica):
        clients = [hold("GET", "expired"), hold("EXISTS", "expired")]
    check(clients, [None, 0])

    primary.call("SET", "evicted", 1)
    with held_back(replica):
        configure([primary], "maxmemory-policy", "allkeys-random", "maxmemory", 1)
        eventually(lambda: primary.info("stats")["evicted_keys"] == "1")
        configure([primary], "maxmemory", 0)
        clients = [hold("GET", "evicted")]
    check(clients, [None])

    # Held replies count against maxmemory-clients.
    primary.call("SET", "large", "x" * 500_000)
    configure([primary], "maxmemory-clients", "4mb")
    with held_back(replica), primary.client() as client:
        client.send_raw(encode(["SET", "key", 1]) + encode(["GET", "large"]) * 20)
        assert client.at_end()
    equal(primary.info("stats")["evicted_clients"], "1")


def output_of(client):
    """All that the server sends up to the end of the connection, or up to the reply to a new PING."""
    frames = []
    with contextlib.suppress(ConnectionError):
        client.send("PING", "last")
    with contextlib.suppress(ConnectionError):
        while "last" not in repr(frame := client.read_any_frame()):
            frames.append(frame_value(frame))
    return frames


@pytest.mark.extended
def test_a_replaced_primary_shows_no_write_that_is_undone(options):
    group, primary, (replica,) = synchronous_group(options, witnesses=1, notify_keyspace_events="KA", cluster_node_timeout=2000)
    primary.call("SET", "key", "old")
    listener, cache, popper, writer = primary.client(), primary.client(protocol=3), primary.client(), primary.client()
    listener("PSUBSCRIBE", "__keyspace@0__:*")
    cache.pipeline([("CLIENT", "TRACKING", "ON"), ("GET", "key")])
    popper.send("BLPOP", "list", 0)
    eventually(lambda: int(primary.info("clients")["blocked_clients"]) == 1)
    reads = [("GET", "key"), ("EXISTS", "new"), ("SCAN", 0), ("EVAL_RO", "return redis.call('GET', 'key')", 0)]
    readers = [primary.client() for _ in reads]
    with held_back(replica):
        writer.send("EVAL", "redis.call('MSET', 'key', 'undone', 'new', 1) redis.call('RPUSH', 'list', 'undone')", 0)
        eventually(lambda: "keys=2" in primary.info("keyspace")["db0"])
        for reader, read in zip(readers, reads):
            reader.send(*read)
        eventually(lambda: figure(primary, "sync_held_replies") == len(reads) + 2 or all(map(has_output, readers)))
        primary.stop()
        replica.call("CLIENT", "KILL", "TYPE", "master")  # drops the write, which it has received and not applied
    equal(group.primary(among=[replica]), replica)
    primary.cont()
    equal(group.wait_until_settled(), replica)
    for client in (writer, popper, *readers):
        assert [code_of(reply) for reply in output_of(client)] in ([], ["UNCOMMITTED"])
    for client in (listener, cache):
        equal(output_of(client), [], "messages")
    equal([node.call("MGET", "key", "new") for node in (primary, replica)], [[b"old", None]] * 2)


@pytest.mark.extended
def test_another_replica_takes_the_place_of_a_silent_one(options):
    group = Group(options.server, target_sync_replicas=1, cluster_node_timeout=2000).start()
    primary, replicas = group.primary(), group.replicas()
    member = eventually(lambda: next((node for node in replicas if node.info("replication").get("in_sync") == "1"), None), 60)
    (spare,) = (node for node in replicas if node is not member)
    wait_for_in_sync(primary, [member])
    member.stop()
    eventually(lambda: primary.call("SET", "key", "acknowledged"), 60, ignore=NOT_READY)
    wait_for_in_sync(primary, [spare])
    primary.kill()
    member.cont()
    equal(group.primary(), spare)
    equal(eventually(lambda: spare.call("GET", "key"), 60, ignore=NOT_READY), b"acknowledged")


def test_errors_say_whether_a_write_was_executed(options):
    group, primary, (replica,) = synchronous_group(options, witnesses=1)
    configure(group.nodes, "cluster-replica-no-failover", "yes")
    primary.call("SET", "settled", "old")
    transaction = primary.client()
    transaction.pipeline([("MULTI",), ("SET", "refused", 1)])
    with primary.client() as client:
        with held_back(replica):
            replies = client.pipeline([("SET", "a", 1), ("SET", "b", 1), ("GET", "settled"), ("GET", "a"), ("PING",)])
            equal([code_of(reply) for reply in replies], ["UNCOMMITTED", "UNCOMMITTED", b"old", "UNCOMMITTED", b"PONG"])
            equal(code_of(client("SET", "refused", 1)), "CLUSTERDOWN")
            equal(code_of(transaction("EXEC")), "CLUSTERDOWN")
            equal(code_of(client("EVAL", "#!lua\nreturn redis.call('SET', 'refused', 1)", 0)), "CLUSTERDOWN")
            equal(in_sync_count(primary), 1, "below the minimum the replica stays electable")
            configure([primary], "min-sync-replicas", 0)
            eventually(lambda: client("SET", "alone", 1) == b"OK")
            equal(in_sync_count(primary), 0)
        wait_for_in_sync(primary, [replica])
        equal(client("MGET", "a", "refused"), [b"1", None])


def test_expiry_fails_no_read_while_writes_are_refused(options):
    group, primary, (replica,) = synchronous_group(options, witnesses=1, enable_debug_command="yes")
    with primary.client() as client:
        client.ok("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        client.pipeline([("SET", "expired", 5, "PX", 1), ("SET", "settled", "old"), ("DEBUG", "SLEEP", 0.002)])
        cut_replication(replica)
        eventually(lambda: figure(primary, "sync_accepts_writes") == 0)
        client.ok("DEBUG", "SET-ACTIVE-EXPIRE", 1)
        reads = [("GET", "expired"), ("KEYS", "*"), ("EVAL", "return redis.call('GET', 'settled')", 0)]
        equal(client.pipeline(reads), [None, [b"settled"], b"old"])
        restore_replication(replica)
        equal(eventually(lambda: client.ok("INCR", "expired"), 60, ignore=ReplyError), 1)
    equal(replica.call("GET", "expired"), b"1")


def test_settled_keys_are_read_while_writes_are_refused(options):
    group, primary, (replica,) = synchronous_group(options, witnesses=1)
    configure(group.nodes, "cluster-replica-no-failover", "yes")
    settled = [f"settled:{n}" for n in range(500)]
    with primary.client() as client:
        client.pipeline([("PFADD", "counted", "a"), *(("SET", key, "old") for key in settled)])
        with held_back(replica):
            equal(code_of(client("MSET", *(word for n in range(20_000) for word in (f"pending:{n}", 1)))), "UNCOMMITTED")
            configure([primary], "maxmemory-policy", "allkeys-random", "maxmemory", 1)
            equal(client.pipeline([("GET", key) for key in settled]), [b"old"] * len(settled))
            equal(client.pipeline([("PFCOUNT", "counted")] * 2), [1, 1])
            equal(primary.info("stats")["evicted_keys"], "0")
        eventually(lambda: primary.info("stats")["evicted_keys"] != "0", what="eviction goes on")


@pytest.mark.extended
def test_uncommitted_evictions_cause_no_further_evictions(options):
    _, primary, (replica,) = synchronous_group(options, witnesses=1, cluster_node_timeout=30_000)
    with primary.client() as client:
        for part in range(10):
            client("MSET", *(word for n in range(10_000) for word in (f"{part}:{n}", 1)))
        memory = primary.info("memory")
        counted = int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"])
        configure([primary], "maxmemory-policy", "allkeys-random", "maxmemory", counted)
        with held_back(replica):
            client.send("MSET", *(word for n in range(10_000) for word in (f"new:{n}", 1)))
            eventually(lambda: int(primary.info("stats")["evicted_keys"]) >= 5000, what="eviction has begun")
            eventually(lambda: primary.info("stats")["current_eviction_exceeded_time"] == "0", what="eviction has ended")
    assert primary.call("DBSIZE") > 50_000


@pytest.mark.extended
def test_only_an_in_sync_replica_is_elected(options):
    group, primary, (outside, inside) = synchronous_group(options, appendonly="yes", appendfsync="always", cluster_node_timeout=2000)
    cut_replication(outside)
    wait_for_in_sync(primary, [inside])
    primary.call("SET", "key", "acknowledged")
    primary.kill()
    equal(group.primary(), inside)
    restore_replication(outside)
    eventually(lambda: inside.call("GET", "key") == b"acknowledged", ignore=(ReplyError,))

    # All nodes stop, and the primary comes back without its data.
    wait_for_in_sync(inside, [outside])
    inside.call("SET", "key", "later")
    eventually(lambda: outside.info("persistence")["aof_rewrite_in_progress"] == "0", 60)
    inside.kill()
    outside.kill()
    shutil.rmtree(inside.path("appendonlydir"))
    inside.launch()
    primary.launch()
    eventually(lambda: "may have more data. If that replica is gone" in inside.log(), 60, "the primary waits")
    outside.launch()
    eventually(lambda: group.primary().call("GET", "key") == b"later", 60, ignore=(OSError, ReplyError))


@pytest.mark.release
def test_a_restarted_primary_shows_only_what_is_committed(options):
    group, primary, (replica,) = synchronous_group(options, witnesses=1, appendonly="yes", appendfsync="always")
    configure(group.nodes, "cluster-replica-no-failover", "yes")
    with held_back(replica), primary.client() as client:
        writes = [("SET", "key", "only in the primary's AOF"), *(("SET", f"filler:{n}", "x" * 600) for n in range(20))]
        equal(code_of(client.pipeline(writes)[0]), "UNCOMMITTED")
        primary.kill()
        primary.start(key_load_delay=30_000, loading_process_events_interval_bytes=1024)  # the bus runs while it loads

        def read():
            with primary.client() as reader:
                return code_of(reply := reader("GET", "key")) != "MASTERDOWN" and [code_of(reply)]

        equal(eventually(read, 60), ["UNCOMMITTED"])
    eventually(lambda: primary.call("GET", "key") == b"only in the primary's AOF", 60, ignore=NOT_READY)


@pytest.mark.extended
def test_a_restarted_primary_asks_a_member_that_may_take_over(options):
    group, primary, (willing, unwilling) = synchronous_group(options)
    configure(group.nodes, "cluster-node-timeout", LONG_TIMEOUT_MS)
    configure([unwilling], "cluster-replica-no-failover", "yes")
    primary.call("SET", "key", "acknowledged")
    with held_back(willing), primary.client() as client:
        client.send("SET", "later", "not acknowledged")
        eventually(lambda: unwilling.call("EXISTS", "later"))
        primary.kill()
        cut_replication(willing)
    restore_replication(willing)
    primary.launch()
    eventually(lambda: "restarted with less data than this node has" in willing.log(), 60, "the primary asks the member that may stand")


@pytest.mark.extended
def test_a_group_is_founded_again_by_the_latest_copy(options):
    group, primary, (stale, latest, *_) = synchronous_group(options, size=5, witnesses=2, cluster_node_timeout=2000)
    primary.call("SET", "key", "deleted later")
    cut_replication(stale)
    wait_for_in_sync(primary, [latest])
    primary.call("DEL", "key")
    lose_volumes([node for node in group.nodes if node not in (stale, latest)], cut_off=stale)
    equal(group.primary(), latest)
    equal(latest.info("keyspace"), {})


@pytest.mark.extended
def test_a_group_without_an_in_sync_copy_says_what_it_gives_up(options):
    group, primary, replicas = synchronous_group(options, min_sync_replicas=0, cluster_node_timeout=2000)
    for replica in replicas:
        cut_replication(replica)
    wait_for_in_sync(primary, [])
    primary.kill()
    forced, last = replicas
    eventually(lambda: "this node is not in the in-sync set" in forced.log(), 60, "the replica declines")
    forced.call("FAILOVER", "FORCE")
    contains(forced.log(), GIVES_UP)
    equal(group.primary(), forced)
    eventually(lambda: forced.call("SET", "key", "only on the new primary"), 60, ignore=NOT_READY)

    eventually(lambda: int(last.info("replication")["master_port"]) == forced.port, 60, "the last member follows")
    assert GIVES_UP not in last.log()
    lose_volumes([primary, forced], cut_off=last)
    equal(group.primary(), last)
    contains(last.log(), GIVES_UP)


@pytest.mark.extended
def test_a_replica_outside_the_set_needs_force(options):
    cluster = Cluster(options.server, repl_diskless_sync_delay=0, target_sync_replicas=-1, min_sync_replicas=0, node_timeout_ms=2000)
    cluster.create()
    cluster.wait_until_replicas_online()
    primary = cluster.primary_of(12539)  # of "key"
    replica = next(s for s in cluster.servers if int(s.info("replication").get("master_port", 0)) == primary.port)
    wait_for_in_sync(primary, [replica])
    cut_replication(replica)
    wait_for_in_sync(primary, [])
    primary.call("SET", "key", "only on the primary")
    primary.kill()
    eventually(lambda: "this node is not in the in-sync set" in replica.log(), 60, "the replica declines")
    equal(replica.info("replication")["role"], "slave")
    replica.call("CLUSTER", "FAILOVER", "FORCE")
    contains(replica.log(), GIVES_UP)
    other = next(s for s in cluster.running() if s is not replica and s.info("replication")["role"] == "slave")
    other.call("CLUSTER", "FAILOVER", "TAKEOVER")
    contains(other.log(), GIVES_UP)


@pytest.mark.extended
def test_forgetting_the_awaited_replica_gives_up_the_promise(options):
    cluster = Shards(options.server, node_timeout_ms=2000, target_sync_replicas=-1, min_sync_replicas=0)
    primary = cluster.source
    replica = cluster.add_replica(primary)
    wait_for_in_sync(primary, [replica])
    replica_id = node_id(replica)
    primary.kill()
    replica.kill()
    primary.start()
    eventually(lambda: "may have more data. If that replica is gone" in primary.log(), 60, "the primary waits")
    assert GIVES_UP not in primary.log()
    primary.call("CLUSTER", "FORGET", replica_id)
    eventually(lambda: primary.call("SET", "b", 1), 60, ignore=NOT_READY)
    contains(primary.log(), f"Going on without node {replica_id} {GIVES_UP}")


@pytest.mark.extended
def test_it_is_refused_where_a_node_cannot_take_part(options):
    with Server(options.server).start().client() as client:
        contains(client("CONFIG", "SET", "target-sync-replicas", 1).decode(), "needs a cluster or a failover group")
    contains(run([options.server, "--port", free_port(), "--target-sync-replicas", 1], check=False), "needs a cluster or a failover group")

    # A voter of another shard cannot take part.
    cluster = Shards(options.server, target=options.reference)
    primary, reason = cluster.source, "does not support synchronous replication"
    with primary.client() as client:
        contains(client("CONFIG", "SET", "target-sync-replicas", 1).decode(), f"node {node_id(cluster.target)} {reason}")
        client.ok("SET", "b", "old")
    primary.terminate()
    primary.start(target_sync_replicas=-1, min_sync_replicas=0)
    with primary.client() as client:
        eventually(lambda: reason.encode() in client("SET", "b", "new"), 60, "writes are refused")
        equal(client("GET", "b"), b"old")
    contains(primary.log(), f"({cluster.target.address}) {reason}")


def test_a_configured_value_refuses_writes_where_a_node_cannot_take_part(options):
    primary = Server(options.server, cluster_enabled="yes", target_sync_replicas=-1, min_sync_replicas=0).start()
    primary.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    eventually(lambda: primary.call("SET", "key", 1), ignore=NOT_READY)
    other = Server(options.reference, cluster_enabled="yes").start()
    other.call("CLUSTER", "MEET", primary.host, primary.port)
    eventually(lambda: other.call("CLUSTER", "REPLICATE", node_id(primary)), ignore=NOT_READY)
    with primary.client() as client:
        eventually(lambda: b"does not support synchronous replication" in client("SET", "key", 2), what="writes are refused")
        equal(code_of(client("SET", "key", 3)), "CLUSTERDOWN")
        contains(primary.log(), f"Node {node_id(other)} ({other.address}) does not support synchronous replication")
        client.ok("CLUSTER", "FORGET", node_id(other))
        eventually(lambda: client("SET", "key", 4) == b"OK")

    server = Server(options.server).start()
    server.call("SET", "key", 0)
    configure([server], "failover-group", "g", "failover-group-members", f"{server.address} 127.0.0.1:{free_port()}")
    server.call("SET", "key", 1)
    configure([server], "target-sync-replicas", -1)
    with server.client() as client:
        contains(client("SET", "key", 2).decode(), "CLUSTERDOWN The failover group has not formed yet")
