"""Results that the reference servers get wrong, so that no comparison can check them. Later releases of Redis or Valkey correct them."""

from pathlib import Path

import pytest

from support.all_types import wait_until_caught_up
from support.process import Server
from support.resp import encode
from support.scenario import contains, equal
from support.wait import eventually


def replicas_of(options, primary):
    replicas = [Server(binary, replicaof=[primary.host, primary.port]).start() for binary in (options.server, options.reference)]
    for replica in replicas:
        wait_until_caught_up(primary, replica)
    return replicas


def check_sorted_sets(primary, replicas):
    for replica in replicas:
        wait_until_caught_up(primary, replica)
        for key in {*primary.call("KEYS", "*"), *replica.call("KEYS", "*")}:
            equal(replica.call("ZRANGE", key, 0, -1, "WITHSCORES"), primary.call("ZRANGE", key, 0, -1, "WITHSCORES"), f"{key} on {replica}")


def test_the_last_items_of_an_array_continue_after_a_gap(options):
    with Server(options.server).start().client() as client:
        client.ok("ARINSERT", "log", *"abcde")
        client.ok("ARDEL", "log", 2, 4)
        equal(client("ARLASTITEMS", "log", 100), [b"a", b"b", None, b"d", None])
        equal(client("ARLASTITEMS", "log", 4, "REV"), [None, b"d", None, b"b"])
        client.ok("ARRING", "ring", 4, *"abcdef")
        client.ok("ARDEL", "ring", 0)
        equal(client("ARLASTITEMS", "ring", 100), [b"c", b"d", None, b"f"])
        client.ok("ARSET", "sparse", 2**60, "x")
        equal(client("ARLASTITEMS", "sparse", 2), [None, b"x"])
        contains(client("ARLASTITEMS", "sparse", 2**62), b"ERR range exceeds")


def test_zero_times_infinity_is_zero_in_every_input_of_an_intersection(options):
    server = Server(options.server, repl_diskless_sync_delay=0).start()
    replicas = replicas_of(options, server)
    server.call("ZADD", "a", 3, "m")
    server.call("ZADD", "b", "inf", "m")
    for aggregate, score in (("SUM", b"3"), ("MIN", b"0"), ("MAX", b"3")):
        for inputs in (["b", "a", "WEIGHTS", 0, 1], ["a", "b", "WEIGHTS", 1, 0]):
            equal(server.call("ZINTER", 2, *inputs, "AGGREGATE", aggregate, "WITHSCORES"), [b"m", score])
            server.call("ZINTERSTORE", aggregate, 2, *inputs, "AGGREGATE", aggregate)
            equal(server.call("ZSCORE", aggregate, "m"), score)
    check_sorted_sets(server, replicas)


def test_commands_that_an_older_server_has_logged_keep_their_result(options):
    server = Server(options.server, appendonly="yes")
    log = ["ZADD a 3 m", "ZADD b inf m", "ZINTERSTORE c 2 a b WEIGHTS 1 0"]
    Path(server.path("appendonly.aof")).write_bytes(b"".join(encode(line.split()) for line in log))
    with server.start().client() as client:
        equal(client("ZSCORE", "c", "m"), b"0")


def test_alphabetical_ranges_among_different_scores_are_the_same_on_replicas(options):
    server = Server(options.server, repl_diskless_sync_delay=0).start()
    server.call("ZADD", "z", *(word for i in range(5000) for word in (i * 7919 % 4999, f"m{i * 31 % 5003}")))
    replicas = replicas_of(options, server)
    for digit in range(9, 0, -1):
        server.call("ZRANGESTORE", f"from-{digit}", "z", f"[m{digit}", "+", "BYLEX")
        server.call("ZREMRANGEBYLEX", "z", f"[m{digit}", f"[m{digit}9")
    server.call("ZREMRANGEBYLEX", "z", "[m3", "+")
    check_sorted_sets(server, replicas)


def test_changes_of_a_consumer_group_invalidate_cached_replies(options):
    server = Server(options.server).start()
    server.call("XADD", "s", 1, "f", "v")
    with server.client(protocol=3) as client:
        client.ok("CLIENT", "TRACKING", "ON")
        for command in ("XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >", "XCLAIM s g d 0 1", "XACK s g 1", "XSETID s 9"):
            client.ok("XINFO", "STREAM", "s", "FULL")
            server.call(*command.split())
            client.ok("PING")
            equal(client.pushes, [[b"invalidate", [b"s"]]], command)
            client.pushes.clear()


@pytest.mark.extended
def test_a_replica_within_the_backlog_may_exceed_its_soft_limit(options):
    server = Server(options.server, repl_diskless_sync_delay=0, repl_backlog_size="64mb").start()
    server.call("CONFIG", "SET", "client-output-buffer-limit", "replica 0 64kb 0")
    replica = Server(options.server, replicaof=[server.host, server.port]).start()
    wait_until_caught_up(server, replica)
    replica.stop()

    def is_disconnected_by_a_write():
        server.call("SET", "k", bytes(1 << 20))
        return server.info("stats")["client_output_buffer_limit_disconnections"] != "0"

    assert not any(is_disconnected_by_a_write() for _ in range(40))
    eventually(is_disconnected_by_a_write, what="the replica is beyond the backlog", interval_s=0.01)
