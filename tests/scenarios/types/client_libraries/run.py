"""Runs one program of redis_py/: run.py FILE single|cluster PORT PROTOCOL."""

import runpy
import sys

import redis

program, shape, port, protocol = sys.argv[1:]
connect = redis.RedisCluster if shape == "cluster" else redis.Redis
runpy.run_path(program)["check"](connect(host="127.0.0.1", port=int(port), protocol=int(protocol), decode_responses=True), int(protocol))
print("passed")
