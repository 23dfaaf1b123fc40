"""The server names the cause and the remedy of the common mistakes in a first setup. A sound setup gets no warning."""

import os
import pathlib
import shutil

import pytest

from support import namespaces
from support.cluster import nodes_seen_by
from support.cluster_tool import program_beside
from support.ports import free_port
from support.process import Server, StartFailed, run, temporary_directory
from support.scenario import contains, equal
from support.wait import eventually

IN_IMAGE = ["env", "TESSERA_IN_IMAGE=yes"]
IN_NAMESPACE = pytest.mark.in_child(launch=namespaces.run_inside)


def warnings_of(server):
    return server.info("server")["config_warnings"]


def status_of(options, server):
    return run([program_beside(options.server), "status", server.address, "--timeout=60"], check=False)


def expect_warning(options, server, *parts):
    eventually(lambda: parts[0] in server.log(), 60, f"{server} logs '{parts[0]}'")
    (line,) = (line for line in server.log().splitlines() if parts[0] in line)
    warning = line.partition("Configuration: ")[2]
    for part in parts:
        contains(warning, part)
    contains(status_of(options, server), warning)


def expect_none(*servers):
    for server in servers:
        equal(warnings_of(server), "")
        assert "Configuration:" not in server.log(), server.log()


def file_with(text, name="redis.conf"):
    path = pathlib.Path(temporary_directory(), name)
    path.write_text(text)
    return path


def test_a_data_directory_that_is_not_writable(options):
    directory = temporary_directory()
    os.chmod(directory, 0o555)
    prefix = ["setpriv", "--bounding-set=-dac_override", "--inh-caps=-dac_override"] if os.getuid() == 0 else []
    expect_none(Server(options.server, prefix=prefix, dir=directory).start())
    with pytest.raises(StartFailed, match="is not writable: it belongs to user"):
        Server(options.server, prefix=prefix, dir=directory, appendonly="yes").start()

    server = Server(options.server, prefix=prefix, dir=directory, save="3600 1").start()
    expect_warning(options, server, f"{directory} is not writable", f"belongs to user {os.getuid()} and has mode 555", "write access")
    client = server.client()
    client("BGSAVE")
    eventually(lambda: server.info("persistence")["rdb_last_bgsave_status"] == "err", 60, "the save fails")
    refusal = client("SET", "k", "v")
    equal(refusal.code, "MISCONF")
    contains(str(refusal).partition("Reason: ")[2], "Permission denied")
    os.chmod(directory, 0o755)
    equal(warnings_of(server), "")


def test_a_file_with_a_password_that_the_command_does_not_name(options):
    def start(path, prefix=IN_IMAGE, **more):
        return Server(options.server, directory=str(path.parent), prefix=prefix, **more).start()

    path = file_with("# requirepass foobared\nrequirepass secret\n")
    server = start(path)
    expect_warning(options, server, "Clients need no password", f"redis-server {path}")
    assert "secret" not in server.log()
    client = server.client()
    client.ok("CONFIG", "SET", "requirepass", "other")
    equal(client.info("server")["config_warnings"], "")

    expect_none(
        start(path, prefix=[]),
        start(path, config_file=str(file_with(""))),
        start(file_with('# requirepass foobared\nrequirepass ""\n')),
        start(file_with("requirepass secret\n", "redis-sentinel.conf")),
    )


@pytest.mark.extended
@IN_NAMESPACE
def test_mounts_and_networks_of_a_container(options):
    def start(text, prefix=IN_IMAGE, **more):
        return Server(options.server, config_file=text and str(file_with(text)), prefix=prefix, **{"bind": None, **more}).start()

    stock = "bind 127.0.0.1 -::1\n"
    with namespaces.Network(1):
        run(["mount", "-t", "sysfs", "sysfs", "/sys"])
        expect_warning(options, start(stock), "bind is 127.0.0.1 -::1", "bind 0.0.0.0")
        expect_none(start(stock, prefix=[]), start(stock, bind="0.0.0.0"), start(None, bind="127.0.0.1"))

        # As on the host's network.
        interfaces = pathlib.Path(temporary_directory())
        (interfaces / "eth0/device").mkdir(parents=True)
        (interfaces / "eth0/carrier").write_text("1\n")
        run(["mount", "--bind", interfaces, "/sys/class/net"])
        expect_none(start(stock))

        mounted = file_with("")
        run(["mount", "--bind", "-o", "ro", file_with("requirepass secret\n"), mounted])
        expect_warning(options, start(None), "Clients need no password", f"redis-server {mounted}")
        run(["umount", mounted])


