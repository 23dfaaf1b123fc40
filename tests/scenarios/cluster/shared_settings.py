"""CLUSTER APPLY: users, options, functions and scripts that all nodes of a cluster or a failover group share."""

import os
import shutil
import stat
from concurrent.futures import ThreadPoolExecutor

import pytest

from support import http
from support.backups import backup, new_server, restore
from support.cluster import node_id, nodes_seen_by
from support.cluster_tool import tool
from support.group import Group
from support.ports import free_port
from support.resp import Error
from support.scenario import contains, equal
from support.shaped_cluster import ShapedCluster
from support.shards import SLOT, Shards
from support.wait import eventually

SETTINGS = {"clusters": 2}
SHOP = ("ACL", "SETUSER", "shop", "on", ">first-secret", "~*", "+@all")


def library(name, result):
    return f"#!lua name={name}\nredis.register_function{{function_name='{name}', callback=function() return {result} end, flags={{'no-writes'}}}}"


def ask(server, *command, login=()):
    with server.client() as client:
        if login:
            client.ok("AUTH", *login)
        return client(*command)


def apply(server, *command, login=()):
    reply = ask(server, "CLUSTER", "APPLY", *command, login=login)
    assert not isinstance(reply, Error), reply
    return reply


def refusal(server, *command, login=()):
    reply = ask(server, "CLUSTER", "APPLY", *command, login=login)
    assert isinstance(reply, Error), reply
    return reply.decode()


def logs_in(server, *login):
    return ask(server, "AUTH", *login) == b"OK"


def option(server, name, login=()):
    return ask(server, "CONFIG", "GET", name, login=login)[1].decode()


def libraries(server):
    return sorted(entry[1].decode() for entry in server.call("FUNCTION", "LIST"))


def entries(server, *arguments):
    maps = [dict(zip(entry[::2], entry[1::2])) for entry in server.call("CLUSTER", "SHARED", *arguments)]
    return {(entry[b"kind"].decode(), entry[b"name"].decode()): entry for entry in maps}


def wait_until_ready(*servers, login=()):
    for server in servers:
        eventually(
            lambda: b"not_ready_because:\r" in ask(server, "INFO", "server", login=login), 60, f"{server} is ready", interval_s=0.005
        )


def wait_until_saved(*servers):
    """The reply to a change waits only for the disks of a majority."""
    for server in servers:
        eventually(lambda: server.info("cluster")["shared_settings_unsaved"] == "0", 60, f"{server} has saved the settings")


@pytest.mark.extended
def test_every_command_reaches_every_node_and_survives_a_restart_of_all(options):
    cluster = Shards(options.server, appendonly="no", save="")
    replica = cluster.add_replica(cluster.source)
    cluster.third.call("FUNCTION", "LOAD", library("local", 0))
    payload = cluster.third.call("FUNCTION", "DUMP")
    equal(apply(replica, *SHOP), b"OK")
    apply(replica, "ACL", "SETUSER", "gone", "on", "nopass")
    equal(apply(cluster.target, "ACL", "DELUSER", "gone", "gone", "unknown"), 1)
    apply(replica, "CONFIG", "SET", "maxmemory", "4gb", "slave-lazy-flush", "yes")
    apply(replica, "CONFIG", "SET", "client-output-buffer-limit", "normal 1mb 0 0")
    apply(cluster.third, "CONFIG", "SET", "client-output-buffer-limit", "pubsub 2mb 0 0")
    flushed = apply(replica, "SCRIPT", "LOAD", "return 1")
    apply(replica, "SCRIPT", "FLUSH")
    script = apply(replica, "SCRIPT", "LOAD", "return 2")
    apply(replica, "FUNCTION", "FLUSH")
    equal([libraries(server) for server in cluster.servers], [[]] * 4)
    apply(replica, "FUNCTION", "RESTORE", payload)
    equal(apply(replica, "FUNCTION", "LOAD", library("price", 1)), b"price")
    apply(cluster.source, "FUNCTION", "LOAD", "REPLACE", library("price", 2))
    apply(cluster.target, "FUNCTION", "LOAD", library("old", 1))
    apply(replica, "FUNCTION", "DELETE", "old")

    def check():
        for server in cluster.servers:
            assert logs_in(server, "shop", "first-secret") and not logs_in(server, "gone", "any")
            equal((option(server, "maxmemory"), option(server, "replica-lazy-flush")), (str(4 << 30), "yes"))
            contains(option(server, "client-output-buffer-limit"), "normal 1048576 0 0 slave 268435456 67108864 60 pubsub 2097152 0 0")
            equal(server.call("SCRIPT", "EXISTS", flushed, script), [0, 1])
            equal((libraries(server), server.call("FCALL_RO", "price", 0)), (["local", "price"], 2))

    check()
    for server in cluster.servers:
        server.kill()
    wait_until_ready(*cluster.start().servers)
    check()
    equal(replica.info("errorstats").get("errorstat_ERR"), None)


