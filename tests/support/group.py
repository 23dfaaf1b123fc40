"""A failover group of server processes."""

from .cluster import NODE_TIMEOUT_MS
from .ports import free_port
from .process import Server
from .wait import eventually


class Group:
    """Starts `size` members with the same options, of which the last `witnesses` hold no data:

        with Group(binary, appendonly="yes") as group:
            group.primary().call("SET", "k", "v")

    `options` is a dict or a list of command line words, and `node_options(index)` adds those of one member.
    """

    def __init__(self, binary, size=3, witnesses=0, options=(), node_options=None, name="mymaster", host="127.0.0.1", **more):
        self.binary, self.name = binary, name
        ports = [free_port() for _ in range(size)]
        self.members = [f"{host}:{port}" for port in ports]
        self.options = {"cluster-node-timeout": NODE_TIMEOUT_MS, "repl-diskless-sync-delay": 0, **_as_dict(options), **_as_dict(more)}
        self.nodes = []
        for index, port in enumerate(ports):
            own = _as_dict(node_options(index)) if node_options else {}
            if index >= size - witnesses:
                own["failover-witness"] = "yes"
            self.nodes.append(self.new_node(port, **own))

    def new_node(self, port, **options):
        """A server with the group's options. It is neither started nor added to `nodes`."""
        line = {"failover-group": self.name, "failover-group-members": list(self.members)}
        return Server(self.binary, port=port, **{**line, **self.options, **options})

    def start(self):
        for node in self.nodes:
            node.launch()
        self.wait_until_settled()
        return self

    def __enter__(self):
        return self.start()

    def __exit__(self, *_):
        for node in self.nodes:
            node.kill()

    def client(self, node, **options):
        """A connection that has sent the node's password, if it has one."""
        client = node.client(**options)
        if node.options.get("requirepass"):
            client.ok("AUTH", node.options["requirepass"])
        return client

    def call(self, node, *arguments):
        with self.client(node) as client:
            return client.ok(*arguments)

    def info(self, node):
        """The Replication and Cluster sections of INFO."""
        with self.client(node) as client:
            return {**client.info("replication"), **client.info("cluster")}

    def _running(self, among):
        return [node for node in (self.nodes if among is None else among) if node.running()]

    def primary(self, among=None, timeout_s=60.0):
        """Waits until one of the running nodes serves as the primary."""

        def serving():
            return next((node for node in self._running(among) if self.info(node)["role"] == "master"), None)

        return eventually(serving, timeout_s, "the group has a primary")

    def replicas(self, among=None):
        return [node for node in self._running(among) if self.info(node)["failover_group_role"] == "replica"]

    def wait_until_settled(self, among=None, timeout_s=60.0):
        """Waits until the running nodes agree on the primary and the voters, and the replicas are synchronised."""

        def settled():
            infos = {node: self.info(node) for node in self._running(among)}
            primaries = [node for node, info in infos.items() if info["role"] == "master"]
            if (
                len(primaries) != 1
                or len({(info["failover_group_epoch"], info["failover_group_voters_version"]) for info in infos.values()}) != 1
            ):
                return None
            for node, info in infos.items():
                if info["failover_group_state"] != "ok" or int(info["failover_group_reachable_voters"]) < len(infos):
                    return None
                seen = [line for key, line in info.items() if key.startswith("failover_group_member")]
                current = sum("role=replica" in str(line) and "synchronised=1" in str(line) for line in seen)
                if current < sum(other["failover_group_role"] == "replica" for other in infos.values()):
                    return None
                if info["failover_group_role"] == "replica" and int(info["master_port"]) not in (
                    primaries[0].port,
                    primaries[0].options.get("tls-port"),
                ):
                    return None
            return primaries[0]

        return eventually(settled, timeout_s, "the group has settled")


def _as_dict(options):
    if isinstance(options, dict):
        return {name.replace("_", "-"): value for name, value in options.items()}
    result, values = {}, None
    for word in map(str, options):
        if word.startswith("--"):
            values = result[word[2:]] = []
        else:
            values.append(word)
    return {name: values[0] if len(values) == 1 else values for name, values in result.items()}
