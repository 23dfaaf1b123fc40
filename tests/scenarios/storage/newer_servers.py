"""Data from and to a newer server, Redis 8 or Valkey 9: files, payloads, replication both ways, in a cluster too, and
what cannot be taken over."""

import os

import pytest

from support.all_types import commands_of_every_type, differences, fill_all, same, wait_until_caught_up
from support.cluster import Cluster, node_id
from support.dataset import Held, read_all
from support.process import Server, StartFailed, run
from support.rdb import crc64, sign_dump
from support.scenario import contains, equal
from support.scripted_primary import ScriptedPrimary
from support.slots import key_slot
from support.wait import eventually

pytestmark = pytest.mark.against("redis-8", "valkey")

FAR_MS = 4_000_000_000_000


def is_valkey(server):
    return "valkey_version" in server.info("server")


def fill(server):
    """Every type, and what servers before this one did not know."""
    fill_all(server, databases=(0, 5))
    with server.client() as client:
        client.ok("FUNCTION", "LOAD", "REPLACE", "#!lua name=lib\nredis.register_function('f', function() return 1 end)")
        for key, count in (("fields:few", 5), ("fields:many", 1000)):
            client.ok("HSET", key, *(word for i in range(count) for word in (f"f{i}", i)))
            client.ok("HPEXPIREAT", key, FAR_MS, "FIELDS", 2, "f0", "f2")
            client.ok("HPEXPIREAT", key, FAR_MS + 7, "FIELDS", 1, "f3")
        for i in range(1, 6):
            client.ok("XADD", "released", f"{i}-1", "f", i)
        client.ok("XGROUP", "CREATE", "released", "g", 0)
        client.ok("XREADGROUP", "GROUP", "g", "c", "STREAMS", "released", ">")


def expiries(server):
    return {key: server.call("HPEXPIRETIME", key, "FIELDS", 4, "f0", "f1", "f2", "f3") for key in ("fields:few", "fields:many")}


EXPIRIES = {key: [FAR_MS, -1, FAR_MS, FAR_MS + 7] for key in ("fields:few", "fields:many")}


def give_back(server):
    """What only Redis 8.8 has: entries that are pending and nobody's, producers that are remembered, and arrays."""
    server.call("ARSET", "array", 5, "a", 1, "-2.5", "x" * 100)
    server.call("ARINSERT", "array", *range(100))
    server.call("ARSET", "array", 2**64 - 2, "last")
    server.call("XNACK", "released", "g", "FAIL", "IDS", 1, "4-1")
    server.call("XNACK", "released", "g", "SILENT", "IDS", 1, "2-1")
    server.call("XCFGSET", "released", "IDMP-DURATION", 50)
    server.call("XADD", "released", "IDMP", "producer", "message", "*", "f", "once")
    server.call("XADD", "released", "IDMP", "producer", "message", "*", "f", "once")


def pending(server):
    return [(id, owner, count) for id, owner, _, count in server.call("XPENDING", "released", "g", "-", "+", 10)]


PENDING = [(b"1-1", b"c", 1), (b"2-1", b"", 0), (b"3-1", b"c", 1), (b"4-1", b"", 1), (b"5-1", b"c", 1)]


def holds(server, expected, valkey, view=Held.propagated):
    equal(differences(read_all(server, view=view), expected), "")
    equal(expiries(server), EXPIRIES)
    if not valkey:
        equal(pending(server), PENDING)
        equal(server.call("XLEN", "released"), 6, "what was sent twice is there once")


