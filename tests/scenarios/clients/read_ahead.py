"""Clients whose requests have all arrived when the server polls. Their sockets are read before the first request is executed."""

import argparse
import random
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from support.process import Server
from support.resp import Client, encode
from support.scenario import contains, equal
from support.wait import eventually

THREADS = ({}, {"io_threads": 2, "io_threads_always_active": "yes"})


def is_stopped(server: Server) -> bool:
    with open(f"/proc/{server.pid}/stat") as file:
        return file.read().rsplit(") ", 1)[1].startswith("T")


@contextmanager
def in_one_turn(server: Server) -> Iterator[None]:
    server.stop()
    eventually(lambda: is_stopped(server), 20, "the server stands still")
    try:
        yield
    finally:
        server.cont()


def known_clients(server: Server, count: int) -> list[Client]:
    clients = [server.client() for _ in range(count)]
    for client in clients:
        equal(client("PING"), b"PONG")
    return clients


@pytest.mark.extended
def test_each_gets_its_own_replies(options: argparse.Namespace) -> None:
    """Pipelines of many lengths and values of many sizes, cut anywhere."""
    draw = random.Random(1)
    for threads in THREADS:
        server = Server(options.server, **threads).start()
        clients = known_clients(server, 40)
        for _ in range(10):
            plans = []
            for number in range(len(clients)):
                size, count = draw.choice([(1, 1), (10, 8), (10, 32), (10, 33), (10, 100), (5000, 3), (30_000, 1)])
                values = [draw.randbytes(size) for _ in range(count)]
                requests = b"".join(
                    encode(["SET", f"{number}:{i}", value]) + encode(["GET", f"{number}:{i}"]) for i, value in enumerate(values)
                )
                cut = draw.randrange(1, len(requests))
                plans.append((values, requests[:cut], requests[cut:]))
            for part in (1, 2):
                with in_one_turn(server):
                    for client, plan in zip(clients, plans):
                        client.send_raw(plan[part])
                equal(server.call("PING"), b"PONG")
            for client, (values, *_) in zip(clients, plans):
                equal([client.read() for _ in range(2 * len(values))], [reply for value in values for reply in (b"OK", value)])


def test_who_was_read_beside_an_endless_script_is_answered(options: argparse.Namespace) -> None:
    for threads in THREADS:
        server = Server(options.server, busy_reply_threshold=50, **threads).start()
        script, *others = known_clients(server, 20)
        equal(script("PING"), b"PONG")
        with in_one_turn(server):
            script.send("EVAL", "while true do end", 0)
            for client in others:
                client.send("GETDEL", "key")  # an I/O thread would execute a GET before the script
        replies = [client.read() for client in others]
        assert any(replies) and all(reply is None or reply.startswith(b"BUSY ") for reply in replies), replies
        equal(others[0]("SCRIPT", "KILL"), b"OK")
        contains(script.read().decode(), "Script killed by user")
        for client in others:
            equal(client("ECHO", "next"), b"next")


def test_who_is_killed_after_being_read_writes_nothing(options: argparse.Namespace) -> None:
    for threads in THREADS:
        server = Server(options.server, **threads).start()
        killer, *others = known_clients(server, 20)
        equal(killer("PING"), b"PONG")
        with in_one_turn(server):
            killer.send_raw(encode(["CLIENT", "KILL", "TYPE", "normal"]) + encode(["DBSIZE"]))
            for number, client in enumerate(others):
                client.send("SET", number, "value")
        killer.read()
        written_before = killer.read()
        assert written_before < len(others), "all were heard before they were killed"
        equal(killer("DBSIZE"), written_before)
