"""The first process in the namespaces that kubernetes.py creates. It starts the control plane and the node, then runs the command.

The parts are the real ones, with these substitutes for what a cluster's distribution would add:
  pod network  the CNI plugin ptp; it does not enforce network policies
  DNS          CoreDNS as a process, with the 30-second cache that most clusters have
  volumes      a stock of local volumes, each of which is used once; a claim can be enlarged, but its volume has no limit anyway
"""

import json
import os
import resource
import secrets
import socket
import subprocess
import sys
import tempfile
from typing import Any

from .certificates import Authority
from .kubernetes import CNI_PLUGINS, INSIDE, PAUSE_IMAGE, mount_point_of, mounted_hierarchies
from .process import run
from .wait import eventually

NODE = "node"
ADDRESS = "10.200.0.1"
PODS = "10.201.0.0/16"
SERVICES = "10.202.0.0/16"
VOLUMES = 80
# The kubelet sets these for the whole machine unless they have these values already.
KERNEL_SETTINGS = {
    "vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10, "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1000000, "kernel/keys/root_maxbytes": 25000000,
}  # fmt: skip
CONTROLLERS = (
    "statefulset,deployment,replicaset,cronjob,job,disruption,endpointslice,garbagecollector,namespace,serviceaccount,"
    "persistentvolume-binder,pvc-protection,pv-protection,root-ca-cert-publisher"
)


def path(name: str) -> str:
    return os.path.join(os.environ[INSIDE], name)


def write(name: str, content: Any) -> str:
    os.makedirs(os.path.dirname(path(name)), exist_ok=True)
    with open(path(name), "w") as file:
        file.write(content if isinstance(content, str) else json.dumps(content))
    return path(name)


def start(program: str, *arguments: str) -> None:
    with open(write(f"logs/{program}", ""), "w") as log:
        environment = {**os.environ, "GOGC": "400"}  # less CPU for more memory
        subprocess.Popen([program, *arguments], stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment, start_new_session=True)


def wait_for(what: str, *command: str, input: str | None = None) -> None:
    eventually(lambda: run(command, input=input) is not None, 300, what, interval_s=2, ignore=(AssertionError,))


def mount_cgroups() -> None:
    """Shows this namespace's cgroups as the roots, so that the kubelet and runc can touch no others."""
    if os.path.exists("/sys/fs/cgroup/cgroup.controllers"):
        run(["umount", "/sys/fs/cgroup"])
        run(["mount", "-t", "cgroup2", "cgroup2", "/sys/fs/cgroup"])
        script = (
            "mkdir init; xargs -n 1 <cgroup.procs >init/cgroup.procs; sed 's/[a-z_]\\+/+&/g' cgroup.controllers >cgroup.subtree_control"
        )
        run(["sh", "-c", f"cd /sys/fs/cgroup; {script}"])
        return
    hierarchies = mounted_hierarchies()
    run(["umount", "--recursive", "/sys/fs/cgroup"])
    run(["mount", "-t", "tmpfs", "tmpfs", "/sys/fs/cgroup"])
    for controllers in hierarchies:
        target = mount_point_of(controllers)
        os.mkdir(target)
        run(["mount", "-t", "cgroup", "-o", ("none," if "=" in controllers else "") + controllers, "cgroup", target])


def isolate() -> None:
    socket.sethostname(NODE)
    resolver = write("resolv.conf", f"nameserver {ADDRESS}\n")
    run(["mount", "--bind", resolver, "/etc/resolv.conf"])
    for directory in ("/run", "/var/lib", "/var/log"):  # Some paths in these cannot be configured.
        run(["mount", "-t", "tmpfs", "tmpfs", directory])
    if not os.path.exists("/etc/resolv.conf"):  # a link into /run
        os.makedirs(os.path.dirname(os.path.realpath("/etc/resolv.conf")), exist_ok=True)
        os.symlink(resolver, os.path.realpath("/etc/resolv.conf"))
    for name, value in KERNEL_SETTINGS.items():
        run(["mount", "--bind", write(f"sysctl/{name}", f"{value}\n"), f"/proc/sys/{name}"])
    mount_cgroups()
    run(["mount", "--make-rshared", "/"])  # unshare has made the mounts private, so nothing reaches the machine
    for words in ("link set lo up", "link add node0 up type bridge", f"addr add {ADDRESS}/24 dev node0", "route add default dev node0"):
        run(["ip", *words.split()])
    os.makedirs(path("tmp"))
    tempfile.tempdir = path("tmp")
    os.environ.update(TMPDIR=path("tmp"), KUBECONFIG=path("kubeconfig"), KUBECACHEDIR=path("cache"))
    os.environ.update({f"HELM_{kind}_HOME": path("helm") for kind in ("CACHE", "CONFIG", "DATA")})
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[name]


