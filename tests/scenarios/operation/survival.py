"""The status and its page name the zone or host whose loss would stop a cluster, and their remedy works."""

import pytest

from support.cluster import Cluster, node_id, nodes_seen_by
from support.cluster_tool import report, tool
from support.findings import as_on_a_quiet_machine
from support.http import get
from support.ports import free_port
from support.scenario import contains, equal
from support.shaped_cluster import ShapedCluster
from support.slots import SLOTS
from support.wait import eventually

SURVIVES = "Survives the loss of any one of 3 zones"


def wait_for_status(options, server, *parts):
    def shown():
        text = as_on_a_quiet_machine(tool(options.server, "status", server.address, "--timeout=60"))
        for part in parts:
            contains(text, part)
        return text

    return eventually(shown, 120, f"the status shows {parts}", 0.5, ignore=(AssertionError,))


def set_voters(servers, value):
    for server in servers:
        server.call("CONFIG", "SET", "cluster-voters", value)


@pytest.mark.extended
def test_four_shards_in_three_zones_by_hand(options):
    cluster = Cluster(options.server, 8, 15_000, appendonly="no", repl_diskless_sync_delay=0)
    primaries, replicas, first = cluster.servers[:4], cluster.servers[4:], cluster.servers[0]
    for index, server in enumerate(primaries):
        server.call("CLUSTER", "SET-CONFIG-EPOCH", index + 1)
        server.call("CLUSTER", "ADDSLOTSRANGE", index * SLOTS // 4, (index + 1) * SLOTS // 4 - 1)
    for server in cluster.servers[1:]:
        server.call("CLUSTER", "MEET", first.host, first.port)
    for primary, replica in zip(primaries, replicas):
        eventually(lambda: node_id(primary) in nodes_seen_by(replica), 60, "the replica knows its primary")
        replica.call("CLUSTER", "REPLICATE", node_id(primary))
    cluster.wait_until_agreed()
    wait_for_status(options, first, ": Healthy", "Hosts   All running nodes share one host")

    for index, (server, zone) in enumerate(zip(cluster.servers, "abcabcac")):
        server.call("CONFIG", "SET", "availability-zone", zone, "availability-host", f"host-{index}")
    expected = ["1 warning", "The loss of zone a would leave 2 of 4 voters", "Set cluster-voters all on every node", "any one of 8 hosts"]
    print(wait_for_status(options, first, *expected))
    port = free_port()
    replicas[0].call("CONFIG", "SET", "metrics-port", port)
    for path in ("/", "/status"):
        eventually(lambda: all(part in get(port, path)[1] for part in expected), 60, f"{path} shows the same", 0.5)
    zones, hosts = report(options.server, "status", first.address, "--timeout=60")["survival"]
    equal((zones["kind"], zones["survives"], zones["losses"]), ("zone", False, [{"name": "a", "majority": True, "shards": []}]))
    equal((hosts["kind"], hosts["survives"], hosts["remedies"]), ("host", True, []))

    set_voters(cluster.servers, "all")
    wait_for_status(options, first, ": Healthy", SURVIVES)


@pytest.mark.extended
def test_four_shards_in_three_zones_with_a_shape(options):
    cluster = ShapedCluster(options.server, 4, 1, appendonly="no", cluster_voters="primaries", cluster_node_timeout=2000)
    zones = {cluster.add(availability_zone=zone, availability_host=f"host-{index}"): zone for index, zone in enumerate("abcabcab")}
    cluster.wait_for("done")
    wait_for_status(options, cluster.servers[0], "1 warning", "2 of 4 voters", "Set cluster-voters to its default, auto, on every node")

    set_voters(cluster.servers, "auto")
    wait_for_status(options, cluster.servers[0], ": Healthy", SURVIVES)
    cluster.wait_for("done")

    homes = [zones[server] for server in cluster.primaries()]
    for server, zone in zones.items():
        if zone == max(homes, key=homes.count):
            server.kill()
    # The exit code is 0 only after the failovers.
    print(wait_for_status(options, cluster.running()[0], "is down", "Zones   Does not survive the loss of zone", "Bring back"))
