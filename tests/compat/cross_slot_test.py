"""Random commands with keys of several slots, alone, in transactions and in scripts. The proxy-port of three shards must give the
replies, the data and the keyspace events of one server, and so must its files."""

import collections
import random
import re

import pytest

from compat import normalise
from support.process import Server
from support.proxy_port import KEYS, ProxiedShards, connect, next_message
from support.resp import frame_value
from support.scenario import equal

SETTINGS = {"seed": 1, "requests": 700}

# k: a key; v: a value; n: a small number; id: a growing number; a|b: one of them; [...]: optional
FAMILIES = {
    "list": "RPUSH k v v v v v; LPUSH|RPUSHX k v v; LPOP|RPOP k [n]; LRANGE k 0 -1; LREM k 0 v; RPOPLPUSH k k; BRPOPLPUSH k k 0.001;"
    "LMOVE k k LEFT|RIGHT LEFT|RIGHT; BLMOVE k k LEFT|RIGHT LEFT|RIGHT 0.001; BLPOP|BRPOP k k k 0.001; LMPOP 2 k k LEFT|RIGHT [COUNT n];"
    "BLMPOP 0.001 2 k k LEFT|RIGHT [COUNT n]; LMOVEM k k LEFT|RIGHT LEFT|RIGHT [COUNT|EXACTLY n OBO|BULK]; SORT k ALPHA STORE k;"
    "BLMOVEM k k LEFT|RIGHT LEFT|RIGHT 0.001 [COUNT|EXACTLY n OBO|BULK]",
    "set": "SADD k v v v v; SREM k v v; SMOVE k k v; SMOVE k k v; SUNION|SINTER|SDIFF k k; SUNIONSTORE|SINTERSTORE|SDIFFSTORE k k k;"
    "SINTERCARD|SUNIONCARD 2 k k; SPEXPIREAT k 9000000000000 MEMBERS 2 v v; SPEXPIRETIME k MEMBERS 3 v v v",
    "zset": "ZADD k id v n v id v n v; ZREM k v; BZPOPMIN|BZPOPMAX k k 0.001; ZMPOP 2 k k MIN|MAX [COUNT n]; ZRANGESTORE k k 0 n;"
    "BZMPOP 0.001 2 k k MIN|MAX [COUNT n]; ZMOVE k k MIN|MAX [COUNT n]; ZMOVE k k BYSCORE n +inf [COUNT n]; BZMOVE k k MIN|MAX 0.001;"
    "ZMOVEMEMBER k k [NX|XX] MEMBERS 2 v v; ZUNIONSTORE|ZINTERSTORE|ZDIFFSTORE k 2 k k; ZUNION|ZINTER 2 k k WITHSCORES",
    "string": "SET k v; APPEND k v; INCR k; MGET k k k; MSET|MSETNX k v k v; MSETEX 2 k v k v [NX|XX] [KEEPTTL]; BITOP AND|XOR k k k; LCS k k",
    "hll": "PFADD k v v; PFCOUNT k k; PFMERGE k k k",
    "hash": "HSET k v v v v; HPEXPIREAT k 9000000000000 FIELDS 2 v v; HPEXPIRETIME k FIELDS 3 v v v",
    "stream": "XADD k id v v; XGROUP CREATE k g 0 MKSTREAM; XREAD [COUNT n] [MAXCOUNT 4] [BLOCK 1] STREAMS k k 0|$|+ 0|$;"
    "XREADGROUP GROUP g v [COUNT n] [MAXCOUNT 4] [BLOCK 1] [NOACK] STREAMS k k > >|0; XPENDING k g",
    "sort": "RPUSH k v v v; SET {b}w1|{k0}w2|{}wa|{}wb|{}w3 n; HSET {}ha|{}hb|{}h1 f v; DEL {}wa {}ha; SORT k ALPHA GET # STORE k;"
    "SORT k BY {}w*|{k0}w*|{}h*->f ALPHA [LIMIT 1 n] [STORE k]; SORT|SORT_RO k BY {}w*|nosort [GET #] GET {}w*|{b}w*|{}h*->f [DESC]",
    "json": "JSON.SET k $ {}; JSON.MSET k $|$.a n k $.b n; JSON.MGET k k $",
}
ANY_TYPE = (
    "RENAME|RENAMENX k k; COPY k k [DB 0|1] [REPLACE]; DEL|EXISTS k k; PEXPIREAT k 1|9000000000000|9000000000001; MOVE k 0|1; PUBLISH v v"
)
ONLY_IN_MULTI = "SELECT 0|1; DBSIZE; PING; KEYS *; FLUSHDB"
SCRIPT = """
local replies, at = {}, 1
while ARGV[at] do
  replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
  at = at + ARGV[at] + 1
end
return replies"""
TAGS = [*KEYS, "other"]


