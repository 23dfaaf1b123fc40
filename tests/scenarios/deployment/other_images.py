"""The image in the place of other images: Bitnami's, redis-stack, Harbor's, Valkey's, and the one of OT-Container-Kit's operator."""

import os
import re
import shlex

import pytest

from support.containers import engine
from support.ports import free_port
from support.process import Server, temporary_directory
from support.resp import Client, ProtocolViolation, ReplyError
from support.scenario import ROOT, Skip, contains, equal
from support.wait import eventually

pytestmark = [pytest.mark.release, pytest.mark.containers, pytest.mark.timeout(1800)]
SETTINGS = {
    "image": None,  # an image that is there already
}


def image(options):
    engine.require()
    if os.getuid() != 0:
        raise Skip("only root can look into the volumes")
    return options.image or engine.image(options.server)


class Container:
    """A server on the host's network. `variables` and `command` may have {port}."""

    def __init__(self, options, variables, *command, flags=(), volumes=None, password=None):
        self.port, self.password = free_port(), password
        self.name = f"{engine.prefix}{self.port}"
        flags = [*flags, *(f"-e{name}={value}".replace("{port}", str(self.port)) for name, value in variables.items())]
        flags += [f"-v{source}:{target}" for target, source in (volumes or {}).items()]
        command = [word.replace("{port}", str(self.port)) for word in command]
        engine.run("-d", "--name", self.name, "--no-healthcheck", "--net", "host", *flags, image(options), *command)

    def __enter__(self):
        try:
            eventually(lambda: self("DBSIZE") >= 0, 60, "the server is ready", ignore=(OSError, ReplyError, ProtocolViolation))
        except AssertionError:
            print(self.log())
            raise
        return self

    def __exit__(self, failure, *_):
        if failure:
            print(self.log())
        engine("kill", self.name, check=False)
        engine("rm", "-f", "-v", self.name)

    def __call__(self, *command):
        with Client(self.port, timeout_s=10) as client:
            if self.password:
                contains(client("PING"), b"NOAUTH")
                client.ok("AUTH", self.password)
            return client.ok(*command)

    def option(self, name):
        return self("CONFIG", "GET", name)[1].decode()

    def shell(self, script):
        return engine("exec", self.name, "sh", "-ec", script)

    def log(self):
        return engine.logs(self.name)

    def stop(self):
        """The exit status."""
        engine("stop", "-t", 60, self.name)
        return engine.state(self.name)["ExitCode"]


def file_with(text, mode=0o644):
    path = os.path.join(temporary_directory(), "file")
    with open(path, "w") as file:
        file.write(text)
    os.chmod(path, mode)
    return path


def run_script(options, script, *flags):
    """The lines that bash prints in a container without a network."""
    name = image(options)
    return engine.run("--rm", "--no-healthcheck", "--net", "none", *flags, name, "bash", "-ec", script).splitlines()


def volume_of_redis(options, **arguments):
    """A directory in which the real Redis has left the key `old`."""
    redis = Server(options.reference, **arguments).start()
    redis.call("SET", "old", "v")
    redis.terminate()
    return redis.directory


