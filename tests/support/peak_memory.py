"""The resident memory of a server, and a cache that has almost no memory left."""

import re

MB = 1 << 20


def peak_bytes(server):
    """The most resident memory that the process has had."""
    with open(f"/proc/{server.pid}/status") as status:
        return int(re.search(r"VmHWM:\s+(\d+) kB", status.read())[1]) << 10


def leave_free(client, free_bytes):
    """Sets maxmemory to the memory in use and so many bytes."""
    memory = client.info("memory")
    client.ok("CONFIG", "SET", "maxmemory", int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"]) + free_bytes)


def evicted_keys(client):
    return int(client.info("stats")["evicted_keys"])