@pytest.mark.long_form(1, clusters=100)
def test_a_new_cluster_serves_throughout_its_first_changes(options):
    for _ in range(options.clusters):
        cluster = Shards(options.server, appendonly="no")
        with cluster.source.client() as admin:
            for number in range(10):
                admin.send("CLUSTER", "APPLY", "CONFIG", "SET", "acllog-max-len", number)
            for _ in range(10):
                equal(admin.read(), b"OK")
                equal([server.call("DBSIZE") for server in cluster.servers], [0, 0, 0])
        for server in cluster.servers:
            server.kill()


@pytest.mark.extended
def test_a_node_that_was_down_catches_up_before_it_serves(options):
    cluster = Shards(options.server, cluster_require_full_coverage="no")
    late = cluster.source
    late.kill()
    apply(cluster.target, *SHOP)
    apply(cluster.target, "ACL", "SETUSER", "leaver", "on", "nopass", "~*", "+@all")
    apply(cluster.target, "FUNCTION", "LOAD", library("price", 1))
    equal(entries(cluster.target)["user", "shop"][b"lacking"], [late.address.encode()])
    wait_until_ready(late.start())
    assert logs_in(late, "shop", "first-secret") and libraries(late) == ["price"]

    wait_until_saved(late)
    late.kill()
    apply(cluster.target, "ACL", "SETUSER", "shop", "resetpass", ">second-secret")
    apply(cluster.target, "ACL", "DELUSER", "leaver")
    apply(cluster.target, "FUNCTION", "DELETE", "price")
    for server in (cluster.target, cluster.third):
        server.stop()
    late.start(user="leaver on nopass ~* +@all".split(), cluster_allow_reads_when_down="yes")
    with late.client() as early:
        early.ok("AUTH", "shop", "first-secret")
        for command in (("GET", "{b}"), ("SYNC",), ("ACL", "SETUSER", "extra", "on")):
            equal(early(*command), b"LOADING This node is catching up with the shared settings")
        for server in (cluster.target, cluster.third):
            server.cont()
        wait_until_ready(late)
        assert early.at_end()
    equal([logs_in(late, *login) for login in (("shop", "first-secret"), ("leaver", "x"), ("shop", "second-secret"))], [False, False, True])
    equal(libraries(late), [])
    equal(entries(late)["user", "shop"][b"lacking"], [])


@pytest.mark.extended
def test_a_change_needs_a_majority_and_outlives_failovers(options):
    cluster = Shards(options.server, node_timeout_ms=4000)
    heirs = [cluster.add_replica(primary) for primary in (cluster.source, cluster.target)]
    apply(cluster.third, *SHOP)
    for heir, primary in zip(heirs, (cluster.source, cluster.target)):
        version = int(cluster.third.info("cluster")["shared_settings_version"])
        cluster.fail_over(primary, heir)
        eventually(lambda: int(cluster.third.info("cluster")["shared_settings_version"]) > version, 60, "the new voter keeps the settings")
    apply(heirs[0], "ACL", "SETUSER", "shop", "resetpass", ">second-secret")
    for heir in heirs:
        heir.kill()
    contains(refusal(cluster.third, "ACL", "SETUSER", "shop", ">third-secret"), "CLUSTERDOWN There is no majority")
    wait_until_ready(*cluster.start().servers)
    for server in cluster.servers:
        equal([logs_in(server, "shop", f"{which}-secret") for which in ("first", "second", "third")], [False, True, False])


