"""Search in a cluster: definitions reach every node, and any node answers for all shards, also while slots move.
Long form: --moves 300."""

import concurrent.futures
import random
import struct

import pytest

from support.certificates import Authority
from support.cluster import node_id
from support.process import Server
from support.resp import Error
from support.router import Router
from support.scenario import contains, equal
from support.shards import SLOT, Shards, ended_migration, last_migration, owner_seen_by
from support.slots import key_slot
from support.wait import eventually

SETTINGS = {
    "moves": 8,  # slot migrations in the property test
}

CREATE = "FT.CREATE i SCHEMA text TEXT tag TAG n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2".split()
WORDS = ["tea", "milk", "water", "juice"]


def fields(document):
    return ["text", document["text"], "tag", document["tag"], "n", document["n"], "v", struct.pack("<f", document["n"])]


def fill(call, count=60):
    for n in range(count):
        call("HSET", f"doc:{n}", *fields({"text": WORDS[n % 4] + " cup" * (n % 7), "tag": "abc"[n % 3], "n": n}))


def refused(reply, part):
    assert isinstance(reply, Error), reply
    contains(reply, part.encode())


def ask(server, *command):
    with server.client() as client:
        return client(*command)


def definitions(server):
    return sorted(server.call("FT._LIST")), server.call("FT.DICTDUMP", "words")


def test_answers_like_one_server(options):
    cluster, single = Shards(options.server, search_timeout=0), Server(options.server, search_timeout=0).start().client()
    replica = cluster.add_replica(cluster.source)
    cluster.third.call(*CREATE)
    single.ok(*CREATE)
    fill(Router(cluster.servers).ok)
    fill(single.ok)
    cluster.wait_until_replicas_have_all()
    vector = ["PARAMS", 2, "v", struct.pack("<f", 20.25), "DIALECT", 2]
    for command in [
        "FT.SEARCH i @tag:{a} SORTBY n DESC LIMIT 3 5 WITHSORTKEYS".split(),
        "FT.SEARCH i tea LIMIT 0 0".split(),
        "FT.SEARCH i milk SORTBY n RETURN 1 text HIGHLIGHT".split(),
        ["FT.SEARCH", "i", "@tag:{b}=>[KNN 7 @v $v AS d]", "SORTBY", "d", "LIMIT", 2, 3, *vector],
        ["FT.AGGREGATE", "i", "*=>[KNN 5 @v $v AS d]", "LOAD", 1, "__key", *vector],
        "FT.AGGREGATE i * GROUPBY 1 @tag REDUCE AVG 1 @n REDUCE COUNT_DISTINCT 1 @text REDUCE QUANTILE 2 @n 0.9 SORTBY 1 @tag".split(),
        "FT.AGGREGATE i * LOAD * SORTBY 2 @n DESC MAX 2".split(),
        "FT.AGGREGATE i * LIMIT 0 3".split(),
        "FT.AGGREGATE i * APPLY @text+1 AS x".split(),
        "FT.SPELLCHECK i wter".split(),
        "FT.TAGVALS i tag".split(),
        "FT.SEARCH none *".split(),
    ]:
        for server in cluster.servers:
            equal(ask(server, *command), single(*command), command)
    hybrid = ["FT.HYBRID", "i", "SEARCH", "@n:[21 21]", "VSIM", "@v", "$v", "KNN", 2, "K", 4, *vector]
    equal(replica.call(*hybrid)[:4], single(*hybrid)[:4])
    info = cluster.target.call("FT.INFO", "i")
    equal(int(info[info.index(b"num_docs") + 1]), 60)

    # The user exists only on the node that is asked.
    cluster.target.call("ACL", "SETUSER", "some", "on", "nopass", "+@all", "-@admin", "~doc:1?", "%W~doc:2?", "(%R~doc:5 +@all -@admin)")
    with cluster.target.client() as client:
        client.ok("AUTH", "some", "x")
        equal(client(*"FT.SEARCH i * NOCONTENT SORTBY n LIMIT 0 2".split()), [11, b"doc:5", b"doc:10"])
        equal(client(*"FT.AGGREGATE i * GROUPBY 0 REDUCE COUNT 0 AS n".split()), [1, [b"n", b"11"]])
        for command in ("FT._SHARD a b c d e f g h", "FT.DROPINDEX i DD", "FT.SPELLCHECK i tee"):
            refused(client(*command.split()), "NOPERM")

    with cluster.source.client() as client:
        for command in (["MULTI"], ["FT.SEARCH", "i", "*"], ["FT.ALIASADD", "alias", "i"]):
            client.ok(*command)
        searched, aliased = client("EXEC")
        refused(searched, "cannot run inside MULTI or a script")
        equal(aliased, b"OK")
        refused(client("EVAL", "return redis.call('FT.AGGREGATE', 'i', '*')", 0), "cannot run inside MULTI or a script")
    eventually(lambda: ask(cluster.third, "FT.SEARCH", "alias", "*", "LIMIT", 0, 0) == [60], 30, "the alias spreads")
    cluster.target.call("FT.DROPINDEX", "i", "DD")
    eventually(lambda: [server.call("DBSIZE") for server in cluster.servers] == [0] * 4, 30, "the documents are deleted")


