"""A client's connections to all nodes. It finds the node that serves a request, and never sends one twice that may have run."""

import time

from support.resp import Error, ProtocolViolation, encode

_TIMEOUT_S = 2
# The request was not executed, and another node may serve it.
_TRY_ELSEWHERE = ("MOVED", "ASK", "READONLY", "CLUSTERDOWN", "LOADING", "MASTERDOWN")


class Unknown(Exception):
    """The request was sent, and the connection broke or timed out, or the reply was UNCOMMITTED."""


class Router:
    def __init__(self, nodes, chance, proxy=False):
        self._nodes, self._chance, self._proxy = nodes, chance, proxy
        self._by_port = {node.port: node for node in nodes}
        self._clients = {}
        self._serving = {}

    def close(self):
        for node in list(self._clients):
            self._disconnect(node)

    def _disconnect(self, node):
        self._clients.pop(node).close()

    def request(self, tag, database, commands):
        """(node, reply) of the last command, or (None, None) if no node has executed it.

        The commands are one transaction, or independent of each other: then only those that were refused are sent again."""
        node, asking = self._serving.pop(tag, None), False
        for _ in range(4):
            node = node or self._chance.choice(self._nodes)
            replies = self._send(node, database, commands, asking)
            if replies is None:
                node, asking = None, False
                time.sleep(0.01)
                continue
            refused = [position for position, reply in enumerate(replies) if isinstance(reply, Error) and reply.code in _TRY_ELSEWHERE]
            refusal = replies[refused[-1]] if refused else None
            if not asking and (refusal is None or refusal.code == "ASK"):
                self._serving[tag] = node
            if commands[0][0] != "MULTI":
                # A command must not be repeated without the SELECT before it.
                again = [command for position, command in enumerate(commands) if position in refused or command[0] == "SELECT"]
                commands = again if len(replies) - 1 in refused else []
            if refusal is None or not commands:
                return node, replies[-1]
            # Only what was answered with ASK may be sent with ASKING.
            asking = all(replies[position].code == "ASK" for position in refused)
            node = self._by_port.get(int(refusal.rsplit(b":", 1)[1])) if refusal.code in ("MOVED", "ASK") else None
        return None, None

    def request_at(self, node, command):
        """The reply of this node, or None."""
        try:
            return (self._send(node, 0, [command], asking=False) or [None])[0]
        except Unknown:
            return None

    def follow_up(self, node, command):
        """The reply to one more command on the connection of the last request, or None."""
        try:
            return self._clients[node](*command)
        except OSError:
            self._disconnect(node)
            return None

    def _send(self, node, database, commands, asking):
        if node not in self._clients:
            try:
                self._clients[node] = node.client(self._proxy, timeout_s=_TIMEOUT_S)
            except OSError:
                return None
        # Each command with whether its reply is wanted. ASKING holds for one command, or for a whole transaction.
        sent = [(("SELECT", database), False)]
        for position, command in enumerate(commands):
            if asking and (position == 0 or commands[0][0] != "MULTI"):
                sent.append((("ASKING",), False))
            sent.append((command, True))
        try:
            self._clients[node].send_raw(b"".join(encode(command) for command, _ in sent))
            replies = self._clients[node].read_many(len(sent))
        except OSError:
            self._disconnect(node)
            raise Unknown from None
        if any(isinstance(reply, Error) and reply.code == "UNCOMMITTED" for reply in replies):
            raise Unknown
        if self._proxy and any(isinstance(reply, Error) and reply.code in ("MOVED", "ASK", "TRYAGAIN") for reply in replies):
            raise ProtocolViolation(f"the proxy-port of {node} answers {commands} with {replies}")
        if replies[0] != b"OK":
            raise ProtocolViolation(f"{node} answers SELECT {database} with {replies[0]}")
        return [reply for reply, (_, wanted) in zip(replies, sent) if wanted]