@pytest.mark.extended
def test_an_invalid_change_applies_nowhere(options):
    cluster = Shards(options.server)
    node = cluster.source
    cluster.third.call("FUNCTION", "LOAD", library("price", 1).replace("name=price\n", "name=other\n"))
    node.call("ACL", "SETUSER", "operator", "on", "nopass", "+cluster", "+script")
    for command, text in (
        (("SET", "k", "v"), "CLUSTER APPLY takes ACL SETUSER"),
        (("ACL", "SETUSER"), "wrong number of arguments for 'acl|setuser'"),
        (("ACL", "SETUSER", "shop", "on", "+nothing"), "Error in ACL SETUSER modifier '+nothing'"),
        (("ACL", "DELUSER", "default"), "cannot be removed"),
        (("CONFIG", "SET", "maxmemory", "1gb", "port", 1), "the option 'port' belongs to one node"),
        (("CONFIG", "SET", "dir", "/"), "the option 'dir' belongs to one node"),
        (("CONFIG", "SET", "maxmemory", "1gb", "hz", "often"), "argument 'hz'"),
        (("CONFIG", "SET", "maxmemory", "1gb", "hz"), "syntax error"),
        (("CONFIG", "SET", "maxmemory", "1gb", "maxclients", 4_000_000_000), "not able to handle"),
        (("CONFIG", "SET", "requirepass", "x", "masterauth", "y"), "the nodes could not log in to each other"),
        (("ACL", "SETUSER", "default", "-@admin"), "the nodes could not log in to each other"),
        (("FUNCTION", "LOAD", "#!lua name=broken\nreturn ("), "Error compiling function"),
        (("FUNCTION", "LOAD", library("price", 2)), f"node {cluster.third.address} refuses: ERR Function price already exists"),
        (("FUNCTION", "DELETE", "unknown"), "Library not found"),
        (("FUNCTION", "RESTORE", "junk"), "payload version or checksum"),
        (("SCRIPT", "LOAD", "return ("), "Error compiling script"),
        (("SCRIPT", "LOAD", "--" + "x" * (17 << 20)), "would exceed 16 MB"),
    ):
        contains(refusal(node, *command), text)
    cluster.third.call("CONFIG", "SET", "client-query-buffer-limit", "1mb")
    contains(refusal(node, "SCRIPT", "LOAD", "--" + "x" * 400_000), "client-query-buffer-limit must be")
    operator = ("operator", "x")
    contains(refusal(node, *SHOP, login=operator), "NOPERM")
    contains(ask(node, "CLUSTER", "SYNCSHARED", "x", login=operator), b"NOPERM")
    contains(ask(node, "CLUSTER", "SHARED", "WITHSECRETS", login=operator), b"NOPERM")
    equal(ask(node, "CLUSTER", "SYNCSHARED", "x"), b"ERR malformed request")
    with node.client() as client:
        client.ok("MULTI")
        contains(client("CLUSTER", "APPLY", *SHOP), b"not allowed inside a transaction")
    for server in cluster.servers:
        equal((entries(server), option(server, "maxmemory"), option(server, "maxclients")), ({}, "0", "10000"))
    contains(ask(new_server(options), "CLUSTER", "APPLY", *SHOP), b"cluster support disabled")


def test_concurrent_changes_of_one_user_all_count(options):
    cluster = Shards(options.server)
    with ThreadPoolExecutor(6) as pool:
        list(pool.map(lambda n: apply(cluster.servers[n % 3], "ACL", "SETUSER", "shop", f"~key{n}"), range(18)))
    for server in cluster.servers:
        equal(sorted(server.call("ACL", "GETUSER", "shop")[7].split()), sorted(b"~key%d" % n for n in range(18)))