@pytest.mark.release
def test_definitions_reach_every_node(options):
    cluster = Shards(options.server, node_timeout_ms=2000, appendonly="yes", cluster_require_full_coverage="no")
    first, second, third = cluster.servers
    first.call(*CREATE)
    second.call(*"FT.CREATE old SCHEMA text TEXT".split())
    third.call(*"FT.ALIASADD alias old".split())
    first.call(*"FT.DICTADD words a b".split())
    for server in cluster.servers:
        equal(definitions(server), ([b"i", b"old"], [b"a", b"b"]))
    fill(Router(cluster.servers).ok)
    kept = 60 - third.call("DBSIZE")

    third.terminate()
    count = "FT.SEARCH i * LIMIT 0 0".split()
    refused(ask(first, *count), f"CLUSTERDOWN The shard at {third.address}")
    equal(first.call(*count, "SOMESHARDS"), [kept])
    contains(second.client(protocol=3)(*"FT.AGGREGATE i * SOMESHARDS".split())[b"warning"][0], b"did not answer")
    first.call(*"FT.ALIASUPDATE alias i".split())
    second.call(*"FT.DROPINDEX old".split())
    first.call(*"FT.SYNUPDATE i group tea chai".split())
    second.call(*"FT.ALTER i SCHEMA ADD more TAG".split())
    second.call(*"FT.DICTDEL words a".split())
    first.call(*"FT.DICTADD words c".split())
    # The other nodes know of the dropped index only from their files.
    for server in (first, second):
        server.terminate()
    for server in (third, first, second):
        server.start()
    cluster.wait_until_agreed()
    replica = cluster.add_replica(third)
    joined = cluster.add_server(options.server)
    joined.call("CLUSTER", "MEET", first.host, first.port)
    for server in cluster.servers:
        eventually(lambda: definitions(server) == ([b"i"], [b"b", b"c"]), 60, f"{server} has the definitions")
        eventually(lambda: ask(server, *"FT.SEARCH alias chai LIMIT 0 0".split()) == [15], 60, f"{server} answers for all")

    second.call(*"FT.CREATE late SCHEMA n NUMERIC".split())
    cluster.wait_until_replicas_have_all()
    cluster.fail_over(third, replica)
    eventually(lambda: ask(replica, *"FT.SEARCH late * LIMIT 0 0".split()) == [60], 60, "the new primary answers")


