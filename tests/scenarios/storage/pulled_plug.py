"""kill -9 under load with `appendfsync always`, again and again: every acknowledged write is there after the restart."""

import random
import time

import pytest

from support.process import Server, run
from support.wait import eventually
from support.writer import PipelineWriter

pytestmark = pytest.mark.long_form(10, loops=100)
SETTINGS = {"loops": 10, "writers": 4, "pipeline": 16, "seed": 1}

KEYS = 200


def plug_loop(options, **server_options):
    chance = random.Random(options.seed)
    server = Server(options.server, appendonly="yes", appendfsync="always", **server_options).start()
    acknowledged, sent, total = {}, {}, 0
    next_number = 0
    for loop in range(options.loops):
        writers = [PipelineWriter(server.port, n, next_number, options.pipeline, KEYS, timeout_s=60) for n in range(options.writers)]
        for writer in writers:
            writer.start()
        eventually(lambda: all(len(w.acknowledged) >= KEYS // 2 or w.error for w in writers), 60, "all writers write", ignore=())
        if loop % 3 == 2:
            with server.client() as client:
                client("BGREWRITEAOF")  # The plug may be pulled in the middle of a rewrite as well.
        time.sleep(chance.uniform(0, 0.3))
        server.kill()
        for writer in writers:
            writer.join(90)
            assert not writer.is_alive() and writer.error is None, writer.error
            total += writer.writes
            acknowledged.update(writer.acknowledged)
            sent.update(writer.sent)
        next_number = max(next(writer.numbers) for writer in writers)
        server.start()
        with server.client() as client:
            keys = sorted(sent)
            for key, value in zip(keys, client.pipeline([("GET", key) for key in keys])):
                found = int(value) if value is not None else -1
                least = acknowledged.get(key, -1)
                assert least <= found <= sent[key], f"loop {loop}, {key}: acknowledged {least}, found {found}, sent {sent[key]}"
                acknowledged[key] = found
        print(f"  loop {loop}: {len(acknowledged)} keys as acknowledged, about {total} writes so far", flush=True)
    server.terminate()
    # By name: a plug pulled in the middle of a rewrite may leave the manifest's temporary file behind.
    run(["redis-check-aof", server.path("appendonlydir", "appendonly.aof.manifest")])


@pytest.mark.extended
@pytest.mark.seeded
def test_appendfsync_always(options):
    plug_loop(options)


def test_cluster_node(options):
    """A node alone with all slots: nodes.conf must survive the plug too."""
    server = Server(options.server, appendonly="yes", appendfsync="always", cluster_enabled="yes").start()
    server.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    node = server.call("CLUSTER", "MYID")
    for loop in range(3):
        eventually(lambda: b"cluster_state:ok" in server.call("CLUSTER", "INFO"), 30)
        server.call("SET", f"key:{loop}", loop)
        server.kill()
        server.start()
        assert server.call("CLUSTER", "MYID") == node
        for earlier in range(loop + 1):
            eventually(lambda: b"cluster_state:ok" in server.call("CLUSTER", "INFO"), 30)
            assert server.call("GET", f"key:{earlier}") == str(earlier).encode()
