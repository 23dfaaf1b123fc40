"""Values of every type that are sent in pieces: from a few hundred kilobytes to tens of megabytes."""

from .resp import Error, ReplyError
from .samples import SAMPLES


def _collections(prefix, element):
    """Each has more elements than one command of a snapshot carries."""
    numbers = range(100)
    yield ("RPUSH", f"{prefix}list", *(element for _ in numbers))
    yield ("SADD", f"{prefix}set", *(b"%d%s" % (number, element) for number in numbers))
    yield ("HSET", f"{prefix}hash", *(word for number in numbers for word in (f"field {number}", element)))
    yield ("ZADD", f"{prefix}zset", *(word for number in numbers for word in (number, b"%d%s" % (number, element))))
    yield ("ARSET", f"{prefix}array", 0, *(element for _ in numbers))
    for number in numbers:
        yield ("XADD", f"{prefix}stream", f"{number + 1}-0", "field", element)


def write_large_values(client, prefix, string_bytes, element_bytes):
    """Replaces the keys, and returns them. The values are blanks, which a server ignores if it takes them for a command."""
    keys = [
        prefix + name for name in ("empty", "string", "list", "set", "hash", "zset", "array", "stream", *(sample.KEY for sample in SAMPLES))
    ]
    commands = [("DEL", *keys), ("SET", f"{prefix}empty", ""), ("SET", f"{prefix}string", b" " * string_bytes)]
    commands += _collections(prefix, b" " * element_bytes)
    commands += [command for sample in SAMPLES for command in sample.large(prefix + sample.KEY)]
    for command, reply in zip(commands, client.pipeline(commands, window=20)):
        if isinstance(reply, Error):
            raise ReplyError(f"{command[:2]}: {reply}")
    return keys


def digests(client, keys):
    return dict(zip(keys, client.ok("DEBUG", "DIGEST-VALUE", *keys)))