@pytest.mark.extended
def test_synonyms_travel_without_the_definition(options):
    cluster = Shards(options.server, appendonly="yes", search_timeout=0)
    first, second, third = cluster.servers
    replica = cluster.add_replica(second)
    first.call(*CREATE)
    first.call(*"FT.ALIASADD alias i".split())
    first.call(*"FT.CREATE other PREFIX 1 other: SCHEMA n NUMERIC".split())
    first.call("FT.SYNUPDATE", "i", "large", *(f"{n:0500}" for n in range(200)))  # 100 KB
    fill(Router(cluster.servers).ok)

    def state(server):
        return server.call("FT.SYNDUMP", "i"), server.call("FT._VERSIONS", "", 0)

    def written():
        return sum(int(server.info("replication")["master_repl_offset"]) for server in (first, second, third))

    before = written()
    for n in range(60):
        cluster.servers[n % 3].call("FT.SYNUPDATE", "alias", n, "tea", f"chai{n}")
    # The background repair may overtake an update now and then.
    assert written() - before < 60 * 3 * 100_000 / 2
    equal(first.call(*"FT.SEARCH i chai59 LIMIT 0 0".split()), [15])
    cluster.wait_until_replicas_have_all()
    equal([state(server) for server in cluster.servers], [state(first)] * 4)

    # MULTI sends nothing, so the other nodes lack the version that the next update builds on.
    first.client().pipeline([["MULTI"], "FT.SYNUPDATE i g milk".split(), ["EXEC"], "FT.SYNUPDATE i g latte".split()])
    equal(state(third), state(first))
    first.client().pipeline(["FT.SYNUPDATE i g cream".split(), "FT.ALIASUPDATE alias other".split()])
    equal([third.call("FT.SEARCH", name, "*", "LIMIT", 0, 0) for name in ("i", "alias")], [[60], [0]])

    refused(ask(third, *"FT._APPLY SYNONYMS x 1 i g a".split()), "syntax")
    for server, index in ((third, "i"), (third, "none"), (replica, "i")):
        refused(ask(server, "FT._APPLY", "SYNONYMS", 2**62, 5, index, "g", "a"), "another version")
    first.call(*"FT.SYNUPDATE i g SKIPINITIALSCAN foam".split())
    expected = state(first)
    for server in cluster.servers:
        server.kill()
    equal(state(third.start()), expected, "the AOF has the terms and their version")


@pytest.mark.extended
def test_large_cursor_follows_its_documents(options):
    cluster = Shards(options.server, search_timeout=0, appendonly="no")
    replica = cluster.add_replica(cluster.target)
    client = cluster.third.client(timeout_s=120)
    client.ok(*"FT.CREATE i SCHEMA n NUMERIC".split())
    cluster.source.client().pipeline([("HSET", f"{{b}}{n}", "n", n, "state", "old") for n in range(12_500)])
    steps = ("WITHCOUNT", "FILTER @n%1000==0", "LIMIT 11000 5")
    whole, filtered, limited = (client.ok(*f"FT.AGGREGATE i * LOAD 2 n state {step} WITHCURSOR".split()) for step in steps)
    equal(whole[0][0], 12_500)

    def read_all(reply):
        rows = reply[0][1:]
        while reply[1] != 0:
            reply = client.ok("FT.CURSOR", "READ", "i", reply[1])
            rows += reply[0][1:]
        return sorted((int(row[1]), row[3]) for row in rows)

    equal(len(read_all(limited)), 5)
    refused(client.pipeline([["MULTI"], ["FT.CURSOR", "READ", "i", filtered[1]], ["EXEC"]])[-1][0], "inside MULTI")
    equal(read_all(filtered), [(n, b"old") for n in range(0, 12_500, 1000)])

    cluster.source.client().pipeline([("DEL", "{b}12498"), ("HSET", "{b}12499", "state", "new")])
    cluster.move()
    cluster.wait_until_replicas_have_all()
    cluster.target.terminate()  # the replica takes over
    eventually(lambda: owner_seen_by(cluster.third) == node_id(replica), 60, "the replica takes over")
    equal(read_all(whole), [*((n, b"old") for n in range(12_498)), (12_499, b"new")])


