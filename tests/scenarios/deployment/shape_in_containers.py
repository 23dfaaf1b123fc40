"""Containers go from 6 nodes to 10 to 6 and lose a volume, under writes. The only commands are the two changes of shape.

The seed is one name with the addresses of all containers.
"""

import os
import time

import pytest

from support.containers import engine
from support.ports import free_port
from support.process import temporary_directory
from support.resp import Client, ProtocolViolation, ReplyError
from support.scenario import equal
from support.shaped_cluster import parse_plan
from support.wait import eventually
from support.writer import ClusterWriter

pytestmark = [pytest.mark.containers, pytest.mark.release, pytest.mark.long_form(5, keys=20000)]
SETTINGS = {
    "image": None,  # an image that is there already
    "keys": 20000,
}


class Deployment:
    def __init__(self, engine, image):
        self.engine, self.image = engine, image
        self.network = f"{engine.prefix}shape"
        self.ports = {number: free_port() for number in range(1, 11)}
        self.running = set()
        self.secret = os.path.join(temporary_directory(), "secret")
        with open(self.secret, "w") as file:
            file.write("open sesame\n")
        os.chmod(self.secret, 0o600)
        engine("network", "create", self.network)

    def name(self, number):
        return f"{self.network}-{number}"

    def start(self, number):
        """Always with the first shape, as from a file that nobody has updated."""
        name, port = self.name(number), self.ports[number]
        self.engine.run(
            "-d", "--no-healthcheck", "--name", name, "--network", self.network, "--network-alias", "nodes",
            "-p", f"127.0.0.1:{port}:6379", "-v", f"{name}:/data",
            "-v", f"{self.secret}:/run/secrets/join:ro", "-e", "TESSERA_JOIN_SECRET_FILE=/run/secrets/join", self.image,
            "--cluster-enabled", "yes", "--appendonly", "yes", "--cluster-node-timeout", 5000, "--target-sync-replicas", -1,
            "--cluster-shards", 3, "--cluster-replicas-per-shard", 1, "--cluster-seeds", "nodes",
            "--availability-zone", f"zone-{number % 3}", "--cluster-announce-hostname", name,
            "--cluster-announce-client-ipv4", "127.0.0.1", "--cluster-announce-client-port", port,
        )  # fmt: skip
        self.running.add(number)

    def destroy(self, number):
        self.engine("kill", self.name(number), check=False)
        self.engine("rm", "-f", self.name(number), check=False)
        self.engine("volume", "rm", self.name(number), check=False)
        self.running.discard(number)

    def call(self, number, *command):
        with Client(self.ports[number], timeout_s=10) as client:
            return client.ok(*command)

    def numbers_with(self, role):
        nodes = parse_plan(self.call(1, "CLUSTER", "PLAN"))["nodes"]
        return [int(node["name"].split(":")[0].rsplit("-", 1)[1]) for node in nodes if node["role"] == role]

    def wait_for(self, what, shards):
        def done():
            plans = [parse_plan(self.call(number, "CLUSTER", "PLAN")) for number in self.running]
            return all((plan["state"], plan["shards"], len(plan["nodes"])) == ("done", shards, len(self.running)) for plan in plans)

        start = time.monotonic()
        eventually(done, 600, what, interval_s=0.5, ignore=(OSError, ReplyError, ProtocolViolation))
        equal((len(self.numbers_with("primary")), len(self.numbers_with("replica"))), (shards, shards))
        print(f"  {what}: {time.monotonic() - start:.1f} s", flush=True)

    def close(self):
        for number in self.ports:
            self.destroy(number)
        self.engine("network", "rm", self.network, check=False)


def test_six_ten_six_and_a_lost_volume(options):
    engine.require()
    nodes = Deployment(engine, options.image or engine.image(options.server))
    try:
        for number in range(1, 7):
            nodes.start(number)
        nodes.wait_for("six nodes form", 3)
        writer = ClusterWriter(nodes.ports.values(), keys=options.keys)
        writer.interval_s = 0.001
        writer.start()
        eventually(lambda: writer.writes > options.keys, 600, "every key is written")

        nodes.call(2, "CONFIG", "SET", "cluster-shards", 5)
        for number in range(7, 11):
            nodes.start(number)
        nodes.wait_for("ten nodes", 5)
        equal(writer.verify(), [], "lost while growing")
        writer.resume()

        nodes.call(9, "CONFIG", "SET", "cluster-shards", 3)
        nodes.wait_for("three shards", 3)
        equal(nodes.numbers_with("spare"), [7, 8, 9, 10])
        for number in range(7, 11):
            nodes.destroy(number)
        nodes.wait_for("the spares are forgotten", 3)
        equal(writer.verify(), [], "lost while shrinking")
        writer.resume()

        victim = nodes.numbers_with("primary")[-1]
        nodes.destroy(victim)
        nodes.start(victim)
        nodes.wait_for("a primary's lost volume is replaced", 3)
        equal(writer.verify(), [], "lost with the volume")
        writer.end()
        print(f"  {writer.report()}")
    except Exception:
        for number in sorted(nodes.running):
            print("".join(f"node {number}: {line}\n" for line in engine.logs(nodes.name(number)).splitlines()[-15:]))
        raise
    finally:
        nodes.close()
