"""`tessera-cluster copy`, `compare` and `cut-over`: what is copied, and what is refused. faults.py has the failures."""

import itertools
import os
import random
import socket
import ssl

import pytest

from chaos.mix import Mix, Vocabulary
from support.all_types import differences
from support.backups import FAR_MS, LIBRARY, digest, fill_with_everything, has_everything, new_server, send
from support.certificates import Authority
from support.cluster_tool import finish_tool, start_tool, tool
from support.copies import SOURCE, EqualShards, Follower, arrives, assert_same, contents, copy, cut_over, follow, sides, writes_to
from support.group import Group
from support.http import metrics, value
from support.manual import tool_user
from support.ports import free_port
from support.process import Server
from support.resp import Client
from support.scenario import contains, equal
from support.wait import eventually

SETTINGS = {"rounds": 1500, "seed": 1}


def two_servers(options, **of_source):
    return new_server(options, **SOURCE, **of_source), new_server(options)


@pytest.mark.threads
@pytest.mark.sanitized
def test_everything_goes_from_a_server_through_a_cluster_to_a_group(options):
    server, cluster = new_server(options), EqualShards(options.server, 2, cluster_databases=4)
    group = Group(options.server, enable_debug_command="yes", cluster_node_timeout=30_000, target_sync_replicas=-1).start()
    fill_with_everything(server)
    expected = digest(server)
    second = follow(options, cluster, group.replicas()[0], "--read-only")
    copy(options, server, cluster, says="into a cluster of 2 shards")
    has_everything(cluster.servers, expected)
    cut_over(options, cluster, group.primary(), says="are equal")
    second.ends()
    has_everything([group.primary()], expected)

    send(
        server,
        [
            ("SET", "stale", 1),
            ("FUNCTION", "LOAD", LIBRARY.replace("lib", "old").replace("answer", "old")),
            ("FT.CREATE", "old", "SCHEMA", "a", "TAG"),
        ],
    )
    copy(options, group.nodes[0], server, exit_code=1, says="is not empty")
    copy(options, group.nodes[0], server, "--overwrite")
    has_everything([server], expected)
    equal((server.call("FT._LIST"), len(server.call("FUNCTION", "LIST"))), ([b"books"], 1))


@pytest.mark.release
@pytest.mark.seeded
@pytest.mark.long_form(2, rounds=100_000)
def test_every_write_command_reaches_a_server_and_a_cluster(options):
    """The keys have no hash tags, so the cluster cannot run the commands with several keys as they are."""
    source, server = two_servers(options)
    cluster = EqualShards(options.server, 2, cluster_databases=4)
    vocabulary = Vocabulary(source, cluster=True, databases=3)
    for name in ("ts.createrule", "sort"):  # other tests have these
        del vocabulary.templates[name]
    vocabulary.templates = {name: text for name, text in vocabulary.templates.items() if "CREATERULE" not in str(text)}
    vocabulary.rows = [row for row in vocabulary.rows if row.name != "SORT"]
    mix, followers = Mix(random.Random(options.seed), vocabulary), [follow(options, source, target) for target in (server, cluster)]
    with source.client() as client:
        for _ in range(options.rounds):
            client.pipeline(mix.draw("k:").commands)
    for target, follower in zip((server, cluster), followers):
        tool(options.server, "compare", *sides(source, target), says="are equal")
        eventually(
            lambda: not differences(digest(*getattr(target, "servers", [target])), digest(source)),
            30,
            "the digests are equal",
            interval_s=0.5,
        )
        assert "again" not in follower.output() and "Warning" not in follower.output()


