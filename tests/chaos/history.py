"""The clients' writes and their replies, and checks that the servers kept them. No sockets here.

Each key belongs to one client, which writes growing numbers to it:

  a log        RPUSH. At the end it must hold every acknowledged number once, in order
  a register   SET ... GET and GETDEL. Each reply shows the value before, which must be what the last acknowledged write left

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

    def __str__(self):
        what = "the deletion" if self.value is None else f"the write of {self.value}"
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


class Judge:
    def __init__(self, keys, excuses):
        self.excused = 0
        writes = [write for key in keys for write in key.writes if write.confirmed]
        self._spans = []
        for excuse in excuses:
            confirmed = [write.sent for write in writes if write.node is excuse.node and write.acknowledged <= excuse.until]
            self._spans.append((excuse.node, max([excuse.since, *confirmed]), excuse.until))

    def _may_be_lost(self, write):
        if write.node is None:
            return True
        return not write.confirmed and any(
            write.node is node and since <= write.acknowledged <= until for node, since, until in self._spans
        )

    def violations(self, key, found):
        """What is wrong with a key that now holds `found`: a list of numbers, or a number or None."""
        texts = self._of_log(key, found) if key.is_log else self._of_register(key, found)
        return [f"{key.name} in database {key.database}: {text}" for text in texts]

    def _of_log(self, key, found):
        present = set(found)
        if len(present) != len(found):
            yield f"duplicates: {sorted(number for number in present if found.count(number) > 1)}"
        elif found != sorted(found):
            yield f"out of order: {found}"
        if strange := present - {write.value for write in key.writes}:
            yield f"holds {sorted(strange)}, which were refused or never sent"
        missing = [write for write in key.writes if write.value not in present and write.node]
        lost = [write for write in missing if not self._may_be_lost(write)]
        self.excused += len(missing) - len(lost)
        if lost:
            yield f"{len(lost)} of {len(key.writes)} writes are lost, first {lost[0]}"

    def _of_register(self, key, found):
        observations = [(position, write.found) for position, write in enumerate(key.writes) if write.node]
        for position, seen in [*observations, (len(key.writes), found)]:
            for earlier in reversed(key.writes[:position]):
                if earlier.value == seen:
                    break
                if not self._may_be_lost(earlier):
                    yield f"{'came back with' if earlier.value is None else 'held'} {seen} after {earlier}"
                    return
                self.excused += earlier.node is not None
            else:
                if seen is not None:
                    yield f"held {seen}, which was refused or never sent"
                    return
