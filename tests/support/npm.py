"""Installs the packages of the tests' JavaScript programs."""

import functools
import os
import shutil
import subprocess
import tempfile

from .process import run
from .scenario import Skip

_installed = tempfile.TemporaryDirectory(prefix="tessera-npm-")


@functools.cache
def npm_install(source):
    """Returns a copy of the folder with what its package-lock.json names. Without npm, the test is skipped."""
    if not (shutil.which("node") and shutil.which("npm")):
        raise Skip("there is no node or npm")
    if subprocess.run(["npm", "ping", "--fetch-retries=1"], capture_output=True).returncode != 0:
        raise Skip("the npm registry does not answer")
    folder = os.path.join(tempfile.mkdtemp(dir=_installed.name), "npm")
    shutil.copytree(source, folder)
    run(["npm", "ci", "--prefix", folder, "--omit=optional", "--ignore-scripts", "--no-audit", "--no-fund"], timeout_s=600)
    return folder