def test_bitnami_primary_and_replica(options):
    data = volume_of_redis(options, appendonly="yes")
    engine.run("--rm", "--no-healthcheck", "-v", f"{data}:/v", image(options), "chown", "-R", "1001:0", "/v")
    variables = {
        "REDIS_PORT_NUMBER": "{port}", "REDIS_REPLICATION_MODE": "master", "REDIS_PASSWORD": "first",
        "REDIS_DISABLE_COMMANDS": "FLUSHDB,FLUSHALL",
    }  # fmt: skip
    volumes = {"/bitnami/redis/data": data, "/opt/bitnami/redis/mounted-etc/overrides.conf": file_with("maxclients 77\n")}
    command = ["/opt/bitnami/scripts/redis/run.sh", "--repl-diskless-sync-delay", "0"]
    with Container(options, variables, *command, volumes=volumes, password="first") as primary:
        equal(primary("GET", "old"), b"v", "the data in the AOF is loaded")
        equal(primary.option("maxclients"), "77")
        contains(primary.shell("redis-cli -p $REDIS_PORT_NUMBER -a first flushall"), "unknown command")
        equal(primary.shell("stat -c %u /proc/1; tessera-health ready").split(), ["1001", "ready"])
        contains(primary.log(), "A mounted volume sets dir /bitnami/redis/data, appendonly yes")
        equal("does not write" in primary.log(), False)

        variables = {
            "VALKEY_PORT_NUMBER": "{port}", "VALKEY_REPLICATION_MODE": "replica", "VALKEY_PRIMARY_HOST": "127.0.0.1",
            "VALKEY_PRIMARY_PORT_NUMBER": primary.port, "VALKEY_PRIMARY_PASSWORD_FILE": "/run/secrets/primary", "VALKEY_PASSWORD": "second",
        }  # fmt: skip
        volumes = {"/bitnami": temporary_directory(), "/run/secrets/primary": file_with("first\n", mode=0o600)}
        with Container(options, variables, volumes=volumes, password="second") as replica:
            eventually(lambda: replica("GET", "old") == b"v", 60, "the replica is in sync", ignore=ReplyError)
            equal(replica.stop(), 0)
            contains(os.listdir(os.path.join(volumes["/bitnami"], "valkey/data")), "appendonlydir")


def test_bitnami_cluster(options):
    """The nodes know each other only by name. The guide's command then adds a node."""
    network = f"{engine.prefix}bitnami"
    names = [f"{engine.prefix}node-{number}" for number in (1, 2, 3, 4)]
    volumes = [temporary_directory() for _ in names]

    def start(number, *flags):
        engine.run("-d", "--name", names[number], "--no-healthcheck", "--net", network, "--network-alias", f"node-{number + 1}", *flags)

    def cli(number, *command):
        return engine("exec", "-e", "REDISCLI_AUTH=secret", names[number], "redis-cli", "-c", *command)

    image(options)
    engine("network", "create", network)
    try:
        for number in range(3):
            creator = ["-eREDIS_CLUSTER_CREATOR=yes", "-eREDIS_CLUSTER_REPLICAS=0"] if number == 0 else []
            start(number, "-eREDIS_PASSWORD=secret", "-eREDIS_NODES=node-1 node-2 node-3", *creator,
                  f"-v{volumes[number]}:/bitnami/redis/data", image(options))  # fmt: skip
        start(3, "-eTESSERA_PASSWORD=secret", image(options), "--cluster-enabled", "yes")
        eventually(lambda: "Cluster correctly created" in engine.logs(names[0]), 120, "the cluster is created")
        equal(cli(1, "set", "a", "v"), "OK\n")
        contains(engine("exec", names[2], "redis-cli", "get", "a"), "NOAUTH")
        contains(os.listdir(volumes[2]), "nodes.conf")

        with open(os.path.join(ROOT, "docs/guides/containers.md")) as guide:
            join = re.search(r"exec node-7 (.*)", guide.read().replace("\\\n", ""))[1]
        equal(engine("exec", names[3], *shlex.split(join)), "OK\n")
        eventually(lambda: cli(3, "get", "a") == "v\n", 60, "the new node has joined")
    except Exception:
        print(engine.logs(names[0]))
        raise
    finally:
        engine("kill", *names, check=False)
        engine("rm", "-f", "-v", *names, check=False)
        engine("network", "rm", network, check=False)


def test_variables_override_bitnamis_template_but_not_its_mounted_file(options):
    configuration = file_with("bind 127.0.0.1\nprotected-mode yes\nappendonly no\nshutdown-timeout 3\ndir /tmp\n")
    variables = ["-eREDIS_NODES=a b c", "-eREDIS_AOF_ENABLED=yes", "-eALLOW_EMPTY_PASSWORD=yes", "-eREDIS_DATA_DIR=/var/tmp"]
    script = "for name in bind protected-mode appendonly shutdown-timeout dir; do redis-server --print-option $name; done"
    as_in_the_file = ["127.0.0.1", "yes", "no", "3", "/tmp"]
    for directory, flags, expected in (
        ("etc", variables, ["* -::*", "no", "yes", "3", "/var/tmp"]),
        ("etc", [f"-v{temporary_directory()}:/bitnami/redis/data"], as_in_the_file),
        ("mounted-etc", variables, as_in_the_file),
    ):
        equal(run_script(options, script, *flags, f"-v{configuration}:/opt/bitnami/redis/{directory}/redis.conf"), expected)


