"""Runs the programs of lua_grammar.py on two servers and compares the replies exactly. Every tenth program runs as a function, and
every second batch uses RESP3. A program that differs is shrunk and printed with both replies. The settings `seed`, `first=N` and
`programs=1` repeat program N.
"""

import random
import re
import time

import pytest

from compat.lua_grammar import PRELUDE, Generator
from compat.pair import exchange
from compat.shrinking import shortest
from support.process import Server
from support.resp import encode, parse_frame

SETTINGS = {
    "seed": 1,
    "first": 0,  # number of the first program
    "programs": 3000,
    "failures": 5,  # how many differing programs are printed
}

BATCH = 50
END = b"end of the batch"
ADDRESS_IN_ERROR = re.compile(rb"(\n-ERR function: )0x[0-9a-f]+")  # it differs between any two processes


def protocol_of(number):
    return 2 + number // BATCH % 2


def commands_of(number, lines):
    code = "\n".join([PRELUDE, *lines])
    if number % 10 == 9:
        library = f"#!lua name=random\nredis.register_function('run', function() {code}\nend)"
        return [["FUNCTION", "LOAD", "REPLACE", library], ["FCALL", "run", 0]]
    return [["EVAL", code, 0]]


class Servers:
    def __init__(self, binaries):
        self.servers = [Server(binary).start() for binary in binaries]
        self.clients = [server.client() for server in self.servers]

    def run(self, protocol, programs):
        """For each server, the replies to each program. `programs` maps a program's number to its lines."""
        groups = [commands_of(number, lines) for number, lines in programs.items()]
        commands = [["HELLO", protocol], *(command for group in groups for command in group), ["SCRIPT", "FLUSH"], ["ECHO", END]]
        blocks = exchange([client.socket for client in self.clients], b"".join(map(encode, commands)), END + b"\r\n", timeout_s=120)
        return [self._split(ADDRESS_IN_ERROR.sub(rb"\1", block), groups) for block in blocks]

    @staticmethod
    def _split(block, groups):
        _, position = parse_frame(block)
        replies = []
        for group in groups:
            frames = []
            for _ in group:
                frame, position = parse_frame(block, position)
                frames.append(frame)
            replies.append(frames)
        assert block[position:] == b"+OK\r\n$%d\r\n%s\r\n" % (len(END), END), f"surplus replies: {block[position:][:300]}"
        return replies

    def difference(self, number, lines):
        (ours,), (theirs,) = self.run(protocol_of(number), {number: lines})
        return first_difference(ours, theirs)


def first_difference(ours, theirs):
    """The first innermost parts of two replies that differ, or None."""
    if ours == theirs:
        return None
    if isinstance(ours, tuple) and ours[0] == theirs[0] and isinstance(ours[1], list) and isinstance(theirs[1], list):
        return first_difference(ours[1], theirs[1])
    if isinstance(ours, list):
        return next(filter(None, map(first_difference, ours, theirs)), (ours, theirs))
    return ours, theirs


def report(servers, number, lines, found):
    seeding, *middle, ending = lines
    if servers.difference(number, [seeding, ending]):
        middle = []
    else:
        middle = shortest(middle, lambda fewer: servers.difference(number, [seeding, *fewer, ending]), time.monotonic() + 30)
    lines = [seeding, *middle, ending]
    alone = servers.difference(number, lines)
    print(f"\nprogram {number} differs{'' if alone else ', but only after the programs before it'}:")
    print("".join(f"    {line}\n" for line in lines), end="")
    for name, reply in zip(("server", "reference"), alone or found):
        print(f"  {name:9} {str(reply)[:1500]}", flush=True)


@pytest.mark.release
@pytest.mark.seeded
@pytest.mark.against("redis-7.2")
@pytest.mark.long_form(3, programs=100_000)
def test_programs(options):
    servers = Servers([options.server, options.reference])
    differing, completed = [], 0
    end = options.first + options.programs
    for first in range(options.first, end, BATCH):
        numbers = range(first, min(first + BATCH, end))
        programs = {number: Generator(random.Random(f"{options.seed}/{number}")).program() for number in numbers}
        try:
            replies = servers.run(protocol_of(first), programs)
        except Exception:
            print(f"programs {numbers[0]} to {numbers[-1]} got no proper replies", flush=True)
            raise
        for number, ours, theirs in zip(numbers, *replies):
            assert not any(kind == "-" and b"Error compiling" in text for kind, text in theirs), f"program {number}: {theirs}"
            completed += theirs[-1][0] != "-"
            if found := first_difference(ours, theirs):
                differing.append(number)
                if len(differing) <= options.failures:
                    report(servers, number, programs[number], found)
    print(f"seed {options.seed}: {options.programs} programs, {completed} ran to their end, {len(differing)} differ")
    # A mistake in the grammar that ends most programs early would hide every difference.
    assert options.programs < 100 or completed > 0.8 * options.programs, "too few programs ran to their end"
    assert not differing
