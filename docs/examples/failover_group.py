"""Writes to the primary of a failover group. After a failover, the client asks a node for the new primary."""

import sys

from redis.sentinel import Sentinel  # type: ignore[import]

first_port = int(sys.argv[1]) if len(sys.argv) > 1 else 26379
sentinel = Sentinel([("127.0.0.1", first_port + number) for number in range(3)], socket_timeout=1)

primary = sentinel.master_for("mymaster", socket_timeout=1, decode_responses=True)
primary.set("example:greeting", "hello")
print(primary.get("example:greeting"))
