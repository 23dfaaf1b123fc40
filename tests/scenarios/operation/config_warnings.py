"""No setting is dropped, overwritten or without effect silently, and the status shows what endangers a failover."""

import os

import pytest

from support.cluster_tool import tool
from support.findings import as_on_a_quiet_machine
from support.group import Group
from support.http import get
from support.ports import free_port
from support.process import Server, run, temporary_directory
from support.scenario import ROOT, contains, equal
from support.shaped_cluster import ShapedCluster
from support.wait import eventually

MARK = b"\xef\xbb\xbf"


def file_with(content):
    path = os.path.join(temporary_directory(), "file")
    with open(path, "wb") as file:
        file.write(content if isinstance(content, bytes) else content.encode())
    return path


def value_of(options, option, text, *arguments):
    return run([options.server, "--print-option", option, file_with(text), *arguments]).removesuffix("\n")


def status_of(options, server):
    return as_on_a_quiet_machine(tool(options.server, "status", server.address, "--timeout", 60))


def test_lists_of_nodes_add_up_within_a_file(options):
    for name in ("failover-group-members", "cluster-seeds"):
        lines = f"{name} a\n{name} b:7000 a\n{name} c\n"
        equal(value_of(options, name, lines), "a b:7000 c")
        equal(value_of(options, name, f'{lines}{name} ""\n{name} d'), "d")
        equal(value_of(options, name, lines, f"--{name}", "d", f"--{name}", "e"), "d e")

    # CONFIG REWRITE cannot change an included file, so its own line must replace that list.
    path = file_with("include " + file_with("cluster-seeds a.invalid\ncluster-seeds b.invalid\n"))
    server = Server(options.server, config_file=path).start()
    server.call("CONFIG", "SET", "cluster-seeds", "b.invalid")
    server.call("CONFIG", "REWRITE")
    server.kill()
    equal(server.start().call("CONFIG", "GET", "cluster-seeds")[1], b"b.invalid")
    contains(server.log(), f"cluster-seeds in {path} replaces the list in")


def test_lines_that_are_overwritten_or_dropped(options):
    text = "hz 20\nhz 30\nsave 10 1\nsave 20 2\ninclude /nonexistent/*.conf\ngopher-enabled yes\nlog-timestamp-format unix\ndatabases 32\n"
    server = Server(options.server, config_file=file_with(text), cluster_enabled="yes").start()
    warnings = [line.partition("Configuration: ")[2] for line in server.log().splitlines() if "Configuration: " in line]
    expected = [
        "hz is set twice, and line 2 replaces line 1",
        "matches no file",
        "gopher-enabled has no effect",
        "line 7: log-timestamp-format",
        "use cluster-databases",
    ]
    equal(len(warnings), len(expected), str(warnings))
    for warning, part in zip(warnings, expected):
        contains(warning, part)
    contains(server.info("server")["config_warnings"], "log-timestamp-format is ignored")

    equal(value_of(options, "availability-zone", "availability-zone eu-1a # Dublin"), "eu-1a")
    equal(value_of(options, "availability-zone", 'availability-zone "#1"'), "#1")
    equal(value_of(options, "bind", "bind 127.0.0.1 -::1 # only local clients"), "127.0.0.1 -::1")


def test_options_without_their_prerequisites(options):
    metrics = free_port()
    server = Server(
        options.server, metrics_port=metrics, failover_group_members=["a", "b", "c"], cluster_shards=3,
        min_sync_replicas=2, masteruser="node", tls_cert_file="unused.pem", maxmemory_policy="allkeys-lru",
    ).start()  # fmt: skip
    page, status = get(metrics, "/status")[1], status_of(options, server)
    for name in ("failover-group-members", "cluster-shards", "min-sync-replicas", "masteruser", "tls-cert-file"):
        for text in (server.log(), page, status):
            contains(text, f"{name} has no effect without")
    contains(server.log(), "maxmemory-policy has no effect without maxmemory")
    assert "maxmemory-policy" not in status

    server.call("CONFIG", "SET", "masterauth", "secret", "notify-keyspace-events", "x")
    contains(server.log(), "notify-keyspace-events has no effect without K or E")
    assert "masteruser" not in server.info("server")["config_warnings"]

    stock = Server(options.server, config_file=os.path.join(ROOT, "conf/kubernetes/tessera.conf"), metrics_port=0, cluster_seeds="").start()
    equal(stock.info("server")["config_warnings"], "")


