"""Checks the Promela models of synchronous replication with Spin: each must hold, and fail without each of its rules."""

import argparse
import re
import subprocess
import sys
import tempfile
from pathlib import Path

MODELS = sorted(Path(__file__).parent.glob("*.pml"))


def search(model: Path, defines: list[str]) -> tuple[bool, str]:
    """Returns whether the property is violated, and the number of states that were visited."""
    with tempfile.TemporaryDirectory() as directory:
        for command in (
            ["spin", *(f"-D{define}" for define in defines), "-a", str(model)],
            ["cc", "-O1", "-w", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=3000", "-o", "pan", "pan.c"],
        ):
            subprocess.run(command, cwd=directory, check=True)
        output = subprocess.run(["./pan", "-m100000", "-w24"], cwd=directory, capture_output=True, text=True).stdout
    violated = "assertion violated" in output
    states = re.search(r"(\S+) states, stored", output)
    complete = "errors: 0" in output and "not completed" not in output and "depth too small" not in output
    if states is None or not (violated or complete):
        sys.exit(f"The search did not finish:\n{output}")
    return violated, states[1]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bounds", nargs="*", metavar="BOUND=N", help="WRITES, ELECTIONS or CHANGES")
    parser.add_argument("--server", help="ignored; tests/long passes it to every test")
    parser.add_argument("--model", choices=[model.stem for model in MODELS], help="check only this one")
    options = parser.parse_args()
    failures = 0
    for model in MODELS:
        if options.model not in (None, model.stem):
            continue
        for switch in [None, *sorted(set(re.findall(r"def (WITHOUT_\w+)", model.read_text())))]:
            violated, states = search(model, [*options.bounds, switch] if switch else options.bounds)
            expected = violated == (switch is not None)
            failures += not expected
            outcome = "violated" if violated else "holds"
            print(f"{model.stem}, {switch or 'all rules'}: {outcome} ({states} states){'' if expected else ', UNEXPECTED'}", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
