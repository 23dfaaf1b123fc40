"""A subscriber gets the messages of one connection in their order, wherever they were published."""

import threading

import pytest

from support.proxy_port import KEYS, ProxiedShards, connect
from support.scenario import contains, equal
from support.wait import eventually

SCRIPT = "for _, key in ipairs(KEYS) do redis.call('SET', key, ARGV[1]) end redis.call('PUBLISH', 'news', ARGV[1])"


def ways_to_publish():
    """Each turns a text into commands."""
    for keys in ([KEYS[1]], [KEYS[2]], KEYS[1:], KEYS):
        yield lambda text: [("PUBLISH", "news", text)]
        yield lambda text, keys=keys: [("MULTI",), ("PUBLISH", "news", text), *(("SET", key, text) for key in keys), ("EXEC",)]
        yield lambda text: [("MULTI",), ("PUBLISH", "news", text), ("EXEC",)]
        yield lambda text, keys=keys: [("EVAL", SCRIPT, len(keys), *keys, text)]
        yield lambda text, keys=keys: [("SPUBLISH", keys[0], text)]


def stall_briefly(server):
    """It then finds input on all its links, and reads one link after the other."""
    server.stop()
    threading.Timer(0.05, server.cont).start()


@pytest.mark.extended
@pytest.mark.sanitized
def test_messages_and_events_keep_their_order(options):
    cluster = ProxiedShards(options.server, notify_keyspace_events="El", node_timeout_ms=120_000)
    replica = cluster.add_replica(cluster.source)
    client, listener = connect(cluster.source), connect(replica)
    listener.pipeline([("SUBSCRIBE", "news"), ("SUBSCRIBE", "__keyevent@0__:rpush"), *(("SSUBSCRIBE", key) for key in KEYS)])
    ways = list(ways_to_publish())
    for first in range(5):
        stall_briefly(replica)
        for number, way in enumerate(ways[first:]):
            client.pipeline(way(number))
        equal([int(listener.read()[-1]) for _ in ways[first:]], list(range(len(ways) - first)))

    lists = [f"{{{key}}}{i}" for i in range(3) for key in KEYS]
    stall_briefly(replica)
    for key in lists:
        client.ok("RPUSH", key, 1)
    equal([listener.read()[-1].decode() for _ in lists], lists)

    # The reply waits for a frozen node only once.
    replica.stop()
    for number in range(100):
        client.send("EVAL", SCRIPT, 2, *KEYS[1:], f"late {number}")
    eventually(lambda: cluster.third.call("GET", KEYS[2]) == b"late 99", 30)


def test_a_message_follows_the_writes_of_its_transaction(options):
    cluster = ProxiedShards(options.server)
    client, listener = connect(cluster.source), connect(cluster.third)
    readers = [server.client() for server in cluster.servers]
    listener.ok("SUBSCRIBE", "news")
    for number in range(40):
        transaction = [("MULTI",), ("PUBLISH", "news", number), *(("SET", key, number) for key in KEYS), ("EXEC",)]
        commands = transaction if number % 2 else [("EVAL", SCRIPT, 3, *KEYS, number)]
        for command in commands:
            client.send(*command)
        text = listener.read()[-1]
        equal([reader("GET", key) for reader, key in zip(readers, KEYS)], [text] * 3)
        client.read_many(len(commands))


def test_the_lines_of_monitor_start_after_its_reply(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000)
    client, monitor = connect(cluster.source), connect(cluster.source)
    monitor.ok("CLIENT", "TRACKING", "on")  # so it waits for each primary without a time limit
    cluster.third.stop()
    monitor.send("MONITOR")
    eventually(lambda: "cmdstat_monitor" in cluster.source.info("commandstats"))
    client.pipeline([("SET", key, "before") for key in KEYS[:2]])
    cluster.third.cont()
    equal(monitor.read(), b"OK")
    client.ok("ECHO", "after")
    contains(monitor.read(), b'"after"')
