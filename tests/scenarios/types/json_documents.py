"""JSON documents: replies, limits, Redis's formats, and large documents. No Redis with this module can be installed, so the expected
values come from Redis's documentation."""

import json
import struct

import pytest

from support.all_types import wait_until_caught_up
from support.process import Server
from support.rdb import encode_text, sign_dump
from support.resp import Error, ReplyError
from support.scenario import contains, equal
from support.scripted_primary import ScriptedPrimary, rdb_file
from support.shards import Shards
from support.wait import eventually

DEBUG = {"enable_debug_command": "yes", "repl_diskless_sync_delay": 0}
NO_KEY = "ERR could not perform this operation on a key that doesn't exist"
NO_ARRAY = "ERR Path does not exist or not an array"


def plain(reply):
    if isinstance(reply, dict):
        return {plain(name): plain(value) for name, value in reply.items()}
    if isinstance(reply, list):
        return [plain(element) for element in reply]
    return reply.decode() if isinstance(reply, bytes) else reply


def check(client, script):
    """A command is a tuple of arguments, or a string of arguments without blanks."""
    for command, expected in script:
        equal(repr(plain(client(*(command.split() if isinstance(command, str) else command)))), repr(expected), str(command)[:200])


def compact(value):
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def test_replies(options):
    server = Server(options.server).start()
    with server.client() as client:
        check(client, [
            ('JSON.SET d $ {"z":1,"a":[1,2.0,"x"],"in":{"a":"s","on":true,"z":null}}', "OK"), ("TYPE d", "ReJSON-RL"),
            ("JSON.GET d .in.a", '"s"'), ("JSON.GET d $..z", "[1,null]"), ("JSON.GET d $.no", "[]"), ("JSON.GET none", None),
            ("JSON.GET d .no", "ERR Path does not exist"), ("JSON.GET d z a[-1]", '{"z":1,"a[-1]":"x"}'),
            ("JSON.GET d ..z $.z $.z", '{"..z":[1,null],"$.z":[1]}'), ("JSON.MGET d none $.z", ["[1]", None]),
            ("JSON.GET d INDENT _ NEWLINE | SPACE ~ NOESCAPE $.in", '[|_{|__"a":~"s",|__"on":~true,|__"z":~null|_}|]'),
            ("JSON.SET d $.z 2 NX", None), ("JSON.SET d $.new 2 XX", None), ("JSON.SET d $.no.new 2", None),
            ("JSON.SET d $.z 2 NX XX", "ERR syntax error"), ("JSON.SET d $..new 2", "Err wrong static path"),
            ("JSON.SET d $.a[3] 2", "ERR array index out of range"), ("JSON.SET none $ 2 XX", None),
            ("JSON.SET none $.a 2", "ERR new objects must be created at the root"),
            ("JSON.SET d $ text", "expected ident at line 1 column 2"), ("JSON.SET d $ [1,]", "trailing comma at line 1 column 4"),
            ('JSON.SET d $ {"a":1', "EOF while parsing an object at line 1 column 6"),
            ("JSON.NUMINCRBY d .z x", "ERR expected value at line 1 column 1"), ('JSON.NUMINCRBY d .z "1"', "bad input number"),
            ("JSON.NUMINCRBY d $.a[*] 2", "[3,4.0,null]"), ("JSON.NUMMULTBY d .z 2.5", "2.5"), ("JSON.NUMPOWBY d .a[0] 3", "27"),
            ("JSON.NUMINCRBY d .in 1", "ERR Path does not exist or does not contains a number"), ("JSON.NUMINCRBY none $ 1", NO_KEY),
            ("JSON.TYPE d $.a[*]", ["integer", "number", "string"]), ("JSON.TYPE d", "object"), ("JSON.TYPE d .no", None),
            ("JSON.TOGGLE d $.in.*", [None, 0, None]), ("JSON.TOGGLE d .in.on", "true"),
            ('JSON.STRAPPEND d $..a "\\u00e4\\n"', [None, 4]), ("JSON.STRLEN d .in.a", 4), ("JSON.STRLEN none", None),
            ("JSON.STRLEN d", "WRONGTYPE wrong type of path value - expected string"), ("JSON.STRLEN none $", NO_KEY),
            ('JSON.ARRAPPEND d $..a {"x":1,"y":2} 4', [5, None]), ("JSON.ARRAPPEND d .z 1", NO_ARRAY),
            ('JSON.ARRINDEX d .a {"y":2,"x":1}', 3), ("JSON.ARRINDEX d $..a 4", [4, None]), ("JSON.ARRINDEX d .a 4 0 -1", -1),
            ("JSON.ARRINSERT d .a -1 null", 6), ("JSON.ARRINSERT d .a 7 1", "ERR index out of bounds"),
            ("JSON.ARRPOP d $..a", ["4", None]), ("JSON.ARRPOP d .a -99", "27"), ("JSON.ARRTRIM d .a 1 -2", 2),
            ("JSON.ARRTRIM d .a x 1", "Couldn't parse as integer"), ("JSON.ARRLEN d $.*", [None, 2, None]),
            ("JSON.OBJKEYS d $.*", [None, None, ["a", "on", "z"]]), ("JSON.OBJLEN d", 3), ("JSON.OBJLEN d .no", None),
            ("JSON.RESP d", ["{", "z", "2.5", "a", ["[", "x", ["{", "x", 1, "y", 2]], "in", ["{", "a", "sä\n", "on", "true", "z", None]]),
            ('JSON.MERGE d $ {"a":null,"in":{"a":{"b":null,"c":1},"on":null},"z":[]}', "OK"),
            ("JSON.GET d", '{"z":[],"in":{"a":{"c":1},"z":null}}'), ("JSON.ARRPOP d .z", None),
            ("JSON.CLEAR d $..*", 1), ("JSON.DEBUG MEMORY d $.in", [2]), ("JSON.DEL d $.no", 0), ("JSON.FORGET d z", 1),
            ("JSON.DEL d $..*", 1), ("EXISTS d", 0), ("JSON.DEL d", 0),
            ("SET s x", "OK"), ("JSON.SET s $ 1", "Existing key has wrong Redis type"), ("JSON.MGET s .", [None]),
        ])  # fmt: skip
        contains(client("JSON.DEL", "d", "$.a["), b"Error occurred at position 4")
    with server.client(protocol=3) as client:
        check(client, [
            ('JSON.SET d $ {"a":[1,2.5,true],"b":{"c":[]}}', "OK"), ("JSON.GET d .b", '{"c":[]}'),
            ("JSON.TYPE d $.*", [["array", "object"]]), ("JSON.TYPE d", ["object"]), ("JSON.TYPE none", [None]),
            ("JSON.NUMINCRBY d $.a[*] 1", [2, 3.5, None]), ("JSON.NUMMULTBY d .a[0] 2", [4]), ("JSON.RESP d .a", ["[", 4, 3.5, "true"]),
            ("JSON.GET d FORMAT EXPAND $.b", [[{"c": []}]]), ("JSON.GET d FORMAT EXPAND1 $.b", [[{"c": "[]"}]]),
            ("JSON.ARRPOP d FORMAT EXPAND $.a", [True]),
        ])  # fmt: skip


