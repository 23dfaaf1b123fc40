"""What a run's seed decides before any server starts: the shape, security, threads and options."""

import os
import random
from dataclasses import dataclass, field

from generator import SETTINGS
from support.certificates import Authority

from .arguments import DATABASES

NODE_TIMEOUT_MS = 2000
PEER_VARIABLES = {"redis": "TESSERA_REDIS_8", "valkey": "TESSERA_VALKEY"}
_PASSWORD = "secret"


@dataclass
class Setup:
    server: str
    cluster: bool
    all_voters: bool  # a cluster with cluster-voters all
    group: bool  # a failover group
    peer: str  # a key of PEER_VARIABLES, or None
    exact_streams: bool  # also compare what Redis and Valkey do not replicate
    replicas: int  # of each primary
    databases: int
    security: str
    tls: bool
    io_threads: int
    compacts: bool  # the nodes move every block in memory all the time
    options: dict = field(default_factory=dict)

    @classmethod
    def draw(cls, seed, server, shape, peer, loose_streams):
        chance = random.Random(f"{seed}:setup")
        cluster = shape in ("cluster", "all-voters")
        setup = cls(
            server=server,
            cluster=cluster,
            all_voters=shape == "all-voters",
            group=shape == "group",
            peer=peer,
            exact_streams=not (peer or loose_streams),
            replicas=chance.choice((1, 1, 1, 2) if cluster else (2,) if shape == "group" else (1, 2)),
            # Redis has one database in a cluster. Valkey 9.1 confuses them in what it sends to its replicas during an import.
            databases=1 if cluster and peer else DATABASES,
            security=chance.choice(("open", "password", "acl")),
            tls=chance.random() < 0.25 and peer != "redis",
            io_threads=chance.choice((1, 1, 2)),
            compacts=seed % 2 == 0,
        )
        setup.options = {
            "appendfsync": chance.choice(("always", "everysec", "no")),
            "aof-use-rdb-preamble": chance.choice(("yes", "yes", "no")),
            "repl-diskless-sync": chance.choice(("yes", "no")),
            "repl-diskless-load": chance.choice(("disabled", "swapdb", "on-empty-db")),
            **chance.choice(SETTINGS),
        }
        if setup.all_voters:
            setup.options["cluster-voters"] = "all"
        return setup

    @property
    def elects(self):
        return self.cluster or self.group

    def __post_init__(self):
        self.peer_server = os.environ[PEER_VARIABLES[self.peer]] if self.peer else None
        self.login = {"open": None, "password": ("default", _PASSWORD), "acl": ("admin", _PASSWORD)}[self.security]
        self.tls_context, self._tls_options = None, {}
        if self.tls:
            authority = Authority()
            self.tls_context = authority.client(authority.issue("client"))
            self._tls_options = authority.server_options(tls_replication="yes", tls_cluster="yes")

    def __str__(self):
        options = ", ".join(f"{name} {value}" for name, value in self.options.items())
        return (
            f"{'cluster' if self.cluster else 'group' if self.group else 'standalone'}, peer {self.peer}, replicas {self.replicas}, databases {self.databases}, "
            f"{self.security}, {'TLS' if self.tls else 'no TLS'}, io-threads {self.io_threads}, "
            f"{'constant' if self.compacts else 'normal'} compaction, {options}"
        )

    def data_options(self):
        """The options that a server needs to load the files of this run."""
        if not self.cluster:
            return {"databases": self.databases}
        return {"cluster-enabled": "yes", **({"cluster-databases": self.databases} if self.databases > 1 else {})}

    def node_options(self, is_peer):
        options = {
            "appendonly": "yes", "auto-aof-rewrite-min-size": "2mb", "repl-diskless-sync-delay": 0, "repl-ping-replica-period": 1,
            "protected-mode": "no", "enable-debug-command": "yes", **self.data_options(), **self.options, **self._tls_options,
        }  # fmt: skip
        if self.elects:
            options |= {"cluster-node-timeout": NODE_TIMEOUT_MS, "cluster-allow-replica-migration": "no"}
        if is_peer:
            # Their own files are not under test. Redis 8.8 loses fields whose TTL was removed when it loads its AOF.
            options |= {"appendonly": "no", "save": "3600 1"}
        if self.io_threads > 1 and not is_peer:
            options |= {"io-threads": self.io_threads, "io-threads-always-active": "yes"}
        if self.compacts and not is_peer:
            options |= {"compaction-stress": "yes"}
        if self.security == "password":
            options |= {"requirepass": _PASSWORD, "masterauth": _PASSWORD}
        if self.security == "acl":
            options |= {"masteruser": "admin", "masterauth": _PASSWORD}
        return options

    def users(self):
        """Lines for the configuration file."""
        return f"user default off\nuser admin on >{_PASSWORD} ~* &* +@all\n" if self.security == "acl" else ""
