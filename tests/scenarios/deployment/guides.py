"""Runs the commands of docs/guides/getting-started.md and backup.md as they are written there."""

import os
import signal

from support.all_types import commands_of_every_type, differences, fill_all
from support.cluster import parse_nodes
from support.dataset import Held, read_all, read_database
from support.manual import carry_out, processes_in, recipe, workplace
from support.ports import free_port
from support.process import Server
from support.resp import Client
from support.scenario import contains, equal
from support.slots import key_slot
from support.wait import eventually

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
        self.address = f"{self.HOSTS['A']}:{self.port1}"
        _, start, join, wait, self.write = recipe("getting-started", "Build a cluster on three machines")
        self.on_all(start)
        self.on("A", join)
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


def test_a_cluster_survives_a_killed_primary(options):
    kill, read, show, restart, swap_back = recipe("getting-started", "Kill a primary")
    with workplace(options) as (root, path):
        cluster = ThreeMachines(root, path)
        victim = (cluster.HOSTS["B"], cluster.port1)
        equal(set(cluster.primaries()), {(host, cluster.port1) for host in cluster.HOSTS.values()})
        for host in cluster.HOSTS.values():
            assert call(host, cluster.port2, "ROLE")[1].decode() != host, "a replica shares a machine with its primary"
        equal((key_slot("user:2"), cluster.owner("user:2")), (6777, victim))
        equal(cluster.on("A", cluster.write), "OK\n1\n")

        cluster.on("B", kill)
        contains(cluster.on("A", read), "Ada")
        contains(cluster.on("A", show), "master,fail")
        equal(cluster.primaries()[cluster.owner("user:2")].range_text(), "5461-10922")
        equal(cluster.owner("user:2")[1], cluster.port2)

        cluster.on("B", restart)
        cluster.on("B", swap_back)
        eventually(lambda: cluster.owner("user:2") == victim, 60, "the restarted node is the primary again")
        contains(cluster.on("A", read), "Ada")

        cluster.on_all(*recipe("getting-started", "Clean up"))
        eventually(lambda: not processes_in(root), 60, "all nodes exit")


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
