"""A cluster of the previous release is upgraded node by node under writes, and loses none."""

import pytest

from support.bank import Bank
from support.builds import previous_release
from support.proxy_port import KEYS, ProxiedShards, connect
from support.scenario import equal
from support.wait import eventually

SETTINGS = {"previous": None}  # its server; without one, it is built from Git


@pytest.mark.long_only
@pytest.mark.long_form(4)
@pytest.mark.parametrize("first", ["replicas", "primaries"])
def test_rolling_upgrade(options, first):
    cluster = ProxiedShards(options.previous or previous_release(), appendonly="yes")
    primaries = list(cluster.servers)
    replicas = [cluster.add_replica(primary) for primary in primaries]
    acknowledged = dict.fromkeys(KEYS, 0)
    with Bank(lambda chance: connect(chance.choice(cluster.servers)), undeclared_keys=False) as bank:
        for server in replicas + primaries if first == "replicas" else primaries + replicas:
            bank.goes_on()
            equal(server.terminate(), 0)
            server.binary = options.server
            server.start()
            cluster.wait_until_agreed()
            cluster.wait_until_replicas_online()
            # A write to another database may be refused, but must neither be lost nor cut off an older replica.
            client = connect(server)
            client.ok("SELECT", 1)
            for key in KEYS:
                acknowledged[key] += isinstance(client("INCR", key), int)
            # These keys are in two slots of one shard, whose replica may be older.
            eventually(lambda: connect(server).pipeline([("SET", "b", server.port), ("RENAME", "b", "f")]) == [b"OK"] * 2)
            cluster.wait_until_replicas_online()
            for node in (primaries[0], replicas[0]):
                eventually(lambda: node.client().pipeline([("READONLY",), ("GET", "f")])[1] == b"%d" % server.port)
        bank.goes_on()
    for key in KEYS:
        equal(eventually(lambda: isinstance(count := client("INCR", key), int) and count), acknowledged[key] + 1)
    cluster.wait_until_replicas_have_all()
    assert not any("does not exist here" in server.log() for server in cluster.servers)
