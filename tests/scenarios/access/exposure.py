"""What a server shows to the other users of its host, and to other hosts while it has no password."""

import os
import pathlib
import socket
import stat
import subprocess

import pytest

from support import namespaces
from support.backups import backup, restore
from support.cluster import node_id, nodes_seen_by
from support.passwords import PASSWORD, logging_in, new_node
from support.ports import free_port
from support.process import Server, at_end, run
from support.scenario import ROOT, contains, equal
from support.supervisor import Supervisor
from support.wait import eventually

# These exist only inside the test's own network namespace.
PRIVATE, ATTACHED, PUBLIC = "172.20.0.9", "11.1.1.9", "11.2.2.9"


def command_line(pid):
    return pathlib.Path(f"/proc/{pid}/cmdline").read_text()


def health_file(port):
    path = pathlib.Path(f"/dev/shm/tessera-health-{socket.gethostname()}-{port}")
    at_end(lambda: path.unlink(missing_ok=True))
    return path


def test_the_command_line_shows_no_password(options):
    secrets = {"requirepass": "--sesame one", "primaryauth": "sesame", "user": ["shop", "on", ">sesame"], "cluster-join-secret sesame": []}
    server = logging_in(Server(options.server, **secrets).start(), "--sesame one")
    equal(server.call("AUTH", "shop", "sesame"), b"OK")
    assert "sesame" not in command_line(server.pid)
    contains(command_line(server.pid), f"--port\0{server.port}\0")

    supervisor = Supervisor(options).start("--shards", 1, "--requirepass", "sesame")
    supervisor.password = "sesame"
    node = supervisor.connect(1).info()["process_id"]
    assert "sesame" not in command_line(supervisor.process.pid) + command_line(node)


@pytest.mark.parametrize("umask, mode", [("022", 0o640), ("002", 0o644), ("077", 0o600)])
def test_other_users_cannot_read_the_data(options, umask, mode):
    server = Server(options.server, prefix=["sh", "-c", f'umask {umask}; exec "$@"', "sh"], appendonly="yes").start()
    server.call("SAVE")
    files = [pathlib.Path(server.path("dump.rdb")), *pathlib.Path(server.path("appendonlydir")).glob("appendonly.aof*")]
    equal({stat.S_IMODE(file.stat().st_mode) for file in files}, {mode})


def test_the_health_check_has_a_login_of_its_own(options):
    os.environ["TESSERA_IN_IMAGE"] = "yes"
    server = logging_in(Server(options.server, requirepass=PASSWORD).start(), PASSWORD)
    file = health_file(server.port)
    server.call("CONFIG", "SET", "requirepass", "another")
    equal(stat.S_IMODE(file.stat().st_mode), 0o400)
    equal(logging_in(server, "health check", file.read_text()).info("server")["not_ready_because"], "")
    contains(repr(server.client()("GET", "key")), "NOPERM")


def test_a_restore_says_that_it_has_changed_the_password(options):
    source, spare = new_node(options.server), new_node(options.server)
    for server in (source, spare):
        server.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        eventually(lambda: server.info("server")["not_ready_because"] == "", 60, "the node is ready")
    source.call("CLUSTER", "APPLY", "CONFIG", "SET", "requirepass", PASSWORD)
    restore(
        options, backup(options, source, "--with-settings", password=PASSWORD), spare, says="now has the password of the backup's source"
    )
    equal(logging_in(spare, PASSWORD).call("PING"), b"PONG")


def test_a_profile_needs_all_keys_of_the_index(options):
    server = Server(options.server).start()
    server.call("FT.CREATE", "notes", "PREFIX", 1, "note:", "SCHEMA", "text", "TEXT")
    server.call("HSET", "note:boss:1", "text", "dismissal")
    for user, keys in (("clerk", "~note:clerk:*"), ("auditor", "~note:*")):
        server.call("ACL", "SETUSER", user, "on", ">secret", keys, "+@all")
    for kind in ("SEARCH", "AGGREGATE"):
        profile = ("FT.PROFILE", "notes", kind, "QUERY", "dis*")
        equal(logging_in(server, "clerk", "secret").client()(*profile).code, "NOPERM")
        contains(repr(logging_in(server, "auditor", "secret").call(*profile)), "dismissal")


