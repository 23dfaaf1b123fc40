"""The clients whose waits bench/stalls reports. Each is a process, so that the work of the benchmark does not delay it."""

import multiprocessing
import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path

from support.process import Server
from support.resp import encode

INTERVAL_S = 0.00025
LINGER_S = 0.05  # Freeing may follow a reply.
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


@dataclass
class Stall:
    cpu_ms: float = 0
    wait_ms: float = 0


@contextmanager
def probing(probe: Callable[[Connection], dict[str, float]], result: object) -> Iterator[None]:
    """The probe sends a message when it is ready, and returns when it can read one. It returns the fields of `result`."""

    def run() -> None:
        with suppress(PermissionError):  # Then the probe's own wait for a processor counts too.
            os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
        theirs.send(probe(theirs))

    ours, theirs = multiprocessing.Pipe()
    process = multiprocessing.get_context("fork").Process(target=run, daemon=True)
    process.start()
    theirs.close()
    ours.recv()
    yield
    ours.send(None)
    vars(result).update(ours.recv())
    process.join()


def loop_cpu_ms(pid: int) -> float:
    """The kernel updates this when the thread sleeps and at each timer tick, so a difference can be one tick too large."""
    with open(f"/proc/{pid}/task/{pid}/schedstat") as file:
        return int(file.read().split()[0]) / 1e6


def send_pings(server: Server, parent: Connection) -> dict[str, float]:
    """It follows a server that restarts."""
    longest = Stall()
    parent.send(None)
    while not parent.poll(0.001):
        try:
            with server.client(timeout_s=600) as client:
                pid = int(client.info("server")["process_id"])
                while not parent.poll(0.001):
                    cpu_ms, began = loop_cpu_ms(pid), time.monotonic()
                    client("PING")
                    longest.cpu_ms = max(longest.cpu_ms, loop_cpu_ms(pid) - cpu_ms)
                    longest.wait_ms = max(longest.wait_ms, (time.monotonic() - began) * 1000)
        except OSError:
            continue
    return vars(longest)


@contextmanager
def probing_pings(server: Server) -> Iterator[Stall]:
    """The result is filled in at the end."""
    stall = Stall()
    with probing(partial(send_pings, server), stall):
        time.sleep(LINGER_S)
        yield stall
        time.sleep(LINGER_S)


def tasks_of(pid: int) -> set[int]:
    return {int(task) for task in os.listdir(f"/proc/{pid}/task") + Path(f"/proc/{pid}/task/{pid}/children").read_text().split()}


def pin(tasks: set[int], cores: set[int]) -> None:
    for task in tasks:
        with suppress(ProcessLookupError):
            os.sched_setaffinity(task, cores)


def send_gets(server: Server, placement: Placement, parent: Connection) -> dict[str, float]:
    """A small GET is due every INTERVAL_S."""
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
    return {"p99_ms": waits[len(waits) * 99 // 100] * 1000, "longest_ms": waits[-1] * 1000}


@contextmanager
def probing_gets(server: Server, other: Server, placement: Placement, linger_s: float = LINGER_S) -> Iterator[Waits]:
    """The result is filled in at the end. The probe goes on for `linger_s` after the work."""
    pin(tasks_of(other.pid) | {0}, placement.outside)
    pin(tasks_of(server.pid), placement.helpers)
    pin({server.pid}, placement.main_thread)
    waits = Waits()
    with probing(partial(send_gets, server, placement), waits):
        began = time.monotonic()
        yield waits
        waits.seconds = time.monotonic() - began
        time.sleep(linger_s)
    pin(tasks_of(server.pid) | tasks_of(other.pid) | {0}, CORES)
