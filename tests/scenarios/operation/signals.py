"""The status shows what clients experience: errors, waits, saturation and repetition. Healthy workloads have no finding."""

import itertools
import os
import re
import resource
import socket
import struct
import subprocess
import time
from pathlib import Path

import pytest

from support.all_types import link_is_up
from support.backups import backup, new_server, restore, send
from support.certificates import Authority
from support.cluster_tool import report, tool
from support.copies import EqualShards
from support.findings import OF_THE_MACHINE, findings, load_on, status_of, wait_for_finding
from support.group import Group
from support.http import get
from support.ports import free_port
from support.process import Server, at_end
from support.proxy_port import KEYS, ProxiedShards, connect
from support.scenario import contains, equal
from support.slots import key_slot
from support.volume import Volume
from support.wait import eventually


def wait_for_state(options, server, state):
    eventually(lambda: status_of(options, server)["state"] == state, 120, f"the state is {state}", interval_s=0.5)


def activity(server):
    return server.call("LATENCY", "REPORT").decode()


@pytest.mark.extended
@pytest.mark.sanitized
def test_errors_are_a_problem_while_they_last(options):
    server = new_server(options, metrics_port=free_port())
    server.call("ACL", "SETUSER", "shop", "on", ">secret", "~*", "+get")
    with load_on(server, [("AUTH", "shop", "secret"), *[("SET", "a", 1)] * 16, *[("GET", "a")] * 3], 0.05):
        wait_for_state(options, server, "problem")
        text = tool(options.server, "status", server.address, "--timeout=60", exit_code=1, says="PROBLEM: Errors")
    contains(text, "NOPERM for SET of the user 'shop'")
    (row,) = report(options.server, "top", server.address, "--timeout=60")["errors"]
    equal((row["code"], row["command"], row["user"]), ("NOPERM", "SET", "shop"))
    page = get(server.options["metrics-port"], "/")[1]
    assert "NOPERM for SET" in page and "shop" not in page
    wait_for_state(options, server, "warning")


def test_a_primary_shows_that_clients_write_to_its_replica(options):
    primary = new_server(options, repl_diskless_sync_delay=0)
    replica = new_server(options, replicaof=[primary.host, primary.port])
    with load_on(replica, [("SET", "a", 1), ("GET", "a")], 0.05):
        wait_for_finding(options, primary, "Errors at a replica", replica.address)
    replica.call("CONFIG", "RESETSTAT")
    eventually(lambda: "Errors at a replica" not in findings(options, primary), 60, "the finding ends", interval_s=0.5)


@pytest.mark.against("debian", "redis-8", "valkey")
def test_other_primaries_accept_the_acknowledgements_of_a_replica_with_errors(options):
    primary = Server(options.reference, repl_diskless_sync_delay=0).start()
    replica = new_server(options, replicaof=[primary.host, primary.port])
    eventually(lambda: link_is_up(replica), 60, "the replica is in sync")
    with load_on(replica, [("SET", "a", 1)], 0.05):
        wait_for_finding(options, replica, "Errors", "in the last 5 seconds")
        equal(primary.client(timeout_s=120).pipeline([("SET", "b", 1), ("WAIT", 1, 60_000)]), [b"OK", 1])
    equal((primary.info()["sync_full"], primary.info()["sync_partial_ok"]), ("1", "0"))


@pytest.mark.parametrize(
    "command, shown",
    [
        (("AUTH", "shop", "wrong"), "WRONGPASS for AUTH of the user 'shop'"),
        (("HELLO", 3, "AUTH", "secret", "shop"), "WRONGPASS for HELLO of the user '(unknown)'"),
        (("GRAPH.QUERY", "g"), "ERR unknown command"),
        (("EVAL", "return redis.error_reply('QUOTA exceeded')", 0), "QUOTA for EVAL"),
        (("EVAL", "return redis.error_reply('cart:17 is locked')", 0), "with ERR for EVAL"),
        (("EVAL", "return redis.call('LPOP', 'text')", 0), "WRONGTYPE for EVAL"),
    ],
)
def test_any_error_counts(options, command, shown):
    server = new_server(options)
    server.client().pipeline([("ACL", "SETUSER", "shop", "on", ">secret"), ("SET", "text", "x"), *[command] * 50])
    contains(findings(options, server)["Errors"], shown)
    contains(activity(server), "activity_failures:50\r")


