"""Each setting has one source: what lasts through a failover or a restart, and when an edited configuration wins."""

import os
import pathlib

import pytest

from support import bus
from support.backups import send
from support.group import Group
from support.group_ports import GroupWithPorts
from support.passwords import logging_in
from support.ports import free_port
from support.process import Server, temporary_directory
from support.proxy_port import ProxiedShards, connect
from support.resp import Client, ReplyError
from support.scenario import contains, equal
from support.shaped_cluster import ShapedCluster
from support.shards import Shards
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


def test_config_rewrite_stores_the_changes_for_all_members(options):
    group = GroupWithPorts(options.server)
    for node in group.nodes:
        node.config_file = f"{temporary_directory()}/tessera.conf"
        pathlib.Path(node.config_file).touch()
    restart(group.nodes)
    with group.primary().via_primary_port() as client:
        client.ok("CONFIG", "SET", "lfu-decay-time", 5)
        client.ok("CONFIG", "REWRITE")
        client.ok("CONFIG", "SET", "maxmemory-samples", 7)
    restart(group.nodes)
    all_have(group.nodes, "lfu-decay-time", "5")
    all_have(group.nodes, "maxmemory-samples", "5")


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


def test_a_restarted_node_evicts_nothing_for_its_configured_limit(options):
    cluster = ProxiedShards(options.server, maxmemory="8mb", maxmemory_policy="allkeys-lru")
    with connect(cluster.source) as client:
        client.ok("CONFIG", "SET", "maxmemory", "200mb")
    send(cluster.source, [("SET", f"{{b}}{number}", "x" * 10_000) for number in range(1500)])
    for server in (cluster.target, cluster.third):
        server.stop()
    restart([cluster.source])
    bus.attended(cluster.source, turns=200)
    for server in (cluster.target, cluster.third):
        server.cont()
    all_have(cluster.servers, "maxmemory", str(200 << 20))
    equal(cluster.source.call("DBSIZE"), 1500)


def node_with_files(options, configuration="", users=""):
    files = [pathlib.Path(temporary_directory(), name) for name in ("tessera.conf", "users.acl")]
    for file, text in zip(files, (configuration, users)):
        file.write_text(text)
    server = Server(options.server, config_file=str(files[0]), aclfile=files[1], cluster_enabled="yes").start()
    server.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_until_ready([server])
    return server, *files


def restart_cleanly(server):
    equal(server.terminate(), 0)
    wait_until_ready([server.start()])


def test_what_the_server_has_written_is_no_edit(options):
    server, *_ = node_with_files(options)
    server.call("CLUSTER", "APPLY", "ACL", "SETUSER", "shop", "on", ">secret")
    server.call("CONFIG", "SET", "maxmemory-samples", 7, "requirepass", "two")
    logging_in(server, "two").call("ACL", "SAVE")
    server.call("CONFIG", "REWRITE")
    server.call("CLUSTER", "APPLY", "ACL", "DELUSER", "shop")
    server.call("CLUSTER", "APPLY", "CONFIG", "SET", "maxmemory-samples", 8)
    server.call("CLUSTER", "APPLY", "ACL", "SETUSER", "default", "-keys")
    server.call("CLUSTER", "APPLY", "CONFIG", "SET", "requirepass", "three")
    restart_cleanly(logging_in(server, "three"))
    equal((option(server, "maxmemory-samples"), accepts(server, "shop", "secret"), accepts(server, "two")), ("8", False, False))


@pytest.mark.parametrize("is_from_a_server", [False, True])
def test_files_that_are_created_again_undo_no_change(options, is_from_a_server):
    signature, default = "# Generated by CONFIG REWRITE\n", "user default on nopass sanitize-payload ~* &* +@all\n"
    originals = ("maxmemory-samples 6\n" + signature * is_from_a_server, default * is_from_a_server)
    server, configuration, users = node_with_files(options, *originals)
    server.call("CLUSTER", "APPLY", "ACL", "SETUSER", "shop", "on", ">secret")
    server.call("CLUSTER", "APPLY", "CONFIG", "SET", "maxmemory-samples", 7)
    server.call("CONFIG", "REWRITE")
    server.call("ACL", "SAVE")
    restart_cleanly(server)
    equal(server.terminate(), 0)
    configuration.write_text(originals[0] + "timeout 300\n")
    users.write_text(originals[1] + "user other on\n")
    all_have([server.start()], "maxmemory-samples", "7")
    server.call("ACL", "LOAD")
    assert accepts(server, "shop", "secret")
    contains(server.log(), "former state of the user shop")
    configuration.write_text("maxmemory-samples 8\n")
    restart_cleanly(server)
    equal(option(server, "maxmemory-samples"), "8")


