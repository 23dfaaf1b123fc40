"""Cuckoo filters, count-min sketches, top-k and t-digests: replies, Redis's formats, and the error bound of each on seeded data.
No Redis with these types can be installed, so the expected replies come from Redis's command reference."""

import bisect
import collections
import math
import random
import struct

import pytest

from support.all_types import wait_until_caught_up
from support.process import Server
from support.scenario import equal


def connect(options, protocol=2, **settings):
    return Server(options.server, **settings).start().client(protocol=protocol, timeout_s=120)


def check(client, script):
    for command, expected in script:
        equal(client(*command.split()), expected, command)


def skewed_items(seed, count):
    chance = random.Random(seed)
    return [int(chance.paretovariate(0.6)) for _ in range(count)]


def test_cuckoo_replies_and_formats(options):
    header = struct.pack("<QQQQHHH", 1, 4, 0, 1, 2, 20, 1)
    slots = bytes([0, 0, 0, 0, 7, 0, 0, 0])
    with connect(options) as client:
        check(client, [
            ("CF.RESERVE f 8", b"OK"), ("CF.ADD f item1", 1), ("CF.SCANDUMP f 0", [1, header]), ("CF.SCANDUMP f 1", [9, slots]),
            ("CF.SCANDUMP f 9", [0, None]), ("CF.RESERVE f 8", b"ERR item exists"), ("CF.ADDNX f item1", 0), ("CF.ADD f item1", 1),
            ("CF.COUNT f item1", 2), ("CF.DEL f item1", 1), ("CF.DEL f other", 0), ("CF.DEL none a", b"Not found"),
            ("CF.MEXISTS f item1 other", [1, 0]), ("CF.INSERTNX f ITEMS item1 b", [0, 1]), ("CF.INSERT g NOCREATE ITEMS a", b"ERR not found"),
            ("CF.RESERVE g 3", b"Capacity must be in the range [2 * BUCKETSIZE, 1073741824]"),
            ("CF.RESERVE g 4 BUCKETSIZE 1 EXPANSION 0", b"OK"), ("CF.INSERT g ITEMS c c c", [1, 1, -1]), ("CF.ADD g c", b"Filter is full"),
            ("CF.RESERVE h 1000", b"OK"), ("CF.DEBUG h", b"bktsize:2 buckets:512 items:0 deletes:0 filters:1 max_iterations:20 expansion:1"),
        ])  # fmt: skip
        equal(client("CF.INFO", "h")[:4], [b"Size", 1080, b"Number of buckets", 512])
        equal([client("CF.LOADCHUNK", "copy", 1, header), client("CF.LOADCHUNK", "copy", 9, slots)], [b"OK"] * 2)
        equal(client("CF.EXISTS", "copy", "item1"), 1)


@pytest.mark.extended
def test_a_cuckoo_filter_misses_nothing_and_errs_within_its_bound(options):
    with connect(options) as client:
        for capacity, bucket_size in ((16384, 2), (16384, 4), (2048, 2)):
            client.ok("DEL", "f")
            client.ok("CF.RESERVE", "f", capacity, "BUCKETSIZE", bucket_size, "EXPANSION", 2)
            equal(set(client.ok("CF.INSERT", "f", "ITEMS", *range(8000))), {1})
            assert all(client.ok("CF.MEXISTS", "f", *range(8000)))
            layers = client.ok("CF.INFO", "f")[5]
            wrong = sum(client.ok("CF.MEXISTS", "f", *range(10_000, 30_000)))
            assert 0 < wrong / 20_000 <= layers * 2 * bucket_size / 255, (capacity, bucket_size, wrong)
            if layers == 1:
                equal(set(client.pipeline([("CF.DEL", "f", item) for item in range(0, 8000, 2)])), {1})
                assert all(client.ok("CF.MEXISTS", "f", *range(1, 8000, 2)))
        assert layers > 1
        client.pipeline([("CF.DEL", "f", item) for item in range(8000)] + [("CF.COMPACT", "f")])
        equal(client.ok("CF.INFO", "f")[5], 1, "layers after deleting all")


