"""Runs `tessera-cluster run`."""

import os
import select
import signal
import subprocess
from pathlib import Path

from .ports import free_port, free_ports_in_a_row
from .process import at_end, temporary_directory
from .resp import Client
from .scenario import contains, equal
from .wait import eventually

DATA = {f"key:{number}": b"%d" % number for number in range(1000)}


class Supervisor:
    def __init__(self, options, **variables):
        self.program = Path(options.server).resolve().with_name("tessera-cluster")
        self.port, self.node_port = free_port(), free_ports_in_a_row(4)
        self.directory, self.log_path = Path(temporary_directory()), Path(temporary_directory(), "log")
        self.variables, self.process, self.password, self.tls = variables, None, None, None
        self.prefix, self.user = [], "default"
        at_end(self.kill)

    def start(self, *arguments):
        command = [self.program, "run", "--port", self.port, "--node-port", self.node_port, "--data", self.directory, *arguments]
        with self.log_path.open("w") as log:
            self.process = subprocess.Popen(
                [*self.prefix, "setpriv", "--pdeathsig", "KILL", *map(str, command)],
                env=os.environ | self.variables,
                stdout=log,
                stderr=log,
            )
        return self

    def log(self):
        return self.log_path.read_text()

    def wait_for(self, text, count=1):
        eventually(lambda: self.log().count(text) >= count or self.process.poll() is not None, 240, f"the log has '{text}'")
        equal(self.process.poll(), None, self.log())

    def wait_for_shape(self, nodes):
        self.wait_for("The cluster has its shape")
        self.wait_for("Accepting connections on the shared proxy-port", nodes)
        equal(sorted(path.name for path in self.directory.iterdir() if path.is_dir()), [f"node-{n + 1}" for n in range(nodes)])

    def connect(self, node=None):
        """Connects as soon as the port is open."""
        port = self.node_port + node - 1 if node else self.port
        client = eventually(lambda: Client(port, timeout_s=120, tls=self.tls), 120, "the port is open", interval_s=0.005)
        if self.password:
            client.ok("AUTH", self.user, self.password)
        return client

    def ends_with(self, exit_code, text=""):
        equal(self.process.wait(120), exit_code, self.log())
        contains(self.log().rpartition("tessera-cluster run: ")[2], text)

    def stop(self, number=signal.SIGTERM):
        self.process.send_signal(number)
        self.ends_with(0)

    def kill(self):
        """Kills the nodes too, as the end of a container does."""
        if self.process is None or self.process.poll() is not None:
            return
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split()
        nodes = [os.pidfd_open(int(pid)) for pid in children]
        for node in nodes:
            signal.pidfd_send_signal(node, signal.SIGKILL)
        for node in nodes:
            ended = select.poll()
            ended.register(node)
            ended.poll()
            os.close(node)
        self.process.kill()
        self.process.wait()
        print(self.log()[-6000:])


def write_data(client):
    equal(set(client.pipeline(["SET", *pair] for pair in DATA.items())), {b"OK"})


def check_data(client):
    equal(client.pipeline(["GET", key] for key in DATA), list(DATA.values()))