@pytest.mark.extended
def test_definitions_flushes_and_swaps_are_followed(options):
    source, cluster = new_server(options), EqualShards(options.server, 2, cluster_databases=4)
    send(
        source,
        [
            ("TS.CREATE", "raw"),
            ("TS.CREATE", "sum"),
            ("TS.CREATERULE", "raw", "sum", "AGGREGATION", "sum", 10),
            ("FT.CREATE", "old", "SCHEMA", "a", "TAG"),
        ],
    )
    follower = follow(options, source, cluster)
    contains(follower.output(), '"raw" loses a compaction rule')
    send(source, [("MULTI",), ("SET", "before", 1), ("FLUSHALL",), ("SET", "after", 1), ("EXEC",)])
    fill_with_everything(source)
    source.call("SET", "{b}end", 1)
    arrives(cluster.source, "{b}end", b"1")
    tool(options.server, "compare", *sides(source, cluster), says="are equal")
    has_everything(cluster.servers, digest(source))
    assert "again" not in follower.output()
    source.call("SWAPDB", 2, 3)
    follower.reports('SWAPDB "2" uses keys of any slot').reports()
    send(source, [("RPUSH", "ids", 1, 2, 3), ("MSET", "weight:1", 9, "weight:2", 8), ("HSET", "item:1", "name", "one")])
    send(source, [("SORT", "ids", "BY", "weight:*", "GET", "#", "GET", "item:*->name", "STORE", "sorted"), ("SET", "{b}end", 2)])
    arrives(cluster.source, "{b}end", b"2")
    assert "SORT" not in follower.output()
    equal(differences(digest(*cluster.servers), digest(source)), "")


def test_filters(options):
    source, target = two_servers(options)
    send(
        source,
        [("MSET", "a:1", 1, "a:2", 2, "b:1", 3, "c:1", 4, "c:2", 5), ("COPY", "a:1", "a:1", "DB", 1), ("COPY", "a:1", "a:1", "DB", 2)],
    )
    send(target, [("MSET", "own", 1, "a:stale", 1), ("FUNCTION", "LOAD", LIBRARY)])
    chosen = ("--match", "a:*", "--match", "b:*", "--db", 0, "--db", 2)
    follower = follow(options, source, target, "--overwrite", *chosen)
    send(source, [("RENAME", "a:2", "c:3"), ("MOVE", "b:1", 1), ("MSET", "c:4", 1, "b:2", 6)])
    arrives(target, "b:2", b"6")
    equal(sorted(contents(target)), [(0, b"a:1"), (0, b"b:2"), (0, b"own"), (2, b"a:1")])
    assert "again" not in follower.output()
    source.call("RENAME", "c:1", "a:3")
    follower.reports("that the filter leaves out").reports()
    equal(target.call("GET", "a:3"), b"4")
    cut_over(options, source, target, exit_code=1, says="the same --match")
    send(source, [("FLUSHDB",), ("FUNCTION", "FLUSH")])
    cut_over(options, source, target, *chosen)
    equal(target.call("FCALL", "answer", 0), 42)
    equal(sorted(contents(target)), [(0, b"own"), (2, b"a:1")])


@pytest.mark.threads
@pytest.mark.extended
def test_the_target_is_read_only_and_expires_nothing_until_the_cut_over(options):
    source, port, proxy_port = new_server(options, **SOURCE), free_port(), free_port()
    target = EqualShards(options.server, 1, proxy_port=proxy_port).source
    follower = follow(options, source, target, "--read-only", "--metrics-address", f"127.0.0.1:{port}")
    for client in (target.client(), Client(proxy_port)):
        for command in (("SET", "k", 1), ("FLUSHALL",), ("EVAL", "redis.call('SET', KEYS[1], 1)", 1, "k")):
            contains(client(*command), b"read-only copy")
    contains(Client(proxy_port)("RENAME", "a", "b"), b"read-only copy")

    # The source keeps the key in this mode, however slowly the test runs.
    source.call("CONFIG", "SET", "import-mode", "yes")
    with source.client() as client:
        client.pipeline([("CLIENT", "IMPORT-SOURCE", "ON"), ("SET", "session", 1, "PX", 1), ("SET", "step", 1)])
        arrives(target, "step", b"1")
        arrives(target, "session", None)
        equal(client.pipeline([("PERSIST", "session"), ("INCR", "session")]), [1, 2])
    arrives(target, "session", b"2")
    eventually(lambda: value(metrics(port), "tessera_copy_changes_total") >= 4, 60, "the tool has the target's reply")
    equal([value(metrics(port), f"tessera_copy_{name}") for name in ("complete", "changes_total", "restarts_total")], [1, 4, 0])

    copy(options, target, source, "--overwrite", exit_code=1, says="still a copy of the target")
    # The cut-over has counted the source's writes when it begins to wait.
    follower.kill()
    source.call("SET", "step", 2)
    refused = start_tool(options.server, "cut-over", *sides(source, target))
    contains(refused.stdout.readline(), "Waiting for the copy")
    source.call("SET", "step", 3)
    follower.start()
    finish_tool(refused, exit_code=1, says="clients still write")
    send(source, [("CONFIG", "SET", "import-mode", "no"), *(("SET", f"expiring:{i}", 1, "PX", 10 * i) for i in range(1, 100))])
    cut_over(options, source, target, says="accepts writes")
    follower.ends()
    keys = sum(not key.startswith(b"expiring:") for key in target.call("KEYS", "*"))
    target.call("SET", "short", 1, "PX", 1)
    eventually(lambda: target.call("DBSIZE") == keys, 30, "the target expires keys again")
    target.call("FLUSHALL")
    copy(options, source, target, "--overwrite", exit_code=1, says="has been cut over")


