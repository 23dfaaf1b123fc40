"""Four libraries that need search do their main job, and again after a restart.

Each program in search_applications/ writes and queries, and in a second run queries and deletes. redisvl and redis-om come from the
Python that TESSERA_REDISVL names, and LangChain's packages from the npm registry.
"""

import os

import pytest

from support.npm import npm_install
from support.process import Server, run
from support.scenario import contains, program_from

pytestmark = pytest.mark.extended

HERE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "search_applications")


def across_restart(options, command, appendonly):
    server = Server(options.server, appendonly=appendonly, search_timeout=0).start()
    contains(run([*command, str(server.port), "write"]), "passed")
    if appendonly == "no":
        server.call("SAVE")
    server.terminate()
    server.start()
    contains(run([*command, str(server.port), "read"]), "passed")


def python(program):
    return [program_from("TESSERA_REDISVL"), "-B", f"{HERE}/{program}"]


def node(program):
    folder = npm_install(HERE)
    return ["node", f"{folder}/{program}"]


@pytest.mark.release
def test_redisvl_semantic_cache(options):
    across_restart(options, python("semantic_cache.py"), "no")


@pytest.mark.release
def test_redis_om(options):
    across_restart(options, python("object_mapper.py"), "yes")


@pytest.mark.release
def test_langchain_vector_store(options):
    across_restart(options, node("langchain.js"), "yes")


@pytest.mark.release
def test_langgraph_checkpoints(options):
    across_restart(options, node("langgraph.js"), "no")