def test_what_the_scripts_of_charts_need(options):
    script = """
        for name in file log net os validations; do . /opt/bitnami/scripts/lib$name.sh; done
        is_boolean_yes TRUE && ! is_boolean_yes "" && echo switches
        third_time() { ((++calls == 3)); }
        retry_while third_time 2 0 || echo "gave up after $calls"
        retry_while "eval third_time && echo succeeded" 2 0
        wait_for_dns_lookup pod 1 0
        echo '# dir /a' >file; replace_in_file file '^#* *dir .*' 'dir /b' false; cat file
        info hidden 2>/dev/null; debug hidden
        echo 'if [[ 1 -eq 1 ]]; then echo brackets; fi' >file; sh file
        command -v openssl
    """
    expected = ["switches", "gave up after 2", "succeeded", "127.0.0.9", "dir /b", "brackets", "/usr/bin/openssl"]
    equal(run_script(options, script, "--add-host=pod:127.0.0.9"), expected)


def test_every_spelling_starts_a_sentinel(options):
    script = """
        for command in redis-sentinel valkey-sentinel 'redis-server --sentinel' 'valkey-server --sentinel'; do
          set -- $command
          echo 'sentinel monitor main 127.0.0.1 7000 1' >sentinel.conf
          $1 sentinel.conf $2 >/dev/null &
          until redis-cli -p 26379 ping &>/dev/null; do kill -0 $!; sleep 0.05; done
          valkey-cli -p 26379 sentinel get-primary-addr-by-name main
          tessera-health
          kill $!; wait
        done
    """
    equal(run_script(options, script), ["127.0.0.1", "7000", "a Sentinel is running"] * 4)


def test_an_operators_sentinel(options):
    password = 'a "b" \\c'
    primary = Server(options.server, requirepass="secret").start()
    variables = {
        "SETUP_MODE": "sentinel", "SENTINEL_PORT": "{port}", "REDIS_PASSWORD": password, "MASTER_GROUP_NAME": "main", "IP": primary.host,
        "PORT": primary.port, "MASTER_PASSWORD": "secret",
    }  # fmt: skip
    sentinel = Container(options, variables, password=password)

    def wait_for_field(value):
        eventually(lambda: value.encode() in sentinel("SENTINEL", "MASTER", "main"), 60, f"the Sentinel reports {value}")

    with primary.client() as client:
        client.ok("AUTH", "secret")
        wait_for_field(client.info("server")["run_id"])
    sentinel("SENTINEL", "SET", "main", "failover-timeout", 7654321)
    equal(sentinel.stop(), 0)
    engine("start", sentinel.name)
    wait_for_field("7654321")


def test_redis_stack(options):
    variables = {"REDIS_ARGS": "--port {port} --requirepass secret --appendonly yes", "REDISEARCH_ARGS": "TIMEOUT 0"}
    volumes = {"/redis-stack.conf": file_with("appendonly no\nmaxclients 77\n")}
    with Container(options, variables, volumes=volumes, password="secret") as server:
        equal([server.option(name) for name in ("appendonly", "maxclients", "dir")], ["yes", "77", "/data"])
        equal(server.shell("tessera-health ready"), "ready\n")
        contains(server.log(), "REDISEARCH_ARGS sets search-timeout")


def test_an_operators_pod_without_the_entrypoint(options):
    variables = {
        "SETUP_MODE": "standalone", "PERSISTENCE_ENABLED": "true", "REDIS_PORT": "{port}", "REDIS_PASSWORD": "secret",
        "VALKEY_EXTRA_FLAGS": "--maxclients 77",
    }  # fmt: skip
    flags = ["--entrypoint", "redis-server", "--user", "1000", "--read-only"]
    with Container(options, variables, "--timeout", "0", flags=flags, password="secret") as server:
        equal([server.option(name) for name in ("appendonly", "maxclients", "shutdown-timeout")], ["yes", "77", "7"])
        contains(server.shell("cat /proc/1/status"), "Umask:\t0077")
    flags = [*flags, "--rm", "--no-healthcheck", "-eREDIS_PASSWORD_FILE=/run/secrets/missing"]
    contains(engine.run(*flags, image(options), "--timeout", "0", check=False), "clients would need no password")