@pytest.mark.release
def test_files(options):
    for log, preamble in (("no", "no"), ("yes", "yes"), ("yes", "no")):
        old = Server(options.reference, save="900 1", appendonly=log, aof_use_rdb_preamble=preamble).start()
        valkey = is_valkey(old)
        fill(old)
        if log == "yes":
            old.call("BGREWRITEAOF")
            eventually(lambda: old.info("persistence")["aof_rewrite_in_progress"] == "0", 60, "the log is rewritten")
            eventually(lambda: old.info("persistence")["aof_rewrite_scheduled"] == "0", 60, "the log is rewritten")
            old.call("SET", "after", "the rewriting")
        if not valkey:
            give_back(old)
        expected = read_all(old, view=Held.rewritten)
        old.terminate()
        new = Server(options.server, directory=old.directory, appendonly=log).start()
        holds(new, expected, valkey, Held.rewritten)
        # And once more from what the new server makes of it.
        new.call("BGREWRITEAOF" if log == "yes" else "SAVE")
        eventually(lambda: new.info("persistence")["aof_rewrite_in_progress"] == "0", 60, "the log is rewritten")
        new.kill()
        holds(new.start(), expected, valkey, Held.rewritten)
        new.kill()


@pytest.mark.release
def test_replication(options):
    for diskless in ("no", "yes"):
        old = Server(options.reference, repl_diskless_sync=diskless, repl_diskless_sync_delay=0).start()
        valkey = is_valkey(old)
        fill(old)
        new = Server(options.server, appendonly="yes", repl_diskless_sync=diskless, repl_diskless_sync_delay=0).start()
        new.call("REPLICAOF", "127.0.0.1", old.port)
        wait_until_caught_up(old, new)
        equal(expiries(new), EXPIRIES)
        # The stream.
        if not valkey:
            give_back(old)
        fill_all(old, ":after")
        old.call("HPERSIST", "fields:few", "FIELDS", 1, "f0")
        old.call("HPEXPIREAT", "fields:few", FAR_MS, "FIELDS", 1, "f0")
        same(old, new)
        expected = read_all(old, view=Held.propagated)
        holds(new, expected, valkey)
        equal(new.info("stats").get("unexpected_error_replies"), "0")
        # They change places, and the old one gets everything in its own words.
        old.call("FAILOVER", "TO", "127.0.0.1", new.port, "TIMEOUT", 30000)
        eventually(lambda: new.info("replication")["role"] == "master", 60, "the new one is the primary")
        wait_until_caught_up(new, old)
        equal(expiries(old), EXPIRIES)
        fresh = Server(options.reference).start()
        fresh.call("REPLICAOF", "127.0.0.1", new.port)
        wait_until_caught_up(new, fresh)
        equal(expiries(fresh), EXPIRIES, "a full synchronisation from the new one")
        new.call("HPEXPIREAT", "fields:few", FAR_MS + 9, "FIELDS", 1, "f4")
        same(new, fresh)
        equal(fresh.call("HPEXPIRETIME", "fields:few", "FIELDS", 1, "f4"), [FAR_MS + 9], "by the stream")
        # The log that the new one kept as a replica loads.
        new.kill()
        holds(new.start(), expected, valkey)
        for server in (old, new, fresh):
            server.kill()


def test_payloads(options):
    old, new = Server(options.reference).start(), Server(options.server).start()
    valkey = is_valkey(old)
    fill(old)
    if not valkey:
        give_back(old)
    expected = read_all(old, databases=1, view=Held.exact)
    with old.client() as source, new.client() as target:
        for key in source.ok("KEYS", "*"):
            target.ok("RESTORE", key, 0, source.ok("DUMP", key))
    equal(expiries(new), EXPIRIES)
    equal(pending(new) if not valkey else PENDING, PENDING)
    new.call("FLUSHALL")
    keys = [key for _, key in expected]
    with old.client(timeout_s=60) as source:
        source.ok("MIGRATE", "127.0.0.1", new.port, "", 0, 50000, "KEYS", *keys)
        equal(source.ok("DBSIZE"), 0)
    equal(expiries(new), EXPIRIES)
    equal(new.call("DBSIZE"), len(keys))
    with new.client(timeout_s=60) as source:
        source.ok("MIGRATE", "127.0.0.1", old.port, "", 0, 50000, "KEYS", *keys)
        equal(source.ok("DBSIZE"), 0)
    equal(expiries(old), EXPIRIES)


