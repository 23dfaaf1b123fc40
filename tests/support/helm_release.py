"""A release of the Helm chart on the Kubernetes of kubernetes.py, the faults that it can suffer, and a client that writes to it."""

import base64
import glob
import itertools
import json
import os
import signal
import sys
import time

from .kubernetes import IMAGE
from .process import run
from .resp import Client, Error, ReplyError
from .router import NotServed, Router, Unknown
from .scenario import ROOT, equal
from .slots import key_slot
from .wait import eventually
from .writer import Writer

CHART = os.path.join(ROOT, "conf/helm/tessera")


def merged(values, changes):
    return {**values, **{k: merged(values.get(k, {}), v) if isinstance(v, dict) else v for k, v in changes.items()}}


class Release:
    """A release named tessera, in a new namespace that enforces the Pod Security Standard "restricted".

    With `beside`, it is a further release in that one's namespace, and has the given name.

    Its clients use `password`, and the ssl.SSLContext `tls`. After a failure, the pods' logs are printed.
    """

    def __init__(self, name, beside=None):
        self.beside = beside
        if beside:
            self.name, self.full_name, self.namespace = name, f"{name}-tessera", beside.namespace
        else:
            self.name, self.full_name, self.namespace = "tessera", "tessera", f"{name}-{os.urandom(2).hex()}"
            run(["kubectl", "create", "namespace", self.namespace])
            run(["kubectl", "label", "namespace", self.namespace, "pod-security.kubernetes.io/enforce=restricted"])
        self.servers = f"app.kubernetes.io/instance={self.name},app.kubernetes.io/component=server"
        repository, tag = IMAGE.split(":")
        # The request is also the pod's weight in the CPU scheduler. With much less, a server stalls for seconds on a busy machine.
        resources = {"requests": {"cpu": "50m", "memory": "64Mi"}, "limits": {"memory": "256Mi"}}
        self.values = {"image": {"repository": repository, "tag": tag}, "resources": resources}
        self.password = self.tls = None
        self.installed = False

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        if failure:
            print(self.kubectl("get", "pods", "-o", "wide", check=False), file=sys.stderr)
            for pod in self.get("pods")["items"]:
                name = pod["metadata"]["name"]
                print(f"--- {name} ---\n{self.kubectl('logs', '--tail=60', name, check=False)}", file=sys.stderr)
        self.uninstall(check=False)
        if not self.beside:
            run(["kubectl", "delete", "namespace", self.namespace, "--wait=false"])

    def kubectl(self, *arguments, **options):
        return run(["kubectl", "-n", self.namespace, *arguments], **{"timeout_s": 900, **options})

    def get(self, *what):
        return json.loads(self.kubectl("get", *what, "-o", "json"))

    def apply(self, kind, name, **fields):
        self.kubectl("apply", "-f", "-", input=json.dumps({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}))

    def host(self, name):
        return f"{name}.{self.namespace}.svc.cluster.local"

    def wait_until_ready(self):
        """The StatefulSet has exactly its wanted pods, and they are up to date and ready."""

        def ready():
            found = self.get("statefulset", self.full_name)
            counts = {found["status"].get(field) for field in ("replicas", "readyReplicas", "updatedReplicas")}
            return found["status"].get("observedGeneration") == found["metadata"]["generation"] and counts == {found["spec"]["replicas"]}

        eventually(ready, 900, "all pods are ready", interval_s=3)

    def helm(self, verb, *arguments, **options):
        return run(["helm", verb, self.name, *arguments, "-n", self.namespace], **{"timeout_s": 1000, **options})

    def start_upgrade(self, *flags, chart=CHART, **changes):
        values = merged(self.values, changes)
        if self.installed:
            notes = self.helm("upgrade", chart, "--reset-then-reuse-values", *flags, "-f", "-", input=json.dumps(changes))
        else:
            notes = self.helm("install", chart, *flags, "-f", "-", input=json.dumps(values))
        self.values, self.installed = values, True
        return notes

    def uninstall(self, **options):
        self.helm("uninstall", **options)
        self.installed = False

    def upgrade(self, *flags, **changes):
        """Installs or upgrades, waits for the pods, and returns the notes."""
        notes = self.start_upgrade(*flags, **changes)
        self.wait_until_ready()
        return notes

    def refusal(self, **changes):
        try:
            self.start_upgrade(**changes)
        except AssertionError as error:
            return str(error)
        raise AssertionError(f"the upgrade to {changes} was accepted")

    def stored_password(self):
        return base64.b64decode(self.get("secret", self.full_name)["data"]["password"]).decode()

    def connect(self, host, port=6379, login=None):
        client = Client(port, host=host, timeout_s=10, connect_timeout_s=2, tls=self.tls)
        if login or self.password:
            client.ok("AUTH", *(login or [self.password]))
        return client

    def service(self, name="tessera", **options):
        """kube-proxy refuses connections until it has learnt of a ready pod, which is a moment after the StatefulSet has."""
        return eventually(lambda: self.connect(self.host(name), **options), 30, f"{name} has a pod", ignore=(ConnectionRefusedError,))

    def pods(self):
        return {pod["metadata"]["name"]: pod for pod in self.get("pods", "-l", self.servers)["items"]}

    def pod_ids(self):
        return {name: pod["metadata"]["uid"] for name, pod in self.pods().items()}

    def containers(self):
        """Differs after a pod was replaced or its container has restarted."""
        return {name: (pod["metadata"]["uid"], pod["status"]["containerStatuses"][0]["restartCount"]) for name, pod in self.pods().items()}

    def nodes(self):
        """A connection to each pod, by its name."""
        return {name: self.connect(pod["status"]["podIP"]) for name, pod in self.pods().items()}

    def a_primary(self):
        return next(name for name, node in self.nodes().items() if node.info("replication")["role"] == "master")

    def provide_load_balancer(self, service, address=None):
        """Publishes the Service's address, as a cloud's controller does. kube-proxy then forwards that address."""
        address = address or self.get("service", service)["spec"]["loadBalancerIP"]
        status = {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}}
        self.kubectl("patch", "service", service, "--subresource=status", "--type=merge", "-p", json.dumps(status))

    def wait_until_replaced(self, before):
        """New pods have taken the place of those in `before`, a result of pod_ids(), and all are ready."""

        def replaced():
            now = self.pod_ids()
            return all(now.get(name) not in (None, old) for name, old in before.items())

        eventually(replaced, 300, "new pods have replaced the old ones", interval_s=2)
        self.kubectl("wait", "--for=condition=Ready", "--timeout=600s", *(f"pod/{name}" for name in before))
        self.wait_until_ready()

    def lose_pods(self, names, with_volumes=False):
        """As when their machine fails: the servers stop at once, without a hand-over or a last write to disk."""
        before = self.pod_ids()
        if with_volumes:
            self.kubectl("delete", "pvc", "--wait=false", *(f"data-{name}" for name in names))
        self.freeze(names)
        self.kubectl("delete", "pod", "--grace-period=1", "--wait=false", *names)
        self.wait_until_replaced({name: before[name] for name in names})

    def freeze(self, names):
        servers = [pid for name in names for pid in self._server_processes(name)]
        equal(len(servers), len(names), "server processes")
        for pid in servers:
            os.kill(pid, signal.SIGSTOP)

    def _server_processes(self, pod):
        wanted = {f"POD_NAME={pod}", f"DOMAIN={self.namespace}.svc.cluster.local"}
        for directory in glob.glob("/proc/[0-9]*"):
            try:
                with open(f"{directory}/comm") as name, open(f"{directory}/environ", errors="replace") as environment:
                    if name.read() == "tessera-server\n" and wanted <= set(environment.read().split("\0")):
                        yield int(os.path.basename(directory))
            except OSError:
                pass

    def run_job(self, cronjob):
        """Whether it succeeded, and its log."""
        name = f"{cronjob}-{os.urandom(2).hex()}"
        self.kubectl("create", "job", name, f"--from=cronjob/{self.full_name}-{cronjob}")
        return self.outcome_of_job(name)

    def outcome_of_job(self, name):
        def ended():
            status = self.get("job", name)["status"]
            return status if status.get("succeeded") or status.get("failed") else None

        return "succeeded" in eventually(ended, 300, f"{name} ends", interval_s=2), self.kubectl("logs", f"job/{name}")


