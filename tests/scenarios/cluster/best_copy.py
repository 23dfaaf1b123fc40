"""The best copy of a shard's data wins: at a hand-over, in an election and after a restart."""

import os
import shutil
import threading

import pytest

from support.cluster import NODE_TIMEOUT_MS, Cluster, info_of, node_id, nodes_seen_by
from support.process import Server
from support.resp import Error, ReplyError
from support.scenario import contains, equal
from support.volume import Volume
from support.wait import eventually

TIMEOUT_MS = 2000
SLOTS = ((0, 5460), (5461, 10922), (10923, 16383))  # {b} is in the first range
NOT_READY = (OSError, ReplyError)
AOF, RDB, NO_FILES = {"appendonly": "yes"}, {"appendonly": "no", "save": "3600 1"}, {"appendonly": "no"}


def start_cluster(options, replicas=1, timeout_ms=TIMEOUT_MS, **settings):
    """Three primaries; the first has the replicas. Returns the cluster, that primary and its replicas."""
    cluster = Cluster(options.server, 3, timeout_ms, repl_diskless_sync_delay=0, **settings)
    for server, slots in zip(cluster.servers, SLOTS):
        server.call("CLUSTER", "ADDSLOTSRANGE", *slots)
    primary = cluster.servers[0]
    for server in cluster.servers[1:]:
        server.call("CLUSTER", "MEET", "127.0.0.1", primary.port)
    added = [add_replica(cluster, primary) for _ in range(replicas)]
    for server in cluster.servers if added else []:
        eventually(lambda: has_recorded(server, len(added)), what=f"nodes.conf of {server} is up to date")
    return cluster, primary, *added


def has_recorded(server, replica_count):
    """nodes.conf is saved a moment after a change. A node that is killed before that restarts with the old view."""
    with open(server.path("nodes.conf")) as file:
        text = file.read()
    return text.count("slave ") == replica_count and "copy foreign" not in text and "copy behind" not in text


def join(cluster, directory=None):
    first = cluster.servers[0]
    server = Server(first.binary, directory, **first.options)
    server.log_path = first.path(f"server-{server.port}.log")  # not on a volume that fills up
    cluster.servers.append(server.start())
    server.call("CLUSTER", "MEET", "127.0.0.1", first.port)
    cluster.wait_until_agreed()
    return server


def add_replica(cluster, primary, directory=None):
    replica = join(cluster, directory)
    replica.call("CLUSTER", "REPLICATE", node_id(primary))
    wait_until_settled(cluster)
    return replica


def wait_until_settled(cluster):
    cluster.wait_until_agreed()
    cluster.wait_until_replicas_have_all()
    for server in cluster.running():
        done = {"aof_rewrite_in_progress": "0", "aof_rewrite_scheduled": "0"}.items()
        eventually(lambda: done <= server.info("persistence").items(), what=f"{server} has a complete AOF")


def write(server, first, count, confirmed_by=1, size=10):
    with server.client() as client:
        for i in range(first, first + count):
            client.ok("SET", f"{{b}}{i}", "x" * size)
        if confirmed_by:
            equal(client.ok("WAIT", confirmed_by, 20000), confirmed_by)


def role(server):
    return server.info("replication")["role"]


def wait_until_serves(server, keys):
    eventually(lambda: server.call("GET", "{b}0"), 60, f"{server} serves the slot", ignore=NOT_READY)
    equal(server.call("DBSIZE"), keys, f"keys of {server}")


def wait_for_log(server, text):
    eventually(lambda: text in server.log(), 60, f"{server} logs {text!r}")


def all_hold(cluster, servers, keys):
    wait_until_settled(cluster)
    equal([server.call("DBSIZE") for server in servers], [keys] * len(servers))


def kill_all(cluster):
    for server in cluster.servers:
        server.stop()
    for server in cluster.servers:
        server.kill()


def lose_volume(server):
    shutil.rmtree(server.directory)
    os.mkdir(server.directory)


def replica_with_full_disk(cluster, primary, confirmed_by):
    volume = Volume(megabytes=2)
    replica = add_replica(cluster, primary, volume.path)
    ballast = volume.fill()
    write(primary, 0, 100, confirmed_by, size=4096)
    eventually(lambda: replica.info("persistence")["aof_last_write_status"] == "err", what="the replica's AOF fails")
    return replica, ballast


