"""Near the container's limit, stuck holders go first. Then a cache evicts, then the cause is slowed, and dropping comes last."""

import contextlib
import os
import resource
import select
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.backups import digest, new_cluster, new_server, send
from support.certificates import Authority
from support.cluster_tool import tool
from support.findings import findings
from support.memory_group import MemoryGroup
from support.peak_memory import MB, evicted_keys
from support.ports import free_port
from support.pressure import CACHE, DROPPING, Bystander, cache_in_container, dropped_snapshots, large_list, strings, waits
from support.process import run
from support.readers import SteadyReader, is_connected, stuck_client, stuck_replica
from support.resp import Client, encode
from support.scenario import contains, equal
from support.shards import ended_migration, keys_in_slot
from support.slow_disk import SlowDisks
from support.tiering import tiered_server, value_of
from support.wait import eventually

STORE = {"maxmemory_policy": "noeviction"}


def subscribers_of(server, count):
    subscribers = [stuck_client(server, ("SUBSCRIBE", "news")) for _ in range(count)]
    eventually(lambda: server.call("PUBSUB", "NUMSUB", "news")[1] == count, 60)
    return subscribers


def allow_many_sockets():
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


# ---- subscribers


@pytest.mark.extended
@pytest.mark.timed
def test_only_the_publisher_waits_and_only_stuck_subscribers_are_closed(options):
    (server, group), message = cache_in_container(options, **STORE), b"x" * 50_000
    steady, *stuck = subscribers_of(server, 3)
    with SteadyReader(steady, 20 * MB) as reader, Bystander(server) as bystander:
        send(server, [("PUBLISH", "news", message)] * 1500)
        eventually(lambda: reader.received > 1500 * len(message), 60, "the steady subscriber has all messages")
        equal([is_connected(server, client) for client in stuck], [False] * 2)
        steady.socket.shutdown(socket.SHUT_RD)
    equal((group.kills(), server.log().count(DROPPING)), (0, 2))
    assert waits(server) > 0 and bystander.longest_wait_s < 3, bystander.longest_wait_s  # the publisher has waited for 10 s


@pytest.mark.extended
def test_a_burst_for_a_thousand_subscribers_is_delivered(options):
    allow_many_sockets()
    (server, group), message = cache_in_container(options), b"x" * 1000
    subscribers = subscribers_of(server, 1000)
    send(server, [("PUBLISH", "news", message)] * 100)
    for subscriber in subscribers[::100]:
        equal([subscriber.read() for _ in range(101)][-1], [b"message", b"news", message])
    equal((group.kills(), server.call("PUBSUB", "NUMSUB", "news")[1]), (0, 1000))


@pytest.mark.release
def test_tls_connections_cannot_fill_a_container(options):
    allow_many_sockets()
    authority, port = Authority(), free_port()
    server, group = cache_in_container(options, **authority.server_options(tls_port=port, tls_auth_clients="no"), **STORE)
    context, clients = authority.client(), []
    with contextlib.suppress(OSError):
        while len(clients) < 3000 and (client := Client(port, tls=context))("ECHO", b"x" * 20_000) == b"x" * 20_000:
            clients.append(client)
    equal((group.kills(), clients[0]("PING")), (0, b"PONG"))
    assert 200 < len(clients) < 3000, len(clients)


# ---- replicas and snapshots


@pytest.mark.extended
@pytest.mark.timed
def test_a_cache_evicts_for_a_replica_that_reads(options):
    server, group = cache_in_container(options, repl_backlog_file_size=0)
    replica = stuck_replica(server)
    with SteadyReader(replica, 40 * MB) as reader:
        eventually(lambda: reader.received > 80 * MB, 60, "most of the snapshot is sent")
        for _ in range(25):
            replica.send_raw(b"\n")  # as a replica does while it loads
            send(server, [("SET", 0, b"x" * 10_000)] * 105)
        assert is_connected(server, replica)
        assert 0 < int(server.info("memory")["mem_lent_to_buffers"]) <= 24 * MB
        replica.socket.shutdown(socket.SHUT_RD)
    assert 0 < evicted_keys(server) < 9300 // 4
    replica.close()
    eventually(lambda: server.info("memory")["mem_lent_to_buffers"] == "0", 30, "the loan ends")
    equal(group.kills(), 0)