def test_clients_that_expect_another_port(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000, appendonly="no")
    replica = cluster.add_replica(cluster.source)
    replica.call("CONFIG", "SET", "proxy-port", free_port())
    assert "Missing port" not in findings(options, cluster.source)
    replica.call("CONFIG", "SET", "proxy-port", 0)
    for _ in range(100):
        with cluster.source.client() as client:
            client.send_raw(b"\x16\x03\x01\x02\x00\x01\x00\x0a")
    wait_for_finding(options, cluster.source, "Errors", "TLS on a plain port")
    wait_for_finding(options, cluster.source, "Missing port", replica.address)


@pytest.mark.release
def test_errors_that_clients_handle_do_not_count(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000, appendonly="no")
    handled = [
        ("GET", "a"),
        ("EVALSHA", "0" * 40, 0),
        ("CLIENT", "NEWEST-FEATURE"),
        ("XGROUP", "CREATE", "b", "workers", "$", "MKSTREAM"),
        ("EVAL", "redis.pcall('INCR', KEYS[1])", 1, "b"),
    ]
    cluster.source.client().pipeline(handled * 50)
    connect(cluster.target).pipeline([("EVAL", "return redis.call('GET', 'a')", 1, "b")] * 50)
    equal(set(findings(options, cluster.source)) - OF_THE_MACHINE, set())
    with load_on(cluster.source, [("GET", "a")] * 10, 0.1):
        wait_for_finding(options, cluster.target, "Endless retries", "MOVED for GET")


@pytest.mark.release
def test_redirections_of_hash_prefixes_and_of_a_growth_are_no_endless_retries(options):
    cluster = EqualShards(options.server, 3, node_timeout_ms=120_000, cluster_hash_prefixes="wp:")
    # The node samples its slot count once a second. It would miss a migration in the same second as the slot assignment.
    eventually(lambda: "Received%20slots" in activity(cluster.source), 60, "the node has noticed its slots")
    cluster.move_atomically(0, 5000, cluster.target)
    prefixed = next(node for node in cluster.servers[1:] if node is not cluster.primary_of(key_slot("wp:")))
    key_by_slot = {key_slot(key): key for key in map(str, range(5000))}
    moved = [("GET", key) for slot, key in key_by_slot.items() if slot <= 5000]
    with load_on(prefixed, [("GET", "wp:1")] * 10, 0.1), cluster.source.client() as learner:
        unknown = iter(moved)

        def have_lasted():
            learner.pipeline(list(itertools.islice(unknown, 5)))
            return all(re.search(r"code=(ASK|MOVED),.*seconds=\d\d", activity(node)) for node in (prefixed, cluster.source))

        eventually(have_lasted, 120, "both nodes have redirected for ten seconds", interval_s=0.2)
        assert "Endless retries" not in findings(options, cluster.source)
        eventually(lambda: learner.pipeline(moved[:20]) and "Endless retries" in findings(options, cluster.source), 60, interval_s=0.2)


def test_errors_on_proxy_port_count_once_and_among_all_its_requests(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000, appendonly="no", proxy_max_transfer="1mb")
    client = connect(cluster.target)
    client.pipeline([*[("GET", "a")] * 3000, *[("GET",)] * 15])
    assert "Errors" not in findings(options, cluster.source)
    client.ok("SET", "a", "x" * 2_000_000)
    contains(client("RENAME", "a", "b"), b"proxy-max-transfer")
    errors = report(options.server, "top", cluster.source.address, "--timeout=60")["errors"]
    equal([(row["command"], row["count"]) for row in errors], [("GET", 15), ("RENAME", 1)])


