"""Random commands on a primary, in both directions between the two servers: what the replica then holds must be the same.

Finds what a command forgets to tell replicas (and with them the AOF), or tells in words that mean something else there. A round
that differs is shrunk to the shortest sequence. The same seed gives the same commands.
"""

import os
import random
import re
import time

import pytest

from compat.filling import known_families, random_units
from compat.normalise import show
from compat.shrinking import shortest
from support.dataset import Held, read_all
from support.process import Server
from support.scenario import version_of
from support.wait import eventually

pytestmark = pytest.mark.release
SETTINGS = {
    "seed": 1,  # None for a new one, which is printed
    "rounds": 150,  # for each of the pairs
    "seconds": None,  # instead of rounds
    "first": 0,  # number of the first round, to run one again
    "commands": 500,
    "failures": 3,  # stop a pair after this many differing rounds
    "only": None,  # a list of families of commands
}


class Replicated:
    """A primary and its replica."""

    def __init__(self, primary, replica):
        self.primary = Server(primary, hz=500, repl_diskless_sync_delay=0).start()
        self.replica = Server(replica, hz=500, repl_diskless_sync_delay=0, replicaof=["127.0.0.1", self.primary.port]).start()
        eventually(lambda: self.replica.info("replication")["master_link_status"] == "up", 60, "link up")

    def running(self):
        return self.primary.running() and self.replica.running()

    def difference(self, units):
        """Runs the units on the emptied primary; the first key that differs, as text, or None."""
        with self.primary.client() as client:
            client.ok("FLUSHALL")
            client.pipeline([command for unit in units for command in unit.commands])
            client("DISCARD")
            client.ok("SELECT", 0)
        self.wait()
        held, expected = (read_all(server, view=Held.propagated) for server in (self.replica, self.primary))
        # Reading may have told the replica of keys that were past their time.
        if held != expected:
            self.wait()
            held, expected = (read_all(server, view=Held.propagated) for server in (self.replica, self.primary))
        for key in sorted(held.keys() | expected.keys()):
            if held.get(key) != expected.get(key):
                return f"{key}: replica {str(held.get(key))[:500]}\n    primary {str(expected.get(key))[:500]}"
        return None

    def wait(self):
        def caught_up():
            a, b = self.primary.info("replication"), self.replica.info("replication")
            return b["master_link_status"] == "up" and a["master_repl_offset"] == b["slave_repl_offset"]

        eventually(caught_up, 90, "the replica has caught up", interval_s=0.002)

    def kill(self):
        self.primary.kill()
        self.replica.kill()


@pytest.mark.seeded
@pytest.mark.long_form(20, rounds=None, seconds=300)
def test_replicas_hold_the_same(options):
    seed = options.seed if options.seed is not None else random.SystemRandom().randrange(1 << 32)
    print(f"seed {seed}", flush=True)
    ours, theirs = options.server, options.reference
    failed = False
    for primary, replica in dict.fromkeys([(theirs, ours), (ours, theirs), (ours, ours)]):
        pair = Replicated(primary, replica)
        rows, families = known_families([pair.primary])  # a replica must understand what it is told of any command
        if replica != ours:  # an older replica is refused while set members have an expiry
            rows = [row for row in rows if not re.fullmatch("SADDEX|SPERSIST|SP?(TTL|EXPIRE.*)", row.name)]
        start = time.monotonic()
        rounds = failures = 0
        while (rounds < options.rounds) if options.rounds else (time.monotonic() < start + options.seconds):
            number = options.first + rounds
            rounds += 1
            chosen = options.only or random.Random(f"{seed}/{number}").sample(families, min(2, len(families)))
            units = random_units(f"{seed}/{number}", rows, chosen, options.commands, version_of(theirs))
            found = pair.difference(units)
            if not found:
                continue
            failures += 1
            units = shortest(units, lambda fewer: pair.running() and pair.difference(fewer), time.monotonic() + 30)
            found = (pair.running() and pair.difference(units)) or found
            print(f"\nround {number}: {found}\n  shortest sequence:")
            for command in [command for unit in units for command in unit.commands][-60:]:
                print("    " + show(command)[:400])
            if failures >= options.failures or not pair.running():
                break
        names = " -> ".join(os.path.basename(binary) for binary in (primary, replica))
        print(f"{names}: {rounds} rounds of {options.commands}, {failures} differ", flush=True)
        failed |= bool(failures)
        pair.kill()
    assert not failed
