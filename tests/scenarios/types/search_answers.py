"""The details of search's replies that programs written for Redis rely on, on one server and across three shards."""

import json
import random
import shlex
import struct

import pytest

from support.all_types import wait_until_caught_up
from support.process import Server
from support.rdb import encode_length, encode_text, make_file
from support.resp import Error
from support.router import Router
from support.scenario import contains, equal
from support.shards import Shards
from support.wait import eventually


def floats(*numbers):
    return struct.pack(f"<{len(numbers)}f", *numbers)


def decoded(reply):
    if isinstance(reply, list):
        return [decoded(item) for item in reply]
    if isinstance(reply, dict):
        return {decoded(key): decoded(value) for key, value in reply.items()}
    return reply.decode() if isinstance(reply, bytes) else reply


class Deployment:
    """Has one index, `i`. Commands are written as in a shell, and further arguments are appended as they are."""

    def __init__(self, *servers):
        self.servers = servers
        self._router = Router(servers)
        self.clients = {server.port: self._router.connection(server) for server in servers}
        self.client, self.client3 = self.clients[servers[0].port], servers[0].client(protocol=3)

    def __call__(self, line, *more):
        return decoded(self._router.ok(*shlex.split(line), *more))

    def resp3(self, line, *more):
        return decoded(self.client3.ok(*shlex.split(line), *more))

    def refuses(self, line, text):
        reply = self.client(*shlex.split(line))
        assert isinstance(reply, Error), (line, reply)
        contains(reply.decode(), text)

    def define(self, definition, **documents):
        """The keys a, b and c belong to three different shards."""
        for client in self.clients.values():
            client.ok("FLUSHALL")
        self("FT.CREATE i " + definition)
        for key, fields in documents.items():
            if "ON JSON" in definition:
                self("JSON.SET", key, "$", json.dumps(fields))
            else:
                self("HSET", key, *[word for pair in fields.items() for word in pair])

    def finds(self, query, keys, *arguments):
        reply = self("FT.SEARCH i", query, "NOCONTENT", "LIMIT", 0, 1000, "DIALECT", 2, *arguments)
        equal(sorted(reply[1:]), sorted(keys), (query, arguments))

    def attribute(self):
        return self.resp3("FT.INFO i")["attributes"][0]


def check_search_width_in_info(db):
    db.define("SCHEMA v VECTOR HNSW 8 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 EF_RUNTIME 33")
    equal(db.attribute()["ef_runtime"], 33)


def check_max_after_limit(db):
    db.define("SCHEMA n NUMERIC", a={"n": 1}, b={"n": 2}, c={"n": 3})
    for limit, most, rows in (("0 1", 0, "321"), ("1 1", 0, "21"), ("0 1", 2, "32"), ("0 0", 1, "")):
        equal(db(f"FT.AGGREGATE i * LIMIT {limit} SORTBY 2 @n DESC MAX {most}")[1:], [["n", n] for n in rows], (limit, most))


def check_missing_coordinates(db):
    for shape in ("POINT(5)", "POINT( )", "POLYGON((1 1, 1 9, 9 9, 9, 1 1))", "POLYGON((1 2, 1 9, 9 9, 9 1, , 1 2))"):
        db.define("SCHEMA s GEOSHAPE FLAT", a={"s": shape}, b={"s": "POINT ( 5  0 )"})
        db.finds("*", "b")
        db.refuses(f"FT.SEARCH i '@s:[WITHIN $s]' PARAMS 2 s '{shape}' DIALECT 2", "invalid coordinate")


def check_chinese_is_independent_of_the_build(db):
    db.define("LANGUAGE chinese SCHEMA t TEXT", a={"t": "麴"}, b={"t": "麹"})  # ICU 76 simplifies the first, and ICU 72 does not
    db.finds("麹", "b")


def check_syntax(db):
    db.define("SCHEMA t TEXT f TAG n NUMERIC",
              a={"t": r"gardening ann\@home", "f": "ann@example.org,42", "n": 5},
              b={"t": "cat eats fish", "f": r"corp\ann", "n": -1},
              c={"t": "kitchen", "f": "big red chair,corpann"})  # fmt: skip
    parameters = ["PARAMS", 10, "p", r"ann\@example\.org", "w", r"ann\@home", "a", "big", "b", "red", "u", r"corp\ann"]
    for query, keys in {
        "@f:{$p}": "a", "$w": "a", "$w*": "a", "@f:{$u}": "b", r'@f:{"corp\ann"}': "b", r"@f:{corp\\ann}": "b", r"@t:(eats\fish)": "b",
        '"gard"*': "a", '@t:(*"chen")': "c", "*'tch'*": "c", "@f:{$a $b chair}": "c", "@f:{big $b chair | 42}": "ac",
        "@n:[0..inf]": "a", "@n:[0 + inf]": "a", "@n:[-2..4]": "b",
        '""': "", "(" * 150 + "@f:{42}" + " | @f:{x})" * 150: "a",
    }.items():  # fmt: skip
        db.finds(query, keys, *parameters)
    db.finds("@f:{'42'}", "a", "DIALECT", 1)
    db.refuses("""FT.SEARCH i '@t:""' DIALECT 2""", "INDEXEMPTY")
    db.refuses("FT.SEARCH i '@n:[$x 2]' PARAMS 2 x no DIALECT 2", "Invalid numeric value (no) for parameter `x`")
    equal(db("""FT.EXPLAIN i '@t:(x|"y")' VERBATIM DIALECT 2"""), "@t:UNION {\n  @t:x\n  @t:EXACT {\n    @t:y\n  }\n}\n")