def test_numbers_and_strings_print_as_in_redis(options):
    texts = {
        "[9223372036854775807,-9223372036854775808,18446744073709551615]": None,
        "[18446744073709551616,-9223372036854775809,-0]": "[1.8446744073709552e19,-9.223372036854776e18,-0.0]",
        "[1E2,0.10,1e15,1e16,1e-5,1.5e-6,5e-324,1.7976931348623157e308]": "[100.0,0.1,1000000000000000.0,1e16,0.00001,1.5e-6,5e-324,1.7976931348623157e308]",
        "1e999": "number out of range at line 1 column 5",
        ' { "b" : 1 , "a" : "\\/\\u00e4\\u001F\\u0000\\t\\ud83d\\ude00" , "b" : 2 } ': '{"b":2,"a":"/ä\\u001f\\u0000\\t😀"}',
    }
    with Server(options.server).start().client() as client:
        for text, printed in texts.items():
            reply = client("JSON.SET", "k", "$", text)
            equal(plain(reply if isinstance(reply, Error) else client("JSON.GET", "k")), printed or text)
        check(client, [
            ("JSON.SET k $ 9223372036854775806", "OK"), ("JSON.NUMINCRBY k . 1", "9223372036854775807"),
            ("JSON.NUMINCRBY k . 1", "ERR numeric overflow"), ("JSON.NUMMULTBY k . 1e300", "ERR result is not a number"),
            ("JSON.SET k $ [[0.123456789,1000.3,2],[2049]] FPHA fp16", "OK"), ("JSON.GET k", "[[0.1235,1000.5,2.0],[2049]]"),
            ("JSON.SET k $ [0.123456789] FPHA FP32", "OK"), ("JSON.GET k", "[0.12345679]"),
            ("JSON.SET k $ [70000.0] FPHA FP16", "ERR value out of range for FP16"), ("JSON.SET k $ 1 FPHA x", "ERR invalid FPHA type"),
        ])  # fmt: skip


