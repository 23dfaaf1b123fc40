"""Stores random doubles of all magnitudes as scores on two servers and compares the text of the replies exactly."""

import math
import random

import pytest

from support.process import Server

SETTINGS = {"seed": 1, "batches": 30}

BATCH = 1000


def draw(rng):
    match rng.randrange(4):
        case 0:
            return math.ldexp(rng.uniform(1, 2), rng.randrange(-1074, 1023))
        case 1:
            return rng.uniform(-1, 1) * 10.0 ** rng.randrange(-8, 24)
        case 2:
            return float(f"{rng.randrange(10 ** rng.randrange(1, 17))}e{rng.randrange(-30, 30)}")
        case _:
            return math.ldexp(rng.getrandbits(rng.randrange(1, 54)), rng.randrange(-40, 70))


def texts_of(client, scores):
    client.ok("ZADD", "z", *(word for member, score in enumerate(scores) for word in (score.hex(), member)))
    return client.ok("ZMSCORE", "z", *range(len(scores)))


@pytest.mark.seeded
@pytest.mark.against("redis-7.2")
@pytest.mark.long_form(1, batches=2000)
def test_texts(options):
    clients = [Server(binary).start().client() for binary in (options.server, options.reference)]
    rng = random.Random(options.seed)
    for _ in range(options.batches):
        scores = [draw(rng) for _ in range(BATCH)]
        for score, ours, theirs in zip(scores, *(texts_of(client, scores) for client in clients), strict=True):
            assert ours == theirs, f"{score.hex()}: the server prints {ours}, the reference {theirs}"
            assert float(ours) == score, f"{score.hex()}: {ours} reads back as another double"
    print(f"seed {options.seed}: {options.batches * BATCH} doubles have the same text")
