"""Episodes in which the network of three primaries with one replica each is split or damaged.

A primary without a majority must stop within the node timeout, and the majority must go on. The clients reach all nodes, unless an
episode says otherwise.
"""

from support.namespaces import Network

from .episode import TIMEOUT_S, Episode
from .history import ExpiredLease, needless_failovers
from .invariants import Violation
from .node import wait_for


class Partition(Episode):
    """Each primary gets a client that writes to it alone. The other clients would follow a redirection, and not come back."""

    def __init__(self, world):
        super().__init__(world)
        self.network = world.network
        self._tags = {node: next(self.tags_of(primary)) for primary in self.primaries for node in self.deployment.shard_of(primary)}
        self._clients = {}
        self._stopped, self._changed_at = {}, None
        self.must_go_on(*self.primaries)
        self.may_lose_writes(*self.nodes)

    def repair(self):
        self.heal()
        super().repair()

    # Faults

    def change(self, text, nodes, fault, *arguments):
        """Calls a method of the network. `text` has a {} for each node."""
        fault(*arguments)
        self._changed_at = self.world.now()
        self.world.note(text, *nodes)

    def split(self, *sides):
        text = "split the network: " + " | ".join(", ".join("{}" for _ in side) for side in sides)
        self.change(text, sum(sides, []), self.network.split, *([node.place for node in side] for side in sides))

    def isolate(self, *nodes):
        self.split(list(nodes), self.all_but(*nodes))

    def cut(self, pairs):
        text = "drop the packets " + ", ".join("from {} to {}" for _ in pairs)
        self.change(text, sum(pairs, ()), self.network.cut, [(sender.place, receiver.place) for sender, receiver in pairs])

    def lose(self, per_mille, nodes):
        text = f"lose {per_mille / 10} % of the packets of " + ", ".join("{}" for _ in nodes)
        self.change(text, nodes, self.network.lose, per_mille, [node.place for node in nodes])

    def delay(self, node, delay_ms, jitter_ms):
        text = f"delay the packets of {{}} by {delay_ms} ms, with a jitter of {jitter_ms} ms"
        self.change(text, [node], self.network.delay, node.place, delay_ms, jitter_ms)

    def _may_serve_again(self, nodes):
        for node in self._stopped.keys() & nodes:
            self.world.allowances.expired_leases.append(ExpiredLease(node, self._stopped.pop(node), self.world.now()))

    def join(self, nodes):
        self._may_serve_again(nodes)
        self.change("join " + ", ".join("{}" for _ in nodes), nodes, self.network.join, [node.place for node in nodes])

    def heal(self):
        self._may_serve_again(self.nodes)
        self.change("heal the network", [], self.network.heal)

    # What must follow

    def must_stop(self, *primaries):
        """The last change has taken their majority. The judge checks that they serve nothing after the node timeout."""
        for node in primaries:
            self._stopped[node] = self._changed_at + TIMEOUT_S

            def refuses():
                return b"cluster_state:fail" in node.call("CLUSTER", "INFO") or not self.deployment.myself(node).ranges

            wait_for(refuses, f"{node} notices that it has no majority")

    def must_go_on(self, *primaries):
        for node in primaries:
            if node not in self._clients:
                self._clients[node] = self.add_recorder([self._tags[node]], nodes=[node])
        self.world.workload.wait_for_clients(2, [self._clients[node] for node in primaries])

    def must_be_replaced(self, primary):
        self.must_go_on(self.wait_for_successor(primary))

    def must_keep_roles(self):
        if texts := needless_failovers(self.terms, self.deployment.terms()):
            raise Violation({"a failover without need": texts})

    def must_lose_nothing(self):
        self._interrupted = []


# A minority


def primary_alone(e):
    a, b, c = e.primaries
    e.isolate(a)
    e.must_stop(a)
    e.must_be_replaced(a)
    e.must_go_on(b, c)


def primary_without_clients(e):
    a = e.primaries[0]
    others = [Network.CLIENT, *(node.place for node in e.all_but(a))]
    e.change("cut {} off from all nodes and clients", [a], e.network.split, [a.place], others)
    e.must_be_replaced(a)


def shard_alone(e):
    """No replica is left to take over, so the slots stay unserved."""
    a, b, _ = e.primaries
    e.must_lose_nothing()
    id = a.id()
    e.isolate(a, e.replica_of(a))
    e.must_stop(a)
    wait_for(lambda: e.deployment.view(b)[id].failed, f"the majority declares {a} failed")


def primary_with_foreign_replica(e):
    a, b, _ = e.primaries
    e.isolate(a, e.replica_of(b))
    e.must_stop(a)
    e.must_be_replaced(a)
    e.must_go_on(b)


def equal_halves(e):
    """Each side has three nodes. The primaries decide which one goes on."""
    a, b, c = e.primaries
    e.isolate(b, c, e.replica_of(a))
    e.must_stop(a)
    e.must_be_replaced(a)
    e.must_go_on(b, c)


