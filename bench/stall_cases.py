"""The table of bench/stalls: datasets, and the work that is measured on each. The names give the sizes at --scale 1."""

import itertools
import json
import random
import re
import struct
import threading
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property, partial

from stall_probe import PLACEMENTS
from support.cluster import nodes_seen_by
from support.process import Server
from support.repeaters import NUMBER, fill
from support.resp import Client, Error, encode
from support.slots import key_slot
from support.wait import eventually

Command = Sequence[object]
Work = Callable[[], str | None]  # may return its first error
PATIENCE_S = 900
# The modes of bench/stalls: the default, --core and --sizes.
TYPES, CORE, SIZES = "types", "core", "sizes"
chance = random.Random(1)


def pipeline(port: int, commands: Iterable[Command]) -> Work:
    """Encodes the commands now. The replies are not parsed, because that would take longer than the server's work."""
    end = b"end of the pipeline"
    request = b"".join(map(encode, [*commands, ("ECHO", end)]))

    def send() -> str:
        with Client(port, timeout_s=PATIENCE_S) as client:
            threading.Thread(target=client.send_raw, args=(request,), daemon=True).start()
            error = re.search(rb"\r\n-([A-Za-z][ -~]+)\r\n", b"\r\n" + client.read_until(end + b"\r\n"))
        return error[1].decode() if error else ""

    return send


def sending(server: Server, command: Sequence[object]) -> Work:
    """Encodes the command now. Its reply is dropped as it arrives, so that the client is faster than the server."""
    end = b"end of the reply"
    request = encode(command) + encode(["ECHO", end])

    def send() -> None:
        buffer, tail = bytearray(2**20), b""
        with server.client(timeout_s=PATIENCE_S) as client:
            client.send_raw(request)
            while not tail.endswith(end + b"\r\n"):
                count = client.socket.recv_into(buffer)
                assert count > 0, f"{server} has closed the connection"
                assert tail or not buffer.startswith((b"-", b"*0\r", b"$-1", b"+NOKEY")), (command[0], bytes(buffer[:100]))
                tail = tail[-32:] + buffer[max(0, count - 32) : count]

    return send


@dataclass
class Target:
    server: Server
    scale: float
    elements: int  # for the datasets of --core and --sizes

    @cached_property
    def other(self) -> Server:
        """An empty server."""
        return Server(self.server.binary).start()

    def size(self, full: int) -> int:
        return max(1, int(full * self.scale))

    def range(self, full: int) -> Sequence[int]:
        return range(self.size(full))

    def load(self, commands: Iterable[Command]) -> None:
        error = pipeline(self.server.port, commands)()
        assert not error, error

    def load_shards(self, commands: Sequence[Command]) -> None:
        """Sends each command to the owner of its key."""
        slots = [key_slot(str(command[1]).encode()) for command in commands]
        for node in nodes_seen_by(self.server).values():
            own = (command for command, slot in zip(commands, slots) if any(first <= slot <= last for first, last in node.ranges))
            error = pipeline(node.port, own)()
            assert not error, error


@dataclass
class Case:
    name: str
    prepare: Callable[[Target], Work]
    atomic: bool = False  # other clients have to wait, and only the cluster bus is served
    restarts: bool = False  # it starts a server itself, which --failover does not cover
    modes: tuple[str, ...] = (TYPES,)
    placement: str = "pinned"  # a key of PLACEMENTS, for --core
    probes_other: bool = False  # --core measures the waits at Target.other
    # For --sizes. In these texts, `{size}` is the number of elements, and `{reader}` the number of the client.
    command: str = ""
    before: str = ""  # restores the data for the command, and is not measured
    write: str = ""  # for the measure `writes`. It keeps the size of the data.

    def commands(self, size: int, reader: int = 0) -> list[list[str]]:
        """The measured command is the last."""
        return [text.format(size=size, reader=reader).split() for text in (self.before, self.command) if text]


@dataclass
class Dataset:
    name: str
    fill: Callable[[Target], None]
    cases: list[Case]
    shards: int = 1
    is_snapshot: bool = False
    most: int = 10**9  # elements with --sizes, so that large ones fit into memory

    def label(self, case: Case) -> str:
        return f"{self.name}: {case.name}" if self.name else case.name


def sends(name: str, commands: Callable[[Target], Iterable[Command]], atomic: bool = False) -> Case:
    return Case(name, lambda target: pipeline(target.server.port, commands(target)), atomic)


