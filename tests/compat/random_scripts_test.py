"""Runs the same random Lua programs on two servers and compares what they answer, what they notify, and what the servers hold
afterwards. Some run within MULTI ... EXEC, some by their digest, some only to read. A round that differs is run again with ever
fewer programs and lines, and printed as commands for cases/. The same seed gives the same programs.
"""

import hashlib
import os
import random
import sys
import time

import pytest

from compat.generator import Unit
from compat.lua_programs import Programs
from compat.normalise import show
from compat.pair import Pair
from compat.random_commands import ROUND_SETTINGS, Tester
from compat.shrinking import shortest
from support.resp import ProtocolViolation

SETTINGS = ROUND_SETTINGS | {"rounds": 30, "programs": 50}

KEYS = [b"s1", b"l1", b"t1", b"h1", b"z1", b"x1"]


class Script(Unit):
    """A unit that runs one program."""

    __slots__ = ("lines", "command", "rest", "in_transaction")

    def __init__(self, lines, command, rest, in_transaction):
        self.lines, self.command, self.rest, self.in_transaction = lines, command, rest, in_transaction
        code = "\n".join(lines).encode("latin-1")
        commands = [[command, code, *rest]]
        if command.startswith(b"EVALSHA"):
            commands = [[b"SCRIPT", b"LOAD", code], [command, hashlib.sha1(code).hexdigest().encode(), *rest]]
        if in_transaction:
            commands = [[b"MULTI"], *commands, [b"INCR", b"s1"], [b"EXEC"]]
        super().__init__(commands)

    def with_lines(self, lines):
        return Script(lines, self.command, self.rest, self.in_transaction)


def units_of(seed, count):
    """The programs of one round."""
    draw = random.Random(seed)
    programs = Programs(draw)
    # What scripts have set in libraries lasts as long as the interpreter.
    units = [Unit([[b"SCRIPT", b"FLUSH"]])]
    for _ in range(count):
        command = draw.choice([b"EVAL"] * 8 + [b"EVAL_RO", b"EVALSHA"])
        keys = draw.sample(KEYS, 2)
        rest = (b"2", *keys, draw.choice((b"m1", b"7", b"")), draw.choice((b"x" * 70, b"1.5", b"a b")))
        units.append(Script(programs.program(), command, rest, draw.random() < 0.1))
    return units


def with_fewer_lines(units, tester, protocol, deadline):
    """Leaves out lines of the programs that still differ without them."""
    for at, unit in enumerate(units):
        if isinstance(unit, Script) and len(unit.lines) > 2:
            head, *lines = unit.lines

            def differs(fewer):
                return tester.difference(protocol, units[:at] + [unit.with_lines([head, *fewer])] + units[at + 1 :], {})

            units[at] = unit.with_lines([head, *shortest(lines, differs, deadline)])
    return units


class ScriptTester(Tester):
    def difference(self, protocol, units, settings):
        try:
            return super().difference(protocol, units, settings)
        except ProtocolViolation as error:
            return f"a reply that is none: {error}", None


@pytest.mark.seeded
@pytest.mark.long_form(15, rounds=None, seconds=900, programs=100)
def test_programs(options):
    seed = options.seed if options.seed is not None else random.SystemRandom().randrange(1 << 32)
    print(f"seed {seed}", flush=True)
    # Redis 7.0 writes some doubles with one more digit. Only a long run returns such a double from a script.
    reference = options.reference if options.rounds else os.environ.get("TESSERA_REDIS_7_2", options.reference)
    tester = ScriptTester(Pair(options.server, reference, {"enable-debug-command": "yes"}))
    start = time.monotonic()
    rounds = failures = 0
    while (rounds < options.rounds) if options.rounds else (time.monotonic() < start + options.seconds):
        number = options.first + rounds
        rounds += 1
        protocol = 2 + number % 2
        units = units_of(f"{seed}/{number}", options.programs)
        found = tester.difference(protocol, units, {})
        if not found:
            continue
        failures += 1
        deadline = time.monotonic() + options.shrink_seconds
        units = shortest(units, lambda fewer: tester.difference(protocol, fewer, {}), deadline)
        units = with_fewer_lines(units, tester, protocol, deadline)
        found = tester.difference(protocol, units, {}) or found
        print(f"\nround {number}, RESP{protocol}: {found[0]}\n  shortest sequence:")
        for unit in units[-10:]:
            print("    " + ("\n    ".join(unit.lines[1:]) if isinstance(unit, Script) else show(unit.commands[0])))
        sys.stdout.flush()
        if failures >= options.failures:
            break
    print(f"{rounds} rounds of {options.programs} programs in {time.monotonic() - start:.0f} s; {failures} rounds differ")
    assert not failures
