"""The generators: one template for each write command.

(a|b)   one of these          [a|b]   one of these, or nothing
$name   a key or a value (arguments.py). Within one template a key's name always means the same key
a; b    commands that prepare the last one, which is the command that the template is for
"""

from support.samples import SAMPLES

_EXPIRY = "EX $seconds|PX $ms|EXAT $at_seconds|PXAT $at_ms"
_CONDITION = "[NX|XX|GT|LT]"
_FIELDS = "FIELDS (1 $member|2 $member $member)"
_FIELD_VALUES = "FIELDS (1 $member $value|2 $member $value $member $value)"
_HOW_MANY = "[(COUNT|EXACTLY) (2|3) (OBO|BULK)]"
_SIDE = "(LEFT|RIGHT)"
_COMBINE = "[WEIGHTS 2 0.5] [AGGREGATE (SUM|MIN|MAX)]"
_HASH = "HSET $hash $member $value $member $value"
_LIST = "RPUSH $list $member $value"
_MEMBERS = "MEMBERS (1 $member|2 $member $member)"
_SETS = "SADD $set $member $member; SADD $set2 $member $member"
_ZSET = "ZADD $zset $float $member $float $member"
_GEO = "GEOADD $geo $place $member"
_ARRAY = "ARSET $array $small $value $value"
_ENTRY = "XADD $stream 1-* $member $value"
_GROUP = f"XGROUP CREATE $stream $group 0 MKSTREAM; {_ENTRY}"
_PENDING = f"{_GROUP}; XREADGROUP GROUP $group $consumer COUNT 3 STREAMS $stream >"
_IDS = "IDS 3 $id $id $id"
_REFERENCES = "[KEEPREF|DELREF|ACKED]"

