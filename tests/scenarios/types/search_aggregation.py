"""FT.AGGREGATE, cursors, FT.HYBRID, suggestions and spelling on one server. The expected values come from Redis's command reference,
or are computed here."""

import random
import statistics
import struct

from support.process import Server
from support.resp import Error
from support.scenario import contains, equal
from support.wait import eventually


def pairs(flat):
    return dict(zip(flat[::2], flat[1::2]))


def rows(reply):
    assert not isinstance(reply, Error), reply
    return [pairs(row) for row in reply[1:]]


def refused(reply, part):
    assert isinstance(reply, Error), reply
    contains(reply, part.encode())


def shop(options, **server_options):
    server = Server(options.server, search_timeout=0, **server_options).start()
    client = server.client()
    client.ok(*"FT.CREATE i SCHEMA name TEXT kind TAG n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2".split())
    for n, name in enumerate(["red tea", "green tea tea", "black coffee", "water"]):
        client.ok("HSET", f"d{n}", "name", name, "kind", "ab"[n % 2], "n", n, "v", struct.pack("<f", n))
    return server, client


def test_expressions(options):
    _, client = shop(options)

    def apply(expression):
        return client("FT.AGGREGATE", "i", "@n:[3 3]", "APPLY", expression, "AS", "x", "PARAMS", 2, "p", 5, "DIALECT", 2)

    for expression, expected in [
        ("1 + 2 * @n ^ 2", b"19"), ("2 ^ 3 ^ 2", b"512"), ("10 - 4 - @n", b"3"), ("-@n % 2", b"-1"), ("1 / 3", b"0.333333333333"),
        ("1 / 0", b"nan"), ("2 ^ 62", b"4611686018427387904"), ("1 || 0 && 0", b"1"), ("!@n", b"0"), ("@n < $p", b"1"),
        ("'10' < '9'", b"1"), ("'10' < 9", b"0"), ("'a' == 1", b"0"), ("case(@n > 5, 'a' + 1, 'it\\'s')", b"it's"),
        ("upper(substr(@name, 1, -1))", b"ATE"), ("contains('aaa', 'aa')", b"2"), ("format('%s%%', @n)", b"3%"),
        ("split('a, b,,c')", [b"a", b"b", b"c"]), ("lower(1)", None), ("timefmt(86400)", b"1970-01-02T00:00:00Z"),
        ("timefmt(month(parsetime('2024-02-29 13', '%F %H')))", b"2024-02-01T00:00:00Z"), ("dayofyear(86400 * 40)", b"40"),
        ("floor(geodistance('13.361389,38.115556', 15.087269, 37.502669))", b"166274"), ("@__key", b"d3"),
    ]:  # fmt: skip
        equal(rows(apply(expression))[0][b"x"], expected, expression)
    for expression, error in [
        ("1 +", "Syntax error"), ("(1", "Syntax error"), ("'a", "Syntax error"), ("nope(1)", "Unknown function"), ("@z", "not loaded"),
        ("abs(1, 2)", "expects 1 arguments, but got 2"), ("@name * 2", "Invalid numeric"), ("@name < 1", "converting"), ("strlen(1)", "Invalid type"),
        ("(" * 100_000, "too deeply"), ("1" + "+1" * 100_000, "too deeply"), ("!" * 100_000, "too deeply"),
    ]:  # fmt: skip
        refused(apply(expression), error)
    refused(client("FT.AGGREGATE", "i", "*", *["APPLY", "format('%s%s', @name, @name)", "AS", "name"] * 60), "too long")


