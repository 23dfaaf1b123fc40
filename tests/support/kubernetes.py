"""Runs a command on a one-machine Kubernetes that exists only for that command.

The Kubernetes has its own network, mount, process and cgroup namespaces, and no route to the outside. Its files are in one
temporary directory. When the command ends, the kernel kills every process in the namespaces. This module is the part outside of
them; kubernetes_node.py is their first process.

It needs root, Docker or podman to build the images, and these programs:
  Debian       containerd runc containernetworking-plugins nftables iproute2 openssl
  conda-forge  see PACKAGES; they are installed with micromamba unless they are on the PATH
"""

import glob
import os
import shutil
import signal
import subprocess
import sys
import tempfile

from . import containers
from .process import run, temporary_directory
from .scenario import ROOT, Skip
from .wait import eventually

INSIDE = "TESSERA_KUBERNETES_DIRECTORY"  # inside, this variable names the directory
IMAGE = "localhost/tessera:test"
PAUSE_IMAGE = "localhost/pause:test"
CNI_PLUGINS = "/usr/lib/cni"
# Each entry is one environment under build/peers: the programs, and the packages that have them.
PACKAGES = [
    (["helm"], ["kubernetes-helm=4.2"]),
    (
        ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet", "kubectl", "etcd", "coredns"],
        ["kubernetes-server=1.34", "kubernetes-node=1.34", "kubernetes-client=1.34", "etcd", "coredns"],
    ),
]
_PREFIX = "tessera-kubernetes-"


def _find_programs() -> None:
    """Puts the programs on the PATH, or skips the test."""
    if os.getuid() != 0:
        raise Skip("the Kubernetes needs root")
    missing = [name for name in ("containerd", "ctr", "runc", "nft", "ip", "openssl", f"{CNI_PLUGINS}/ptp") if not shutil.which(name)]
    if missing:
        raise Skip(f"{', '.join(missing)} not found; run conf/install-packages containers kubernetes")
    for programs, packages in PACKAGES:
        directory = os.path.join(ROOT, "build/peers", packages[0])
        if not os.path.isdir(directory):
            if all(map(shutil.which, programs)):
                continue
            if not shutil.which("micromamba"):
                raise Skip(f"neither micromamba nor all of {', '.join(programs)} are installed")
            run(["micromamba", "create", "-y", "-q", "-p", directory, "-c", "conda-forge", *packages], timeout_s=1800)
        os.environ["PATH"] = f"{directory}/bin:{os.environ['PATH']}"


def _save_images(directory: str, server: str, image: str | None) -> None:
    """There is no registry, so the node imports its images from files."""
    engine = containers.engine
    engine.require()
    context = temporary_directory()
    with open(os.path.join(context, "Dockerfile"), "w") as file:
        file.write(f'FROM {containers.BASE}\nUSER 65535\nENTRYPOINT ["sleep", "infinity"]\n')
    built = {PAUSE_IMAGE: engine.build_from(context, "tessera-pause"), IMAGE: image or engine.image(server)}
    with open(os.path.join(directory, "images"), "w") as index:
        for number, (name, source) in enumerate(built.items()):
            engine("save", "-o", os.path.join(directory, f"image-{number}.tar"), source, timeout_s=600)
            index.write(f"image-{number}.tar {name}\n")
    engine.close()


def mounted_hierarchies() -> dict[str, str]:
    """Maps the controllers of each cgroup hierarchy of version 1 to this process's cgroup in it.

    The kernel also lists hierarchies that only another container has mounted, as systemd does. Those are left out.
    """
    with open("/proc/self/cgroup") as file:
        listed = [line.rstrip("\n").split(":", 2)[1:] for line in file]
    return {controllers: path for controllers, path in listed if controllers and os.path.isdir(mount_point_of(controllers))}


def mount_point_of(controllers: str) -> str:
    return "/sys/fs/cgroup/" + controllers.removeprefix("name=")


def _parent_cgroups() -> list[str]:
    """The cgroups under which the Kubernetes gets its own, one for each hierarchy."""
    if os.path.exists("/sys/fs/cgroup/cgroup.controllers"):
        return ["/sys/fs/cgroup"]  # In version 2, a cgroup with processes cannot pass its controllers on.
    return [mount_point_of(controllers) + path for controllers, path in mounted_hierarchies().items()]


def _create_cgroup(parent: str) -> str:
    path = os.path.join(parent, f"{_PREFIX}{os.getpid()}")
    os.mkdir(path)
    for name in ("cpuset.cpus", "cpuset.mems"):  # A new cpuset of version 1 is empty and accepts no process.
        if os.path.exists(f"{parent}/{name}"):
            with open(f"{parent}/{name}") as source, open(f"{path}/{name}", "w") as target:
                target.write(source.read())
    return path


def _remove_leftovers() -> None:
    """Removes the cgroups and files of this program, and of earlier ones that were killed."""

    def ended(parent: str) -> list[str]:
        paths = {path: path.rpartition("-")[2] for path in glob.glob(os.path.join(parent, _PREFIX + "[0-9]*"))}
        return [path for path, pid in paths.items() if pid == str(os.getpid()) or not os.path.exists(f"/proc/{pid}")]

    def remove_cgroups() -> bool:
        for top in (path for parent in _parent_cgroups() for path in ended(parent)):
            for path, _, _ in os.walk(top, topdown=False):
                os.rmdir(path)
        return True

    eventually(remove_cgroups, 120, "the processes of the Kubernetes have ended", interval_s=0.2)
    for path in ended(tempfile.gettempdir()):
        shutil.rmtree(path)


def run_inside(command: list[str], server: str, image: str | None = None) -> int:
    """Returns the command's exit status. The node has IMAGE: `image`, or else one made of the build that `server` belongs to."""
    _find_programs()
    _remove_leftovers()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the clean-up below runs
    directory = os.path.join(tempfile.gettempdir(), f"{_PREFIX}{os.getpid()}")
    os.mkdir(directory, 0o700)
    try:
        _save_images(directory, server, image)
        cgroups = [_create_cgroup(parent) for parent in _parent_cgroups()]

        def join_cgroups() -> None:
            for path in cgroups:
                with open(f"{path}/cgroup.procs", "w") as file:
                    file.write("0")

        unshare = "setpriv --pdeathsig KILL unshare --net --mount --uts --ipc --cgroup --pid --mount-proc --kill-child".split()
        node = [sys.executable, "-B", "-m", "support.kubernetes_node"]
        environment = {**os.environ, INSIDE: directory, "PYTHONPATH": os.path.join(ROOT, "tests")}
        return subprocess.run([*unshare, *node, *command], env=environment, preexec_fn=join_cgroups).returncode
    finally:
        _remove_leftovers()