class RoutingClient(Router):
    """Connects to the release's Service, or to `entry`, and follows a cluster's redirections. A node is a (host, port)."""

    def __init__(self, release, entry=None):
        super().__init__([entry or (release.host(release.full_name), 6379)])
        self.release = release

    def connect(self, address):
        return self.release.connect(*address)

    def locate(self, host, port):
        return host, port

    def attempt(self, *command):
        """The reply. A failed connection gives an error reply too."""
        try:
            return self.request(key_slot(command[1]), [command])[1]
        except (NotServed, Unknown, ReplyError) as error:
            return getattr(error, "reply", None) or Error(f"CONNECTION {error}".encode())

    def run(self, commands):
        """Repeats each command until it succeeds, and returns the replies."""
        replies = []

        def all_succeeded():
            for command in commands[len(replies) :]:
                reply = self.attempt(*command)
                if isinstance(reply, Error):
                    raise ReplyError(reply)
                replies.append(reply)
            return True

        eventually(all_succeeded, 180, "all commands succeed", interval_s=1, ignore=(ReplyError,))
        return replies


class ReleaseWriter(Writer):
    """Writes a new key about twenty times a second, and remembers which writes were acknowledged."""

    def __init__(self, release, entry=None):
        super().__init__(self._steps(), 0.05)
        self.release, self.entry = release, entry
        self.acknowledged, self.errors = [], []

    def _steps(self):
        client = RoutingClient(self.release, self.entry)
        for number in itertools.count(1):
            reply = client.attempt("SET", f"key:{number}", number)
            if reply == b"OK":
                self.acknowledged.append(number)
                yield 1
            else:
                self.errors.append(reply)
                yield 0

    def missing(self, numbers):
        values = RoutingClient(self.release, self.entry).run([("GET", f"key:{number}") for number in numbers])
        return [number for number, value in zip(numbers, values) if value != b"%d" % number]

    def check(self, step):
        """Writes go on, and no acknowledged one is lost."""
        self.wait_for_writes(40, 180)
        numbers = list(self.acknowledged)
        equal(self.missing(numbers), [], f"{step}: lost writes")
        report = (
            f"{len(numbers)} writes so far, none lost; in this step {len(self.errors)} failed, longest pause {self.gap_ms() / 1000:.1f} s"
        )
        print(f"  {time.strftime('%X')} {step}: {report}", flush=True)
        self.errors = []
        self.mark()