@pytest.mark.extended
def test_definitions_go_with_the_last_flush(options):
    cluster = Shards(options.server, search_timeout=0)
    primaries = first, second, third = list(cluster.servers)
    replica = cluster.add_replica(first)
    route, defined = Router(cluster.servers).ok, ([b"i"], [b"a"])

    def define():
        third.call(*CREATE)
        first.call(*"FT.DICTADD words a".split())
        fill(route)

    define()
    for flushed in (first, second):
        flushed.call("FLUSHALL")
        cluster.wait_until_replicas_have_all()
        for server in cluster.servers:
            equal(definitions(server), defined)
            equal(server.call(*"FT.SEARCH i * LIMIT 0 0".split()), [sum(primary.call("DBSIZE") for primary in primaries)])
    first.terminate()  # the replica takes over
    eventually(lambda: replica.info("replication")["role"] == "master", 60, "the replica takes over")
    primaries[0] = replica
    first.start()
    cluster.wait_until_agreed()
    route = Router(cluster.servers).ok
    fill(route)
    equal(third.call(*"FT.SEARCH i * LIMIT 0 0".split()), [60])

    first, replica = replica, first
    for at_once in (False, True):
        clients = [primary.client() for primary in primaries]
        for client in clients:
            client.send("FLUSHDB" if at_once else "FLUSHALL")
            if not at_once:
                equal(client.read(), b"OK")
        if at_once:
            equal([client.read() for client in clients], [b"OK"] * 3)
        equal([definitions(primary) for primary in primaries], [([], [])] * 3)
        eventually(lambda: definitions(replica) == ([], []), 60, "the replica drops them too")
        define()

    # A cluster of one shard needs to ask nobody.
    alone = cluster.add_server(options.server)
    equal(alone.client().pipeline([CREATE, ["FLUSHALL"], ["FT._LIST"]]), [b"OK", b"OK", []])
    alone.terminate()
    equal(alone.start().call("FT._LIST"), [])


def test_many_documents_on_other_shards(options):
    cluster = Shards(options.server, search_timeout=0, appendonly="no")
    cluster.third.call(*"FT.CREATE i SCHEMA n NUMERIC".split())
    cluster.source.client().pipeline([("HSET", f"{{b}}{n}", "n", n) for n in range(10_000)])
    cluster.move()
    eventually(lambda: int(cluster.source.info("search")["search_total_num_docs_in_indexes"]) == 0, 60, "the source has removed them")
    equal(cluster.third.call(*"FT.SEARCH i * LIMIT 0 0".split()), [10_000])
    cluster.third.client(timeout_s=120).ok("FT.DROPINDEX", "i", "DD")
    equal([(server.call("DBSIZE"), server.call("FT._LIST")) for server in cluster.servers], [(0, [])] * 3)


