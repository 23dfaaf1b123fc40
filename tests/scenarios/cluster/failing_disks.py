"""A primary whose disk keeps failing hands over to a replica whose disk works."""

import os

import pytest

from support.resp import ReplyError
from support.scenario import equal
from support.one_shard import cluster_shard, group_shard, is_primary, primary_of, wait_until_in_sync
from support.volume import Volume
from support.wait import eventually

OPTIONS = {"appendonly": "yes", "cluster_node_timeout": 2000}


def disk_fails(server):
    return server.info("persistence")["aof_last_write_status"] == "err"


def check_hand_over(start, binary):
    volumes = [Volume(megabytes=2) for _ in range(3)]
    servers = start(binary, directories=[volume.path for volume in volumes], **OPTIONS)
    volume_of = dict(zip(servers, volumes))
    primary = primary_of(servers)
    failing, healthy = (server for server in servers if server is not primary)
    ballast = [volume_of[server].fill() for server in (primary, failing)]
    primary.call("SET", "large", "x" * 20_000)  # acknowledged, but in no file of the two
    eventually(lambda: disk_fails(primary) and disk_fails(failing), what="two disks fail")

    eventually(lambda: is_primary(healthy) and not is_primary(primary), 60, "the healthy replica takes over")
    eventually(lambda: healthy.call("SET", "after", 1), what="writes are accepted again", ignore=ReplyError)
    equal(healthy.call("STRLEN", "large"), 20_000)

    for path in ballast:
        os.remove(path)
    eventually(lambda: not any(map(disk_fails, servers)), what="the disks recover")
    wait_until_in_sync(servers)
    equal(len({server.call("DEBUG", "DIGEST") for server in servers}), 1, "different digests")


@pytest.mark.extended
def test_the_primary_of_a_shard_hands_over(options):
    check_hand_over(cluster_shard, options.server)


@pytest.mark.extended
def test_the_primary_of_a_group_hands_over(options):
    check_hand_over(group_shard, options.server)
