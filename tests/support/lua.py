"""What the scenarios for Lua share."""

import contextlib

from .process import Server
from .resp import Error
from .scenario import equal
from .wait import eventually


@contextlib.contextmanager
def lua_server(options, **settings):
    """A fresh server and a client of it. Afterwards, the server must still run a script."""
    server = Server(options.server, **settings).start()
    with server.client(timeout_s=120) as client:
        yield server, client
        equal(client("EVAL", "return 1 + 1", 0), 2, "a script after the test")


def library(name, body, head=""):
    """A library with one read-only function. Both are called `name`."""
    return (f"#!lua name={name}\n{head}"
            f"redis.register_function{{function_name='{name}', flags={{'no-writes'}}, callback=function(keys, args) {body} end}}")  # fmt: skip


def returns(client, script, expected, *arguments):
    equal(client("EVAL", script, 0, *arguments), expected, script)


def is_error(reply, part="", what=""):
    assert isinstance(reply, Error) and part.encode() in reply, f"{what}: got {repr(reply)[:300]}, expected an error with {part!r}"


def fails(client, script, part="", *arguments):
    is_error(client("EVAL", script, 0, *arguments), part, script)


def wait_until_busy(client):
    eventually(lambda: client("PING").startswith(b"BUSY "), 60, "the server reports a slow script", interval_s=0.01)