def check_index_filters(db):
    for condition, keys in {"@legs==4 || @wings==2": "ab", "@legs!=4": "", "!(@legs+1>4)": "b", "strlen(@x) || @wings": "b"}.items():
        db.define(f"FILTER '{condition}' SCHEMA legs NUMERIC", a={"legs": 4}, b={"wings": 2})
        db.finds("*", keys)


def check_expansions(db):
    similar = " ".join(x + y + "ma" for x in "abcdefghijklmnop" for y in "abcdefghijklmnop")
    db.define("SCHEMA name TEXT other TEXT", a={"name": "tuma mazda"})
    db("HSET {a}2 other", similar + " " + " ".join(f"ma{n}" for n in range(300)))
    db.finds("%%tuma%%", ["a", "{a}2"])
    db.finds("@name:ma*", "a")
    for command in ("FT.SEARCH", "FT.AGGREGATE"):
        equal(db.resp3(command + " i @name:ma*")["warning"], [])
        equal(db.resp3(command + " i ma*")["warning"], ["Max prefix expansions limit was reached"])


def check_chinese(db):
    db.define("LANGUAGE chinese SCHEMA t TEXT", a={"t": "我们去图书馆"}, b={"t": "北京大学的圖書館"}, c={"t": "研究生命起源"})
    for query, keys in {"图书*": "ab", "大学图书馆": "b", "圖書館": "ab", "生命": "c", "研究生": "", '"去图书馆"': "a"}.items():
        db.finds(query, keys)
    db.finds("大学", "", "VERBATIM")
    db("HSET a t ８月的Ｒｅｄｉｓ")
    for query in ("8月", "redis", "ＲＥＤ*"):
        db.finds(query, "a")


def check_other_languages(db):
    db.define("LANGUAGE malay SCHEMA t TEXT SORTABLE", a={"t": "Maße makanan"}, b={"t": "mast"})
    db.finds("makan", "a")
    db.finds("makan", "a", "LANGUAGE", "tagalog")
    equal(db("FT.SEARCH i * SORTBY t WITHSORTKEYS NOCONTENT"), [2, "a", "$masse makanan", "b", "$mast"])
    equal(db("FT.AGGREGATE i * SORTBY 1 @t MAX 1")[1], ["t", "masse makanan"])


def check_returned_fields(db):
    db.define("LANGUAGE_FIELD l SCORE_FIELD s SCHEMA price NUMERIC id NUMERIC",
              a={"price": "12.50", "id": "9007199254740993", "l": "french", "s": 0.5})  # fmt: skip
    equal(db("FT.SEARCH i * RETURN 3 price id __key")[2], ["price", "12.5", "id", "9007199254740993", "__key", "a"])
    equal(db("FT.SEARCH i *")[2], ["price", "12.50", "id", "9007199254740993"])
    equal(db("FT.AGGREGATE i * LOAD *")[1][::2], ["price", "id"])


def check_statistics(db):
    db.define("SCHEMA t TEXT n NUMERIC", b={"n": "many"})
    db.finds("*", "")
    info = db.resp3("FT.INFO i")
    equal(info["dialect_stats"], {"dialect_1": 0, "dialect_2": 1, "dialect_3": 0, "dialect_4": 0})
    equal([(field["attribute"], *field["Index Errors"].values()) for field in info["field statistics"]],
          [("t", 0, "N/A", "N/A"), ("n", 1, "Invalid numeric value: 'many'", "b")])  # fmt: skip