def test_addresses_with_bad_ports(options):
    seeds = ["a.invalid:70000", "a.invalid:63x9", "a.invalid:7000@0", "good.invalid:7000@17000"]
    server = Server(
        options.server, cluster_enabled="yes", cluster_seeds=seeds, replica_announce_ip="10.0.0.1:6379", replica_priority=0
    ).start()
    for text in (server.log(), server.info("server")["config_warnings"]):
        for part in (
            *(f"cluster-seeds has {seed}," for seed in seeds[:3]),
            "10.0.0.1:6379, which must not",
            "use cluster-replica-no-failover",
        ):
            contains(text, part)
        assert "has good.invalid" not in text


def test_secrets_as_editors_save_them(options):
    def start(**variables):
        return Server(options.server, prefix=["env", *map("=".join, variables.items())]).start()

    equal(start(TESSERA_PASSWORD_FILE=file_with(MARK + b"secret\r\n")).client()("AUTH", "secret"), b"OK")
    for content, cause in ((b"secret \n", "white space"), (b"secret\nsecond\n", "several lines"), ("secret".encode("utf-16"), "UTF-16")):
        contains(start(TESSERA_PASSWORD_FILE=file_with(content)).log(), cause)
    for line, cause in (("user\u00a0a on", "non-breaking space"), ("user a on # note", "A comment needs a line of its own")):
        contains(run([options.server, "--port", free_port(), "--aclfile", file_with(line)], check=False), cause)
    server = start(TESSERA_PASSWORD="secret\n")
    equal([server.client()("AUTH", password) == b"OK" for password in ("secret", "secret\n", "secre")], [True, True, False])

    cluster = ShapedCluster(options.server, 2, 0, appendonly="no")
    cluster.add(cluster_join_secret="secret")
    cluster.add(cluster_join_secret_file=file_with(MARK + b"secret\r\n"))
    eventually(lambda: all(len(cluster.nodes(node)) == 2 for node in cluster.servers), 20, "the nodes admit each other")


@pytest.mark.extended
def test_the_status_warns_if_one_failure_would_stop_failover(options):
    with Group(options.server, size=2, cluster_node_timeout=15_000) as group:
        contains(status_of(options, group.primary()), "no replica can be elected: 1 of 2 voters would remain")
    with Group(options.server, cluster_node_timeout=15_000) as group:
        contains(status_of(options, group.primary()), "Healthy")
        for replica in group.replicas():
            replica.call("CONFIG", "SET", "cluster-replica-no-failover", "yes")
        eventually(lambda: "has no replica that may be elected" in status_of(options, group.primary()), 30, interval_s=0.5)

    cluster = ShapedCluster(options.server, 1, 2, appendonly="no", cluster_node_timeout=2000)
    ports = [free_port() for _ in range(3)]
    for port in ports:
        cluster.add(metrics_port=port)
    cluster.wait_for("done")
    contains(status_of(options, cluster.servers[0]), "0 of 1 voter would remain")
    for server in cluster.servers:
        server.call("CONFIG", "SET", "cluster-voters", "all")
    eventually(lambda: "Healthy" in status_of(options, cluster.servers[0]), 60, interval_s=0.5)
    eventually(lambda: all("Healthy" in as_on_a_quiet_machine(get(port, "/status")[1]) for port in ports), 60, interval_s=0.5)


def test_a_member_that_differs_is_named_with_the_cause(options):
    for own, cause in (
        ({"failover-group": "other"}, "has another failover-group name or another password"),
        ({"requirepass": "other"}, "has another failover-group name or another password"),
        ({"failover-group": None, "failover-group-members": None, "cluster-enabled": "yes"}, "is not in a failover group"),
    ):
        ports = [free_port() for _ in range(3)]
        group = Group(options.server, node_options=lambda index: {"metrics-port": ports[index], **(own if index == 2 else {})})
        for node in group.nodes:
            node.start()
        eventually(lambda: f"member {group.members[2]} {cause}" in get(ports[0], "/readyz")[1], 20, cause)
        if "cluster-enabled" not in own:
            eventually(lambda: cause in get(ports[2], "/readyz")[1], 20, "the odd member reports it too")
        for node in group.nodes:
            node.kill()