@pytest.mark.release
def test_a_lost_script_and_a_pool_that_is_closed_again_and_again(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000, appendonly="no")
    cluster.target.call("CONFIG", "SET", "timeout", 1)
    client, pool = connect(cluster.source), []

    def are_both_named():
        client.pipeline([*[("GET", "a")] * 200, *[("EVALSHA", "0" * 40, 1, "a")] * 10])
        pool.extend(cluster.target.client() for _ in range(4))
        found = findings(options, cluster.source)
        return "NOSCRIPT for EVALSHA" in found.get("Endless retries", "") and "timeout" in found.get("Closed connections", "")

    eventually(are_both_named, 90, "the status names both", interval_s=0.5)


@pytest.mark.release
def test_a_forgotten_pause_and_an_endless_script_on_another_shard(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000, appendonly="no", busy_reply_threshold=100)
    cluster.third.call("CLIENT", "PAUSE", 600_000, "WRITE")
    writer = connect(cluster.source)
    writer.send_raw(b"SET a 1\r\n")
    wait_for_state(options, cluster.source, "problem")
    wait_for_finding(options, cluster.source, "Waits", f"{cluster.third.address} lets requests wait for CLIENT PAUSE")
    cluster.third.call("CLIENT", "UNPAUSE")
    equal(writer.read(), b"OK")
    wait_for_state(options, cluster.source, "warning")

    writer.send_raw(b'EVAL "while true do end" 1 a\r\n')
    wait_for_state(options, cluster.source, "problem")
    for port in (cluster.source.port, cluster.source.options["proxy-port"], cluster.third.port):
        tool(options.server, "status", "-p", port, "--timeout=60", exit_code=1, says="SCRIPT KILL")


def test_only_ordinary_requests_wait_behind_a_blocking_command(options):
    server, cause = new_server(options), "a blocking command on their connection"
    clients = [server.client() for _ in range(4)]
    for client, behind in zip(clients, (b"LLEN jobs\r\n", b"PING\r\n" * 4, b"BLPOP jobs 0\r\n" * 4)):
        client.send_raw(b"BLPOP jobs 0\r\n" + behind)
    eventually(lambda: server.info()["blocked_clients"] == "3", 60, "the workers are blocked")
    assert cause not in tool(options.server, "top", server.address, "--timeout=60", says="data, as with BLPOP")
    clients[3].send_raw(b"BLPOP jobs 0\r\n" + b"GET a\r\n" * 4)
    wait_for_finding(options, server, "Waits", cause)


@pytest.mark.release
def test_a_slow_link_and_connections_that_are_reset(options):
    server = new_server(options)
    server.call("SET", "large", "x" * 400_000)
    slow, pool = server.client(), [server.client() for _ in range(24)]
    slow.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16 << 10)
    slow.send_raw(b"GET large\r\n")

    def are_both_named():
        slow.socket.recv(100)
        slow.send_raw(b"GETRANGE large 0 20000\r\n")
        for _ in range(6):
            with pool.pop(0) as oldest:
                oldest.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                oldest("PING")
            pool.append(server.client())
        found = findings(options, server)
        return "the network" in found.get("Waits", "") and "resets" in found.get("Closed connections", "")

    eventually(are_both_named, 90, "the status names both", interval_s=0.5)


@pytest.mark.release
def test_a_silent_replica_and_its_synchronisations(options):
    primary = new_server(options, repl_diskless_sync_delay=0, repl_backlog_size="16kb")
    replica = new_server(options, replicaof=[primary.host, primary.port])
    eventually(lambda: link_is_up(replica) and "online" in primary.info()["slave0"])
    equal(primary.client().pipeline([("INCR", "a"), ("WAIT", 1, 0)]), [1, 1])
    replica.stop()
    with load_on(primary, [("INCR", "a"), ("WAIT", 1, 500)]):
        wait_for_finding(options, primary, "Waits", "WAIT")
        wait_for_finding(options, primary, "Late replica", replica.address)
    replica.cont()
    primary.call("CONFIG", "SET", "client-output-buffer-limit", "replica 32kb 0 0")
    with load_on(primary, [("SETRANGE", "b", 0, "x" * 8_000_000)], 0.5):
        contains(wait_for_finding(options, primary, "Resynchronisations", replica.address), "buffer has overflowed")
    assert "Slow client" not in findings(options, primary)