@pytest.mark.against("redis-8")
def test_released_entries(options):
    """XNACK answers as there, and what it leaves pending is the same but for how long it has been idle."""
    old = Server(options.reference).start()
    new = Server(options.server).start()
    setting = [
        "SET str 1",
        *(f"XADD x {i}-1 f {i}" for i in range(1, 6)),
        "XGROUP CREATE x g 0",
        "XREADGROUP GROUP g c COUNT 3 STREAMS x >",
    ]
    steps = [
        "x g fail ids 1 1-1", "x g FAIL IDS 2 1-1 2-1", "x g silent ids 1 3-1", "x g silent ids 1 3-1", "x g fatal ids 1 3-1", "x g fail ids 1 4-1",
        "x g fail ids 1 4-1 force", "x g silent ids 1 5-1 retrycount 7 force", "x g fail ids 1 9-1 force", "x nog fail ids 1 1-1", "no g bad ids 1 1-1",
        "str g fail ids 1 1-1", "x g bad ids 0 zz", "x g fail ids 0 1-1", "x g fail ids 2 1-1", "x g fail ids 1 zz", "x g fail ids x 1-1", "x g fail ids 1 1",
        "x g fail ids 1 1-1 retrycount -1", "x g fail ids 1 1-1 retrycount x", "x g fail ids 1 1-1 foo", "x g fail xx 1 1-1", "x g fail",
        "x g fail retrycount 1 ids 1 2-1", "x g fail ids 1 1-1 force retrycount", "x g fail ids 99999999999999 1-1",
    ]  # fmt: skip
    with old.client() as theirs, new.client() as ours:
        for command in setting:
            theirs.ok(*command.split())
            ours.ok(*command.split())
        for step in steps:
            equal(ours("XNACK", *step.split()), theirs("XNACK", *step.split()), step)
            equal(
                *(
                    [(id, owner, count) for id, owner, _, count in client.ok("XPENDING", "x", "g", "-", "+", 9)]
                    for client in (ours, theirs)
                ),
                step,
            )
        for command in ("XCLAIM x g d 1000 3-1 JUSTID", "XCLAIM x g d 0 3-1", "XAUTOCLAIM x g d 1000 0 JUSTID"):
            equal(ours(*command.split()), theirs(*command.split()), command)
        replica = Server("redis-server").start()
        replica.call("REPLICAOF", "127.0.0.1", new.port)
        wait_until_caught_up(new, replica)
        ours.ok("XNACK", "x", "g", "FATAL", "IDS", 1, "2-1")
        ours.ok("XCLAIM", "x", "g", "d", 0, "2-1")
        same(new, replica, what="a replica that never heard of XNACK")


@pytest.mark.against("redis-8")
def test_a_trim_of_acknowledged_entries_is_replicated_exactly(options):
    primary = Server(options.reference, repl_diskless_sync_delay=0).start()
    replica = Server(options.server, replicaof=[primary.host, primary.port]).start()
    wait_until_caught_up(primary, replica)
    for id in ("1-0", "2-0"):
        primary.call("XADD", "s", id, "f", "v")
    equal(primary.call("XTRIM", "s", "MAXLEN", 1, "ACKED"), 1)
    same(primary, replica)


@pytest.mark.against("redis-8")
def test_what_has_no_type_here(options):
    """Tessera knows all types of this Redis, so a vector set gets the name of an unknown module."""
    old = Server(options.reference, save="900 1").start()
    old.call("SET", "theirs", 1)
    old.call("VADD", "points", "VALUES", 2, 1, 2, "e")
    old.call("SAVE")
    payload = old.call("DUMP", "points")
    known = payload[2:10]  # nine letters of 6 bits, then 10 bits of version
    unknown, kind = (int.from_bytes(known, "big") + (1 << 10)).to_bytes(8, "big"), "a value of the module vectorseu"
    with open(old.path("dump.rdb"), "rb") as file:
        image = file.read()[:-8].replace(known, unknown)
    image += crc64(image).to_bytes(8, "little")
    old.kill()

    new = Server(options.server).start()
    new.call("SET", "ours", 1)
    with new.client() as client:
        contains(client("RESTORE", "k", 0, sign_dump(payload[:-10].replace(known, unknown))), f"ERR Bad data format: {kind}".encode())
    with ScriptedPrimary(image) as primary:
        new.call("REPLICAOF", "127.0.0.1", primary.port)
        eventually(lambda: f'"points" holds {kind}' in new.log(), 60, "the log names the key and its type")
        equal(new.call("GET", "ours"), b"1", "our own data")
    with open(old.path("dump.rdb"), "wb") as file:
        file.write(image)
    try:
        Server(options.server, directory=old.directory).start()
        raise AssertionError("it started with what it cannot hold")
    except StartFailed as refused:
        contains(str(refused), f'"points" holds {kind}')


