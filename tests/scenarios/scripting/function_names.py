"""No client can make two libraries hold one function name. If a file or a primary has such libraries, all their functions stay
callable."""

import pytest

from support.all_types import link_is_up, wait_until_caught_up
from support.process import Server, end_all
from support.rdb import encode_text, make_file, sign_dump
from support.resp import encode
from support.scenario import contains, equal, program_from
from support.shards import SLOT, Shards, ended_migration
from support.wait import eventually

FUNCTION_RECORD = b"\xf5"


def library(name, *functions):
    """Each function returns "library.function"."""
    return f"#!lua name={name}\n" + "".join(f"redis.register_function('{f}', function() return '{name}.{f}' end)\n" for f in functions)


def records(*libraries):
    return b"".join(FUNCTION_RECORD + encode_text(code.encode()) for code in libraries)


def payload(*libraries):
    return sign_dump(records(*libraries), version=10)


def callees(client, *names):
    return [client("FCALL", name, 0).decode() for name in names]


def test_restore_refuses_a_name_that_is_taken(options):
    server = Server(options.server).start()
    with server.client() as client:
        for present in ("a", "z"):  # before and behind the restored library
            client.ok("FUNCTION", "FLUSH")
            client.ok("FUNCTION", "LOAD", library(present, "f", "g"))
            before = client.ok("FUNCTION", "DUMP")
            for name in ("f", "F"):
                refusal = f"ERR Function {name} already exists".encode()
                for policy in ("APPEND", "REPLACE"):
                    equal(client("FUNCTION", "RESTORE", payload(library("b", "new"), library("m", name)), policy), refusal, policy)
                for policy in ("APPEND", "REPLACE", "FLUSH"):
                    for first in ("l", present):
                        if first != present or policy != "APPEND":
                            both = payload(library(first, "f", "g"), library("zz", name))
                            contains(client("FUNCTION", "RESTORE", both, policy), b"already exists", policy)
                equal(client("FUNCTION", "LOAD", "REPLACE", library("m", name)), refusal)
            twice = payload(library("m", "x"), library("m", "y"))
            equal(client("FUNCTION", "RESTORE", twice, "REPLACE"), b"ERR Library 'm' already exists")
            equal(client.ok("FUNCTION", "DUMP"), before)
            equal(callees(client, "f", "g", "new"), [f"{present}.f", f"{present}.g", "ERR Function not found"])


def test_restore_moves_a_name_between_libraries(options):
    server = Server(options.server).start()
    with server.client() as client:
        client.ok("FUNCTION", "LOAD", library("a", "f"))
        client.ok("FUNCTION", "LOAD", library("b", "g"))
        client.ok("FUNCTION", "RESTORE", payload(library("a", "G"), library("b", "F")), "REPLACE")
        equal(callees(client, "f", "g"), ["b.F", "a.G"])
        client.ok("FUNCTION", "RESTORE", payload(library("c", "f")), "FLUSH")
        equal(callees(client, "f", "g"), ["c.f", "ERR Function not found"])
        memory = client.info("memory")
        equal((memory["number_of_functions"], memory["used_memory_functions"]), ("1", str(len(library("c", "f")))))


@pytest.mark.release
def test_a_slot_migration_from_redis_refuses_a_name_that_is_taken(options):
    redis = program_from("TESSERA_REDIS_8")
    for name, outcome, callee in (("a", "success", "a.f"), ("b", "failed", "b.F")):
        shards = Shards(options.server, source=redis, appendonly="no")
        shards.source.call("FUNCTION", "LOAD", library("a", "f"))
        shards.target.call("FUNCTION", "LOAD", library(name, "F"))
        shards.target.call("CLUSTER", "MIGRATION", "IMPORT", SLOT, SLOT)
        state, message = ended_migration(shards.target)
        equal((state, "Function f already exists" in message), (outcome, outcome == "failed"), message)
        with shards.target.client() as client:
            equal(callees(client, "f"), [callee])
        end_all()


# What earlier versions accepted and stored.
STORED = [library("b", "f", "g"), library("a", "f"), library("lower", "addUser"), library("upper", "ADDUSER")]


def check_stored_libraries(server):
    with server.client() as client:
        equal(callees(client, "f", "g", "addUser", "ADDUSER", "adduser"), ["a.f", "b.g", "lower.addUser", "upper.ADDUSER", "lower.addUser"])
    contains(server.log(), "has the same name as function")


def test_stored_conflicts_stay_callable_from_an_rdb_and_a_primary(options):
    primary = Server(options.server, repl_diskless_sync_delay=0)
    with open(primary.path("dump.rdb"), "wb") as file:
        file.write(make_file(records(*STORED)))
    check_stored_libraries(primary.start())
    replica = Server(options.server).start()
    replica.call("REPLICAOF", primary.host, primary.port)
    eventually(lambda: link_is_up(replica), 60)
    with replica.client() as client:
        client.ok("CONFIG", "SET", "replica-read-only", "no")
    check_stored_libraries(replica)
    primary.call("FUNCTION", "LOAD", "REPLACE", library("upper", "ADDUSER", "more"))
    primary.call("FUNCTION", "DELETE", "a")
    wait_until_caught_up(primary, replica)
    for server in (primary, replica):
        with server.client() as client:
            equal(callees(client, "f", "more", "ADDUSER"), ["b.f", "upper.more", "upper.ADDUSER"])


def test_stored_conflicts_stay_callable_from_an_aof(options):
    server = Server(options.server, appendonly="yes")
    with open(server.path("appendonly.aof"), "wb") as file:
        file.write(encode(["FUNCTION", "LOAD", STORED[0]]) + encode(["FUNCTION", "RESTORE", payload(STORED[1]), "REPLACE"]))
        file.write(b"".join(encode(["FUNCTION", "LOAD", code]) for code in STORED[2:]))
    check_stored_libraries(server.start())
