"""Servers with a declared shape, and functions that inspect their state."""

import glob
import os
import shutil

from .cluster import NODE_TIMEOUT_MS, parse_nodes
from .ports import free_port
from .process import Server
from .resp import Client, Error, ReplyError
from .wait import TimedOut, eventually


def as_dict(pairs):
    return {name.decode(): value.decode() if isinstance(value, bytes) else value for name, value in zip(pairs[::2], pairs[1::2])}


def parse_plan(reply):
    plan = as_dict(reply)
    return {**plan, "nodes": [as_dict(node) for node in plan["nodes"]]}


class ShapedCluster:
    """The servers are named node-1, node-2 and so on. The first two are the seeds. With `tls`, a client's SSL context, they have
    TLS ports only."""

    def __init__(self, binary, shards, replicas, tls=None, **options):
        self.binary = binary
        self.tls = tls
        self.password = options.get("requirepass")
        self.servers = []
        self._seed_ports = [free_port(), free_port()]
        self.options = {
            "cluster_enabled": "yes",
            "cluster_node_timeout": NODE_TIMEOUT_MS,
            "cluster_shards": shards,
            "cluster_replicas_per_shard": replicas,
            "cluster_seeds": [f"127.0.0.1:{port}" for port in self._seed_ports],
            "appendonly": "yes",
            "repl_diskless_sync_delay": 0,
            **options,
        }

    def add(self, **options):
        index = len(self.servers)
        port = self._seed_ports[index] if index < len(self._seed_ports) else free_port()
        server = Server(self.binary, port=port, **{"cluster_announce_human_nodename": f"node-{index + 1}", **self.options, **options})
        if self.tls:
            server.options.update({"port": 0, "tls-port": port, "tls-cluster": "yes", "tls-replication": "yes"})
        server.client = lambda **more: self._connect(port, **more)
        self.servers.append(server)
        return server.start()

    def _connect(self, port, **options):
        client = Client(port, tls=self.tls, **options)
        if self.password:
            client.ok("AUTH", self.password)
        return client

    def running(self):
        return [server for server in self.servers if server.running()]

    def plan(self, server=None):
        return parse_plan((server or self.running()[0]).call("CLUSTER", "PLAN"))

    def nodes(self, server=None):
        return parse_nodes((server or self.running()[0]).call("CLUSTER", "NODES"))

    def roles(self):
        """By the number in the server's name."""
        return {int(node["name"][5:].split(":")[0]): node["role"] for node in self.plan()["nodes"]}

    def owners(self):
        """The shard of each slot, as the set of its nodes' ports."""
        nodes = self.nodes().values()
        shards = [frozenset(n.port for n in nodes if primary.id in (n.id, n.primary_id)) for primary in nodes]
        return {slot: shard for node, shard in zip(nodes, shards) for first, last in node.ranges for slot in range(first, last + 1)}

    def primaries(self):
        ports = {node.port for node in self.nodes().values() if node.ranges}
        return [server for server in self.servers if server.port in ports]

    def wait_for(self, state, detail="", shape=None, servers=None, known=None):
        """Waits until all servers show this plan, and know `known` nodes. By default those are the running ones."""
        servers = servers or self.running()

        def shown():
            return all(
                plan["state"] == state
                and detail in plan["detail"]
                and shape in (None, (plan["shards"], plan["replicas-per-shard"]))
                and len(plan["nodes"]) == (known or len(servers))
                and (state != "done" or b"cluster_state:ok" in server.call("CLUSTER", "INFO"))
                for server in servers
                for plan in [self.plan(server)]
            )

        try:
            eventually(shown, 120, f"the plan is {state} {detail}", interval_s=0.2, ignore=(OSError, ReplyError))
        except TimedOut as error:
            raise TimedOut("\n".join([str(error), *(f"{server}: {self.plan(server)}" for server in servers)])) from error

    def drain(self, *servers):
        def drained():
            replies = [server.client()("CLUSTER", "DRAIN") for server in servers]
            refused = [reply for reply in replies if isinstance(reply, Error) and reply.code != "TRYAGAIN"]
            assert not refused, refused
            return all(reply == b"DRAINED" for reply in replies)

        eventually(drained, 120, "the nodes are drained", interval_s=0.2)

    @staticmethod
    def lose_volume(server):
        server.kill()
        shutil.rmtree(server.path("appendonlydir"))
        for path in glob.glob(server.path("nodes.conf*")) + glob.glob(server.path("*.rdb")):
            os.remove(path)
