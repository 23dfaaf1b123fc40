"""Each core command whose work grows with the data is offloaded, and then does the same as on the main thread.

A new command fails the first test until it has an example here, or its complexity shows that it needs none.
"""

import re

import pytest

from support.process import Server
from support.resp import Error
from support.wait import eventually

GROUPS = b"generic string list set sorted-set hash hyperloglog geo stream bitmap array".split()
NEVER = 1 << 60
# Their work grows only with the number of their arguments.
BOUNDED = re.compile(r"O\((1|log\(N\))\)(\.?$| per (?!call)| for (each|N elements\.))(?!.*deleted)|O\(N\) for N \w+ (given|requested)")
BY_ARGUMENTS = """append ardel arinsert armget armset arset del exists geohash geopos himport|discardall himport|prepare himport|set mget
    himport|discard mset msetex msetnx pfcount pfmerge setrange touch xclaim xnack zmovemember zmscore zrem""".split()
ON_THE_MAIN_THREAD = {
    "copy": "the copy shares the value's memory",
    "migrate": "long_commands.py tests it, with two servers",
    "digest": "it hashes gigabytes per second",
    "delex": "as DIGEST",
    "xgroup|destroy": "it frees whole leaves",
    "xinfo|groups": "a clone of the groups costs as much as the reply",
    "xinfo|consumers": "as XINFO GROUPS",
}
DATA = """SET text abcdefghij; SET other xbcdyfghz; SETBIT bits 90000 1; RPUSH list 3 1 2 5 4 1 7 8; EXPIREAT list 9999999999
    SADD set 1 2 3 4; SADD set2 3 4 5; SADD one 1; HSET hash f v; ZADD zset 1 a 2 b 3 c 4 d; ZADD lex 0 a 0 b 0 c; MSET w_1 9 w_2 8 w_3 7
    GEOADD geo 13 38 a 15 37 b; ARSET array 0 1 2 3 4; XADD stream 1-1 f v; XADD stream 2-1 f v; XADD stream 3-1 f v
    XGROUP CREATE stream g 0; XREADGROUP GROUP g c COUNT 2 STREAMS stream >; SET to old"""
EXAMPLES = """ARDELRANGE array 1 2; ARGETRANGE array 0 9; ARGREP array - + EXACT 2; ARINFO array FULL; ARLASTITEMS array 2
    AROP array 0 9 SUM; ARRING array 2 x; ARSCAN array 0 9; BITCOUNT bits; BITOP OR to bits text; BITOP NOT bits bits; BITOP ONE to text other
    BITPOS bits 1; BITRANGEINTARRAY bits 0 -1; GETRANGE text 1 5; SUBSTR text 1 5; LCS text other IDX; DUMP list; RESTORE to 0 PAYLOAD REPLACE
    KEYS te*; SCAN 0 COUNT 1000 MATCH te*; SORT list BY w_* GET # GET w_* STORE to; SORT set; SORT_RO list BY w_* LIMIT 1 3
    GEORADIUS geo 14 37 300 km STORE to; GEORADIUS_RO geo 14 37 300 km; GEORADIUSBYMEMBER geo a 300 km; GEORADIUSBYMEMBER_RO geo a 300 km
    GEOSEARCH geo FROMMEMBER a BYRADIUS 300 km ASC; GEOSEARCHSTORE to geo FROMMEMBER a BYRADIUS 300 km
    HGETALL hash; HKEYS hash; HVALS hash; HRANDFIELD hash -3; HSCAN hash 0
    LMOVEM list new LEFT RIGHT COUNT 3 BULK; BLMOVEM list list LEFT RIGHT 0 COUNT 8 OBO; LMPOP 2 none list LEFT COUNT 2; BLMPOP 0 1 list RIGHT
    LINSERT list AFTER 7 x; LPOP list 99; RPOP list 2; LPOS list 7; LRANGE list 0 -1; LREM list 0 1; LTRIM list 1 2; LTRIM list 0 -1
    SDIFF set set2; SDIFFCARD 2 set set2; SDIFFSTORE to set set; SINTER set set2; SINTERCARD 2 set set2; SINTERSTORE set set set2; SMEMBERS set
    SPOP set 9; SRANDMEMBER one -3; SSCAN set 0; SUNION set none; SUNIONCARD 2 set set2; SUNIONSTORE new set set2
    ZMOVE zset lex MIN COUNT 2; BZMOVE zset new MAX 0; ZMPOP 1 zset MIN; BZMPOP 0 1 zset MAX COUNT 9; ZPOPMAX zset 2; ZPOPMIN zset 2
    ZDIFF 2 zset lex; ZDIFFSTORE to 2 zset lex; ZINTER 2 zset lex; ZINTERCARD 2 zset lex; ZINTERSTORE zset 2 zset lex; ZUNION 2 zset set
    ZUNIONSTORE to 2 zset lex AGGREGATE COUNT; ZRANDMEMBER zset 9; ZSCAN zset 0; ZRANGE zset 0 -1; ZRANGEBYLEX lex - +; ZRANGEBYSCORE zset 1 3
    ZREVRANGE zset 0 -1; ZREVRANGEBYLEX lex + -; ZREVRANGEBYSCORE zset 3 1; ZRANGESTORE to zset 1 2; ZREMRANGEBYLEX lex - [b
    ZREMRANGEBYRANK zset 0 1; ZREMRANGEBYSCORE zset 2 3; XADD stream MAXLEN 1 4-1 f v; XAUTOCLAIM stream g d 0 0; XGROUP DELCONSUMER stream g c
    XINFO STREAM stream FULL; XPENDING stream g IDLE 999999 - + 9; XRANGE stream - +; XREVRANGE stream + -; XREAD BLOCK 0 STREAMS stream 0
    XREADGROUP GROUP g d STREAMS stream >; XTRIM stream MINID 3"""


