"""Writes keys to all shards of a cluster, and moves credit between two keys atomically."""

import sys

from redis.cluster import RedisCluster  # type: ignore[import]

TRANSFER = "redis.call('DECRBY', KEYS[1], ARGV[1]) return redis.call('INCRBY', KEYS[2], ARGV[1])"

# The client learns the other nodes from this one.
client = RedisCluster("127.0.0.1", int(sys.argv[1]) if len(sys.argv) > 1 else 6381, decode_responses=True)

for number in range(100):
    client.set(f"example:page:{number}", f"page {number}", ex=3600)
print(client.get("example:page:42"))

# Keys with the same text in braces share a slot, so one script can use both.
checking, savings = "example:{account:7}:checking", "example:{account:7}:savings"
client.mset({checking: 100, savings: 0})
print("savings:", client.eval(TRANSFER, 2, checking, savings, 30))
