"""The data of a run with full memory: what each key may hold, and the clients that write and check it."""

import random
import time
from dataclasses import dataclass, field

from support.resp import Error
from support.router import NotServed, Unknown

from .node import wait_for
from .router import CheckingRouter

_NOISE = random.Random(0).randbytes(1 << 20)
# A string has no fields. Most keys are small, and most bytes are in large ones.
_SHAPES = [(0, 300)] * 40 + [(0, 3000)] * 40 + [(0, 20_000)] * 40 + [(4, 1000)] * 40 + [(40, 2000)] * 2 + [(0, 150_000)]
BATCH = 40


@dataclass(eq=False)
class Key:
    tag: str
    number: int
    fields: int
    length: int
    versions: set = field(default_factory=set)  # all that it may have; None stands for no value

    def __post_init__(self):
        self.name, self.bytes = f"{self.tag}{self.number}", self.length * max(self.fields, 1)

    def _text(self, version, position=0):
        start = (self.number * 7919 + version * 104_729 + position * 2003) % (len(_NOISE) - self.length)
        return b"%010d" % version + _NOISE[start : start + self.length - 10]

    def value(self, version):
        if version is None or not self.fields:
            return version and self._text(version)
        return {b"%d" % position: self._text(version, position) for position in range(self.fields)}

    def write(self, version):
        if not self.fields:
            return ("SET", self.name, self.value(version))
        return ("HSET", self.name, *(word for pair in self.value(version).items() for word in pair))

    def read(self):
        return ("HGETALL" if self.fields else "GET", self.name)

    def version_in(self, reply, may_be_gone):
        value = dict(zip(reply[::2], reply[1::2])) or None if isinstance(reply, list) else reply
        for version in self.versions | ({None} if may_be_gone else set()):
            if value == self.value(version):
                return version
        raise AssertionError(f"{self.name} is {value!r:.60}, which is none of the versions {self.versions}")


class Model:
    def __init__(self, seed, tags, nodes):
        self._chance = random.Random(f"{seed}:model")
        self._router = CheckingRouter(nodes, self._chance)
        self.keys = {tag: [] for tag in tags}
        self.busy_tags, self.adds_keys = list(tags), False  # for `writes`
        self.refusals = self.checked = self._version = 0

    def bytes_of(self, tags):
        return sum(key.bytes for tag in tags for key in self.keys[tag])

    def _write(self, keys):
        """One transaction. Returns the acknowledged bytes."""
        self._version += 1
        for key in keys:
            key.versions.add(self._version)
        try:
            _, reply = self._router.request(keys[0].tag, [("MULTI",), *(key.write(self._version) for key in keys), ("EXEC",)])
        except NotServed:
            reply = None
        except Unknown:
            return 0
        is_done = isinstance(reply, list)
        self.refusals += isinstance(reply, Error) and reply.code == "EXECABORT"
        for key in keys:
            key.versions = {self._version} if is_done else key.versions - {self._version}
        return sum(key.bytes for key in keys) if is_done else 0

    def add(self, tags):
        tag = self._chance.choice(tags)
        keys = [Key(tag, self._version * BATCH + i, *self._chance.choice(_SHAPES), {None}) for i in range(BATCH // 4)]
        written = self._write(keys)
        self.keys[tag] += [key for key in keys if key.versions != {None}]
        return written

    def _any_keys(self, tags):
        keys = self.keys[self._chance.choice([tag for tag in tags if self.keys[tag]])]
        return self._chance.sample(keys, min(len(keys), BATCH // 4))

    def delete(self, primary, tags, wanted_bytes):
        while wanted_bytes >= 0:
            keys = self._any_keys(tags)
            wait_for(lambda: [primary.call("DEL", *(key.name for key in keys))], f"{primary} deletes keys")
            for key in keys:
                self.keys[key.tag].remove(key)
                wanted_bytes -= key.bytes

    def writes(self):
        """For support.writer.Writer, in bytes. Without `adds_keys`, each value replaces one of the same size."""
        while True:
            written = self._write(self._any_keys(self.busy_tags)) + (self.add(self.busy_tags) if self.adds_keys else 0)
            if not written:
                time.sleep(0.01)
            yield written

    def check(self, node, tags, may_be_evicted=False):
        """Reads every key. Afterwards each has one version, which the next node of the shard must have too."""
        keys = [key for tag in tags for key in self.keys[tag]]
        with node.client() as client:
            client("READONLY")
            for start in range(0, len(keys), BATCH):
                batch = keys[start : start + BATCH]
                for key, reply in zip(batch, client.pipeline(key.read() for key in batch)):
                    key.versions = {key.version_in(reply, may_be_evicted)}
        self.checked += len(keys)
        for tag in tags:
            self.keys[tag] = [key for key in self.keys[tag] if key.versions != {None}]
