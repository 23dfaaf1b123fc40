"""What a seed draws. Each load and each kind of work has its own generator, so a new table entry changes no other draw."""

import random
from dataclasses import dataclass, replace

from .amounts import KB, MB, size, spread
from .data import Values
from .loads import LOADS
from .work import WORK, Work


@dataclass(frozen=True)
class Machine:
    """The server's settings, its container and its data."""

    maxmemory: int
    container: int | None
    policy: str
    percent_full: int
    values: Values

    @classmethod
    def draw(cls, chance, is_store):
        # The share of the container that maxmemory has. The Helm chart gives it 75 %.
        percent = chance.choices((None, 75, 50), (10, 9, 1))[0]
        # The smallest container has 128 MB, because the program itself needs some.
        maxmemory = chance.choice((96, 144, 192) if percent == 75 else (64, 96, 128) if percent else (32, 48, 64)) * MB
        policy = chance.choices(("allkeys-lru", "allkeys-lfu", "allkeys-random", "noeviction"), (7, 1, 1, 2))[0]
        policy = "noeviction" if is_store else policy
        percent_full = 100 if chance.random() < (0.25 if policy == "noeviction" else 0.9) else chance.randrange(50, 95, 5)
        container = maxmemory * 100 // percent if percent else None
        return cls(maxmemory, container, policy, percent_full, Values.draw(chance, maxmemory * percent_full // 100))

    @property
    def evicts(self):
        return self.policy != "noeviction"

    @property
    def data_bytes(self):
        return self.maxmemory * self.percent_full // 100

    def __str__(self):
        container = f"in a container of {self.container // MB}" if self.container else "without a container"
        return f"{self.maxmemory // MB} MB {container}, {self.policy}, {self.percent_full} % full of {self.values}"


@dataclass(frozen=True)
class Disk:
    bytes_per_s: int
    cache_bytes: int
    sync_s: float

    @classmethod
    def draw(cls, chance):
        return cls(spread(chance, 2 * MB, 60 * MB), spread(chance, 64 * KB, 32 * MB), chance.choice((0, 0, 0.02, 0.5)))

    def __str__(self):
        return f"default persistence on a disk of {size(self.bytes_per_s)}/s in steps of {size(self.cache_bytes)}, syncs of {self.sync_s} s"


@dataclass(frozen=True)
class Situation:
    machine: Machine
    work: Work
    loads: dict  # by name
    disk: Disk | None = None  # with one, the servers have their default persistence

    @classmethod
    def draw_with_disk(cls, seed, without=()):
        return replace(cls.draw(f"{seed}:disk", without, is_store=True), disk=Disk.draw(random.Random(f"{seed}:disk")))

    @classmethod
    def draw(cls, seed, without=(), is_store=False):
        """`without` names loads to leave out, or `work`."""

        def chance(name):
            return random.Random(f"{seed}:{name}")

        machine = Machine.draw(chance("machine"), is_store)
        # The first of exponential times chooses by weight.
        work = min(WORK, key=lambda name: chance(f"has {name}").expovariate(WORK[name][1]))
        shares = {name: kind.without_work if work == "none" else kind.with_work for name, kind in LOADS.items()}
        odds = {name: chance(f"has {name}").random() / share for name, share in shares.items()}
        names = [name for name in LOADS if odds[name] < 1] or [min(odds, key=odds.get)]
        loads = {name: LOADS[name].load.draw(chance(name), machine) for name in names if name not in without}
        return cls(machine, WORK["none" if "work" in without else work][0].draw(chance(work), machine), loads)

    @property
    def expected_errors(self):
        is_full_store = not self.machine.evicts and self.machine.percent_full == 100
        return {*self.work.expected_errors, *["OOM"] * is_full_store}

    def __str__(self):
        return "; ".join(map(str, (self.machine, self.work, *self.loads.values(), *filter(None, [self.disk]))))
