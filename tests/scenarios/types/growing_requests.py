"""Random requests whose arguments are repeated, nested and enlarged stay within a cap of memory, and reads evict no key."""

import json
import random
import select
import struct

import pytest

from support.peak_memory import MB, evicted_keys, leave_free, peak_bytes
from support.process import Server
from support.resp import Error, to_bytes
from support.scenario import contains, equal

pytestmark = [pytest.mark.extended, pytest.mark.long_form(20, rounds=20000)]
SETTINGS = {
    "seed": 1,
    "rounds": 250,  # requests in each case
}

QUERY_BYTES = 32 * MB  # the default of query-memory-limit on a small node
# Cursors may hold the limit once. A query holds it again, and its reply is a copy. The rest is for the allocator.
CAP_BYTES = 4 * QUERY_BYTES
REQUEST_BYTES_MAX = 2 * MB
MARK = "zq"  # begins every name that a request invents
VECTOR = struct.pack("<2f", 1, 2)
DOCUMENT = json.dumps({"n": 1, "s": "tea " * 50_000, "a": list(range(20_000)), "o": {f"m{n}": {"x": [n]} for n in range(1000)},
                       "d": json.loads('{"d":' * 100 + "1" + "}" * 100)})  # fmt: skip


def fill(client):
    commands = [
        "FT.CREATE i PREFIX 1 h: SCHEMA t TEXT g TAG n NUMERIC v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2".split(),
        "FT.CREATE j ON JSON PREFIX 1 j: SCHEMA $.n AS n NUMERIC $.s AS t TEXT".split(),
        ["HSET", "h:big", "t", "tea milk " * 20_000, "g", ",".join(map(str, range(1000))), "n", 1, "big", "b" * 500_000],
        *(["HSET", f"h:{n}", "t", f"tea w{n}", "g", f"g{n}", "n", n, "big", "b", "v", struct.pack("<2f", n, 1)] for n in range(2000)),
        *(["FT.SYNUPDATE", "i", f"group{n}", "SKIPINITIALSCAN", "water"] for n in range(100)),
        ["FT.DICTADD", "words", *(f"w{n}" for n in range(2000))], ["FT.SUGADD", "suggestions", "tea", 1, "PAYLOAD", "p" * 100_000],
        ["JSON.SET", "j:big", "$", DOCUMENT], ["TS.CREATE", "series", "LABELS", "kind", "a", "note", "n" * 100_000],
        ["TS.MADD", *(word for time in range(20_000) for word in ("series", 1000 * time, time))],
        *(["TS.ADD", f"series:{n}", n, 1, "LABELS", "kind", "a", "room", n] for n in range(500)),
        *(["VADD", "vectors", "VALUES", 2, n, 1, f"e{n}", "SETATTR", '{"a":[1],"s":"x"}'] for n in range(200)),
        ["VADD", "vectors", "VALUES", 2, 1, 5, "e" * 200_000, "SETATTR", json.dumps({"a": [1] * 50_000, "s": "x\n" * 50_000})],
        ["BF.ADD", "bloom", "a"], ["CF.ADD", "cuckoo", "a"], ["CMS.INITBYDIM", "cms", 10, 20_000], ["TOPK.RESERVE", "topk", 1000, 10, 20, 0.9],
        ["TDIGEST.CREATE", "digest", "COMPRESSION", 5000], ["TDIGEST.ADD", "digest", *range(10_000)], ["FT.SEARCH", "i", "*", "TIMEOUT", 0],
    ]  # fmt: skip
    errors = [reply for reply in client.pipeline(commands) if isinstance(reply, Error)]
    equal(errors, [])


