"""The one client of the tests that follows MOVED and ASK. It never repeats a request that may have been executed."""

import collections

from .resp import Error, ProtocolViolation, ReplyError, encode

REDIRECTIONS = ("MOVED", "ASK")
# The request was not executed, and another node may serve it.
_TRY_ELSEWHERE = (*REDIRECTIONS, "READONLY", "CLUSTERDOWN", "LOADING", "MASTERDOWN")
_MOST_HOPS = 4


class NotServed(Exception):
    """The last command of the request was not executed. `reply` is the refusal, or None if there was no connection."""

    def __init__(self, reply=None):
        super().__init__(reply or "no connection")
        self.reply = reply


class Unknown(Exception):
    """The request was sent, and may or may not have been executed."""


class Router:
    """One thread's connections to `nodes`, which are servers of process.py.

    For other kinds of nodes, a subclass overrides `connect` and `locate`."""

    def __init__(self, nodes, chance=None, **client_options):
        self.nodes, self._chance, self._client_options = nodes, chance, client_options
        self.connections = {}
        self.owners = {}  # by slot: the node that has served it last
        self.counts = collections.Counter()  # the refusals, by their code

    def entry(self, slot):
        """The node that gets a request if the owner of its slot is unknown: a random one with `chance`, and otherwise the first."""
        return self._chance.choice(self.nodes) if self._chance else self.nodes[0]

    def locate(self, host, port):
        """The node that a redirection names, or None."""
        return next((node for node in self.nodes if node.port == port), None)

    def connect(self, node):
        return node.client(**self._client_options)

    def connection(self, node):
        if node not in self.connections:
            self.connections[node] = self.connect(node)
        return self.connections[node]

    def disconnect(self, node):
        if node in self.connections:
            self.connections.pop(node).close()

    def close(self):
        for node in list(self.connections):
            self.disconnect(node)

    def ok(self, *command):
        """The reply to a command that begins at the entry node. An error reply is raised."""
        _, reply = self.request(None, [command])
        if isinstance(reply, Error):
            raise ReplyError(f"{command}: {reply}")
        return reply

    def request(self, slot, commands, database=None):
        """(node, reply) of the last command. Raises NotServed or Unknown.

        The commands are one transaction, or independent of each other: then only those that were redirected are sent again.
        `slot` is any name for the slot of their keys. With None, the owner is not remembered."""
        try:
            return self._follow(slot, commands, database)
        except (NotServed, Unknown, ProtocolViolation):
            self.owners.pop(slot, None)
            raise

    def _follow(self, slot, commands, database):
        node, asking, refusal = self.owners.get(slot) or self.entry(slot), False, None
        for _ in range(_MOST_HOPS):
            if node is None:
                break
            replies = self.send(node, commands, database, asking)
            refused = [position for position, reply in enumerate(replies) if isinstance(reply, Error) and reply.code in _TRY_ELSEWHERE]
            refusal = replies[refused[-1]] if refused else None
            is_owner = not asking and (refusal is None or refusal.code == "ASK")
            if is_owner and slot is not None:
                self.owners[slot] = node
            if commands[0][0] != "MULTI":
                # A command must not be repeated without the SELECT before it.
                again = [command for position, command in enumerate(commands) if position in refused or command[0] == "SELECT"]
                commands = again if len(replies) - 1 in refused else []
            if refusal is None or not commands:
                return node, replies[-1]
            self.counts[refusal.code] += 1
            if refusal.code not in REDIRECTIONS:
                break
            # Only what was answered with ASK may be sent with ASKING.
            asking = all(replies[position].code == "ASK" for position in refused)
            host, _, port = refusal.split()[2].decode().rpartition(":")
            node = self.locate(host, int(port))
        raise NotServed(refusal)

    def send(self, node, commands, database=None, asking=False):
        """The replies of this node, redirections included. Raises NotServed or Unknown."""
        try:
            client = self.connection(node)
        except OSError as error:
            raise NotServed from error
        # Each command with whether its reply is wanted. ASKING holds for one command, or for a whole transaction.
        sent = [] if database is None else [(("SELECT", database), False)]
        for position, command in enumerate(commands):
            if asking and (position == 0 or commands[0][0] != "MULTI"):
                sent.append((("ASKING",), False))
            sent.append((command, True))
        try:
            client.send_raw(b"".join(encode(command) for command, _ in sent))
            replies = client.read_many(len(sent))
        except OSError as error:
            self.disconnect(node)
            raise Unknown(repr(error)) from error
        if database is not None and replies[0] != b"OK":
            raise ProtocolViolation(f"{node} answers SELECT {database} with {replies[0]}")
        return [reply for reply, (_, wanted) in zip(replies, sent) if wanted]
