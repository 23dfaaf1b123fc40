"""The server accepts the configuration in conf/kubernetes, and the manifests fit each other; and on demand the whole in a real
Kubernetes: with TESSERA_KUBERNETES=1, where kubectl reaches one (kind, minikube ...) whose machines have the image `tessera`."""

import json
import os
import re
import shutil
import subprocess
import time
from hashlib import sha256

import pytest

from support.certificates import Authority
from support.http import get
from support.ports import free_port
from support.process import Server, run, temporary_directory
from support.resp import ReplyError
from support.scenario import ROOT, Skip, contains, equal
from support.wait import eventually

FOLDER = os.path.join(ROOT, "conf/kubernetes")


def test_a_pod_starts_with_the_configuration(options):
    """As the StatefulSet starts it; only the places are others."""
    metrics = free_port()
    server = Server(
        options.server, config_file=os.path.join(FOLDER, "tessera.conf"), cluster_announce_hostname="tessera-0.tessera-nodes",
        metrics_port=metrics, cluster_seeds="tessera-nodes.invalid",
    ).start()  # fmt: skip
    equal(server.call("CONFIG", "GET", "appendonly"), [b"appendonly", b"yes"])
    equal(server.call("CONFIG", "GET", "cluster-announce-hostname")[1], b"tessera-0.tessera-nodes")
    equal(get(metrics, "/healthz")[0], 200, "alive")
    equal(get(metrics, "/readyz")[0], 503, "no slots are served yet")
    server.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    eventually(lambda: get(metrics, "/readyz")[0] == 200, 30, "ready")


@pytest.mark.extended
def test_the_manifests_fit_each_other(options):
    if not shutil.which("kubectl"):
        raise Skip("no kubectl on this machine")
    try:
        import yaml
    except ImportError:
        raise Skip("no YAML library for Python on this machine")
    objects = [o for o in yaml.safe_load_all(run(["kubectl", "kustomize", FOLDER])) if o]
    by_kind = {}
    for item in objects:
        by_kind.setdefault(item["kind"], []).append(item)
    equal(sorted(by_kind), ["ConfigMap", "Job", "PodDisruptionBudget", "Service", "StatefulSet"])
    nodes, job = by_kind["StatefulSet"][0], by_kind["Job"][0]
    pod = nodes["spec"]["template"]
    labels = pod["metadata"]["labels"]
    container = pod["spec"]["containers"][0]
    # The configuration: mounted from the map, where the command line looks for it.
    volumes = {volume["name"]: volume for volume in pod["spec"]["volumes"]}
    mounts = {mount["mountPath"]: mount["name"] for mount in container["volumeMounts"]}
    folder, file = os.path.split(container["args"][0])
    configuration = by_kind["ConfigMap"][0]
    equal(volumes[mounts[folder]]["configMap"]["name"], configuration["metadata"]["name"])
    contains(configuration["data"][file], "cluster-enabled yes")
    equal(nodes["spec"]["volumeClaimTemplates"][0]["metadata"]["name"], mounts["/data"])
    # Names: of the pods, in the job, the seeds, and the services' selectors.
    service = nodes["spec"]["serviceName"]
    contains(configuration["data"][file], f"cluster-seeds {service}\n")
    pods = [f"{nodes['metadata']['name']}-{n}.{service}:6379" for n in range(nodes["spec"]["replicas"])]
    equal([word for word in job["spec"]["template"]["spec"]["containers"][0]["args"] if ":" in word], pods)
    for selector in [s["spec"]["selector"] for s in by_kind["Service"]] + [
        o["spec"]["selector"]["matchLabels"] for o in (nodes, by_kind["PodDisruptionBudget"][0])
    ]:
        equal(selector.items() <= labels.items(), True, f"{selector} selects the nodes")
        equal(selector.items() <= job["spec"]["template"]["metadata"]["labels"].items(), False, f"{selector} leaves the job out")
    # Ports: those that probes and services name, and the one that the configuration opens for them.
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    for probe in ("livenessProbe", "readinessProbe"):
        contains(configuration["data"][file], f"metrics-port {ports[container[probe]['httpGet']['port']]}\n")
    for each in by_kind["Service"]:
        for port in each["spec"]["ports"]:
            equal(ports[port["targetPort"]], port["port"])
    # A pod that ends serves until Services know, waits for a replica that can take over, and then has time for a regular end.
    before_stop = container["lifecycle"]["preStop"]["exec"]["command"][-1]
    waits = [int(seconds) for seconds in re.findall(r"(?:sleep|timeout) (\d+)", before_stop)]
    equal(waits[0] >= 3, True, "it goes on serving")
    equal(pod["spec"]["terminationGracePeriodSeconds"] >= sum(waits) + 30, True, "the end is not cut short")
    # With certificates: the same, and all who speak to nodes have them.
    encrypted = [o for o in yaml.safe_load_all(run(["kubectl", "kustomize", f"{FOLDER}-tls"])) if o]
    equal(len(encrypted), len(objects))
    equal(run(["kubectl", "kustomize", f"{FOLDER}-tls"]).count("mountPath: /certificates"), 2)
    equal(re.findall(r"\b999\b", run(["kubectl", "kustomize", f"{FOLDER}-openshift"])), [], "fixed IDs on OpenShift")
    equal(container["args"][container["args"].index("--cluster-announce-ip") + 1], "$(POD_IP)")
    equal(by_kind["PodDisruptionBudget"][0]["spec"]["unhealthyPodEvictionPolicy"], "AlwaysAllow")


