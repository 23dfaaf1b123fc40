"""What the tests of `tessera-cluster backup` and `restore` share."""

import os

from .cluster_tool import tool
from .process import Server, temporary_directory
from .resp import Error
from .shards import Shards

LIBRARY = "#!lua name=lib\nredis.register_function('answer', function() return 42 end)"


def new_path():
    return os.path.join(temporary_directory(), "backup")


def backup(options, node, *arguments, path=None, **expected):
    path = path or new_path()
    tool(options.server, "backup", path, "--address", node.address, *arguments, **expected)
    return path


def restore(options, path, node, *arguments, **expected):
    return tool(options.server, "restore", path, "--address", node.address, *arguments, **expected)


def send(server, commands, database=0):
    commands = [("SELECT", database), *commands]
    with server.client(timeout_s=120) as client:
        for command, reply in zip(commands, client.pipeline(commands, window=200)):
            assert not isinstance(reply, Error), (command[:3], reply)


def new_server(options, **more):
    return Server(options.server, enable_debug_command="yes", **more).start()


def new_cluster(binary, **more):
    """With a node timeout that a busy machine does not reach."""
    return Shards(binary, appendonly="no", node_timeout_ms=30_000, **more)