def plain(command: str, atomic: bool = False) -> Case:
    return sends(f"`{command}`", lambda _: [command.split()], atomic)


def with_items(command: str, atomic: bool = False, increments: bool = False) -> Case:
    def commands(target: Target) -> list[Command]:
        return [[*command.split(), *(word for i in target.range(10_000) for word in ((i, 1) if increments else (i,)))]]

    return sends(f"`{command}` with 10,000 items", commands, atomic)


# ---- search

WORDS = ["".join(chance.choices("abcdefghiklmnoprstu", k=chance.randint(3, 9))) for _ in range(30_000)]
WEIGHTS = list(itertools.accumulate(1 / rank for rank in range(1, len(WORDS) + 1)))
COUNT_ALL = "FT.SEARCH i * LIMIT 0 0 TIMEOUT 0".split()
FIND_WORD = ["FT.SEARCH", "i", WORDS[500], "NOCONTENT"]


def text(words: int) -> str:
    return " ".join(chance.choices(WORDS, cum_weights=WEIGHTS, k=words))


def vector(dimension: int) -> bytes:
    return struct.pack(f"{dimension}f", *(chance.random() - 0.5 for _ in range(dimension)))


def vector_writes(target: Target, prefix: str) -> list[Command]:
    return [("HSET", f"{prefix}{i}", "v", vector(768)) for i in target.range(5000)]


def nearest() -> Command:
    return ("FT.SEARCH", "i", "*=>[KNN 10 @v $v]", "PARAMS", 2, "v", vector(768), "NOCONTENT", "DIALECT", 2, "TIMEOUT", 0)


def fill_texts(target: Target) -> None:
    target.load(["FT.CREATE i SCHEMA t TEXT".split(), *(("HSET", i, "t", text(200)) for i in target.range(20_000)), COUNT_ALL])


def restart(target: Target) -> Work:
    target.server.call("SAVE")

    def work() -> str | None:
        target.server.kill()
        return pipeline(target.server.start(PATIENCE_S).port, [COUNT_ALL, FIND_WORD])()

    return work


def add_replica(target: Target) -> Work:
    """The probed server becomes the new replica of a copy of itself."""
    server = target.server
    server.call("SAVE")
    primary = Server(server.binary, server.directory, repl_diskless_sync_delay=0).start(PATIENCE_S)
    server.call("FLUSHALL")

    def work() -> str | None:
        server.call("REPLICAOF", primary.host, primary.port)
        eventually(lambda: server.info("replication")["master_link_status"] == "up", PATIENCE_S)
        return pipeline(server.port, [COUNT_ALL, FIND_WORD, ("REPLICAOF", "NO", "ONE")])()

    return work


def hashes(target: Target, count: int) -> list[Command]:
    return [("HSET", i, "n", i, "name", WORDS[i % len(WORDS)]) for i in target.range(count)]


def read_cursor(target: Target) -> Work:
    def work() -> str:
        with target.server.client(timeout_s=PATIENCE_S) as client:
            reply = client(*"FT.AGGREGATE i * LOAD * WITHCURSOR COUNT 100".split())
            while not isinstance(reply, Error) and reply[1] != 0:
                reply = client("FT.CURSOR", "READ", "i", reply[1])
        return reply.decode() if isinstance(reply, Error) else ""

    return work


def fill_sharded_hashes(target: Target) -> None:
    target.load(["FT.CREATE i SCHEMA n NUMERIC".split()])
    target.load_shards(hashes(target, 150_000))


def large_text(target: Target) -> list[Command]:
    return [("HSET", "large", "t", text(target.size(2_900_000)) + " needle"), COUNT_ALL]


def with_large_text(*commands: str) -> Callable[[Target], Work]:
    def prepare(target: Target) -> Work:
        if not target.server.call("EXISTS", "large"):
            target.load(large_text(target))
        return pipeline(target.server.port, [command.split() for command in commands])

    return prepare


PRODUCTS = "FT.CREATE i PREFIX 1 p SCHEMA n NUMERIC id TAG t TEXT v VECTOR FLAT 6 TYPE INT8 DIM 8 DISTANCE_METRIC L2".split()
NO_TIMEOUT = "CONFIG SET search-timeout 0".split()
NEAR = ("PARAMS", 2, "v", bytes(8), "DIALECT", 2)


