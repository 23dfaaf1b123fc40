"""Environment variables: Tessera's own, and those of other images, which count only in the container image.

These cases need no container, because TESSERA_IN_IMAGE=yes is all that the server checks. other_images.py has the others.
"""

import os
import re
import shutil

import pytest

from support.certificates import Authority
from support.ports import free_port
from support.process import Server, StartFailed, run, temporary_directory
from support.scenario import ROOT, Skip, contains, equal
from support.wait import eventually


def with_variables(variables):
    return ["env", *(f"{name}={value}" for name, value in {"TESSERA_IN_IMAGE": "yes", **variables}.items())]


def start(options, variables, **arguments):
    return Server(options.server, prefix=with_variables(variables), **arguments).start()


def refusal(options, variables, **arguments):
    """The log of a server that must not start."""
    server = Server(options.server, prefix=with_variables(variables), **arguments)
    try:
        server.start()
    except StartFailed:
        equal(server.wait(), 1)
        return server.log()
    raise AssertionError(f"it started with {variables}")


def value_of(options, option, variables, *arguments):
    return run([*with_variables(variables), options.server, "--print-option", option, *arguments]).removesuffix("\n")


def file_with(text):
    path = os.path.join(temporary_directory(), "file")
    with open(path, "w", newline="") as file:
        file.write(text)
    return path


def require_password(server, password):
    with server.client() as client:
        contains(client("GET", "k"), b"NOAUTH")
        equal(client("AUTH", password), b"OK")


def test_every_password_variable_closes_the_server(options):
    for name in ("REDIS_PASSWORD", "VALKEY_PASSWORD", "TESSERA_PASSWORD"):
        for variables in ({name: 'se"cret 1'}, {f"{name}_FILE": file_with('se"cret 1\r\n')}):
            server = start(options, variables)
            require_password(server, 'se"cret 1')
            contains(server.log(), f"{next(iter(variables))} sets requirepass, masterauth")
            equal("cret" in server.log(), False, "the log has no password")
    for name in ("REDIS_ARGS", "REDIS_EXTRA_FLAGS", "VALKEY_EXTRA_FLAGS"):
        server = start(options, {name: "--requirepass secret\n  --appendonly yes"})
        require_password(server, "secret")
        contains(server.log(), f"{name} sets requirepass, appendonly yes")


def test_a_host_ignores_the_variables_of_other_images(options):
    variables = {"REDIS_PASSWORD": "for-clients", "REDIS_NODES": "a b", "REDIS_ARGS": "--banana", "VALKEY_EXTRA_FLAGS": "--banana"}
    server = start(options, {**variables, "TESSERA_IN_IMAGE": ""})
    equal(server.call("SET", "k", "v"), b"OK")
    equal(server.call("CONFIG", "GET", "protected-mode")[1], b"yes")
    equal("REDIS_" in server.log(), False)
    server = start(options, {"TESSERA_IN_IMAGE": "", "TESSERA_PASSWORD": "secret"}, requirepass="")
    equal(server.call("SET", "k", "v"), b"OK")
    require_password(start(options, {"TESSERA_IN_IMAGE": "", "TESSERA_PASSWORD_FILE": file_with("secret\n")}), "secret")
    contains(refusal(options, {"TESSERA_IN_IMAGE": "", "TESSERA_PASSWORD_FILE": "/nowhere"}), "cannot read /nowhere")


