"""CLIENT MAINT_NOTIFICATIONS and its pushes."""

from support.cluster import Cluster, node_id
from support.one_shard import cluster_shard
from support.resp import frame_value
from support.scenario import equal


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


def test_a_slot_migration_is_announced_with_the_new_owner(options):
    cluster = Cluster(options.server, 2, 15000, appendonly="no")
    source, target = cluster.servers
    source.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    source.call("CLUSTER", "MEET", target.host, target.port)
    cluster.wait_until_agreed()
    client = subscriber(source)
    source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 1, 5, 8, 9, "NODE", node_id(target))
    moved = [source.address.encode(), target.address.encode(), b"1-5,8-9"]
    equal(two_pushes(client), [[b"SMIGRATING", b"1-5,8-9"], [b"SMIGRATED", [moved]]])
