"""Other builds, for tests/release and tests/long. They stay in build/."""

import contextlib
import fcntl
import os

from .process import run
from .scenario import ROOT, Skip

LAST_RELEASE, LAST_RELEASE_COMMIT = "0.5.0", "2026838d"
NO_OPTIMISATION = "-DCMAKE_CXX_FLAGS_RELEASE=-O0"  # halves the time of a build
LOW_PRIORITY = ["nice", "-n", "19"]  # so that a compiler does not stall the servers of other tests


@contextlib.contextmanager
def _one_at_a_time():
    """A build takes as many jobs as fit into the memory, and two builds must not share a directory."""
    os.makedirs(os.path.join(ROOT, "build"), exist_ok=True)
    with open(os.path.join(ROOT, "build/lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def build(preset, *programs, source=ROOT, definitions=()):
    """Builds the programs, which are paths in the build directory, and returns the whole path of the first."""
    folder = os.path.join(source, "build", preset)
    with _one_at_a_time():
        run(["cmake", "-S", source, "--preset", preset, "-DTESSERA_WERROR=OFF", *definitions])
        command = ["cmake", "--build", folder, "--target", *map(os.path.basename, programs)]
        run([*LOW_PRIORITY, f"{ROOT}/conf/with-jemalloc", *command], timeout_s=7200)
    return os.path.join(folder, programs[0])


def build_last_release():
    commit = LAST_RELEASE_COMMIT
    source = os.path.join(ROOT, "build", commit)
    if not os.path.exists(os.path.join(source, "CMakeLists.txt")):
        if run(["git", "-C", ROOT, "cat-file", "-t", commit], check=False).strip() != "commit":
            raise Skip(f"the Git history lacks the commit {commit}")
        run(["git", "clone", "--quiet", "--shared", "--no-checkout", ROOT, source])
        run(["git", "-C", source, "checkout", "--quiet", commit])
    run([f"{source}/conf/install-packages", "build"], timeout_s=600)
    # That release was written for Debian's compiler.
    return build("quick", "server/tessera-server", source=source, definitions=["-DCMAKE_CXX_COMPILER=/usr/bin/g++"])
