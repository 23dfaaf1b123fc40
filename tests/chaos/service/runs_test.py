"""Runs of tests/compare-service."""

import pytest

from chaos.run import SKIPPED
from chaos.service.run import KINDS, run_in_child
from support.scenario import Skip, contains

SETTINGS = {
    "seed": 1,  # the first
    "seeds": 8,
}
# Short situations with wide margins, each with the reason to have it.
BRIEF = {
    ("pressure", 14): "3.7 MB/s to 2 subscribers that read 763 KB/s for 7 s",
    ("pressure", 61): "a backup over a link of 14 MB/s that pauses for 5 s at 1 s; 1110 small updates/s",
    ("pressure", 73): "20 MB in messages of 1.4 KB to 5 subscribers that pause for 5 s",
    ("long", 34): "4 clients repeat SORT BY STORE of 11117 elements of 16 B on their own keys",
    ("long", 90): "a busy server without a replica; 16 clients repeat XREADGROUP of 1581 elements of 548 B",
    ("long", 179): "an idle server with a replica; 8 clients repeat ZUNIONSTORE of 13832 elements of 16 B on their own keys",
}


def check(options, kind, seeds):
    done = run_in_child(["--server", options.server, "--reference", options.reference, "--kind", kind, "--seeds", seeds, "--jobs", "2"])
    if done.returncode == SKIPPED:
        raise Skip(done.stdout.splitlines()[-1])
    print(done.stdout)
    assert done.returncode == 0


@pytest.mark.parametrize("kind, seed", BRIEF)
def test_a_chosen_seed_still_draws_its_situation(kind, seed):
    contains(str(KINDS[kind].draw(seed)), BRIEF[kind, seed], "the draws have changed, so choose another seed")


@pytest.mark.extended
@pytest.mark.against("redis-8")
@pytest.mark.parametrize("kind, seed", BRIEF)
def test_brief_situation(options, kind, seed):
    check(options, kind, str(seed))


@pytest.mark.release
@pytest.mark.against("redis-8")
def test_the_writes_of_a_slow_migration_fit_into_a_full_container(options):
    seed = 111065
    contains(str(KINDS["pressure"].draw(seed)), "a reshard of 75 % over a link of 6.1 MB/s; 3.2 MB/s to old keys")
    check(options, "pressure", str(seed))


@pytest.mark.release
def test_the_writes_of_a_slow_migration_evict_nothing_outside_a_container(options):
    seed = 111476
    contains(str(KINDS["pressure"].draw(seed)), "without a container, allkeys-lru, 100 % full of strings of 929 B; a reshard")
    outcome, _ = KINDS["pressure"].play(options.server, KINDS["pressure"].draw(seed))
    assert outcome.has_finished and outcome.lost_share < 0.05, str(outcome)


@pytest.mark.release
@pytest.mark.against("redis-8")
@pytest.mark.parametrize("seed", [222, 236, 111083])
def test_messages_for_many_slow_subscribers_fit_into_a_full_container(options, seed):
    contains(str(KINDS["pressure"].draw(seed)), "subscribers")
    check(options, "pressure", str(seed))


@pytest.mark.release
@pytest.mark.seeded
@pytest.mark.long_form(25, seeds=150)
@pytest.mark.against("redis-8", "valkey")
@pytest.mark.xdist_group("full-memory")  # together they would starve the other runs
@pytest.mark.parametrize("kind", ["pressure", "disk"])
def test_situations(options, kind):
    check(options, kind, f"{options.seed}-{options.seed + options.seeds - 1}")


@pytest.mark.release
@pytest.mark.seeded
@pytest.mark.long_form(8, seeds=150)
@pytest.mark.against("redis-8", "valkey")
@pytest.mark.xdist_group("full-memory")
def test_long_commands(options):
    check(options, "long", f"{options.seed}-{options.seed + options.seeds - 1}")
