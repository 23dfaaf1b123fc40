"""A replica whose primary sends what it does not know: RDB files, commands and databases of newer or larger servers."""

import time

from support.process import Server
from support.scenario import contains, equal
from support.scripted_primary import ScriptedPrimary, rdb_file
from support.wait import eventually

GOOD = rdb_file(b"\xfe\x00\x00\x03key\x05image")


def link_is_up(server):
    return server.info("replication")["master_link_status"] == "up"


def test_an_image_that_cannot_be_loaded_costs_nothing(options):
    server = Server(options.server).start()
    server.call("SET", "own", "value")
    broken = bytearray(GOOD)
    broken[-12] ^= 1
    for image, words in (
        (rdb_file(b"\xe0", version=99), "unknown record type 224 in RDB format version 99"),
        (rdb_file(b"\xfe\x00\x2a\x03key\x05value"), 'Unknown RDB encoding type 42 of key "key"'),
        (rdb_file(b"\xfe\x14\x00\x03key\x05value"), "database 20 does not exist here"),
        (bytes(broken), "Wrong RDB checksum"),
        (GOOD[:-9], "Short read or OOM loading DB"),
    ):
        with ScriptedPrimary(image) as primary:
            server.call("REPLICAOF", "127.0.0.1", primary.port)
            eventually(lambda: words in server.log(), 30, words)
            equal(server.call("GET", "own"), b"value", words)
    contains(server.log(), "Failed trying to load the MASTER synchronization DB")

    with ScriptedPrimary(rdb_file(b"\xe0", version=98)) as primary:
        server.call("REPLICAOF", "127.0.0.1", primary.port)
        eventually(lambda: "version 98" in server.log(), 30, "refused")
        time.sleep(1.5)  # what can be tried again at once is tried every second
        equal(primary.images_sent, 1, "images asked for")
        primary.image = GOOD
        server.call("REPLICAOF", "127.0.0.1", primary.port)
        eventually(lambda: link_is_up(server), 30, "told to try again")
        equal(server.call("KEYS", "*"), [b"key"])


def test_what_fails_here_goes_on_to_replicas_and_not_into_the_log(options):
    with ScriptedPrimary(GOOD, ("SELECT", 0), ("SET", "a", 1)) as primary:
        server = Server(options.server, appendonly="yes", repl_diskless_sync_delay=0, replicaof=["127.0.0.1", primary.port]).start()
        follower = Server(options.server, replicaof=["127.0.0.1", server.port]).start()
        eventually(lambda: link_is_up(server) and link_is_up(follower), 60, "links up")
        for command in (
            ("NOSUCH", "b", 2), ("NOSUCH", "b", 2), ("SET", "a"), ("LPUSH", "a", "x"), ("SET", "a", 2, "NOSUCH", 1),
            ("MULTI",), ("SET", "c", 3), ("NOSUCH", "b", 2), ("EXEC",), ("SET", "d", 4),
        ):  # fmt: skip
            primary.say(*command)
        for each in (server, follower):
            eventually(lambda: each.call("MGET", "a", "b", "c", "d") == [b"1", None, b"3", b"4"], 30, "all is applied")
            offset = int(each.info("replication")["master_repl_offset"])
            equal(offset, len(primary.stream), "the history is the primary's")
            equal(each.info("stats")["unexpected_error_replies"], "6")
            equal(each.log().count("after processing the command 'NOSUCH'"), 1, "said once")
        server.terminate()
    server.options.pop("replicaof")
    server.start()
    equal(server.call("MGET", "a", "b", "c", "d", "key"), [b"1", None, b"3", b"4", b"image"])


def test_nothing_lands_in_another_database_than_it_was_meant_for(options):
    for command in (("SELECT", 20), ("MOVE", "a", 20), ("COPY", "a", "b", "DB", 20), ("SWAPDB", 3, 20)):
        with ScriptedPrimary(GOOD, ("SELECT", 3), ("SET", "a", 1), command, ("SET", "a", 2)) as primary:
            server = Server(options.server, replicaof=["127.0.0.1", primary.port]).start()
            eventually(lambda: "database 20 does not exist here" in server.log(), 30, command)
            with server.client() as client:
                equal(client.info("replication")["master_link_status"], "down")
                client.ok("SELECT", 3)
                equal(client.ok("GET", "a"), b"1", command)
            server.terminate()
            # With enough databases it goes on from there, or from the beginning.
            server.start(databases=32)
            eventually(lambda: link_is_up(server), 30, "link up")
            server.kill()
