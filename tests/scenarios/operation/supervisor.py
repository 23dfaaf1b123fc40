"""`tessera-cluster run`: a whole cluster in the foreground. deployment/cluster_in_a_container.py tests it in the image."""

import contextlib
import itertools
import json
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from support.certificates import Authority
from support.http import get
from support.memory_group import MemoryGroup
from support.peak_memory import MB
from support.ports import free_ports_in_a_row
from support.process import Server, run, temporary_directory
from support.proxy_port import KEYS, next_message
from support.resp import Client
from support.scenario import ROOT, contains, equal
from support.supervisor import DATA, Supervisor, check_data, write_data
from support.wait import eventually
from support.writer import Writer


def maxmemory_of(cluster, node):
    return int(cluster.connect(node).info("memory")["maxmemory"])


def test_a_single_server_refuses_the_directory_of_a_cluster(options):
    cluster = Supervisor(options).start("--shards", 1)
    cluster.wait_for_shape(1)
    cluster.stop()
    before = sorted(cluster.directory.iterdir())
    refused = subprocess.run([options.server, "--port", str(cluster.port)], cwd=cluster.directory, capture_output=True, timeout=60)
    equal(refused.returncode, 1)
    contains(refused.stderr.decode(), f"Start the cluster with 'tessera-cluster run --data {cluster.directory}'")
    equal(sorted(cluster.directory.iterdir()), before)

    # Earlier releases started there, so the directory may hold a single server's data too.
    for settings in ({"save": "3600 1", "dbfilename": "own"}, {"appendonly": "yes"}):
        single = Server(options.server, **settings).start()
        single.call("SET", "own", 1)
        single.terminate()
        shutil.copytree(cluster.directory, single.directory, dirs_exist_ok=True)
        equal(single.start().call("GET", "own"), b"1")
        contains(single.log(), "holds the data of a cluster")

    for name, create in (("run.secret", Path.touch), ("node-1", Path.mkdir)):
        other = Server(options.server)
        create(Path(other.path(name)))
        other.start()


def test_nodes_share_the_port_and_are_restarted(options):
    metrics_port = free_ports_in_a_row(2)
    cluster = Supervisor(options, TESSERA_SHARDS="2", TESSERA_HASH_PREFIXES="wp: bull:*:")
    cluster.start("--", "--maxmemory", "200mb", "--metrics-port", metrics_port)
    write_data(cluster.connect())
    cluster.wait_for_shape(2)
    entries = {cluster.connect().ok("CONFIG", "GET", "port")[1] for _ in range(40)}
    equal(sorted(map(int, entries)), [cluster.node_port, cluster.node_port + 1])
    equal([maxmemory_of(cluster, node) for node in (1, 2)], [100 << 20] * 2)
    equal(cluster.connect().ok("CONFIG", "GET", "bind")[1], b"127.0.0.1 -::1")
    equal(get(metrics_port + 1, "/healthz")[0], 200)
    equal(cluster.connect(2).info("cluster")["cluster_hash_prefixes"], "bull:*: wp:")

    Supervisor(options).start("--shards", 1, "--data", cluster.directory).ends_with(1, "another cluster is running")
    Supervisor(options).start("--shards", 1, "--port", cluster.port).ends_with(1, f"cannot listen on port {cluster.port}")

    os.kill(int(re.search(r"^node-2 \| (\d+):", cluster.log(), re.M)[1]), signal.SIGKILL)
    cluster.wait_for("node-2 has exited with status 137")
    check_data(cluster.connect())
    cluster.wait_for("Accepting connections on the shared proxy-port", 3)
    cluster.stop(signal.SIGINT)


