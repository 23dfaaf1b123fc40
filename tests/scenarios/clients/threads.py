"""Everything that helper threads do, at once and under load. `tests/run --stage=threads` runs it under ThreadSanitizer."""

import subprocess
import time

import pytest

from support.certificates import Authority
from support.ports import free_port
from support.process import Server
from support.scenario import contains, equal
from support.wait import eventually
from support.writer import PipelineWriter, check

pytestmark = [pytest.mark.threads, pytest.mark.extended, pytest.mark.long_form(3, seconds=60)]
SETTINGS = {
    "seconds": 2,  # of load in each case
}


def load(server, seconds, also=lambda client, turn: None):
    writers = [PipelineWriter(server.port, n) for n in range(3)]
    for writer in writers:
        writer.start()
    until = time.monotonic() + seconds
    turn = 0
    with server.client(timeout_s=60) as client:
        while time.monotonic() < until:
            client("BGSAVE")
            client("BGREWRITEAOF")
            also(client, turn)
            turn += 1
            time.sleep(0.2)
    for writer in writers:
        writer.stopping.set()
    for writer in writers:
        writer.join(60)
    check(server, writers, "under load")


def end(*servers):
    for server in servers:
        equal(server.terminate(60), 0, f"exit code of {server}")
        assert "ThreadSanitizer" not in server.log(), server.log()[-6000:]


def test_policies(options):
    for policy in ("always", "everysec"):
        server = Server(options.server, appendonly="yes", appendfsync=policy, save="1 1").start()
        load(server, options.seconds)
        end(server)


def test_switching(options):
    server = Server(options.server, appendonly="yes", appendfsync="always").start()

    def switch(client, turn):
        client.ok("CONFIG", "SET", "appendonly", "no" if turn % 2 else "yes")
        client.ok("CONFIG", "SET", "appendfsync", ("always", "everysec", "no")[turn % 3])

    load(server, options.seconds, switch)
    end(server)


def test_replica(options):
    primary = Server(options.server, appendonly="yes").start()
    follower = Server(options.server, appendonly="yes", replicaof=["localhost", primary.port]).start()

    def again(client, turn):
        if turn % 5 == 4:
            with follower.client(timeout_s=60) as other:
                # A link of a moment may be loading an image.
                eventually(lambda: other("REPLICAOF", "NO", "ONE") == b"OK", 60, "told to be a primary")
                other.ok("SET", "other", "history")
                other.ok("REPLICAOF", "localhost", primary.port)

    load(primary, options.seconds, again)
    eventually(lambda: follower.info("replication").get("master_link_status") == "up", 60)
    end(follower, primary)


def test_cluster_nodes(options):
    """nodes.conf is saved over and over while slots move and the AOF is written."""
    nodes = [Server(options.server, cluster_enabled="yes", cluster_node_timeout=15000, appendonly="yes").start() for _ in range(2)]
    nodes[0].call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    nodes[1].call("CLUSTER", "MEET", "127.0.0.1", nodes[0].port, nodes[0].port + 10000)
    eventually(lambda: b"cluster_known_nodes:2" in nodes[0].call("CLUSTER", "INFO"), 60)
    eventually(lambda: b"cluster_state:ok" in nodes[0].call("CLUSTER", "INFO"), 60)

    def move(client, turn):
        client.ok("CLUSTER", "SAVECONFIG")
        client.ok("CLUSTER", "BUMPEPOCH")

    load(nodes[0], options.seconds, move)
    contains(nodes[0].call("CLUSTER", "INFO"), b"cluster_state:ok")
    end(*nodes)


def test_io_threads(options):
    """They read, parse, encrypt and write, while clients come and go, are killed and told of changes, and the number of threads
    changes."""
    authority = Authority()
    server = Server(options.server, io_threads=3, io_threads_always_active="yes", tls_port=free_port(), tls_auth_clients="no",
                    appendonly="yes", appendfsync="always", **authority.server_options()).start()  # fmt: skip
    until = time.monotonic() + options.seconds
    tls = ["--tls", "--cacert", authority.certificate]
    commands = [["-p", server.port], ["-p", server.options["tls-port"], *tls]]
    crowds = [
        subprocess.Popen([str(word) for word in ["redis-benchmark", *where, "-c", 40, "-P", 7, "-d", 2000, "-r", 500, "-l", "-q", "-t", "set,get,lpush,lrange_100"]],
                         stdout=subprocess.DEVNULL)  # fmt: skip
        for where in commands
    ]

    def disturb(client, turn):
        client.ok("CONFIG", "SET", "io-threads", turn % 4 + 1)
        client.ok("CONFIG", "SET", "appendfsync", ("always", "everysec")[turn % 2])
        with server.client() as listener, server.client() as victim:
            listener.ok("CLIENT", "TRACKING", "on", "REDIRECT", listener.ok("CLIENT", "ID"), "BCAST")
            listener.ok("SUBSCRIBE", "__redis__:invalidate")
            victim_id = victim.ok("CLIENT", "ID")
            victim.send("BLPOP", "nothing", 0)
            equal(client("CLIENT", "KILL", "ID", victim_id), 1)

    load(server, max(until - time.monotonic(), 1), disturb)
    for crowd in crowds:
        equal(crowd.poll(), None, "redis-benchmark went on to the end")
        crowd.terminate()
        crowd.wait()
    stats = server.info("stats")
    assert int(stats["io_threaded_reads_processed"]) > 0 and int(stats["io_threaded_writes_processed"]) > 0, stats
    server.call("CONFIG", "SET", "io-threads", 2)
    contains(server.call("INFO", "cpu"), b"used_active_time_io_thread_1:")
    end(server)


def test_lazy_freeing(options):
    """Large values and whole datasets are given back by another thread, while snapshots are written."""
    server = Server(options.server, appendonly="yes", maxmemory_policy="allkeys-random").start()
    big = b"x" * 200_000

    def churn(client, turn):
        for i in range(20):
            client.ok("SET", f"big:{i}", big)
            client("SADD", f"list:{i}", *[b"m%d" % n for n in range(2000)])
        client("UNLINK", *[f"big:{i}" for i in range(10)], *[f"list:{i}" for i in range(20)])
        client("INFO", "memory")
        # Some of what is left goes by eviction.
        client.ok("CONFIG", "SET", "maxmemory-clients", "1gb" if turn % 2 else "0")
        client.ok("SWAPDB", 8, 9)
        client("FLUSHDB", "SYNC" if turn % 2 else "ASYNC") if client("SELECT", 9) == b"OK" else None
        client.ok("SELECT", 0)

    load(server, options.seconds, churn)
    eventually(lambda: int(server.info("memory")["lazyfreed_objects"]) > 0, 60, "something was given back by the other thread")
    end(server)
