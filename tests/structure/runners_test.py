"""The test commands themselves, on a small suite of their own: tiers, resuming, and the search with new seeds."""

import re
import shlex
import shutil
import subprocess
import sys

import pytest

from support.scenario import ROOT, contains, equal

HEAD = "import os, pytest\nSETTINGS = {'seed': 1}\n"
pytestmark = pytest.mark.extended


@pytest.fixture
def checkout(tmp_path, monkeypatch):
    (tmp_path / "tests/area").mkdir(parents=True)
    for path in ("tests/conftest.py", "tests/pytest.ini"):
        shutil.copy(f"{ROOT}/{path}", tmp_path / path)
    for path in ("tests/support", "conf"):
        (tmp_path / path).symlink_to(f"{ROOT}/{path}")
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("TESSERA_EXPECTED_SKIPS", raising=False)
    return tmp_path


def call(*command):
    return subprocess.run([sys.executable, *command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def test_markers_choose_the_tier(checkout):
    markers = ["sanitized", "extended", "timed", "containers", "release", "heavy", "long_only"]
    (checkout / "tests/area/a_test.py").write_text(
        HEAD + "".join(f"@pytest.mark.{name}('x')\ndef test_{name}(): pass\n" for name in markers)
    )

    def selected(*arguments):
        return set(re.findall(r"::test_(\w+)", call("-m", "pytest", "tests", "--collect-only", "-q", *arguments).stdout))

    equal(selected("-m", "not extended"), {"sanitized"})
    equal(selected("-m", "extended and not release"), {"extended", "timed", "containers"})
    equal(selected("-m", "release", "--heavy"), {"release", "heavy"})
    equal(selected("--match=release", "--match=heavy", "--match=long_only"), {"release"})


INTERRUPTED = """
pytestmark = pytest.mark.heavy("lane")
def is_first_run(name):
    print(name, file=open("calls", "a"), flush=True)
    return not os.path.exists("resumed")
def test_passes(): is_first_run("passes")
def test_fails_once(): assert not is_first_run("fails")
def test_is_skipped_once():
    if is_first_run("skipped"): pytest.skip("no program")
def test_is_interrupted_once():
    if is_first_run("interrupted"): raise KeyboardInterrupt
"""


def test_a_resumed_run_repeats_neither_passes_nor_failures(checkout):
    (checkout / "tests/area/a_test.py").write_text(HEAD + INTERRUPTED)
    command = ["-m", "pytest", "tests", "--heavy", "--journal=reports/all"]
    call(*command)
    contains(call(f"{ROOT}/tests/summary", "reports").stdout, "test_is_skipped_once: no program")
    (checkout / "calls").rename("resumed")
    for _ in range(2):
        call(*command, "-n1", "--dist=loadgroup")
    equal((checkout / "calls").read_text().split(), ["skipped", "interrupted"])
    summary = call(f"{ROOT}/tests/summary", "reports")
    assert re.search(r"^  area +FAILED +3 passed, 1 failed$", summary.stdout, re.M), summary.stdout
    equal(summary.returncode, 1)


THIRD_SEED_FAILS = """
@pytest.mark.seeded
@pytest.mark.long_form(10)
def test_seed(options):
    print(options.seed, file=open("seeds", "a"), flush=True)
    assert len(open("seeds").readlines()) < 3
"""


def test_the_search_draws_new_seeds_and_names_the_one_that_failed(checkout, monkeypatch):
    (checkout / "tests/area/a_test.py").write_text(HEAD + THIRD_SEED_FAILS)
    monkeypatch.setenv("TESSERA_CORES", "1")
    done = call(f"{ROOT}/tests/try-seeds", "--seconds=600", "--preset=quick", "--server=true", "--reference=true")
    seeds = (checkout / "seeds").read_text().split()
    equal((done.returncode, len(set(seeds))), (1, 3), done.stdout)
    replay = shlex.split(done.stdout.partition("To replay it:\n")[2].splitlines()[0])
    equal(replay[:5], ["tests/long", "area/a_test.py::test_seed", "--preset=quick", "--scale=0.05", f"--set=seed={seeds[2]}"])
