"""How the process starts and ends, among service managers and scripts: reports of crashes, systemd's notifications, servers in the
background, pid files, the image's health check."""

import json
import ctypes
import os
import re
import signal
import socket
import subprocess

import pytest

from support.process import Server, run, temporary_directory
from support.resp import Error
from support.scenario import ROOT, contains, equal
from support.wait import eventually

HEALTH = os.path.join(ROOT, "conf/tessera-health")


def report_of(server):
    """What the log holds between the marks that people's alerts look for."""
    found = re.search(r"=== REDIS BUG REPORT START: .*=== REDIS BUG REPORT END\.", server.log(), re.S)
    assert found, f"no report in:\n{server.log()[-2000:]}"
    return found[0]


def crash(server, *command):
    try:
        with server.client() as client:
            client(*command)
    except (OSError, EOFError):
        pass  # the connection ends with the server
    return server.wait()


def test_every_thread_reports_a_crash(options):
    def threads_of(server):
        return sorted({int(name) for name in os.listdir(f"/proc/{server.pid}/task")} - {server.pid})

    def blocks_only_ordinary_signals(thread):
        with open(f"/proc/{thread}/status") as status:
            mask = int(re.search(r"SigBlk:\s*(\w+)", status.read())[1], 16)
        blocked = {number for number in signal.Signals if mask >> (number - 1) & 1}
        return signal.SIGTERM in blocked and not blocked & {signal.SIGSEGV, signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGSYS}

    # The replica starts the threads that resolve names.
    primary = Server(options.server, repl_diskless_sync_delay=0).start()
    server = Server(options.server, io_threads=2, replicaof=["localhost", primary.port]).start()
    eventually(lambda: server.info("replication")["master_link_status"] == "up")
    eventually(lambda: all(map(blocks_only_ordinary_signals, threads_of(server))), 30, "all threads have the right signal mask")
    equal(ctypes.CDLL(None).tgkill(server.pid, threads_of(server)[0], signal.SIGSEGV), 0)
    equal(server.wait(), -signal.SIGSEGV)
    contains(report_of(server), "crashed by signal: 11")


@pytest.mark.extended
def test_a_signal_leaves_a_report(options):
    for number in (signal.SIGSEGV, signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGILL):
        server = Server(options.server, logfile="the.log", pidfile="my.pid").start()
        server.call("CONFIG", "SET", "maxmemory-policy", "noeviction")
        server.call("SET", "hidden-key", "hidden-value")
        server.signal(number)
        equal(server.wait(), -number, "it dies by the same signal")
        report = report_of(server)
        for part in (f"crashed by signal: {number:d}", f"Killed by PID: {os.getpid()}", "Last command: set", "build id ",
                     "------ STACK TRACE ------", "tessera::Node::Run", "------ INFO OUTPUT ------", f"tcp_port:{server.port}"):  # fmt: skip
            contains(report, part, number.name)
        equal("hidden" in report, False, "no keys and no values")
        equal(os.path.exists(server.path("my.pid")), False, "the pid file names nobody")


@pytest.mark.extended
def test_faults_of_its_own_leave_a_report(options):
    for command, number, parts in (
        ("SEGFAULT", signal.SIGSEGV, []),
        ("PANIC", signal.SIGABRT, []),
        ("ASSERT", signal.SIGABRT, ["=== ASSERTION FAILED ===", "server/commands/admin/debug.cc:", "'ctx.argv.empty()' is not true"]),
    ):
        server = Server(options.server, enable_debug_command="yes").start()
        equal(crash(server, "DEBUG", command), -number, command)
        for part in ["Last command: debug", "tessera::Dispatcher::Execute", *parts]:
            contains(report_of(server), part, command)


def test_the_report_keeps_to_the_log_format(options):
    server = Server(options.server, log_format="json").start()
    server.signal(signal.SIGSEGV)
    server.wait()
    messages = [json.loads(line)["message"] for line in server.log().splitlines()]
    contains(messages, "------ INFO OUTPUT ------")


def test_no_report_when_it_is_not_wanted(options):
    server = Server(options.server, crash_log_enabled="no").start()
    server.signal(signal.SIGSEGV)
    equal(server.wait(), -signal.SIGSEGV)
    equal("BUG REPORT" in server.log(), False)
    server.start(crash_log_enabled="yes")
    server.call("CONFIG", "SET", "crash-log-enabled", "no")
    server.signal(signal.SIGSEGV)
    equal(server.wait(), -signal.SIGSEGV)
    equal("BUG REPORT" in server.log(), False)


class Manager:
    """systemd's end of the socket."""

    def __init__(self):
        self.path = os.path.join(temporary_directory(), "notify")
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(self.path)
        self.socket.settimeout(60)

    def until(self, word):
        """The lines that came before this one."""
        before = []
        while True:
            lines = self.socket.recv(4096).decode().splitlines()
            if word in lines:
                return before
            before += lines

    def rest(self):
        lines = []
        self.socket.setblocking(False)
        try:
            while True:
                lines += self.socket.recv(4096).decode().splitlines()
        except BlockingIOError:
            return lines


