"""Servers and clusters with a password, and strangers who lack it."""

import contextlib
import socket
import threading

from .cluster import Cluster, info_of, node_id, nodes_seen_by
from .process import Server, at_end
from .wait import eventually

PASSWORD = "open-sesame"


def logging_in(server, *login):
    """Makes the server's `client` and `call` log in."""

    def client(**options):
        connection = Server.client(server, **options)
        connection.ok("AUTH", *login)
        return connection

    server.client = client
    return server


def new_node(binary, password=None, **options):
    """An empty cluster node."""
    passwords = {"requirepass": password, "masterauth": password}
    server = Server(binary, cluster_enabled="yes", repl_diskless_sync_delay=0, **passwords | options).start()
    return logging_in(server, password) if password else server


def flags_of(node, seen_by):
    seen = nodes_seen_by(seen_by).get(node_id(node))
    return seen.flags if seen else []


def wait_until_unproven(node, members):
    for member in members:
        eventually(lambda: "unproven" in flags_of(node, member), 60, f"{member} lists {node} as unproven")


class ClusterWithPassword(Cluster):
    """Its redis-cli has the password."""

    def __init__(self, binaries, nodes=3, **options):
        super().__init__(binaries, nodes, **options)

    def add_server(self, binary):
        self.servers.append(new_node(binary, PASSWORD, **self.options))
        return self.servers[-1]

    def redis_cli(self, *arguments, **options):
        return super().redis_cli("-a", PASSWORD, "--no-auth-warning", *arguments, **options)

    def converse(self, arguments, dialogue, **limits):
        return super().converse(["-a", PASSWORD, "--no-auth-warning", *arguments], dialogue, **limits)

    def add_node(self, binary, primary=None):
        member, server = self.running()[0], self.add_server(binary)
        as_replica = ("--cluster-slave", "--cluster-master-id", node_id(primary)) if primary else ()
        self.redis_cli("--cluster", "add-node", server.address, member.address, *as_replica)
        eventually(lambda: info_of(server)["cluster_state"] == "ok", 60, f"{server} knows all slots")
        for other in self.running():
            eventually(lambda: flags_of(server, other) and flags_of(other, server), 60, f"{server} and {other} list each other")
        return server


class Listener:
    """A port that records all that it gets, and never answers."""

    def __init__(self, port=0):
        self.socket = socket.create_server(("127.0.0.1", port))
        self.port, self.received, self.connections = self.socket.getsockname()[1], b"", 0
        at_end(self.close)
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)
        self.socket.close()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._read, args=(self.socket.accept()[0],), daemon=True).start()
                self.connections += 1

    def _read(self, connection):
        with connection, contextlib.suppress(OSError):
            while data := connection.recv(1 << 16):
                self.received += data