def test_it_never_starts_open_with_a_password_variable(options):
    nopass = "default on nopass ~* &* +@all"
    for variables, arguments, reason in (
        ({"REDIS_PASSWORD": "secret"}, {"requirepass": ""}, "command line sets an empty requirepass"),
        ({"TESSERA_PASSWORD": "secret"}, {"user": nopass.split()}, "say nopass"),
        ({"VALKEY_PASSWORD": "secret", "VALKEY_ACLFILE": file_with(f"user {nopass}\n")}, {}, "say nopass"),
        ({"REDIS_ARGS": "--requirepass secret"}, {"config_file": file_with('requirepass ""\n')}, "sets an empty requirepass"),
        ({"REDIS_PASSWORD_FILE": "/nowhere"}, {}, "cannot read /nowhere"),
        ({"REDIS_PASSWORD_FILE": file_with("\n")}, {}, "is empty"),
        ({"TESSERA_PASSWORD_FILE": "/nowhere", "TESSERA_USER": "bob"}, {}, "cannot read /nowhere"),
        ({"TESSERA_PASSWORD_FILE": file_with("\n"), "TESSERA_USER": "bob"}, {}, "is empty"),
        ({"REDIS_ARGS": "--REQUIREPASS secret"}, {"requirepass": ""}, "command line sets an empty requirepass"),
        ({"ALLOW_EMPTY_PASSWORD": "no"}, {}, "no password is configured"),
    ):
        log = refusal(options, variables, **arguments)
        contains(log, reason)
        assert re.search(rf"{next(iter(variables))}\S* is set, but clients would need no password", log), log
        equal("Listening on" in log, False)
    require_password(start(options, {"REDIS_PASSWORD_FILE": "/nowhere"}, requirepass="other"), "other")
    equal(start(options, {"TESSERA_USER": "node", "TESSERA_PASSWORD": "secret"}, user=nopass.split()).call("PING"), b"PONG")
    contains(start(options, {"REDIS_PASS": "secret"}).log(), "REDIS_PASS does not set the password of this server")


def test_the_join_secret_can_come_from_a_file(options):
    server = start(options, {"TESSERA_JOIN_SECRET_FILE": file_with("open sesame\n")})
    equal(server.call("CONFIG", "GET", "cluster-join-secret")[1], b"open sesame")
    for path in ("/nowhere", file_with("\n")):
        contains(refusal(options, {"TESSERA_JOIN_SECRET_FILE": path}), "cannot read a secret from")


def test_an_unreadable_file_of_arguments_is_fatal(options):
    for name in ("REDIS_ARGS_FILE", "REDIS_EXTRA_FLAGS_FILE", "VALKEY_EXTRA_FLAGS_FILE"):
        contains(refusal(options, {name: "/nowhere"}), f"{name} is set, but the server cannot read /nowhere")
        equal(value_of(options, "port", {name: file_with("\n")}), "6379")


def test_the_entrypoint_passes_on_no_empty_password(options):
    if run(["sh", "-c", "setpriv --reuid=redis --regid=redis --clear-groups id -un 2>&1"], check=False) != "redis\n":
        raise Skip("it needs root, setpriv and the user redis")
    directory = temporary_directory()  # the entrypoint gives it to the user redis
    entrypoint = shutil.copy(os.path.join(ROOT, "conf/docker-entrypoint"), directory)
    stub = shutil.move(file_with("#!/bin/sh\nenv\n"), os.path.join(directory, "redis-server"))
    for script in (entrypoint, stub):
        os.chmod(script, 0o755)
    for text, expected in (("secret\r\n", "REDIS_PASSWORD=secret"), ("\r\n", "REDIS_PASSWORD_FILE={}")):
        secret = file_with(text)
        os.chmod(secret, 0o600)
        output = run(["env", "-i", "-C", directory, f"PATH={directory}:/usr/bin:/bin", f"REDIS_PASSWORD_FILE={secret}", entrypoint])
        equal(re.findall("(?m)^REDIS_.*", output), [expected.format(secret)])


def test_explicit_settings_win(options):
    server = start(options, {"REDIS_PASSWORD": "variable", "REDIS_AOF_ENABLED": "yes"}, requirepass="argument")
    require_password(server, "argument")
    contains(server.log(), "REDIS_PASSWORD does not set requirepass: command line overrides it")
    contains(server.log(), "REDIS_AOF_ENABLED sets appendonly yes")
    file = file_with("port 3\n")
    for expected, variables, arguments in (
        ("6379", {"REDIS_PORT_NUMBER": "", "REDIS_PORT": "1", "TESSERA_PORT": "tcp://10.0.0.1:1"}, []),
        ("1", {"REDIS_PORT_NUMBER": "1", "VALKEY_PORT_NUMBER": "2"}, []),
        ("2", {"REDIS_PORT_NUMBER": "1", "REDIS_PORT_NUMBER_FILE": file_with("2\n")}, []),
        ("2", {"REDIS_PORT_NUMBER": "1", "TESSERA_PORT": "2"}, []),
        ("2", {"REDIS_PORT_NUMBER": "1", "REDIS_ARGS": "--port 2"}, []),
        ("3", {"REDIS_PORT_NUMBER": "1", "REDIS_ARGS": "--port 2"}, [file]),
        ("4", {"REDIS_EXTRA_FLAGS": "--port 2"}, ["--port", 4]),
        ("5", {"VALKEY_EXTRA_FLAGS": "--port 5"}, ["--port", 4]),
        ("3", {"VALKEY_EXTRA_FLAGS": f"{file} --timeout 1"}, []),
    ):
        equal(value_of(options, "port", variables, *arguments), expected, f"{variables} {arguments}")
    # A start script that passes the variable on does not define the user twice.
    equal(value_of(options, "port", {"REDIS_ARGS": "--user a on --port 2"}, "--user", "a", "on", "--port", 2), "2")