def products(target: Target, count: int) -> list[Command]:
    return [("HSET", f"p{i}", "n", i, "id", f"id{i}", "t", f"all {text(4)}", "v", chance.randbytes(4).hex()) for i in target.range(count)]


def fill_sharded_products(target: Target) -> None:
    target.load([NO_TIMEOUT, PRODUCTS])
    target.load_shards(products(target, 300_000))


def fill_words(target: Target) -> None:
    target.load(("FT.SUGADD", "s", f"a{text(2)}{i}", i) for i in target.range(1_000_000))
    target.load(["FT.CREATE i SCHEMA t TEXT".split(), *(("FT.DICTADD", "d", f"{text(1)}{i}") for i in target.range(100_000))])


def create_for_synonyms(target: Target) -> None:
    target.load(["FT.CREATE i PREFIX 1 i: SCHEMA t TEXT".split()])


DEFINITIONS = [
    sends("4,500 groups of synonyms", lambda t: [("FT.SYNUPDATE", "i", i, f"a{i}", f"b{i}") for i in t.range(4500)]),
    sends("2,000 indexes", lambda t: [f"FT.CREATE i{i} PREFIX 1 p{i}: SCHEMA t TEXT".split() for i in t.range(2000)]),
]
PRODUCT_QUERIES = [
    plain("FT.SEARCH i all SORTBY t LIMIT 0 100000"),
    plain("FT.SEARCH i all HIGHLIGHT LIMIT 0 10000"),
    plain("FT.SEARCH i %%garden%%|*ab* NOCONTENT"),
    sends("KNN 10000", lambda _: [("FT.SEARCH", "i", "*=>[KNN 10000 @v $v]", *NEAR)]),
    sends("a VECTOR_RANGE with all", lambda _: [("FT.SEARCH", "i", "@v:[VECTOR_RANGE 1000000 $v]", *NEAR)]),
    sends("FT.HYBRID of 1,000", lambda _: [(*"FT.HYBRID i SEARCH all VSIM @v $v KNN 2 K 1000 COMBINE RRF 2 WINDOW 1000".split(), *NEAR)]),
    plain("FT.AGGREGATE i * LOAD 1 @t"),
    plain("FT.AGGREGATE i * GROUPBY 1 @id REDUCE COUNT 0 SORTBY 1 @id"),
    plain("FT.AGGREGATE i * GROUPBY 0 REDUCE COUNT_DISTINCT 1 @id REDUCE QUANTILE 2 @n 0.5"),
    plain("FT.AGGREGATE i * LOAD * WITHCURSOR"),
    plain("FT.TAGVALS i id"),
    plain("FT.SPELLCHECK i gardn DISTANCE 4"),
    plain("FT.INFO i"),
    plain("FT.DROPINDEX i DD"),
]

