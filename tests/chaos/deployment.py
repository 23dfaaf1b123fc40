"""The nodes of a run and what an operator does with them, for each shape: a cluster, a failover group, and one primary with its replicas.

A shard is a fixed list of nodes, except with a declared shape (declared.py). Roles change, also by surprise on a busy machine, so they are always read from the nodes.
"""

import string

from support.cluster import parse_nodes
from support.resp import ReplyError
from support.slots import SLOTS, key_slot
from support.wait import TimedOut

from .history import Term
from .node import NOT_YET, PATIENCE_S, Node, wait_for


def agreed_part(entries):
    """The part of CLUSTER NODES that must be the same on all nodes."""
    return frozenset((entry.id, entry.primary_id, entry.range_text(), entry.config_epoch if entry.ranges else None) for entry in entries)


class Deployment:
    def __init__(self, setup, logs, network):
        self.setup, self.network = setup, network
        self.moves_keys = False  # the test has marked a slot as migrating
        places = iter(network.hosts if network else ())
        # The peer begins as the primary of the first shard and as a replica in the second.
        peers = {(0, 0), (1, 1)} if setup.peer else ()
        self.shards = [
            [
                Node(f"{string.ascii_lowercase[shard]}{member}", setup, logs, next(places, None), (shard, member) in peers)
                for member in range(1 + setup.replicas)
            ]
            for shard in range(setup.shards)
        ]
        self.nodes = [node for shard in self.shards for node in shard]
        self.nodes += [Node(f"spare{number}", setup, logs, next(places, None)) for number in range(setup.spares)]

    def start(self):
        for node in self.nodes:
            node.launch()
        for node in self.nodes:
            node.wait_until_ready()
        self._join()
        self.settle()

    def shard_of(self, node):
        return next(shard for shard in self.shards if node in shard)

    def siblings(self, node):
        return [other for other in self.shard_of(node) if other is not node]

    def primary(self, shard):
        def only_primary():
            primaries = [node for node in shard if node.running() and node.is_primary()]
            return len(primaries) == 1 and primaries[0]

        return wait_for(only_primary, f"the shard of {shard[0]} has one primary")

    def replicas(self, shard):
        return self.siblings(self.primary(shard))

    def restart(self, node):
        node.start()

    def settle(self):
        """Waits until all nodes agree on their roles and every replica has what its primary had a moment ago."""
        self._wait_until_well(self._disorder)
        for shard in self.shards:
            self.wait_for_replicas(shard)

    def _wait_until_well(self, trouble):
        last = None

        def well():
            nonlocal last
            for node in self.nodes:
                assert node.running(), f"{node} has ended by itself with {node.process.returncode}"
            try:
                last = trouble()
            except NOT_YET as error:
                last = repr(error)
            return last is None

        try:
            wait_for(well, "", interval_s=0.1)
        except TimedOut:
            raise AssertionError(f"the nodes do not recover within {PATIENCE_S} s: {last}") from None

    def _disorder(self):
        """What is not yet in order, or None."""
        for node in self.nodes:
            if node.info("server").get("not_ready_because", "").startswith("catching up"):
                return f"{node} is catching up with the shared settings"
        for shard in self.shards:
            infos = {node: node.info("replication") for node in shard}
            primaries = [node for node in shard if infos[node]["role"] == "master"]
            if len(primaries) != 1:
                return f"the shard of {shard[0]} has {len(primaries)} primaries"
            primary = primaries[0]
            if infos[primary].get("master_failover_state", "no-failover") != "no-failover":
                return f"{primary} is in a failover"
            for replica in self.siblings(primary):
                info = infos[replica]
                if (int(info["master_port"]), info["master_link_status"]) != (primary.port, "up"):
                    return f"{replica} does not follow {primary}"
                if info["master_replid"] != infos[primary]["master_replid"]:
                    return f"{replica} has another replication id than {primary}"
                if self.setup.synchronous and info.get("in_sync") != "1":
                    return f"{replica} is not in the in-sync set"
            if self.setup.synchronous and infos[primary].get("sync_accepts_writes") != "1":
                return f"{primary} refuses writes"
        return None

    def _request_failover(self, replica, *command):
        """A manual failover gives up after five seconds, so it is requested again."""
        for _ in range(4):
            try:
                replica.call(*command)
                return wait_for(replica.is_primary, "", timeout_s=6)
            except (TimedOut, ReplyError):
                if replica.is_primary():
                    return None
                self.settle()
        raise AssertionError(f"{replica} does not take over")

    def replace_dead_primary(self, dead):
        return wait_for(lambda: next(filter(Node.is_primary, self.siblings(dead)), None), f"a replica of {dead} is elected")

    def wait_for_replicas(self, shard):
        primary = self.primary(shard)
        goal = int(primary.info("replication")["master_repl_offset"])
        for replica in self.siblings(primary):
            wait_for(lambda: int(replica.info("replication")["master_repl_offset"]) >= goal, f"{replica} catches up", interval_s=0.02)

    def describe(self):
        """The state of every node, for a failure report."""
        lines = []
        for node in self.nodes:
            try:
                node.cont()
                lines.append(f"{node} at {node.address}: {self._describe(node)}")
            except NOT_YET as error:
                lines.append(f"{node} at {node.address}: {error!r}")
        return "\n".join(lines)

    def _describe(self, node):
        info = node.info("replication")
        return " ".join(
            f"{name}={info[name]}" for name in ("role", "master_port", "master_link_status", "master_repl_offset") if name in info
        )