class Requests:
    """Each method draws a part of a request. Any count, size or depth is large now and then."""

    def __init__(self, seed):
        self.rng = random.Random(seed)

    def one_of(self, *choices):
        choice = self.rng.choice(choices)
        return choice() if callable(choice) else choice

    def count(self):
        return self.one_of(1, 1, 2, 3, 30, 300, 3000, 30_000)

    def number(self):
        return self.one_of(1, 10, 100_000, 2**31 - 1, 2**62)

    def name(self):
        return MARK + "x" * self.one_of(0, 0, 0, 1000, 100_000)

    def times(self, size):
        """How often a part of this size is repeated."""
        return max(1, min(self.count(), REQUEST_BYTES_MAX // 2 // max(size, 1)))

    def joined(self, separator, part):
        return separator.join([part] * self.times(len(part) + len(separator)))

    def repeated(self, *words):
        """A # in a word becomes the number of the repetition."""
        times = self.times(sum(len(to_bytes(word)) + 8 for word in words))
        return [word.replace("#", str(n)) if isinstance(word, str) else word for n in range(times) for word in words]

    def counted(self, *words):
        words = self.repeated(*words)
        return [len(words), *words]

    def nested(self, before, inner, after):
        depth = self.one_of(1, 2, 10, 100, 5000)
        return before * depth + inner + after * depth

    def path(self):
        selector = self.one_of(
            "'s'", "'a'", "'o'", "*", "0:", "?@", "?concat(" + self.joined(",", "$.s") + ")=='x'", "?count($..*)>0", "?@=~'(t*)*x'"
        )
        return (
            "$"
            + self.one_of("", ".a", ".o", ".d")
            + (self.one_of("", "..") + "[" + self.joined(",", selector) + "]") * self.one_of(1, 1, 2, 5)
        )

    def query(self):
        term = self.one_of(
            "tea", "water", "w1*", "%w10%", "*ea*", "$p", "@g:{$p}", "@g:{g1*}", "@n:[0 inf]", "@v:[VECTOR_RANGE 1e9 $v]", self.name
        )
        return self.one_of("*", "*", "tea", lambda: self.joined(self.one_of(" ", "|"), term), lambda: '"' + self.joined(" ", "tea") + '"',
                           lambda: self.nested(self.one_of("(milk ", "-(", "(w1|"), self.joined("|", term), ")"),
                           lambda: f"*=>[KNN {self.number()} @v $v AS {self.name()}]")  # fmt: skip

    def expression(self):
        operand = self.one_of("@big", "@t", "$p", "split(@g)", "'" + self.name() + "'")
        return self.one_of(lambda: f"format('{self.joined('', '%s')}',{self.joined(',', operand)})", lambda: self.nested("upper(", operand, ")"),
                           lambda: self.nested("format('%s%s',@big,", operand, ")"), lambda: f"contains(@big,{operand})", operand)  # fmt: skip

    def steps(self):
        reducer = self.one_of(
            ["TOLIST", 1, "@big"], ["RANDOM_SAMPLE", 2, "@t", 1000], ["QUANTILE", 2, "@n", 0.5], ["FIRST_VALUE", 1, "@big"]
        )
        step = self.one_of(
            lambda: ["LOAD", "*"], lambda: ["LOAD", *self.counted(self.one_of("big", "__key", self.path), "AS", self.name() + "#")],
            lambda: self.repeated("APPLY", self.expression(), "AS", self.name() + "#"), lambda: ["FILTER", self.expression()],
            lambda: ["APPLY", "split(@g)", "AS", "s", "GROUPBY", *self.counted(self.one_of("@s", "@n", "@big")), *self.repeated("REDUCE", *reducer, "AS", "r#")],
            lambda: ["SORTBY", *self.counted("@big"), "MAX", self.number()], lambda: ["WITHCURSOR", "COUNT", 1])  # fmt: skip
        return step + (self.steps() if self.rng.random() < 0.4 else [])

    def search_options(self):
        option = self.one_of(
            lambda: ["RETURN", *self.counted(self.one_of("big", "t", self.path), "AS", self.name() + "#")], lambda: ["LIMIT", 0, 100_000],
            lambda: ["HIGHLIGHT", "TAGS", self.name(), self.name()], lambda: ["SUMMARIZE", "FRAGS", 60_000, "LEN", 1, "SEPARATOR", self.name()],
            lambda: ["SLOP", 0], lambda: ["SCORER", self.one_of("TFIDF", "BM25STD.NORM")], lambda: ["INKEYS", *self.counted("h:big")],
            lambda: self.repeated("FILTER", "n", 0, "inf"), lambda: ["SORTBY", "t", "WITHSORTKEYS"])  # fmt: skip
        return option + (self.search_options() if self.rng.random() < 0.5 else [])

    def range(self):
        aggregation = ["AGGREGATION", ",".join(["twa"] * self.one_of(1, 16)), self.one_of(1, 3, 1000), *self.one_of([], ["EMPTY"])]
        return ["-", "+", *self.one_of([], aggregation, lambda: ["FILTER_BY_TS", *self.repeated("#")])]

    def read(self):
        index = self.one_of(*"iiiiiiiijj", self.name)
        parameters = ["PARAMS", 4, "p", self.name(), "v", VECTOR, "DIALECT", self.one_of(2, 3)]
        labels = self.one_of([], ["WITHLABELS"], lambda: ["SELECTED_LABELS", *self.repeated(self.one_of("note", "__source__", self.name))])
        matchers = ["FILTER", *self.repeated("kind=(" + self.joined(",", "a") + ")")]
        return self.one_of(
            *[lambda: ["FT.SEARCH", index, self.query(), *self.search_options(), *parameters]] * 4,
            *[lambda: ["FT.AGGREGATE", index, self.query(), "LOAD", 1, "big", *self.steps(), *parameters]] * 4,
            lambda: ["FT.HYBRID", index, "SEARCH", self.query(), "VSIM", "@v", "$v", "KNN", 2, "K", 5000, "COMBINE", "RRF", 2, "WINDOW", 5000,
                     "LOAD", 1, "big", *self.steps(), *parameters],
            lambda: [self.one_of("FT.EXPLAIN", "FT.EXPLAINCLI"), index, self.query(), *parameters],
            lambda: ["FT.PROFILE", index, "SEARCH", "QUERY", self.query(), *parameters],
            lambda: ["FT.SPELLCHECK", index, self.query(), "DISTANCE", 4, *self.repeated("TERMS", "INCLUDE", "words"), *parameters],
            lambda: ["FT.MGET", index, *self.repeated(self.one_of("h:big", "j:big"))], lambda: ["FT.SUGGET", "suggestions", "t", "FUZZY", "MAX", self.number()],
            *[lambda: ["JSON.GET", "j:big", *self.one_of([], [self.one_of("INDENT", "NEWLINE", "SPACE"), self.name()]), *self.repeated(self.path())]] * 2,
            lambda: [self.one_of("JSON.RESP", "JSON.OBJKEYS", "JSON.TYPE"), "j:big", self.path()], lambda: ["JSON.MGET", *self.repeated("j:big"), self.one_of("$", "$.s")],
            lambda: ["JSON.ARRINDEX", "j:big", self.path(), self.nested("[", self.joined(",", "0"), "]")],
            lambda: ["TS.RANGE", "series", *self.range()], lambda: ["TS.NRANGE", *self.counted(self.one_of("series", "series:1")), "-", "+"],
            lambda: ["TS.MRANGE", *self.range(), *labels, *matchers, *self.one_of([], ["GROUPBY", self.one_of("kind", "room"), "REDUCE", "sum"])],
            lambda: ["TS.MGET", *labels, *matchers], lambda: ["VRANDMEMBER", "vectors", -self.number()],
            lambda: ["VSIM", "vectors", "ELE", "e1", "COUNT", self.number(), "WITHATTRIBS", "FILTER",
                     self.nested("(", self.joined(self.one_of(" or ", " + "), self.one_of("2 in .a", ".s == .s", ".a")), ")")],
            lambda: [*self.one_of(["BF.MEXISTS", "bloom"], ["CF.MEXISTS", "cuckoo"], ["CMS.QUERY", "cms"], ["TOPK.QUERY", "topk"]), *self.repeated(self.name())],
        )  # fmt: skip

    def write(self):
        """All write to the key or index `new`, which begins as a copy of a value."""
        value = self.one_of(lambda: json.dumps(self.name()), lambda: self.nested("[", self.joined(",", "0"), "]"))
        field = self.one_of("TEXT", "TAG")
        return self.one_of(
            lambda: ("j:big", [self.one_of("JSON.SET", "JSON.MERGE", "JSON.ARRAPPEND", "JSON.STRAPPEND"), "new", self.path(), value]),
            lambda: ("j:big", ["JSON.MSET", *self.repeated("new", self.one_of("$.o.*.x", "$.o.m#"), value)]),
            lambda: ("j:big", self.one_of(["JSON.DEL", "new", self.path()], ["JSON.NUMINCRBY", "new", self.path(), 1], ["JSON.ARRPOP", "new", self.path()])),
            lambda: ("j:big", ["FT.CREATE", "new", "ON", "JSON", "PREFIX", 1, "new", "SCHEMA", *self.repeated(self.path(), "AS", "f#", field)]),
            lambda: ("h:big", ["FT.CREATE", "new", "PREFIX", 1, "new", "FILTER", self.expression(), "SCHEMA", *self.repeated("t", "AS", "f#", field)]),
            lambda: ("h:big", ["FT.DICTADD", self.name(), *self.repeated("#")]),
            lambda: ("series", ["TS.ALTER", "new", "LABELS", *self.repeated("l#", self.name())]),
            lambda: ("bloom", ["BF.INSERT", "new:filter", "CAPACITY", 1, "EXPANSION", self.one_of(1, 32_768), "ITEMS", *self.repeated("#")]),
            lambda: ("cuckoo", ["CF.INSERT", "new:filter", "CAPACITY", self.number(), "ITEMS", *self.repeated("#")]),
            lambda: ("cms", self.one_of(["CMS.MERGE", "new", *self.counted("cms")], ["CMS.INITBYDIM", "new:filter", self.number(), self.number()])),
            lambda: ("topk", ["TOPK.INCRBY", "new", *self.repeated(self.name() + "#", self.one_of(1, 100_000))]),
            lambda: ("digest", ["TDIGEST.MERGE", "new", *self.counted("digest")]),
            lambda: ("vectors", ["VADD", "new:filter", "REDUCE", self.count(), "VALUES", *self.counted("#"), "e", "M", 4096]),
        )  # fmt: skip

    def mutated(self, command):
        """Now and then repeats some arguments, or repeats the text of one. That reaches what the grammar does not name."""
        at = self.rng.randrange(1, len(command))
        part = command[at : at + self.rng.randint(1, 3)]
        return self.one_of(command, command, command, lambda: command[:at] + self.repeated(*part) + command[at:],
                           lambda: command[:at] + [to_bytes(part[0]) * self.times(len(to_bytes(part[0])))] + command[at + 1 :])  # fmt: skip


def shown(command):
    return " ".join(repr(word)[:70] for word in command[:14]) + f" ({len(command)} arguments)"


def run(options, policy, send_one):
    # Without its limits, the server would take the machine's memory.
    server = Server(options.server, prefix=["prlimit", f"--data={3 << 30}"], maxmemory_policy=policy).start()
    client, other, requests = server.client(timeout_s=120), server.client(timeout_s=120), Requests(options.seed)
    fill(client)
    leave_free(client, 2 * MB if policy != "noeviction" else 16 * MB)
    before, refusals, enough = peak_bytes(server), 0, options.rounds // 20 + 1
    for number in range(2 * options.rounds):  # a seed may draw few large requests at first
        if number >= options.rounds and refusals >= enough:
            break
        command, reply = send_one(client, other, requests)
        what = f"request {number} of seed {options.seed}: {shown(command)}"
        refusals += isinstance(reply, Error) and b"too " in reply
        client.ok("MEMORY", "PURGE")
        assert peak_bytes(server) - before < CAP_BYTES, f"{(peak_bytes(server) - before) // MB} MB for {what}"
        equal(evicted_keys(client), 0, what)
        equal([code for code in client.info("errorstats") if MARK in code], [], what)
    assert refusals >= enough, f"only {refusals} requests have reached a limit"
    client.ok("FLUSHALL")
    equal(client.info("memory")["mem_queries"], "0")


def send(client, command, other=None):
    """Returns the reply if it is an error. Parsing the others would take most of the time of the test."""
    if sum(len(to_bytes(word)) + 8 for word in command) > REQUEST_BYTES_MAX:
        return None
    client.send(*command)
    client.send("ECHO", "end of the reply")
    # Each command of another client evicts keys if the running query's memory counts.
    while other and other.ok("PING") and not select.select([client.socket], [], [], 0.002)[0]:
        pass
    reply = client.read_until(b"end of the reply\r\n")
    return Error(reply[1 : reply.index(b"\r")]) if reply.startswith(b"-") else None


@pytest.mark.release
@pytest.mark.seeded
def test_reads(options):
    def send_one(client, other, requests):
        command = requests.mutated(requests.read())
        return command, send(client, command, other)

    run(options, "allkeys-lru", send_one)


@pytest.mark.release
def test_a_search_on_a_worker_evicts_no_key(options):
    server = Server(options.server, maxmemory_policy="allkeys-lru", search_workers=1).start()
    client, other = server.client(), server.client()
    fill(client)
    # The first slice of a query runs on the loop.
    client.pipeline([*(("COPY", "h:big", f"h:big{n}") for n in range(4)), ("FT.SEARCH", "i", "*", "NOCONTENT", "TIMEOUT", 0)])
    leave_free(client, 2 * MB)
    for _ in range(5):
        client.send("FT.SEARCH", "i", f'"{"tea " * 30}"', "TIMEOUT", 0)
        while not select.select([client.socket], [], [], 0)[0]:
            other.info("memory")  # measures the memory of all threads
        equal(client.read(), [0])
    equal(evicted_keys(client), 0)


@pytest.mark.release
def test_a_read_of_many_keys_evicts_no_key(options):
    server = Server(options.server, maxmemory_policy="allkeys-lru").start()
    client, other = server.client(), server.client()
    fill(client)
    leave_free(client, 600_000)
    client.send("JSON.MGET", *["j:big"] * 9000, "$.s")
    while not select.select([client.socket], [], [], 0)[0]:
        equal(evicted_keys(other), 0)
    contains(client.read(), b"too much memory")
    for _ in range(100):  # another thread frees the memory of the read
        other.ok("MEMORY", "PURGE")
        equal(evicted_keys(other), 0)


@pytest.mark.release
def test_the_rows_of_a_refused_query_evict_no_key(options):
    """Another thread frees them. The allocator rounds values of this size up by almost a quarter."""
    server = Server(options.server, maxmemory_policy="allkeys-lru").start()
    client = server.client()
    client.ok("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
    client.pipeline(("HSET", f"h:{n}", "n", n, "text", "t" * 4200) for n in range(10_000))
    client.ok("FT.SEARCH", "i", "*", "NOCONTENT", "TIMEOUT", 0)
    leave_free(client, 2 * MB)
    for _ in range(40):
        reply, _ = client.pipeline([("FT.AGGREGATE", "i", "*", "LOAD", 1, "text", "TIMEOUT", 0), ("SET", "key", "value")])
        client.ok("SET", "key", "value")
        equal(evicted_keys(client), 0)
        contains(reply, b"too much memory")


@pytest.mark.release
@pytest.mark.seeded
def test_writes(options):
    def send_one(client, _, requests):
        source, command = requests.write()
        command = requests.mutated(command)
        client("COPY", source, "new")
        reply = send(client, command)
        client("FT.SEARCH", "new", "*", "NOCONTENT")
        client("DEL", "new", "new:filter")
        for index in set(client.ok("FT._LIST")) - {b"i", b"j"}:
            client.ok("FT.DROPINDEX", index)
        if command[0] == "FT.DICTADD" and (words := client.ok("FT.DICTDUMP", command[1])):
            client("FT.DICTDEL", command[1], *words)
        return command, reply

    run(options, "noeviction", send_one)
