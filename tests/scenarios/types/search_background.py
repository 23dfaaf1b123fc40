"""Indexing in the background, worker threads, stored graphs, and cursors that compute their rows late."""

import concurrent.futures
import random
import shutil
import struct
import urllib.error
import urllib.request

import pytest

from support.all_types import wait_until_caught_up
from support.ports import free_port
from support.process import Server
from support.resp import Error, parse_info
from support.scenario import contains, equal
from support.shards import Shards
from support.wait import eventually

WIDE = 1024  # a few hundred such vectors are enough for a query to go to a worker


def hnsw(dimensions):
    return f"v VECTOR HNSW 10 TYPE FLOAT32 DIM {dimensions} DISTANCE_METRIC L2 M 4 EF_CONSTRUCTION 8"


def start(options, schema, **settings):
    server = Server(options.server, **{"search_timeout": 0, "search_default_dialect": 2, **settings}).start()
    client = server.client(timeout_s=120)
    client.ok("FT.CREATE", "i", "SCHEMA", *schema.split())
    return server, client


def metric(server, name):
    return int(server.info("search")[f"search_{name}"])


def settle(server):
    names = ("number_of_active_indexes_indexing", "pending_writes", "pending_vectors")
    eventually(lambda: not any(metric(server, name) for name in names), 120, "the background work ends")


def point(x, dimensions=1):
    return struct.pack("<f", x).ljust(4 * dimensions, b"\0")


def nearest(x, count, dimensions=1, among="*"):
    return ("FT.SEARCH", "i", f"({among})=>[KNN {count} @v $v AS d]", "PARAMS", 2, "v", point(x, dimensions), "SORTBY", "d", "NOCONTENT")


def counting(query):
    return ("FT.SEARCH", "i", query, "LIMIT", 0, 0)


@pytest.mark.threads
@pytest.mark.extended
@pytest.mark.parametrize("workers", (0, 2))
def test_results_and_limits_do_not_depend_on_workers(options, workers):
    server, client = start(options, f"t TEXT n NUMERIC {hnsw(WIDE)}")
    client.ok("FT.CONFIG", "SET", "WORKERS", workers)
    other = server.client(timeout_s=120)

    def uses_workers(action):
        settle(server)
        jobs = metric(server, "worker_jobs")
        result = action()
        equal(metric(server, "worker_jobs") > jobs, workers > 0)
        return result

    client.pipeline([("MULTI",), *(("HSET", i, "n", i, "v", point(i, WIDE)) for i in range(300)), ("EXEC",)])
    equal(other.ok(*nearest(299, 2, WIDE)), [2, b"299", b"298"])
    equal(uses_workers(lambda: other.ok(*nearest(20.2, 3, WIDE))), [3, b"20", b"21", b"19"])
    client.ok("ACL", "SETUSER", "u", "on", "nopass", "~*5", "+@search")
    other.ok("AUTH", "u", "")
    equal(uses_workers(lambda: other.ok(*nearest(21, 2, WIDE))), [2, b"25", b"15"])
    slow = counting(" ".join(f"-@n:[{-i} {-i}]" for i in range(1, 5000)))
    equal(uses_workers(lambda: other.ok(*slow)), [30])
    equal(other(*slow, "TIMEOUT", 2), b"Timeout limit was reached")

    text = "hay " * 50_000
    equal(uses_workers(lambda: client.pipeline([("HSET", "long", "t", text + "needle"), counting('"hay needle"')])[1]), [1])
    equal(client.pipeline([("MULTI",), ("HSET", "long", "t", text + "pin"), counting("pin -needle"), ("EXEC",)])[3], [0, [1]])
    equal(client.ok("FT.SEARCH", "i", "pin", "SUMMARIZE", "LEN", 3, "HIGHLIGHT")[2], [b"t", b"hay <b>pin</b>... "])
    client.ok("CONFIG", "SET", "query-memory-limit", "2mb")
    contains(client(*nearest(0, 1, WIDE, among="hay " * 20)), b"too much memory")