@pytest.mark.release
def test_replicas_that_do_not_know(options):
    """Redis 7 follows a stream with messages of producers, in transactions too. It cannot follow while there are arrays."""
    primary, replica = Server(options.server).start(), Server("redis-server").start()
    replica.call("REPLICAOF", "127.0.0.1", primary.port)
    wait_until_caught_up(primary, replica)
    with primary.client() as client:
        client.ok("MULTI")
        client.ok("SET", "beside", 1)
        client.ok("XADD", "s", "IDMP", "producer", "message", "*", "f", "v")
        client.ok("EXEC")
        client.ok("XCFGSET", "s", "IDMP-MAXSIZE", 7)
        same(primary, replica)
        client.ok("ARSET", "array", 5, "x")
        eventually(lambda: replica.info("replication")["master_link_status"] == "down", 60, "it is disconnected")
        contains(primary.log(), "the dataset now has arrays, which it does not support")
        eventually(lambda: "the dataset has arrays, which this replica does not support" in replica.log(), 60, "it hears why")
        equal(replica.call("GET", "beside"), b"1", "its data")
        client.ok("SET", "beside", 2)
        client.ok("DEL", "array")
        same(primary, replica)
        equal(replica.call("GET", "beside"), b"2")
    equal(replica.info("errorstats").get("errorstat_ERR"), None, "it has understood everything")


def after_migration(held):
    """MIGRATE sends a key's remaining time to live, not its expiry time."""
    content, expires_at_ms = held.propagated()
    return content, expires_at_ms // 60_000


def test_leaving_a_primary(options):
    """CLUSTER REPLICATE NO ONE, as in Valkey: the replica becomes an empty primary, and its old one keeps everything."""
    cluster = Cluster(options.server, 1)
    primary = cluster.servers[0]
    primary.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    replica = cluster.add_server(options.server)
    replica.call("CLUSTER", "MEET", "127.0.0.1", primary.port)
    cluster.wait_until_agreed()
    primary.call("SET", "k", "v")
    replica.call("CLUSTER", "REPLICATE", node_id(primary))
    wait_until_caught_up(primary, replica)
    equal(replica.call("DBSIZE"), 1)
    equal(replica.call("CLUSTER", "REPLICATE", "NO", "ONE"), b"OK")
    eventually(lambda: replica.info("replication")["role"] == "master" and replica.call("DBSIZE") == 0, 60, "an empty primary")
    eventually(lambda: primary.info("replication")["connected_slaves"] == "0", 60, "nobody follows")
    equal(primary.call("GET", "k"), b"v")


@pytest.mark.release
def test_resharding(options):
    """redis-cli --cluster reshard moves slots from nodes of either kind to the other."""
    cluster = Cluster(options.reference, 1)
    old = cluster.servers[0]
    old.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    new = cluster.add_server(options.server)
    new.call("CLUSTER", "MEET", "127.0.0.1", old.port)
    cluster.wait_until_agreed()
    slots = 8  # redis-cli takes the lowest first
    tags = [str(n) for n in range(20000) if key_slot(str(n)) < slots][:3]
    with old.client() as client:
        for tag in tags:
            for _, command in commands_of_every_type("{%s}" % tag):
                client.ok(*command)
            client.ok("HSET", "{%s}h" % tag, "f", 1)
            client.ok("HPEXPIREAT", "{%s}h" % tag, FAR_MS, "FIELDS", 1, "f")
    expected = read_all(old, databases=1, view=after_migration)
    tool = os.path.join(os.path.dirname(options.reference), "redis-cli")
    for source, target in ((old, new), (new, old)):
        run([tool, "--cluster", "reshard", old.address, "--cluster-from", node_id(source), "--cluster-to", node_id(target),
             "--cluster-slots", slots, "--cluster-yes"], timeout_s=300)  # fmt: skip
        cluster.wait_until_agreed()
        equal(differences(read_all(target, databases=1, view=after_migration), expected), "", f"{source} -> {target}")
        equal([target.call("HPEXPIRETIME", "{%s}h" % tag, "FIELDS", 1, "f") for tag in tags], [[FAR_MS]] * len(tags))


