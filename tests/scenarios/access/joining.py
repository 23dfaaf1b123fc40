"""The password guards the cluster bus, and the usual ways to add a node still work."""

import os

import pytest

from support import bus
from support.cluster import node_id, nodes_seen_by
from support.cluster_tool import tool
from support.passwords import PASSWORD, ClusterWithPassword, Listener, flags_of, logging_in, new_node, wait_until_unproven
from support.process import Server, temporary_directory
from support.resp import Error
from support.scenario import contains, equal, program_from
from support.shaped_cluster import ShapedCluster
from support.slots import key_slot
from support.wait import eventually

KEY = next(key for key in map("key{}".format, range(10_000)) if key_slot(key) < 10)


def working_cluster(options, **more):
    cluster = ClusterWithPassword(options.server, **more)
    cluster.create(replicas=0)
    cluster.servers[0].call("SET", KEY, "secret")
    return cluster


def give_first_slots(cluster, target):
    source = ("--cluster-from", node_id(cluster.servers[0]))
    cluster.check()
    cluster.redis_cli(
        "--cluster", "reshard", cluster.servers[0].address, *source, "--cluster-to", node_id(target), "--cluster-slots", 10, "--cluster-yes"
    )
    cluster.wait_until_agreed()
    equal(target.call("GET", KEY), b"secret")


def wait_for_copy(replica):
    with replica.client() as client:
        client.ok("READONLY")
        eventually(lambda: client("GET", KEY) == b"secret", 60, "the replica has the key")


@pytest.mark.sanitized
@pytest.mark.parametrize("is_tessera", [False, True])
def test_a_node_without_the_password_gets_no_slot_and_no_message(options, is_tessera):
    cluster = working_cluster(options)
    first, second, _ = cluster.servers
    stranger = new_node(options.server if is_tessera else options.reference)
    stranger.call("CLUSTER", "SET-CONFIG-EPOCH", 1000)
    stranger.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    with stranger.client() as listening, second.client() as member:
        for subscriber in (listening, member):
            subscriber.ok("SUBSCRIBE", "news")
        stranger.call("CLUSTER", "MEET", first.host, first.port)
        wait_until_unproven(stranger, cluster.servers)
        first.call("PUBLISH", "news", "for members")
        equal(member.read()[2], b"for members")
        stranger.call("PUBLISH", "news", "of the stranger")
        equal(listening.read()[2], b"of the stranger")
        first.call("PUBLISH", "news", "for members")
        equal(member.read()[2], b"for members")
    equal(first.call("GET", KEY), b"secret")
    equal([node.ranges for node in cluster.nodes().values() if node.port == stranger.port], [[]])
    assert b"cluster_current_epoch:100" not in first.call("CLUSTER", "INFO")
    tool(options.server, "status", first.address, password=PASSWORD, says="3 of 3")
    assert "cmdstat_auth" not in stranger.info("commandstats")

    for server in cluster.servers:
        server.call("CLUSTER", "FORGET", node_id(stranger))
    equal([flags_of(stranger, server) for server in cluster.servers], [[]] * 3)


@pytest.mark.against("redis-8")
def test_redis_8_cannot_import_slots_without_the_password(options):
    cluster = working_cluster(options)
    first, stranger = cluster.servers[0], new_node(options.reference)
    stranger.call("CLUSTER", "MEET", first.host, first.port)
    eventually(lambda: b"cluster_state:ok" in stranger.call("CLUSTER", "INFO"), 60, "the stranger knows all slots")
    stranger.call("CLUSTER", "MIGRATION", "IMPORT", 0, 100)
    eventually(lambda: b"WRONGPASS" in repr(stranger.call("CLUSTER", "MIGRATION", "STATUS", "ALL")).encode(), 60, "it is refused")
    equal((first.call("GET", KEY), stranger.call("DBSIZE")), (b"secret", 0))


def test_no_node_connects_to_an_unproven_one(options):
    cluster = working_cluster(options)
    first = cluster.servers[0]
    client_port, bus_port, stranger, peer = Listener(), Listener(), "a" * 40, bus.Peer(first)
    peer.send(bus.message(bus.MEET, stranger, port=client_port.port, bus_port=bus_port.port))
    for server in cluster.servers:
        eventually(lambda: stranger in nodes_seen_by(server), 60, "the stranger is listed")
    first.call("FT.CREATE", "index", "SCHEMA", "title", "TEXT")
    first.call("CLUSTER", "APPLY", "ACL", "SETUSER", "shop", "on", ">secret")
    equal((client_port.connections, bus_port.connections), (0, 0))
    first.call("CLUSTER", "SETSLOT", 0, "MIGRATING", stranger)
    eventually(lambda: bus_port.connections, 60, "a member is connected to")