class Standalone(Deployment):
    """No node decides anything here: this class does what Sentinel would."""

    def _join(self):
        self._make_primary(self.nodes[0])

    def _make_primary(self, primary):
        self._primary = primary
        primary.call("REPLICAOF", "NO", "ONE")
        for node in self.siblings(primary):
            if node.running():
                wait_for(lambda: node.call("REPLICAOF", primary.host, primary.port), f"{node} accepts REPLICAOF")

    def owner(self, slot):
        return self._primary

    def restart(self, node):
        node.start(replicaof=None if node is self._primary else [self._primary.host, self._primary.port])

    def promote(self, replica):
        self._primary.call("FAILOVER", "TO", replica.host, replica.port)
        wait_for(lambda: replica.is_primary() and not self._primary.is_primary(), f"{replica} takes over")
        wait_for(lambda: self._primary.info("replication")["master_failover_state"] == "no-failover", "the failover ends")
        self._make_primary(replica)

    def replace_dead_primary(self, dead):
        replicas = self.siblings(dead)
        for replica in replicas:
            wait_for(lambda: replica.info("replication")["master_link_status"] == "down", f"{replica} has read all that {dead} sent")
        self._make_primary(max(replicas, key=lambda replica: int(replica.info("replication")["slave_repl_offset"])))

    def rejoin(self, node):
        """Nothing is left to do: `restart` has configured the node's primary."""


class Group(Deployment):
    """The members do everything themselves."""

    def start(self):
        for node in self.nodes:
            node.options |= {"failover-group": "chaos", "failover-group-members": [member.address for member in self.nodes]}
        super().start()

    def _join(self):
        """The options say it all."""

    def rejoin(self, node):
        """A member without files finds the others by itself."""

    def owner(self, slot):
        return self.primary(self.nodes)

    def promote(self, replica):
        self._request_failover(replica, "FAILOVER", "TO", replica.host, replica.port)

    def _disorder(self):
        if disorder := super()._disorder():
            return disorder
        for node in self.nodes:
            info = node.info("cluster")
            healthy = sum("health=up,votes=1" in line for line in info.values())
            if info["failover_group_state"] != "ok" or {healthy, int(info["failover_group_voters"])} != {len(self.nodes)}:
                return f"{node} does not see all members as healthy voters"
        return None

    def _describe(self, node):
        return "\n    ".join([super()._describe(node), *(f"{name}:{value}" for name, value in node.info("cluster").items())])


class Cluster(Deployment):
    def _join(self):
        for number, (primary, *_) in enumerate(self.shards):
            primary.call("CLUSTER", "ADDSLOTSRANGE", number * SLOTS // len(self.shards), (number + 1) * SLOTS // len(self.shards) - 1)
            primary.call("CLUSTER", "SET-CONFIG-EPOCH", number + 1)
        for node in self.nodes[1:]:
            self._meet(node)
        for primary, *replicas in self.shards:
            for replica in replicas:
                self._replicate(replica, primary)

    def _meet(self, node):
        for other in self.nodes:
            if other is not node:
                node.call("CLUSTER", "MEET", other.host, other.port)

    def _replicate(self, replica, primary):
        wait_for(lambda: replica.call("CLUSTER", "REPLICATE", primary.id()), f"{replica} knows {primary}")

    def view(self, node):
        """CLUSTER NODES by id. Valkey may append fields to an address, which the parser accepts."""
        return parse_nodes(node.call("CLUSTER", "NODES"))

    def myself(self, node):
        return next(entry for entry in self.view(node).values() if "myself" in entry.flags)

    def term(self, primary):
        return Term(primary, self.myself(primary).config_epoch)

    def terms(self):
        return [self.term(self.primary(shard)) for shard in self.shards]

    def owns(self, node, slot):
        return any(first <= slot <= last for first, last in self.myself(node).ranges)

    def owns_key(self, node, key):
        return self.owns(node, key_slot(key))

    def owner_of_key(self, key):
        return self.owner(key_slot(key))

    def owner(self, slot):
        def only_owner():
            owners = [node for node in self.nodes if self.owns(node, slot)]
            return len(owners) == 1 and owners[0]

        return wait_for(only_owner, f"slot {slot} has one owner")

    def promote(self, replica):
        self._request_failover(replica, "CLUSTER", "FAILOVER")

    def rejoin(self, node):
        """For a running node that has lost its files, and with them its id."""
        primary = self.primary(self.siblings(node))
        ids = {wait_for(other.id, f"{other} answers") for other in self.nodes}
        for other in self.nodes:
            for gone in [id for id, entry in self.view(other).items() if id not in ids and "handshake" not in entry.flags]:
                wait_for(lambda: gone not in self.view(other) or other.call("CLUSTER", "FORGET", gone), f"{other} forgets {gone}")
        self._meet(node)
        self._replicate(node, primary)

    def _disorder(self):
        if disorder := super()._disorder():
            return disorder
        views = set()
        for node in self.nodes:
            entries = self.view(node).values()
            if len(entries) != len(self.nodes) or any({"fail", "fail?", "handshake", "noaddr"} & set(entry.flags) for entry in entries):
                return f"{node} does not see all nodes as healthy"
            info = node.call("CLUSTER", "INFO").decode().split()
            if "cluster_state:ok" not in info:
                return f"the cluster is down for {node}"
            if self.setup.all_voters and not {"cluster_voters:all", f"cluster_voters_count:{len(self.nodes)}"} <= set(info):
                return f"{node} does not count all nodes as voters"
            views.add(agreed_part(entries))
        return None if len(views) == 1 else "the nodes disagree about slots, roles or epochs"

    def _describe(self, node):
        lines = node.call("CLUSTER", "NODES").decode().splitlines()
        return "\n    ".join([super()._describe(node), *sorted(lines)])
