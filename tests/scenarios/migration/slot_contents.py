"""An atomic slot migration delivers every value unchanged, and its source evicts no key for it."""

import time

import pytest

from support.cluster import node_id
from support.large_values import digests, write_large_values
from support.scenario import contains, equal
from support.shards import SLOT, Shards, ended_migration, keys_in_slot, last_migration
from support.wait import eventually


@pytest.mark.release
def test_a_heartbeat_does_not_enter_a_large_value(options):
    shards = Shards(options.server, enable_debug_command="yes")
    with shards.source.client() as client:
        keys = write_large_values(client, "{b}", 36 << 20, 20_000)
        expected = digests(client, keys)
    # The target stops reading while heartbeats are due, so the source waits in the middle of a command each time.
    shards.target.call("CLIENT", "PAUSE", 1200, "WRITE")
    shards.begin_move()
    deadline = time.monotonic() + 300
    while (migration := last_migration(shards.source))["state"] != b"success":
        assert time.monotonic() < deadline, f"the migration does not end: {migration}"
        if migration["state"] == b"failed":
            # A pause that falls into the change of owner makes the target miss its deadline.
            equal(migration["message"], b"The target did not take the slots")
            shards.begin_move()
        time.sleep(1.23)
        shards.target.call("CLIENT", "PAUSE", 1200, "WRITE")
    equal(ended_migration(shards.source), ("success", ""))
    with shards.target.client() as client:
        equal(digests(client, keys), expected)


def test_the_target_refuses_data_with_a_wrong_checksum(options):
    shards = Shards(options.server)
    with shards.target.client() as link:
        link.ok("CLUSTER", "SYNCSLOTS", "ESTABLISH", "SOURCE", node_id(shards.source), "NAME", "a" * 40, "SLOTSRANGE", SLOT, SLOT)
        link.send("SET", "{b}key", "damaged")
        link.send("CLUSTER", "SYNCSLOTS", "CHECKSUM", "0123456789abcdef")
        link.send("CLUSTER", "SYNCSLOTS", "SNAPSHOT-EOF")
        eventually(lambda: last_migration(shards.target)["state"] == b"failed", 10, "the import fails")
    contains(last_migration(shards.target)["message"], b"checksum")
    eventually(lambda: keys_in_slot(shards.target) == 0)


@pytest.mark.extended
def test_data_that_waits_for_the_target_causes_no_eviction(options):
    shards = Shards(options.server, maxmemory_policy="allkeys-random")
    source, value = shards.source, "v" * 10_000
    with source.client() as client:
        for number in range(2000):
            client.ok("SET", f"{{b}}{number}", value)
        client.ok("CONFIG", "SET", "maxmemory", int(source.info("memory")["used_memory"]) + (6 << 20))
        shards.target.call("CLIENT", "PAUSE", 30_000, "WRITE")
        shards.begin_move()
        eventually(lambda: last_migration(source)["state"] == b"snapshotting", 10, "the source sends its snapshot")
        # The dataset keeps its size, while 20 MB of changes wait for the target.
        for _ in range(2000):
            client.ok("SET", "{b}0", value)
    equal(int(source.info("stats")["evicted_keys"]), 0, "evicted keys")
    shards.target.call("CLIENT", "UNPAUSE")
    equal(ended_migration(source), ("success", ""))
    equal(keys_in_slot(shards.target), 2000)
