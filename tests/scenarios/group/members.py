"""The members of a failover group: running servers become one, members come and go, and a password keeps others out."""

import pytest

from support.group import Group
from support.ports import free_port
from support.process import Server
from support.resp import Error
from support.scenario import contains, equal
from support.wait import eventually


def set_members(group, nodes):
    group.members = [node.address for node in nodes]
    for node in group.nodes:
        if node.running():
            group.call(node, "CONFIG", "SET", "failover-group-members", " ".join(group.members))


def wait_for_voters(group, node, count):
    def counted():
        info = group.info(node)
        return (info["failover_group_voters"], info["failover_group_state"]) == (str(count), "ok")

    eventually(counted, 60, f"{count} voters")


def join(server, group):
    server.call("CONFIG", "SET", "failover-group", group.name, "failover-group-members", " ".join(group.members))


def test_a_running_primary_becomes_a_group(options):
    """The primary is last in the list, and has no files. Its replica joins while it runs, too."""
    group = Group(options.server)
    new = group.nodes[0]
    replica, primary = group.nodes[1:] = [Server(options.server, port=node.port, **group.options).start() for node in group.nodes[1:]]
    replica.call("REPLICAOF", primary.host, primary.port)
    with primary.client() as client:
        client.ok("INCR", "n")
        eventually(lambda: client.ok("WAIT", 1, 1000) == 1)
        join(primary, group)
        join(replica, group)
        new.start()
        writes = 1

        def formed():
            nonlocal writes
            writes += 1
            equal(client("INCR", "n"), writes)
            return len(group.replicas()) == 2

        eventually(formed, 60, interval_s=0.002, ignore=())
    equal(group.wait_until_settled(), primary)
    equal(primary.info()["sync_full"], "2", "the old replica continues where it was")
    equal(primary.terminate(), 0)
    equal(int(group.primary().call("GET", "n")), writes)


@pytest.mark.extended
def test_keys_of_a_newcomer_are_not_overwritten(options):
    group = Group(options.server, size=2)
    group.nodes = [Server(options.server, port=node.port, **group.options).start() for node in group.nodes]
    for node in group.nodes:
        node.call("SET", "owner", node.port)
        join(node, group)
    first, second = group.nodes
    eventually(lambda: all("several members hold keys of their own" in node.log() for node in group.nodes), 120)
    equal([int(node.call("GET", "owner")) for node in group.nodes], [first.port, second.port])
    first.call("FLUSHALL")
    equal(group.wait_until_settled(), second)

    third = Server(options.server, **group.options).start()
    third.call("SET", "owner", third.port)
    set_members(group, [first, second, third])
    join(third, group)
    eventually(lambda: "it holds keys that the group's primary would replace" in third.log(), 120)
    contains(third.info("keyspace")["db0"], "keys=1")
    with third.client() as client:
        assert isinstance(client("SET", "k", 1), Error)


@pytest.mark.extended
def test_members_come_and_go(options):
    with Group(options.server, size=1, cluster_node_timeout=2000) as group:
        first = group.primary()
        first.call("SET", "k", "v")
        for count in (2, 3, 4):
            port = free_port()
            group.members.append(f"127.0.0.1:{port}")
            group.nodes.append(group.new_node(port).start())
            set_members(group, group.nodes)
            wait_for_voters(group, first, count)
            group.wait_until_settled()
        # The primary keeps its vote until it has handed over.
        set_members(group, group.nodes[1:])
        first.terminate()
        second = group.primary()
        wait_for_voters(group, second, 3)
        group.wait_until_settled()
        second.kill()
        equal(group.primary().call("GET", "k"), b"v")


@pytest.mark.extended
def test_two_of_three_lose_their_volumes(options):
    with Group(options.server, cluster_node_timeout=2000) as group:
        survivor = group.replicas()[1]
        group.primary().call("SET", "k", "v")
        eventually(lambda: survivor.call("GET", "k"))
        lost = [node for node in group.nodes if node is not survivor]
        for node in lost:
            node.kill()
        group.nodes = [survivor] + [group.new_node(node.port).start() for node in lost]
        equal(group.wait_until_settled(), survivor)
        equal([node.call("GET", "k") for node in group.nodes], [b"v"] * 3)


def test_only_nodes_with_the_password_join(options):
    with Group(options.server, host="localhost", requirepass="secret") as group:
        primary = group.primary()
        equal(group.info(primary)["failover_group_primary"], f"localhost:{primary.port}")
        replica, gone = group.replicas()
        gone.kill()
        for line in ({"requirepass": None}, {"requirepass": "other"}, {"failover-group": "other"}):
            stranger = group.new_node(gone.port, **line).start()
            eventually(lambda: "its failover-group or its password differs" in stranger.log())
            equal(group.info(stranger)["failover_group_voters"], "0")
            equal(group.info(primary)["failover_group_reachable_voters"], "2")
            stranger.kill()
        # Half way through a change of the password, the nodes still share one.
        gone.start(requirepass="new", masterauth="secret")
        group.wait_until_settled()
        equal(group.info(replica)["failover_group_reachable_voters"], "3")