@pytest.mark.extended
@pytest.mark.timed
def test_writers_wait_for_a_slow_save_and_a_bystander_does_not(options):
    disks, writes = SlowDisks(), strings(90)
    server, group = cache_in_container(options, writes, disks.prefix, **STORE)
    disks.slow_down(server, write_s=600)
    server.call("BGSAVE")
    with ThreadPoolExecutor() as threads, Bystander(server) as bystander:
        sending = threads.submit(send, server, writes)
        eventually(lambda: waits(server), 60, interval_s=0.01)
        rounds = bystander.rounds
        eventually(lambda: bystander.rounds > rounds + 20, 60)
        assert not sending.done()
        disks.slow_down(server, write_s=0.002)
        sending.result()
    eventually(lambda: server.info("persistence")["rdb_saves"] == "1", 60)
    equal((group.kills(), dropped_snapshots(server)), (0, 0))


@pytest.mark.release
def test_dropped_saves_never_stop_the_writes(options):
    disks, writes = SlowDisks(), strings(90)
    server, group = cache_in_container(options, writes, disks.prefix, save="1 1", **STORE)
    eventually(lambda: server.info("persistence")["rdb_changes_since_last_save"] == "0", 60)
    disks.slow_down(server, write_s=600)
    eventually(lambda: send(server, writes) or dropped_snapshots(server) >= 2, 120, "two saves are dropped")
    equal((server.call("SET", 0, "v"), server.info("persistence")["rdb_last_bgsave_status"]), (b"OK", "err"))
    disks.heal(server)
    eventually(lambda: server.info("persistence")["rdb_last_bgsave_status"] == "ok", 60)
    equal(group.kills(), 0)
    contains(findings(options, server)["Dropped work"], f"dropped {dropped_snapshots(server)} saves")
    contains(tool(options.server, "top", server.address, "--timeout=60"), "Dropped a save")


@pytest.mark.extended
def test_a_frozen_replica_is_dropped_and_synchronises_again(options):
    writes = strings(90)
    server, group = cache_in_container(options, writes, repl_backlog_file_size=0, **STORE)
    replica = new_server(options, replicaof=["127.0.0.1", server.port])
    eventually(lambda: replica.info("replication")["master_link_status"] == "up", 60)
    replica.stop()
    send(server, writes[:5000])
    eventually(lambda: f"{DROPPING} replica" in server.log(), 30, "the replica is dropped")
    replica.cont()
    eventually(lambda: server.call("WAIT", 1, 100) == 1 and server.info("stats")["sync_full"] == "2", 60)
    equal((group.kills(), digest(replica)), (0, digest(server)))


@pytest.mark.release
def test_a_migration_to_a_frozen_target_is_dropped_and_can_be_repeated(options):
    cluster, writes = new_cluster(options.server, **CACHE), [("SET", f"{{b}}{key}", value) for _, key, value in strings(60)]
    group = MemoryGroup(100 * MB)
    cluster.source.kill()
    cluster.source.prefix = group.prefix()
    cluster.source.start()
    eventually(lambda: cluster.source.call("SET", *writes[0][1:]) == b"OK", 60, ignore=(Exception,))
    send(cluster.source, writes)
    cluster.target.call("CLIENT", "PAUSE", 600_000, "WRITE")
    cluster.begin_move()
    eventually(lambda: int(cluster.source.info("memory")["mem_buffers"]) > MB, 60, "the snapshot is under way")
    cluster.target.stop()
    send(cluster.source, writes)
    contains(ended_migration(cluster.source)[1], "exceeded the memory budget")
    cluster.target.cont()
    cluster.target.call("CLIENT", "UNPAUSE")
    equal(ended_migration(cluster.target)[0], "failed")
    cluster.move()
    equal((group.kills(), keys_in_slot(cluster.target)), (0, len(writes)))


@pytest.mark.release
@pytest.mark.parametrize("change", [("HINCRBY", "n", 1), ("EXPIRE", 9999)])
def test_changes_of_cold_values_do_not_fill_a_container(options, change):
    group, keys = MemoryGroup(40 * MB), range(60_000)
    server = tiered_server(options, prefix=group.prefix(), **CACHE)
    send(server, (("HSET", key, "text", value_of(key) + value_of(-key)) for key in keys))
    replica = stuck_replica(server)
    send(server, ((change[0], key, *change[1:]) for key in keys))
    equal((group.kills(), is_connected(server, replica), evicted_keys(server)), (0, False, 0))


# ---- large requests


@pytest.mark.extended
def test_many_large_requests_take_turns(options):
    (server, group), request = cache_in_container(options), encode(["SET", "large", os.urandom(MB)])
    clients = [server.client(timeout_s=120) for _ in range(100)]
    with ThreadPoolExecutor(len(clients)) as threads:
        for client in clients:
            client.send_raw(request[:70_000])
        replies = threads.map(lambda client: client.send_raw(request[70_000:]) or client.read(), clients)
        equal(list(replies), [b"OK"] * 100)
    equal(group.kills(), 0)


