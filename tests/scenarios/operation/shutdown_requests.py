"""SHUTDOWN and signals that come while an earlier shutdown waits for a replica."""

import os
import signal

from support.cluster import info_of, node_id
from support.process import Server
from support.scenario import contains, equal
from support.wait import eventually

FAILED = b"ERR Errors trying to SHUTDOWN. Check logs."


def primary_with_a_lagging_replica(options):
    """The replica stays connected and active, but acknowledges nothing."""
    primary = Server(options.server, shutdown_timeout=600, repl_diskless_sync_delay=0, repl_ping_replica_period=1).start()
    replica = Server(options.server, replicaof=["127.0.0.1", primary.port]).start()
    eventually(lambda: "online" in primary.info("replication").get("slave0", ""), 60, "the replica is online")
    replica.call("CLIENT", "PAUSE", 600_000, "WRITE")
    primary.call("SET", "k", "v")
    return primary, replica


def waiting_shutdown(primary, *arguments):
    client = primary.client()
    number = client("CLIENT", "ID")
    client.send("SHUTDOWN", *arguments)
    eventually(lambda: b" flags=b " in primary.call("CLIENT", "LIST", "ID", number), 10, "the client waits")
    return client


def saved(primary):
    return os.path.exists(primary.path("dump.rdb"))


def test_a_second_shutdown_waits_and_abort_answers_both(options):
    primary, replica = primary_with_a_lagging_replica(options)
    clients = [waiting_shutdown(primary) for _ in range(2)]
    primary.call("SHUTDOWN", "ABORT")
    equal([client.read() for client in clients], [FAILED, FAILED])
    equal(primary.call("SET", "k", "w"), b"OK")

    clients = [waiting_shutdown(primary, "SAVE"), waiting_shutdown(primary)]
    replica.call("CLIENT", "UNPAUSE")
    equal(primary.wait(), 0)
    assert saved(primary), "the second request has cancelled the save"
    equal(replica.call("GET", "k"), b"w")


def test_now_ends_the_wait(options):
    for arguments, saves in ((["NOW"], True), (["NOW", "NOSAVE"], False)):
        primary, _ = primary_with_a_lagging_replica(options)
        with waiting_shutdown(primary, "SAVE"), primary.client() as second:
            second.send("SHUTDOWN", *arguments)
            equal(primary.wait(10), 0)
        equal(saved(primary), saves)


def test_a_failed_save_answers_all_and_force_goes_on(options):
    primary, _ = primary_with_a_lagging_replica(options)
    os.mkdir(primary.path("dump.rdb"))
    with waiting_shutdown(primary, "SAVE") as first, primary.client(timeout_s=10) as second:
        equal(second("SHUTDOWN", "NOW"), FAILED)
        equal(first.read(), FAILED)
        with waiting_shutdown(primary, "SAVE"):
            second.send("SHUTDOWN", "NOW", "FORCE")
            equal(primary.wait(10), 0)
    contains(primary.log(), "Shutting down although saving failed")


def test_the_first_signal_joins_a_shutdown_and_keeps_its_save(options):
    for number in (signal.SIGINT, signal.SIGTERM):
        primary, replica = primary_with_a_lagging_replica(options)
        with waiting_shutdown(primary, "SAVE"):
            primary.signal(number)
            eventually(lambda: "Received SIG" in primary.log(), 30, "the signal has arrived")
            replica.call("CLIENT", "UNPAUSE")
            equal(primary.wait(), 0)
        assert saved(primary), number.name


def test_a_shutdown_joins_a_signal_and_a_second_signal_ends_the_wait(options):
    primary, _ = primary_with_a_lagging_replica(options)
    primary.signal(signal.SIGTERM)
    eventually(lambda: "shutdown_in_milliseconds" in primary.info("server"), 30, "the shutdown waits")
    with waiting_shutdown(primary, "SAVE"):
        equal(primary.terminate(10), 0)
    assert saved(primary)


def test_requests_join_a_hand_over(options):
    primary, replica = (
        Server(options.server, cluster_enabled="yes", shutdown_timeout=600, repl_diskless_sync_delay=0).start() for _ in range(2)
    )
    primary.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    replica.call("CLUSTER", "MEET", primary.host, primary.port)
    for server in (primary, replica):
        eventually(lambda: info_of(server)["cluster_state"] == "ok", 60, "the cluster is up")
    replica.call("CLUSTER", "REPLICATE", node_id(primary))
    eventually(lambda: "online" in primary.info("replication").get("slave0", ""), 60, "the replica is online")
    replica.call("CLIENT", "PAUSE", 600_000, "WRITE")
    primary.call("SET", "k", "v")
    with waiting_shutdown(primary, "SAVE", "FAILOVER"), primary.client() as second:
        equal(second("SHUTDOWN", "SAFE"), FAILED, "the node still serves slots")
        assert "shutdown_in_milliseconds" in primary.info("server"), "a refused request has cancelled the earlier one"
        second.send("SHUTDOWN", "NOW")
        equal(primary.wait(10), 0)
    assert saved(primary)
