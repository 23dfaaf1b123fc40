"""INFO and the log: a client's text cannot forge lines, and fields report what is under way."""

import re

from support.cluster import info_of
from support.ports import free_port
from support.process import Server
from support.resp import encode
from support.scenario import contains, equal
from support.wait import eventually


def info_lines(client, section="everything"):
    return client.ok("INFO", section).decode().splitlines()


def test_error_codes_cannot_forge_lines_of_info(options):
    with Server(options.server).start().client() as client:
        for text in ("X\r\nrole:slave\r\ny z", "A:B#C d", "V\x0bW x"):
            client("EVAL", "return redis.error_reply(ARGV[1])", 0, text)
        equal(info_lines(client, "errorstats")[1:], ["errorstat_A_B_C:count=1", "errorstat_V_W:count=1", "errorstat_X:count=1"])


def test_addresses_and_options_cannot_forge_lines_of_info(options):
    server = Server(options.server, repl_diskless_sync_delay=600).start()
    with server.client() as client, server.client() as replica:
        replica.ok("REPLCONF", "ip-address", "a,state=online\r\nforged:1", "capa", "eof")
        replica.send("PSYNC", "?", -1)
        line = eventually(lambda: client.info("replication").get("slave0"), 30, "the replica is listed")
        equal([field.split("=")[0] for field in line.split(",")], ["ip", "port", "state", "offset", "lag"])
        client.ok("CONFIG", "SET", "availability-zone", "a\r\nforged:2")
        equal([line for line in info_lines(client) if line.startswith("forged")], [])
        client.ok("REPLICAOF", "\r\nforged:3", free_port())  # no valid host name, so it is never looked up
        equal([line for line in info_lines(client) if line.startswith("forged")], [])


def test_text_cannot_forge_lines_of_the_log(options):
    server = Server(options.server, enable_debug_command="yes").start()
    server.call("EVAL", "redis.log(redis.LOG_WARNING, ARGV[1])", 0, "one\nforged")
    server.call("DEBUG", "LOG", "two\r\x1b[2Kforged")
    contains(server.log(), r"one\nforged")
    contains(server.log(), r"two\r\x1b[2Kforged")
    equal([line for line in server.log().splitlines() if not re.match(r"\d+:[MS] ", line)], [])


def test_user_data_can_be_kept_out_of_the_log(options):
    for hide in ("no", "yes"):
        server = Server(options.server, appendonly="yes", hide_user_data_from_log=hide).start()
        server.terminate()
        with open(server.path("appendonlydir", "appendonly.aof.1.incr.aof"), "ab") as file:
            file.write(encode(["XCLAIM", "private-key", "g", "c", 0, "1-1"]))
        server.start()
        contains(server.log(), "a command fails (NOGROUP")
        equal("private-key" in server.log(), hide == "no", hide)


def test_subexpiry_counts_hashes_whose_fields_expire(options):
    server = Server(options.server, cluster_enabled="yes").start()
    server.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    eventually(lambda: info_of(server)["cluster_state"] == "ok", 60, "the node serves")
    with server.client() as client:
        for command, count in (
            ("SET string v", 0), ("HSETEX {a}1 EX 1000 FIELDS 2 f v g v", 1), ("HEXPIRE {a}1 500 FIELDS 1 f", 1), ("COPY {a}1 {a}2", 2),
            ("RENAME {a}2 {a}3", 2), ("HSETEX b EX 1000 FIELDS 1 f v", 3), ("CLUSTER FLUSHSLOT 3300", 2),
            ("HSETEX b EX 1000 FIELDS 1 f v", 3), ("HDEL b f", 2), ("HPERSIST {a}1 FIELDS 2 f g", 1), ("SET {a}3 v", 0),
        ):  # fmt: skip
            client.ok(*command.split())
            assert client.info("keyspace")["db0"].endswith(f",subexpiry={count}"), (command, client.info("keyspace"))


def test_a_paused_replica_reports_what_it_has_read(options):
    primary = Server(options.server, repl_diskless_sync_delay=0, repl_ping_replica_period=3600).start()
    replica = Server(options.server, replicaof=["127.0.0.1", primary.port]).start()
    eventually(lambda: "online" in primary.info("replication").get("slave0", ""), 60, "the replica is online")
    replica.call("CLIENT", "PAUSE", 600_000, "WRITE")
    primary.call("SET", "k", "v")

    def has_all(field):  # the primary's first PING may still advance its offset
        return replica.info("replication")[field] == primary.info("replication")["master_repl_offset"]

    eventually(lambda: has_all("slave_read_repl_offset"), 30, "the write was read")
    assert not has_all("slave_repl_offset")
    replica.call("CLIENT", "UNPAUSE")
    eventually(lambda: has_all("slave_repl_offset") and has_all("slave_read_repl_offset"), 30, "the write was applied")


def test_the_snapshot_for_a_replica_is_a_background_save(options):
    for diskless in ("yes", "no"):
        primary = Server(options.server, repl_diskless_sync=diskless, repl_diskless_sync_delay=0, rdb_key_save_delay=1_000_000).start()
        primary.call("MSET", *(word for i in range(600) for word in (i, i)))
        replica = Server(options.server, replicaof=["127.0.0.1", primary.port]).start()
        eventually(lambda: "Starting BGSAVE for SYNC" in primary.log(), 60, "the snapshot has begun")
        info = primary.info("persistence")
        equal((info["rdb_bgsave_in_progress"], info["current_save_keys_total"]), ("1", "600"), diskless)
        assert int(info["rdb_current_bgsave_time_sec"]) >= 0
        replica.kill()
        primary.kill()
