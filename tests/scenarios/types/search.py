"""The FT.* commands on one server, and how indexes follow the keyspace, files and replication."""

import os
import shutil
import struct
import sys

import pytest

from support.all_types import wait_until_caught_up
from support.group import Group
from support.in_sync import held_back, wait_for_in_sync
from support.process import Server, run
from support.resp import Error, parse_info
from support.scenario import Skip, contains, equal
from support.wait import eventually


def start(options, schema, **settings):
    server = Server(options.server, **{"enable_debug_command": "yes", "search_timeout": 0, **settings}).start()
    client = server.client(timeout_s=120)
    client.ok("FT.CREATE", "idx", *schema.split())
    return server, client


def found(client, query, *arguments, index="idx"):
    """The keys in the order of the reply."""
    total, *keys = client.ok("FT.SEARCH", index, query, "NOCONTENT", "LIMIT", 0, 1000, "DIALECT", 2, *arguments)
    equal(total, len(keys))
    return b" ".join(keys).decode()


def count(client, query):
    return client.ok("FT.SEARCH", "idx", query, "LIMIT", 0, 0)[0]


def info(client):
    flat = client.ok("FT.INFO", "idx")
    return {name.decode(): value for name, value in zip(flat[::2], flat[1::2])}


def refused(client, command, text):
    reply = client(*(command.split() if isinstance(command, str) else command))
    assert isinstance(reply, Error), (command, reply)
    contains(reply.decode(), text)


def put(client, field, **values):
    for key, value in values.items():
        client.ok("HSET", key, field, value)


def floats(*numbers):
    return struct.pack(f"<{len(numbers)}f", *numbers)


def test_words(options):
    _, client = start(options, "SCHEMA t TEXT name TEXT NOSTEM PHONETIC dm:en")
    put(client, "t", a="The Kings of ÉCOSSE were running", b="a king runs far from home", c="e\\-mail home, far")
    put(client, "name", d="John Smith", e="Jon Smyth")
    for query, arguments, expected in [
        ("king", [], "a b"), ("kings", ["VERBATIM"], "a"), ("écosse", [], "a"), ("the", [], ""), ("the home", [], "b c"),
        ('"kings of écosse"', [], "a"), ("e\\-mail", [], "c"), ("mail", [], ""), ("r*", [], ""),
        ("far home", ["SLOP", 0], "c"), ("far home", ["SLOP", 1, "INORDER"], "b"), ("(far home)=>{$slop:0}", [], "c"),
        ("jon", [], "d e"), ("jon=>{$phonetic:false}", [], "e"), ("smith", ["INFIELDS", 1, "t"], ""),
        ("home", ["INKEYS", 2, "c", "a"], "c"), ("$w", ["PARAMS", 2, "w", "Home"], "b c"),
        ("@name:john home | king", [], "a b"), ("-king home", [], "c"), ("-king home", ["DIALECT", 1], "a c d e"),
    ]:  # fmt: skip
        equal(sorted(found(client, query, *arguments).split()), expected.split(), query)
    client.ok("FT.SYNUPDATE", "idx", "place", "home", "Castle")
    equal(sorted(found(client, "castle").split()), ["b", "c"])
    equal(client.ok("FT.SYNDUMP", "idx"), [b"castle", [b"place"], b"home", [b"place"]])
    equal(client.ok("FT.EXPLAIN", "idx", '"far home" -x'), b"INTERSECT {\n  EXACT {\n    far\n    home\n  }\n  NOT{\n"
          b"    UNION {\n      x\n      +x(expanded)\n      <S(expanded)\n    }\n  }\n}\n")  # fmt: skip


def test_chinese(options):
    _, client = start(options, "LANGUAGE chinese SCHEMA t TEXT")
    put(client, "t", a="我喜欢编程，也喜欢Databases。", b="程序的编写")
    for query, expected in {"编程": "a", "编 程": "a b", "喜欢 database": "a", "欢databases": "a", "程编": "", "。": ""}.items():
        equal(sorted(found(client, query).split()), expected.split(), query)
    equal(client.ok("FT.SEARCH", "idx", "编写", "HIGHLIGHT", "TAGS", "[", "]")[2][1].decode(), "程序的[编写]")


