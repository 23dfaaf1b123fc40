"""Values that contradict themselves, but that Redis 7.2 and Valkey load, are loaded with a warning and written back correctly.
Values whose elements cannot all be kept are still refused."""

import struct

from support.all_types import link_is_up, wait_until_caught_up
from support.process import Server, StartFailed
from support.rdb import encode_length, encode_text, make_file, sign_dump
from support.scenario import contains, equal
from support.wait import eventually

INTSET, HASH_LISTPACK, ZSET_LISTPACK, STREAM, SET_LISTPACK = 11, 16, 17, 19, 20
SAME_FIELDS = 2


def listpack(*elements):
    """Of numbers below 128 and short texts."""
    packed = [bytes([e]) if isinstance(e, int) else bytes([0x80 | len(e)]) + e for e in elements]
    body = b"".join(element + bytes([len(element)]) for element in packed)
    return encode_text(struct.pack("<IH", len(body) + 7, len(elements)) + body + b"\xff")


def lengths(*numbers):
    return b"".join(map(encode_length, numbers))


def raw_id(ms):
    return struct.pack(">QQ", ms, 0)


def group(name, pending=(), consumers=()):
    moment = struct.pack("<Q", 5)
    body = encode_text(name) + lengths(3, 0, 3, len(pending)) + b"".join(raw_id(ms) + moment + lengths(1) for ms in pending)
    body += lengths(len(consumers))
    for consumer, owned in consumers:
        body += encode_text(consumer) + moment + lengths(len(owned)) + b"".join(map(raw_id, owned))
    return body


def stream(ids=(1, 2, 3), length=3, last=3, live=3, deleted=0, flags=SAME_FIELDS, back_count=4, groups=()):
    entries = [element for ms in ids for element in (flags, ms - 1, 0, b"v", back_count)]
    node = encode_text(raw_id(1)) + listpack(live, deleted, 1, b"f", 0, *entries)
    return STREAM, lengths(1) + node + lengths(length, last, 0, 1, 0, 0, 0, 3, len(groups)) + b"".join(groups)


def entries(client, key):
    return client("XLEN", key), [id for id, _ in client("XRANGE", key, "-", "+")], client("XADD", key, "3-0", "f", "v").code


def group_names(client, key):
    return [info[1] for info in client("XINFO", "GROUPS", key)]


def owners(client, key):
    return [(id, consumer) for id, consumer, *_ in client("XPENDING", key, "g", "-", "+", 10)]


def reply_of(command, *arguments):
    return lambda client, key: client(command, key, *arguments)


THREE_ENTRIES = entries, (3, [b"1-0", b"2-0", b"3-0"], "ERR")
# By key: the value, a function that reads it, and what that returns. RESTORE accepts the first kind, as in Redis 7.2 and Valkey.
WRONG_SUMMARIES = {
    "length-too-high": (stream(length=5), *THREE_ENTRIES),
    "length-too-low": (stream(length=2), *THREE_ENTRIES),
    "last-id-too-low": (stream(last=2), *THREE_ENTRIES),
    "live-counted-as-deleted": (stream(live=2, deleted=1, length=2), *THREE_ENTRIES),
}
WRONG_STRUCTURES = {
    "node-count-too-high": (stream(live=4), *THREE_ENTRIES),
    "node-count-too-low": (stream(live=2), *THREE_ENTRIES),
    "unknown-flags": (stream(flags=SAME_FIELDS | 4), *THREE_ENTRIES),
    "wrong-back-count": (stream(back_count=5), *THREE_ENTRIES),
    "groups-unsorted": (stream(groups=[group(b"h"), group(b"g")]), group_names, [b"g", b"h"]),
    "consumers-unsorted": (stream(groups=[group(b"g", [1, 2], [(b"d", [1]), (b"c", [2])])]), owners, [(b"1-0", b"d"), (b"2-0", b"c")]),
    "pending-unsorted": (stream(groups=[group(b"g", [2, 1], [(b"c", [2, 1])])]), owners, [(b"1-0", b"c"), (b"2-0", b"c")]),
    "pending-without-owner": (stream(groups=[group(b"g", [1, 2], [(b"c", [1])])]), owners, [(b"1-0", b"c"), (b"2-0", b"")]),
    "pending-with-two-owners": (stream(groups=[group(b"g", [1], [(b"c", [1]), (b"d", [1])])]), owners, [(b"1-0", b"c")]),
    "field-twice": ((HASH_LISTPACK, listpack(b"a", 1, b"a", 2)), reply_of("HGETALL"), [b"a", b"1"]),
    "member-twice": ((SET_LISTPACK, listpack(b"a", b"a")), reply_of("SMEMBERS"), [b"a"]),
    "scored-twice": ((ZSET_LISTPACK, listpack(b"a", 1, b"a", 2)), reply_of("ZRANGE", 0, -1, "WITHSCORES"), [b"a", b"1"]),
    "intset-unsorted": ((INTSET, encode_text(struct.pack("<IIhhh", 2, 3, 5, 3, 3))), reply_of("SMEMBERS"), [b"3", b"5"]),
}
ALL = WRONG_SUMMARIES | WRONG_STRUCTURES


def with_file(binary, values):
    server = Server(binary)
    with open(server.path("dump.rdb"), "wb") as file:
        file.write(make_file(b"".join(bytes([kind]) + encode_text(key.encode()) + body for key, (kind, body) in values.items())))
    return server


def check(server, cases):
    with server.client() as client:
        for key, (_, read, expected) in cases.items():
            equal(read(client, key), expected, key)


def test_a_file_loads_with_warnings_and_is_saved_correctly(options):
    server = with_file(options.server, {key: value for key, (value, _, _) in ALL.items()} | {"sound": stream()}).start()
    check(server, ALL)
    for key in ALL:
        contains(server.log(), f'inconsistent value for key "{key}"')
    equal(server.log().count("inconsistent value"), len(ALL))
    server.call("SAVE")
    server.kill()
    again = Server(options.server, directory=server.directory)
    warnings = again.log().count("inconsistent value")
    check(again.start(), ALL)
    equal(again.log().count("inconsistent value"), warnings)


def test_restore_repairs_summaries_and_propagates_the_repaired_value(options):
    primary = Server(options.server, repl_diskless_sync_delay=0).start()
    replica = Server(options.reference, replica_read_only="no").start()  # would keep a wrong length
    replica.call("REPLICAOF", primary.host, primary.port)
    eventually(lambda: link_is_up(replica), 60)
    with primary.client() as client:
        for key, ((kind, body), _, _) in ALL.items():
            expected = b"OK" if key in WRONG_SUMMARIES else b"ERR Bad data format"
            equal(client("RESTORE", key, 0, sign_dump(bytes([kind]) + body, version=10)), expected, key)
    wait_until_caught_up(primary, replica)
    check(primary, WRONG_SUMMARIES)
    check(replica, WRONG_SUMMARIES)


def test_a_file_is_refused_if_entries_would_be_lost(options):
    server = with_file(options.server, {"s": stream(ids=(1, 2, 2))})
    try:
        server.start()
    except StartFailed:
        contains(server.log(), "its entries are not in order of their ids")
    else:
        raise AssertionError("the server started")
