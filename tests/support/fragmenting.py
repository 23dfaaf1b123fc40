"""Workloads that leave gaps all over the server's memory. `scale` shrinks or grows each of them."""

import random

from .resp import encode

MB = 1 << 20
_BATCH = 5000


def _send(server, requests):
    """Sends encoded requests as fast as the server takes them, and returns when all are executed."""
    with server.client(timeout_s=300) as client:
        batch = [encode(["CLIENT", "REPLY", "OFF"])]
        for request in requests:
            batch.append(request)
            if len(batch) == _BATCH:
                client.send_raw(b"".join(batch))
                batch.clear()
        client.send_raw(b"".join(batch))
        client.ok("CLIENT", "REPLY", "ON")


def _numbered(command, *arguments, prefix="key"):
    """A request to format with the number of its key, which is much quicker than encoding each one."""
    return encode([command, f"{prefix}:########", *arguments]).replace(b"########", b"%08d")


def _fill_and_thin_out(server, keys, request):
    _send(server, (request % i for i in range(keys)))
    delete = _numbered("DEL")
    _send(server, (delete % i for i in random.Random(1).sample(range(keys), keys * 9 // 10)))
    assert server.call("DBSIZE") == keys - keys * 9 // 10


def thin_out_strings(server, scale=1.0):
    """1.5 million values of 200 bytes; nine in ten are deleted at random."""
    _fill_and_thin_out(server, int(1_500_000 * scale), _numbered("SET", "v" * 200))


def thin_out_hashes(server, scale=1.0):
    """800,000 hashes of ten fields; nine in ten are deleted."""
    fields = [word for i in range(10) for word in (f"field:{i}", "v" * 16)]
    _fill_and_thin_out(server, int(800_000 * scale), _numbered("HSET", *fields))


def thin_out_long_strings(server, scale=1.0):
    """150,000 values of 2,200 bytes; nine in ten are deleted."""
    _fill_and_thin_out(server, int(150_000 * scale), _numbered("SET", "v" * 2200))


def grow_values(server, scale=1.0):
    """A cache of 200 MB whose values grow from 100 to 300 to 700 bytes, while a tenth of the old keys stays hot."""
    maxmemory = int(200 * MB * scale)
    server.call("CONFIG", "SET", "maxmemory", maxmemory, "maxmemory-policy", "allkeys-lru")

    def requests():
        hot = []
        for size in (100, 300, 700):
            keys = maxmemory * 3 // 2 // (size + 30)
            write, touch = _numbered("SET", "v" * size, prefix=size), _numbered("TOUCH", prefix=size)
            for i in range(keys):
                yield write % i
                if hot:
                    yield hot[i % len(hot)]
            hot += [touch % i for i in range(0, keys, 10)]

    _send(server, requests())
    assert "errorstat_OOM" not in server.info("errorstats")


def _status_bytes(server, field):
    with open(f"/proc/{server.pid}/status") as file:
        return next(int(line.split()[1]) * 1024 for line in file if line.startswith(field))


def peak_resident_bytes(server):
    return _status_bytes(server, "VmHWM")


def anonymous_bytes(server):
    return _status_bytes(server, "RssAnon")


def is_compact(server):
    """Resident memory is at most 1.25 times the used memory plus 16 MB."""
    info = server.info("memory")
    return int(info["used_memory_rss"]) <= 1.25 * int(info["used_memory"]) + 16 * MB
