"""Which users may change an index, and the ACL categories of the FT.* commands."""

from support.process import Server
from support.resp import Error
from support.scenario import equal

CHANGES = [
    "FT.CREATE more PREFIX 1 shop: SCHEMA t TEXT", "FT.ALTER orders SCHEMA ADD n NUMERIC", "FT.SYNUPDATE orders g a b",
    "FT.ALIASADD new orders", "FT.ALIASUPDATE newer orders", "FT.ALIASUPDATE sales posts", "FT.ALIASDEL old",
    "_FT._ALTERIFNX orders SCHEMA ADD m NUMERIC", "_FT._ALIASADDIFNX newest orders", "FT.DROP more KEEPDOCS", "FT.DROPINDEX orders",
]  # fmt: skip


def shop(options):
    server = Server(options.server, search_timeout=0).start()
    for command in ["FT.CREATE orders PREFIX 1 shop: SCHEMA t TAG", "FT.CREATE posts PREFIX 1 blog: SCHEMA t TAG", "FT.ALIASADD sales orders",
                    "FT.ALIASADD old orders", "HSET shop:1 t a"]:  # fmt: skip
        server.call(*command.split())
    return server


def user(server, rules):
    server.call("ACL", "SETUSER", "u", "reset", "on", "nopass", *rules.split())
    client = server.client()
    client.ok("AUTH", "u", "x")
    return client


def denied(client, command):
    reply = client(*command.split())
    assert isinstance(reply, Error) and b"NOPERM" in reply, (command, reply)


def test_a_change_needs_all_keys_of_the_index(options):
    server = shop(options)
    server.call("FT.CREATE", "more", "PREFIX", 2, "blog:", "shop:", "SCHEMA", "t", "TEXT")
    for rules in ["~blog:*", "~blog:* %R~*", "~blog:* ~shop:1*", "~blog:* ~shop:\\*", "~* db=1"]:
        client = user(server, "+@all " + rules)
        if "db=1" in rules:
            client.ok("SELECT", 1)
        for command in CHANGES[1:] + ["FT.DROPINDEX sales DD", "_FT._DROPINDEXIFX orders", "FT._APPLY iorders 99 x DD"]:
            denied(client, command)
    client = user(server, "+@all ~blog:*")
    denied(client, "FT.CREATE other PREFIX 1 shop: SCHEMA t TEXT")
    denied(client, "FT.CREATE other SCHEMA t TEXT")
    client.ok("FT.ALTER", "posts", "SCHEMA", "ADD", "n", "NUMERIC")
    equal(server.call("FT.SEARCH", "sales", "*", "NOCONTENT"), [1, b"shop:1"])
    server.call("FT.DROPINDEX", "more")
    client = user(server, "+@all ~blog:* ~s?op*")
    for command in CHANGES:
        client.ok(*command.split())


def test_categories_include_those_of_redis(options):
    server = shop(options)
    client = user(server, "~* +@read +@write -@dangerous")
    for command in ["FT.DROPINDEX orders DD", "FT.DROP orders", "FT._DROPINDEXIFX orders", "_FT._DROPIFX orders", "FT.TAGVALS orders t"]:
        denied(client, command)
    client.ok("FT._LIST")
    client.ok("FT.ALTER", "orders", "SCHEMA", "ADD", "n", "NUMERIC")
    client = user(server, "~* +@all -@admin")
    denied(client, "FT._LIST")
    client.ok("FT.DROPINDEX", "posts")
    denied(user(server, "%W~* +@all"), "JSON.DEBUG MEMORY k $[?(@==1)]")