def test_a_configuration_that_is_created_again_brings_no_user_back(options):
    server, configuration, _ = node_with_files(options)
    original = "user app on >old\nuser leaver on >secret\n"
    configuration.write_text(original)
    restart([server], aclfile=None)
    wait_until_ready([server])
    server.call("CLUSTER", "APPLY", "ACL", "SETUSER", "app", "resetpass", ">new")
    server.call("CLUSTER", "APPLY", "ACL", "DELUSER", "leaver")
    server.call("CONFIG", "REWRITE")
    restart_cleanly(server)
    configuration.write_text(original)
    restart_cleanly(server)
    equal([accepts(server, *login) for login in (["leaver", "secret"], ["app", "old"], ["app", "new"])], [False, False, True])
    configuration.write_text("user app on >edited\n")
    restart_cleanly(server)
    assert accepts(server, "app", "edited")


def test_config_rewrite_hides_no_rollback_of_the_command_line(options):
    server, *_ = node_with_files(options)
    restart([server], maxmemory_samples=6)
    wait_until_ready([server])
    server.call("CLUSTER", "APPLY", "CONFIG", "SET", "maxmemory-samples", 7)
    server.call("CONFIG", "REWRITE")
    for value in (7, 6):
        equal(server.terminate(), 0)
        all_have([server.start(maxmemory_samples=value)], "maxmemory-samples", str(value))


def test_a_file_that_has_lost_a_saved_option_gets_a_warning(options):
    server, configuration, _ = node_with_files(options)
    server.call("CLUSTER", "APPLY", "CONFIG", "SET", "timeout", 300)
    server.call("CONFIG", "REWRITE")
    configuration.write_text("")
    restart_cleanly(server)
    equal(option(server, "timeout"), "300")
    contains(server.log(), "former state of the option timeout")


def test_a_restored_file_revokes_a_password(options):
    server, _, users = node_with_files(options, users="user app on >first\n")
    server.call("CLUSTER", "APPLY", "ACL", "SETUSER", "app", "on")
    for password, other in (("second", "first"), ("first", "second")):
        users.write_text(f"user app on >{password}\n")
        server.call("ACL", "LOAD")
        eventually(lambda: server.log().count("All nodes now have") == 1 + (password == "first"), 60, "the edit is shared")
        equal((accepts(server, "app", password), accepts(server, "app", other)), (True, False))


def test_an_edit_of_the_channel_default_is_no_edit_of_a_user(options):
    server, configuration, users = node_with_files(options, users="user leaver on >secret\nuser app on >old\n")
    server.call("CLUSTER", "APPLY", "ACL", "DELUSER", "leaver")
    server.call("CLUSTER", "APPLY", "ACL", "SETUSER", "app", "+get")
    configuration.write_text("acl-pubsub-default allchannels\n")
    users.write_text("user leaver on >secret\nuser app on >new\n")
    restart_cleanly(server)
    equal([accepts(server, *login) for login in (["leaver", "secret"], ["app", "old"], ["app", "new"])], [False, False, True])


def test_config_rewrite_does_not_copy_the_password_file(options):
    file, configuration = (pathlib.Path(temporary_directory(), name) for name in ("password", "tessera.conf"))
    file.write_text("one")
    configuration.touch()
    os.environ["TESSERA_PASSWORD_FILE"] = str(file)
    server = Server(options.server, config_file=str(configuration)).start()
    file.write_text("two")
    eventually(lambda: accepts(server, "two"), 60, "the server follows the file")
    logging_in(server, "two").call("CONFIG", "REWRITE")
    file.write_text("three")
    restart([logging_in(server, "three")])
    equal((accepts(server, "two"), accepts(server, "three")), (False, True))


