"""The keys that a command touches are the keys that ACLs and routing have checked.

The requests follow the grammar of COMMAND DOCS, with repeated options and with names that look like keywords. Every word of a request
also exists as a key. The access counters show which of them the command has looked up, and invalidations show which it has changed.
"""

import random

import pytest

from compat.rows import read_all_rows, tokens_of
from support.one_shard import cluster_shard
from support.process import Server
from support.proxy_port import KEYS, ProxiedShards, connect
from support.resp import Error
from support.samples import SAMPLES
from support.scenario import contains, equal
from support.slots import key_slot

SETTINGS = {"requests": 6, "seed": 1}

CREATE = {
    "string": "SET sample 1",
    "bitmap": "SET sample 1",
    "hyperloglog": "PFADD sample 1",
    "set": "SADD sample 1",
    "hash": "HSET sample 1 1",
    "sorted-set": "ZADD sample 1 1",
    "geo": "GEOADD sample 1 1 1",
    "stream": "XGROUP CREATE sample 1 0 MKSTREAM",
    "array": "ARSET sample 1 1",
}
# MIGRATE looks its keys up, and then refuses the port 0 without connecting.
FIXED = {"host": b"127.0.0.1", "port": b"0", "index": b"1", "path": b"$", "aggregator": b"avg", "error-rate": b"0.1"}
# They neither count as an access nor report a miss, so the documented keys of a plain request stand for the touched ones.
UNOBSERVABLE = ("OBJECT ", "MEMORY USAGE", "WATCH", "FT.GET", "FT.MGET", "FT.DEL")


class Requests:
    def __init__(self, row, seed):
        self.row, self.random = row, random.Random(f"{seed} {row.name}")
        self.keywords = sorted(tokens_of(row.arguments))

    def make(self, oddity):
        """`oddity` is the chance of each deviation from a plain request."""
        self.oddity, self.count = oddity, self.random.randint(1, 2)
        pieces = [self.argument(argument) for argument in self.row.arguments]
        options = [at for at, argument in enumerate(self.row.arguments) if argument.optional or argument.token]
        while options and self.is_odd():
            pieces[self.random.choice(options)] += self.once(self.row.arguments[self.random.choice(options)])
        return [*self.row.words, *sum(pieces, [])]

    def is_odd(self):
        return self.random.random() < self.oddity

    def argument(self, argument):
        if argument.optional and argument.type != "key" and not self.is_odd():
            return []
        words = self.once(argument)
        for _ in range(self.count - 1 if argument.multiple else 0):
            words += self.once(argument) if argument.multiple_token else self.value(argument)
        return words

    def once(self, argument):
        return ([] if argument.token is None else [argument.token]) + self.value(argument)

    def value(self, argument):
        if argument.type == "oneof":
            return self.once(self.random.choice(argument.inner))
        if argument.type in ("block", "pure-token"):
            return [word for inner in argument.inner for word in self.argument(inner)]
        if argument.name in FIXED:
            return [FIXED[argument.name]]
        if argument.name == "vector":
            return [b"1", b"1"]
        if argument.name in ("min", "max", "start", "end") and ("LEX" in self.row.name or self.row.name == "VRANGE"):
            return [b"[1"]
        if argument.name.startswith("num"):
            return [self.random.choice((b"0", b"3", b"01", b"+1", b"1")) if self.is_odd() else b"%d" % self.count]
        if argument.type in ("key", "string", "pattern") and self.keywords and self.is_odd():
            return [self.random.choice(self.keywords)]
        return [b"key%d" % self.random.randrange(1000) if argument.type == "key" else b"1"]


class Observer:
    def __init__(self, binary):
        counts_each_access = {"maxmemory_policy": "allkeys-lfu", "lfu_log_factor": 0, "lfu_decay_time": 0}
        self.server = Server(binary, save="", notify_keyspace_events="Em", **counts_each_access).start()
        self.client = self.server.client(protocol=3)
        self.client.ok("CLIENT", "TRACKING", "ON", "BCAST")
        self.client.ok("HIMPORT", "PREPARE", 1, "field")
        self.client.ok("FT.CREATE", 1, "SCHEMA", 1, "TEXT")
        self.client.send("SUBSCRIBE", "__keyevent@0__:keymiss")

    def value_for(self, row):
        commands = [CREATE.get(row.group, "RPUSH sample 1").split()]
        for sample in SAMPLES:
            if row.group == "module" and any(name[:2] == row.name[:2].lower() for name in sample.TEMPLATES):
                commands = sample.small("sample")
        return self.client.pipeline([*commands, ("DUMP", "sample"), ("DEL", "sample")])[-2]

    def take_pushes(self):
        self.client.ok("PING")
        pushes, self.client.pushes = self.client.pushes, []
        return pushes

    def run(self, request, value, blocks):
        """The keys that the request touches, and those that it changes. Without a value, no key exists."""
        words = sorted(set(request[1:]))
        present = words if value else []
        equal(self.client.pipeline(("RESTORE", word, 0, value, "FREQ", 100) for word in present), [b"OK"] * len(present))
        self.take_pushes()
        self.client.pipeline([("MULTI",), request, ("EXEC",)] if blocks or request[0] == b"EXEC" else [request])
        pushes = self.take_pushes()
        changed = {key for push in pushes if push[0] == b"invalidate" for key in push[1]}
        missed = {push[2] for push in pushes if push[0] == b"message"}
        counters = self.client.pipeline([*(("OBJECT", "FREQ", word) for word in present), ("UNWATCH",), ("DEL", "", *words)])
        return changed | missed | {word for word, counter in zip(present, counters) if counter != 100}, changed

    def is_refused(self, request, key, *rules):
        """For a user who may use all the other words as keys."""
        others = [b"~" + word.replace(b"*", b"\\*") for word in set(request) - {key}]
        defined, verdict = self.client.pipeline(
            [("ACL", "SETUSER", "u", "reset", "+@all", *others, *rules), ("ACL", "DRYRUN", "u", *request)]
        )
        equal(defined, b"OK")
        return b"no permissions to access the '%s' key" % key in verdict


