"""Stored code that does not compile is never lost, and does not stop a server. Version 0.5.0 has stored such code."""

import hashlib
import os
import struct
import time
from pathlib import Path

import pytest

from support.all_types import link_is_up, wait_until_caught_up
from support.backups import new_cluster, new_server, restore
from support.builds import build_last_release
from support.cluster_tool import tool
from support.lua import is_error, library
from support.process import Server, temporary_directory
from support.proxy_port import KEYS, ProxiedShards, connect
from support.rdb import encode_text, make_file, sign_dump
from support.resp import ReplyError, encode
from support.scenario import contains, equal
from support.scripted_primary import ScriptedPrimary
from support.wait import eventually

SETTINGS = {"previous": None}  # the server of 0.5.0; without one, it is built from Git

SCRIPT = "goto a ::a:: return 1"
VALID_SCRIPT = "return 1".ljust(len(SCRIPT))
JUMPS, REPAIRED, PLAIN = library("jumps", SCRIPT), library("jumps", VALID_SCRIPT), library("plain", "return 2")
WARNING = "The function library 'jumps' is kept, but cannot be used"


def record(code):
    return b"\xf5" + encode_text(code.encode())


RDB = make_file(record(JUMPS) + record(PLAIN) + b"\0" + encode_text(b"b") + encode_text(b"value"))


def digest(script):
    return hashlib.sha1(script.encode()).hexdigest()


def check_kept(server):
    eventually(lambda: server.call("FUNCTION", "LIST"), 60, "the server is ready, and has libraries", ignore=ReplyError)
    with server.client() as client:
        equal([entry[-1].decode() for entry in client.ok("FUNCTION", "LIST", "WITHCODE")], [JUMPS, PLAIN])
        equal(
            client("FCALL_RO", "jumps", 0),
            b"ERR Function not found. It may be in the library 'jumps', which cannot be used: "
            b"Error compiling function: user_function:2: '=' expected near 'a'",
        )
        equal(client("FCALL_RO", "plain", 0), 2)
    eventually(lambda: WARNING in server.log(), 30, "the warning")


def rewrite_aof(server):
    def is_idle():
        info = server.info("persistence")
        return info["aof_rewrite_in_progress"] == info["aof_rewrite_scheduled"] == "0"

    eventually(is_idle, 60, "an earlier rewrite ends")
    server.call("BGREWRITEAOF")
    eventually(is_idle, 60, "the AOF is rewritten")


def check_survives_and_is_repaired(server):
    """For a single primary."""
    check_kept(server)
    server.call("SAVE")
    server.kill()
    check_kept(server.start(appendonly="no"))
    server.call("CONFIG", "SET", "appendonly", "yes")
    rewrite_aof(server)
    server.kill()
    os.remove(server.path("dump.rdb"))
    check_kept(server.start(appendonly="yes"))
    equal(server.call("GET", "b"), b"value")
    with server.client() as client:
        is_error(client("FUNCTION", "LOAD", "REPLACE", JUMPS), "Error compiling function")
        client.ok("FUNCTION", "LOAD", "REPLACE", REPAIRED)
        equal([client("FCALL", "jumps", 0), client("FCALL", "missing", 0)], [1, b"ERR Function not found"])


def test_from_an_rdb_file(options):
    server = Server(options.server)
    Path(server.path("dump.rdb")).write_bytes(RDB)
    server.start()
    eventually(lambda: WARNING in server.log(), 30, "the warning")
    check_survives_and_is_repaired(server)


@pytest.mark.extended
def test_a_stall_at_the_start_makes_no_library_unusable(options):
    server = Server(options.server)
    Path(server.path("dump.rdb")).write_bytes(make_file(record(PLAIN + "\nfor i = 1, 4e7 do end")))
    server.launch()
    eventually(lambda: "DB loaded" in server.log(), 60, "the libraries are being compiled", interval_s=0.005)
    server.stop()
    time.sleep(0.6)  # longer than FUNCTION LOAD may take
    server.cont()
    server.wait_until_ready()
    equal(server.call("FCALL", "plain", 0), 2)