def test_a_configuration_that_is_behind_brings_no_password_back(options):
    server, configuration, users = node_with_files(options)
    users.write_text("user leaver on >secret\n")
    server.call("ACL", "LOAD")
    server.call("CLUSTER", "APPLY", "ACL", "DELUSER", "leaver")
    server.call("CLUSTER", "APPLY", "CONFIG", "SET", "requirepass", "two")
    configuration.write_text("requirepass two\n")
    logging_in(server, "two").call("CLUSTER", "APPLY", "CONFIG", "SET", "requirepass", "three")
    restart_cleanly(logging_in(server, "three"))
    equal((accepts(server, "two"), accepts(server, "leaver", "secret")), (False, False))


def test_acl_load_shares_an_edited_user(options):
    files = [pathlib.Path(temporary_directory(), "users.acl") for _ in range(3)]
    for file in files:
        file.write_text("user app on >old\n")
    group = Group(options.server, node_options=lambda index: {"aclfile": files[index]}).start()
    group.primary().call("CLUSTER", "APPLY", "ACL", "SETUSER", "app", "+get")
    files[1].write_text("user app on >new\n")
    group.nodes[1].call("ACL", "LOAD")
    assert not accepts(group.nodes[1], "app", "old")
    eventually(lambda: all(accepts(node, "app", "new") for node in group.nodes), 60, "all members have the new password")
    for password in ("new", "old"):
        files[2].write_text(f"user app on >{password}\n")
        group.nodes[2].call("ACL", "LOAD")
    eventually(lambda: not any(accepts(node, "app", "new") for node in group.nodes), 60, "another member's rollback counts")


@pytest.mark.parametrize("is_one_late", [False, True])
def test_the_nodes_own_user_can_be_edited(options, is_one_late):
    def login(password):
        return {"masteruser": "node", "masterauth": password, "user": f"node on >{password} ~* &* +@all".split()}

    servers = Shards(options.server, **login("old")).servers
    servers[0].call("CLUSTER", "APPLY", "ACL", "SETUSER", "node", "-keys")
    servers[0].call("CLUSTER", "APPLY", "ACL", "SETUSER", "default", "-@all", "+ping", "+info")
    if is_one_late:
        servers[2].kill()
        restart(servers[:2], **login("new"), cluster_node_timeout=1000)
        eventually(lambda: any("All nodes now have" in server.log() for server in servers), 60, "two nodes share the edit")
    restart(servers[2:] if is_one_late else servers, **login("new"))
    for server in servers:
        eventually(lambda: accepts(server, "node", "new") and not accepts(server, "node", "old"), 60, "the edit is in effect")


def test_primary_port_keeps_working_if_the_nodes_may_only_replicate(options):
    file = pathlib.Path(temporary_directory(), "password")
    file.write_text("one")
    os.environ["TESSERA_PASSWORD_FILE"] = str(file)
    group = Group(options.server, masteruser="node", masterauth="secret", user="node on >secret +psync +replconf +ping".split())
    group.client = lambda node: logging_in(node, "one").client()
    primary, port = group.start().primary(), free_port()
    primary.call("CONFIG", "SET", "primary-port", port)
    with Client(port) as client:
        equal(client.pipeline([("AUTH", "one"), ("CONFIG", "SET", "notify-keyspace-events", "Egx")]), [b"OK", b"OK"])
    file.write_text("two")
    eventually(lambda: all(accepts(node, "two") for node in group.nodes), 60, "all members follow the file")


def test_acl_setuser_on_primary_port_changes_the_nodes_password(options):
    group = GroupWithPorts(options.server, requirepass="old")
    with group.primary().via_primary_port() as client:
        client.ok("ACL", "SETUSER", "default", "resetpass", ">new")
    for node in group.nodes:
        equal((accepts(node, "old"), option(logging_in(node, "new"), "masterauth")), (False, "new"))
