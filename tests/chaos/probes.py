"""The invariant for a fault that lasts: every request is answered, and those for healthy shards succeed.

One probe runs for each port of each node. It sends a read and a write for every shard, again and again.
"""

import contextlib
import time
from collections.abc import Iterator, Sequence

from support.background import Background
from support.resp import Error

from .invariants import Violation
from .node import PATIENCE_S, Node
from .setup import NODE_TIMEOUT_MS
from .workload import TAGS

# The server promises an answer within about two node timeouts. The rest is for a busy machine.
ANSWER_S = 20
# Healthy shards must serve without any error for this long. A busy machine can cause a failover, which restarts the count.
STREAK_S = 1.5 * NODE_TIMEOUT_MS / 1000
# The default of proxy-timeout is meant for the default node timeout, and would make each event half a minute longer.
_PROXY_TIMEOUT_MS = 2 * NODE_TIMEOUT_MS
_REDIRECTIONS = ("MOVED", "READONLY")


@contextlib.contextmanager
def _answered(request: object, place: object) -> Iterator[None]:
    try:
        yield
    except TimeoutError:
        raise Violation({"unanswered": [f"{request} at {place}"]}) from None


@contextlib.contextmanager
def _short_proxy_timeout(node: Node) -> Iterator[None]:
    with _answered("CONFIG", node):  # the fault has begun already
        _, usual = node.call("CONFIG", "GET", "proxy-timeout")
        node.call("CONFIG", "SET", "proxy-timeout", _PROXY_TIMEOUT_MS)
    yield
    node.call("CONFIG", "SET", "proxy-timeout", usual)


class _Probe(Background):
    def __init__(self, node: Node, proxy: bool, healthy_tags: Sequence[str]) -> None:
        super().__init__()
        self._node, self._proxy, self._healthy_tags = node, proxy, healthy_tags
        self.good_since = self.good_until = time.monotonic()
        self.last_failure = "none"

    def __str__(self) -> str:
        return f"the proxy-port of {self._node}" if self._proxy else str(self._node)

    def _requests(self) -> Iterator[tuple[list[str], bool]]:
        """Each with whether it must succeed."""
        if self._proxy:
            # It may take locks on a healthy shard, and then wait for the sick one.
            yield ["MSET", *(word for tag in TAGS for word in (f"{tag}probe", "all"))], len(self._healthy_tags) == len(TAGS)
        for tag in TAGS:
            yield ["SET", f"{tag}probe", "one"], tag in self._healthy_tags
            yield ["GET", f"{tag}probe"], tag in self._healthy_tags
        yield ["INFO", "server"], True

    def work(self) -> None:
        while not self.stopping.wait(0.1):
            try:
                self._send_all()
            except ConnectionError as error:
                # A node closes a client's connection if it cannot tell the outcome of a write.
                self._note_failure(repr(error))
            self.good_until = time.monotonic()

    def _send_all(self) -> None:
        with self._node.client(self._proxy, timeout_s=ANSWER_S) as client:
            for request, must_succeed in self._requests():
                with _answered(request, self):
                    reply = client(*request)
                if must_succeed and isinstance(reply, Error) and not self._redirects(request, reply):
                    self._note_failure(f"{request}: {reply}")

    def _redirects(self, request: list[str], reply: Error) -> bool:
        has_hash_prefix = self._node.setup.hash_prefixes and "{" not in request[1]
        return reply.code in _REDIRECTIONS or (reply.code == "ASK" and has_hash_prefix and not self._proxy)

    def _note_failure(self, text: str) -> None:
        self.good_since, self.last_failure = time.monotonic(), text


class Probes:
    def __init__(self, healthy_nodes: Sequence[Node], sick_nodes: Sequence[Node], healthy_tags: Sequence[str]) -> None:
        """The sick nodes need only answer."""
        self._nodes = (*healthy_nodes, *sick_nodes)
        self._probes = [
            _Probe(node, proxy, healthy_tags if node in healthy_nodes else ())
            for node in self._nodes
            for proxy in ((False, True) if node.setup.has_proxy_port else (False,))
        ]

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """At its end, it waits until every probe has had its streak of successes, and its last answer."""
        with contextlib.ExitStack() as stack:
            for node in self._nodes:
                stack.enter_context(_short_proxy_timeout(node))
            for probe in self._probes:
                stack.enter_context(probe)
            yield
            self._wait_for_streaks()
        self._raise_errors()

    def _wait_for_streaks(self) -> None:
        began = time.monotonic()
        while lacking := [probe for probe in self._probes if probe.good_until - max(probe.good_since, began) < STREAK_S]:
            self._raise_errors()
            if time.monotonic() > began + PATIENCE_S:
                raise Violation({"a healthy shard is not served": [f"{probe}: {probe.last_failure}" for probe in lacking]})
            time.sleep(0.1)

    def _raise_errors(self) -> None:
        for probe in self._probes:
            if probe.error:
                raise probe.error
