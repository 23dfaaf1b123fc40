"""Slots that are used together move onto one shard: by a declared shape, or by `tessera-cluster colocate`."""

import itertools
import re
from pathlib import Path

import pytest

from support.certificates import Authority
from support.cluster_tool import tool
from support.ports import free_port
from support.proxy_port import KEYS, ProxiedShards, connect
from support.queue_load import queue_load
from support.scenario import ROOT, contains, equal
from support.shaped_cluster import ShapedCluster
from support.shards import owner_seen_by
from support.slots import key_slot
from support.wait import eventually

pytestmark = pytest.mark.extended
# At the ends of three equal ranges, where growth takes its slots.
EDGES = [next(key for key in map("q{}".format, itertools.count()) if abs(key_slot(key) - slot) < 20) for slot in (30, 5430, 5500, 16350)]


def owners_of(keys, server):
    return {owner_seen_by(server, key_slot(key)) for key in keys}


def gatherings(cluster):
    return sum(server.log().count("to join slots that are used together") for server in cluster.servers)


def allow_imports(cluster, allowed):
    for server in cluster.servers:
        server.call("ACL", "SETUSER", "default", "+@all" if allowed else "-cluster|syncslots")


def documented_node_user():
    rules = re.findall(r"^    user (node on .*)", Path(ROOT, "docs/guides/users.md").read_text(), re.MULTILINE)[0].split()
    return {"user": rules, "masteruser": "node", "masterauth": "secret-of-node", "requirepass": "pw"}


@pytest.mark.release
def test_a_shape_joins_slots_and_keeps_them_together(options):
    authority = Authority()
    tls = authority.client(authority.issue("client"))
    cluster = ShapedCluster(options.server, 3, 0, tls, cluster_node_timeout=15_000, **documented_node_user(), **authority.server_options())
    first, *_, spare = [cluster.add(proxy_port=free_port()) for _ in range(4)]
    cluster.wait_for("done")
    before = cluster.owners()
    client = connect(spare, tls=tls)
    client.ok("AUTH", "pw")
    with queue_load(client, EDGES):
        eventually(lambda: len(owners_of(EDGES, first)) == 1, 60, "the slots are together")
    cluster.wait_for("done")
    assert {slot for slot, owner in cluster.owners().items() if owner != before[slot]} < set(map(key_slot, EDGES))

    # Only the files know the group after this.
    for server in cluster.servers:
        server.terminate()
    for server in cluster.servers:
        server.start()
    cluster.wait_for("done")
    home, steps = owners_of(EDGES, first), gatherings(cluster)
    first.call("CONFIG", "SET", "cluster-shards", 4)
    cluster.wait_for("done", shape=(4, 0))
    equal((owners_of(EDGES, first), gatherings(cluster)), (home, steps))

    owner = next(server for server in cluster.servers if server.port in cluster.owners()[key_slot(EDGES[0])])
    cluster.drain(owner)
    equal(len(owners_of(EDGES, owner)), 1)


@pytest.mark.release
def test_one_node_switches_it_off_and_a_failed_move_is_repeated_later(options):
    cluster = ShapedCluster(options.server, 2, 0, cluster_node_timeout=15_000)
    entry, other = cluster.add(proxy_port=free_port()), cluster.add(cluster_colocate_slots="no")
    cluster.wait_for("done")
    with queue_load(connect(entry), EDGES):
        eventually(lambda: "Advice" in tool(options.server, "status", entry.address), 120, interval_s=1)
    cluster.wait_for("done")
    equal(gatherings(cluster), 0)
    allow_imports(cluster, False)
    other.call("CONFIG", "SET", "cluster-colocate-slots", "yes")
    eventually(lambda: gatherings(cluster) > 0 and "automatic=1" in entry.info()["cluster_slots_used_together"], 60)
    tool(options.server, "colocate", entry.address, says="by itself")
    cluster.wait_for("done")
    allow_imports(cluster, True)
    eventually(lambda: len(owners_of(EDGES, entry)) == 1, 120, "the slots are together", interval_s=0.2)


@pytest.mark.release
def test_status_advises_and_one_command_moves_the_slots(options):
    cluster = ProxiedShards(options.server)
    replica, address = cluster.add_replica(cluster.third), cluster.source.address
    tool(options.server, "colocate", address, says="No slots need to move")
    tool(options.server, "colocate", f"127.0.0.1:{replica.options['proxy-port']}", exit_code=1, says="data port")
    with queue_load(connect(replica), KEYS):
        eventually(lambda: "Advice  Moving 2 slots" in tool(options.server, "status", address), 120, interval_s=1)
        replica.call("CONFIG", "SET", "cluster-colocate-max-imbalance", 0)
        tool(options.server, "colocate", address, exit_code=1, says="no shard can take 1 group")
        replica.call("CONFIG", "SET", "cluster-colocate-max-imbalance", 1)
        allow_imports(cluster, False)
        tool(options.server, "colocate", address, exit_code=1, says="the migration has failed")
        allow_imports(cluster, True)
        contains(tool(options.server, "colocate", address), "Moved 2 slots")
    equal(len(owners_of(KEYS, cluster.source)), 1)
    assert "Advice" not in tool(options.server, "status", address)