@pytest.mark.extended
def test_no_hand_over_to_a_replica_with_a_full_disk(options):
    cluster, primary = start_cluster(options, 0, appendfsync="always")
    replica, ballast = replica_with_full_disk(cluster, primary, 1)
    equal(primary.terminate(), 0)
    equal(role(replica), "slave")
    wait_for_log(replica, "Not standing for election: this node cannot write to its disk")
    primary.start()
    replica.kill()
    os.remove(ballast)
    replica.start()
    wait_until_serves(primary, 100)
    all_hold(cluster, [primary, replica], 100)


@pytest.mark.extended
def test_a_healthy_replica_is_elected_before_one_with_a_full_disk(options):
    cluster, primary, healthy = start_cluster(options)
    failing, _ = replica_with_full_disk(cluster, primary, 2)
    with failing.client() as client:
        contains(str(client("CLUSTER", "FAILOVER")), "cannot write to its disk")
    primary.kill()
    wait_until_serves(healthy, 100)
    equal(role(failing), "slave")


@pytest.mark.extended
def test_a_failover_is_refused_as_soon_as_the_disk_has_failed(options):
    """The request follows the failed write at once, before the next tick or message of the cluster bus."""
    cluster, primary = start_cluster(options, 0)
    volume = Volume(megabytes=2)
    replica = add_replica(cluster, primary, volume.path)
    volume.fill()
    with replica.client() as client:
        primary.call("SET", "{b}large", "x" * 100_000)
        eventually(lambda: client.info("persistence")["aof_last_write_status"] == "err", interval_s=0)
        contains(str(client("CLUSTER", "FAILOVER")), "cannot write to its disk")


@pytest.mark.extended
def test_a_forced_primary_with_a_full_disk_does_not_come_back_with_less(options):
    cluster, first = start_cluster(options, 0)
    second, ballast = replica_with_full_disk(cluster, first, 1)
    second.call("CLUSTER", "FAILOVER", "FORCE")
    wait_for_log(first, "MASTER <-> REPLICA sync: Master accepted")  # the roles are exchanged, at least for a node timeout
    second.kill()
    os.remove(ballast)
    second.start()
    wait_until_serves(first, 100)
    all_hold(cluster, [first, second], 100)


def test_a_primary_that_restarts_with_less_gives_way(options):
    def cut_aof(server):
        with open(server.path("appendonlydir", "appendonly.aof.1.incr.aof"), "r+b") as file:
            file.truncate(2000)

    for files, damage in ((NO_FILES, None), (RDB, None), (AOF, cut_aof)):
        cluster, primary, replica = start_cluster(options, timeout_ms=NODE_TIMEOUT_MS, **files)
        write(primary, 0, 50)
        if files is RDB:
            primary.call("SAVE")
        write(primary, 50, 50)
        primary.kill()
        if damage:
            damage(primary)
        primary.start()
        wait_until_serves(replica, 100)
        all_hold(cluster, [primary, replica], 100)
        kill_all(cluster)


@pytest.mark.extended
def test_a_primary_that_restarts_with_less_answers_no_query_over_all_shards(options):
    cluster, primary, replica = start_cluster(options, cluster_require_full_coverage="no", **NO_FILES)
    other = cluster.servers[1]
    other.call("FT.CREATE", "index", "SCHEMA", "kind", "TAG")
    primary.call("HSET", "{b}document", "kind", "a")
    primary.call("TS.CREATE", "{b}series", "LABELS", "kind", "a")
    write(primary, 0, 1)
    replica.stop()
    primary.kill()
    primary.start()
    eventually(lambda: primary.call("FT._LIST") == [b"index"], what="the primary has the index again")
    for server in (primary, other):
        with server.client() as client:
            contains(client("FT.SEARCH", "index", "*", "NOCONTENT"), b"CLUSTERDOWN")
            contains(client("TS.QUERYINDEX", "kind=a"), b"TRYAGAIN")


@pytest.mark.extended
def test_a_primary_that_restarts_with_everything_keeps_its_role(options):
    """PINGs advance the replica's offset, and are in no file."""
    for files in (AOF, RDB):
        cluster, primary, replica = start_cluster(options, repl_ping_replica_period=1, cluster_replica_validity_factor=0, **files)
        write(primary, 0, 100)
        for _ in range(2):
            primary.call("SAVE")
            offset = int(primary.info("replication")["master_repl_offset"])
            eventually(lambda: int(replica.info("replication")["slave_repl_offset"]) > offset, what="a PING")
            # Without a majority there is no election, however long the restart takes.
            for voter in cluster.servers[1:3]:
                voter.stop()
            primary.kill()
            primary.start()
            for voter in cluster.servers[1:3]:
                voter.cont()
            wait_until_serves(primary, 100)
            all_hold(cluster, [primary, replica], 100)
        kill_all(cluster)