def asks_for_time(lines):
    return any(int(line.removeprefix("EXTEND_TIMEOUT_USEC=")) >= 10_000_000 for line in lines if line.startswith("EXTEND"))


def test_systemd_hears_when_the_data_are_loaded_and_that_the_end_begins(options):
    manager = Manager()
    server = Server(options.server, prefix=["env", f"NOTIFY_SOCKET={manager.path}"], supervised="systemd",
                    enable_debug_command="yes", appendonly="yes", save="3600 1").start()  # fmt: skip
    manager.until("READY=1")
    server.call("DEBUG", "POPULATE", 100000)
    server.call("CONFIG", "SET", "appendonly", "no")
    server.call("CONFIG", "SET", "appendonly", "yes")
    eventually(lambda: server.info("persistence")["aof_rewrite_in_progress"] == "0", 60, "the log holds all keys")
    equal(server.terminate(), 0)
    manager.until("STOPPING=1")
    equal(asks_for_time(manager.rest()), True, "the end may take its time")
    manager.socket.setblocking(True)

    server.launch()
    before = manager.until("READY=1")
    with server.client() as client:
        equal(client("DBSIZE"), 100000, "who starts after it meets no LOADING")
    equal(asks_for_time(before), True, "loading may take its time")


@pytest.mark.extended
def test_systemd_does_not_end_whose_shutdown_was_called_off(options):
    manager = Manager()
    server = Server(options.server, prefix=["env", f"NOTIFY_SOCKET={manager.path}"], supervised="systemd",
                    repl_diskless_sync_delay=0).start()  # fmt: skip
    manager.until("READY=1")
    replica = Server(options.server, replicaof=["127.0.0.1", server.port]).start()
    eventually(lambda: replica.info("replication")["master_link_status"] == "up", 60, "in sync")
    replica.stop()
    server.call("SET", "a", "b")
    with server.client() as client:
        client.send("SHUTDOWN")
        eventually(lambda: "waiting up to" in server.log(), 30, "the replica is waited for")
        server.call("SHUTDOWN", "ABORT")
        equal(isinstance(client.read(), Error), True)
    equal("STOPPING=1" in manager.rest(), False)


def test_a_server_in_the_background_starts_or_fails(options):
    server = Server(options.server, daemonize="yes", pidfile="my.pid").launch()
    equal(server.wait(), 0, "the command ends when the server is there")
    with open(server.path("my.pid")) as file:
        pid = int(file.read())
    try:
        equal(server.call("PING"), b"PONG")
        second = Server(options.server, port=server.port, directory=server.directory, daemonize="yes", pidfile="my.pid").launch()
        equal(second.wait(), 1)
        contains(second.log(), "Failed listening on port")
        contains(second.log(), "The server did not start.")
        with open(server.path("my.pid")) as file:
            equal(int(file.read()), pid, "the file is the first server's")
        server.call("CONFIG", "SET", "save", "")
        with server.client() as client:
            client.send("SHUTDOWN")
        eventually(lambda: not os.path.exists(server.path("my.pid")), 30, "the pid file is gone")
        eventually(lambda: not os.path.exists(f"/proc/{pid}"), 30, "the server is gone")
    finally:
        if os.path.exists(f"/proc/{pid}"):
            os.kill(pid, signal.SIGKILL)


def test_pid_file_and_socket_are_removed_by_their_owner(options):
    first = Server(options.server, pidfile="my.pid", unixsocket="my.sock").start()
    second = Server(options.server, directory=first.directory, pidfile="my.pid", unixsocket="my.sock").start()
    equal(first.terminate(), 0)
    equal(run(["redis-cli", "-s", second.path("my.sock"), "ping"]).strip(), "PONG")
    with open(second.path("my.pid")) as file:
        equal(int(file.read()), second.pid)
    equal(second.terminate(), 0)
    equal([name for name in os.listdir(second.directory) if name.startswith("my.")], [])


def test_a_limit_of_file_sizes_is_a_full_disk(options):
    server = Server(options.server, prefix=["prlimit", f"--fsize={1 << 20}"], appendonly="yes").start()
    server.call("SET", "small", "value")
    with server.client() as client:
        client("SET", "big", b"v" * (2 << 20))
        eventually(lambda: isinstance(client("SET", "more", "v"), Error), 30, "writes are refused")
        equal(client("GET", "small"), b"value")


@pytest.mark.extended
def test_a_server_that_hangs_is_unhealthy(options):
    server = Server(options.server).start()
    environment = {**os.environ, "TESSERA_HOST": "127.0.0.1", "TESSERA_PORT": str(server.port)}
    check = lambda word: subprocess.Popen([HEALTH, word], env=environment, stdout=subprocess.PIPE, text=True)
    equal([check(word).wait(60) for word in ("alive", "ready")], [0, 0])
    server.stop()
    equal([one.wait(60) for one in [check(word) for word in ("alive", "ready", "spare")]], [1, 1, 1], "Docker reserves other codes")
