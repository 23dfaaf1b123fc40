"""CI runs the slow unit tests and those of the simulator without sanitizers. This runs them under ASan and UBSan."""

import pytest

from support.builds import build
from support.process import run

# Each release checks the programs that need only a small part of the build. The others would add a whole server with ASan.
PROGRAMS = [
    *(pytest.param(name, marks=pytest.mark.heavy("memory")) for name in ("store", "protocol", "persistence")),
    *(pytest.param(name, marks=pytest.mark.long_only) for name in ("transactions", "server", "sim")),
]


@pytest.mark.long_form(10)
@pytest.mark.parametrize("name", PROGRAMS)
def test_slow_unit_tests(name):
    pattern = "*" if name == "sim" else "*.SLOW_*"
    run([build("asan", f"tests/{name}_tests"), "--gtest_brief=1", f"--gtest_filter={pattern}"], timeout_s=3600)