def test_slots_move_whole_while_it_follows(options):
    """Replicas of both, outside the cluster: one must drop the keys that the other gets."""
    giver, taker = (Server(options.reference, cluster_enabled="yes", repl_diskless_sync_delay=0).start() for _ in range(2))
    giver.call("CLUSTER", "ADDSLOTSRANGE", 0, 8191)
    taker.call("CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
    taker.call("CLUSTER", "SET-CONFIG-EPOCH", 2)
    giver.call("CLUSTER", "MEET", taker.host, taker.port)
    for server in (giver, taker):
        eventually(lambda: b"cluster_state:ok" in server.call("CLUSTER", "INFO"), 60, "the cluster is ok")
    followers = {server: Server(options.server, replicaof=[server.host, server.port]).start() for server in (giver, taker)}
    for follower in followers.values():
        eventually(lambda: follower.info("replication")["master_link_status"] == "up", 60, "it follows")
    commands = [words for i in range(3000) for words in (("SET", f"s{i}", i), ("RPUSH", f"l{i}", *range(9)), ("HSET", f"h{i}", "f", i))]
    with giver.client() as client:
        client.pipeline(words for words in commands if key_slot(words[1]) < 8192)
    before = giver.call("DBSIZE")
    if is_valkey(giver):
        giver.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 4095, "NODE", taker.call("CLUSTER", "MYID"))
    else:
        taker.call("CLUSTER", "MIGRATION", "IMPORT", 0, 4095)
    eventually(lambda: 0 < taker.call("DBSIZE") == before - giver.call("DBSIZE"), 60, "the keys have moved")
    for server, follower in followers.items():
        eventually(lambda: sorted(follower.call("KEYS", "*")) == sorted(server.call("KEYS", "*")), 60, f"{follower} has what {server} has")
        equal(follower.info("stats")["unexpected_error_replies"], "0")


def test_its_replicas_survive_slots_that_move_whole(options):
    """The target takes a snapshot in the middle of the import, and the source drops the keys in the background."""
    keys = 3000
    cluster = Cluster([options.server] * 2 + [options.reference] * 2, 4, 10000, repl_diskless_sync_delay=0)
    source, target, *replicas = cluster.servers
    source.call("CLUSTER", "ADDSLOTSRANGE", 0, 8191)
    target.call("CLUSTER", "ADDSLOTSRANGE", 8192, 16383)
    for server in cluster.servers[1:]:
        server.call("CLUSTER", "MEET", source.host, source.port)
    cluster.wait_until_agreed()
    for replica, primary in zip(replicas, (source, target)):
        replica.call("CLUSTER", "REPLICATE", node_id(primary))
    with source.client() as client:
        client.pipeline(("SET", f"{{b}}{i}", os.urandom(1000)) for i in range(keys))
    cluster.wait_until_replicas_have_all()
    source.call("CONFIG", "SET", "rdb-key-save-delay", 1000)
    source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", key_slot("b"), key_slot("b"), "NODE", node_id(target))
    eventually(lambda: target.call("CLUSTER", "COUNTKEYSINSLOT", key_slot("b")), 60, "keys arrive", interval_s=0.01)
    target.call("BGREWRITEAOF")
    eventually(lambda: [server.call("DBSIZE") for server in cluster.servers] == [0, keys, 0, keys], 60, "the keys have moved")
    cluster.wait_until_replicas_have_all()
    equal([replica.info("stats")["unexpected_error_replies"] for replica in replicas], ["0", "0"])
