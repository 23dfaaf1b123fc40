"""CLIENT MAINT_NOTIFICATIONS and its pushes."""

import socket

from support.cluster import Cluster, node_id
from support.one_shard import cluster_shard
from support.resp import encode, frame_value
from support.scenario import equal
from support.wait import eventually


def subscriber(server, protocol=3):
    client = server.client(protocol=protocol)
    client.ok("CLIENT", "MAINT_NOTIFICATIONS", "ON", "moving-endpoint-type", "internal-ip")
    return client


def two_pushes(client):
    """Without their numbers, which must rise."""
    first, second = (frame_value(client.read_any_frame()) for _ in range(2))
    assert first.pop(1) < second.pop(1)
    return [first, second]


def test_a_planned_failover_is_announced_to_the_clients_that_asked(options):
    primary, replica = cluster_shard(options.server, 2)
    client, resp2, off, reset = (subscriber(primary, protocol) for protocol in (3, 2, 3, 3))
    subscriber(primary).close()
    off.ok("CLIENT", "MAINT_NOTIFICATIONS", "OFF")
    reset.pipeline([["RESET"], ("HELLO", 3)])
    for wrong in ("MAYBE", "ON moving-endpoint-type", "ON moving-endpoint-type pigeon"):
        equal(off("CLIENT", "MAINT_NOTIFICATIONS", *wrong.split()), b"ERR syntax error")
    replica.call("CLUSTER", "FAILOVER")
    equal(two_pushes(client), [[b"FAILING_OVER", 0, b'["1"]'], [b"FAILED_OVER", b'["1"]']])
    equal([(other("PING"), other.pushes) for other in (resp2, off, reset)], [(b"PONG", [])] * 3)


def source_and_target(options):
    cluster = Cluster(options.server, 2, 15000, appendonly="no")
    source, target = cluster.servers
    source.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    source.call("CLUSTER", "MEET", target.host, target.port)
    cluster.wait_until_agreed()
    return source, target


def test_a_slot_migration_is_announced_with_the_new_owner(options):
    source, target = source_and_target(options)
    client = subscriber(source)
    source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 1, 5, 8, 9, "NODE", node_id(target))
    moved = [source.address.encode(), target.address.encode(), b"1-5,8-9"]
    equal(two_pushes(client), [[b"SMIGRATING", b"1-5,8-9"], [b"SMIGRATED", [moved]]])


def test_a_client_that_may_be_blocked_gets_no_list_of_moved_slots(options):
    source, target = source_and_target(options)
    blocked, node_redis = subscriber(source), subscriber(source)
    node_redis.ok("CLIENT", "SETINFO", "LIB-NAME", "node-redis(app)")
    blocked.send("BLPOP", "q", 0)
    eventually(lambda: source.info("clients")["blocked_clients"] == "1")
    source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 1, 5, "NODE", node_id(target))
    pushes = two_pushes(node_redis)
    source.call("RPUSH", "q", "job")
    equal((blocked.read(), blocked.pushes), ([b"q", b"job"], []))
    equal(pushes, [[b"SMIGRATING", b"1-5"], [b"MIGRATED", b'["1"]']])


def test_a_failed_migration_ends_without_an_empty_list(options):
    source, target = source_and_target(options)
    source.call("CONFIG", "SET", "cluster-slot-migration-write-pause-timeout", 1)
    client = subscriber(source)
    # In place of the target, this socket requests the pause and never the slots.
    with socket.create_server((target.host, 0)) as listener:
        listener.settimeout(30)
        port = listener.getsockname()[1]
        target.call("CONFIG", "SET", "cluster-announce-port", port)
        eventually(lambda: b":%d@" % port in source.call("CLUSTER", "NODES"))
        source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 1, 5, "NODE", node_id(target))
        link, _ = listener.accept()
        while b"ESTABLISH" not in link.recv(1000):
            link, _ = listener.accept()
    link.sendall(b"+OK\r\n" + encode(["CLUSTER", "SYNCSLOTS", "REQUEST-PAUSE"]))
    equal(two_pushes(client), [[b"SMIGRATING", b"1-5"], [b"MIGRATED", b'["1"]']])


def test_the_notifications_can_be_turned_off(options):
    source, target = source_and_target(options)
    client = subscriber(source)
    source.call("CONFIG", "SET", "maintenance-notifications", "no")
    slot = source.call("CLUSTER", "KEYSLOT", "key")
    source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", node_id(target))
    eventually(lambda: client("SET", "key", 1).startswith(b"MOVED"))
    equal(client.pushes, [])
