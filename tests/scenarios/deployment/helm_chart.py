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
import time

import pytest

from support import http
from support.certificates import Authority
from support.copies import covered_now
from support.helm_release import CHART, merged
from support.kubernetes_api import api_with
from support.manual import workplace
from support.ports import free_port
from support.process import Server, at_end, run, temporary_directory
from support.resp import Client, ReplyError
from support.scenario import ROOT, contains, equal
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
    return {
        re.search(r"^kind: (\w+)\nmetadata:\n  name: (\S+?)(?:-[0-9a-f]{8})?$", text, re.M).groups(): text
        for text in texts
        if "\nkind: " in text
    }


def labels_in(text):
    return set(re.findall(r'app\.kubernetes\.io/(\w+): "?(\w+)', text))


def test_each_architecture_lints_and_has_its_objects():
    common = {
        "ConfigMap tessera", "ConfigMap tessera-dashboard", "CronJob tessera-backup", "CronJob tessera-restore", "NetworkPolicy tessera",
        "Pod tessera-test", "PrometheusRule tessera", "Secret tessera", "Secret tessera-nodes", "Service tessera", "Service tessera-nodes",
        "ServiceMonitor tessera", "StatefulSet tessera", "ConfigMap tessera-check", "Job tessera-check",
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
        own = {f"Service tessera-{name}" for name in services[architecture]} | (
            {"PodDisruptionBudget tessera"} if services[architecture] else set()
        )
        equal(sorted(map(" ".join, objects)), sorted(common | own))
        assert 'job="tessera"' not in objects["PrometheusRule", "tessera"]
        contains(objects["PrometheusRule", "tessera"], 'job="tessera-nodes",namespace="space"')
        # Every port but the bus is open to clients or to Prometheus. The first rule admits the release's own pods to all.
        policy = objects["NetworkPolicy", "tessera"].partition("ingress:")[2]
        ports = set(re.findall(r"containerPort: (\d+)", objects["StatefulSet", "tessera"]))
        equal(ports - set(re.findall(r"port: (\d+)", policy)), {"16379"} & ports)
        for pod in (objects["CronJob", "tessera-backup"].partition("template:")[2], objects["Pod", "tessera-test"]):
            assert labels_in(policy) and labels_in(policy) <= labels_in(pod)


@pytest.mark.release
def test_the_commands_of_the_copy_and_of_the_continuous_backup_work(options):
    """It runs them as they are rendered, but with local addresses and paths."""
    yaml = pytest.importorskip("yaml")
    source, target, ports = Server(options.server).start(), Server(options.server).start(), [free_port(), free_port()]
    source.call("MSET", "a:1", 1, "b:1", 1)
    source.call("CONFIG", "SET", "requirepass", "old")
    target.call("ACL", "SETUSER", "tessera-node", "on", ">tessera-nodes", "~*", "+@all")
    copy = {
        "from": f"redis://{source.address}",
        "existingSecret": "old",
        "psyncCommand": "psync",
        "extraArguments": ["--match", "a:*", "--db", 0],
    }
    copy["extraArguments"] += ["--force", "--overwrite", "--psync-command", "PSYNC", "--watch=1"]
    values = merged(COMMON, {"backup": {"follow": {"enabled": True}}, "copy": copy})
    helm("lint", "--strict", values=values)
    contains(render(values)["Job", "tessera-copy"], '"--to-tls","--to-cacert","/certificates/ca.crt"')
    values = merged(values, {"tls": {"enabled": False}})
    objects = render(values)
    equal(["--force" in objects[name] for name in (("Job", "tessera-copy"), ("CronJob", "tessera-cutover"))], [True, False])

    def start(text, port=None):
        spec = yaml.safe_load(text)["spec"]
        pod = (spec["jobTemplate"]["spec"] if "jobTemplate" in spec else spec)["template"]
        selector = yaml.safe_load(objects["Service", "tessera-followers"])["spec"]["selector"]
        equal(selector.items() <= pod["metadata"]["labels"].items(), port is not None, "Prometheus finds the pod")
        (container,) = pod["spec"]["containers"]
        equal({mount["name"] for mount in container["volumeMounts"]}, {volume["name"] for volume in pod["spec"]["volumes"]})
        command = [word.replace("tessera.space.svc.cluster.local:6379", target.address).replace("/backup/", "").replace(":9121", f"127.0.0.1:{port}")
                   for word in container["command"]]  # fmt: skip
        passwords = {variable["name"]: variable["valueFrom"]["secretKeyRef"]["name"] for variable in container["env"]}
        return subprocess.Popen(command, cwd=root, env={"PATH": path, **passwords})

    with workplace(options) as (root, path):
        start(objects["Deployment", "tessera-changes"], ports[0])
        job = start(objects["Job", "tessera-copy"], ports[1])
        for port, name in zip(ports, ("backup", "copy")):
            eventually(lambda: http.value(http.metrics(port), f"tessera_{name}_complete"), 60, f"the {name} is complete")
            for series in re.findall(rf"tessera_{name}_\w+", objects["PrometheusRule", "tessera"]):
                http.value(http.metrics(port), series)
        equal((start(objects["CronJob", "tessera-cutover"]).wait(120), job.wait(60)), (0, 0))
        until = covered_now(options, f"{root}/tessera-changes")
        target.call("FLUSHALL")
        equal(start(render(merged(values, {"backup": {"restore": {"until": until}}}))["CronJob", "tessera-restore"]).wait(120), 0)
    equal(target.call("KEYS", "*"), [b"a:1"])


def test_backups_accept_a_new_source_on_request_or_without_volumes():
    common = merged(COMMON, {"backup": {"follow": {"enabled": True}}})
    for values in ({}, {"backup": {"acceptNewSource": True}}, {"persistence": {"enabled": False}}):
        objects = render(merged(common, values))
        for name in (("CronJob", "tessera-backup"), ("Deployment", "tessera-changes")):
            equal("--accept-new-source" in objects[name], bool(values), f"{name} with {values}")


@pytest.mark.release
def test_backups_in_an_object_store_need_no_claim(options):
    yaml = pytest.importorskip("yaml")
    server = Server(options.server).start()
    server.call("ACL", "SETUSER", "tessera-node", "on", ">secret", "~*", "+@all")
    server.call("SET", "key", 1)
    backup = {"existingClaim": "", "objectStore": "rclone:store:bucket/", "existingSecret": "store", "follow": {"enabled": True}}
    objects = render(merged(COMMON, {"backup": backup, "tls": {"enabled": False}}))
    contains(objects["Deployment", "tessera-changes"], '"rclone:store:bucket/tessera-changes"')
    with workplace(options) as (root, path):
        for task in ("backup", "restore"):
            pod = yaml.safe_load(objects["CronJob", f"tessera-{task}"])["spec"]["jobTemplate"]["spec"]["template"]["spec"]
            (container,) = pod["containers"]
            equal((container["envFrom"], [volume["name"] for volume in pod["volumes"]]), ([{"secretRef": {"name": "store"}}], ["tmp"]))
            command = [word.replace("tessera.space.svc.cluster.local:6379", server.address) for word in container["command"]]
            variables = {"PATH": path, "TMPDIR": root, "HOME": root, "REDISCLI_AUTH": "secret", "RCLONE_CONFIG_STORE_TYPE": "local"}
            subprocess.run(command, cwd=root, env=variables, check=True)
            equal(server.call("DEL", "key"), 1)


def test_the_proxy_service_leads_to_proxy_port():
    values = merged(EVERYTHING["cluster"], {"cluster": {"proxy": True}})
    helm("lint", "--strict", values=values)
    objects = render(values)
    (port,) = re.findall(r"proxy-port (\d+)", objects["ConfigMap", "tessera"])
    (name,) = re.findall(r"targetPort: (\w+)", objects["Service", "tessera-proxy"])
    contains(objects["StatefulSet", "tessera"], f"name: {name}, containerPort: {port}")
    contains(objects["NetworkPolicy", "tessera"], f"port: {port}")
    for without in (render(EVERYTHING["cluster"]), render({"architecture": "replication", "cluster": {"proxy": True}})):
        assert ("Service", "tessera-proxy") not in without and "proxy-port" not in without["ConfigMap", "tessera"]


def test_hash_prefixes_reach_the_configuration():
    objects = render({"architecture": "cluster", "cluster": {"hashPrefixes": ["wp:", "bull:*:"]}})
    contains(objects["ConfigMap", "tessera"], "cluster-hash-prefixes bull:*: wp:\n")
    contains(objects["StatefulSet", "tessera"], 'tessera/hash-prefixes: "bull:*: wp:"')


def test_only_changes_that_a_pod_cannot_apply_restart_it():
    def pod(**changes):
        values = merged(
            {"architecture": "cluster", "auth": {"password": "one", "nodesExistingSecret": "nodes", "usersExistingSecret": "users"}},
            changes,
        )
        return render(values)["StatefulSet", "tessera"].partition("\n  template:")[2]

    before = pod()
    equal(pod(cluster={"shards": 5, "replicasPerShard": 2}), before)
    equal(pod(auth={**COMMON["auth"], "password": "two", "previousPassword": "one", "permissions": "+ping"}), before)
    equal(pod(extraConfig="# comment\n\n HZ 20\nuser more on", nodeTimeoutMilliseconds=9000, **SYNCHRONOUS), before)
    for line in (" Databases 4", "tls-protocols TLSv1.3", "include /more/*.conf", 'rename-command KEYS ""'):
        assert pod(extraConfig=line) != before, line
    assert pod(auth={"enabled": False}) != before
    without_acl = 'rename-command ACL ""\n'
    changes = ({}, {"auth": {"password": "two"}}, {"auth": {"permissions": "+ping"}}, {"extraConfig": without_acl + "hz 20"})
    equal(len({pod(**{"extraConfig": without_acl, **change}) for change in changes}), len(changes))


def test_pods_can_apply_every_option_that_does_not_restart_them(options):
    """A failure for a new option means that tessera.restartOptions lacks it."""
    server = Server(options.server).start()
    with open(os.path.join(ROOT, "docs/reference/options.md")) as file:
        text = file.read()
    names = {
        *re.findall(r"^\| `([-\w]+)` \|", text, re.M),
        *re.findall(r"Alias: `(.*?)`", text),
        *(row[1].decode() for row in server.call("CONFIG", "INFO", "*")),
    }
    with open(f"{CHART}/templates/_configuration.tpl") as file:
        restart = "|".join(re.findall(r'^\{\{- \$\w+ := "(.*\|.*)" -\}\}$', file.read(), re.M))
    values = {name: server.call("CONFIG", "GET", name) for name in names if not re.fullmatch(restart, name)}
    assert len(values) > 200
    replies = {name: server.call("CONFIG", "SET", *pair) for name, pair in values.items() if pair}
    equal({name: reply for name, reply in replies.items() if reply != b"OK"}, {})


def test_tiering_gets_a_scratch_volume_that_is_larger_than_its_file():
    yaml = pytest.importorskip("yaml")
    assert "tiering" not in render({})["StatefulSet", "tessera"]
    claim = {"accessModes": ["ReadWriteOnce"], "storageClassName": "ssd", "resources": {"requests": {"storage": "1Ti"}}}
    for values, volume, max_size in [
        ({"size": "10Gi"}, {"emptyDir": {"sizeLimit": "10Gi"}}, "9216mb"),
        (
            {"size": "1Ti", "volume": "ephemeral", "storageClass": "ssd"},
            {"ephemeral": {"volumeClaimTemplate": {"spec": claim}}},
            "943718mb",
        ),
    ]:
        objects = render({"tiering": {"enabled": True, **values}})
        pod = yaml.safe_load(objects["StatefulSet", "tessera"])["spec"]["template"]["spec"]
        assert {"name": "tiering", **volume} in pod["volumes"]
        assert {"name": "tiering", "mountPath": "/tiering"} in pod["containers"][0]["volumeMounts"]
        files = yaml.safe_load(objects["ConfigMap", "tessera"])["data"]
        contains(files["tessera.conf"], f"tiering-dir /tiering\ntiering-max-size {max_size}\n")
        equal(re.findall("tiering.*", files["run-time-options"]), ["tiering-max-size"])


def test_bad_values_are_refused_with_the_reason():
    for values, reason in [
        ({"architecture": "sentinel"}, "architecture"),
        ({"replica": {"replicaCount": 3}}, "replica"),
        ({"architecture": "replication", "replicaCount": 2}, "replicaCount"),
        ({"architecture": "cluster", "cluster": {"shards": 1}}, "at least 3 pods"),
        ({"architecture": "cluster", "cluster": {"hashPrefixes": ["bull:*"]}}, "hashPrefixes"),
        (SYNCHRONOUS, "needs a replica"),
        ({"tls": {"enabled": True}}, "needs tls.existingSecret"),
        ({"backup": {"enabled": True}}, "needs backup.existingClaim"),
        ({"auth": {"aclUsers": {"open": {"permissions": "+@all"}}}}, "needs a password"),
        ({"architecture": "cluster", "externalAccess": {"enabled": True, "type": "LoadBalancer"}}, "each of the 6 pods"),
        ({"extraConfig": "hz 20\n  DIR /tmp"}, "cannot set DIR"),
        ({"extraConfig": "user default on nopass +@all"}, "cannot define the users"),
        ({"extraConfig": 'rename-command CONFIG ""'}, "cannot rename"),
        ({"tiering": {"enabled": True, "size": "60gb"}}, "size"),
        ({"tiering": {"enabled": True, "storageClass": "ssd"}}, "needs tiering.volume=ephemeral"),
        ({"tiering": {"enabled": True}, "extraConfig": "tiering-dir /more"}, "cannot set tiering-dir"),
        ({"image": {"tag": 20261226}}, "tag"),
        (merged(EVERYTHING["cluster"], {"networkPolicy": {"clientsFrom": []}}), "ipBlock"),
        ({"extraConfig": "hz 20\nbind 127.0.0.1 -::1"}, 'cannot have "bind 127.0.0.1 -::1"'),
        ({"extraConfig": "metrics-tls yes"}, "cannot have"),
        ({"extraConfig": "metrics-bind 10.0.0.0"}, "cannot have"),
        ({"extraConfig": "appendonly no"}, "cannot switch appendonly off"),
    ]:
        contains(helm("template", values=values, check=False).partition("Error: ")[2], reason)


def test_values_for_particular_platforms():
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

    changes = {
        "externalAccess": {"minServices": 10},
        "backup": {"timeZone": "Europe/Dublin"},
        "jobAnnotations": {"mesh": "none"},
        "jobLabels": {"a": "b"},
    }
    objects = render(merged(cluster, changes))
    equal({name for _, name in objects if "external" in name}, {f"tessera-external-{n}" for n in range(10)})
    contains(objects["CronJob", "tessera-backup"], 'timeZone: "Europe/Dublin"')
    for pod in (("CronJob", "tessera-backup"), ("CronJob", "tessera-restore"), ("Job", "tessera-check"), ("Pod", "tessera-test")):
        contains(objects[pod], "mesh: none")
        contains(objects[pod], " a: b")


def test_an_installation_needs_a_pod_for_each_claim_with_data():
    def install(shards, claims, recorded=None, **values):
        objects = [{"kind": "PersistentVolumeClaim", "metadata": {"name": f"data-{name}"}} for name in claims]
        if recorded:
            owner = {
                "labels": {"app.kubernetes.io/managed-by": "Helm"},
                "annotations": {"meta.helm.sh/release-name": "tessera", "meta.helm.sh/release-namespace": "space"},
            }
            objects.append({"kind": "ConfigMap", "metadata": {"name": "tessera-volumes", **owner}, "data": {"pods": recorded}})
        with api_with(objects, "space") as kubeconfig:
            flags = ["--namespace", "space", "--kubeconfig", kubeconfig, "--dry-run=server", "--disable-openapi-validation"]
            return helm(
                "template", "tessera", *flags, values={"architecture": "cluster", "cluster": {"shards": shards}, **values}, check=False
            )

    ten = [f"tessera-{n}" for n in range(10)]
    for output in (install(3, ten), install(3, ten, recorded="10")):
        contains(output, "have data for 10 pods, but this one would have 6")
    for output in (install(5, ten), install(3, ten, skipUpgradeChecks=True), install(3, ["tessera-b-9"]), install(3, [], recorded="10")):
        contains(output, "kind: StatefulSet")
    # Four of the pods were drained before the release was uninstalled.
    contains(install(3, ten, recorded="6"), 'pods: "6"')


class Pod:
    """Runs the rendered scripts in a temporary directory, with `command` in place of the server."""

    def __init__(self, server, command="tessera-server", **variables):
        self.root, self.command, self.port = temporary_directory(), command, free_port()
        for directory in ("bin", "data", "run"):
            os.mkdir(f"{self.root}/{directory}")
        os.symlink(os.path.abspath(server), f"{self.root}/bin/tessera-server")
        self.write("bin/redis-cli", f'#!/bin/sh\nexec {shutil.which("redis-cli")} -p {self.port} "$@"\n')
        os.chmod(f"{self.root}/bin/redis-cli", 0o755)
        pod = {
            "RELEASE": "tessera",
            "DOMAIN": "space.svc",
            "POD_NAME": "tessera-1",
            "MACHINE": "machine",
            "ZONE": "",
            "NODE_SECRET": "nodes",
        }
        self.environment = {"PATH": f"{self.root}/bin:{os.environ['PATH']}", "TESSERA_PORT": str(self.port), **pod, **variables}

    def write(self, name, content):
        path = os.path.join(self.root, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(f"{self.root}/new", "w") as file:
            file.write(content)
        os.replace(f"{self.root}/new", path)

    def mount(self, values, passwords=None):
        """Does the kubelet's part. `passwords` has the files of the Secrets."""
        self.environment["ARCHITECTURE"] = values.get("architecture", "standalone")
        text = render(values)["ConfigMap", "tessera"]
        text = re.sub(r"/(etc|run)/tessera|/(data)", lambda found: f"{self.root}/{found[1] or found[2]}", text)
        text = (
            text.replace("exec tessera-server", f"exec {self.command}")
            .replace("follow_shape &", "true")
            .replace("metrics-port 9121", "bind 127.0.0.1")
        )
        for name, content in {"default/password": "secret", **(passwords or {})}.items():
            self.write(f"etc-secrets/{name}", content)
        # The kubelet replaces all files at once. In this order, users-secret comes before the files that it guards.
        for name, content in sorted(re.findall(r"^  (\S+): \|-?\n((?:    .*\n| *\n)*)", text + "\n", re.M), reverse=True):
            self.write(f"etc/{name}", textwrap.dedent(content))
        return self

    def launch(self, script="start.sh"):
        with open(f"{self.root}/log", "w") as log:
            process = subprocess.Popen(
                ["bash", f"{self.root}/etc/{script}"], env=self.environment, start_new_session=True, stdout=log, stderr=log
            )

        def kill():
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

        at_end(kill)
        return process

    def log(self):
        with open(f"{self.root}/log") as file:
            return file.read()

    def output(self, script="start.sh"):
        failed = self.launch(script).wait(120)
        return ("failed: " if failed else "") + self.log().rstrip("\n")

    def login(self, *login, tls=None):
        client = Client(self.port, tls=tls)
        client.ok("AUTH", *login)
        return client


def start_pod(server, values, variables, option, passwords=None):
    """The server prints one option instead of starting."""
    passwords = {"chart/user-reader": "one", "users/other": "two", **(passwords or {})}
    return Pod(server, f"tessera-server --print-option {option}", **variables).mount(values, passwords).output()


def test_the_server_accepts_the_configuration(options):
    passwords = {"default/password": ODD_PASSWORD, "default/previous-password": "old"}
    outside = {"EXTERNAL_ADDRESSES": "", "MACHINE_ADDRESS": "127.0.0.1", "FIRST_NODE_PORT": "30000"}
    equal(start_pod(options.server, EVERYTHING["standalone"], {}, "requirepass", passwords), ODD_PASSWORD)
    members = " ".join(f"tessera-{n}.tessera-nodes.space.svc:6379" for n in range(3))
    equal(start_pod(options.server, EVERYTHING["replication"], {}, "failover-group-members", passwords), members)
    equal(start_pod(options.server, EVERYTHING["cluster"], outside, "cluster-announce-client-port"), "30001")
    for has_volumes, replaces in ((True, "no"), (False, "yes")):
        values = {"architecture": "cluster", "persistence": {"enabled": has_volumes}}
        equal(start_pod(options.server, values, {}, "cluster-replace-lost-shards"), replaces)
    contains(
        start_pod(options.server, {}, {}, "port", {"default/password": ""}), "failed: chart: the password of the default user is empty"
    )


def test_pods_announce_their_addresses(options):
    cluster = merged(EVERYTHING["cluster"], {"externalAccess": {"addresses": [f"fd00::{n}" for n in range(6)]}})
    pod = {"EXTERNAL_ADDRESSES": "", "MACHINE_ADDRESS": "fd00::9", "POD_IP": "fd01::1"}
    contains(render(cluster)["StatefulSet", "tessera"], "{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}")
    for option, value in {
        "cluster-announce-client-ipv6": "fd00::9",
        "cluster-announce-ip": "fd01::1",
        "replica-announce-ip": "fd01::1",
    }.items():
        equal(start_pod(options.server, cluster, pod, option), value)


def test_passwords_work_with_and_without_their_line_break(options):
    secrets = {"default/password": "new\n", "default/previous-password": "old\r\n", "users/key": "one\n"}
    auth = {"usersExistingSecret": "users", "aclUsers": {"reader": {"permissions": "+@read", "passwordKey": "key"}}}
    lines = Pod(options.server, "grep ^user").mount({"auth": auth}, secrets).output().splitlines()
    users = {line.split()[1]: set(re.findall(r"#(\w+)", line)) for line in lines}
    for user, passwords in {"default": ("new", "new\n", "old", "old\r\n"), "reader": ("one", "one\n"), "tessera-node": ("nodes",)}.items():
        equal(users[user], {hashlib.sha256(password.encode()).hexdigest() for password in passwords}, user)


def users_with(**permissions):
    return {"usersExistingSecret": "users", "aclUsers": {name: {"permissions": rules} for name, rules in permissions.items()}}


@pytest.mark.release
def test_a_running_pod_gets_the_users_and_options_of_a_new_one(options):
    authority = Authority()
    certificate, key = authority.issue("tessera")
    certificates, tls = temporary_directory(), authority.client((certificate, key))
    for name, path in {"tls.crt": certificate, "tls.key": key, "ca.crt": authority.certificate}.items():
        shutil.copy(path, f"{certificates}/{name}")

    def start(*files):
        pod = Pod(options.server, TESSERA_CERTIFICATES=certificates, SENTINEL_NEEDS_AUTH="yes", USERS_SECRET="users").mount(*files)
        pod.launch()
        return pod, eventually(lambda: pod.login("tessera-node", "nodes", tls=tls), 60, "the server starts")

    def state(node):
        reply = node("CONFIG", "GET", "*")
        return node("ACL", "LIST"), {
            name: value for name, value in zip(reply[::2], reply[1::2]) if name not in (b"dir", b"port", b"tls-port")
        }

    # With so little memory, the server refuses writes and MULTI.
    lines = "maxmemory 1\nhz 20\nsave 900 1\nsave 60 5\nclient-output-buffer-limit pubsub 1mb 1mb 1\nlua-time-limit 9\nuser inline on >pass +ping"
    old = {"auth": users_with(gone="+ping", changed="+ping", keyless="+ping"), "extraConfig": lines}
    pod, node = start(old, {"users/gone": "one", "users/changed": "two", "users/keyless": "three"})
    removed = pod.login("gone", "one", tls=tls)

    lines = 'notify-keyspace-events "Ex"\nacl-pubsub-default allchannels\nUSER "more" on ">a b" (+get ~a*)\nbusy-reply-threshold 7'
    auth = {**users_with(changed="~a:*\n+get", added="+@read", keyless="+ping nopass"), "permissions": "~* +@all -flushall"}
    passwords = {
        "default/password": ODD_PASSWORD,
        "default/previous-password": "secret",
        "users/changed": "four",
        "users/added": "five\n",
        "users/keyless": "",
    }
    new = ({"auth": auth, "extraConfig": lines}, passwords)
    wanted = state(start(*new)[1])
    pod.mount(*new)
    # The previous password works throughout.
    eventually(lambda: pod.login("secret", tls=tls) and state(node) == wanted, 60, "the pod applies the change", ignore=())
    pod.login(ODD_PASSWORD, tls=tls)
    with pytest.raises(OSError):
        removed("PING")
    with pytest.raises(ReplyError):
        pod.login("keyless", "three", tls=tls)

    # A change that is invalid in part is applied as far as possible, and taking it back undoes that.
    pod.mount(
        {"auth": users_with(brief="+ping", bad=">hidden +bogus"), "extraConfig": "hz hidden"},
        {**passwords, "users/brief": "six", "users/bad": "seven"},
    )
    eventually(lambda: "cannot apply the user bad" in pod.log(), 60, "the pod logs the refusal")
    equal(sorted(node("ACL", "USERS")), [b"brief", b"default", b"tessera-node"])
    pod.mount(*new)
    eventually(lambda: state(node) == wanted, 60, "the pod takes the change back")
    assert "hidden" not in pod.log()

    # The pod does not mount this Secret, so it keeps its users until it is replaced.
    pod.mount(
        {"auth": {"usersExistingSecret": "other", "aclUsers": {"added": {"permissions": "+@read", "passwordKey": "moved"}}}}, passwords
    )
    time.sleep(3)
    equal(state(node), wanted)


def test_the_hook_accepts_tiering_although_it_lacks_the_volume(options):
    values = {"tiering": {"enabled": True}, "extraConfig": "maxmemory-policy allkeys-adaptive"}
    contains(Pod(options.server).mount(values).output("check.sh"), "are valid")


@pytest.mark.release
def test_the_hook_refuses_invalid_users_and_options_without_printing_them(options):
    def check(values):
        return Pod(options.server).mount(values).output("check.sh")

    for values in EVERYTHING.values():
        lines = 'include /more/file.conf\nlogfile /more/log\nlua-replicate-commands yes\nrename-command KEYS ""\ndatabases 4\ncluster-announce-human-nodename a'
        contains(check({**values, "extraConfig": lines}), "are valid")
    for values, reason in [
        ({"extraConfig": "maxmemory hidden"}, "invalid line for maxmemory"),
        ({"extraConfig": "databases hidden"}, "invalid line for databases"),
        ({"extraConfig": "no-such-option hidden"}, "invalid line for no-such-option"),
        ({"extraConfig": 'user a on ">hidden'}, "Unbalanced quotes"),
        ({"extraConfig": "user a on hidden"}, "cannot apply the user a"),
        ({"auth": {"permissions": "(>hidden"}}, "cannot apply the user default"),
        ({"auth": users_with(reader=">hidden +bogus")}, "Unknown command"),
    ]:
        output = check(values)
        contains(output, reason)
        assert output.startswith("failed: ") and "hidden" not in output, output


def test_a_server_that_ignores_sigterm_is_killed(options):
    def exit_code(handler):
        pod = Pod(options.server, f"""bash -c 'trap "{handler}" TERM; echo ready; while sleep 0.1; do :; done'""", STOP_TIMEOUT="2").mount(
            {}
        )
        process = pod.launch()
        eventually(lambda: pod.log() == "ready\n", 30)
        with open(f"/proc/{process.pid}/status") as status:
            eventually(lambda: status.seek(0) or int(re.search(r"SigCgt:\s*(\w+)", status.read())[1], 16) >> (signal.SIGTERM - 1) & 1, 10)
        process.terminate()
        return process.wait(20)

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
    return (
        run(["env", f"KEYSPACE={keyspace}", *map("=".join, {**pod, **variables}.items()), "bash", "-c", script]).strip().rpartition("\n")[2]
    )


def test_a_pod_that_may_be_leaving_does_not_stop_with_its_keys():
    equal(stop_pod(WANTED="4x1"), "")
    equal(stop_pod(WANTED="3x1"), "chart: this pod is drained")
    equal(stop_pod(WANTED="3x1", CACHED="4x1"), "chart: this pod is drained")
    equal(stop_pod(WANTED="3x1", DNS_FROM="110"), "chart: this pod is drained")
    equal(stop_pod(WANTED="3x1", DNS_FROM="110", keyspace=""), "chart: stopping anyway")


def test_the_released_chart_names_the_published_image():
    directory = temporary_directory()
    run([os.path.join(ROOT, "conf/helm/package"), "registry.example/owner/tessera", "1.2.3-rc1", directory])
    rendered = run([HELM, "template", os.path.join(directory, "tessera-1.2.3-rc1.tgz"), "--set", "auth.password=secret"])
    equal(set(re.findall(r'image: "?([^"\s]+)', rendered)), {"registry.example/owner/tessera:1.2.3-rc1"})
    with open(os.path.join(ROOT, ".github/workflows/release.yml")) as workflow:
        contains(workflow.read(), 'conf/helm/package "$image" "$version"')