TEMPLATES = {
    # Strings, bitmaps and HyperLogLog
    "append": "APPEND $string $value",
    "decr": "DECR $number",
    "decrby": "DECRBY $number $small",
    "delex": "SET $string $member; DELEX $string [IFEQ $member|IFNE $member]",
    "delifeq": "SET $string a; DELIFEQ $string (a|b)",
    "getdel": "GETDEL $string",
    "getex": f"GETEX $string ({_EXPIRY}|PERSIST)",
    "getset": "GETSET $string $value",
    "incr": "INCR $number",
    "incrby": "INCRBY $number $small",
    "incrbyfloat": "INCRBYFLOAT $fraction $float",
    "increx": f"INCREX ($number [BYINT $small] [UBOUND 50 SATURATE]|$fraction BYFLOAT $float) [{_EXPIRY}|PERSIST]",
    "mset": "MSET $string $value $string2 $value",
    "msetex": f"MSETEX 2 $string $value $string2 $value [NX|XX] [{_EXPIRY}|KEEPTTL]",
    "msetnx": "[DEL $string $string2;] MSETNX $string $value $string2 $value",
    "psetex": "PSETEX $string $ms $value",
    "set": f"SET $string $value [NX|XX|IFEQ $member] [GET] [{_EXPIRY}|KEEPTTL]",
    "setex": "SETEX $string $seconds $value",
    "setnx": "[DEL $string;] SETNX $string $value",
    "setrange": "SETRANGE $string $small $value",
    "bitfield": "BITFIELD $bits [OVERFLOW (WRAP|SAT|FAIL)] (SET|INCRBY) (u4|i16) $small $small",
    "bitop": "BITOP (AND|OR|XOR|DIFF|ONE) $bits $bits2 $string",
    "setbit": "SETBIT $bits $small (0|1)",
    "pfadd": "PFADD $hll $members",
    "pfdebug": "DEL $hll; PFADD $hll $member; PFDEBUG TODENSE $hll",
    "pfmerge": "PFMERGE $hll $hll2",
    # Keys of any type
    "copy": "COPY $any $any2 [DB $database] [REPLACE]",
    "del": "DEL $any [$any2]",
    "expire": f"EXPIRE $any $seconds {_CONDITION}",
    "expireat": f"EXPIREAT $any $at_seconds {_CONDITION}",
    "move": "MOVE $any $database [REPLACE]",
    "persist": "[PEXPIRE $any $ms;] PERSIST $any",
    "pexpire": f"PEXPIRE $any $ms {_CONDITION}",
    "pexpireat": f"PEXPIREAT $any $at_ms {_CONDITION}",
    "rename": "RENAME $any $any2",
    "renamenx": "[DEL $any2;] RENAMENX $any $any2",
    "restore": "RESTORE $string (0 $payload|$ms $payload|$at_ms $payload ABSTTL) [REPLACE] [IDLETIME 5]",
    "restore-asking": "RESTORE-ASKING $string (0|$ms) $payload REPLACE",
    "sort": "SORT ($list|$set|$zset) [LIMIT 0 5] ALPHA [DESC] STORE $list2",
    "unlink": "UNLINK $any [$any2]",
    # Lists. Clients that block wait for the queue.
    "blmove": f"BLMOVE $queue $list {_SIDE} {_SIDE} $timeout",
    "blmovem": f"BLMOVEM $queue $list {_SIDE} {_SIDE} $timeout {_HOW_MANY}",
    "blmpop": f"BLMPOP $timeout 2 $queue $queue2 {_SIDE} [COUNT 3]",
    "blpop": "BLPOP $queue $queue2 $timeout",
    "brpop": "BRPOP $queue $queue2 $timeout",
    "brpoplpush": "BRPOPLPUSH $queue $list $timeout",
    "linsert": "RPUSH $list a; LINSERT $list (BEFORE|AFTER) a $value",
    "lmove": f"[{_LIST};] LMOVE $list ($list|$list2|$queue) {_SIDE} {_SIDE}",
    "lmovem": f"[{_LIST};] LMOVEM $list ($list|$list2|$queue) {_SIDE} {_SIDE} {_HOW_MANY}",
    "lmpop": f"LMPOP 2 $list $list2 {_SIDE} [COUNT 3]",
    "lpop": "LPOP $list [2]",
    "lpush": "LPUSH ($list|$queue) $members",
    "lpushx": "LPUSHX $list $value",
    "lrem": f"[{_LIST};] LREM $list (0|1|-1) $member",
    "lset": f"[{_LIST};] LSET $list (0|1|-1) $value",
    "ltrim": "LTRIM $list (0|1) (-2|20)",
    "rpop": "RPOP $list [2]",
    "rpoplpush": "RPOPLPUSH $list ($list|$list2)",
    "rpush": "RPUSH ($list|$queue) $members",
    "rpushx": "RPUSHX $list $value",
    # Sets
    "sadd": "SADD $set $members",
    "sdiffstore": f"[{_SETS};] SDIFFSTORE $set $set2 $set",
    "sinterstore": f"[{_SETS};] SINTERSTORE $set $set $set2",
    "saddex": f"SADDEX $set [MNX|MXX] [PX $ms|PXAT $at_ms|KEEPTTL] {_MEMBERS}",
    "sexpire": f"[{_SETS};] SEXPIRE $set $seconds {_CONDITION} {_MEMBERS}",
    "sexpireat": f"[{_SETS};] SEXPIREAT $set $at_seconds {_CONDITION} {_MEMBERS}",
    "spersist": f"[SADDEX $set PX $ms MEMBERS 1 a;] SPERSIST $set ({_MEMBERS}|MEMBERS 1 a)",
    "spexpire": f"[{_SETS};] SPEXPIRE $set $ms {_CONDITION} {_MEMBERS}",
    "spexpireat": f"[{_SETS};] SPEXPIREAT $set $at_ms {_CONDITION} {_MEMBERS}",
    "smove": f"[{_SETS};] SMOVE $set $set2 $member",
    "spop": f"[{_SETS};] SPOP $set [2|100]",
    "srem": f"[{_SETS};] SREM $set $member $member",
    "sunionstore": "SUNIONSTORE $set $set $set2",
    # Hashes
    "hdel": f"[{_HASH};] HDEL $hash $member $member",
    "hexpire": f"[{_HASH};] HEXPIRE $hash $seconds {_CONDITION} {_FIELDS}",
    "hexpireat": f"[{_HASH};] HEXPIREAT $hash $at_seconds {_CONDITION} {_FIELDS}",
    "hgetdel": f"[{_HASH};] HGETDEL $hash {_FIELDS}",
    "hgetex": f"[{_HASH};] HGETEX $hash ({_EXPIRY}|PERSIST) {_FIELDS}",
    "himport|set": "HIMPORT PREPARE fields a b; HIMPORT SET $hash fields $value $value",
    "hincrby": "[HPEXPIRE $hash $ms FIELDS 1 count;] HINCRBY $hash count $small",
    "hincrbyfloat": "[HPEXPIRE $hash $ms FIELDS 1 sum;] HINCRBYFLOAT $hash sum $float",
    "hmset": "HMSET $hash $member $value $member $value",
    "hpersist": f"[HSETEX $hash PX $ms FIELDS 1 a $value;] HPERSIST $hash ({_FIELDS}|FIELDS 1 a)",
    "hpexpire": f"[{_HASH};] HPEXPIRE $hash $ms {_CONDITION} {_FIELDS}",
    "hpexpireat": f"[{_HASH};] HPEXPIREAT $hash $at_ms {_CONDITION} {_FIELDS}",
    "hset": "HSET $hash $pairs",
    "hsetex": f"HSETEX $hash [FNX|FXX] [{_EXPIRY}|KEEPTTL] {_FIELD_VALUES}",
    "hsetnx": "HSETNX $hash $member $value",
    # Sorted sets and places
    "bzmove": "BZMOVE $ranking $zset (MIN|MAX) $timeout [COUNT 3]",
    "bzmpop": "BZMPOP $timeout 2 $ranking $ranking2 (MIN|MAX) [COUNT 3]",
    "bzpopmax": "BZPOPMAX $ranking $ranking2 $timeout",
    "bzpopmin": "BZPOPMIN $ranking $ranking2 $timeout",
    "zadd": "ZADD ($zset|$ranking) [NX|XX|GT|LT] [CH] ($pairs|INCR $float $member)",
    "zdiffstore": f"[{_ZSET};] ZDIFFSTORE $zset2 2 $zset $set",
    "zincrby": "ZINCRBY ($zset|$ranking) $float $member",
    "zinterstore": f"[{_ZSET};] ZINTERSTORE $zset2 2 $zset ($zset|$set) {_COMBINE}",
    "zmove": f"[{_ZSET};] ZMOVE $zset ($zset2|$ranking) (MIN|MAX|BYSCORE -inf $float) [COUNT 2]",
    "zmovemember": f"{_ZSET}; ZMOVEMEMBER $zset $zset2 [NX|XX] MEMBERS 3 $member $member $member",
    "zmpop": "ZMPOP 2 $zset $zset2 (MIN|MAX) [COUNT 2]",
    "zpopmax": "ZPOPMAX $zset [2]",
    "zpopmin": "ZPOPMIN $zset [2]",
    "zrangestore": f"[{_ZSET};] ZRANGESTORE $zset2 $zset (0 5 [REV]|-inf 10 BYSCORE)",
    "zrem": f"[{_ZSET};] ZREM $zset $member $member",
    "zremrangebylex": "ZADD $words 0 $member 0 $member 0 $member; ZREMRANGEBYLEX $words - $lex",
    "zremrangebyrank": "ZREMRANGEBYRANK $zset 0 (0|2)",
    "zremrangebyscore": f"[{_ZSET};] ZREMRANGEBYSCORE $zset -inf $float",
    "zunionstore": f"ZUNIONSTORE $zset 2 $zset2 ($zset|$set) {_COMBINE}",
    "geoadd": "GEOADD $geo [NX|XX] [CH] $place $member",
    "georadius": f"[{_GEO};] GEORADIUS $geo $place 300 km (STORE $geo2|STOREDIST $zset)",
    "georadiusbymember": "GEOADD $geo $place a; GEORADIUSBYMEMBER $geo a 300 km (STORE $geo2|STOREDIST $zset)",
    "geosearchstore": f"[{_GEO};] GEOSEARCHSTORE $geo2 $geo FROMLONLAT $place (BYRADIUS 300|BYBOX 400 400) km [ASC COUNT 3]",
    # Streams. The ids of $stream count up from 1-0, so that $id often names an entry. The ids of $feed come from the clock.
    "xack": f"[{_PENDING};] XACK $stream $group $id $id $id",
    "xackdel": f"[{_PENDING};] XACKDEL $stream $group {_REFERENCES} {_IDS}",
    "xadd": "XADD ($stream [MAXLEN [=|~] 8] 1-*|$feed [NOMKSTREAM] [MAXLEN [~] 8|MINID 2] *) $member $value",
    "xautoclaim": f"{_PENDING}; XAUTOCLAIM $stream $group $consumer 0 0 [COUNT 2] [JUSTID]",
    # XADD names its producer only here, so that runs with servers that know no producers have none.
    "xcfgset": "XADD $feed (IDMP p $member|IDMPAUTO p) * a $member; XCFGSET $feed (IDMP-DURATION|IDMP-MAXSIZE) (50|200)",
    "xclaim": f"{_PENDING}; XCLAIM $stream $group $consumer 0 $id $id [IDLE 500|TIME 1600000000000] [RETRYCOUNT 7] [FORCE] [JUSTID]",
    "xdel": f"[{_ENTRY};] XDEL $stream $id $id",
    "xdelex": f"[{_PENDING};] XDELEX $stream {_REFERENCES} {_IDS}",
    "xgroup|create": "[XGROUP DESTROY $feed $group;] XGROUP CREATE $feed $group (0|$) MKSTREAM [ENTRIESREAD 0]",
    "xgroup|createconsumer": f"{_GROUP}; XGROUP CREATECONSUMER $stream $group $consumer",
    "xgroup|delconsumer": f"{_PENDING}; XGROUP DELCONSUMER $stream $group $consumer",
    "xgroup|destroy": f"[{_GROUP};] XGROUP DESTROY $stream $group",
    "xgroup|setid": f"{_GROUP}; XGROUP SETID $stream $group ($id|0|$) [ENTRIESREAD 1]",
    "xidmprecord": f"{_ENTRY}; XIDMPRECORD $stream p $member $id",
    "xnack": f"{_PENDING}; XNACK $stream $group (SILENT|FAIL|FATAL) {_IDS} [RETRYCOUNT 3] [FORCE]",
    "xreadgroup": f"({_GROUP}; XREADGROUP GROUP $group $consumer [COUNT 2] [NOACK] [CLAIM 0] STREAMS $stream (>|>|0)"
    "|XGROUP CREATE $feed $group $ MKSTREAM; XREADGROUP GROUP $group $consumer BLOCK $timeout_ms STREAMS $feed >)",
    "xsetid": "XADD $feed * a b; XSETID $feed $next_id [ENTRIESADDED 1000 [MAXDELETEDID 1-1]]",
    # Not MINID ~ with DELREF or ACKED: Redis 8.8 sends that to its replicas with a wrong id.
    "xtrim": f"[{_ENTRY}; {_ENTRY};] XTRIM $stream ((MAXLEN [~] (1|4)|MINID $id) [DELREF|ACKED]|MINID ~ $id)",
    # Arrays
    "ardel": f"[{_ARRAY};] ARDEL $array $small $small",
    "ardelrange": f"[{_ARRAY};] ARDELRANGE $array $small $small",
    "arinsert": "ARINSERT $array $members",
    "armset": "ARMSET $array $small $value 5000 $value",
    "arring": "ARRING $array (3|8) $value $value",
    "arseek": f"[{_ARRAY};] ARSEEK $array $small",
    "arset": "ARSET $array $small $members",
    # The types in server/types/
    **{name: template for sample in SAMPLES for name, template in sample.TEMPLATES.items()},
    # Functions
    "function|delete": "[FUNCTION LOAD REPLACE $library;] FUNCTION DELETE $library_name",
    "function|flush": "FUNCTION FLUSH [SYNC|ASYNC]",
    "function|load": "FUNCTION LOAD [REPLACE] $library",
    "function|restore": "FUNCTION RESTORE $libraries [FLUSH|APPEND|REPLACE]",
    # Whole databases: only those of which nothing is remembered. The event "flush" empties the others.
    "flushdb": "SELECT $scratch; FLUSHDB [SYNC|ASYNC]",
    "swapdb": "SWAPDB 2 3",
}

