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


def test_a_group_of_the_server_includes_only_lower_groups():
    """The architecture page lists the groups. Only the tools use the files at the top of server/, which build a whole server."""
    drawing = re.search(r"^    tools .*?\n\n", read("docs/internals/architecture.md"), re.M | re.S)[0]
    groups = [re.split(r"  +", line.strip())[1:] for line in reversed(drawing.strip().splitlines())]
    levels = {folder: level for level, folders in enumerate(groups) for folder in folders}
    assert (len(groups), len(levels)) == (8, 27)
    assert set(levels) == {path.split("/")[1] for path in sources("server") if path.count("/") > 1}

    def level(path):
        return levels.get(path.split("/")[1], levels["tools"]) if path.startswith("server/") else 0

    assert [(path, other) for path in sources("server") for other in includes(path) if level(other) > level(path)] == []


def test_only_the_core_sees_its_private_state():
    outside = [
        path for folder in ("cluster", "server", "tests", "bench") for path in sources(folder) if not path.startswith("cluster/core")
    ]
    assert [path for path in outside if re.search(r'"cluster/core/|Core::Impl', read(path))] == []


def test_types_and_search_call_no_other_node_themselves():
    paths = sources("server/types") + sources("server/search")
    assert [path for path in paths if re.search(r"PeerClient|PeerCall|\.peers\b|net/peer_|peer_request", read(path))] == []


def test_threads_start_in_one_place():
    starts = re.compile(r"std::(async|jthread)\b|std::thread( \w+)?[({]|thread\w*(\.emplace_back)?[({]\[|pthread_create")
    assert [path for path in sources("server") if starts.search(read(path))] == ["server/base/thread.h"]


def test_no_header_that_newer_libraries_have_changed():
    """fmt/core.h of fmt 12 lacks fmt::format, so include fmt/format.h. Boost changes its private headers without notice."""
    paths = [path for folder in ("protocol", "persistence", "cluster", "server", "conf", "tests", "bench") for path in sources(folder)]
    assert [path for path in paths if re.search(r"#include .(fmt/core\.h|boost/.*detail/)", read(path))] == []
    assert [path for path in paths if "fmt::join" in read(path) and "fmt/ranges.h" not in read(path)] == []
