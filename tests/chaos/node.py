"""One server of a run, with its own address and its own small disk where the machine permits that."""

import os
import shutil

from support.cluster import parse_nodes
from support.ports import free_port
from support.process import Server
from support.resp import Client, ReplyError
from support.volume import Volume
from support.wait import eventually

# For anything that must happen. Only a failing run waits this long.
PATIENCE_S = int(os.environ.get("TESSERA_TEST_PATIENCE_S", 60))
DISK_MEGABYTES = 48
# What a node that is starting, loading or changing its role may answer.
NOT_YET = (OSError, ReplyError)


def wait_for(condition, what, timeout_s=PATIENCE_S, interval_s=0.05):
    return eventually(condition, timeout_s, what, interval_s, ignore=NOT_YET)


class Node(Server):
    def __init__(self, name, setup, logs, place=None, is_peer=False):
        """`place` is a Host of support/namespaces.py. Without one the node can be neither cut off nor given a full disk."""
        self.name, self.setup, self.place, self.is_peer = name, setup, place, is_peer
        self.volume = Volume(megabytes=DISK_MEGABYTES) if place else None
        self._connection = None
        config_file = os.path.join(logs, f"{name}.conf")
        with open(config_file, "w") as file:
            file.write(setup.users())
        super().__init__(
            setup.peer_server if is_peer else setup.server,
            directory=self.volume.path if place else None,
            config_file=config_file,
            **({"host": place.address, "prefix": place.prefix} if place else {}),
            **setup.node_options(is_peer),
        )
        if setup.tls:
            self.options |= {"port": 0, "tls-port": self.port}
        if setup.has_proxy_port:
            self.options["proxy-port"] = free_port()
        self.log_path = os.path.join(logs, f"{name}.log")

    def __str__(self):
        return f"{self.name} ({self.setup.peer})" if self.is_peer else self.name

    def client(self, proxy=False, **options):
        port = self.options["proxy-port"] if proxy else self.port
        # On a busy machine a TLS handshake can take long. Giving up and beginning another would only add to the server's work.
        client = Client(port, self.host, tls=self.setup.tls_context, connect_timeout_s=PATIENCE_S, **options)
        try:
            if self.setup.login:
                client.ok("AUTH", *self.setup.login)
        except BaseException:
            client.close()
            raise
        return client

    def call(self, *arguments):
        """One command in database 0, for the main thread only. The connection is kept, because polling would cost many handshakes."""
        self._connection = self._connection or self.client(timeout_s=PATIENCE_S)
        try:
            return self._connection.ok(*arguments)
        except OSError:
            self._disconnect()
            raise

    def _disconnect(self):
        if self._connection:
            self._connection.close()
        self._connection = None

    def launch(self):
        self._disconnect()
        return super().launch()

    def start(self, timeout_s=PATIENCE_S, **options):
        return super().start(timeout_s, **options)

    def info(self, section="default"):
        lines = self.call("INFO", section).decode(errors="replace").splitlines()
        return dict(line.split(":", 1) for line in lines if ":" in line)

    def configure(self, **options):
        self.call("CONFIG", "SET", *(word for name, value in options.items() for word in (name.replace("_", "-"), value)))

    def is_primary(self):
        """A spare is none."""
        if self.info("replication")["role"] != "master":
            return False
        return not self.setup.declared or any(
            "myself" in entry.flags and entry.ranges for entry in parse_nodes(self.call("CLUSTER", "NODES")).values()
        )

    def id(self):
        return self.call("CLUSTER", "MYID").decode()

    def persistence_is_idle(self):
        info = self.info("persistence")
        busy = ("loading", "rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled", "aof_buffer_length")
        return all(info.get(name, "0") == "0" for name in busy) and info["aof_last_write_status"] == "ok"

    def erase_volume(self):
        for entry in os.scandir(self.directory):
            (shutil.rmtree if entry.is_dir() else os.remove)(entry.path)