# Commands that write without the flag "write".
TEMPLATES_WITHOUT_FLAG = {
    "eval": "EVAL $script 2 $any $any2 $ms",
    "pfcount": "PFADD $hll $value; PFCOUNT $hll",
}

# Write commands that an event sends, because the checks must know of them.
SENT_BY_EVENT = {"migrate": "key-migration", "flushall": "flush", "cluster|flushslot": "flush"}

# Write commands that no client can send, and how they reach a server.
SENT_BY_SERVERS = {
    "trimslots": "a Redis 8 primary sends it to its replicas in the event migration-from-peer",
    "restore-appended": "the source of a slot migration sends it after a large value",
    "copy-apply": "tessera-cluster copy sends it, which scenarios/copying/faults.py tests",
    "copy-end": "the same",
}


def defines_an_index(name):
    """These commands change or need an index, and a run has only the one of search.py. scenarios/types/search*.py cover them."""
    return name.startswith(("ft.", "_ft.")) and not name.startswith("ft.sug")


# More of what fills, less of what empties. All others weigh 1.
WEIGHTS = {
    "set": 5, "rpush": 4, "lpush": 2, "sadd": 3, "hset": 3, "hsetex": 2, "zadd": 4, "xadd": 5, "xreadgroup": 4, "eval": 3, "del": 2,
    "flushdb": 0.05, "swapdb": 0.1, "function|flush": 0.2, "function|restore": 0.3, "function|delete": 0.3, "pfdebug": 0.2,
}  # fmt: skip

BLOCKING = ("blmove", "blmovem", "blmpop", "blpop", "brpop", "brpoplpush", "bzmove", "bzmpop", "bzpopmax", "bzpopmin", "xreadgroup")


def write_commands(server):
    """Names of the commands and subcommands that have the flag "write" in the server's table, except definitions of indexes."""
    table = server.call("COMMAND")
    names = {entry[0].decode().lower() for command in table for entry in (command, *command[9]) if b"write" in entry[2]}
    return {name for name in names if not defines_an_index(name)}