@pytest.mark.release
def test_a_node_waits_for_who_can_take_over(options):
    """What preStop asks."""

    def spare(server):
        done = subprocess.run(
            [os.path.join(ROOT, "conf/tessera-health"), "spare"], stdout=subprocess.PIPE, text=True,
            env={**os.environ, "TESSERA_HOST": server.host, "TESSERA_PORT": str(server.port)},
        )  # fmt: skip
        return done.returncode, done.stdout.strip()

    primary, replica = (Server(options.server, cluster_enabled="yes", cluster_node_timeout=1000).start() for _ in range(2))
    primary.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    equal(spare(primary), (0, "there is no replica that could take over"))
    replica.call("CLUSTER", "MEET", primary.host, primary.port)
    myself = primary.call("CLUSTER", "MYID")
    eventually(lambda: replica.call("CLUSTER", "REPLICATE", myself) == b"OK", 30, "it is known", ignore=(OSError, ReplyError))
    eventually(lambda: spare(primary) == (0, "a replica can take over"), 30, "the replica is in sync")
    equal(spare(replica), (0, "serves no slots"))
    replica.kill()
    eventually(lambda: spare(primary) == (1, "no replica can take over yet"), 30, "the replica is waited for")


# Writes through the service and records the acknowledged writes until it is stopped. Then it checks them all.
_CLIENT = """
i=0; touch /tmp/acknowledged
while [ ! -e /tmp/stop ]; do
  [ "$(redis-cli -c -h tessera SET key:$i $i 2>&1)" = OK ] && echo $i >>/tmp/acknowledged
  i=$((i + 1))
done
while read i; do [ "$(redis-cli -c -h tessera GET key:$i)" = $i ] || echo lost $i; done </tmp/acknowledged
echo found $(wc -l </tmp/acknowledged)
"""