@pytest.mark.threads
@pytest.mark.extended
def test_queries_beside_writes(options):
    """Each transaction moves a document to another key, so every query must count the same."""
    server, client = start(options, f"n NUMERIC t TEXT {hnsw(WIDE)}", search_workers=2)
    client.pipeline([("HSET", f"a{i}", "n", 0, "t", "words", "v", point(i, WIDE)) for i in range(300)])

    def write():
        with server.client(timeout_s=120) as writer:
            for i in range(100):
                moved = [("MULTI",), ("COPY", f"a{i}", f"b{i}"), ("HINCRBY", "a299", "n", 1), ("DEL", f"a{i}"), ("EXEC",)]
                writer.pipeline(
                    [*moved, ("FT.SYNUPDATE", "i", "g", "SKIPINITIALSCAN", f"w{i}"), ("CONFIG", "SET", "search-workers", i // 10 % 4)]
                )
                equal(writer.ok(*nearest(i, 1, WIDE, among="word")), [1, b"b%d" % i])
                with server.client() as leaving:
                    leaving.send(*nearest(i, 300, WIDE))

    with concurrent.futures.ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        while not writing.done():
            equal([client.ok(*nearest(0, 400, WIDE, among), "LIMIT", 0, 0) for among in ("*", "word")], [[300], [300]])
        writing.result()
    client.pipeline([("HSET", "long", "t", "word " * 100_000), *(("HSET", i, "v", point(i, WIDE)) for i in range(100)), ("FLUSHALL",)])
    equal(server.terminate(), 0)


def test_a_fast_writer_is_throttled(options):
    server, client = start(options, "t TEXT")
    other = server.client(timeout_s=120)
    fill = "for i = 1, 3000 do redis.call('HSET', i, 't', string.rep('word ', 30)) end"
    during = client.pipeline([("EVAL", fill, 0), ("INFO", "search")])[1]
    assert int(parse_info(during)["search_pending_writes"]) > 0
    other.send("FT.INFO", "i")
    equal(int(client.info("search")["search_pending_writes"]), 0, "the next request waits for the index")
    info = other.read()
    equal(info[info.index(b"num_docs") + 1], 3000)
    eventually(lambda: metric(server, "throttled_clients") == 0)


def test_the_old_state_answers_during_a_scan(options):
    server, client = start(options, "t TEXT")
    client.pipeline([("HSET", i, "t", "cat", "u", "dog", "n", i) for i in range(8000)])
    for change, query in [("FT.SYNUPDATE i g cat feline", "feline"), ("FT.ALTER i SCHEMA ADD u TEXT", "dog")]:
        replies = client.pipeline([("MULTI",), change.split(), counting(query), ("DEL", query), counting("cat"), ("EXEC",)])[-1]
        equal(replies, [b"OK", [0], 0, [8000]])
        settle(server)
        equal(client.ok(*counting(query)), [8000])
    equal(client.pipeline(["FT.ALTER i SCHEMA ADD n NUMERIC".split(), counting("@n:[0 inf]")])[1], [8000], "a new field has no old state")


def test_writes_reach_the_indexes_that_cover_them(options):
    _, client = start(options, "t TEXT")
    prefixes = {"a": ["a"], "ab": ["ab", "a", "ab"], "abc": ["abc", "b"], "dropped": ["a", "abc"]}
    for name, listed in prefixes.items():
        client.ok("FT.CREATE", name, "PREFIX", len(listed), *listed, "SCHEMA", "t", "TEXT")
    client.ok("FT.DROPINDEX", "dropped")
    client.pipeline([("HSET", key, "t", "x") for key in ("", "a", "ab", "abcd", "b", "c")])
    equal([client.ok("FT.SEARCH", name, "x")[0] for name in ("i", "a", "ab", "abc")], [6, 3, 3, 2])


def start_with_graph(options, **settings):
    server, client = start(options, hnsw(4), repl_diskless_sync_delay=0, **settings)
    chance = random.Random(1)
    client.pipeline([("HSET", i, "v", struct.pack("<4f", *(chance.random() for _ in range(4)))) for i in range(1000)])
    settle(server)
    return server, client


def rewrite_aof(server):
    server.call("BGREWRITEAOF")
    eventually(lambda: int(server.info("persistence")["aof_rewrite_in_progress"]) == 0)


@pytest.mark.threads
def test_stored_graphs(options):
    def answers(server, neighbours=10):
        with server.client(timeout_s=120) as client:
            return [client.ok(*nearest(x / 20, neighbours, 4), "DIALECT", 2, "TIMEOUT", 0) for x in range(20)]

    def restart(server, logged, neighbours=10):
        server.terminate()
        found = answers(server.start(), neighbours)
        contains(server.log().rsplit("The stored graph", 1)[1], logged)
        return found

    primary, client = start_with_graph(options, appendonly="yes")
    expected = answers(primary)
    replica = Server(options.server, appendonly="yes", replicaof=[primary.host, primary.port]).start()
    wait_until_caught_up(primary, replica)
    eventually(lambda: "covers 1000 of 1000 vectors" in replica.log(), 60)
    equal(metric(replica, "worker_jobs"), 0)  # before any query, because a slow one becomes a job too
    equal(answers(replica), expected)
    replica.kill()

    rewrite_aof(primary)
    equal(restart(primary, "covers 1000 of 1000 vectors"), expected)
    primary.call("DEL", *range(100))
    primary.call("HSET", 500, "v", point(0, 4))
    # The graph differs from run to run, and a narrow search can miss the nearest vector.
    equal(restart(primary, "covers 899 of 900 vectors", neighbours=200)[0][1], b"500")
    primary.call("DEL", *range(400))
    equal(restart(primary, "does not match the documents", neighbours=200)[0][1], b"500")
    settle(primary)


@pytest.mark.against("debian", "redis-8", "valkey")
def test_other_servers_skip_stored_graphs(options):
    server, client = start_with_graph(options)
    client.ok("SAVE")
    with open(server.path("dump.rdb"), "rb") as file:
        assert b"tessera-derived" in file.read()
    other = Server(options.reference)
    shutil.copyfile(server.path("dump.rdb"), other.path("dump.rdb"))
    equal(other.start().call("DBSIZE"), 1000)


def test_a_node_is_ready_when_its_indexes_answer(options):
    port = free_port()

    def is_ready():
        try:
            return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:{port}/readyz").status == 200
        except urllib.error.HTTPError:
            return False

    server, client = start(options, "t TEXT", metrics_port=port)
    client.pipeline([("HSET", i, "t", f"word{i} " * 30) for i in range(4000)] + [("SAVE",), "FT.CREATE new SCHEMA t TEXT".split()])
    assert is_ready(), "a new index must not take all nodes out of service"
    server.kill()
    server.start()
    eventually(is_ready, 120, interval_s=0.001)
    info = server.call("FT.INFO", "i")
    equal([info[info.index(name) + 1] for name in (b"indexing", b"num_docs", b"max_doc_id")], [0, 4000, 4000], "each is indexed once")


def read_all(client, reply):
    rows = reply[0][1:]
    while reply[1] != 0:
        reply = client.ok("FT.CURSOR", "READ", "i", reply[1])
        rows += reply[0][1:]
    return [dict(zip(row[::2], row[1::2])) for row in rows]


def test_cursors_compute_rows_as_they_are_read(options):
    server, client = start(options, "n NUMERIC", query_memory_limit="4mb")
    client.pipeline([("HSET", i, "n", i, "text", "x" * 1000) for i in range(5000)])
    contains(client("FT.AGGREGATE", "i", "*", "LOAD", "*"), b"too much memory")
    first = client.ok(*"FT.AGGREGATE i * LOAD * WITHCOUNT WITHCURSOR COUNT 300".split())
    equal(first[0][0], 5000)
    client.pipeline([("DEL", 4998), ("HSET", 4999, "text", "new"), ("HSET", 5000, "n", 5000)])
    rows = read_all(client, first)
    equal(([int(row[b"n"]) for row in rows], rows[-1][b"text"]), ([*range(4998), 4999], b"new"))
    rows = read_all(client, client.ok(*"FT.AGGREGATE i * FILTER @n%2==1 LIMIT 100 2000 WITHCURSOR COUNT 700".split()))
    equal([int(row[b"n"]) for row in rows], list(range(201, 4201, 2)))

    client.ok("ACL", "SETUSER", "u", "on", "nopass", "~*", "+@search")
    client.ok("AUTH", "u", "")
    first = client.ok(*"FT.AGGREGATE i * LOAD 1 @n WITHCURSOR".split())
    server.call("ACL", "SETUSER", "u", "resetkeys", "~4000")
    equal(read_all(client, first)[1000:], [{b"n": b"4000"}])
    equal(metric(server, "global_total"), 0)


@pytest.mark.extended
def test_cursors_and_deep_limits_over_shards(options):
    shards = Shards(options.server, search_timeout=0)
    client = shards.servers[0].client(timeout_s=120)
    client.ok(*"FT.CREATE i SCHEMA n NUMERIC".split())

    def write_all(state):
        for primary in shards.servers:
            replies = primary.client().pipeline([("HSET", i, "n", i, "state", state) for i in range(5000)])
            assert all(not isinstance(reply, Error) or reply.code == "MOVED" for reply in replies)

    write_all("old")
    equal(client.ok(*"FT.SEARCH i * SORTBY n LIMIT 4500 2 NOCONTENT".split()), [5000, b"4500", b"4501"])
    first = client.ok(*"FT.AGGREGATE i * LOAD * APPLY @n+1 AS next WITHCURSOR COUNT 400".split())
    write_all("new")
    (second,) = client.pipeline([("MULTI",), ("FT.CURSOR", "READ", "i", first[1], "COUNT", 4000), ("EXEC",)])[-1]
    rows = read_all(client, [first[0] + second[0][1:], second[1]])
    equal((sorted(int(row[b"next"]) for row in rows), rows[-1][b"state"]), (list(range(1, 5001)), b"old"))