def test_data_goes_to_the_volume(options):
    harbor = volume_of_redis(options, save="1 1")
    volumes = {"/var/lib/redis": harbor, "/opt/bitnami/redis/data": temporary_directory(), "/usr/local/etc/redis": temporary_directory()}
    with Container(options, {}, "--port", "{port}", volumes=volumes) as server:
        equal([server("GET", "old"), server.option("dir"), server.option("appendonly")], [b"v", "/var/lib/redis", "no"])
        equal(server("SAVE"), b"OK")
        equal(re.findall(r"does not write its data to the volume at (/[\w/]+)", server.log()), ["/opt/bitnami/redis/data"])
    volumes = {"/data": harbor, "/bitnami": temporary_directory()}
    with Container(options, {}, "--port", "{port}", volumes=volumes) as server:
        equal([server("GET", "old"), server.option("dir"), server.option("appendonly")], [b"v", "/data", "no"])
        contains(server.log(), "does not write its data to the volume at /bitnami")
    with Container(options, {"REDIS_DATA_DIR": "/srv/redis"}, "--port", "{port}", volumes={"/srv": temporary_directory()}) as server:
        equal([server.option("dir"), server("SAVE")], ["/srv/redis", b"OK"])


def test_valkeys_tools(options):
    with Container(options, {"VALKEY_PASSWORD": "secret"}, "--port", "{port}", "--appendonly", "yes", password="secret") as server:
        replies = server.shell(
            f"""
            VALKEYCLI_AUTH=secret valkey-cli -p {server.port} set 'a key' valkey://value
            valkey-cli --no-auth-warning -u valkey://default:secret@127.0.0.1:{server.port} get 'a key'
            VALKEYCLI_AUTH=secret valkey-cli -p {server.port} save"""
        )
        equal(replies.split(), ["OK", "valkey://value", "OK"])
        contains(server.shell("valkey-check-aof appendonlydir/appendonly.aof.manifest"), "valid")
        equal(
            server.shell(
                "valkey-check-rdb dump.rdb >/dev/null; head -c -9 dump.rdb >cut; valkey-check-rdb cut >/dev/null 2>&1 || echo bad"
            ),
            "bad\n",
        )


def test_backups_by_a_scheduled_job(options):
    server, backups = Server(options.server).start(), temporary_directory()
    os.chown(backups, 999, 999)
    server.call("SET", "k", "v")
    script = f"""
        tessera-cluster backup /backups --address {server.address} --keep 2
        tessera-cluster restore /backups --address {server.address} --overwrite
        tessera-cluster status {server.address} --timeout 60"""
    flags = ["--rm", "--no-healthcheck", "--net", "host", "--user", "999:999", "--read-only", "--cap-drop", "all", f"-v{backups}:/backups"]
    output = engine.run(*flags, image(options), "sh", "-ec", script)
    for part in ("Backed up 1 key", "Restored 1 key", "Single server"):
        contains(output, part)
    equal(server.call("GET", "k"), b"v")


def test_a_server_started_by_a_shell_saves_when_stopped(options):
    start = "valkey-server --port {port} --requirepass $REDIS_PASSWORD"
    for flags, command in (
        ([], ["sh", "-c", start]),
        (["--entrypoint", "/bin/sh"], ["-ec", f"echo starting\n{start}\n"]),
        ([], ["bash", "-c", f"trap 'echo stopped' EXIT; {start} & wait"]),
    ):
        data = temporary_directory()
        with Container(options, {"REDIS_PASSWORD": "secret"}, *command, flags=flags, volumes={"/data": data}, password="secret") as server:
            server("SET", "k", "v")
            status = server.stop()
            equal(sorted(os.listdir(data)), [".dump.rdb.id", ".dump.rdb.runs", "dump.rdb"], str(command))
            equal(status, 143 if command[0] == "bash" else 0, str(command))
    equal(engine.once(image(options), "sh", "-c", "sh -c 'exit 3' redis-server; echo $?"), "3\n")
