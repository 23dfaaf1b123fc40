"""The Debian package on a machine with systemd: installed, used, upgraded, removed, purged.

The machine is a container.
"""

import os
import shutil

import pytest

from support.containers import BASE, debian_package, engine
from support.process import run, temporary_directory
from support.scenario import Skip, contains, equal
from support.wait import eventually

pytestmark = [pytest.mark.containers, pytest.mark.timeout(1800)]

# Debian's images forbid packages to start services.
MACHINE = f"""FROM {BASE}
RUN apt-get update -q && apt-get install -y -q --no-install-recommends systemd && rm -f /usr/sbin/policy-rc.d
CMD ["/lib/systemd/systemd"]
"""


class Machine:
    def __init__(self, engine, server):
        self.engine, self.name = engine, f"{engine.prefix}machine"
        context = temporary_directory()
        with open(os.path.join(context, "Dockerfile"), "w") as file:
            file.write(MACHINE)
        image = engine.build_from(context, "tessera-test-machine")
        self.packages = temporary_directory()
        debian_package(server, self.packages)
        engine.run("-d", "--name", self.name, "--privileged", "-v", f"{self.packages}:/packages", image)
        eventually(lambda: self("systemctl is-system-running", check=False).strip() in ("running", "degraded"), 60, "systemd runs")

    def __call__(self, script, **options):
        """What a script for bash writes."""
        return self.engine("exec", self.name, "bash", "-ec", script, **options)

    def install(self):
        """Over one that is there this is an upgrade."""
        return self("apt-get install -y -q --reinstall --no-install-recommends /packages/tessera_*.deb", timeout_s=300)


@pytest.mark.release
def test_the_life_of_a_package(options):
    engine.require()
    machine = Machine(engine, options.server)

    machine.install()
    equal(machine("systemd-analyze verify --man=no /lib/systemd/system/tessera*.service"), "", "nothing is wrong with the units")
    equal(machine("redis-cli set key value"), "OK\n", "it serves at once")
    equal(machine("redis-cli eval 'return redis.call(\"get\", KEYS[1])' 1 key"), "value\n", "its restrictions let scripts run")
    equal(machine("redis-cli config set maxmemory 100mb; redis-cli config rewrite"), "OK\nOK\n", "it may write its configuration")
    completed = machine(
        "source /usr/share/bash-completion/completions/tessera-server;"
        "COMP_WORDS=(tessera-server --appendfsync e) COMP_CWORD=2; _tessera_server; echo ${COMPREPLY[*]}"
    )
    equal(completed, "everysec\n", "completion")
    contains(machine("source /usr/share/bash-completion/completions/tessera-cluster; complete -p"), "tessera-cluster")
    contains(machine("tessera-cluster up --data /tmp/cluster && tessera-cluster wipe --data /tmp/cluster"), "the cluster is up: 6 nodes")

    # A primary and its replica, as instances beside the first server.
    machine(
        r"""
        for port in 7001 7002; do printf 'port %s\ncluster-enabled yes\nrepl-diskless-sync-delay 0\n' $port >/etc/tessera/$port.conf; done
        systemctl start tessera@7001 tessera@7002
        redis-cli -p 7001 cluster addslotsrange 0 16383
        redis-cli -p 7002 cluster meet 127.0.0.1 7001"""
    )
    replicate = "redis-cli -p 7002 cluster replicate $(redis-cli -p 7001 cluster myid)"
    eventually(lambda: machine(replicate, check=False) == "OK\n", 30, "7002 knows 7001")
    eventually(lambda: "state=online" in machine("redis-cli -p 7001 info replication"), 30, "the replica is in sync")
    machine("redis-cli -p 7001 set key value")

    machine.install()
    log = machine("journalctl --no-pager -u 'tessera@*'")
    equal(log.count("The slots are handed over"), 2, "each was primary when it was stopped, and handed over")
    equal(machine("redis-cli -c -p 7001 get key"), "value\n")
    equal(machine("redis-cli config get maxmemory | tail -n 1"), "104857600\n", "the configuration is still the edited one")

    machine("printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d")
    machine("/var/lib/dpkg/info/tessera.prerm remove; rm /usr/sbin/policy-rc.d")
    equal(machine("systemctl is-active tessera tessera@7001"), "active\nactive\n", "policy-rc.d may forbid stopping them")

    machine("apt-get remove -y -q tessera")
    equal(machine("systemctl is-active tessera tessera@7001", check=False), "inactive\ninactive\n", "removing stops them")
    machine.install()
    equal(machine("redis-cli get key"), "value\n", "removing kept the data")

    machine("cp -a /var/lib/tessera /var/lib/tessera-backup")
    machine("apt-get purge -y -q tessera")
    left = machine("find /etc /lib /usr /var -name '*tessera*'")
    equal(left, "/var/lib/tessera-backup\n", "purging leaves only what is not the package's")


@pytest.mark.release
def test_the_package_follows_debians_policy(options):
    directory = temporary_directory()
    package = debian_package(options.server, directory)
    run(["dpkg-deb", "-x", package, directory])
    equal(sorted(os.listdir(f"{directory}/usr/share/man/man1")), ["tessera-cluster.1.gz", "tessera-server.1.gz"])
    equal(os.readlink(f"{directory}/usr/bin/tessera-cluster"), "tessera-server")
    with open(f"{directory}/usr/share/doc/tessera/copyright") as file:
        notices = file.read()
    for library in ("Lua 5.1", "libbacktrace", "libiberty", "xxHash", "Boost", "CLI11"):
        contains(notices, library)
    if not shutil.which("lintian"):
        raise Skip("lintian is not installed")
    run(["lintian", "--allow-root", "--fail-on", "error", package], timeout_s=300)
