"""The tutorial in real containers: the image, its entrypoint, one node with a redis.conf and a volume, then steps 2 to 12.

Uses docker or podman, or what $CONTAINER_ENGINE names.
"""

import json
import os
import re
import shutil
import time

import pytest

from support.certificates import Authority
from support.cluster_guide import ClusterGuide
from support.containers import ContainerCluster, engine
from support.ports import bindable, free_port
from support.process import run, temporary_directory
from support.resp import Client, ProtocolViolation, ReplyError
from support.scenario import ROOT, Skip, contains, equal
from support.tutorial import walk
from support.wait import eventually

pytestmark = [pytest.mark.long_form(15, compile=True, node_timeout_ms=None), pytest.mark.containers, pytest.mark.timeout(1800)]
SETTINGS = {
    "image": None,  # an image that is there already
    "compile": False,  # compile the server in the image's build
    "keys": 1000,
    "node_timeout_ms": 5000,  # for shorter failovers; None for the stock 15 s
}

TUTORIAL_PORTS = range(6381, 6389)


def image(options):
    engine.require()
    return options.image or engine.image(None if options.compile else options.server)


def name(what):
    return engine.prefix + what


def wait_for(port, what=None):
    """Until the server answers and has loaded its data."""

    def answers():
        with Client(port, timeout_s=5) as client:
            return client.ok("PING") == b"PONG"

    eventually(answers, 120, what, ignore=(OSError, ReplyError, ProtocolViolation))


def status_of(text):
    """/proc/PID/status by field."""
    return dict(line.split(":\t", 1) for line in text.splitlines() if ":\t" in line)


def test_image_says_what_it_is(options):
    inspected = json.loads(engine("image", "inspect", image(options)))[0]
    config = inspected["Config"]
    equal(config["Entrypoint"], ["docker-entrypoint.sh"])
    equal(config["Cmd"], ["redis-server"])
    equal(config["WorkingDir"], "/data")
    equal(list(config["Volumes"]), ["/data"])
    equal(sorted(config["ExposedPorts"]), ["16379/tcp", "6379/tcp"])
    equal(config["StopSignal"] in ("SIGTERM", "15"), True)
    equal((config.get("Healthcheck") or inspected["Healthcheck"])["Test"], ["CMD", "tessera-health"])
    version = engine.once(image(options), "redis-server", "--version")
    contains(version, f"v={config['Labels']['org.opencontainers.image.version']} ")
    for tool in ("redis-cli", "redis-benchmark"):
        contains(engine.once(image(options), tool, "--version"), tool)
    equal(engine.once(image(options), "id", "redis").strip(), "uid=999(redis) gid=999(redis) groups=999(redis)")


def test_entrypoint_starts_like_the_official_one(options):
    """Whoever starts it: the server runs as who it should, writes to /data, and stops with 0."""
    port = free_port()
    server = ["--port", port, "--appendonly", "yes"]
    for what, flags, uid, umask in (
        ("as root it becomes redis", ["--privileged=true"], "999", "0077"),
        ("without capabilities", ["--cap-drop", "all"], "0", "0077"),
        ("without the right to change owners", ["--cap-drop", "all", "--cap-add", "setuid", "--cap-add", "setgid"], "999", "0077"),
        ("as somebody", ["--user", "1234"], "1234", "0077"),
        ("nothing but /data can be written", ["--read-only"], "999", "0077"),
        ("all of it", ["--read-only", "--user", "1234:1234", "--cap-drop", "all", "--tmpfs", "/data:mode=1777"], "1234", "0077"),
    ):
        engine.run("-d", "--name", name("entry"), "--net", "host", *flags, image(options), *server)
        wait_for(port, what)
        status = status_of(engine("exec", name("entry"), "cat", "/proc/1/status"))
        equal(status["Name"], "redis-server", what)
        equal(status["Uid"].split()[1], uid, what)
        equal(status["Umask"], umask, what)
        if uid != "0" or flags == ["--cap-drop", "all"]:
            equal(int(status["CapEff"], 16), 0, what)
        contains(engine("exec", name("entry"), "tessera-health"), "PONG", what)
        equal(engine("exec", name("entry"), "tessera-health", "ready").strip(), "ready", what)
        with Client(port) as client:
            equal(client.ok("CONFIG", "GET", "protected-mode"), [b"protected-mode", b"auto"])
            equal(client.ok("SET", "k", "v"), b"OK")
        engine("stop", name("entry"), timeout_s=120)
        equal(engine.state(name("entry"))["ExitCode"], 0, what)
        log = engine.logs(name("entry"))
        contains(log, "Received SIGTERM", what)
        engine("rm", "-f", "-v", name("entry"))
    contains(engine.once(image(options), "redis-cli", "--help", check=False), "Usage: redis-cli", "other commands simply run")
    equal(engine.once(image(options), "sh", "-c", "umask; id -u").split(), ["0077", "0"], "other commands stay root")
    contains(engine.once(image(options), "/nowhere.conf", check=False), "/nowhere.conf")
    unhealthy = engine.once(image(options), "sh", "-c", "tessera-health || echo refused", check=False)
    contains(unhealthy, "refused", "a server that does not answer is not healthy")


