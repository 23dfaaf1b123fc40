"""A million keys that expire in the same second, while a client pings: nobody waits long, and all are gone soon.

The longest pause is printed. What fails the test is not that figure, which is the machine's as much as the server's, but its kind:
pings during which the server has worked longer than a part of the keyspace takes must be rare.
"""

import os
import time

import pytest

from support.process import Server
from support.resp import encode
from support.scenario import equal
from support.wait import eventually

pytestmark = pytest.mark.long_form(2, keys=1_000_000)
SETTINGS = {"keys": 1_000_000}


def load(server, count, at_ms):
    with server.client(timeout_s=120) as client:
        for start in range(0, count, 10_000):
            data = b"".join(
                b"*5\r\n$3\r\nSET\r\n$11\r\nkey:%07d\r\n$1\r\nv\r\n$4\r\nPXAT\r\n$13\r\n%013d\r\n" % (i, at_ms)
                for i in range(start, min(start + 10_000, count))
            )
            client.socket.sendall(data)
            client.read_until(b"+OK\r\n" * (min(start + 10_000, count) - start))


def load_in_time(server, count, seconds):
    """All are there before their moment comes; returns the moment."""
    while True:
        moment = time.time() + seconds
        load(server, count, int(moment * 1000))
        held = server.call("DBSIZE")
        if time.time() < moment:
            equal(held, count)
            return moment
        server.call("FLUSHALL")
        server.call("CONFIG", "RESETSTAT")
        seconds *= 2
        assert seconds < 100, "loading takes too long on this machine"


class Worked:
    """Seconds for which the server's loop has had a processor."""

    def __init__(self, server):
        self.path = f"/proc/{server.pid}/task/{server.pid}/"

    def __call__(self):
        try:
            with open(self.path + "schedstat") as file:
                return int(file.read().split()[0]) / 1e9
        except FileNotFoundError:
            with open(self.path + "stat") as file:
                fields = file.read().rsplit(")", 1)[1].split()
            return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@pytest.mark.release
def test_a_million_in_one_second(options):
    server = Server(options.server).start()
    moment = load_in_time(server, options.keys, max(5, options.keys / 60_000))
    waits, stalled = [], []
    gone = None
    ping = encode(["PING"])
    worked = Worked(server)
    with server.client() as client:
        time.sleep(max(0, moment - time.time() - 0.3))
        end = time.monotonic() + 60
        checked = time.monotonic()
        while time.monotonic() < end:
            start, before = time.monotonic(), worked()
            client.socket.sendall(ping)
            client.read()
            waits.append(time.monotonic() - start)
            if (work := worked() - before) > 0.1:
                stalled.append(work)
            if start - checked > 0.25:
                checked = start
                if client("DBSIZE") == 0:
                    gone = time.time() - moment
                    break
    assert gone is not None, "keys are left a minute after they expired"
    waits.sort()
    print(f"  {len(waits)} pings in {gone + 0.3:.1f} s: median {waits[len(waits) // 2] * 1e6:.0f} us,"
          f" 99.9% {waits[int(len(waits) * 0.999)] * 1e3:.2f} ms, longest {waits[-1] * 1e3:.2f} ms; all gone after {gone:.1f} s")  # fmt: skip
    assert len(stalled) <= 3, f"during {len(stalled)} pings the server worked for more than 100 ms: {stalled}"
    equal(int(server.info("stats")["expired_keys"]), options.keys)


@pytest.mark.extended
def test_replica_follows(options):
    primary = Server(options.server, repl_diskless_sync_delay=0).start()
    replica = Server(options.server, replicaof=["127.0.0.1", primary.port]).start()
    eventually(lambda: replica.info("replication")["master_link_status"] == "up", 60)
    load_in_time(primary, 20_000, 2)
    equal(primary.call("WAIT", 1, 25000), 1)
    eventually(lambda: primary.call("DBSIZE") == 0, 60, "the primary has dropped all")
    eventually(lambda: replica.call("DBSIZE") == 0, 60, "so has the replica")
    # A replica counts none: it was told to delete them.
    equal(int(primary.info("stats")["expired_keys"]), 20_000)
    equal(int(replica.info("stats")["expired_keys"]), 0)


def pair(options):
    primary = Server(options.server, save="900 1", repl_diskless_sync_delay=0).start()
    replica = Server(options.server, replicaof=["127.0.0.1", primary.port], save="900 1").start()
    in_step(primary, replica)
    return primary, replica


def in_step(primary, replica):
    eventually(lambda: replica.info("replication")["master_link_status"] == "up", 60)
    equal(primary.call("WAIT", 1, 25000), 1)


@pytest.mark.extended
def test_what_expires_in_the_file_of_a_node_that_is_away(options):
    """A replica may not drop what its primary has renewed meanwhile; a primary must tell its replicas what it dropped."""
    primary, replica = pair(options)
    for seconds in (1.5, 6, 24):  # the key must outlive the replica's shutdown, which waits for the disk
        primary.call("SET", "hits", 7, "PX", int(1000 * seconds))
        in_step(primary, replica)
        replica.terminate()
        if primary.call("PERSIST", "hits"):
            break
        in_step(primary, replica.start())
    time.sleep(seconds)
    replica.start()
    in_step(primary, replica)
    equal(primary.call("INCR", "hits"), 8)
    in_step(primary, replica)
    equal(replica.call("GET", "hits"), b"8")

    primary.call("SET", "hits", 7, "PX", 1500)
    in_step(primary, replica)
    primary.terminate()
    time.sleep(1.5)
    primary.start()
    equal(primary.call("INCR", "hits"), 1)
    in_step(primary, replica)
    equal(primary.info("stats")["sync_partial_ok"], "1")
    equal(replica.call("GET", "hits"), b"1")


def test_a_promoted_replica_does_not_write_to_what_has_expired(options):
    primary, replica = pair(options)
    primary.call("SET", "hits", 7, "PX", 500)
    in_step(primary, replica)
    primary.kill()
    time.sleep(0.5)
    with replica.client() as client:
        equal(client.pipeline([("REPLICAOF", "NO", "ONE"), ("INCR", "hits")]), [b"OK", 1])
        equal(client("GET", "hits"), b"1")


def test_a_writable_replica_does_not_write_to_what_has_expired(options):
    primary, replica = pair(options)
    replica.call("CONFIG", "SET", "replica-read-only", "no")
    primary.call("SET", "hits", 7, "PX", 500)
    in_step(primary, replica)
    primary.kill()  # nobody says that it is gone
    time.sleep(0.5)
    equal(replica.call("INCR", "hits"), 1)
    equal(replica.call("GET", "hits"), b"1")
