"""Several primaries end in the same instant, as when their host is lost. Equally slow disks keep their replicas in step."""

import signal
import time

import pytest

from support.cluster import Cluster, info_of
from support.one_shard import is_primary
from support.slow_disk import SlowDisks
from support.wait import eventually

SETTINGS = {"rounds": 3, "shards": 5, "replicas": 1, "synchronous": False}
SYNC_TIMES_MS = [100, 50, 150, 0, 300, 10, 200, 20, 250, 75]


def highest_epoch(servers):
    return max(int(info_of(server)["cluster_current_epoch"]) for server in servers)


@pytest.mark.extended
@pytest.mark.long_form(6, rounds=30)
def test_every_lost_primary_gets_a_successor(options):
    disks = SlowDisks()
    settings = {"appendonly": "no", "repl_diskless_sync_delay": 0, "cluster_allow_replica_migration": "no"}
    if options.synchronous:
        settings |= {"target_sync_replicas": -1, "min_sync_replicas": 0}
    cluster = Cluster(options.server, options.shards * (1 + options.replicas), 2000, prefix=disks.prefix, **settings)
    cluster.create(options.replicas)
    for number in range(options.rounds):
        cluster.start().wait_until_agreed()
        cluster.wait_until_replicas_have_all()
        # CLUSTER SLOTS lists a replica once it has caught up.
        eventually(lambda: all(len(row) == 3 + options.replicas for row in cluster.servers[0].call("CLUSTER", "SLOTS")), 60)
        eventually(lambda: not options.synchronous or all(is_primary(s) or s.info()["in_sync"] == "1" for s in cluster.servers), 60)
        lost = list(filter(is_primary, cluster.servers))[: (options.shards - 1) // 2]
        survivors = [server for server in cluster.servers if server not in lost]
        sync_ms = SYNC_TIMES_MS[number % len(SYNC_TIMES_MS)]
        for server in survivors:
            disks.slow_down(server, sync_s=sync_ms / 1000)
        first_epoch, start = highest_epoch(survivors), time.monotonic()
        for server in lost:
            server.signal(signal.SIGSTOP if number % 4 == 3 else signal.SIGKILL)

        def all_are_replaced():
            epochs = highest_epoch(survivors) - first_epoch
            # Each candidate may repeat its request once a second, for example on a busy machine.
            assert epochs <= len(lost) * (2 + time.monotonic() - start), f"the candidates outbid each other, with syncs of {sync_ms} ms"
            primaries = list(filter(is_primary, survivors))
            return len(primaries) == options.shards and all(info_of(server)["cluster_state"] == "ok" for server in primaries) and epochs

        epochs = eventually(all_are_replaced, 60, f"all successors are elected, with syncs of {sync_ms} ms", interval_s=0.1)
        print(f"syncs of {sync_ms} ms: {len(lost)} successors after {time.monotonic() - start:.1f} s and {epochs} epochs")
        for server in survivors:
            disks.heal(server)
        for server in lost:
            server.kill()
