"""Changes that are easy to overlook reach every copy of the data: replicas, the AOF, the RDB file and the target of a migration."""

from support.cluster import Cluster, node_id
from support.dataset import read_all, read_database
from support.process import Server
from support.scenario import equal
from support.slots import key_slot
from support.wait import eventually


def add_pending_entries(server):
    """The stream "s" gets the entries 1-0 to 4-0. The first three are pending."""
    for number in range(1, 5):
        server.call("XADD", "s", f"{number}-0", "field", number)
    server.call("XGROUP", "CREATE", "s", "group", 0)
    server.call("XREADGROUP", "GROUP", "group", "first", "COUNT", 3, "STREAMS", "s", ">")


def stream_of(server, *preparation):
    with server.client() as client:
        client.pipeline(preparation)
        return read_database(client)[b"s"].exact()


def replica_gets(options, *commands):
    primary = Server(options.server, repl_diskless_sync_delay=0).start()
    replica = Server(options.server, replicaof=[primary.host, primary.port]).start()
    eventually(lambda: replica.info("replication")["master_link_status"] == "up")
    add_pending_entries(primary)
    with primary.client() as client:
        for command in commands:
            client.ok(*command)
        client.ok("SET", "last", 1)
        equal(client("WAIT", 1, 30_000), 1)
    equal(read_all(replica), read_all(primary))


def test_consumers_that_got_nothing_reach_the_replica(options):
    replica_gets(
        options,
        ["XREADGROUP", "GROUP", "group", "history", "STREAMS", "s", 0],
        ["XCLAIM", "s", "group", "claimer", 0, "9-0"],
        ["XAUTOCLAIM", "s", "group", "automatic", 3_600_000, 0],
        ["XGROUP", "SETID", "s", "group", "$"],
        ["XREADGROUP", "GROUP", "group", "waiting", "BLOCK", 1, "STREAMS", "s", ">"],
    )


def test_repeated_deliveries_reach_the_replica(options):
    replica_gets(options, ["XDEL", "s", "2-0"], ["XREADGROUP", "GROUP", "group", "first", "STREAMS", "s", 0])


def test_the_highest_delivery_count_does_not_overflow(options):
    replica_gets(
        options,
        ["XCLAIM", "s", "group", "first", 0, "1-0", "2-0", "3-0", "RETRYCOUNT", 2**63 - 1],
        ["XCLAIM", "s", "group", "second", 0, "2-0"],
        ["XAUTOCLAIM", "s", "group", "second", 0, "3-0"],
        ["XREADGROUP", "GROUP", "group", "first", "STREAMS", "s", 0],
    )


def test_a_deleted_entry_that_is_given_back_stays_pending_on_the_replica(options):
    replica_gets(options, ["XDEL", "s", "2-0"], ["XNACK", "s", "group", "FAIL", "IDS", 2, "1-0", "2-0"])


def test_deleted_entries_stay_pending_in_an_aof_of_commands(options):
    server = Server(options.server, appendonly="yes", aof_use_rdb_preamble="no").start()
    add_pending_entries(server)
    server.call("XDEL", "s", "2-0")
    aof_of_commands_keeps_the_stream(server)
    equal(server.call("XCLAIM", "s", "group", "first", 0, "9-0", "FORCE", "JUSTID"), [], "a client cannot make up an entry")


def test_entries_that_were_given_back_get_no_consumer_in_an_aof_of_commands(options):
    server = Server(options.server, appendonly="yes", aof_use_rdb_preamble="no").start()
    add_pending_entries(server)
    server.call("XNACK", "s", "group", "FAIL", "IDS", 1, "1-0")
    aof_of_commands_keeps_the_stream(server)


def aof_of_commands_keeps_the_stream(server):
    before = stream_of(server)
    server.call("BGREWRITEAOF")
    eventually(lambda: (info := server.info("persistence"))["aof_rewrite_in_progress"] == info["aof_rewrite_scheduled"] == "0")
    server.terminate()
    equal(stream_of(server.start()), before)


def test_deleted_entries_stay_pending_in_an_atomic_migration(options):
    cluster = Cluster(options.server, 6, node_timeout_ms=15_000, repl_diskless_sync_delay=0)
    cluster.create(replicas=1)
    cluster.wait_until_replicas_online()
    slot = key_slot("s")
    source, target = cluster.primary_of(slot), cluster.primary_of(16383)
    add_pending_entries(source)
    source.call("XTRIM", "s", "MAXLEN", 2)
    before = stream_of(source)
    source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", node_id(target))
    eventually(lambda: cluster.primary_of(slot) is target)
    cluster.wait_until_agreed()
    cluster.wait_until_replicas_have_all()
    replica = next(cluster.by_id(id) for id, node in cluster.nodes().items() if node.primary_id == node_id(target))
    equal(stream_of(target), before)
    equal(stream_of(replica, ["READONLY"]), before)


def test_changes_of_functions_count_for_save_points(options):
    server = Server(options.server).start()
    library = "#!lua name=library\nredis.register_function('f', function() return 1 end)"
    server.call("FUNCTION", "LOAD", library)
    payload = server.call("FUNCTION", "DUMP")
    for command in (["DELETE", "library"], ["RESTORE", payload], ["FLUSH"], ["LOAD", library]):
        server.call("SAVE")
        server.call("FUNCTION", *command)
        equal(server.info("persistence")["rdb_changes_since_last_save"], "1", command[0])
