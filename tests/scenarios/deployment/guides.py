"""Runs the commands of the guides as they are written there."""

import os
import re
import shlex
import signal
from pathlib import Path

import pytest

from support.all_types import commands_of_every_type, differences, fill_all
from support.builds import LAST_RELEASE, build_last_release
from support.cluster import parse_nodes
from support.cluster_guide import DOCKER_OF_PROCESSES, ClusterGuide
from support.dataset import Held, read_all, read_database
from support.group import Group
from support.manual import carry_out, check_output, follow, processes_in, recipe, steps, workplace
from support.ports import free_port
from support.process import Server, temporary_directory
from support.resp import Client
from support.scenario import ROOT, contains, equal
from support.slots import key_slot
from support.wait import eventually

SETTINGS = {"previous": None}  # the server of the last release; without one, it is built from Git
PASSWORD = "password-of-the-guide"
LIBRARY = "#!lua name=lib\nredis.register_function('answer', function() return 42 end)"


def connect(host, port):
    client = Client(port, host=host)
    client.ok("AUTH", PASSWORD)
    return client


def call(host, port, *command):
    with connect(host, port) as client:
        return client.ok(*command)


class ThreeMachines:
    """The cluster of the getting-started guide. Each machine is a loopback address with its own data directory."""

    HOSTS = {"A": "127.0.0.2", "B": "127.0.0.3", "C": "127.0.0.4"}

    def __init__(self, root, path):
        self.root, self.port1, self.port2 = root, free_port(), free_port()
        self.variables = {**self.HOSTS, "PORT1": self.port1, "PORT2": self.port2, "PATH": path, "REDISCLI_AUTH": PASSWORD}
        self.variables |= {"PROXY1": free_port(), "PROXY2": free_port(), "JOIN_SECRET": "secret-of-the-guide"}
        self.address = f"{self.HOSTS['A']}:{self.port1}"
        _, start, wait, self.write = recipe("getting-started", "Build a cluster on three machines")
        self.on_all(start)
        self.on("A", wait)

    def on(self, machine, block):
        return carry_out(block, IP=self.HOSTS[machine], DATA=os.path.join(self.root, machine), **self.variables)

    def on_all(self, block):
        for machine in self.HOSTS:
            self.on(machine, block)

    def primaries(self):
        """The nodes with slots by (host, port), as the first node sees them."""
        nodes = parse_nodes(call(self.HOSTS["A"], self.port1, "CLUSTER", "NODES")).values()
        return {(node.host, node.port): node for node in nodes if node.ranges}

    def owner(self, key):
        return next(place for place, node in self.primaries().items() if any(a <= key_slot(key) <= b for a, b in node.ranges))


def test_one_server(options):
    start, use, stop = recipe("getting-started", "Run one server")
    with workplace(options) as (root, path):
        variables = {"PORT": free_port(), "DATA": root, "PATH": path}
        carry_out(start, **variables)
        equal(carry_out(use, **variables), "OK\nhello\n")
        carry_out(stop, **variables)
        eventually(lambda: not processes_in(root), 60, "the server exits")
        carry_out(start, **variables)
        with Client(variables["PORT"]) as client:
            equal(client.ok("GET", "greeting"), b"hello")


def test_set_up_persistence(options):
    with workplace(options) as (root, path):
        follow("durability", "Set up the AOF", PORT=free_port(), DATA=root, PATH=path)


@pytest.mark.release
def test_size_a_cache(options):
    """The server gets the container's arguments, but no memory limit."""
    (start, _), (measure, shown), (fill, _) = steps("memory", "Size a cache")
    words = shlex.split(start.partition(" tessera ")[2])
    server = Server(options.server, **{name.removeprefix("--"): value for name, value in zip(words[::2], words[1::2])}).start()
    check_output(carry_out(measure, PORT=server.port), shown)
    carry_out(fill, PORT=server.port)
    assert 700_000 < server.call("DBSIZE") < 800_000


@pytest.mark.release
def test_a_cluster_survives_a_killed_primary(options):
    kill, read, show, restart = recipe("getting-started", "Kill a primary")
    with workplace(options) as (root, path):
        cluster = ThreeMachines(root, path)
        hosts = list(cluster.HOSTS.values())
        primaries = cluster.primaries()
        equal(sorted(host for host, _ in primaries), hosts)
        for host, port in {(host, port) for host in hosts for port in (cluster.port1, cluster.port2)} - set(primaries):
            assert call(host, port, "ROLE")[1].decode() != host, "a replica shares a machine with its primary"
        equal({cluster.owner(key) for key in "abc"}, set(primaries))
        with Client(cluster.variables["PROXY1"], host=hosts[0]) as stranger:
            contains(stranger("GET", "a"), b"NOAUTH")
        equal(cluster.on("A", cluster.write), "OK\n")
        contains(cluster.on("A", "".join(recipe("getting-started", "Back up and restore"))), "Restored 3 keys")

        cluster.on("B", kill)
        contains(cluster.on("A", read), "Ada\nBob\nCleo\n")
        # Other nodes may learn of the new primary a moment after the entry node.
        status = eventually(lambda: cluster.on("A", show), 60, "the status shows no problem", ignore=AssertionError)
        contains(status, "down")
        contains(status, "no replica")
        assert cluster.HOSTS["B"] not in {host for host, _ in cluster.primaries()}

        cluster.on("B", restart)
        eventually(lambda: set(cluster.primaries()) == set(primaries), 60, "the restarted node is the primary again")
        contains(cluster.on("A", read), "Ada\nBob\nCleo\n")

        cluster.on_all(*recipe("getting-started", "Clean up"))
        eventually(lambda: not processes_in(root), 60, "all nodes exit")


