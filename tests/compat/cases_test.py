"""Runs each script of cases/ and newer_cases/; cases.py describes their language."""

from pathlib import Path

import pytest

from compat.cases import Runner, Script
from compat.pair import Pair


def scripts():
    for path in sorted(Path(__file__).parent.glob("*cases/*.txt")):
        script = Script(str(path))
        yield pytest.param(
            script, script.against, id=f"{path.parent.name}/{path.stem}", marks=[pytest.mark.extended] if script.against else []
        )


@pytest.mark.parametrize("script, reference", scripts(), indirect=["reference"])
def test_script(options, script):
    runner = Runner(script, Pair(options.server, options.reference, script.options, script.cluster))
    for name, protocols, lines in script.cases:
        for protocol in protocols:
            runner.run_case(name, protocol, lines)
            assert runner.pair.running(), "\n".join([*runner.differences, "a server has died"])
    print(f"{runner.commands} replies", *(f"{count} expected ({name})" for name, count in runner.expected.items()), sep=", ")
    assert not runner.differences, "\n".join(runner.differences)
