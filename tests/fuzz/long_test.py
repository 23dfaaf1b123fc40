"""The long forms of the fuzzers. CMakeLists.txt has the short ones."""

import subprocess
from pathlib import Path

import pytest

from support.builds import build

pytestmark = [pytest.mark.long_only, pytest.mark.seeded]
SETTINGS = {"seed": 7, "seconds": None}
MINUTES = 10
MORE_MINUTES = {"bus": 20, "psync": 20}


def fuzzers():
    for path in sorted(Path(__file__).parent.glob("*_fuzz.cc")):
        name = path.stem.removesuffix("_fuzz")
        minutes = MORE_MINUTES.get(name, MINUTES)
        yield pytest.param(name, marks=pytest.mark.long_form(minutes, seconds=60 * minutes))


@pytest.mark.parametrize("name", fuzzers())
def test_fuzzer(options, name):
    fuzzer = build("asan", f"tests/fuzz_{name}")
    subprocess.run([fuzzer, "--seed", str(options.seed), "--seconds", str(options.seconds)], check=True)
