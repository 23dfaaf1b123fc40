"""redis-py and node-redis use the data types, in both protocols, on one server and on a cluster.

Each file in client_libraries/redis_py/ and node_redis/ has a function `check(client, protocol)`, which gets an empty server or
cluster. redis-py 7 comes from the Python that TESSERA_REDIS_PY names, and node-redis from the npm registry.
"""

import os

import pytest

from support.npm import npm_install
from support.process import Server, run
from support.scenario import contains, program_from
from support.shards import Shards

pytestmark = pytest.mark.release
SETTINGS = {
    "type": None,  # only the programs with this name
}

HERE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "client_libraries")


def run_programs(options, command, folder):
    programs = sorted(name for name in os.listdir(folder) if options.type in (None, os.path.splitext(name)[0]))
    for shape, servers in (("single", [Server(options.server).start()]), ("cluster", Shards(options.server).servers)):
        for program in programs:
            for protocol in (2, 3):
                for server in servers:
                    server.call("FLUSHALL")
                arguments = [os.path.join(folder, program), shape, servers[0].port, protocol]
                contains(run([*command, *map(str, arguments)]), "passed", f"{program} {shape} RESP{protocol}")


def test_redis_py(options):
    run_programs(options, [program_from("TESSERA_REDIS_PY"), "-B", f"{HERE}/run.py"], f"{HERE}/redis_py")


def test_node_redis(options):
    folder = npm_install(HERE)
    run_programs(options, ["node", f"{folder}/run.js"], f"{folder}/node_redis")