def _three_sides(e):
    a, b, c = e.primaries
    sides = [a, e.replica_of(b)], [b, e.replica_of(c)], [c, e.replica_of(a)]
    e.split(*sides)
    e.must_stop(a, b, c)
    return sides


def three_sides(e):
    """No side has a majority, so no replica takes over, not even when the network heals."""
    e.must_lose_nothing()
    _three_sides(e)
    e.sleep_timeouts(0, 1)


def three_sides_join_in_turn(e):
    a, b, c = e.primaries
    _, second, third = _three_sides(e)
    e.join(second + third)
    e.must_be_replaced(a)
    e.must_go_on(b, c)


def _primary_loses_majority(e, fault):
    a = e.primaries[0]
    fault(a, e.all_but(a))
    e.must_stop(a)
    e.must_be_replaced(a)


def primary_cannot_send(e):
    _primary_loses_majority(e, lambda primary, others: e.cut([(primary, other) for other in others]))


def primary_cannot_receive(e):
    _primary_loses_majority(e, lambda primary, others: e.cut([(other, primary) for other in others]))


def primary_gets_resets(e):
    def refuse(primary, others):
        # The replica comes last. Otherwise a synchronous primary would remove it from the in-sync set, and have no successor.
        for other in sorted(others, key=lambda other: other in e.deployment.shard_of(primary)):
            e.change("reset the connections between {} and {}", [primary, other], e.network.refuse, primary.place, other.place)

    _primary_loses_majority(e, refuse)


def cable_pulled(e):
    a = e.primaries[0]
    e.change("unplug {}", [a], e.network.unplug, a.place)
    e.must_be_replaced(a)


# Cuts that leave each primary its majority


def _nothing_happens(e):
    e.sleep_timeouts(2, 3)
    e.must_go_on(*e.primaries)
    e.must_keep_roles()


def all_replicas_apart(e):
    e.isolate(*e.primaries)
    _nothing_happens(e)


def one_way_between_primaries(e):
    e.cut([tuple(e.primaries[:2])])
    _nothing_happens(e)


def two_primaries_apart(e):
    a, b, _ = e.primaries
    e.split([a], [b])
    _nothing_happens(e)


def primary_and_replica_apart(e):
    a = e.primaries[0]
    e.split([a], [e.replica_of(a)])
    _nothing_happens(e)


def replica_alone(e):
    e.isolate(e.replica_of(e.primaries[0]))
    _nothing_happens(e)


# Bad links


def lossy_network(e):
    e.lose(e.chance.randint(20, 150), e.nodes)
    e.sleep_timeouts(3, 5)
    e.must_go_on(e.primaries[0])


def very_lossy_host(e):
    e.lose(e.chance.randint(200, 700), [e.chance.choice(e.nodes)])
    e.sleep_timeouts(3, 5)


def distant_primary(e):
    """A round trip takes about a tenth of the node timeout."""
    a = e.primaries[0]
    e.delay(a, e.chance.randint(50, 150), e.chance.randint(0, 50))
    e.sleep_timeouts(3, 4)
    e.must_go_on(a)


def distant_and_lossy_network(e):
    for node in e.nodes:
        e.delay(node, e.chance.randint(0, 60), e.chance.randint(0, 30))
    e.lose(e.chance.randint(0, 50), e.nodes)
    e.sleep_timeouts(3, 5)


# Cuts at random moments


def flapping_primary(e):
    for _ in range(e.chance.randint(3, 6)):
        e.isolate(e.primaries[0])
        e.sleep(0.1, 1.4 * TIMEOUT_S)
        e.heal()
        e.sleep(0.05, 0.7 * TIMEOUT_S)


def cut_in_manual_failover(e):
    a = e.primaries[0]
    replica = e.replica_of(a)
    e.send(replica, "CLUSTER", "FAILOVER", *e.chance.choice([(), ("FORCE",)]))
    e.sleep(0, 0.15)
    e.isolate(e.chance.choice([a, replica]))
    e.sleep_timeouts(1, 3)


def any_one_way_cuts(e):
    for _ in range(e.chance.randint(1, 3)):
        share = e.chance.choice([0.1, 0.3, 0.6])
        e.cut([(x, y) for x in e.nodes for y in e.all_but(x) if e.chance.random() < share])
        e.sleep_timeouts(0.3, 2)
        if e.chance.random() < 0.5:
            e.heal()


EPISODES = [
    primary_alone, primary_without_clients, shard_alone, primary_with_foreign_replica, equal_halves, three_sides, three_sides_join_in_turn,
    primary_cannot_send, primary_cannot_receive, primary_gets_resets, cable_pulled, all_replicas_apart, one_way_between_primaries,
    two_primaries_apart, primary_and_replica_apart, replica_alone, lossy_network, very_lossy_host, distant_primary,
    distant_and_lossy_network, flapping_primary, cut_in_manual_failover, any_one_way_cuts,
]  # fmt: skip


def fit(setup):
    """The sides are laid out for three voters. A successor without a replica must accept writes."""
    return (setup.shards, setup.replicas) == (3, 1) and not setup.all_voters and not setup.min_sync_replicas