def test_count_min_replies(options):
    with connect(options) as client:
        check(client, [
            ("CMS.INITBYPROB a 0.001 0.01", b"OK"), ("CMS.INFO a", [b"width", 2000, b"depth", 7, b"count", 0]),
            ("CMS.INITBYDIM b 2000 7", b"OK"), ("CMS.INITBYDIM b 1 1", b"CMS: key already exists"), ("CMS.INITBYDIM c 0 1", b"CMS: invalid width"),
            ("CMS.INCRBY a x 5 y 2", [5, 2]), ("CMS.INCRBY b x 1", [1]), ("CMS.INCRBY a x 1 y z", b"CMS: Cannot parse number"),
            ("CMS.MERGE b 2 a b WEIGHTS 2 3", b"OK"), ("CMS.QUERY b x y z", [13, 4, 0]), ("CMS.MERGE b 1 a WEIGHTS -1", b"CMS: MERGE overflow"),
            ("CMS.MERGE b 2 a", b"CMS: wrong number of keys"), ("CMS.QUERY none x", b"CMS: key does not exist"),
            ("CMS.INCRBY a x 4294967295", [b"CMS: INCRBY overflow"]), ("COMMAND GETKEYS CMS.MERGE b 2 a c WEIGHTS 1 1", [b"b", b"a", b"c"]),
        ])  # fmt: skip


def test_count_min_never_underestimates_and_errs_within_its_bound(options):
    error, probability = 0.005, 0.05
    with connect(options) as client:
        for seed in range(3):
            counts = collections.Counter(skewed_items(seed, 30_000))
            client.ok("CMS.INITBYPROB", seed, error, probability)
            client.ok("CMS.INCRBY", seed, *(word for pair in counts.items() for word in pair))
            excess = [found - count for found, count in zip(client.ok("CMS.QUERY", seed, *counts), counts.values())]
            assert min(excess) >= 0 < max(excess)
            assert sum(over > error * 30_000 for over in excess) <= probability * len(counts)


def test_top_k_replies(options):
    with connect(options, protocol=3) as client:
        check(client, [
            ("TOPK.RESERVE t 2", b"OK"), ("TOPK.INFO t", {b"k": 2, b"width": 8, b"depth": 7, b"decay": 0.9}),
            ("TOPK.INCRBY t a 5 b 3", [None, None]), ("TOPK.ADD t c", [None]), ("TOPK.INCRBY t c 9", [b"b"]),
            ("TOPK.LIST t WITHCOUNT", [b"c", 10, b"a", 5]), ("TOPK.QUERY t a b", [True, False]), ("TOPK.COUNT t b", [3]),
            ("TOPK.RESERVE u 2 8 7 2", b"TopK: invalid decay value. must be '<= 1' & '> 0'"), ("TOPK.ADD u a", b"TopK: key does not exist"),
        ])  # fmt: skip


def test_top_k_finds_the_frequent_items_and_never_overestimates(options):
    with connect(options) as client:
        for seed in range(3):
            items = skewed_items(seed, 30_000)
            counts = collections.Counter(items)
            client.ok("TOPK.RESERVE", seed, 20, 200, 4, 0.9)
            client.ok("TOPK.ADD", seed, *items)
            flat = client.ok("TOPK.LIST", seed, "WITHCOUNT")
            found = {int(item): count for item, count in zip(flat[::2], flat[1::2])}
            assert all(0.9 * counts[item] <= count <= counts[item] for item, count in found.items()), found
            assert {item for item, _ in counts.most_common(15)} <= found.keys()


