"""Synchronous replication: what waits, what does not, the errors, and who is elected."""

import os
import select
import shutil
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../.."))

from support.cluster import Cluster
from support.group import Group
from support.in_sync import cut_replication, held_back, in_sync_count, restore_replication, wait_for_in_sync
from support.process import Server
from support.resp import Error, ReplyError
from support.scenario import case, contains, equal, main
from support.wait import eventually

# No timeout may end a wait while a test looks at it.
LONG_TIMEOUT_MS = 120_000


def synchronous_group(options, size=3, witnesses=0, **more):
    group = Group(options.server, size=size, witnesses=witnesses, target_sync_replicas=-1, **more).start()
    wait_for_in_sync(group.primary(), group.replicas())
    return group, group.primary(), group.replicas()


def configure(nodes, *words):
    for node in nodes:
        node.call("CONFIG", "SET", *words)


def figure(server, name):
    return int(server.info("replication")[name])


def has_output(client):
    return bool(select.select([client.socket], [], [], 0)[0])


def code_of(reply):
    return reply.code if isinstance(reply, Error) else reply


@case
def replies_wait_for_what_they_show(options):
    group, primary, replicas = synchronous_group(options, notify_keyspace_events="K$")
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


@case
def errors_say_whether_a_write_was_executed(options):
    group, primary, (replica,) = synchronous_group(options, witnesses=1)
    configure(group.nodes, "cluster-replica-no-failover", "yes")
    primary.call("SET", "settled", "old")
    with primary.client() as client:
        with held_back(replica):
            replies = client.pipeline([("SET", "a", 1), ("SET", "b", 1), ("GET", "settled"), ("GET", "a"), ("PING",)])
            equal([code_of(reply) for reply in replies], ["UNCOMMITTED", "UNCOMMITTED", b"old", "UNCOMMITTED", b"PONG"])
            equal(code_of(client("SET", "refused", 1)), "CLUSTERDOWN")
            equal(in_sync_count(primary), 1, "below the minimum the replica stays electable")
            configure([primary], "min-sync-replicas", 0)
            eventually(lambda: client("SET", "alone", 1) == b"OK")
            equal(in_sync_count(primary), 0)
        wait_for_in_sync(primary, [replica])
        equal(client("MGET", "a", "refused"), [b"1", None])


@case
def only_an_in_sync_replica_is_elected(options):
    group, primary, (outside, inside) = synchronous_group(options, appendonly="yes", appendfsync="always")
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
    inside.kill()
    outside.kill()
    shutil.rmtree(inside.path("appendonlydir"))
    inside.launch()
    primary.launch()
    eventually(lambda: "may have more data. If that replica is gone" in inside.log(), 60, "the primary waits")
    outside.launch()
    eventually(lambda: group.primary().call("GET", "key") == b"later", 60, ignore=(OSError, ReplyError))


@case
def a_replica_outside_the_set_needs_force(options):
    cluster = Cluster(options.server, repl_diskless_sync_delay=0, target_sync_replicas=-1, min_sync_replicas=0)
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
    contains(replica.log(), "gives up the promise of synchronous replication")


@case
def it_is_refused_where_a_node_cannot_take_part(options):
    with Server(options.server).start().client() as client:
        contains(client("CONFIG", "SET", "target-sync-replicas", 1).decode(), "needs a cluster or a failover group")
    cluster = Cluster([options.server, options.server, options.reference], nodes=3)
    cluster.create(replicas=0)
    with cluster.servers[0].client() as client:
        contains(client("CONFIG", "SET", "target-sync-replicas", 1).decode(), "does not support synchronous replication")


if __name__ == "__main__":
    main()
