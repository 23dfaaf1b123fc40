"""Details of time series, JSON, filters and sketches that Redis's documentation and its modules' tests state.

A replica with default options follows each test, and must end with the same data.
"""

import shlex
import struct
from contextlib import contextmanager

from support.one_shard import cluster_shard
from support.process import Server
from support.rdb import sign_dump
from support.resp import Error
from support.scenario import equal
from support.wait import eventually

OK = b"OK"


@contextmanager
def replicated(options, **settings):
    primary = Server(options.server, enable_debug_command="yes", repl_diskless_sync_delay=0, **settings).start()
    replica = Server(options.server, enable_debug_command="yes", replicaof=[primary.host, primary.port]).start()
    eventually(lambda: replica.info("replication")["master_link_status"] == "up")
    yield primary.client()
    eventually(lambda: replica.call("DEBUG", "DIGEST") == primary.call("DEBUG", "DIGEST"))


def check(client, script):
    """An expected `str` is a part of an error."""
    for command, expected in script:
        reply = client(*shlex.split(command))
        if isinstance(expected, str):
            assert isinstance(reply, Error) and expected.encode() in reply, (command, reply)
        else:
            equal(reply, expected, command)


def info(client, key, *names):
    reply = client.ok("TS.INFO", key)
    return [reply[reply.index(name.encode()) + 1] for name in names]


def test_options_after_the_labels_of_a_series(options):
    with replicated(options) as client:
        for command, retention, encoding in [
            ("TS.CREATE a LABELS room hall RETENTION 5000", 5000, b"compressed"),
            ("TS.ALTER a LABELS room hall retention 70", 70, b"compressed"),
            ("TS.ADD b 1 1 LABELS room hall ENCODING UNCOMPRESSED retention 30d", 0, b"uncompressed"),
            ("TS.CREATE c RETENTION 0 LABELS RETENTION 9 room hall UNCOMPRESSED", 0, b"uncompressed"),
        ]:
            client.ok(*command.split())
            equal(info(client, command.split()[1], "retentionTime", "chunkType"), [retention, encoding], command)
        check(client, [
            ("TS.QUERYINDEX room=hall", [b"a", b"b", b"c"]), ("TS.INCRBY d 1 LABELS a b TIMESTAMP 44", 44),
            ("TS.CREATE e LABELS a b RETENTION -2", "RETENTION"), ("TS.CREATE e ENCODING", "ENCODING"),
            ("TS.QUERYINDEX room=(hall,)", "failed parsing"), ("TS.QUERYINDEX room=()", []),
            ("ACL SETUSER u on nopass +@all ~a", OK), ("AUTH u x", OK), ("TS.MGET FILTER room=hall", "NOPERM"),
        ])  # fmt: skip


def test_values_and_aggregates_of_a_series(options):
    largest = "1.7976931348623157E308"
    with replicated(options) as client:
        for time, text in enumerate(["48213.0000005", "0.000001", "-1.5E-7", "100000000000", "0", largest, largest, largest]):
            check(client, [(f"TS.ADD m {time} {text}", time), ("TS.GET m", [time, text.encode()])])
        check(client, [
            ("TS.RANGE m 5 + AGGREGATION avg 10", [[0, largest.encode()]]),
            ("TS.CREATE s", OK), ("TS.CREATE spread", OK), ("TS.CREATERULE s spread AGGREGATION std.s 10", OK),
            ("TS.MADD s 1 2000000001 s 2 2000000002", [1, 2]), ("DEBUG RELOAD", OK), ("TS.MADD s 3 2000000003 s 10 0", [3, 10]),
            ("TS.REVRANGE s 0 9 AGGREGATION std.s 10", [[0, b"1"]]), ("TS.GET spread", [0, b"1"]),
            ("TS.ADD i 1000 7 IGNORE 50 3", 1000), ("TS.ADD i 1010 8 ON_DUPLICATE LAST", 1000), ("TS.ADD i 1010 8", 1010),
            ("TS.INCRBY n 2 TIMESTAMP 50 IGNORE 1000 9", 50), ("TS.INCRBY n 4 TIMESTAMP 50", 50), ("TS.DECRBY n 9 TIMESTAMP 60", 50),
            ("TS.GET n", [50, b"2"]), ("TS.INCRBY n 10 TIMESTAMP 60", 60), ("TS.INCRBY n 1 TIMESTAMP 1061", 1061), ("TS.GET n", [1061, b"13"]),
            ("TS.ADD g 3 1", 3), ("TS.ADD g 95 500", 95),
            ("TS.RANGE g - + FILTER_BY_VALUE 0 10 AGGREGATION sum 30 EMPTY", [[0, b"1"]]),
            ("TS.REVRANGE g - + FILTER_BY_TS 95 AGGREGATION sum 30 EMPTY", [[90, b"500"]]),
            ("TS.RANGE g 30 59 AGGREGATION sum 30 EMPTY", [[30, b"0"]]), ("TS.RANGE g - + COUNT", "COUNT argument is missing"),
            # Before the first and after the last number, twa repeats it for half the time to the next one.
            ("TS.CREATE w", OK), ("TS.MADD w 0 nan w 21 4 w 27 6 w 39 8 w 41 nan w 55 nan", [0, 21, 27, 39, 41, 55]),
            ("TS.RANGE w 0 19 AGGREGATION twa 20 EMPTY", [[0, b"4"]]), ("TS.RANGE w 0 18 AGGREGATION twa 20 EMPTY", [[0, b"NaN"]]),
            ("TS.REVRANGE w 40 59 AGGREGATION twa 10 EMPTY", [[50, b"NaN"], [40, b"8"]]),
            ("TS.RANGE w 0 19 AGGREGATION twa 10 EMPTY", [[0, b"NaN"]]),
        ])  # fmt: skip


