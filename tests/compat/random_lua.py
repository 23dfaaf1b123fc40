#!/usr/bin/env python3
"""Runs the programs of lua_grammar.py on two servers and compares the replies exactly. Every tenth program runs as a function, and
every second batch uses RESP3. A program that differs is shrunk and printed with both replies. `--seed S --first N --programs 1`
repeats program N.

The reference is the Redis 7.2 that TESSERA_REDIS_7_2 or --reference names. Without one, the test is skipped.
"""

import argparse
import os
import random
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), ".."))
from lua_grammar import PRELUDE, Generator
from pair import exchange
from shrinking import shortest
from support.process import Server, dump_logs
from support.resp import encode, parse_frame
from support.scenario import add_server_options, resolve

BATCH = 50
END = b"end of the batch"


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
        return [self._split(block, groups) for block in blocks]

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


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_server_options(parser)
    parser.set_defaults(reference=os.environ.get("TESSERA_REDIS_7_2"))
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--first", type=int, default=0, help="number of the first program")
    parser.add_argument("--programs", type=int, default=2000)
    parser.add_argument("--failures", type=int, default=5, help="how many differing programs are printed")
    options = parser.parse_args()
    if not options.reference:
        print("skipped: TESSERA_REDIS_7_2 names no server")
        sys.exit(77)
    servers = Servers([resolve(options.server), resolve(options.reference)])
    differing, completed = [], 0
    end = options.first + options.programs
    for first in range(options.first, end, BATCH):
        numbers = range(first, min(first + BATCH, end))
        programs = {number: Generator(random.Random(f"{options.seed}/{number}")).program() for number in numbers}
        try:
            replies = servers.run(protocol_of(first), programs)
        except Exception:
            print(f"programs {numbers[0]} to {numbers[-1]} got no proper replies", flush=True)
            dump_logs()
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
    sys.exit(1 if differing else 0)


if __name__ == "__main__":
    main()
