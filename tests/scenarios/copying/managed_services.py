"""The tools with servers that hide parts of INFO or refuse commands, and with writes that are easy to miss."""

import contextlib

import pytest

from support.backups import LIBRARY, backup, new_server, restore, send
from support.cluster_tool import tool
from support.copies import SOURCE, EqualShards, Follower, assert_same, copy, cut_over, follow, sides
from support.managed_service import ManagedService
from support.process import Server
from support.scenario import contains, equal
from support.wait import eventually
from support.writer import Writer

ALL_SECTIONS = ("Server", "Clients", "Memory", "Persistence", "Stats", "Replication", "Commandstats", "Cluster", "Keyspace")


@contextlib.contextmanager
def billing_writer(server, pause_s):
    client = server.client()
    client.pipeline([("CLIENT", "SETNAME", "billing"), ("INCR", "n")])

    def increments():
        while True:
            client.ok("INCR", "n")
            yield 1

    with client, Writer(increments(), pause_s):
        yield


@pytest.mark.parametrize("hides, refuses", [(["Keyspace"], ["PSYNC"]), (ALL_SECTIONS, ["DBSIZE"])])
def test_all_databases_are_copied_and_compared(options, hides, refuses):
    source, target = new_server(options, **SOURCE), new_server(options)
    send(source, [("SET", "a", 1), ("COPY", "a", "b", "DB", 15)])
    service = ManagedService(source, hides, refuses)
    for pair in ((service, target), (target, service)):
        tool(options.server, "compare", *sides(*pair), exit_code=1, says="2 differences")
    copy(options, service, target)
    assert_same(source, target)
    source.call("ACL", "SETUSER", "default", "-select")
    tool(options.server, "compare", *sides(service, target), exit_code=3, says="Name them with --db")
    tool(options.server, "compare", *sides(service, target), "--db", 0, says="1 key compared")


def test_a_cluster_that_does_not_say_so(options):
    source, target = EqualShards(options.server, 2), new_server(options)
    source.source.call("SET", "b", 1)
    source.target.call("SET", "a", 1)
    copy(options, ManagedService(source.source, ["Server", "Cluster"]), target)
    assert_same(source, target)


def test_unknown_contents_are_not_taken_for_none(options):
    source, target = new_server(options, **SOURCE), new_server(options)
    source.call("SET", "a", 1)
    path, service = backup(options, source), ManagedService(target, ALL_SECTIONS)
    send(target, [("SET", "own", 1)], database=2)
    restore(options, path, service, exit_code=1, says="is not empty")
    report = tool(options.server, "status", service.address, "--timeout", 60, says="does not report role, maxmemory")
    assert "Keys: 0" not in report and "no replica" not in report
    send(target, [("FLUSHALL",), ("FUNCTION", "LOAD", LIBRARY)])
    restore(options, path, service, exit_code=1, says="1 function library")
    restore(options, path, service, "--overwrite", says="does not report whether")
    equal(target.call("FUNCTION", "LIST"), [])

    service = ManagedService(source, refuses=["FUNCTION", "PSYNC"])
    copy(options, service, target, "--overwrite", says="the function libraries are not copied")
    tool(options.server, "compare", *sides(service, target), says="no function library is compared")


@pytest.mark.extended
@pytest.mark.parametrize("hides, pause_s", [([], 3), (["Persistence"], 0.05), (["Persistence", "Commandstats"], 0.05)])
def test_a_cut_over_names_the_client_that_still_writes(options, hides, pause_s):
    source, target = new_server(options, **SOURCE), new_server(options)
    service = ManagedService(source, hides, refuses=[])
    follower = follow(options, service, target)
    with billing_writer(source, pause_s):
        contains(tool(options.server, "cut-over", *sides(service, target), exit_code=1, says="clients still write"), "name=billing")
    cut_over(options, service, target)
    follower.ends()
    assert_same(source, target)


@pytest.mark.release
def test_a_scan_notices_that_events_are_off(options):
    source, target = Server(options.reference).start(), new_server(options)
    source.call("SET", "key", 1)
    follower = follow(options, ManagedService(source), target)
    source.call("SET", "key", 2)
    follower.reports("has changed without keyspace events").reports()
    assert_same(source, target)
    follower.kill()

    follower = Follower(options.server, "copy", *sides(ManagedService(source, ALL_SECTIONS), target), "--overwrite").reports()
    eventually(lambda: "the lag is unknown" in follower.output(), 60, "the tool reports its doubt")
    source.call("FLUSHALL")
    follower.reports("has changed without keyspace events").reports()
    equal(target.call("DBSIZE"), 0)
    follower.kill()

    source.call("CONFIG", "SET", "notify-keyspace-events", "EA")
    follower = follow(options, source, target, "--scan")
    source.call("CONFIG", "SET", "notify-keyspace-events", "")
    follower.reports("does not report its changes")