def test_a_follower_is_no_replica(options):
    source, target = two_servers(options)
    follow(options, source, target)
    equal((source.call("WAIT", 1, 1), source.call("ROLE")[2], int(source.info("replication")["connected_slaves"])), (0, [], 0))
    source.call("CONFIG", "SET", "min-replicas-to-write", 1)
    with source.client() as client:
        contains(client("SET", "k", 1), b"NOREPLICAS")
        contains(client("FAILOVER"), b"requires connected replicas")


def test_transactions_across_shards_are_copied(options):
    cluster, target, port = EqualShards(options.server, 2), new_server(options), free_port()
    cluster.source.call("CONFIG", "SET", "proxy-port", port)
    follower = follow(options, cluster, target)
    with Client(port) as client:
        for i in range(20):
            equal(client.pipeline([("MULTI",), ("INCR", "a"), ("LPUSH", "b", i), ("EXEC",)])[-1], [i + 1, 1])
            client.ok("RENAME", "b", f"list:{i}")
    eventually(lambda: contents(cluster) == contents(target), 60, "the changes arrive")
    assert "again" not in follower.output()


@pytest.mark.timed  # the writer must change its key while the tool looks again, which takes half a second
def test_compare_names_the_differences(options):
    source, target = two_servers(options, hash_max_listpack_entries=0)
    for server in (source, target):
        send(server, [("HSET", "same", "a", 1, "b", 2), ("HSET", "field", "a", 1), ("SET", "expiry", 1), ("XADD", "stream", "1-1", "a", 1)])
    send(
        source,
        [
            ("RPUSH", "order", 1, 2),
            ("SADD", "type", 1),
            ("SET", "left", 1),
            ("FUNCTION", "LOAD", LIBRARY),
            ("XGROUP", "CREATE", "stream", "g", 0),
        ],
    )
    send(target, [("RPUSH", "order", 2, 1), ("RPUSH", "type", 1), ("EXPIRE", "expiry", 9999), ("HEXPIRE", "field", 9999, "FIELDS", 1, "a")])
    send(target, [("SET", "right\n", 1)], database=2)
    for server, order in ((source, 1), (target, -1)):
        send(server, [("VADD", "graph", "VALUES", 2, 1, i + order / 1e4, i, "NOQUANT") for i in range(20)[::order]])
        send(
            server,
            [("VADD", "vector", "VALUES", 2, 1, order, "a"), ("VADD", "attribute", "VALUES", 1, 1, "a", "SETATTR", f'{{"a":{order}}}')],
        )
    with writes_to(source, itertools.repeat(("INCR", "busy"))) as writes:
        writes.wait_for_writes(1, 120)
        output = tool(options.server, "compare", *sides(source, target), exit_code=1, says="1 changed meanwhile")
    equal({line for line in output.splitlines() if line.startswith(("db ", "function "))}, {
        *(f'db 0 key "{key}": the values differ' for key in ("attribute", "field", "order", "stream", "type", "vector")), 'db 0 key "expiry": the expiry times differ',
        'db 0 key "left": only on the source', 'db 2 key "right\\n": only on the target', 'function library "lib": only on the source',
    })  # fmt: skip


