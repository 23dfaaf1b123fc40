"""redis-py finds the primary through Sentinel, and counts there until it is killed."""

import os
import time

import redis

addresses = [address.split(":") for address in os.environ["SENTINELS"].split()]
sentinel = redis.Sentinel(
    [(host, int(port)) for host, port in addresses],
    sentinel_kwargs={"password": os.environ["SENTINEL_PASSWORD"], "socket_timeout": 1},
    min_other_sentinels=2,
)
client = sentinel.master_for("mymaster", password=os.environ["PASSWORD"], db=1, socket_timeout=1)
while True:
    try:
        client.incr("redis-py")
    except redis.RedisError as error:
        print(repr(error), flush=True)
    time.sleep(0.1)