def check_json(db):
    document = {"t": "ant", "g": ["x", "y"], "rank": 1.5, "more": {"on": True, "none": None}}
    db.define("ON JSON SCHEMA $.t AS t TEXT SORTABLE $.g[*] AS g TAG $rank AS r NUMERIC", a=document, b={"t": "Zebra"})
    equal(db("FT.SEARCH i * SORTBY t NOCONTENT"), [2, "b", "a"])
    equal(db.attribute()["flags"], ["SORTABLE", "UNF"])
    db.finds("@r:[1 2]", "a")
    equal(db("FT.SEARCH i ant RETURN 2 t g HIGHLIGHT DIALECT 3")[2], ["t", "<b>ant</b>", "g", '["x","y"]'])
    equal(db("FT.AGGREGATE i ant GROUPBY 1 @g REDUCE SUM 1 @r AS s DIALECT 3"), [1, ["g", '["x","y"]', "s", "1.5"]])
    equal(db("FT.SEARCH i ant RETURN 1 g FORMAT STRING")[2], ["g", "x"])
    for command, fields in {
        "FT.SEARCH i ant": {"$": [document]}, "FT.SEARCH i ant RETURN 2 g __key": {"g": ["x", "y"], "__key": "a"},
        "FT.AGGREGATE i ant LOAD *": {"$": [document]}, "FT.AGGREGATE i ant APPLY @r*2 AS d": {"r": [1.5], "d": 3},
    }.items():  # fmt: skip
        reply = db.resp3(command + " FORMAT EXPAND")
        equal((reply["format"], reply["results"][0]["extra_attributes"]), ("EXPAND", fields))


def check_scores(db):
    db.define("SCHEMA t TEXT g TAG", **{"{a}long": {"t": "red old fox", "g": "x"}, "{a}short": {"t": "red"}})
    _, first, high, _, low = db("FT.SEARCH i * WITHSCORES NOCONTENT")
    equal((first, float(high), float(low)), ("{a}short", pytest.approx(2.2 / 1.75), pytest.approx(2.2 / 2.65)))
    equal(db("FT.SEARCH i 'red ~@g:{x}' NOCONTENT DIALECT 2")[1], "{a}long")
    explained = "FT.SEARCH i 'red fox' WITHSCORES EXPLAINSCORE SCORER "
    words = ["(TFIDF 1.00 = Weight 1.00 * TF 1 * IDF 1.00)", "(TFIDF 2.00 = Weight 1.00 * TF 1 * IDF 2.00)"]
    equal(db(explained + "TFIDF")[2], ["1.5", ["Final TFIDF : words TFIDF 3.00 * document score 1.00 / norm 1 / slop 2",
                                               [["(Weight 1.00 * total children TFIDF 3.00)", words]]]])  # fmt: skip
    for scorer, part in {
        "BM25STD": "fox: (0.58 = Weight 1.00 * IDF 0.69", "BM25STD.NORM": "Max Score: 0.73", "BM25STD.TANH": "1/4 * Final BM25 0.73",
        "BM25": "Average Len 2.00", "DISMAX": "children DISMAX 2.00", "DOCSCORE": "score is 1.00", "HAMMING": "vary in length",
    }.items():  # fmt: skip
        contains(str(db(explained + scorer)[2][1]), part)
    equal(db("FT.AGGREGATE i '(red|blue) fo*' APPLY matched_terms() AS m APPLY matched_terms(1) AS one"),
          [1, ["m", ["red", "fox"], "one", ["red"]]])  # fmt: skip
    equal(db("FT.AGGREGATE i * APPLY matched_terms() AS m")[1], ["m", None])


def check_aggregation(db):
    db.define("SCHEMA n NUMERIC g TAG none NUMERIC", a={"n": 1, "g": "x"}, b={"n": 2, "g": "y"}, c={"n": 3, "g": "y", "e": "z"})
    equal(db("FT.AGGREGATE i * GROUPBY 0 REDUCE SUM 1 @none AS s APPLY 5/0 AS q")[1], ["s", "nan", "q", "nan"])
    equal(db("FT.AGGREGATE i * SORTBY 1 @n MAX 1 LIMIT 0 2"), [3, ["n", "1"], ["n", "2"]])
    equal(db("FT.AGGREGATE i * LIMIT 0 1 SORTBY 1 @n MAX 2"), [3, ["n", "1"], ["n", "2"]])
    equal(db("FT.AGGREGATE i * WITHSCORES SCORER DOCSCORE WITHSORTKEYS SORTBY 1 @n MAX 1"), [3, "1", "#1", ["n", "1"]])
    equal(
        db.resp3("FT.AGGREGATE i * WITHSCORES WITHSORTKEYS NOCONTENT GROUPBY 0")["results"], [{"score": 0, "sortkey": None, "values": []}]
    )
    equal(db("FT.AGGREGATE i * WITHCOUNT WITHCURSOR COUNT 2")[0], [3, [], []])
    for arguments, rows in {
        "FIELDS 2 @n @none SORTBY 2 @n DESC LIMIT 1 5": [{"n": "2"}, {"n": "1"}],
        "FIELDS 1 @g DISTINCT SORTBY 2 @n DESC LIMIT 0 2": [{"g": "y"}, {"g": "x"}],
        "FIELDS * SORTBY 2 @n DESC LIMIT 0 1": [{"n": "3", "g": "y", "e": "z"}],
    }.items():
        reply = db.resp3(f"FT.AGGREGATE i * LOAD * GROUPBY 0 REDUCE COLLECT {len(arguments.split())} {arguments} AS r")
        equal(reply["results"][0]["extra_attributes"], {"r": rows})