def test_scores_and_highlights(options):
    _, client = start(options, "SCORE_FIELD rank SCHEMA t TEXT title TEXT WEIGHT 5")
    put(client, "t", a="red fox", b="red red wine glass")
    # ln(1 + 0.5 / 2.5) * 2 * 2.2 / (2 + 1.2 * (0.25 + 0.75 * 4 / 3)) for BM25STD
    for scorer, best in {"BM25STD": 0.229204, "BM25STD.NORM": 1, "TFIDF": 1, "TFIDF.DOCNORM": 0.5, "DISMAX": 2}.items():
        equal(round(float(client.ok("FT.SEARCH", "idx", "red", "WITHSCORES", "SCORER", scorer)[2]), 6), best, scorer)
    equal(client.ok("FT.SEARCH", "idx", "*", "WITHSCORES", "NOCONTENT", "SCORER", "TFIDF"), [2, b"a", b"1", b"b", b"0.5"])
    equal(found(client, "red"), "b a")
    equal(found(client, "red ~fox"), "a b")
    equal(found(client, "wine=>{$weight:9} | fox"), "b a")
    put(client, "title", c="red")
    equal(found(client, "red")[0], "c")
    put(client, "rank", c=0.01)
    equal(found(client, "red")[-1], "c")
    put(client, "t", d="one two three Foxes, four five six")
    search = ("FT.SEARCH", "idx", "fox", "INKEYS", 1, "d", "HIGHLIGHT")
    equal(client.ok(*search)[2], [b"t", b"one two three <b>Foxes</b>, four five six"])
    equal(client.ok(*search, "TAGS", "[", "]", "SUMMARIZE", "LEN", 3)[2], [b"t", b"three [Foxes], four... "])
    equal(
        client.ok("FT.SEARCH", "idx", "*ive | %thre%", "HIGHLIGHT", "SUMMARIZE")[2],
        [b"t", b"one two <b>three</b> Foxes, four <b>five</b> ... "],
    )


def test_documents_by_key(options):
    server, client = start(options, "PREFIX 1 d SCHEMA t TEXT")
    put(client, "t", d1="x", other="x")
    equal(client.ok("FT.MGET", "idx", "d1", "d2", "other"), [[b"t", b"x"], None, None])
    equal(client.ok("FT.GET", "idx", "d1"), [b"t", b"x"])
    contains(server.call("INFO", "search"), b"# search\r\nsearch_number_of_indexes:1\r\n")
    equal(server.call("INFO", "search", "modules").count(b"search_number_of_indexes"), 1)
    equal([client.ok("FT.DEL", "idx", key) for key in ("d1", "d1", "other")], [1, 0, 0])
    equal((found(client, "x"), client.ok("KEYS", "*")), ("", [b"other"]))
    refused(client, "FT.GET none d1", "Unknown index")


def test_vectors_and_replies(options):
    server, client = start(options, "SCHEMA v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 odd NUMERIC")
    client.pipeline([("HSET", i, "v", floats(i, 0), "odd", i % 2) for i in range(50)])
    near = ("PARAMS", 2, "q", floats(20.25, 0))
    equal(found(client, "*=>[KNN 3 @v $q]", *near), "20 21 19")
    for policy in ("ADHOC_BF", "BATCHES"):
        equal(found(client, f"@odd:[1 1]=>[KNN 3 @v $q HYBRID_POLICY {policy}]", *near), "21 19 23")
    equal(found(client, "@v:[VECTOR_RANGE 2 $q]=>{$yield_distance_as: d}", "SORTBY", "d", "DESC", *near), "19 21 20")
    reply = server.client(protocol=3).ok("FT.SEARCH", "idx", "*=>[KNN 1 @v $q AS d]", "RETURN", 4, "d", "v", "AS", "w", "DIALECT", 2, *near)
    equal(reply[b"results"], [{b"id": b"20", b"extra_attributes": {b"d": b"0.0625", b"w": floats(20, 0)}, b"values": []}])
    client.ok("HSET", 20, "v", "short")
    equal(found(client, "*=>[KNN 1 @v $q]", *near), "21")
    equal(info(client)["hash_indexing_failures"], 1)