def reply_to(source, host, port, request=b"PING\r\n"):
    """The request comes from that address of this namespace."""
    with socket.create_connection((host, port), 30, (source, 0)) as connection:
        connection.sendall(request)
        return connection.recv(1000)


@pytest.mark.extended
@pytest.mark.in_child(launch=namespaces.run_inside)
def test_the_image_refuses_public_addresses_without_a_password(options):
    (host,) = namespaces.Network(1).hosts
    for address in (PRIVATE, ATTACHED, PUBLIC):
        run(["ip", "addr", "add", f"{address}/32", "dev", "br0"])
    run([*host.prefix, "ip", "addr", "add", "11.1.1.1/24", "dev", "eth0"])
    run([*host.prefix, "ip", "route", "add", "default", "via", namespaces.Network.CLIENT])

    def replies(variables=(), **more):
        prefix = [*host.prefix, "env", "-u", "KUBERNETES_SERVICE_HOST", "TESSERA_IN_IMAGE=yes", *variables]
        server = Server(options.server, host=host.address, prefix=prefix, **more).start()
        health_file(server.port)
        return [reply_to(source, server.host, server.port) for source in (PRIVATE, ATTACHED, PUBLIC)]

    *admitted, refusal = replies()
    equal(admitted, [b"+PONG\r\n"] * 2)
    assert refusal.startswith(b"-DENIED") and b"TESSERA_PASSWORD" in refusal, refusal
    equal(replies(protected_mode="no"), [b"+PONG\r\n"] * 3)
    equal(replies(["KUBERNETES_SERVICE_HOST=10.77.0.200"]), [b"+PONG\r\n"] * 3)
    equal({reply[:7] for reply in replies(requirepass=PASSWORD)}, {b"-NOAUTH"})
    equal({reply[:7] for reply in replies(protected_mode="yes")}, {b"-DENIED"})


@pytest.mark.extended
@pytest.mark.in_child(launch=namespaces.run_inside)
def test_protected_mode_covers_the_bus_and_the_metrics(options):
    (host,) = namespaces.Network(1).hosts
    here, port = namespaces.Network.CLIENT, free_port()
    server = new_node(options.server, bind=["127.0.0.1", here], metrics_port=port)
    stranger = new_node(options.server, host=host.address, prefix=host.prefix, protected_mode="no")

    def status():
        return [reply_to(source, source, port, b"GET /metrics HTTP/1.0\r\n\r\n").split()[1] for source in ("127.0.0.1", here)]

    stranger.call("CLUSTER", "MEET", here, server.port)
    eventually(lambda: f"Closing the bus link with {host.address}" in server.log(), 60, "the stranger is refused")
    equal((list(nodes_seen_by(server)), status()), ([node_id(server)], [b"200", b"403"]))
    server.call("CONFIG", "SET", "metrics-bind", f"127.0.0.1 {here}")
    equal(status(), [b"200", b"200"])
    server.call("CONFIG", "SET", "protected-mode", "no")
    stranger.call("CLUSTER", "MEET", here, server.port)
    eventually(lambda: node_id(stranger) in nodes_seen_by(server), 60, "the node joins")


@pytest.mark.parametrize("allowed", [None, "yes"])
def test_bitnamis_start_script_demands_a_password(options, tmp_path, allowed):
    script = pathlib.Path(ROOT, "conf/image/run-server").read_text()
    (tmp_path / "run.sh").write_text(script.replace("/usr/local/bin/docker-entrypoint.sh redis-server", options.server))
    variables = os.environ | {"TESSERA_IN_IMAGE": "yes"} | ({"ALLOW_EMPTY_PASSWORD": allowed} if allowed else {})
    # With no port, a server that passes the check ends at the next step.
    done = subprocess.run(["sh", tmp_path / "run.sh", "--port", "0"], env=variables, cwd=tmp_path, capture_output=True, text=True)
    contains(done.stdout, "not listen anywhere" if allowed else "Set REDIS_PASSWORD, or ALLOW_EMPTY_PASSWORD=yes")
