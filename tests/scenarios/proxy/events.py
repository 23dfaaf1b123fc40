"""Messages, keyspace events and invalidations on proxy-port."""

import pytest

from support.cluster import node_id
from support.proxy_port import KEYS, ProxiedShards, connect, next_message
from support.scenario import contains, equal
from support.wait import eventually


def subscriber(server, *command):
    client = connect(server)
    client.ok(*command)
    return client


@pytest.mark.extended
@pytest.mark.sanitized
def test_counts_and_messages_cover_all_nodes(options):
    cluster = ProxiedShards(options.server, enable_debug_command="yes")
    replica = cluster.add_replica(cluster.source)
    plain = [subscriber(server, "SUBSCRIBE", "news") for server in cluster.servers]
    patterns = [subscriber(server, "PSUBSCRIBE", "n*") for server in (replica, cluster.third)]
    sharded = [subscriber(server, "SSUBSCRIBE", "b") for server in cluster.servers]
    for server in cluster.servers:
        client = connect(server)
        equal(client.pipeline([("PUBSUB", "NUMSUB", "news"), ("PUBSUB", "NUMPAT"), ("PUBSUB", "CHANNELS")]), [[b"news", 4], 1, [b"news"]])
        for number, publish in enumerate((["PUBLISH", "news"], ["EVAL", "return redis.call('PUBLISH', 'news', ARGV[1])", 1, KEYS[1]])):
            text = f"{server.port}:{number}".encode()
            equal((client(*publish, text), client("SPUBLISH", "b", text)), (6, 4))
            equal({listener.read()[-1] for listener in plain + patterns + sharded}, {text})
    cluster.move()
    equal((client("SPUBLISH", "b", "moved"), {listener.read()[-1] for listener in sharded}), (4, {b"moved"}))
    plain[0].ok("UNSUBSCRIBE")
    equal(client("PUBLISH", "news", ""), 5)
    equal(cluster.target.call("PUBSUB", "NUMSUB", "news"), [b"news", 1], "the data port counts its own node")

    monitor = subscriber(replica, "MONITOR")
    client.info()
    contains(monitor.read(), b'"INFO"')
    for key in KEYS * 2:
        client.ok("SET", key, 1)
        contains(monitor.read(), f'"SET" "{key}"'.encode())

    # A client's own messages follow the reply, and never get into it.
    own = connect(cluster.source, protocol=3)
    own.send("SUBSCRIBE", "own")
    next_message(own)
    own.send("EVAL", "redis.call('PUBLISH', 'own', 'a') return 7", 1, KEYS[0])
    equal([next_message(own), next_message(own)[-1]], [7, b"a"])
    own.send_raw(b"MULTI\r\nPUBLISH own b\r\nLASTSAVE\r\nEXEC\r\n")
    equal(([next_message(own) for _ in range(4)][-1][0], next_message(own)[-1]), (1, b"b"))

    # The cluster bus drops what it cannot send.
    last = subscriber(cluster.third, "SUBSCRIBE", "last")
    cluster.source.client().pipeline([("PUBLISH", "other", ""), ("DEBUG", "CLUSTERLINK", "KILL", "TO", node_id(cluster.third))])
    assert last.at_end()


