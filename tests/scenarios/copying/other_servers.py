"""What the tools must do differently for Redis 6, for Sentinels, and for the users of each server."""

import os
import time

import pytest

from support.all_types import link_is_up
from support.backups import backup, new_server, restore, send
from support.cluster_tool import tool
from support.copies import SOURCE, back_up, covered_now, cut_over, follow, sides
from support.manual import tool_user
from support.process import Server
from support.scenario import equal
from support.wait import eventually


def write_times_to_live(server, prefix):
    a, b, c, d, e, f = (prefix + name for name in "abcdef")
    server.call("SET", "plain", "EX")
    send(server, [
        ("SET", a, "PX", "NX", "EX", 1000), ("SETEX", b, 2000, 1), ("MSET", c, 1, d, 1), ("EXPIRE", c, 3000), ("GETEX", d, "PX", 4_000_000),
        ("RESTORE", e, 5_000_000, server.call("DUMP", "plain")), ("SETEX", "draft", 6000, 1), ("RENAME", "draft", f), ("COPY", a, a, "DB", 0),
        ("SETEX", prefix, 7000, 1), ("PERSIST", prefix),
    ], database=1)  # fmt: skip


@pytest.mark.against("redis-6.2")
def test_times_to_live_do_not_grow(options):
    source, target, restored = Server(options.reference, **SOURCE).start(), new_server(options), new_server(options)
    path, recorder = back_up(options, source)
    follower = follow(options, source, target)
    write_times_to_live(source, "followed:")
    covered_now(options, path)
    follower.kill()
    recorder.kill()
    write_times_to_live(source, "missed:")
    time.sleep(1.5)  # more than `compare` tolerates
    follower.start().reports("Resuming").reports()
    recorder.start()
    restore(options, path, restored, "--until", covered_now(options, path))
    for server in (target, restored):
        tool(options.server, "compare", *sides(source, server), says="17 keys compared")
    assert "again" not in follower.output()


@pytest.mark.against("redis-6.2", "debian")
def test_a_trimmed_entry_is_claimed(options):
    source, target = Server(options.reference, **SOURCE).start(), new_server(options)
    follower = follow(options, source, target)
    send(
        source,
        [
            *(("XADD", "s", i, "a", 1) for i in (1, 2, 3)),
            ("XGROUP", "CREATE", "s", "g", 0),
            ("XREADGROUP", "GROUP", "g", "a", "STREAMS", "s", ">"),
        ],
    )
    send(source, [("XTRIM", "s", "MAXLEN", 1), ("XCLAIM", "s", "g", "b", 0, 1), ("XAUTOCLAIM", "s", "g", "c", 0, 2)])
    tool(options.server, "compare", *sides(source, target), says="are equal")
    assert "again" not in follower.output()


@pytest.mark.against("redis-6.2", "debian", "redis-8", "valkey")
def test_the_users_of_the_manual(options):
    source, target = Server(options.reference, notify_keyspace_events="EA", **SOURCE).start(), new_server(options)
    kind = "Redis 6.2" if source.info()["redis_version"].startswith("6.") else "Redis 7"
    for guide, name in (("copy", "copy-source"), ("backup", "backup"), ("backup", "restore")):
        source.call(*tool_user(guide, name, kind))
    send(source, [("SET", "key", 1, "EX", 1000)], database=1)
    os.environ["FROM_REDISCLI_AUTH"] = "PASSWORD"
    backup(options, source, "--user", "backup", password="PASSWORD", says="1 key")
    outputs = [follow(options, source, target, "--from-user", "copy-source", *how).output() for how in ((), ("--scan",))]
    assert "Warning" not in "".join(outputs) + cut_over(options, source, target, "--from-user", "copy-source")
    equal(source.call("ACL", "LOG"), [])


@pytest.mark.release
@pytest.mark.against("redis-6.2", "debian", "redis-8", "valkey")
def test_a_sentinel_does_not_list_the_tools(options):
    primary = Server(options.reference, **SOURCE).start()
    sentinel = Server(options.reference, sentinel=[], save=None)
    sentinel.config_file = sentinel.path("sentinel.conf")
    with open(sentinel.config_file, "w") as file:
        file.write(f"sentinel monitor shop {primary.host} {primary.port} 1\n")
    follow(options, f"redis+sentinel://{sentinel.start().address}/shop", new_server(options))
    eventually(lambda: primary.call("PUBSUB", "CHANNELS"), 60, "the Sentinel has connected")
    back_up(options, primary)
    replica = Server(options.reference, replicaof=[primary.host, primary.port]).start()
    eventually(lambda: link_is_up(replica), 60, "the replica is in sync")
    sentinel.call("SENTINEL", "RESET", "shop")  # it reads INFO at once
    listed = eventually(lambda: sentinel.call("SENTINEL", "REPLICAS", "shop"), 60, "the Sentinel knows the replica")
    equal([entry[1].decode() for entry in listed], [replica.address])