@pytest.mark.extended
def test_a_replica_that_joined_after_the_last_write_has_more(options):
    for files in (NO_FILES, RDB):
        cluster, primary = start_cluster(options, 0, NODE_TIMEOUT_MS, **files)
        cluster.wait_until_agreed()
        write(primary, 0, 100, confirmed_by=0)
        replica = add_replica(cluster, primary)
        eventually(lambda: has_recorded(primary, 1), what="nodes.conf lists the replica")
        primary.kill()
        primary.start()
        wait_until_serves(replica, 100)
        kill_all(cluster)


@pytest.mark.extended
def test_a_replica_that_nodes_conf_does_not_list_as_one_has_more(options):
    cluster, primary = start_cluster(options, 0, **NO_FILES)
    cluster.wait_until_agreed()
    write(primary, 0, 100, confirmed_by=0)
    replica = join(cluster)
    primary.call("CLUSTER", "SAVECONFIG")
    shutil.copy(primary.path("nodes.conf"), primary.path("nodes.before"))
    replica.call("CLUSTER", "REPLICATE", node_id(primary))
    wait_until_settled(cluster)
    primary.kill()
    os.replace(primary.path("nodes.before"), primary.path("nodes.conf"))  # as if killed before the next save
    primary.start()
    wait_until_serves(replica, 100)


@pytest.mark.extended
def test_a_replica_from_an_abandoned_history_does_not_take_over(options):
    cluster, primary, replica = start_cluster(options, cluster_replica_validity_factor=0, **RDB)
    write(primary, 0, 10)
    primary.call("SAVE")
    write(primary, 10, 1000)
    replica.stop()
    primary.kill()
    primary.start()
    wait_until_serves(primary, 10)
    write(primary, 10, 20, confirmed_by=0)
    primary.call("SAVE")
    for voter in cluster.servers[1:3]:  # no election, however long the restart takes
        voter.stop()
    primary.kill()
    primary.start()
    for server in cluster.servers:
        server.cont()
    eventually(lambda: replica.call("DBSIZE") == 30, 60, "the replica has the new history", ignore=NOT_READY)
    all_hold(cluster, [primary, replica], 30)


@pytest.mark.extended
def test_a_cache_does_not_come_back_with_the_file_of_an_old_synchronisation(options):
    cluster, primary = start_cluster(options, 0, **NO_FILES)
    cluster.wait_until_agreed()
    write(primary, 0, 100, confirmed_by=0)
    replica = add_replica(cluster, primary)
    eventually(lambda: os.path.exists(replica.path("dump.rdb")))
    primary.call("DEL", *(f"{{b}}{i}" for i in range(100)))
    kill_all(cluster)
    cluster.start()
    all_hold(cluster, [primary, replica], 0)


@pytest.mark.extended
def test_a_backup_restored_into_a_stopped_cluster_stays(options):
    cluster, primary, replica = start_cluster(options, **RDB)
    write(primary, 0, 50)
    primary.call("SAVE")
    shutil.copy(primary.path("dump.rdb"), primary.path("backup"))
    write(primary, 50, 50)
    replica.call("SAVE")
    kill_all(cluster)
    os.replace(primary.path("backup"), primary.path("dump.rdb"))
    cluster.start()
    all_hold(cluster, [primary, replica], 50)


@pytest.mark.extended
def test_an_offset_from_another_shard_ranks_nobody(options):
    cluster, primary, replica = start_cluster(options)
    write(primary, 0, 10)
    other = join(cluster)
    move_slot(cluster, 15495, cluster.servers[2], other)  # {a}
    newcomer = add_replica(cluster, other)
    newcomer.call("CONFIG", "SET", "cluster-allow-replica-migration", "no")
    other.call("SET", "{a}", "x" * 100000)
    other.call("DEL", "{a}")
    wait_until_settled(cluster)
    primary.call("CONFIG", "SET", "rdb-key-save-delay", 100_000_000)
    move_slot(cluster, 15495, other, primary)
    eventually(lambda: newcomer.info("replication")["master_port"] == str(primary.port), what="both follow the primary")
    primary.kill()
    wait_until_serves(replica, 10)
    all_hold(cluster, [replica, other, newcomer], 10)


@pytest.mark.extended
def test_a_forced_promotion_drops_the_keys_of_another_shard(options):
    cluster, primary, replica = start_cluster(options)
    write(primary, 0, 10)
    other = cluster.servers[1]
    other.stop()
    replica.call("CLUSTER", "REPLICATE", next(id for id, node in cluster.nodes().items() if node.port == other.port))
    other.kill()
    eventually(lambda: role(replica) == "master" or not replica.call("CLUSTER", "FAILOVER", "FORCE"), interval_s=1, ignore=NOT_READY)
    cluster.wait_until_agreed()
    equal(replica.call("DBSIZE"), 0)


