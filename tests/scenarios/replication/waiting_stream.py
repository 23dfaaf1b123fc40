"""Writes that a replica has received, but not applied yet, when it loses or leaves its primary."""

import pytest

from support.backups import new_server, send
from support.one_shard import cluster_shard, group_shard, offset_of, primary_of, wait_until_in_sync
from support.ports import free_port
from support.scenario import equal
from support.slow_disk import HUNG, SlowDisks
from support.tiering import ALL_COLD, damage, figure, wait_until_written
from support.wait import eventually

TEXT = b"precious"
WRITES = [("MULTI",), ("APPEND", "cold", "!"), ("SET", "{cold}other", 1), ("EXEC",), *[("SET", "last", n) for n in range(1000)]]
WAYS_TO_LEAVE = {
    "no one": lambda: [("REPLICAOF", "NO", "ONE")],
    "transaction": lambda: [("MULTI",), ("REPLICAOF", "NO", "ONE"), ("EXEC",)],
    "another": lambda: [("REPLICAOF", "127.0.0.1", free_port())],
    "shutdown": lambda: [("SHUTDOWN", "SAVE")],
}


def pair(options, **of_replica):
    primary = new_server(options, repl_diskless_sync_delay=0)
    replica = new_server(options, replicaof=[primary.host, primary.port], **of_replica)
    send(primary, [("SET", "cold", TEXT), ("WAIT", 1, 0)])
    return primary, replica


def write(primary, *replicas):
    send(primary, WRITES)
    goal = offset_of(primary)
    for replica in replicas:
        eventually(lambda: int(replica.info("replication")["slave_read_repl_offset"]) >= goal, 60, "the writes have arrived")


def write_during_pause(primary, *replicas):
    send(primary, [("SET", "cold", TEXT), ("WAIT", len(replicas), 0)])
    for replica in replicas:
        replica.call("CLIENT", "PAUSE", 600_000, "WRITE")
    write(primary, *replicas)


def check(server):
    equal([server.call("GET", key) for key in ("cold", "last")], [TEXT + b"!", b"999"])


def wait_until_link_is_down(replica):
    eventually(lambda: replica.info("replication")["master_link_status"] == "down", 60)


@pytest.mark.sanitized
@pytest.mark.parametrize("way", WAYS_TO_LEAVE)
def test_writes_behind_a_cold_value_are_applied(options, way):
    disks = SlowDisks()
    primary, replica = pair(options, prefix=disks.prefix, **ALL_COLD)
    wait_until_written(replica)
    disks.slow_down(replica, read_s=1)
    write(primary, replica)
    if way == "shutdown":
        client = replica.client()
        client.send(*WAYS_TO_LEAVE[way]()[0])
        replica.wait()
        primary.kill()
        replica.start()
    else:
        send(replica, WAYS_TO_LEAVE[way]())
    disks.heal(replica)
    check(replica)


def test_writes_in_the_socket_are_applied_while_other_clients_are_served(options):
    disks = SlowDisks()
    primary, replica = pair(options, prefix=disks.prefix, **ALL_COLD)
    wait_until_written(replica)
    disks.slow_down(replica, read_s=HUNG)
    send(primary, [("APPEND", "cold", "!"), ("SET", "large", bytes(1 << 20))])

    def has_stopped_reading():
        return int(replica.info("replication")["slave_read_repl_offset"]) > 1 << 20

    eventually(has_stopped_reading, 60)
    send(primary, [("SET", "last", 999)])
    primary.call("PING")
    operator = replica.client()
    operator.send("REPLICAOF", "NO", "ONE")
    eventually(lambda: replica.info("replication").get("master_link_status") != "up", 60)
    disks.heal(replica)
    equal(operator.read(), b"OK")
    equal(figure(replica, "blocking_reads"), 0)
    check(replica)


@pytest.mark.parametrize("is_repaired", [True, False])
def test_a_promotion_is_refused_while_a_write_lacks_its_value(options, is_repaired):
    primary, replica = pair(options, **ALL_COLD)
    wait_until_written(replica)
    replica.call("CONFIG", "SET", "masterauth", "wrong")  # no full synchronisation repairs it
    repair = damage(replica, TEXT)
    write(primary, replica)
    primary.kill()
    client = replica.client()
    equal(client("REPLICAOF", "NO", "ONE")[:5], b"IOERR")
    repair() if is_repaired else client.ok("CLIENT", "KILL", "TYPE", "master")
    eventually(lambda: client("REPLICAOF", "NO", "ONE") == b"OK", 60)
    equal(client("GET", "last"), b"999" if is_repaired else None)


@pytest.mark.sanitized
def test_paused_writes_outlive_the_link_and_are_applied_once(options):
    primary, replica = pair(options)
    write_during_pause(primary, replica)
    primary.call("CLIENT", "KILL", "TYPE", "replica")
    eventually(lambda: "accepted a Partial" in replica.log(), 60)
    replica.call("CLIENT", "UNPAUSE")
    wait_until_in_sync([primary, replica])
    check(replica)

    write_during_pause(primary, replica)
    primary.kill()
    wait_until_link_is_down(replica)
    equal(replica.call("GET", "cold"), TEXT)
    replica.call("CLIENT", "UNPAUSE")
    eventually(lambda: replica.call("GET", "cold") != TEXT, 20)
    check(replica)


def test_a_forced_failover_applies_paused_writes(options):
    primary, replica = pair(options)
    write_during_pause(primary, replica)
    primary.call("FAILOVER", "TO", replica.host, replica.port, "FORCE", "TIMEOUT", 1)
    check(primary_of([replica]))


def test_a_takeover_applies_paused_writes(options):
    primary, replica = cluster_shard(options.server, 2)
    write_during_pause(primary, replica)
    replica.call("CLUSTER", "FAILOVER", "TAKEOVER")
    eventually(lambda: replica.client()("EXISTS", "cold") == 1, 60)
    check(replica)


@pytest.mark.extended
@pytest.mark.parametrize("fault", ["kill", "stop"])
def test_an_election_waits_for_paused_writes(options, fault):
    servers = group_shard(options.server, cluster_node_timeout=2000)
    primary = primary_of(servers)
    replicas = [server for server in servers if server is not primary]
    write_during_pause(primary, *replicas)
    getattr(primary, fault)()
    winner = primary_of(replicas)
    eventually(lambda: winner.client()("EXISTS", "cold") == 1, 60)
    check(winner)
