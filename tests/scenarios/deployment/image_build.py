"""The Dockerfile compiles the server on a machine with many cores and little memory, as Docker Desktop gives a laptop."""

import shutil

import pytest

from support.containers import engine
from support.ports import free_port
from support.process import run
from support.resp import Client
from support.scenario import ROOT, equal
from support.wait import eventually

pytestmark = [pytest.mark.containers, pytest.mark.heavy("memory")]

# nproc, Ninja and GCC count the cores with these two calls.
SIXTEEN_CORES = """
#include <string.h>
int sched_getaffinity(int pid, size_t bytes, void* set) { memset(set, 0, bytes); memset(set, 0xff, 2); return 0; }
int pthread_getaffinity_np(long thread, size_t bytes, void* set) { return sched_getaffinity(0, bytes, set); }
"""
PRELOAD = """
COPY cores.so /cores.so
RUN echo /cores.so >/etc/ld.so.preload && [ "$(nproc)" = 16 ]
"""


def test_it_builds_in_4_gb_with_16_cores(tmp_path, monkeypatch):
    engine.require()
    context = shutil.copytree(ROOT, tmp_path / "source", ignore=shutil.ignore_patterns("build", ".git"), symlinks=True)
    run(["cc", "-shared", "-fPIC", "-x", "c", "-", "-o", context / "cores.so"], input=SIXTEEN_CORES)
    head, rest = (context / "Dockerfile").read_text().split(" AS package\n")
    (context / "Dockerfile").write_text(f"{head} AS package{PRELOAD}{rest}")
    monkeypatch.setenv("DOCKER_BUILDKIT", "0")  # BuildKit ignores --memory
    image = engine.build_from(context, "tessera-compiled", "--no-cache", "--memory=4g", "--memory-swap=4g")

    port = free_port()
    engine.run("-d", "--net", "host", "--no-healthcheck", image, "--port", port)
    eventually(lambda: Client(port)("SET", "key", "value") == b"OK", 120, "the server accepts writes")
    equal(Client(port).ok("EVAL", "return redis.call('GET', 'key')", 0), b"value")
