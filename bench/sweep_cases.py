"""The data and the commands of bench/sweep, as templates of sweep_requests.py. In a script, ~~ stands for a space.

The commands of a family run one after the other on the same data. So a command that adds or removes is paired with one that undoes it.
"""

from dataclasses import dataclass

from sweep_requests import Size


@dataclass(frozen=True)
class Family:
    name: str
    sizes: list[Size]
    for_elements: str
    commands: str  # one template in each line
    for_keys: str = ""

    def templates(self) -> list[str]:
        return [line.strip() for line in self.commands.splitlines() if line.strip()]


SMALL, MEDIUM, LARGE, LONG_VALUES = Size(2000, 10), Size(200, 100), Size(3, 10_000), Size(40, 50, 2000)
STRINGS = [Size(20_000, value_bytes=16), Size(5000, value_bytes=1000), Size(200, value_bytes=50_000)]
WHOLE_VALUES = """
    DUMP $key
    RESTORE out 0 $dump REPLACE
    COPY $key out REPLACE
"""
READING_SETS = """
    SMEMBERS $key
    SRANDMEMBER $key $n
    SSCAN $key 0 COUNT 100
    SINTER $key $key2
    SINTERCARD 2 $key $key2
    SUNION $key $key2
    SDIFF $key $key2
    SUNIONSTORE out $key $key2
    SINTERSTORE out $key $key2
"""