def test_paths(options):
    items = [{"id": 1, "tag": "Alpha", "n": [1, 2]}, {"id": 2.0, "tag": "beta", "n": []}, {"id": 3, "a-b c": None}]
    selections = {
        "$.items[0,-1].id": [1, 3], "$.items[1:].id": [2.0, 3], "$.items[::-2].id": [3, 1], "$..n[*]": [1, 2],
        "$['items'][0]['id',\"tag\"]": [1, "Alpha"], "$.items.[2]['a-b c']": [None], "$.items[?(@.id == 2)].tag": ["beta"],
        "$.items[?(@.id >= $.least && @.tag || @.n[1] == 2)].id": [1, 2.0], "$.items[?(!@.tag)].id": [3],
        '$.items[?(@.tag =~ "(?i)^al\\w+")].id': [1], "$.items[?(@.tag =~ $.pattern)].id": [2.0], '$.items[?(@.tag =~ "(")]': [],
        "$.items[?(@.tag != 'beta')].id": [1, 3], "$.items[?(@.n[*] > 1)].id": [1], "$.items[?@.id * 2 - 1 in [1, 5]].id": [1, 3],
        "$.items[?length(@.tag) == 4 || @.n.sum() == 3].id": [1, 2.0], "$.items[?@.n subsetof [2]].id": [2.0],
    }  # fmt: skip
    with Server(options.server).start().client() as client:
        # With long members, the same paths run on the form of large documents.
        for padding in ("", "p" * 3000):
            client.ok("JSON.SET", "d", "$", compact({"items": [{**item, "p": padding} for item in items], "least": 2, "pattern": "et"}))
            check(client, [(("JSON.GET", "d", path), compact(matches)) for path, matches in selections.items()])


def test_failed_commands_change_nothing(options):
    def nested(depth):
        return "[" * depth + "]" * depth

    with Server(options.server, **DEBUG).start().client(timeout_s=120) as client:
        for padding in ("", "p" * 3000):
            client.ok("JSON.MSET", "d", "$", compact({"n": [1, 2**63 - 1], "l": [[1, 2], []], "p": padding}), "deep", "$", nested(128))
            client.ok("JSON.SET", "wide", "$", compact([0] * 20_000))
            client.ok("JSON.SET", "long", "$", compact(["s" * 100_000]))
            client.ok("SET", "s", "x")
            before = client.ok("DEBUG", "DIGEST"), client.info("persistence")["rdb_changes_since_last_save"]
            check(client, [
                ("JSON.NUMINCRBY d $.n[*] 1", "ERR numeric overflow"), ("JSON.ARRINSERT d $.l[*] 1 0", "ERR index out of bounds"),
                ("JSON.ARRAPPEND d $.n 1 x", "expected value at line 1 column 1"),
                ("JSON.MSET d $.a 1 new $ 1 d $.b 2 s $ 1", "Existing key has wrong Redis type"),
                ("JSON.MSET d $.n 1 d $.n[0] 1", "ERR array index out of range"),
                (f"JSON.SET d $ {nested(129)}", "recursion limit exceeded at line 1 column 129"),
                (f"JSON.SET d $ {nested(100_000)}", "recursion limit exceeded at line 1 column 129"),
                (f"JSON.SET d $.a {nested(128)}", "ERR recursion limit exceeded"),
                ("JSON.ARRAPPEND deep $..* []", "ERR recursion limit exceeded"),
                (f'JSON.SET wide $[*] "{"s" * 30_000}"', "ERR the document would be larger than 512 MiB"),
                (f"JSON.GET long $[{'0,' * 6000}0]", "ERR the reply would be larger than 512 MiB"),
                (f"JSON.GET d $[?{'(' * 200}@{')' * 200}]", "Error occurred at position 0, JSONPath nesting too deep (max depth 128)"),
                (f"JSON.GET d ${'.a' * 40_000}", "ERR the path is longer than 64 KiB"),
            ])  # fmt: skip
            equal((client.ok("DEBUG", "DIGEST"), client.info("persistence")["rdb_changes_since_last_save"]), before)
        equal(client("JSON.DEL", "deep", "$" + "[0,0]" * 100), b"ERR the path is too expensive to evaluate on this document")