@pytest.mark.extended
def test_shared_entries_win_over_files_until_they_are_unshared(options):
    cluster = Shards(options.server)
    node = cluster.source
    with open(node.path("users.acl"), "w") as file:
        file.write("user shop on >file-secret\nuser leaver on nopass\nuser own on nopass\n")
    node.kill()
    wait_until_ready(node.start(aclfile="users.acl", hz=20))
    apply(cluster.target, *SHOP)
    apply(cluster.target, "ACL", "DELUSER", "leaver")
    apply(cluster.target, "CONFIG", "SET", "hz", 30)
    with node.client() as client:
        client.ok("AUTH", "shop", "first-secret")
        node.call("ACL", "LOAD")
        equal(client("ACL", "USERS"), [b"default", b"own", b"shop"])
    node.call("CONFIG", "SET", "hz", 40)
    equal(entries(cluster.third)["option", "hz"][b"lacking"], [node.address.encode()])
    wait_until_saved(node)
    node.kill()
    wait_until_ready(node.start())
    equal((option(node, "hz"), logs_in(node, "shop", "file-secret"), logs_in(node, "leaver", "x")), ("30", False, False))
    contains(node.log(), "The shared option hz overrides this node's configuration")

    equal([node.call("CLUSTER", "UNSHARE", *entry) for entry in (("OPTION", "HZ"), ("OPTION", "hz"), ("USER", "shop"))], [1, 0, 1])
    equal((list(entries(node)), option(node, "hz")), ([("user", "leaver")], "30"))
    wait_until_saved(node)
    node.kill()
    wait_until_ready(node.start())
    equal((option(node, "hz"), logs_in(node, "shop", "file-secret")), ("20", True))


@pytest.mark.extended
def test_a_shared_appendonly_loses_no_key(options):
    cluster = Shards(options.server, appendonly="no")
    late = cluster.source
    late.call("SET", "{b}saved", 1)
    late.call("SAVE")
    late.kill()
    apply(cluster.target, "CONFIG", "SET", "appendonly", "yes", "appendfsync", "always")
    wait_until_ready(late.start())
    eventually(lambda: late.info("persistence")["aof_rewrites"] == "1" and late.info("persistence")["aof_rewrite_in_progress"] == "0")
    eventually(lambda: ask(late, "SET", "{b}logged", 2) == b"OK")
    wait_until_saved(late)
    late.kill()
    wait_until_ready(late.start())
    equal(late.call("MGET", "{b}saved", "{b}logged"), [b"1", b"2"])
    late.call("CONFIG", "SET", "appendonly", "no")
    eventually(lambda: ask(late, "SET", "{b}saved", 3) == b"OK")
    late.call("SAVE")
    apply(late, *SHOP)
    wait_until_saved(late)
    late.kill()
    wait_until_ready(late.start())
    equal((late.call("GET", "{b}saved"), option(late, "appendonly")), (b"3", "yes"))


@pytest.mark.extended
def test_a_shard_keeps_one_set_of_functions(options):
    cluster = Shards(options.server, node_timeout_ms=4000, appendfsync="always")
    primary, replicas = cluster.source, [cluster.add_replica(cluster.source) for _ in range(2)]
    primary.call("FUNCTION", "LOAD", library("local", 0))
    primary.call("CLIENT", "PAUSE", 60_000, "WRITE")
    apply(cluster.target, "FUNCTION", "FLUSH")
    primary.call("CLIENT", "UNPAUSE")
    apply(cluster.target, "FUNCTION", "LOAD", library("price", 1))
    primary.call("FUNCTION", "LOAD", "REPLACE", library("price", 2))
    cluster.wait_until_replicas_have_all()
    wait_until_saved(primary, *replicas)
    replicas[0].kill()
    wait_until_ready(replicas[0].start())
    equal((libraries(replicas[0]), replicas[0].call("FCALL_RO", "price", 0)), (["price"], 2))
    cluster.fail_over(primary, *replicas)
    eventually(lambda: [ask(replica, "FCALL_RO", "price", 0) for replica in replicas] == [1, 1])
    wait_until_ready(primary.start())
    equal(libraries(primary), ["price"])