class Pods:
    """Six nodes in a namespace of their own, of which nothing stays."""

    NODES = ("-l", "app.kubernetes.io/component=node")

    def __enter__(self):
        if not os.environ.get("TESSERA_KUBERNETES"):
            raise Skip("TESSERA_KUBERNETES is not set")
        self.namespace = f"tessera-test-{os.getpid()}-{time.monotonic_ns()}"
        run(["kubectl", "create", "namespace", self.namespace])
        return self

    def __exit__(self, *_):
        run(["kubectl", "delete", "namespace", self.namespace, "--timeout=120s"], timeout_s=150, check=False)

    def kubectl(self, *arguments, **others):
        return run(["kubectl", "--namespace", self.namespace, *arguments], timeout_s=400, **others)

    def wait_until_ready(self, what):
        begin = time.monotonic()
        eventually(lambda: self.kubectl("get", "pods", *self.NODES, "--no-headers").count(" 1/1 ") == 6, 300, what, interval_s=0.5)
        print(f"  {what} after {time.monotonic() - begin:.1f} s", flush=True)

    def evict(self, pod):
        """What a drain asks for; returns the answer."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod, "namespace": self.namespace}}
        path = f"/api/v1/namespaces/{self.namespace}/pods/{pod}/eviction"
        return self.kubectl("create", "--raw", path, "-f", "-", input=json.dumps(eviction), check=False)


@pytest.mark.long_only  # helm_on_kubernetes.py runs it
def test_six_pods_in_a_real_kubernetes(options):
    with Pods() as pods:
        kubectl = pods.kubectl
        kubectl("apply", "-k", FOLDER)
        pods.wait_until_ready("six nodes are ready")
        kubectl(
            "run",
            "client",
            "--image=tessera",
            "--image-pull-policy=IfNotPresent",
            "--restart=Never",
            "--command",
            "--",
            "sh",
            "-c",
            _CLIENT,
        )
        kubectl("wait", "--for=condition=ready", "pod/client", "--timeout=60s")

        kubectl("rollout", "restart", "statefulset/tessera")
        kubectl("rollout", "status", "statefulset/tessera", "--timeout=300s")
        kubectl("exec", "client", "--", "touch", "/tmp/stop")
        eventually(lambda: "found" in kubectl("logs", "client"), 300, "the client has looked for its keys", interval_s=1)
        log = kubectl("logs", "client")
        print(f"  each restarted in turn under writes: {log.strip()[-200:]}")
        equal("lost" in log, False, "every write that was acknowledged is there")

        def key_counts():
            # Not by the pod's name: DNS may return its old address for 30 seconds after a restart.
            text = kubectl("exec", "tessera-0", "--", "redis-cli", "--cluster", "call", "127.0.0.1:6379", "dbsize")
            return sorted(int(line.rsplit(" ", 1)[-1]) for line in text.splitlines() if ":6379: " in line)

        keys = key_counts()
        equal([count > 0 for count in keys], [True] * 6, "nodes that have keys")
        kubectl("delete", "pods", *pods.NODES, "--grace-period=0", "--force")
        pods.wait_until_ready("all killed at once: they are ready again")
        equal(key_counts(), keys, "with their keys")


@pytest.mark.long_only  # helm_on_kubernetes.py runs it
def test_pods_with_users_of_their_own(options):
    """`default` is off, nodes and probes have the rights that the manual gives them; a drain takes one pod at a time."""
    folder = shutil.copytree(FOLDER, os.path.join(temporary_directory(), "kubernetes"))
    with open(os.path.join(ROOT, "docs/guides/users.md")) as manual, open(os.path.join(folder, "tessera.conf"), "a") as configuration:
        users = dict.fromkeys(re.findall(r"^ *(user (?:default|admin|node) .*\n)", manual.read(), re.M))  # it lists them twice
        password = re.search(r"user node .*>(\S+)", "".join(users))[1]
        configuration.writelines(re.sub(r">(\S+)", lambda word: "#" + sha256(word[1].encode()).hexdigest(), line) for line in users)
    with Pods() as pods:
        pods.kubectl("create", "secret", "generic", "tessera", "--from-literal=user=node", f"--from-literal=password={password}")
        pods.kubectl("apply", "-k", folder)
        pods.wait_until_ready("six nodes are ready")
        contains(pods.kubectl("exec", "tessera-0", "--", "redis-cli", "get", "k"), "NOAUTH")
        contains(pods.evict("tessera-0"), "Success")
        contains(pods.evict("tessera-1"), "disruption budget")
        eventually(lambda: "Success" in pods.evict("tessera-1"), 300, "the next one may go", interval_s=1)
        pods.kubectl("wait", "--for=delete", "pod/tessera-1", "--timeout=120s")
        pods.wait_until_ready("both gone in turn: all are ready again")


@pytest.mark.long_only  # helm_on_kubernetes.py runs it
def test_pods_with_certificates(options):
    with Pods() as pods:
        authority = Authority()
        files = dict(zip(("tls.crt", "tls.key", "ca.crt"), (*authority.issue("tessera"), authority.certificate)))
        pods.kubectl("create", "secret", "generic", "tessera-certificates", *(f"--from-file={name}={path}" for name, path in files.items()))
        pods.kubectl("apply", "-k", f"{FOLDER}-tls")
        pods.wait_until_ready("six nodes are ready")
        tls = "--tls --cacert /certificates/ca.crt --cert /certificates/tls.crt --key /certificates/tls.key".split()
        equal(pods.kubectl("exec", "tessera-0", "--", "redis-cli", *tls, "-c", "-h", "tessera", "set", "k", "v"), "OK\n")
        assert "PONG" not in pods.kubectl("exec", "tessera-0", "--", "redis-cli", "ping", check=False)
