"""A cluster is restarted node by node under writes, and loses nothing. With --set=old=FILE it begins with that server."""

import itertools

import pytest

from support.cluster import Cluster, info_of
from support.cluster_client import ClusterClient
from support.resp import Error
from support.scenario import equal
from support.shaped_cluster import ShapedCluster
from support.wait import eventually
from support.writer import Writer

SETTINGS = {"old": None}
pytestmark = pytest.mark.release


def new_documents(client, acknowledged):
    for number in itertools.count():
        if isinstance(client("HSET", f"doc:{number}", "n", number), Error):
            yield 0
        else:
            acknowledged.append(number)
            yield 1


def is_ready(server, synchronous):
    info = server.info("replication")
    if info_of(server)["cluster_state"] != "ok":
        return False
    if info["role"] == "master":
        return "state=online" in info.get("slave0", "") and (not synchronous or info.get("sync_accepts_writes") == "1")
    return info["master_link_status"] == "up" and (not synchronous or info.get("in_sync") == "1")


@pytest.mark.parametrize("synchronous", [False, True], ids=["asynchronous", "synchronous"])
@pytest.mark.parametrize("declared", [False, True], ids=["by_hand", "declared"])
def test_no_write_and_no_definition_is_lost(options, declared, synchronous):
    old = options.old or options.server
    settings = {"appendonly": "yes", "repl_diskless_sync_delay": 0, "target_sync_replicas": int(synchronous)}
    if declared:
        cluster = ShapedCluster(old, 3, 1, cluster_node_timeout=5000, **settings)
        for _ in range(6):
            cluster.add()
        cluster.wait_for("done")
    else:
        cluster = Cluster(old, node_timeout_ms=5000, **settings)
        cluster.create()
    servers = cluster.servers

    def wait_until_all_are_ready():
        eventually(lambda: all(is_ready(server, synchronous) for server in servers), 120, "all nodes are ready")

    wait_until_all_are_ready()
    primary = next(server for server in servers if server.info("replication")["role"] == "master")
    for command in ("FT.CREATE kept SCHEMA n NUMERIC", "FT.CREATE gone SCHEMA n NUMERIC", "FT.DROPINDEX gone"):
        primary.call(*command.split())

    client, acknowledged = ClusterClient([server.port for server in servers], patience_s=120), []
    with Writer(new_documents(client, acknowledged), 0.002) as writer:
        for server in servers:
            equal(server.terminate(), 0)
            server.binary = options.server
            server.start()
            wait_until_all_are_ready()
            writer.wait_for_writes(101, 120)
    equal(writer.error, None)
    equal([number for number in acknowledged if client("HGET", f"doc:{number}", "n") != b"%d" % number], [], "lost writes")
    equal([server.call("FT._LIST") for server in servers], [[b"kept"]] * len(servers))
    assert servers[0].call("FT.SEARCH", "kept", "*", "LIMIT", 0, 0)[0] >= len(acknowledged)
    print(f"0 of {len(acknowledged)} acknowledged writes were lost")
