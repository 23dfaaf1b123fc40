"""Small real file systems for tests: mounted below a temporary directory, taken apart with the test. Needs root."""

import contextlib
import fcntl
import os
import struct
import subprocess

from .process import at_end, temporary_directory
from .scenario import Skip

_mounted = []
_EXT4_IOC_SHUTDOWN, _WITHOUT_FLUSHING_THE_JOURNAL = 0x8004587D, 2


def _run(*command):
    try:
        done = subprocess.run(command, capture_output=True, text=True)
    except FileNotFoundError as error:
        raise Skip(str(error))
    if done.returncode != 0:
        raise Skip(f"{' '.join(command)}: {done.stderr.strip()}")
    return done.stdout


def _unmount_all():
    while _mounted:
        subprocess.run(["umount", "-l", _mounted.pop()], capture_output=True)


class Volume:
    """A tmpfs or an ext4 in a file. `path` is where it is mounted."""

    def __init__(self, kind="tmpfs", megabytes=8, backing=None, options=""):
        self.kind, self.path = kind, temporary_directory("tessera-volume-")
        if kind == "tmpfs":
            _run("mount", "-t", "tmpfs", "-o", f"size={megabytes}m{options}", "tmpfs", self.path)
        else:
            self.image = os.path.join(backing or temporary_directory(), "image")
            with open(self.image, "wb") as file:
                file.truncate(megabytes << 20)
            _run("mkfs.ext4", "-q", "-m", "0", self.image)
            _run("mount", "-o", f"loop{options}", self.image, self.path)
        _mounted.append(self.path)
        at_end(_unmount_all)

    def resize(self, megabytes):
        """For a tmpfs."""
        _run("mount", "-o", f"remount,size={megabytes}m", self.path)

    def fill(self, name="ballast"):
        """Leaves not a byte; returns the file that does it."""
        ballast = os.path.join(self.path, name)
        with open(ballast, "wb", buffering=0) as file:
            for size in (1 << 16, 1 << 12, 1):
                try:
                    while True:
                        file.write(bytes(size))
                except OSError:
                    pass
        return ballast

    def sync(self):
        _run("sync", "--file-system", self.path)

    @contextlib.contextmanager
    def without_power(self):
        """An ext4 loses what was not synced. The body must end the processes that use it, and then it is mounted again."""
        assert self.kind == "ext4" and os.path.ismount(self.path)
        descriptor = os.open(self.path, os.O_RDONLY)
        try:
            fcntl.ioctl(descriptor, _EXT4_IOC_SHUTDOWN, struct.pack("I", _WITHOUT_FLUSHING_THE_JOURNAL))
        finally:
            os.close(descriptor)
        yield
        subprocess.run(["umount", self.path], check=True)
        # Another mount namespace may keep the stopped file system alive, and the same image would lead to it again.
        subprocess.run(["cp", "--sparse=always", self.image, f"{self.image}.new"], check=True)
        os.replace(f"{self.image}.new", self.image)
        subprocess.run(["mount", "-o", "loop", self.image, self.path], check=True)

    def remount(self, options):
        _run("mount", "-o", f"remount,{options}", self.path)

    def unmount(self):
        subprocess.run(["umount", "-l", self.path], check=True)
        _mounted.remove(self.path)
