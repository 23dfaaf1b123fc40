"""Every write with several keys leaves the same data on one server, through proxy-port, and through a copy into a cluster."""

import random

import pytest

from chaos.commands import BLOCKING
from chaos.mix import Mix, Vocabulary
from support.copies import SOURCE, EqualShards, follow, primaries_of
from support.process import Server
from support.proxy_port import ProxiedShards, connect
from support.resp import Error
from support.scenario import equal
from support.slots import key_slot
from support.wait import eventually

SETTINGS = {"seed": 1, "rounds": 4}  # how often each command must change data with keys of several slots
NEED_ONE_SLOT = {"migrate", "ts.createrule", "ts.deleterule"}
LATER = 9_000_000_000_000
# The keys of the generators, with expiry times that must travel with their values.
FILLING = {
    "string": "SET k 1",
    "bits": "SET k bits",
    "hll": "PFADD k a b",
    "list": "RPUSH k a b c",
    "queue": "RPUSH k d e f",
    "set": f"SADD k a b c 1; SPEXPIREAT k {LATER} MEMBERS 2 a 1",
    "hash": f"HSET k a 1 b 2; HPEXPIREAT k {LATER} FIELDS 1 a",
    "zset": "ZADD k 1 a 2 b",
    "ranking": "ZADD k 3 c 4 d",
    "geo": "GEOADD k 13 38 a",
    "json": "JSON.SET k $ {}",
    "digest": "TDIGEST.CREATE k; TDIGEST.ADD k 1 2 3",
}
# The other generators of these commands depend on the time, or use only one key.
TEMPLATES = {
    "msetex": f"MSETEX 2 $string $value $string2 $value [NX|XX] [PXAT {LATER}|KEEPTTL]",
    "ts.madd": "TS.CREATE $number; TS.CREATE $number2; TS.MADD $number 1 (1|2) $number2 (1|2) 3",
    "xreadgroup": "XADD $stream 1 a b; XADD $stream2 2 c d; XGROUP CREATE $stream g 0; XGROUP CREATE $stream2 g 0;"
    "XREADGROUP GROUP g c [NOACK] STREAMS $stream $stream2 > >",
}


def writes_with_several_keys(client):
    def has_several_keys(specifications):
        ranges = [specification[b"find_keys"][b"spec"] for specification in specifications]
        return len(ranges) > 1 or any(keys.get(b"lastkey") != 0 for keys in ranges)

    return {command[0].decode().lower() for command in client.ok("COMMAND") if b"write" in command[2] and has_several_keys(command[8])}


def digests(deployment):
    found = {}
    for server in primaries_of(deployment):
        with server.client() as client:
            for database in server.info("keyspace"):
                client.ok("SELECT", database[2:])
                keys = client.ok("KEYS", "*")
                reads = [read for key in keys for read in (("DEBUG", "DIGEST-VALUE", key), ("PEXPIRETIME", key))]
                reads += [("SPEXPIRETIME", key, "MEMBERS", 2, "a", 1) for key in keys if b":set:" in key]
                reads += [("XPENDING", key, "g") for key in keys if b":stream:" in key]
                found.update({(database, read): str(reply) for read, reply in zip(reads, client.pipeline(reads))})
    return set(found.items())


def filling(chance, commands):
    for key in sorted({word for command in commands for word in command if str(word).startswith("key:")}):
        template = FILLING.get(key.split(":")[-2])
        if template and chance.random() < 0.7:
            yield from ([key if word == "k" else word for word in command.split()] for command in template.split(";"))
            if chance.random() < 0.5:
                yield ["PEXPIREAT", key, LATER + chance.randrange(1000)]


@pytest.mark.extended
@pytest.mark.seeded
@pytest.mark.sanitized
@pytest.mark.long_form(2, rounds=200)
def test_every_write_with_several_keys(options):
    single = Server(options.server, enable_debug_command="yes", **SOURCE).start()
    vocabulary = Vocabulary(single, cluster=True, databases=2)
    vocabulary.templates |= TEMPLATES
    proxied, copy = ProxiedShards(options.server, enable_debug_command="yes"), EqualShards(options.server, 2, cluster_databases=2)
    clients, chance = (single.client(protocol=3), connect(proxied.source, protocol=3)), random.Random(options.seed)
    for client in clients:
        client.ok("SET", "first", 1)
    follower, mix = follow(options, single, copy), Mix(chance, vocabulary)

    def changes():
        return clients[0].info("persistence")["rdb_changes_since_last_save"]

    def changes_keys_of_several_slots(name, prefix):
        *preparation, command = commands = mix.commands(name, prefix)
        preparation = [*filling(chance, commands), *preparation]
        equal(*(client.pipeline(preparation) for client in clients), str(preparation))
        before, replies = changes(), [client(*command) for client in clients]
        equal(*replies, str(command))
        slots = {key_slot(word) for word in command if str(word).startswith(prefix)}
        return len(slots) > 1 and not isinstance(replies[0], Error) and changes() != before

    names = writes_with_several_keys(clients[0]) - NEED_ONE_SLOT
    assert names >= {"smove", "sort", "json.mset", *BLOCKING}
    for name in sorted(names):
        for number in range(options.rounds):
            assert any(changes_keys_of_several_slots(name, f"key:{name}:{number}:{attempt}:") for attempt in range(200)), name
    for client in clients:
        client.ok("MSET", "a", "the last write", "b", "to each shard of the copy")
    eventually(lambda: copy.source.call("EXISTS", "b") and copy.target.call("EXISTS", "a"), 120, "the copy has caught up")
    equal(sorted(digests(proxied) ^ digests(single)), [], "through proxy-port")
    equal(sorted(digests(copy) ^ digests(single)), [], "through a copy")
    equal(follower.output().count("has caught up"), 1, "a new snapshot would hide a difference")