def check_hybrid(db):
    db.define("SCHEMA t TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2", **{"{a}old": {"v": floats(1)}, "{a}new": {"t": "red"}})
    query, vector = "SEARCH red VSIM @v $v", ("PARAMS", 2, "v", floats(1))
    contains(db("FT.EXPLAIN i '*=>[KNN 1 @v $v EF_RUNTIME 9]' DIALECT 2", *vector), "@v, EF_RUNTIME = 9, yields")
    rows = db.resp3(f"FT.HYBRID i 2 {query} EXPLAINSCORE APPLY matched_terms() AS m", *vector)["results"]
    equal([(row["__key"], row["m"]) for row in rows], [("{a}old", None), ("{a}new", ["red"])])
    contains(rows[0]["score"][1][0], "final score: 0 [text: no match] + 1 / (constant 60.00 + rank 1)")
    contains(str(rows[1]["score"]), "['Text scorer: BM25STD', [['Final BM25")
    equal(db.resp3(f"FT.PROFILE i HYBRID QUERY {query}", *vector)["Results"]["total_results"], 2)


def check_profiles(db):
    db.define("SCHEMA t TEXT g TAG n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2", **{
        "{a}1": {"t": "red rose", "g": "x", "n": 1, "v": floats(1)}, "{a}2": {"t": "red robin", "g": "y", "n": 2, "v": floats(2)},
        "{a}3": {"t": "red", "g": "x", "n": 3, "v": floats(3)}, "b": {"t": "sky", "n": 4, "v": floats(4)}})  # fmt: skip
    clustered = len(db.servers) > 1
    owner = max(db("CLUSTER SLOTS"))[2][2] if clustered else None

    def profile(line):
        """The profiles of the shard with the keys {a}, and of the merge."""
        reply = db.client3.ok("FT.PROFILE", "i", *shlex.split(line), "PARAMS", 2, "v", floats(0), "DIALECT", 2)
        whole = decoded(reply[b"Profile"])
        equal(len(whole["Shards"]), len(db.servers))
        return next(shard for shard in whole["Shards"] if shard.get("Shard ID") == owner), whole["Coordinator"]

    def tree(node):
        assert node["Time"] >= 0
        children = node.get("Child iterators", [node["Child iterator"]] if "Child iterator" in node else [])
        name = node.get("Term", node.get("Query type", node.get("Vector search mode", node["Type"])))
        return [name, node["Counter"], *([children] if isinstance(children, str) else map(tree, children))]

    def steps(entry):
        return [(step["Type"], step["Counter"]) for step in entry.get("Result processors profile", [])]

    for query, expected in {
        "'red ro*'": ["INTERSECT", 2, ["PREFIX - ro", 2, ["robin", 1], ["rose", 1]], ["red", 2]],
        "'rose | @g:{x} | nothing'": ["UNION", 2, ["rose", 1], ["x", 2]],
        "'@n:[2 3] -@g:{y} -nothing'": ["INTERSECT", 1, ["2 - 3", 2], ["NOT", 1, ["y", 1]]],
        "'red nothing'": ["EMPTY", 0], "'red=>[KNN 2 @v $v]'": ["HYBRID_ADHOC_BF", 2, ["red", 3]],
    }.items():  # fmt: skip
        equal(tree(profile("SEARCH QUERY " + query)[0]["Iterators profile"]), expected, query)
    shard, merge = profile("SEARCH LIMITED QUERY ro* LIMIT 0 1")
    equal((shard["Plan"], "Post Processing time" in merge), ("PREFIX{ro*}\n", clustered))
    equal(tree(shard["Iterators profile"]), ["PREFIX - ro", 2, "The number of iterators in the union is 2"])
    equal(steps(shard), [("Index", 2), ("Scorer", 2), ("Sorter", 1), ("Loader", 1)])
    shard, merge = profile("AGGREGATE QUERY red APPLY @n*2 AS m FILTER @m>2 GROUPBY 1 @g SORTBY 1 @g LIMIT 1 1")
    equal(steps(shard) + steps(merge), [
        ("Index", 3), ("Loader", 3), *[("Network", 3)] * clustered, ("Projector - Operator *", 3), ("Filter - Predicate >", 2),
        ("Grouper", 2), ("Sorter", 2), ("Pager/Limiter", 1)])  # fmt: skip
    shard, merge = profile("HYBRID QUERY SEARCH rose VSIM @v $v KNN 2 K 2")
    equal([tree(shard[part]["Iterators profile"]) for part in ("SEARCH", "VSIM")], [["rose", 1], ["STANDARD_KNN", 2]])
    equal(steps(merge)[0], ("Hybrid Merger", 2))
    shards = db("FT.PROFILE i SEARCH QUERY " + "-(" * 120 + "red" + ")" * 120, "NOCONTENT")[1][1]
    equal([shard[-2] for shard in shards], ["Plan"] * len(db.servers), "RESP2, and a deep tree")


