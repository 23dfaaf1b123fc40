"""The programs in docs/examples work against what `conf/cluster up` starts."""

import contextlib
import os

import pytest

from support.ports import free_ports_in_a_row
from support.process import run, temporary_directory
from support.scenario import ROOT, equal

pytestmark = pytest.mark.extended

INTERPRETERS = {".py": "/usr/bin/python3", ".php": "php"}  # Debian's Python has Debian's packages


@contextlib.contextmanager
def local_nodes(options, *arguments):
    tool, data = os.path.join(ROOT, "conf/cluster"), temporary_directory()
    try:
        run([tool, "up", "--server", options.server, "--data", data, *arguments], timeout_s=300)
        yield
    finally:
        run([tool, "down", "--data", data], timeout_s=300)


def check(name, port, expected):
    command = [INTERPRETERS[os.path.splitext(name)[1]], os.path.join(ROOT, "docs/examples", name), port]
    for attempt in ("first run", "second run"):
        equal(run(command), expected, f"{name}, {attempt}")


@pytest.mark.release
def test_with_a_cluster(options):
    port, proxy_port = free_ports_in_a_row(6), free_ports_in_a_row(6)
    with local_nodes(options, "--port", port, "--proxy-port", proxy_port):
        equal(run(["redis-cli", "-p", proxy_port + 5, "MSET", "a", 1, "b", 2]), "OK\n")
        check("cluster.py", port, "page 42\nsavings: 30\n")
        check("cluster.php", port, "green: 340\nblue: 210\n")
        check("search.py", port, "1 found: example:product:0 is the red kettle\n")


@pytest.mark.release
def test_with_a_failover_group(options):
    port, sentinel_port, primary_port = (free_ports_in_a_row(3) for _ in range(3))
    with local_nodes(options, "--group", "--port", port, "--sentinel-port", sentinel_port, "--primary-port", primary_port):
        check("failover_group.py", sentinel_port, "hello\n")