def test_other_features_see_the_changes(options):
    server = Server(options.server, notify_keyspace_events="Ed").start()
    with server.client() as client, server.client(protocol=3) as reader, server.client() as events:
        events.ok("PSUBSCRIBE", "*")
        check(client, [('JSON.SET d $ {"a":[],"n":1}', "OK"), ("PEXPIREAT d 4000000000000", 1)])
        check(reader, [("CLIENT TRACKING ON", "OK"), ("JSON.GET d .n", "1"), ("WATCH d", "OK")])
        check(client, [("JSON.ARRPOP d .a", None), ("JSON.CLEAR d .a", 0), ("MULTI", "OK"), ("JSON.NUMINCRBY d .n 1", "QUEUED"),
                       ("JSON.MSET d $ [1,2]", "QUEUED"), ("EXEC", ["2", "OK"]), ("PEXPIRETIME d", 4000000000000),
                       (("EVAL", "return redis.call('JSON.ARRAPPEND', KEYS[1], '$', 3)", 1, "d"), [3]),
                       ("JSON.FORGET d $[0]", 1), ("JSON.DEL d $[*]", 2)])  # fmt: skip
        check(reader, [("MULTI", "OK"), ("EXEC", None)])
        contains(repr(reader.pushes), "invalidate")
        names = ["json.set", "json.numincrby", "json.mset", "json.arrappend", "json.del", "json.del"]
        equal([plain(events.read())[2].split(":")[1] for _ in names], names)
        check(client, [("COMMAND GETKEYS JSON.MSET a $ 1 b $ 2", ["a", "b"]), ("COMMAND GETKEYS JSON.MGET a b $", ["a", "b"]),
                       ("ACL SETUSER u on nopass ~d +@json", "OK"), ("AUTH u x", "OK"), ("JSON.SET d $ 1", "OK")])  # fmt: skip
        equal(len(client.ok("JSON.DEBUG", "HELP")), 2)
        for command in ("JSON.MSET d $ 1 e $ 1", "JSON.MGET d e $", "JSON.DEBUG MEMORY e", "GET d"):
            equal(client(*command.split()).code, "NOPERM", command)


def module_value(version, items):
    return b"\x81" + (0x45E25238DF912C00 + version).to_bytes(8, "big") + items + b"\0"


def string_item(text):
    return b"\5" + encode_text(text)


def test_formats_are_those_of_redis(options):
    text = b'{"a":[null,true,-2,1.5,"x"]}'
    tree = (b"\2\x20\2\1\2\x40\x80" + string_item(b"a") + b"\2\x40\x40\2\5" + b"\2\1" + b"\2\x10" + string_item(b"1")
            + b"\2\x08\2\x81" + struct.pack(">q", -2) + b"\2\4\4" + struct.pack("<d", 1.5) + b"\2\2" + string_item(b"x"))  # fmt: skip
    typed = (b"\x85\xd8\x48\x42\x01\xff" + b"\xd8\x46\x44" + struct.pack("<I", 70_000) + b"\xd8\x54\x44" + struct.pack("<2e", 1.5, -0.25)
             + b"\xd8\x56\x48" + struct.pack("<d", 0.1) + b"\xda\0\1\0\0\x42\xc0\x3f")  # fmt: skip
    forms = [(0, tree, text), (1, string_item(text) + b"\2\0", text), (3, string_item(text), text),
             (2, string_item(text) + b"\2\1" + string_item(b"index") + string_item(b"field"), text),
             (4, string_item(b"\xa1\x61a\x85\xf6\xf5\x21\xf9\x3e\x00\x61x"), text),
             (4, string_item(typed), b"[[1,-1],[70000],[1.5,-0.25],[0.1],[1.5]]")]  # fmt: skip
    with Server(options.server, rdbcompression="no").start().client() as client:
        for version, items, expected in forms:
            client.ok("RESTORE", "k", 0, sign_dump(b"\7" + module_value(version, items)), "REPLACE")
            equal(client("JSON.GET", "k"), expected, f"version {version}")
            equal(client("DUMP", "k"), sign_dump(b"\7" + module_value(3, string_item(expected)), 10))
        for version, items in ((3, string_item(b"[1,")), (4, string_item(b"\x81" * 5000 + b"\1")), (0, b"\2\x40\x40\2\1" * 5000)):
            contains(client("RESTORE", "bad", 0, sign_dump(b"\7" + module_value(version, items))), b"Bad data format")