def test_hash_prefixes_that_look_like_a_list_or_a_comment(options):
    def start(rules):
        return Server(options.server, config_file=str(file_with(f"cluster-hash-prefixes {rules}\n")), cluster_enabled="yes").start()

    for rules, understood in (
        ("bull:*:;wp:", "the one rule 'bull:*:;wp:'"),
        ("bull:*:; wp:", "the rules 'bull:*:;', 'wp:'"),
        ("bull:*: // queues", "the rules 'bull:*:', '//', 'queues'"),
    ):
        expect_warning(options, start(rules), f"cluster-hash-prefixes is understood as {understood}.", "Only spaces separate rules")
    expect_none(start("bull:*: wp: app;*; a|*| /cache/ https://*/ x--"))


@pytest.mark.extended
def test_daemonize_as_the_main_process_of_a_container(options):
    unshare = [word for word in namespaces.launcher() if word != "--net"]
    container = ["setpriv", "--pdeathsig", "KILL", *unshare, "--pid", "--kill-child", "--mount-proc"]
    init = pathlib.Path(temporary_directory(), "docker-init")
    init.symlink_to(shutil.which("dash"))
    for parent in ([], [str(init), "-c", '"$@"; exit', "init"]):
        server = Server(options.server, prefix=container + parent, daemonize="yes").start()
        contains(server.log(), "daemonize yes is ignored: the server stays in the foreground")

    # A script goes on after the server has started.
    script = ["dash", "-c", '"$@" && echo next step && exec sleep infinity', "script"]
    server = Server(options.server, prefix=container + script, daemonize="yes", pidfile="pid", logfile="log").start()
    eventually(lambda: "next step" in server.log(), 60, "the script goes on")
    assert "foreground" not in server.log()


def cluster_node(options, host=None, **more):
    place = {"host": host.address, "prefix": host.prefix, "protected_mode": "no", "bind": None} if host else {}
    return Server(options.server, cluster_enabled="yes", cluster_node_timeout=1000, **place, **more).start()


def join(first, second):
    first.call("CLUSTER", "MEET", second.host, second.port)
    for server in (first, second):
        eventually(lambda: [node.link for node in nodes_seen_by(server).values()] == ["connected"] * 2, 60, "the nodes have met")


def test_a_meeting_that_cannot_connect(options):
    first, second = cluster_node(options), cluster_node(options)
    second.kill()
    first.call("CLUSTER", "MEET", second.host, second.port)
    eventually(lambda: len(nodes_seen_by(first)) == 1, 60, "the node gives up")
    eventually(lambda: f"cannot connect to the cluster bus at 127.0.0.1:{second.port + 10000}." in first.log(), 60, "the node warns")
    contains(warnings_of(first), "join it by its network address")
    join(first, second.start())
    eventually(lambda: warnings_of(first) == "", 60, "the warning ends")


@pytest.mark.extended
@IN_NAMESPACE
def test_a_closed_bus_port_and_a_loopback_address(options):
    with namespaces.Network(3) as network:
        a, b, c = network.hosts
        # These two pairs are sound. One node of the first goes down, and one of the second is cut off.
        sound = [cluster_node(options, cluster_announce_ip="127.0.0.1") for _ in range(2)]
        sound += [cluster_node(options, a), cluster_node(options, c)]
        join(*sound[:2])
        join(*sound[2:])
        sound.pop(1).kill()
        network.split([a], [c])

        member, walled = cluster_node(options, a), cluster_node(options, b)
        join(member, walled)
        network.close_port(b, walled.port + 10000)
        closed = f"cannot connect to the cluster bus at {b.address}:{walled.port + 10000}."
        new = cluster_node(options, c)
        new.call("CLUSTER", "MEET", walled.host, walled.port)

        port = free_port()
        first, second = (cluster_node(options, host, port=port, cluster_announce_ip="127.0.0.1") for host in (a, b))
        second.call("CLUSTER", "MEET", first.host, first.port)

        for server, text in ((new, closed), (member, closed), (second, "cluster-announce-ip is 127.0.0.1, where")):
            eventually(lambda: text in server.log(), 60, f"{server} logs '{text}'")
            contains(warnings_of(server), text)
        contains(status_of(options, new), closed)
        expect_none(*sound)
