"""The status page, `tessera-cluster status` and `top` name the causes of incidents. The long form uses Chromium."""

import contextlib
import html
import json
import os
import pty
import re
import subprocess
import termios

import pytest

from support.backups import backup, new_server, send
from support.browser import Browser
from support.clocks import settable_clocks, shift_clocks
from support.cluster_tool import program_beside, report, tool
from support.copies import EqualShards, follow
from support.findings import OF_THE_MACHINE, findings, load_on, wait_for_finding
from support.http import get
from support.ports import free_port
from support.process import temporary_directory
from support.proxy_port import ProxiedShards
from support.scenario import contains, equal
from support.slow_disk import SlowDisks
from support.wait import eventually

SETTINGS = {"screenshots": None}  # keep the browser's screenshots there

ADMIN = ("admin", "secret")
HOT_KEY = "{a}<img src=x>\x1b[2J"
CAUSES = {
    "Possible leak": "under the prefix '{b}cart:*'",
    "Large key": "in the list '{c}jobs'",
    "Hot key": r"for the key '{a}<img src=x>\x1b[2J'",
    "Slow command": "ran KEYS",
    "Slow disk": "has waited for its disk",
    "Slow client": "reporter' does not read",
}


def open_page(server, *nodes):
    for node in (server, *nodes):
        node.call("ACL", "SETUSER", "admin", "on", ">secret", "~*", "+@all")
    port = free_port()
    server.call("CONFIG", "SET", "metrics-port", port)
    return port


def wait_for_text(read, *parts):
    def complete():
        text = read()
        for part in parts:
            contains(text, part, text)
        return text

    return eventually(complete, 120, f"{parts} are shown", interval_s=1, ignore=(AssertionError,))


