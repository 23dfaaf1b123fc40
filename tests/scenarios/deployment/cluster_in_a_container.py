"""`docker run IMAGE cluster`, with published ports. operation/supervisor.py has the tests that need no container."""

import types

import pytest

from compat.pair import Pair, Side
from compat.proxy_port_test import compare_every_command
from support.cluster_client import ClusterClient
from support.containers import engine
from support.every_tool import use_every_tool
from support.ports import free_port, free_ports_in_a_row
from support.process import run
from support.resp import Client
from support.scenario import contains, equal
from support.supervisor import DATA
from support.wait import eventually

pytestmark = [pytest.mark.release, pytest.mark.containers, pytest.mark.timeout(1800)]
SETTINGS = {
    "image": None,  # an image that is there already
}
KEYS = [f"key:{number}" for number in range(500)]


class ClusterContainer:
    """Each start makes a new container with the volume of the one before."""

    def __init__(self, image):
        self.image, self.names = image, []

    def start(self, flags, command, publishes_nodes=True):
        self.port, self.node_port = free_port(), free_ports_in_a_row(3)
        node_ports = f"{self.node_port}-{self.node_port + 2}"
        self.address = f"127.0.0.1:{self.port}"
        flags = [*flags, f"-p{self.address}:6379"]
        if publishes_nodes:
            flags.append(f"-p127.0.0.1:{node_ports}:{node_ports}")
        flags += [f"--volumes-from={name}" for name in self.names[:1]]
        self.names.append(f"{engine.prefix}cluster-{self.port}")
        engine.run("-d", "--name", self.names[-1], "--no-healthcheck", *flags, self.image, *command, "--node-port", self.node_port)
        try:
            eventually(lambda: "The cluster has its shape" in engine.logs(self.names[-1]), 300, "it has its shape", interval_s=0.5)
            eventually(lambda: self("tessera-health", check=False) == "PONG\n", 120, "it is healthy")
        finally:
            print(engine.logs(self.names[-1])[-4000:])

    def __call__(self, *command, **options):
        return engine("exec", self.names[-1], *command, **options)

    def stop(self):
        engine("stop", "-t", 100, self.names[-1])
        equal(engine.state(self.names[-1])["ExitCode"], 0)

    def check_data(self, shards, password):
        equal(self("sh", "-c", "stat -c %U node-*").split(), ["redis"] * shards)
        with Client(self.port, timeout_s=120) as client:
            client.ok("AUTH", password)
            equal(client.ok("MGET", *KEYS), [key.encode() for key in KEYS])


class PairWithContainer(Pair):
    def __init__(self, port, binary):
        self.a = types.SimpleNamespace(connect=lambda protocol, node: Client(port, protocol=protocol, timeout_s=120))
        self.b = Side("B", binary, {}, cluster=False)


def test_it_acts_as_one_server_and_keeps_its_data(options):
    engine.require()
    image = options.image or engine.image(options.server)

    # The comparison changes users and options, so it gets a volume of its own.
    compared = ClusterContainer(image)
    compared.start([], ["cluster", "--shards", 3])
    compare_every_command(PairWithContainer(compared.port, options.server), seed=1, rounds=4)
    compared.stop()

    container = ClusterContainer(image)
    container.start(["--read-only"], ["cluster", "--maxmemory", "200mb", "--shards", 2])
    client = ClusterClient([container.node_port], patience_s=120)
    equal({client("SET", key, key) for key in KEYS}, {b"OK"})
    equal(container("redis-cli", "config", "get", "maxmemory").split()[1], str(200 << 20))
    contains(container("tessera-cluster", "backup", "-p", 6379, "/data/backup"), "Backed up 500 keys")
    contains(container("rclone", "version"), "rclone v")
    container.stop()

    container.start(["-eTESSERA_SHARDS=3", "-eREDIS_PASSWORD=one"], [])
    container.check_data(3, "one")
    container.stop()

    container.start(["--user=999", "--cap-drop=all"], ["cluster", "--shards=2", "--requirepass", "two words"])
    container.check_data(2, "two words")
    container.stop()


def test_the_health_check_uses_a_given_address(options):
    engine.require()
    container = ClusterContainer(options.image or engine.image(options.server))
    container.start([], ["cluster", "--shards", 1], publishes_nodes=False)

    def check(*variables):
        return container("env", *variables, "tessera-health", check=False)

    unused_port = container.node_port + 2
    equal(check("TESSERA_HOST=127.0.0.1", f"TESSERA_PORT={container.node_port}"), "PONG\n")
    contains(check("TESSERA_HOST=127.0.0.1", f"TESSERA_PORT={unused_port}"), "no reply")
    equal(check(f"TESSERA_PORT={unused_port}"), "PONG\n", "the port alone does not replace the shared port")
    container.stop()


@pytest.mark.parametrize("password", [None, "secret"])
def test_every_tool_needs_only_port_6379(options, password):
    engine.require()
    image = options.image or engine.image(options.server)
    first, second = ClusterContainer(image), ClusterContainer(image)
    for container, shards in ((first, 2), (second, 1)):
        container.start([f"-eREDIS_PASSWORD={password}"] if password else [], ["cluster", "--shards", shards], publishes_nodes=False)
    with pytest.raises(ConnectionRefusedError):
        Client(first.node_port)
    use_every_tool(options, first.address, second.address, password)
    contains(first("tessera-cluster", "status"), f":{first.node_port + 1}")

    login = ["-p", first.port, *(["-a", password] if password else [])]
    redis_cli = ["redis-cli", "--no-auth-warning", *login]
    equal(set(run([*redis_cli, "--scan"]).split()), set(DATA))
    contains(run([*redis_cli, "--bigkeys"]), f"Sampled {len(DATA)} keys")
    contains(run([*redis_cli, "--pipe"], input="SET a 1\r\nSET b 2\r\n"), "errors: 0, replies: 2")
    contains(run([*redis_cli, "--rdb", "-"], check=False), "tessera-cluster backup")
    contains(run(["redis-benchmark", *login, "-n", 200, "-r", 1000, "--csv"]), '"MSET (10 keys)"')
    first.stop()
    second.stop()
