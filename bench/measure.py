"""What the comparing programs of this folder measure a server process with."""

import os
import re
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TypeVar

from support.process import Server
from support.resp import Client, encode
from support.slots import SLOTS
from support.wait import eventually

Result = TypeVar("Result")
TICK_S = 1 / os.sysconf("SC_CLK_TCK")


def cpu_s(server):
    """User and system time of the whole process, in ticks of the clock."""
    with open(f"/proc/{server.pid}/stat") as file:
        fields = file.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) * TICK_S


def fine_cpu_s(server):
    """Time on a processor of all threads, in nanoseconds as the scheduler counts them."""
    total = 0
    for thread in os.listdir(f"/proc/{server.pid}/task"):
        try:
            with open(f"/proc/{server.pid}/task/{thread}/schedstat") as file:
                total += int(file.read().split()[0])
        except FileNotFoundError:  # The thread has ended.
            pass
    return total / 1e9


def stolen_s() -> float:
    """For which the host has given this machine's processors to others."""
    with open("/proc/stat") as file:
        return int(file.readline().split()[8]) * TICK_S


def undisturbed(measure: Callable[[], Result], tries: int = 10) -> Result:
    """What `measure` returns when the host has taken less than a hundredth away meanwhile, or after so many tries."""
    for _ in range(tries):
        stolen, began = stolen_s(), time.monotonic()
        value = measure()
        if stolen_s() - stolen < (time.monotonic() - began) / 100:
            break
    return value


@contextmanager
def on_another_machine() -> Iterator[None]:
    """This thread stands for one: it need not wait for its processor, the last."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {max(before)})
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    try:
        yield
    finally:
        os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
        os.sched_setaffinity(0, before)


def waits_ms(client: Client, key: str, over: Callable[[int], bool], pause_s: float = 0.0002) -> list[float]:
    """Of GETs with a pause between them, until `over` says so of their number."""
    waits: list[float] = []
    while not over(len(waits)):
        time.sleep(pause_s)
        asked = time.perf_counter()
        client("GET", key)
        waits.append((time.perf_counter() - asked) * 1000)
    return waits


def resident_bytes(server):
    with open(f"/proc/{server.pid}/status") as file:
        return next(int(line.split()[1]) * 1024 for line in file if line.startswith("VmRSS"))


def latencies(server, *arguments):
    """Of 10,000 requests by four clients, in milliseconds: the slowest hundredth and thousandth, and the longest."""
    command = ["redis-benchmark", "-p", str(server.port), "-c", "4", "-n", "10000", *arguments]
    output = subprocess.run(command, stdout=subprocess.PIPE, check=True, text=True).stdout
    steps = [(float(share), float(ms)) for share, ms in re.findall(r"([\d.]+)% <= ([\d.]+) milliseconds \(cumulative", output)]
    return next(ms for share, ms in steps if share >= 99), next(ms for share, ms in steps if share >= 99.9), steps[-1][1]


def fill(server: Server, first: int, end: int, value: bytes) -> None:
    """Sets the keys that `redis-benchmark -r` draws, in whole thousands."""
    request = encode(["MSET", *(word for i in range(1000) for word in (b"key:#########%03d" % i, value))])
    with server.client(timeout_s=120) as client:
        for thousand in range(first // 1000, -(-end // 1000)):
            client.send_raw(request.replace(b"#########", b"%09d" % thousand))
            assert client.read() == b"OK"


def start_primaries(binary: str, size: int) -> list[Server]:
    """Starts a cluster of primaries with the default node timeout, and waits until all nodes know each other."""
    servers = [Server(binary, cluster_enabled="yes", cluster_node_timeout=15000).launch() for _ in range(size)]
    for server in servers:
        server.wait_until_ready()
    for i, server in enumerate(servers):
        server.call("CLUSTER", "ADDSLOTSRANGE", SLOTS * i // size, SLOTS * (i + 1) // size - 1)
    for server in servers[1:]:
        servers[0].call("CLUSTER", "MEET", "127.0.0.1", server.port, server.port + 10000)

    def joined() -> bool:
        info = (server.call("CLUSTER", "INFO") for server in servers)
        return all(b"cluster_state:ok" in text and b"cluster_known_nodes:%d\r" % size in text for text in info)

    eventually(joined, 300, f"{size} nodes know each other", interval_s=1)
    return servers


def version(binary):
    output = subprocess.run([binary, "--version"], stdout=subprocess.PIPE, text=True).stdout
    return next((word for word in output.split() if word.startswith("v=")), "v=?")[2:]


def pinned(core):
    return ["taskset", "-c", str(core)]


def name(binary):
    return f"{os.path.basename(binary)} {version(binary)}"
