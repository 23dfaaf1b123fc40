"""The clients of a run. They write at a fixed pace, through all events, and pause only while the invariants are checked."""

import collections
import itertools
import random
import threading
import time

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


class _Client(threading.Thread):
    def __init__(self, workload, name, interval_s, proxy=False):
        super().__init__(daemon=True)
        self.workload, self._interval_s = workload, interval_s
        self.chance = random.Random(f"{workload.seed}:{name}")
        self.router = CheckingRouter(workload.nodes, self.chance, proxy)
        self.busy = threading.Lock()
        self.error = None

    def run(self):
        try:
            while self.workload.running.wait():
                with self.busy:
                    if self.workload.running.is_set():
                        self.step()
                time.sleep(self._interval_s)
        except Exception as error:
            self.error = error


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
    """Records each of its writes, for history.py."""

    def __init__(self, workload, tag, proxy=False):
        super().__init__(workload, f"history:{tag}{':proxy' * proxy}", 0.02 if proxy else 0.01, proxy)
        self.tag, self.proxy = tag, proxy
        self._numbers = itertools.count(10**9 if proxy else 1)  # they also name its keys
        self.acknowledged = 0
        self.keys, self._open = [], []

    def take_keys(self):
        keys, self.keys, self._open = self.keys, [], []
        return keys

    def _key(self):
        if len(self._open) < 6:
            database = self.chance.randrange(min(2, self.workload.setup.databases))
            self.keys.append(Key(f"{self.tag}history:{next(self._numbers)}", self.tag, database, is_log=len(self.keys) % 2 == 0))
            self._open.append(self.keys[-1])
        return self.chance.choice(self._open)

    def step(self):
        key = self._key()
        write = Write(next(self._numbers) if key.is_log or self.chance.random() < 0.7 else None, self.workload.now())
        if key.is_log:
            command = ["RPUSH", key.name, write.value]
        else:
            command = ["GETDEL", key.name] if write.value is None else ["SET", key.name, write.value, "GET"]
        commands = self.chance.choice(([command], [command], [["MULTI"], command, ["EXEC"]], [["EVAL", CALL, 1, key.name, *command]]))
        if self.proxy:
            commands = [["EVAL", _CALL_AND_NAME_NODE, 1, key.name, *command]]
        try:
            node, reply = self.router.request(self.tag, commands, key.database)
        except NotServed:
            return
        except Unknown:
            key.writes.append(write)
            self._open.remove(key)
            return
        entry = node
        if self.proxy and isinstance(reply, list):
            node = next(owner for owner in self.workload.nodes if owner.port == int(reply[1]))
        reply = reply[0] if isinstance(reply, list) else reply
        if isinstance(reply, Error):
            assert reply.code in _REFUSALS, f"{node} answers {commands} with {reply}"
            return
        write.node, write.acknowledged = node, self.workload.now()
        write.found = None if key.is_log or reply is None else int(reply)
        key.writes.append(write)
        self.acknowledged += 1
        if self.chance.random() < 0.1:
            replicas = 2 if self.workload.setup.declared else self.workload.setup.replicas  # the most that a shard may have
            write.confirmed = self.router.request_at(entry, ["WAIT", replicas, 50]) == replicas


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


class Workload:
    def __init__(self, seed, setup, nodes, vocabulary):
        self.seed, self.setup, self.nodes, self._vocabulary = seed, setup, nodes, vocabulary
        self.running = threading.Event()
        # The generators write one half of their keys. The other half is idle, and must come through an event unchanged.
        self.active_half = "even"
        self._began = time.monotonic()
        self._mixers = [_MixClient(self, tag, vocabulary, blocking) for tag in TAGS for blocking in (False, True)]
        self._recorders = [_HistoryClient(self, tag) for tag in TAGS]
        self._recorders += [_HistoryClient(self, tag, proxy=True) for tag in TAGS if setup.has_proxy_port]
        self.residents_exist = False
        self._reader = _QueryClient(self)
        self._clients = [*self._mixers, *self._recorders, self._reader]
        for client in self._clients:
            client.start()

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

    def switch_halves(self):
        self.active_half = "odd" if self.active_half == "even" else "even"

    def wait_for_writes(self, count, tags=TAGS):
        """Waits until this many more writes are acknowledged in the slot of each tag."""
        self._wait_for(count, [client for client in self._recorders if client.tag in tags and not client.proxy], "writes")

    def wait_for_proxied_writes(self, count):
        """All nodes must be reachable, because these clients stay with any one of them."""
        self._wait_for(count, [client for client in self._recorders if client.proxy], "writes on proxy-port")

    def _wait_for(self, count, clients, what):
        for client, goal in [(client, client.acknowledged + count) for client in clients]:
            wait_for(
                lambda: self._raise_errors() or client.acknowledged >= goal, f"slot {key_slot(client.tag)} accepts {what}", interval_s=0.02
            )

    def take_history(self):
        """The recorded keys. The clients, which must be paused, go on with new ones."""
        return [key for client in self._recorders for key in client.take_keys()]

    def take_incomplete_queries(self):
        texts, self._reader.incomplete = self._reader.incomplete, []
        return texts

    def succeeded(self):
        return sum((collections.Counter(dict(client.succeeded)) for client in self._mixers), collections.Counter())

    def generators_without_success(self):
        return sorted(set(self._vocabulary.templates) - set(self.succeeded()))