@pytest.mark.extended
def test_cpu_time_tells_a_command_from_the_host(options):
    server = new_server(options)
    with load_on(server, [("SET", "a", 1), ("INFO", "server")] * 50, 0):
        for _ in range(4):
            server.stop()
            time.sleep(0.6)  # the fault
            server.cont()
            server.call("PING")
        wait_for_finding(options, server, "Stalls", "The main thread did not run")
    assert "Slow command" not in findings(options, server)
    server.call("CONFIG", "RESETSTAT")
    server.call("EVAL", "local start = os.clock() while os.clock() - start < 0.4 do end", 0)
    contains(findings(options, server)["Stalls"], "in EVAL")


@pytest.mark.timed
@pytest.mark.heavy("alone")
@pytest.mark.long_form(1)
def test_a_busy_main_thread_and_a_starved_host(options):
    server = new_server(options)
    server.call("RPUSH", "jobs", *[f"job:{i}" for i in range(5000)])
    with load_on(server, [("LREM", "jobs", 0, "missing")] * 1000, 0), load_on(server, [("LREM", "jobs", 0, "missing")] * 1000, 0):
        wait_for_finding(options, server, "Busy main thread", "calls of LREM")
        core = {min(os.sched_getaffinity(0))}
        os.sched_setaffinity(server.pid, core)
        for _ in range(4):
            hog = subprocess.Popen(["sh", "-c", "while :; do :; done"], start_new_session=True)
            at_end(lambda hog=hog: (hog.kill(), hog.wait()))
            os.sched_setaffinity(hog.pid, core)
        wait_for_finding(options, server, "Starved host")


def test_connections_scripts_and_a_certificate_near_their_limits(options):
    authority = Authority()
    certificate, key = authority.issue("server", days=1)
    tls = {"tls_port": free_port(), "tls_cert_file": certificate, "tls_key_file": key, "tls_auth_clients": "no"}
    server = new_server(options, maxclients=50, **tls)
    send(server, [("SCRIPT", "LOAD", f"return '{i}{'x' * 100_000}'") for i in range(100)])
    for _ in range(20):
        socket.create_connection((server.host, tls["tls_port"])).close()  # a health check
        with socket.create_connection((server.host, tls["tls_port"])) as plain:
            plain.sendall(b"*1\r\n$4\r\nPING\r\n")
    eventually(lambda: server.log().count("Error accepting a client") == 40, 60, "all handshakes have failed")
    contains(activity(server), "activity_failures:20\r")
    clients = [server.client() for _ in range(46)]
    equal(clients[-1]("PING"), b"PONG")
    found = findings(options, server)
    contains(found["Errors"], "TLS handshake")
    contains(found["Many connections"], "of its 50 connections")
    contains(found["Memory overhead"], "in scripts")
    contains(found["Certificate"], "expires within 24 hours")


