"""Keys expire and are evicted under transactions across shards as they are on one server."""

import itertools

import pytest

from support.clocks import settable_clocks, shift_clocks
from support.peak_memory import MB, evicted_keys, leave_free
from support.proxy_port import KEYS, ProxiedShards, connect
from support.resp import encode
from support.scenario import equal
from support.wait import eventually


def test_a_clock_expires_only_the_keys_of_its_shard(options):
    cluster = ProxiedShards(options.server, prefix=settable_clocks())
    shift_clocks(cluster.target, wall_s=600)
    client, (behind, ahead, _) = connect(cluster.third), KEYS

    def check_lifetimes(*keys):
        for key in keys:
            assert 200 < client("TTL", key) <= 300, key

    for source, destination in ((ahead, behind), (behind, ahead)):
        client.pipeline([("FLUSHALL",), ("RPUSH", source, "new"), ("RPUSH", destination, "old"), ("EXPIRE", destination, 300)])
        equal(client("LMOVE", source, destination, "LEFT", "RIGHT"), b"new")
        equal(client("LRANGE", destination, 0, -1), [b"old", b"new"])
        check_lifetimes(destination)
        client.ok("RENAME", destination, source)
        check_lifetimes(source)
        client.ok("MSETEX", 2, source, 1, destination, 2, "EX", 300)
        check_lifetimes(source, destination)
        client.ok("EVAL", "for _, key in ipairs(KEYS) do redis.call('SETEX', key, redis.call('TTL', key), 3) end", 2, source, destination)
        check_lifetimes(source, destination)

        client.pipeline([("FLUSHALL",), ("HSETEX", source, "EX", 300, "FIELDS", 1, "f", 1), ("RENAME", source, destination)])
        assert 200 < client("HTTL", destination, "FIELDS", 1, "f")[0] <= 300
        client.pipeline([("FLUSHALL",), ("SADD", source, "m"), ("SEXPIRE", source, 300, "MEMBERS", 1, "m")])
        equal(client("SMOVE", source, destination, "m"), 1)
        assert 200 < client("STTL", destination, "MEMBERS", 1, "m")[0] <= 300


def lock_without_a_break(cluster, request):
    """Keeps a slot locked from one transaction to the next. Yields its node after each round of requests."""
    # The first shard in the order of the locks keeps its lock for the longest time.
    (first, tag), (_, other), (entry, _) = sorted(zip(cluster.servers, KEYS), key=lambda shard: shard[0].call("CLUSTER", "MYSHARDID"))
    clients, numbers = [connect(entry) for _ in range(8)], itertools.count()

    def send(client):
        client.send_raw(b"".join(encode(request(f"{{{tag}}}{next(numbers)}", other)) for _ in range(10)))

    observer = first.client()
    yield observer
    for client in clients:
        send(client)
    while True:
        for client in clients:
            send(client)
            client.read_many(10)
        yield observer


@pytest.mark.extended
def test_a_slot_that_is_always_locked_is_evicted(options):
    cluster = ProxiedShards(options.server, maxmemory_policy="allkeys-lru")
    rounds = lock_without_a_break(cluster, lambda key, other: ("MSET", key, b"x" * 20_000, other, 1))
    leave_free(next(rounds), 4 * MB)
    for node in itertools.islice(rounds, 12):
        memory = node.info("memory")
        assert int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"]) < int(memory["maxmemory"]) + MB
    assert evicted_keys(node) > 500


def test_the_keys_of_a_slot_that_is_always_locked_expire(options):
    rounds = lock_without_a_break(ProxiedShards(options.server), lambda key, other: ("MSETEX", 2, key, 1, other, 1, "PX", 50))
    eventually(lambda: int(next(rounds).info("stats")["expired_keys"]) > 200, 30, interval_s=0)
