"""A failover group whose nodes all have a sentinel-port and a primary-port."""

from .group import Group
from .ports import free_port
from .process import Server
from .resp import Client, frame_value
from .wait import eventually

NAME = "mymaster"


class Member(Server):
    """Its `client` logs in with the node's password."""

    def client(self, port=None, **options):
        client = Client(port or self.port, host=self.host, **options)
        if password := self.options.get("requirepass"):
            client.ok("AUTH", password)
        return client

    def via_primary_port(self, **options):
        return self.client(self.options["primary-port"], **options)

    def via_replica_port(self, **options):
        return self.client(self.options["replica-port"], **options)

    def sentinel(self, **options):
        """A connection to sentinel-port that has not logged in."""
        return Client(self.options["sentinel-port"], host=self.host, **options)


class GroupWithPorts(Group):
    """`hosts` are those of a namespaces.Network. The last `witnesses` nodes hold no data."""

    def __init__(self, binary, hosts=None, witnesses=0, **options):
        addresses = [(host.address if host else "127.0.0.1", free_port()) for host in hosts or [None] * 3]
        super().__init__(binary, size=0, name=NAME, **options)
        for index, (host, port) in enumerate(addresses):
            node = Member(
                binary, host=host, port=port, prefix=hosts[index].prefix if hosts else (), failover_group=NAME,
                failover_group_members=[f"{host}:{port}" for host, port in addresses], sentinel_port=free_port(),
                primary_port=free_port(), failover_witness="yes" if index >= len(addresses) - witnesses else "no",
                **self.options,
            )  # fmt: skip
            self.nodes.append(node)
        self.start()

    def wait_until_settled(self):
        """All replicas are in sync, and every Sentinel knows that."""

        def settled():
            primary, replicas = Group.wait_until_settled(self), self.replicas()
            for node in self.nodes:
                with node.sentinel() as sentinel:
                    if password := node.options.get("sentinel-password"):
                        sentinel.ok("AUTH", password)
                    sentinel.ok("HELLO", 3)
                    state = sentinel("SENTINEL", "MASTERS")
                    if [(int(one[b"port"]), one[b"flags"], int(one[b"num-other-sentinels"])) for one in state] != [
                        (primary.port, b"master", len(self.nodes) - 1)
                    ]:
                        return False
                    if [one[b"master-link-status"] for one in sentinel("SENTINEL", "REPLICAS", NAME)] != [b"ok"] * len(replicas):
                        return False
            return True

        eventually(settled, 90, "the group has settled", interval_s=0.1)


def read_events(subscriber, until):
    """The (channel, message) pairs of a PSUBSCRIBE connection, up to the first for which `until(events)` is true."""
    events = []
    while not events or not until(events):
        events.append(tuple(part.decode() for part in frame_value(subscriber.read_any_frame())[2:]))
    return events
