"""Servers that take turns in one data directory, with the persistence that each test states and no other."""

import os
import time

from .process import Server, run
from .wait import eventually

DEFAULTS = {}
AOF = {"appendonly": "yes"}
ONLY_AOF = {"appendonly": "yes", "save": ""}
SNAPSHOTS = {"appendonly": "no"}
NOTHING = {"save": ""}


def server_in(binary, directory=None, settings=DEFAULTS, **more):
    """It is started."""
    return Server(binary, directory=directory, **{"save": None, "repl_diskless_sync_delay": 0, **settings, **more}).start()


def write(server, prefix, count=10):
    with server.client() as client:
        for number in range(count):
            client.ok("SET", f"{prefix}:{number}", number)
    until_logged(server)


def until_logged(server):
    """On a busy machine, a write to the crash log may take so long that the log falls behind."""
    eventually(lambda: "slow" not in server.info("persistence").get("crash_log_reason", ""), 30, "the crash log catches up")


def until_on(server):
    """After repeated pauses, the log waits for a minute before it takes its snapshot."""
    eventually(lambda: server.info("persistence")["crash_log_status"] == "on", 150, "the crash log is on")


def until_rewritten(server):
    def is_idle():
        info = server.info("persistence")
        return info["aof_rewrite_in_progress"] == info["aof_rewrite_scheduled"] == "0"

    eventually(is_idle, 30, "the rewrite ends")


def prefixes(server):
    return "".join(sorted({key.decode().partition(":")[0] for key in server.call("KEYS", "*")}))


def data_files(directory):
    return sorted(name for name in os.listdir(directory) if not name.startswith((".", "server-")))


def fetch_rdb(server, path):
    run(["redis-cli", "-p", server.port, "--rdb", path])


def next_file_time():
    """File times advance in steps of up to 10 ms."""
    time.sleep(0.02)
