"""Each setting has one source: what lasts through a failover or a restart, and when an edited configuration wins."""

import os
import pathlib

import pytest

from support.group_ports import GroupWithPorts
from support.passwords import logging_in
from support.process import Server, temporary_directory
from support.proxy_port import ProxiedShards, connect, wait_for_links
from support.resp import Client, ReplyError
from support.scenario import equal
from support.shaped_cluster import ShapedCluster
from support.supervisor import Supervisor, check_data, write_data
from support.wait import eventually


def option(server, name):
    return server.call("CONFIG", "GET", name)[1].decode()


def accepts(server, *login):
    with Client(server.port) as client:
        return client("AUTH", *login) == b"OK"


def wait_for_option(servers, name, value):
    for server in servers:
        eventually(lambda: option(server, name) == value, 60, f"{server} has {name} {value}")


def wait_until_ready(servers):
    for server in servers:
        eventually(lambda: server.info("server")["not_ready_because"] == "", 60, f"{server} is ready", ignore=(OSError, ReplyError))


def restart(servers, **changes):
    for server in servers:
        server.kill()
    for server in servers:
        server.start(**changes)


def all_have(servers, name, value):
    wait_until_ready(servers)
    equal([option(server, name) for server in servers], [value] * len(servers))


@pytest.mark.sanitized
def test_config_set_lasts_until_the_whole_cluster_restarts(options):
    servers = ProxiedShards(options.server, maxmemory_samples=6).servers
    servers[0].call("CLUSTER", "APPLY", "CONFIG", "SET", "lfu-log-factor", 11)
    with connect(servers[1]) as client:
        client.ok("CONFIG", "SET", "maxmemory-samples", 7, "lfu-log-factor", 12)
        client.ok("ACL", "SETUSER", "shop", "on", ">secret")
    for server in servers:
        restart([server])
        wait_until_ready(servers)
        wait_for_option(servers, "maxmemory-samples", "7")
    restart(servers)
    all_have(servers, "maxmemory-samples", "6")
    all_have(servers, "lfu-log-factor", "11")
    equal([(row[3], row[5]) for row in servers[0].call("CLUSTER", "SHARED")], [(b"lfu-log-factor", b"11"), (b"shop", None)])
    assert all(accepts(server, "shop", "secret") for server in servers)

    wait_for_links(servers)
    with connect(servers[2]) as client:
        client.ok("CONFIG", "SET", "lfu-decay-time", 5)
        client.ok("CONFIG", "REWRITE")
    restart(servers)
    all_have(servers, "lfu-decay-time", "5")
    all_have(servers, "maxmemory-samples", "6")


def test_an_import_does_not_turn_the_aof_off_for_good(options):
    supervisor = Supervisor(options).start("--shards", 2, "--appendonly", "yes")
    supervisor.connect().ok("CONFIG", "SET", "appendonly", "no")
    supervisor.stop()
    supervisor.start("--shards", 2, "--appendonly", "yes")
    write_data(supervisor.connect())
    supervisor.kill()
    check_data(supervisor.start("--shards", 2, "--appendonly", "yes").connect())


def test_a_new_container_has_its_new_password_and_users(options):
    supervisor = Supervisor(options, TESSERA_PASSWORD="one")
    supervisor.password = "one"
    with supervisor.start("--shards", 2, "--user", "old", "on", ">secret").connect() as client:
        client.ok("CONFIG", "SET", "requirepass", "one")
        client.ok("ACL", "SETUSER", "old", "+get")
        client.ok("ACL", "SETUSER", "default", "-keys")
    supervisor.stop()
    supervisor.variables, supervisor.password = {"TESSERA_PASSWORD": "three"}, None
    supervisor.start("--shards", 2).wait_for_shape(2)
    for node in (None, 1, 2):
        with supervisor.connect(node) as client:
            equal([client("AUTH", *login) == b"OK" for login in (["one"], ["old", "secret"], ["three"])], [False, False, True])
            equal(client("KEYS", "*").code, "NOPERM")


def test_only_an_edit_of_the_same_setting_beats_its_entry(options):
    cluster = ProxiedShards(options.server, maxmemory_samples=6, lfu_log_factor=11)
    servers = list(cluster.servers)
    servers[0].call("CLUSTER", "APPLY", "CONFIG", "SET", "maxmemory-samples", 7, "lfu-log-factor", 12)
    restart(servers[:1], lfu_decay_time=3, lfu_log_factor=None)
    all_have(servers, "maxmemory-samples", "7")
    all_have(servers, "lfu-log-factor", "12")
    restart(servers[:1], maxmemory_samples=8)
    wait_for_option(servers, "maxmemory-samples", "8")
    restart(servers[1:2])
    cluster.add_replica(servers[0])
    all_have(cluster.servers, "maxmemory-samples", "8")
    servers[1].call("CLUSTER", "APPLY", "CONFIG", "SET", "maxmemory-samples", 9)
    restart(servers[:1])
    all_have(servers, "maxmemory-samples", "9")


