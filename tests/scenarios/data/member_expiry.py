"""Expiry of set members. No Redis 8.12 can be installed, so the expected replies come from its command reference."""

import pytest

from support.process import Server
from support.scenario import contains, equal
from support.wait import eventually

FAR = 4_000_000_000_000


def check(client, script):
    for command, expected in script:
        reply = client(*command.split())
        contains(reply, expected.encode()) if isinstance(expected, str) else equal(reply, expected, command)


def start_pair(options, **settings):
    primary = Server(options.server, enable_debug_command="yes", repl_diskless_sync_delay=0, **settings).start()
    replica = Server(options.server, enable_debug_command="yes", replicaof=[primary.host, primary.port]).start()
    eventually(lambda: replica.info("replication")["master_link_status"] == "up")
    return primary, replica


@pytest.mark.parametrize("entries, preamble", [(128, "yes"), (0, "no")])
def test_replies_and_their_effects_on_replicas_and_files(options, entries, preamble):
    primary, replica = start_pair(options, set_max_listpack_entries=entries, appendonly="yes", aof_use_rdb_preamble=preamble)
    check(primary.client(), [
        ("SEXPIRE s 9 MEMBERS 1 1", [-2]), ("SADDEX s MXX MEMBERS 1 1", 0), ("SADDEX s EX 0 MEMBERS 1 1", 0), ("EXISTS s", 0),
        ("SADD s 1 2 3 4", 4), (f"SPEXPIREAT s {FAR} MEMBERS 3 1 2 9", [1, 1, -2]),
        ("OBJECT ENCODING s", b"listpackex" if entries else b"hashtable"),
        ("SEXPIRE s 900 NX MEMBERS 1 1", [0]), ("SEXPIRE s 900 MEMBERS 2 1 3 GT", [0, 0]), ("SEXPIRE s 900 XX MEMBERS 2 2 3", [1, 0]),
        ("SPERSIST s MEMBERS 3 2 3 9", [1, -1, -2]), ("SPEXPIRE s 0 LT MEMBERS 2 4 4", [2, -2]), ("SADD s 1", 0),
        ("SEXPIRETIME s MEMBERS 3 1 2 4", [FAR // 1000, -1, -2]), ("SADDEX s MNX MEMBERS 2 1 new", 0),
        (f"SADDEX s PXAT {FAR + 1} MEMBERS 3 a b c", 1), ("SADDEX s KEEPTTL MEMBERS 1 a", 0), ("SADDEX s MEMBERS 1 b", 1),
        ("SREM s c", 1), ("SADD s c", 1), ("STTL s MEMBERS 2 b c", [-1, -1]), ("SUNIONSTORE u s", 6), ("SPTTL u MEMBERS 1 a", [-1]),
        ("SMOVE s u a", 1), ("COPY u v", 1), ("SET text 1", b"OK"), ("STTL text MEMBERS 1 a", "WRONGTYPE"),
        ("SEXPIRE s -1 MEMBERS 1 a", "must be >= 0"), ("SEXPIRE s 1 NX XX MEMBERS 1 a", "Multiple condition"),
        ("SEXPIRE s 1 MEMBERS 3 a b", "wrong number"), ("STTL s MEMBERS 1 a b", "must match"), ("SADDEX s EX 1 MXX", "missing MEMBERS"),
        ("SADDEX s EX 1 KEEPTTL MEMBERS 1 a", "Only one of EX"), ("SADDEX s MEMBERS 1 a EX", "missing expire time"),
    ])  # fmt: skip
    primary.call("RESTORE", "w", 0, primary.call("DUMP", "v"))
    digest = primary.call("DEBUG", "DIGEST")
    eventually(lambda: replica.call("DEBUG", "DIGEST") == digest)
    for _ in range(2):
        primary.terminate()
        primary.start()
        equal((primary.call("DEBUG", "DIGEST"), primary.call("SPEXPIRETIME", "w", "MEMBERS", 2, "a", "b")), (digest, [FAR + 1, -1]))
        primary.call("BGREWRITEAOF")
        eventually(lambda: primary.info("persistence")["aof_rewrite_in_progress"] == "0")
    contains(primary.client()("PSYNC", "?", -1), b"expiring set members")


def test_expired_members_are_hidden_and_then_deleted(options):
    primary, replica = start_pair(options, notify_keyspace_events="Es")
    listener = primary.client()
    listener("SUBSCRIBE", "__keyevent@0__:sexpired")
    primary.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    for key in ("s", "added", "popped", "stored"):
        check(primary.client(), [(f"SADD {key} 1", 1), (f"SADDEX {key} PX 1 MEMBERS 2 2 3", 1)])
    primary.call("SADDEX", "all", "PX", 1, "MEMBERS", 1, "x")
    eventually(lambda: replica.call("DBSIZE") == 5 and replica.call("SCARD", "all") == 0)
    equal([replica.call(*command.split()) for command in ("SMEMBERS all", "SRANDMEMBER all", "SORT_RO all")], [[], None, []])
    for server in (replica, primary):
        check(server.client(), [
            ("SISMEMBER s 2", 0), ("SMISMEMBER s 1 2", [1, 0]), ("SCARD s", 1), ("STTL s MEMBERS 1 2", [-2]), ("SSCAN s 0", [b"0", [b"1"]]),
            *((read, [b"1"]) for read in ("SINTER s s", "SMEMBERS s", "SUNION s", "ZUNION 1 s", "SORT_RO s", "SRANDMEMBER s 5")),
        ])  # fmt: skip
    equal(listener.read()[2], b"s")
    check(primary.client(), [("SADD added 2", 1), ("STTL added MEMBERS 1 2", [-1]), ("SPOP popped 2", [b"1"]), ("SDIFFSTORE d stored", 1)])
    changes = primary.info("persistence")["rdb_changes_since_last_save"]
    primary.call("DEBUG", "SET-ACTIVE-EXPIRE", 1)
    eventually(lambda: replica.call("EXISTS", "all") == 0 and replica.call("DEBUG", "DIGEST") == primary.call("DEBUG", "DIGEST"))
    equal(primary.info("persistence")["rdb_changes_since_last_save"], changes, "an expiry is no write")


def test_a_full_sync_replaces_the_data_of_a_replica(options):
    primary, replica = (Server(options.server, repl_diskless_sync_delay=0).start() for _ in range(2))
    primary.call("SADDEX", "s", "PXAT", FAR, "MEMBERS", 2, "a", "b")
    replica.call("SET", "old", 1)  # so that it checks the file before it loads it
    replica.call("REPLICAOF", primary.host, primary.port)
    eventually(lambda: replica.info("replication")["master_link_status"] == "up")
    equal(replica.call("SPEXPIRETIME", "s", "MEMBERS", 1, "a"), [FAR])