SEARCH = [
    Dataset("search, HNSW", lambda t: t.load(["FT.CREATE i SCHEMA v VECTOR HNSW 6 TYPE FLOAT32 DIM 768 DISTANCE_METRIC L2".split()]), [
        sends("MULTI with 5,000 vectors of 768 dimensions", lambda t: [["MULTI"], *vector_writes(t, "a"), ["EXEC"], nearest()], atomic=True),
        sends("a pipeline of 5,000 such vectors", lambda t: [*vector_writes(t, "b"), nearest()]),
    ]),
    Dataset("search, 20,000 texts", fill_texts, [
        sends("HINCRBY outside the schema", lambda t: [("HINCRBY", i, "views", 1) for i in t.range(20_000)]),
        Case("restart", restart, restarts=True),
        Case("new replica", add_replica, restarts=True),
        sends("FT.SYNUPDATE", lambda _: [("FT.SYNUPDATE", "i", "g", *WORDS[:2]), FIND_WORD, COUNT_ALL]),
        sends("FT.ALTER", lambda _: ["FT.ALTER i SCHEMA ADD views NUMERIC".split(), FIND_WORD, COUNT_ALL]),
    ]),
    Dataset("search, 300,000 hashes", lambda t: t.load(["FT.CREATE i SCHEMA n NUMERIC".split(), *hashes(t, 300_000), COUNT_ALL]), [
        Case("a cursor with `LOAD *`", read_cursor),
    ]),
    Dataset("search, definitions", create_for_synonyms, [
        *DEFINITIONS,
        sends("100,000 writes that no index covers", lambda t: hashes(t, 100_000)),
    ]),
    Dataset("search, definitions on three shards", create_for_synonyms, DEFINITIONS, shards=3),
    Dataset("search, a text of 20 MB", lambda t: t.load(["FT.CREATE i SCHEMA t TEXT".split()]), [
        sends("HSET", large_text, atomic=True),  # it copies the text, as without an index
        Case("indexing it", with_large_text("FT.CREATE j SCHEMA t TEXT", "FT.SEARCH j needle NOCONTENT TIMEOUT 0")),
        Case("SUMMARIZE", with_large_text("FT.SEARCH i needle SUMMARIZE TIMEOUT 0"), atomic=True),  # it copies the text
    ]),
    Dataset("search, three shards", fill_sharded_hashes, [
        sends("`LIMIT 45000 10`", lambda t: [f"FT.SEARCH i * SORTBY n LIMIT {t.size(45_000)} 10 TIMEOUT 0".split()]),
        Case("a cursor with `LOAD *`", read_cursor),
    ], shards=3),
    Dataset("search, a million products", lambda t: t.load([NO_TIMEOUT, PRODUCTS, *products(t, 1_000_000), COUNT_ALL]), PRODUCT_QUERIES),
    Dataset("search, 300,000 products on three shards", fill_sharded_products, PRODUCT_QUERIES, shards=3),
    Dataset("search, a million suggestions and 100,000 words", fill_words, [
        plain("FT.SUGGET s a FUZZY MAX 100"),
        plain("FT.SPELLCHECK i gardn DISTANCE 2 TERMS INCLUDE d"),
        plain("FT.DICTDUMP d"),
    ]),
]  # fmt: skip


# ---- time series


def many_series(target: Target) -> list[Command]:
    creations = [("TS.CREATE", f"s{i}", "LABELS", "kind", "heat", "room", i % 100) for i in target.range(100_000)]
    return [*creations, *(("TS.MADD", *(word for time in range(5) for word in (f"s{i}", time, i))) for i in target.range(100_000))]


def samples(first: int, count: int) -> Command:
    return ("TS.MADD", *(word for time in range(first, first + count) for word in ("s", time, chance.randrange(1000) / 10)))


def fill_long_series(target: Target) -> None:
    target.load(["TS.CREATE s LABELS kind heat".split(), *(samples(i * 1000, 1000) for i in target.range(1000))])


BY_LABEL = [
    plain("TS.MRANGE - + WITHLABELS FILTER kind=heat"),
    plain("TS.MRANGE - + FILTER kind=heat GROUPBY room REDUCE max"),
    plain("TS.MGET FILTER kind=heat"),
    plain("TS.QUERYINDEX kind=heat"),
    plain("TS.QUERYLABELS VALUES room"),
]
SERIES = [
    Dataset("100,000 series", lambda t: t.load(many_series(t)), [*BY_LABEL, plain("FLUSHALL ASYNC")]),
    Dataset("100,000 series on three shards", lambda t: t.load_shards(many_series(t)), BY_LABEL, shards=3),
    Dataset("a series of a million samples", fill_long_series, [
        plain("TS.RANGE s - +"),
        plain("TS.REVRANGE s - + AGGREGATION twa 2 EMPTY"),
        plain("TS.NRANGE 2 s s - +"),
        plain("TS.READ s -"),
        plain("TS.MRANGE - + FILTER kind=heat GROUPBY kind REDUCE sum"),
        plain("TS.INFO s DEBUG"),
        sends("TS.MADD of 10,000 samples", lambda _: [samples(10**9, 10_000)]),
        plain("TS.DEL s - +"),
    ]),
]  # fmt: skip


# ---- JSON


def set_document(target: Target) -> list[Command]:
    items = [
        {"id": i, "name": f"item number {i}", "price": i / 4, "count": i % 7, "sold": False, "tags": ["a"]} for i in target.range(500_000)
    ]
    return [("JSON.SET", "d", "$", json.dumps({"items": items}, separators=(",", ":")))]