def check_sounds_and_spelling(db):
    names = {"a": "michael thomas", "b": "schmidt laugh", "c": "jose bacchus"}
    db.define("SCHEMA t TEXT PHONETIC dm:en u TEXT", **{key: {"t": text, "u": key + "eer"} for key, text in names.items()}, d={"t": "deer"})
    for query, keys in {"mikel tomas": "a", "shmit laff": "b", "hosay bakus": "c", "smith": ""}.items():
        db.finds(query, keys)
    db.finds("tomas", "a", "EXPANDER", "unknown")
    equal(db("FT.SPELLCHECK i '@t:zeer @u:eer' DIALECT 2 FULLSCOREINFO"),
          [4, ["TERM", "zeer", [["1", "deer"]]], ["TERM", "eer", [["1", "aeer"], ["1", "beer"], ["1", "ceer"]]]])  # fmt: skip
    equal([type(part) for part in db("FT.SEARCH i thomas WITHRAWIDS NOCONTENT")], [int, str, int])
    db.refuses("FT.DROPINDEX i DD now", "wrong number of arguments")
    db.define(
        "ON JSON TEMPORARY 1000 SCHEMA $.v AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2 $.s AS s GEOSHAPE", a={"v": []}, b={}
    )
    db.finds("*", "b")
    assert 900 < db("FT.DEBUG TTL i") <= 1000
    equal([db("FT.DEBUG GC_FORCEINVOKE i"), db("FT.CURSOR GC i 0")], ["DONE", 0])
    equal(db("FT.EXPLAIN i '@s:[WITHIN $p]' PARAMS 2 p 'POINT(1 2)' DIALECT 2"), "GEOSHAPE{2 POINT(1 2)}\n")
    db.refuses("FT.SEARCH i '*=>[KNN 1 @v $p HYBRID_POLICY x]' PARAMS 2 p aaaa DIALECT 2", "invalid hybrid policy was given")


def check_vamana(db):
    rng = random.Random(1)
    vectors = {f"k{n}": {"v": floats(*(rng.gauss(0, 1) for _ in range(32)))} for n in range(30)}
    for metric in ("L2", "COSINE"):
        results = []
        for algorithm in ("FLAT 6", "SVS-VAMANA 8 SEARCH_WINDOW_SIZE 40", "HNSW 8 COMPRESSION SQ8",
                          "SVS-VAMANA 12 COMPRESSION leanvec4x8 GRAPH_MAX_DEGREE 41 REDUCE 8"):  # fmt: skip
            db.define(f"SCHEMA v VECTOR {algorithm} TYPE FLOAT32 DIM 32 DISTANCE_METRIC {metric}", **vectors)
            reply = db("FT.SEARCH i '*=>[KNN 3 @v $v SEARCH_WINDOW_SIZE 50 AS d]' RETURN 1 d DIALECT 2 PARAMS 2 v", vectors["k7"]["v"])
            equal(reply[1], "k7")
            results.append([float(row[1]) for row in reply[2::2]])
        assert results[0] == results[1] != results[2] == results[3] == pytest.approx(results[0], rel=0.02, abs=1e-5)
    expected = {"algorithm": "SVS-VAMANA", "graph_max_degree": 41, "compression": "LeanVec4x8", "reduced_dim": 8}
    assert expected.items() <= db.attribute().items()
    db.refuses("FT.CREATE x SCHEMA v VECTOR SVS-VAMANA 8 TYPE FLOAT32 DIM 2 DISTANCE_METRIC IP REDUCE 1", "irrelevant")


def box(left, low, right, high):
    return f"POLYGON(({left} {low}, {right} {low}, {right} {high}, {left} {high}, {left} {low}))"


