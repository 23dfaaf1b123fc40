"""Time series: replies, a model of samples and rules on seeded data, and queries by label on a cluster.
No Redis with this type can be installed, so the expected replies come from Redis's command reference."""

import math
import random
import statistics
import struct

import pytest

from support.cluster_client import ClusterClient
from support.process import Server
from support.rdb import crc64
from support.scenario import contains, equal
from support.shards import Shards
from support.wait import eventually

AGGREGATORS = {
    "min": min,
    "max": max,
    "sum": sum,
    "avg": statistics.fmean,
    "count": len,
    "first": lambda values: values[0],
    "last": lambda values: values[-1],
    "range": lambda values: max(values) - min(values),
    "std.p": statistics.pstdev,
    "std.s": lambda values: statistics.stdev(values) if len(values) > 1 else 0,
    "var.p": statistics.pvariance,
    "var.s": lambda values: statistics.variance(values) if len(values) > 1 else 0,
}
POLICIES = {"first": lambda old, new: old, "last": lambda old, new: new, "min": min, "max": max, "sum": lambda old, new: old + new}


def connect(options, protocol=3):
    return Server(options.server, enable_debug_command="yes").start().client(protocol=protocol, timeout_s=120)


def check(client, script):
    for command, expected in script:
        equal(client(*command.split()), expected, command)


def aggregated(samples, aggregator, duration, alignment=0):
    buckets = {}
    for time, value in sorted(samples.items()):
        buckets.setdefault(time - (time - alignment) % duration, []).append(value)
    return [[max(start, 0), AGGREGATORS[aggregator](values)] for start, values in buckets.items()]


def nearly_equal(rows, expected, what):
    equal([row[0] for row in rows], [row[0] for row in expected], what)
    for row, other in zip(rows, expected):
        assert math.isclose(row[1], other[1], rel_tol=1e-6, abs_tol=1e-4), (what, row, other)


def test_replies(options):
    with connect(options, protocol=2) as client:
        check(client, [
            ("TS.GET s", b"ERR TSDB: the key does not exist"), ("TS.CREATE s RETENTION 100", b"OK"), ("TS.GET s", []),
            ("TS.CREATE s", b"ERR TSDB: key already exists"), ("TS.MADD s 1000 1 s 1010 3 s 1030 7", [1000, 1010, 1030]),
            ("TS.ADD s 900 1", b"ERR TSDB: Timestamp is older than retention"), ("TS.ADD s 1 x", b"ERR TSDB: invalid value"),
            ("TS.RANGE s - + AGGREGATION twa 20", [[1000, b"3"], [1020, b"6"]]),
            ("TS.RANGE s - + AGGREGATION max 10 BUCKETTIMESTAMP ~ EMPTY", [[1005, b"1"], [1015, b"3"], [1025, b"NaN"], [1035, b"7"]]),
            ("TS.REVRANGE s - + AGGREGATION last 10 EMPTY COUNT 2", [[1030, b"7"], [1020, b"3"]]),
            ("TS.RANGE s - + FILTER_BY_TS 1000 1010 FILTER_BY_VALUE 2 9", [[1010, b"3"]]),
            ("TS.INCRBY s 0.5 TIMESTAMP 1105", 1105), ("TS.RANGE s - +", [[1010, b"3"], [1030, b"7"], [1105, b"7.5"]]),
            ("TS.ALTER s DUPLICATE_POLICY LAST IGNORE 5 1", b"OK"), ("TS.ADD s 1108 8", 1105), ("TS.ADD s 1108 9", 1108),
            ("TS.ADD t 1108 nan", 1108), ("TS.RANGE t - + AGGREGATION countnan,countall,count 10", [[1100, b"1", b"1", b"0"]]),
            ("TS.NREVRANGE 2 s t - + COUNT 2", [[1108, [b"9", b"NaN"]], [1105, [b"7.5", b"NaN"]]]),
        ])  # fmt: skip
        contains(client("TS.ADD", "t", 1108, 1).decode(), "BLOCK")
        client.ok("TS.ADD", "t", 2**62, 1)
        contains(client("TS.RANGE", "t", "-", "+", "AGGREGATION", "sum", 1, "EMPTY").decode(), "too many buckets")