def test_quoted_arguments_may_be_on_the_command_line_too(options):
    for name in ("REDIS_ARGS", "VALKEY_EXTRA_FLAGS"):
        equal(value_of(options, "requirepass", {name: '--requirepass "a b"'}, "--requirepass", "a b", "--port", 2), "a b")
    equal(value_of(options, "requirepass", {"REDIS_ARGS": '--requirepass "a"'}), '"a"')


def test_valkeys_flags_win_although_the_command_line_has_them(options):
    for flags in ("--maxmemory 10mb", "--user a on --maxmemory 10mb"):
        equal(value_of(options, "maxmemory", {"VALKEY_EXTRA_FLAGS": flags}, *flags.split(), "--maxmemory", "20mb"), str(10 << 20))
    equal(value_of(options, "save", {"VALKEY_EXTRA_FLAGS": "--save 60 1"}, "--save", 60, 1), "60 1")


def test_variables_set_their_options(options):
    operator = {"SETUP_MODE": "standalone"}
    tls = {"REDIS_TLS_ENABLED": "true"}
    replica = {"VALKEY_REPLICATION_MODE": "replica", "VALKEY_PRIMARY_HOST": "primary", "VALKEY_PASSWORD": "own"}
    for variables, expected in (
        ({"KUBERNETES_SERVICE_HOST": "10.0.0.1"}, {"protected-mode": "no"}),
        ({"KUBERNETES_SERVICE_HOST": ""}, {"protected-mode": "auto", "shutdown-timeout": "7", "appendonly": "no"}),
        ({"REDIS_RDB_POLICY": "900#1 60#10000"}, {"save": "900 1 60 10000"}),
        ({"REDIS_RDB_POLICY_DISABLED": "yes"}, {"save": ""}),
        ({"REDIS_ARGS": "--save 60 1 --save 10 5"}, {"save": "60 1 10 5"}),
        ({"REDIS_ALLOW_REMOTE_CONNECTIONS": "no"}, {"bind": "127.0.0.1 -::1"}),
        ({"REDIS_REPLICA_PORT": "tcp://10.0.0.1:6379"}, {"replica-announce-port": "0"}),
        (tls, {"port": "0", "tls-port": "6379", "tls-replication": "no"}),
        ({**tls, "REDIS_TLS_PORT": "6380", "REDIS_NODES": "a"}, {"port": "6379", "tls-port": "6380", "tls-cluster": "yes"}),
        ({"REDIS_TLS_PORT_NUMBER": "6380"}, {"tls-port": "0"}),
        ({**replica, "VALKEY_PRIMARY_PORT_NUMBER": "7000"}, {"replicaof": "primary 7000", "masterauth": "own"}),
        ({**replica, "ALLOW_EMPTY_PASSWORD": "yes"}, {"replicaof": "primary 6379", "masterauth": ""}),
        (
            {"REDIS_NODES": "a,b:7000; c", "REDIS_CLUSTER_ANNOUNCE_IP": "10.0.0.1"},
            {"cluster-seeds": "a b:7000 c", "cluster-announce-ip": ""},
        ),
        ({"REDIS_CLUSTER_DYNAMIC_IPS": "no", "REDIS_CLUSTER_ANNOUNCE_IP": "10.0.0.1"}, {"cluster-announce-ip": "10.0.0.1"}),
        ({"PERSISTENCE_ENABLED": "true"}, {"appendonly": "no"}),
        ({**operator, "PERSISTENCE_ENABLED": "true", "REDIS_PORT": "7000"}, {"appendonly": "yes", "port": "7000"}),
        (
            {"SETUP_MODE": "cluster", "TLS_MODE": "true", "REDIS_TLS_CERT": "/c"},
            {"cluster-enabled": "yes", "port": "0", "tls-cert-file": "/c"},
        ),
        ({**operator, "TLS_MODE": "true", "REDIS_TLS_CA_CERT": "/new"}, {"tls-ca-cert-file": "/new"}),
        ({**operator, "TLS_MODE": "true", "REDIS_TLS_CA_KEY": "/old"}, {"tls-ca-cert-file": "/old"}),
        ({**operator, "ACL_MODE": "true", "ACL_FILE_PATH": "/a", "REDIS_MAX_MEMORY": "8000000"}, {"aclfile": "/a", "maxmemory": "8000000"}),
        ({**operator, "EXTERNAL_CONFIG_FILE": file_with("maxclients 77\ndaemonize yes")}, {"maxclients": "77", "daemonize": "no"}),
    ):
        for option, value in expected.items():
            equal(value_of(options, option, variables), value, f"{option} with {variables}")


