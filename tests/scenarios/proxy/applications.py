"""Unchanged Sidekiq, Celery, RQ and django-redis work through proxy-port while the cluster grows and loses a primary.

Each program in applications/ submits a job for every number on its input, and writes "accepted N" or "failed N". The job writes "done N".
"""

import contextlib
import os
import re
import signal
import subprocess
from pathlib import Path

import pytest

from support.background import Background
from support.in_sync import wait_for_in_sync
from support.ports import free_port
from support.process import temporary_directory
from support.proxy_port import connect
from support.resp import ReplyError
from support.shaped_cluster import ShapedCluster
from support.wait import eventually

PYTHON = "/usr/bin/python3 -B"  # the one that has Debian's packages
BACKLOG = 4
# The producer and the worker.
PROGRAMS = {
    "Sidekiq": ["ruby with_sidekiq.rb", "sidekiq -r ./with_sidekiq.rb -c 2 -q default -q mail -q images"],
    "Celery": [f"{PYTHON} with_celery.py", f"{PYTHON} -m celery -q -A with_celery worker --pool threads -c 2 -Q default,mail,images"],
    "RQ": [f"{PYTHON} with_rq.py", f"{PYTHON} -m rq.cli worker --quiet default mail images"],
    "django-redis": [f"{PYTHON} with_django.py"],
}


def is_in_state(pid, state):
    return f") {state} " in Path(f"/proc/{pid}/stat").read_text()


def wait_for_earlier_requests(entry):
    """DBSIZE waits for the running transactions. The reply to a write on every shard follows the replies that wait for a replica."""
    with connect(entry) as client:
        eventually(lambda: isinstance(client("DBSIZE"), int), 120, "the running transactions end")
        eventually(lambda: client("MSET", *range(200)) == b"OK", 120, "all shards confirm a write")


def primary_with_successor(cluster, entry):
    primary = next(server for server in cluster.primaries() if server is not entry)
    wait_for_in_sync(primary, [server for server in cluster.servers if server.info("replication").get("master_port") == str(primary.port)])
    return primary


def print_queues_and_clients(entry):
    """Shows whether a job is still queued, and whether its worker is polling."""
    with contextlib.suppress(OSError, ReplyError), connect(entry) as client:
        print({name: value for name, value in client.info().items() if name.startswith("proxy_")})
        print(client.ok("CLIENT", "LIST").decode())
        print({queue: client("LLEN", queue) for queue in client.ok("KEYS", "*") if client("TYPE", queue) == b"list"})


class Application(Background):
    def __init__(self, name, url):
        super().__init__()
        self.name, self.log = name, Path(temporary_directory(), "output")
        environment = {**os.environ, "REDIS_URL": url, "RQ_REDIS_URL": url}
        # The programs get their own session. A process group with a stopped worker receives SIGHUP and SIGCONT when its shell exits.
        with self.log.open("a") as log:
            self.processes = [
                subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command.split()], cwd=Path(__file__).with_suffix(""), env=environment,
                                 stdin=subprocess.PIPE, stdout=log, stderr=log, bufsize=0, start_new_session=True)
                for command in PROGRAMS[name]
            ]  # fmt: skip

    def work(self):
        sent = 0
        while not self.stopping.wait(0.15):
            # A worker that falls behind would never come to its last queue.
            if sent - len(self.jobs("done") | self.jobs("failed")) < BACKLOG:
                self.processes[0].stdin.write(b"%d\n" % sent)
                sent += 1

    def __exit__(self, *unused):
        self.end()
        for process in self.processes:
            process.kill()
            process.wait()
        print(f"--- {self.name}, with these jobs not done:", *sorted(self.jobs("accepted") - self.jobs("done")))
        print(*(line for line in self.log.read_text().splitlines() if not re.search(r"^$|^accepted|^done|jid=", line)), sep="\n")

    def jobs(self, state):
        return set(re.findall(rf"^{state} (\d+)", self.log.read_text(), re.MULTILINE))

    @contextlib.contextmanager
    def with_waiting_jobs(self):
        """The worker sends nothing meanwhile. It may exit if one of its own writes gets UNCOMMITTED, as when a single server crashes."""
        for worker in self.processes[1:]:
            worker.send_signal(signal.SIGSTOP)
            self.wait_until(lambda: is_in_state(worker.pid, "T"), "stops")  # it may be in fork()
            self.wait_until(lambda: len(self.jobs("accepted") - self.jobs("done")) >= BACKLOG, "has jobs that wait")
            children = Path(f"/proc/{worker.pid}/task/{worker.pid}/children")
            for child in children.read_text().split() if children.exists() else []:  # RQ runs each job in one
                eventually(lambda: is_in_state(child, "Z"), 120, "the running job ends")
        yield
        for worker in self.processes[1:]:
            worker.send_signal(signal.SIGCONT)

    def wait_until(self, condition, what):
        def holds():
            assert not self.error, self.error
            for process in self.processes:
                assert process.poll() is None, f"{process.args} has ended with {process.returncode}"
            return condition()

        eventually(holds, 120, f"{self.name} {what}")

    def goes_on(self):
        goal = len(self.jobs("accepted")) + 5
        self.wait_until(lambda: len(self.jobs("accepted")) >= goal, "accepts jobs")
        accepted = self.jobs("accepted")
        self.wait_until(lambda: accepted <= self.jobs("done"), "does all accepted jobs")


@pytest.mark.extended
def test_no_job_is_lost(options):
    cluster = ShapedCluster(options.server, 3, 1, cluster_node_timeout=4000, target_sync_replicas=-1, min_sync_replicas=0)
    entry = cluster.add(proxy_port=free_port())
    for _ in range(7):
        cluster.add()
    cluster.wait_for("done")
    with contextlib.ExitStack() as stack:
        applications = [stack.enter_context(Application(name, f"redis://127.0.0.1:{entry.options['proxy-port']}")) for name in PROGRAMS]

        def all_go_on():
            try:
                for application in applications:
                    application.goes_on()
            except AssertionError:
                print_queues_and_clients(entry)
                raise

        all_go_on()
        entry.call("CONFIG", "SET", "cluster-shards", 4)
        cluster.wait_for("done", shape=(4, 1))
        all_go_on()
        assert not any(application.jobs("failed") for application in applications)
        with contextlib.ExitStack() as waiting:
            for application in applications:
                waiting.enter_context(application.with_waiting_jobs())
            wait_for_earlier_requests(entry)
            primary_with_successor(cluster, entry).kill()
            eventually(lambda: "lost its link" in entry.log(), 60, "the entry node notices")
        all_go_on()
