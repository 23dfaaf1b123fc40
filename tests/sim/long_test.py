"""The long forms of the simulator's tests. CMakeLists.txt has the short ones."""

import os
import subprocess

import pytest

from support.scenario import ROOT

pytestmark = pytest.mark.long_only
SETTINGS = {"seed": 1, "seeds": None}


def mode(name, arguments, minutes, **settings):
    return pytest.param(arguments.split(), id=name, marks=pytest.mark.long_form(minutes, **settings))


# A run with 1,000 nodes needs 7.5 GB of memory.
MODES = [
    mode("cluster", "--require-branches", 25, seeds=10_000),
    mode("groups", "--shape group", 8, seeds=14_000),
    mode("all_voters", "--shape all-voters", 8, seeds=6000),
    mode("zones", "--shape zones", 8, seeds=4000),
    mode("large", "--nodes 1000", 70, seeds=4),
    mode("sync", "--sync", 25, seeds=50_000),
    mode("hosts", "--hosts", 15, seeds=5000),
    mode("declared", "--shape declared", 10, seeds=10_000),
    mode("large_shape", "--shape declared --nodes 1000", 25, seeds=1),
    mode("any", "--shape any", 10, seed=100_001, seeds=10_000),
]


@pytest.mark.parametrize("arguments", MODES)
def test_seeds(options, arguments):
    sim = os.path.join(ROOT, "build/release/tests/sim")
    subprocess.run([sim, *arguments, "--seed", str(options.seed), "--seeds", str(options.seeds), "--keep-going"], check=True)


@pytest.mark.long_form(5, seeds=20_000)
def test_transactions(options):
    seeds = {"TESSERA_SEED": str(options.seed), "TESSERA_SEEDS": str(options.seeds)}
    subprocess.run([os.path.join(ROOT, "build/release/tests/transactions_tests")], env={**os.environ, **seeds}, check=True)
