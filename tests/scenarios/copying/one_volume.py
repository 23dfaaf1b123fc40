"""The tools and standalone servers that use one data directory, together or one after the other."""

import fcntl
from pathlib import Path

import pytest

from support.backups import backup, new_server, restore
from support.copies import SOURCE, copy
from support.network_share import network_share
from support.scenario import equal
from support.wait import eventually

ID_FILE = ".dump.rdb.id"
REFUSED = {"exit_code": 1, "says": "holds the backups of another deployment"}


def continues(options, server, path):
    backup(options, server, "--keep=1", path=path, says="Deleting the old backup")


@pytest.mark.parametrize("share", [False, pytest.param(True, marks=pytest.mark.extended)], ids=["local", "network share"])
def test_backups_go_on_after_a_rolling_update(options, share):
    settings = {"prefix": network_share() if share else (), **SOURCE}
    old = new_server(options, **settings)
    path = backup(options, old, "--keep=1")
    for _ in range(2):
        saved = Path(old.path(ID_FILE)).read_text()
        new = new_server(options, directory=old.directory, **settings)
        old.terminate()
        continues(options, new, path)
        eventually(lambda: Path(new.path(ID_FILE)).read_text() != saved, 30, "the file names the new server")
        old = new


def test_a_lock_that_is_never_released_does_not_matter(options):
    old = new_server(options, **SOURCE)
    path = backup(options, old, "--keep=1")
    old.kill()
    with open(old.path(ID_FILE)) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        continues(options, new_server(options, directory=old.directory, **SOURCE), path)


def test_a_file_with_only_the_id_is_read(options):
    server = new_server(options)
    server.kill()
    Path(server.path(ID_FILE)).write_text("a" * 40 + "\n")
    equal(server.start().info()["deployment_id"], "a" * 40)


def test_two_running_servers_stay_apart(options):
    first = new_server(options, **SOURCE)
    second = new_server(options, directory=first.directory, **SOURCE)
    first.call("SET", "key", 1)
    path, second_path = backup(options, first, "--keep=1"), backup(options, second, "--keep=1")
    backup(options, second, "--keep=1", path=path, **REFUSED)
    backup(options, first, "--keep=1", path=second_path, **REFUSED)
    continues(options, first, path)
    continues(options, second, second_path)
    restore(options, path, second)
    equal(second.call("GETDEL", "key"), b"1")
    copy(options, first, second)
    equal(second.call("GET", "key"), b"1")
