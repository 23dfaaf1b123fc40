"""The status page of the metrics port, and `tessera-cluster status`. The long form loads the page in headless Chromium."""

import concurrent.futures
import html.parser
import os
import re
import socket
import time

import pytest

from support.all_types import link_is_up
from support.browser import Browser
from support.certificates import Authority
from support.cluster import node_id
from support.cluster_tool import tool
from support.findings import as_on_a_quiet_machine
from support.group import Group
from support.http import get
from support.ports import free_port
from support.process import Server, temporary_directory
from support.proxy_port import ProxiedShards
from support.scenario import contains, equal, version_of
from support.shaped_cluster import ShapedCluster
from support.shards import SLOT, Shards
from support.wait import eventually

SETTINGS = {
    "screenshots": None,  # keep the browser's screenshot there
}

MARKUP = "<script>alert(1)</script><img/src=x>&amp;'\""


class Page(html.parser.HTMLParser):
    def __init__(self, source):
        super().__init__()
        self.tags, self.rows, self.text = [], [], ""
        self.feed(source)

    def handle_starttag(self, tag, attributes):
        self.tags.append((tag, dict(attributes)))
        if tag == "tr":
            self.rows.append([])
        if tag in ("td", "th"):
            self.rows[-1].append("")

    def handle_data(self, data):
        self.text += data
        if self.rows and self.rows[-1]:
            self.rows[-1][-1] += data

    def row_of(self, server):
        (row,) = [row for row in self.rows if row[0].startswith(server.address + " ")]
        return dict(zip(self.rows[0], row))

    def is_inert(self):
        equal({tag for tag, _ in self.tags} & {"img", "form", "iframe"}, set())
        equal([attributes.get("src") for tag, attributes in self.tags if tag == "script"], ["chart.js", "page.js"])
        links = {attributes["href"] for _, attributes in self.tags if not attributes.get("href", "#").startswith("#")}
        equal(links, {"data:,", "page.css", "login", "memory", "status", "metrics", "healthz", "readyz"})


def open_metrics(server):
    port = free_port()
    server.call("CONFIG", "SET", "metrics-port", port)
    return port


def wait_for_page(port, *parts):
    """The server keeps a page for two seconds."""

    def complete():
        page = Page(get(port, "/")[1])
        return all(part in as_on_a_quiet_machine(page.text) for part in parts) and page

    try:
        return eventually(complete, 60, f"the page shows {parts}", 0.2)
    except AssertionError:
        print(get(port, "/status")[1])
        raise


def zoned_cluster(options):
    cluster = Shards(options.server, node_timeout_ms=2000, appendonly="no")
    replicas = [cluster.add_replica(cluster.source), cluster.add_replica(cluster.target)]
    for server, zone in zip(cluster.servers, ("eu-1a", "eu-1b", MARKUP, "eu-1a", "eu-1c")):
        server.call("CONFIG", "SET", "availability-zone", zone)
    return cluster, replicas


def info_calls(server):
    return int(server.info("commandstats").get("cmdstat_info", "calls=0").split(",")[0].removeprefix("calls="))


