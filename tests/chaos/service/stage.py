"""Plays a situation on one kind of server, and counts what happens."""

import contextlib
import copy
import re
import subprocess
import threading
import time

from support import process
from support.memory_group import MemoryGroup
from support.process import Server
from support.resp import ReplyError, parse_info
from support.slow_disk import SlowDisks

from .bystander import stand_by
from .clock import Clock
from .data import Data
from .outcome import Outcome, Tally

_LEAST_S = 4  # no burst begins later
# Whatever has not ended this long after twice the work's own time never will.
_PATIENCE_S = 30
_LOG_LINES = 20


def _keys_and_evictions(client):
    """One reply has both, so they are of the same instant."""
    info = parse_info(client.ok("INFO", "stats", "keyspace"))
    return int(re.match(r"keys=(\d+)", info.get("db0", "keys=0"))[1]), int(info["evicted_keys"])


class Stage:
    """What the work, the loads and the bystander share. Each of them has a thread."""

    def __init__(self, program, situation):
        self.outcome, self.over = Outcome(), threading.Event()
        self.server = self.data = self.clock = self.began = None
        self._program, self._situation = program, situation
        self._group = MemoryGroup(situation.machine.container) if situation.machine.container else None
        self._threads, self._busy, self._errors = [], [], []

    def start_server(self, prefix=(), **options):
        """The server under pressure."""
        disk = self._situation.disk
        disks = SlowDisks() if disk and not prefix else None  # a save brings its own
        prefix = disks.prefix if disks else prefix
        self.server = self.start_partner([*(self._group.prefix() if self._group else ()), *prefix], **options)
        if disks:
            disks.limit(self.server, disk.bytes_per_s, disk.cache_bytes)
            disks.slow_down(self.server, sync_s=disk.sync_s)
        return self.server

    def start_partner(self, prefix=(), **options):
        """A server with the same settings, but outside the container."""
        machine = self._situation.machine
        # Without compression, the speed of a disk or a link decides how long a snapshot takes.
        options |= {"maxmemory": machine.maxmemory, "maxmemory_policy": machine.policy, "rdbcompression": "no"}
        options |= {"save": None} if self._situation.disk else {}
        return Server(self._program, prefix=prefix, repl_diskless_sync_delay=0, **options).start()

    def tally(self, name):
        return self.outcome.tallies.setdefault(name, Tally())

    def any_keys(self, chance, count):
        return chance.choices(range(self.data.count), k=count)

    @contextlib.contextmanager
    def busy(self):
        """The steady loads go on until all such blocks have ended."""
        self._busy.append(None)
        try:
            yield
        finally:
            self._busy.pop()

    def is_busy(self):
        return bool(self._busy) or time.monotonic() < self.began + _LEAST_S

    def spawn(self, function, *arguments):
        def run():
            try:
                function(*arguments)
            except Exception as error:
                if not self.over.is_set():
                    self._errors.append(error)

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        self._threads.append(thread)

    def play(self):
        machine = self._situation.machine
        work = self._situation.work.start(self)
        try:
            with self.server.client(timeout_s=60) as client, Clock(self.server.pid) as self.clock:
                self.data = Data(client, machine.values)
                self.data.fill(machine.maxmemory, machine.percent_full)
                self._watch(client, work)
        except TimeoutError:  # in a full container, the kernel may evict a server's code again and again
            self.outcome.has_hung = True
        except (OSError, ReplyError) as error:
            self._errors.append(error)
        finally:
            self.over.set()
        if self._errors:  # the connections of a killed process close before it has ended
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.server.wait(5)
        self.outcome.kills, self.outcome.has_ended = self._kills(), not self.server.running()
        if self._errors and not (self.outcome.kills or self.outcome.has_ended or self.outcome.has_hung):
            raise self._errors[0]
        # The loads now record that they are unfinished. The work may be blocked until its server ends, and must not count that.
        deadline = time.monotonic() + 2
        for thread in self._threads:
            thread.join(max(deadline - time.monotonic(), 0))
        return copy.deepcopy(self.outcome), process.last_log_lines(_LOG_LINES)

    def _kills(self):
        return self._group.kills() if self._group else 0

    def _do(self, work):
        with self.busy():
            try:
                self.outcome.has_finished = work()
            except ConnectionError:
                if not self.over.is_set():
                    self.tally("operator").closed += 1

    def _watch(self, client, work):
        outcome, self.began, stalled_before_s = self.outcome, time.monotonic(), self.clock.stalled_s()
        outcome.keys, evicted_before = _keys_and_evictions(client)
        self.spawn(stand_by, self)
        for name, load in self._situation.loads.items():
            self.spawn(load.run, self, name)
        self.spawn(self._do, work)
        limit_s = 2 * self._situation.work.most_s + _PATIENCE_S
        while any(thread.is_alive() for thread in self._threads) and not self._errors and not self._kills():
            time.sleep(0.2)
            outcome.seconds, outcome.stalled_s = time.monotonic() - self.began, self.clock.stalled_s() - stalled_before_s
            keys, evicted = _keys_and_evictions(client)
            outcome.key_counts.append((keys, evicted - evicted_before))
            with open(f"/proc/{self.server.pid}/status") as status:
                if found := re.search(r"VmHWM:\s*(\d+)", status.read()):
                    outcome.peak_bytes = int(found[1]) << 10
            if max(outcome.seconds - outcome.stalled_s, outcome.seconds / 3) > limit_s:
                break


def play(program, situation):
    """Returns the outcome, and the end of each server's log."""
    try:
        return Stage(program, situation).play()
    except Exception as error:
        error.add_note(process.last_log_lines(_LOG_LINES))
        raise
    finally:
        process.end_all()
