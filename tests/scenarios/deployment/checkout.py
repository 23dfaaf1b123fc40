"""What a checkout does on other people's machines: installing packages, line endings, and the version of a release."""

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


def install_packages(directory, system, changed_programs):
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
    result = subprocess.run([f"{ROOT}/conf/install-packages", "test"], env=environment, capture_output=True, text=True)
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
