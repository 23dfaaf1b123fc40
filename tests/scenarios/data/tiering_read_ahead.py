"""Work that uses many cold values reads them together."""

import pytest

from support.backups import new_server, send
from support.copies import SOURCE, follow
from support.peak_memory import MB, peak_bytes
from support.scenario import equal
from support.tiering import damage, figure, tiered_server, value_of, wait_until_written
from support.wait import eventually

COUNT = 2000
WAITS_MAX = COUNT / 20
HASHES = [("HSET", f"hash{number}", "text", f"{number:04000}", "count", 0) for number in range(COUNT)]
INCREMENTS = [("HINCRBY", f"hash{number}", "count", 1) for number in range(COUNT)]
# Enough to push all earlier values through the memory and the write buffers.
FILLER = [("SETRANGE", f"filler{number}", 4000, "x") for number in range(6000)]


@pytest.fixture(autouse=True)
def without_stress(monkeypatch):
    monkeypatch.delenv("TESSERA_TEST_TIERING", raising=False)


def server_with_cold(options, writes):
    server = tiered_server(options)
    send(server, [*writes, *FILLER])
    wait_until_written(server)
    return server


def check_reads(server):
    assert figure(server, "reads") > COUNT * 0.9
    assert figure(server, "blocking_reads") + int(server.info()["held_request_retries"]) < WAITS_MAX


@pytest.mark.threads
@pytest.mark.sanitized
def test_a_pipeline_after_a_wait(options):
    server = server_with_cold(options, [("SET", "first", value_of(0)), ("SELECT", 1), *HASHES])
    commands = [("GET", "first"), ("SELECT", 1), *(("HGET", key, "count") for _, key, *_ in HASHES)]
    equal(server.client().pipeline(commands, window=len(commands))[2:], [b"0"] * COUNT)
    check_reads(server)


@pytest.mark.extended
def test_the_aof(options):
    server = tiered_server(options, appendonly="yes")
    send(server, [*HASHES, *FILLER, *INCREMENTS])
    server.terminate()
    server.start()
    check_reads(server)
    equal(server.call("HGET", "hash7", "count"), b"1")


@pytest.mark.extended
def test_the_target_of_a_copy(options):
    source, target = new_server(options, **SOURCE), tiered_server(options)
    send(source, HASHES)
    follow(options, source, target)
    eventually(lambda: target.call("DBSIZE") == COUNT, 60)
    send(source, [*FILLER, ("MULTI",), *INCREMENTS, ("EXEC",), ("SET", "last", 1)])
    eventually(lambda: target.call("EXISTS", "last"), 120)
    check_reads(target)


@pytest.mark.extended
@pytest.mark.sanitized
@pytest.mark.parametrize(
    "query",
    [
        "FT.AGGREGATE index * LOAD 1 @text GROUPBY 0 REDUCE COUNT_DISTINCT 1 @text",
        "FT.AGGREGATE index * LOAD 1 @text WITHCURSOR COUNT 200",
        "FT.SEARCH index * SORTBY text DESC",
        f"FT.SEARCH index * LIMIT 5 {COUNT}",
    ],
)
def test_a_query(options, query):
    def replies_of(server):
        client = server.client()
        reply = client(*query.split(), "TIMEOUT", 0)
        while "WITHCURSOR" in query and reply[-1] != 0:
            reply += client("FT.CURSOR", "READ", "index", reply.pop())
        return reply

    writes = [("FT.CREATE", "index", "SCHEMA", "text", "TAG", "NOINDEX"), *HASHES, ("FT.SEARCH", "index", "*", "LIMIT", 0, 0, "TIMEOUT", 0)]
    plain, cold = tiered_server(options, tiering_dir="", maxmemory=0), server_with_cold(options, writes)
    send(plain, writes)
    reads, waits = figure(cold, "reads"), figure(cold, "blocking_reads")
    assert replies_of(cold) == replies_of(plain)
    assert 0.9 < (figure(cold, "reads") - reads) / COUNT < 1.5
    assert figure(cold, "blocking_reads") - waits < WAITS_MAX


@pytest.mark.threads
@pytest.mark.sanitized
def test_woken_clients(options):
    server = tiered_server(options)
    send(server, [("RPUSH", name, name * 2000) for name in ("good", "damaged")])
    clients = {name: server.client() for name in ("good", "damaged")}
    for count, (name, client) in enumerate(clients.items(), 1):
        client.send("BLMOVE", "jobs", name, "LEFT", "LEFT", 0)
        eventually(lambda: server.info()["blocked_clients"] == str(count), 30)
    send(server, FILLER)
    wait_until_written(server)
    damage(server, b"damaged" * 500)
    equal(server.client().pipeline([("RPUSH", "jobs", "first", "second"), ("LLEN", "jobs")]), [2, 1])
    equal((clients["good"].read(), clients["damaged"].read().code), (b"first", "IOERR"))
    equal(figure(server, "blocking_reads"), 0)


@pytest.mark.release
def test_a_large_mget_holds_one_copy(options):
    server, numbers = tiered_server(options), range(400)
    send(server, (("SET", number, value_of(number) * 100) for number in numbers))
    before, keys = peak_bytes(server), [*numbers, 0, 1]
    assert server.client(timeout_s=120)("MGET", *keys) == [value_of(number) * 100 for number in keys]
    assert peak_bytes(server) - before < 60 * MB
    equal(figure(server, "blocking_reads"), 0)
