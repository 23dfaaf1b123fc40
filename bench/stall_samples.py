"""The samples of `bench/stalls --sizes`. Each function runs one command on data of one size, and returns one number."""

import glob
import os
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path

from measure import fine_cpu_s
from stall_cases import PATIENCE_S, READERS, Case
from stall_probe import PLACEMENTS, probing_gets
from support.crowd import Crowd
from support.process import Server
from support.repeaters import BUSY_CLIENTS, BUSY_COMMAND, Repeater, Repeaters
from support.wait import eventually


def rest(server: Server) -> None:
    """Waits until no thread runs. Freeing may follow a reply, and the kernel updates a thread's CPU time when it sleeps."""

    def is_running(path: str) -> bool:
        with suppress(OSError):  # The thread has ended.
            return Path(path).read_text().rpartition(") ")[2].startswith("R")
        return False

    def is_at_rest() -> bool:
        return not any(map(is_running, glob.glob(f"/proc/{server.pid}/task/*/stat")))

    eventually(lambda: is_at_rest() and is_at_rest(), PATIENCE_S, "the server rests", 0.001)


@contextmanager
def repeating(server: Server, commands_of_clients: Sequence[Sequence[Sequence[object]]]) -> Iterator[None]:
    """Each client repeats its commands. They run in another process, so that they do not delay the measurement."""
    repeaters = [Repeater(server, *commands) for commands in commands_of_clients]
    with Repeaters(repeaters) as clients:

        def repeat(_: object) -> None:
            while True:
                clients.receive()
                clients.send()

        clients.send()
        with Crowd(repeat) as crowd:
            yield
            assert not os.waitid(os.P_PID, crowd.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT), "a repeating client has failed"
    eventually(lambda: server.info("stats").get("long_commands_in_progress", "0") == "0", PATIENCE_S, "the commands end", 0.005)
    rest(server)


def busy(server: Server) -> AbstractContextManager[None]:
    return repeating(server, [[BUSY_COMMAND]] * BUSY_CLIENTS)


@contextmanager
def prepared(server: Server, case: Case, size: int) -> Iterator[Callable[[], None]]:
    """Gives a function that runs the command once. The command before it has opened the connection."""
    *before, command = case.commands(size)
    client = Repeater(server, *before or [["PING"]], command)
    with client.socket:
        client.call()
        yield client.call


def cpu_ms(server: Server, case: Case, size: int) -> float:
    with prepared(server, case, size) as call:
        rest(server)
        before_s = fine_cpu_s(server)
        call()
        rest(server)
        return (fine_cpu_s(server) - before_s) * 1000


def duration_ms(server: Server, case: Case, size: int) -> float:
    with prepared(server, case, size) as call:
        began = time.perf_counter()
        call()
        return (time.perf_counter() - began) * 1000


def longest_wait_ms(server: Server, case: Case, size: int) -> float:
    with prepared(server, case, size) as call:
        rest(server)
        with probing_gets(server, server, PLACEMENTS["pinned"]) as waits:
            call()
        return waits.longest_ms


def writes_per_s(server: Server, case: Case, size: int, is_busy: bool, seconds: float) -> float:
    writer = Repeater(server, case.write.format(size=size).split())
    readers = [case.commands(size, reader) for reader in range(READERS)]
    with writer.socket, repeating(server, readers + [[BUSY_COMMAND]] * BUSY_CLIENTS * is_busy):
        writer.call()  # The readers' first commands came before it.
        began = time.perf_counter()
        while (elapsed_s := time.perf_counter() - began) < seconds:
            writer.call()
        return (writer.replies - 1) / elapsed_s
