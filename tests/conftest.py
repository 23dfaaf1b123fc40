"""Connects pytest to tests/support: the fixture `options`, the markers of pytest.ini, and the clean-up after each test."""

import ast
import gc
import json
import os
import random
import sys
import types
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest

from support import containers, ports, process
from support.journal import Journal
from support.scenario import DEFAULT_SERVER, program_from, resolve

_PEER_VARIABLES = {
    "redis-6.2": "TESSERA_REDIS_6_2",
    "redis-7.2": "TESSERA_REDIS_7_2",
    "redis-7.4": "TESSERA_REDIS_7_4",
    "redis-8": "TESSERA_REDIS_8",
    "valkey": "TESSERA_VALKEY",
}
# The settings of a long form that --scale changes.
_AMOUNTS = set("backups batches damages entries items keys loops megabytes moves programs rounds seconds seeds".split())
# Set in the process of a test with the marker in_child. It holds the test's options.
_CHILD_OPTIONS = "TESSERA_TEST_CHILD_OPTIONS"
_IMPLIED_MARKERS = {"heavy": "release", "release": "extended", "containers": "extended", "timed": "extended"}  # applied in this order


def pytest_addoption(parser: pytest.Parser) -> None:
    add = parser.getgroup("tessera").addoption
    add("--server", default=DEFAULT_SERVER, help="the server under test (default: $TESSERA_SERVER, or the quick build)")
    add("--reference", default="redis-server", help="the server to compare it with (default: %(default)s)")
    add("--match", action="append", default=[], metavar="WORD", help="run only the tests whose path or name contains one of these")
    add("--set", action="append", default=[], metavar="NAME=VALUE", help="change an entry of SETTINGS in the file of the test")
    add("--long", action="store_true", help="run the long forms")
    add("--scale", type=float, default=1, help="multiplies the rounds and times of the long forms")
    add("--heavy", action="store_true", help="include the tests with the marker heavy")
    add("--journal", type=Path, metavar="FOLDER", help="record each result there at once, and leave out the tests that have one")
    add("--inventory", type=Path, metavar="FILE", help="write the tests and their markers to this file, as JSON")


def pytest_configure(config: pytest.Config) -> None:
    if config.option.journal:
        config.pluginmanager.register(Journal(config))


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if mark := metafunc.definition.get_closest_marker("against"):
        peers = [pytest.param(peer, marks=[pytest.mark.extended] if peer in _PEER_VARIABLES else []) for peer in mark.args]
        metafunc.parametrize("reference", peers, indirect=True)


def _is_selected(item: pytest.Function, config: pytest.Config) -> bool:
    if config.option.match and not any(word in item.nodeid for word in config.option.match):
        return False
    if config.option.long:
        return bool(item.get_closest_marker("long_form"))
    return not item.get_closest_marker("long_only") and (config.option.heavy or not item.get_closest_marker("heavy"))


def _changed_settings(config: pytest.Config) -> dict[str, Any]:
    def parse(text: str) -> Any:
        try:
            return ast.literal_eval(text)
        except (ValueError, SyntaxError):
            return text

    return {name: parse(value) for name, _, value in (word.partition("=") for word in config.option.set)}


@pytest.hookimpl(tryfirst=True)  # before -m and xdist read the markers
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Function]) -> None:
    if _CHILD_OPTIONS in os.environ:
        return
    items[:] = [item for item in items if _is_selected(item, config)]
    known = {name for item in items for name in getattr(item.module, "SETTINGS", {})}
    if unknown := _changed_settings(config).keys() - known:
        raise pytest.UsageError(f"these tests have no setting {', '.join(sorted(unknown))}")
    for item in items:
        if config.option.long or config.option.set:
            item.add_marker(pytest.mark.timeout(0), append=False)
        if "options" not in item.fixturenames:
            item.add_marker(pytest.mark.no_server)
        for marker, implied in _IMPLIED_MARKERS.items():
            if item.get_closest_marker(marker):
                item.add_marker(implied)
        if heavy := item.get_closest_marker("heavy"):
            item.add_marker(pytest.mark.xdist_group(heavy.args[0]))
            item.add_marker(pytest.mark.timeout(3 * 3600))  # a build gets only the CPU time that the other tests leave
        elif item.get_closest_marker("containers"):
            item.add_marker(pytest.mark.xdist_group("containers"))
    # The groups take the longest, so they start first.
    items.sort(key=lambda item: not item.get_closest_marker("xdist_group"))
    if config.option.inventory:
        markers = {item.nodeid: {mark.name: mark.args for mark in reversed(list(item.iter_markers()))} for item in items}
        config.option.inventory.write_text(json.dumps(markers, default=str, skipkeys=True))