def test_a_replica_does_what_its_primary_did(options):
    document = b'{"a":[1,2,3],"s":"x","on":true,"n":9223372036854775807}'
    keys = b"\xfe\0" + b"".join(b"\7" + encode_text(key) + module_value(3, string_item(document)) for key in (b"d", b"e"))
    common = ["JSON.ARRTRIM d $.a -2 5", "JSON.SET d .a[00] 7", "JSON.CLEAR d $['s','on']", "JSON.DEL e $.*"]
    primaries = {
        b"redis-ver": (["JSON.SET d $.n [1.5] FPHA FP32 FORMAT JSON", "JSON.ARRPOP d FORMAT EXPAND $[?@[0]==7||@==TRUE]"],
                       ['{"a":[7],"s":"x","on":true,"n":[1.5]}', None]),
        b"valkey-ver": (["JSON.NUMINCRBY d .n 1", "JSON.DEL d $.a.*.[?(@==2)]"],
                        ['{"a":[7,3],"s":"","on":false,"n":9.223372036854776e18}', "{}"]),
    }  # fmt: skip
    for vendor, (own, expected) in primaries.items():
        rdb = rdb_file(b"\xfa" + encode_text(vendor) + encode_text(b"8.0.0") + keys)
        with ScriptedPrimary(rdb, *(command.split() for command in common + own), ("SET", "end", 1)) as primary:
            replica = Server(options.server, replicaof=["127.0.0.1", primary.port]).start()
            eventually(lambda: replica.call("EXISTS", "end"), 60, "the replica applies the stream", ignore=(OSError, ReplyError))
            equal(replica.info("stats")["unexpected_error_replies"], "0")
            equal(plain(replica.call("JSON.MGET", "d", "e", ".")), expected, vendor.decode())


def test_a_replica_needs_no_regular_expressions(options):
    primary = Server(options.server, appendonly="yes", appendfsync="always", **DEBUG).start()
    replica = Server(options.server, replicaof=[primary.host, primary.port], **DEBUG).start()
    wait_until_caught_up(primary, replica)
    some = '[?(@.s=~"(?<n>a)")]'
    check(primary.client(), [
        ('JSON.SET d $ {"l":[{"s":"a"},{"s":"b"},{"s":"ca","v":[]}],"n":1.1}', "OK"), ("EXPIRE d 1000", 1),
        (f"JSON.SET d $.l{some}.v [1]", "OK"), (f"JSON.ARRAPPEND d l{some}.v 2", 2), (f"JSON.MERGE d $..{some} {{\"m\":1}}", "OK"),
        (f"JSON.MSET e $ 1 d $.l{some}.m 2", "OK"), ("JSON.CLEAR d $.l[?match(@.s,'a')].m", 1), ("JSON.NUMPOWBY d $.n 2", "[1.2100000000000002]"),
        (f"JSON.DEL d $.l{some}.s", 2), ("JSON.GET d $.l", '[[{"m":0},{"s":"b"},{"v":[1,2],"m":2}]]'),
    ])  # fmt: skip
    wait_until_caught_up(primary, replica)
    equal(replica.call("DEBUG", "DIGEST"), primary.call("DEBUG", "DIGEST"))
    with open(primary.path("appendonlydir", "appendonly.aof.1.incr.aof"), "rb") as log:
        stream = log.read()
    assert b"[?" not in stream and b"NUMPOWBY" not in stream and b"$.l\r\n" in stream, stream


def records(count):
    return {f"user:{i}": {"id": i, "name": f"name {i}", "text": "x" * (i % 1500), "scores": [i, 0.5]} for i in range(count)}


