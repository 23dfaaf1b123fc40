"""Data in many slots that no client changes: indexed documents, labelled series with compaction rules, and a function library.

All of it must come through every event. A query over all shards must find all of it, or fail."""

import struct

from support.resp import Error
from support.slots import key_slot

from .arguments import library
from .node import wait_for

DOCUMENTS = [f"resident:{number}" for number in range(120)]
SERIES = [f"{{resident {number}}}" for number in range(12)]
VECTORS = {key: struct.pack("<2f", number % 11, number // 11) for number, key in enumerate(DOCUMENTS)}
# Worker threads split a text of this length, and take over a query with so many clauses.
LONG_TEXT = "resident " * 16_000
LONG_QUERY = " ".join(["resident", *(f"-w{number}" for number in range(1500))])
_ALL_KEYS = ("NOCONTENT", "LIMIT", 0, 1000, "TIMEOUT", 0, "DIALECT", 2)
# Each query, and the keys in its reply.
QUERIES = {
    ("FT.SEARCH", "residents", "@kind:{resident}", "NOCONTENT", "LIMIT", 0, 1000, "TIMEOUT", 0): lambda reply: reply[1:],
    (
        "FT.SEARCH",
        "residents",
        "@at:[WITHIN $area]",
        "NOCONTENT",
        "LIMIT",
        0,
        1000,
        "TIMEOUT",
        0,
        "DIALECT",
        2,
        "PARAMS",
        2,
        "area",
        "POLYGON((0 -1, 2 -1, 1 20000, 0 -1))",
    ): lambda reply: reply[1:],
    ("FT.SEARCH", "residents", LONG_QUERY, *_ALL_KEYS): lambda reply: reply[1:],
    # It follows the links of the graph, and must reach every node.
    ("FT.SEARCH", "residents", "@v:[VECTOR_RANGE 1000 $v]", "PARAMS", 2, "v", bytes(8), *_ALL_KEYS): lambda reply: reply[1:],
    ("TS.QUERYINDEX", "kind=resident"): lambda reply: reply,
    ("TS.MGET", "FILTER", "kind=resident"): lambda reply: [series[0] for series in reply],
}


def is_complete(query, reply):
    expected = DOCUMENTS if query[0].startswith("FT.") else [f"{tag}raw" for tag in SERIES]
    return sorted(QUERIES[query](reply)) == sorted(key.encode() for key in expected)


class Residents:
    def __init__(self, deployment):
        self._deployment = deployment
        self._version = 0

    def _primaries(self):
        return [self._deployment.primary(shard) for shard in self._deployment.shards]

    def _run(self, commands):
        """Sends each command to every primary, of which one owns its key. Returns the owners' replies."""
        replies = [None] * len(commands)
        for primary in self._primaries():
            with primary.client() as client:
                for position, reply in enumerate(client.pipeline(commands)):
                    if not (isinstance(reply, Error) and reply.code == "MOVED"):
                        replies[position] = reply
        return replies

    def create(self):
        """Also after a flush, which may have left a part."""
        first = self._primaries()[0]
        index = (
            "FT.CREATE",
            "residents",
            "PREFIX",
            1,
            "resident:",
            "TEMPORARY",
            10**6,
            "SCHEMA",
            "kind",
            "TAG",
            "at",
            "GEOSHAPE",
            "FLAT",
        )
        index += ("text", "TEXT", "v", "VECTOR", "HNSW", 6, "TYPE", "FLOAT32", "DIM", 2, "DISTANCE_METRIC", "L2")
        wait_for(lambda: b"residents" in first.call("FT._LIST") or first.call(*index), f"{first} creates the index")
        commands = [("HSET", key, "kind", "resident", "slot", key_slot(key), "at", f"POINT(1 {key_slot(key)})") for key in DOCUMENTS]
        commands += [("HSET", key, "text", LONG_TEXT if key == DOCUMENTS[0] else "resident", "v", VECTORS[key]) for key in DOCUMENTS]
        for tag in SERIES:
            commands += [
                ("DEL", f"{tag}raw", f"{tag}sums"),
                ("TS.CREATE", f"{tag}raw", "LABELS", "kind", "resident"),
                ("TS.CREATE", f"{tag}sums"),
            ]
            commands += [
                ("TS.CREATERULE", f"{tag}raw", f"{tag}sums", "AGGREGATION", "sum", 10),
                ("TS.MADD", f"{tag}raw", 1, 2, f"{tag}raw", 11, 3),
            ]
        wait_for(
            lambda: not any(reply is None or isinstance(reply, Error) for reply in self._run(commands)), "the resident keys are written"
        )
        self.load_functions()

    def load_functions(self):
        """A new version, on the nodes that a cluster client would send it to. Only a declared shape promises to spread it further."""
        if self._deployment.setup.declared:
            self._version += 1
            for primary in self._primaries():
                wait_for(
                    lambda: primary.call("FUNCTION", "LOAD", "REPLACE", library("resident", self._version)),
                    f"{primary} loads the functions",
                )

    def findings(self):
        texts = [f"{key} holds {reply}" for key, reply in zip(DOCUMENTS, self._run([("HGET", key, "slot") for key in DOCUMENTS]))
                 if reply != b"%d" % key_slot(key)]  # fmt: skip
        # The sum of the open interval exists only in the rule.
        sums = self._run([("TS.RANGE", f"{tag}sums", "-", "+", "LATEST") for tag in SERIES])
        texts += [f"{tag}sums holds {reply}" for tag, reply in zip(SERIES, sums) if reply != [[0, b"2"], [10, b"3"]]]
        for node in self._deployment.nodes:
            with node.client() as client:
                texts += [f"{node} answers {query[0]} with {reply}" for query in QUERIES
                          if isinstance(reply := client(*query), Error) or not is_complete(query, reply)]  # fmt: skip
        for primary in self._primaries() if self._version else ():
            with primary.client() as client:
                if (version := client("FCALL", "resident_version", 0)) != self._version:
                    texts.append(f"{primary} runs the version {version} of the functions instead of {self._version}")
        return texts
