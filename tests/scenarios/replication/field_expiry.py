"""A replica gets the expiry times of hash fields, or no field expires while it is connected."""

import os
import re
import socket
from pathlib import Path

import pytest

from support.all_types import link_is_up, wait_until_caught_up
from support.certificates import Authority
from support.cluster_tool import tool
from support.ports import free_port
from support.process import Server, run, temporary_directory
from support.proxy import Proxy
from support.resp import Error
from support.scenario import contains, equal, like_redis_7, program_from
from support.shards import Shards, cut_replication, ended_migration, restore_replication
from support.wait import eventually

FAR_MS = 4_000_000_000_000
REFUSAL = "the dataset has expiring hash fields"


def primary_with_hash(options, expires=False, **more):
    primary = Server(options.server, repl_diskless_sync_delay=0, **more).start()
    primary.call("HSET", "hash", "a", 1, "b", 2)
    if expires:
        equal(expire(primary), [1])
    return primary


def expire(server, key="hash", field="a"):
    with server.client() as client:
        return client("HPEXPIREAT", key, FAR_MS, "FIELDS", 1, field)


def give_up_absent_replicas(primary, field="a"):
    primary.call("CONFIG", "SET", "repl-timeout", 1)
    eventually(lambda: expire(primary, field=field) == [1], 60, "fields can expire without the replica")
    primary.call("CONFIG", "SET", "repl-timeout", 60)


def replica_of(binary, primary, **more):
    return Server(binary, replicaof=["127.0.0.1", primary.port], repl_diskless_sync_delay=0, **more).start()


def wait_for_ping(primary, replica):
    """Nothing else may be written meanwhile."""
    offset = int(primary.info("replication")["master_repl_offset"])
    eventually(lambda: int(replica.info("replication")["master_repl_offset"]) > offset, 60, f"{replica} gets a PING")


def stored_replicas(server, directory=None):
    return [path.read_text() for path in Path(directory or server.directory).glob(".*.older-replicas")]


def wait_for_refusal(replica):
    eventually(lambda: REFUSAL in replica.log(), 60, f"{replica} is refused")
    assert not link_is_up(replica)


@pytest.mark.against("redis-7.4", "redis-8", "valkey")
@pytest.mark.parametrize("password", [None, "secret"])
def test_a_replica_that_can_store_the_times_gets_them(options, password):
    primary = primary_with_hash(options, expires=True)
    disguise = {} if "valkey" in os.path.basename(options.reference) else like_redis_7(options.reference)
    with Proxy(primary.port) as proxy, replica_of(options.reference, proxy, requirepass=password, **disguise).client() as replica:
        if password:
            replica.ok("AUTH", password)
        eventually(lambda: replica("HPEXPIRETIME", "hash", "FIELDS", 2, "a", "b") == [FAR_MS, -1], 60, "the snapshot's times")
        proxy.refuse()
        eventually(lambda: primary.info("replication")["connected_slaves"] == "0")
        equal(expire(primary, field="b"), [1])
        proxy.accept()
        eventually(lambda: replica("HPEXPIRETIME", "hash", "FIELDS", 1, "b") == [FAR_MS], 60, "the backlog's times")
        equal(primary.call("HSETEX", "hash", "PXAT", FAR_MS + 1, "FIELDS", 1, "c", 3), 1)
        eventually(lambda: replica("HPEXPIRETIME", "hash", "FIELDS", 1, "c") == [FAR_MS + 1], 60, "the stream's times")
    equal(primary.info("stats")["sync_full"], "1")


@pytest.mark.against("redis-7.2")
def test_no_field_gets_an_expiry_while_another_replica_is_connected(options):
    payload = primary_with_hash(options, expires=True).call("DUMP", "hash")
    primary = primary_with_hash(options)
    replica = replica_of(options.reference, primary)
    wait_until_caught_up(primary, replica)
    fields = ("FIELDS", 1, "a")
    client = primary.client()
    for command in (
        ("HEXPIRE", "hash", 100, *fields),
        ("HPEXPIREAT", "hash", FAR_MS, *fields),
        ("HGETEX", "hash", "EX", 100, *fields),
        ("HSETEX", "new", "EX", 100, *fields, 1),
        ("RESTORE", "hash", 0, payload, "REPLACE"),
        ("EVAL", "return redis.call('HEXPIRE', KEYS[1], 100, 'FIELDS', 1, 'a')", 1, "hash"),
    ):
        reply = client(*command)
        assert isinstance(reply, Error), (command, reply)
        contains(reply.decode(), f"replica {replica.address} is connected")
    equal((client("HTTL", "hash", *fields), client("EXISTS", "new")), ([-1], 0))

    # None of these leaves an expiry.
    equal(client("HEXPIRE", "missing", 100, *fields), [-2])
    equal(client("HSETEX", "hash", "KEEPTTL", "FIELDS", 1, "c", 3), 1)
    equal(client("HGETEX", "hash", "PERSIST", *fields), [b"1"])
    equal(client("HPERSIST", "hash", *fields), [-1])
    equal(client("HEXPIRE", "hash", 0, *fields), [2])
    wait_until_caught_up(primary, replica)
    equal(replica.call("HGETALL", "hash"), [b"b", b"2", b"c", b"3"])
    equal((primary.info("stats")["sync_full"], replica.info("stats")["unexpected_error_replies"]), ("1", "0"))

    replica.kill()
    eventually(lambda: primary.info("replication")["connected_slaves"] == "0")
    contains(expire(primary, field="b").decode(), f"replica {replica.address} was connected")
    give_up_absent_replicas(primary, field="b")