def start_control_plane() -> None:
    authority = Authority()
    certificate, key = authority.issue("kubernetes", extensions=f"subjectAltName=IP:{ADDRESS}")
    token = secrets.token_hex(16)
    kubeconfig = {
        "apiVersion": "v1", "kind": "Config", "current-context": "test",
        "clusters": [{"name": "test", "cluster": {"server": f"https://{ADDRESS}:6443", "certificate-authority": authority.certificate}}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
    }  # fmt: skip
    os.chmod(write("kubeconfig", kubeconfig), 0o600)
    start("etcd", "--data-dir=/var/lib/etcd", "--heartbeat-interval=1000", "--election-timeout=5000")
    start(
        "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--advertise-address={ADDRESS}", f"--service-cluster-ip-range={SERVICES}",
        f"--tls-cert-file={certificate}", f"--tls-private-key-file={key}", f"--token-auth-file={write('tokens', f'{token},admin,1,system:masters')}",
        f"--service-account-key-file={certificate}", f"--service-account-signing-key-file={key}", "--service-account-issuer=https://kubernetes",
        "--kubelet-preferred-address-types=InternalIP", "--enable-priority-and-fairness=false", "--profiling=false",
        "--watch-cache=false",  # the cache needs progress reports that conda-forge's etcd 3.4 does not send
        "--disable-admission-plugins=TaintNodesByCondition",  # no controller here would remove the taints
    )  # fmt: skip
    wait_for("the API server is ready", "kubectl", "get", "--raw", "/readyz")
    common = [f"--kubeconfig={path('kubeconfig')}", "--leader-elect=false", "--secure-port=0"]
    start("kube-controller-manager", *common, f"--controllers={CONTROLLERS}", f"--flex-volume-plugin-dir={path('flex')}")
    start("kube-scheduler", *common)
    zone = f"kubernetes cluster.local in-addr.arpa {{\nkubeconfig {path('kubeconfig')} test\nttl 30\n}}"
    # Names outside the cluster do not exist.
    start(
        "coredns",
        "-conf",
        write("Corefile", f"cluster.local in-addr.arpa {{\n{zone}\ncache 30\n}}\n. {{\ntemplate ANY ANY {{\nrcode NXDOMAIN\n}}\n}}\n"),
    )


def start_runtime() -> None:
    network = {"type": "ptp", "ipam": {"type": "host-local", "subnet": PODS, "routes": [{"dst": "0.0.0.0/0"}]}}
    write("cni/pods.conflist", {"cniVersion": "1.0.0", "name": "pods", "plugins": [network]})
    configuration = f"""
        version = 2
        root = "{path('containerd')}"
        disabled_plugins = ["io.containerd.internal.v1.opt"]
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "{PAUSE_IMAGE}"
        restrict_oom_score_adj = true  # a lower score needs CAP_SYS_RESOURCE
        disable_apparmor = true
        stats_collect_period = 3600
        cni = {{bin_dir = "{CNI_PLUGINS}", conf_dir = "{path('cni')}"}}
    """
    start("containerd", "--config", write("containerd.toml", configuration))
    ctr = ["ctr", "--namespace", "k8s.io", "images"]
    wait_for("containerd is ready", *ctr, "list")
    with open(path("images")) as index:
        for archive, name in map(str.split, index):
            before = set(run([*ctr, "list", "-q"]).split())
            run([*ctr, "import", path(archive)], timeout_s=600)
            os.remove(path(archive))
            (imported,) = {image for image in run([*ctr, "list", "-q"]).split() if not image.startswith("sha256:")} - before
            run([*ctr, "tag", imported, name])


def start_node() -> None:
    kubelet = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
        "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock", "volumePluginDir": path("flex"),
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}}, "authorization": {"mode": "AlwaysAllow"},
        "clusterDNS": [ADDRESS], "clusterDomain": "cluster.local", "resolvConf": "",
        "cgroupsPerQOS": False, "enforceNodeAllocatable": [], "failSwapOn": False, "failCgroupV1": False, "oomScoreAdj": 0,
        "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[1], "makeIPTablesUtilChains": False,
        "localStorageCapacityIsolation": False, "evictionHard": {"memory.available": "1Mi"}, "imageGCHighThresholdPercent": 100,
    }  # fmt: skip
    start(
        "kubelet", f"--config={write('kubelet.json', kubelet)}", f"--kubeconfig={path('kubeconfig')}", f"--root-dir={path('kubelet')}",
        f"--node-ip={ADDRESS}", "--housekeeping-interval=50s",
    )  # fmt: skip
    start(
        "kube-proxy", f"--kubeconfig={path('kubeconfig')}", "--proxy-mode=nftables", f"--cluster-cidr={PODS}", "--oom-score-adj=0",
        "--conntrack-max-per-core=0",  # the limit is one for the whole machine
    )  # fmt: skip


def create_volumes() -> None:
    default = {"storageclass.kubernetes.io/is-default-class": "true"}
    items: list[dict[str, Any]] = [{
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "local", "annotations": default},
        "provisioner": "kubernetes.io/no-provisioner", "allowVolumeExpansion": True,
    }]  # fmt: skip
    here = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [NODE]}]}]}
    for name in (f"volume-{number}" for number in range(VOLUMES)):
        os.makedirs(path(f"volumes/{name}"))
        spec = {
            "storageClassName": "local", "capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"],
            "local": {"path": path(f"volumes/{name}")}, "nodeAffinity": {"required": here},
        }  # fmt: skip
        items.append({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec})
    run(["kubectl", "create", "--validate=false", "-f", "-"], input=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))


def main() -> int:
    assert os.getpid() == 1, "tests/kubernetes starts this program in namespaces of its own"
    isolate()
    print(f"Kubernetes is starting; its logs are in {path('logs')}", flush=True)
    try:
        start_runtime()
        start_control_plane()
        start_node()
        create_volumes()
        wait_for("the node is ready", "kubectl", "wait", "--for=condition=Ready", f"node/{NODE}", "--timeout=60s")
    except AssertionError:
        print(run(["sh", "-c", f"tail -n 15 {path('logs')}/*"]), file=sys.stderr)
        raise
    print("Kubernetes is ready", flush=True)
    command = os.posix_spawnp(sys.argv[1], sys.argv[1:], os.environ)
    while True:  # Process 1 inherits every orphan.
        pid, status = os.wait()
        if pid == command:
            return os.waitstatus_to_exitcode(status)


if __name__ == "__main__":
    sys.exit(main())
