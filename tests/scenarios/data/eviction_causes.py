"""Only data causes eviction: connections, their state and the links to other nodes do not."""

import functools
import random

import pytest

from support.certificates import Authority
from support.peak_memory import MB, evicted_keys, leave_free
from support.ports import free_port
from support.process import Server
from support.proxy_port import KEYS, ProxiedShards, connect
from support.resp import Client, parse_info
from support.scenario import equal
from support.shards import Shards
from support.wait import eventually

CONNECTIONS = 600  # below the usual limit of open files


def nearly_full_cache(server, free_bytes, policy="allkeys-lru"):
    client = server.client()
    client.pipeline([("SET", f"{{b}}{i}", "x" * 100) for i in range(2000)])
    client.ok("CONFIG", "SET", "maxmemory-policy", policy)
    leave_free(client, free_bytes)
    return client


def used_memory(client):
    return int(client.info("memory")["used_memory"])


@pytest.mark.extended
def test_connections_are_small_and_evict_nothing(options):
    server = Server(options.server).start()
    cache = nearly_full_cache(server, MB)
    before = used_memory(cache)
    clients = [server.client() for _ in range(CONNECTIONS)]
    equal({client("GET", "{b}1") for client in clients}, {b"x" * 100})
    assert used_memory(cache) - before < CONNECTIONS * 4096
    for client in clients:
        client.ok("MGET", *["{b}1"] * 100)
    equal(evicted_keys(cache), 0)


@pytest.mark.release
def test_tls_connections_evict_nothing(options):
    authority, port = Authority(), free_port()
    server = Server(options.server, **authority.server_options(tls_port=port, tls_auth_clients="no")).start()
    cache, context = nearly_full_cache(server, 2 * MB), authority.client()
    clients = [Client(port, tls=context) for _ in range(150)]
    equal({client("GET", "{b}1") for client in clients}, {b"x" * 100})
    equal(evicted_keys(cache), 0)


@pytest.mark.extended
def test_connections_to_the_proxy_port_evict_nothing(options):
    cluster = ProxiedShards(options.server)
    cache = nearly_full_cache(cluster.source, 3 * MB // 2)
    clients = [connect(cluster.source) for _ in range(CONNECTIONS)]
    for client in clients:
        client.pipeline([("GET", key) for key in KEYS])
    subscriber = connect(cluster.target)
    subscriber.ok("SUBSCRIBE", *(f"{i:0100}" for i in range(15_000)))
    equal(evicted_keys(cache), 0)


@pytest.mark.extended
@pytest.mark.parametrize("port", ["port", "proxy-port"])
def test_blocked_clients_evict_nothing(options, port):
    server = Server(options.server).start() if port == "port" else ProxiedShards(options.server).source
    cache = nearly_full_cache(server, 3 * MB // 2)
    clients = [server.client() if port == "port" else connect(server) for _ in range(CONNECTIONS)]
    for number, client in enumerate(clients):
        client.send("BRPOP", *([f"queue:{number}:{i}" for i in range(50)] if port == "port" else KEYS), 0)
    eventually(lambda: int(cache.info("clients")["blocked_clients"]) >= CONNECTIONS, 60)
    equal(evicted_keys(cache), 0)


@pytest.mark.parametrize("command", ["WATCH", "SUBSCRIBE", "GET"])
def test_the_state_of_a_client_evicts_nothing(options, command):
    server = Server(options.server).start()
    cache, client = nearly_full_cache(server, 3 * MB // 2), server.client()
    client.ok("CLIENT", "TRACKING", "ON")
    client.pipeline([(command, f"{i:030}") for i in range(20_000)])
    equal(evicted_keys(cache), 0)
    client.close()
    eventually(lambda: int(cache.info("memory")["mem_not_counted_for_evict"]) < 300_000)


@pytest.mark.extended
@pytest.mark.parametrize("policy", ["allkeys-lfu", "allkeys-random"])
def test_a_new_key_can_be_read(options, policy):
    cache = Server(options.server, maxmemory_policy=policy).start().client()
    leave_free(cache, MB)
    replies = cache.pipeline([command for i in range(12_000) for command in (("SET", i, "x" * 1000), ("GET", i))], window=20)
    equal(replies.count(None), 0)
    assert evicted_keys(cache) > 10_000


def test_messages_for_a_paused_node_are_bounded_and_evict_nothing(options):
    cluster = Shards(options.server, node_timeout_ms=600_000)
    cache = nearly_full_cache(cluster.source, 8 * MB)
    cluster.third.stop()
    for _ in range(60):
        cache.ok("PUBLISH", "channel", b"x" * MB)
    equal((evicted_keys(cache), cache("SET", "b", 1)), (0, b"OK"))
    assert int(parse_info(cache.ok("CLUSTER", "INFO"))["total_cluster_links_buffer_limit_exceeded"]) > 0


@pytest.mark.extended
def test_a_message_above_the_default_limit_arrives_and_evicts_nothing(options):
    cluster = Shards(options.server, maxmemory="64mb")
    cache, subscriber = nearly_full_cache(cluster.source, 8 * MB), cluster.source.client()
    subscriber.ok("SUBSCRIBE", "end")
    cluster.target.client().pipeline([("PUBLISH", "large", b"x" * (40 * MB)), ("PUBLISH", "end", "")])
    equal((subscriber.read(), evicted_keys(cache)), ([b"message", b"end", b""], 0))


@pytest.mark.parametrize("policy", ["allkeys-adaptive", "volatile-adaptive"])
def test_a_scan_does_not_evict_the_keys_in_regular_use(options, policy):
    client = Server(options.server, maxmemory_policy=policy).start().client()
    client.ok("SET", "permanent", "x" * 1000)
    leave_free(client, 2 * MB)
    hot = range(-200, 0)

    def use(keys):
        client.pipeline((("SET", key, "x" * 1000, "EX", 9999) for key in keys), window=20)

    for first in range(0, 5000, 500):
        use([*hot, *range(first, first + 500)])
    use(range(5000, 9000))  # about twice as much as the memory holds
    assert client("EXISTS", *hot) > 0.9 * len(hot) and evicted_keys(client) > 6000
    assert client("EXISTS", "permanent") == (policy == "volatile-adaptive")


@pytest.mark.release
def test_the_adaptive_policy_follows_a_feed(options):
    """New keys are popular, and then fade."""
    client, chance = Server(options.server, maxmemory_policy="allkeys-adaptive").start().client(), random.Random(1)
    trace = [request // 20 - int(chance.expovariate(1 / 250)) for request in range(150_000)]
    leave_free(client, 900_000)
    misses = client.pipeline((("SETBIT", key, 7999, 1) for key in trace), window=100).count(0)
    exact_lru = functools.lru_cache(client("DBSIZE"))(lambda key: None)
    for key in trace:
        exact_lru(key)
    assert misses < 1.08 * exact_lru.cache_info().misses
