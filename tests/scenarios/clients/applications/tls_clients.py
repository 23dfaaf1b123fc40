"""redis-py with TLS, alone and in a cluster whose nodes change roles: what it has written is there afterwards."""

import sys

import redis

authority, certificate, key, *ports = sys.argv[1:]
tls = {"ssl": True, "ssl_ca_certs": authority, "ssl_certfile": certificate, "ssl_keyfile": key}


def cluster():
    return redis.RedisCluster(startup_nodes=[redis.cluster.ClusterNode("127.0.0.1", int(port)) for port in ports], **tls)


assert redis.Redis(port=int(ports[0]), **tls).ping()
cluster().set("a", "x" * 100_000)
print("interrupt", flush=True)
sys.stdin.readline()
assert cluster().get("a") == b"x" * 100_000  # a new client: Debian's version fails when it looks for the nodes a second time