def test_reducers_agree_with_python(options):
    client = Server(options.server, search_timeout=0).start().client()
    client.ok(*"FT.CREATE i SCHEMA g TAG n NUMERIC".split())
    rng, groups = random.Random(1), {}
    for i in range(300):
        group, n = rng.choice("abc"), rng.randrange(-50, 50)
        client.ok("HSET", f"d{i}", "g", group, "n", n)
        groups.setdefault(group.encode(), []).append(n)
    expected = {
        "COUNT 0": len, "SUM 1 @n": sum, "MIN 1 @n": min, "MAX 1 @n": max, "AVG 1 @n": statistics.mean, "STDDEV 1 @n": statistics.stdev,
        "COUNT_DISTINCT 1 @n": lambda ns: len(set(ns)), "QUANTILE 2 @n 0.5": statistics.median_low, "FIRST_VALUE 4 @n BY @n DESC": max,
    }  # fmt: skip

    def reduced(reducer):
        found = {row[b"g"]: row[b"x"] for row in rows(client(*f"FT.AGGREGATE i * GROUPBY 1 @g REDUCE {reducer} AS x".split()))}
        equal(found.keys(), groups.keys())
        return found.items()

    for reducer, function in expected.items():
        for group, value in reduced(reducer):
            assert abs(float(value) - function(groups[group])) < 1e-8, (reducer, value)
    for group, values in reduced("TOLIST 1 @n"):
        equal(sorted(map(int, values)), sorted(set(groups[group])))
    for group, values in reduced("RANDOM_SAMPLE 2 @n 7"):
        assert len(values) == 7 and set(map(int, values)) <= set(groups[group]), values
    ordered = sorted((n for ns in groups.values() for n in ns), reverse=True)
    for steps, wanted in [("", ordered[:10]), ("MAX 3", ordered[:3]), ("LIMIT 20 30", ordered[20:50]),
                          ("FILTER @n<0 LIMIT 0 4", [n for n in ordered if n < 0][:4])]:  # fmt: skip
        equal([int(row[b"n"]) for row in rows(client(*f"FT.AGGREGATE i * SORTBY 2 @n DESC {steps}".split()))], wanted, steps)


def test_steps_and_replies(options):
    server, client = shop(options)
    client.ok("HSET", "d4", "name", "milk", "extra", "x,y")
    for steps, expected in [
        ("green LOAD 5 @name AS title __key @extra", [1, [b"title", b"green tea tea", b"__key", b"d1"]]),
        ("milk LOAD * APPLY upper(@extra) AS extra", [1, [b"extra", b"X,Y", b"name", b"milk"]]),
        ("milk LOAD 1 extra APPLY split(@extra) AS e GROUPBY 1 @e", [2, [b"e", b"x"], [b"e", b"y"]]),
        ("* GROUPBY 1 @kind REDUCE SUM 1 @n SORTBY 2 @kind DESC LIMIT 1 2",
         [3, [b"kind", b"a", b"__generated_aliassumn", b"2"], [b"kind", None, b"__generated_aliassumn", b"nan"]]),
        ("* FILTER exists(@n)&&@n>2", [1, [b"n", b"3"]]), ("* LIMIT 0 0", [5]), ("nothing GROUPBY 0 REDUCE COUNT 0", [0]),
    ]:  # fmt: skip
        equal(client("FT.AGGREGATE", "i", *steps.split()), expected, steps)
    for steps, error in [
        ("FILTER @n>2", "consider using EXISTS"), ("GROUPBY 1 kind", "Did you mean `@kind`"), ("GROUPBY 5 @kind", "Bad arguments"),
        ("GROUPBY 1 @kind SORTBY 1 @n", "not loaded"), ("GROUPBY 0 REDUCE NOPE 0", "No such reducer"), ("LIMIT -1 1", "LIMIT"),
        ("GROUPBY 0 REDUCE QUANTILE 2 @n 2", "Bad arguments"), ("GROUPBY 0 LOAD 1 @n", "LOAD cannot"), ("NOPE", "Unknown argument"),
    ]:  # fmt: skip
        refused(client("FT.AGGREGATE", "i", "*", *steps.split()), error)
    assert float(rows(client(*"FT.AGGREGATE i water ADDSCORES".split()))[0][b"__score"]) > 0
    equal(client(*"FT.PROFILE i AGGREGATE QUERY water LOAD 1 n".split())[0], [1, [b"n", b"3"]])
    equal(server.client(protocol=3)(*"FT.AGGREGATE i water LOAD 1 n".split()),
          {b"attributes": [], b"format": b"STRING", b"results": [{b"extra_attributes": {b"n": b"3"}, b"values": []}],
           b"total_results": 1, b"warning": []})  # fmt: skip


