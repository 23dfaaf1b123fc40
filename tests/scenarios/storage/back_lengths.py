"""Stream fields and values of the sizes that Redis 8.8 and Valkey 9.1 encode differently from older servers."""

import pytest

from support.all_types import wait_until_caught_up
from support.cluster_tool import tool
from support.ports import free_port
from support.process import Server
from support.scenario import contains, equal, newer_servers
from support.wait import eventually

SETTINGS = {"boundaries": 2}


def fill(options, server, key="s"):
    sizes = [2**bits - 6 for bits in (14, 21, 28)[: options.boundaries]]
    server.call("XADD", key, "1-*", b"n" * sizes[0], "v")
    for size in [sizes[0] - 1, sizes[0] + 1, *sizes]:
        server.call("XADD", key, "1-*", "f", b"x" * size, "end", "end")
    server.call("XGROUP", "CREATE", key, "g", 0)
    server.call("XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "STREAMS", key, ">")
    return server


def check(server, peer, key="s"):
    for command in (["XRANGE", key, "-", "+"], ["XREVRANGE", key, "+", "-"], ["XPENDING", key, "g"], ["PEXPIRETIME", key]):
        equal(peer.call(*command), server.call(*command), f"{command} on {peer}")


def peers(options):
    return [Server(binary).start() for binary in (options.reference, options.server, *newer_servers())]


def test_the_option_chooses_the_form_and_both_are_read(options):
    server = fill(options, Server(options.server, rdbcompression="no").start())
    reader = Server(options.server).start()
    for short, padding in (("no", b"\x00\xff"), ("yes", b"\x7f")):
        server.call("CONFIG", "SET", "short-back-lengths", short)
        payload = server.call("DUMP", "s")
        for boundary in range(1, options.boundaries + 1):
            assert b"x" + padding + b"\xff" * boundary + b"\x83end" in payload
        reader.call("RESTORE", "s", 0, payload, "REPLACE")
        check(server, reader)


@pytest.mark.extended
def test_newer_servers_read_short_files_and_payloads(options):
    server = fill(options, Server(options.server, short_back_lengths="yes").start())
    server.call("SAVE")
    for binary in newer_servers():
        peer = Server(binary, directory=server.directory).start()
        check(server, peer)
        peer.call("RESTORE", "s", 0, server.call("DUMP", "s"), "REPLACE")
        check(server, peer)


@pytest.mark.extended
def test_each_replica_gets_a_form_that_it_reads(options):
    replicas = peers(options)
    server = fill(options, Server(options.server, repl_diskless_sync_delay=1).start())
    for replica in replicas:
        replica.call("REPLICAOF", server.host, server.port)
    for replica in replicas:
        wait_until_caught_up(server, replica)
        check(server, replica)
    server.call("SET", "restored", "replaced")
    server.call("RESTORE", "restored", 10**9, server.call("DUMP", "s"), "REPLACE")
    for replica in replicas:
        wait_until_caught_up(server, replica)
        check(server, replica, "restored")


@pytest.mark.extended
def test_a_redis_replica_with_a_password_or_a_closed_port(options):
    server = fill(options, Server(options.server, repl_diskless_sync="no").start())
    redis, primary = newer_servers()[0], [server.host, server.port]
    with Server(redis, replicaof=primary, requirepass="secret").start().client() as client:
        client.ok("AUTH", "secret")
        eventually(lambda: client.info("replication")["master_link_status"] == "up")
        equal(client("XRANGE", "s", "-", "+"), server.call("XRANGE", "s", "-", "+"))
    server.call("CONFIG", "SET", "short-back-lengths", "yes")
    hidden = Server(redis, replicaof=primary, replica_announce_port=free_port()).start()
    wait_until_caught_up(server, hidden)
    check(server, hidden)
    contains(server.log(), "Cannot learn the version of replica")


@pytest.mark.extended
def test_migrate_and_the_restore_tool_ask_their_target(options):
    server = fill(options, Server(options.server).start())
    server.call("MSET", "before", 1, "after", 2)
    server.call("SAVE")
    for peer in peers(options):
        server.call("MIGRATE", peer.host, peer.port, "", 0, 60_000, "COPY", "KEYS", "before", "s", "after")
        equal(peer.call("DBSIZE"), 3)
        check(server, peer)
        peer.call("FLUSHALL")
        tool(options.server, "restore", server.path("dump.rdb"), "--address", peer.address)
        check(server, peer)
