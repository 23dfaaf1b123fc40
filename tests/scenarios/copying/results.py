"""What `copy`, `compare` and `cut-over` report: exit codes, JSON, counts, progress and dry runs."""

import re

import pytest

from support.backups import new_server, send
from support.cluster_tool import tool
from support.copies import (
    SOURCE,
    EqualShards,
    Follower,
    assert_untouched,
    compare,
    copy,
    cut_over,
    follow,
    json_in,
    ordered_commands,
    sides,
    writes_to,
)
from support.scenario import contains, equal
from support.wait import eventually


def test_compare_tells_a_difference_from_a_failure(options):
    source, target = EqualShards(options.server, 2), new_server(options, hll_sparse_max_bytes=0)
    for server in (source.source, target):
        server.call("PFADD", "b", 1, 2, 3)
    assert source.source.call("STRLEN", "b") < target.call("STRLEN", "b")
    equal(json_in(compare(options, source, target, "--json"))["differences"], [])
    target.call("PFADD", "b", 4)
    send(target, [("SET", b"\xff", 1)], database=2)  # the cluster lacks this database
    equal(
        json_in(compare(options, source, target, "--json", exit_code=1))["differences"],
        [
            {"kind": "key", "db": 0, "name": "b", "name_hex": "62", "difference": "value"},
            {"kind": "key", "db": 2, "name": "\ufffd", "name_hex": "ff", "difference": "only_on_target"},
        ],
    )
    compare(options, *source.servers, exit_code=3, says="the same deployment")
    target.kill()
    equal(json_in(compare(options, source, target, "--json", exit_code=3))["complete"], False)


def test_dry_runs_and_the_ends_of_a_cut_over(options):
    source, target = new_server(options, **SOURCE), new_server(options)
    source.call("SET", "new", 1)
    target.call("SET", "old", 1)
    copy(options, source, target, "--dry-run", exit_code=1, says="is not empty")
    steps = json_in(copy(options, source, target, "--overwrite", "--follow", "--read-only", "--dry-run", "--json"))["would"]
    equal([step.split()[0] for step in steps], ["replace", "copy", "make"])
    assert_untouched(target)
    equal(source.info("stats")["sync_full"], "0")

    follower = follow(options, source, target, "--overwrite", "--read-only", "--json")
    contains(cut_over(options, source, target, "--dry-run", says="Would end the copy"), "are equal")
    source.kill()
    cut_over(options, source, target, exit_code=3, says="The copy goes on")
    equal(json_in(tool(options.server, "cut-over", target.address, "--abandon", "--dry-run", "--json"))["ended"], False)
    equal(target.call("COPY-STATE")[0], b"read-only")
    equal(json_in(tool(options.server, "cut-over", target.address, "--abandon", "--json"))["ended"], True)
    follower.ends('"cut_over":true')
    target.kill()
    cut_over(options, source, target, "--abandon", exit_code=3)


def test_force_is_the_former_name_of_two_options(options):
    source, target = new_server(options, **SOURCE), new_server(options)
    target.call("SET", "old", 1)
    follow(options, source, target, "--overwrite", "--force")
    tool(options.server, "cut-over", "--to", target.address, "--force", says="has ended")


@pytest.mark.release
def test_only_copied_keys_count(options):
    source, target = new_server(options, **SOURCE), new_server(options)
    source.call("MSET", "shop:1", 1, "user:1", 1, "user:2", 1)
    contains(copy(options, source, target, "--match", "user:", says="Received 0 keys"), "no key matches")
    follower = follow(options, source, target, "--match", "shop:*", "--json")
    shop_is_busy = True
    commands = (("INCR", "shop:1") if shop_is_busy else command for command in ordered_commands())
    with writes_to(source, commands) as writes, writes_to(target):
        writes.wait_for_writes(2, 120)
        cut_over(options, source, target, "--match", "shop:*", "--watch", 60, exit_code=1, says="clients still write")
        shop_is_busy = False
        writes.wait_for_writes(2, 120)
        send(source, [("SET", f"shop:session:{i}", 1, "PX", 200 * i) for i in range(1, 11)])
        cut_over(options, source, target, "--match", "shop:*")
    follower.ends('"keys":1,')
    assert json_in(follower.output())["changes"] < int(source.call("GET", "shop:1")) + 20


def test_a_snapshot_shows_its_progress(options):
    source = new_server(options, **SOURCE)
    send(source, [("DEBUG", "POPULATE", 1000), ("CONFIG", "SET", "rdb-key-save-delay", 100_000)])
    follower = Follower(options.server, "copy", *sides(source, new_server(options)))
    eventually(lambda: re.search(r"Received .* \(\d+%, .* keys?/s", follower.output()), 60, "the progress is shown")