@pytest.mark.release
def test_samples_and_rules_agree_with_a_model(options):
    chance = random.Random(1)
    with connect(options) as client:
        for encoding in ("COMPRESSED", "UNCOMPRESSED"):
            client.ok("FLUSHALL")
            client.ok("TS.CREATE", "s", "ENCODING", encoding, "CHUNK_SIZE", 128)
            for name in AGGREGATORS:
                client.ok("TS.CREATE", name)
                client.ok("TS.CREATERULE", "s", name, "AGGREGATION", name, 50, 7)
            model, now = {}, 7
            for turn in range(8):
                commands = []
                for _ in range(300):
                    now += chance.choice((1, 1, 3, 70))
                    time = now if chance.random() < 0.9 else chance.randint(7, now)
                    value = chance.choice((round(chance.uniform(0, 30), 1), chance.random(), 5.0))
                    policy = chance.choice(list(POLICIES))
                    model[time] = POLICIES[policy](model[time], value) if time in model else value
                    commands.append(("TS.ADD", "s", time, value, "ON_DUPLICATE", policy))
                client.pipeline(commands)
                start = chance.randint(0, now)
                erased = [time for time in model if start <= time <= start + 300]
                equal(client("TS.DEL", "s", start, start + 300), len(erased))
                for time in erased:
                    del model[time]
                if turn % 3 == 2:
                    client.ok("DEBUG", "RELOAD")
                equal(client("TS.RANGE", "s", "-", "+"), [list(sample) for sample in sorted(model.items())])
                first, last = sorted(chance.sample(range(now), 2))
                part = {time: value for time, value in model.items() if first <= time <= last}
                for name in AGGREGATORS:
                    nearly_equal(client("TS.RANGE", name, "-", "+", "LATEST"), aggregated(model, name, 50, 7), f"rule {name}")
                    rows = client("TS.REVRANGE", "s", first, last, "AGGREGATION", name, 90)
                    nearly_equal(rows[::-1], aggregated(part, name, 90), name)


def test_a_rule_follows_a_renamed_key_and_ends_with_a_deleted_one(options):
    with connect(options) as client:
        check(client, [
            ("TS.CREATE a", b"OK"), ("TS.CREATE b", b"OK"), ("TS.CREATERULE a b AGGREGATION sum 10", b"OK"), ("TS.ADD a 1 2", 1),
            ("RENAME a c", b"OK"), ("RENAME b d", b"OK"), ("TS.ADD c 10 3", 10), ("TS.RANGE d - +", [[0, 2]]),
            ("COPY c copy", 1), ("TS.ADD copy 30 1", 30), ("TS.RANGE d - +", [[0, 2]]),
            ("DEL d", 1), ("TS.CREATE d", b"OK"), ("TS.ADD c 20 4", 20), ("TS.RANGE d - +", []),
        ])  # fmt: skip


def test_a_reader_waits_for_samples(options):
    server = Server(options.server).start()
    with server.client() as reader:
        server.call("TS.ADD", "s", 1, 1)
        equal(reader("TS.READ", "s", "-", "BLOCK", 20, 2), [[1, b"1"]], "the samples so far, at the timeout")
        reader.send("TS.READ", "s", "$", "BLOCK", 0, 2)
        eventually(lambda: int(server.info("clients")["blocked_clients"]) == 1, 60, "the reader waits")
        server.call("TS.ADD", "s", 2, 2)
        server.call("TS.ADD", "s", 3, 3)
        equal(reader.read(), [[2, b"2"], [3, b"3"]])


