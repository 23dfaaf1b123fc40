"""A cluster-aware client that counts what happens to its requests."""

import time

from .resp import Client, Error, ProtocolViolation
from .router import REDIRECTIONS, NotServed, Router, Unknown
from .slots import key_slot


class Unavailable(Exception):
    """The cluster did not serve the request within the allowed time."""


class ClusterClient(Router):
    """Follows MOVED and ASK, waits out TRYAGAIN, asks another node when one is gone. `counts` tells how often each happened."""

    def __init__(self, ports, timeout_s=2.0, patience_s=30.0):
        super().__init__(nodes=None)  # a node is any port that the cluster names
        self.seeds = list(ports)
        self.timeout_s = timeout_s
        self.patience_s = patience_s
        self.retry_s = 0.05

    def connect(self, port):
        return Client(port, timeout_s=self.timeout_s)

    def locate(self, host, port):
        return port

    def entry(self, slot):
        self.refresh()
        return self.owners.get(slot)

    def refresh(self):
        for port in list(self.connections) + self.seeds:
            try:
                for first, last, primary, *_ in self.connection(port).ok("CLUSTER", "SLOTS"):
                    self.owners.update(dict.fromkeys(range(first, last + 1), primary[1]))
                return
            except Exception:
                self.disconnect(port)

    def __call__(self, *command, key=None):
        """The reply, after redirections. Raises Unavailable when patience ends; the request may then still have happened."""
        slot = key_slot(key if key is not None else command[1])
        deadline = time.monotonic() + self.patience_s
        while True:
            try:
                _, reply = self.request(slot, [command])
                if not (isinstance(reply, Error) and reply.code == "TRYAGAIN"):
                    return reply
                self.counts[reply.code] += 1
            except NotServed as failure:
                reply = failure.reply
            except Unknown:
                reply = None
            except ProtocolViolation:
                self.close()
                reply = None
            if reply is None:
                self.counts["connection lost"] += 1
                self._wait(deadline, "connection lost")
            elif reply.code in REDIRECTIONS:
                self._wait(deadline, "redirected in a circle", 0)
            else:
                self._wait(deadline, reply.decode())

    def _wait(self, deadline, what, delay_s=None):
        if time.monotonic() > deadline:
            raise Unavailable(what)
        time.sleep(self.retry_s if delay_s is None else delay_s)
