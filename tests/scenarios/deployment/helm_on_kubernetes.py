"""The Helm chart on a real Kubernetes, under writes: installation, upgrades, scaling, lost pods and volumes, backup and restore.

Each test starts its own Kubernetes, as tests/kubernetes does, unless it already runs inside one.
"""

import json
import os
import re
import subprocess
import sys
import urllib.request

import pytest

from support import kubernetes
from support.certificates import Authority
from support.helm_release import Release, ReleaseWriter, RoutingClient
from support.kubernetes_node import ADDRESS, NODE
from support.process import run
from support.resp import ReplyError
from support.scenario import contains, equal
from support.wait import eventually

SETTINGS = {
    "image": None,  # an image of Docker or podman to use, instead of one made of the server's build
    "earlier_chart": None,  # the directory of an older chart, from which the test of users and options upgrades first
}

ODD_PASSWORD = "a \"b\" 'c' \\d $(e) #f ü"
SYNCHRONOUS = {"enabled": True}


def launch(command, options):
    if kubernetes.INSIDE in os.environ:
        return subprocess.run(command).returncode
    return kubernetes.run_inside(command, options.server, options.image)


pytestmark = [pytest.mark.heavy("kubernetes"), pytest.mark.long_form(60), pytest.mark.in_child(launch=launch)]


def with_backups(release):
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    release.apply("PersistentVolumeClaim", "backups", spec=claim)
    return {"enabled": True, "existingClaim": "backups"}


def with_certificates(release):
    authority = Authority()
    certificate, key = authority.issue(
        "tessera", extensions=f"subjectAltName=DNS:{release.host('tessera')},DNS:*.{release.host('tessera-nodes')}"
    )
    files = [
        f"--from-file={name}={path}" for name, path in {"tls.crt": certificate, "tls.key": key, "ca.crt": authority.certificate}.items()
    ]
    release.kubectl("create", "secret", "generic", "certificates", *files)
    release.tls = authority.client((certificate, key))
    return {"enabled": True, "existingSecret": "certificates"}


def accepts(release, *login):
    try:
        return bool(release.service(login=login))
    except ReplyError:
        return False


def wait_for_logins(release, wanted):
    """`wanted` maps logins to whether every pod accepts them. The kubelet takes a minute or two to update a pod's files."""

    def accepted(pod, login):
        try:
            return bool(release.connect(pod["status"]["podIP"], login=login))
        except ReplyError:
            return False

    def applied():
        return all(accepted(pod, login) == expected for pod in release.pods().values() for login, expected in wanted.items())

    eventually(applied, 240, f"the pods have the logins {wanted}", interval_s=3)


def upgrade_everything(release, writer):
    """Another image, configuration and password in one rollout. The writer keeps the old password until it is over."""
    image = kubernetes.IMAGE + "-next"
    run(["ctr", "--namespace", "k8s.io", "images", "tag", "--force", kubernetes.IMAGE, image])
    old = release.password
    release.upgrade(
        image={"tag": image.split(":")[1]}, extraConfig="slowlog-max-len 77", auth={"password": ODD_PASSWORD, "previousPassword": old}
    )
    assert accepts(release, old)
    equal([error for error in writer.errors if b"WRONGPASS" in error], [], "refused logins")
    release.password = ODD_PASSWORD
    equal({pod["spec"]["containers"][0]["image"] for pod in release.pods().values()}, {image})
    equal({node("CONFIG", "GET", "slowlog-max-len")[1] for node in release.nodes().values()}, {b"77"})
    writer.check("new image, configuration and password")
    return old


def lose_things(release, writer):
    release.lose_pods([release.a_primary()])
    writer.check("lost a primary's pod")
    release.lose_pods(list(release.pods()))
    writer.check("lost all pods")
    release.lose_pods([release.a_primary()], with_volumes=True)
    writer.check("lost a primary's volume")


