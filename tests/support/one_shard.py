"""One primary and its replicas, either as the only shard of a cluster or as a failover group, for tests that cover both."""

from .cluster import node_id, nodes_seen_by
from .group import Group
from .process import Server, temporary_directory
from .resp import ReplyError
from .wait import eventually

_NOT_READY = (OSError, ReplyError)
_OPTIONS = {"repl_diskless_sync_delay": 0, "enable_debug_command": "yes"}


def is_primary(server):
    return server.info("replication")["role"] == "master"


def offset_of(server):
    return int(server.info("replication")["master_repl_offset"])


def primary_of(servers):
    def only_primary():
        primaries = list(filter(is_primary, servers))
        return len(primaries) == 1 and primaries[0]

    return eventually(only_primary, 60, ignore=_NOT_READY)


def wait_until_in_sync(servers):
    """Every replica has what the primary had when this was called, and no AOF is being rewritten."""
    goal = offset_of(primary_of(servers))

    def in_sync():
        infos = [server.info("default") for server in servers]
        return len({info["master_replid"] for info in infos}) == 1 and all(
            info.get("master_link_status", "up") == "up"
            and int(info["master_repl_offset"]) >= goal
            and info["aof_rewrite_in_progress"] == info["aof_rewrite_scheduled"] == "0"
            for info in infos
        )

    eventually(in_sync, 60, ignore=_NOT_READY)


def _start(servers):
    for server in servers:
        server.log_path = f"{temporary_directory()}/server.log"  # the data directory may fill up
        server.launch()
    for server in servers:
        server.wait_until_ready()


def _wait_until_writable(servers):
    wait_until_in_sync(servers)
    eventually(lambda: primary_of(servers).call("DEL", "nothing") == 0, 60, "the primary accepts writes", ignore=_NOT_READY)
    return servers


def cluster_shard(binary, size=3, directories=None, **options):
    """The primary comes first. It is the only voter, so the shard fails over only by a hand-over."""
    options = {"cluster_enabled": "yes", "cluster_databases": 4, **_OPTIONS, **options}
    servers = primary, *replicas = [Server(binary, directory, **options) for directory in directories or [None] * size]
    _start(servers)
    primary.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    for index, replica in enumerate(replicas, 1):
        for other in servers[:index]:
            replica.call("CLUSTER", "MEET", other.host, other.port)
        eventually(lambda: replica.call("CLUSTER", "REPLICATE", node_id(primary)), what="REPLICATE", ignore=_NOT_READY)
    for server in servers:
        eventually(lambda: sum(not node.is_primary for node in nodes_seen_by(server).values()) == len(replicas), 60, "known roles")
    return _wait_until_writable(servers)


def group_shard(binary, directories=(None,) * 3, **options):
    group = Group(binary, len(directories), **{**_OPTIONS, **options})
    for server, directory in zip(group.nodes, directories):
        server.directory = directory or server.directory
    _start(group.nodes)
    group.wait_until_settled()
    return _wait_until_writable(group.nodes)