def test_switch_on_synchronous_replication(options):
    group = Group(options.server).start()
    (command,) = re.findall(r"^    \$ redis-cli (.*)", Path(ROOT, "docs/guides/synchronous-replication.md").read_text(), flags=re.M)[:1]
    equal(group.nodes[0].call(*command.split()), b"OK")
    for server in group.nodes:
        eventually(lambda: server.call("CONFIG", "GET", "min-sync-replicas")[1] == b"1", 60, "the node has the setting")


@pytest.mark.release
def test_the_cluster_guide_with_processes(options):
    with workplace(options) as (root, path):
        ClusterGuide(DOCKER_OF_PROCESSES, NODES=root, PATH=path).follow()
        equal(processes_in(root), [])


@pytest.mark.heavy("memory")
def test_upgrade_a_cluster(options):
    back_up, restart, check = recipe("upgrading", "Upgrade a cluster")
    previous = temporary_directory()
    os.symlink(options.previous or build_last_release(), os.path.join(previous, "tessera-server"))
    with workplace(options) as (root, path):
        cluster = ThreeMachines(root, f"{previous}:{path}")
        equal(cluster.on("A", cluster.write), "OK\n")
        equal(cluster.on("A", check).count(f"Tessera {LAST_RELEASE}"), 6)
        cluster.variables["PATH"] = path
        cluster.on("A", back_up)
        cluster.on_all(restart)
        assert f"Tessera {LAST_RELEASE}" not in cluster.on("A", check)
        contains(cluster.on("A", recipe("getting-started", "Kill a primary")[1]), "Ada\nBob\nCleo\n")


def test_backup_and_restore_of_one_server(options):
    original = Server(options.server, repl_diskless_sync_delay=0).start()
    fill_all(original, databases=(0, 5))
    original.call("FUNCTION", "LOAD", LIBRARY)
    expected = read_all(original, view=Held.propagated)
    with workplace(options) as (root, path):
        variables = {"BACKUP": f"{root}/backup", "DIR": f"{root}/restored", "PATH": path}
        (backup,) = recipe("backup", "Fetch one RDB file")
        contains(carry_out(backup, HOST=original.host, PORT=original.port, **variables), "RDB looks OK")
        original.kill()
        carry_out("".join(recipe("backup", "Start a server from an RDB file")), PORT=free_port(), **variables)

        # The AOF must be complete when the recipe ends, so even a crash at this point loses nothing.
        (pid,) = processes_in(root)
        os.kill(pid, signal.SIGKILL)
        eventually(lambda: not processes_in(root), 60, "the server is gone")
        restored = Server(options.server, directory=variables["DIR"], appendonly="yes").start()
        equal(differences(read_all(restored, view=Held.propagated), expected), "")
        equal(restored.call("FCALL", "answer", 0), 42)


@pytest.mark.extended
def test_backup_and_restore_of_a_cluster(options):
    def contents(cluster):
        held = {}
        for place in cluster.primaries():
            with connect(*place) as client:
                held.update({key: value.exact() for key, value in read_database(client).items()})
        return held

    with workplace(options) as (root, path):
        original = ThreeMachines(f"{root}/original", path)
        tags = ("a", "b", "c")
        equal(len({original.owner(tag) for tag in tags}), 3, "every shard gets keys")
        for tag in tags:
            owner = original.owner(tag)
            call(*owner, "FUNCTION", "LOAD", LIBRARY)
            for _, command in commands_of_every_type("{%s}" % tag):
                call(*owner, *command)
        expected = contents(original)
        variables = {"PATH": path, "REDISCLI_AUTH": PASSWORD}
        carry_out(*recipe("backup", "Back up"), NODE=original.address, BACKUP=f"{root}/single", **variables)
        variables["BACKUP"] = f"{root}/series"
        carry_out(*recipe("backup", "Keep the last backups"), NODE=original.address, **variables)
        original.on_all(*recipe("getting-started", "Clean up"))

        restored = ThreeMachines(f"{root}/restored", path)
        output = carry_out("".join(recipe("backup", "Restore")), NODE=restored.address, **variables)
        contains(output, f"Restored {len(expected)} keys, 1 function library into a cluster of 3 shards")
        equal(differences(contents(restored), expected), "")
        for place in restored.primaries():
            equal(call(*place, "FCALL", "answer", 0), 42)
