"""Real programs keep working while their group loses its primary, is partitioned, and restarts.

redis-py, ioredis, node-redis and redis-rb ask the Sentinels. Celery and Sidekiq use one address, a load balancer over the nodes'
primary ports. Each program is started once and counts its work in a key (client_programs/). After each fault, every count must grow.
"""

import contextlib
import os
import random
import socket
import subprocess
import threading
import time

import pytest

from support import namespaces
from support.group_ports import NAME, GroupWithPorts
from support.npm import npm_install
from support.process import temporary_directory
from support.resp import ReplyError
from support.wait import eventually

SETTINGS = {
    "rounds": 0,  # further faults, chosen at random
    "seed": 1,
}

HERE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "client_programs")
DEBIANS_PYTHON = "/usr/bin/python3"
NPM_FOLDER = "TESSERA_TEST_NPM_FOLDER"
COUNTS = ["redis-py", "ioredis", "node-redis", "redis-rb", "celery-tasks", "sidekiq"]
METRICS_PORT = 9121  # each node has a network namespace of its own
HEALTH_CHECK_INTERVAL_S = 2


class LoadBalancer:
    """Passes each connection to a random node that accepts it, and prefers those whose /readyz succeeds. It knows nothing about roles.

    A node that is cut off still accepts connections. Without the health check it would get a third of them, and Celery, which needs
    five good connections in a row and waits longer after each failure, could take minutes to resume.
    """

    def __init__(self, backends, seed):
        self.backends, self.random, self.ready = backends, random.Random(seed), {}
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()
        for address in backends:
            threading.Thread(target=self._check_health, args=[address], daemon=True).start()

    def _check_health(self, address):
        while True:
            try:
                with socket.create_connection((address[0], METRICS_PORT), 2) as probe:
                    probe.sendall(b"GET /readyz HTTP/1.0\r\n\r\n")
                    self.ready[address] = b" 200 " in probe.recv(16)
            except OSError:
                self.ready[address] = False
            time.sleep(HEALTH_CHECK_INTERVAL_S)

    def _accept(self):
        while True:
            threading.Thread(target=self._serve, args=[self.listener.accept()[0]], daemon=True).start()

    def _serve(self, client):
        with client:
            for address in sorted(self.backends, key=lambda backend: (not self.ready.get(backend), self.random.random())):
                with contextlib.suppress(OSError), socket.create_connection(address, 0.5) as backend:
                    backend.settimeout(None)
                    # Like any load balancer, it gives up a backend that acknowledges nothing.
                    backend.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
                    for option, value in ((socket.TCP_KEEPIDLE, 1), (socket.TCP_KEEPINTVL, 1), (socket.TCP_USER_TIMEOUT, 3000)):
                        backend.setsockopt(socket.IPPROTO_TCP, option, value)
                    threading.Thread(target=self._copy, args=[client, backend], daemon=True).start()
                    return self._copy(backend, client)

    @staticmethod
    def _copy(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


@contextlib.contextmanager
def programs(group, balancer):
    environment = {
        **os.environ,
        "SENTINELS": " ".join(f"{node.host}:{node.options['sentinel-port']}" for node in group.nodes),
        "SENTINEL_PASSWORD": "watch",
        "PASSWORD": "secret",
        "REDIS_URL": f"redis://:secret@127.0.0.1:{balancer.port}/1",
    }
    # With gossip, mingle and heartbeats, Celery 5.2 may stop consuming after any reconnect, to Redis too.
    worker = "-A by_celery worker --pool solo -l warning --without-gossip --without-mingle --without-heartbeat".split()
    commands = {
        "redis-py": [os.environ.get("TESSERA_REDIS_PY", DEBIANS_PYTHON), "-B", "by_redis_py.py"],
        "ioredis": ["node", os.path.join(os.environ[NPM_FOLDER], "by_ioredis.js")],
        "node-redis": ["node", os.path.join(os.environ[NPM_FOLDER], "by_node_redis.js")],
        "redis-rb": ["ruby", "by_redis_rb.rb"],
        "celery-client": [DEBIANS_PYTHON, "-B", "by_celery.py"],
        "celery-worker": [DEBIANS_PYTHON, "-B", "-m", "celery", *worker],
        "sidekiq-client": ["ruby", "by_sidekiq.rb"],
        "sidekiq-worker": ["sidekiq", "-r", "./by_sidekiq.rb", "-c", "2"],
    }
    logs, running = temporary_directory(), {}
    try:
        for name, command in commands.items():
            with open(os.path.join(logs, name), "w") as log:
                running[name] = subprocess.Popen(
                    ["setpriv", "--pdeathsig", "KILL", *command],
                    cwd=HERE,
                    env=environment,
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                )
        yield running
    except Exception:
        for name in running:
            with open(os.path.join(logs, name)) as log:
                print("".join(f"{name}: {line}" for line in log.readlines()[-8:]))
        raise
    finally:
        for process in running.values():
            process.kill()
            process.wait()


def launch(command, options):
    """The namespace has no network, so the packages are installed first."""
    os.environ[NPM_FOLDER] = npm_install(HERE)
    return namespaces.run_inside(command, options)


@pytest.mark.release
@pytest.mark.seeded
@pytest.mark.long_form(10, rounds=60)
@pytest.mark.in_child(launch=launch)
def test_keep_working(options):
    with namespaces.Network(3) as network:
        group = GroupWithPorts(
            options.server, network.hosts, cluster_node_timeout=2000, appendonly="yes", requirepass="secret", sentinel_password="watch",
            metrics_port=METRICS_PORT,
        )  # fmt: skip
        balancer = LoadBalancer([(node.host, node.options["primary-port"]) for node in group.nodes], options.seed)

        def counts(among):
            with group.primary(among).client() as client:
                client.ok("SELECT", 1)
                return [int(count or 0) for count in client.ok("MGET", *COUNTS)]

        def all_work(after, among=None):
            start = time.monotonic()
            before = eventually(lambda: counts(among), 60, ignore=(OSError, ReplyError))
            stuck = list(COUNTS)

            def all_grow():
                ended = [name for name, process in running.items() if process.poll() is not None]
                assert not ended, f"{ended} ended after {after}"
                stuck[:] = [name for name, old, new in zip(COUNTS, before, counts(among)) if new < old + 3]
                return not stuck

            try:
                eventually(all_grow, 120, f"all programs work after {after}", interval_s=0.2, ignore=(OSError, ReplyError))
            finally:
                print(
                    f"  {after}: {f'{stuck} make no progress' if stuck else 'all work'} after {time.monotonic() - start:.1f} s", flush=True
                )

        def kill(primary, others):
            primary.kill()
            all_work("a kill", others)
            primary.start()

        def partition(primary, others, with_clients=True):
            """The programs still reach the old primary, which is the harder case for a Sentinel."""
            far = [network.hosts[group.nodes.index(node)] for node in others]
            network.split([network.hosts[group.nodes.index(primary)]], far if with_clients else [*far, network.CLIENT])
            all_work("a partition" if with_clients else "an isolation", others)
            network.heal()

        def isolate(primary, others):
            partition(primary, others, with_clients=False)

        def restart_all(primary, others):
            for node in group.nodes:
                node.kill()
            for node in (*others, primary):
                node.start()
            all_work("a restart of all nodes")

        def hand_over(primary, others):
            with others[0].sentinel() as sentinel:
                sentinel.ok("AUTH", "watch")
                eventually(lambda: sentinel("SENTINEL", "FAILOVER", NAME) == b"OK")
            all_work("SENTINEL FAILOVER", others)

        def terminate(primary, others):
            primary.terminate()
            all_work("SIGTERM", others)
            primary.start()

        every_fault = [kill, partition, restart_all, hand_over, isolate, terminate]
        chance = random.Random(options.seed)
        faults = every_fault[:4] + (every_fault[4:] + chance.choices(every_fault, k=options.rounds) if options.rounds else [])
        with programs(group, balancer) as running:
            all_work("the start")
            for fault in faults:
                group.wait_until_settled()
                fault(group.primary(), group.replicas())