def commands_in(text):
    return [command.split() for command in re.split("[;\n]", text)]


def test_no_command_is_forgotten(options):
    docs = Server(options.server).start().client(protocol=3).ok("COMMAND", "DOCS")
    offloaded = {"|".join(command[:length]).lower() for command in commands_in(EXAMPLES) for length in (1, 2)}
    known = offloaded | {*BY_ARGUMENTS, *ON_THE_MAIN_THREAD}
    complexities = {
        name.decode(): entry[b"complexity"].decode()
        for top, doc in docs.items()
        if doc[b"group"] in GROUPS
        for name, entry in doc.get(b"subcommands", {top: doc}).items()
    }
    assert len(complexities) > 200
    assert {name: text for name, text in complexities.items() if name not in known and not BOUNDED.match(text)} == {}


class Observed:
    def __init__(self, binary, threshold):
        self.server = Server(
            binary,
            long_command_threshold=threshold,
            enable_debug_command="yes",
            notify_keyspace_events="EAnmoc",
            list_max_listpack_size=4,
            repl_diskless_sync_delay=0,
        ).start()
        self.replica = Server(binary, replicaof=[self.server.host, self.server.port], enable_debug_command="yes").start()
        eventually(lambda: self.replica.info("replication")["master_link_status"] == "up")
        self.client, self.watcher = self.server.client(protocol=3), self.server.client()
        self.client.send("PSUBSCRIBE", "*")

    def effects_of(self, command):
        """Returns how many commands were offloaded, and all that clients can observe."""
        client = self.client
        assert not any(isinstance(reply, Error) for reply in client.pipeline([["FLUSHALL"], *commands_in(DATA)]))
        command = [client.ok("DUMP", "zset") if word == "PAYLOAD" else word for word in command]
        self.watcher.ok("WATCH", *command[1:])
        client.ok("CONFIG", "RESETSTAT")
        changes = int(client.info("persistence")["rdb_changes_since_last_save"])
        client.pushes.clear()
        reply = client.ok(*command)
        info = client.info("everything")
        assert client.ok("WAIT", 1, 0) == 1
        digest = client.ok("DEBUG", "DIGEST")
        assert self.replica.call("DEBUG", "DIGEST") == digest, command
        return int(info["long_commands"]), {
            "reply": re.sub(r"\b1\d{12}\b", "TIME", repr(reply)),
            "digest": digest,
            "events": list(client.pushes),
            "watch": self.watcher.pipeline([["MULTI"], ["EXEC"]]),
            "changes": int(info["rdb_changes_since_last_save"]) - changes,
            "misses": info["keyspace_misses"],
            "hits": info["keyspace_hits"],
        }


@pytest.mark.extended
@pytest.mark.sanitized
@pytest.mark.parametrize("form", [None, "COMPRESSION", "TIERING"])
def test_an_offloaded_command_has_the_same_effects(options, monkeypatch, form):
    if form:
        monkeypatch.setenv(f"TESSERA_TEST_{form}", "yes")
    plain, offloading = Observed(options.server, NEVER), Observed(options.server, 0)
    for command in commands_in(EXAMPLES):
        count, expected = plain.effects_of(command)
        assert count == 0
        assert offloading.effects_of(command) == (1, expected), command