def test_a_deleted_user_cannot_share_itself_from_a_node_that_has_missed_the_deletion(options):
    cluster = Shards(options.server)
    apply(cluster.source, *SHOP)
    with cluster.third.client() as client:
        client.ok("AUTH", "shop", "first-secret")
        cluster.third.stop()
        client.send("CLUSTER", "APPLY", *SHOP)
        apply(cluster.source, "ACL", "DELUSER", "shop")
        cluster.third.cont()
        assert client.at_end()
    apply(cluster.third, "CONFIG", "SET", "hz", 11)
    assert not any(logs_in(server, "shop", "first-secret") for server in cluster.servers)


def test_secrets_stay_private(options):
    cluster = Shards(options.server, slowlog_log_slower_than=0, loglevel="debug")
    node, port = cluster.source, free_port()
    node.call("CONFIG", "SET", "metrics-port", port)
    with cluster.target.client() as monitor:
        monitor.ok("MONITOR")
        apply(node, *SHOP)
        apply(node, "CONFIG", "SET", "masterauth", "first-secret")
        refusal(node, "ACL", "SETUSER", "shop", ">first-secret", "+nothing")
        cluster.target.call("ECHO", "the end")
        seen = [monitor.read_until(b'the end"\r\n'), node.call("CLUSTER", "SHARED"), *(http.get(port, path) for path in ("/", "/metrics"))]
    wait_until_saved(*cluster.servers)
    for server in cluster.servers:
        seen += [server.log(), server.call("SLOWLOG", "GET", 1000), server.call("INFO", "everything")]
        equal(stat.S_IMODE(os.stat(server.path("nodes.conf.shared")).st_mode), 0o600)
    password_hash = node.call("ACL", "GETUSER", "shop")[3][0].decode()
    assert "first-secret" not in repr(seen) and password_hash not in repr(seen)
    contains(entries(node, "WITHSECRETS")["user", "shop"][b"value"].decode(), password_hash)


def test_the_password_of_the_nodes_changes_while_one_is_down(options):
    cluster = Shards(options.server)
    replica = cluster.add_replica(cluster.source)
    apply(replica, "CONFIG", "SET", "requirepass", "old", "masterauth", "old")
    with replica.client() as client:
        client.ok("AUTH", "old")
        eventually(lambda: client.info("cluster")["shared_settings_unsaved"] == "0", 60)
    replica.kill()
    apply(cluster.source, "ACL", "SETUSER", "default", ">new", login=["old"])
    apply(cluster.source, "CONFIG", "SET", "masterauth", "new", login=["old"])
    apply(cluster.source, "ACL", "SETUSER", "default", "<old", login=["new"])
    apply(cluster.target, "CONFIG", "SET", "requirepass", "newest", "masterauth", "newest", login=["new"])
    replica.launch()
    eventually(lambda: logs_in(replica, "newest"), 60, "the replica has the password", ignore=OSError)
    wait_until_ready(*cluster.servers, login=["newest"])
    apply(replica, "ACL", "SETUSER", "default", "+get", login=["newest"])
    assert not any(logs_in(server, password) for server in cluster.servers for password in ("old", "new"))


@pytest.mark.extended
def test_a_group_with_a_witness(options):
    with Group(options.server, witnesses=1, requirepass="old", masterauth="old", cluster_node_timeout=2000) as group:
        primary, (replica,) = group.primary(), group.replicas()
        witness = group.nodes[-1]
        apply(witness, "FUNCTION", "LOAD", library("price", 1), login=["old"])
        replica.kill()
        # The replica cannot even join the bus with its old password.
        apply(witness, "CONFIG", "SET", "requirepass", "new", "masterauth", "new", login=["old"])
        apply(primary, *SHOP, login=["new"])
        replica.launch()
        eventually(lambda: logs_in(replica, "new"), 60, "the replica has the password", ignore=OSError)
        for node in group.nodes:
            node.options["requirepass"] = "new"
        group.wait_until_settled()
        primary.kill()
        equal(group.primary(), replica)
        eventually(lambda: ask(replica, "FCALL", "price", 0, login=["shop", "first-secret"]) == 1)
        eventually(lambda: ask(replica, "CLUSTER", "APPLY", "ACL", "DELUSER", "shop", login=["new"]) == 1)
        assert not logs_in(witness, "shop", "first-secret")


