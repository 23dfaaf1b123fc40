"""Only tests/release builds with Clang 14. This check finds the most common mistake sooner."""

import re
from pathlib import Path

import pytest

from support.scenario import ROOT

NEEDS_SUBRANGE = r"\bviews::|ranges::(subrange|unique|remove(_if)?|(stable_)?partition|rotate|equal_range|search(_n)?|find_end)\b"


@pytest.mark.no_server
@pytest.mark.parametrize("folder", ["protocol", "persistence", "cluster", "server"])
def test_no_source_uses_ranges_that_clang_14_cannot_compile(folder):
    sources = [path for path in Path(ROOT, folder).rglob("*") if path.suffix in (".cc", ".h")]
    assert sources
    assert [path for path in sources if re.search(NEEDS_SUBRANGE, path.read_text())] == []
