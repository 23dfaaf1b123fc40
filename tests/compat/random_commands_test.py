"""The comparison of random_commands.py, for two servers and for two clusters of two nodes."""

import random
import sys
import time

import pytest

from compat.generator import Generator
from compat.newer_redis import without_traps
from compat.normalise import show
from compat.pair import Pair
from compat.random_commands import ROUND_SETTINGS, Tester, both_know, payloads_for_restore

SETTINGS = ROUND_SETTINGS | {
    "rounds": 600,  # clusters get a third of them
    "commands": 500,  # units of commands per round
    "only": None,  # a list of families of commands
    "mute": [],  # commands to leave out
    "mute_failed": False,  # go on without a command that has differed
    "no_events": False,  # do not compare keyspace events
}


def test_a_few_rounds(options):
    compare(options, 100, cluster=False)


@pytest.mark.release
@pytest.mark.seeded
@pytest.mark.long_form(10, rounds=12_000)
def test_with_every_value_compressed(options, monkeypatch):
    monkeypatch.setenv("TESSERA_TEST_COMPRESSION", "yes")
    compare(options, options.rounds // 10, cluster=False)


@pytest.mark.release
@pytest.mark.seeded
@pytest.mark.long_form(10, rounds=12_000)
def test_with_every_value_on_disk(options, monkeypatch):
    monkeypatch.setenv("TESSERA_TEST_TIERING", "yes")
    compare(options, options.rounds // 20, cluster=False)


@pytest.mark.extended
@pytest.mark.seeded
@pytest.mark.long_form(10, rounds=12_000)
@pytest.mark.parametrize("form", ["OFFLOAD", "COMPRESSION", "TIERING"])
def test_with_every_command_offloaded(options, monkeypatch, form):
    monkeypatch.setenv("TESSERA_TEST_OFFLOAD", "yes")
    monkeypatch.setenv(f"TESSERA_TEST_{form}", "yes")
    compare(options, options.rounds // 40, cluster=form == "OFFLOAD")


@pytest.mark.release
@pytest.mark.seeded
@pytest.mark.long_form(10, rounds=12_000)
@pytest.mark.parametrize("cluster", [False, True])
def test_with_reads_on_io_threads(options, monkeypatch, cluster):
    monkeypatch.setenv("TESSERA_TEST_IO_THREADS", "8")
    compare(options, options.rounds // 60, cluster)


@pytest.mark.release
@pytest.mark.seeded
@pytest.mark.long_form(30, rounds=None, seconds=1800)
def test_two_servers(options):
    compare(options, options.rounds, cluster=False)


@pytest.mark.release
@pytest.mark.seeded
@pytest.mark.long_form(30, rounds=None, seconds=1800)
def test_two_clusters(options):
    compare(options, options.rounds and max(1, options.rounds // 3), cluster=True)


@pytest.mark.extended
@pytest.mark.against("debian", "redis-7.2")
@pytest.mark.parametrize("cluster", [False, True])
def test_only_an_old_cluster_may_report_another_mistake_of_copy(options, cluster):
    pair = Pair(options.server, options.reference, cluster=cluster)
    replies = ("-", b"ERR DB index is out of range"), ("-", b"ERR syntax error")
    difference = Tester(pair).compare_one(b"COPY {a}1 {a}2 DB 1 WRONG".split(), *replies)
    assert (difference is None) == (cluster and pair.version < (7, 2))


def compare(options, round_count, cluster):
    seed = options.seed if options.seed is not None else random.SystemRandom().randrange(1 << 32)
    print(f"seed {seed}", flush=True)
    # Timeouts of blocking commands are looked at so many times a second.
    pair = Pair(options.server, options.reference, {"hz": 500, "enable-debug-command": "yes"}, cluster)
    tables, missing = both_know(pair, set(options.mute))
    groups = {row.group for row in tables[0]}
    payloads = [] if cluster else [payload for family, payload in payloads_for_restore(pair.b.servers[0]) if family in groups]
    tester = Tester(pair, not options.no_events)
    start = time.monotonic()
    rounds = failures = sent = 0
    muted = set()
    while (rounds < round_count) if round_count else (time.monotonic() < start + options.seconds):
        number = options.first + rounds
        generator = Generator(f"{seed}/{number}", tables[number // 2 % 2], payloads, cluster, options.only, muted)
        protocol = 2 + number % 2
        units = [generator.unit() for _ in range(options.commands)]
        for unit in units:
            unit.commands = [without_traps(pair.version, command) for command in unit.commands]
        rounds += 1
        sent += sum(len(unit.commands) for unit in units)
        found = tester.difference(protocol, units, generator.settings)
        if not found:
            continue
        failures += 1
        settings = generator.settings
        units, settings = tester.shrink(protocol, units, settings, options.shrink_seconds)
        found = tester.difference(protocol, units, settings) or found
        print(f"\nround {number}, RESP{protocol}: {found[0]}\n  shortest sequence{f' with {settings}' if settings else ''}:")
        shown = [command for unit in units for command in unit.commands]
        for command in shown[-60:]:
            print("    " + show(command)[:400])
        sys.stdout.flush()
        if options.mute_failed:
            muted.add((found[1] or show(shown[-1][:1])).upper())
        if failures >= options.failures:
            break
    elapsed = time.monotonic() - start
    print(f"{rounds} rounds, {sent} commands to each server in {elapsed:.0f} s; {failures} rounds differ", end="")
    print("".join(f"; {count} expected ({name})" for name, count in sorted(tester.expected.items())))
    assert not failures
    assert not missing, f"missing: {' '.join(missing)}"