@pytest.mark.against("redis-7.2")
@pytest.mark.parametrize("storage", [{}, {"value_compression": "yes", "value_compression_stress": "yes"}], ids=["plain", "compressed"])
def test_such_a_replica_is_refused_while_fields_expire(options, storage):
    primary = primary_with_hash(options, **storage)
    with Proxy(primary.port) as proxy:
        replica = replica_of(options.reference, proxy)
        wait_until_caught_up(primary, replica)
        proxy.refuse()
        give_up_absent_replicas(primary)
        proxy.accept()
        wait_for_refusal(replica)
        equal(replica.call("HLEN", "hash"), 2, "it keeps its data")
        contains(primary.log(), REFUSAL)
        # Redis would drop this whole transaction, so the replica must not continue from the backlog.
        primary.client().pipeline([("MULTI",), ("SET", "key", 1), ("HPERSIST", "hash", "FIELDS", 1, "a"), ("EXEC",)])
        wait_until_caught_up(primary, replica)
    equal((replica.call("GET", "key"), primary.info("stats")["sync_full"]), (b"1", "2"))


@pytest.mark.against("redis-7.4")
def test_a_replica_whose_port_is_closed_counts_as_unable(options):
    primary = primary_with_hash(options, expires=True)
    wait_for_refusal(replica_of(options.reference, primary, replica_announce_port=free_port()))


@pytest.mark.against("redis-7.4")
def test_a_failed_probe_is_repeated(options):
    primary, replica = primary_with_hash(options), Server(options.reference).start()
    with replica.client() as only_client:
        only_client.ok("CONFIG", "SET", "maxclients", 1)
        only_client.ok("REPLICAOF", "127.0.0.1", primary.port)
        eventually(lambda: only_client.info("replication")["master_link_status"] == "up")
        contains(expire(primary).decode(), "is connected")
        only_client.ok("CONFIG", "SET", "maxclients", 100)
    eventually(lambda: expire(primary) == [1], 60, "the replica is known")


@pytest.mark.against("redis-7.4")
def test_the_probe_uses_tls_if_the_replica_does(options):
    tls, port = Authority().server_options(), free_port()
    primary_with_hash(options, expires=True, tls_port=port, **tls)
    replica = Server(options.reference, replicaof=["127.0.0.1", port], tls_port=free_port(), tls_replication="yes", **tls).start()
    eventually(lambda: replica.client()("HPEXPIRETIME", "hash", "FIELDS", 1, "a") == [FAR_MS])


@pytest.mark.against("redis-7.2")
@pytest.mark.parametrize("other", ["tessera", "tessera with a password", "redis"])
def test_another_server_at_the_replicas_address_does_not_count(options, other):
    """A tunnel or NAT has that effect."""
    binary = program_from("TESSERA_REDIS_7_4") if other == "redis" else options.server
    stranger = Server(binary, requirepass="secret" if "password" in other else None).start()
    wait_for_refusal(replica_of(options.reference, primary_with_hash(options, expires=True), replica_announce_port=stranger.port))


@pytest.mark.against("redis-7.2")
@pytest.mark.parametrize("end", [Server.terminate, Server.kill], ids=["stop", "crash"])
def test_a_restart_does_not_lock_such_a_replica_out(options, end):
    primary = primary_with_hash(options, appendonly="yes")
    replica = replica_of(options.reference, primary)
    wait_until_caught_up(primary, replica)
    eventually(lambda: stored_replicas(primary) == [f"{replica.address}\n"])
    equal(expire(primary_with_hash(options, directory=primary.directory, save="")), [1], "another server in the directory")
    replica.stop()
    for _ in range(2):
        end(primary)
        primary.start()
        contains(expire(primary).decode(), f"replica {replica.address} was connected")
    primary.call("SET", "key", 1)
    replica.cont()
    eventually(lambda: replica.client()("GET", "key") == b"1", 60, "the replica returns")

    replica.kill()
    primary.call("CONFIG", "SET", "repl-timeout", 1)
    eventually(lambda: not stored_replicas(primary), 60, "the file is removed")
    equal(expire(primary), [1])


