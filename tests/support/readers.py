"""Clients and replicas that read slowly or not at all."""

import socket

from .background import Background
from .wait import eventually


def stuck_client(server, *commands):
    """Returns it with its ID. Its socket holds little, so the server has to keep the replies."""
    client = server.client()
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 << 10)
    client.id = client.ok("CLIENT", "ID")
    for command in commands:
        client.send(*command)
    return client


def stuck_replica(server):
    """Returns when its snapshot has begun."""
    client = stuck_client(server, ("REPLCONF", "capa", "eof", "capa", "psync2"), ("PSYNC", "?", -1))
    eventually(lambda: b"+FULLRESYNC" in client.socket.recv(1000, socket.MSG_PEEK), 60, "the snapshot begins")
    return client


def is_connected(server, client):
    return server.call("CLIENT", "LIST", "ID", client.id) != b""


class SteadyReader(Background):
    """Reads and discards the client's input at this rate, until the connection ends."""

    def __init__(self, client, bytes_per_s):
        super().__init__()
        self._socket, self._bytes_per_s, self.received = client.socket, bytes_per_s, 0

    def work(self):
        while not self.stopping.is_set() and (count := len(self._socket.recv(64 << 10))):
            self.received += count
            self.stopping.wait(count / self._bytes_per_s)