@pytest.mark.extended
def test_a_cluster_that_grows_and_loses_a_volume_needs_no_further_command(options):
    cluster = ShapedCluster(options.server, 3, 1, target_sync_replicas=-1, cluster_node_timeout=2000)
    for _ in range(6):
        cluster.add()
    cluster.wait_for("done")
    apply(cluster.servers[3], *SHOP)
    apply(cluster.servers[4], "FUNCTION", "LOAD", library("price", 7))
    cluster.servers[0].call("CONFIG", "SET", "cluster-shards", 5)
    for _ in range(4):
        cluster.add()
    cluster.wait_for("done", shape=(5, 1))
    lost = cluster.primaries()[-1]
    lost.kill()
    for entry in os.scandir(lost.directory):
        (shutil.rmtree if entry.is_dir() else os.remove)(entry.path)
    lost.start()
    cluster.wait_for("done", shape=(5, 1))
    wait_until_ready(lost)
    for server in cluster.servers:
        equal(ask(server, "FCALL_RO", "price", 0, login=["shop", "first-secret"]), 7)


def test_a_node_that_cannot_catch_up_gets_no_slots(options):
    cluster = Shards(options.server)
    apply(cluster.source, *SHOP)
    added = cluster.add_server(options.server)
    added.call("ACL", "SETUSER", "default", "-cluster|syncshared")
    added.call("CLUSTER", "MEET", cluster.source.host, cluster.source.port)
    eventually(lambda: ask(added, "DBSIZE") == b"LOADING This node is catching up with the shared settings")
    eventually(lambda: node_id(added) in nodes_seen_by(cluster.source), what="the handshake has ended")
    contains(ask(added, "CLUSTER", "SETSLOT", SLOT, "IMPORTING", node_id(cluster.source)), b"TRYAGAIN This node gets no slots")
    contains(refusal(cluster.source, "ACL", "DELUSER", "shop"), f"node {added.address} refuses: NOPERM")
    added.kill()
    wait_until_ready(added.start())
    assert logs_in(added, "shop", "first-secret")
    added.call("CLUSTER", "RESET")
    equal(entries(added), {})


@pytest.mark.extended
def test_the_remaining_nodes_go_on_when_most_keepers_are_forgotten(options):
    cluster = Shards(options.server, node_timeout_ms=4000)
    heirs = [cluster.add_replica(primary) for primary in (cluster.source, cluster.target)]
    apply(cluster.third, *SHOP)
    lost = [node_id(primary) for primary in (cluster.source, cluster.target)]
    cluster.source.kill()
    cluster.target.kill()
    for heir in heirs:
        heir.call("CLUSTER", "FAILOVER", "TAKEOVER")
    contains(refusal(cluster.third, "ACL", "DELUSER", "shop"), "CLUSTERDOWN")
    heirs[0].kill()
    wait_until_ready(heirs[0].start())
    for server in cluster.running():
        for id in lost:
            ask(server, "CLUSTER", "FORGET", id)
    eventually(lambda: ask(cluster.third, "CLUSTER", "APPLY", "ACL", "DELUSER", "shop") == 1)
    assert not any(logs_in(server, "shop", "first-secret") for server in cluster.running())


