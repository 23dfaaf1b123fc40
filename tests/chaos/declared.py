"""A cluster with a declared shape. The plan decides which nodes form a shard, so that is read again whenever the nodes settle."""

from support.shaped_cluster import parse_plan

from .deployment import Cluster
from .node import wait_for


class Declared(Cluster):
    def __init__(self, setup, logs, network):
        super().__init__(setup, logs, network)
        self.shape = (setup.shards, setup.replicas)
        for number, node in enumerate(self.nodes, 1):
            node.name = f"node-{number}"
            node.options |= {
                "cluster-shards": setup.shards,
                "cluster-replicas-per-shard": setup.replicas,
                "cluster-seeds": [seed.address for seed in self.nodes[:3]],
                "cluster-announce-human-nodename": node.name,
                "cluster-join-secret": "chaos",
                "cluster-colocate-slots": "no",  # events rely on the owners that they have read, and the bank must cross shards
                "availability-zone": f"zone-{number % setup.zones}" if setup.zones else None,
            }

    def _join(self):
        """The options say it all."""

    def rejoin(self, node):
        """A node without files finds the others by itself."""

    def shard_of(self, node):
        return next((shard for shard in self.shards if node in shard), [node])

    def plan(self, node):
        return parse_plan(node.call("CLUSTER", "PLAN"))

    def shapes_that_fit(self):
        """Those with enough nodes, enough replicas to accept writes, and enough shards to elect."""
        fewest_replicas = max(1, self.setup.min_sync_replicas or 0)
        return [(shards, replicas) for shards in (3, 4, 5) for replicas in (1, 2)
                if replicas >= fewest_replicas and shards * (1 + replicas) <= len(self.nodes)]  # fmt: skip

    def declare(self, shape, node):
        """Returns when all nodes know the shape, so that no lost volume can take it along."""
        self.shape = shape
        node.configure(cluster_shards=shape[0], cluster_replicas_per_shard=shape[1])
        for other in self.nodes:
            wait_for(lambda: not other.running() or self._shape_in(self.plan(other)) == shape, f"{other} knows the shape")

    @staticmethod
    def _shape_in(plan):
        return plan["shards"], plan["replicas-per-shard"]

    def replace_dead_primary(self, dead):
        """The plan may have changed the shards since they were read."""

        def all_slots_are_served():
            entries = self.view(next(node for node in self.nodes if node is not dead and node.running())).values()
            return not any(entry.port == dead.port and entry.ranges for entry in entries)

        wait_for(all_slots_are_served, f"a replica of {dead} is elected")

    def _disorder(self):
        for node in self.nodes:
            plan = self.plan(node)
            waits_for_test = self.moves_keys and "marked as migrating" in plan["detail"]
            if not (plan["state"] == "done" or waits_for_test) or self._shape_in(plan) != self.shape:
                return f"the plan of {node} for {self._shape_in(plan)} is {plan['state']}: {plan['detail']}"
        by_port = {node.port: node for node in self.nodes}
        entries = sorted(self.view(self.nodes[0]).values(), key=lambda entry: entry.port)
        if len(entries) != len(self.nodes) or {entry.port for entry in entries} != set(by_port):
            return f"{self.nodes[0]} knows other nodes than those that run"
        self.shards = [
            [by_port[entry.port] for entry in entries if owner.id in (entry.id, entry.primary_id)] for owner in entries if owner.ranges
        ]
        if [len(shard) for shard in self.shards] != [1 + self.shape[1]] * self.shape[0]:
            return f"the plan is done, but the shards are {[list(map(str, shard)) for shard in self.shards]}"
        return super()._disorder()

    def _describe(self, node):
        plan = self.plan(node)
        return f"{plan['state']}, {plan['detail']}; {super()._describe(node)}"