@pytest.mark.extended
def test_with_tls_and_users(options):
    authority = Authority()
    context, clients = authority.client(authority.issue("client")), []
    tls = authority.server_options(tls_cluster="yes", tls_replication="yes")
    servers = [Server(options.server, cluster_enabled="yes", masteruser="nodes", masterauth="secret", **tls) for _ in range(2)]
    for server in servers:
        server.options |= {"port": 0, "tls-port": server.port}
        server.launch()
    for number, server in enumerate(servers):
        client = eventually(lambda: server.client(tls=context), 60, ignore=(OSError,))
        eventually(lambda: client("DBSIZE") == 0, 60)
        client.ok(*"ACL SETUSER nodes on >secret +ft._shard +ft._apply +ft._versions ~*".split())
        client.ok("CONFIG", "SET", "requirepass", "other")
        client.ok("CLUSTER", "ADDSLOTSRANGE", 8192 * number, 8192 * number + 8191)
        clients.append(client)
    clients[0].ok("CLUSTER", "MEET", servers[1].host, servers[1].port)
    for client in clients:
        eventually(lambda: b"cluster_state:ok" in client.ok("CLUSTER", "INFO"), 60, "the cluster is up")

    def define():
        clients[0].ok(*"FT.CREATE i SCHEMA n NUMERIC".split())
        for client, key in zip(clients, "ba"):
            client.ok("HSET", key, "n", 1)
        equal(sorted(clients[1].ok(*"FT.SEARCH i * NOCONTENT".split())[1:]), [b"a", b"b"])

    define()
    clients[1].ok("FT.DROPINDEX", "i", "DD")
    equal([client.ok("DBSIZE") for client in clients], [0, 0])
    define()
    equal([client.ok("FLUSHALL") for client in clients], [b"OK"] * 2)
    define()
    clients[1].pipeline([("ACL", "SETUSER", "nodes", "resetpass", ">changed"), ("CLIENT", "KILL", "USER", "nodes")])
    refused(clients[0](*"FT.SEARCH i *".split()), f"CLUSTERDOWN The shard at {servers[1].address} did not answer: AUTH failed: WRONGPASS")
    logged = [dict(zip(entry[::2], entry[1::2])) for entry in clients[1].ok("ACL", "LOG")]
    contains([(entry[b"reason"], entry[b"username"]) for entry in logged], (b"auth", b"nodes"))
    clients[1].ok("ACL", "SETUSER", "nodes", ">secret")
    equal(clients[0](*"FT.SEARCH i * LIMIT 0 0".split()), [2])


def test_reset_node_drops_nothing(options):
    cluster = Shards(options.server)
    cluster.source.call(*CREATE)
    other = cluster.add_server(options.server)
    other.call("CLUSTER", "ADDSLOTS", 0)
    other.call(*CREATE)
    other.call("FT.DROPINDEX", "i")
    other.call("CLUSTER", "RESET")
    # The digest of no records agrees, and the node replies with an empty horizon.
    eventually(lambda: other.call("FT._VERSIONS", "", 0) == bytes(8), 30, "the node has forgotten the index")
    other.call("CLUSTER", "MEET", cluster.source.host, cluster.source.port)
    eventually(lambda: other.call("FT._LIST") == [b"i"], 60, "the node gets the cluster's index")


def test_each_step_of_a_migration(options):
    cluster = Shards(options.server, search_timeout=0)
    cluster.source.call(*CREATE)
    keys = [f"{{b}}{n}".encode() for n in range(6)]
    for n, key in enumerate(keys):
        cluster.source.call("HSET", key, *fields({"text": "tea", "tag": "a", "n": n}))

    def check():
        for server in cluster.servers:
            equal(server.call(*"FT.SEARCH i tea NOCONTENT SORTBY n LIMIT 1 2".split()), [6, *keys[1:3]])
            equal(server.call(*"FT.AGGREGATE i * GROUPBY 0 REDUCE SUM 1 @n AS s".split()), [1, [b"s", b"15"]])

    cluster.open_slot()
    check()
    cluster.migrate(*keys[:2])
    check()
    # Both nodes have these, as in the middle of a MIGRATE.
    cluster.source.call("MIGRATE", cluster.target.host, cluster.target.port, "", 0, 20_000, "COPY", "KEYS", *keys[2:])
    check()
    cluster.source.call("DEL", *keys[2:])
    cluster.target.call("CLUSTER", "SETSLOT", SLOT, "NODE", node_id(cluster.target))
    check()

    # A change of a definition does not end an atomic migration.
    eventually(lambda: owner_seen_by(cluster.source) == node_id(cluster.target))
    cluster.target.call("CONFIG", "SET", "rdb-key-save-delay", 100_000)
    cluster.target.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", node_id(cluster.source))
    eventually(lambda: last_migration(cluster.target)["state"] in (b"snapshotting", b"success"), interval_s=0.01)
    cluster.third.call("FT.ALIASADD", "alias", "i")
    check()
    equal(ended_migration(cluster.target), ("success", ""))
    check()


