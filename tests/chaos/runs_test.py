"""Runs of tests/chaos-run. Together, the short ones have every event once, but only some of the episodes."""

import itertools
import os
import subprocess
import sys
import time

import pytest

from chaos.events import EVENTS, PARTITIONS, PROCESS_FAULTS
from chaos.run import SKIPPED
from support.builds import build
from support.scenario import ROOT, Skip

SETTINGS = {
    "seed": 1,  # of the first run of a long form
    "rounds": 3,  # events in each run of a long form, and under ThreadSanitizer
    "seconds": None,  # no run begins after this time
}
SINGLE_EVENTS = [name for name in EVENTS if name not in PROCESS_FAULTS | PARTITIONS]
BRIEF_EVENTS = " ".join(name for name in SINGLE_EVENTS if not name.startswith("lasting-"))
RUNS = {
    "cluster": f"--seed 4 --shape cluster --set min_sync_replicas=none --events {' '.join(SINGLE_EVENTS)}",
    "declared": "--seed 1 --shape declared --set shards=3 replicas=1 spares=2 min_sync_replicas=1 hash_prefixes=1"
    " --events change-of-shape lost-replica-in-shrink drain backup-and-restore copy-through-failover",
    "standalone": f"--seed 2 --shape standalone --events {BRIEF_EVENTS} lasting-hung-disk",
    "group": "--seed 3 --shape group --events primary-dies lost-aof rolling-restart isolate-primary shared-settings-while-down",
    "all-voters": "--seed 7 --shape all-voters --events primary-dies rolling-restart",
    "hosts": "--seed 5 --shape cluster --set shards=5 replicas=1 --events lost-host",
    "redis": "--seed 10 --shape cluster --peer redis",
    "valkey": "--seed 10 --shape cluster --peer valkey",
}
# Episodes run on plain nodes, because stress options would multiply their CPU time.
PLAIN_CLUSTER = "--shape cluster --set replicas=1 min_sync_replicas=none compacts=0 tiers=0 offloads=0"
# For each kind: its node timeout in ms, all its episodes, and those that differ most.
EPISODES = {
    "process_faults": (
        2500,
        PROCESS_FAULTS,
        "primary-and-replica-die deaths-in-rewrite-and-start primary-dies-in-first-sync target-dies-in-reshard death-in-manual-failover"
        " primary-freezes-until-replaced",
    ),
    "partitions": (
        3000,
        PARTITIONS,
        "primary-alone equal-halves three-sides primary-cannot-send two-primaries-apart distant-and-lossy-network",
    ),
}
FULL_RUNS = {
    "cache": "--seed 1 --events stuck-clients slow-saves atomic-migration",
    "store": "--seed 2 --events frozen-replica key-migration manual-failover",
    "tiered": "--seed 3 --maxmemory-mb 12 --events slow-replica primary-dies",
}
PEERS_IN_TURN = ["", "", "", "", "--peer redis", "", "", "", "", "--peer valkey"]


def run(options, arguments):
    """A failed run keeps its logs and files, and its output says where."""
    program = os.path.join(ROOT, "tests/chaos-run")
    command = ["setpriv", "--pdeathsig", "KILL", sys.executable, program, "--server", options.server, *arguments.split()]
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")


def check(done):
    if done.returncode == SKIPPED:
        raise Skip(done.stdout.splitlines()[-1])
    print(done.stdout)
    assert done.returncode == 0


@pytest.mark.release
@pytest.mark.timeout(2700)
@pytest.mark.parametrize("name", RUNS)
@pytest.mark.timed
def test_run(options, name):
    check(run(options, RUNS[name]))


@pytest.mark.release
@pytest.mark.parametrize("kind", ["process_faults", pytest.param("partitions", marks=pytest.mark.timed)])
def test_episodes(options, monkeypatch, kind):
    node_timeout_ms, _, few = EPISODES[kind]
    monkeypatch.setenv("TESSERA_TEST_NODE_TIMEOUT_MS", str(node_timeout_ms))
    check(run(options, f"--seed 11 {PLAIN_CLUSTER} light=1 --events {few}"))


