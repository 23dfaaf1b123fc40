"""What the tests of `tessera-cluster backup` and `restore` share."""

import os

from .all_types import commands_of_every_type, differences
from .cluster_tool import tool
from .process import Server, temporary_directory
from .resp import Error
from .samples import SAMPLES
from .scenario import equal
from .shards import Shards
from .wait import eventually

FAR_MS = 4_000_000_000_000
LIBRARY = "#!lua name=lib\nredis.register_function('answer', function() return 42 end)"


def new_path():
    return os.path.join(temporary_directory(), "backup")


def backup(options, node, *arguments, path=None, **expected):
    path = path or new_path()
    tool(options.server, "backup", path, "--address", node.address, *arguments, **expected)
    return path


def restore(options, path, node, *arguments, **expected):
    return tool(options.server, "restore", path, "--address", node.address, *arguments, **expected)


def send(server, commands, database=0):
    commands = [("SELECT", database), *commands]
    with server.client(timeout_s=120) as client:
        for command, reply in zip(commands, client.pipeline(commands, window=200)):
            assert not isinstance(reply, Error), (command[:3], reply)


def new_server(options, **more):
    return Server(options.server, enable_debug_command="yes", **more).start()


def new_cluster(binary, **more):
    """With a node timeout that a busy machine does not reach."""
    return Shards(binary, appendonly="no", node_timeout_ms=30_000, **more)


def digest(*servers):
    """Of the keys of all the servers together, by database and name."""
    held = {}
    for server in servers:
        with server.client() as client:
            client("READONLY")  # in case it is a replica in a cluster
            for database in (int(name[2:]) for name in server.info("keyspace")):
                client.ok("SELECT", database)
                keys = client.ok("KEYS", "*")
                views = zip(
                    client.pipeline(("DEBUG", "DIGEST-VALUE", key) for key in keys), client.pipeline(("PEXPIRETIME", key) for key in keys)
                )
                held.update({(database, key): view for key, view in zip(keys, views)})
    return held


def fill_with_everything(server):
    send(server, [command for _, command in commands_of_every_type()])
    send(server, [command for sample in SAMPLES for command in sample.small(sample.KEY)])
    send(server, [("SET", "elsewhere", 1, "PXAT", FAR_MS)], database=3)
    send(server, [
        ("HSET", "fields", "short", 1, "long", 2), ("HPEXPIREAT", "fields", FAR_MS, "FIELDS", 1, "short"),
        ("TS.CREATE", "{t}raw"), ("TS.CREATE", "{t}sum"), ("TS.CREATERULE", "{t}raw", "{t}sum", "AGGREGATION", "sum", 10), ("TS.ADD", "{t}raw", 1, 5),
        ("FUNCTION", "LOAD", LIBRARY),
        ("FT.CREATE", "books", "PREFIX", 1, "book:", "SKIPINITIALSCAN", "SCHEMA", "title", "TEXT", "year", "NUMERIC", "SORTABLE"),
        ("FT.ALIASADD", "library", "books"), ("FT.SYNUPDATE", "books", "group", "tale", "story"), ("FT.DICTADD", "words", "tessera"),
        *(("HSET", f"book:{i}", "title", "a story", "year", i) for i in range(20)),
    ])  # fmt: skip


def has_everything(primaries, expected):
    equal(differences(digest(*primaries), expected), "")
    for primary in primaries:
        equal(primary.call("FCALL", "answer", 0), 42)
        eventually(lambda: primary.call("FT.SEARCH", "library", "tale", "LIMIT", 0, 0) == [20], 30, "the index has all books")
        equal(primary.call("FT.DICTDUMP", "words"), [b"tessera"])