JSON = Dataset("JSON of 46 MB", lambda t: t.load(set_document(t)), [
    sends("JSON.SET", set_document, atomic=True),
    plain("JSON.GET d"),
    plain("JSON.GET d INDENT _ $"),
    plain("JSON.GET d $..price"),
    plain("JSON.GET d $.items[?(@.id==7)]"),
    plain("JSON.MGET d d $..price"),
    plain("JSON.RESP d"),
    plain("JSON.TYPE d $..id"),
    plain("JSON.OBJKEYS d $.items[*]"),
    plain("JSON.ARRINDEX d $.items {}"),
    plain("JSON.DEBUG MEMORY d $..tags"),
    plain("JSON.ARRINSERT d $.items 0 1"),
    plain("JSON.ARRPOP d $.items 0"),
    plain("JSON.NUMINCRBY d $..count 1", atomic=True),
    plain("JSON.ARRAPPEND d $..tags 1", atomic=True),
    plain('JSON.MERGE d $.items[*] {"new":1}', atomic=True),
    plain("JSON.SET d $..name 0", atomic=True),
    sends("JSON.MERGE of 500,000 members", lambda t: [("JSON.MERGE", "d", "$", json.dumps(dict.fromkeys(t.range(500_000), 1)))], atomic=True),
    plain("JSON.DEL d $..sold", atomic=True),
    plain("JSON.DEL d"),
])  # fmt: skip


# ---- filters, sketches and vector sets


def fill_sketches(target: Target) -> None:
    target.load([
        ("BF.RESERVE", "large", 0.01, target.size(950_000_000)),
        ("BF.RESERVE", "bloom", 0.01, target.size(10_000_000)),
        ("CF.RESERVE", "cuckoo", target.size(10_000_000)),
        ("TOPK.RESERVE", "top", 1000, 20_000, 7, 0.9),
        ("TDIGEST.CREATE", "digest", "COMPRESSION", 1000),
        *(("CMS.INITBYDIM", f"c{i}", target.size(2_000_000), 7) for i in range(8)),
        *(("CMS.INCRBY", f"c{i}", item, 1) for i in range(8) for item in target.range(10_000)),
        *(("BF.ADD", "bloom", -item) for item in target.range(10_000)),
        *(("CF.ADD", "cuckoo", -item) for item in target.range(10_000)),
    ])  # fmt: skip


SKETCHES = Dataset("sketches", fill_sketches, [
    sends("BF.MADD of 10,000 items into a new filter of 1.3 GB", lambda t: [("BF.MADD", "large", *t.range(10_000))], atomic=True),
    with_items("BF.MADD bloom", atomic=True),
    with_items("BF.MEXISTS large"),
    plain("BF.SCANDUMP large 1"),
    plain("DEL large"),
    with_items("CF.INSERT cuckoo ITEMS", atomic=True),
    with_items("CF.MEXISTS cuckoo"),
    plain("CF.SCANDUMP cuckoo 1"),
    plain("CF.COMPACT cuckoo"),
    with_items("CMS.INCRBY c1", atomic=True, increments=True),
    with_items("CMS.QUERY c1"),
    sends("CMS.MERGE of seven sketches of 56 MB", lambda _: ["CMS.MERGE c0 7 c1 c2 c3 c4 c5 c6 c7".split()], atomic=True),
    with_items("TOPK.ADD top", atomic=True),
    with_items("TOPK.QUERY top"),
    plain("TOPK.LIST top WITHCOUNT"),
    with_items("TDIGEST.ADD digest"),
    with_items("TDIGEST.CDF digest"),
    plain("TDIGEST.MERGE sum 2 digest digest"),
])  # fmt: skip


def vector_additions(numbers: Iterable[int]) -> list[Command]:
    return [("VADD", "v", "FP32", vector(64), i, "EF", 40, "SETATTR", f'{{"n":{i}}}') for i in numbers]


VECTOR_SET = Dataset("a vector set of 100,000", lambda t: t.load(vector_additions(t.range(100_000))), [
    sends("a pipeline of 1,000 VADDs", lambda t: vector_additions(-1 - i for i in t.range(1000))),
    plain("VSIM v ELE 0 COUNT 10000 WITHSCORES"),
    plain("VSIM v ELE 0 TRUTH"),
    plain("VSIM v ELE 0 FILTER .n==7 FILTER-EF 100000"),
    plain("VRANGE v - + -1"),
    plain("VRANDMEMBER v 100000"),
    sends("a pipeline of 1,000 VREMs", lambda t: [("VREM", "v", i) for i in t.range(1000)]),
    plain("DEL v"),
])  # fmt: skip


# ---- core commands and snapshots. Their datasets have no names.