@pytest.mark.release
def test_changes_of_the_shards_survive_a_kill(options):
    cluster, limit = Supervisor(options), ["--", "--maxmemory", "60mb", "--maxmemory-policy", "allkeys-lru"]
    client = cluster.start("--shards", 1, *limit).connect()
    write_data(client)
    # More than the share of one of two nodes.
    client.pipeline(["SET", f"large:{number}", os.urandom(8000)] for number in range(4000))
    for shards in (2, 1):
        cluster.stop()
        cluster.start("--shards", shards, *limit).wait_for("this node owns the slots now", 5)
        cluster.kill()
        cluster.start("--shards", shards, *limit)
        clients, subscriber = [cluster.connect() for _ in range(8)], cluster.connect()
        subscriber.ok("SUBSCRIBE", "news")
        cluster.wait_for_shape(shards)
        equal({client.ok("DBSIZE") for client in clients}, {len(DATA) + 4000})
        check_data(clients[0])
        clients[0].ok("PUBLISH", "news", "hello")
        equal(next_message(subscriber)[2], b"hello")
        equal(maxmemory_of(cluster, 1), (60 << 20) // shards)


@pytest.mark.extended
def test_a_loading_node_takes_no_memory_from_the_others(options):
    cluster, limit = Supervisor(options), ["--", "--maxmemory", "60mb", "--loading-process-events-interval-bytes", 1024]
    cluster.start("--shards", 2, *limit).wait_for_shape(2)
    tag = next(tag for tag in "ab" if cluster.connect(1)("GET", tag) is None)
    cluster.connect(1).pipeline(["SET", f"{{{tag}}}{number}", bytes(1000)] for number in range(1000))
    cluster.stop()
    cluster.start("--shards", 1, *limit, "--key-load-delay", 2000)
    loading, other, shares = cluster.connect(1), cluster.connect(2), []

    def has_loaded():
        share = int(other.info("memory")["maxmemory"])
        if loading.info("persistence")["loading"] == "0":
            return True
        shares.append(share)

    eventually(has_loaded, 60)
    assert min(shares) >= 30 * MB
    cluster.wait_for_shape(1)
    equal(cluster.connect().ok("DBSIZE"), 1000)


def sum_of_container_shares(cluster):
    """Of the running nodes. The supervisor is stopped meanwhile, so that it moves no share."""
    total = 0
    cluster.process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, cluster.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
    for port in range(cluster.node_port, cluster.node_port + 4):
        with contextlib.suppress(ConnectionError), Client(port) as client:
            total += int(client.info("memory")["container_memory_limit"])
    cluster.process.send_signal(signal.SIGCONT)
    return total


# Two more nodes take 5 % of maxmemory. jemalloc adds a page to each value of 20 KB, so those fill the container too.
@pytest.mark.release
@pytest.mark.parametrize("value_bytes, under_writes, kept", [(10_000, False, 0.92), (20_000, False, 0.85), (20_000, True, 0.85)])
def test_a_full_cache_grows_and_shrinks_within_its_container(options, value_bytes, under_writes, kept):
    group, value, numbers = MemoryGroup(200 * MB), os.urandom(value_bytes), itertools.count()
    cluster, policy = Supervisor(options), ["--", "--maxmemory-policy", "allkeys-lru"]
    cluster.prefix = group.prefix()
    cluster.start("--shards", 2, *policy).wait_for_shape(2)
    cluster.connect().pipeline((["SET", next(numbers), value] for _ in range(160 * MB // value_bytes)), window=20)
    full = cluster.connect().ok("DBSIZE")
    assert full < next(numbers)

    def writes():
        client = cluster.connect()
        while True:
            yield client.pipeline(["SET", next(numbers), value] for _ in range(5 * under_writes)).count(b"OK")

    def has_shape():
        sums.append(sum_of_container_shares(cluster))
        return "The cluster has its shape" in cluster.log()

    sums = []
    for shards in (4, 2):
        cluster.stop()
        if not under_writes:
            cluster.start("--shards", shards, *policy).wait_for("this node owns the slots now", 16)
            cluster.kill()
        cluster.start("--shards", shards, *policy)
        with Writer(writes(), interval_s=0.02) as writer:
            eventually(has_shape, 240, "the cluster has its shape", interval_s=0.2)
            cluster.wait_for_shape(shards)
        equal((group.kills(), writer.error), (0, None))
        assert 190 * MB < max(sums) <= 200 * MB
        assert cluster.connect().ok("DBSIZE") > kept * full


@pytest.mark.release
def test_maxmemory_always_counts_for_the_whole_cluster(options):
    cluster = Supervisor(options)

    def restart(maxmemory):
        cluster.stop()
        cluster.start("--shards", 2, "--maxmemory", maxmemory).wait_for_shape(2)

    def check(megabytes):
        equal(int(cluster.connect().ok("CONFIG", "GET", "maxmemory")[1]), megabytes * MB)
        equal([maxmemory_of(cluster, node) for node in (1, 2)], [megabytes * MB // 2] * 2)

    cluster.start("--shards", 2, "--maxmemory", "300mb").wait_for_shape(2)
    cluster.connect().ok("CONFIG", "SET", "maxmemory", "400mb")
    check(400)
    restart("300mb")
    check(300)
    cluster.connect(1).ok("CLUSTER", "APPLY", "CONFIG", "SET", "maxmemory", "400mb")
    restart("300mb")
    check(400)
    restart("150mb")
    check(150)
    # 0.3.0 has no such file, and its shared value is the limit of each node.
    (cluster.directory / "node-1/maxmemory-given").unlink()
    restart("150mb")
    check(300)


@pytest.mark.extended
def test_the_nodes_divide_the_container_without_maxmemory(options):
    group, cluster = MemoryGroup(200 * MB), Supervisor(options)
    cluster.prefix = group.prefix()
    cluster.start("--shards", 2, "--maxmemory", 0, "--appendonly", "no", "--save", "").wait_for_shape(2)
    replies = cluster.connect().pipeline((["SET", number, b"x" * 20_000] for number in range(12_000)), window=20)
    equal((replies[6000], replies[-1].code, group.kills()), (b"OK", "OOM", 0))


def on_many_cores(options, cores, group):
    library = os.path.join(temporary_directory(), "many_cores.so")
    run(["cc", "-O2", "-shared", "-fPIC", f"-DCORES={cores}", "-o", library, f"{ROOT}/tests/support/many_cores.c"])
    cluster = Supervisor(options, LD_PRELOAD=library, ASAN_OPTIONS="verify_asan_link_order=0")
    cluster.prefix = group.prefix()
    return cluster


@pytest.mark.extended
def test_the_memory_limits_the_default_shards_and_a_volume_keeps_them(options):
    group = MemoryGroup(1024 * MB)
    cluster = on_many_cores(options, 32, group)
    cluster.start().wait_for_shape(2)
    client = cluster.connect()
    equal(client.ok("CONFIG", "GET", "io-threads")[1], b"5")
    equal(client.pipeline([("RPUSH", "list", b"x" * 100_000)] * 500, window=20)[-1], 500)
    client.ok("DEL", "list")
    cluster.stop()
    group.set_limit(400 * MB)
    cluster.start().wait_for_shape(2)


@pytest.mark.release
def test_a_full_cache_on_many_cores_takes_large_values(options):
    group, value = MemoryGroup(512 * MB), os.urandom(10_000)
    cluster = on_many_cores(options, 16, group)
    cluster.start("--maxmemory-policy", "allkeys-lru", "--appendonly", "no", "--save", "").wait_for("The cluster has its shape")
    client = cluster.connect()
    client.pipeline((["SET", number, value] for number in range(40_000)), window=20)
    assert client.ok("DBSIZE") < 40_000
    equal((client("SET", "large", value * 840), group.kills()), (b"OK", 0))


@pytest.mark.extended
def test_the_default_maxmemory_follows_the_container(options):
    group, cluster = MemoryGroup(200 * MB), Supervisor(options)
    cluster.prefix = group.prefix()
    cluster.start("--shards", 2).wait_for_shape(2)
    equal(maxmemory_of(cluster, 1), 70 * MB)
    group.set_limit(400 * MB)
    eventually(lambda: [maxmemory_of(cluster, node) for node in (1, 2)] == [140 * MB] * 2, 60, "both nodes have twice as much")
    equal(int(cluster.connect().ok("CONFIG", "GET", "maxmemory")[1]), 280 * MB)


@pytest.mark.release
def test_a_percentage_that_replaces_a_shared_maxmemory_follows_the_container(options):
    group, cluster = MemoryGroup(200 * MB), Supervisor(options)
    cluster.prefix = group.prefix()
    cluster.start("--shards", 1).wait_for_shape(1)
    cluster.connect().ok("CONFIG", "SET", "maxmemory", "50mb")
    cluster.stop()
    cluster.start("--maxmemory", "50%").wait_for_shape(1)
    group.set_limit(400 * MB)
    eventually(lambda: maxmemory_of(cluster, 1) == 200 * MB, 60, "the node has half of the new limit")


@pytest.mark.release
def test_replicas_with_tls_and_a_changed_password(options):
    authority, certificates = Authority(), temporary_directory()
    shutil.copy(authority.certificate, certificates)
    cluster = Supervisor(options, TESSERA_CERTIFICATES=certificates)
    cluster.tls = authority.client(authority.issue("node", into=(f"{certificates}/tls.crt", f"{certificates}/tls.key")))
    cluster.password = "first"
    arguments = ["--shards", 2, "--announce", "localhost", "--", "--requirepass", "first", "--log-format", "json"]
    cluster.start("--replicas", 1, *arguments).wait_for_shape(4)
    write_data(cluster.connect())
    assert any(b" localhost:" in (cluster.connect(1)("GET", key) or b"") for key in KEYS)
    cluster.connect().ok("CONFIG", "SET", "requirepass", "second")
    cluster.password = "second"
    cluster.stop()
    equal({json.loads(line).get("node") for line in cluster.log().splitlines()}, {None, "node-1", "node-2", "node-3", "node-4"})
    cluster.start(*arguments).wait_for_shape(2)
    check_data(cluster.connect())


def test_snapshots_alone_do_not_allow_a_change(options):
    cluster = Supervisor(options)
    cluster.start("--shards", 1, "--", "--appendonly", "no").wait_for_shape(1)
    write_data(cluster.connect())
    cluster.stop()
    cluster.start("--shards", 2, "--", "--appendonly", "no").ends_with(1, "Start with appendonly yes")
    cluster.start("--shards", 2, "--appendonly", "no", "--save", "").ends_with(1, "only with the append-only file")
    cluster.start("--shards", 1, "--appendonly", "no", "--dbfilename", "other.rdb").ends_with(1, "have other names")
    cluster.start("--shards", 2).wait_for_shape(2)
    check_data(cluster.connect())


def test_a_start_that_would_not_load_the_data_is_refused(options):
    cluster = Supervisor(options)
    cluster.start("--maxmemory", "100mb", "--shards", 1, "--slowlog-log-slower-than", -1).wait_for_shape(1)
    write_data(cluster.connect())
    cluster.stop()
    cluster.start("--shards", 1, "--appenddirname", "other").ends_with(1, "have other names")
    check_data(cluster.start("--shards", 1, "--appendonly", "no").connect())


def test_a_cluster_that_cannot_start_reports_why(options):
    for arguments, exit_code, text in (
        (["--", "--maxmemroy", "1gb"], 2, "server option 'maxmemroy'"),
        (["--", "--maxmemory=1gb"], 2, "put a space"),
        (["--", "--cluster-shards", 3], 2, "use --shards"),
        (["--", "--aclfile", "/no/such/file"], 1, "/no/such/file"),
        (["--node-port", 60000], 1, "do not fit"),
    ):
        Supervisor(options).start("--shards", 2, *arguments).ends_with(exit_code, text)
    Supervisor(options, TESSERA_SHARDS="many").start().ends_with(2, "TESSERA_SHARDS: 'many' is not a number")

    server = Server(options.server).start()
    server.call("SAVE")
    Supervisor(options).start("--data", server.directory).ends_with(1, "holds the data of a single server")
    Supervisor(options).start("--shards", 1, "--node-port", server.port).ends_with(1, "Choose another --node-port")
    cluster = Supervisor(options)
    (cluster.directory / "node-6381").mkdir()
    cluster.start().ends_with(1, "has not created")


@pytest.mark.parametrize(
    "former, change",
    [("", "ACL SETUSER default -flushall"), ("old", "ACL SETUSER default -flushall"), ("old", "CONFIG SET requirepass ")],
)
def test_shared_settings_do_not_undo_a_new_password(options, former, change):
    cluster = Supervisor(options, TESSERA_PASSWORD=former)
    cluster.password = former
    cluster.start("--shards", 2).wait_for_shape(2)
    cluster.connect().ok(*change.split(" "))
    cluster.stop()
    cluster.variables["TESSERA_PASSWORD"], cluster.password = "new", None
    cluster.start("--shards", 2)
    for node in (1, 2, None):
        client = cluster.connect(node)
        equal(client("PING"), b"NOAUTH Authentication required.")
        contains(client("AUTH", "old"), b"WRONGPASS")
        client.ok("AUTH", "new")
    cluster.wait_for_shape(2)
    write_data(client)
    equal(client("FLUSHALL").startswith(b"NOPERM"), "-flushall" in change)
    client.ok("ACL", "SETUSER", "default", "-keys")
    equal([cluster.connect(node)("PING").code for node in (1, 2)], ["NOAUTH"] * 2)
    client.ok("CONFIG", "SET", "requirepass", "")
    equal([cluster.connect(node)("PING") for node in (1, 2)], [b"PONG"] * 2)