def check_shapes(db):
    def finds(relation, shape, keys):
        db.finds(f"@s:[{relation} $s]", keys, "PARAMS", 2, "s", shape)

    for system in ("FLAT", "SPHERICAL"):
        db.define(f"SCHEMA s GEOSHAPE {system}", a={"s": "POINT(5 5)"}, b={"s": box(4, 4, 6, 6)}, d={"s": "POLYGON((1 1, 2 2))"},
                  c={"s": "POLYGON((0 0, 0 20, 20 20, 20 0, 0 0), (2 2, 8 2, 8 8, 2 8, 2 2))"})  # fmt: skip
        finds("WITHIN", box(3, 3, 9, 9), "ab")
        finds("WITHIN", box(4, 4, 6, 6), "ab")
        finds("contains", "POINT(5 5)", "ab")
        finds("CONTAINS", box(10, 10, 11, 11), "c")
        finds("INTERSECTS", box(5.5, 5, 9, 9), "bc")
        finds("DISJOINT", box(3, 3, 7, 7), "c")
        equal((db.attribute()["coord_system"], db.resp3("FT.INFO i")["hash_indexing_failures"]), (system, 1))
    db("HSET a s", box(170, -5, -170, 5))
    db("HSET b s 'POLYGON((0 80, 120 80, -120 80, 0 80))'")
    finds("CONTAINS", "POINT(-175 0)", "a")
    finds("CONTAINS", "POINT(30 89)", "b")
    finds("CONTAINS", "POINT(5 5)", "")
    db.refuses("FT.SEARCH i '@s:[WITHIN $s]' PARAMS 2 s 'POINT(1 91)' DIALECT 2", "invalid coordinate")

    rng = random.Random(2)
    corners = [(rng.uniform(-30, 30), rng.uniform(-30, 30), 2 ** rng.uniform(-2, 6)) for _ in range(60)]
    boxes = {f"k{n}": (x, y, x + size, y + size) for n, (x, y, size) in enumerate(corners)}
    db.define("ON JSON SCHEMA $.s AS s GEOSHAPE FLAT", **{key: {"s": box(*edges)} for key, edges in boxes.items()})
    for q in list(boxes.values())[:15]:
        finds("INTERSECTS", box(*q), [k for k, b in boxes.items() if b[0] <= q[2] and q[0] <= b[2] and b[1] <= q[3] and q[1] <= b[3]])


def check_limits(db):
    def comb(place):
        points = [place(n, n % 2 * 1000) for n in range(1000)] + [place(1000, -1), place(0, -1), (0, 0)]
        return "POLYGON((" + ",".join(f"{x} {y}" for x, y in points) + "))"

    db.define("SCHEMA s GEOSHAPE FLAT t TEXT", a={"s": comb(lambda x, y: (x, y)), "t": "x"}, b={"s": comb(lambda x, y: (x + y, y))})
    db.finds("*", "a")
    db.refuses(f"FT.SEARCH i '@s:[INTERSECTS $s]' DIALECT 2 PARAMS 2 s '{comb(lambda x, y: (y, x))}'", "Too many edges")
    db.finds("(x | x " * 255 + ")" * 255, "a")
    contains(str(db("FT.SEARCH i", "(x | x " * 40 + ")" * 40, "WITHSCORES", "EXPLAINSCORE", "DIALECT", 2)), "]" * 160)


def check_changes_without_a_scan(db):
    db.define("SCHEMA t TEXT", **{key: {"t": "boy", "g": "x"} for key in "abc"})
    # The background repair could overtake a change, and a shard that is repaired always scans.
    for client in db.clients.values():
        client.ok("ACL", "SETUSER", "default", "-ft._versions")
    db.finds("boy", "abc")
    db("FT.SYNUPDATE i young SKIPINITIALSCAN boy child")
    db("FT.ALTER i SKIPINITIALSCAN SCHEMA ADD g TAG")
    db("HSET d t boy")
    db.finds("child | @g:{x}", "d")
    for client in db.clients.values():
        client.ok("ACL", "SETUSER", "default", "+@all")
    db("FT.SYNUPDATE i young kid")
    eventually(lambda: db("FT.SEARCH i child")[0] == 4, 30, "the scan ends")


def check_older_commands(db):
    db.define("SCORE_FIELD s SCHEMA t TEXT n NUMERIC")
    equal(db("FT.ADD i b 0.5 FIELDS t red n 1"), "OK")
    db.refuses("FT.ADD i b 1 FIELDS t blue", "already exists")
    equal([db(f"FT.ADD i b 0.5 REPLACE PARTIAL IF @n=={n} FIELDS n 2") for n in (0, 1)], ["NOADD", "OK"])
    equal(db("FT.SEARCH i red WITHSCORES SCORER DOCSCORE"), [1, "b", "0.5", ["t", "red", "n", "2"]])
    db("FT.ADD i b 1 REPLACE FIELDS t blue")
    equal(db("HGETALL b"), ["t", "blue"])
    db.define("SCHEMA t TEXT")
    db("FT.ADD i a 0.5 FIELDS t red")
    db("FT.ADD i b 1 PAYLOAD p LANGUAGE chinese FIELDS t 北京大学的图书馆")
    db("HSET c t red __score 0.25")
    equal(db("FT.SEARCH i 'red|图书馆' WITHSCORES WITHPAYLOADS SCORER DOCSCORE"),
          [3, "b", "1", "p", ["t", "北京大学的图书馆"], "a", "0.5", None, ["t", "red"], "c", "0.25", None, ["t", "red"]])  # fmt: skip
    db("FT.SUGADD streets Straße 1")
    equal(db("FT.SUGGET streets strass"), ["Straße"])
    db("FT.SUGADD streets Strand 50")
    equal(db("FT.SUGGET streets str TRIM OPTIMIZE"), ["Strand"])


