"""Programs that use Lua scripts do their work on it, across a restart or while its replica takes over.

Their side of it is in applications/: each file says what its program does, and writes "interrupt" when the server's moment has
come. Libraries that Debian lacks come from the npm registry; without node, npm and the registry those cases are skipped.
"""

import os
import subprocess
import threading

import pytest

from support.certificates import Authority
from support.npm import npm_install
from support.ports import free_port
from support.process import Server
from support.proxy_port import wait_for_links
from support.scenario import contains, equal
from support.shaped_cluster import ShapedCluster
from support.shards import Shards
from support.wait import eventually

pytestmark = pytest.mark.extended

HERE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "applications")
DEBIANS_PYTHON = "/usr/bin/python3"  # the one that has Debian's packages


def python(file, arguments, interrupt):
    play([DEBIANS_PYTHON, "-B", file, *arguments], interrupt)


def node(file, arguments, interrupt):
    folder = npm_install(HERE)
    play(["node", os.path.join(folder, file), *arguments], interrupt)


def play(command, interrupt, **environment):
    """Runs one of the programs; what it asks for is done."""
    process = subprocess.Popen(
        ["setpriv", "--pdeathsig", "KILL", *map(str, command)],
        cwd=HERE,
        env={**os.environ, **environment},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    limit = threading.Timer(400, process.kill)
    limit.start()
    output = ""
    try:
        for line in process.stdout:
            output += line
            if line == "interrupt\n":
                interrupt()
                process.stdin.write("\n")
                process.stdin.flush()
        equal(process.wait(), 0, output[-4000:])
        contains(output, "interrupt")
    finally:
        limit.cancel()
        process.kill()
        process.wait()


def restarting(options):
    """A server, and what ends and starts it."""
    server = Server(options.server, appendonly="yes").start()

    def restart():
        server.kill()
        server.start()

    return server, restart


@pytest.mark.release
def test_celery(options):
    server, restart = restarting(options)
    play([DEBIANS_PYTHON, "-B", "celery_jobs.py"], restart, REDIS_PORT=str(server.port))


def test_redis_py(options):
    server, restart = restarting(options)
    python("scripts_of_redis_py.py", [server.port], restart)


@pytest.mark.release
def test_sidekiq(options):
    server, restart = restarting(options)
    play(["ruby", "sidekiq_jobs.rb"], restart, REDIS_PORT=str(server.port))


@pytest.mark.release
def test_bull(options):
    server, restart = restarting(options)
    node("bull.js", [server.port], restart)


def primary_and_replica(options, **more):
    """A cluster of these two, and what makes them change roles."""
    primary, replica = (
        Server(
            options.server,
            cluster_enabled="yes",
            appendonly="yes",
            repl_diskless_sync_delay=0,
            **{name: value() if callable(value) else value for name, value in more.items()},
        ).start()
        for _ in range(2)
    )
    primary.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    replica.call("CLUSTER", "MEET", primary.host, primary.options.get("tls-port", primary.port))
    replica.call("CLUSTER", "REPLICATE", primary.call("CLUSTER", "MYID"))
    eventually(lambda: replica.info("replication")["master_link_status"] == "up")
    eventually(lambda: b"cluster_state:ok" in replica.call("CLUSTER", "INFO"))

    def hand_over():
        equal(primary.terminate(), 0)
        equal(replica.info("replication")["role"], "master")

    return primary, replica, hand_over


@pytest.mark.release
def test_bullmq(options):
    primary, replica, hand_over = primary_and_replica(options)
    node("bullmq.js", [primary.port, replica.port], hand_over)


@pytest.mark.release
def test_clients_with_tls(options):
    authority = Authority()
    for program in (python, node):
        *servers, hand_over = primary_and_replica(
            options, tls_port=free_port, tls_cluster="yes", tls_replication="yes", **authority.server_options()
        )
        arguments = [authority.certificate, *authority.issue("client"), *(server.options["tls-port"] for server in servers)]

        def change_roles():
            hand_over()
            servers[0].start()  # node-redis waits for it

        program("tls_clients." + ("py" if program == python else "js"), arguments, change_roles)


@pytest.mark.release
def test_redlock(options):
    servers = [Server(options.server).start() for _ in range(3)]
    node("redlock.js", [server.port for server in servers], servers[0].kill)


def test_rate_limiter_flexible(options):
    server, restart = restarting(options)
    node("rate-limiter.js", [server.port], restart)


@pytest.mark.release
def test_ioredis(options):
    server, restart = restarting(options)
    node("scripts_of_ioredis.js", [server.port], restart)


@pytest.mark.release
def test_ioredis_follows_the_hand_over_of_a_loading_primary(options):
    cluster = Shards(options.server)
    primary = cluster.third
    replica = cluster.add_replica(primary)
    primary.client().pipeline([("SET", f"{{a}}{index}", index) for index in range(10_000)])

    def restart_slowly():
        primary.kill()
        primary.options["key-load-delay"] = 50_000
        primary.launch()
        eventually(lambda: primary.info()["role"] == "slave", 60, "the hand-over")

    node("cluster_of_ioredis.js", [server.port for server in cluster.servers], restart_slowly)
    equal((replica.call("GET", "{a}after"), primary.info("persistence")["loading"]), (b"1", "1"))


@pytest.mark.release
def test_node_redis(options):
    server, restart = restarting(options)
    node("scripts_of_node_redis.js", [server.port], restart)


@pytest.mark.release
def test_programs_without_a_cluster_mode_on_proxy_port(options):
    """redis-benchmark ends when its connection does, so the two nodes with the port are not restarted."""
    cluster = ShapedCluster(options.server, 3, 1, cluster_node_timeout=15_000)
    entries = [cluster.add(proxy_port=free_port()) for _ in range(2)]
    others = [cluster.add() for _ in range(6)]
    cluster.wait_for("done")
    wait_for_links(entries)
    ports = [server.options["proxy-port"] for server in entries]

    def grow_shrink_and_restart():
        load = ["redis-benchmark", "-p", ports[0], "-c", 2, "-n", 200, "-r", 100, "-t", "set,get,incr,lpush,rpop,mset", "-l", "-q"]
        benchmark = subprocess.Popen(["nice", *map(str, load)], stdout=subprocess.DEVNULL)
        try:
            for shards in (4, 3):
                entries[0].call("CONFIG", "SET", "cluster-shards", shards)
                cluster.wait_for("done", shape=(shards, 1))
            for server in others:
                equal(server.terminate(), 0)
                server.start()
                cluster.wait_for("done")
            equal(benchmark.poll(), None, "redis-benchmark stops at the first error")
        finally:
            benchmark.kill()
            benchmark.wait()

    node("one_address.js", ports, grow_shrink_and_restart)
    equal([server.info()[name] for server in entries for name in ("proxy_timed_out_requests", "proxy_unknown_outcomes")], ["0"] * 4)