def test_small_documents_take_little_more_than_their_text(options):
    with Server(options.server).start().client() as client:
        texts = [compact({"id": size, "text": "x" * size}) for size in range(900, 2000, 7)]
        client.pipeline([("JSON.SET", f"order:{i}", "$", text) for i, text in enumerate(texts)])
        usage = client.pipeline([("MEMORY", "USAGE", f"order:{i}") for i in range(len(texts))])
        ratios = [used / len(text) for used, text in zip(usage, texts)]
        print(f"  memory / text: {min(ratios):.2f} to {max(ratios):.2f}")
        assert 1 < min(ratios) and max(ratios) < 1.2


def test_a_write_copies_little_of_a_large_document(options):
    text = compact(records(5000))
    with Server(options.server).start().client(timeout_s=120) as client:
        client.ok("JSON.SET", "d", "$", text)
        print(f"  memory / text: {client.ok('MEMORY', 'USAGE', 'd') / len(text):.2f}")
        assert len(text) < client.ok("MEMORY", "USAGE", "d") < 1.2 * len(text)
        before = int(client.info("memory")["used_memory"])
        for i in range(20):
            client.ok("COPY", "d", f"copy:{i}")
            client.ok("JSON.SET", "d", f"$['user:{i * 200}'].name", '"changed"')
        grown = int(client.info("memory")["used_memory"]) - before
        assert grown < len(text) / 2, grown
        equal(client("JSON.GET", "copy:0"), text.encode())


@pytest.mark.release
def test_a_document_above_8_megabytes_moves_and_is_rewritten(options):
    text = compact(records(12_000)).encode()
    assert len(text) > 9_000_000
    shards = Shards(options.server, appendonly="yes", aof_use_rdb_preamble="no", auto_aof_rewrite_percentage=0, **DEBUG)
    source, target, replica = shards.source, shards.target, shards.add_replica(shards.target)

    def check_document(server):
        with server.client(timeout_s=120) as client:
            client.ok("READONLY")
            assert client.ok("JSON.GET", "{b}d") == text
            equal(client("PEXPIRETIME", "{b}d"), 2**42)

    with source.client(timeout_s=120) as client:
        client.ok("JSON.SET", "{b}d", "$", text)
        client.ok("PEXPIREAT", "{b}d", 2**42)
    shards.move()
    shards.wait_until_agreed()
    wait_until_caught_up(target, replica)
    contains(target.call("INFO", "commandstats"), b"cmdstat_restore-appended:calls=1,")
    check_document(target)
    check_document(replica)

    alone = Server(options.server, appendonly="yes", aof_use_rdb_preamble="no", auto_aof_rewrite_percentage=0).start()
    alone.call("RESTORE", "{b}d", 2**42, target.call("DUMP", "{b}d"), "ABSTTL")
    alone.call("BGREWRITEAOF")
    eventually(lambda: alone.info("persistence")["aof_rewrite_in_progress"] == "0", 60, "the rewrite ends")
    equal(alone.terminate(), 0)
    with open(alone.path("appendonlydir/appendonly.aof.2.base.aof"), "rb") as base:
        contains(base.read()[-200:], b"RESTORE-APPENDED")
    with alone.start().client(timeout_s=120) as client:
        assert client.ok("JSON.GET", "{b}d") == text
        equal(client("PEXPIRETIME", "{b}d"), 2**42)


def test_large_write_reaches_a_replica_in_pieces(options):
    primary = Server(options.server, repl_diskless_sync_delay=0, appendonly="yes").start()
    replica = Server(options.server).start()
    replica.call("REPLICAOF", primary.host, primary.port)
    client = primary.client(timeout_s=120)
    equal(client.pipeline([("SET", "before", 1), ("WAIT", 1, 0)]), [b"OK", 1])
    text = b'"' + b"".join(b"%01000d" % n for n in range(9000)) + b'"'
    equal(client.pipeline([("JSON.SET", "d", "$", text), ("SET", "after", 1), ("WAIT", 1, 0)]), [b"OK", b"OK", 1])
    assert replica.client(timeout_s=120).pipeline([("JSON.GET", "d"), ("GET", "after")]) == [text, b"1"]
    equal(primary.info("stats")["sync_full"], "1")