def test_the_index_of_labels_follows_the_keys(options):
    with connect(options, protocol=2) as client:
        check(client, [
            ("TS.CREATE a LABELS room hall kind heat", b"OK"), ("TS.CREATE b LABELS room cellar", b"OK"),
            ("TS.QUERYINDEX room=(hall,cellar) kind=", [b"b"]), ("TS.QUERYINDEX room!=hall", b"ERR TSDB: please provide at least one matcher"),
            ("TS.ALTER b LABELS room hall", b"OK"), ("RENAME a c", b"OK"), ("TS.QUERYINDEX room=hall", [b"b", b"c"]),
            ("TS.QUERYLABELS LABELS", [b"kind", b"room"]), ("DEBUG RELOAD", b"OK"), ("MOVE c 1", 1), ("TS.QUERYINDEX room=hall", [b"b"]),
            ("SWAPDB 0 1", b"OK"), ("TS.QUERYINDEX room=hall", [b"c"]), ("SET c text", b"OK"), ("TS.QUERYINDEX room=hall", []),
        ])  # fmt: skip


def test_queries_by_label_cover_the_cluster(options):
    shards = Shards(options.server)
    writer = ClusterClient([server.port for server in shards.servers])
    for number in range(30):
        writer("TS.ADD", f"s{number}", 5, number, "LABELS", "all", "yes", "odd", number % 2)
    writer.close()
    with shards.add_replica(shards.target).client() as replica:
        equal(len(replica("TS.QUERYINDEX", "all=yes")), 30)
    with shards.source.client() as client:
        groups = client("TS.MRANGE", "-", "+", "FILTER", "all=yes", "GROUPBY", "odd", "REDUCE", "sum")
        equal(groups, [[b"odd=0", [], [[5, b"210"]]], [b"odd=1", [], [[5, b"225"]]]])
        client.ok("ACL", "SETUSER", "few", "on", "nopass", "+@all", "~s1?")
        client.ok("AUTH", "few", "any")
        equal(len(client("TS.QUERYINDEX", "all=yes")), 10)
        contains(client("TS.MGET", "FILTER", "all=yes").decode(), "read permission")
        shards.third.kill()
        contains(client("TS.QUERYINDEX", "all=yes").decode(), "TRYAGAIN")


@pytest.mark.extended
def test_a_slowly_changing_series_needs_at_most_two_bytes_per_sample(options):
    chance, tenths, samples = random.Random(2), 200, []
    for second in range(50_000):
        tenths += chance.choice((-1, 0, 1))
        samples += ("s", 1_700_000_000_000 + 1000 * second, tenths / 10)
    with connect(options) as client:
        client.ok("TS.CREATE", "s")
        client.ok("TS.MADD", *samples)
        assert client.ok("MEMORY", "USAGE", "s") <= 2 * 50_000


@pytest.mark.parametrize("difference", [-2.5, math.nan])
def test_a_restored_series_has_settings_that_a_replica_accepts(options, difference):
    primary = Server(options.server, repl_diskless_sync_delay=0).start()
    replica, client = Server(options.server, replicaof=["127.0.0.1", primary.port]).start(), primary.client()
    eventually(lambda: replica.info("replication")["master_link_status"] == "up", 60)
    client.ok("TS.CREATE", "series", "DUPLICATE_POLICY", "LAST", "IGNORE", 5, 2.5)
    body = client.ok("DUMP", "series")[:-8].replace(struct.pack("<d", 2.5), struct.pack("<d", difference))
    client.ok("RESTORE", "series", 0, body + struct.pack("<Q", crc64(body)), "REPLACE")
    info = client.ok("TS.INFO", "series")
    client.ok("TS.ALTER", "series", "LABELS", "room", "kitchen")
    equal(client.ok("WAIT", 1, 30_000), 1)
    equal(replica.call("DUMP", "series"), client.ok("DUMP", "series"))
    equal(float(info[info.index(b"ignoreMaxValDiff") + 1]), 0)
