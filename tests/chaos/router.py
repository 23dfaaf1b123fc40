"""The router of the clients of a run."""

from support.resp import Error, ProtocolViolation
from support.router import NotServed, Router, Unknown

_TIMEOUT_S = 2


class CheckingRouter(Router):
    """It takes UNCOMMITTED for an unknown outcome, and fails if proxy-port redirects."""

    def __init__(self, nodes, chance, proxy=False):
        super().__init__(nodes, chance, timeout_s=_TIMEOUT_S, **({"proxy": True} if proxy else {}))
        self._proxy = proxy

    def send(self, node, commands, database=None, asking=False):
        replies = super().send(node, commands, database, asking)
        codes = {reply.code for reply in replies if isinstance(reply, Error)}
        if "UNCOMMITTED" in codes:
            raise Unknown("UNCOMMITTED")
        if self._proxy and codes & {"MOVED", "ASK", "TRYAGAIN"}:
            raise ProtocolViolation(f"the proxy-port of {node} answers {commands} with {replies}")
        return replies

    def request_at(self, node, command):
        """The reply of this node, or None. It uses the connection of the last request there."""
        try:
            return self.send(node, [command])[0]
        except (NotServed, Unknown):
            return None
