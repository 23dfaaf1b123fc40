"""A signal ends the server without a loss, also during a script and on a replica whose disk is full."""

import signal

import pytest

from support.group import Group
from support.process import Server
from support.scenario import equal
from support.volume import Volume
from support.wait import eventually

HALF_DONE = "redis.call('set', 'half', 1) while true do end"


def start_script(server, *commands):
    client = server.client()
    for command in commands:
        client.send(*command)
    eventually(lambda: "Slow script detected" in server.log(), 30, "the script runs")
    return client


def busy_server(options, **settings):
    server = Server(options.server, busy_reply_threshold=10, repl_diskless_sync_delay=0, **settings).start()
    server.call("SET", "before", 1)
    return server


def send_sigterm(server):
    server.signal(signal.SIGTERM)
    eventually(lambda: "the shutdown waits until it ends" in server.log(), 10, "the signal is logged")


@pytest.mark.extended
def test_a_script_that_has_written_is_left_out_of_the_files_and_the_replicas(options):
    library = "#!lua name=lib\nredis.register_function('spin', function() " + HALF_DONE + " end)"
    for commands in (
        [("EVAL", HALF_DONE, 0)],
        [("FUNCTION", "LOAD", library), ("FCALL", "spin", 0)],
        [("MULTI",), ("SET", "queued", 1), ("EVAL", HALF_DONE, 0), ("EXEC",)],
    ):
        server = busy_server(options, appendonly="yes", save="3600 1", shutdown_timeout=1)
        replica = Server(options.server, replicaof=[server.host, server.port]).start()
        eventually(lambda: replica.info("replication")["master_link_status"] == "up")
        with start_script(server, *commands):
            send_sigterm(server)
            with server.client() as client:
                client.send("SHUTDOWN", "NOSAVE")
                equal(server.wait(20), 0)
        equal(replica.call("KEYS", "*"), [b"before"])
        equal(server.start().call("KEYS", "*"), [b"before"])
        server.kill()
        assert b"half" not in server.start(appendonly="no").call("KEYS", "*")


def test_a_second_sigint_does_not_wait_for_the_script(options):
    server = busy_server(options, appendonly="yes")
    with start_script(server, ("EVAL", HALF_DONE, 0)):
        send_sigterm(server)
        server.signal(signal.SIGINT)
        equal(server.wait(20), 1)
    equal(server.start().call("KEYS", "*"), [b"before"])


@pytest.mark.parametrize("twice", [False, pytest.param(True, marks=pytest.mark.extended)])
def test_a_script_that_has_written_outlasts_the_shutdown_timeout_and_all_is_saved(options, twice):
    script = """local function now() local t = redis.call('time') return t[1] + t[2] / 1e6 end
        redis.call('set', 'first', 1) local began = now() while now() - began < 1.3 do end redis.call('set', 'last', 1)"""
    server = busy_server(options, save="3600 1", shutdown_timeout=0)
    with start_script(server, ("EVAL", script, 0)):
        send_sigterm(server)
        if twice:
            server.signal(signal.SIGTERM)
        equal(server.wait(60), 0)
    equal(set(server.start().call("KEYS", "*")), {b"before", b"first", b"last"})


@pytest.mark.extended
def test_a_script_that_only_reads_is_killed(options):
    server = busy_server(options, save="3600 1", shutdown_timeout=600)
    with start_script(server, ("EVAL", "while true do end", 0)):
        equal(server.terminate(60), 0)
    equal(server.start().call("KEYS", "*"), [b"before"])


def fill_disk(volume, primary, replica):
    volume.fill()
    with primary.client() as client:
        client.ok("SET", "large", "x" * 100_000)
        client.ok("WAIT", 1, 20_000)
    eventually(lambda: replica.info("persistence")["aof_last_write_status"] == "err", 30, "the replica's AOF fails")


def has_complete_aof(server):
    persistence = server.info("persistence")
    return (
        server.info("replication")["master_link_status"] == "up"
        and persistence["aof_rewrite_in_progress"] == persistence["aof_rewrite_scheduled"] == "0"
    )


def test_a_replica_with_a_full_disk_exits_unless_it_has_the_last_copy(options):
    for primary_lives in (True, False):
        volume, primary = Volume(megabytes=2), Server(options.server, repl_diskless_sync_delay=0).start()
        replica = Server(options.server, volume.path, appendonly="yes", save="3600 1", replicaof=[primary.host, primary.port])
        replica.log_path = primary.path("replica.log")
        replica.start()
        eventually(lambda: has_complete_aof(replica))
        fill_disk(volume, primary, replica)
        if primary_lives:
            equal(replica.terminate(20), 0)
            continue
        primary.kill()
        eventually(lambda: replica.info("replication")["master_link_status"] == "down")
        replica.signal(signal.SIGTERM)
        eventually(lambda: "Not shutting down" in replica.log(), 30, "the replica stays")


def test_a_member_with_a_full_disk_exits_although_it_cannot_synchronise(options):
    volume, group = Volume(megabytes=2), Group(options.server, appendonly="yes", cluster_node_timeout=15_000)
    replica = group.nodes[2]
    replica.directory, replica.options["cluster-replica-no-failover"] = volume.path, "yes"
    primary = group.start().primary()
    eventually(lambda: has_complete_aof(replica))
    fill_disk(volume, primary, replica)
    primary.call("CONFIG", "SET", "repl-backlog-size", 16384, "repl-backlog-file-size", 0, "repl-diskless-sync-delay", 600)
    replica.stop()
    primary.call("CLIENT", "KILL", "TYPE", "replica")
    primary.call("SET", "larger", "x" * 1_000_000)
    replica.cont()
    offset = int(primary.info("replication")["master_repl_offset"])

    def knows_that_it_lacks_data():
        members = [
            line for name, line in group.info(replica).items() if name.startswith("failover_group_member") and "role=primary" in line
        ]
        return replica.info("replication")["master_link_status"] == "down" and int(members[0].split("offset=")[1].split(",")[0]) >= offset

    eventually(knows_that_it_lacks_data, 60)
    equal(replica.terminate(20), 0)
