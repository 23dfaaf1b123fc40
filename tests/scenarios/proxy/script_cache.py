"""The script caches of all nodes look like one on proxy-port."""

import hashlib

import pytest

from support.cluster import node_id, nodes_seen_by
from support.proxy_port import KEYS, ProxiedShards, connect, wait_for_links
from support.scenario import equal
from support.wait import eventually


def digest_of(code):
    return hashlib.sha1(code.encode()).hexdigest().encode()


@pytest.mark.sanitized
def test_a_node_requests_the_scripts_that_it_lacks(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000)
    client, other = connect(cluster.source), connect(cluster.third)

    def evaluated(number):
        equal(client("EVAL", f"return {number}", 1, KEYS[0]), number)
        return digest_of(f"return {number}")

    for number, keys in enumerate(([], KEYS[1:2], KEYS)):
        equal(other("EVALSHA", evaluated(number), len(keys), *keys), number)
        equal(other.pipeline([("MULTI",), ("EVALSHA", evaluated(10 + number), len(keys), *keys), ("EXEC",)])[-1], [10 + number])
        code = f"return {20 + number}"
        equal(other.pipeline([("EVAL", code, len(keys), *keys), ("EVALSHA", digest_of(code), 1, KEYS[0])]), [20 + number] * 2)
    equal(other("SCRIPT", "EXISTS", evaluated(30), "f" * 40, evaluated(31).upper(), "short"), [1, 0, 1, 0])
    equal(other("SCRIPT", "SHOW", evaluated(32)), b"return 32")
    equal(other("EVALSHA", "f" * 40, 0).code, "NOSCRIPT")


@pytest.mark.sanitized
def test_a_loaded_script_is_no_shared_setting_and_outlives_its_entry_node(options):
    cluster = ProxiedShards(options.server)
    client, shared = connect(cluster.source), cluster.source.call("CLUSTER", "SHARED")
    digests = client.pipeline([("SCRIPT", "LOAD", f"return {i}") for i in range(5)])
    equal((client("SCRIPT", "LOAD", "(").code, client("SCRIPT", "FLUSH", "never").code), ("ERR", "ERR"))
    eventually(lambda: cluster.third.call("SCRIPT", "EXISTS", *digests) == [1] * 5)
    equal(cluster.source.call("CLUSTER", "SHARED"), shared)
    cluster.source.terminate()
    cluster.source.start()
    wait_for_links(cluster.servers)
    client = connect(cluster.source)
    equal(client("SCRIPT", "EXISTS", *digests), [1] * 5)
    equal(client.pipeline([("SCRIPT", "FLUSH"), ("SCRIPT", "EXISTS", *digests)]), [b"OK", [0] * 5])

    stored = cluster.target.call("CLUSTER", "APPLY", "SCRIPT", "LOAD", "return 7")
    equal(client.pipeline([("EVALSHA", stored, 0), ("SCRIPT", "FLUSH"), ("SCRIPT", "EXISTS", stored)]), [7, b"OK", [0]])


@pytest.mark.extended
def test_a_frozen_replica_delays_no_load_and_brings_no_flushed_script_back(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000)
    replica = cluster.add_replica(cluster.target)
    client, id = connect(cluster.source), node_id(replica)
    flushed = connect(replica).ok("SCRIPT", "LOAD", "return 'old'")
    replica.stop()
    # Any wait for each command would exceed the time limit.
    commands = [command for i in range(300) for command in (("SCRIPT", "LOAD", f"return {i}"), ("SCRIPT", "EXISTS", "f" * 40))]
    with connect(cluster.source) as loader:
        for command in commands:
            loader.send(*command)
        eventually(lambda: cluster.third.call("SCRIPT", "EXISTS", digest_of("return 299")) == [1], 30, "the scripts are loaded")

    cluster.source.call("CONFIG", "SET", "cluster-node-timeout", 1000)
    eventually(lambda: "fail?" in nodes_seen_by(cluster.source)[id].flags and "lost its link" in cluster.source.log(), 60)
    cluster.source.call("CONFIG", "SET", "cluster-node-timeout", 120_000)
    client.ok("SCRIPT", "FLUSH")
    replica.cont()
    wait_for_links(cluster.servers)
    equal([connect(server)("SCRIPT", "EXISTS", flushed) for server in cluster.servers], [[0]] * 4)
