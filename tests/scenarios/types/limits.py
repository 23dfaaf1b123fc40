"""One request cannot take a node's memory, and a read never evicts keys. growing_requests.py has the random form."""

import json

import pytest

from support.cluster_client import ClusterClient
from support.http import metrics
from support.peak_memory import MB, evicted_keys, leave_free, peak_bytes
from support.ports import free_port
from support.process import Server
from support.resp import Error, encode
from support.scenario import contains, equal
from support.shards import Shards
from support.wait import eventually

TOO_MUCH = "needs too much memory"
TOO_LONG = "would take too long"


def start(options, **settings):
    server = Server(options.server, search_timeout=0, **settings).start()
    return server, server.client(timeout_s=120)


def refused(reply, part):
    assert isinstance(reply, Error), f"no error: {str(reply)[:200]}"
    contains(reply.decode(), part)


def pairs(flat):
    return {name.decode(): value for name, value in zip(flat[::2], flat[1::2])}


def index_errors(client, index="i"):
    return pairs(pairs(client.ok("FT.INFO", index))["Index Errors"])


def fill_hashes(client):
    client.ok("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
    client.pipeline([("HSET", f"doc:{n}", "n", n, "body", "x" * 5000) for n in range(2000)])


def fill_texts(client):
    client.pipeline([("HSET", f"doc:{n}", "t", " ".join(f"w{n}x{word}" for word in range(15))) for n in range(10_000)])


@pytest.mark.extended
def test_cursors_share_a_limit_and_end_with_their_index(options):
    _, client = start(options, maxmemory_policy="allkeys-lru")
    fill_hashes(client)
    leave_free(client, MB)

    def open_cursor():
        return client("FT.AGGREGATE", "i", "*", "LOAD", "*", "WITHCURSOR", "COUNT", 1)

    replies = [open_cursor() for _ in range(12)]
    equal(client.ok("DBSIZE"), 2000)
    cursors = [reply[1] for reply in replies if not isinstance(reply, Error)]
    assert 4 <= len(cursors) <= 6, len(cursors)  # each has computed half of its rows
    refused(replies[-1], "cursors need too much memory")
    equal(client.ok("FT.SEARCH", "i", "*", "LIMIT", 0, 2000)[0], 2000, "cursors leave room for queries")
    client.ok("FT.CURSOR", "READ", "i", cursors[0], "COUNT", 1990)
    assert not isinstance(open_cursor(), Error), "rows that were read no longer count"
    client.ok("FT.DROPINDEX", "i")
    equal(client.info("memory")["mem_queries"], "0")
    client.ok("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
    refused(client("FT.CURSOR", "READ", "i", cursors[1]), "Cursor not found")
    assert not isinstance(open_cursor(), Error)
    client.ok("FLUSHALL")
    equal(client.info("memory")["mem_queries"], "0")


@pytest.mark.extended
def test_buffers_of_readers_evict_nothing(options):
    server, client = start(options, maxmemory_policy="allkeys-lru")
    fill_hashes(client)
    leave_free(client, MB)
    slow, queuing = server.client(), server.client()
    slow.send_raw(encode(["FT.SEARCH", "i", "*", "LIMIT", 0, 2000]) + encode(["HGETALL", "doc:1"]) * 3000)
    eventually(lambda: "calls=3000," in client.info("commandstats").get("cmdstat_hgetall", ""), what="the replies are written")
    equal(client.ok("EXISTS", "k" * (8 * MB), *range(200_000)), 0)
    queuing.pipeline([["MULTI"]] + [["EXISTS", "k" * 2000]] * 4000)
    client.ok("SET", "small", "write")
    client.send_raw(encode(["BLPOP", "none", 0.1]) + encode(["SET", "small", "write"]) + encode(["EXISTS", "k" * (8 * MB)]))
    equal([client.read() for _ in range(3)], [None, b"OK", 0])
    equal((evicted_keys(client), client.ok("DBSIZE")), (0, 2001))
    client.ok("CONFIG", "SET", "maxmemory-policy", "noeviction")
    refused(client("SET", "large", "v" * (8 * MB)), "OOM")


@pytest.mark.extended
def test_a_query_has_one_budget(options):
    server, client = start(options, maxmemory="32mb")
    client.ok("FT.CREATE", "j", "ON", "JSON", "SCHEMA", "$.n", "AS", "n", "NUMERIC")
    client.ok("FT.CREATE", "i", "SCHEMA", "t", "TEXT", "g", "TAG")
    client.ok("JSON.SET", "json", "$", json.dumps({"n": 1, "s": "s" * MB}))
    client.ok("HSET", "hash", "t", "tea " * 20_000, "g", "a", "big", "b" * MB)
    client.pipeline([("TS.ADD", "series", time, 1, "LABELS", "kind", "k" * 100_000) for time in range(20)])
    client.ok("TS.MADD", *[word for time in range(20, 20_000) for word in ("series", time, 1)])
    client.ok("VADD", "vectors", "VALUES", 2, 1, 0, "e" * 100_000)
    repeated = "$[" + ",".join(["'s'"] * 300) + "]"
    before = peak_bytes(server)
    for command in [
        ("FT.SEARCH", "j", "*", "RETURN", 1, repeated, "DIALECT", 3),
        ("FT.SEARCH", "i", "$p " * 4000, "PARAMS", 2, "p", "p" * 50_000, "DIALECT", 2),
        ("FT.AGGREGATE", "i", "*", "LOAD", 1, "big", "APPLY", f"format('%s', {', '.join(['@big'] * 300)})", "AS", "f"),
        ("FT.SEARCH", "i", "tea", "HIGHLIGHT", "TAGS", "<" * 10_000, ">"),
        ("FT.SEARCH", "i", '"' + "tea " * 3000 + '"'),
        ("FT.MGET", "i", *["hash"] * 300),
        ("FT.SYNUPDATE", "i", "g" * 100_000, *range(3000)),
        ("FT.DICTADD", "d" * 100_000, *range(3000)),
        ("JSON.GET", "json", repeated),
        ("JSON.RESP", "json", repeated),
        ("JSON.MGET", *["json"] * 300, "$"),
        ("JSON.GET", "json", "$[?concat(" + ",".join(["$.s"] * 60) + ") == 1]"),
        ("TS.NRANGE", 500, *["series"] * 500, "-", "+"),
        ("TS.MGET", "SELECTED_LABELS", *["kind"] * 3000, "FILTER", "kind=" + "k" * 100_000),
        ("VRANDMEMBER", "vectors", -3000),
    ]:  # fmt: skip
        refused(client(*command), TOO_MUCH)
        client.ok("MEMORY", "PURGE")
        assert peak_bytes(server) - before < 64 * MB, (command[0], peak_bytes(server) - before)
    equal(client.info("memory")["mem_queries"], "0")
    client.send_raw(b"".join(map(encode, [["MULTI"], *[["JSON.GET", "json"]] * 100, ["EXEC"], ["PING"]])))
    assert 30 < client.read_until(b"+PONG\r\n").count(TOO_MUCH.encode()) < 40, "a transaction's earlier replies count"
    refused(client("EVAL", "return redis.call('JSON.GET', 'json', ARGV[1])", 0, repeated), TOO_MUCH)
    client.ok("CONFIG", "SET", "query-memory-limit", "64mb")
    equal(client.ok("EVAL", "return #redis.call('JSON.MGET', unpack(ARGV))", 0, *["json"] * 40, "$"), 40)
    client.ok("CONFIG", "SET", "query-memory-limit", 1)
    client.ok("JSON.STRAPPEND", "json", "$.s", json.dumps("s" * MB))
    equal(len(client.ok("JSON.GET", "json")), 2 * MB + 14, "a whole document can always be read")


def test_a_layout_is_refused_before_it_is_built(options):
    server, client = start(options)
    client.ok("JSON.SET", "k", "$", json.dumps([[[1] * 1000]]))
    before = peak_bytes(server)
    refused(client("JSON.GET", "k", "INDENT", " " * MB), "larger than 512 MiB")
    assert peak_bytes(server) - before < 16 * MB, peak_bytes(server) - before


@pytest.mark.extended
def test_results_of_other_shards_count(options):
    shards = Shards(options.server, maxmemory_policy="allkeys-lru", search_timeout=0)
    shards.source.call("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
    cluster = ClusterClient([shards.source.port])
    for n in range(300):
        cluster("HSET", f"doc:{n}", "n", n, "body", "x" * 40_000)
        cluster("TS.CREATE", f"series:{n}", "LABELS", "kind", "a", "note", "n" * 20_000)
    client = shards.source.client(timeout_s=120)
    leave_free(client, MB)
    queries = [
        ("FT.SEARCH", "i", "*", "LIMIT", 0, 300),
        ("FT.AGGREGATE", "i", "*", "LOAD", "*"),
        ("TS.MGET", "WITHLABELS", "FILTER", "kind=a"),
    ]
    with shards.source.client() as other:
        for query, length in zip(queries, (601, 301, 300)):
            client.send_raw(encode(query) + encode(["CLIENT", "SETNAME", query[0]]))
            eventually(lambda: query[0].encode() in other.ok("CLIENT", "LIST"), what="the query ends", interval_s=0)
            equal([len(client.read()), client.read()], [length, b"OK"])
    equal(evicted_keys(client), 0)
    client.ok("CONFIG", "SET", "query-memory-limit", "5mb")  # enough for one shard
    for query in queries:
        refused(client(*query), "ERR The query " + TOO_MUCH)
    equal(client.info("memory")["mem_queries"], "0")
    client.ok("CONFIG", "SET", "query-memory-limit", 0)
    shards.target.call("CONFIG", "SET", "query-memory-limit", 1)
    for query in queries:
        assert client(*query).startswith(b"ERR The query " + TOO_MUCH.encode()), query


@pytest.mark.extended
def test_a_scan_pauses_at_maxmemory(options):
    server, client = start(options, enable_debug_command="yes")
    fill_texts(client)
    leave_free(client, 5 * MB)

    def create_and_wait():
        client.ok("FT.CREATE", "i", "PREFIX", 1, "doc:", "SCHEMA", "t", "TEXT")
        refused(client("FT.SEARCH", "i", "*", "LIMIT", 0, 0), "paused at maxmemory")

    create_and_wait()
    errors = index_errors(client)
    equal(errors["background indexing status"], b"OOM failure")
    contains(errors["last indexing error"], b"maxmemory")
    memory = client.info("memory")
    assert int(memory["used_memory"]) < int(memory["maxmemory"]), memory
    client.ok("SET", "other", "v")
    client.ok("CONFIG", "SET", "maxmemory", 0)
    equal(client.ok("FT.SEARCH", "i", "*", "LIMIT", 0, 0), [10_000])
    equal(index_errors(client)["background indexing status"], b"OK")

    # A file's index is built whole, also on a node that is full.
    leave_free(client, 0)
    limit = client.info("memory")["maxmemory"]
    client.ok("SAVE")
    server.terminate()
    client = server.start(maxmemory=limit).client(timeout_s=120)
    equal(client.ok("FT.SEARCH", "i", "*", "LIMIT", 0, 0), [10_000])

    client.ok("FT.DROPINDEX", "i")
    eventually(lambda: int(client.info("memory")["used_memory"]) < int(limit) - 15 * MB, what="the index is freed")
    leave_free(client, 3 * MB)
    create_and_wait()
    client.ok("FT.DROPINDEX", "i", "DD")
    equal(client.ok("KEYS", "*"), [b"other"])


@pytest.mark.extended
def test_a_scan_in_a_cache_goes_on(options):
    _, client = start(options, maxmemory_policy="allkeys-lru")
    fill_texts(client)
    leave_free(client, 5 * MB)
    client.ok("FT.CREATE", "i", "SCHEMA", "t", "TEXT")
    assert client.ok("FT.SEARCH", "i", "*", "LIMIT", 0, 0)[0] > 0


def test_documents_that_are_too_expensive_count_as_failures(options):
    server, client = start(options)
    deep = "$..*..*..*..*..n"
    client.ok("FT.CREATE", "i", "ON", "JSON", "PREFIX", 1, "deep", "SCHEMA", deep, "AS", "n", "NUMERIC")
    client.ok("FT.CREATE", "all", "ON", "JSON", "PREFIX", 1, "deep", "SCHEMA", "$.m", "AS", "m", "NUMERIC")
    client.ok(
        "FT.CREATE", "filtered", "ON", "JSON", "PREFIX", 1, "deep", "FILTER", "@n > 0", "SCHEMA", deep, "AS", "n", "NUMERIC", "NOINDEX"
    )
    client.ok("JSON.SET", "deep", "$", '{"a":' * 100 + '{"n":1}' + "}" * 100)
    for index in ("i", "filtered"):
        errors = index_errors(client, index)
        equal((errors["indexing failures"], errors["last indexing error key"]), (1, b"deep"), index)
    refused(client("FT.SEARCH", "all", "*", "RETURN", 1, deep), "too expensive")
    refused(client("FT.AGGREGATE", "all", "*", "LOAD", 1, deep), "too expensive")

    client.ok("FT.CREATE", "wide", "ON", "JSON", "PREFIX", 1, "wide", "SCHEMA", "$[" + ",".join(["'s'"] * 600) + "]", "AS", "s", "TEXT")
    client.ok("JSON.SET", "wide", "$", json.dumps({"s": "a b " * 25_000}))
    equal(index_errors(client, "wide")["indexing failures"], 1)
    assert peak_bytes(server) < 150 * MB, peak_bytes(server)


@pytest.mark.release
def test_work_that_cannot_pause_is_limited(options):
    _, client = start(options)
    client.ok("CMS.INITBYDIM", "deep", 1, 1_000_000)
    client.ok("TOPK.RESERVE", "top", 10, 1, 1_000_000, 0.9)
    client.ok("JSON.SET", "json", "$", '{"a":' * 100 + "1" + "}" * 100)
    client.ok("CF.RESERVE", "cuckoo", 4, "MAXITERATIONS", 65535, "EXPANSION", 0)
    client.ok("TDIGEST.CREATE", "digest", "COMPRESSION", 100_000)
    client.ok("TDIGEST.ADD", "digest", *range(10_000))
    client.ok("VADD", "vectors", "VALUES", 2, 1, 0, "e", "SETATTR", json.dumps({"a": "a" * MB}))
    for command in [
        ("CMS.QUERY", "deep", *range(300)), ("CMS.INCRBY", "deep", *["a", 1] * 300), ("CMS.MERGE", "deep", 300, *["deep"] * 300),
        ("TOPK.ADD", "top", *range(300)), ("TOPK.COUNT", "top", *range(300)), ("CF.INSERT", "cuckoo", "ITEMS", *range(4000)),
        ("JSON.MGET", *["json"] * 300, "$..*..*..*..*..n"),
        ("TDIGEST.MERGE", "sum", 2000, *["digest"] * 2000), ("VSIM", "vectors", "ELE", "e", "FILTER", " or ".join(['"b" in .a'] * 3000)),
    ]:  # fmt: skip
        refused(client(*command), TOO_LONG)
    equal(client.ok("CMS.QUERY", "deep", "a"), [0], "a refused command changes nothing")
    refused(client("TS.CREATE", "series", "LABELS", *range(2 * 4097)), "at most 4096 labels")


def test_names_do_not_become_error_codes(options):
    port = free_port()
    _, client = start(options, metrics_port=port)
    for n in range(200):
        refused(client("FT.SEARCH", f"missing{n}", "*"), f"missing{n}: no such index")
    equal(client("FT.SEARCH", "MOVED 1 x:1", "*").code, "ERR")
    equal(client.info("errorstats"), {"errorstat_ERR": "count=201"})
    equal([labels for name, labels, _ in metrics(port) if name == "redis_errors_total"], [{"err": "ERR"}])
    for n in range(200):
        client("EVAL", f"return redis.error_reply('CODE{n} of a script')", 0)
    client.ok("SET", "k", "v")
    client("LPUSH", "k", "v")
    counts = client.info("errorstats")
    equal((counts["errorstat_WRONGTYPE"], counts["errorstat_ERRORSTATS_OVERFLOW"], len(counts)), ("count=1", "count=73", 130))


def test_search_has_metrics(options):
    port = free_port()
    _, client = start(options, metrics_port=port)
    fill_hashes(client)
    fields = client.info("search")
    exported = {name: value for name, _, value in metrics(port) if name.startswith("redis_search_")}
    equal(len(exported), len(fields))
    equal((exported["redis_search_number_of_indexes"], exported["redis_search_total_num_docs_in_indexes"]), (1, 2000))
    equal(exported["redis_search_used_memory_indexes_bytes"], int(fields["search_used_memory_indexes"]))
