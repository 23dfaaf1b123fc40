"""A cluster whose nodes have a proxy-port."""

import itertools

from .ports import free_port
from .resp import Client, frame_value
from .shards import Shards
from .slots import SLOTS, key_slot
from .wait import eventually

# One key for each of the three shards. The first is in the slot that Shards moves.
KEYS = ["b", *(next(key for key in map("k{}".format, itertools.count()) if key_slot(key) * 3 // SLOTS == third) for third in (1, 2))]


def connect(server, **options):
    return Client(server.options["proxy-port"], server.host, **{"timeout_s": 60, **options})


def next_message(client):
    return frame_value(client.read_any_frame())


def wait_for_links(servers):
    """Each node then reaches all others, so that counts are complete and no subscriber is disconnected."""
    clients = [connect(server) for server in servers]
    ids = [client.ok("CLIENT", "ID") for client in clients]
    for client in clients:
        eventually(lambda: len(client.ok("CLIENT", "LIST", "ID", *ids).splitlines()) == len(ids), 60, "the links are up")
    for client in clients:
        client.ok("QUIT")
        assert client.at_end()


class ProxiedShards(Shards):
    def __init__(self, binary, **options):
        super().__init__(binary, **options)
        wait_for_links(self.servers)

    def add_server(self, binary):
        self.options["proxy_port"] = free_port()
        if self.servers and binary != self.servers[0].binary:  # such as Redis
            del self.options["proxy_port"]
        return super().add_server(binary)

    def add_replica(self, primary, binary=None):
        replica = super().add_replica(primary, binary)
        wait_for_links(self.running())
        return replica
