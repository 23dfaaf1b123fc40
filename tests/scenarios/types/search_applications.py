#!/usr/bin/env python3
"""Four libraries that need search do their main job, and again after a restart.

Each program in search_applications/ writes and queries, and in a second run queries and deletes. redisvl and redis-om come from the
Python that TESSERA_REDISVL names, and LangChain's packages from the npm registry.
"""

import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../.."))
from support.npm import npm_install
from support.process import Server, run
from support.scenario import Skip, case, contains, main

HERE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "search_applications")


def across_restart(options, command, appendonly):
    server = Server(options.server, appendonly=appendonly).start()
    contains(run([*command, str(server.port), "write"]), "passed")
    if appendonly == "no":
        server.call("SAVE")
    server.terminate()
    server.start()
    contains(run([*command, str(server.port), "read"]), "passed")


def python(program):
    if "TESSERA_REDISVL" not in os.environ:
        raise Skip("needs TESSERA_REDISVL")
    return [os.environ["TESSERA_REDISVL"], "-B", f"{HERE}/{program}"]


def node(program):
    folder, missing = npm_install(HERE)
    if missing:
        raise Skip(missing)
    return ["node", f"{folder}/{program}"]


@case
def redisvl_semantic_cache(options):
    across_restart(options, python("semantic_cache.py"), "no")


@case
def redis_om(options):
    across_restart(options, python("object_mapper.py"), "yes")


@case
def langchain_vector_store(options):
    across_restart(options, node("langchain.js"), "yes")


@case
def langgraph_checkpoints(options):
    across_restart(options, node("langgraph.js"), "no")


if __name__ == "__main__":
    main()