def test_a_sentinels_pod_never_starts_a_data_server(options):
    contains(refusal(options, {"SETUP_MODE": "sentinel"}), "SETUP_MODE=sentinel needs the image's entrypoint")


def test_commands_are_disabled(options):
    server = start(options, {"REDIS_DISABLE_COMMANDS": "FLUSHDB,GRAPH.QUERY, flushall,KEYS,FLUSHDB"}, rename_command=["KEYS", "NAMES"])
    with server.client() as client:
        for command in ("FLUSHDB", "FLUSHALL"):
            contains(client(command), b"unknown command")
        equal(client("NAMES", "*"), [])
    equal(re.findall(r"REDIS_DISABLE_COMMANDS does not disable (\S+):", server.log()), ["GRAPH.QUERY"])
    contains(refusal(options, {}, rename_command=["GRAPH.QUERY", "X"]), "No such command")


def test_bad_and_ignored_variables_are_named(options):
    ignored = {
        "REDISGEARS_ARGS": "x", "REDIS_SENTINEL_HOST": "x", "REDIS_MASTER_HOST": "x", "REDIS_AOF_ENABLED": "maybe",
        "REDIS_PORT_NUMBER": "x", "REDIS_DATA_DIR": "./on/the/host", "REDIS_CLUSTER_CREATOR": "yes", "VALKEY_IO_THREADS": "2",
        "REDIS_REPLICATION_MODE": "standalone",
    }  # fmt: skip
    log = start(options, {**ignored, "REDIS_IO_THREADS": "1", "REDIS_PASSWORD": ""}).log()
    equal(sorted(re.findall(r"(\S+) is ignored", log)), sorted(ignored))
    for variables, message in (
        ({"REDIS_REPLICATION_MODE": "slave"}, "no primary is named"),
        ({"REDIS_IO_THREADS": "many"}, "File: REDIS_IO_THREADS"),
        ({"REDIS_ARGS": "--loadmodule /redisai.so"}, "modules are not supported"),
    ):
        contains(refusal(options, variables), message)


def test_config_rewrite_does_not_copy_variables(options):
    file = file_with("timeout 5\n")
    server = start(options, {"REDIS_PASSWORD": "secret", "REDIS_ARGS": "--maxclients 77"}, config_file=file)
    with server.client() as client:
        client.ok("AUTH", "secret")
        client.ok("CONFIG", "REWRITE")
    with open(file) as rewritten:
        equal(re.findall("secret|maxclients", rewritten.read()), [])


def test_an_rdb_file_is_loaded_when_a_variable_turns_the_aof_on(options):
    """An older image ignored the variable, and so it left only an RDB file."""
    old = Server(options.server).start()
    old.call("SET", "old", "v")
    old.call("SAVE")
    old.kill()
    server = start(options, {"REDIS_ARGS": "--appendonly yes --appendfsync always"}, directory=old.directory)
    equal(server.call("GET", "old"), b"v")
    equal(server.info()["aof_enabled"], "1")
    eventually(lambda: server.info()["aof_rewrite_in_progress"] == "0", 60, "the AOF is written")
    server.call("SET", "new", "v")
    server.kill()
    equal(server.start().call("EXISTS", "old", "new"), 2)