def move_slots(cluster, tags, moves):
    rng, ids = random.Random(3), {node_id(server): server for server in cluster.servers}
    for move in range(moves):
        slot = key_slot(rng.choice(tags))
        source_id = owner_seen_by(cluster.source, slot)
        target_id = rng.choice([id for id in ids if id != source_id])
        source, target = ids[source_id], ids[target_id]
        if move % 2:
            source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target_id)
            equal(ended_migration(source), ("success", ""))
        else:
            target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source_id)
            source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target_id)
            while keys := source.call("CLUSTER", "GETKEYSINSLOT", slot, 1):
                source.call("MIGRATE", target.host, target.port, "", 0, 20_000, "KEYS", *keys)
            for server in (target, source):
                server.call("CLUSTER", "SETSLOT", slot, "NODE", target_id)
        eventually(lambda: all(owner_seen_by(server, slot) == target_id for server in cluster.servers), 60, "all know the owner")


def check_random_query(rng, client, documents):
    word, tag, low = rng.choice(WORDS), rng.choice("abc"), rng.randrange(100_000)
    query, matches = rng.choice([
        ("*", lambda d: True),
        (f"{word} | @tag:{{{tag}}}", lambda d: word in d["text"] or d["tag"] == tag),
        (f"-{word} @n:[{low} +inf]", lambda d: word not in d["text"] and d["n"] >= low),
    ])  # fmt: skip
    found = sorted((d["n"], key) for key, d in documents.items() if matches(d))
    keys = [key for _, key in found]
    kind = rng.randrange(3)
    if kind == 0:
        offset, count = rng.randrange(10), rng.choice([3, 1000])
        reply = client.ok("FT.SEARCH", "i", query, "NOCONTENT", "SORTBY", "n", "LIMIT", offset, count, "DIALECT", 2)
        equal(reply, [len(keys), *keys[offset : offset + count]], query)
    elif kind == 1:
        reply = client.ok(
            "FT.SEARCH", "i", f"({query})=>[KNN 9 @v $v AS d]", "NOCONTENT", "SORTBY", "d", "PARAMS", 2, "v", bytes(4), "DIALECT", 2
        )
        equal(reply, [len(keys[:9]), *keys[:9]], query)
    else:
        reply = client.ok("FT.AGGREGATE", "i", query, "LOAD", 2, "__key", "n", "DIALECT", 2)
        equal(sorted((int(row[3]), row[1]) for row in reply[1:]), found, query)


@pytest.mark.extended
@pytest.mark.long_form(3, moves=300)
def test_random_queries_while_slots_move(options):
    cluster, rng, tags, documents = Shards(options.server, search_timeout=0), random.Random(4), ["a", "b", "c"], {}
    cluster.source.call(*CREATE)
    router = Router(cluster.servers)

    def write():
        key = f"{{{rng.choice(tags)}}}{rng.randrange(60)}".encode()
        if rng.random() < 0.2:
            equal(router.ok("DEL", key), int(documents.pop(key, None) is not None))
            return
        taken = {document["n"] for document in documents.values()}
        n = next(n for n in iter(lambda: rng.randrange(100_000), None) if n not in taken)
        documents[key] = {"text": " ".join(rng.sample(WORDS, 2)), "tag": rng.choice("abc"), "n": n}
        router.ok("HSET", key, *fields(documents[key]))

    for _ in range(300):
        write()
    queries = 0
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        moving = pool.submit(move_slots, cluster, tags, options.moves)
        while not moving.done():
            write()
            check_random_query(rng, router.connection(rng.choice(cluster.servers)), documents)
            queries += 1
        moving.result()
    print(f"{queries} queries during {options.moves} migrations")