@pytest.mark.release
def test_a_cluster(options):
    cluster, replicas = zoned_cluster(options)
    source, target, third = cluster.source, cluster.target, cluster.third
    source.call("SET", "{b}secret-key", "secret-value")
    target.call("CONFIG", "SET", "maxmemory", "1gb")
    cluster.open_slot()
    port = open_metrics(third)
    expected = [
        "Cluster of 3 shards", "2 warnings", "Shard 1 has both copies in one zone, eu-1a", "Shard 3 has no replica",
        f"Slot {SLOT} from {source.address} to {target.address}, key by key", "5,461 slots: 5461-10921", MARKUP,
    ]  # fmt: skip
    page = wait_for_page(port, *expected)
    page.is_inert()
    assert "secret" not in page.text
    bar = [attributes["d"] for tag, attributes in page.tags if tag == "path" and attributes["d"].count("v1H") == 1]
    equal(bar, ["M0 0h5461v1H0z", "M5461 0h5461v1H5461z", "M10922 0h5462v1H10922z", f"M{SLOT} 0h1v1H{SLOT}z"])
    row = page.row_of(replicas[0])
    equal([row[column] for column in ("Role", "State", "Zone", "Keys")], ["replica", "up", "eu-1a", "1"])
    assert re.fullmatch(r"\d+ B", row["Lag"]), row
    contains(page.row_of(target)["Memory"], "of 1.0 GiB")
    for text in (get(port, "/status")[1], tool(options.server, "status", replicas[1].address)):
        for part in (*expected, "[" + "1" * 21 + "2" * 22 + "3" * 21 + "]"):
            contains(text, part)

    def shows_requests():
        with target.client() as client:
            client.pipeline([("PING",)] * 2000)
        return int(Page(get(port, "/")[1]).row_of(target)["Requests/s"].replace(",", "")) > 100

    eventually(shows_requests, 60, "the page shows another node's requests")

    for server in (source, target):
        server.call("CLUSTER", "SETSLOT", SLOT, "STABLE")
    replicas[1].stop()  # the migration waits for it

    def shows_migration():
        with source.client() as client:  # starts it again whenever it has given up
            client("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 10, 20, "NODE", node_id(target))
        return f"Slots 10-20 from {source.address} to {target.address}, atomically" in get(port, "/status")[1]

    eventually(shows_migration, 60, "the page shows an atomic migration", 0.2)
    wait_for_page(port, f"{replicas[1].address} is down", "Shard 2 has no replica")

    replicas[1].kill()
    target.kill()
    wait_for_page(port, f"Shard 2 is down: its primary {target.address} does not respond", "3 of 5", "CLUSTERDOWN from 2 primaries")
    tool(options.server, "status", source.address, exit_code=1, says="PROBLEM: Shard 2 is down")
    tool(options.server, "status", target.address, exit_code=3, says="Connection refused")


@pytest.mark.release
def test_a_flood_costs_the_cluster_nothing_and_a_silent_node_blocks_nothing(options):
    cluster = Shards(options.server, appendonly="no")
    port = open_metrics(cluster.source)
    before, began = info_calls(cluster.target), time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        equal(set(pool.map(lambda _: get(port, "/")[0], range(200))), {200})
    surveys = info_calls(cluster.target) - before - 1
    assert 1 <= surveys <= 1 + (time.monotonic() - began) / 2, surveys

    cluster.third.stop()
    # Requests whose connections are closed while they wait.
    for _ in range(100):
        with socket.create_connection(("127.0.0.1", port)) as connection:
            connection.sendall(b"GET / HTTP/1.1\r\n\r\n")
        equal(cluster.source.call("PING"), b"PONG")
    equal(wait_for_page(port, "2 of 3").row_of(cluster.target)["State"], "up")
    cluster.third.cont()

    with cluster.target.client() as client:
        client.ok("CONFIG", "SET", "requirepass", "secret")
        client.ok("CLIENT", "KILL", "TYPE", "normal")  # they would stay logged in
    wait_for_page(port, "No metrics from 1 node: set masteruser and masterauth", "3 of 3")
    cluster.source.call("CONFIG", "SET", "masterauth", "secret")
    eventually(lambda: "No metrics" not in get(port, "/status")[1], 60, "the node logs in", 0.2)
    tool(options.server, "status", cluster.target.address, exit_code=3, says="NOAUTH")
    tool(options.server, "status", cluster.target.address, "--timeout", 60, password="secret", says="Nodes up: 3 of 3")


@pytest.mark.threads
def test_a_declared_shape_with_a_password(options):
    cluster = ShapedCluster(options.server, 3, 0, requirepass="secret", masterauth="secret")
    first = cluster.add()
    port = open_metrics(first)
    wait_for_page(port, "No node serves 16,384 slots", "3 shards with 0 replicas each", "forming: ")
    *_, spare = [cluster.add() for _ in range(3)]
    cluster.wait_for("done")
    page = wait_for_page(port, "Plan done", "4 of 4", "Without slots", "spare")
    equal([page.row_of(spare)[column] for column in ("Role", "Keys")], ["spare", "0"])
    text = tool(options.server, "status", spare.address, "--timeout", 60, password="secret")
    for part in ("Nodes up: 4 of 4", "Shape   3 shards with 0 replicas each", " spare "):
        contains(text, part)


@pytest.mark.extended
def test_with_tls_only(options):
    """Two nodes are enough, and need few handshakes. Those run at a low priority, and are slow on a busy machine."""
    authority = Authority()
    issued = authority.issue("client")
    settings = authority.server_options(requirepass="secret", masterauth="secret", cluster_node_timeout=30_000)
    cluster = ShapedCluster(options.server, 1, 1, authority.client(issued), **settings)
    port = free_port()
    first, second = cluster.add(metrics_port=port), cluster.add()
    page = wait_for_page(port, "Plan done", "2 of 2")
    equal([page.row_of(server)["Keys"] for server in (first, second)], ["0", "0"], "both have sent a report")
    status = (options.server, "status", second.address, "--timeout", 60)
    text = tool(*status, *authority.arguments(issued), password="secret")
    for part in ("Nodes up: 2 of 2", "Shape   1 shard", first.address):
        contains(text, part)
    tool(*status, "--tls", "--cacert", Authority("other").certificate, password="secret", exit_code=3, says="certificate")


@pytest.mark.extended
def test_a_group(options):
    with Group(options.server, witnesses=1, cluster_node_timeout=2000) as group:
        primary, (replica,), witness = group.primary(), group.replicas(), group.nodes[-1]
        port = open_metrics(witness)
        page = wait_for_page(port, "Failover group mymaster", "Healthy")
        equal([page.row_of(node)["Role"] for node in (primary, replica, witness)], ["primary", "replica", "witness"])
        contains(
            as_on_a_quiet_machine(tool(options.server, "status", replica.address, "--timeout", 60)), "Failover group mymaster: Healthy"
        )
        primary.kill()
        page = wait_for_page(port, "2 warnings", "The group has no replica", f"{primary.address} is down")
        equal(page.row_of(replica)["Role"], "primary")


def test_a_server_and_its_replica(options):
    server = Server(options.server, repl_diskless_sync_delay=0).start()
    port = open_metrics(server)
    wait_for_page(port, "Single server", "The server has no replica")
    equal(get(port, "/", method="HEAD"), (200, ""))
    replica = Server(options.server, replicaof=[server.host, server.port]).start()
    eventually(lambda: link_is_up(replica), 60, "the replica is in sync")
    equal(wait_for_page(port, "Primary with replicas", "Healthy").row_of(replica)["Role"], "replica")
    server.kill()
    tool(options.server, "status", replica.address, "--timeout=60", exit_code=1, says=f"The server is down: its primary {server.address}")


@pytest.mark.extended
def test_a_primary_that_refuses_clients_is_a_problem(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000, appendonly="no")
    data_port, proxy_port = cluster.source.address, f"{cluster.source.host}:{cluster.source.options['proxy-port']}"

    def status(address, exit_code, says):
        # The port leaves out a node that a busy machine has stalled.
        eventually(
            lambda: says in as_on_a_quiet_machine(tool(options.server, "status", address, "--timeout", 60, exit_code=exit_code)),
            30,
            says,
            1,
            ignore=(AssertionError,),
        )

    with cluster.third.client() as client:
        for option, usual in (("maxmemory", 0), ("min-replicas-to-write", 0), ("maxclients", 100)):
            client.ok("CONFIG", "SET", option, 1)
            status(data_port, 1, option)
            status(cluster.third.address, 1, "")
            status(proxy_port, 1, "Clients get errors from 1 shard")
            client.ok("CONFIG", "SET", option, usual)
    status(proxy_port, 0, "Cluster behind proxy-port: Healthy")
    cluster.third.kill()
    status(proxy_port, 1, "cannot reach 1 shard")


def test_a_server_that_has_filled_up_is_a_problem_unless_it_can_evict(options):
    server = Server(options.server, maxmemory_policy="volatile-lru").start()
    server.call("CONFIG", "SET", "maxmemory", int(server.info()["used_memory"]) + (4 << 20))
    with server.client() as client:
        contains([client("SET", i, "x" * 10_000) for i in range(600)][-1], b"OOM")
    tool(options.server, "status", server.address, "--timeout", 60, exit_code=1, says="has reached maxmemory")
    server.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    tool(options.server, "status", server.address, "--timeout", 60)


def test_a_cluster_of_redis(options):
    cluster = Shards(options.reference, appendonly="no")
    cluster.open_slot()
    text = tool(options.server, "status", cluster.third.address, "--timeout", 60)
    for part in (
        "Cluster of 3 shards: 3 warnings",
        "Redis %d.%d." % version_of(options.reference),
        f"Slot {SLOT} from {cluster.source.address} to",
    ):
        contains(text, part)


@pytest.mark.heavy("browser")
@pytest.mark.long_form(1)
def test_in_a_browser(options):
    browser = Browser()
    cluster, replicas = zoned_cluster(options)
    cluster.open_slot()
    port, picture = open_metrics(cluster.source), os.path.join(options.screenshots or temporary_directory(), "status.png")
    browser.open(f"http://127.0.0.1:{port}/")
    browser.save_screenshot(picture)
    page = Page(browser.evaluate("document.documentElement.outerHTML"))
    equal(browser.complaints, [])
    page.is_inert()
    equal(page.row_of(cluster.third)["Zone"], MARKUP)
    equal(page.row_of(replicas[0])["Role"], "replica")
    assert os.path.getsize(picture) > 20_000, "the picture is nearly blank"