@pytest.mark.extended
@pytest.mark.parametrize("appendonly, load", [("no", "-d 1000000 -n 500"), ("yes", "-d 100000 -P 16 -n 4000")])
def test_a_benchmark_with_large_values_is_served(options, appendonly, load):
    server, group = cache_in_container(options, appendonly=appendonly)
    output = run(["redis-benchmark", "-p", server.port, "-q", "-t", "set", "-r", 2000, *load.split()])
    contains(output, "requests per second")
    equal((group.kills(), server.info("errorstats")), (0, {}))


@pytest.mark.extended
def test_an_upload_that_has_stopped_delays_no_other(options):
    server, _ = cache_in_container(options)
    stopped, request = server.client(), encode(["SET", "large", b"x" * (15 * MB)])
    stopped.send_raw(request[:300_000])
    equal([server.call("SET", "other", b"x" * size) for size in (MB, 8 * MB)], [b"OK"] * 2)
    server.call("DEL", "other")
    stopped.send_raw(request[300_000:])
    equal(stopped.read(), b"OK")


@pytest.mark.extended
def test_long_pipelines_outlast_a_pause(options):
    """Together, they have more bytes than the container has free."""
    (server, group), writes = cache_in_container(options), [("SET", key, b"x" * 1000) for key in range(1000)]
    clients = [server.client(timeout_s=120) for _ in range(50)]
    server.call("CLIENT", "PAUSE", 2000, "WRITE")
    with ThreadPoolExecutor(len(clients)) as threads:
        for replies in threads.map(lambda client: client.pipeline(writes, window=len(writes)), clients):
            equal(set(replies), {b"OK"})
    equal(group.kills(), 0)


@pytest.mark.extended
def test_a_pause_drops_the_unread_pipeline_of_a_client_that_closes(options):
    server = new_server(options, maxmemory="100mb")
    leaving = server.client()
    server.call("CLIENT", "PAUSE", 60_000, "WRITE")
    leaving.send_raw(encode(["SET", "dropped", b"x" * 1000]) * 1050)  # a little more than the server reads ahead
    eventually(lambda: server.info("clients")["blocked_clients"] == "1", 30, "the pipeline waits")
    leaving.close()
    eventually(lambda: server.info("clients")["blocked_clients"] == "0", 30, "the server notices the close")
    server.call("CLIENT", "UNPAUSE")
    equal(server.call("EXISTS", "dropped"), 0)


@pytest.mark.extended
def test_slow_readers_do_not_hide_the_close_of_a_paused_client(options):
    server = new_server(options, prefix=MemoryGroup(128 * MB).prefix())
    server.call("SET", "value", b"x" * 5000)
    *readers, leaving = (server.client() for _ in range(3))
    for reader in readers:
        reader.send_raw(encode(["GET", "value"]) * 12_000)
    eventually(lambda: int(server.info()["buffer_waits"]) > 0, 30, "the readers are slowed")
    server.call("CLIENT", "PAUSE", 60_000, "WRITE")
    leaving.send_raw(encode(["SET", "dropped", b"x" * 1000]) * 300)
    eventually(lambda: server.info("clients")["blocked_clients"] == "1", 30, "the pipeline waits")
    leaving.close()
    eventually(lambda: server.info("clients")["blocked_clients"] == "0", 10, "the server notices the close")
    server.call("CLIENT", "UNPAUSE")
    equal(server.call("EXISTS", "dropped"), 0)


@pytest.mark.release
def test_large_requests_outlast_a_pause(options):
    (server, group), value = cache_in_container(options), b"x" * MB
    server.call("CLIENT", "PAUSE", 12_000, "WRITE")
    with ThreadPoolExecutor(30) as threads:
        equal(list(threads.map(lambda key: server.client(timeout_s=120)("SET", key, value), range(30))), [b"OK"] * 30)
    equal(group.kills(), 0)


@pytest.mark.extended
def test_a_cache_evicts_for_a_large_request(options):
    (server, group), value = cache_in_container(options), os.urandom(15 * MB)
    equal(server.client(timeout_s=120)("SET", "large", value), b"OK")
    equal((group.kills(), server.call("STRLEN", "large")), (0, len(value)))


