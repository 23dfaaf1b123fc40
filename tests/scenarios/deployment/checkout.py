"""What a checkout does on other people's machines: installing packages, choosing the number of jobs, line endings, and the version of a release."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from support.process import run
from support.scenario import ROOT, Skip, contains, equal

# The calls that Debian's tools put into the postinst script of a package with a service.
APT_GET = """
echo apt-get "$1" >>"$HOME/calls"
[ "$1" = install ] || exit 0
for word; do case $word in DPkg::Path=*) first=${word#*=}; PATH=${first%%:*}:$PATH ;; esac; done
update-rc.d example defaults
invoke-rc.d example start
deb-systemd-helper enable example.service
deb-systemd-invoke start example.service
"""
RECORD = 'echo "${0##*/}" "$@" >>"$HOME/calls"'
PROGRAMS = {"id": "echo 1000", "sudo": '[ "$1" != -p ] || shift 2; exec "$@"', "dpkg-query": "exit 1", "apt-get": APT_GET}
PROGRAMS |= dict.fromkeys(("update-rc.d", "invoke-rc.d", "deb-systemd-helper", "deb-systemd-invoke"), RECORD)
DEBIAN = "ID=debian VERSION_ID=13"


def install_packages(directory, system, changed_programs, sections=("test",)):
    """Runs the script with imitations of the system's programs. Returns its result, and their calls."""
    for name in ("bash", "env", "true", "dirname", "grep", "uname"):
        (directory / name).symlink_to(shutil.which(name))
    for name, script in (PROGRAMS | changed_programs).items():
        if script is not None:
            (directory / name).write_text(f"#!/bin/sh\n{script}\n")
            (directory / name).chmod(0o755)
    (directory / "os-release").write_text(system)
    (directory / "calls").touch()
    environment = {"PATH": directory, "HOME": directory, "TESSERA_OS_RELEASE": directory / "os-release"}
    result = subprocess.run([f"{ROOT}/conf/install-packages", *sections], env=environment, capture_output=True, text=True)
    return result, (directory / "calls").read_text().splitlines()


@pytest.mark.parametrize("system", [DEBIAN, "ID=ubuntu VERSION_ID=24.04"])
def test_no_service_is_enabled_or_started(tmp_path, system):
    result, calls = install_packages(tmp_path, system, {})
    equal(result.returncode, 0, result.stderr)
    equal(calls[2:], ["update-rc.d example defaults-disabled", "deb-systemd-helper update-state example.service"])


@pytest.mark.parametrize("system, programs, needed", [
    (DEBIAN, {"sudo": None}, "as root"),
    (DEBIAN, {"sudo": "echo not in the sudoers file >&2; exit 1"}, "as root"),
    ("ID=debian VERSION_ID=11", {}, "Debian 12 or 13"),
    ("ID=ubuntu VERSION_ID=22.04", {}, "Debian 12 or 13"),
    ("ID=linuxmint VERSION_ID=21 UBUNTU_CODENAME=jammy", {}, "Debian 12 or 13"),
    ("ID=fedora VERSION_ID=42", {"apt-get": None, "dpkg-query": None}, "Debian 12 or 13"),
])  # fmt: skip
def test_an_unsuitable_machine_gets_one_sentence(tmp_path, system, programs, needed):
    result, calls = install_packages(tmp_path, system, programs)
    equal((result.returncode, calls, result.stdout, result.stderr.count("\n")), (1, [], "", 1))
    contains(result.stderr, needed)
    contains(result.stderr, "docker build")


ONLY_GCC = '[ "$4" = g++ ] && echo install ok installed'


def test_clang_is_installed_beside_gcc_although_apt_had_no_lists(tmp_path):
    apt_cache = 'grep -q update "$HOME/calls" && echo "Candidate: 1:19"'
    _, calls = install_packages(tmp_path, DEBIAN, {"dpkg-query": ONLY_GCC, "apt-cache": apt_cache, "apt-get": RECORD}, ["quick", "client"])
    equal(calls[-1].split()[-2:], ["clang-22", "redis-tools"])


@pytest.mark.parametrize(
    "programs", [{"apt-cache": "echo Candidate: 1:19", "sudo": None}, {"apt-cache": "true"}], ids=["no sudo", "no package"]
)
def test_gcc_is_enough_where_clang_cannot_be_installed(tmp_path, programs):
    result, calls = install_packages(tmp_path, DEBIAN, {"dpkg-query": ONLY_GCC, **programs}, ["quick"])
    equal((result.returncode, calls), (0, []))


V1, V2 = "4:memory:/outer/inner\n3:cpuset:/\n1:cpu,cpuacct:/outer/inner", "0::/outer/inner"


@pytest.mark.parametrize("available_gb, cgroups, files, jobs", [
    (64, V2, {}, 16),
    (4, V2, {}, 4),
    (64, V2, {"outer/inner/memory.max": "max", "outer/inner/cpu.max": "max 100000"}, 16),
    (64, V2, {"outer/inner/memory.max": 8 << 30, "outer/memory.max": 3 << 30}, 3),
    (2, V2, {"outer/inner/memory.max": 8 << 30}, 2),
    (64, "0::/", {"memory.max": 100 << 20}, 1),
    (64, "0::/", {"cpu.max": "250000 100000"}, 3),
    (64, V1, {"memory/memory.limit_in_bytes": 9223372036854771712, "cpu,cpuacct/cpu.cfs_quota_us": -1, "cpu,cpuacct/cpu.cfs_period_us": 100000}, 16),
    (64, V1, {"memory/memory.limit_in_bytes": 5 << 30}, 5),
    (64, V1, {"cpu,cpuacct/outer/cpu.cfs_quota_us": 200000, "cpu,cpuacct/outer/cpu.cfs_period_us": 100000}, 2),
])  # fmt: skip
def test_jobs_follow_the_memory_and_the_limits_of_a_container(tmp_path, available_gb, cgroups, files, jobs):
    files = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
    for name, text in {"proc/meminfo": f"MemAvailable: {available_gb << 20} kB", "proc/self/cgroup": cgroups, **files}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    sixteen_cores = "OMP_NUM_THREADS=16"  # nproc reports this number
    equal(run(["env", "-i", sixteen_cores, f"TESSERA_SYSTEM_ROOT={tmp_path}", f"{ROOT}/conf/jobs", 1024]), f"{jobs}\n")


@pytest.mark.extended
def test_a_build_keeps_to_the_jobs_and_ignores_warnings(tmp_path):
    environment = ["env", "-C", ROOT, "-u", "TESSERA_WERROR", "TESSERA_CORES=16", "TESSERA_MEMORY_MB=4000"]
    run([*environment, "cmake", "--preset", "release", "-B", tmp_path], timeout_s=600)
    contains((tmp_path / "CMakeFiles/rules.ninja").read_text(), "pool machine\n  depth = 2\n")
    steps = (tmp_path / "build.ninja").read_text()
    equal({"pool = machine" in step for step in steps.split("\nbuild ") if re.match(r".*: CXX_", step)}, {True})
    equal(set(re.findall(r"-flto(?:-jobs)?=(auto|\d+)", steps)), {"2"})
    assert "-Werror" not in steps


def test_a_checkout_on_windows_keeps_its_line_endings(tmp_path):
    if not os.path.exists(f"{ROOT}/.git"):
        raise Skip("not a checkout of Git")
    files = run(["git", "-C", ROOT, "ls-files", "Dockerfile", "conf", "*.sh"]).splitlines()
    run(["git", "-C", ROOT, "-c", "core.autocrlf=true", "checkout-index", f"--prefix={tmp_path}/", *files])
    equal([name for name in files if b"\r\n" in (tmp_path / name).read_bytes()], [])


@pytest.mark.extended
def test_a_release_has_the_version_of_its_tag(tmp_path):
    configure = re.search(r"run: (cmake --preset .*)", Path(ROOT, ".github/workflows/release.yml").read_text())[1]
    run(["env", "-C", ROOT, "GITHUB_REF_NAME=v1.2.3-rc1", "bash", "-c", f"{configure} -B {tmp_path}"], timeout_s=600)
    contains((tmp_path / "build.ninja").read_text(), r"TESSERA_VERSION=\"1.2.3-rc1\"")
    contains((tmp_path / "CPackConfig.cmake").read_text(), 'CPACK_PACKAGE_VERSION "1.2.3~rc1"')
