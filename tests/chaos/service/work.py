"""The pieces of work that a server must finish under load.

A kind of work is a subclass of Work in WORK. Like an operator, it tries again after a failure.
"""

import os
import time
from dataclasses import dataclass

from support.cluster import info_of, node_id, nodes_seen_by
from support.process import at_end
from support.proxy import Proxy
from support.resp import Error, ReplyError
from support.slots import SLOTS, key_slot
from support.slow_disk import SlowDisks
from support.wait import eventually

from .amounts import KB, MB, size, spread
from .data import TAGS

MOST_ATTEMPTS = 3
_POLL_S = 0.1


def _draw_rate(chance, data_bytes):
    """A snapshot is a little smaller than the data in memory, so it takes less than the drawn time."""
    return int(data_bytes / (chance.uniform(1, 15) if chance.random() < 0.4 else chance.uniform(15, 26)))


@dataclass(frozen=True)
class Speed:
    """Of a link. It may pause once."""

    bytes_per_s: int
    pause_at_s: int
    pause_s: int

    @classmethod
    def draw(cls, chance, data_bytes):
        if chance.random() < 0.25:
            return cls(int(data_bytes / chance.uniform(2, 10)), chance.randint(1, 3), chance.randint(3, 8))
        return cls(_draw_rate(chance, data_bytes), 0, 0)

    def __str__(self):
        return f"{size(self.bytes_per_s)}/s" + (f" that pauses for {self.pause_s} s at {self.pause_at_s} s" if self.pause_s else "")


class _Link:
    """Makes the caller of `carry` wait as long as the bytes take. It recovers in the end, because the writes may be faster than it is."""

    def __init__(self, stage, speed):
        self._stage, self._speed, self._free_at, self.is_slow = stage, speed, 0.0, False

    def carry(self, count):
        if not self.is_slow or time.monotonic() > self._stage.began + Work.most_s:
            return
        now, pause_at = time.monotonic(), self._stage.began + self._speed.pause_at_s
        self._free_at = max(self._free_at, now - 0.2) + count / self._speed.bytes_per_s
        if pause_at <= now:
            self._free_at = max(self._free_at, pause_at + self._speed.pause_s)
        if self._free_at > now + 0.01:
            self._stage.over.wait(self._free_at - now)

    def proxy_to(self, port):
        proxy = Proxy(port)
        proxy.on_forward = self.carry
        at_end(proxy.close)
        return proxy


class Work:
    """`start` runs in the main thread, before the server is filled. It starts the servers, and returns a function that does the work
    in a thread of its own. That function counts `stage.outcome.attempts`, and returns whether the work has finished."""

    expected_errors = ()  # of the loads
    hand_over_s = 0  # how long it may hold the loads
    most_s = 26  # at the drawn speed

    @classmethod
    def draw(cls, chance, machine):
        return cls(Speed.draw(chance, machine.data_bytes))


def _attempts(stage, attempt):
    while stage.outcome.attempts < MOST_ATTEMPTS and not stage.over.is_set():
        stage.outcome.attempts += 1
        if attempt():
            return True
        stage.over.wait(1)
    return False


def _until(stage, condition):
    """Returns False if the run is over first."""
    while not stage.over.wait(_POLL_S):
        if condition():
            return True
    return False


@dataclass(frozen=True)
class NoWork(Work):
    most_s = 0

    @classmethod
    def draw(cls, chance, machine):
        return cls()

    def __str__(self):
        return "no work"

    def start(self, stage):
        stage.start_server()
        return lambda: True


@dataclass(frozen=True)
class Save(Work):
    bytes_per_s: int
    cache_bytes: int

    @classmethod
    def draw(cls, chance, machine):
        return cls(_draw_rate(chance, machine.data_bytes), spread(chance, 256 * KB, 32 * MB))

    def __str__(self):
        return f"a save to a disk of {size(self.bytes_per_s)}/s in steps of {size(self.cache_bytes)}"

    def start(self, stage):
        disks = SlowDisks()
        # With a save point, a failed save stops writes. This one is never reached.
        server = stage.start_server(disks.prefix, save="86400 1")
        disks.limit(server, self.bytes_per_s, self.cache_bytes)
        client = server.client(timeout_s=None)

        def attempt():
            client("BGSAVE")
            has_ended = _until(stage, lambda: client.info("persistence")["rdb_bgsave_in_progress"] == "0")
            return has_ended and os.path.exists(server.path("dump.rdb")) and client.info("persistence")["rdb_last_bgsave_status"] == "ok"

        return lambda: _attempts(stage, attempt)


@dataclass(frozen=True)
class Backup(Work):
    """Reads a snapshot as `redis-cli --rdb` does."""

    speed: Speed

    def __str__(self):
        return f"a backup over a link of {self.speed}"

    def start(self, stage):
        server, link = stage.start_server(), _Link(stage, self.speed)
        link.is_slow = True

        def attempt():
            with server.client(timeout_s=None) as client:
                client.ok("REPLCONF", "capa", "eof")
                client.ok("REPLCONF", "rdb-only", 1)
                client.send("SYNC")
                with client.socket.makefile("rb") as stream:
                    try:
                        return self._read_snapshot(stream, link)
                    except ConnectionError:
                        return False

        return lambda: _attempts(stage, attempt)

    def _read_snapshot(self, stream, link):
        while (header := stream.readline()) == b"\n":
            pass
        if not header.startswith(b"$EOF:"):
            assert not header.startswith(b"$"), f"the snapshot is not diskless: {header}"
            return False
        mark, tail = header[5:45], b""
        while tail != mark:
            if not (data := stream.read1(64 << 10)):
                return False
            tail = (tail + data[-len(mark) :])[-len(mark) :]
            link.carry(len(data))
        return True