def pytest_collection_finish() -> None:
    gc.freeze()  # otherwise the garbage collector keeps scanning all test modules


def pytest_report_collectionfinish(config: pytest.Config, items: list[pytest.Function]) -> list[str]:
    """Lists the long forms with their cost. A marker of a whole file counts once."""
    if not config.option.long:
        return []
    forms = dict.fromkeys((node.nodeid, mark.args[0]) for item in items for node, mark in item.iter_markers_with_node("long_form"))
    lines = [f"{minutes * config.option.scale:6.1f} min  {name}" for name, minutes in forms]
    return [*lines, f"{sum(minutes for _, minutes in forms) * config.option.scale:6.1f} min  in all"]


@pytest.fixture
def reference(request: pytest.FixtureRequest) -> str:
    peer = getattr(request, "param", None)
    return program_from(_PEER_VARIABLES[peer]) if peer in _PEER_VARIABLES else resolve(request.config.option.reference)


@pytest.fixture
def options(request: pytest.FixtureRequest, reference: str) -> types.SimpleNamespace:
    """`server`, `reference`, and the SETTINGS of the test's file."""
    if _CHILD_OPTIONS in os.environ:
        return types.SimpleNamespace(**json.loads(os.environ[_CHILD_OPTIONS]))
    given = request.config.option
    settings = dict(getattr(request.module, "SETTINGS", {}))
    if given.long:
        for name, value in request.node.get_closest_marker("long_form").kwargs.items():
            assert name in settings, f"the long form has the unknown setting {name}"
            if name in _AMOUNTS and value:
                value = max(int(value * given.scale), min(value, settings[name] or 1))  # never less than the short form
            settings[name] = value
        if "seed" in settings and "seed" not in _changed_settings(request.config):
            settings["seed"] = random.SystemRandom().randrange(10**9)
            print(f"to repeat this run, add --set=seed={settings['seed']}")
    return types.SimpleNamespace(server=resolve(given.server), reference=reference, **settings | _changed_settings(request.config))


@pytest.fixture(autouse=True)
def _clean_up() -> Iterator[None]:
    environment = dict(os.environ)
    random.seed(1)  # for draws that need no generator of their own
    # A test that kills servers itself would not notice one that a sanitizer has stopped. So the reports go to files.
    reports = Path(process.temporary_directory())
    for sanitizer in ("ASAN", "UBSAN", "TSAN"):
        os.environ[f"{sanitizer}_OPTIONS"] = f"{environment.get(f'{sanitizer}_OPTIONS', '')}:log_path={reports}/report"
    yield
    findings = "".join(report.read_text(errors="replace") for report in reports.glob("*"))
    process.end_all()
    ports.release_old_ports()
    os.environ.clear()
    os.environ.update(environment)
    if findings:
        pytest.fail(findings, pytrace=False)


@pytest.fixture(autouse=True, scope="session")
def _remove_images() -> Iterator[None]:
    yield
    containers.engine.close()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport() -> Generator[None, Any, None]:
    report = (yield).get_result()
    if report.failed:
        report.sections.append(("The end of each server's log", process.last_log_lines()))


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    mark = pyfuncitem.get_closest_marker("in_child")
    if mark is None or _CHILD_OPTIONS in os.environ:
        return None
    options = pyfuncitem.funcargs["options"]
    report = os.path.join(process.temporary_directory(), "report.xml")
    os.environ[_CHILD_OPTIONS] = json.dumps(vars(options))
    test = f"{pyfuncitem.path}::{pyfuncitem.name}"
    status = mark.kwargs["launch"]([sys.executable, "-m", "pytest", "-qs", "--timeout=0", f"--junitxml={report}", test], options)
    if status != 0:
        pytest.fail(f"the test's process ended with {status}", pytrace=False)
    if (skipped := ElementTree.parse(report).find(".//skipped")) is not None:
        pytest.skip(skipped.attrib["message"])
    return True
