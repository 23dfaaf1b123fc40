"""Builds the server with Debian's default Clang, and with both compilers in a fresh root of Debian 13. Each of these servers then runs the tutorial."""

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
    command = "conf/install-packages build test clang && " + build_and_test(options, "build/clang", "CMAKE_CXX_COMPILER=clang++")
    subprocess.run(["sh", "-c", command], cwd=ROOT, check=True)


def test_debian_13(options):
    if os.geteuid() != 0 or shutil.which("debootstrap") is None:
        raise Skip("needs root and debootstrap")
    root = os.path.abspath(options.root or temporary_directory())
    if not os.path.exists(f"{root}/etc/debian_version"):
        subprocess.run(["debootstrap", "--variant=minbase", "trixie", root, options.mirror], check=True)
    with open(f"{root}/usr/sbin/policy-rc.d", "w") as file:  # or Debian's redis-server would start as a service
        file.write("#!/bin/sh\nexit 101\n")
        os.chmod(file.name, 0o755)
    shutil.rmtree(f"{root}/src", ignore_errors=True)  # a root that is used again may hold files that have since moved
    shutil.copytree(ROOT, f"{root}/src", ignore=shutil.ignore_patterns("build", ".git"))
    builds = [build_and_test(options, "build/release"), build_and_test(options, "build/clang", "CMAKE_CXX_COMPILER=clang++-19")]
    command = " && ".join(["cd /src", "conf/install-packages build quick test clang", *builds])
    # The mounts end with their namespace, before the root is removed.
    enter = 'mount -t proc proc "$0/proc" && mount --rbind /dev "$0/dev" && exec chroot "$0" env -i PATH=/usr/sbin:/usr/bin sh -c "$1"'
    subprocess.run(["unshare", "--mount", "sh", "-c", enter, root, command], check=True)
