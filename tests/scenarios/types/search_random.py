"""Under random writes, random queries find what a scan of all documents finds: on one server, and while a slot moves."""

import random

import pytest

from support.process import Server
from support.resp import Error
from support.router import Router
from support.scenario import equal
from support.search_model import check_random_query, create_command, random_write
from support.shards import SLOT, Shards, ended_migration
from support.slots import key_slot

pytestmark = pytest.mark.long_form(3, rounds=20000)
SETTINGS = {"seed": 1, "rounds": 400}


def on_one_server(options, on):
    chance, documents, keys = random.Random(options.seed), {}, [f"doc:{i}" for i in range(120)]
    matches = []
    with Server(options.server, enable_debug_command="yes").start().client() as client:
        client.ok(*create_command("index", on))
        for step in range(options.rounds):
            writes = [command for _ in range(4) for command in random_write(chance, on, documents, keys)]
            equal([reply for reply in client.pipeline(writes) if isinstance(reply, Error)], [])
            if step % 100 == 49:
                client.ok("DEBUG", "RELOAD")
            if step % 100 == 99:
                client.pipeline([("FT.DROPINDEX", "index"), create_command("index", on)])
            matches.append(check_random_query(chance, client, "index", documents))
    assert sum(count > 0 for count in matches) > options.rounds / 2


@pytest.mark.extended
@pytest.mark.seeded
def test_hashes(options):
    on_one_server(options, "HASH")


@pytest.mark.extended
@pytest.mark.seeded
def test_json_documents(options):
    on_one_server(options, "JSON")


@pytest.mark.extended
@pytest.mark.seeded
def test_across_migrations(options):
    chance, documents = random.Random(options.seed), {}
    moving = [f"{{b}}{i}" for i in range(40)]
    others = [key for key in (f"doc:{i}" for i in range(60)) if key_slot(key) != SLOT]
    shards = Shards(options.server)
    router = Router(shards.servers, chance)
    shards.source.call(*create_command("index", "HASH"))

    def write_and_query(rounds):
        for _ in range(rounds):
            for _ in range(3):
                for command in random_write(chance, "HASH", documents, moving + others, renames=False):
                    router.ok(*command)
            check_random_query(chance, router.connection(chance.choice(shards.servers)), "index", documents)

    steps = max(options.rounds // 40, 1)
    write_and_query(4 * steps)
    shards.open_slot()
    while keys := shards.source.call("CLUSTER", "GETKEYSINSLOT", SLOT, 8):
        shards.migrate(*keys)
        write_and_query(steps // 2 + 1)
    shards.close_slot()
    write_and_query(steps)
    shards.wait_until_agreed()
    shards.source, shards.target = shards.target, shards.source
    shards.begin_move()
    write_and_query(2 * steps)
    equal(ended_migration(shards.source), ("success", ""))
    write_and_query(2 * steps)
