"""Unchanged Sidekiq, Celery, RQ and django-redis work through proxy-port while the cluster grows and loses a primary.

Each program in applications/ submits a job for every number on its input, and writes "accepted N" or "failed N". The job writes "done N".
"""

import base64
import contextlib
import json
import os
import re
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
CONCURRENT_POPS = {"Sidekiq": 2, "Celery": 1}  # RQ pops only the IDs of its jobs
# The producer and the worker.
PROGRAMS = {
    "Sidekiq": ["ruby with_sidekiq.rb", "sidekiq -r ./with_sidekiq.rb -c 2 -q default -q mail -q images"],
    "Celery": [f"{PYTHON} with_celery.py", f"{PYTHON} -m celery -q -A with_celery worker --pool threads -c 2 -Q default,mail,images"],
    "RQ": [f"{PYTHON} with_rq.py", f"{PYTHON} -m rq.cli worker --quiet default mail images"],
    "django-redis": [f"{PYTHON} with_django.py"],
}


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
        self.environment = {**os.environ, "REDIS_URL": url, "RQ_REDIS_URL": url}
        self.processes = [self.launch(command) for command in PROGRAMS[name]]
        self.pause_s, self.is_supervised = 0.15, False

    def launch(self, command):
        with self.log.open("a") as log:
            arguments, folder = ["setpriv", "--pdeathsig", "KILL", *command.split()], Path(__file__).with_suffix("")
            return subprocess.Popen(arguments, cwd=folder, env=self.environment, stdin=subprocess.PIPE, stdout=log, stderr=log, bufsize=0)

    def work(self):
        sent = 0
        while not self.stopping.wait(self.pause_s):
            # A worker that falls behind would never come to its last queue.
            if sent - len(self.jobs("done") | self.jobs("failed")) < BACKLOG * (1 + self.lost_replies()):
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

    def lost_replies(self):
        """How often the worker has reported that it does not know the result of a write."""
        return len(re.findall(r"^(?!failed ).*\b(UNCOMMITTED|APPLIED) ", self.log.read_text(), re.MULTILINE))

    def stored_jobs(self, client):
        """The jobs that a worker has taken, and that the program keeps until it has finished them."""
        if self.name == "Celery":
            return {str(json.loads(base64.b64decode(json.loads(entry)[0]["body"]))[0][0]) for entry in client.ok("HVALS", "unacked")}
        if self.name == "RQ":
            descriptions = client.pipeline([("HGET", key, "description") for key in client.ok("KEYS", "rq:job:*")])
            return set(re.findall(r"(\d+)\)", str(descriptions)))
        return set()

    def has_accounted_for(self, jobs, client):
        """Each job is done, unless its worker has got an error. As on one server, a pop whose reply is lost takes its job with it."""
        missing = jobs - self.jobs("done")
        if missing and self.lost_replies():
            missing -= self.stored_jobs(client)
        return len(missing) <= min(self.lost_replies(), CONCURRENT_POPS.get(self.name, 0))

    def wait_until(self, condition, what):
        def holds():
            assert not self.error, self.error
            if self.is_supervised and self.processes[-1].poll() is not None and self.lost_replies():
                self.processes[-1] = self.launch(PROGRAMS[self.name][-1])
            for process in self.processes:
                assert process.poll() is None, f"{process.args} has ended with {process.returncode}"
            return condition()

        eventually(holds, 120, f"{self.name} {what}")

    def goes_on(self, client):
        goal = len(self.jobs("done")) + 5
        self.wait_until(lambda: len(self.jobs("done")) >= goal, "does jobs")
        accepted = self.jobs("accepted")
        self.wait_until(lambda: self.has_accounted_for(accepted, client), "accounts for all accepted jobs")


@pytest.mark.release
def test_no_job_is_lost(options):
    cluster = ShapedCluster(options.server, 3, 1, cluster_node_timeout=4000, target_sync_replicas=-1, min_sync_replicas=0)
    entry = cluster.add(proxy_port=free_port())
    for _ in range(7):
        cluster.add()
    cluster.wait_for("done")
    client = connect(entry)
    with contextlib.ExitStack() as stack:
        applications = [stack.enter_context(Application(name, f"redis://127.0.0.1:{entry.options['proxy-port']}")) for name in PROGRAMS]

        def all_go_on():
            try:
                for application in applications:
                    application.goes_on(client)
            except AssertionError:
                print_queues_and_clients(entry)
                raise

        all_go_on()
        entry.call("CONFIG", "SET", "cluster-shards", 4)
        cluster.wait_for("done", shape=(4, 1))
        all_go_on()
        assert not any(application.jobs("failed") or application.lost_replies() for application in applications)

        # The workers now get jobs as fast as they can do them.
        for application in applications:
            application.pause_s, application.is_supervised = 0.005, True
        all_go_on()
        primary_with_successor(cluster, entry).kill()
        for application in applications:
            application.pause_s = 0.15
        eventually(lambda: client("MSET", *range(200)) == b"OK", 120, "all shards accept writes again")
        all_go_on()