@pytest.mark.against("redis-7.2")
def test_the_stored_replicas_follow_dir_although_a_write_fails(options):
    primary, new = primary_with_hash(options, enable_protected_configs="yes"), temporary_directory()
    replica = replica_of(options.reference, primary)
    eventually(lambda: stored_replicas(primary))
    obstacle = Path(new, f".dump.rdb.{primary.port}.older-replicas.tmp")
    obstacle.mkdir()
    primary.call("CONFIG", "SET", "dir", new)
    eventually(lambda: "without hash field expiry cannot be saved" in primary.log())
    obstacle.rmdir()
    eventually(lambda: stored_replicas(primary, new) == [f"{replica.address}\n"])
    equal(stored_replicas(primary), [f"{replica.address}\n"], "for a start with the old dir")
    replica.kill()
    primary.call("CONFIG", "SET", "repl-timeout", 1)
    eventually(lambda: not stored_replicas(primary) + stored_replicas(primary, new), 60, "both files are removed")


@pytest.mark.against("redis-7.2")
def test_the_stored_replicas_outlast_a_change_of_the_unused_port(options):
    tls, port = Authority().server_options(), free_port()
    primary = primary_with_hash(options, appendonly="yes", tls_port=port, **tls)
    replica = Server(options.reference, replicaof=["127.0.0.1", port], tls_replication="yes", **tls).start()
    eventually(lambda: len(stored_replicas(primary)) == 2)
    replica.stop()
    primary.terminate()
    primary.port = free_port()
    contains(expire(primary.start()).decode(), "was connected")


def test_invalid_lines_among_the_stored_replicas_are_ignored(options):
    primary = Server(options.server)
    Path(primary.path(f".dump.rdb.{primary.port}.older-replicas")).write_bytes(b"\0" * 64 + b"\nhost:port\n")
    primary.start().call("HSET", "hash", "a", 1)
    equal(expire(primary), [1])
    eventually(lambda: not stored_replicas(primary), 60, "the file is removed")


@pytest.mark.against("redis-7.2")
def test_a_break_during_the_probe_does_not_lock_such_a_replica_out(options):
    primary = primary_with_hash(options)
    with socket.socket() as silent, Proxy(primary.port) as proxy:
        silent.bind(("127.0.0.1", 0))
        wait_until_caught_up(primary, replica_of(options.reference, proxy, replica_announce_port=silent.getsockname()[1]))
        silent.listen()  # the next probe gets no reply
        for change, count in ((proxy.refuse, "0"), (proxy.accept, "1"), (proxy.refuse, "0")):
            change()
            eventually(lambda count=count: primary.info("replication")["connected_slaves"] == count)
        contains(expire(primary).decode(), "was connected")


@pytest.mark.against("redis-7.2")
def test_a_writable_replica_without_a_primary_forgets_such_a_replica(options):
    primary = primary_with_hash(options, repl_ping_replica_period=1)
    writable, other = replica_of(options.server, primary, replica_read_only="no"), replica_of(options.reference, primary)
    for replica in (writable, other):
        wait_until_caught_up(primary, replica)
    eventually(lambda: stored_replicas(writable))
    primary.kill()
    contains(expire(writable).decode(), f"replica {other.address} was connected")
    give_up_absent_replicas(writable)


@pytest.mark.against("redis-7.2")
def test_a_failover_does_not_lock_such_a_replica_out(options):
    cluster = Shards(options.server)
    successor, other = cluster.add_replica(cluster.source), cluster.add_replica(cluster.source, options.reference)
    cluster.source.call("HSET", "b", "a", 1)
    wait_for_ping(cluster.source, successor)
    cut_replication(other)
    successor.call("CLUSTER", "FAILOVER")
    eventually(lambda: successor.client()("HGET", "b", "a") == b"1", 60, "the successor serves")
    contains(expire(successor, "b").decode(), f"replica {other.address} was connected")
    restore_replication(other)
    wait_until_caught_up(successor, other)
    contains(expire(successor, "b").decode(), f"replica {other.address}")


@pytest.mark.against("redis-7.2")
def test_a_promoted_replica_knows_such_a_replica_of_its_silent_primary(options):
    """Sentinel moves the other replicas only after the promotion."""
    primary = primary_with_hash(options, repl_ping_replica_period=1)
    successor, other = replica_of(options.server, primary), replica_of(options.reference, primary)
    for replica in (successor, other):
        wait_until_caught_up(primary, replica)
    wait_for_ping(primary, successor)
    primary.stop()
    successor.call("CONFIG", "SET", "repl-timeout", 2)
    eventually(lambda: not link_is_up(successor), 60, "the link times out")
    successor.call("CONFIG", "SET", "repl-timeout", 60)
    successor.call("REPLICAOF", "NO", "ONE")
    contains(expire(successor).decode(), f"replica {other.address} was connected")
    equal(other.info("stats")["unexpected_error_replies"], "0")
    give_up_absent_replicas(successor)


