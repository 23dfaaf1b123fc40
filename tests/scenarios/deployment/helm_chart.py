"""The Helm chart lints, renders, and refuses bad values, and the server accepts what it renders. helm_on_kubernetes.py does the rest.

It uses the helm that $TESSERA_HELM names, or else the one on the PATH.
"""

import contextlib
import hashlib
import json
import os
import re
import shutil
import signal
import subprocess
import textwrap

import pytest

from support.helm_release import CHART, merged
from support.kubernetes_api import api_with
from support.process import run, temporary_directory
from support.scenario import contains, equal
from support.wait import eventually

HELM = os.environ.get("TESSERA_HELM") or shutil.which("helm")
pytestmark = [pytest.mark.extended, pytest.mark.skipif(not HELM, reason="TESSERA_HELM is not set, and helm is not installed")]

ODD_PASSWORD = "a \"b\" 'c' \\d $(e) #f ü"
COMMON = {
    "auth": {"aclUsers": {"reader": {"permissions": "~* +@read", "password": "one"}, "other": {"permissions": "+ping"}}, "usersExistingSecret": "users"},
    "tls": {"enabled": True, "existingSecret": "certificates"},
    "backup": {"enabled": True, "existingClaim": "backups"},
    "metrics": {name: {"enabled": True} for name in ("serviceMonitor", "prometheusRule", "dashboard")},
    "networkPolicy": {"enabled": True, "allowExternal": False, "clientsFrom": [{"ipBlock": {"cidr": "10.0.0.0/8"}}],
                      "metricsFrom": [{"podSelector": {}}]},
    "extraConfig": "maxmemory 50mb\nappendonly yes",
    "imagePullSecrets": [{"name": "registry"}], "nodeSelector": {"disk": "ssd"}, "tolerations": [{"operator": "Exists"}],
    "affinity": {"podAntiAffinity": {}}, "priorityClassName": "high", "serviceAccountName": "own",
    "commonLabels": {"team": "a"}, "podLabels": {"b": "c"}, "podAnnotations": {"d": "e"}, "extraEnv": [{"name": "TZ", "value": "UTC"}],
    "extraVolumes": [{"name": "more", "emptyDir": {}}], "extraVolumeMounts": [{"name": "more", "mountPath": "/more"}],
}  # fmt: skip
SYNCHRONOUS = {"synchronousReplication": {"enabled": True}}
EVERYTHING = {
    "standalone": {**COMMON, "persistence": {"existingClaim": "data"}, "service": {"type": "NodePort", "nodePort": 30079}},
    "replication": {**COMMON, **SYNCHRONOUS, "architecture": "replication"},
    "cluster": {**COMMON, **SYNCHRONOUS, "architecture": "cluster", "externalAccess": {"enabled": True}},
}


def helm(*arguments, values, **options):
    return run([HELM, *arguments, CHART, "-f", "-"], input=json.dumps(values), **options)


def render(values, *flags):
    """The text of each object, by (kind, name)."""
    texts = helm("template", "tessera", "--namespace", "space", *flags, values=values).split("\n---\n")
    return {re.search(r"^kind: (\w+)\nmetadata:\n  name: (\S+)", text, re.M).groups(): text for text in texts if "\nkind: " in text}


def labels_in(text):
    return set(re.findall(r'app\.kubernetes\.io/(\w+): "?(\w+)', text))


def test_each_architecture_lints_and_has_its_objects(options):
    common = {
        "ConfigMap tessera", "ConfigMap tessera-dashboard", "CronJob tessera-backup", "CronJob tessera-restore", "NetworkPolicy tessera",
        "Pod tessera-test", "PrometheusRule tessera", "Secret tessera", "Secret tessera-nodes", "Service tessera", "Service tessera-nodes",
        "ServiceMonitor tessera", "StatefulSet tessera",
    }  # fmt: skip
    services = {
        "standalone": [],
        "replication": ["replicas", "sentinel", "shape-1x3", "pod-0", "pod-1", "pod-2"],
        "cluster": ["shape-3x2", *(f"{kind}-{n}" for kind in ("pod", "external") for n in range(6))],
    }
    for architecture, values in EVERYTHING.items():
        helm("lint", "--strict", values={"architecture": architecture})
        helm("lint", "--strict", values=values)
        objects = render(values)
        own = {f"Service tessera-{name}" for name in services[architecture]} | ({"PodDisruptionBudget tessera"} if services[architecture] else set())
        equal(sorted(map(" ".join, objects)), sorted(common | own))
        assert 'job="tessera"' not in objects["PrometheusRule", "tessera"]
        contains(objects["PrometheusRule", "tessera"], 'job="tessera-nodes",namespace="space"')
        # Every port but the bus is open to clients or to Prometheus. The first rule admits the release's own pods to all.
        policy = objects["NetworkPolicy", "tessera"].partition("ingress:")[2]
        ports = set(re.findall(r"containerPort: (\d+)", objects["StatefulSet", "tessera"]))
        equal(ports - set(re.findall(r"port: (\d+)", policy)), {"16379"} & ports)
        for pod in (objects["CronJob", "tessera-backup"].partition("template:")[2], objects["Pod", "tessera-test"]):
            assert labels_in(policy) and labels_in(policy) <= labels_in(pod)