def test_json_arrays(options):
    _, client = start(options, "ON JSON SCHEMA $.t AS t TEXT $.g[*] AS g TAG $.n AS n NUMERIC "
                      "$.v[*] AS v VECTOR FLAT 6 TYPE FLOAT16 DIM 1 DISTANCE_METRIC L2")  # fmt: skip
    client.ok("JSON.SET", "a", "$", '{"t":["x y","z"],"g":["p,q",true],"n":[1,9],"v":[[5],[1]]}')
    client.ok("JSON.SET", "b", "$", '{"t":"y z","g":[],"n":null,"v":[[2]]}')
    for query, expected in {'"y z"': "b", "@g:{p\\,q}": "a", "@g:{true}": "a", "@n:[8 9]": "a", "@n:[2 8]": ""}.items():
        equal(found(client, query), expected, query)
    equal(found(client, "*=>[KNN 3 @v $q]", "PARAMS", 2, "q", bytes(2)), "a b")
    equal(client.ok("FT.SEARCH", "idx", "x", "RETURN", 1, "g")[2], [b"g", b"p,q"])
    equal(client.ok("FT.SEARCH", "idx", "x", "RETURN", 1, "g", "DIALECT", 3)[2], [b"g", b'["p,q",true]'])


def test_bad_input(options):
    _, client = start(options, "SCHEMA t TEXT g TAG v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC IP")
    for command, text in {
        "FT.CREATE idx SCHEMA t TEXT": "Index already exists", "FT.CREATE x SCHEMA t TEXT t TAG": "Duplicate field",
        "FT.CREATE x TEMPORARY soon SCHEMA t TEXT": "TEMPORARY",
        "FT.CREATE x SCHEMA v VECTOR SVS-VAMANA 0": "SVS-VAMANA", "FT.CREATE x PREFIX 9 a SCHEMA": "PREFIX",
        "FT.CREATE x SCHEMA v VECTOR FLAT 2 DIM 2": "Missing mandatory", "FT.CREATE x ON JSON SCHEMA $[ TAG": "Invalid JSONPath",
        "FT.ALTER idx SCHEMA ADD u TEXT w NOTHING": "Invalid field type", "FT.DROPINDEX x": "Unknown index name",
        "FT.SEARCH x *": "no such index", "FT.SEARCH idx (a": "Syntax error", "FT.SEARCH idx @u:a DIALECT 2": "Unknown field",
        "FT.SEARCH idx @t:{a} DIALECT 2": "Expected a TAG", "FT.SEARCH idx $p DIALECT 2": "No such parameter",
        "FT.SEARCH idx * SORTBY u": "not loaded", "FT.SEARCH idx * LIMIT 0 1000001": "LIMIT exceeds",
        "FT.SEARCH idx * EXPLAINSCORE": "EXPLAINSCORE", "FT.SEARCH idx " + "(" * 100_000: "nested too deeply",
        "FT.CONFIG SET DEFAULT_DIALECT 5": "ERR", "FT.CONFIG SET NOTHING 5": "NOTHING", "FT.SEARCH idx * LANGUAGE klingon": "klingon",
        "FT.SEARCH idx * FORMAT EXPAND": "RESP3", "FT.AGGREGATE idx * GROUPBY 0 REDUCE COLLECT 0": "COLLECT",
        "FT.CREATE x SCHEMA v VECTOR HNSW 2 COMPRESSION LVQ8": "COMPRESSION", "FT.AGGREGATE idx * APPLY matched_terms(1,2) AS m": "matched_terms",
    }.items():  # fmt: skip
        refused(client, command, text)
    refused(client, ("FT.SEARCH", "idx", "*=>[KNN 1 @v $q]", "PARAMS", 2, "q", "abc", "DIALECT", 2), "blob size (3)")
    equal((client.ok("FT._LIST"), len(info(client)["attributes"])), ([b"idx"], 3))