FAMILIES = [
    Family(
        "strings",
        STRINGS,
        "SET $key $value",
        WHOLE_VALUES
        + """
        GET $key
        SET $key $value
        SET $key $value GET
        SET $key $value EX $ttl
        SET $new $value NX; GETDEL $new
        MGET [$anykey]
        MSET [$anykey $value]
        GETEX $key EX $ttl
        GETRANGE $key 2 9
        SETRANGE $key 2 abcdef
        APPEND $new $value; APPEND $new $value; UNLINK $new
        DIGEST $key
        """,
    ),
    Family(
        "keys",
        [Size(20_000, value_bytes=50)],
        "SET $key $value EX $ttl",
        """
        EXISTS $key
        TYPE $key
        TTL $key
        EXPIRE $key $ttl
        TOUCH [$anykey]
        RENAME $key $new; RENAME $new $key
        RANDOMKEY
        SCAN 0
        SCAN 0 COUNT 1000 MATCH *7 TYPE string
        KEYS key:12*
        OBJECT ENCODING $key
        MEMORY USAGE $key
        LCS $key $key2
        """,
    ),
    Family(
        "counters",
        [Size(20_000, value_bytes=6)],
        "SET $key $number",
        """
        INCR $key
        INCRBY $key 1234567890123456789; DECRBY $key 1234567890123456789
        MULTI; INCR $key; EXPIRE $key $ttl; EXEC
        WATCH $key; MULTI; INCR $key; EXEC
        EVAL return~~redis.call('INCR',KEYS[1]) 1 $key
        EVAL return~~cjson.encode(cjson.decode(ARGV[1])) 0 {"id":7,"tags":["a","b"]}
        INCRBYFLOAT $key 0.25
        """,
    ),
    Family(
        "bitmaps",
        [Size(2000, value_bytes=64), Size(200, value_bytes=10_000), Size(4, value_bytes=1_000_000)],
        "SETBIT $key $lastbit 1",
        """
        BITPOS $key 1
        SETBIT $key $bit 1
        GETBIT $key $bit
        BITCOUNT $key
        BITFIELD $key INCRBY u8 16 1 GET u16 $bit
        BITOP AND out $key $key2
        BITOP XOR out $key $key2 $key3
        BITOP NOT out $key
        BITOP ONE out $key $key2 $key3
        """,
    ),
    Family(
        "HyperLogLogs",
        [SMALL, Size(100, 500), Size(3, 30_000)],
        "PFADD $key [$member]",
        """
        PFADD $key $member
        PFADD $key [$member]
        PFCOUNT $key
        PFCOUNT $key $key2 $key3
        PFMERGE out $key $key2 $key3
        PFMERGE $new $key; PFCOUNT $new; DEL $new
        """,
    ),
    Family(
        "lists",
        [SMALL, MEDIUM, LARGE, LONG_VALUES],
        "RPUSH $key [$member]",
        WHOLE_VALUES
        + """
        LINDEX $key $index
        LRANGE $key 0 -1
        LPOS $key $member
        LSET $key $index $member
        LINSERT $key BEFORE $member $new; LREM $key 1 $new
        SORT $key ALPHA LIMIT 0 10
        LMOVE $key $key RIGHT LEFT
        LPUSH $key $value; RPOP $key
        RPUSH $key $value; BLPOP $key 0
        RPUSH $key [$value]; LPOP $key $n
        RPUSH $key $value; LTRIM $key 1 -1
        """,
    ),
    Family(
        "hashes",
        [SMALL, MEDIUM, LARGE, Size(20, 50, 10_000)],
        "HSET $key [$field $value]",
        WHOLE_VALUES
        + """
        HGET $key $field
        HMGET $key [$anyfield]
        HGETALL $key
        HKEYS $key
        HSCAN $key 0 COUNT 100
        HRANDFIELD $key $n
        HSET $key $field $value
        HSET $key [$field $value]
        HSET $new [$field $value]; DEL $new
        HDEL $key $field; HSETNX $key $field $value
        HINCRBY $key count 1
        HINCRBYFLOAT $key sum 0.25
        """,
    ),
    Family(
        "hashes with expiries",
        [Size(2000, 5), Size(400, 50), LARGE],
        "HSETEX $key EX $ttl FIELDS $n [$field $value]",
        """
        HGET $key $field
        HGETALL $key
        HTTL $key FIELDS $n [$field]
        HEXPIRE $key $ttl FIELDS $n [$field]
        HGETEX $key EX $ttl FIELDS $n [$field]
        HSETEX $key EX $ttl FIELDS $n [$field $value]
        HSETEX $new EX $ttl FIELDS $n [$field $value]; DEL $new
        HPERSIST $key FIELDS 1 $field; HEXPIRE $key $ttl FIELDS 1 $field
        """,
    ),
    Family(
        "sets",
        [SMALL, MEDIUM, LARGE],
        "SADD $key [$member]",
        WHOLE_VALUES
        + READING_SETS
        + """
        SISMEMBER $key $member
        SMISMEMBER $key [$member]
        SREM $key $member; SADD $key $member
        SADD $new [$member]; DEL $new
        SADD $key $new; SPOP $key
        """,
    ),
    Family(
        "sets of integers",
        [SMALL, Size(100, 400), LARGE],
        "SADD $key [$integer]",
        READING_SETS
        + """
        SISMEMBER $key $integer
        SREM $key $integer; SADD $key $integer
        SADD $new [$number]; DEL $new
        SORT $key
        RESTORE out 0 $dump REPLACE
        """,
    ),
    Family(
        "sorted sets",
        [SMALL, MEDIUM, Size(20, 1000), Size(2, 20_000)],
        "ZADD $key [$price $member]",
        WHOLE_VALUES
        + """
        ZSCORE $key $member
        ZMSCORE $key [$member]
        ZRANK $key $member
        ZCOUNT $key $number +inf
        ZRANGE $key 0 99
        ZREVRANGE $key 0 99 WITHSCORES
        ZRANGEBYSCORE $key $number +inf LIMIT 0 10
        ZRANDMEMBER $key $n
        ZSCAN $key 0 COUNT 100
        ZRANGESTORE out $key 0 -1
        ZUNION 2 $key $key2
        ZUNIONSTORE out 2 $key $key2
        ZINTERSTORE out 2 $key $key2
        ZDIFF 2 $key $key2
        ZINCRBY $key 1 $member
        ZADD $key $number $member
        ZADD $key [$fraction $member]
        ZADD $key NX [$fraction $member]
        ZADD $new [$fraction $member]; DEL $new
        ZREM $key $member; ZADD $key $number $member
        ZADD $key -1 $new; ZPOPMIN $key
        ZADD $key -1 $new; ZREMRANGEBYSCORE $key -inf -1
        """,
    ),
    Family(
        "sorted sets with equal scores",
        [MEDIUM, Size(2, 10_000, 60)],
        "ZADD $key [0 $word]",
        """
        ZSCORE $key $word
        ZRANK $key $word
        ZRANGEBYLEX $key (m + LIMIT 0 10
        ZRANGESTORE out $key 0 -1 REV
        ZREM $key $word; ZADD $key 0 $word
        ZINCRBY $key 1 $word
        """,
    ),
    Family(
        "places",
        [SMALL, Size(2, 10_000)],
        "GEOADD $key [$degrees $degrees $member]",
        """
        GEOADD $key $degrees $degrees $member
        GEOPOS $key $member
        GEOHASH $key $member
        GEODIST $key $member $member
        GEOSEARCH $key FROMLONLAT $degrees $degrees BYRADIUS 50 km ASC COUNT 10
        GEOSEARCH $key FROMMEMBER $member BYBOX 100 100 km WITHCOORD WITHDIST
        """,
    ),
    Family(
        "streams",
        [Size(1000, 10), Size(2, 10_000), LONG_VALUES],
        "XADD $key $id sensor $index reading $value",
        WHOLE_VALUES
        + """
        XRANGE $key $id + COUNT 10
        XREVRANGE $key + - COUNT 100
        XREAD COUNT 100 STREAMS $key $id
        XINFO STREAM $key
        XADD $key MAXLEN $size * sensor 1 reading $value
        XADD $key MAXLEN ~ $size * sensor 1 reading $value
        """,
    ),
    Family(
        "streams with a group",
        [Size(2000, 2), Size(2, 10_000)],
        "XADD $key $id reading $value",
        """
        XPENDING $key group
        XPENDING $key group $id + 10
        XCLAIM $key group other 0 $id
        XAUTOCLAIM $key group worker 0 $id COUNT 10
        XACK $key group $id; XCLAIM $key group worker 0 $id FORCE JUSTID
        XADD $key * reading $value; XREADGROUP GROUP group worker STREAMS $key >
        """,
        for_keys="XGROUP CREATE $key group 0; XREADGROUP GROUP group worker STREAMS $key >",
    ),
    Family(
        "arrays",
        [SMALL, LARGE],
        "ARSET $key $index [$value]",
        """
        ARGET $key $index
        ARSET $key $index $value
        ARMGET $key [$index]
        ARGETRANGE $key 0 99
        ARRING $key $size $value
        """,
    ),
    Family(
        "vector sets",
        [Size(2, 500, 256)],
        "VADD $key FP32 $vector $field",
        """
        VSIM $key ELE $field
        VEMB $key $field
        VREM $key $field; VADD $key FP32 $vector $field
        """,
    ),
    Family(
        "the server",
        [Size(1)],
        "SET $key $value",
        """
        PING
        HELLO 2
        TIME
        DBSIZE
        SELECT 0
        INFO
        INFO everything
        INFO replication
        CONFIG GET maxmemory
        CONFIG GET *
        CONFIG SET slowlog-max-len 100; CONFIG SET slowlog-max-len 128
        CLIENT SETNAME worker
        CLIENT LIST
        ACL WHOAMI
        COMMAND INFO set
        SLOWLOG LEN
        PUBLISH news $value
        SUBSCRIBE news; UNSUBSCRIBE news
        """,
    ),
]
