#!/usr/bin/env python3
"""redis-py and node-redis use the data types, in both protocols, on one server and on a cluster.

Each file in client_libraries/redis_py/ and node_redis/ has a function `check(client, protocol)`, which gets an empty server or
cluster. redis-py 7 comes from the Python that TESSERA_REDIS_PY names, and node-redis from the npm registry.
"""

import argparse
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../.."))
from support.npm import npm_install
from support.process import Server, run
from support.scenario import Skip, case, contains, main
from support.shards import Shards

HERE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "client_libraries")

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--type", help="only the programs with this name")


def run_programs(options, command, folder):
    programs = sorted(name for name in os.listdir(folder) if options.type in (None, os.path.splitext(name)[0]))
    for shape, servers in (("single", [Server(options.server).start()]), ("cluster", Shards(options.server, node_timeout_ms=15000).servers)):
        for program in programs:
            for protocol in (2, 3):
                for server in servers:
                    server.call("FLUSHALL")
                arguments = [os.path.join(folder, program), shape, servers[0].port, protocol]
                contains(run([*command, *map(str, arguments)]), "passed", f"{program} {shape} RESP{protocol}")


@case
def redis_py(options):
    if "TESSERA_REDIS_PY" not in os.environ:
        raise Skip("needs TESSERA_REDIS_PY")
    run_programs(options, [os.environ["TESSERA_REDIS_PY"], "-B", f"{HERE}/run.py"], f"{HERE}/redis_py")


@case
def node_redis(options):
    folder, missing = npm_install(HERE)
    if missing:
        raise Skip(missing)
    run_programs(options, ["node", f"{folder}/run.js"], f"{folder}/node_redis")


if __name__ == "__main__":
    main(parser)
