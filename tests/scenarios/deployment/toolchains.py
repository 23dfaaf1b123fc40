"""Builds the server with Clang, and with the compiler of conf/install-toolchain in a fresh root of Debian 13. Each of these servers then runs the tutorial."""

import os
import shlex
import shutil
import subprocess

import pytest

from support.builds import LOW_PRIORITY, NO_OPTIMISATION
from support.process import temporary_directory
from support.scenario import ROOT, Skip

pytestmark = [pytest.mark.heavy("memory"), pytest.mark.long_form(20, whole=True)]
SETTINGS = {
    "root": None,  # a root of Debian 13 to keep between runs (default: a temporary one)
    "mirror": "http://deb.debian.org/debian",  # for debootstrap
    "define": [],  # a variable for CMake
    "whole": False,  # with every optimisation, and the resharding of the tutorial
}


def build_and_test(options, directory, *definitions):
    """A shell command, to be run at the top of the sources."""
    flags = [f"-D{definition}" for definition in ["TESSERA_WERROR=OFF", *definitions, *options.define]]
    if not options.whole:
        flags += [NO_OPTIMISATION, "-DTESSERA_LTO=OFF"]
    steps = [
        ["cmake", "--fresh", "--preset", "release", "-B", directory, *flags],
        [*LOW_PRIORITY, "conf/with-jemalloc", "cmake", "--build", directory, "--target", "tessera-server"],
        ["/usr/bin/python3", "-m", "pytest", "tests/scenarios/deployment/walkthrough.py", "--set=keys=300",
         f"--set=reshard={options.whole}", f"--server={directory}/server/tessera-server"],
    ]  # fmt: skip
    return " && ".join(map(shlex.join, steps))


def test_clang(options):
    command = "conf/install-packages build test clang && " + build_and_test(options, "build/clang", "CMAKE_CXX_COMPILER=clang++-22")
    subprocess.run(["sh", "-c", command], cwd=ROOT, check=True)


def test_debian_13(options):
    if os.geteuid() != 0 or shutil.which("debootstrap") is None:
        raise Skip("needs root and debootstrap")
    if shutil.which("micromamba") is None:
        raise Skip("neither micromamba nor a Debian package provides GCC 16")
    root = os.path.abspath(options.root or temporary_directory())
    if not os.path.exists(f"{root}/etc/debian_version"):
        subprocess.run(["debootstrap", "--variant=minbase", "trixie", root, options.mirror], check=True)
    with open(f"{root}/usr/sbin/policy-rc.d", "w") as file:  # or Debian's redis-server would start as a service
        file.write("#!/bin/sh\nexit 101\n")
        os.chmod(file.name, 0o755)
    shutil.rmtree(f"{root}/src", ignore_errors=True)  # a root that is used again may hold files that have since moved
    shutil.copytree(ROOT, f"{root}/src", ignore=shutil.ignore_patterns("build", ".git"))
    tools = temporary_directory()  # it holds absolute paths, so the root gets it under the same one
    subprocess.run([f"{ROOT}/conf/install-toolchain", tools], check=True)
    command = " && ".join(["cd /src", "conf/install-packages build test", build_and_test(options, "build/release")])
    # The mounts end with their namespace, before the root is removed.
    enter = """mount -t proc proc "$0/proc" && mount --rbind /dev "$0/dev" && mkdir -p "$0$2" && mount --bind "$2" "$0$2" &&
        exec chroot "$0" env -i PATH="$2/bin:/usr/sbin:/usr/bin" sh -c "$1" """
    subprocess.run(["unshare", "--mount", "sh", "-c", enter, root, command, tools], check=True)
