"""Public test data: JSONTestSuite, the compliance suite of RFC 9535, and an RDB file that RedisJSON wrote. The data is not part of
this repository. The cases are skipped unless the variable TESSERA_SAMPLES names its folder."""

import json
import os
import re
import shutil
import tarfile

import pytest

from support.process import Server
from support.resp import Error
from support.scenario import Skip, equal

pytestmark = pytest.mark.extended
SETTINGS = {"samples": os.environ.get("TESSERA_SAMPLES", "")}

# Where Redis's paths differ from the RFC: the names of the cases, and how many they are.
DIFFERENCES = {
    "a name may begin with a digit": ("name shorthand, number", 1),
    "a comparison holds for any of several values": ("non-singular query", 34),
    "a missing value equals nothing": ("equals, (absent|special nothing|empty node list)", 4),
    "filters have unary plus and minus": ("invalid (plus|minus space|double minus)", 3),
    "a call with the wrong number of arguments has no result": (" params$", 8),
}


def sample(options, name):
    path = os.path.join(options.samples, name)
    if not options.samples or not os.path.exists(path):
        raise Skip(f"TESSERA_SAMPLES names no folder with {name}")
    return path


def test_texts_are_accepted_or_refused(options):
    with tarfile.open(sample(options, "json/parsing.tar.gz")) as archive:
        texts = {os.path.basename(member.name): archive.extractfile(member).read() for member in archive if member.isfile()}
    with Server(options.server).start().client() as client:
        for name, text in texts.items():
            reply = client("JSON.SET", "k", "$", text)
            equal(reply == b"OK", name.startswith("y_"), name)
            if reply == b"OK":
                equal(json.loads(client.ok("JSON.GET", "k")), json.loads(text), name)
            else:
                assert re.search(rb"at line \d+ column \d+$|UTF-8", reply), (name, reply)
    print(f"  {len(texts)} texts agree")


def test_paths_select_as_the_rfc_says(options):
    with open(sample(options, "json/jsonpath-cts.json"), encoding="utf-8") as file:
        cases = json.load(file)["tests"]
    differing = []
    with Server(options.server).start().client() as client:
        for one in cases:
            client.ok("JSON.SET", "k", "$", json.dumps(one.get("document", {})))
            reply = client("JSON.GET", "k", one["selector"].encode(errors="surrogatepass"))
            if isinstance(reply, Error):
                agrees = one.get("invalid_selector")
            else:
                agrees = json.dumps(json.loads(reply)) in map(json.dumps, one.get("results", [one.get("result")]))
            if not agrees:
                differing.append(one["name"])
    print(f"  {len(cases) - len(differing)} of {len(cases)} paths agree")
    equal([name for name in differing if not any(re.search(names, name) for names, _ in DIFFERENCES.values())], [])
    for reason, (names, count) in DIFFERENCES.items():
        equal(sum(re.search(names, name) is not None for name in differing), count, reason)


def test_a_file_of_redis_loads(options):
    server = Server(options.server)
    shutil.copy(sample(options, "rdb/json-version-3.rdb"), server.path("dump.rdb"))
    with server.start().client() as client:
        equal(sorted(client.ok("JSON.TYPE", key) for key in client.ok("KEYS", "*")), [b"array", b"object", b"string"])