def test_a_start_without_the_variable_in_between_loses_nothing(options):
    directory = temporary_directory()
    with_aof = {"REDIS_ARGS": "--appendonly yes"}
    for count, variables in enumerate((with_aof, {}, with_aof, with_aof), 1):
        server = start(options, variables, directory=directory)
        equal(server.call("INCR", "starts"), count)
        server.call("SAVE")
        server.terminate()
    equal([name for name in os.listdir(directory) if "not-loaded" in name], [])


@pytest.mark.threads
@pytest.mark.extended
def test_the_creator_joins_nodes_over_tls(options):
    authority = Authority()
    certificate, key = authority.issue("node")
    ports = [free_port() for _ in range(3)]
    common = {
        "PATH": f"{os.path.join(ROOT, 'conf')}:{os.environ['PATH']}", "VALKEY_PASSWORD_FILE": file_with("secret\n"),
        "VALKEY_NODES": " ".join(f"127.0.0.1:{port}" for port in ports), "VALKEY_CLUSTER_REPLICAS": 0, "VALKEY_TLS_ENABLED": "yes",
        "VALKEY_TLS_CERT_FILE": certificate, "VALKEY_TLS_KEY_FILE": key, "VALKEY_TLS_CA_FILE": authority.certificate,
        "TESSERA_CREATE_TIMEOUT": 60,
    }  # fmt: skip
    creator, *_ = [start(options, {**common, "VALKEY_TLS_PORT_NUMBER": port, "VALKEY_CLUSTER_CREATOR": port == ports[0]}) for port in ports]
    eventually(lambda: "Cluster correctly created" in creator.log(), 120, "the cluster is created")
    cli = ["redis-cli", *authority.arguments((certificate, key)), "-c", "-p", ports[1], "-a", "secret", "--no-auth-warning"]
    equal([run([*cli, "set", name, "v"]) for name in "abc"], ["OK\n"] * 3)


def test_the_guide_lists_every_variable(options):
    with open(os.path.join(ROOT, "server/config/variable_table.cc")) as table:
        names = re.findall(r'\.(?:name|alias) = "([^"]+)"', table.read())
    text = ""
    for page in ("reference/containers.md", "guides/containers.md"):
        with open(os.path.join(ROOT, "docs", page)) as guide:
            text += guide.read()
    assert len(names) > 50
    equal([name for name in names if f"`{name.replace('*', 'REDIS')}`" not in text], [])


def test_module_arguments_set_options(options):
    variables = {
        "REDISEARCH_ARGS": "MAXSEARCHRESULTS -1 TIMEOUT 7",
        "REDISTIMESERIES_ARGS": "retention_policy 60000 OSS_GLOBAL_PASSWORD hunter2 DUPLICATE_POLICY LAST CHUNK_SIZE_BYTES 1",
    }
    file = file_with(
        "bf-initial-size 5\nloadmodule /lib/rediscompat.so\nloadmodule /lib/redisgears.so v8-plugin-path /lib/v8.so\n"
        "loadmodule /lib/redisbloom.so INITIAL_SIZE 9 CF_MAX_EXPANSIONS 3 cf-bucket-size 4 ERROR_RATE\n"
    )
    server = start(options, variables, config_file=file)
    expected = {
        "search-timeout": b"7", "ts-retention-policy": b"60000", "ts-duplicate-policy": b"last", "ts-chunk-size-bytes": b"4096",
        "bf-initial-size": b"5", "cf-max-expansions": b"3", "cf-bucket-size": b"4",
    }  # fmt: skip
    for _ in range(2):
        equal({name: server.call("CONFIG", "GET", name)[1] for name in expected}, expected)
        server.call("CONFIG", "REWRITE")
        server.kill()
        server.start()
    server.call("FT.CREATE", "i", "SCHEMA", "t", "TEXT")
    equal(server.call("FT.SEARCH", "i", "*", "LIMIT", 0, 2_000_000, "TIMEOUT", 0), [0])
    for warning in (
        "redisgears.so is not loaded",
        "OSS_GLOBAL_PASSWORD has no effect",
        "ts-chunk-size-bytes is ignored",
        "ERROR_RATE has no value",
    ):
        contains(server.log(), warning)
    assert "hunter2" not in server.log()
