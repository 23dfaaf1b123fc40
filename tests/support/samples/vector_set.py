"""Vector sets."""

import random
import struct

TYPE = b"vectorset"
KEY = "vectors"
_OPTIONS = "NOQUANT M 4"
_ADD = f"VADD $vectors VALUES 3 (1|-2|0.5) (0|3|7) (1|-1|2.5) {{}} {_OPTIONS}"
_NAME = "(0|1|2|3|a|b|c|d)"
TEMPLATES = {
    "vadd": f"{_ADD.format(_NAME)} [CAS] [EF 5] [SETATTR $value]",
    "vrem": f"{_ADD.format('a')}; VREM $vectors (a|{_NAME})",
    "vsetattr": f"{_ADD.format('b')}; VSETATTR $vectors (b|{_NAME}) $value",
}


def _members(key, count, attributes):
    draw = random.Random(1)
    vectors = [struct.pack("<3f", *(draw.gauss(0, 1) for _ in range(3))) for _ in range(count)]
    return [("VADD", key, "FP32", vector, i, *_OPTIONS.split(), "EF", 8, "SETATTR", attributes) for i, vector in enumerate(vectors)]


def small(key):
    return _members(key, 12, '{"n":1}')


def large(key):
    return _members(key, 300, '{"text":"%s"}' % ("x" * 1000))