def test_who_comes_from_valkey_finds_everything(options):
    port = free_port()
    engine.run(
        "-d", "--name", name("entry"), "--net", "host", "--user", "valkey", "-e", f"VALKEY_EXTRA_FLAGS=--port {port} --bind * -::*",
        image(options), "valkey-server", "--maxclients", "77",
    )  # fmt: skip
    wait_for(port, "valkey-server")
    asked = engine("exec", name("entry"), "valkey-cli", "-p", port, "config", "get", "maxclients", "bind").split()
    equal(sorted(asked), sorted(["maxclients", "77", "bind", "*", "-::*"]))
    equal(engine("exec", name("entry"), "tessera-health", "ready").strip(), "ready")
    engine("rm", "-f", "-v", name("entry"))


def test_the_check_speaks_tls_as_the_server_does(options):
    """Whatever the options say of certificates; a key with a password is the server's alone."""
    authority, folder = Authority(), temporary_directory()
    certificate, key = authority.issue("server")
    run(["openssl", "ec", "-aes128", "-passout", "pass:secret", "-in", key, "-out", f"{folder}/locked.key"])
    for source, target in ((certificate, "tls.crt"), (key, "tls.key"), (authority.certificate, "ca.crt")):
        shutil.copy(source, os.path.join(folder, target))
    run(["openssl", "rehash", folder])
    run(["chmod", "-R", "a+rX", folder])
    port = free_port()
    by_name = ["--port", 0, "--tls-port", port, "--tls-cert-file", "/c/tls.crt"]
    for what, flags, server in (
        ("a folder of authorities", [], [*by_name, "--tls-key-file", "/c/tls.key", "--tls-ca-cert-dir", "/c"]),
        ("no authority", [], [*by_name, "--tls-key-file", "/c/tls.key", "--tls-auth-clients", "no"]),
        ("a key with a password", [],
         [*by_name, "--tls-key-file", "/c/locked.key", "--tls-key-file-pass", "secret", "--tls-auth-clients", "no"]),
        ("the image's certificates, another port", ["-e", "TESSERA_CERTIFICATES=/c"], ["--tls-port", port]),
        ("a plain port beside it", ["-e", "TESSERA_CERTIFICATES=/c"], ["--tls-port", port, "--port", free_port()]),
    ):  # fmt: skip
        engine.run("-d", "--name", name("entry"), "--net", "host", "-v", f"{folder}:/c:ro", *flags, image(options), *server)
        try:
            eventually(lambda: engine("exec", name("entry"), "tessera-health", check=False).strip() == "PONG", 60, what)
            equal(engine("exec", name("entry"), "tessera-health", "ready").strip(), "ready", what)
        finally:
            engine("rm", "-f", "-v", name("entry"))