@pytest.mark.parametrize("whole_restart", [False, True])
@pytest.mark.parametrize("shared", [("requirepass", "one"), ("requirepass", "two", "masterauth", "two")])
def test_an_edited_password_reaches_all_nodes(options, shared, whole_restart):
    cluster = ShapedCluster(options.server, 2, 0, requirepass="one", masterauth="one")
    servers = [cluster.add(), cluster.add()]
    cluster.wait_for("done")
    servers[0].call("CLUSTER", "APPLY", "CONFIG", "SET", *shared)
    cluster.password = None
    restart(servers if whole_restart else servers[:1], requirepass="three", masterauth="three")
    eventually(lambda: all(accepts(server, "three") for server in servers), 60, "all nodes have the new password")
    assert not any(accepts(server, old) for server in servers for old in ("one", "two"))

    restart(servers, requirepass="", masterauth="")
    cluster.password = "three"
    all_have(servers, "requirepass", "three")


def test_what_the_server_has_written_is_no_edit(options):
    files = [pathlib.Path(temporary_directory(), name) for name in ("tessera.conf", "users.acl")]
    for file in files:
        file.touch()
    server = Server(options.server, config_file=str(files[0]), aclfile=files[1], cluster_enabled="yes").start()
    server.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_until_ready([server])
    server.call("CLUSTER", "APPLY", "ACL", "SETUSER", "shop", "on", ">secret")
    server.call("CONFIG", "SET", "maxmemory-samples", 7)
    server.call("CONFIG", "REWRITE")
    server.call("ACL", "SAVE")
    server.call("CLUSTER", "APPLY", "ACL", "DELUSER", "shop")
    server.call("CLUSTER", "APPLY", "CONFIG", "SET", "maxmemory-samples", 8)
    equal(server.terminate(), 0)
    all_have([server.start()], "maxmemory-samples", "8")
    assert not accepts(server, "shop", "secret")


@pytest.mark.sanitized
def test_changes_on_primary_port_outlive_a_failover(options):
    group = GroupWithPorts(options.server, user=["old", "on", ">secret"])
    first = group.primary()
    with first.via_primary_port() as client:
        equal(client("ACL", "DELUSER", "old"), 1)
        client.ok("CONFIG", "SET", "maxmemory-samples", 7)
        client.ok("CONFIG", "SET", "availability-zone", "here")
        transaction = [("MULTI",), ("ACL", "SETUSER", "new", "on", ">secret"), ("CONFIG", "SET", "lfu-log-factor", 12), ("EXEC",)]
        equal(client.pipeline(transaction)[-1], [b"OK", b"OK"])
        client.ok("CONFIG", "SET", "requirepass", "sesame")
    for node in group.nodes:
        node.options["requirepass"] = "sesame"
    group.wait_until_settled()
    first.call("FAILOVER")
    second = group.primary(among=set(group.nodes) - {first})
    equal([option(second, name) for name in ("maxmemory-samples", "lfu-log-factor", "availability-zone")], ["7", "12", ""])
    equal([accepts(second, *login) for login in (["old", "secret"], ["new", "secret"], ["wrong"])], [False, True, False])


@pytest.mark.parametrize("nodes", [0, 2])
def test_a_password_file_is_read_again(options, nodes):
    files = [pathlib.Path(temporary_directory(), "password") for _ in range(nodes or 1)]
    cluster = ShapedCluster(options.server, nodes, 0)
    for file in files:
        file.write_text("one\n")
        os.environ["TESSERA_PASSWORD_FILE"] = str(file)
        cluster.servers.append(Server(options.server).start()) if nodes == 0 else cluster.add()
    cluster.password = "one"
    if nodes:
        cluster.wait_for("done")
    files[0].write_text("two\n")
    eventually(lambda: all(accepts(server, "two") for server in cluster.servers), 60, "all nodes have the new password")
    assert not any(accepts(server, "one") for server in cluster.servers)
    wait_for_option([logging_in(server, "two") for server in cluster.servers], "masterauth", "two")
