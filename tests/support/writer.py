"""The thread that writes while a test causes faults, and two workloads that find lost writes."""

import collections
import contextlib
import itertools
import time

from .background import Background
from .cluster_client import ClusterClient
from .resp import Client, Error, ReplyError, encode
from .wait import eventually


class Writer(Background):
    """Runs a workload until the workload or the writer ends.

    A workload is a generator. Each step sends some commands, and yields the number of writes that were acknowledged.
    """

    def __init__(self, workload, interval_s=0):
        super().__init__()
        self.workload, self.interval_s = workload, interval_s
        self.writes = 0
        self._pause_wanted = self._paused = False
        self._last_write_s, self._longest_gap_s = time.monotonic(), 0

    def start(self):
        self._last_write_s = time.monotonic()
        super().start()
        return self

    def work(self):
        with contextlib.closing(self.workload):
            while not self.stopping.wait(self.interval_s):
                if self._pause_wanted:
                    self._paused = True
                    self.stopping.wait(0.01)
                    continue
                writes = next(self.workload, None)
                if writes is None:
                    return
                if writes:
                    self._count(writes)

    def _count(self, writes):
        now = time.monotonic()
        self._longest_gap_s, self._last_write_s = max(self._longest_gap_s, now - self._last_write_s), now
        self.writes += writes

    def wait_for_writes(self, count, timeout_s=60):
        """Waits for that many more writes. Fails if the workload has failed."""
        goal = self.writes + count
        eventually(lambda: self.writes >= goal or self.error, timeout_s, "the writes go on")
        assert self.error is None, repr(self.error)

    def pause(self):
        """Returns when no write is in flight."""
        self._pause_wanted, self._paused = True, False
        eventually(lambda: self._paused or not self.is_alive(), 120, "the writer pauses", interval_s=0.005)

    def resume(self):
        self._pause_wanted = False

    def mark(self):
        self._longest_gap_s = 0

    def gap_ms(self):
        """The longest time without an acknowledged write since `mark`."""
        return 1000 * max(self._longest_gap_s, time.monotonic() - self._last_write_s)


class _NumberedWrites(Writer):
    """Overwrites its keys with growing numbers. Each key must then hold a number between its last acknowledged and its last sent one."""

    def __init__(self, keys, first=1):
        super().__init__(self._steps())
        self.keys, self.numbers = keys, itertools.count(first)
        self.sent, self.acknowledged = {}, {}

    def _steps(self):
        raise NotImplementedError

    def _next_write(self):
        number = next(self.numbers)
        key = self.keys[number % len(self.keys)]
        self.sent[key] = number
        return key, number

    def wrong_values(self, keys, values):
        """Those of the replies to GET that are not allowed, as (key, acknowledged, found)."""
        found = (-1 if value is None or isinstance(value, Error) else int(value) for value in values)
        triples = [(key, self.acknowledged.get(key, -1), number) for key, number in zip(keys, found)]
        return [(key, least, number) for key, least, number in triples if not least <= number <= self.sent[key]]


class ClusterWriter(_NumberedWrites):
    """Follows redirections and outlasts failovers. It counts each write that fails in `failures`, and continues."""

    def __init__(self, ports, keys=500, prefix="writer"):
        super().__init__([f"{prefix}:{index}" for index in range(keys)])
        self.client = ClusterClient(ports, patience_s=60)  # longer than any failover takes
        self.failures = collections.Counter()

    def _steps(self):
        while True:
            key, number = self._next_write()
            try:
                reply = self.client("SET", key, number)
            except Exception as error:
                reply = Error(f"{type(error).__name__}: {error}".encode())
            if isinstance(reply, Error):
                self.failures[reply.decode()] += 1
                yield 0
            else:
                self.acknowledged[key] = number
                yield 1

    def verify(self):
        """Pauses, and returns the acknowledged writes that are lost, as (key, acknowledged, found)."""
        self.pause()
        return self.wrong_values(self.acknowledged, [self.client("GET", key) for key in self.acknowledged])

    def resume(self, forgive=False):
        """With `forgive`, the next `verify` does not report the same losses again."""
        for key in list(self.acknowledged) if forgive else []:
            value = self.client("GET", key)
            if value is None:
                del self.acknowledged[key]
            else:
                self.acknowledged[key] = min(self.acknowledged[key], int(value))
        super().resume()

    def report(self):
        redirected = dict(self.client.counts)
        return f"{self.writes} writes acknowledged, on the way {redirected or 'nothing'}, failed {dict(self.failures) or 'none'}"


class PipelineWriter(_NumberedWrites):
    """Sends pipelines to one server until the connection ends. A refused write or a timeout ends it with an `error`."""

    def __init__(self, port, name, first=0, depth=8, keys=100, transactions=True, timeout_s=30):
        super().__init__([f"{{w{name}}}:{index}" for index in range(keys)], first)
        self.port, self.depth, self.transactions, self.timeout_s = port, depth, transactions, timeout_s
        self.refusal = None

    def _steps(self):
        try:
            with Client(self.port, timeout_s=self.timeout_s) as client:
                for step in itertools.count(1):
                    send = self._send_transaction if self.transactions and step % 3 == 0 else self._send_pipeline
                    send(client, [self._next_write() for _ in range(self.depth)])
                    yield self.depth
        except TimeoutError:
            raise
        except OSError:
            return

    def _read(self, client):
        reply = client.read()
        if reply not in (b"OK", b"QUEUED", [b"OK"] * self.depth):
            self.refusal = reply
            raise ReplyError(reply)

    def _send_pipeline(self, client, writes):
        client.send_raw(b"".join(encode(("SET", *write)) for write in writes))
        for key, number in writes:
            self._read(client)
            self.acknowledged[key] = number

    def _send_transaction(self, client, writes):
        commands = [("MULTI",), *(("SET", *write) for write in writes), ("EXEC",)]
        client.send_raw(b"".join(map(encode, commands)))
        for _ in commands:
            self._read(client)
        self.acknowledged.update(writes)


def check(server, writers, what):
    """No PipelineWriter has failed, and the server has every write that was acknowledged to them."""
    with server.client() as client:
        for writer in writers:
            assert writer.error is None, f"{what}: {writer.error!r}"
            keys = sorted(writer.sent)
            values = client.pipeline([("GET", key) for key in keys])
            assert not any(isinstance(value, Error) for value in values), f"{what}: {values}"
            wrong = writer.wrong_values(keys, values)
            assert not wrong, f"{what}: (key, acknowledged, found) {wrong}"
