"""What scripts change and the libraries of functions survive what happens to a server: kill -9 leaves no half of a script and loses
none that was acknowledged; replicas, files and new nodes of a cluster get all of it, those of Redis too.
"""

import random
import threading
import time

import pytest

from support.all_types import link_is_up, wait_until_caught_up
from support.cluster import Cluster, info_of, node_id, redis_cli
from support.process import Server
from support.resp import Client
from support.scenario import equal
from support.wait import eventually

pytestmark = pytest.mark.long_form(10, rounds=200)
SETTINGS = {
    "rounds": 4,  # how often the plug is pulled
    "seed": 1,
}

# Moves a number through keys of two databases: all of them are equal whenever no script is under way.
STEP = """
redis.call('SET', KEYS[1], ARGV[1])
for i = 1, 20 do redis.call('HSET', KEYS[2], 'f' .. i, ARGV[1]) end
redis.call('SELECT', 3)
redis.call('SET', KEYS[1], ARGV[1])
return ARGV[1]"""

LIBRARY = """#!lua name=counter
redis.register_function('bump', function(keys, args) return redis.call('INCRBY', keys[1], args[1]) end)
redis.register_function{function_name='peek', callback=function(keys) return redis.call('GET', keys[1]) end, flags={'no-writes'}}"""


class Stepper(threading.Thread):
    """Runs STEP with growing numbers on keys of its own until the connection breaks."""

    def __init__(self, port, name, first):
        super().__init__(daemon=True)
        self.port, self.name_of_keys, self.sent, self.acknowledged = port, name, first, first
        self.error = None

    def run(self):
        try:
            with Client(self.port, timeout_s=60) as client:
                while True:
                    self.sent += 1
                    reply = client("EVAL", STEP, 2, f"s{self.name_of_keys}", f"h{self.name_of_keys}", self.sent)
                    if reply != str(self.sent).encode():
                        self.error = reply
                        return
                    self.acknowledged = self.sent
        except (ConnectionError, TimeoutError):
            pass


@pytest.mark.seeded
def test_pulled_plug(options):
    chance = random.Random(options.seed)
    server = Server(options.server, appendonly="yes", appendfsync="always").start()
    reached = [0] * 3
    for number in range(options.rounds):
        steppers = [Stepper(server.port, name, first) for name, first in enumerate(reached)]
        for stepper in steppers:
            stepper.start()
        eventually(lambda: all(s.acknowledged >= first + 20 or s.error for s, first in zip(steppers, reached)), 60, "scripts run")
        if number % 2:
            server.call("BGREWRITEAOF")
        time.sleep(chance.uniform(0, 0.1))
        server.kill()
        for stepper in steppers:
            stepper.join(90)
            assert not stepper.is_alive() and stepper.error is None, stepper.error
        server.start()
        with server.client() as client:
            for name, stepper in enumerate(steppers):
                client.ok("SELECT", 0)
                value = int(client.ok("GET", f"s{name}"))
                equal(set(client.ok("HVALS", f"h{name}")), {str(value).encode()}, "the fields of one script")
                client.ok("SELECT", 3)
                equal(int(client.ok("GET", f"s{name}")), value, "the other database")
                assert stepper.acknowledged <= value <= stepper.sent, (stepper.acknowledged, value, stepper.sent)
                reached[name] = value


def test_replicas_of_both_kinds(options):
    primary = Server(options.server, repl_diskless_sync_delay=0).start()
    primary.call("FUNCTION", "LOAD", LIBRARY)
    replicas = [
        Server(binary, replicaof=["127.0.0.1", primary.port], appendonly="yes").start() for binary in (options.server, options.reference)
    ]
    for replica in replicas:
        eventually(lambda: link_is_up(replica), 90, f"{replica} has its link up")
    with primary.client() as client:
        equal(client.ok("EVAL", STEP, 2, "s", "h", 7), b"7")
        equal(client.ok("FCALL", "bump", 1, "n", 5), 5)
        client.ok(
            "EVAL",
            "redis.set_repl(redis.REPL_AOF) redis.call('SET', 'here', 1) redis.set_repl(redis.REPL_ALL) redis.call('SET', 'there', 1)",
            0,
        )
        client.ok(
            "EVAL",
            "redis.call('SET', 'late', 1, 'PX', 60000) redis.call('SPOP', KEYS[1]) redis.call('INCRBYFLOAT', 'float', 0.1)",
            1,
            "none",
        )
        client.ok("FUNCTION", "LOAD", "#!lua name=gone\nredis.register_function('gone', function() end)")
        client.ok("FUNCTION", "LOAD", "REPLACE", LIBRARY.replace("INCRBY", "DECRBY"))
        client.ok("FUNCTION", "DELETE", "gone")
        equal(client.ok("FCALL", "bump", 1, "n", 7), -2)
    for replica in replicas:
        wait_until_caught_up(primary, replica)
        # Redis ignores SIGTERM while it writes its first AOF.
        eventually(
            lambda: (info := replica.info())["aof_rewrite_in_progress"] == info["aof_rewrite_scheduled"] == "0", 60, "the AOF is written"
        )
        for _ in range(2):
            with replica.client() as client:
                equal(client.ok("FCALL_RO", "peek", 1, "n"), b"-2", str(replica))
                equal([len(library) for library in client.ok("FUNCTION", "LIST")], [6], str(replica))
                equal(client.ok("HGET", "h", "f20"), b"7", str(replica))
                equal(client.ok("EXISTS", "here", "there", "late", "float"), 3, str(replica))
                client.ok("SELECT", 3)
                equal(client.ok("GET", "s"), b"7", str(replica))
            # From its own files, without the primary.
            replica.terminate()
            replica.start(replicaof=None)


