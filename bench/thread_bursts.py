"""`bench/threads --bursts`. The server is stopped, gets requests on 512 sockets, and continues. So the generator needs no core while the
server works. The serial time is the main thread's CPU time while another thread takes all the work that it can."""

import argparse
import random
import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from measure import name
from support.process import Server
from support.resp import encode

SOCKETS, STRINGS, COLLECTIONS, ELEMENTS = 512, 100_000, 1000, 100
# A read, and a write of the same key.
COMMANDS = {
    "GET": ("GET string:{}", "SET string:{} 0123456789abcdef"),
    "HGETALL": ("HGETALL hash:{}", "HSET hash:{} field:1 value:1"),
    "ZRANGE": ("ZRANGE zset:{} 0 -1 WITHSCORES", "ZADD zset:{} 1.5 member:1"),
    "LRANGE": ("LRANGE list:{} 0 -1", "LSET list:{} 1 element:1"),
}


@dataclass
class Load:
    command: str
    pipeline: int = 1
    write_percent: int = 0

    def request(self, chance: random.Random) -> bytes:
        text = COMMANDS[self.command][chance.randrange(100) < self.write_percent]
        keys = STRINGS if self.command == "GET" else COLLECTIONS
        return b"".join(encode(text.format(chance.randrange(keys)).split()) for _ in range(self.pipeline))


LOADS = [Load("GET"), Load("GET", 16), *(Load(command, 1, writes) for writes in (0, 10) for command in list(COMMANDS)[1:])]


class Subject:
    def __init__(self, binary: str, **options: object) -> None:
        self.server = Server(binary, **options).start()
        self.control = self.server.client()
        self.control.pipeline(("SET", f"string:{i}", "0123456789abcdef") for i in range(STRINGS))
        for command, key, element in (
            ("HSET", "hash", "field:# value:#"),
            ("ZADD", "zset", "#.5 member:#"),
            ("RPUSH", "list", "element:#"),
        ):
            words = " ".join(element.replace("#", str(i)) for i in range(ELEMENTS)).split()
            self.control.pipeline((command, f"{key}:{i}", *words) for i in range(COLLECTIONS))
        self.clients = [self.server.client() for _ in range(SOCKETS)]
        for client in self.clients:
            client("PING")

    def main_thread_us(self) -> float:
        return int(Path(f"/proc/{self.server.pid}/schedstat").read_text().split()[0]) / 1000

    def elapsed_us(self) -> float:
        """The time in which the event loop was not asleep."""
        return float(self.control.info("stats")["eventloop_duration_sum"])

    def burst(self, requests: list[bytes], clock: Callable[["Subject"], float]) -> float:
        before = clock(self)
        self.server.stop()
        time.sleep(0.002)
        for client, request in zip(self.clients, requests):
            client.send_raw(request)
        self.server.cont()
        time.sleep(0.04)
        for client in self.clients:
            assert client.socket.recv(1 << 16)[:1] in (b"$", b"*", b":", b"+")
        return clock(self) - before


def run(ours: str, peer: str, options: argparse.Namespace) -> None:
    subjects = [
        (Subject(ours), Subject.elapsed_us),
        (Subject(ours, io_threads=2), Subject.elapsed_us),
        (Subject(ours, io_threads=2, io_threads_always_active="yes"), Subject.main_thread_us),
        (Subject(peer, io_threads=2), Subject.main_thread_us),
    ]
    print(f"Microseconds per request. A is {name(ours)}, B is {name(peer)}.\n")
    print("| read | pipeline | writes | one thread | two threads | gain | serial | over GET's | B, main thread | serial over that |")
    print("| --- " * 10 + "|")
    chance, serial_of_get = random.Random(1), 0.0
    for load in LOADS:
        samples = []
        for _ in range(3 * options.rounds):
            requests = [load.request(chance) for _ in range(SOCKETS)]
            samples.append([subject.burst(requests, clock) / SOCKETS / load.pipeline for subject, clock in subjects])
        one, two, serial, of_peer = (float(statistics.median(column)) for column in zip(*samples))
        serial_of_get = serial_of_get or serial
        cells = (one, two, one / two, serial, serial / serial_of_get, of_peer, serial / of_peer)
        print(f"| {load.command} | {load.pipeline} | {load.write_percent} % | {' | '.join(f'{cell:.2f}' for cell in cells)} |", flush=True)