@pytest.mark.extended
@pytest.mark.parametrize("form", ["one value", "many values", "transaction"])
def test_a_request_that_cannot_fit_gets_an_error(options, form):
    server, group = cache_in_container(options, strings(80), **STORE)
    pairs = [(f"new:{number}", b"x" * 10_000) for number in range(6000)]
    requests = {
        "one value": [("SET", "new:0", b"x" * (60 * MB))],
        "many values": [("MSET", *[word for pair in pairs for word in pair])],
        "transaction": [("MULTI",), *[("SET", *pair) for pair in pairs], ("EXEC",)],
    }[form]
    client = server.client(timeout_s=120)
    client.send_raw(b"".join(map(encode, requests)))
    while (reply := client.read()) in (b"OK", b"QUEUED"):
        pass
    equal(reply.code, "OOM")
    with pytest.raises(ConnectionError):
        client.read()
    equal((group.kills(), server.call("DBSIZE")), (0, 8000))


# ---- replies


@pytest.mark.extended
@pytest.mark.parametrize("requests", [[("MULTI",), *[("GET", 1)] * 20_000, ("EXEC",)], [("MGET", *[1] * 20_000)]], ids=["multi", "mget"])
def test_a_reply_that_cannot_fit_ends_only_its_connection(options, requests):
    server, group = cache_in_container(options)
    client, evicted = server.client(timeout_s=120), evicted_keys(server)
    with pytest.raises(ConnectionError):
        client.pipeline(requests)
    equal((group.kills(), server.call("PING")), (0, b"PONG"))
    assert evicted_keys(server) - evicted < 100


@pytest.mark.extended
def test_unread_replies_delay_a_large_read_but_not_a_small_one_of_the_same_key(options):
    server, _ = cache_in_container(options, [*strings(60), *large_list(25)])
    readers = []
    while not waits(server):
        readers.append(stuck_client(server, ("LRANGE", "list", 0, 599)))
        eventually(lambda: select.select([readers[-1].socket], [], [], 0)[0] or waits(server), 60)
    large = stuck_client(server, ("LRANGE", "list", 0, 999))
    eventually(lambda: server.info("clients")["blocked_clients"] != "0")
    equal(len(server.call("LRANGE", "list", 0, 0)), 1)
    equal([is_connected(server, reader) for reader in readers], [True] * len(readers))
    for reader in readers:
        reader.close()
    equal(len(large.read()), 1000)


@pytest.mark.release
def test_a_pipeline_may_be_written_before_it_is_read(options):
    (server, group), key, value = cache_in_container(options, strings(80)), b"k" * 1000, b"v" * 4000
    server.call("SET", key, value)
    client, pipeline = server.client(), encode(["GET", key]) * 20_000
    client.send_raw(pipeline)
    assert all(client.read() == value for _ in range(20_000))
    with pytest.raises(ConnectionError):
        client.send_raw(pipeline * 10)
    equal(group.kills(), 0)
    assert evicted_keys(server) < 8000 // 4


@pytest.mark.release
def test_clients_cannot_fill_a_container(options):
    group = MemoryGroup(104 * MB)
    server = new_server(options, prefix=group.prefix(), maxmemory="32mb", **CACHE)
    send(server, [*large_list(8), *strings(18)])
    readers = [stuck_client(server, ("LRANGE", "list", 0, -1)) for _ in range(12)]
    readers += [stuck_client(server) for _ in range(4)]
    for reader in readers[-4:]:
        reader.send_raw(encode(["GET", 1]) * 4000)
    eventually(lambda: server.info("commandstats")["cmdstat_lrange"].startswith("calls=12,"), 120, ignore=(KeyError,))
    equal(server.client()("SET", "huge", b"x" * (120 * MB)).code, "OOM")
    equal((group.kills(), evicted_keys(server), len(server.call("LRANGE", "list", 0, -1))), (0, 0, 840))


@pytest.mark.release
@pytest.mark.parametrize("compression", ["no", "yes"])
def test_unread_replies_of_mget_cannot_fill_a_container(options, compression):
    group = MemoryGroup(104 * MB)
    server = new_server(options, prefix=group.prefix(), value_compression=compression, value_compression_stress=compression)
    send(server, [("SET", key, b"x" * 4000) for key in range(3000)])
    readers = [stuck_client(server, ("MGET", *range(3000))) for _ in range(12)]
    equal(({reader.socket.recv(1) for reader in readers}, group.kills()), ({b"*"}, 0))


@pytest.mark.release
def test_many_unread_pipelines_cannot_fill_a_container(options):
    server, group = cache_in_container(options, strings(85))
    server.call("SET", "short", b"x" * 4000)
    readers = [stuck_client(server) for _ in range(100)]
    for reader in readers:
        with contextlib.suppress(ConnectionError):
            reader.send_raw(encode(["GET", "short"]) * 2000)
    eventually(lambda: DROPPING in server.log() or group.kills(), 60)
    equal((group.kills(), evicted_keys(server)), (0, 0))