def lose_all_volumes_and_restore(release, writer):
    saved = list(writer.acknowledged)
    succeeded, log = release.run_job("backup")
    assert succeeded, log
    release.lose_pods(list(release.pods()), with_volumes=True)
    equal(writer.missing(saved[:50]), saved[:50], "keys that are gone with the volumes")
    count = len(writer.acknowledged)
    eventually(lambda: len(writer.acknowledged) > count, 120, "the empty servers accept writes")
    succeeded, log = release.run_job("restore")
    assert not succeeded
    contains(log, "--overwrite")
    release.upgrade(backup={"restore": {"overwrite": True}})
    succeeded, log = release.run_job("restore")
    assert succeeded, log
    writer.acknowledged = saved
    writer.check("lost all volumes, restored the backup")


def enlarge_volumes(release, writer):
    pods = release.pod_ids()
    contains(release.refusal(persistence={"size": "9Gi"}), "--cascade=orphan")
    for pod in pods:
        release.kubectl("patch", "pvc", f"data-{pod}", "-p", json.dumps({"spec": {"resources": {"requests": {"storage": "9Gi"}}}}))
    release.kubectl("delete", "statefulset", "tessera", "--cascade=orphan")
    release.upgrade(persistence={"size": "9Gi"})
    equal(release.get("statefulset", "tessera")["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"], {"storage": "9Gi"})
    equal(release.pod_ids(), pods, "larger volumes restart no pod")
    writer.check("enlarged the volumes")


def reinstall(release, writer):
    """It does not wait for the old pods as the guide advises, so they run beside the new ones for a while."""
    pods = release.pod_ids()
    release.uninstall()
    release.start_upgrade()
    release.password = release.stored_password()
    eventually(lambda: not set(pods.values()) & set(release.pod_ids().values()), 300, "the old pods are gone", interval_s=2)
    # The controller could not create pods whose names were taken. Without a change, it may wait many minutes for its next attempt.
    release.kubectl("annotate", "statefulset", release.full_name, "old-pods=gone")
    release.wait_until_replaced(pods)
    writer.check("uninstalled, and installed on the kept volumes")


def switch_tls_on(release, writer):
    pods, tls = release.pod_ids(), with_certificates(release)
    contains(release.refusal(tls=tls), "delete all pods at once")
    release.start_upgrade(tls=tls, skipUpgradeChecks=True)
    release.kubectl("delete", "pods", "-l", release.servers, "--wait=false")
    release.wait_until_replaced(pods)
    release.upgrade(skipUpgradeChecks=False)
    release.helm("test")
    writer.check("switched TLS on")


def restore_into(second, backup_log, saved, **values):
    """Installs a second release, and restores the last backup that the log names."""
    backup = {"enabled": True, "existingClaim": "backups", "restore": {"from": backup_log.split()[-1]}}
    second.upgrade(backup=backup, **values)
    second.password = second.stored_password()
    for number in range(len(values.get("externalAccess", {}).get("addresses", []))):
        second.provide_load_balancer(f"{second.full_name}-external-{number}")
    succeeded, log = second.run_job("restore")
    assert succeeded, log
    equal(ReleaseWriter(second).missing(saved), [], "keys that were not restored")
    print(f"  restored {len(saved)} writes into the architecture {values['architecture']}", flush=True)


def test_standalone_with_a_volume(options):
    with Release("standalone") as release:
        release.apply("Secret", "users", stringData={"other": "two"})
        users = {"reader": {"permissions": "~* +get", "password": "one"}, "other": {"permissions": "+ping"}}
        notes = release.upgrade(
            "--wait", auth={"aclUsers": users, "usersExistingSecret": "users", "permissions": "~* &* +@all -flushall"}, backup=with_backups(release),
            networkPolicy={"enabled": True}, service={"type": "NodePort", "nodePort": 30079}, metrics={"dashboard": {"enabled": True}},
        )  # fmt: skip
        release.password = run(["sh", "-c", next(line for line in notes.splitlines() if "get secret" in line)])
        release.helm("test")
        equal(release.service(login=("reader", "one"))("SET", "a", 1).code, "NOPERM")
        equal(release.service()("FLUSHALL").code, "NOPERM")
        assert accepts(release, "other", "two") and not accepts(release, "other", "one")
        with ReleaseWriter(release, (ADDRESS, 30079)) as writer:
            writer.check("installed")
            pods = release.pod_ids()
            release.upgrade()
            equal((release.stored_password(), release.pod_ids()), (release.password, pods), "after an upgrade without changes")
            contains(release.refusal(architecture="cluster"), "The architecture cannot change")
            contains(release.refusal(persistence={"enabled": False}), "persistence cannot change")
            contains(release.refusal(fullnameOverride="other"), "The name cannot change")
            contains(release.refusal(auth={"existingSecret": "tessera"}), "Helm would delete it")
            upgrade_everything(release, writer)
            release.lose_pods(["tessera-0"])
            writer.check("lost the pod")
            lose_all_volumes_and_restore(release, writer)
            enlarge_volumes(release, writer)
            reinstall(release, writer)


