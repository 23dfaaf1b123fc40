"""A real S3 server on loopback, which is SeaweedFS, and a remote of rclone that needs no server."""

import json
import os
import shutil
import subprocess

from .ports import free_port
from .process import at_end, run, temporary_directory
from .scenario import Skip, program_from
from .wait import eventually

ACCESS_KEY, SECRET_KEY = "tests", "secret-of-the-tests"


def start_s3(monkeypatch):
    """With the bucket `backups`. It sets the variables for s3://, and those of the rclone remote `store`."""
    program, directory = program_from("TESSERA_SEAWEEDFS"), temporary_directory()
    identity = {"name": "tests", "credentials": [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}], "actions": ["Admin"]}
    with open(f"{directory}/s3.json", "w") as file:
        json.dump({"identities": [identity]}, file)
    ports = {f"{part}.{kind}": free_port() for part in ("master", "volume", "filer", "s3") for kind in ("port", "port.grpc")}
    command = [program, "-logtostderr", "server", "-ip=127.0.0.1", "-dir=.", "-master.peers=none", "-master.telemetry=false"]
    command += ["-volume.max=100", "-volume.minFreeSpace=0", "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0"]
    command += [f"-{name}={port}" for name, port in ports.items()] + [
        f"-{part}.localSocket={directory}/{part}.sock" for part in ("filer", "s3")
    ]
    with open(f"{directory}/log", "w") as log:
        server = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], cwd=directory, stdout=log, stderr=log)
    at_end(lambda: (server.kill(), server.wait()))

    endpoint = f"http://127.0.0.1:{ports['s3.port']}"
    isolate_rclone(monkeypatch, endpoint)
    remote = {"TYPE": "s3", "PROVIDER": "Other", "ENDPOINT": endpoint, "ACCESS_KEY_ID": ACCESS_KEY, "SECRET_ACCESS_KEY": SECRET_KEY}
    for name, value in remote.items():
        monkeypatch.setenv(f"RCLONE_CONFIG_STORE_{name}", value)
    probe = ["rclone", "copy", "--retries=1", "--low-level-retries=1", f"{directory}/s3.json", "store:backups/probe"]
    eventually(lambda: subprocess.run(probe, capture_output=True).returncode == 0, 180, "the S3 server stores a file", interval_s=1)


def use_local_remote(monkeypatch):
    """rclone then knows only the remote `disk`, whose paths are those of this machine."""
    if not shutil.which("rclone"):
        raise Skip("rclone is not installed")
    isolate_rclone(monkeypatch)
    monkeypatch.setenv("RCLONE_CONFIG_DISK_TYPE", "local")


def isolate_rclone(monkeypatch, endpoint=None):
    """Keeps it from the configuration and the credentials of this machine, and from other hosts."""
    for name in [name for name in os.environ if name.startswith(("AWS_", "RCLONE_"))]:
        monkeypatch.delenv(name)
    variables = {
        "RCLONE_CONFIG": "/dev/null",
        "AWS_ENDPOINT_URL": endpoint or f"http://127.0.0.1:{free_port()}",
        "AWS_EC2_METADATA_DISABLED": "true",
    }
    variables.update(AWS_ACCESS_KEY_ID=ACCESS_KEY, AWS_SECRET_ACCESS_KEY=SECRET_KEY, TMPDIR=temporary_directory())
    for name, value in variables.items():
        monkeypatch.setenv(name, value)


def objects_in(folder):
    return sorted(run(["rclone", "lsf", "--quiet", "--recursive", "--files-only", f"store:backups/{folder}"]).split())
