#!/usr/bin/env python3
"""The Helm chart lints, renders, and refuses bad values, and the server accepts what it renders. helm_on_kubernetes.py does the rest.

It uses the helm that $TESSERA_HELM names, or else the one on the PATH.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import textwrap

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../.."))
from support.helm_release import CHART, merged
from support.process import run, temporary_directory
from support.scenario import case, contains, equal, main

HELM = os.environ.get("TESSERA_HELM") or shutil.which("helm")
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


def render(values):
    """The text of each object, by (kind, name)."""
    texts = helm("template", "tessera", "--namespace", "space", values=values).split("\n---\n")
    return {re.search(r"^kind: (\w+)\nmetadata:\n  name: (\S+)", text, re.M).groups(): text for text in texts if "\nkind: " in text}


def labels_in(text):
    return set(re.findall(r'app\.kubernetes\.io/(\w+): "?(\w+)', text))


@case
def each_architecture_lints_and_has_its_objects(options):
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


@case
def scaling_restarts_no_pod_but_other_changes_do(options):
    def pod(**changes):
        values = merged({"architecture": "cluster", "auth": {"password": "one", "nodesExistingSecret": "nodes"}}, changes)
        return render(values)["StatefulSet", "tessera"].partition("\n  template:")[2]

    before = pod()
    equal(pod(cluster={"shards": 5, "replicasPerShard": 2}), before)
    assert before not in (pod(auth={"password": "two"}), pod(extraConfig="hz 20"))


@case
def bad_values_are_refused_with_the_reason(options):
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
        ({"extraConfig": "appendonly no"}, "cannot switch appendonly off"),
    ]:
        contains(helm("template", values=values, check=False).partition("Error: ")[2], reason)


def start_pod(server, values, variables, option):
    """Runs the rendered start script in a temporary directory. The server prints one option instead of starting."""
    root = temporary_directory()
    text = render(values)["ConfigMap", "tessera"].replace("/etc/tessera", root).replace("/run/tessera/", f"{root}/run-").replace("/data", root)
    text = text.replace("exec tessera-server", f"exec {server} --print-option {option}").replace("follow_shape &", "true")
    for name, content in re.findall(r"^  (\S+): \|-?\n((?:    .*\n| *\n)*)", text + "\n", re.M):
        with open(os.path.join(root, name), "w") as file:
            file.write(textwrap.dedent(content))
    pod = {"RELEASE": "tessera", "DOMAIN": "space.svc", "POD_NAME": "tessera-1", "MACHINE": "machine", "ZONE": "", "NODE_SECRET": "nodes"}
    pod["DEFAULT_PERMISSIONS"] = "~* &* +@all"
    environment = {"PATH": os.environ["PATH"], "ARCHITECTURE": values.get("architecture", "standalone"), **pod, **variables}
    done = subprocess.run(["bash", f"{root}/start.sh"], env=environment, capture_output=True, text=True, timeout=120)
    return done.stdout.rstrip("\n") if done.returncode == 0 else f"failed: {done.stderr}"


@case
def the_server_accepts_the_configuration(options):
    passwords = {"REDISCLI_AUTH": ODD_PASSWORD, "PREVIOUS_SECRET": "old", "ACL_USER_0": "reader ~* +@read", "ACL_SECRET_0": "one"}
    outside = {"EXTERNAL_ADDRESSES": "", "MACHINE_ADDRESS": "127.0.0.1", "FIRST_NODE_PORT": "30000"}
    equal(start_pod(options.server, EVERYTHING["standalone"], passwords, "requirepass"), ODD_PASSWORD)
    members = " ".join(f"tessera-{n}.tessera-nodes.space.svc:6379" for n in range(3))
    equal(start_pod(options.server, EVERYTHING["replication"], passwords, "failover-group-members"), members)
    equal(start_pod(options.server, EVERYTHING["cluster"], outside, "cluster-announce-client-port"), "30001")
    contains(start_pod(options.server, {}, {"REDISCLI_AUTH": ""}, "port"), "failed: chart: the password of the default user is empty")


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


@case
def a_pod_that_may_be_leaving_does_not_stop_with_its_keys(options):
    equal(stop_pod(WANTED="4x1"), "")
    equal(stop_pod(WANTED="3x1"), "chart: this pod is drained")
    equal(stop_pod(WANTED="3x1", CACHED="4x1"), "chart: this pod is drained")
    equal(stop_pod(WANTED="3x1", DNS_FROM="110"), "chart: this pod is drained")
    equal(stop_pod(WANTED="3x1", DNS_FROM="110", keyspace=""), "chart: stopping anyway")


if __name__ == "__main__":
    if not HELM:
        print("skipped: helm is not installed, and TESSERA_HELM does not name it")
        sys.exit(77)
    main()
