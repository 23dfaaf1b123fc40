"""What the tests of `tessera-cluster copy` and `backup --follow` share."""

import datetime
import itertools
import json
import os
import random
import re
import subprocess
import time

from .all_types import differences
from .backups import new_path
from .cluster import Cluster, node_id, nodes_seen_by
from .cluster_client import ClusterClient
from .cluster_tool import tool
from .dataset import read_database
from .process import at_end, temporary_directory
from .resp import Error, ReplyError
from .scenario import ROOT, contains, equal
from .shards import Shards, owner_seen_by
from .slots import SLOTS
from .wait import eventually
from .writer import Writer

# For a source: no delay before a snapshot, and a backlog that outlasts every interruption.
SOURCE = {"repl_diskless_sync_delay": 0, "repl_backlog_size": "64mb"}


def sides(source, target):
    """Each is a server, a cluster or a URL. The source may be a list of them."""

    def url(side):
        return side if isinstance(side, str) else "redis://" + ",".join(node.address for node in getattr(side, "servers", [side]))

    sources = source if isinstance(source, list) else [source]
    return *(word for one in sources for word in ("--from", url(one))), "--to", url(target)


class Follower:
    """A command of tessera-cluster that keeps running. Its output goes on across restarts."""

    def __init__(self, binary, *arguments):
        self.command = [os.path.join(ROOT, "conf/cluster"), *map(str, arguments), "--follow", "--server", binary]
        self.path, self.seen = os.path.join(temporary_directory(), "output"), 0
        self.start()
        at_end(lambda: (self.kill(), print(self.output())))

    def start(self):
        with open(self.path, "a") as file:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *self.command], stdin=subprocess.DEVNULL, stdout=file, stderr=file
            )
        return self

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.seen = len(self.output())

    def output(self):
        with open(self.path, errors="replace") as file:
            return file.read()

    def reports(self, text="has caught up"):
        """Waits for the text, after the last one that was waited for."""
        eventually(lambda: text in self.output()[self.seen :] or self.process.poll() is not None, 90, f"the tool reports {text!r}")
        contains(self.output()[self.seen :], text, self.output())
        self.seen = self.output().index(text, self.seen) + len(text)
        return self

    def ends(self, text="A cut-over has ended the copy", exit_code=0):
        equal(self.reports(text).process.wait(60), exit_code)


def copy(options, source, target, *arguments, **expected):
    return tool(options.server, "copy", *sides(source, target), *arguments, **expected)


def back_up(options, node, *arguments):
    path = new_path()
    return path, Follower(options.server, "backup", path, "--address", node.address, *arguments).reports("covers the time")


def follow(options, source, target, *arguments):
    return Follower(options.server, "copy", *sides(source, target), *arguments).reports()


def cut_over(options, source, target, *arguments, **expected):
    return tool(options.server, "cut-over", *sides(source, target), "--watch", 1, *arguments, **expected)


def compare(options, source, target, *arguments, **expected):
    return tool(options.server, "compare", *sides(source, target), *arguments, **expected)


def json_in(output):
    (line,) = (line for line in output.splitlines() if line.startswith("{"))
    return json.loads(line)


def arrives(server, key, expected):
    eventually(lambda: server.call("GET", key) == expected, 60, f"{key} arrives")


def calls(server, command):
    found = re.search(rf"cmdstat_{command}:calls=(\d+)", server.call("INFO", "commandstats").decode())
    return int(found[1]) if found else 0


def assert_untouched(target):
    equal((target.call("COPY-STATE")[0], calls(target, "copy-apply")), (b"", 0))


