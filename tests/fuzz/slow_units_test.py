"""CI runs the slow unit tests and those of the simulator without sanitizers. This runs them under ASan and UBSan."""

import pytest

from support.builds import build
from support.process import run

# The store manages its memory itself, and its tests need only a small part of the build. So each release checks it.
PROGRAMS = [
    pytest.param("store", marks=pytest.mark.heavy("memory")),
    *(pytest.param(name, marks=pytest.mark.long_only) for name in ("protocol", "persistence", "transactions", "server", "sim")),
]


@pytest.mark.long_form(10)
@pytest.mark.parametrize("name", PROGRAMS)
def test_slow_unit_tests(name):
    pattern = "*" if name == "sim" else "*.SLOW_*"
    run([build("asan", f"tests/{name}_tests"), "--gtest_brief=1", f"--gtest_filter={pattern}"], timeout_s=3600)