@pytest.mark.against("debian", "valkey")
def test_redis_cli_adds_a_shard_of_another_server(options):
    cluster = working_cluster(options)
    members, primary = cluster.running(), cluster.add_node(options.reference)
    wait_until_unproven(primary, members)
    replica = cluster.add_node(options.reference, primary)
    # In any cluster, a ping at the wrong moment can make a Valkey replica follow the former owner of the first slot.
    replica.call("CONFIG", "SET", "cluster-allow-replica-migration", "no")
    give_first_slots(cluster, primary)
    wait_for_copy(replica)
    equal([flags_of(replica, member) for member in members], [["slave"]] * 3)


@pytest.mark.against("debian", "valkey")
def test_a_replica_of_another_server_joins_by_its_login(options):
    cluster = working_cluster(options)
    replica = cluster.add_node(options.reference, cluster.servers[0])
    wait_for_copy(replica)
    cluster.wait_until_agreed()
    replica.call("CLUSTER", "FAILOVER")
    eventually(lambda: cluster.primary_of(0) is replica, 60, "it takes over")


@pytest.mark.extended
@pytest.mark.parametrize("kinds", ["TTTRRR", "TRRTTR", "RTTTRT"])
def test_redis_cli_creates_a_mixed_cluster(options, kinds):
    cluster = ClusterWithPassword([options.server if kind == "T" else options.reference for kind in kinds], nodes=6)
    cluster.create()
    cluster.wait_until_replicas_online()
    equal(sorted(node.is_primary for node in cluster.nodes().values()), [False] * 3 + [True] * 3)


def test_a_tessera_node_proves_the_password_at_once(options):
    cluster = working_cluster(options)
    members, primary = cluster.running(), cluster.add_node(options.server)
    eventually(lambda: all(flags_of(primary, member) == ["master"] for member in members), 60, "it is a member")
    give_first_slots(cluster, primary)


def test_an_acl_file_with_only_hashes_is_enough(options):
    users = f"{temporary_directory()}/users.acl"
    with open(users, "w") as file:
        file.write("user default off\nuser admin on >of-admin ~* &* +@all\nuser app on >of-app ~* +@read\n")
    first, second = (logging_in(new_node(options.server, aclfile=users), "admin", "of-admin") for _ in range(2))
    first.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    application = new_node(options.server, "of-app")
    for node in (second, application):
        node.call("CLUSTER", "MEET", first.host, first.port)
    eventually(lambda: flags_of(second, first) == ["master"], 60, "the second node is a member")
    wait_until_unproven(application, [first])


def test_a_node_with_another_password_joins_when_a_member_meets_it(options):
    cluster = working_cluster(options)
    first, node = cluster.servers[0], new_node(options.server, "another")
    node.call("CLUSTER", "MEET", first.host, first.port)
    wait_until_unproven(node, cluster.servers)
    first.call("CLUSTER", "MEET", node.host, node.port)
    eventually(lambda: all(flags_of(node, member) == ["master"] for member in cluster.servers), 60, "it is a member")


def test_an_idle_node_lets_no_stranger_in(options):
    cluster = working_cluster(options)
    first, idle, stranger = cluster.servers[0], new_node(options.server, PASSWORD), new_node(options.reference)
    for node in (first, idle):
        stranger.call("CLUSTER", "MEET", node.host, node.port)
    wait_until_unproven(stranger, [idle, *cluster.servers])
    equal(flags_of(first, idle), [])


@pytest.mark.extended
def test_a_forgotten_node_joins_again_when_it_meets_a_member(options):
    cluster = working_cluster(options)
    members, node = cluster.running(), cluster.add_node(options.server)
    eventually(lambda: all(flags_of(node, member) == ["master"] for member in members), 60, "it is a member")
    for member in members:
        member.call("CLUSTER", "FORGET", node_id(node))
    eventually(
        lambda: b"direction from" not in b" ".join(b" ".join(link[:2]) for link in node.call("CLUSTER", "LINKS")), 60, "no member calls"
    )
    node.call("CLUSTER", "MEET", members[0].host, members[0].port)
    eventually(lambda: flags_of(node, members[0]) == ["master"], 60, "it is a member again")