def test_scaling_restarts_no_pod_but_other_changes_do(options):
    def pod(**changes):
        values = merged({"architecture": "cluster", "auth": {"password": "one", "nodesExistingSecret": "nodes"}}, changes)
        return render(values)["StatefulSet", "tessera"].partition("\n  template:")[2]

    before = pod()
    equal(pod(cluster={"shards": 5, "replicasPerShard": 2}), before)
    assert before not in (pod(auth={"password": "two"}), pod(extraConfig="hz 20"))


def test_bad_values_are_refused_with_the_reason(options):
    for values, reason in [
        ({"architecture": "sentinel"}, "architecture"),
        ({"replica": {"replicaCount": 3}}, "replica"),
        ({"architecture": "replication", "replicaCount": 2}, "replicaCount"),
        ({"architecture": "cluster", "cluster": {"shards": 1}}, "at least 3 pods"),
        (SYNCHRONOUS, "needs a replica"),
        ({"tls": {"enabled": True}}, "needs tls.existingSecret"),
        ({"backup": {"enabled": True}}, "needs backup.existingClaim"),
        ({"auth": {"aclUsers": {"open": {"permissions": "+@all"}}}}, "needs a password"),
        ({"architecture": "cluster", "externalAccess": {"enabled": True, "type": "LoadBalancer"}}, "each of the 6 pods"),
        ({"extraConfig": "hz 20\n  DIR /tmp"}, "cannot set DIR"),
        ({"extraConfig": "user default on nopass +@all"}, "cannot define the users"),
        ({"extraConfig": 'rename-command CONFIG ""'}, "cannot rename"),
        ({"image": {"tag": 20261226}}, "tag"),
        (merged(EVERYTHING["cluster"], {"networkPolicy": {"clientsFrom": []}}), "ipBlock"),
        ({"extraConfig": "hz 20\nbind 127.0.0.1 -::1"}, 'cannot have "bind 127.0.0.1 -::1"'),
        ({"extraConfig": "metrics-bind 10.0.0.0"}, "cannot have"),
        ({"extraConfig": "appendonly no"}, "cannot switch appendonly off"),
    ]:
        contains(helm("template", values=values, check=False).partition("Error: ")[2], reason)


def test_values_for_particular_platforms(options):
    cluster = EVERYTHING["cluster"]
    objects = render(cluster)
    contains(objects["StatefulSet", "tessera"], "terminationGracePeriodSeconds: 3600\n")
    contains(objects["PodDisruptionBudget", "tessera"], "unhealthyPodEvictionPolicy: AlwaysAllow")
    contains(render({"architecture": "cluster", "persistence": {"enabled": False}})["PodDisruptionBudget", "tessera"], "IfHealthyBudget")
    render({"extraConfig": "bind 0.0.0.0\nmetrics-bind * -::*"})

    def ids(objects):
        return set(re.findall(r"(?:runAsUser|runAsGroup|fsGroup): (\d+)", "".join(objects.values())))

    openshift = ("--api-versions", "security.openshift.io/v1")
    equal((ids(objects), ids(render(cluster, *openshift)), ids(render({**cluster, "adaptToOpenShift": "always"}))), ({"999"}, set(), set()))
    equal(ids(render({"podSecurityContext": {"runAsUser": 1000700}}, *openshift)), {"1000700"})
    equal(ids(render({"adaptToOpenShift": "never"}, *openshift)), {"999"})

    changes = {"externalAccess": {"minServices": 10}, "backup": {"timeZone": "Europe/Dublin"}, "jobAnnotations": {"mesh": "none"}, "jobLabels": {"a": "b"}}
    objects = render(merged(cluster, changes))
    equal({name for _, name in objects if "external" in name}, {f"tessera-external-{n}" for n in range(10)})
    contains(objects["CronJob", "tessera-backup"], 'timeZone: "Europe/Dublin"')
    for pod in (("CronJob", "tessera-backup"), ("CronJob", "tessera-restore"), ("Pod", "tessera-test")):
        contains(objects[pod], "mesh: none")
        contains(objects[pod], " a: b")


