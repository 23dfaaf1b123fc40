"""Vector sets: a model of their members, filters, memory limits, and data exchanged with the Redis that TESSERA_REDIS_8 names.
tests/compat/newer_cases/vector_sets.txt compares the exact replies."""

import json
import math
import random
import struct

import pytest

from support.all_types import wait_until_caught_up
from support.process import Server
from support.resp import Error
from support.scenario import contains, equal, program_from

# Key: dimensions, the words before the vector, the words after the name.
SETS = {
    "int8": (20, [], ["M", 4]),
    "float": (130, [], ["NOQUANT"]),
    "bits": (70, [], ["BIN", "M", 6]),
    "reduced": (24, ["REDUCE", 9], ["NOQUANT", "M", 300]),
}


def redis_8(**settings):
    return Server(program_from("TESSERA_REDIS_8"), **settings).start()


def blob(draw, dimensions):
    return struct.pack(f"<{dimensions}f", *(draw.gauss(0, 1) for _ in range(dimensions)))


def send(server, commands, protocol=2):
    with server.client(timeout_s=120, protocol=protocol) as client:
        replies = client.pipeline(commands)
    equal([reply for reply in replies if isinstance(reply, Error)][:1], [])
    return replies


def change(server, seed, replacing=True):
    draw = random.Random(seed)
    commands = []
    for key, (dimensions, before, after) in SETS.items():
        for i in range(90):
            name = draw.randrange(120) if replacing else f"new:{i}"
            attributes = ["SETATTR", json.dumps({"n": i})] if i % 3 == 0 else []
            commands.append(("VADD", key, *before, "FP32", blob(draw, dimensions), name, *after, "EF", 16, *attributes))
            if i % 5 == 0:
                commands += [("VREM", key, draw.randrange(120)), ("VSETATTR", key, draw.randrange(120), draw.choice(["", "{}"]))]
    send(server, commands)


def close(a, b, tolerance):
    return len(a) == len(b) and all(math.isclose(x, y, abs_tol=tolerance) for x, y in zip(a, b))


def hold_the_same(one, other):
    for key, (dimensions, _, _) in SETS.items():
        names = one.call("VRANGE", key, "-", "+")
        equal(other.call("VRANGE", key, "-", "+"), names)
        query = ("VSIM", key, "FP32", blob(random.Random(7), dimensions), "WITHSCORES", "COUNT", 5)
        commands = [
            ("VINFO", key),
            (*query, "TRUTH"),
            (*query, "EF", 40),
            *((verb, key, name) for name in names for verb in ("VEMB", "VGETATTR")),
        ]
        ours, theirs = (send(server, commands, protocol=3) for server in (one, other))
        for field in (b"max-level", b"vset-uid", b"hnsw-max-node-uid"):
            del ours[0][field], theirs[0][field]
        equal(ours[0], theirs[0])
        assert close(list(ours[1].values()), list(theirs[1].values()), 1e-5), (key, ours[1], theirs[1])
        for replies in (ours, theirs):  # the graph can be searched
            assert min(replies[2].values()) > min(replies[1].values()) - 0.05 and len(replies[2]) == 5, (key, replies[1:3])
        assert all(close(a, b, 1e-5) for a, b in zip(ours[3::2], theirs[3::2])), key
        equal(ours[4::2], theirs[4::2])


def test_members_agree_with_a_model(options):
    server = Server(options.server).start()
    draw, model, commands = random.Random(1), {}, []
    for step in range(5000):
        name = b"%d" % draw.randrange(2500)
        if draw.random() < (0.2 if step < 4000 else 0.9):
            commands.append(("VREM", "k", name))
            model.pop(name, None)
        else:
            commands.append(("VADD", "k", "VALUES", 2, step, 0, name, "NOQUANT", "M", 4, "EF", 4, "SETATTR", step))
            model[name] = step
    send(server, commands)
    names = sorted(model)
    equal(server.call("VRANGE", "k", "-", "+"), names)
    equal(server.call("VRANGE", "k", b"(" + names[500], "+", 300), names[501:801])
    equal(sorted(server.call("VRANDMEMBER", "k", 10_000)), names)
    equal(len(set(server.call("VRANDMEMBER", "k", 700))), 700)
    equal(send(server, [("VGETATTR", "k", name) for name in names]), [b"%d" % model[name] for name in names])
    equal(send(server, [("VEMB", "k", name) for name in names], protocol=3), [[model[name], 0] for name in names])
    links = dict(zip(names, (layers[-1] for layers in send(server, [("VLINKS", "k", name) for name in names]))))
    equal([name for name in names if not links[name] or any(name not in links[other] for other in links[name])], [])
    send(server, [("VREM", "k", name) for name in names])
    equal(server.call("EXISTS", "k"), 0)