def test_the_compaction_policy(options):
    with replicated(options, loadmodule=["redistimeseries.so", "COMPACTION_POLICY", "max:1s:1h;sum:2M:0:5m"], ts_num_threads=2) as client:
        check(client, [
            ("TS.CREATE plain", OK), ("TS.ADD t 1 7 LABELS a b", 1), ("TS.ADD t 1000 1", 1000), ("TS.GET t_MAX_1000", [0, b"7"]),
            ("TS.QUERYINDEX a=b aggregation=SUM time_bucket=120000", [b"t_SUM_120000_5"]),
            ("SET u_MAX_1000 mine", OK), ("TS.INCRBY u 1 TIMESTAMP 5", 5), ("GET u_MAX_1000", b"mine"), ("DBSIZE", 7),
            *((f"CONFIG SET ts-compaction-policy {wrong}", "rules such as") for wrong in ("max:1s", "top:1s:1s", "max:0s:1s", "max:1:1s")),
        ])  # fmt: skip
        equal(info(client, "t_MAX_1000", "retentionTime", "sourceKey"), [3_600_000, b"t"])
    (node,) = cluster_shard(options.server, 1, ts_compaction_policy="min:1s:0")
    check(
        node.client(),
        [("TS.ADD a 1 1", 1), ("TS.ADD {a}b 1 1", 1), ("EXISTS {a}_MIN_1000 {a}b_MIN_1000", 2), ("TS.ADD a} 1 1", "hash tag")],
    )


def series_payload(version, *items):
    alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
    module_id = sum(alphabet.index(letter) << 58 - 6 * i for i, letter in enumerate("TSDB-TYPE")) | version
    forms = {
        int: lambda item: b"\x02\x81" + struct.pack(">Q", item),
        float: lambda item: b"\x04" + struct.pack("<d", item),
        bytes: lambda item: bytes([5, len(item)]) + item,
    }
    return sign_dump(b"\x07\x81" + struct.pack(">Q", module_id) + b"".join(forms[type(item)](item) for item in items) + b"\0", 9)


def test_series_of_the_oldest_versions_load_with_their_rules(options):
    labels_and_rules = [1, b"room", b"hall", 2, b"top", 10, 2, 0, 5.0, 3.0, b"\0", b"gone", 10, 4, 0, 8.0, 2.0]
    samples, chunk = [2, 1, 5.0, 2, 3.0], [1, 1, 2, 32, struct.pack("<QdQd", 1, 5, 2, 3)]
    with replicated(options) as client:
        for version, header, data in ((0, [8], samples), (1, [8, 0], samples), (2, [128, 1, 2, 3.0, 2, 0], chunk)):
            client.ok("RESTORE", "s", 0, series_payload(version, b"s", 900, *header, *labels_and_rules, *data), "REPLACE")
            client.ok("RESTORE", "top", 0, series_payload(0, b"top", 0, 8, 0, 0, 0), "REPLACE")
            check(
                client, [("DEBUG RELOAD", OK), ("TS.RANGE s - +", [[1, b"5"], [2, b"3"]]), ("TS.ADD s 10 1", 10), ("TS.GET top", [0, b"5"])]
            )
            equal(
                info(client, "s", "retentionTime", "chunkSize", "labels") + info(client, "top", "sourceKey"),
                [900, 128, [[b"room", b"hall"]], b"s"],
            )
        equal(client("RESTORE", "bad", 0, series_payload(0, b"", 0, 8, 0, 0, 2**60, 1, 1.0)).code, "ERR")


def test_merges_and_projections_of_json(options):
    projections = {
        "$.n + 1": b"[7]", "-$.n": b"[-6]", "($.n + $.o.p) / 2": b"[3.5]", "$.n / 0": b"[]", "($.n)": b"[6]", "length($.l)": b"[2]",
        "$.l.sum()": b"[9.0]", "$.o~": b'["p","q"]', "$.t~": b"[0]", "$.o.keys().count()": b"[2]", "$.n.keys()": b"[]",
        "$.l.append(1, $.l[*])": b"[4,5,1,[4,5]]", "$.l[?(@ > 4)].append({})": b"[5,{}]", "$.l.append($.none)": b"[]",
        '$[?(@.keys() == "q")].p': b"[1]", "$.n +": "position",
    }  # fmt: skip
    with replicated(options) as client:
        check(client, [
            ("""JSON.SET d $ '{"k":{"k":1}}'""", OK), ("""JSON.MERGE d $..k '{"n":2}'""", OK), ("JSON.GET d", b'{"k":{"k":{"n":2},"n":2}}'),
            ("""JSON.SET p $ '{"n":6,"l":[4,5],"o":{"p":1,"q":2},"t~":0}'""", OK),
            *((f"JSON.GET p '{path}'", expected) for path, expected in projections.items()),
            ("JSON.MGET p none '$.n * 2'", [b"[12]", None]), ("JSON.RESP p '$.n - 1'", [5]), ("JSON.DEL p '$.n + 1'", "projection"),
            ("JSON.SET p $.x.y 1", None),
        ])  # fmt: skip