def test_from_the_commands_of_an_aof(options):
    server = Server(options.server, appendonly="yes")
    restored = ["FUNCTION", "RESTORE", sign_dump(record(JUMPS), version=10)]
    commands = [["FUNCTION", "LOAD", JUMPS], ["FUNCTION", "FLUSH"], restored, ["FUNCTION", "LOAD", PLAIN]]
    Path(server.path("appendonly.aof")).write_bytes(b"".join(map(encode, commands)))
    check_kept(server.start())
    with server.client() as client:
        client.ok("FUNCTION", "DELETE", "jumps")
        equal(client("FCALL", "jumps", 0), b"ERR Function not found")


@pytest.mark.parametrize("snapshot, stream", [(RDB, []), (make_file(record(PLAIN)), [("FUNCTION", "LOAD", JUMPS)])], ids=["rdb", "stream"])
def test_from_a_primary(options, snapshot, stream):
    with ScriptedPrimary(snapshot, *stream, ("SET", "last", 1)) as primary:
        replica = Server(options.server, replicaof=["127.0.0.1", primary.port]).start()
        eventually(lambda: link_is_up(replica) and replica.call("GET", "last"), 60, "the stream is applied")
        check_kept(replica)


@pytest.mark.extended
def test_from_a_backup_into_a_cluster(options):
    path = Path(temporary_directory(), "dump.rdb")
    path.write_bytes(RDB)
    cluster = new_cluster(options.server)
    replica = cluster.add_replica(cluster.source)
    restore(options, path, cluster.source, says='the function library "jumps" is restored, but cannot be used')
    for server in (cluster.source, cluster.target, cluster.third, replica):
        check_kept(server)
        equal(server.call("COPY-STATE")[:2], [b"", b""], "no copy is left running")
    equal(cluster.source.call("GET", "b"), b"value")


def checksum(data):
    """SipHash-2-4 with 128 bits and a key of zeros. It ends nodes.conf.shared."""
    mask = (1 << 64) - 1
    v = [0x736F6D6570736575, 0x646F72616E646F6D ^ 0xEE, 0x6C7967656E657261, 0x7465646279746573]

    def rotate(word, bits):
        return (word << bits | word >> 64 - bits) & mask

    def mix(rounds):
        for a, b, bits, turn in [(0, 1, 13, 32), (2, 3, 16, 0), (0, 3, 21, 0), (2, 1, 17, 32)] * rounds:
            v[a] = (v[a] + v[b]) & mask
            v[b] = rotate(v[b], bits) ^ v[a]
            v[a] = rotate(v[a], turn)
        return v[0] ^ v[1] ^ v[2] ^ v[3]

    for (word,) in struct.iter_unpack("<Q", data + bytes(7 - len(data) % 8) + bytes([len(data) % 256])):
        v[3] ^= word
        mix(2)
        v[0] ^= word
    v[2] ^= 0xEE
    low = mix(4)
    v[1] ^= 0xDD
    return struct.pack("<QQ", low, mix(4))


def share(cluster, code, script):
    for command in (["FUNCTION", "LOAD", code], ["FUNCTION", "LOAD", PLAIN], ["SCRIPT", "LOAD", script]):
        cluster.source.call("CLUSTER", "APPLY", *command)


def check_shared_and_repaired(cluster):
    for server in cluster.servers:
        check_kept(server)
        contains(server.log(), f"The shared script {digest(SCRIPT)} is kept, but cannot be used")
    with connect(cluster.source) as client:
        is_error(client("EVALSHA", digest(SCRIPT), 0), "NOSCRIPT")
        is_error(client("FCALL", "jumps", 1, KEYS[1]), "which cannot be used")
        is_error(client("FUNCTION", "LOAD", "REPLACE", JUMPS), "Error compiling function")
        client.ok("FUNCTION", "LOAD", "REPLACE", REPAIRED)  # the script must not make other changes fail
        equal([client("FCALL", "jumps", 1, key) for key in KEYS], [1] * 3)
    equal(cluster.source.call("CLUSTER", "UNSHARE", "SCRIPT", digest(SCRIPT)), 1)