@pytest.mark.against("redis-7.4")
def test_a_primary_whose_port_is_closed_can_hand_over(options):
    old = Server(options.reference, replica_announce_port=free_port(), repl_diskless_sync_delay=0).start()
    old.call("HSET", "hash", "a", 1, "b", 2)
    equal(expire(old), [1])
    new = replica_of(options.server, old)
    eventually(lambda: "state=online" in old.info("replication").get("slave0", ""))
    old.call("FAILOVER")
    eventually(lambda: new.client()("HPEXPIREAT", "hash", FAR_MS, "FIELDS", 1, "b") == [1], 60, "the roles are swapped")
    eventually(lambda: old.call("HPEXPIRETIME", "hash", "FIELDS", 1, "b") == [FAR_MS], 60, "the old primary follows")


@pytest.mark.against("valkey")
def test_a_break_of_a_replica_that_can_store_the_times_causes_no_error(options):
    cluster = Shards(options.server)
    replica = cluster.add_replica(cluster.source, options.reference)
    cluster.source.call("HSET", "b", "a", 1)
    cut_replication(replica)
    eventually(lambda: cluster.source.info("replication")["connected_slaves"] == "0")
    equal(expire(cluster.source, "b"), [1])


@pytest.mark.against("redis-7.2")
@pytest.mark.parametrize("delay_s", [0, 3600], ids=["online", "waiting"])
def test_such_a_replica_of_a_replica_is_disconnected(options, delay_s):
    primary = primary_with_hash(options)
    between = replica_of(options.server, primary)
    wait_until_caught_up(primary, between)
    between.call("CONFIG", "SET", "repl-diskless-sync-delay", delay_s)
    behind = replica_of(options.reference, between)
    eventually(lambda: between.info("replication")["connected_slaves"] == "1" and (delay_s or link_is_up(behind)))
    equal(expire(primary), [1])
    wait_until_caught_up(primary, between)
    between.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    wait_for_refusal(behind)
    equal(behind.info("stats")["unexpected_error_replies"], "0")
    assert "RDB format version" not in behind.log()


@pytest.mark.against("redis-7.2")
def test_a_shard_with_such_a_replica_keeps_its_failover(options):
    cluster = Shards(options.server)
    replica = cluster.add_replica(cluster.target, options.reference)
    cluster.source.call("HSET", "b", "a", 1)
    equal(expire(cluster.source, "b"), [1])
    cluster.begin_move()
    state, message = ended_migration(cluster.source)
    equal(state, "failed")
    contains(message + cluster.target.log(), f"replica {replica.address} is connected")
    equal(cluster.source.call("HPERSIST", "b", "FIELDS", 1, "a"), [1])
    cluster.move()
    assert isinstance(expire(cluster.target, "b"), Error)
    wait_until_caught_up(cluster.target, replica)
    replica.call("CLUSTER", "FAILOVER")
    eventually(lambda: replica.client()("HGET", "b", "a") == b"1", 60, "the replica serves")


@pytest.mark.against("redis-7.2")
def test_a_restore_stops_before_it_deletes_the_data_of_such_a_shard(options):
    path = os.path.join(temporary_directory(), "backup")
    source = primary_with_hash(options, expires=True)
    source.call("HSET", "h", "a", 1)  # smaller, and without an expiry
    tool(options.server, "backup", path, "--address", source.address)
    target = primary_with_hash(options)
    wait_until_caught_up(target, replica_of(options.reference, target))
    tool(options.server, "restore", path, "--overwrite", "--address", target.address, exit_code=1, says="is connected")
    equal(target.call("HLEN", "hash"), 2)


@pytest.mark.parametrize("names_its_port", [False, True])
def test_a_tool_is_not_refused_and_refuses_nothing(options, names_its_port):
    primary = primary_with_hash(options, expires=True)
    with primary.client() as reader:
        if names_its_port:
            own_port = re.search(rb" addr=\S+:(\d+)", reader.ok("CLIENT", "INFO"))[1]
            reader.ok("REPLCONF", "listening-port", own_port, "capa", "psync2")
        reader.send("SYNC")
        eventually(lambda: "state=online" in primary.info("replication").get("slave0", ""))
        equal(expire(primary, field="b"), [1])
    directory = temporary_directory()
    run(["redis-cli", "-p", primary.port, "--rdb", f"{directory}/dump.rdb"])
    equal(Server(options.server, directory=directory).start().call("HPEXPIRETIME", "hash", "FIELDS", 2, "a", "b"), [FAR_MS] * 2)
