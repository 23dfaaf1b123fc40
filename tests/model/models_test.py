"""Checks the Promela models with Spin: each must hold, and fail without each of its rules."""

import re
import subprocess
import tempfile
from pathlib import Path

import pytest

pytestmark = pytest.mark.long_form(3)
SETTINGS = {"bounds": []}  # such as ["WRITES=3", "ELECTIONS=2", "CHANGES=2"]
SMALL = {"script_locks", "transaction"}  # compiling these takes longer than searching them
MODELS = [
    pytest.param(path, id=path.stem, marks=pytest.mark.extended if path.stem in SMALL else pytest.mark.heavy("memory"))
    for path in sorted(Path(__file__).parent.glob("*.pml"))
]


def search(model: Path, defines: list[str]) -> tuple[bool, str]:
    """Returns whether the property is violated, and the number of states that were visited."""
    optimisation, table_size = ("-O0", "-w18") if model.stem in SMALL else ("-O1", "-w24")
    with tempfile.TemporaryDirectory() as directory:
        for command in (
            ["spin", *(f"-D{define}" for define in defines), "-a", str(model)],
            ["cc", optimisation, "-w", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=3000", "-o", "pan", "pan.c"],
        ):
            subprocess.run(command, cwd=directory, check=True)
        output = subprocess.run(["./pan", "-m100000", table_size], cwd=directory, capture_output=True, text=True).stdout
    violated = "assertion violated" in output
    states = re.search(r"(\S+) states, stored", output)
    complete = "errors: 0" in output and "not completed" not in output and "depth too small" not in output
    assert states is not None and (violated or complete), f"The search did not finish:\n{output}"
    return violated, states[1]


@pytest.mark.release
@pytest.mark.parametrize("model", MODELS)
def test_holds_with_all_rules_and_fails_without_each(options, model):
    for switch in [None, *sorted(set(re.findall(r"def (WITHOUT_\w+)", model.read_text())))]:
        violated, states = search(model, [*options.bounds, switch] if switch else options.bounds)
        print(f"{switch or 'all rules'}: {'violated' if violated else 'holds'} ({states} states)")
        assert violated == (switch is not None), switch or "all rules"
