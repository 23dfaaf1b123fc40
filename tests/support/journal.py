"""A plugin for pytest with which an interrupted run can resume. It writes one JUnit report for each test, as soon as the test has ended.

A later run leaves out the tests that have passed or failed, so resuming cannot turn a failure into a pass. A skipped test runs again.
"""

import hashlib
import re
from collections import defaultdict
from xml.etree import ElementTree

import pytest


def _without_group(nodeid):
    """xdist appends the name of a test's group."""
    return re.sub(r"@[\w-]+$", "", nodeid)


def _file_name(nodeid):
    return hashlib.sha256(_without_group(nodeid).encode()).hexdigest()[:16] + ".xml"


class Journal:
    def __init__(self, config):
        self.folder = config.option.journal
        self.reports = defaultdict(list)
        self.is_worker = hasattr(config, "workerinput")
        if self.is_worker:  # all workers must collect the same tests, also one that starts late
            self.ended = config.workerinput["ended"]
        else:
            self.folder.mkdir(parents=True, exist_ok=True)
            self.ended = {path.name for path in self.folder.glob("*.xml") if ElementTree.parse(path).find(".//skipped") is None}

    def pytest_configure_node(self, node):
        node.workerinput["ended"] = self.ended

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items):
        items[:] = [item for item in items if _file_name(item.nodeid) not in self.ended]

    def pytest_runtest_logreport(self, report):
        if self.is_worker:
            return
        self.reports[report.nodeid].append(report)
        if report.when == "teardown" or report.failed:  # a worker that crashes has no teardown
            self._record(report.nodeid)

    def _record(self, nodeid):
        reports, path = self.reports[nodeid], self.folder / _file_name(nodeid)
        file, _, name = _without_group(nodeid).partition("::")
        root = ElementTree.Element("testsuites")
        suite = ElementTree.SubElement(root, "testsuite", name="pytest")
        seconds = sum(report.duration for report in reports)
        case = ElementTree.SubElement(suite, "testcase", classname=file.removesuffix(".py"), name=name, time=f"{seconds:.3f}")
        if failed := [report for report in reports if report.failed]:
            ElementTree.SubElement(case, "failure")
            details = [nodeid, *(report.longreprtext for report in failed), *(text for _, text in failed[0].sections)]
            path.with_suffix(".log").write_text("\n".join(details), errors="replace")
        elif skipped := [report for report in reports if report.skipped]:
            ElementTree.SubElement(case, "skipped", message=skipped[0].longrepr[2].removeprefix("Skipped: "))
        ElementTree.ElementTree(root).write(path.with_suffix(".new"))
        path.with_suffix(".new").replace(path)