def test_json_writes_create_missing_paths(options):
    with replicated(options, json_auto_create_deep_paths="yes") as client:
        check(client, [
            ("JSON.SET d $.a.b 1", OK), ("JSON.SET d a.c.d 2 NX", OK), ("JSON.SET d $.x.y 1 XX", None), ("JSON.SET d $.a.b.c 1", None),
            ("JSON.NUMINCRBY d $.e.n 3", b"[3]"), ("JSON.ARRAPPEND d $.e.l 1", [1]), ("""JSON.STRAPPEND d $.e.s '"x"'""", [1]),
            ("JSON.NUMINCRBY d $.x.y true", "number"), ("JSON.NUMMULTBY d $.x.y 2", b"[]"), ("JSON.ARRINSERT d $.x.y 1 1", []),
            ("JSON.SET d $.x.y[0] 1", "out of range"), (f"JSON.SET d ${'.x' * 129} 1", "recursion limit"), ("JSON.SET d $.*.b 7", OK),
            ("JSON.GET d", b'{"a":{"b":7,"c":{"d":2}},"e":{"n":3,"l":[1],"s":"x","b":7}}'),
            ("JSON.SET m $..a 1", "at the root"), ("JSON.MSET m $.a.b 1 m $.c.d 2", OK), ("JSON.MERGE m $..b 5", OK),
            ("JSON.GET m", b'{"a":{"b":5},"c":{"d":2,"b":5},"b":5}'),
        ])  # fmt: skip


def test_empty_and_full_cuckoo_filters(options):
    with replicated(options, cf_max_expansions=2) as client:
        check(client, [
            ("CF.RESERVE f 4", OK), ("CF.SCANDUMP f 0", [0, None]),
            ("CF.INSERT f CAPACITY 3 ITEMS a", "Capacity"), ("CF.INSERTNX f CAPACITY -1 ITEMS a", "Capacity"),
            ("CF.INSERT f ITEMS 1 2 3 4 5", [1] * 5), ("CF.ADD f 6", "Maximum expansions"), ("CF.DEL f 1", 1), ("CF.ADD f 1", 1),
        ])  # fmt: skip


def test_depth_and_fields_of_json(options):
    check(Server(options.server).start().client(), [
        ("""JSON.SET d $ '{"a":[1,{"b":2}],"c":{},"d":"x"}'""", OK), ("JSON.DEBUG DEPTH d", 3), ("JSON.DEBUG FIELDS d", 6),
        ("JSON.DEBUG FIELDS d $.*", [3, 0, 1]), ("JSON.DEBUG DEPTH d $.*", [2, 0, 0]), ("JSON.DEBUG FIELDS d .x", "not exist"),
        ("JSON.DEBUG DEPTH none", None), ("JSON.DEBUG FIELDS none $", []),
    ])  # fmt: skip


def test_cell_sizes_and_decrements_of_count_min(options):
    over, under = b"CMS: INCRBY overflow", b"CMS: INCRBY underflow"
    with replicated(options, redis_version="8.12.0") as client:
        for size, most in {1: 255, 2: 65535, 4: 2**32 - 1, 8: 2**63 - 1}.items():
            check(client, [
                (f"CMS.INITBYPROB {size} 0.01 0.2 CELL_SIZE {size}", OK), (f"CMS.INCRBY {size} a -1", [under]),
                (f"CMS.INCRBY {size} a {most} a 1 b -1 a {100 - most} a {most}", [most, over, under, 100, over]),
                (f"CMS.MERGE {size} 1 {size} WEIGHTS 2", OK), (f"CMS.MERGE {size} 1 {size} WEIGHTS {most}", "overflow"), ("DEBUG RELOAD", OK),
                (f"CMS.QUERY {size} a b", [200, 0]), (f"CMS.INFO {size}", [b"width", 200, b"depth", 3, b"count", 200, b"cell_size", size]),
            ])  # fmt: skip
        check(client, [
            ("CMS.MERGE 1 1 2", "cell size"), ("CMS.INITBYDIM x 1 1 CELL_SIZE 3", "must be"), ("CMS.INITBYDIM x 1 1 SIZE 1", "unknown"),
            ("CMS.INITBYDIM x 1 1 CELL_SIZE", "wrong number"), (f"CMS.INCRBY 8 a {-2**63}", "invalid increment"), ("DEL 1 2 8", 3),
            ("CMS.INCRBY 4 a -1", [199]), ("REPLCONF capa tessera-count-min", OK), ("PSYNC ? -1", "decrements"),
        ])  # fmt: skip
