"""The system allows no more threads: a start fails with a message, and a running server continues."""

import itertools
import subprocess
from pathlib import Path

import pytest

from support.all_types import wait_until_caught_up
from support.certificates import Authority
from support.cluster_tool import program_beside
from support.ports import free_port
from support.process import Server, StartFailed, run, temporary_directory
from support.resp import Client
from support.scenario import ROOT, contains, equal
from support.shards import Shards
from support.wait import eventually

MESSAGE = "cannot start a thread"


class ThreadLimit:
    def __init__(self):
        self._file = Path(temporary_directory(), "limit")
        library = self._file.with_name("thread_limit.so")
        run(["cc", "-shared", "-fPIC", "-o", library, Path(ROOT, "tests/support/thread_limit.c")])
        self.prefix = ["env", f"LD_PRELOAD={library}", f"THREAD_LIMIT={self._file}", "ASAN_OPTIONS=verify_asan_link_order=0"]

    def set(self, threads):
        self._file.write_bytes(bytes(threads))


@pytest.mark.extended
def test_a_start_fails_with_a_message_whichever_thread_is_missing(options):
    limit = ThreadLimit()
    for threads in itertools.count():
        limit.set(threads)
        server = Server(options.server, prefix=limit.prefix, cluster_enabled="yes", cluster_port=free_port(), appendonly="yes")
        try:
            server.start(io_threads=2, tiering_dir=temporary_directory())
            break
        except StartFailed:
            equal(server.wait(), 1, f"with {threads} threads")
            contains(server.log().splitlines()[-1], MESSAGE)
    assert threads > 0
    equal(server.terminate(), 0)


def test_a_running_server_continues_and_recovers(options):
    limit, authority, tls_port = ThreadLimit(), Authority(), free_port()
    primary = Server(options.server, repl_diskless_sync_delay=0).start()
    server = Server(options.server, prefix=limit.prefix, **authority.server_options(tls_port=tls_port, tls_auth_clients="no")).start()
    limit.set(0)
    with server.client() as client:
        contains(client("CONFIG", "SET", "io-threads", 4).decode(), MESSAGE)
        equal(client("CONFIG", "GET", "io-threads")[1], b"1")
    with pytest.raises(OSError):
        Client(tls_port, tls=authority.client())
    server.call("SAVE")
    server.call("CONFIG", "SET", "appendonly", "yes")
    logged = len(server.log())
    server.call("REPLICAOF", "localhost", primary.port)
    eventually(lambda: MESSAGE in server.log()[logged:], what="the name cannot be resolved")

    limit.set(1000)
    wait_until_caught_up(primary, server)
    server.call("CONFIG", "SET", "io-threads", 4)
    with Client(tls_port, tls=authority.client()) as client:
        equal(client("PING"), b"PONG")
    equal(server.terminate(), 0)


def test_the_tools_fail_with_a_message(options):
    limit, node = ThreadLimit(), Shards(options.server).source
    for threads, command in itertools.product((0, 2), (["status"], ["backup", temporary_directory()])):
        limit.set(threads)
        arguments = [*limit.prefix, program_beside(options.server), *command, "--address", node.address]
        ended = subprocess.run(arguments, capture_output=True, text=True, timeout=120)
        equal(ended.returncode, 1, ended.stderr)
        contains(ended.stderr, MESSAGE)