def test_the_check_has_a_user_of_its_own(options):
    """Where `default` is off; with the rights that the manual gives it."""
    port = free_port()
    file = os.path.join(temporary_directory(), "redis.conf")
    with open(os.path.join(ROOT, "docs/guides/users.md")) as manual, open(file, "w") as out:
        user = re.search(r"^ *(user health .*>(\S+) .*)$", manual.read(), re.M)
        out.write(f"port {port}\nuser default off\n{user[1]}\n")
    engine.run(
        "-d", "--name", name("entry"), "--net", "host", "-v", f"{file}:/etc/redis/redis.conf:ro", "-e", "TESSERA_USER=health",
        "-e", f"TESSERA_PASSWORD={user[2]}", image(options), "/etc/redis/redis.conf",
    )  # fmt: skip
    eventually(lambda: engine("exec", name("entry"), "tessera-health", check=False).strip() == "PONG", 60, "it is well")
    equal(engine("exec", name("entry"), "tessera-health", "ready").strip(), "ready")
    with Client(port) as client:
        contains(client("GET", "k"), b"NOAUTH")
    engine("rm", "-f", "-v", name("entry"))


def test_anybody_reads_a_mounted_configuration(options):
    """Where Debian's package has a folder of its own; with line ends of Windows, and a password from a file with lines."""
    port = free_port()
    file = os.path.join(temporary_directory(), "redis.conf")
    with open(file, "w", newline="\r\n") as out:
        out.write(f"port {port}\nbind 127.0.0.1\nappendonly yes\n")
    engine.run(
        "-d", "--name", name("entry"), "--net", "host", "--user", "1234", "-v", f"{file}:/etc/redis/redis.conf:ro",
        "-e", "TESSERA_PASSWORD=two\nlines\n", image(options), "redis-server", "/etc/redis/redis.conf",
    )  # fmt: skip
    eventually(lambda: "PONG" in engine("exec", name("entry"), "tessera-health", check=False), 30, "it is well")
    with Client(port) as client:
        equal(client.ok("AUTH", "two\nlines\n"), b"OK")
    engine("rm", "-f", "-v", name("entry"))


def test_protected_mode_is_off(options):
    """Whoever sets defaults of his own, or replaces the entrypoint."""
    port = free_port()
    for flags, maxclients in ((["-e", "TESSERA_DEFAULTS=maxclients 77"], b"77"), (["--entrypoint", "redis-server"], b"10000")):
        engine.run("-d", "--name", name("entry"), "--net", "host", *flags, image(options), "--port", port)
        wait_for(port, str(flags))
        with Client(port) as client:
            equal(client.ok("CONFIG", "GET", "protected-mode"), [b"protected-mode", b"auto"], str(flags))
            equal(client.ok("CONFIG", "GET", "maxclients"), [b"maxclients", maxclients], str(flags))
        engine("rm", "-f", "-v", name("entry"))


def test_the_variables_hold_without_the_entrypoint(options):
    """As with `command:` in Kubernetes."""
    port = free_port()
    engine.run(
        "-d", "--name", name("entry"), "--net", "host", "-e", "TESSERA_PASSWORD=secret", "-e", f"TESSERA_PORT={port}",
        "--entrypoint", "redis-server", image(options),
    )  # fmt: skip
    eventually(lambda: engine("exec", name("entry"), "tessera-health", "ready", check=False).strip() == "ready", 60, "it is ready")
    with Client(port) as client:
        contains(client("PING"), b"NOAUTH")
        equal(client("AUTH", "secret"), b"OK")
    engine("rm", "-f", "-v", name("entry"))


def test_health_check_finds_the_server(options):
    port = free_port()
    directory = temporary_directory()
    os.chmod(directory, 0o755)
    configuration = os.path.join(directory, "redis.conf")
    with open(configuration, "w") as file:
        file.write(f'port "{port}"\nbind 127.0.0.2\n')
    os.chmod(configuration, 0o644)
    mount = ["-v", f"{configuration}:/etc/redis.conf"]
    for what, arguments in (("file", ["/etc/redis.conf"]), ("command line", ["--port", port, "--bind", "127.0.0.2", "127.0.0.3"])):
        engine.run("-d", "--name", name("entry"), "--net", "host", *mount, image(options), *arguments)
        eventually(lambda: engine("exec", name("entry"), "tessera-health", "ready", check=False).strip() == "ready", 120, what)
        engine("rm", "-f", "-v", name("entry"))