class Requests:
    def __init__(self, seed):
        self.chance, self.id = random.Random(seed), 0

    def word(self, template, family):
        self.id += 1
        choice = self.chance.choice
        if template == "k":
            return f"{{{choice(TAGS)}}}{family if self.chance.random() < 0.98 else 'string'}"
        return {"v": choice("abcde123"), "n": choice("1234"), "id": str(self.id)}.get(template) or choice(template.split("|"))

    def command(self, family, in_multi=False):
        templates = self.chance.choices([FAMILIES[family], ANY_TYPE, ONLY_IN_MULTI], [20, 4, in_multi])[0]
        template = re.sub(r"\[(.*?)\]", lambda option: self.chance.choice([option[1], ""]), self.chance.choice(templates.split(";")))
        return [self.word(word, family) for word in template.split()]

    def script(self, family):
        """It declares any number of keys. With a new text, it starts on their shard, and may have to be undone."""
        commands = [self.command(family, in_multi=True) for _ in range(3)]
        commands = [command for command in commands if command[0] not in ("SUNION", "SINTER", "SDIFF", "KEYS")]  # their order differs
        tags = self.chance.sample(TAGS, self.chance.randint(0, len(TAGS)))
        keys = [f"{{{tag}}}{self.chance.choice([family, family, 'unused'])}" for tag in tags]
        code = f"{SCRIPT} -- {self.chance.choice([0, self.id])}"
        return ["EVAL", code, len(keys), *keys, *(word for command in commands for word in (len(command), *command))]

    def draw(self):
        family, kind = self.chance.choice([*FAMILIES, "list", "zset"]), self.chance.random()
        if kind < 0.6:
            return [self.command(family) if kind < 0.4 else self.script(family)]
        body = [self.command(family, True) if self.chance.random() < 0.9 else self.script(family) for _ in range(self.chance.randint(1, 5))]
        watch = [["WATCH", self.word("k", family), self.word("k", family)], self.command(family)] if kind < 0.66 else []
        return [*watch, ["MULTI"], *body, ["EXEC", *(["XX", self.word("k", family)] if kind > 0.96 else [])]]


def are_same(command, frames):
    return frames[0] == frames[1] or normalise.hook_for([str(word).encode() for word in command])(*frames)


def contents(client, keys):
    reads = [read for key in keys for read in (("DEBUG", "DIGEST-VALUE", key), ("PEXPIRETIME", key))]
    return dict(zip(reads, client.pipeline(reads)))


def events_by_key(client, subscriber):
    client.ok("MSET", *(word for key in KEYS for word in (key, "the last event of its shard")))
    events = collections.defaultdict(list)
    while sum(not channel.count(b"{") and b"set" in names for channel, names in events.items()) < len(KEYS):
        channel, event = next_message(subscriber)[2:]
        events[channel].append(event)
    return events


@pytest.mark.seeded
@pytest.mark.long_form(5, requests=30_000)
@pytest.mark.parametrize("protocol", [2, 3])
def test_random_requests(options, protocol):
    shared = {"notify_keyspace_events": "KAn", "enable_debug_command": "yes"}
    cluster, single = (
        ProxiedShards(options.server, cluster_databases=2, appendonly="yes", **shared),
        Server(options.server, **shared).start(),
    )
    entry = cluster.add_replica(cluster.source) if protocol == 3 else cluster.target
    if protocol == 3:  # every collection stays at its owner
        entry.call("DEBUG", "CROSS-SLOT-SMALL-BYTES", 0)
    clients, subscribers = ([connect(entry, protocol=protocol), single.client(protocol=protocol)] for _ in range(2))
    for subscriber in subscribers:
        subscriber.send("PSUBSCRIBE", "__keyspace*")
        next_message(subscriber)
    requests = Requests(f"{options.seed} {protocol}")
    for _ in range(options.requests):
        commands = requests.draw()
        for command in commands:
            for client in clients:
                client.send(*command)
            frames = [client.read_frame() for client in clients]
            if command[0] == "EXEC" and all(isinstance(frame_value(frame), list) for frame in frames):
                body = commands[commands.index(["MULTI"]) + 1 : -1]
                same = all(are_same(queued, pair) for queued, *pair in zip(body, frames[0][1], frames[1][1], strict=True))
            else:
                same = are_same(command, frames)
            assert same, f"{commands}\n  A {normalise.text(frames[0])}\n  B {normalise.text(frames[1])}"
        keys = {word for command in commands for word in command if re.match(r"{\w", str(word))}
        equal(*(contents(client, keys) for client in clients), str(commands))
        equal(*map(events_by_key, clients, subscribers), str(commands))
    assert int(entry.info()["proxy_cross_shard_commands"]) > 1.4 * options.requests
    digest = clients[0].ok("DEBUG", "DIGEST")
    clients[0].ok("DEBUG", "LOADAOF")
    equal(clients[0]("DEBUG", "DIGEST"), digest)
    assert not any("has failed" in server.log() for server in cluster.servers)