def test_filters_beyond_redis(options):
    server = Server(options.server).start()
    server.call("VADD", "k", "VALUES", 1, 1, "x", "SETATTR", json.dumps({"yes": True, "text": "é😀\n"}))
    deep = "(" * 50_000 + "1" + ")" * 50_000
    for expression in (".yes == true", ".yes != false", "not not .yes", "1e-1 == 0.1", ".text == 'é😀\n'", deep):
        equal(server.call("VSIM", "k", "ELE", "x", "FILTER", expression), [b"x"], expression[:30])


def test_a_selective_filter_needs_effort(options):
    server = Server(options.server).start()
    send(server, [("VADD", "k", "VALUES", 2, 100, i, i, "NOQUANT", "M", 4, "EF", 8, "SETATTR", f'{{"n":{i}}}') for i in range(300)])
    query = ("VSIM", "k", "ELE", 0, "FILTER", ".n == 299")
    equal(server.call(*query, "FILTER-EF", 5), [])
    equal(server.call(*query, "FILTER-EF", 5, "EF", 300), [], "also where a scan would be cheaper than the graph")
    equal(server.call(*query), [b"299"])


def test_a_projection_must_fit_into_maxmemory(options):
    server = Server(options.server, maxmemory="100mb").start()
    with server.client() as client:
        contains(client("VADD", "k", "REDUCE", 30_000, "FP32", bytes(4 * 65_536), "x"), b"OOM not enough memory")
        equal(client("EXISTS", "k"), 0)
        equal(client("VADD", "k", "REDUCE", 4, "FP32", bytes(4 * 65_536), "x"), 1)
        assert client("MEMORY", "USAGE", "k") > 4 * 4 * 65_536


@pytest.mark.extended
def test_random_filters_agree_with_redis(options):
    draw = random.Random(2)
    values = [0, 1, 2, -1.5, "", "a", "ab", "2", True, False, None, [], [1, "a", None], [[2], 2], {"a": 1}]
    members = [("VADD", "k", "VALUES", 1, 1, i, "SETATTR", json.dumps({name: draw.choice(values) for name in draw.sample("abcd", 3)}))
               for i in range(40)]  # fmt: skip

    def expression(depth):
        if depth == 0 or draw.random() < 0.2:
            return draw.choice([".a", ".b", ".c", "0", "1", "2", "-1", "0.5", "'a'", '"2"', "''", "null ", "[1, 'a']", "[]"])
        operator = draw.choice("or || and && == != < <= > >= in + - * / % **".split())
        return draw.choice(["{}", "{}", "({})", "not ({})", "!({})"]).format(f"{expression(depth - 1)} {operator} {expression(depth - 1)}")

    queries = [("VSIM", "k", "ELE", 0, "COUNT", 40, "TRUTH", "NOTHREAD", "FILTER", expression(3)) for _ in range(1000)]
    theirs, ours = (send(server, members + queries)[40:] for server in (redis_8(), Server(options.server).start()))
    equal([query[-1] for query, a, b in zip(queries, ours, theirs) if sorted(a) != sorted(b)][:5], [])
    assert sum(0 < len(reply) < 40 for reply in ours) > 200


@pytest.mark.extended
def test_files_and_payloads_go_both_ways(options):
    for writer in (redis_8(), Server(options.server).start()):
        change(writer, 1)
        writer.call("SAVE")
        start = redis_8 if writer.binary == options.server else lambda **settings: Server(options.server, **settings).start()
        reader = start(directory=writer.directory)
        hold_the_same(writer, reader)
        for server in (writer, reader):
            change(server, 2)
        hold_the_same(writer, reader)
        for key in SETS:
            writer.call("RESTORE", key, 0, reader.call("DUMP", key), "REPLACE")
        hold_the_same(writer, reader)


@pytest.mark.extended
def test_replication_goes_both_ways(options):
    primary, replica = redis_8(repl_diskless_sync_delay=0), Server(options.server, repl_diskless_sync_delay=0).start()
    for seed in (1, 3):
        primary.call("REPLICAOF", "NO", "ONE")
        change(primary, seed)
        replica.call("REPLICAOF", primary.host, primary.port)
        wait_until_caught_up(primary, replica)
        change(primary, seed + 1, replacing=primary.binary == options.server)  # Redis does not propagate a replacement
        wait_until_caught_up(primary, replica)
        hold_the_same(primary, replica)
        equal(primary.info("stats")["sync_full"], "1")
        # The next synchronisation is a full one too, because the old primary has written on its own.
        replica.call("REPLICAOF", "NO", "ONE")
        primary.call("FLUSHALL")
        primary, replica = replica, primary
