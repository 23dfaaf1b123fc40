"""The recipes of docs/guides/copy.md and backup.md, word for word."""

import re

import pytest

from support.all_types import fill_all
from support.backups import new_server
from support.copies import EqualShards, assert_same, contents, covered_now, writes_to
from support.manual import carry_out, recipe, workplace
from support.process import Server
from support.scenario import contains, equal
from support.wait import eventually


def shell(root, path, **variables):
    return lambda block, **more: carry_out(f"cd {root}\n{block}", PATH=path, **variables, **more)


def write_to(deployment):
    with writes_to(deployment) as writes:
        writes.wait_for_writes(100, 120)


@pytest.mark.release
def test_leave_a_managed_service(options):
    start, compare, cut_over = recipe("copy", "Leave a managed service")
    old, new = Server(options.reference, notify_keyspace_events="EA").start(), EqualShards(options.server, 2)
    fill_all(old)
    old.call("ACL", "SETUSER", "default", "-@admin")
    with workplace(options) as (root, path):
        run = shell(root, path, OLD=f"redis://{old.address}", NEW=f"redis://{new.source.address}")
        with writes_to(old):
            run(start)
            contains(run("cat copy.log"), "changes that have no keyspace event")
            contains(run(compare), "are equal")
        run(cut_over)
    assert_same(old, new)
    write_to(new)


@pytest.mark.release
def test_keep_a_second_site(options):
    *steps, lose_first = recipe("copy", "Keep a second site")
    first, second = EqualShards(options.server, 2), new_server(options)
    with workplace(options) as (root, path):
        run = shell(root, path, FIRST=f"redis://{first.source.address}", SECOND=f"redis://{second.address}")
        for step, active, passive in zip(steps, (first, second, first), (second, first.source, second), strict=True):
            run(step)
            write_to(active)
            contains(passive.client()("SET", "{b}", 1), b"READONLY")
            expected = contents(active)
            eventually(lambda: contents(first) == contents(second) == expected, 60, "both sites have the writes")
        for node in first.servers:
            node.kill()
        run(lose_first)
        eventually(lambda: "A cut-over has ended" in run("cat again.log"), 60, "the copy ends", interval_s=0.3)
    equal(contents(second), expected)
    write_to(second)


def test_undo_a_flushall(options):
    start, list_flushes, restore = recipe("backup", "Restore to a point in time")
    server = new_server(options)
    with workplace(options) as (root, path):
        run = shell(root, path, NODE=server.address, BACKUP="backup")
        run(start)
        write_to(server)
        covered_now(options, f"{root}/backup")
        expected = server.call("DEBUG", "DIGEST")
        server.call("FLUSHALL")
        write_to(server)
        run(restore, TIME=eventually(lambda: re.search(r"FLUSHALL .* (\S+)", run(list_flushes)), 60, "the flush is listed")[1])
    equal(server.call("DEBUG", "DIGEST"), expected)
