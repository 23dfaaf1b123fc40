"""The clients' writes and their replies, and checks that the servers kept them. No sockets here.

Each key belongs to one client, which writes growing numbers to it:

  a log        RPUSH. At the end it must hold every acknowledged number once, in order
  a register   SET ... GET, GETDEL and GET. Each reply shows the value before, which must be what the last acknowledged write left

A key whose write got no reply is not written again, because that write may still be executed. Once judged, a key is deleted, and
must then stay away.
"""

from dataclasses import dataclass, field


@dataclass
class Write:
    value: object  # None deletes
    sent: float
    found: object = None  # in a register, before this write
    node: object = None  # that acknowledged it; None: no reply came
    acknowledged: float = 0.0
    confirmed: bool = False  # WAIT counted every replica
    is_read: bool = False  # a GET of a register, which only has `found`

    def __str__(self):
        what = "the read" if self.is_read else "the deletion" if self.value is None else f"the write of {self.value}"
        return f"{what} that {self.node} acknowledged at {self.acknowledged:.3f}{', confirmed by WAIT' if self.confirmed else ''}"


@dataclass
class Key:
    name: str
    tag: str
    database: int
    is_log: bool
    writes: list = field(default_factory=list)


@dataclass
class Excuse:
    """The only admitted loss: replication is asynchronous, and `node` could not reach its replicas for a while before `until`.

    It covers a write that this node acknowledged, unless WAIT confirmed that write or a later one of the same node."""

    node: object
    since: float
    until: float
    # The node may have been the primary more than once. A confirmation in a later term says nothing about the writes of an earlier one.
    several_terms: bool = False


@dataclass
class ExpiredLease:
    """`node` had been without a majority for the node timeout at `since`, and was until `until`. It must serve nothing meanwhile."""

    node: object
    since: float
    until: float


@dataclass(frozen=True)
class Term:
    """The time in which one node is the primary of a shard. A node that is elected again has another config epoch."""

    primary: object
    epoch: int


def failover_excuses(shard, first, last, since, now, successor=None):
    """The losses of a shard whose replication was interrupted. `first` and `last` are its terms before and after the fault.

    `successor` is the (term, time) of an election that the event has waited for."""
    if first == last:
        return []
    if successor and successor[0] == last:
        return [Excuse(first.primary, since, successor[1])]
    return [Excuse(node, since, now, several_terms=True) for node in shard]


def needless_failovers(before, after):
    """For a fault that must cause no election. The arguments are the terms of all shards."""
    return [f"{new.primary} has replaced {old.primary} in epoch {new.epoch}" for old, new in zip(before, after) if old != new]


class Judge:
    def __init__(self, keys, excuses=(), expired_leases=(), unsure_tags=()):
        """`unsure_tags` were moved by MIGRATE while one end failed over. Their logs may have lost any write."""
        self.excused = 0
        self._keys, self._expired_leases, self._unsure_tags = keys, expired_leases, unsure_tags
        writes = [write for key in keys for write in key.writes if write.confirmed]
        self._spans = []
        for excuse in excuses:
            confirmed = [write.sent for write in writes if write.node is excuse.node and write.acknowledged <= excuse.until]
            self._spans.append((excuse.node, excuse.since if excuse.several_terms else max([excuse.since, *confirmed]), excuse.until))

    def all_violations(self, read):
        """`read(key)` gives what a key holds now, as `violations` takes it."""
        return [text for key in self._keys for text in self.violations(key, read(key))]

    def _may_be_lost(self, write):
        if write.node is None:
            return True
        return not write.confirmed and any(
            write.node is node and since <= write.acknowledged <= until for node, since, until in self._spans
        )

    def violations(self, key, found):
        """What is wrong with a key that now holds `found`: a list of numbers, or a number or None."""
        texts = [*(self._of_log(key, found) if key.is_log else self._of_register(key, found)), *self._of_leases(key)]
        return [f"{key.name} in database {key.database}: {text}" for text in texts]

    def _of_leases(self, key):
        for lease in self._expired_leases:
            # A client may read a reply late, so what counts is when it sent the request.
            late = [write for write in key.writes if write.node is lease.node and lease.since < write.sent]
            if served := [write for write in late if write.acknowledged < lease.until]:
                yield f"{served[-1]} was sent {served[-1].sent - lease.since:.3f} s after the end of that node's lease"

    def _of_log(self, key, found):
        present = set(found)
        if len(present) != len(found):
            yield f"duplicates: {sorted(number for number in present if found.count(number) > 1)}"
        elif found != sorted(found):
            yield f"out of order: {found}"
        if strange := present - {write.value for write in key.writes}:
            yield f"holds {sorted(strange)}, which were refused or never sent"
        missing = [write for write in key.writes if write.value not in present and write.node]
        lost = [write for write in missing if not (self._may_be_lost(write) or key.tag in self._unsure_tags)]
        self.excused += len(missing) - len(lost)
        if lost:
            yield f"{len(lost)} of {len(key.writes)} writes are lost, first {lost[0]}"

    def _of_register(self, key, found):
        earlier_writes = []
        for request in key.writes:
            if request.node and (text := self._of_value(earlier_writes, request.found, request.is_read)):
                return [f"{text}, as {request} shows"]
            if not request.is_read:
                earlier_writes.append(request)
        text = self._of_value(earlier_writes, found)
        return [text] if text else []

    def _of_value(self, earlier_writes, seen, is_read=False):
        for earlier in reversed(earlier_writes):
            if earlier.value == seen:
                return None
            if not self._may_be_lost(earlier):
                return f"{'came back with' if earlier.value is None else 'held'} {seen} after {earlier}"
            self.excused += earlier.node is not None and not is_read
        return None if seen is None else f"held {seen}, which was refused or never sent"
