"""A run with real servers fails if their data is damaged behind the back of its clients, and names the damage."""

import pytest

from chaos import invariants
from chaos.events import Event
from chaos.invariants import Violation
from chaos.run import play
from chaos.setup import Setup
from chaos.workload import TAGS
from chaos.world import World
from support.process import temporary_directory
from support.scenario import contains
from support.slots import key_slot

pytestmark = pytest.mark.release
PLAIN = {"replicas": 1, "min_sync_replicas": None, "compacts": False, "tiers": False}


def failure_of(options, shape, plant):
    """Runs `plant` as the only event. It returns the texts that the failure must contain."""
    expected = []
    setup = Setup.draw(11, options.server, shape, peer=None, fixed=PLAIN)
    world = World(11, setup, temporary_directory(), isolated=False)
    try:
        with pytest.raises(Violation) as failure:
            play(world, {"planted": Event(lambda world: expected.extend(plant(world)))}, ["planted"])
    finally:
        world.workload.end()
    assert expected, f"the run has failed before the event: {failure.value}"
    for text in expected:
        contains(str(failure.value), text)


@pytest.mark.parametrize("shape", ["standalone", "cluster"])
def test_a_lost_write_is_found(options, shape):
    def remove_an_acknowledged_write(world):
        """The removal is replicated and logged, so all copies agree. Only the history can show it."""
        world.workload.wait_for_writes(50)
        world.workload.pause()
        key, write = next((key, write) for key in world.workload.history() if key.is_log for write in key.writes if write.node is not None)
        with world.owner(key.tag).client() as client:
            client.ok("SELECT", key.database)
            assert client.ok("LREM", key.name, 0, write.value) == 1
        world.workload.resume()
        return [f"{key.name} in database {key.database}: 1 of ", f"writes are lost, first {write}"]

    failure_of(options, shape, remove_an_acknowledged_write)


def test_a_key_of_a_foreign_slot_is_found(options, monkeypatch):
    monkeypatch.setattr(invariants, "_CLEANUP_S", 3)  # the key stays, however long the check waits

    def leave_a_key(world):
        slot = key_slot("stray")
        owner = world.deployment.owner(slot)
        other = next(world.owner(tag) for tag in TAGS if world.owner(tag) is not owner)
        other.call("CLUSTER", "SETSLOT", slot, "IMPORTING", owner.id())
        other.call("ASKING")
        other.call("SET", "stray", 1)
        other.call("CLUSTER", "SETSLOT", slot, "STABLE")
        return [f"{other} has stray in database 0"]

    failure_of(options, "cluster", leave_a_key)
