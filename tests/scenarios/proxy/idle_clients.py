"""The sessions of an idle client of proxy-port end on the shards, and the client notices nothing."""

import pytest

from support.halted import Halted, execute, wait_for_field
from support.in_sync import held_back
from support.proxy_port import KEYS, ProxiedShards, connect, next_message
from support.scenario import contains, equal
from support.wait import eventually


def client_bytes(server):
    return int(server.info()["mem_clients_normal"])


def outlast_idle_sessions(entry, owners, then=()):
    """Waits until the sessions of new clients have ended. Those of earlier clients have been idle for longer. The owners must not
    include the entry node. The new clients send `then` last, and are returned."""
    before = [client_bytes(owner) for owner in owners]
    clients = [connect(entry) for _ in range(50)]
    for client in clients:
        client.ok("SLOWLOG", "LEN")  # it goes to all shards, and waits for no lock
    grown = [client_bytes(owner) for owner in owners]
    for client in clients if then else ():
        client.send(*then)
    for owner, low, high in zip(owners, before, grown):
        assert high > low
        eventually(lambda: client_bytes(owner) < low + (high - low) / 50, 60, f"the idle sessions on {owner} have ended")
    return clients


@pytest.mark.extended
@pytest.mark.sanitized
def test_an_idle_client_keeps_its_state(options):
    cluster = ProxiedShards(options.server, appendonly="no")
    entry, (a, b, _) = cluster.third, KEYS
    other, named, watcher, calm_watcher, queued, listener, victim = (connect(entry) for _ in range(7))
    other.ok("ACL", "SETUSER", "reader", "on", "nopass", "~*", "+@all", "-del")
    named.pipeline([("AUTH", "reader", ""), ("SELECT", 3), ("SET", a, "three"), ("SET", b, "three")])
    watcher.ok("WATCH", a)
    calm_watcher.ok("WATCH", b)
    queued.pipeline([("INCR", f"{{{a}}}count"), ("MULTI",), ("INCR", f"{{{a}}}count")])
    listener.pipeline([("GET", a), ("SUBSCRIBE", "news")])
    victim_id = victim.pipeline([("GET", a), ("CLIENT", "ID")])[1]
    tracker = connect(entry, protocol=3)
    tracker.pipeline([("CLIENT", "TRACKING", "ON"), ("GET", a)])

    # These wait on one shard, and their sessions on the other one end.
    poppers = outlast_idle_sessions(entry, [cluster.source], then=("BLPOP", f"{{{b}}}jobs", 0))

    equal((named("MGET", a, b), named("DEL", a).code), ([b"three"] * 2, "NOPERM"))
    other.ok("SET", a, 1)
    equal(next_message(tracker), [b"invalidate", [a.encode()]])
    equal((execute(watcher, ("GET", a)), execute(calm_watcher, ("GET", b)), queued("EXEC")), (None, [None], [2]))
    equal((other("EVAL", "return redis.call('PUBLISH', 'news', 'x')", 1, a), listener.read()[-1]), (1, b"x"))
    other.ok("RPUSH", f"{{{b}}}jobs", *range(len(poppers)))
    equal(sorted(int(popper.read()[1]) for popper in poppers), list(range(len(poppers))))
    admin = connect(cluster.source)
    contains(admin("CLIENT", "LIST"), b"id=%d " % victim_id)
    equal(admin("CLIENT", "KILL", "ID", victim_id), 1)
    assert victim.at_end()


@pytest.mark.release
def test_wait_after_a_pause_covers_exactly_the_writes_of_its_client(options):
    cluster = ProxiedShards(options.server, appendonly="no", node_timeout_ms=120_000)
    replica = cluster.add_replica(cluster.source)
    early, late, scripted, lost = (connect(cluster.third) for _ in range(4))
    early.ok("SET", "{b}early", 1)
    equal(late.pipeline([("SET", "{b}late", 0), ("WAIT", 1, 0)]), [b"OK", 1])
    with held_back(replica):
        for client in (late, scripted):
            client.ok("SET", "{b}late", 1)
        lost.ok("SET", KEYS[1], 1)
        outlast_idle_sessions(cluster.third, [cluster.source, cluster.target])
        equal((early("WAIT", 1, 30_000), late("WAIT", 1, 50)), (1, 0))
        equal(scripted("EVAL", "return redis.call('WAIT', 1, 0)", 1, "b"), 0)
    equal(late("WAIT", 1, 0), 1)

    # Each shard has a replica now, so only the lost write keeps WAIT from counting it.
    cluster.target.kill()
    cluster.target.start()
    for primary in (cluster.target, cluster.third):
        cluster.add_replica(primary)
    equal((lost("WAIT", 1, 30_000), lost("WAIT", 1, 30_000)), (0, 1))


@pytest.mark.extended
def test_a_transaction_keeps_the_sessions_that_hold_its_locks(options):
    halted = Halted(options.server, appendonly="no")
    first = halted.servers[0]
    halted.begin_mset(1)
    outlast_idle_sessions(halted.servers[2], [first])
    wait_for_field(first, "proxy_open_transactions", 1)
    equal((halted.go_on(), halted.client("MGET", *halted.keys)), (b"OK", [b"1"] * 3))