@pytest.mark.release
def test_each_side_has_its_own_user_and_certificates(options):
    arguments, servers = [], []
    for side, user in zip(("from", "to"), ("copy-source", "copy-target")):
        authority, port = Authority(), free_port()
        servers.append(new_server(options, tls_port=port, rename_command=["PSYNC", "xpsync"], **authority.server_options()))
        servers[-1].call(*tool_user("copy", user), f">{side}@secret")
        certificate, key = authority.issue("client")
        login = "copy-source:from%40secret" if side == "from" else "copy-target"
        arguments += [
            f"--{side}",
            f"rediss://{login}@127.0.0.1:{port}",
            f"--{side}-cacert",
            authority.certificate,
            f"--{side}-cert",
            certificate,
            f"--{side}-key",
            key,
        ]
    source, target = servers
    fill_with_everything(source)
    target.call("SET", "stale", 1)
    without_password = [word.replace("copy-target@", "copy-target:@") for word in arguments]  # a single word would be the password
    tool(options.server, "copy", *without_password, exit_code=2, says="TO_REDISCLI_AUTH")
    os.environ["TO_REDISCLI_AUTH"] = "to@secret"
    tool(options.server, "copy", *arguments, "--overwrite", "--psync-command", "wrong", exit_code=1, says="refuses PSYNC")
    follower = Follower(options.server, "copy", *arguments, "--overwrite", "--psync-command", "xpsync").reports()
    assert "Warning" not in tool(options.server, "cut-over", *arguments, "--watch", 1) + follower.output()
    follower.ends()  # before the next copy removes the mark of the cut-over
    has_everything([target], digest(source))

    target.call("ACL", "SETUSER", "copy-target", "resetkeys", "~book:*")
    tool(options.server, "copy", *arguments, "--overwrite", "--discard-target", "--scan", exit_code=1, says="NOPERM")


def test_the_name_of_the_host_is_sent_with_tls(options):
    context, names = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), []
    context.sni_callback = lambda connection, name, context: names.append(name)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        for host in ("localhost", "127.0.0.1"):
            process = start_tool(
                options.server,
                "compare",
                *sides(f"rediss://{host}:{listener.getsockname()[1]}", f"redis://127.0.0.1:{free_port()}"),
            )
            for _ in range(2):  # the first connection looks for a cluster behind the port
                with pytest.raises(ssl.SSLError):  # it has no certificate
                    context.wrap_socket(listener.accept()[0], server_side=True)
            finish_tool(process, exit_code=3, says="TLS handshake")
    equal(names, ["localhost", "localhost", None, None])


@pytest.mark.release
def test_a_scan_follows_a_cluster(options):
    source, target = EqualShards(options.server, 2), new_server(options)
    copy(options, source, target, "--scan", "--follow", exit_code=1, says="notify-keyspace-events to EA")
    for node in source.servers:
        send(node, [("CONFIG", "SET", "notify-keyspace-events", "EAm"), ("FUNCTION", "LOAD", LIBRARY)])
    with writes_to(source) as writes:
        writes.wait_for_writes(100, 120)
        follower = follow(options, source, target, "--scan")
        source.move_atomically(3000, 4000, source.target)
        follower.reports("Starting the scan again").reports()
        source.source.call("FLUSHALL")
        follower.reports("Starting the scan again").reports()
        writes.wait_for_writes(100, 120)
    equal(target.call("FCALL", "answer", 0), 42)
    for node in source.servers:
        node.call("FUNCTION", "FLUSH")
    eventually(lambda: target.call("FUNCTION", "LIST") == [], 60, "the library is deleted")
    cut_over(options, source, target)
    assert_same(source, target)


@pytest.mark.release
def test_large_values_and_many_keys_replace_old_ones(options):
    source, target = new_server(options, **SOURCE, repl_diskless_sync="no"), new_server(options, proto_max_bulk_len="35mb")
    send(source, [("DEBUG", "POPULATE", 40_000), ("SETRANGE", "string", (35 << 20) - 1, "x"), ("EXPIRE", "string", 9999)])
    send(source, [("SETRANGE", "string", 0, "first"), *(("RPUSH", "list", str(i % 10) * (1 << 20)) for i in range(36))])
    send(target, [("DEBUG", "POPULATE", 45_000), ("RPUSH", "list", "old")])
    copy(options, source, target, "--overwrite")
    equal(target.call("DEBUG", "DIGEST"), source.call("DEBUG", "DIGEST"))


def test_changes_above_the_size_limit_of_the_target(options):
    source, target = new_server(options, **SOURCE), new_server(options, proto_max_bulk_len="1mb")
    follower, text = follow(options, source, target), "x" * 400_000
    send(source, [("MULTI",), *[("APPEND", key, text) for key in "abc"], ("EXEC",)])
    arrives(target, "c", text.encode())
    assert "again" not in follower.output()
    source.call("RPUSH", "list", text, text, text)
    follower.reports("too large for the target").ends("Raise its proto-max-bulk-len", exit_code=1)


