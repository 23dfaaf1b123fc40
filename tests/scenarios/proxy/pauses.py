"""A pause of the transactions on all shards, beside an entry node that has stalled in the middle of one."""

import pytest

from support.backups import new_path, new_server, restore
from support.cluster_tool import finish_tool, start_tool
from support.copies import back_up, calls, covered_now
from support.halted import Halted, wait_for_field
from support.process import at_end
from support.proxy_port import connect
from support.scenario import equal
from support.wait import eventually


def locks_on(server):
    return int(server.info()["proxy_open_transactions"])


@pytest.mark.extended
@pytest.mark.parametrize("caller", ["command", "query", "backup", "continuous backup"])
def test_a_pause_frees_the_shards_that_a_stalled_transaction_does_not_use(options, caller):
    halted = Halted(options.server, appendonly="no", repl_diskless_sync_delay=0)
    (first, second, last), (a, b, c) = halted.servers, halted.keys
    entry, client, path = halted.cluster.add_replica(last), connect(first), new_path()
    client.ok("MSET", a, 0, b, 0, c, 0)
    if caller == "continuous backup":
        path, follower = back_up(options, first)
        follower.kill()  # its pauses would disturb the counts of locks

    halted.client = connect(entry)
    halted.begin("MSET", b, 1, c, 1)
    entry.stop()
    halted.pause.ok("CLUSTER", "TXN", "RESUME")
    wait_for_field(last, "proxy_open_transactions", 1)
    steps = calls(first, r"cluster\|txn")
    if caller == "command":
        client.send("DBSIZE")
    elif caller == "query":
        client.send("TS.QUERYINDEX", "a=b")
    elif caller == "backup":
        process = start_tool(options.server, "backup", path, "--address", first.address)
        at_end(lambda: (process.kill(), process.wait()))
    else:
        follower.start()

    def waits_alone():
        return calls(first, r"cluster\|txn") > steps and locks_on(second) > 1 and locks_on(first) == 0

    # A backup's pause has a lease of 90 seconds here.
    eventually(waits_alone, 30, "the first shard is free again, while the pause waits for the second")
    entry.cont()
    equal(halted.client.read(), b"OK")
    if caller in ("command", "query"):
        equal(client.read(), 3 if caller == "command" else [])
        return
    if caller == "backup":
        finish_tool(process)
    target = new_server(options)
    restore(options, path, target, *([] if caller == "backup" else ["--until", covered_now(options, path)]))
    equal(target.call("MGET", a, b, c), [b"0", b"1", b"1"])