def test_standalone_behind_a_load_balancer_moves_by_a_scheduled_backup(options):
    def jobs():
        return {job["metadata"]["name"] for job in release.get("jobs")["items"]}

    with Release("moving") as release:
        release.upgrade(service={"type": "LoadBalancer"}, backup={**with_backups(release), "schedule": "* * * * *"})
        release.password = release.stored_password()
        release.provide_load_balancer("tessera", "10.203.0.100")
        with ReleaseWriter(release, ("10.203.0.100", 6379)) as writer:
            writer.check("installed")
            saved, earlier = list(writer.acknowledged), jobs()
            succeeded, log = release.outcome_of_job(min(eventually(lambda: jobs() - earlier, 180, "the schedule starts a job", 2)))
            assert succeeded, log
            release.upgrade(backup={"suspend": True})
        addresses = [f"10.203.0.{number}" for number in (1, 2, 3)]
        with Release("second", beside=release) as second:
            access = {"enabled": True, "type": "LoadBalancer", "addresses": addresses}
            restore_into(second, log, saved, architecture="cluster", cluster={"replicasPerShard": 0}, externalAccess=access)
            outside = RoutingClient(second, (addresses[0], 6379))
            outside.run([("GET", f"key:{number}") for number in saved])
            equal(set(outside.connections), {(address, 6379) for address in addresses}, "addresses in redirections")


def test_a_copy_into_a_cluster_and_a_restore_before_a_flush(options):
    def through_proxy():
        return second.service(f"{second.full_name}-proxy")

    def history():
        return second.kubectl("exec", f"deployment/{changes}", "--", "tessera-cluster", "history", f"/backup/{changes}", check=False)

    with Release("copying") as release, Release("second", beside=release) as second:
        changes = f"{second.full_name}-changes"
        release.upgrade()
        release.password = release.stored_password()
        with ReleaseWriter(release) as writer:
            writer.check("installed")
            second.upgrade(
                architecture="cluster", cluster={"proxy": True}, copy={"from": f"redis://{release.host('tessera')}:6379", "existingSecret": "tessera"},
                backup={**with_backups(second), "follow": {"enabled": True}},
            )  # fmt: skip
            second.password = second.stored_password()
            eventually(lambda: through_proxy()("GET", "key:1") == b"1", 300, "the copy has begun", 2, ignore=(OSError, ReplyError))
            equal(through_proxy()("SET", "early", 1).code, "READONLY")
            second.lose_pods([second.a_primary()])
            writer.check("lost a primary of the target")
        succeeded, log = second.run_job("cutover")
        assert succeeded, log
        second.upgrade(copy={"from": ""})
        equal(ReleaseWriter(second).missing(writer.acknowledged), [], "keys that were not copied")

        eventually(lambda: "covers the time" in second.kubectl("logs", f"deployment/{changes}", check=False), 300, "the backup runs", 2)
        through_proxy().ok("FLUSHALL")
        flush = eventually(lambda: re.search(r"FLUSHALL.* (\S+)$", history(), re.MULTILINE), 60, "the history lists the flush", 2)
        second.upgrade(backup={"restore": {"until": flush[1]}})
        succeeded, log = second.run_job("restore")
        assert succeeded, log
        equal(ReleaseWriter(second).missing(writer.acknowledged), [], "keys that were not restored")


