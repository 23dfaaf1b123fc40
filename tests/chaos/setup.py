"""What a run's seed decides before any server starts: the shape, durability, security, threads, links and options."""

import os
import random
import re
from dataclasses import dataclass, field

from compat.generator import SETTINGS
from support.certificates import Authority
from support.scenario import ROOT

from .arguments import DATABASES

NODE_TIMEOUT_MS = int(os.environ.get("TESSERA_TEST_NODE_TIMEOUT_MS", 2000))
PEER_VARIABLES = {"redis": "TESSERA_REDIS_8", "valkey": "TESSERA_VALKEY"}
SHAPES = ("cluster", "all-voters", "declared", "group", "standalone")
HASH_PREFIX = "queue:*:"
_PASSWORD = "secret"


def _node_user():
    """The rules that the manual gives to `masteruser`."""
    with open(os.path.join(ROOT, "docs/guides/users.md")) as page:
        rules = re.search(r"^ *user node on \S+ (.*)$", page.read(), re.M)[1]
    return f"user node on >{_PASSWORD} {rules}\n"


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
    compacts: bool  # the nodes move every block in memory all the time, and compress every value
    tiers: bool  # the nodes move every value to the disk after every command
    offloads: bool = False  # every command that can be long counts as long
    search_workers: int = 2
    declared: bool = False  # a cluster with a declared shape
    shards: int = 1  # at the start
    spares: int = 0  # at the start, with a declared shape
    zones: int = 0
    min_sync_replicas: int = None  # None: replication is asynchronous
    megabits: int = None  # of each node's link; None: unlimited
    hash_prefixes: bool = False  # most keys get their slots from HASH_PREFIX
    light: bool = False  # during the events only the history is written, and files are loaded only at the end
    options: dict = field(default_factory=dict)

    @classmethod
    def draw(cls, seed, server, shape, peer, fixed):
        """`shape` may be None. `fixed` has values of fields that are not to be drawn."""
        chance = random.Random(f"{seed}:setup")
        shape = shape or random.Random(f"{seed}:shape").choice(("cluster", "standalone") if peer else (*SHAPES, "declared"))
        cluster = shape in ("cluster", "all-voters", "declared")
        setup = cls(
            server=server,
            cluster=cluster,
            all_voters=shape == "all-voters",
            group=shape == "group",
            peer=peer,
            exact_streams=not peer,
            replicas=chance.choice((1, 1, 1, 2) if cluster else (2,) if shape == "group" else (1, 2)),
            # Redis has one database in a cluster. Valkey 9.1 confuses them in what it sends to its replicas during an import.
            databases=1 if cluster and peer else DATABASES,
            security=chance.choice(("open", "password", "acl")),
            tls=chance.random() < 0.25 and peer != "redis",
            io_threads=chance.choice((1, 1, 2)),
            compacts=seed % 2 == 0,
            tiers=seed % 3 == 0,
            offloads=seed % 5 == 2,
            search_workers=random.Random(f"{seed}:workers").choice((0, 1, 2, 3)),
        )
        setup.options = {
            "appendfsync": chance.choice(("always", "everysec", "no")),
            "aof-use-rdb-preamble": chance.choice(("yes", "yes", "no")),
            "repl-diskless-sync": chance.choice(("yes", "no")),
            "repl-diskless-load": chance.choice(("disabled", "swapdb", "on-empty-db")),
            **chance.choice(SETTINGS),
        }
        setup.declared, setup.shards = shape == "declared", 3 if cluster else 1
        if not peer:
            setup._draw_own_features(random.Random(f"{seed}:features"))
        vars(setup).update(fixed)
        if setup.synchronous:
            setup.min_sync_replicas = min(setup.min_sync_replicas, setup.replicas)
        if setup.all_voters:
            setup.options["cluster-voters"] = "all"
        return setup

    def _draw_own_features(self, chance):
        if self.elects and chance.random() < 0.5:
            self.min_sync_replicas = chance.choice((0, 1, 1, 2))
        if self.declared:
            self.shards = chance.choice((3, 4)) if self.replicas == 1 else 3
            self.spares, self.zones = chance.choice((0, 1, 2)), chance.choice((0, 0, 2, 3))
        if self.cluster and self.security == "acl" and chance.random() < 0.5:
            self.security = "acl with a node user"
        self.megabits = chance.choice((None, None, 100))
        self.memory_options = {
            "maxmemory": chance.choice((0, "1gb")),
            "maxmemory-policy": chance.choice(("noeviction", "allkeys-lru", "volatile-lfu")),
        }
        self.hash_prefixes = self.declared and chance.random() < 0.5

    @property
    def synchronous(self):
        return self.min_sync_replicas is not None

    @property
    def has_proxy_port(self):
        return self.cluster and not self.peer

    @property
    def nodes(self):
        return self.shards * (1 + self.replicas) + self.spares

    @property
    def elects(self):
        return self.cluster or self.group

    def __post_init__(self):
        self.peer_server = os.environ[PEER_VARIABLES[self.peer]] if self.peer else None
        self.login = {"open": None, "password": ("default", _PASSWORD), "acl": ("admin", _PASSWORD)}[self.security]
        self.memory_options = {"maxmemory": 0, "maxmemory-policy": "noeviction"}
        self.tls_context, self._tls_options, self._tls_arguments = None, {}, []
        if self.tls:
            authority = Authority()
            issued = authority.issue("client")
            self.tls_context, self._tls_arguments = authority.client(issued), authority.arguments(issued)
            self._tls_options = authority.server_options(tls_replication="yes", tls_cluster="yes")

    def __str__(self):
        options = ", ".join(f"{name} {value}" for name, value in (self.memory_options | self.options).items())
        shape = "declared shape" if self.declared else "cluster" if self.cluster else "group" if self.group else "standalone"
        return (
            f"{shape}, peer {self.peer}, shards {self.shards}, replicas {self.replicas}, spares {self.spares}, zones {self.zones}, "
            f"min-sync-replicas {self.min_sync_replicas}, Mbit/s {self.megabits}, databases {self.databases}, "
            f"hash prefixes {HASH_PREFIX if self.hash_prefixes else None}, "
            f"{self.security}, {'TLS' if self.tls else 'no TLS'}, io-threads {self.io_threads}, search-workers {self.search_workers}, "
            f"{'constant' if self.compacts else 'normal'} compaction, values {'on disk' if self.tiers else 'in memory'}, "
            f"{'all' if self.offloads else 'long'} commands offloaded, {'light' if self.light else 'full'} workload, {options}"
        )

    def data_options(self):
        """The options that a server needs to load the files of this run."""
        if not self.cluster:
            return {"databases": self.databases}
        # Without a peer, proxy-port gives the cluster its databases.
        options = {"cluster-enabled": "yes", **({"databases": self.databases} if self.databases > 1 else {})}
        return options | ({"cluster-hash-prefixes": HASH_PREFIX} if self.hash_prefixes else {})

    def tool_arguments(self):
        """For tessera-cluster. It reads the password from its environment."""
        return [*self._tls_arguments, *(["--user", self.login[0]] if self.login else [])]

    def node_options(self, is_peer):
        options = {
            "appendonly": "yes", "auto-aof-rewrite-min-size": "2mb", "repl-diskless-sync-delay": 0, "repl-ping-replica-period": 1,
            "protected-mode": "no", "enable-debug-command": "yes", **self.data_options(), **self.options, **self._tls_options,
        }  # fmt: skip
        if self.elects:
            options |= {"cluster-node-timeout": NODE_TIMEOUT_MS, "cluster-allow-replica-migration": "no"}
        if self.synchronous:
            options |= {"target-sync-replicas": -1, "min-sync-replicas": self.min_sync_replicas}
        if not is_peer:
            options |= {**self.memory_options, "search-workers": self.search_workers}
        if is_peer:
            # Their own files are not under test. Redis 8.8 loses fields whose TTL was removed when it loads its AOF.
            options |= {"appendonly": "no", "save": "3600 1"}
        if self.io_threads > 1 and not is_peer:
            options |= {"io-threads": self.io_threads, "io-threads-always-active": "yes"}
        if self.compacts and not is_peer:
            options |= {"compaction-stress": "yes", "value-compression": "yes", "value-compression-stress": "yes"}
        if self.offloads and not is_peer:
            options["long-command-threshold"] = 0
        if self.tiers and not is_peer:
            options |= {"tiering-dir": "values", "tiering-stress": "yes"}
        if self.security == "password":
            options |= {"requirepass": _PASSWORD, "masterauth": _PASSWORD}
        if self.security.startswith("acl"):
            options |= {"masteruser": "admin" if self.security == "acl" else "node", "masterauth": _PASSWORD}
        return options

    def users(self):
        """Lines for the configuration file."""
        if not self.security.startswith("acl"):
            return ""
        return f"user default off\nuser admin on >{_PASSWORD} ~* &* +@all\n" + ("" if self.security == "acl" else _node_user())
