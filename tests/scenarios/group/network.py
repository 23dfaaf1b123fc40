"""A failover group on hosts of its own (support/namespaces.py): names that lead to new addresses, and a partition."""

import os

import pytest

from support import namespaces
from support.group import Group
from support.process import run, temporary_directory
from support.resp import Error
from support.scenario import equal
from support.wait import eventually

pytestmark = [pytest.mark.extended, pytest.mark.in_child(launch=namespaces.run_inside)]


def publish_names(group, network):
    with open("/etc/hosts", "w") as file:
        for index, (node, place) in enumerate(zip(group.nodes, network.hosts)):
            file.write(f"{place.address} member{index}\n")
            node.host = place.address


def group_on(network, binary):
    # The test has mounts of its own, so the machine's file stays as it is.
    with open(os.path.join(temporary_directory(), "hosts"), "w") as hosts:
        run(["mount", "--bind", hosts.name, "/etc/hosts"])
    group = Group(binary, cluster_node_timeout=2000, appendonly="yes", bind="*", protected_mode="no")
    for node, place in zip(group.nodes, network.hosts):
        node.port, node.prefix = 6379, list(place.prefix)
        node.options["failover-group-members"] = ["member0", "member1", "member2"]
    publish_names(group, network)
    return group


def test_names_lead_to_new_addresses(options):
    with namespaces.Network(3) as network, group_on(network, options.server) as group:
        group.primary().call("SET", "k", "v")
        # First all addresses are new, then each node gets another's.
        for numbers in ([11, 12, 13], [12, 13, 11]):
            eventually(lambda: all(node.call("GET", "k") for node in group.nodes))
            for node in group.nodes:
                node.kill()
            network.renumber(numbers)
            publish_names(group, network)
            primary = group.start().primary()
            equal(primary.call("GET", "k"), b"v")
            name = f"member{group.nodes.index(primary)}:6379"
            eventually(lambda: all(group.info(node)["failover_group_primary"] == name for node in group.nodes))


def test_a_partition_never_has_two_primaries(options):
    with namespaces.Network(3) as network, group_on(network, options.server) as group:
        old = group.primary()
        place = network.hosts[group.nodes.index(old)]
        network.split([place], [other for other in network.hosts if other is not place])
        clients = {node: node.client() for node in group.nodes}

        def accepts(node):
            return not isinstance(clients[node]("SET", "writer", node.host), Error)

        new = eventually(lambda: next((node for node in group.nodes if node is not old and accepts(node)), None), 60, interval_s=0.005)
        assert not accepts(old), "the old primary acknowledges a write after the new one has"
        network.heal()
        equal(group.wait_until_settled(), new)
        eventually(lambda: old.call("GET", "writer") == new.host.encode())