BITMAP_BYTES_PER_ELEMENT = 16
SNAPSHOT_BYTES_PER_ELEMENT = 64
READERS = 4
IDLE_CONSUMERS = 10_000


def repeat(server: Server, command: Command, numbers: range) -> None:
    """Sends the command once for each number, which takes the place of each #####."""
    request = encode(command)
    with server.client(timeout_s=PATIENCE_S) as client:
        for i in numbers:
            client.send_raw(request.replace(b"#####", b"%05d" % i))
        for _ in numbers:
            reply = client.read()
            assert isinstance(reply, int) or reply == b"OK", reply


def elements(command: str, pattern: str) -> Callable[[Target], None]:
    """Each command adds a thousand elements, whose numbers take the place of @."""

    def batch(count: int) -> Command:
        return [*command.split(), *(word for i in range(count) for word in pattern.replace("@", f"{i:03}").split())]

    def add(target: Target) -> None:
        thousands, rest = divmod(target.elements, 1000)
        repeat(target.server, batch(1000), range(thousands))
        if rest:
            repeat(target.server, batch(rest), range(thousands, thousands + 1))

    return add


def fill_sets(target: Target) -> None:
    elements("SADD big", "m#####@")(target)
    target.load(["COPY big second".split()])


def fill_items(target: Target) -> None:
    elements("SADD big", "#####@")(target)
    repeat_for_each(target, f"HSET item:{NUMBER} price {NUMBER}", target.elements)


def repeat_for_each(target: Target, command: str, count: int) -> None:
    with target.server.client(timeout_s=PATIENCE_S) as client:
        fill(client, [], command.split(), range(count))


def entry(length: int) -> str:
    return f"* body {'m' * length}"


def fill_groups(idle_consumers: int, target: Target) -> None:
    repeat_for_each(target, f"XADD big {entry(1000)}", target.elements)
    target.load(("XGROUP", "CREATE", "big", f"group{reader}", 0) for reader in range(READERS))
    repeat_for_each(target, f"XGROUP CREATECONSUMER big group0 idle{NUMBER}", idle_consumers)


