"""The long forms of the fuzzers. CMakeLists.txt has the short ones."""

import os
import subprocess
from pathlib import Path

import pytest

from support.scenario import ROOT

SETTINGS = {"seed": 7, "seconds": None}
MINUTES = 10
MORE_MINUTES = {"bus": 20, "psync": 20}


def fuzzers():
    for path in sorted(Path(__file__).parent.glob("*_fuzz.cc")):
        name = path.stem.removesuffix("_fuzz")
        minutes = MORE_MINUTES.get(name, MINUTES)
        yield pytest.param(name, marks=[pytest.mark.long_only, pytest.mark.long_form(minutes, seconds=60 * minutes)])


@pytest.mark.parametrize("name", fuzzers())
def test_fuzzer(options, name):
    subprocess.run(["cmake", "--preset", "asan", "-Wno-dev"], cwd=ROOT, check=True)
    subprocess.run(["cmake", "--build", "--preset", "asan", "--target", f"fuzz_{name}"], cwd=ROOT, check=True)
    fuzzer = os.path.join(ROOT, f"build/asan/tests/fuzz_{name}")
    subprocess.run([fuzzer, "--seed", str(options.seed), "--seconds", str(options.seconds)], check=True)
