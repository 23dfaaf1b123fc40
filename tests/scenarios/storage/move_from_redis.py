"""The recipes in docs/guides/copy.md: their commands are taken from there and run as they stand, under load."""

import os
import re

import pytest

from support.all_types import commands_of_every_type, differences, fill_all, same
from support.cluster import Cluster, node_id, nodes_seen_by
from support.dataset import Held, read_all, read_database
from support.manual import carry_out, recipe
from support.process import Server
from support.resp import Client
from support.scenario import contains, equal
from support.slots import key_slot
from support.wait import eventually
from support.writer import ClusterWriter, PipelineWriter

pytestmark = pytest.mark.against("debian", "redis-8", "valkey")


def start_as_told(block, server, **variables):
    """Takes the line that starts the new server out of the block: what is started here must end with this test."""
    lines = block.splitlines()
    at = next(i for i, line in enumerate(lines) if line.startswith("tessera-server "))
    words = [os.path.expandvars(re.sub(r"\$(\w+)", lambda m: str(variables[m[1]]), word)) for word in lines.pop(at).split()[1:]]
    given = {}
    for word in words:
        if word.startswith("--"):
            given[word[2:]] = values = []
        else:
            values.append(word)
    equal((given.pop("port"), given.pop("dir"), given.pop("daemonize")), ([str(server.port)], [server.directory], ["yes"]))
    server.start(**given)
    return "\n".join(lines)


def counter_at(port):
    """A client that counts in one key until it is refused."""
    counter = PipelineWriter(port, "counter", first=1, depth=1, transactions=False, timeout_s=60)
    counter.keys = ["counter"]
    return counter


@pytest.mark.extended
def test_a_single_server(options):
    start, switch = recipe("copy", "A single server")
    old = Server(options.reference, repl_diskless_sync_delay=0).start()
    new = Server(options.server)
    fill_all(old, databases=(0, 5))
    old.call("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 1 end)")
    places = {"OLD_HOST": "127.0.0.1", "OLD_PORT": old.port, "NEW_HOST": "127.0.0.1", "NEW_PORT": new.port, "NEW_DIR": new.directory}
    counter = counter_at(old.port)
    counter.start()
    carry_out(start_as_told(start, new, **places), **places)
    eventually(lambda: counter.writes > 100, 60, "the client counts")
    old.call("FUNCTION", "LOAD", "#!lua name=later\nredis.register_function('g', function() return 2 end)")
    functions = old.call("FUNCTION", "DUMP")
    carry_out(switch, **places)
    counter.join(60)
    assert counter.refusal is not None and counter.refusal.startswith(b"READONLY"), counter.refusal
    equal(sorted(library[1] for library in new.call("FUNCTION", "LIST")), [b"later", b"lib"], "libraries kept")
    contains(new.call("FUNCTION", "DUMP"), b"register_function")
    equal(Server(options.reference).start().call("FUNCTION", "RESTORE", new.call("FUNCTION", "DUMP")), b"OK")
    equal(new.call("FUNCTION", "RESTORE", functions, "REPLACE"), b"OK")
    equal(int(new.call("GET", "counter")), counter.acknowledged["counter"], "the last acknowledged write")
    equal(new.info("replication")["role"], "master")
    # The old one follows.
    fill_all(new, ":after")
    eventually(lambda: old.info("replication")["master_link_status"] == "up", 60, "the old one follows")
    same(new, old)
    # And back, with the same commands.
    back = {"OLD_HOST": "127.0.0.1", "OLD_PORT": new.port, "NEW_HOST": "127.0.0.1", "NEW_PORT": old.port}
    counter = counter_at(new.port)
    counter.start()
    eventually(lambda: counter.writes > 100, 60, "the client counts")
    carry_out(switch, **back)
    counter.join(60)
    assert counter.refusal is not None and counter.refusal.startswith(b"READONLY"), counter.refusal
    equal(int(old.call("GET", "counter")), counter.acknowledged["counter"], "the last acknowledged write")
    eventually(lambda: new.info("replication")["master_link_status"] == "up", 60, "the new one follows")
    same(old, new)
    equal(old.call("FCALL", "g", 0), 2, "a function that was there and back")


@pytest.mark.release
def test_a_cluster(options):
    replace, leave = recipe("copy", "A cluster, a node at a time")
    old = Cluster(options.reference, 4, 15000, repl_diskless_sync_delay=0)
    for server, slots in zip(old.servers, ((0, 5461), (5462, 10922), (10923, 16383))):
        server.call("CLUSTER", "ADDSLOTSRANGE", *slots)
    for server in old.servers[1:]:
        old.servers[0].call("CLUSTER", "MEET", "127.0.0.1", server.port)
    eventually(lambda: len(nodes_seen_by(old.servers[3])) == 4, 60, "they have met")
    eventually(lambda: old.servers[3].call("CLUSTER", "REPLICATE", node_id(old.servers[0])) == b"OK", 60, "a replica", ignore=(Exception,))
    old.wait_until_agreed()
    for tag in ("a", "b", "c", "d"):
        owner = old.primary_of(key_slot(tag))
        with owner.client() as client:
            for _, command in commands_of_every_type("{%s}" % tag):
                client.ok(*command)

    def contents(cluster):
        held = {}
        for node in cluster.nodes().values():
            if node.is_primary and node.ranges:
                with Client(node.port) as client:
                    held.update({key: Held.propagated(value) for key, value in read_database(client).items() if not key.startswith(b"writer:")})
        return held

    expected = contents(old)
    writer = ClusterWriter([s.port for s in old.servers]).start()
    olds, news = list(old.servers), []
    try:
        for server in olds:
            new = old.add_server(options.server)
            news.append(new)
            places = {"OLD": server.address, "NEW": new.address}
            if server is olds[3]:
                # Its primary's place was taken by the first new node.
                lines = replace.splitlines()
                lines = lines[: 1 + next(i for i, line in enumerate(lines) if line.startswith("until "))]
                lines[0] = f"id={node_id(news[0])}"
                carry_out("\n".join(lines), **places)
            else:
                carry_out(replace, **places)
            writer.client.seeds = [s.port for s in news]
            contains(carry_out(leave, **places), "[OK] All 16384 slots covered.")
            server.kill()
            old.servers.remove(server)
            old.wait_until_agreed()
            equal(writer.verify(), [], "acknowledged writes lost")
            writer.resume()
            print(f"    {server} has left; {writer.writes} writes so far", flush=True)
        old.wait_until_agreed()
        old.wait_until_replicas_online()
        old.check()
        found = differences(contents(old), expected)
        assert not found, found
        equal(writer.verify(), [], "acknowledged writes lost")
    finally:
        writer.end()
        print(f"    {writer.report()}")


@pytest.mark.extended
def test_with_files(options):
    for log in ("no", "yes"):
        old = Server(options.reference, save="900 1", appendonly=log).start()
        fill_all(old, databases=(0, 5))
        expected = read_all(old, view=Held.propagated)
        old.terminate()
        new = Server(options.server, directory=old.directory, appendonly=log).start()
        equal(differences(read_all(new, view=Held.propagated), expected), "")
        new.kill()