def test_changes_of_the_keyspace(options):
    _, client = start(options, "PREFIX 1 d SCHEMA t TEXT")
    put(client, "t", d1="x", d2="x", d3="x", d4="x", other="x")
    client.ok("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    client.pipeline([("HSET", "d2", "u", 1), ("PEXPIRE", "d1", 30), ("HPEXPIRE", "d2", 30, "FIELDS", 1, "t")])
    eventually(lambda: found(client, "x") == "d3 d4", what="expired keys and fields are not found")
    equal(client.ok("DBSIZE"), 5)
    client.pipeline([("RENAME", "d3", "gone"), ("COPY", "other", "d5"), ("MOVE", "d4", 1)])
    equal(found(client, "x"), "d5")
    client.ok("SWAPDB", 0, 1)
    equal(found(client, "x"), "d4")
    equal(client.pipeline([("MULTI",), ("HSET", "d6", "t", "y"), ("FT.SEARCH", "idx", "y", "NOCONTENT"), ("EXEC",)])[3], [1, [1, b"d6"]])
    client.ok("FT.DROPINDEX", "idx", "DD")
    equal(client.ok("DBSIZE"), 0)
    client.ok("FT.CREATE", "idx", "SCHEMA", "t", "TEXT")
    client.ok("FLUSHALL")
    equal(client.ok("FT._LIST"), [])


def test_eviction(options):
    server, client = start(options, "SCHEMA t TEXT", maxmemory_policy="allkeys-random")
    before = int(server.info("memory")["used_memory"])
    client.pipeline([("HSET", i, "t", " ".join(f"w{i}x{j}" for j in range(20))) for i in range(1500)])
    equal(count(client, "*"), 1500)
    grown = int(server.info("memory")["used_memory"]) - before
    assert grown > 1500 * 20 * 100, "the terms count as used memory"
    client.ok("CONFIG", "SET", "maxmemory", before + grown // 2)
    eventually(lambda: client.ok("DBSIZE") < 1000)
    _, _, _, (keys, documents) = client.pipeline([("MULTI",), ("DBSIZE",), ("FT.SEARCH", "idx", "*", "LIMIT", 0, 0), ("EXEC",)])
    assert documents == [keys] and keys > 100, (keys, documents)


@pytest.mark.extended
def test_long_work_leaves_room_for_others(options):
    server = Server(options.server, search_timeout=0).start()
    client, other = server.client(timeout_s=120), server.client()
    client.pipeline([("HSET", i, "n", i) for i in range(20_000)])
    during = client.pipeline([("FT.CREATE", "idx", "SCHEMA", "n", "NUMERIC"), ("FT.INFO", "idx")])[1]
    assert during[during.index(b"indexing") + 1] == 1 and float(during[during.index(b"percent_indexed") + 1]) < 1
    equal(count(client, "*"), 20_000, "a query waits for the backfill")

    slow = ("FT.SEARCH", "idx", " ".join(f"-@n:[{-i} {-i}]" for i in range(1, 50_000)), "DIALECT", 2)
    refused(client, (*slow, "TIMEOUT", 1), "Timeout limit was reached")
    profile = client.ok("FT.PROFILE", "idx", "SEARCH", "QUERY", " ".join(slow[2].split()[:2000]), "DIALECT", 2, "TIMEOUT", 1)[1][1][0]
    equal(profile[profile.index(b"Warning") + 1], b"Timeout limit was reached")
    client.send(*slow)
    eventually(lambda: server.info("clients")["blocked_clients"] in (1, "1"), what="the query runs in slices")
    equal(other.pipeline([("DEL", 5), ("HSET", 6, "n", -1), ("FT.SEARCH", "idx", "@n:[5 7]", "NOCONTENT")])[2], [1, b"7"])
    other.ok("FT.CONFIG", "SET", "ON_TIMEOUT", "return")
    equal(server.client(protocol=3).ok(*slow, "TIMEOUT", 1)[b"warning"], [b"Timeout limit was reached"])
    other.ok("CLIENT", "KILL", "TYPE", "normal")
    eventually(lambda: server.info("clients")["blocked_clients"] in (0, "0"), what="the query ends with its client")
    client = server.client(timeout_s=120)
    client.send(*slow)
    eventually(lambda: server.info("clients")["blocked_clients"] in (1, "1"))
    other.ok("FT.DROPINDEX", "idx")
    contains(client.read(), b"The index was dropped")


def count_iterations(client, *command):
    """The reply, and how often the server's loop served other clients meanwhile."""
    before, reply, after = client.pipeline([("INFO", "stats"), command, ("INFO", "stats")])
    return reply, int(parse_info(after)["eventloop_cycles"]) - int(parse_info(before)["eventloop_cycles"])


@pytest.mark.release
def test_every_long_step_is_sliced(options):
    """Each command has one step of 20 ms or more on a fast machine, and little other work."""
    _, client = start(
        options, "SCHEMA t TEXT NOSTEM n NUMERIC v VECTOR HNSW 10 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2 M 4 EF_CONSTRUCTION 8"
    )
    stem = "w" * 200
    client.pipeline([("HSET", i, "n", i, "v", floats(i), "t", " ".join(f"{stem}{i}x{j}" for j in range(4))) for i in range(2500)])
    costly = " ".join(f"-@n:[{-i} {-i}]" for i in range(1, 2500))
    vector = ("PARAMS", 2, "q", floats(0), "DIALECT", 2)
    applies = [word for _ in range(100) for word in ("APPLY", "format('%s', @n)", "AS", "s")]
    for command, expected in [
        (("FT.SEARCH", "idx", f"%{stem}2499y3%", "NOCONTENT"), lambda reply: reply == [1, b"2499"]),
        (("FT.SPELLCHECK", "idx", f"{stem}2499y3"), lambda reply: reply[0][2][0][1].endswith(b"w2499x3")),
        (("FT.SEARCH", "idx", f"({costly})=>[KNN 2 @v $q EF_RUNTIME 1200]", "NOCONTENT", *vector), lambda reply: reply == [2, b"0", b"1"]),
        (("FT.HYBRID", "idx", "SEARCH", "none", "VSIM", "@v", "$q", "KNN", 4, "K", 2, "EF_RUNTIME", 1200, "FILTER", costly, *vector),
         lambda reply: reply[1] == 2),
        (("FT.AGGREGATE", "idx", "*", "GROUPBY", 1, "@n", *applies, "LIMIT", 0, 0), lambda reply: reply == [2500]),
        (("FT.SEARCH", "idx", "*", "LIMIT", 0, 2500, "HIGHLIGHT", "RETURN", 400, *["t", "AS", "a", "n"] * 100), lambda reply: len(reply) == 5001),
    ]:  # fmt: skip
        client.ok("CONFIG", "SET", "search-workers", 0)  # a worker's slice is five times as long, and may take only one iteration
        reply, iterations = count_iterations(client, *command)
        assert expected(reply) and iterations >= 8, (command[0], str(command[2])[:40], iterations, str(reply)[:200])
        client.ok("CONFIG", "SET", "search-workers", 2)
        assert expected(client(*command)), command[0]
        late = client(*command, "TIMEOUT", 1)
        if command[0] == "FT.HYBRID":
            equal(late[5], [b"Timeout limit was reached (VSIM)"])
        else:
            equal(late, b"Timeout limit was reached")


@pytest.mark.extended
def test_documents_that_are_deleted_during_a_query_give_no_empty_rows(options):
    server, client = start(options, "SCHEMA n NUMERIC")
    other, documents = server.client(), range(5000)
    client.pipeline([("HSET", i, "n", i) for i in documents])
    equal(count(client, "*"), len(documents))
    costly = " ".join(f"-@n:[{-i} {-i}]" for i in range(1, 2500))
    client.send("FT.AGGREGATE", "idx", costly, "LOAD", 2, "__key", "n", "TIMEOUT", 0)
    for first in range(0, len(documents), 100):
        other.ok("DEL", *documents[first : first + 100 : 2])
    total, *rows = client.read()
    equal([row for row in rows if row != [b"__key", row[1], b"n", row[1]]], [])
    equal(total, len(rows))
    assert {int(row[1]) for row in rows} >= set(documents[1::2])


@pytest.mark.extended
def test_many_documents_go_in_slices(options):
    server, client = start(options, "PREFIX 1 d SCHEMA n NUMERIC", appendonly="yes")
    other = server.client()
    client.pipeline([("HSET", f"d{i}", "n", i) for i in range(30_000)] + [("SET", "kept", 1)])
    freed = int(server.info("memory")["lazyfreed_objects"])
    client.ok("SWAPDB", 0, 1)
    eventually(lambda: int(server.info("memory")["lazyfreed_objects"]) > freed, what="the old index is freed in the background")
    equal(count(client, "*"), 0)
    client.ok("SWAPDB", 0, 1)
    equal(count(client, "*"), 30_000)

    # The pause arrives together with the deletion, so it holds back all slices but the first.
    client.ok("FT.ALIASADD", "alias", "idx")
    server.stop()
    client.send("FT.DROPINDEX", "alias", "DD")
    other.send("CLIENT", "PAUSE", 600_000, "WRITE")
    server.cont()
    other.read()
    left = other.ok("DBSIZE")
    assert left > 1, left
    equal((count(other, "*"), other.ok("DBSIZE")), (left - 1, left))
    other.pipeline([("CLIENT", "UNPAUSE"), ("FT.ALIASDEL", "alias"), ("HSET", "d0", "n", 0)])
    equal(client.read(), b"OK")
    equal((client.ok("FT._LIST"), client.ok("KEYS", "*")), ([], [b"kept"]))
    server.terminate()
    equal((server.start().call("FT._LIST"), server.call("KEYS", "*")), ([], [b"kept"]))


def test_key_patterns(options):
    server, client = start(options, "SCHEMA g TAG")
    put(client, "g", a1="open", b1="secret", c1="shown")
    client.ok("ACL", "SETUSER", "u", "on", "nopass", "~a*", "%R~c*", "%W~b*", "+@search", "(~b* +get)")
    limited = server.client()
    limited.ok("AUTH", "u", "")
    equal(found(limited, "*"), "a1 c1")
    equal(sorted(limited.ok("FT.TAGVALS", "idx", "g")), [b"open", b"shown"])
    refused(limited, "FT.DROPINDEX idx DD", "NOPERM")
    equal(found(client, "*"), "a1 b1 c1")


def define(client):
    put(client, "t", a="small cat", b="dog")
    client.ok("HSET", "b", "SORTABLE", 5)
    client.ok("FT.ALTER", "idx", "SCHEMA", "ADD", "SORTABLE", "NUMERIC")
    client.ok("FT.ALIASADD", "pets", "idx")
    client.ok("FT.SYNUPDATE", "idx", "g", "cat", "feline")


def check_defined(client):
    equal((found(client, "feline", index="pets"), found(client, "@SORTABLE:[5 5]"), found(client, "small")), ("a", "b", ""))


def test_restarts(options):
    for settings, save in [
        ({}, "SAVE"),
        ({"appendonly": "yes"}, "PING"),
        ({"appendonly": "yes", "aof_use_rdb_preamble": "no"}, "BGREWRITEAOF"),
    ]:
        server, client = start(options, "STOPWORDS 1 small SCHEMA t TEXT", **settings)
        define(client)
        client.ok(save)
        eventually(lambda: server.info("persistence")["aof_rewrite_in_progress"] in (0, "0"))
        server.terminate()
        check_defined(server.start().client())
    server.call("FLUSHALL")  # in the AOF, this follows a base with the definition
    server.terminate()
    equal(server.start().call("FT._LIST"), [])


def test_replicas(options):
    primary, client = start(options, "STOPWORDS 1 small SCHEMA t TEXT", repl_diskless_sync_delay=0)
    early, late = (Server(options.server, search_timeout=0).start() for _ in range(2))
    late.call("FT.CREATE", "own", "SCHEMA", "t", "TEXT")
    early.call("REPLICAOF", primary.host, primary.port)
    wait_until_caught_up(primary, early)
    define(client)
    late.call("REPLICAOF", primary.host, primary.port)
    for replica in (early, late):
        wait_until_caught_up(primary, replica)
        check_defined(replica.client())
        equal(replica.call("FT._LIST"), [b"idx"])
    refused(early.client(), "FT.DROPINDEX idx", "READONLY")
    # As a Redis primary sends them.
    for _ in range(2):
        client.ok("_FT._CREATEIFNX", "second", "SCHEMA", "t", "TEXT")
        client.ok("_FT._DROPINDEXIFX", "idx", "_FORCEKEEPDOCS")
    equal(found(client, "dog", index="second"), "b")
    client.ok("FT.DROPINDEX", "second", "DD")
    wait_until_caught_up(primary, early)
    equal((early.call("FT._LIST"), early.call("DBSIZE")), ([], 0))
    client.pipeline([("FT.CREATE", "third", "SCHEMA", "t", "TEXT"), ("FLUSHDB",)])
    wait_until_caught_up(primary, early)
    equal(early.call("FT._LIST"), [])


@pytest.mark.against("debian", "redis-8", "valkey")
def test_replicas_without_search(options):
    """A command that such a replica does not know would abort the transaction around it."""
    primary, client = start(options, "SCHEMA t TEXT", repl_diskless_sync_delay=0)
    replica = Server(options.reference, replicaof=[primary.host, primary.port]).start()
    wait_until_caught_up(primary, replica)
    for name in ("i", "in", "x" * 91):  # no single PING has the length of some of these commands
        client.pipeline([("MULTI",), ("FT.CREATE", name, "PREFIX", 1, "d", "SCHEMA", "t", "TEXT"), ("SET", name, 1), ("EXEC",)])
        put(client, "t", d1="x")
        client.ok("FT.DROPINDEX", name, "DD")
    wait_until_caught_up(primary, replica)
    equal(sorted(replica.call("KEYS", "*")), sorted(client.ok("KEYS", "*")))
    equal(int(primary.info("stats")["sync_full"]) + int(primary.info("stats")["sync_partial_ok"]), 1)


def test_in_a_synchronous_group(options):
    group = Group(options.server, target_sync_replicas=-1).start()
    primary, replicas = group.primary(), group.replicas()
    wait_for_in_sync(primary, replicas)
    for node in group.nodes:
        node.call("CONFIG", "SET", "cluster-node-timeout", 120_000, "search-timeout", 0)
    writer, *readers = [primary.client(timeout_s=120) for _ in range(4)]
    writer.ok("FT.CREATE", "idx", "SCHEMA", "n", "NUMERIC")
    sliced = " ".join(f"-@n:[{-i} {-i}]" for i in range(1, 20_000))
    queries = [("FT.SEARCH", "idx", "*", "NOCONTENT"), ("FT.SEARCH", "idx", sliced, "NOCONTENT", "DIALECT", 2),
               ("EVAL_RO", "return redis.call('FT.SEARCH', 'idx', '*', 'NOCONTENT')", 0)]  # fmt: skip
    with held_back(replicas[0]):
        for held, (client, command) in enumerate(zip([writer, *readers], [("HSET", "a", "n", 1), *queries]), 1):
            client.send(*command)
            eventually(lambda: int(primary.info("replication")["sync_held_replies"]) == held, what="the reply waits for the replica")
    equal([client.read() for client in (writer, *readers)], [1] + [[1, b"a"]] * 3)
    equal([found(replica.client(), "@n:[1 1]") for replica in replicas], ["a", "a"])
    primary.terminate()
    equal(found(group.primary(among=replicas).client(), "@n:[1 1]"), "a")


def outside_file(variable, name):
    folder = os.environ.get(variable)
    if not folder or not os.path.exists(os.path.join(folder, name)):
        raise Skip(f"{variable} names no folder with {name}")
    return os.path.join(folder, name)


@pytest.mark.extended
def test_definitions_in_a_file_of_redis(options):
    server = Server(options.server)
    shutil.copyfile(outside_file("TESSERA_SAMPLES", "rdb/search-8.0-vectors.rdb"), server.path("dump.rdb"))
    client = server.start().client()
    equal(count(client, "*"), client.ok("DBSIZE"))
    for field in ("hnsw_vec", "flat_vec"):
        equal(len(found(client, f"*=>[KNN 3 @{field} $q]", "PARAMS", 2, "q", floats(0, 0)).split()), 3)
    server.kill()
    shutil.copyfile(outside_file("TESSERA_SAMPLES", "rdb/search-2.10.7-dictionary.rdb"), server.path("dump.rdb"))
    equal(server.start().call("FT.DICTDUMP", "dict"), [b"hello", b"hola"])
    assert "skipped" not in server.log()


@pytest.mark.release
def test_replies_recorded_from_redis(options):
    replay, server = outside_file("TESSERA_SEARCH_ANSWERS", "replay.py"), Server(options.server, search_timeout=0).start()
    for family in ("search_sortby", "tag_escaped_special_chars", "bad_numeric_data", "text_search_fuzzy"):
        run([sys.executable, replay, str(server.port), "--family", family], timeout_s=300)
