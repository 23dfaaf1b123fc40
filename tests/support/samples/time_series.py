"""Time series."""

TYPE = b"TSDB-TYPE"
KEY = "series"
_BOTH = "TS.ADD $series $small $float ON_DUPLICATE SUM; TS.CREATE $series2"
_RULE = "TS.CREATERULE $series $series2 AGGREGATION (avg|twa|count|std.s) (2|5) [1]"
TEMPLATES = {
    "ts.add": "TS.ADD $series ($small|$small|*) $float [RETENTION 8] [UNCOMPRESSED] [ON_DUPLICATE (LAST|MAX)] [LABELS room $member]",
    "ts.alter": "TS.ADD $series $small 1; TS.ALTER $series [RETENTION (0|4)] [DUPLICATE_POLICY (LAST|SUM)] [IGNORE 2 1] [LABELS a $member]",
    "ts.create": "[DEL $series;] TS.CREATE $series [CHUNK_SIZE 48] [DUPLICATE_POLICY MIN] [LABELS room $member]",
    "ts.createrule": f"{_BOTH}; {_RULE}",
    "ts.decrby": "TS.DECRBY $series $float [TIMESTAMP $small]",
    "ts.del": "TS.ADD $series $small 1; TS.DEL $series (-|$small) (+|$small)",
    "ts.deleterule": f"{_BOTH}; {_RULE}; TS.DELETERULE $series $series2",
    "ts.incrby": "TS.INCRBY $series $float [TIMESTAMP $small]",
    "ts.madd": f"{_BOTH}; TS.MADD $series ($small|*) $float $series2 $small $float",
}


def small(key):
    return [("TS.CREATE", key, "LABELS", "room", "hall"), *[("TS.ADD", key, 1000 * second, 20 + second / 10) for second in range(20)]]


def large(key):
    samples = [word for number in range(1, 50_000) for word in (key, number * number, 1 / number)]
    return [("TS.CREATE", key), ("TS.MADD", *samples)]