def check_temporary_indexes(db):
    db.define("TEMPORARY 1000 SCHEMA t TEXT", **{key: {"t": "x"} for key in "abcd"})
    db("FT.CREATE brief TEMPORARY 0 PREFIX 3 a b c SCHEMA t TEXT")
    eventually(lambda: all(client("FT._LIST") == [b"i"] for client in db.clients.values()), 30, "the index expires")
    db("FT.DROPINDEX i _IFEXPIRED")
    db.finds("*", "d")
    db("FT.DROPINDEX i")
    equal(db("EXISTS d"), 0)


@pytest.mark.parametrize("shards", [1, 3])
def test_answers(options, shards):
    servers = [Server(options.server, search_timeout=0).start()] if shards == 1 else Shards(options.server, search_timeout=0).servers
    db = Deployment(*servers)
    for name, check in globals().copy().items():  # a warning of the garbage collector may add a global
        if name.startswith("check_"):
            check(db)


@pytest.mark.release
def test_use_keeps_a_temporary_index(options):
    db = Deployment(*Shards(options.server).servers)
    for name, seconds in {"read": 4, "a": 4, "b": 4, "watched": 6}.items():
        db(f"FT.CREATE {name} TEMPORARY {seconds} PREFIX 1 {name} SCHEMA t TEXT")

    def use():
        db("FT.SEARCH read *")
        db("HINCRBY a t 1")
        db("HINCRBY b t 1")
        return isinstance(db.client("FT.INFO", "watched"), Error)

    eventually(use, 60, "the unused index expires")
    equal(sorted(db("FT._LIST")), ["a", "b", "read"])


def test_replicas_and_the_aof(options):
    primary, replica = Server(options.server, appendonly="yes", repl_diskless_sync_delay=0).start(), Server(options.server).start()
    replica.call("REPLICAOF", primary.host, primary.port)
    wait_until_caught_up(primary, replica)
    db = Deployment(primary)
    db.define("TEMPORARY 1000 SCHEMA s GEOSHAPE FLAT", a={"s": "POINT(1 1)"}, b={"old": 1})
    db("FT.ADD i b 1 REPLACE PAYLOAD p FIELDS s 'POINT(1 1)'")
    db("FT.CREATE kept TEMPORARY 1000 SCHEMA t TEXT")
    db("FT.DROP kept KEEPDOCS")
    db("FT.CREATE brief TEMPORARY 0 PREFIX 1 a SCHEMA t TEXT")
    eventually(lambda: db("FT._LIST") == ["i"], 30, "the index expires")
    wait_until_caught_up(primary, replica)
    primary.terminate()
    primary.start()
    for db in (Deployment(primary), Deployment(replica)):
        equal(db("FT._LIST"), ["i"])
        equal(db("FT.SEARCH i '@s:[WITHIN $s]' WITHPAYLOADS DIALECT 2 TIMEOUT 0 PARAMS 2 s", box(0, 0, 2, 2)),
              [1, "b", "p", ["s", "POINT(1 1)"]])  # fmt: skip