def test_an_installation_needs_a_pod_for_each_claim_with_data(options):
    def install(shards, claims, recorded=None, **values):
        objects = [{"kind": "PersistentVolumeClaim", "metadata": {"name": f"data-{name}"}} for name in claims]
        if recorded:
            owner = {"labels": {"app.kubernetes.io/managed-by": "Helm"}, "annotations": {"meta.helm.sh/release-name": "tessera", "meta.helm.sh/release-namespace": "space"}}
            objects.append({"kind": "ConfigMap", "metadata": {"name": "tessera-volumes", **owner}, "data": {"pods": recorded}})
        with api_with(objects, "space") as kubeconfig:
            flags = ["--namespace", "space", "--kubeconfig", kubeconfig, "--dry-run=server", "--disable-openapi-validation"]
            return helm("template", "tessera", *flags, values={"architecture": "cluster", "cluster": {"shards": shards}, **values}, check=False)

    ten = [f"tessera-{n}" for n in range(10)]
    for output in (install(3, ten), install(3, ten, recorded="10")):
        contains(output, "have data for 10 pods, but this one would have 6")
    for output in (install(5, ten), install(3, ten, skipUpgradeChecks=True), install(3, ["tessera-b-9"]), install(3, [], recorded="10")):
        contains(output, "kind: StatefulSet")
    # Four of the pods were drained before the release was uninstalled.
    contains(install(3, ten, recorded="6"), 'pods: "6"')


def launch_pod(command, values, variables):
    """Runs the rendered start script in a temporary directory, with `command` in place of the server."""
    root = temporary_directory()
    text = render(values)["ConfigMap", "tessera"].replace("/etc/tessera", root).replace("/run/tessera/", f"{root}/run-").replace("/data", root)
    text = text.replace("exec tessera-server", f"exec {command}").replace("follow_shape &", "true")
    for name, content in re.findall(r"^  (\S+): \|-?\n((?:    .*\n| *\n)*)", text + "\n", re.M):
        with open(os.path.join(root, name), "w") as file:
            file.write(textwrap.dedent(content))
    pod = {"RELEASE": "tessera", "DOMAIN": "space.svc", "POD_NAME": "tessera-1", "MACHINE": "machine", "ZONE": "", "NODE_SECRET": "nodes"}
    pod["DEFAULT_PERMISSIONS"] = "~* &* +@all"
    environment = {"PATH": os.environ["PATH"], "ARCHITECTURE": values.get("architecture", "standalone"), **pod, **variables}
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    return subprocess.Popen(["bash", f"{root}/start.sh"], env=environment, text=True, start_new_session=True, **pipes)


def output_of_pod(command, values, variables):
    pod = launch_pod(command, values, variables)
    output, errors = pod.communicate(timeout=120)
    return output.rstrip("\n") if pod.returncode == 0 else f"failed: {errors}"


def start_pod(server, values, variables, option):
    """The server prints one option instead of starting."""
    return output_of_pod(f"{server} --print-option {option}", values, variables)


def test_the_server_accepts_the_configuration(options):
    passwords = {"REDISCLI_AUTH": ODD_PASSWORD, "PREVIOUS_SECRET": "old", "ACL_USER_0": "reader ~* +@read", "ACL_SECRET_0": "one"}
    outside = {"EXTERNAL_ADDRESSES": "", "MACHINE_ADDRESS": "127.0.0.1", "FIRST_NODE_PORT": "30000"}
    equal(start_pod(options.server, EVERYTHING["standalone"], passwords, "requirepass"), ODD_PASSWORD)
    members = " ".join(f"tessera-{n}.tessera-nodes.space.svc:6379" for n in range(3))
    equal(start_pod(options.server, EVERYTHING["replication"], passwords, "failover-group-members"), members)
    equal(start_pod(options.server, EVERYTHING["cluster"], outside, "cluster-announce-client-port"), "30001")
    for has_volumes, replaces in ((True, "no"), (False, "yes")):
        values = {"architecture": "cluster", "persistence": {"enabled": has_volumes}}
        equal(start_pod(options.server, values, {}, "cluster-replace-lost-shards"), replaces)
    contains(start_pod(options.server, {}, {"REDISCLI_AUTH": ""}, "port"), "failed: chart: the password of the default user is empty")