@pytest.mark.extended
def test_from_the_shared_settings(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=30_000)
    share(cluster, REPAIRED, VALID_SCRIPT)
    cluster.source.call("CLUSTER", "APPLY", "CONFIG", "SET", "lua-engine", "luajit")
    for server in cluster.servers:
        equal(server.terminate(), 0)
    for server in cluster.servers:
        file = Path(server.path("nodes.conf.shared"))
        data = file.read_bytes()[:-16].replace(VALID_SCRIPT.encode(), SCRIPT.encode())
        data = data.replace(digest(VALID_SCRIPT).encode(), digest(SCRIPT).encode())
        file.write_bytes(data + checksum(data))
        server.start()
    cluster.wait_until_agreed()
    check_shared_and_repaired(cluster)


def previous_server(options, **settings):
    server = Server(options.previous or build_last_release(), repl_diskless_sync_delay=0, **settings).start()
    server.call("FUNCTION", "LOAD", PLAIN)
    server.call("SET", "b", "value")
    return server


def load_jumps(server):
    server.call("FUNCTION", "LOAD", JUMPS)
    equal(server.call("FCALL", "jumps", 0), 1)


def upgrade(options, server):
    equal(server.terminate(), 0)
    server.binary = options.server
    return server.start()


@pytest.mark.heavy("memory")
@pytest.mark.parametrize("file", ["rdb", "aof base", "aof commands"])
def test_from_the_files_of_the_last_release(options, file):
    server = previous_server(options, appendonly="no" if file == "rdb" else "yes", lua_engine="luajit")
    load_jumps(server)
    if file == "rdb":
        server.call("SAVE")
    elif file == "aof base":
        rewrite_aof(server)
    check_survives_and_is_repaired(upgrade(options, server))


@pytest.mark.heavy("memory")
def test_from_a_backup_of_the_last_release(options):
    source, target = previous_server(options), new_server(options)
    load_jumps(source)
    path = os.path.join(temporary_directory(), "backup")
    tool(source.binary, "backup", path, "--address", source.address)
    restore(options, path, target, says="is restored, but cannot be used")
    check_survives_and_is_repaired(target)


@pytest.mark.heavy("memory")
def test_from_a_primary_of_the_last_release(options):
    primary = previous_server(options)

    def new_replica():
        replica = Server(options.server, replicaof=[primary.host, primary.port]).start()
        eventually(lambda: link_is_up(replica), 60, "the link is up")
        return replica

    by_stream = new_replica()
    load_jumps(primary)
    for replica in (by_stream, new_replica()):
        wait_until_caught_up(primary, replica)
        check_kept(replica)


@pytest.mark.heavy("memory")
@pytest.mark.parametrize("engine", ["default", "local", "shared"])
def test_a_rolling_upgrade_from_the_last_release(options, engine):
    settings = {"lua_engine": "luajit"} if engine == "local" else {}
    cluster = ProxiedShards(options.previous or build_last_release(), node_timeout_ms=30_000, appendonly="yes", **settings)
    cluster.add_replica(cluster.source)
    share(cluster, JUMPS, SCRIPT)
    if engine == "shared":
        cluster.source.call("CLUSTER", "APPLY", "CONFIG", "SET", "lua-engine", "luajit")

    def differences():
        return {server.info("cluster")[f"nodes_with_other_{what}"] for server in cluster.servers for what in ("options", "functions")}

    for step, server in enumerate(reversed(cluster.servers)):
        upgrade(options, server)
        cluster.wait_until_agreed()
        cluster.wait_until_replicas_online()
        check_kept(server)
        # All nodes have announced their digests once they have taken part in a change.
        eventually(lambda: cluster.source.call("CLUSTER", "APPLY", "CONFIG", "SET", "slowlog-max-len", step), 60, "a shared change")
        eventually(lambda: differences() == {"0"}, 30, "no node differs")
    check_shared_and_repaired(cluster)