def test_options(options):
    settings = {"search_no_gc": "yes", "search_max_aggregate_results": 1, "search_min_stem_len": 5, "search_multi_text_slop": 1}
    server = Server(options.server, **settings, search_threads=3, redis_version="8.8.0", search_timeout=0).start()
    db = Deployment(server)
    contains(server.log(), "search-threads")
    db("FT.CONFIG SET MAXSEARCHRESULTS -1")
    equal(db("FT.CONFIG GET MAXSEARCHRESULTS") + db("FT.CONFIG GET NOGC"), [["MAXSEARCHRESULTS", "unlimited"], ["NOGC", "true"]])
    db.define("ON JSON SCHEMA $.t AS t TEXT", a={"t": ["dogs", "birds"]}, b={})
    for query, keys in {"dog": "", "bird": "a", '"dogs birds"': "a"}.items():
        db.finds(query, keys, "LIMIT", 0, 5_000_000)
    equal(db("FT.AGGREGATE i * APPLY 5/0 AS q"), [2, ["q", "inf"]])
    db.refuses("FT.AGGREGATE i * LIMIT 0 2", "LIMIT exceeds maximum of 1")
    for setting in ("MAXSEARCHRESULTS 1", "DEFAULT_SCORER docscore", "INDEX_CURSOR_LIMIT 0", "_PRINT_PROFILE_CLOCK false"):
        db("FT.CONFIG SET " + setting)
    equal(db("FT.SEARCH i * NOCONTENT WITHSCORES"), [2, "a", "1"])
    equal(db("FT.PROFILE i SEARCH QUERY birds VERBATIM LIMIT 0 0")[1][1], [[
        "Warning", ["None"], "Iterators profile", ["Type", "TEXT", "Term", "birds", "Number of reading operations", 1, "Estimated number of matches", 1],
        "Result processors profile", [["Type", "Index", "Results processed", 1], ["Type", "Counter", "Results processed", 1]]]])  # fmt: skip
    db.refuses("FT.AGGREGATE i * WITHCURSOR", "INDEX_CURSOR_LIMIT of 0")
    for command in ("FT.SEARCH x *", "FT.INFO x", "FT.DROPINDEX x", "FT.ALIASADD y x", "FT.SYNDUMP x"):
        db.refuses(command, "SEARCH_INDEX_NOT_FOUND Index not found: x")
    db("FT.CONFIG SET MAX_AGGREGATE_GROUPS 2")
    db("""FT.AGGREGATE i * APPLY 'split("a,b")' AS g GROUPBY 1 @g""")
    for command, error in {
        """FT.AGGREGATE i * APPLY 'split("a,b,c")' AS g GROUPBY 1 @g""": "LIMIT_OVER Aggregate GROUPBY exceeded",
        "FT.CREATE i SCHEMA t TEXT": "INDEX_EXISTS Index already exists", "FT.SEARCH i (": "SYNTAX", "FT.SEARCH i * NO": "ARG_UNRECOGNIZED",
        "FT.SEARCH i $p DIALECT 2": "PARAM_NOT_FOUND", "FT.SEARCH i * SORTBY x": "PROP_NOT_FOUND", "FT.ALIASADD i i": "ALIAS_CONFLICT",
        "FT.AGGREGATE i * GROUPBY 0 REDUCE x 0": "REDUCER_NOT_FOUND", "FT.SEARCH i ismissing(@t) DIALECT 2": "FIELD_MISSING_REQ",
    }.items():  # fmt: skip
        db.refuses(command, "SEARCH_" + error)
    documented = db.resp3("COMMAND DOCS")
    equal([name for name in documented if "ft." in name.lower() and "arguments" not in documented[name]], ["ft._list"])


def redis_index_file(version):
    """An RDB file with one index, as that encoding of RediSearch has it."""

    def since(first, *items):
        return items if version >= first else ()

    def field(name, kind, *details):
        return name, *since(18, 0), kind, 0, 0, *details

    space = (0, 2, 0, *since(21, 0))  # FLOAT32, 2 dimensions, L2
    if version >= 25:
        vector = (2, 3, 2048, *space, 0x804, 40, 100, 0, 0, 0.0)
    else:
        vector = (*since(22, 2), 1, *since(22, 0), *space, 1000, 20, 100, 10)
    fields = [field("t", 1, 0, 2.0), *since(19, field("v", 16, *since(20, 8), *vector)), *since(22, field("s", 32, *since(23, 1)))]
    french = 8
    items = [1, 1, "i", 0x53, len(fields), *sum(fields, ()), "HASH", 1, "", 0, 0, 0, 0, 1.0, french, *since(24, 0), 0, 1, "alias"]
    encoders = {int: lambda n: b"\2" + encode_length(n), float: lambda x: b"\4" + struct.pack("<d", x),
                str: lambda text: b"\5" + encode_text(text.encode() + b"\0")}  # fmt: skip
    module = 0
    for letter in "ft_index0":
        module = module << 6 | "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_".index(letter)
    return make_file(b"\xf7\x81" + struct.pack(">Q", module << 10 | version) + b"".join(encoders[type(i)](i) for i in items) + b"\0")


def test_encodings_of_redis(options):
    server = Server(options.server, enable_debug_command="yes").start()
    db = Deployment(server)
    for version in range(17, 28):
        with open(server.path("dump.rdb"), "wb") as file:
            file.write(redis_index_file(version))
        db("DEBUG RELOAD NOSAVE")
        info = db.resp3("FT.INFO alias")
        text, *others = info["attributes"]
        equal((info["index_definition"]["default_language"], text["WEIGHT"]), ("french", 2))
        if version >= 19:
            equal((others[0].get("M"), others[0].get("compression")), (20, None) if version < 25 else (None, "LVQ4x8"))
        if version >= 22:
            equal(others[1]["coord_system"], "FLAT" if version == 22 else "SPHERICAL")