def test_standalone_without_a_volume(options):
    with Release("cache") as release:
        term = {"matchExpressions": [{"key": release.namespace, "operator": "Exists"}]}
        affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}
        release.start_upgrade(persistence={"enabled": False}, auth={"enabled": False}, affinity=affinity)
        eventually(lambda: "node affinity" in json.dumps(release.pods()), 60, "the pod waits for a machine", 1)
        release.kubectl("label", "node", NODE, f"{release.namespace}=yes")
        release.wait_until_ready()
        release.helm("test")
        release.upgrade(service={"annotations": {"restarts": "nothing"}})
        contains(release.refusal(extraConfig="databases 4"), "their data would be lost")
        release.upgrade(extraConfig="databases 4", skipUpgradeChecks=True)


def define_monitoring_kinds():
    """The Prometheus operator's kinds of objects, without their schemas."""
    for kind in ("ServiceMonitor", "PrometheusRule"):
        plural, schema = f"{kind.lower()}s", {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        definition = {
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": f"{plural}.monitoring.coreos.com"},
            "spec": {
                "group": "monitoring.coreos.com", "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}],
            },
        }  # fmt: skip
        run(["kubectl", "apply", "-f", "-"], input=json.dumps(definition))
    run(["kubectl", "wait", "--for=condition=Established", "crd", "--all"])


def check_monitoring(release):
    """Follows the ServiceMonitor to its targets, as the operator does."""
    monitor = release.get("servicemonitor", "tessera")["spec"]
    (service,) = release.get("services", "-l", ",".join(map("=".join, monitor["selector"]["matchLabels"].items())))["items"]
    job = service["metadata"]["name"]
    (targets,) = release.get("endpointslices", "-l", f"kubernetes.io/service-name={job}")["items"]
    (port,) = [port["port"] for port in targets["ports"] if port["name"] == monitor["endpoints"][0]["port"]]
    equal({target["targetRef"]["name"] for target in targets["endpoints"]}, set(release.pods()), "scraped pods")
    for target in targets["endpoints"]:
        with urllib.request.urlopen(f"http://{target['addresses'][0]}:{port}/metrics", timeout=30) as reply:
            contains(reply.read().decode(), "failover_group_voters 3")
    for group in release.get("prometheusrule", "tessera")["spec"]["groups"]:
        for rule in group["rules"]:
            contains(rule["expr"], (f'job="{job}"' if group["name"] == "tessera" else "") + f',namespace="{release.namespace}"')


def check_group(release, size):
    def settled():
        states = [node.info("cluster") for node in release.nodes().values()]
        return [(int(state["failover_group_voters"]), int(state["failover_group_reachable_voters"])) for state in states] == [
            (size, size)
        ] * size

    eventually(settled, 120, f"the group has {size} voters", interval_s=2)


def test_replication_synchronous(options):
    with Release("replication") as release:
        release.upgrade("--wait", architecture="replication", synchronousReplication=SYNCHRONOUS, backup=with_backups(release))
        release.password = release.stored_password()
        release.helm("test")
        equal({release.service()("ROLE")[0] for _ in range(20)}, {b"master"})
        equal({release.service("tessera-replicas")("ROLE")[0] for _ in range(20)}, {b"slave"})
        host, port = release.service("tessera-sentinel", port=26379)("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
        equal(release.connect(host.decode(), int(port))("ROLE")[0], b"master")
        with ReleaseWriter(release) as writer:
            writer.check("installed")
            eviction = {"apiVersion": "policy/v1", "kind": "Eviction"}
            replies = [
                release.kubectl("create", "--raw", f"/api/v1/namespaces/{release.namespace}/pods/{pod}/eviction", "-f", "-",
                                input=json.dumps({**eviction, "metadata": {"name": pod}}), check=False)
                for pod in ("tessera-0", "tessera-1")
            ]  # fmt: skip
            equal(["disruption budget" in reply for reply in replies], [False, True], "refused evictions")
            old_password = upgrade_everything(release, writer)

            pods = release.pod_ids()
            release.upgrade(replicaCount=5)
            check_group(release, 5)
            writer.check("scaled out to 5")
            release.service().ok("FAILOVER", "TO", release.host("tessera-4.tessera-nodes"), 6379)
            eventually(lambda: release.a_primary() == "tessera-4", 60, "the last pod is the primary", 1, (OSError, StopIteration))
            release.upgrade(replicaCount=3)
            check_group(release, 3)
            equal(release.pod_ids(), pods, "scaling restarts no pod")
            writer.check("scaled in to 3, the primary among those that left")
            release.upgrade(replicaCount=4, auth={"previousPassword": ""}, extraConfig="tcp-backlog 512")
            check_group(release, 4)
            assert not accepts(release, old_password)
            writer.check("scaled out onto an old volume, during a rollout")
            release.upgrade(replicaCount=3)

            lose_things(release, writer)
            check_group(release, 3)
            lose_all_volumes_and_restore(release, writer)
            enlarge_volumes(release, writer)
            reinstall(release, writer)
            switch_tls_on(release, writer)
            check_group(release, 3)


def test_replication_with_tls_and_a_secret(options):
    with Release("tls") as release:
        release.password = "first"
        release.apply("Secret", "own", stringData={"secret": "first"})
        for name, password in {"nodes": "one", "copy": "one", "different": "two"}.items():
            release.apply("Secret", name, stringData={"password": password})
        auth = {"existingSecret": "own", "existingSecretPasswordKey": "secret", "nodesExistingSecret": "nodes"}
        define_monitoring_kinds()
        metrics = {"serviceMonitor": {"enabled": True}, "prometheusRule": {"enabled": True}}
        release.upgrade(
            architecture="replication", auth=auth, tls=with_certificates(release), persistence={"enabled": False}, metrics=metrics
        )
        release.helm("test")
        check_monitoring(release)
        contains(release.refusal(tls={"enabled": False}), "loses all data")
        contains(release.refusal(auth={"nodesExistingSecret": "different"}), "another password for the nodes")
        contains(release.refusal(sentinel={"masterSet": "other"}, skipUpgradeChecks=True), "masterSet cannot change")
        with ReleaseWriter(release) as writer:
            writer.check("installed")
            release.apply("Secret", "own", stringData={"secret": "second"})
            release.upgrade(auth={"nodesExistingSecret": "copy"})
            release.password = "second"
            wait_for_logins(release, {("first",): False, ("second",): True})
            writer.check("changed the Secret, without volumes")


@pytest.mark.parametrize("architecture", ["replication", "cluster"])
def test_users_and_options_change_without_a_restart(options, architecture):
    def values_of(*names):
        return {tuple(node("CONFIG", "GET", name)[1].decode() for name in names) for node in release.nodes().values()}

    with Release("live") as release:
        release.apply("Secret", "users", stringData={"kept": "one"})
        users = {"kept": {"permissions": "+ping"}, "gone": {"permissions": "+ping", "password": "two"}}
        auth = {"aclUsers": users, "usersExistingSecret": "users"}
        values = {"architecture": architecture, "cluster": {"replicasPerShard": 0}, "auth": auth, "extraConfig": "hz 20"}
        if options.earlier_chart:
            release.upgrade(chart=options.earlier_chart, **values)
        release.upgrade(**values)
        old = release.password = release.stored_password()
        containers = release.containers()

        refusal = release.refusal(auth={"aclUsers": {"kept": {"permissions": ">hidden +bogus"}}})
        contains(refusal, "cannot apply the user kept")
        assert "hidden" not in refusal and "bogus" not in release.get("configmap", "tessera")["data"]["users"]
        contains(release.refusal(auth={"aclUsers": {"kept": {"passwordKey": "missing"}}}), "would be disabled")

        with ReleaseWriter(release) as writer:
            release.apply("Secret", "users", stringData={"kept": "three", "added": "four"})
            auth = {"password": ODD_PASSWORD, "previousPassword": old, "aclUsers": {"gone": None, "added": {"permissions": "+ping"}}}
            release.upgrade(auth=auth, extraConfig="maxmemory 50mb", nodeTimeoutMilliseconds=9000)
            logins = {
                (old,): True,
                (ODD_PASSWORD,): True,
                ("kept", "one"): False,
                ("kept", "three"): True,
                ("gone", "two"): False,
                ("added", "four"): True,
            }
            wait_for_logins(release, logins)
            equal(values_of("hz", "maxmemory", "cluster-node-timeout"), {("10", str(50 << 20), "9000")})
            equal(release.kubectl("exec", "tessera-0", "--", "redis-cli", "config", "get", "hz").split(), ["hz", "10"])
            release.helm("test")
            equal((release.containers(), writer.errors), (containers, []))
            writer.check("changed users and options")

            release.lose_pods(["tessera-2"])
            wait_for_logins(release, logins)
            containers = release.containers()
            release.helm("rollback", "2" if options.earlier_chart else "1")
            wait_for_logins(release, {(old,): True, (ODD_PASSWORD,): False, ("gone", "two"): True, ("added", "four"): False})
            equal((values_of("hz", "maxmemory"), release.containers()), ({("20", "75%")}, containers))
            writer.check("rolled back")


def check_cluster(release, shards, replicas):
    def settled():
        nodes = release.nodes().values()
        roles = sorted(int(info["connected_slaves"]) for info in (node.info("replication") for node in nodes) if info["role"] == "master")
        views = {(node("CLUSTER", "PLAN")[1], len(node("CLUSTER", "NODES").splitlines())) for node in nodes}
        return roles == [replicas] * shards and views == {(b"done", len(nodes))}

    eventually(settled, 600, f"the cluster has {shards} shards with {replicas} replicas each, and no other nodes", interval_s=3)


def reshape(release, writer, shards, replicas):
    release.upgrade(cluster={"shards": shards, "replicasPerShard": replicas})
    check_cluster(release, shards, replicas)
    writer.check(f"scaled to {shards} shards with {replicas} replicas each")


def scale_in_during_a_rollout(release, writer):
    """From four shards to three. The pods that leave have restarted, and a remaining one is about to."""
    pods = release.pod_ids()
    release.start_upgrade(extraConfig="tcp-backlog 512")
    eventually(
        lambda: "deletionTimestamp" in release.get("pod", "tessera-5")["metadata"],
        300,
        "the rollout reaches tessera-5",
        1,
        (AssertionError,),
    )
    release.start_upgrade(cluster={"shards": 3})
    release.wait_until_replaced({name: pods[name] for name in sorted(pods)[:6]})
    check_cluster(release, 3, 1)
    writer.check("scaled in during a rollout")


def test_cluster_synchronous(options):
    with Release("cluster") as release:
        release.upgrade("--wait", architecture="cluster", synchronousReplication=SYNCHRONOUS, backup=with_backups(release))
        release.password = release.stored_password()
        check_cluster(release, 3, 1)
        release.helm("test")
        with ReleaseWriter(release) as writer:
            writer.check("installed")
            pods = release.pod_ids()
            for shards, replicas in ((5, 1), (3, 1), (3, 2), (3, 1)):
                reshape(release, writer, shards, replicas)
            equal(release.pod_ids(), pods, "scaling restarts no pod")
            upgrade_everything(release, writer)
            reshape(release, writer, 4, 1)
            scale_in_during_a_rollout(release, writer)
            lose_things(release, writer)
            check_cluster(release, 3, 1)
            lose_all_volumes_and_restore(release, writer)
            reinstall(release, writer)
            switch_tls_on(release, writer)
            check_cluster(release, 3, 1)


def test_cluster_from_outside_with_too_much_data_to_shrink(options):
    with Release("outside") as release:
        release.upgrade(
            architecture="cluster", cluster={"shards": 4, "replicasPerShard": 0}, externalAccess={"enabled": True},
            tls=with_certificates(release), extraConfig="maxmemory 32mb", backup=with_backups(release),
        )  # fmt: skip
        release.password = release.stored_password()
        check_cluster(release, 4, 0)
        release.helm("test")
        outside = RoutingClient(release, (ADDRESS, 30000))
        large = [f"large:{number}" for number in range(1000)]
        outside.run([("SETRANGE", key, 100_000, "x") for key in large])
        equal(set(outside.connections), {(ADDRESS, 30000 + pod) for pod in range(4)}, "addresses in redirections")
        with ReleaseWriter(release, outside.nodes[0]) as writer:

            def shrink_in_vain():
                release.start_upgrade(cluster={"shards": 3})
                eventually(
                    lambda: "maxmemory" in release.kubectl("logs", "tessera-3").partition("chart: waiting")[2],
                    120,
                    "the pod logs why it waits",
                    3,
                )

            shrink_in_vain()
            writer.check("a scale-in waits for memory")
            before = release.pod_ids()["tessera-3"]
            release.start_upgrade(cluster={"shards": 4})
            contains(release.refusal(cluster={"shards": 3}), "it is not running")
            eventually(lambda: release.pod_ids().get("tessera-3", before) != before, 180, "the pod restarts", 3)
            release.wait_until_ready()
            check_cluster(release, 4, 0)
            writer.check("the scale-in is taken back")
            shrink_in_vain()
            outside.run([("DEL", key) for key in large])
            release.wait_until_ready()
            check_cluster(release, 3, 0)
            writer.check("the scale-in goes on when the data fits")
            saved = list(writer.acknowledged)
            succeeded, log = release.run_job("backup")
            assert succeeded, log
        with Release("second", beside=release) as second:
            restore_into(second, log, saved, architecture="replication")


def test_platform_with_assigned_ids_and_a_server_that_hangs(options):
    """The IDs are those that OpenShift might assign. The password is as `echo` writes it."""
    with Release("platform") as release:
        release.apply("Secret", "own", stringData={"password": "typed\n"})
        release.upgrade(
            architecture="replication", auth={"existingSecret": "own"}, stopTimeoutSeconds=10, jobAnnotations={"mesh": "none"},
            podSecurityContext={"runAsUser": 1000700000, "runAsGroup": 0, "fsGroup": 1000700000},
            backup={**with_backups(release), "timeZone": "Europe/Dublin"},
        )  # fmt: skip
        release.password = "typed"
        release.helm("test")
        for port, service in ((6379, "tessera"), (26379, "tessera-sentinel")):
            for password in ("typed", "typed\n"):
                release.service(service, port=port, login=[password])
        for pod, node in zip(release.pods().values(), release.nodes().values()):
            equal(node("CONFIG", "GET", "cluster-announce-ip")[1].decode(), pod["status"]["podIP"])
            equal(node.info("server")["config_warnings"], "")
        equal(release.get("pdb", "tessera")["spec"]["unhealthyPodEvictionPolicy"], "AlwaysAllow")
        with ReleaseWriter(release) as writer:
            succeeded, log = release.run_job("backup")
            assert succeeded, log
            hanging = next(name for name in release.pods() if name != release.a_primary())
            before = release.pod_ids()[hanging]
            release.freeze([hanging])
            release.kubectl("delete", "pod", "--wait=false", hanging)
            release.wait_until_replaced({hanging: before})
            writer.check("restarted a pod whose server hung")


def test_platform_with_the_claims_of_an_earlier_release(options):
    with Release("claims") as release:

        def uninstall():
            release.uninstall()
            eventually(lambda: not release.pods(), 300, "the pods are gone", 2)

        release.upgrade(architecture="cluster", cluster={"shards": 4, "replicasPerShard": 0}, auth={"enabled": False})
        check_cluster(release, 4, 0)
        equal({node.info("server")["config_warnings"] for node in release.nodes().values()}, {""})
        with ReleaseWriter(release) as writer:
            writer.check("installed")
            uninstall()
            contains(release.refusal(cluster={"shards": 3}), "have data for 4 pods")
            release.upgrade()
            reshape(release, writer, 3, 0)
            uninstall()
            release.upgrade()
            writer.check("installed again beside the claim of a drained pod")


def test_platform_with_a_cache_that_loses_a_shard(options):
    with Release("lost") as release:
        release.upgrade(architecture="cluster", cluster={"replicasPerShard": 0}, persistence={"enabled": False}, auth={"enabled": False})
        check_cluster(release, 3, 0)
        release.lose_pods(["tessera-1"])
        check_cluster(release, 3, 0)
        release.helm("test")


def test_plain_manifests(options):
    """The test of conf/kubernetes has cases that need a real Kubernetes."""
    run(["ctr", "--namespace", "k8s.io", "images", "tag", "--force", kubernetes.IMAGE, "docker.io/library/tessera:latest"])
    test = os.path.join(os.path.dirname(os.path.abspath(__file__)), "kubernetes.py")
    print(run(["env", "TESSERA_KUBERNETES=1", sys.executable, "-m", "pytest", "--timeout=0", "-k", "pods_", test], timeout_s=1800))
