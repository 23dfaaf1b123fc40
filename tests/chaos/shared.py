"""Users, an option and a script that CLUSTER APPLY changes before each event. Every node must have the latest ones afterwards."""

import hashlib

from support.resp import Error

from .node import wait_for

_OPTION = "acllog-max-len"


class SharedSettings:
    def __init__(self, deployment):
        self._deployment = deployment
        self.is_possible = deployment.setup.elects and not deployment.setup.peer
        self._version = 0

    def _script(self):
        return f"return {self._version}"

    def change(self):
        """Replaces a password, deletes a user and adds another. The running nodes get the commands in turn."""
        self._version += 1
        for turn, command in enumerate((
            ("ACL", "SETUSER", "shared", "reset", "on", f">password {self._version}"),
            ("ACL", "DELUSER", f"visitor-{self._version - 1}"),
            ("ACL", "SETUSER", f"visitor-{self._version}", "on", "nopass"),
            ("CONFIG", "SET", _OPTION, 1000 + self._version),
            ("SCRIPT", "LOAD", self._script()),
        )):  # fmt: skip
            running = [node for node in self._deployment.nodes if node.running()]
            node = running[(self._version + turn) % len(running)]
            wait_for(lambda: [node.call("CLUSTER", "APPLY", *command)], f"{node} shares {command[:2]}")

    def findings(self, node):
        if not self._version:
            return []
        digest = hashlib.sha256(b"password %d" % self._version).hexdigest().encode()
        with node.client() as client:
            user = client("ACL", "GETUSER", "shared")
            if isinstance(user, Error):
                return [f"{node} replies {user.decode()}"]
            found = {
                "the password": user and user[3] == [digest],
                "the users": [name for name in client("ACL", "USERS") if name.startswith(b"visitor")] == [b"visitor-%d" % self._version],
                "the option": client("CONFIG", "GET", _OPTION)[1] == b"%d" % (1000 + self._version),
                "the script": client("SCRIPT", "EXISTS", hashlib.sha1(self._script().encode()).hexdigest()) == [1],
            }
        return [f"{node} has another version of {what} than {self._version}" for what, is_right in found.items() if not is_right]


def change_while_a_node_is_down(world):
    """The node must have the change by the time that it is ready."""
    shared, node = world.invariants.shared, world.any_replica()
    node.kill()
    world.note("kill -9 {}, and change the shared settings", node)
    shared.change()
    world.deployment.restart(node)
    wait_for(lambda: not node.info("server")["not_ready_because"], f"{node} is ready", interval_s=0.005)
    assert not (findings := shared.findings(node)), findings
