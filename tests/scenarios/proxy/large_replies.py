"""Replies that join many keys of all shards."""

import pytest

from support.proxy_port import ProxiedShards, connect
from support.scenario import equal
from support.shards import SLOT


@pytest.mark.extended
def test_many_values_are_read_in_slices_and_many_names_need_no_query_memory(options):
    cluster = ProxiedShards(options.server, appendonly="no", enable_debug_command="yes", query_memory_limit="1mb")
    client, count = connect(cluster.source), 20_000
    client.ok("DEBUG", "POPULATE", count)
    keys = [f"key:{i}".encode() for i in range(count)]
    assert sorted(client.ok("KEYS", "*")) == sorted(keys)
    cluster.open_slot()
    assert sorted(client.ok("KEYS", "*")) == sorted(keys), "while a slot migrates"
    cluster.migrate(*cluster.source.call("CLUSTER", "GETKEYSINSLOT", SLOT, 100))
    cluster.close_slot()

    large = {f"{{b}}{i}": b"%d" % i * 300 for i in range(20)}
    client.pipeline([("SET", *pair) for pair in large.items()])
    cluster.third.call("CONFIG", "RESETSTAT")
    assert client("MGET", *keys, "missing", *large) == [*(key.replace(b"key", b"value") for key in keys), None, *large.values()]
    steps = int(cluster.third.info("commandstats")["cmdstat_cluster|txn"].split(",")[0].removeprefix("calls="))
    assert steps > 2, "one request for all values"
    equal([server.info()["proxy_open_transactions"] for server in cluster.servers], ["0"] * 3)