def test_each_keyspace_event_arrives_once_or_the_client_is_disconnected(options):
    cluster = ProxiedShards(options.server, notify_keyspace_events="EA")
    replica = cluster.add_replica(cluster.target)
    listeners = [subscriber(server, "PSUBSCRIBE", "__keyevent@0__:*") for server in (cluster.source, replica)]
    plain, client = subscriber(replica, "SUBSCRIBE", "news"), connect(cluster.source)

    def check():
        for key in KEYS:
            client.ok("PSETEX", f"{{{key}}}short", 1, "x")
            for listener in listeners:
                equal([listener.read()[2].split(b":")[1] for _ in range(3)], [b"set", b"expire", b"expired"])
            client.ok("SET", key, "x")
            equal([listener.read()[2:] for listener in listeners], [[b"__keyevent@0__:set", key.encode()]] * 2)

    check()
    cluster.move()
    check()
    cluster.source, cluster.target = cluster.target, cluster.source
    cluster.open_slot()
    cluster.migrate(KEYS[0])
    check()
    cluster.close_slot()
    cluster.wait_until_agreed()
    replica.call("CLUSTER", "FAILOVER")
    eventually(lambda: replica.info()["role"] == "master", 60)
    check()
    cluster.third.kill()
    assert all(listener.at_end() for listener in listeners)
    equal((client("PUBLISH", "news", "on"), plain.read()[-1]), (1, b"on"))


@pytest.mark.sanitized
def test_client_side_caching(options):
    cluster = ProxiedShards(options.server)
    cluster.add_replica(cluster.source)
    writer, reader, broadcast = (connect(server, protocol=3) for server in cluster.servers[:3])
    reader.ok("CLIENT", "TRACKING", "on")
    broadcast.ok("CLIENT", "TRACKING", "on", "BCAST")
    # A load balancer may send the two connections of a client to different nodes.
    redirecting, receiver = connect(cluster.source), connect(cluster.target)
    redirecting.ok("CLIENT", "TRACKING", "on", "REDIRECT", receiver("CLIENT", "ID"))
    receiver.ok("SUBSCRIBE", "__redis__:invalidate")
    for client in (reader, redirecting):
        client.ok("MGET", *KEYS)
    for key in KEYS:
        writer.ok("SET", key, 1)
        equal([next_message(client)[-1] for client in (reader, broadcast, receiver)], [[key.encode()]] * 3)

    # The reply of one shard waits for that of another, and its invalidation must not overtake it.
    cluster.source.call("CLIENT", "PAUSE", 600_000, "WRITE")
    reader.send_raw(f"SET {KEYS[0]} 2\r\nGET {KEYS[2]}\r\n".encode())
    eventually(lambda: cluster.third.info()["tracking_total_keys"] == "1")
    connect(cluster.target).ok("SET", KEYS[2], 2)
    cluster.source.call("CLIENT", "UNPAUSE")
    equal([next_message(reader) for _ in range(3)], [b"OK", b"1", [b"invalidate", [KEYS[2].encode()]]])

    cluster.third.kill()
    equal(next_message(reader), [b"invalidate", None])


def test_a_script_runs_once_if_an_eviction_precedes_its_error(options):
    """The error looks like a redirection. The mark that says otherwise must follow the eviction's invalidation."""
    cluster = ProxiedShards(options.server, appendonly="no", maxmemory_policy="allkeys-random")
    client = connect(cluster.third, protocol=3)
    client.ok("CLIENT", "TRACKING", "on")
    cluster.source.call("CONFIG", "SET", "maxmemory", int(cluster.source.info()["used_memory"]) + (4 << 20))
    fill_and_track = [("MULTI",), ("SETRANGE", "b", 8 << 20, "x"), ("STRLEN", "b"), ("EXEC",)]
    for _ in range(5):  # the periodic eviction may come first
        equal(client.pipeline([*fill_and_track, ("EVAL", "return {err='TRYAGAIN x'}", 1, "b")])[-1], b"TRYAGAIN x")
        equal(client.pushes.pop() if client.pushes else next_message(client), [b"invalidate", [b"b"]])
    contains(cluster.source.info("commandstats")["cmdstat_eval"], "calls=5,")


def test_a_cache_is_flushed_when_a_slot_moves(options):
    cluster = ProxiedShards(options.server)
    reader = connect(cluster.third, protocol=3)
    equal(reader.pipeline([("CLIENT", "TRACKING", "on"), ("GET", "b")]), [b"OK", None])
    cluster.move()
    equal(next_message(reader), [b"invalidate", None])
