"""Stores JSON documents on all shards of a cluster, and finds them through one node."""

import json
import sys

from redis.cluster import RedisCluster  # type: ignore[import]

PRODUCTS = [{"name": "red kettle", "price": 30}, {"name": "steel kettle", "price": 55}, {"name": "red teapot", "price": 20}]

cluster = RedisCluster("127.0.0.1", int(sys.argv[1]) if len(sys.argv) > 1 else 6381, decode_responses=True)
# Any primary creates an index on all shards, and searches all shards.
node = cluster.get_redis_connection(cluster.get_primaries()[0])

if "example-products" not in node.execute_command("FT._LIST"):
    schema = "$.name AS name TEXT $.price AS price NUMERIC".split()
    node.execute_command("FT.CREATE", "example-products", "ON", "JSON", "PREFIX", 1, "example:product:", "SCHEMA", *schema)
for number, product in enumerate(PRODUCTS):
    cluster.execute_command("JSON.SET", f"example:product:{number}", "$", json.dumps(product))

total, key, fields = node.execute_command("FT.SEARCH", "example-products", "kettle @price:[0 40]", "RETURN", 1, "name")
print(f"{total} found: {key} is the {fields[1]}")
