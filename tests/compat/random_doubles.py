#!/usr/bin/env python3
"""Stores random doubles of all magnitudes as scores on two servers and compares the text of the replies exactly.

The reference is the Redis 7.2 that TESSERA_REDIS_7_2 or --reference names. Without one, the test is skipped.
"""

import argparse
import math
import os
import random
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), ".."))
from support.process import Server
from support.scenario import add_server_options, resolve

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


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_server_options(parser)
    parser.set_defaults(reference=os.environ.get("TESSERA_REDIS_7_2"))
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--batches", type=int, default=30, help=f"of {BATCH} doubles each")
    options = parser.parse_args()
    if not options.reference:
        print("skipped: TESSERA_REDIS_7_2 names no server")
        sys.exit(77)
    clients = [Server(resolve(binary)).start().client() for binary in (options.server, options.reference)]
    rng = random.Random(options.seed)
    for _ in range(options.batches):
        scores = [draw(rng) for _ in range(BATCH)]
        for score, ours, theirs in zip(scores, *(texts_of(client, scores) for client in clients), strict=True):
            assert ours == theirs, f"{score.hex()}: the server prints {ours}, the reference {theirs}"
            assert float(ours) == score, f"{score.hex()}: {ours} reads back as another double"
    print(f"seed {options.seed}: {options.batches * BATCH} doubles have the same text")


if __name__ == "__main__":
    main()
