"""The clients of a run. They write at a fixed pace, through all events, and pause only while the invariants are checked."""

import collections
import contextlib
import itertools
import random
import threading
import time

from support.background import Background
from support.resp import Error
from support.router import NotServed, Unknown
from support.slots import SLOTS, key_slot

from .arguments import CALL
from .history import Key, Write
from .mix import Mix
from .node import PATIENCE_S, wait_for
from .residents import QUERIES, is_complete
from .router import CheckingRouter
from .setup import HASH_PREFIX


def _one_in_each_third(pattern):
    texts = (pattern.replace("*", str(number)) for number in itertools.count())
    return [next(text for text in copy if key_slot(text) * 3 // SLOTS == third) for third, copy in enumerate(itertools.tee(texts, 3))]


def use_hash_prefixes():
    """Call it before the run starts. One real hash tag stays, because the patterns of SORT need one."""
    TAGS[1:] = _one_in_each_third(HASH_PREFIX)[1:]


# One hash tag in each third of the slots: few slots, so that each of them holds every type.
TAGS = _one_in_each_third("{*}")
# Errors that promise that a write was not executed.
_REFUSALS = ("MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "READONLY", "MASTERDOWN", "LOADING", "MISCONF", "OOM", "NOREPLICAS", "EXECABORT")
# Only the node that has executed a write can excuse its loss, and a client of proxy-port does not see which one that is.
_CALL_AND_NAME_NODE = """#!lua
return {redis.call(unpack(ARGV)), string.match(redis.call('INFO', 'server'), 'tcp_port:(%d+)')}"""


class _Client(Background):
    def __init__(self, workload, name, interval_s, proxy=False, nodes=None):
        super().__init__()
        self.workload, self._interval_s = workload, interval_s
        self.chance = random.Random(f"{workload.seed}:{name}")
        self.router = CheckingRouter(nodes or workload.nodes, self.chance, proxy)
        self.busy = threading.Lock()

    def work(self):
        with contextlib.closing(self.router):
            while not self.stopping.wait(self._interval_s):
                self.workload.running.wait(0.2)
                with self.busy:
                    if self.workload.running.is_set():
                        self.step()


class _MixClient(_Client):
    """Sends what the generators draw. Its writes are checked by comparing the copies of the data."""

    def __init__(self, workload, tag, vocabulary, blocking):
        super().__init__(workload, f"mix:{tag}:{blocking}", 0.05 if blocking else 0.008)
        self.tag, self._blocking = tag, blocking
        self._mix = Mix(self.chance, vocabulary, blocking)
        self.succeeded = collections.Counter()

    def step(self):
        request = self._mix.draw(f"{self.tag}{self.workload.active_half}:", self.succeeded)
        databases = self.workload.setup.databases
        database = 0 if self._blocking or self.chance.random() < 0.7 else self.chance.randrange(databases)
        try:
            _, reply = self.router.request(self.tag, request.commands, database)
        except (NotServed, Unknown):
            return
        if not isinstance(reply, Error):
            self.succeeded[request.name] += 1


class _HistoryClient(_Client):
    """Records each of its requests, for history.py. Each of its tags has open keys."""

    def __init__(self, workload, number, tags, *, databases=1, proxy=False, nodes=None, only_logs=False, interval_s=0.01):
        super().__init__(workload, f"history:{number}", interval_s, proxy, nodes)
        self.tags, self.proxy, self._databases, self._only_logs = tags, proxy, databases, only_logs
        self._numbers = itertools.count(number * 10**9 + 1)  # they also name its keys
        self.acknowledged = self.failed = 0
        self.keys, self._open = [], []

    def take_keys(self):
        keys, self.keys, self._open = self.keys, [], []
        return keys

    def _key(self):
        if len(self._open) < 6 * len(self.tags):
            tag, is_log = self.tags[len(self.keys) % len(self.tags)], self._only_logs or len(self.keys) % 2 == 0
            self.keys.append(Key(f"{tag}history:{next(self._numbers)}", tag, self.chance.randrange(self._databases), is_log))
            self._open.append(self.keys[-1])
        return self.chance.choice(self._open)

    def _draw(self, key):
        """A request, and its command."""
        now = self.workload.now()
        if key.is_log:
            write = Write(next(self._numbers), now)
            return write, ["RPUSH", key.name, write.value]
        if self.workload.reads and self.chance.random() < 0.2:
            return Write(None, now, is_read=True), ["GET", key.name]
        if self.chance.random() < 0.3:
            return Write(None, now), ["GETDEL", key.name]
        write = Write(next(self._numbers), now)
        return write, ["SET", key.name, write.value, "GET"]

    def step(self):
        key = self._key()
        write, command = self._draw(key)
        commands = self.chance.choice(([command], [command], [["MULTI"], command, ["EXEC"]], [["EVAL", CALL, 1, key.name, *command]]))
        if self.proxy:
            commands = [["EVAL", _CALL_AND_NAME_NODE, 1, key.name, *command]]
        try:
            node, reply = self.router.request(key.tag, commands, key.database)
        except (NotServed, Unknown) as failure:
            self.failed += 1
            if isinstance(failure, Unknown) and not write.is_read:
                key.writes.append(write)
                self._open.remove(key)
            return
        entry = node
        if self.proxy and isinstance(reply, list):
            node = next(owner for owner in self.workload.nodes if owner.port == int(reply[1]))
        reply = reply[0] if isinstance(reply, list) else reply
        if isinstance(reply, Error):
            assert reply.code in _REFUSALS, f"{node} answers {commands} with {reply}"
            self.failed += 1
            return
        write.node, write.acknowledged = node, self.workload.now()
        write.found = None if key.is_log or reply is None else int(reply)
        key.writes.append(write)
        if write.is_read:
            return
        self.acknowledged += 1
        if self.chance.random() < 0.1:
            write.confirmed = self.router.request_at(entry, ["WAIT", self.workload.replicas, 50]) == self.workload.replicas


class _QueryClient(_Client):
    """Sends queries over all shards to any node."""

    def __init__(self, workload):
        super().__init__(workload, "queries", 0.05)
        self.incomplete = []

    def step(self):
        if not self.workload.residents_exist:
            return
        query, node = self.chance.choice(list(QUERIES)), self.chance.choice(self.workload.nodes)
        reply = self.router.request_at(node, query)
        if reply is not None and not isinstance(reply, Error) and not is_complete(query, reply):
            self.incomplete.append(f"{node} answers {query[0]} with {len(reply)} items at {self.workload.now():.3f}")


class RecordedWorkload:
    """Only the clients whose history is judged. They need no Setup, so a scenario can use them with any cluster. They begin paused."""

    def __init__(self, seed, nodes, replicas, databases=1, reads=True):
        """`replicas` is the most that a shard may have. `reads` needs replicas that refuse a GET, as those of a cluster do."""
        self.seed, self.nodes, self.replicas, self.reads = seed, nodes, replicas, reads
        self.running = threading.Event()
        self._began = time.monotonic()
        self._clients, self._recorders = [], []
        self._regulars = {tag: self.add_recorder([tag], databases=databases) for tag in TAGS}

    def _start(self, client):
        self._clients.append(client)
        client.start()
        return client

    def add_recorder(self, tags, **options):
        """Starts one more client. Its history is judged also after its `end`."""
        self._recorders.append(self._start(_HistoryClient(self, len(self._recorders), tags, **options)))
        return self._recorders[-1]

    def end(self):
        for client in self._clients:
            client.stopping.set()
        for client in self._clients:
            client.end()

    def now(self):
        """Seconds since the run began."""
        return time.monotonic() - self._began

    def resume(self):
        self.running.set()

    def pause(self):
        self.running.clear()
        for client in self._clients:
            assert client.busy.acquire(timeout=PATIENCE_S), "a client hangs"
            client.busy.release()
        self._raise_errors()

    def _raise_errors(self):
        for client in self._clients:
            if client.error:
                raise client.error

    def wait_for_writes(self, count, tags=TAGS):
        """Waits until this many more writes are acknowledged in the slot of each tag."""
        self.wait_for_clients(count, [self._regulars[tag] for tag in tags])

    def wait_for_clients(self, count, clients, what="writes"):
        for client, goal in [(client, client.acknowledged + count) for client in clients]:
            wait_for(
                lambda: self._raise_errors() or client.acknowledged >= goal,
                f"slot {key_slot(client.tags[0])} accepts {what}",
                interval_s=0.02,
            )

    def failed_requests(self):
        """The number of recorded requests that were refused, or got no reply."""
        return sum(client.failed for client in self._recorders)

    def history(self):
        """The keys that have been recorded since `take_history`."""
        return [key for client in self._recorders for key in client.keys]

    def take_history(self):
        """The recorded keys. The clients, which must be paused, go on with new ones."""
        return [key for client in self._recorders for key in client.take_keys()]


class Workload(RecordedWorkload):
    def __init__(self, seed, setup, nodes, vocabulary):
        databases = min(2, setup.databases)
        super().__init__(seed, nodes, 2 if setup.declared else setup.replicas, databases, reads=setup.cluster)
        self.setup, self._vocabulary = setup, vocabulary
        # The generators write one half of their keys. The other half is idle, and must come through an event unchanged.
        self.active_half = "even"
        self.residents_exist = False
        self._mixers = [self._start(_MixClient(self, tag, vocabulary, blocking)) for tag in TAGS for blocking in (False, True)]
        self._proxied = [
            self.add_recorder([tag], databases=databases, proxy=True, interval_s=0.02)
            for tag in TAGS
            if setup.has_proxy_port and not setup.light
        ]
        self._reader = self._start(_QueryClient(self))

    def keep_only_history(self):
        for client in (*self._mixers, self._reader):
            client.end()

    def switch_halves(self):
        self.active_half = "odd" if self.active_half == "even" else "even"

    def wait_for_proxied_writes(self, count):
        """All nodes must be reachable, because these clients stay with any one of them."""
        self.wait_for_clients(count, self._proxied, "writes on proxy-port")

    def take_incomplete_queries(self):
        texts, self._reader.incomplete = self._reader.incomplete, []
        return texts

    def succeeded(self):
        return sum((collections.Counter(dict(client.succeeded)) for client in self._mixers), collections.Counter())

    def generators_without_success(self):
        return sorted(set(self._vocabulary.templates) - set(self.succeeded()))