def move_slot(cluster, slot, source, target):
    target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", node_id(source))
    target.call("CLUSTER", "SETSLOT", slot, "NODE", node_id(target))
    eventually(lambda: all(any(a <= slot <= b for a, b in nodes_seen_by(s)[node_id(target)].ranges) for s in cluster.servers))


@pytest.mark.extended
def test_a_replica_that_never_caught_up_waits_for_the_better_copy(options):
    cluster, first, second, late = start_cluster(options, 2, cluster_replica_validity_factor=0)
    write(first, 0, 10, 2)
    late.call("CONFIG", "SET", "masterauth", "wrong")  # its next synchronisation fails
    second.call("CLUSTER", "FAILOVER")
    eventually(lambda: late.info("replication")["master_port"] == str(second.port), what="it follows the new primary")
    write(second, 10, 90)
    first_id = node_id(first)
    eventually(lambda: not nodes_seen_by(late)[first_id].is_primary, what="it knows the old primary's new role")
    late.call("CLUSTER", "SAVECONFIG")  # the old primary never returns to correct an older view
    first.kill()
    second.kill()
    for restart in (False, True):
        if restart:
            late.kill()
            os.remove(late.log_path)
            late.start()
        wait_for_log(late, "Not standing for election: this node never caught up")
    second.start()
    # The replica can catch up and be elected while the primary still counts as failed, so either may serve in the end.
    eventually(lambda: late.call("DBSIZE") == 100, 60, "the replica has the better copy", ignore=NOT_READY)
    all_hold(cluster, [second, late], 100)


@pytest.mark.extended
def test_all_restart_and_a_primary_has_lost_its_volume(options):
    for files in (AOF, RDB):
        cluster, primary, *replicas = start_cluster(options, 2, **files)
        best, stale = sorted(replicas, key=node_id, reverse=True)  # a tie would go to the smaller id
        write(primary, 0, 50, 2)
        stale.call("SAVE")
        stale.kill()
        write(primary, 50, 50)
        best.call("SAVE")
        kill_all(cluster)
        for server in replicas:
            server.log_path = server.path("server.log")
        lose_volume(primary)
        for server in cluster.servers:
            if server is not best:
                server.start()
        wait_for_log(stale, "another replica may have a better copy")
        primary.call("CLUSTER", "MEET", "127.0.0.1", stale.port)
        other = node_id(cluster.servers[1])
        eventually(lambda: primary.call("CLUSTER", "REPLICATE", other), what="the empty node joins", ignore=NOT_READY)
        best.start()
        wait_until_serves(best, 100)
        eventually(lambda: stale.call("DBSIZE") == 100, ignore=NOT_READY)
        equal(info_of(cluster.servers[1])["cluster_state"], "ok")
        kill_all(cluster)


@pytest.mark.extended
def test_a_restarted_replica_waits_for_a_primary_that_is_only_late(options):
    cluster, primary, replica = start_cluster(options)
    write(primary, 0, 50)
    replica.kill()
    write(primary, 50, 50, confirmed_by=0)
    kill_all(cluster)
    for server in cluster.servers[1:]:
        server.start()
    wait_for_log(replica, "Not standing for election")
    primary.start()
    all_hold(cluster, [primary, replica], 100)


@pytest.mark.extended
def test_a_replica_has_every_write_that_was_acknowledged(options):
    """No cluster. The primary is killed right after a reply, while other clients keep it busy."""

    def increment(client, seen):
        try:
            while not isinstance(reply := client("INCR", "n"), Error):
                seen.append(reply)
        except (OSError, EOFError):
            pass

    for _ in range(20):
        primary = Server(options.server, repl_diskless_sync_delay=0).start()
        replica = Server(options.server, replicaof=["127.0.0.1", primary.port]).start()
        with primary.client() as client, primary.client() as other:
            client.ok("SET", "n", 0)
            equal(client.ok("WAIT", 1, 20000), 1)
            seen = []
            thread = threading.Thread(target=increment, args=(other, seen))
            thread.start()
            last = [client.ok("INCR", "n") for _ in range(20)][-1]
            primary.kill()
            thread.join()
        eventually(lambda: replica.info("replication")["master_link_status"] == "down")
        assert int(replica.call("GET", "n")) >= max([last, *seen]), "the replica lacks an acknowledged write"
        replica.kill()