@pytest.mark.extended
def test_a_scan_and_a_comparison_read_few_large_values_at_once(options):
    source, target = two_servers(options, rdbcompression="no")
    send(source, [("SETRANGE", 0, 1 << 20, "x"), *(("COPY", 0, key) for key in range(1, 40))])
    source.call("CONFIG", "SET", "client-output-buffer-limit", "normal 16mb 0 0")
    copy(options, source, target, "--scan", "--timeout", 10)
    tool(options.server, "compare", *sides(source, target), says="40 keys compared")


def test_a_member_keeps_its_expiry_when_it_moves_to_another_slot(options):
    source, target = new_server(options, **SOURCE), EqualShards(options.server, 1).source
    follower = follow(options, source, target)
    send(
        source,
        [("SADD", "a", 1, 2), ("SADD", "b", 2), ("SPEXPIREAT", "a", FAR_MS, "MEMBERS", 1, 1), ("SPEXPIREAT", "b", FAR_MS, "MEMBERS", 1, 2)],
    )
    send(source, [("SMOVE", "a", "b", 1), ("SMOVE", "a", "b", 2), ("SET", "end", 1)])
    arrives(target, "end", b"1")
    equal(target.call("SPEXPIRETIME", "b", "MEMBERS", 2, 1, 2), [FAR_MS, -1])
    assert "again" not in follower.output()


@pytest.mark.extended
def test_refusals(options):
    source, target = new_server(options), new_server(options, databases=1)
    for arguments, text in (
        (("--to", target.address), "--from URL"), (sides("http://a", target), "must begin with"), ((*sides(f"{source.address}/1", target), "--db", 2), "--db"),
        (sides("redis+sentinel://a", target), "/NAME"), ((*sides(source, target), "--tls"), "--from-tls or --to-tls"),
        ((*sides(source, target), "--keep", 1), "an option of backup"), ((*sides(source, target), "--db", "x"), "not a database"),
    ):  # fmt: skip
        tool(options.server, "copy", *arguments, exit_code=2, says=text)
    copy(options, source, source, "--overwrite", exit_code=1, says="the same deployment")
    copy(options, source, Server(options.reference).start(), exit_code=1, says="must be the data port of a Tessera")
    cut_over(options, source, target, exit_code=1, says="no copy in progress")
    follower = follow(options, source, target)
    send(source, [("SET", "k", 1)], database=1)
    follower.ends("too few databases", exit_code=1)
    cut_over(options, source, target, "--timeout", 1, exit_code=1)
    equal(target.info("replication")["copy_target"], "1")
    cut_over(options, source, target, "--abandon", says="is incomplete")
    assert "copy_target" not in target.info("replication")

    with source.client() as client:
        increment = b"\0\0\7\4INCR\1n"
        for _ in range(2):
            client.ok("COPY-APPLY", "writable", "", "0-0=", "0-0=1", increment)
        equal(client("GET", "n"), b"1", "a repeated batch")
        for positions, changes in (("0-16384=1", increment), ("0-0=1", increment[:-1])):
            contains(client("COPY-APPLY", "writable", "", positions, "0-0=2", changes), b"syntax error")
        contains(client("COPY-APPLY", "writable", "", "0-0=1", "0-0=2", b"\0\0\x09\x08SHUTDOWN")[1][0], b"cannot be part of a copy")
        contains(client("COPY-RECORD", "read-only", ""), b"another node")

        sort = b"".join(bytes([len(word)]) + word for word in b"SORT app:list BY nosort GET secret:* STORE app:out".split())
        apply = ("COPY-APPLY", "writable", "", "1-1=", "1-1=1", bytes([1, 0, len(sort)]) + sort)
        client.pipeline([("ACL", "SETUSER", "app", "on", ">app", "~app:*", "+@read", "+@write"), ("AUTH", "app", "app")])
        for command in (apply, ("COPY-END",)):
            contains(client(*command), b"NOPERM")
        source.call("ACL", "SETUSER", "app", "+copy-state")
        contains(client(*apply)[1][0], b"ACL")
