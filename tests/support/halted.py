"""A transaction across shards that stops halfway, with its locks held."""

from .cluster import node_id
from .proxy_port import KEYS, ProxiedShards, connect
from .scenario import equal
from .wait import eventually


def wait_for_field(server, field, value):
    eventually(lambda: server.info()[field] == str(value), 60, f"{field} of {server} is {value}")


def execute(client, *commands):
    return client.pipeline([("MULTI",), *commands, ("EXEC",)])[-1]


class Halted:
    """Three shards, in the order in which they are locked. A transaction stops before the last, until `go_on`."""

    def __init__(self, binary, **options):
        self.cluster = ProxiedShards(binary, node_timeout_ms=120_000, **options)
        self.servers, self.keys = zip(*sorted(zip(self.cluster.servers, KEYS), key=lambda pair: pair[0].call("CLUSTER", "MYSHARDID")))
        self.ids = [node_id(server) for server in self.servers]
        self.client, self.pause = connect(self.servers[2]), self.servers[2].client()

    def begin(self, *command):
        for server in self.servers:
            wait_for_field(server, "proxy_open_transactions", 0)
        self.pause.ok("CLUSTER", "TXN", "PAUSE")
        self.client.send(*command)
        wait_for_field(self.servers[2], "proxy_open_transactions", 3)  # the pause has two locks

    def begin_mset(self, value):
        self.begin("MSET", *(word for key in self.keys for word in (key, value)))

    def go_on(self):
        equal(self.pause("CLUSTER", "TXN", "RESUME"), 1)
        return self.client.read()
