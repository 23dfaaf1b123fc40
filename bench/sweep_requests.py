"""Turns the templates of sweep_cases.py into requests.

A template is a command line, or several that are separated by semicolons. A word that begins with $ is a name in WORDS. The words in
square brackets are repeated $n times, for consecutive elements.
"""

import itertools
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from support.resp import encode

REPEATS_MAX = 50
FIRST_ID_MS = 1_700_000_000_000


@dataclass(frozen=True)
class Size:
    keys: int
    elements: int = 1
    value_bytes: int = 12

    def __str__(self) -> str:
        elements = f"{self.elements:,} × " if self.elements > 1 else ""
        return f"{self.keys:,} × {elements}{self.value_bytes:,} B"


@dataclass
class Draw:
    """What the words of one request refer to."""

    size: Size
    key: int
    element: int
    serial: int
    repeats: int
    payload: bytes


_chance = random.Random(1)
_serials = itertools.count(0, REPEATS_MAX)
_LETTERS = _chance.randbytes(2 << 20).translate(bytes(ord("a") + byte % 26 for byte in range(256)))


def _text(number: int, length: int) -> bytes:
    start = number * 7919 % (1 << 20)
    return _LETTERS[start : start + length]


def _member(element: int, size: Size) -> bytes:
    return (b"m:%d:" % element).ljust(size.value_bytes, b"x")


WORDS: dict[str, Callable[[Draw], object]] = {
    "$key": lambda d: b"key:%d" % d.key,
    "$anykey": lambda d: b"key:%d" % _chance.randrange(d.size.keys),
    "$key2": lambda d: b"key:%d" % ((d.key + 1) % d.size.keys),
    "$key3": lambda d: b"key:%d" % ((d.key + 2) % d.size.keys),
    "$n": lambda d: d.repeats,
    "$size": lambda d: d.size.elements,
    "$index": lambda d: d.element,
    "$field": lambda d: b"field:%d" % d.element,
    "$anyfield": lambda d: b"field:%d" % _chance.randrange(d.size.elements),
    # Neighbouring keys have half of their members in common.
    "$member": lambda d: _member(d.element + d.key % 2 * d.size.elements // 2, d.size),
    "$integer": lambda d: (d.element + d.key % 2 * d.size.elements // 2) * 37,
    "$word": lambda d: _text(d.element, 6 + d.element * 31 % (2 * d.size.value_bytes)),
    "$new": lambda d: b"new:%d" % d.serial,
    "$serial": lambda d: d.serial,
    "$value": lambda d: _text(d.serial, d.size.value_bytes),
    "$bit": lambda d: _chance.randrange(8 * d.size.value_bytes),
    "$lastbit": lambda d: 8 * d.size.value_bytes - 1,
    "$number": lambda d: _chance.randrange(1_000_000),
    "$price": lambda d: _chance.randrange(100_000_000) / 100,
    "$fraction": lambda d: _chance.uniform(0, 1_000_000),
    "$ttl": lambda d: _chance.randrange(10_000, 20_000),
    "$id": lambda d: b"%d-0" % (FIRST_ID_MS + d.element * 13),
    "$degrees": lambda d: b"%.5f" % _chance.uniform(0, 10),
    "$vector": lambda d: b"".join(_chance.randbytes(3) + _chance.choice((b"\x3f", b"\xbf")) for _ in range(d.size.value_bytes // 4)),
    "$dump": lambda d: d.payload,
}


def _words(text: str, draw: Draw) -> list[object]:
    return [WORDS[word](draw) if word[0] == "$" else word.replace("~~", " ") for word in text.split()]


def _request(template: str, draw: Draw) -> bytes:
    request = b""
    for command in template.split("; "):
        before, _, rest = command.partition(" [")
        repeated, _, after = rest.partition("]")
        words = _words(before, draw)
        for i in range(draw.repeats if repeated else 0):
            words += _words(repeated, Draw(draw.size, draw.key, (draw.element + i) % draw.size.elements, draw.serial + i, 0, b""))
        request += encode(words + _words(after, draw))
    return request


def _repeats(size: Size) -> int:
    return min(size.elements, REPEATS_MAX) if size.elements > 1 else 10


def random_requests(template: str, size: Size, count: int, payload: bytes) -> list[bytes]:
    """Each is for a random key and element. `payload` is the DUMP of a key."""
    places = ((_chance.randrange(size.keys), _chance.randrange(size.elements)) for _ in range(count))
    return [_request(template, Draw(size, key, element, next(_serials), _repeats(size), payload)) for key, element in places]


def filling_requests(for_elements: str, for_keys: str, size: Size) -> Iterator[bytes]:
    """The first template runs until it has named every element of a key, and then the second runs once."""
    step = _repeats(size) if " [" in for_elements else 1
    for key in range(size.keys):
        for element in range(0, size.elements, step):
            yield _request(for_elements, Draw(size, key, element, next(_serials), min(step, size.elements - element), b""))
        if for_keys:
            yield _request(for_keys, Draw(size, key, 0, next(_serials), 1, b""))
