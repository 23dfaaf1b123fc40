"""The client whose waits `bench/stalls --core` reports: a small GET is due every 0.25 ms."""

import multiprocessing
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from multiprocessing.connection import Connection
from pathlib import Path

from support.process import Server
from support.resp import encode

INTERVAL_S = 0.00025
CORES = os.sched_getaffinity(0)
FIRST_CORE = {min(CORES)}
OTHER_CORES = CORES - FIRST_CORE or CORES


@dataclass
class Placement:
    main_thread: set[int]
    helpers: set[int]  # the server's other threads and its children
    outside: set[int]  # clients and other servers


PLACEMENTS = {
    "pinned": Placement(FIRST_CORE, OTHER_CORES, OTHER_CORES),
    "unpinned": Placement(CORES, CORES, CORES),
    "one core": Placement(FIRST_CORE, FIRST_CORE, OTHER_CORES),
}


@dataclass
class Waits:
    p99_ms: float = 0
    longest_ms: float = 0
    seconds: float = 0  # of the work


def tasks_of(pid: int) -> set[int]:
    return {int(task) for task in os.listdir(f"/proc/{pid}/task") + Path(f"/proc/{pid}/task/{pid}/children").read_text().split()}


def pin(tasks: set[int], cores: set[int]) -> None:
    for task in tasks:
        with suppress(ProcessLookupError):
            os.sched_setaffinity(task, cores)


def send_gets(server: Server, placement: Placement, parent: Connection) -> None:
    with suppress(PermissionError):  # Then the probe's own wait for a processor counts too.
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    request, placed, waits = encode(["GET", "probe"]), {server.pid}, []
    with server.client(timeout_s=600) as client:
        client("PING")
        parent.send(None)
        due = time.monotonic()
        while True:
            for _ in range(8):
                time.sleep(max(0, due - time.monotonic()))
                client.socket.send(request)
                client.socket.recv(64)
                answered = time.monotonic()
                # The requests that have become due meanwhile would have waited for the same moment.
                while due <= answered:
                    waits.append(answered - due)
                    due += INTERVAL_S
            if parent.poll():
                break
            if placement.helpers != placement.main_thread:  # A new thread or child inherits the main thread's core.
                tasks = tasks_of(server.pid)
                pin(tasks - placed, placement.helpers)
                placed = tasks
            due = max(due, time.monotonic())  # This delay is not the server's.
    waits.sort()
    parent.send((waits[len(waits) * 99 // 100] * 1000, waits[-1] * 1000))


@contextmanager
def probing_gets(server: Server, other: Server, placement: Placement, linger_s: float) -> Iterator[Waits]:
    """The result is filled in at the end. The probe goes on for `linger_s` after the work."""
    pin(tasks_of(other.pid) | {0}, placement.outside)
    pin(tasks_of(server.pid), placement.helpers)
    pin({server.pid}, placement.main_thread)
    ours, theirs = multiprocessing.Pipe()
    process = multiprocessing.get_context("fork").Process(target=send_gets, args=(server, placement, theirs), daemon=True)
    process.start()
    theirs.close()
    ours.recv()
    waits, began = Waits(), time.monotonic()
    yield waits
    waits.seconds = time.monotonic() - began
    time.sleep(linger_s)
    ours.send(None)
    waits.p99_ms, waits.longest_ms = ours.recv()
    process.join()
    pin(tasks_of(server.pid) | tasks_of(other.pid) | {0}, CORES)