class EqualShards(Shards):
    """Any number of primaries."""

    def __init__(self, binary, count, node_timeout_ms=30_000, **options):
        options = {**SOURCE, "appendonly": "no", "enable_debug_command": "yes", "cluster_replica_validity_factor": 0, **options}
        Cluster.__init__(self, binary, count, node_timeout_ms, **options)
        self.binary, self.source, self.target = binary, self.servers[0], self.servers[-1]
        for index, server in enumerate(self.servers):
            server.call("CLUSTER", "SET-CONFIG-EPOCH", index + 1)
            server.call("CLUSTER", "ADDSLOTSRANGE", index * SLOTS // count, (index + 1) * SLOTS // count - 1)
        for one, other in itertools.combinations(self.servers, 2):
            one.call("CLUSTER", "MEET", other.host, other.port)
        self.wait_until_agreed()

    def move_atomically(self, first, last, to):
        owner, id = self.primary_of(first), node_id(to)

        def has_moved():
            if all(owner_seen_by(server, first) == id for server in self.running()):
                return True
            # These are refused while the migration runs, and repeat one that has failed.
            if "redis-server" in os.path.basename(self.binary):
                to.call("CLUSTER", "MIGRATION", "IMPORT", first, last)
            else:
                owner.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", first, last, "NODE", id)

        eventually(has_moved, 90, "the slots have moved", interval_s=0.2, ignore=(ReplyError,))

    def move_by_keys(self, slot, to, after_step=lambda: time.sleep(0.05)):
        owner = self.primary_of(slot)
        to.call("CLUSTER", "SETSLOT", slot, "IMPORTING", node_id(owner))
        owner.call("CLUSTER", "SETSLOT", slot, "MIGRATING", node_id(to))
        while keys := owner.call("CLUSTER", "GETKEYSINSLOT", slot, 5):
            owner.call("MIGRATE", to.host, to.port, "", 0, 30_000, "REPLACE", "KEYS", *keys)
            after_step()
        for server in (to, owner):
            server.call("CLUSTER", "SETSLOT", slot, "NODE", node_id(to))
        self.wait_until_agreed()

    def replace_primary(self, primary, replica):
        """A short node timeout would let a busy machine cause other failovers."""
        old = node_id(primary)
        primary.kill()
        replica.call("CLUSTER", "FAILOVER", "TAKEOVER")
        eventually(lambda: not any(nodes_seen_by(server)[old].ranges for server in self.running()), 60, "all nodes know the new primary")


def primaries_of(deployment):
    return [
        node for node in getattr(deployment, "servers", [deployment]) if node.running() and node.info("replication")["role"] == "master"
    ]


def contents(deployment):
    """The values of the core types and their expiry times. It reads them with their own commands, unlike `compare`."""
    held = {}
    for server in primaries_of(deployment):
        with server.client() as client:
            for name in server.info("keyspace"):
                client.ok("SELECT", name[2:])
                for key, value in read_database(client).items():
                    # Redis 6 has no PEXPIRETIME, so only its keys without an expiry can equal those of another server.
                    is_redis_6 = isinstance(value.expires_at_ms, Error)
                    held[int(name[2:]), key] = (value.carried, client.ok("PTTL", key)) if is_redis_6 else value.propagated()
    return held


def assert_same(source, target):
    expected = contents(source)
    assert expected
    equal(differences(contents(target), expected), "")


def ordered_commands():
    """Commands that give another result if one is repeated, skipped or out of order. Half of them use the tags {b} and {f}."""
    chance = random.Random(1)
    for number in itertools.count():
        tag = chance.choice(["b", "f", chance.randrange(40), chance.randrange(40)])
        counter, queue, other = (f"{{{tag}}}{name}{chance.randrange(6)}" for name in ("counter", "list", "short"))
        yield chance.choice([("INCR", counter), ("LPUSH", queue, number), ("APPEND", other, number), ("DEL", other)])


def writes_to(deployment, commands=None):
    """A writer of the commands, by default of `ordered_commands`."""

    def steps():
        ports = [node.port for node in deployment.servers] if isinstance(deployment, Cluster) else None
        client = ClusterClient(ports, patience_s=90) if ports else None
        for command in commands or ordered_commands():
            try:
                client = client or primaries_of(deployment)[0].client()
                reply = client(*command)
            except (OSError, IndexError):  # during a failover
                client = None
                yield 0
                continue
            assert not isinstance(reply, Error) or reply.code in ("LOADING", "CLUSTERDOWN", "NOREPLICAS", "UNCOMMITTED"), reply
            yield 1

    return Writer(steps(), 0.003)


def time_text(seconds):
    return datetime.datetime.fromtimestamp(seconds, datetime.timezone.utc).isoformat(timespec="milliseconds")


def covered_ranges(options, path):
    ranges = re.findall(r"Covered from (\S+) to (\S+)", tool(options.server, "history", path))
    return [tuple(datetime.datetime.fromisoformat(text).timestamp() for text in pair) for pair in ranges]


def covered_now(options, path, whole_second=False):
    """A time at which the backup has the present state. Call it while nothing writes."""

    def after(moment):
        return eventually(
            lambda: (last := covered_ranges(options, path)[-1][1]) > moment and last, 60, "the backup goes on", interval_s=0.2
        )

    def second_after(moment):
        first, last = covered_ranges(options, path)[-1]  # a stall may have left a gap
        return max(first, moment) < int(last) < last and int(last)

    # The first reading may have begun before the call.
    moment = after(after(time.time()))
    if whole_second:
        moment = eventually(lambda: second_after(moment), 60, "the backup covers a whole second", interval_s=0.2)
    return time_text(moment)
