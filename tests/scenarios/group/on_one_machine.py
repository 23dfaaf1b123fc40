"""`tessera-cluster up --group` (conf/cluster) starts a group, and starts it again with its data."""

import os

import pytest

from support.ports import free_ports_in_a_row
from support.process import run, temporary_directory
from support.resp import Client
from support.scenario import ROOT, contains, equal


def test_up_down_and_up(options):
    data = temporary_directory()
    port, sentinel_port, primary_port = (free_ports_in_a_row(3) for _ in range(3))

    def tool(*arguments, check=True):
        return run([os.path.join(ROOT, "conf/cluster"), *arguments, "--data", data, "--server", options.server], 300, check=check)

    up = ["up", "--group", "--port", port, "--sentinel-port", sentinel_port, "--primary-port", primary_port]
    contains(tool(*up, "--nodes", 2, check=False), "needs three nodes")
    try:
        for start in range(2):
            contains(tool(*up), "the group mymaster is up: 3 nodes")
            equal([Client(primary_port + i)("INCR", "count") for i in range(3)], [3 * start + 1, 3 * start + 2, 3 * start + 3])
            host, primary = Client(sentinel_port)("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
            contains(tool("status"), f"node {int(primary)}: running, role:master")
            tool("down")
        contains(tool("up", "--port", port, check=False), "holds a failover group")
    finally:
        tool("wipe")


@pytest.mark.parametrize("layout", [["--group"], ["--nodes", 3, "--replicas", 0]])
def test_up_gives_the_nodes_the_password_of_its_environment(options, layout):
    data = temporary_directory()
    port, sentinel_port, primary_port = (free_ports_in_a_row(3) for _ in range(3))

    def tool(*arguments, password="secret", check=True):
        os.environ["TESSERA_PASSWORD"] = password
        return run([os.path.join(ROOT, "conf/cluster"), *arguments, "--data", data, "--server", options.server], 300, check=check)

    up = ["up", *layout, "--port", port, *(["--sentinel-port", sentinel_port, "--primary-port", primary_port] * ("--group" in layout))]
    try:
        contains(tool(*up), "is up: 3 nodes")
        equal(Client(port)("PING").code, "NOAUTH")
        tool("status")
        for password in ("", "another"):
            contains(tool(*up, password=password, check=False), "refuses the login")
    finally:
        tool("wipe")