def test_whom_a_script_tells(options):
    """redis.set_repl chooses among the file and the replicas; the database selected is the right one for each."""
    primary = Server(options.server, repl_diskless_sync_delay=0, appendonly="yes", appendfsync="always").start()
    replica = Server(options.server, replicaof=["127.0.0.1", primary.port]).start()
    eventually(lambda: link_is_up(replica), 90, "the link is up")
    with primary.client() as client:
        for database, audiences in enumerate((("AOF", "ALL"), ("SLAVE", "ALL"), ("REPLICA", "AOF", "NONE"), ("NONE",), ("AOF",)), 1):
            writes = "".join(f"redis.set_repl(redis.REPL_{name}) redis.call('SET', '{name}', 1) " for name in audiences)
            client.ok("EVAL", f"redis.call('SELECT', {database}) {writes}", 0)
            client.ok("SET", f"after{database}", 1)

    def held(server):
        with server.client() as client:
            keys = {}
            for database in range(6):
                client.ok("SELECT", database)
                keys[database] = b" ".join(sorted(client.ok("KEYS", "*"))).decode()
            return keys

    wait_until_caught_up(primary, replica)
    after = " ".join(f"after{database}" for database in range(1, 6))
    equal(held(replica), {0: after, 1: "ALL", 2: "ALL SLAVE", 3: "REPLICA", 4: "", 5: ""}, "the replica")
    primary.kill()
    primary.start()
    equal(held(primary), {0: after, 1: "ALL AOF", 2: "ALL", 3: "AOF", 4: "", 5: "AOF"}, "the file")


def test_files(options):
    """An RDB file, an append-only file that was rewritten, and one that was not."""
    for settings in ({"appendonly": "no"}, {"appendonly": "yes"}):
        server = Server(options.server, **settings).start()
        server.call("FUNCTION", "LOAD", LIBRARY)
        for number in range(3):
            equal(server.call("FCALL", "bump", 1, "n", 1), number + 1, f"{settings}")
            if settings["appendonly"] == "no":
                server.call("SAVE")
            elif number == 1:
                server.call("BGREWRITEAOF")
                eventually(lambda: server.info("persistence")["aof_rewrite_in_progress"] == "0", 60, "rewritten")
            server.kill()
            server.start()


def test_new_node_of_a_cluster(options):
    cluster = Cluster(options.server, nodes=3, node_timeout_ms=15_000)
    cluster.create(replicas=0)
    for server in cluster.servers:
        server.call("FUNCTION", "LOAD", LIBRARY)
    fresh = cluster.add_server(options.server)
    redis_cli("--cluster", "add-node", fresh.address, cluster.servers[0].address)
    equal([library[1] for library in fresh.call("FUNCTION", "LIST")], [b"counter"])


def test_readers_at_replicas(options):
    """Those that may write are sent to the primary."""
    primary, replica = (Server(options.server, cluster_enabled="yes", repl_diskless_sync_delay=0).start() for _ in range(2))
    primary.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    replica.call("CLUSTER", "MEET", "127.0.0.1", primary.port)
    eventually(lambda: all(info_of(server)["cluster_state"] == "ok" for server in (primary, replica)), 60, "both nodes serve")
    replica.call("CLUSTER", "REPLICATE", node_id(primary))
    eventually(lambda: link_is_up(replica), 90, "the link is up")
    primary.call("SET", "n", 7)
    primary.call("FUNCTION", "LOAD", LIBRARY)
    wait_until_caught_up(primary, replica)
    with replica.client() as client:
        client.ok("READONLY")
        for command in (
            ("EVAL", "return redis.call('GET', KEYS[1])"),
            ("EVAL", "#!lua flags=no-writes\nreturn redis.call('GET', KEYS[1])"),
            ("FCALL", "peek"),
        ):
            equal(client(*command, 1, "n"), b"7", str(command))
        for command in (("EVAL", "#!lua\nreturn redis.call('GET', KEYS[1])"), ("FCALL", "bump")):
            equal(client(*command, 1, "n").split()[0], b"MOVED", str(command))


def test_evicted_scripts_are_counted(options):
    server = Server(options.server).start()
    with server.client() as client:
        client.pipeline(["SCRIPT", "LOAD", f"return -{i}"] for i in range(10))
        client.pipeline(["EVAL", f"return {i}", 0] for i in range(503))
        equal(client.info("stats").get("evicted_scripts"), "3")
        client.ok("CONFIG", "RESETSTAT")
        equal(client.info("stats")["evicted_scripts"], "0")