def names_keys(arguments):
    return any(argument.type == "key" or names_keys(argument.inner) for argument in arguments)


def check_route(replica, request, touched):
    reply = replica.pipeline([("MULTI",), request] if request[0] == b"EXEC" else [request])[-1]
    slots = {key_slot(key) for key in touched}
    assert isinstance(reply, Error), request
    assert b"CROSSSLOT" in reply or all(b"MOVED %d " % slot in reply for slot in slots), (request, reply)


@pytest.mark.release
@pytest.mark.seeded
@pytest.mark.long_form(5, requests=200)
def test_every_command_touches_only_checked_keys(options):
    observer, replica = Observer(options.server), cluster_shard(options.server, size=2)[1].client()
    unchecked, never_seen = {}, set()
    for name, row in read_all_rows(observer.server).items():
        info = observer.client.ok("COMMAND", "INFO", b"|".join(row.words))[0]
        flags, has_keys = info[2], any(b"not_key" not in spec[b"flags"] for spec in info[8])
        assert has_keys or not names_keys(row.arguments), f"{name} has no key specification"
        if row.group == "scripting" or not (has_keys or b"readonly" in flags):  # the commands of a script are checked one by one
            continue
        requests, value, seen = Requests(row, options.seed), observer.value_for(row), not has_keys
        has_keyword = any(spec[b"begin_search"][b"type"] != b"index" for spec in info[8])
        for number in range(options.requests * (40 if has_keyword else 4 if b"movablekeys" in flags else 1)):
            request = requests.make(oddity=0.5 if number > 1 else 0)
            touched, changed = observer.run(request, value if number % 4 else None, b"blocking" in flags)
            if number == 0 and name.startswith(UNOBSERVABLE):
                touched |= {word for word in request if word.startswith(b"key")}
            # As in Redis, reading as a consumer and caching a count need no permission to write.
            written = set() if name in ("XREADGROUP", "PFCOUNT") else changed
            if not all(observer.is_refused(request, key, *[b"%R~" + key] * (key in written)) for key in touched):
                unchecked.setdefault(name, request)
            elif touched:
                check_route(replica, request, touched)
            seen |= bool(touched)
        never_seen |= set() if seen else {name}
    assert not unchecked and not never_seen, f"unchecked keys: {list(unchecked.values())}; never touched a key: {never_seen}"


def test_keywords_hide_no_key_on_proxy_port(options):
    cluster = ProxiedShards(options.server)
    admin, client = connect(cluster.source), connect(cluster.third)
    mine, other, stream = KEYS
    admin.ok("ACL", "SETUSER", "u", "on", "nopass", f"~{mine}", "~by", "~STREAMS", "+@all")
    admin.ok("XGROUP", "CREATE", stream, "g", 0, "MKSTREAM")
    client.ok("AUTH", "u", "")
    for text, deletes in (
        (f"GEORADIUS {mine} 0 0 1 km STORE {mine} STORE {other}", True),
        (f"GEORADIUSBYMEMBER {mine} m 1 km STOREDIST {mine} STOREDIST {other}", True),
        (f"SORT {mine} STORE by STORE {other}", True),
        (f"XREADGROUP COUNT 1 GROUP g STREAMS STREAMS {stream} >", False),
    ):
        request = text.split()
        admin.ok("SET", other, 1)
        equal(client(*request), b"NOPERM No permissions to access a key", text)
        equal(client.pipeline([("MULTI",), request, ("EXEC",)])[-1].code, "EXECABORT")
        contains(client("EVAL", "return redis.call(unpack(ARGV))", 0, *request), b"No permissions to access a key")
        equal(admin("EXISTS", other), 1)
        admin.ok(*request)
        equal(admin("EXISTS", other), int(not deletes), "the request reaches the shard of its last target")


def test_sort_patterns_need_all_keys_of_the_selected_database(options):
    client = Server(options.server).start().client()
    client.ok("ACL", "SETUSER", "default", "resetkeys", "~my*", "(db=1 ~* +@all)")
    contains(client("SORT", "mylist", "GET", "secret*"), b"insufficient ACL permissions")
    equal(client.pipeline([("SELECT", 1), ("SORT", "mylist", "GET", "secret*")]), [b"OK", []])


def test_a_cursor_is_not_tracked_as_a_key(options):
    client = cluster_shard(options.server, size=1)[0].client(protocol=3)
    client.ok("CLIENT", "TRACKING", "ON")
    client.ok("CLUSTERSCAN", 0)
    equal(client.info("stats")["tracking_total_keys"], "0")
