"""A slow or half-dead node delays only the requests that need it, and every wait ends (docs/reference/limits.md)."""

import itertools
import os
import socket
import time

import pytest

from support import namespaces
from support.backups import backup, new_server, restore
from support.cluster import node_id, nodes_seen_by
from support.cluster_tool import tool
from support.halted import Halted, wait_for_field
from support.in_sync import held_back, wait_for_in_sync
from support.proxy import Proxy
from support.proxy_port import KEYS, ProxiedShards, connect, wait_for_links
from support.scenario import contains, equal
from support.shards import Shards
from support.slots import SLOTS, key_slot
from support.slow_disk import HUNG, SlowDisks
from support.wait import eventually


def neighbour_of(key):
    """A key of the same shard, in another slot."""
    names = map("n{}".format, itertools.count())
    return next(name for name in names if key_slot(name) * 3 // SLOTS == key_slot(key) * 3 // SLOTS and key_slot(name) != key_slot(key))


def sending(client, *command):
    client.send(*command)
    return client


def subscriber(server):
    client = connect(server)
    client.ok("SUBSCRIBE", "news")
    return client


def set_node_timeout(servers, timeout_ms):
    for server in servers:
        server.call("CONFIG", "SET", "cluster-node-timeout", timeout_ms)


def with_synchronous_decider(options):
    """Returns the shards, and the only replica of the first."""
    halted = Halted(options.server, appendonly="no")
    replica = halted.cluster.add_replica(halted.servers[0])
    for server in (replica, halted.servers[0]):
        server.call("CONFIG", "SET", "target-sync-replicas", -1, "min-sync-replicas", 1)
    wait_for_in_sync(halted.servers[0], [replica])
    return halted, replica


@pytest.mark.extended
@pytest.mark.sanitized
def test_a_decider_that_cannot_commit_blocks_only_the_slots_of_its_transaction(options):
    halted, replica = with_synchronous_decider(options)
    (decider, prepared, last), (a, b, c) = halted.servers, halted.keys
    with held_back(replica):
        halted.client.send("MSET", a, "new", b, "new")
        wait_for_field(decider, "sync_held_replies", 1)
        replica.kill()
    waiting = [sending(prepared.client(), "GET", b), sending(prepared.client(), "DBSIZE")]
    wait_for_field(prepared, "waiting_for_lock", 2)
    equal(connect(last)("MSET", neighbour_of(b), 1, c, 1), b"OK")
    equal(prepared.info()["waiting_for_lock"], "2")

    set_node_timeout([prepared], 3000)
    for client in waiting:
        contains(client.read(), b"waits for a failed shard")
    contains(connect(prepared)("GET", b), b"CLUSTERDOWN The command was not executed: a slot is locked")
    equal(connect(last)("MGET", neighbour_of(b), c), [b"1", b"1"])
    replica.start()
    eventually(lambda: connect(last)("MGET", a, b) == [b"new", b"new"], 90, "the transaction is applied on both shards")


@pytest.mark.extended
def test_a_decision_that_has_not_reached_the_disk_is_not_shown(options):
    disks = SlowDisks()
    os.environ.update(disks.environment)
    halted = Halted(options.server, appendfsync="always", proxy_timeout=2000)
    (decider, prepared, last), (a, b, _) = halted.servers, halted.keys
    disks.slow_down(decider, sync_s=HUNG)
    halted.client.send("MSET", a, "new", b, "new")
    eventually(lambda: decider.info().get("db0", "").startswith("keys=1,"), 60, "the decider has executed its part")
    set_node_timeout([decider], 4000)
    equal((halted.client.read().code, prepared.info().get("db0")), ("UNCOMMITTED", None))
    disks.heal(decider)
    eventually(lambda: connect(last)("MGET", a, b) == [b"new", b"new"], 90, "the transaction is applied on both shards")


@pytest.mark.extended
def test_settled_keys_are_read_and_backed_up_while_a_shard_cannot_commit(options):
    halted, replica = with_synchronous_decider(options)
    primary, (a, b, _), client = halted.servers[0], halted.keys, halted.client
    client.ok("MSET", a, 1, b, 2)
    with held_back(replica):
        writer = sending(primary.client(), "SET", neighbour_of(a), 1)
        eventually(lambda: primary.info()["sync_held_replies"] != "0", 60, "the write waits")
        replica.kill()
    equal(client("MGET", a, b), [b"1", b"2"])

    halted.servers[2].call("CONFIG", "SET", "proxy-timeout", 0)
    unsettled = sending(connect(halted.servers[2]), "MGET", neighbour_of(a), b)
    wait_for_field(primary, "sync_held_replies", 2)
    set_node_timeout([primary], 5000)
    equal((writer.read().code, unsettled.read().code), ("UNCOMMITTED", "CLUSTERDOWN"))
    halted.servers[2].call("CONFIG", "SET", "proxy-timeout", 60_000)
    equal(client("MGET", a, b), [b"1", b"2"])
    equal(client("EVAL_RO", "return redis.call('MGET', KEYS[1], KEYS[2])", 2, a, b), [b"1", b"2"])
    copy = new_server(options)
    restore(options, backup(options, halted.servers[1]), copy)
    equal(copy.call("MGET", a, b), [b"1", b"2"])


@pytest.mark.sanitized
def test_a_transaction_holds_no_locks_while_one_of_its_shards_is_paused(options):
    halted = Halted(options.server, appendonly="no")
    (decider, second, last), (a, b, c) = halted.servers, halted.keys
    second.call("CLIENT", "PAUSE", 600_000, "WRITE")
    writers = [sending(connect(last), "MSET", a, 1, b, 1) for _ in range(20)]
    wait_for_field(second, "waiting_for_pause", 20)
    wait_for_field(last, "waiting_for_shard", 20)
    equal((decider.call("GET", a), halted.client("MSET", a, 2, c, 2)), (None, b"OK"))
    second.call("CLIENT", "UNPAUSE")
    equal({writer.read() for writer in writers}, {b"OK"})

    halted.begin_mset(3)
    decider.call("CLIENT", "PAUSE", 600_000, "WRITE")
    halted.pause.ok("CLUSTER", "TXN", "RESUME")
    equal(second.call("GET", b), b"1", "the pause has begun after this shard was prepared")
    decider.call("CLIENT", "UNPAUSE")
    equal((halted.client.read(), halted.client("MGET", a, b, c)), (b"OK", [b"3"] * 3))


@pytest.mark.extended
def test_others_go_before_the_transactions_that_follow_a_slow_one(options):
    halted = Halted(options.server, appendonly="no")
    (first, _, last), (a, b, c) = halted.servers, halted.keys
    halted.begin("MSET", a, "slow", c, "slow")
    clients = []
    for client, *command in (
        (connect(last), "MSET", a, "same shards", c, "same shards"),
        (first.client(), "GET", a),
        (connect(last), "MSET", a, "other shards", b, "other shards"),
        (first.client(), "DBSIZE"),
    ):
        clients.append(sending(client, *command))
        wait_for_field(first, "waiting_for_lock", len(clients))
    equal(connect(last)("MGET", neighbour_of(a), b), [None, None], "it passes DBSIZE, once the holder counts as slow")
    equal([halted.go_on(), *(client.read() for client in clients)], [b"OK", b"OK", b"slow", b"OK", 1])
    equal(first.call("GET", a), b"same shards")


@pytest.mark.extended
def test_a_command_on_all_keys_pauses_no_shard_while_it_waits_for_another(options):
    halted = Halted(options.server, appendonly="no")
    (first, second, last), (_, b, c) = halted.servers, halted.keys
    halted.begin("MSET", b, 1, c, 1)
    counter = sending(connect(last), "DBSIZE")
    wait_for_field(second, "proxy_open_transactions", 2)
    wait_for_field(first, "proxy_open_transactions", 0)
    equal((halted.go_on(), counter.read()), (b"OK", 2))


@pytest.mark.extended
def test_the_waits_for_a_migration_end(options):
    cluster = ProxiedShards(options.server, appendonly="no", node_timeout_ms=5000, proxy_timeout=5000)
    client, moving = connect(cluster.third), KEYS[1]
    client.ok("MSET", "{b}here", 1, "{b}there", 1, moving, 1)
    cluster.open_slot()
    cluster.migrate("{b}there")
    split = [sending(connect(cluster.third), "MGET", "{b}here", "{b}there", *more) for more in ([], [KEYS[2]])]
    with socket.create_server(("127.0.0.1", 0)) as listener:
        migration = sending(cluster.target.client(), "MIGRATE", *listener.getsockname(), moving, 0, 600_000)
        silent_target, _ = listener.accept()
    with silent_target:
        client.send("INCR", moving)
        replies = cluster.target.client(timeout_s=120).pipeline([("INCR", moving)] * 100)
        contains(replies[-1], b"TRYAGAIN The command was not executed")
        for waiting in (client, *split):
            contains(waiting.read(), b"CLUSTERDOWN The command was not executed")
    equal((migration.read().code, client("INCR", moving)), ("IOERR", 2))


@pytest.mark.extended
def test_a_request_waits_for_a_migration_that_makes_progress(options):
    cluster = ProxiedShards(options.server, appendonly="no", node_timeout_ms=5000, proxy_timeout=5000)
    keys = [f"{{b}}{i}" for i in range(26)]
    client = connect(cluster.third)
    client.pipeline([("SET", key, 1) for key in keys])
    cluster.open_slot()
    cluster.migrate(keys[0])
    client.send("EXISTS", *keys)
    for key in keys[1:]:
        time.sleep(0.5)  # together longer than the limit of a wait
        cluster.migrate(key)
    equal(client.read(), len(keys))


@pytest.mark.extended
def test_a_link_that_stays_open_but_silent_is_closed(options):
    cluster = ProxiedShards(options.server, appendonly="no", node_timeout_ms=4000, proxy_timeout=1000)
    owner = cluster.source
    with Proxy(owner.port) as wire:
        owner.terminate()
        owner.start(cluster_announce_port=wire.port, cluster_announce_bus_port=owner.port + 10_000)
        eventually(lambda: nodes_seen_by(cluster.third)[node_id(owner)].port == wire.port, 60, "the entry node knows the wire")
        owner.terminate()  # the link may have connected to the former port
        owner.start()
        reader, writer = connect(cluster.third), connect(cluster.third)
        eventually(lambda: reader("GET", "b") is None, 60, "the link passes the wire")
        wire.freeze()
        reader.send("GET", "b")
        equal((writer("INCR", "b").code, reader.read().code), ("UNCOMMITTED", "CLUSTERDOWN"))
        wire.thaw()
        eventually(lambda: reader("GET", "b") in (None, b"1"), 60, "there is a new link")


@pytest.mark.extended
def test_a_paused_replica_disturbs_only_the_subscribers_that_may_miss_its_messages(options):
    cluster = ProxiedShards(options.server, appendonly="no", node_timeout_ms=120_000)
    entry, replica = cluster.third, cluster.add_replica(cluster.source)
    listener, client = subscriber(entry), connect(entry)
    contains(replica.client()("CLUSTER", "TXN", "PAUSE", "query").decode(), "is a replica")  # it could never end the lease

    def lose_link_and_return(times):
        lost = f"lost its link to {replica.address}"
        eventually(lambda: entry.log().count(lost) >= times, 60, "the replica counts as failed")
        replica.cont()
        wait_for_links([entry, replica])

    replica.stop()
    equal(client("CLIENT", "KILL", "ID", 1), 0)
    set_node_timeout(cluster.servers[:3], 4000)
    lose_link_and_return(1)
    connect(entry).ok("SUBSCRIBE", "other")  # its reply follows the replica's report
    equal(listener("PING"), [b"pong", b""])

    replica.call("PUBLISH", "unrelated", 1)
    replica.stop()
    lose_link_and_return(2)
    assert listener.at_end()


@pytest.mark.extended
@pytest.mark.in_child(launch=namespaces.run_inside)
def test_a_node_is_not_ready_only_if_others_reach_more_shards(options):
    with namespaces.Network(4) as network:
        cluster = ProxiedShards(options.server, hosts=network.hosts, appendonly="no", node_timeout_ms=120_000)
        replica = cluster.add_replica(cluster.source)
        listener, other = subscriber(replica), subscriber(cluster.third)
        network.cut([(network.hosts[3], network.hosts[1])])
        wait_for_field(replica, "proxy_cut_off", 1)
        cause = f"cannot reach the shard at {cluster.target.address}"
        for text in (replica.info()["not_ready_because"], replica.log()):
            contains(text, cause)
        tool(options.server, "status", cluster.source.address, exit_code=1, says=cause)
        assert listener.at_end()
        equal(other("PING"), [b"pong", b""])

        # Now no node reaches that shard.
        cluster.target.stop()
        for server in (replica, cluster.source, cluster.third):
            wait_for_field(server, "not_ready_because", "")
        cluster.target.cont()
        wait_for_field(replica, "proxy_cut_off", 1)
        network.heal()
        wait_for_field(replica, "not_ready_because", "")


@pytest.mark.extended
@pytest.mark.in_child(launch=namespaces.run_inside)
def test_a_node_without_clients_finds_out_that_it_is_cut_off(options):
    with namespaces.Network(4) as network:
        cluster = ProxiedShards(options.server, hosts=network.hosts, appendonly="no", node_timeout_ms=600_000)
        replica = cluster.add_replica(cluster.source)
        network.cut([(network.hosts[3], network.hosts[1])])
        wait_for_field(replica, "proxy_cut_off", 1)
        network.heal()
        wait_for_field(replica, "not_ready_because", "")


@pytest.mark.extended
def test_a_shard_that_stops_for_all_does_not_cut_off_the_only_node_with_clients(options):
    cluster = ProxiedShards(options.server, appendonly="no", node_timeout_ms=600_000)
    listener = subscriber(cluster.third)
    cluster.target.stop()
    time.sleep(8)  # a probe, its silence, and the three seconds of the rule
    equal(listener("PING"), [b"pong", b""])
    assert "This node is not ready" not in cluster.third.log()


@pytest.mark.extended
@pytest.mark.in_child(launch=namespaces.run_inside)
def test_a_subscriber_is_closed_while_the_bus_to_a_living_publisher_is_cut(options):
    with namespaces.Network(4) as network:
        cluster = ProxiedShards(options.server, hosts=network.hosts, appendonly="no", node_timeout_ms=3000)
        replica = cluster.add_replica(cluster.source)
        publisher, listener = connect(replica), subscriber(cluster.third)
        equal((publisher("PUBLISH", "news", 1), listener.read()[-1]), (1, b"1"))
        network.cut([(network.hosts[3], network.hosts[2])])
        assert listener.at_end(60)


@pytest.mark.extended
@pytest.mark.in_child(launch=namespaces.run_inside)
def test_a_value_may_travel_for_longer_than_the_lease(options):
    with namespaces.Network(3) as network:
        cluster = ProxiedShards(options.server, hosts=network.hosts, appendonly="no", node_timeout_ms=4000)
        value = os.urandom(10 << 20)
        cluster.source.call("SET", KEYS[0], value)
        for host in network.hosts:
            network.throttle(host, 20)
        equal(connect(cluster.third, timeout_s=120)("RENAME", KEYS[0], KEYS[1]), b"OK")
        network.throttle(network.hosts[1], None)
        assert cluster.target.call("GET", KEYS[1]) == value


@pytest.mark.extended
def test_a_query_without_a_timeout_ends_when_its_shard_fails(options):
    cluster = Shards(options.server, appendonly="no", node_timeout_ms=120_000)
    cluster.third.call("FT.CREATE", "index", "SCHEMA", "n", "NUMERIC")
    cluster.source.stop()
    client = sending(cluster.third.client(timeout_s=60), "FT.SEARCH", "index", "*", "TIMEOUT", 0)
    wait_for_field(cluster.third, "blocked_clients", 1)
    set_node_timeout([cluster.third], 500)
    contains(client.read(), b"does not respond on the cluster bus")


@pytest.mark.release
def test_a_primary_that_stays_cut_off_disconnects_the_writer_whose_reply_it_holds(options):
    cluster = Shards(options.server, node_timeout_ms=2000, busy_reply_threshold=1)
    client = cluster.source.client()
    slow_write = "redis.call('SET', KEYS[1], 1) local start = os.clock() while os.clock() - start < 5 do end"
    eventually(lambda: client("SET", "b", 0) == b"OK", 60, "the primary serves")
    client.send("EVAL", slow_write, 1, "b")
    eventually(lambda: b"BUSY" in cluster.source.client()("PING"), 60, "the script runs")
    for server in (cluster.target, cluster.third):
        server.stop()
    client.socket.settimeout(90)
    equal(client.socket.recv(1), b"")