def test_index_filter(options):
    _, client = shop(options)
    client.ok("FT.CREATE", "some", "FILTER", "@n >= 1 && @__key != 'd3'", "SCHEMA", "n", "NUMERIC")
    client.ok("HSET", "d1", "n", 0)
    client.ok("HSET", "d9", "other", 0)
    equal(client("FT.SEARCH", "some", "*", "NOCONTENT"), [1, b"d2"])
    refused(client("FT.CREATE", "bad", "FILTER", "@n >", "SCHEMA", "n", "NUMERIC"), "Syntax error")


def test_cursors(options):
    server, client = shop(options)
    first, cursor = client(*"FT.AGGREGATE i * SORTBY 1 @n WITHCURSOR COUNT 1".split())
    equal(rows(first), [{b"n": b"0"}])
    client.ok("ACL", "SETUSER", "other", "on", "nopass", "+@all", "~*")
    with server.client() as other:
        other.ok("AUTH", "other", "x")
        refused(other("FT.CURSOR", "READ", "i", cursor), "Cursor not found")
    equal(client("FT.CURSOR", "READ", "i", cursor, "COUNT", 2), [[2, [b"n", b"1"], [b"n", b"2"]], cursor])
    equal(client("FT.CURSOR", "READ", "i", cursor), [[1, [b"n", b"3"]], 0])
    refused(client("FT.CURSOR", "DEL", "i", cursor), "Cursor does not exist")

    def open_cursor(idle_ms):
        return client(*f"FT.AGGREGATE i * WITHCURSOR COUNT 1 MAXIDLE {idle_ms}".split())

    opened = [open_cursor(300_000)[1] for _ in range(128)]
    refused(open_cursor(1), "INDEX_CURSOR_LIMIT")
    client.ok("FT.CURSOR", "DEL", "i", opened[0])
    assert not isinstance(open_cursor(1), Error)
    eventually(lambda: not isinstance(open_cursor(1), Error), 30, "the idle cursor is closed")


def test_hybrid(options):
    _, client = shop(options)

    def run(arguments):
        return client("FT.HYBRID", "i", "SEARCH", *arguments.split(), "PARAMS", 2, "v", struct.pack("<f", 2.25))

    def results(arguments):
        reply = run(arguments)
        assert not isinstance(reply, Error), reply
        return [pairs(row) for row in pairs(reply)[b"results"]]

    def scores(arguments):
        return [(row[b"__key"], round(float(row[b"__score"]), 6)) for row in results(arguments)]

    # The text ranks d1, d0, and the vector d2, d3, d1, d0.
    equal(scores("tea VSIM @v $v"), [(key, round(score, 6)) for key, score in
                                     [(b"d1", 1 / 61 + 1 / 63), (b"d0", 1 / 62 + 1 / 64), (b"d2", 1 / 61), (b"d3", 1 / 62)]])  # fmt: skip
    equal(scores("tea VSIM @v $v COMBINE RRF 4 WINDOW 1 CONSTANT 1"), [(b"d1", 0.5), (b"d2", 0.5)])
    equal(scores("nothing VSIM @v $v KNN 2 K 1 FILTER @kind:{b} COMBINE LINEAR 4 ALPHA 1 BETA 2"), [(b"d3", 2 / (1 + 0.75**2))])
    equal([key for key, _ in scores("nothing VSIM @v $v RANGE 2 RADIUS 2 FILTER 1 @kind:{b}")], [b"d3", b"d1"])
    equal(results("water YIELD_SCORE_AS t VSIM @v $v KNN 2 K 1 LOAD 1 @n FILTER !exists(@t)"), [{b"n": b"2"}])
    equal(results("tea VSIM @v $v GROUPBY 0 REDUCE SUM 1 @n AS s"), [{b"s": b"6"}])
    cursor = pairs(run("tea VSIM @v $v WITHCURSOR COUNT 3"))[b"VSIM"]
    equal([row[b"__key"] for row in rows(client("FT.CURSOR", "READ", "i", cursor)[0])], [b"d2", b"d3", b"d1"])
    for arguments, error in [("tea VSIM @n $v", "VECTOR"), ("tea VSIM @v short", ""), ("tea VSIM @v $v KNN 2 K 0", "Invalid K"),
                             ("tea VSIM @v $v KNN 99", "count"), ("tea VSIM @v $v COMBINE FUNCTION f", "FUNCTION")]:  # fmt: skip
        refused(run(arguments), error)