def test_pods_announce_their_addresses(options):
    cluster = merged(EVERYTHING["cluster"], {"externalAccess": {"addresses": [f"fd00::{n}" for n in range(6)]}})
    pod = {"EXTERNAL_ADDRESSES": "", "MACHINE_ADDRESS": "fd00::9", "POD_IP": "fd01::1"}
    contains(render(cluster)["StatefulSet", "tessera"], "{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}")
    for option, value in {"cluster-announce-client-ipv6": "fd00::9", "cluster-announce-ip": "fd01::1", "replica-announce-ip": "fd01::1"}.items():
        equal(start_pod(options.server, cluster, pod, option), value)


def test_passwords_work_with_and_without_their_line_break(options):
    secrets = {"REDISCLI_AUTH": "new\n", "PREVIOUS_SECRET": "old\r\n", "ACL_USER_0": "reader +@read", "ACL_SECRET_0": "one\n"}
    users = {line.split()[1]: set(re.findall(r"#(\w+)", line)) for line in output_of_pod("grep ^user", {}, secrets).splitlines()}
    for user, passwords in {"default": ("new", "new\n", "old", "old\r\n"), "reader": ("one", "one\n"), "tessera-node": ("nodes",)}.items():
        equal(users[user], {hashlib.sha256(password.encode()).hexdigest() for password in passwords}, user)


def test_a_server_that_ignores_sigterm_is_killed(options):
    def exit_code(handler):
        pod = launch_pod(f"""bash -c 'trap "{handler}" TERM; echo ready; while sleep 0.1; do :; done'""", {}, {"STOP_TIMEOUT": "2"})
        try:
            equal(pod.stdout.readline(), "ready\n")
            with open(f"/proc/{pod.pid}/status") as status:
                eventually(lambda: status.seek(0) or int(re.search(r"SigCgt:\s*(\w+)", status.read())[1], 16) >> (signal.SIGTERM - 1) & 1, 10)
            pod.terminate()
            return pod.wait(20)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(pod.pid, signal.SIGKILL)

    equal((exit_code("exit 0"), exit_code("exit 3"), exit_code(":")), (0, 3, 128 + signal.SIGKILL))


# Stands in for DNS, the server and the clock. $WANTED is the shape; DNS has $CACHED for the first 30 seconds, and fails until $DNS_FROM.
_SURROUNDINGS = """
sleep() { SECONDS=$((SECONDS + $1)); ((SECONDS < 200)) || { echo still waiting; exit; }; }
getent() {
  local shape=$WANTED
  ((SECONDS >= 30)) || shape=${CACHED:-$WANTED}
  ((SECONDS >= ${DNS_FROM:-0})) || return 2
  [[ ! $2 =~ -pod-([0-9]+) ]] || { ((BASH_REMATCH[1] < $(pods_in "$shape"))) && echo "10.0.0.1 tessera-shape-$shape.space.svc"; }
}
call() { case "$2 $3" in "cluster drain") echo DRAINED ;; "info keyspace") echo "$KEYSPACE" ;; esac; }
tessera-health() { :; }
"""


def stop_pod(keyspace="db0:keys=1", **variables):
    """The last line that the preStop hook of a cluster's fourth pod logs. The pod has just started."""
    root = temporary_directory()
    with open(f"{CHART}/scripts/common.sh") as common, open(f"{CHART}/scripts/stop.sh") as stop:
        script = stop.read().replace(". /etc/tessera/common.sh", common.read() + _SURROUNDINGS).replace("exec >/proc/1/fd/1", ":")
    script = script.replace("/run/tessera/tessera.conf", root).replace("/data", root)
    pod = {"RELEASE": "tessera", "DOMAIN": "space.svc", "POD_NAME": "tessera-3", "ARCHITECTURE": "cluster", "NODE_SECRET": "nodes"}
    return run(["env", f"KEYSPACE={keyspace}", *map("=".join, {**pod, **variables}.items()), "bash", "-c", script]).strip().rpartition("\n")[2]


def test_a_pod_that_may_be_leaving_does_not_stop_with_its_keys(options):
    equal(stop_pod(WANTED="4x1"), "")
    equal(stop_pod(WANTED="3x1"), "chart: this pod is drained")
    equal(stop_pod(WANTED="3x1", CACHED="4x1"), "chart: this pod is drained")
    equal(stop_pod(WANTED="3x1", DNS_FROM="110"), "chart: this pod is drained")
    equal(stop_pod(WANTED="3x1", DNS_FROM="110", keyspace=""), "chart: stopping anyway")
