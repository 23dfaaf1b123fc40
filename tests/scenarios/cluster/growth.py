"""A cluster grows and shrinks by one redis-cli after the other, with no pause in between: new primaries that get slots with keys, a
replica for them, nodes that are removed as soon as they were added. Every command must succeed, and every key stay.

`rounds` and `nodes` choose how often and in how large a cluster; `count` goes on after failures and reports at the end how
often each was seen."""

import collections
import itertools
import re

import pytest

from support.cluster import Cluster, info_of, node_id, nodes_seen_by
from support.cluster_client import ClusterClient
from support.process import Server, end_all, run
from support.scenario import equal
from support.slots import key_slot
from support.wait import eventually

pytestmark = pytest.mark.long_form(30, rounds=100, nodes=[3, 30])
SETTINGS = {
    "rounds": 2,  # of each kind
    "nodes": [3],  # members from the start, for one cluster after the other
    "count": False,  # go on after failures and count them by their text
}

NODE_TIMEOUT_MS = 15000  # the default, on which the waits of a node that joins depend
MOVED = 5  # slots at a time
KEYS = 300
COMPLAINT = re.compile(r"^.*(\[ERR\]|\*\*\*|ERR |CLUSTERDOWN|Could not|not known).*$", re.MULTILINE)


class Refused(AssertionError):
    """A redis-cli command that failed."""


def redis_cli(*arguments):
    """`redis-cli --cluster`; it ends with 0 after some failures too."""
    try:
        output = run(["redis-cli", "--cluster", *arguments], timeout_s=300)
    except AssertionError as error:
        output = str(error)
        raise Refused(f"{arguments[0]}: {complaint_in(output) or output}") from error
    if found := complaint_in(output):
        raise Refused(f"{arguments[0]}: {found}")
    return output


def complaint_in(output):
    found = COMPLAINT.search(output)
    return (
        found and re.sub(r"\033\[[\d;]*m|[0-9a-f]{40}|\d+(\.\d+){3}:\d+|\d+", lambda m: "" if m[0][0] == "\033" else "#", found[0]).strip()
    )


class Growth:
    def __init__(self, options, nodes):
        self.binary = options.server
        self.cluster = Cluster(options.server, nodes, NODE_TIMEOUT_MS, appendonly="no", repl_diskless_sync_delay=0)
        self.cluster.create(replicas=0)
        self.members = list(self.cluster.servers)
        self.client = ClusterClient([server.port for server in self.members])
        # A reshard takes the lowest slots of a node first: some of the keys are there.
        low = next(tag for tag in map(str, itertools.count()) if key_slot(tag) < MOVED)
        self.keys = [f"{{{low}}}{i}" for i in range(KEYS)] + [f"any{i}" for i in range(KEYS)]
        for key in self.keys:
            equal(self.client("SET", key, key), b"OK")

    def newcomer(self):
        server = Server(
            self.binary, cluster_enabled="yes", cluster_node_timeout=NODE_TIMEOUT_MS, appendonly="no", repl_diskless_sync_delay=0
        )  # fmt: skip
        return server.start()

    def check_keys(self):
        for key in self.keys:
            equal(self.client("GET", key), key.encode(), key)

    def slots_of(self, server):
        return nodes_seen_by(server)[node_id(server)].slots

    def reshard(self, source, target):
        redis_cli("reshard", self.members[-1].address, "--cluster-from", node_id(source), "--cluster-to", node_id(target),
                  "--cluster-slots", MOVED, "--cluster-yes")  # fmt: skip

    def known_by_nobody(self, server):
        id = node_id(server)
        for member in self.members:
            equal(id in nodes_seen_by(member), False, f"{member} knows the removed {server}")

    # ---- one round of each kind; what it adds it removes
    def grow_and_shrink(self):
        first, entrance = self.members[0], self.members[-1]
        primary, replica = self.newcomer(), self.newcomer()
        redis_cli("add-node", primary.address, entrance.address)
        self.reshard(first, primary)
        redis_cli("add-node", replica.address, entrance.address, "--cluster-slave", "--cluster-master-id", node_id(primary))
        equal(self.slots_of(primary), MOVED)
        equal(nodes_seen_by(replica)[node_id(replica)].primary_id, node_id(primary))
        self.check_keys()
        redis_cli("del-node", entrance.address, node_id(replica))
        self.known_by_nobody(replica)
        self.reshard(primary, first)
        redis_cli("del-node", entrance.address, node_id(primary))
        self.known_by_nobody(primary)
        return primary, replica

    def add_and_remove(self):
        entrance = self.members[0]
        server = self.newcomer()
        redis_cli("add-node", server.address, entrance.address)
        redis_cli("del-node", entrance.address, node_id(server))
        self.known_by_nobody(server)
        return (server,)

    def add_and_rebalance(self):
        entrance = self.members[0]
        server = self.newcomer()
        redis_cli("add-node", server.address, entrance.address)
        few = 0.0007 * len(self.members)  # about ten slots
        redis_cli("rebalance", entrance.address, "--cluster-use-empty-masters", "--cluster-weight", f"{node_id(server)}={few:f}")
        assert self.slots_of(server) > 0, "rebalance moved nothing"
        self.check_keys()
        redis_cli("rebalance", entrance.address, "--cluster-weight", f"{node_id(server)}=0")
        redis_cli("del-node", entrance.address, node_id(server))
        self.known_by_nobody(server)
        return (server,)

    ROUNDS = (grow_and_shrink, add_and_remove, add_and_rebalance)


def test_a_new_cluster_serves_at_once(options):
    cluster = Cluster(options.server, 3, NODE_TIMEOUT_MS, appendonly="no")
    redis_cli("create", *[server.address for server in cluster.servers], "--cluster-yes")
    for server in cluster.servers:
        with server.client() as client:
            reply = client("SET", "key", "value")
            assert reply == b"OK" or reply.code == "MOVED", f"{server}: {reply}"


def test_who_loads_tells_of_the_cluster(options):
    """redis-cli queries a node that has just given its last slot away and is loading its new primary's RDB."""
    server = Server(options.server, cluster_enabled="yes", enable_debug_command="yes").start()
    server.call("DEBUG", "POPULATE", 3000)
    id = node_id(server)
    server.call("SAVE")
    server.kill()
    server.options["key-load-delay"] = 10_000  # microseconds
    server.launch()

    def loads():
        with server.client() as client:
            return client("DBSIZE").code == "LOADING"

    eventually(loads, 60, "it loads", ignore=(OSError,))
    equal(node_id(server), id)
    equal(list(nodes_seen_by(server)), [id])
    equal(info_of(server)["cluster_known_nodes"], "1")
    equal(loads(), True)


@pytest.mark.extended
def test_without_a_pause(options):
    failures = collections.Counter()
    for nodes in options.nodes:
        growth = None
        for number in range(options.rounds):
            for kind in Growth.ROUNDS:
                growth = growth or Growth(options, nodes)
                try:
                    removed = kind(growth)
                except Refused as refused:
                    if not options.count:
                        raise
                    failures[f"{nodes} nodes, {kind.__name__}: {refused}"] += 1
                    end_all()
                    growth = None
                    continue
                for server in removed:
                    server.kill()
            if options.rounds > 10 and number % 10 == 9:
                print(f"    {nodes} nodes: {number + 1} rounds, {failures.total()} failures so far", flush=True)
        end_all()
    for text, count in failures.most_common():
        print(f"    {count:4} of {options.rounds} rounds: {text}", flush=True)
    equal(failures.total(), 0, "rounds that failed")
