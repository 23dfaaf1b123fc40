"""A failover group with no plain port: the bus, replication, clients, Sentinel and the primary port all use TLS."""

import pytest

from support.certificates import Authority
from support.group import Group
from support.ports import free_port
from support.resp import Client
from support.scenario import equal
from support.wait import eventually


class TlsGroup(Group):
    def __init__(self, binary, **options):
        authority = Authority()
        self.context = authority.client(authority.issue("client"))
        super().__init__(
            binary,
            options=authority.server_options(tls_cluster="yes", tls_replication="yes", requirepass="secret"),
            node_options=lambda _: {"sentinel-port": free_port(), "primary-port": free_port()},
            **options,
        )
        for node in self.nodes:
            node.options |= {"port": 0, "tls-port": node.port}

    def client(self, node, **options):
        return super().client(node, tls=self.context, **options)


@pytest.mark.extended
def test_forms_and_fails_over(options):
    with TlsGroup(options.server, cluster_node_timeout=2000) as group:
        old = group.primary()
        with group.client(old) as client:
            client.ok("SET", "k", "v")
            eventually(lambda: client.ok("WAIT", 2, 1000) == 2, 60)
        old.kill()
        new = group.primary()
        old.launch()
        equal(group.wait_until_settled(), new)
        for node in group.nodes:
            equal(group.call(node, "GET", "k"), b"v")
            with Client(node.options["sentinel-port"], tls=group.context) as sentinel:
                sentinel("AUTH", "secret")
                equal(sentinel.ok("SENTINEL", "GET-MASTER-ADDR-BY-NAME", group.name), [b"127.0.0.1", b"%d" % new.port])
            with Client(node.options["primary-port"], tls=group.context) as client:
                client.ok("AUTH", "secret")
                equal(client.info("server")["process_id"], str(new.pid))
