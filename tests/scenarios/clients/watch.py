"""WATCH where keys have expired but are not deleted yet, and where whole databases or slots go away."""

import itertools

import pytest

from support.all_types import link_is_up, wait_until_caught_up
from support.cluster import info_of
from support.process import Server
from support.scenario import equal
from support.slots import key_slot
from support.wait import eventually

STATES = {"missing": [], "live": [["SET", "x", 1]], "expired": [["SET", "x", 1, "PX", 1]]}
# Sent by a client whose database is 0, and once more from database 1.
CHANGES = ["SWAPDB 0 1", "SWAPDB 1 0", "SWAPDB 0 2", "FLUSHDB", "FLUSHALL", "GET x", "DEL x", "SET x 2", "RENAME x y", "RENAME y x",
           "MOVE x 0", "MOVE x 1", "COPY x x DB 0", "PERSIST x", "SWAPDB 0 1; SWAPDB 0 1", "SWAPDB 0 1; GET x", "SWAPDB 0 1; FLUSHALL",
           "GET x; SWAPDB 0 1", "FLUSHDB; SWAPDB 0 1", "GET x; SET x 2; DEL x"]  # fmt: skip


def executes(client):
    return client.pipeline([["MULTI"], ["PING"], ["EXEC"]])[-1] is not None


def outcomes(binary):
    server = Server(binary, enable_debug_command="yes", save="").start()
    server.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    found = {}
    with server.client() as watcher, server.client() as other:
        for first, second, db, change in itertools.product(STATES, STATES, (0, 1), CHANGES):
            other.pipeline([["FLUSHALL"], ["SELECT", 0], *STATES[first], ["SELECT", 1], *STATES[second], ["SELECT", db], ["SET", "y", 1],
                            ["DEBUG", "SLEEP", 0.003]])  # fmt: skip
            watcher.ok("WATCH", "x")
            other.pipeline(command.split() for command in change.split(";"))
            found[f"x is {first} in 0 and {second} in 1; in {db}: {change}"] = executes(watcher)
    return found


@pytest.mark.extended
def test_expired_keys_count_as_missing_as_in_redis(options):
    ours, theirs = outcomes(options.server), outcomes(options.reference)
    equal({steps: executed for steps, executed in ours.items() if executed != theirs[steps]}, {})


def test_the_primary_deletes_what_had_expired_on_the_replica(options):
    primary = Server(options.server, enable_debug_command="yes", repl_diskless_sync_delay=0).start()
    primary.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    replica = Server(options.server).start()
    replica.call("REPLICAOF", primary.host, primary.port)
    eventually(lambda: link_is_up(replica), 60)
    with replica.client() as watcher:
        for key, lifetime_ms, expected in (("expired", 1, True), ("live", 3_600_000, False)):
            primary.call("SET", key, 1, "PX", lifetime_ms)
            primary.call("DEBUG", "SLEEP", 0.003)
            wait_until_caught_up(primary, replica)
            watcher.ok("WATCH", key)
            primary.call("DEL", key)
            eventually(lambda: replica.call("DBSIZE") == 0, 60, "the replica deletes the key")
            equal(executes(watcher), expected, key)


def test_dropping_a_slot_concerns_only_its_own_keys(options):
    server = Server(options.server, cluster_enabled="yes").start()
    server.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    eventually(lambda: info_of(server)["cluster_state"] == "ok", 60)
    with server.client() as of_a, server.client() as of_b:
        for watcher, key in ((of_a, "a"), (of_b, "b")):
            watcher.ok("SET", key, 1)
            watcher.ok("WATCH", key)
        server.call("CLUSTER", "FLUSHSLOT", key_slot("a"))
        equal((executes(of_a), executes(of_b)), (False, True))
