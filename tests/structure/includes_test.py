"""Includes go down only. The linker checks calls, but not a field or an inline function in a header."""

import glob
import os
import re

from support.scenario import ROOT


def read(path):
    with open(os.path.join(ROOT, path)) as file:
        return file.read()


def sources(folder):
    paths = [path for path in glob.glob(f"{folder}/**", root_dir=ROOT, recursive=True) if path.endswith((".h", ".cc"))]
    assert paths, folder
    return paths


def includes(path):
    return re.findall(r'^#include "(?!fmt/)(.*)"', read(path), re.M)


def test_a_part_of_the_cluster_includes_only_lower_parts():
    parts = re.search(r"set\(parts (.*?)\)", read("cluster/CMakeLists.txt"), re.S)[1].split()

    def level(path):
        if not path.startswith("cluster/"):
            return 0 if path == "protocol/error.h" else len(parts)
        return parts.index(path.split("/")[1] if path.count("/") > 1 else "core")

    assert [(path, other) for path in sources("cluster") for other in includes(path) if level(other) > level(path)] == []


def test_only_the_core_sees_its_private_state():
    outside = [path for folder in ("cluster", "server", "tests", "bench") for path in sources(folder) if not path.startswith("cluster/core")]
    assert [path for path in outside if re.search(r'"cluster/core/|Core::Impl', read(path))] == []


def test_types_and_search_call_no_other_node_themselves():
    paths = sources("server/types") + sources("server/search")
    assert [path for path in paths if re.search(r"PeerClient|PeerCall|\.peers\b|net/peer_|peer_request", read(path))] == []