def edits(a, b):
    row = list(range(len(b) + 1))
    for x in a:
        previous, row = row, [row[0] + 1]
        for i, y in enumerate(b):
            row.append(min(previous[i] + (x != y), previous[i + 1] + 1, row[i] + 1))
    return row[-1]


def test_suggestions(options):
    client = Server(options.server).start().client()
    for command, expected in [
        ("FT.SUGADD s Hello 1 PAYLOAD p", 1), ("FT.SUGADD s help 1", 2), ("FT.SUGGET s HEL", [b"help", b"Hello"]),
        ("FT.SUGADD s Hello 2 INCR", 2), ("FT.SUGGET s hel WITHPAYLOADS", [b"Hello", b"p", b"help", None]),
        ("FT.SUGGET s help WITHSCORES", [b"help", b"2147483648"]), ("FT.SUGGET s hal", []), ("FT.SUGGET s hal FUZZY MAX 1", [b"Hello"]),
        ("FT.SUGDEL s hello", 0), ("FT.SUGDEL s Hello", 1), ("FT.SUGLEN s", 1), ("FT.SUGDEL s help", 1), ("EXISTS s", 0),
        ("FT.SUGGET s h", []), ("FT.SUGADD s a x", b"ERR invalid score"),
    ]:  # fmt: skip
        equal(client(*command.split()), expected, command)
    rng = random.Random(2)
    words = {"".join(rng.choices("abcé", k=rng.randint(1, 6))) for _ in range(500)}
    client.pipeline([("FT.SUGADD", "w", word, 1) for word in words])
    for prefix in ("".join(rng.choices("abcéz", k=rng.randint(1, 5))) for _ in range(20)):
        for fuzzy in (0, 1):
            found = client("FT.SUGGET", "w", prefix, "MAX", 1000, *["FUZZY"] * fuzzy)
            wanted = [word for word in words if any(edits(prefix, word[:n]) <= fuzzy for n in range(len(word) + 1))]
            equal(sorted(word.decode() for word in found), sorted(wanted), prefix)


def test_spelling(options):
    for persistence in ({}, {"appendonly": "yes", "aof_use_rdb_preamble": "no"}):
        server, client = shop(options, **persistence)
        equal(client(*"FT.DICTADD words tee sea tee gone".split()), 3)
        equal(client(*"FT.DICTDEL words gone never".split()), 1)
        client.ok("BGREWRITEAOF" if persistence else "SAVE")
        eventually(lambda: {client.info()[f"aof_rewrite_{state}"] for state in ("in_progress", "scheduled")} <= {0, "0"})
        server.terminate()
        client = server.start().client()
        equal(client("FT.DICTDUMP", "words"), [b"sea", b"tee"])
    eventually(lambda: client("FT.SEARCH", "i", "*", "LIMIT", 0, 0) == [4])
    equal(client("FT.SPELLCHECK", "i", "tee water zzz"), [[b"TERM", b"tee", [[b"0.5", b"tea"]]], [b"TERM", b"zzz", []]])
    equal(client(*"FT.SPELLCHECK i tee TERMS INCLUDE words".split()), [[b"TERM", b"tee", [[b"0.5", b"tea"], [b"0", b"tee"]]]])
    equal(client(*"FT.SPELLCHECK i tee TERMS EXCLUDE words".split()), [])
    equal(server.client(protocol=3)(*"FT.SPELLCHECK i wtr DISTANCE 2".split()), {b"results": {b"wtr": [{b"water": 0.25}]}})
    refused(client(*"FT.SPELLCHECK i tee TERMS INCLUDE none".split()), "Dict does not exist")
    refused(client(*"FT.SPELLCHECK i tee DISTANCE 5".split()), "bad distance")
    client.ok("FLUSHALL")
    equal(client("FT.DICTDUMP", "words"), [])
