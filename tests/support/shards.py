"""A small cluster with a known layout, for tests that move the slot of the keys `{b}...` between two shards."""

from .cluster import NODE_TIMEOUT_MS, Cluster, node_id, nodes_seen_by
from .scenario import equal
from .slots import SLOTS, key_slot
from .wait import eventually

SLOT = key_slot("b")


def last_migration(server):
    flat = server.call("CLUSTER", "GETSLOTMIGRATIONS")[0]
    return {name.decode(): value for name, value in zip(flat[::2], flat[1::2])}


def ended_migration(server):
    """Waits for the end of the server's latest migration, and returns its state and message."""
    eventually(lambda: last_migration(server)["state"] in (b"success", b"failed", b"cancelled"), 60, "the migration ends")
    job = last_migration(server)
    return job["state"].decode(), job["message"].decode()


def marks(server):
    return nodes_seen_by(server)[node_id(server)].moving


def owner_seen_by(server, slot=SLOT):
    return next((id for id, node in nodes_seen_by(server).items() if any(a <= slot <= b for a, b in node.ranges)), None)


def keys_in_slot(server):
    return server.call("CLUSTER", "COUNTKEYSINSLOT", SLOT)


def cut_replication(replica):
    """The replica stays on the cluster bus, but cannot log in to its primary."""
    replica.call("CONFIG", "SET", "masterauth", "wrong")
    replica.call("CLIENT", "KILL", "TYPE", "master")
    eventually(lambda: replica.info("replication")["master_link_status"] == "down", 30, "the link is down")


def restore_replication(replica):
    replica.call("CONFIG", "SET", "masterauth", "")


class Shards(Cluster):
    """Three primaries without replicas. `source` owns SLOT."""

    def __init__(self, binary, source=None, target=None, node_timeout_ms=NODE_TIMEOUT_MS, **options):
        options = {"repl_diskless_sync_delay": 0, "repl_ping_replica_period": 1, "cluster_replica_validity_factor": 100, **options}
        super().__init__([source or binary, target or binary, binary], 3, node_timeout_ms, **options)
        self.binary = binary
        self.source, self.target, self.third = self.servers
        for index, server in enumerate(self.servers):
            server.call("CLUSTER", "SET-CONFIG-EPOCH", index + 1)
            server.call("CLUSTER", "ADDSLOTSRANGE", index * SLOTS // 3, (index + 1) * SLOTS // 3 - 1)
        for server in self.servers[1:]:
            server.call("CLUSTER", "MEET", self.source.host, self.source.port)
        self.wait_until_agreed()
        self.wait_for_internal_secrets()

    def add_replica(self, primary, binary=None):
        replica = self.add_server(binary or self.binary)
        for server in self.running()[:-1]:
            replica.call("CLUSTER", "MEET", server.host, server.port)
        id = node_id(primary)
        eventually(lambda: id in nodes_seen_by(replica), 60, "the replica knows its primary")
        replica.call("CLUSTER", "REPLICATE", id)
        self.wait_until_agreed()
        self.wait_until_replicas_online()
        return replica

    def begin_move(self):
        self.source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", node_id(self.target))

    def move(self):
        self.begin_move()
        equal(ended_migration(self.source), ("success", ""))

    def open_slot(self):
        self.target.call("CLUSTER", "SETSLOT", SLOT, "IMPORTING", node_id(self.source))
        self.source.call("CLUSTER", "SETSLOT", SLOT, "MIGRATING", node_id(self.target))

    def migrate(self, *keys, database=0):
        with self.source.client() as client:
            client.ok("SELECT", database)
            equal(client("MIGRATE", self.target.host, self.target.port, "", database, 20_000, "KEYS", *keys), b"OK")

    def close_slot(self):
        for server in (self.target, self.source):
            server.call("CLUSTER", "SETSLOT", SLOT, "NODE", node_id(self.target))

    def fail_over(self, primary, *replicas):
        """Kills the primary, and returns the replica that all nodes accept in its place."""
        old_id = node_id(primary)
        primary.kill()
        winner = eventually(lambda: next((r for r in replicas if r.info("replication")["role"] == "master"), None), 90, "an election")
        for server in self.running():
            eventually(lambda: not nodes_seen_by(server)[old_id].ranges and b"cluster_state:ok" in server.call("CLUSTER", "INFO"), 60,
                       f"{server} knows the winner")  # fmt: skip
        if primary is self.source:
            self.source = winner
        if primary is self.target:
            self.target = winner
        return winner