def stock_redis_conf(directory):
    """Debian's complete redis.conf, edited as the tutorial does."""
    try:
        with open("/etc/redis/redis.conf") as file:
            text = file.read()
    except OSError as error:
        raise Skip(f"no stock redis.conf to mount: {error}")
    for pattern, line in (
        (r"^bind .*", "# bind 127.0.0.1 -::1"),
        (r"^protected-mode .*", "protected-mode no"),
        (r"^daemonize .*", "daemonize no"),
        (r"^appendonly .*", "appendonly yes"),
        (r"^dir .*", "dir ./"),
        (r"^pidfile .*", ""),
        (r"^logfile .*", 'logfile ""'),
        (r"^databases .*", "databases 9"),
    ):
        text = re.sub(pattern, line, text, count=1, flags=re.M)
    assert len(text) > 80000, "not a complete redis.conf"
    path = os.path.join(directory, "redis.conf")
    with open(path, "w") as file:
        file.write(text)
    os.chmod(path, 0o644)
    os.chmod(directory, 0o755)
    return path


def test_step_1_one_node_with_a_configuration_and_a_volume(options):
    configuration = stock_redis_conf(temporary_directory())
    data = temporary_directory("tessera-data-")
    port = 6379 if bindable(6379) else free_port()

    def start():
        engine.run(
            "-p", f"{port}:6379", "--name", name("some-redis"), "--privileged=true", "-v", f"{configuration}:/etc/redis/redis.conf",
            "-v", f"{data}:/data", "-d", image(options), "redis-server", "/etc/redis/redis.conf",
        )  # fmt: skip
        wait_for(port)

    start()
    with Client(port) as client:
        equal(client.ok("CONFIG", "GET", "databases"), [b"databases", b"9"])
        equal(client.ok("CONFIG", "GET", "appendonly"), [b"appendonly", b"yes"])
        for index in range(1000):
            client.ok("SET", f"key:{index}", f"value {index}")
    equal(engine("exec", name("some-redis"), "redis-cli", "get", "key:7").strip(), "value 7")
    engine("rm", "-f", "-v", name("some-redis"))
    start()
    with Client(port) as client:
        equal(client.ok("DBSIZE"), 1000, "data survive the container")
        equal(client.ok("GET", "key:999"), b"value 999")
    # A node with data ends cleanly well inside the ten seconds.
    engine(
        "exec", name("some-redis"), "redis-benchmark", "-t", "set", "-n", "200000", "-r", "1000000", "-d", "100", "-P", "50", "-q",
        timeout_s=300,
    )  # fmt: skip
    with Client(port) as client:
        keys = client.ok("DBSIZE")
    started = time.monotonic()
    engine("stop", name("some-redis"), timeout_s=120)
    took = time.monotonic() - started
    equal(engine.state(name("some-redis"))["ExitCode"], 0)
    print(f"  stopped with {keys} keys in {took:.2f} s")
    assert took < 5, f"docker stop took {took:.1f} s"
    engine("start", name("some-redis"))
    wait_for(port)
    with Client(port) as client:
        equal(client.ok("DBSIZE"), keys, "nothing is lost")
    engine("rm", "-f", "-v", name("some-redis"))


def test_steps_2_to_12_six_nodes(options):
    ports = list(TUTORIAL_PORTS)
    if not all(bindable(p) and bindable(p + 10000) for p in ports):
        ports = [free_port() for _ in ports]
        print(f"  the tutorial's ports are taken; these are used: {ports}")
    cluster = ContainerCluster(engine, image(options), 6, ports, node_timeout_ms=options.node_timeout_ms)
    first = cluster.servers[0]
    walk(cluster, options.keys)
    print(f"  docker stop of a primary took {first.stop_s[0]:.2f} s")
    assert first.stop_s[0] < 10, "docker stop took longer than its grace period"


@pytest.mark.release
def test_the_cluster_guide(options):
    """CI leaves it out, because the test above takes the same steps in containers."""
    under_test = image(options)
    guide = ClusterGuide(engine.shell_function(), under_test)
    try:
        guide.follow()
    finally:
        for node in guide.names():
            engine("rm", "-f", node, check=False)
            engine("volume", "rm", node, check=False)
