"""The order of a pipeline across shards, and the time of a transaction."""

import time

import pytest

from support.halted import Halted, wait_for_field
from support.proxy_port import KEYS, ProxiedShards, connect
from support.resp import encode
from support.scenario import equal
from support.wait import eventually

A, B, C = KEYS
HAND_OFFS = [
    [("LPUSH", B, 1)],
    [("SADD", B, 1)],
    [("ZADD", B, 1, 1)],
    [("GEOADD", B, 1, 1, 1)],
    [("SMOVE", f"{{{B}}}source", B, 1)],
    [("RENAME", f"{{{B}}}source", B)],
    [("XADD", B, "*", 1, 1)],
    [("EVAL", "redis.call('SET', KEYS[1], 1)", 1, B)],
    [("MULTI",), ("SET", B, 1), ("EXEC",)],
]
PLAIN = [[("SET", B, 1)]]


@pytest.mark.parametrize("order, waiting", [(None, HAND_OFFS), ("all", HAND_OFFS + PLAIN), ("keys", [])])
def test_which_commands_wait_for_an_earlier_write(options, order, waiting):
    cluster = ProxiedShards(options.server, **({"proxy_pipeline_order": order} if order else {}))
    client, other = connect(cluster.third), connect(cluster.third)
    for commands in HAND_OFFS + PLAIN:
        other.ok("SADD", f"{{{B}}}source", 1)
        cluster.source.call("CLIENT", "PAUSE", 120_000, "WRITE")
        client.send_raw(b"".join(map(encode, [("SET", A, "job"), *commands])))
        wait_for_field(cluster.source, "blocked_clients", 1)
        if commands in waiting:
            equal(other("EXISTS", B), 0, commands)
        else:
            eventually(lambda: other("EXISTS", B))
        cluster.source.call("CLIENT", "UNPAUSE")
        for _ in range(1 + len(commands)):
            client.read()
        equal(other("DEL", B), 1)


def test_a_transaction_has_one_time_on_all_shards(options):
    halted = Halted(options.server)
    halted.client.pipeline([("MULTI",), *(("SET", key, 1, "PX", 1_000_000) for key in KEYS)])
    halted.begin("EXEC")
    time.sleep(0.05)
    equal(halted.go_on(), [b"OK"] * 3)
    equal(len({halted.client("PEXPIRETIME", key) for key in KEYS}), 1)
