"""The programs that a test runs, and its assertions. conftest.py has the fixture `options`."""

import functools
import os
import re
import shutil
import subprocess
import unittest

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
DEFAULT_SERVER = os.environ.get("TESSERA_SERVER", os.path.join(ROOT, "build/quick/server/tessera-server"))

# Ends a test that cannot run here. pytest knows this exception, and the benchmarks can use this package without pytest.
Skip = unittest.SkipTest


def resolve(binary):
    path = shutil.which(binary) or (os.path.abspath(binary) if os.path.exists(binary) else None)
    if path is None:
        raise SystemExit(f"no such server: {binary}")
    return os.path.abspath(path)


def program_from(variable):
    """The program that an environment variable names; tests/peers sets them. Without one, the test is skipped."""
    if not os.environ.get(variable):
        raise Skip(f"{variable} is not set")
    return resolve(os.environ[variable])


@functools.cache
def version_of(program):
    """(major, minor) of a server or of redis-cli. Debian 12 has Redis 7.0, and Debian 13 has 8.0."""
    found = re.search(rb"(\d+)\.(\d+)\.\d+", subprocess.check_output([program, "--version"]))
    return int(found[1]), int(found[2])


def like_redis_7(reference):
    """The options with which a replica of this server introduces itself to its primary as Redis 7 does."""
    return {"repl_rdb_channel": "no"} if version_of(reference) >= (8, 0) else {}


def newer_servers():
    return [program_from("TESSERA_REDIS_8"), program_from("TESSERA_VALKEY")]


def equal(actual, expected, what=""):
    if actual != expected:
        raise AssertionError(f"{str(what) + ': ' if what else ''}got {_short(actual)}, expected {_short(expected)}")


def contains(text, part, what=""):
    if part not in text:
        raise AssertionError(f"{str(what) + ': ' if what else ''}no {part!r} in:\n{_short(text, 4000)}")


def _short(value, limit=600):
    text = repr(value)
    return text if len(text) <= limit else text[: limit // 2] + " ... " + text[-limit // 2 :]
