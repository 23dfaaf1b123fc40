#!/usr/bin/env python3
"""A failover group on hosts of its own (support/namespaces.py): names that lead to new addresses, and a partition.

Ends with 77 where namespaces are not permitted, and says why.
"""

import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../.."))
from support import namespaces
from support.group import Group
from support.process import run, temporary_directory
from support.resp import Error
from support.scenario import case, equal, main
from support.wait import eventually

HOSTS_FILE = None


def publish_names(group, network):
    """The file is bound over /etc/hosts in this program's own mount namespace."""
    with open(HOSTS_FILE, "w") as file:
        for index, (node, place) in enumerate(zip(group.nodes, network.hosts)):
            file.write(f"{place.address} member{index}\n")
            node.host = place.address


def group_on(network, binary):
    group = Group(binary, appendonly="yes", bind="*", protected_mode="no")
    for node, place in zip(group.nodes, network.hosts):
        node.port, node.prefix = 6379, list(place.prefix)
        node.options["failover-group-members"] = ["member0", "member1", "member2"]
    publish_names(group, network)
    return group


@case
def names_lead_to_new_addresses(options):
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


@case
def a_partition_never_has_two_primaries(options):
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


if __name__ == "__main__":
    if reason := namespaces.try_to_enter(mounts=True):
        namespaces.skip(reason)
    HOSTS_FILE = os.path.join(temporary_directory(), "hosts")
    with open(HOSTS_FILE, "w"):
        run(["mount", "--bind", HOSTS_FILE, "/etc/hosts"])
    # The file's directory is removed after the first case, and the mount stays.
    HOSTS_FILE = "/etc/hosts"
    main()
