"""Every kind of request waits for a primary that does not accept writes yet, and runs once."""

import contextlib
import itertools

import pytest

from support.halted import execute
from support.in_sync import wait_for_in_sync
from support.proxy_port import KEYS, ProxiedShards, connect
from support.scenario import equal
from support.wait import eventually
from support.writer import Writer

SETTINGS = {"failovers": 2}

A, B, C = KEYS
INCR = "return redis.call('INCR', KEYS[1])"
INCR_UNDECLARED = "return redis.pcall('INCR', ARGV[1])"
LIBRARY = "#!lua name=counting\nredis.register_function('incr', function(keys) return redis.call('INCR', keys[1]) end)"


def watched(client, key):
    client.ok("WATCH", key)
    while (replies := execute(client, ("EVAL", INCR, 1, key))) is None:
        client.ok("WATCH", key)
    return replies[0]


def move(client, key):
    equal(client("RPUSH", f"{{{C}}}{key}", "job"), 1)
    equal(client("BLMOVE", f"{{{C}}}{key}", key, "LEFT", "LEFT", 0), b"job")
    return client("LLEN", key)


def index(client, key):
    client.ok("FT.CREATE", key, "PREFIX", 1, "none:", "SCHEMA", "title", "TEXT")
    client.ok("FT.DROPINDEX", key)
    return client("INCR", key)


# Each counts its calls in the key.
REQUESTS = {
    "incr": lambda client, key: client("INCR", key),
    "eval": lambda client, key: client("EVAL", INCR, 1, key),
    "flags": lambda client, key: client("EVAL", f"#!lua\n{INCR}", 1, key),
    "keyless": lambda client, key: client("EVAL", INCR_UNDECLARED, 0, key),
    "undeclared": lambda client, key: client("EVAL", f"{INCR_UNDECLARED} -- across", 1, C, key),
    "delegated": lambda client, key: client("EVAL", f"redis.call('INCR', KEYS[3]) {INCR}", 3, key, A, C),
    "function": lambda client, key: client("FCALL", "incr", 1, key),
    "multi": lambda client, key: execute(client, ("GET", key), ("EVAL", INCR, 1, key))[1],
    "shards": lambda client, key: execute(client, ("INCR", key), ("MSET", B, 1, C, 1))[0],
    "watched": watched,
    "move": move,
    "index": index,
}


def calls(client, kind):
    for number in itertools.count(1):
        equal(REQUESTS[kind](client, f"{{{A}}}{kind}"), number, kind)
        yield 1


def wait_for_calls(callers):
    for caller in callers:
        caller.wait_for_writes(2)


@pytest.mark.extended
@pytest.mark.sanitized
@pytest.mark.long_form(1, failovers=20)
def test_no_kind_of_request_fails_or_runs_twice(options):
    cluster = ProxiedShards(options.server, target_sync_replicas=-1, min_sync_replicas=0, proxy_timeout=60_000)
    shard = [cluster.source, cluster.add_replica(cluster.source), cluster.add_replica(cluster.source)]
    wait_for_in_sync(shard[0], shard[1:])
    connect(cluster.target).ok("FUNCTION", "LOAD", LIBRARY)

    # This is the state of a new primary whose replicas have not followed it yet, for as long as the test needs.
    shard[0].call("CONFIG", "SET", "min-sync-replicas", 3)
    eventually(lambda: shard[0].info("replication")["sync_accepts_writes"] == "0")
    with contextlib.ExitStack() as stack:
        callers = [stack.enter_context(Writer(calls(connect(cluster.target), kind), 0.002)) for kind in REQUESTS]
        eventually(lambda: int(cluster.target.info()["proxy_retried_requests"]) > 20 * len(callers), 60, "the requests wait")
        equal(connect(cluster.target)("EVAL", "return redis.call('EXISTS', KEYS[1])", 1, A), 0, "a script that only reads is served")
        for server in shard:
            server.call("CONFIG", "SET", "min-sync-replicas", 1)
        wait_for_calls(callers)
        for _ in range(options.failovers):
            shard.append(shard.pop(0))
            shard[0].call("CLUSTER", "FAILOVER")
            wait_for_in_sync(shard[0], shard[1:])
            wait_for_calls(callers)
