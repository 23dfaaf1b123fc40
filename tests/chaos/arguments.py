"""Turns a template of commands.py into commands: makes its choices, and draws its keys and values."""

import re
import time

from support.samples import SAMPLES

# A time to live is either so short that it runs out during an event, or longer than any run.
LONG_MS = 30 * 86_400_000
DATABASES = 4
SCRATCH_DATABASES = (2, 3)

_TYPES = ("string", "number", "fraction", "bits", "hll", "list", "queue", "set", "hash", "zset", "ranking", "words", "geo", "stream", "feed", "array")  # fmt: skip
_TYPES += tuple(sample.KEY for sample in SAMPLES)
_INNERMOST_CHOICE = re.compile(r"\(([^()\[\]]*)\)|\[([^()\[\]]*)\]")

CALL = "return redis.call(unpack(ARGV))"
CALLER_LIBRARY = "#!lua name=caller\nredis.register_function('call', function(keys, args) return redis.call(unpack(args)) end)"
_SCRIPTS = (
    "local v = redis.call('DUMP', KEYS[1]) if v then return redis.call('RESTORE', KEYS[2], ARGV[1], v, 'REPLACE') end",
    "redis.call('DEL', KEYS[2]) redis.call('COPY', KEYS[1], KEYS[2]) redis.call('PEXPIRE', KEYS[1], ARGV[1]) return 1",
    "redis.call('PEXPIRE', KEYS[1], ARGV[1]) if math.random(2) == 1 then error('after a write') end return redis.call('PERSIST', KEYS[2])",
)


def library(name, version=0):
    return f"#!lua name={name}\nredis.register_function('{name}_version', function() return {version} end)"


class Payloads:
    """What RESTORE and FUNCTION RESTORE are given. They come from a server, which is left empty."""

    def __init__(self, server):
        server.call("SET", "payload", "restored " * 5)
        self.value = server.call("DUMP", "payload")
        server.call("FUNCTION", "LOAD", library("first"))
        self.libraries = server.call("FUNCTION", "DUMP")
        server.call("DEL", "payload")
        server.call("FUNCTION", "FLUSH")


class Arguments:
    """The arguments of one template. The names of all its keys begin with `prefix`."""

    def __init__(self, chance, prefix, payloads, databases, timeout_ms):
        self._chance, self._prefix, self._payloads = chance, prefix, payloads
        self._databases, self._timeout_ms = databases, timeout_ms
        self._first = chance.choice((0, 0, 1))
        self._any = chance.choice(_TYPES)
        self._group = chance.choice(("g", "g", "h"))

    def commands(self, template):
        while (chosen := _INNERMOST_CHOICE.sub(self._choose, template)) != template:
            template = chosen
        return [[value for word in command.split() for value in self._values(word)] for command in template.split(";")]

    def _choose(self, match):
        if match[1] is not None:
            return self._chance.choice(match[1].split("|"))
        return self._chance.choice(match[2].split("|")) if self._chance.random() < 0.5 else ""

    def _values(self, word):
        if word[0] != "$" or word == "$":
            return [word]
        name = word[1:].removesuffix("2")
        if name in _TYPES or name == "any":
            return [f"{self._prefix}{self._any if name == 'any' else name}:{(self._first + word.endswith('2')) % 2}"]
        value = getattr(self, f"_draw_{name}")()
        return value if isinstance(value, list) else [value]

    def _count(self):
        return 140 if self._chance.random() < 0.01 else self._chance.randint(1, 3)

    def _draw_member(self):
        return self._chance.choice(("a", "b", "c", "d", "1", "2", "-70000", "m" * 70))

    def _draw_members(self):
        count = self._count()
        return [self._draw_member() for _ in range(count)] if count < 10 else list(range(count))

    def _draw_pairs(self):
        """Fields and values of a hash, or scores and members."""
        return [word for number in range(self._count()) for word in (number, self._draw_member() if number < 3 else number)]

    def _draw_value(self):
        if self._chance.random() < 0.003:
            return self._chance.randbytes(20_000)
        return self._chance.choice((b"", b"\x00\xff\r\n", "v" * 100, self._chance.randrange(10**6), f"v{self._chance.randrange(10**6)}"))

    def _draw_document(self):
        numbers = ",".join(map(str, range(self._count() * 7)))
        return f'{{"list":[{numbers}],"n":{self._draw_small()},"in":{{"list":[],"n":0.5,"on":true,"text":"{self._draw_member()}"}}}}'

    def _draw_small(self):
        return self._chance.randrange(12)

    def _draw_float(self):
        return self._chance.choice(("0.1", "-2.5", "3", "1e3", "0.333333333333"))

    def _draw_lex(self):
        return self._chance.choice(("[a", "(c"))

    def _draw_place(self):
        return [f"{self._chance.uniform(12, 15):.4f}", f"{self._chance.uniform(37, 39):.4f}"]

    def _draw_ms(self):
        return self._chance.randint(1, 400) if self._chance.random() < 0.35 else LONG_MS + self._chance.randrange(LONG_MS)

    def _draw_seconds(self):
        return self._draw_ms() // 1000 + 1

    def _draw_at_ms(self):
        return 1000 if self._chance.random() < 0.1 else int(time.time() * 1000) + self._draw_ms()

    def _draw_at_seconds(self):
        return self._draw_at_ms() // 1000

    def _draw_timeout(self):
        return self._timeout_ms / 1000

    def _draw_timeout_ms(self):
        return self._timeout_ms

    def _draw_id(self):
        return f"1-{int(self._chance.expovariate(0.25))}"

    def _draw_next_id(self):
        return f"{int(time.time() * 1000) + 100}-0"

    def _draw_group(self):
        return self._group

    def _draw_consumer(self):
        return self._chance.choice(("alice", "bob"))

    def _draw_database(self):
        return self._chance.randrange(self._databases)

    def _draw_scratch(self):
        return self._chance.choice(SCRATCH_DATABASES)

    def _draw_payload(self):
        return self._payloads.value

    def _draw_libraries(self):
        return self._payloads.libraries

    def _draw_library_name(self):
        return ("first", "second")[self._first]

    def _draw_library(self):
        return library(self._draw_library_name(), self._draw_small())

    def _draw_script(self):
        return self._chance.choice(_SCRIPTS)
