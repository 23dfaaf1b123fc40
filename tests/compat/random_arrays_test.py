"""Random commands on arrays, to Tessera and to Redis 8.8, whose path TESSERA_REDIS_8 says: every reply must be the same, and what
one of them dumps at the end the other restores to the same array. A round that differs is run again with fewer and fewer commands,
and printed. The same seed gives the same commands."""

import random
import time

import pytest

from compat.pair import Pair
from compat.shrinking import shortest

SETTINGS = {"seed": 1, "rounds": 400}

LAST = 2**64 - 2
SHRINKING_S = 60
WORDS = [
    "",
    "x",
    "7",
    "-7",
    "3.5",
    "3.0",
    "007",
    "1e3",
    "apple",
    "Banana",
    "banana split",
    "x" * 70,
    "y" * 900,
    2**61,
    -(2**63),
    "0.1",
    "1e-7",
    "12345678",
]


class Arguments:
    """Of one round: its indexes lie dense, spread, or at the end of the range."""

    def __init__(self, chance):
        self.chance = chance
        self.spread = chance.choice([6, 70, 300, 5000, 2**40])
        self.base = chance.choice([0, 0, 0, LAST - self.spread])

    def index(self):
        if self.chance.random() < 0.02:
            return self.chance.choice([0, LAST, LAST + 1, "-1", "x", "+1", "01"])
        return self.base + self.chance.randrange(self.spread + 1)

    def near(self, index):
        return index if isinstance(index, str) else max(0, index + self.chance.randint(-80, 80))

    def range(self):
        index = self.index()
        return index, self.near(index)

    def values(self, most=6):
        if self.chance.random() < 0.05:
            most = 200
        return [
            self.chance.choice(WORDS) if self.chance.random() < 0.5 else self.chance.randint(-300, 300)
            for _ in range(self.chance.randint(1, most))
        ]

    def command(self):
        chance = self.chance
        key = chance.choice("aaab")
        search = [
            chance.choice(["EXACT", "MATCH", "GLOB", "RE"]),
            chance.choice(["7", "an", "BAN", "*an*", "^[0-9]+$", "a|7", "x{3}", "\\d", "(", ""]),
        ]
        commands = [
            (5, lambda: ["ARSET", key, self.index(), *self.values()]),
            (3, lambda: ["ARMSET", key, *(w for v in self.values() for w in (self.index(), v))]),
            (4, lambda: ["ARINSERT", key, *self.values()]),
            (4, lambda: ["ARRING", key, chance.choice([1, 2, 3, 5, 8, 60, 200]), *self.values()]),
            (1, lambda: ["ARSEEK", key, self.index()]),
            (2, lambda: ["ARDEL", key, *(self.index() for _ in range(chance.randint(1, 4)))]),
            (1, lambda: ["ARDELRANGE", key, *self.range(), *self.range()]),
            (1, lambda: ["ARGET", key, self.index()]),
            (1, lambda: ["ARMGET", key, self.index(), self.index()]),
            (2, lambda: ["ARGETRANGE", key, *self.range()]),
            (2, lambda: ["ARSCAN", key, *self.range(), *chance.choice([[], ["LIMIT", chance.randint(0, 5)]])]),
            (3, lambda: ["ARLASTITEMS", key, chance.choice([0, 1, 3, 10, 1000]), *chance.choice([[], ["REV"]])]),
            (3, lambda: [chance.choice(["ARLEN", "ARCOUNT", "ARNEXT", "ARNEXT", "TYPE", "OBJECT ENCODING"]), key]),
            (2, lambda: ["AROP", key, *self.range(), chance.choice(["SUM", "MIN", "MAX", "AND", "OR", "XOR", "USED"])]),
            (1, lambda: ["AROP", key, *self.range(), "MATCH", *self.values(1)]),
            (2, lambda: ["ARGREP", key, *chance.choice([self.range(), "-+", "+-"]), *search,
                         *chance.choice([[], ["NOCASE"], ["WITHVALUES"], ["LIMIT", 2], ["MATCH", "a", "AND"], ["EXACT", 7]])]),
            (0.3, lambda: [chance.choice(["DEL", "UNLINK"]), key]),
            (0.3, lambda: ["COPY", key, chance.choice("ab"), "REPLACE"]),
            (0.2, lambda: ["DEBUG", "RELOAD"]),
        ]  # fmt: skip
        command = chance.choices([make for _, make in commands], [weight for weight, _ in commands])[0]()
        return command[0].split() + [str(word) for word in command[1:]]


def ask(client, command):
    client.send(*command)
    return client.read_frame()


def contents(client, key):
    ends = [client(*command) for command in (["ARNEXT", key], ["ARLEN", key])]
    return ends, client("ARSCAN", key, 0, LAST), client("ARSCAN", key, LAST, 0)


def difference(pair, protocol, commands):
    """What differs, as text, or None."""
    clients = pair.connect(protocol)
    try:
        for client in clients:
            client("FLUSHALL")
        for command in commands:
            if command[0] == "ARLASTITEMS":  # Redis 8.8 stops after as many indexes as the array has values
                command = [*command[:2], min(int(command[2]), clients[1]("ARCOUNT", command[1])), *command[3:]]
            replies = [ask(client, command) for client in clients]
            if replies[0] != replies[1]:
                return f"{command}\n    A {str(replies[0])[:300]}\n    B {str(replies[1])[:300]}"
        for key in "ab":
            held = [contents(client, key) for client in clients]
            if held[0] != held[1]:
                return f"{key} holds something else"
            payloads = [client("DUMP", key) for client in clients]
            for client, payload in zip(clients, reversed(payloads)):
                if payload is None:
                    continue
                client.ok("RESTORE", "c", 0, payload, "REPLACE")
                if contents(client, "c") != held[0]:
                    return f"the other's DUMP of {key} is not the same array here"
        return None
    finally:
        for client in clients:
            client.close()


@pytest.mark.release
@pytest.mark.against("redis-8")
def test_random_commands(options):
    pair = Pair(options.server, options.reference, {"enable-debug-command": "yes"})
    for number in range(options.rounds):
        chance = random.Random(f"{options.seed}/{number}")
        arguments = Arguments(chance)
        protocol = chance.choice([2, 3])
        commands = [arguments.command() for _ in range(chance.randint(5, 80))]
        if difference(pair, protocol, commands) is None:
            continue
        commands = shortest(commands, lambda fewer: difference(pair, protocol, fewer) is not None, time.monotonic() + SHRINKING_S)
        print(f"round {number} of seed {options.seed} differs (RESP{protocol}):")
        for command in commands:
            print("    " + " ".join(repr(word) if not word or " " in word else word for word in command)[:500])
        pytest.fail(str(difference(pair, protocol, commands)))
