"""A cluster-aware client that counts what happens to its requests."""

import collections
import time

from .resp import Client, Error, ProtocolViolation, encode
from .slots import SLOTS, key_slot


class Unavailable(Exception):
    """The cluster did not serve the request within the allowed time."""


class ClusterClient:
    """Follows MOVED and ASK, waits out TRYAGAIN, asks another node when one is gone. `counts` tells how often each happened."""

    def __init__(self, ports, timeout_s=2.0, patience_s=30.0):
        self.seeds = list(ports)
        self.timeout_s = timeout_s
        self.patience_s = patience_s
        self.retry_s = 0.05
        self.counts = collections.Counter()
        self._clients = {}
        self._owner = [None] * SLOTS

    def close(self):
        for client in self._clients.values():
            client.close()
        self._clients.clear()

    def _client(self, port):
        client = self._clients.get(port)
        if client is None:
            client = self._clients[port] = Client(port, timeout_s=self.timeout_s)
        return client

    def _forget(self, port):
        client = self._clients.pop(port, None)
        if client is not None:
            client.close()

    def refresh(self):
        for port in list(self._clients) + self.seeds:
            try:
                for first, last, primary, *_ in self._client(port).ok("CLUSTER", "SLOTS"):
                    self._owner[first : last + 1] = [primary[1]] * (last - first + 1)
                return
            except Exception:
                self._forget(port)

    def __call__(self, *command, key=None):
        """The reply, after redirections. Raises Unavailable when patience ends; the request may then still have happened."""
        slot = key_slot(key if key is not None else command[1])
        deadline = time.monotonic() + self.patience_s
        asking = False
        port = self._owner[slot]
        while True:
            if port is None:
                self.refresh()
                port = self._owner[slot]
            try:
                if port is None:
                    raise ConnectionError("no owner known")
                client = self._client(port)
                if asking:
                    client.socket.sendall(encode(("ASKING",)) + encode(command))
                    client.read()
                    reply = client.read()
                else:
                    reply = client(*command)
            except (OSError, ProtocolViolation):
                self.counts["connection lost"] += 1
                self._forget(port)
                port, asking = None, False
                self._wait(deadline, "connection lost")
                continue
            asking = False
            if not isinstance(reply, Error):
                return reply
            if reply.code in ("MOVED", "ASK"):
                self.counts[reply.code] += 1
                port = int(reply.rsplit(b":", 1)[1])
                asking = reply.code == "ASK"
                if not asking:
                    self._owner[slot] = port
                self._wait(deadline, "redirected in a circle", 0)
            elif reply.code in ("TRYAGAIN", "CLUSTERDOWN", "LOADING", "READONLY", "MASTERDOWN"):
                self.counts[reply.code] += 1
                if reply.code == "READONLY":
                    port = None
                self._wait(deadline, reply.decode())
                if reply.code != "TRYAGAIN":
                    port = None
            else:
                return reply

    def _wait(self, deadline, what, delay_s=None):
        if time.monotonic() > deadline:
            raise Unavailable(what)
        time.sleep(self.retry_s if delay_s is None else delay_s)
