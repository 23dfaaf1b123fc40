"""A cluster of an earlier release is upgraded node by node under writes, and loses none. The manual's way back works too."""

import re
from pathlib import Path

import pytest

from support.bank import Bank
from support.builds import RELEASES, build_release
from support.proxy_port import KEYS, ProxiedShards, connect
from support.scenario import ROOT, equal
from support.wait import eventually

SETTINGS = {"previous": None}  # its server; without one, it is built from Git


@pytest.mark.heavy("memory")
@pytest.mark.long_form(4)
@pytest.mark.parametrize("first", ["replicas", "primaries"])
@pytest.mark.parametrize("version", RELEASES)
def test_rolling_upgrade(options, version, first):
    cluster = ProxiedShards(options.previous or build_release(version), appendonly="yes")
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


def options_for_downgrade(version):
    """The options that the manual adds for this version."""
    page = Path(ROOT, "docs/guides/upgrading.md").read_text().partition("## Downgrade")[2]
    steps = page.partition(f"For {version}")[2].partition("\nFor ")[0]
    return dict(re.findall(r"[Aa]dd `([a-z-]+) (\w+)`", steps))


@pytest.mark.heavy("memory")
@pytest.mark.long_form(2)
@pytest.mark.parametrize("version", RELEASES)
def test_rolling_downgrade(options, version):
    older = options.previous or build_release(version)
    cluster = ProxiedShards(options.server, appendonly="yes", target_sync_replicas=-1, min_sync_replicas=0)
    primaries = list(cluster.servers)
    replicas = [cluster.add_replica(primary) for primary in primaries]

    def count_in_two_databases(expected):
        for database in (0, 1):
            client = connect(cluster.servers[0])
            client.ok("SELECT", database)
            for key in KEYS:
                equal(eventually(lambda: isinstance(count := client("INCR", key), int) and count), expected)

    count_in_two_databases(1)
    for done, server in enumerate(replicas + primaries, 1):
        equal(server.terminate(), 0)
        server.binary = older
        server.options |= options_for_downgrade(version)
        server.start()
        cluster.wait_until_agreed()
        cluster.wait_until_replicas_have_all()
        count_in_two_databases(1 + done)