def test_a_replica_draws_the_same_random_numbers(options):
    settings = {"enable_debug_command": "yes", "repl_diskless_sync_delay": 0}
    primary = Server(options.server, **settings).start()
    primary.call("TOPK.RESERVE", "t", 5, 4, 2, 0.9)
    primary.call("TOPK.ADD", "t", *skewed_items(1, 2000))
    replica = Server(options.server, replicaof=[primary.host, primary.port], **settings).start()
    wait_until_caught_up(primary, replica)
    primary.call("TOPK.ADD", "t", *(item % 97 for item in range(3000)))
    wait_until_caught_up(primary, replica)
    equal(replica.call("DUMP", "t"), primary.call("DUMP", "t"))


def test_t_digest_replies(options):
    with connect(options, protocol=3) as client:
        check(client, [
            ("TDIGEST.CREATE t", b"OK"), ("TDIGEST.RANK t 1", [-2]), ("TDIGEST.ADD t 4 1 2 2 3 3 3 4 4 4", b"OK"),
            ("TDIGEST.QUANTILE t 0 0.1 0.55 1", [1, 2, 3, 4]), ("TDIGEST.CDF t 0 1 2.5 4 5", [0, 0.05, 0.3, 0.8, 1]),
            ("TDIGEST.RANK t 0 1 2 4 5", [-1, 0, 2, 8, 10]), ("TDIGEST.REVRANK t 0 1 4 5", [10, 9, 2, -1]),
            ("TDIGEST.BYRANK t 0 2 3 9 10", [1, 2, 3, 4, math.inf]), ("TDIGEST.BYREVRANK t 0 4 9 10", [4, 3, 1, -math.inf]),
            ("TDIGEST.TRIMMED_MEAN t 0.1 0.6", 2.6), ("TDIGEST.MERGE u 2 t t COMPRESSION 50", b"OK"), ("TDIGEST.MERGE u 1 t", b"OK"),
            ("TDIGEST.ADD t 1 inf", b"ERR T-Digest: val parameter needs to be a finite number"), ("TDIGEST.MAX t", 4),
            ("TDIGEST.QUANTILE t 2", b"ERR T-Digest: quantile should be in [0,1]"), ("TDIGEST.MIN none", b"ERR T-Digest: key does not exist"),
            ("TDIGEST.RESET t", b"OK"),
        ])  # fmt: skip
        assert math.isnan(client("TDIGEST.MIN", "t"))
        info = client("TDIGEST.INFO", "u")
        equal([info[b"Compression"], info[b"Capacity"], info[b"Observations"], info[b"Memory usage"]], [50, 310, 30, 4968])


def test_t_digest_quantiles_err_within_the_size_of_a_centroid(options):
    chance, count = random.Random(1), 20_000
    with connect(options, protocol=3) as client:
        for name, draw in (
            ("uniform", chance.random),
            ("skewed", lambda: chance.lognormvariate(0, 3)),
            ("rising", iter(range(count)).__next__),
        ):
            values = [draw() for _ in range(count)]
            for part in (0, 1):
                client.ok("TDIGEST.CREATE", f"{name}{part}")
                client.ok("TDIGEST.ADD", f"{name}{part}", *values[part::2])
            client.ok("TDIGEST.MERGE", name, 2, f"{name}0", f"{name}1")
            values.sort()
            quantiles = [0.001, 0.01, 0.1, 0.5, 0.9, 0.99, 0.999]
            for q, estimate in zip(quantiles, client.ok("TDIGEST.QUANTILE", name, *quantiles)):
                heaviest_centroid = q * (1 - q) * 2 * math.pi * math.log(count) / 100
                assert abs(bisect.bisect(values, estimate) / count - q) <= heaviest_centroid / 2, (name, q, estimate)
            equal(client.ok("TDIGEST.QUANTILE", name, 0, 1), [values[0], values[-1]])


def test_sizes_are_checked_against_maxmemory(options):
    with connect(options, maxmemory="20mb") as client:
        for command in (
            "CF.RESERVE k 100000000",
            "CMS.INITBYDIM k 10000000 5",
            "CMS.INITBYPROB k 1e-12 0.1",
            "TOPK.RESERVE k 5 9999999 4 0.9",
        ):
            assert b"Insufficient memory" in client(*command.split()), command
        equal(client("DBSIZE"), 0)
