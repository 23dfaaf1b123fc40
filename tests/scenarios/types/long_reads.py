"""Large reads run on another thread. They reply alike in a pipeline, a transaction and a script."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.process import Server
from support.scenario import equal


def check(client, command, expected):
    equal(client.pipeline([command, ["PING"]]), [expected, b"PONG"])
    equal(client.pipeline([["MULTI"], command, ["PING"], ["EXEC"]])[-1], [expected, b"PONG"])
    equal(client("EVAL", "return redis.call(unpack(ARGV))", 0, *command), expected)


@pytest.mark.threads
def test_a_large_document(options):
    client = Server(options.server).start().client()
    items = [{"n": n, "text": "x" * 5000} for n in range(1000)]
    text = json.dumps(items, separators=(",", ":")).encode()
    client("JSON.SET", "d", "$", text)
    check(client, ["JSON.GET", "d"], text)
    check(client, ["JSON.GET", "d", "NEWLINE", "|", "$[?(@.n>997)].n"], b"[|998,|999|]")
    check(client, ["JSON.TYPE", "d", "$..n"], [b"integer"] * 1000)
    check(client, ["JSON.ARRINDEX", "d", "$", json.dumps(items[900])], [900])
    check(client, ["JSON.MGET", "d", "none", "d", "$[?(@.n>998)].n"], [b"[999]", None, b"[999]"])
    check(client, ["JSON.DEBUG", "FIELDS", "d", "$[*]"], [2] * 1000)
    client("JSON.SET", "e", "$", '{"a":1,"b":2}')
    client("JSON.MERGE", "e", "$", json.dumps({"a": None, "c": items}))
    equal(client("JSON.GET", "e"), b'{"b":2,"c":%s}' % text)
    equal(client("JSON.DEL", "d", "$..text"), 1000)


@pytest.mark.extended
def test_long_and_many_series(options):
    client = Server(options.server).start().client()
    client("EVAL", "for i = 1, 40000 do redis.call('TS.ADD', 'long', i, i) end", 0)
    check(client, ["TS.RANGE", "long", "-", "+", "AGGREGATION", "count", 100000], [[0, b"40000"]])
    check(client, ["TS.NRANGE", 1, "long", "-", "+", "FILTER_BY_VALUE", 7, 7], [[7, [b"7"]]])
    equal(client("TS.READ", "long", "-"), [[n, b"%d" % n] for n in range(1, 40001)])
    keys = [b"s%04d" % n for n in range(2500)]
    client.pipeline([("TS.ADD", key, 1, 2, "LABELS", "a", "b") for key in keys])
    check(client, ["TS.QUERYINDEX", "a=(b,b)"], keys)
    check(client, ["TS.MGET", "WITHLABELS", "FILTER", "a=b"], [[key, [[b"a", b"b"]], [1, b"2"]] for key in keys])
    check(client, ["TS.MRANGE", "-", "+", "FILTER", "a=b", "GROUPBY", "a", "REDUCE", "sum"], [[b"a=b", [], [[1, b"5000"]]]])


@pytest.mark.extended
@pytest.mark.threads
def test_a_query_by_label_shows_one_moment(options):
    server = Server(options.server).start()
    writer, count = server.client(), 10000
    for db in (1, 0):
        writer("SELECT", db)
        writer.ok("EVAL", "for i = 1, ARGV[1] do redis.call('TS.ADD', i, 0, ARGV[2], 'LABELS', 'a', 'b') end", 0, count, db)

    def values_during(write):
        with ThreadPoolExecutor() as pool:
            query = pool.submit(server.call, "TS.MGET", "FILTER", "a=b")
            while not query.done():
                write()
        equal(len(query.result()), count)
        return {key: value for key, _, (_, value) in query.result()}

    equal(len(set(values_during(lambda: writer.ok("SWAPDB", 0, 1)).values())), 1)
    keys = [b"%d" % n for n in range(100, count, 200)]
    add_and_rename = """for _, key in ipairs(ARGV) do
        local from, to = key, 'other' .. key
        if redis.call('EXISTS', to) == 1 then from, to = to, from end
        redis.call('TS.INCRBY', from, 1, 'TIMESTAMP', 1)
        redis.call('RENAME', from, to)
    end"""
    values = values_during(lambda: writer.ok("EVAL", add_and_rename, 0, *keys))
    equal(len({(values.get(key), values.get(b"other" + key)) for key in keys}), 1)


@pytest.mark.threads
def test_many_items_and_words(options):
    client = Server(options.server).start().client()
    for command in (
        "BF.RESERVE b 0.01 2000000",
        "BF.ADD b x",
        "CF.ADD c x",
        "CMS.INITBYDIM m 99 3",
        "CMS.INCRBY m x 1",
        "TOPK.RESERVE t 1",
        "TOPK.ADD t x",
    ):
        client.ok(*command.split())
    for command in ("BF.MEXISTS b", "CF.MEXISTS c", "CMS.QUERY m", "TOPK.QUERY t", "TOPK.COUNT t"):
        check(client, [*command.split(), *"xy" * 1100], [1, 0] * 1100)
    for cursor in (0, 1):
        client.ok("BF.LOADCHUNK", "copy", *client("BF.SCANDUMP", "b", cursor))
    equal(client("BF.MEXISTS", "copy", "x", "y"), [1, 0])
    words = [b"%04d" % n for n in range(8192)]
    client("FT.DICTADD", "d", *words)
    equal(client("FT.DICTDUMP", "d"), words)


def test_a_large_vector_set(options):
    client = Server(options.server).start().client()
    names = [b"%04d" % n for n in range(8300)]
    client.pipeline(
        [("VADD", "v", "VALUES", 2, n % 91, n % 97, name, "M", 4, "EF", 4, "SETATTR", f'{{"n":{n}}}') for n, name in enumerate(names)]
    )
    check(client, ["VSIM", "v", "ELE", names[1], "TRUTH", "FILTER", "0 + " * 50 + ".n == 8299"], names[-1:])
    check(client, ["VRANGE", "v", "(0000", "+", 8250], names[1:8251])
    equal(sorted(client("VRANDMEMBER", "v", 9000)), names)
    drawn = client("VRANDMEMBER", "v", -9000)
    assert len(drawn) == 9000 and len(set(drawn)) > 4000 and set(drawn) < set(names)