@pytest.mark.seeded
@pytest.mark.long_only
@pytest.mark.parametrize(
    "kind",
    [
        pytest.param("process_faults", marks=pytest.mark.long_form(60, rounds=200)),
        pytest.param("partitions", marks=pytest.mark.long_form(60, rounds=100)),
    ],
)
def test_many_episodes(options, monkeypatch, kind):
    node_timeout_ms, episodes, _ = EPISODES[kind]
    monkeypatch.setenv("TESSERA_TEST_NODE_TIMEOUT_MS", str(node_timeout_ms))
    check(run(options, f"--seed {options.seed} {PLAIN_CLUSTER} --events {' '.join(episodes)} --rounds {options.rounds}"))


@pytest.mark.release
@pytest.mark.parametrize("role", FULL_RUNS)
@pytest.mark.timed
@pytest.mark.xdist_group("full-memory")  # together they would starve the other runs
def test_run_with_full_memory(options, role):
    check(run(options, f"--full {role} {FULL_RUNS[role]}"))


@pytest.mark.seeded
@pytest.mark.long_only
@pytest.mark.long_form(10, rounds=100)
@pytest.mark.parametrize("role", FULL_RUNS)
def test_many_events_with_full_memory(options, role):
    check(run(options, f"--full {role} --seed {options.seed} --rounds {options.rounds}"))


@pytest.mark.long_only
@pytest.mark.long_form(40)
def test_full_memory_with_five_gigabytes(options, monkeypatch):
    monkeypatch.setenv("TESSERA_TEST_PATIENCE_S", "900")  # for a synchronisation of 1.8 GB
    check(run(options, "--full tiered --seed 1 --maxmemory-mb 176"))


@pytest.mark.seeded
@pytest.mark.long_only
@pytest.mark.long_form(10, rounds=100)
def test_many_events_in_a_group(options):
    check(run(options, f"--shape group --seed {options.seed} --rounds {options.rounds}"))


@pytest.mark.seeded
@pytest.mark.long_only
@pytest.mark.long_form(10, rounds=70)
def test_many_events_with_all_voters(options):
    check(run(options, f"--shape all-voters --seed {options.seed} --rounds {options.rounds}"))


@pytest.mark.heavy("memory")
@pytest.mark.long_form(30, rounds=len(SINGLE_EVENTS))
@pytest.mark.parametrize("name", ["cluster", "standalone"])
@pytest.mark.parametrize("offloads", [pytest.param(0, marks=pytest.mark.long_only), 1])
def test_run_under_thread_sanitizer(options, monkeypatch, name, offloads):
    if name == "cluster":
        # Under this sanitizer, one write of 15 MB can take longer than the usual node timeout of these runs.
        monkeypatch.setenv("TESSERA_TEST_NODE_TIMEOUT_MS", "15000")
    monkeypatch.setenv("TESSERA_TEST_PATIENCE_S", "600")
    options.server = build("tsan", "server/tessera-server")
    compacts = int(name == "standalone")  # six such nodes would need more than two cores
    check(run(options, f"{RUNS[name]} --set io_threads=8 compacts={compacts} offloads={offloads} --rounds {options.rounds}"))


@pytest.mark.seeded
@pytest.mark.long_only
@pytest.mark.long_form(60, seconds=3600, rounds=15)
def test_an_hour_of_seeds(options):
    """It goes on after a failure."""
    deadline, failed = time.monotonic() + options.seconds, []
    for seed in itertools.count(options.seed):
        if time.monotonic() >= deadline:
            break
        peer = PEERS_IN_TURN[seed % len(PEERS_IN_TURN)]
        done = run(options, f"--seed {seed} {peer} --rounds {options.rounds}")
        if done.returncode in (0, SKIPPED):
            print(f"seed {seed} {peer}: {done.stdout.strip().splitlines()[-1]}", flush=True)
        else:
            failed.append(seed)
            print(f"seed {seed} {peer}: FAILED{done.stdout.partition('--- FAILED')[2] or done.stdout}", flush=True)
    assert not failed