@contextlib.contextmanager
def six_incidents(options):
    disks = SlowDisks()
    cluster = EqualShards(options.server, 3, node_timeout_ms=120_000, prefix=disks.prefix, appendonly="yes")
    first, second, third = cluster.servers
    send(first, [("SET", f"{{b}}session:{i}", "x" * 100, "EX", 3600) for i in range(2000)])
    send(first, [("SET", f"{{b}}cart:{i}", "x" * 100) for i in range(40_000)])
    first.call("CONFIG", "SET", "maxmemory", int(first.info()["used_memory"]) * 105 // 100)
    send(second, [*[("RPUSH", "{c}jobs", *["x" * 1000] * 100)] * 120, ("SET", "{c}export", "x" * 1_000_000)])
    third.call("SET", HOT_KEY, 1)
    disks.slow_down(second, sync_s=0.8)
    reporter = second.client()
    reporter.ok("CLIENT", "SETNAME", "reporter")
    reporter.send_raw(b"GET {c}export\r\n" * 40)
    with load_on(first, [("KEYS", "*nothing*")], 0.1), load_on(second, [("INCR", "{c}count")], 0.1), load_on(
        third, [("GET", HOT_KEY)] * 1000
    ):
        yield cluster, open_page(*cluster.servers)


@pytest.mark.extended
def test_six_incidents(options):
    with six_incidents(options) as (cluster, port):
        wait_for_text(
            lambda: tool(options.server, "status", cluster.target.address, "--timeout=60"), *CAUSES, *CAUSES.values(), "Hot shard"
        )
        wait_for_text(lambda: html.unescape(get(port, "/login", login=ADMIN)[1]), *CAUSES.values())
        page = get(port, "/login", login=ADMIN)[1]
        assert "<img" not in page and "\x1b" not in page
        public = wait_for_text(lambda: get(port, "/")[1], *CAUSES) + "".join(str(node.call("INFO", "activity")) for node in cluster.servers)
        equal(re.findall("cart|jobs|src.x|reporter|worker|nothing", public), [])
        wait_for_text(lambda: get(port, "/memory", login=ADMIN)[1], "{b}session:*", "{c}jobs", "all 42,004 keys")

        top = report(options.server, "top", cluster.source.address, "--timeout=60")
        equal((top["hot_keys"][0]["key"], top["users"][0]["name"]), (HOT_KEY, "default"))
        assert {"KEYS", "GET"} <= {row["command"] for row in top["commands_by_time"]}
        assert any(row["name"].endswith(" worker") for row in top["clients"])


@pytest.mark.heavy("browser")
@pytest.mark.long_form(1)
def test_six_incidents_in_a_browser(options):
    browser, directory = Browser(), options.screenshots or temporary_directory()
    with six_incidents(options) as (cluster, port):
        for name, width, height in (("desktop", 1280, 720), ("phone", 390, 844)):
            browser.open(f"http://127.0.0.1:{port}/login", ADMIN, width, height)
            wait_for_text(lambda: browser.first_screen(".finding"), *CAUSES.values())  # the page refreshes itself
            eventually(lambda: browser.evaluate("Chart.instances[0].data.datasets[0].data.at(-2) > 100"), 120, "the chart has requests", 1)
            equal(browser.evaluate("[document.images.length, document.documentElement.scrollWidth]"), [0, width])
            browser.save_screenshot(f"{directory}/{name}.png")
    equal(browser.complaints, [])
    cluster.source.kill()
    eventually(lambda: not browser.evaluate("document.getElementById('stale').hidden"), 60, "the page shows that it is old", 1)


@pytest.mark.extended
def test_a_healthy_cache_under_load_has_no_finding(options):
    cluster = EqualShards(options.server, 3, node_timeout_ms=120_000, maxmemory_policy="allkeys-lru")
    replica = cluster.add_replica(cluster.source)
    for node in cluster.servers[:3]:
        node.call("CONFIG", "SET", "maxmemory", int(node.info()["used_memory"]) + (4 << 20), "repl-backlog-size", "100kb")
        node.call("CONFIG", "RESETSTAT")
    for start in range(0, 20_000, 500):
        for node, tag in zip(cluster.servers, "bca"):
            keys = [f"{{{tag}}}page:{i}" for i in range(start, start + 500)]
            send(node, [("SET", key, "x" * 500) for key in keys] + [("GET", key) for key in keys])
    assert int(cluster.source.info()["evicted_keys"]) > 5000
    equal(set(findings(options, replica)) - OF_THE_MACHINE, set())

    with load_on(cluster.source, [("INCR", "{b}count")] * 500):
        eventually(lambda: int(replica.info()["instantaneous_ops_per_sec"]) > 500, 60, "the replica applies many writes")
        nodes = report(options.server, "status", replica.address, "--timeout=60")["nodes"]
    equal([node["requests_per_second"] < 200 for node in nodes if node["role"] == "replica"], [True])


def test_stalls_and_refusals(options):
    server = new_server(options)
    with server.client() as client:
        client.pipeline([("DEBUG", "SLEEP", 0.4), ("CONFIG", "SET", "maxmemory", 1, "maxclients", 1), ("SET", "a", 1), ("SET", "b", 1)])
        contains(server.client()("GET", "a"), b"max number of clients")
        client.ok("CONFIG", "SET", "maxmemory", 0, "maxclients", 100)
    found = findings(options, server)
    contains(found["Stalls"], "in the last 15 minutes")
    contains(found["Refused writes"], "refused 2 writes")
    contains(found["Refused connections"], "refused 1 connection")
    contains(server.call("LATENCY", "REPORT"), b"command=DEBUG,")
    server.call("CONFIG", "RESETSTAT")
    equal(set(findings(options, server)) - OF_THE_MACHINE, set())


@pytest.mark.parametrize("first_command_s", [0, 0.11])
def test_a_long_transaction_is_a_stall_also_on_proxy_port(options, first_command_s):
    node = ProxiedShards(options.server, node_timeout_ms=120_000, appendonly="no", enable_debug_command="yes").source
    send(node, [("MULTI",), ("DEBUG", "SLEEP", first_command_s), *[("DEBUG", "SLEEP", 0.005)] * 320, ("EXEC",)])
    tool(options.server, "status", "-p", node.options["proxy-port"], "--timeout=60", says="Stalls")


def add_keys_every_five_minutes(server, prefix, counts):
    for period, count in enumerate(counts, 1):
        server.call("DEBUG", "POPULATE", count, prefix, 100)
        shift_clocks(server, wall_s=295 * period)
        server.call("LATENCY", "REPORT")  # adds the present to the history


def test_an_import_beside_sessions_is_no_leak_but_lasting_growth_is(options):
    server = new_server(options, prefix=settable_clocks())
    send(server, [("SET", f"session:{i}", "x", "EX", 3600) for i in range(200)])
    server.call("DEBUG", "POPULATE", 20_000, "cart", 100)
    assert "Possible leak" not in findings(options, server)
    add_keys_every_five_minutes(server, "cart", [30_000, 40_000, 50_000])
    server.call("DEBUG", "POPULATE", 60_000, "cart", 100)
    contains(wait_for_finding(options, server, "Possible leak"), "has gained 60,000 keys")


def test_a_leak_is_not_blamed_on_older_keys(options):
    server = new_server(options, maxmemory_policy="volatile-lru")
    server.call("DEBUG", "POPULATE", 50_000, "catalog", 100)
    server.call("CONFIG", "RESETSTAT")
    server.call("LATENCY", "REPORT")  # the history begins here
    server.call("DEBUG", "POPULATE", 30_000, "leak", 100)
    server.call("CONFIG", "SET", "maxmemory", server.info()["used_memory"])
    finding = wait_for_finding(options, server, "Possible leak")
    contains(finding, "not known where")
    contains(finding, "'leak:*'")


@pytest.mark.release
def test_sudden_evictions_and_a_copy_that_has_stopped(options):
    server, target = new_server(options, maxmemory_policy="allkeys-lru"), new_server(options)
    follower, port = follow(options, new_server(options), target, "--read-only"), open_page(server)
    server.call("DEBUG", "POPULATE", 30_000, "key", 500)
    server.call("CONFIG", "SET", "maxmemory", "8mb")
    contains(wait_for_finding(options, server, "Sudden evictions"), "far more than usual")
    charts = json.loads(html.unescape(re.search('data-charts="(.*?)"', get(port, "/")[1])[1]))
    equal({len(charts[name]) for name in ("requests", "latency", "memory", "hits", "evictions")}, {360})
    assert "Unfinished copy" not in findings(options, target)
    follower.kill()
    wait_for_finding(options, target, "Unfinished copy")
    tool(options.server, "top", target.address, "--timeout=60", says="A copy or a restore began")


@pytest.mark.extended
def test_the_timeline(options):
    cluster = EqualShards(options.server, 3, node_timeout_ms=120_000)
    replica, port = cluster.add_replica(cluster.source), open_page(cluster.target)
    wait_for_text(lambda: get(port, "/")[1], f"Became a replica of {cluster.source.address}")
    cluster.move_atomically(6000, 6010, cluster.target)
    backup(options, cluster.source)
    cluster.target.call("FLUSHALL")
    replica.call("CONFIG", "SET", "masterauth", "sesame")
    replica.call("CLUSTER", "FAILOVER", "TAKEOVER")
    events = (
        "Started Tessera",
        "Migration: gave slots away",
        "for a backup",
        "Changed the option masterauth",
        "Failover: took over from",
        "FLUSHALL deleted",
    )
    assert "sesame" not in wait_for_text(lambda: get(port, "/")[1], *events)


@pytest.mark.sanitized
def test_a_login_shows_only_what_its_user_may_see(options):
    cluster = EqualShards(options.server, 2, node_timeout_ms=120_000, slowlog_log_slower_than=0, slowlog_max_len=3)
    port = open_page(*cluster.servers)
    for node, tag in zip(cluster.servers, "ba"):
        node.call("ACL", "SETUSER", "shop", "on", ">p:ä", "~shop:*", "+@all", "-client")
        commands = [("SET", f"shop:{{{tag}}}", "price"), ("SET", f"staff:{{{tag}}}", "salary")]
        send(node, [("CLIENT", "SETNAME", "payroll"), *commands * 200, ("CONFIG", "SET", "slowlog-log-slower-than", -1)])
    for login in (None, ("admin", "wrong"), ("default", "anything")):
        equal([get(port, path, login=login)[0] for path in ("/login", "/memory")], [401, 401])
        equal(re.findall("shop|staff|price|salary|payroll", get(port, "/", login=login)[1]), [])
    contains(str(cluster.source.call("ACL", "LOG")), "admin")
    wait_for_text(lambda: get(port, "/login", login=ADMIN)[1], "SET staff:{a} salary", "SET staff:{b} salary", "payroll")
    shop = ("shop", "p:ä")
    page = wait_for_text(lambda: get(port, "/login", login=shop)[1], "SET shop:{a} price", "SET shop:{b} price")
    equal(re.findall("staff|salary|payroll", page + get(port, "/memory", login=shop)[1]), [])
    cluster.source.call("ACL", "SETUSER", "idle", "on", ">p", "~*")
    assert "staff" not in get(port, "/login", login=("idle", "p"))[1]
    cluster.source.call("ACL", "SETUSER", "shop", "off")
    equal(get(port, "/login", login=shop)[0], 401)


def test_top_redraws_a_terminal_until_q(options):
    server, (reader, writer) = new_server(options), pty.openpty()
    waiting = server.client()
    send(server, [(command, f"key:{i % 5}") for i in range(500) for command in ("GET", "INCR", "TTL", "TYPE")])
    waiting.send_raw(b"BLPOP jobs 0\r\n")
    usual = termios.tcgetattr(reader)
    top = [program_beside(options.server), "top", server.address, "--interval=1", "--timeout=60"]
    process = subprocess.Popen(["setsid", "--ctty", *top], stdin=writer, stdout=writer)
    os.close(writer)
    try:
        shown = b""
        while shown.count(b"\x1b[H") < 2:
            shown += os.read(reader, 10_000)
        contains(shown, b"Commands by total time")
        contains(shown, b"data, as with BLPOP")
        assert shown.split(b"\x1b[H")[1].count(b"\n") < 24
        os.write(reader, b"q")
        equal(process.wait(60), 0)
        equal(termios.tcgetattr(reader), usual)
    finally:
        process.kill()
        process.wait()
        os.close(reader)


def test_an_index_that_rejects_its_documents(options):
    server = new_server(options)
    server.call("FT.CREATE", "products", "PREFIX", 1, "product:", "SCHEMA", "price", "NUMERIC")

    def write(numbers, price):
        send(server, [("HSET", f"product:{number}", "price", price) for number in numbers])
        server.call("FT.SEARCH", "products", "*")
        return findings(options, server).get("Failing index")

    equal(write([0] * 20, "free"), None)
    contains(write(range(1, 20), "9 EUR"), "could not add 20 of its latest documents to the index 'products'")
    assert b"products" not in server.call("INFO", "activity")
    equal(write(range(20), 9), None)
    assert write(range(20, 100), "9 EUR")
    send(server, [("DEL", f"product:{number}") for number in range(20, 100)])
    equal(write([], 9), None)


def test_a_prefix_that_fills_one_shard_and_a_wrong_clock(options):
    cluster = EqualShards(options.server, 3, node_timeout_ms=120_000, prefix=settable_clocks(), maxmemory_policy="allkeys-lru")
    full, replica = cluster.source, cluster.add_replica(cluster.target)
    port = open_page(full)
    full.call("DEBUG", "POPULATE", 3000, "{b}page", 1000)
    equal(set(findings(options, full)) - OF_THE_MACHINE, set())
    full.call("CONFIG", "SET", "maxmemory", int(full.info()["used_memory"]) - 500_000)
    shift_clocks(replica, wall_s=3600)
    wait_for_finding(options, replica, "Uneven shards", f"{full.address} evicts keys")
    assert re.match(f"{replica.address} has a clock that is 3,(599|600) s ahead", findings(options, replica)["Wrong clock"])
    wait_for_text(lambda: get(port, "/")[1], "Uneven shards", f"{replica.address} has a clock")


@pytest.mark.extended
def test_the_longest_delay_includes_waits(options):
    server = new_server(options, prefix=settable_clocks())
    port = open_page(server)
    server.call("CLIENT", "PAUSE", 600_000, "WRITE")
    with load_on(server, [("SET", "a", 1)]):
        wait_for_finding(options, server, "Waits", "CLIENT PAUSE")
        server.call("CLIENT", "UNPAUSE")
    shift_clocks(server, wall_s=10)  # a chart leaves out the present step
    charts = json.loads(html.unescape(re.search('data-charts="(.*?)"', get(port, "/")[1])[1]))
    assert max(delay or 0 for delay in charts["delay"]) >= 1_500_000