def test_a_stream_and_the_open_files_at_their_limits(options):
    server = new_server(options)
    add, read = ("XADD", "log", "MAXLEN", 3, "*", "a", 1), ("XREADGROUP", "GROUP", "workers", "one", "STREAMS", "log", ">")
    send(server, [*[add] * 9, ("XGROUP", "CREATE", "log", "workers", 0), read, *[add] * 3, read])
    assert "Full stream" not in findings(options, server)
    send(server, [*[add] * 10, read])
    contains(findings(options, server)["Full stream"], "trimmed 7 stream entries")

    with server.client() as client:
        client.ok("PING")
        usual = resource.prlimit(server.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(server.pid, resource.RLIMIT_NOFILE, (3, usual[1]))
        with socket.create_connection((server.host, server.port)):
            eventually(lambda: b"unaccepting_s:0" not in client.ok("LATENCY", "REPORT"), 60, "the node cannot accept")
        resource.prlimit(server.pid, resource.RLIMIT_NOFILE, usual)
    contains(findings(options, server)["Many connections"], "no file descriptor")


@pytest.mark.release
def test_a_nearly_full_disk(options):
    volume = Volume(megabytes=32)
    server = new_server(options, directory=volume.path, appendonly="yes")
    eventually(lambda: "activity_disk_bytes:33554432" in activity(server))
    assert "Low disk space" not in findings(options, server)
    Path(volume.path, "other").write_bytes(bytes(30 << 20))
    wait_for_finding(options, server, "Low disk space", "of 32.0 MiB free")


def test_crashes_are_remembered_and_planned_restarts_are_no_crashes(options):
    server = new_server(options)
    server.kill()
    Path(server.path(".dump.rdb.runs")).write_bytes(b"\0\xff\n-5\n" + b"9" * 30)
    for end in (server.terminate, server.terminate, server.kill, server.kill):
        server.start()
        assert "Restarts" not in findings(options, server)
        end()
    contains(findings(options, server.start())["Restarts"], "crashed or was killed 2 times")
    tool(options.server, "top", server.address, "--timeout=60", says="Restarted after a crash")


def test_misses_are_blamed_on_a_restart_only_if_it_left_no_keys(options):
    new, saved, lost = servers = [new_server(options, appendonly="no") for _ in range(3)]
    saved.call("SET", "a", 1)
    saved.call("SAVE")
    for server in (saved, lost):
        server.kill()
        server.start()
    for server in servers:
        server.call("MGET", *range(200))
    wait_for_finding(options, lost, "Empty restart", "100%")
    for server in (new, saved):
        assert "Empty restart" not in findings(options, server)


def has_recorded_role(replica):
    return re.findall("text=(Became|Failover)", activity(replica))[-1:] == ["Became"]


@pytest.mark.extended
def test_repeated_failovers_and_a_death(options):
    with Group(options.server, witnesses=1, cluster_node_timeout=2000) as group:
        for _ in range(4):
            former, (successor,) = group.primary(), group.replicas()
            eventually(lambda: link_is_up(successor) and former.client()("FAILOVER") == b"OK", 60, "the failover starts")
            eventually(lambda: group.primary() is successor and link_is_up(former), 60, "the roles have changed")
            eventually(lambda: has_recorded_role(former), 60, "the node has noticed its new role")
        wait_for_finding(options, former, "Failovers", "has changed its role")
        former.kill()
        eventually(lambda: f"The node {former.address} failed" in tool(options.server, "top", successor.address, "--timeout=60"), 60, "", 1)


@pytest.mark.extended
def test_a_restore_a_queue_a_stream_and_a_filter_are_healthy(options):
    source, server = new_server(options), new_server(options, maxmemory="1gb", maxmemory_policy="volatile-lru")
    source.call("DEBUG", "POPULATE", 30_000, "catalog", 100)
    restore(options, backup(options, source), server)
    server.call("BF.RESERVE", "seen", 0.001, 6_000_000)
    for commands in ([("LPUSH", "jobs", 1), ("RPOP", "jobs")], [("XADD", "log", "MAXLEN", 100, "*", "a", 1)], [("BF.EXISTS", "seen", 1)]):
        with load_on(server, commands * 500, 0.05) as load:
            load.wait_for_writes(10_000)
            equal(set(findings(options, server)) - OF_THE_MACHINE, set())
    tool(options.server, "top", server.address, "--timeout=60", says="A restore connected")
    send(server, [("FLUSHALL",), *[("GET", f"catalog:{i}") for i in range(200)]])
    contains(findings(options, server)["Flushed keys"], "100% of the reads")


@pytest.mark.timed  # the report ranks clients by their time
def test_the_traffic_of_nodes_is_folded(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000, appendonly="no")
    cluster.add_replica(cluster.source)
    for node in cluster.servers:
        node.call("CONFIG", "RESETSTAT")
    client = connect(cluster.source)
    client.pipeline([("CLIENT", "SETNAME", "shop"), *[("INCR", key) for key in KEYS] * 200])

    def is_folded():
        top = report(options.server, "top", cluster.source.address, "--timeout=60")
        commands = {row["command"] for row in top["commands_by_time"]} - {"CONFIG RESETSTAT", "CLIENT SETNAME"}
        equal(commands, {"INCR", "(nodes and monitoring)"})
        return top["clients"][0]["name"].endswith(" shop")

    eventually(is_folded, 25, "only the application is listed", interval_s=1, ignore=(AssertionError,))