def fill_bitmap(factor: int, target: Target) -> None:
    bitmap = random.Random(1).randbytes(BITMAP_BYTES_PER_ELEMENT * 1000) * max(1, factor * target.elements // 1000)
    sending(target.server, ["SET", "big", bitmap])()


def fill_values(value_bytes: int, target: Target) -> None:
    chance = random.Random(1)
    words = [bytes(chance.choices(b"abcdefghijklmnopqrstuvwxyz", k=7)) for _ in range(500)]
    keys = max(1, min(target.elements, target.elements * SNAPSHOT_BYTES_PER_ELEMENT // value_bytes))
    at_once = max(1, min(keys, 1000, 2**20 // value_bytes))
    texts = (b" ".join(chance.choices(words, k=value_bytes // 8 + 1))[:value_bytes] for _ in range(at_once))
    repeat(target.server, ["MSET", *(word for i, text in enumerate(texts) for word in (f"k#####{i:03}", text))], range(keys // at_once))


def core(command: str, *modes: str, name: str = "", before: str = "", write: str = "") -> Case:
    def prepare(target: Target) -> Work:
        return sending(target.server, command.split())

    return Case(name or f"`{command}`", prepare, modes=modes, command=command, before=before, write=write)


def group_read(name: str, write: str = "") -> Case:
    command = "XREADGROUP GROUP group{reader} consumer COUNT {size} STREAMS big >"
    return core(command, SIZES, name=name, before="XGROUP SETID big group{reader} 0", write=write)


def restore(target: Target) -> Work:
    with target.server.client(timeout_s=PATIENCE_S) as client:
        return sending(target.other, ["RESTORE", "big", 0, client.ok("DUMP", "big")])


def migrate(options: list[str], target: Target) -> Work:
    return sending(target.server, ["MIGRATE", target.other.host, target.other.port, "big", 0, PATIENCE_S * 1000, *options])


def save(meanwhile: list[Command], target: Target) -> Work:
    def work() -> None:
        with target.server.client(timeout_s=PATIENCE_S) as client:
            client.pipeline([["BGSAVE"], *meanwhile])
            eventually(lambda: client.info("persistence")["rdb_bgsave_in_progress"] == "0", PATIENCE_S, "the save ends", 0.01)
            assert client.info("persistence")["rdb_last_bgsave_status"] == "ok"

    return work


def synchronise(target: Target) -> Work:
    """The work ends when the primary has made the snapshot. The replica's loading would dilute the percentile."""
    server, other = target.server, target.other
    eventually(lambda: server.info("replication")["connected_slaves"] == "0", what="the previous replica has gone")

    def work() -> None:
        with server.client(timeout_s=PATIENCE_S) as client:
            other.call("REPLICAOF", server.host, server.port)
            eventually(lambda: "wait_" not in client.info("replication").get("slave0", "wait_"), PATIENCE_S, "the snapshot begins", 0.01)
            eventually(lambda: client.info("persistence")["rdb_bgsave_in_progress"] == "0", PATIENCE_S, "the snapshot ends", 0.01)

    return work


def snapshots(value_bytes: int) -> Dataset:
    kinds: dict[str, Callable[[Target], Work]] = {"BGSAVE": partial(save, []), "full synchronisation": synchronise}
    cases = [
        Case(f"{kind}, values of {value_bytes:,} B, {where}", kinds[kind], modes=(CORE,), placement=where)
        for kind in kinds
        for where in PLACEMENTS
    ]
    return Dataset("", partial(fill_values, value_bytes), cases, is_snapshot=True)


# A case that destroys the data is the last of its mode in its dataset.
CORE_TYPES = [
    Dataset("", elements("MSET", "k#####@ v"), [core("KEYS *", CORE)]),
    Dataset("", fill_sets, [core("SMEMBERS big", CORE, SIZES), core("SINTER big second", CORE)]),
    Dataset("", fill_items, [
        core("KEYS item:*7", SIZES),
        core("SORT big BY item:*->price STORE result", SIZES, before="DEL result"),
    ]),
    Dataset("", elements("RPUSH big", "1@#####"), [
        core("LRANGE big 0 -1", CORE, SIZES),
        core("LPOS big absent", SIZES),
        core("SORT big", CORE),
    ]),
    Dataset("", elements("ZADD big", "34#####@000000 m#####@"), [  # These scores are also positions.
        core("ZRANGE big 0 -1 WITHSCORES", CORE, SIZES, write="ZINCRBY big 1 m00000000"),
        core("GEOSEARCH big FROMMEMBER m00000000 BYRADIUS 5000 km", CORE),
        core("ZUNIONSTORE result 2 big big", CORE, SIZES, before="DEL result"),
        core("ZREMRANGEBYRANK result 1 -2", SIZES, before="COPY big result REPLACE"),
        core("ZREMRANGEBYRANK big 1 -2", CORE),
    ]),
    Dataset("", partial(fill_bitmap, 1), [core("BITCOUNT big", CORE), core("BITOP XOR result big big", CORE)]),
    Dataset("", elements("HSET big", "f#####@ v@"), [
        core("HGETALL big", CORE),
        core("DUMP big", CORE),
        Case("RESTORE of that hash", restore, modes=(CORE,), probes_other=True),
        Case("MIGRATE of that hash, at the target", partial(migrate, ["COPY"]), modes=(CORE,), probes_other=True),
        Case("MIGRATE of that hash, at the source", partial(migrate, []), modes=(CORE,)),
    ]),
    Dataset("", lambda t: repeat_for_each(t, f"XADD big {entry(6000)}", t.elements), [
        core("XRANGE big - +", SIZES, name="XRANGE of 6 KB entries", write=f"XADD big MAXLEN {{size}} {entry(6000)}"),
    ], most=25_000),
    Dataset("", partial(fill_groups, 0), [
        group_read("XREADGROUP of 1 KB entries", write=f"XADD big MAXLEN {{size}} {entry(1000)}"),
    ], most=75_000),
    Dataset("", partial(fill_groups, IDLE_CONSUMERS), [group_read(f"XREADGROUP beside {IDLE_CONSUMERS:,} idle consumers")], most=75_000),
    Dataset("", partial(fill_bitmap, 8), [
        Case("BGSAVE of a bitmap, with SETBIT", partial(save, [["SETBIT", "big", 0, bit] for bit in (0, 1)]), modes=(CORE,)),
    ], is_snapshot=True),
]  # fmt: skip


def datasets(value_bytes: Iterable[int]) -> list[Dataset]:
    return [*SEARCH, *SERIES, JSON, SKETCHES, VECTOR_SET, *CORE_TYPES, *map(snapshots, value_bytes)]