@dataclass(frozen=True)
class NewReplica(Work):
    """The link is slow until the snapshot has arrived and the pause is over. The replica must then catch up."""

    speed: Speed

    def __str__(self):
        return f"a new replica over a link of {self.speed}"

    def start(self, stage):
        link = _Link(stage, self.speed)
        server, replica = stage.start_server(), stage.start_partner(repl_diskless_load="swapdb")
        proxy = link.proxy_to(server.port)
        at_primary, at_replica = server.client(timeout_s=None), replica.client(timeout_s=None)

        def gives_up():
            stats = at_primary.info("stats")
            attempts = int(stats["sync_full"]) + int(stats["sync_partial_ok"])
            stage.outcome.attempts = min(attempts, MOST_ATTEMPTS)
            return attempts > MOST_ATTEMPTS

        def has_reached(offset):
            info = at_replica.info("replication")
            return info["master_link_status"] == "up" and int(info["slave_repl_offset"]) >= offset

        def work():
            link.is_slow = True
            at_replica.ok("REPLICAOF", "127.0.0.1", proxy.port)
            pause_ends = stage.began + self.speed.pause_at_s + self.speed.pause_s
            _until(stage, lambda: gives_up() or (has_reached(0) and time.monotonic() > pause_ends))
            link.is_slow = False
            offset = int(at_primary.info("replication")["master_repl_offset"])
            return _until(stage, lambda: gives_up() or has_reached(offset)) and not gives_up()

        return work


@dataclass(frozen=True)
class Reshard(Work):
    """An atomic slot migration to an empty node. The loads stay with the source, so they are redirected afterwards."""

    speed: Speed
    slots: int
    expected_errors = ("MOVED",)

    @property
    def hand_over_s(self):
        return 3 + self.speed.pause_s

    @classmethod
    def draw(cls, chance, machine):
        slots = chance.randint(1, TAGS - 1)
        return cls(Speed.draw(chance, machine.data_bytes * slots // TAGS), slots)

    def __str__(self):
        return f"a reshard of {100 * self.slots // TAGS} % over a link of {self.speed}"

    def start(self, stage):
        link = _Link(stage, self.speed)
        source, target = stage.start_server(cluster_enabled="yes"), stage.start_partner(cluster_enabled="yes")
        # With Redis the target connects to the source, and with Valkey the source to the target.
        for node in (source, target):
            node.call(
                "CONFIG", "SET", "cluster-announce-port", link.proxy_to(node.port).port, "cluster-announce-bus-port", node.port + 10000
            )
        source.call("CLUSTER", "ADDSLOTSRANGE", 1, SLOTS - 1)
        target.call("CLUSTER", "ADDSLOTS", 0)
        source.call("CLUSTER", "MEET", target.host, target.port)
        eventually(lambda: all(info_of(node)["cluster_state"] == "ok" for node in (source, target)), 60, "the cluster is up")
        ranges = [slot for slot in sorted(key_slot(f"{{{tag}}}") for tag in range(self.slots)) for _ in ("first", "last")]
        at_source, at_target, target_id = source.client(timeout_s=None), target.client(timeout_s=None), node_id(target)
        is_redis = isinstance(at_source("CLUSTER", "GETSLOTMIGRATIONS"), Error)
        if is_redis:
            self._wait_for_internal_secret(source, target)

        def has_ended():
            jobs = at_target.ok("CLUSTER", "MIGRATION", "STATUS", "ALL") if is_redis else at_source.ok("CLUSTER", "GETSLOTMIGRATIONS")
            jobs = [dict(zip(job[::2], job[1::2])) for job in jobs]
            if is_redis:  # it repeats a failed migration itself
                stage.outcome.attempts = min(1 + sum(job[b"retries"] for job in jobs), MOST_ATTEMPTS)
            states.extend(job[b"state"] for job in jobs)
            return all(job[b"state"] in (b"success", b"completed", b"failed", b"cancelled") for job in jobs) and (
                not is_redis or b"completed" in states or stage.outcome.attempts == MOST_ATTEMPTS
            )

        def attempt():
            link.is_slow = True
            try:
                if is_redis:
                    at_target.ok("CLUSTER", "MIGRATION", "IMPORT", *ranges)
                else:
                    at_source.ok("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *ranges, "NODE", target_id)
            except ReplyError as error:
                stage.outcome.notes.append(str(error))
                return False
            return _until(stage, has_ended) and (b"success" in states or b"completed" in states)

        states = []
        return lambda: _attempts(stage, attempt)

    def _wait_for_internal_secret(self, *nodes):
        """The secret comes in the same pings as the hostname."""
        for node in nodes:
            node.call("CONFIG", "SET", "cluster-announce-hostname", "localhost")
        eventually(lambda: all(seen.hostname for node in nodes for seen in nodes_seen_by(node).values()), 60, "the nodes share a secret")


# Each with its weight in the draw.
WORK = {
    "none": (NoWork, 3),
    "save": (Save, 4),
    "replica": (NewReplica, 4),
    "backup": (Backup, 1.5),
    "reshard": (Reshard, 1.5),
}
