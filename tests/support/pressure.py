"""Full servers, with and without a container, for the tests of the memory for buffers."""

import os
import time

from .background import Background
from .backups import new_server, send
from .memory_group import MemoryGroup
from .peak_memory import MB, leave_free
from .scenario import equal

DROPPING = "The memory for buffers is used up: dropping"
CACHE = {"maxmemory_policy": "allkeys-lru", "repl_diskless_sync_delay": 0}


def large_list(megabytes):
    return [("RPUSH", "list", b"x" * 10_000)] * (105 * megabytes)


def strings(megabytes):
    return [("SET", number, os.urandom(10_000)) for number in range(100 * megabytes)]


def full_cache(options, writes, free_bytes=MB, **more):
    server = new_server(options, **CACHE, **more)
    send(server, writes)
    leave_free(server.client(), free_bytes)
    return server


def cache_in_container(options, writes=None, prefix=(), **more):
    """It has 96 of 128 MB. Danger begins at about 10 MB of buffers, and the last line is at about 18 MB."""
    group = MemoryGroup(128 * MB)
    settings = CACHE | {"maxmemory": "96mb", "rdbcompression": "no"} | more
    server = new_server(options, prefix=[*group.prefix(), *prefix], **settings)
    send(server, strings(93) if writes is None else writes)
    return server, group


def waits(server):
    return int(server.info("stats")["buffer_waits"])


def dropped_snapshots(server):
    return int(server.info("stats")["dropped_snapshots"])


class Bystander(Background):
    """Writes, reads and publishes a little. `longest_wait_s` is the time of its slowest round."""

    def __init__(self, server):
        super().__init__()
        self._client, self.rounds, self.longest_wait_s = server.client(), 0, 0.0

    def work(self):
        while not self.stopping.wait(0.02):
            began = time.monotonic()
            equal(self._client("SET", "bystander", self.rounds), b"OK")
            self._client("GET", "bystander")
            equal(self._client("PUBLISH", "elsewhere", "hello"), 0)
            self.longest_wait_s = max(self.longest_wait_s, time.monotonic() - began)
            self.rounds += 1

    def __exit__(self, *unused):
        self.end()
        if self.error:
            raise self.error