def test_differences_show_without_cluster_apply(options):
    cluster = Shards(options.server, appendonly="no")
    odd, port = cluster.third, free_port()
    cluster.source.call("CONFIG", "SET", "metrics-port", port)

    def counts():
        return [int(cluster.source.info("cluster")[f"nodes_with_other_{what}"]) for what in ("users", "functions", "options")]

    for server in cluster.servers:
        server.call("ACL", "SETUSER", "shop", "on", ">other" if server is odd else ">same")
    odd.call("FUNCTION", "LOAD", library("price", 1))
    odd.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    expected = [f"The nodes differ in their {what}: see {odd.address}" for what in ("users", "functions", "maxmemory-policy")]
    eventually(
        lambda: all(text in tool(options.server, "status", odd.address, "--timeout=60") for text in expected), 30, "the status shows them"
    )
    eventually(lambda: counts() == [1, 1, 1], what="another node counts them too")
    contains(repr(http.get(port, "/metrics")), "redis_nodes_with_other_users 1")
    eventually(lambda: expected[0] in repr(http.get(port, "/")))
    assert not any(os.path.exists(server.path("nodes.conf.shared")) for server in cluster.servers)

    apply(cluster.source, "ACL", "SETUSER", "shop")
    apply(cluster.source, "FUNCTION", "FLUSH")
    apply(cluster.source, "CONFIG", "SET", "maxmemory-policy", "noeviction")
    eventually(lambda: counts() == [0, 0, 0])


@pytest.mark.extended
def test_a_backup_has_the_settings_on_request(options):
    source, target = Shards(options.server), Shards(options.server)
    source.source.call("SET", "{b}", 1)
    apply(source.source, *SHOP, "(~other* +get)")
    apply(source.source, "ACL", "DELUSER", "leaver")
    apply(source.source, "CONFIG", "SET", "maxmemory", "50%", "save", "", "notify-keyspace-events", "Ex")
    plain = backup(options, source.source)
    assert "tessera-settings" not in os.listdir(plain)
    apply(source.source, "CONFIG", "SET", "requirepass", "a b", "masterauth", "a b")
    full = backup(options, source.source, "--with-settings", password="a b")
    equal(stat.S_IMODE(os.stat(os.path.join(full, "tessera-settings")).st_mode), 0o600)

    single = new_server(options)
    restore(options, full, single, exit_code=1, says="--without-settings")
    equal(single.call("DBSIZE"), 0)
    restore(options, full, single, "--without-settings")
    target.third.call("ACL", "SETUSER", "leaver", "on", "nopass")
    restore(options, full, target.source, says="Restored the shared users and options")
    for command in (("ACL", "LIST"), ("CONFIG", "GET", "maxmemory", "save", "notify-keyspace-events")):
        equal(ask(target.third, *command, login=["a b"]), ask(source.third, *command, login=["a b"]))


def test_a_damaged_file_stops_the_start_and_can_be_removed(options):
    cluster = Shards(options.server)
    node = cluster.source
    apply(node, *SHOP)
    wait_until_saved(node)
    node.kill()
    os.truncate(node.path("nodes.conf.shared"), 100)
    node.launch()
    equal(node.wait(), 1)
    contains(node.log(), "nodes.conf.shared is damaged. Remove it")
    os.remove(node.path("nodes.conf.shared"))
    wait_until_ready(node.start())
    assert logs_in(node, "shop", "first-secret")


@pytest.mark.against("debian", "valkey")
def test_it_is_refused_beside_other_servers(options):
    cluster = Shards(options.server, target=options.reference)
    equal(refusal(cluster.source, *SHOP), f"ERR node {cluster.target.address} does not support CLUSTER APPLY")
    wait_until_ready(cluster.source)


def test_catching_up_does_not_remove_a_configured_password(options):
    cluster = Shards(options.server, masterauth="secret")
    cluster.third.kill()
    apply(cluster.source, "ACL", "SETUSER", "default", "-flushall")
    cluster.third.start(requirepass="secret")
    cluster.options["requirepass"] = "secret"
    new = cluster.add_server(options.server)
    cluster.source.call("CLUSTER", "MEET", new.host, new.port)
    for server in (cluster.third, new):
        eventually(lambda: "-flushall" in repr(ask(server, "ACL", "LIST", login=("default", "secret"))), 60, "the node has caught up")
        equal(ask(server, "PING"), b"NOAUTH Authentication required.")
        contains(server.log(), "keeps its configured password despite the shared user default")