def test_an_unproven_node_outlasts_a_restart_of_all_members(options):
    cluster = working_cluster(options)
    members, node = cluster.running(), cluster.add_node(options.reference)
    for member in members:
        member.call("CLUSTER", "SAVECONFIG")
        member.kill()
    for member in members:
        member.start()
    wait_until_unproven(node, members)


def test_an_unproven_node_can_be_created_again(options):
    cluster = working_cluster(options)
    members, node = cluster.running(), cluster.add_node(options.reference)
    former_id = node_id(node)
    wait_until_unproven(node, members)
    node.kill()
    eventually(lambda: not any(former_id in nodes_seen_by(member) for member in members), 60, "no member lists it")
    os.remove(node.path("nodes.conf"))
    cluster.redis_cli("--cluster", "add-node", node.start().address, members[0].address)
    wait_until_unproven(node, members)
    cluster.check()


def test_a_node_can_be_added_through_an_unproven_one(options):
    cluster = working_cluster(options)
    members, first, second = cluster.running(), cluster.add_node(options.reference), cluster.add_server(options.reference)
    cluster.redis_cli("--cluster", "add-node", second.address, first.address)
    wait_until_unproven(second, members)
    second.call("CLUSTER", "REPLICATE", node_id(members[0]))
    wait_for_copy(second)


def test_only_the_current_password_is_a_proof(options):
    cluster = working_cluster(options)
    first = cluster.servers[0]
    first.call("CLUSTER", "APPLY", "CONFIG", "SET", "requirepass", "new", "masterauth", "new")
    logging_in(first, "new")
    outdated, current = new_node(options.server, PASSWORD), new_node(options.server, "new")
    for node in (outdated, current):
        node.call("CLUSTER", "MEET", first.host, first.port)
    wait_until_unproven(outdated, [first])
    eventually(lambda: flags_of(current, first) == ["master"], 60, "the node with the new password is a member")


@pytest.mark.sanitized
def test_a_shape_needs_no_join_secret_and_sends_no_password_to_a_seed(options):
    cluster = ShapedCluster(options.server, 1, 1, requirepass=PASSWORD)
    first, _ = cluster.add(), cluster.add()
    cluster.wait_for("done")
    seed = Listener()
    Server(options.server, **cluster.options | {"cluster_seeds": f"127.0.0.1:{seed.port}"}).start()
    eventually(lambda: b"SYNCJOIN" in seed.received, 60, "the node calls its seed")
    assert PASSWORD.encode() not in seed.received

    for password, refusal in ((None, b"NOAUTH"), ("another", b"its password")):
        stranger = new_node(options.server, password, cluster_shards=1, cluster_seeds=first.address)
        eventually(lambda: refusal in repr(stranger.call("CLUSTER", "PLAN")).encode(), 60, "the stranger is refused")
    cluster.add()
    cluster.wait_for("done", known=3)
    assert "no join secret" not in first.log()
    assert isinstance(Server.client(first)("CLUSTER", "SYNCJOIN", "", "nonce", ""), Error)


def test_a_shape_forms_without_the_default_user(options):
    users = f"{temporary_directory()}/users.acl"
    with open(users, "w") as file:
        file.write("user default off\nuser admin on >of-admin ~* &* +@all\nuser node on >of-node ~* +@node\n")
    cluster = ShapedCluster(options.server, 1, 1, aclfile=users, masteruser="node", masterauth="of-node")
    first, _ = (logging_in(cluster.add(), "admin", "of-admin") for _ in range(2))
    cluster.wait_for("done")
    contains(Server.client(first)("CLUSTER", "SYNCJOIN", "", "nonce", ""), b"its password")


@pytest.mark.extended
def test_a_valkey_cluster_is_replaced_node_by_node_and_back(options):
    valkey = program_from("TESSERA_VALKEY")
    cluster = ClusterWithPassword(valkey)
    cluster.create(replicas=0)
    cluster.servers[0].call("SET", KEY, "secret")
    for binary in (options.server, valkey):
        for old in cluster.running():
            new = cluster.add_node(binary, old)
            eventually(lambda: new.info("replication").get("master_link_status") == "up", 60, "the replica has its data")
            cluster.wait_until_agreed()
            new.call("CLUSTER", "FAILOVER")
            eventually(lambda: old.info("replication")["role"] == "slave", 60, "the replica takes over")
            cluster.wait_until_agreed()
            contains(cluster.redis_cli("--cluster", "del-node", new.address, node_id(old)), "CLUSTER RESET")
            old.kill()
        equal(({server.binary for server in cluster.running()}, cluster.primary_of(0).call("GET", KEY)), ({binary}, b"secret"))
