"""Other builds of the server, for the long tests. They stay in build/."""

import os

from .process import run
from .scenario import ROOT, Skip

RELEASES = {"0.2.0": "40f79c9e", "0.3.0": "c98852b2"}


def build_server(preset, source=ROOT):
    folder = os.path.join(source, "build", preset)
    run(["cmake", "-S", source, "--preset", preset, "-Wno-dev"])
    run(["cmake", "--build", folder, "-j", os.cpu_count(), "--target", "tessera-server"], timeout_s=7200)
    return os.path.join(folder, "server/tessera-server")


def build_release(version):
    commit = RELEASES[version]
    source = os.path.join(ROOT, "build", commit)
    if not os.path.exists(os.path.join(source, "CMakeLists.txt")):
        if run(["git", "-C", ROOT, "cat-file", "-t", commit], check=False).strip() != "commit":
            raise Skip(f"the Git history lacks the commit {commit}")
        run(["git", "clone", "--quiet", "--shared", "--no-checkout", ROOT, source])
        run(["git", "-C", source, "checkout", "--quiet", commit])
    return build_server("quick", source)
