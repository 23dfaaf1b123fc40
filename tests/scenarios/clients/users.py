"""Users with rights in real processes: files as people save them, replicas and clusters whose nodes log in, tools that have a
user of least rights each. These users are the manual's; a change here is one there."""

import os
import re
import shutil
import signal
import subprocess

import pytest

from support.http import get, parse_metrics, value
from support.one_shard import cluster_shard
from support.ports import free_port
from support.process import Server, StartFailed, run, temporary_directory
from support.resp import Error, encode, parse_info
from support.scenario import ROOT, Skip, contains, equal
from support.wait import eventually

EXPORTER = shutil.which("prometheus-redis-exporter") or shutil.which("redis_exporter")
MANUAL = open(os.path.join(ROOT, "docs/guides/users.md")).read()


def users_of_the_manual(*names):
    """Their lines, as the manual has them, with the passwords there."""
    lines = [re.search(rf"^ *(user {name} .*)$", MANUAL, re.M) for name in names]
    assert all(lines), f"the manual does not name {names}"
    return "".join(line[1] + "\n" for line in lines)


def write(text, name="users.acl"):
    path = os.path.join(temporary_directory(), name)
    with open(path, "wb") as file:
        file.write(text if isinstance(text, bytes) else text.encode())
    return path


def as_user(server, name, password):
    client = server.client()
    client.ok("AUTH", name, password)
    return client


def refused(server):
    """The log of a server that does not start."""
    try:
        server.start()
    except StartFailed:
        return server.log()
    raise AssertionError(f"{server} started")


def test_files_as_people_save_them(options):
    for text in (b"user ann on >a ~a* +get\nuser bob off", b"\xef\xbb\xbf# Ann and Bob\r\n\r\nuser ann on >a ~a* +get\r\nuser bob off\r\n"):
        server = Server(options.server, aclfile=write(text)).start()
        equal(server.call("ACL", "USERS"), [b"ann", b"bob", b"default"])
        with as_user(server, "ann", "a") as ann:
            equal(ann("GET", "a1"), None)
            equal(ann("GET", "b"), b"NOPERM No permissions to access a key")
    # In a configuration file the same users are one line each.
    path = write("port 0\nuser ann on >a ~a* +get\n\nuser bob on +nosuch\n", "redis.conf")
    log = refused(Server(options.server, config_file=path))
    contains(log, "at line 4")
    contains(log, ">>> 'user bob on +nosuch'")
    contains(log, "Unknown command or category name in ACL")
    path = write("user ann on\n\nuser bob on +nosuch\n")
    contains(refused(Server(options.server, aclfile=path)), f"{path}:3: Error in applying operation '+nosuch': Unknown command")
    contains(refused(Server(options.server, aclfile="/nonexistent/users.acl")), "/nonexistent/users.acl': No such file")


def test_saved_whole_or_not_at_all(options):
    path = write("user ann on >a ~a* +get\n")
    server = Server(options.server, aclfile=path).start()
    with server.client() as admin:
        admin.ok("ACL", "SETUSER", "bob", "on", ">b", "+@read", "-get", "(+set %W~b*)")
        admin.ok("ACL", "SAVE")
        told = admin.ok("ACL", "LIST")
        with open(path, "rb") as file:
            saved = file.read()
        equal(saved.splitlines(), told)
        os.mkdir(path + ".tmp")  # in the way of the new file
        admin.ok("ACL", "SETUSER", "ann", "off")
        assert isinstance(admin("ACL", "SAVE"), Error)
        with open(path, "rb") as file:
            equal(file.read(), saved, "the old file is whole")
        admin.ok("ACL", "LOAD")
        equal(admin("ACL", "LIST"), told)
        with open(path, "ab") as file:
            file.write(b"user eve on +nosuch\n")
        contains(admin("ACL", "LOAD"), f"{path}:4: Error in applying operation '+nosuch'".encode())
        equal(admin("ACL", "LIST"), told, "nothing has changed")


def test_the_configuration_keeps_users(options):
    path = write("# ours\nuser ann on >a ~a* +get\ntimeout 0\n", "redis.conf")
    server = Server(options.server, config_file=path, requirepass="secret").start()
    with as_user(server, "default", "secret") as admin:
        admin.ok("ACL", "SETUSER", "bob", "on", ">b", "(+set ~b*)")
        admin.ok("CONFIG", "REWRITE")
        told = admin.ok("ACL", "LIST")
    text = open(path).read()
    equal("user default" in text, False, "requirepass says all of it")
    equal(text.startswith("# ours\nuser ann on "), True, text)
    server.terminate()
    server.options.pop("requirepass")
    server.start()
    with as_user(server, "default", "secret") as admin:
        equal(admin("ACL", "LIST"), told)


def test_who_loses_a_channel_is_disconnected(options):
    server = Server(options.server).start()
    with server.client() as admin:
        admin.ok("ACL", "SETUSER", "ann", "on", "nopass", "+@all", "&news", "&jobs")
        with as_user(server, "ann", "") as reader, as_user(server, "ann", "") as other:
            reader.ok("SUBSCRIBE", "jobs"), other.ok("SUBSCRIBE", "news")
            admin.ok("ACL", "SETUSER", "ann", "resetchannels", "&news")
            equal(admin("PUBLISH", "jobs", "x"), 0)
            equal(admin("PUBLISH", "news", "x"), 1)
            equal(other.read(), [b"message", b"news", b"x"])
            try:
                reader.read()
                raise AssertionError("it is still there")
            except ConnectionError:
                pass


def test_replicas_log_in(options):
    """Of and to Redis as well; with a user who may do nothing else."""
    rules = users_of_the_manual("replica").split()[2:]
    for primary_binary, replica_binary in (
        (options.server, options.server), (options.server, options.reference), (options.reference, options.server)
    ):  # fmt: skip
        primary = Server(primary_binary, repl_diskless_sync_delay=0).start()
        with primary.client() as admin:
            admin.ok("ACL", "SETUSER", "replica", *rules)
            admin.ok("ACL", "SETUSER", "default", "off")
            password = next(rule[1:] for rule in rules if rule.startswith(">"))
            replica = Server(replica_binary, masteruser="replica", masterauth=password).start()
            replica.call("REPLICAOF", primary.host, primary.port)
            eventually(lambda: replica.info("replication")["master_link_status"] == "up", 60, f"{replica} follows {primary}")
            admin.ok("SET", "k", "v")
            equal(admin("WAIT", 1, 30000), 1)
            equal(admin("ACL", "LOG"), [], "nothing was refused")
            # Users are each server's own.
            equal(replica.call("ACL", "USERS"), [b"default"])


class GuardedCluster:
    """Three primaries and three replicas that know two users of the manual and nobody else."""

    NAMES = ("admin", "node")

    def __init__(self, binary):
        lines = users_of_the_manual(*self.NAMES)
        self.passwords = dict(re.findall(r"user (\w+) .*?>(\S+)", lines))
        text = "user default off\n" + lines + f"masteruser node\nmasterauth {self.passwords['node']}\n"
        path = write(text, "redis.conf")
        self.servers = []
        for _ in range(6):
            server = Server(binary, cluster_enabled="yes", cluster_node_timeout=6000, repl_diskless_sync_delay=0)
            # Each has a file of its own, for CONFIG REWRITE.
            server.config_file = shutil.copy(path, server.directory)
            self.servers.append(server.start())

    def environment(self, user):
        return {**os.environ, "TESSERA_USER": user, "TESSERA_PASSWORD": self.passwords[user]}

    def admin(self, server):
        return as_user(server, "admin", self.passwords["admin"])

    def ask(self, server, *words):
        with self.admin(server) as client:
            return client.ok(*words)

    def redis_cli(self, *arguments):
        return run(["redis-cli", "--user", "admin", "--pass", self.passwords["admin"], "--no-auth-warning", *arguments], timeout_s=400)


@pytest.mark.release
def test_a_cluster_with_default_off(options):
    cluster = GuardedCluster(options.server)
    first = cluster.servers[0]
    made = subprocess.run(
        [os.path.join(ROOT, "conf/create-cluster"), *(server.address for server in cluster.servers)],
        env=cluster.environment("node"), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300,
    )  # fmt: skip
    equal(made.returncode, 0, made.stdout)

    def link_of(server):
        return parse_info(cluster.ask(server, "INFO", "replication")).get("master_link_status")

    for server in cluster.servers[3:]:
        eventually(lambda: link_of(server) == "up", 60, f"{server} follows its primary")

    def health(server, what):
        done = subprocess.run(
            [os.path.join(ROOT, "conf/tessera-health"), what], stdout=subprocess.PIPE, text=True,
            env={**cluster.environment("node"), "TESSERA_HOST": server.host, "TESSERA_PORT": str(server.port)},
        )  # fmt: skip
        return done.stdout.strip()

    equal(health(first, "alive"), "PONG")
    eventually(lambda: health(first, "ready") == "ready", 60, "it is ready")
    equal(health(first, "spare"), "a replica can take over")

    # A slot with keys moves: redis-cli has the source log in to the target (MIGRATE AUTH2).
    with cluster.admin(first) as admin:
        key = next(f"k{n}" for n in range(10000) if admin("CLUSTER", "KEYSLOT", f"k{n}") < 100)
        admin.ok("SET", key, "v")
        source, target = (cluster.ask(server, "CLUSTER", "MYID").decode() for server in cluster.servers[:2])
        cluster.redis_cli(
            "--cluster", "reshard", first.address, "--cluster-from", source, "--cluster-to", target, "--cluster-slots", 100, "--cluster-yes"
        )
        contains(admin("GET", key), b"MOVED")
    with cluster.admin(cluster.servers[1]) as admin:
        equal(admin("GET", key), b"v")
    contains(
        eventually(lambda: cluster.redis_cli("--cluster", "check", first.address), 60, "check", ignore=AssertionError),
        "[OK] All 16384 slots covered.",
    )

    # A primary that ends has its replica take over, to which it logs in.
    first.signal(signal.SIGTERM)
    equal(first.wait(60), 0)
    contains(first.log(), "The slots are handed over")
    for server in cluster.servers[1:]:
        notes = [dict(zip(entry[::2], entry[1::2])) for entry in cluster.ask(server, "ACL", "LOG")]
        equal([(note[b"username"], note[b"object"]) for note in notes], [], f"{server} refused nothing")


@pytest.mark.extended
def test_the_exporter_has_a_user_of_its_own(options):
    if EXPORTER is None:
        raise Skip("no prometheus-redis-exporter on this machine (apt install prometheus-redis-exporter)")
    lines = users_of_the_manual("exporter")
    password = re.search(r">(\S+)", lines)[1]
    server = Server(options.server, config_file=write("user default off\nuser root on nopass +@all ~* &*\n" + lines, "redis.conf")).start()
    port = free_port()
    exporter = subprocess.Popen(
        [EXPORTER, "-redis.addr", f"redis://127.0.0.1:{server.port}", "-redis.user", "exporter", "-redis.password", password,
         "-web.listen-address", f"127.0.0.1:{port}"],
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
    )  # fmt: skip
    try:
        samples = eventually(lambda: parse_metrics(get(port, "/metrics", 30)[1]), 60, "the exporter answers")
    finally:
        exporter.kill()
        exporter.wait()
    equal(value(samples, "redis_up"), 1)
    equal(value(samples, "redis_exporter_last_scrape_error"), 0)
    with as_user(server, "root", "") as root:
        notes = [dict(zip(entry[::2], entry[1::2])) for entry in root("ACL", "LOG")]
        equal([(note[b"username"], note[b"object"]) for note in notes], [], "nothing was refused")


def rules_of(client, name):
    return next(line for line in client.ok("ACL", "LIST") if line.split()[1] == name.encode()).decode()


def test_reset_and_selectors_follow_the_current_channel_default(options):
    with Server(options.server).start().client() as client:
        client.ok("ACL", "SETUSER", "default", "reset", "on", "nopass", "+@all", "(+get)")
        assert "&*" not in rules_of(client, "default"), rules_of(client, "default")
        contains(str(client("PUBLISH", "news", "m")), "NOPERM")
        client.ok("ACL", "SETUSER", "ann")
        for default, count in (("allchannels", 2), ("resetchannels", 0)):
            client.ok("CONFIG", "SET", "acl-pubsub-default", default)
            client.ok("ACL", "SETUSER", "ann", "reset", "(+get)")
            equal(rules_of(client, "ann").count("&*"), count, default)


# Rules that Redis or Valkey take, and how the line of the user ends.
FOREIGN_RULES = {
    "+@all -module|load -module|loadex -module|unload": "+@all -module|load -module|loadex -module|unload",
    "(+get ~f(x))": "-@all (~f(x) resetchannels -@all +get)",
    "(+get &news) ~f(x) +set": "~f(x) resetchannels -@all +set (resetchannels &news -@all +get)",
    "(+publish &c(1)) (+get ~a)) +set": "+set (resetchannels &c(1) -@all +publish) (~a) resetchannels -@all +get)",
    "(~f(x))": "(~f(x) resetchannels -@all)",
    '(+get "~a")': "(~a resetchannels -@all +get)",
    "%R": "%R~ resetchannels -@all",
    "%R~* %W~* ~a": "~* resetchannels -@all",
    "+VADD -vsim +json.get -@search": "-@all +vadd -vsim +json.get -@search",
}


def test_rules_of_other_servers_load_and_survive_a_restart(options):
    text = "".join(f"user u{i} on nopass {rules}\n" for i, rules in enumerate(FOREIGN_RULES))
    for where, command in (({"aclfile": write(text)}, ["ACL", "SAVE"]), ({"config_file": write(text, "a.conf")}, ["CONFIG", "REWRITE"])):
        if "config_file" in where:  # there, quotes belong to the file's syntax
            where["config_file"] = write(text.replace('"', ""), "a.conf")
        server = Server(options.server, **where)
        for _ in range(2):
            with server.start().client() as client:
                for i, ending in enumerate(FOREIGN_RULES.values()):
                    assert rules_of(client, f"u{i}").endswith(ending), rules_of(client, f"u{i}")
                equal(client("ACL", "DRYRUN", "u1", "GET", "f(x)"), b"OK")
                contains(client("ACL", "DRYRUN", "u1", "GET", "f(x"), b"no permissions")
                contains(client("ACL", "DRYRUN", "u0", "MODULE", "LOAD", "m"), b"no permissions")
                contains(client("ACL", "DRYRUN", "u8", "GET", "k"), b"no permissions")
                for wrong in (["(+get", "~a)", "+set)"], ["+nosuch.get"], ["+@nosuch"], ["~*", "~a"]):
                    assert isinstance(client("ACL", "SETUSER", "x", *wrong), Error), wrong
                client.ok(*command)
            server.terminate()


def test_a_password_that_an_acl_file_overrides_is_reported(options):
    server = Server(options.server, requirepass="secret", aclfile=write("user default on nopass +@all\n")).start()
    contains(server.log(), "clients need no password")


def test_the_log_of_refusals_shows_the_transaction(options):
    server = Server(options.server).start()
    server.call("ACL", "SETUSER", "ann", "on", ">pw", "+@all", "~*")
    with as_user(server, "ann", "pw") as ann:
        ann.pipeline([["MULTI"], ["SET", "k", "v"], ["PING"]])
        server.call("ACL", "SETUSER", "ann", "-set")
        ann("EXEC")
        contains(ann("CLIENT", "INFO"), b" flags=N ")
    entry = server.call("ACL", "LOG")[0]
    entry = dict(zip(entry[::2], entry[1::2]))
    equal(entry[b"object"], b"set")
    for field in (b" cmd=exec ", b" flags=x ", b" multi=2 "):
        contains(entry[b"client-info"], field)


def test_input_is_limited_until_the_client_has_logged_in(options):
    server = Server(options.server, requirepass="secret").start()
    with as_user(server, "default", "secret") as known, server.client() as unknown, as_user(server, "default", "secret") as admin:
        admin.ok("CLIENT", "PAUSE", 600_000, "ALL")
        known.send("SET", "k", "v" * (4 << 20))
        try:
            unknown.send_raw(encode(["AUTH", "wrong"]) * 200_000)
        except ConnectionError:
            pass
        assert unknown.at_end(10), "the server keeps what the client sends"
        equal(server.log().count("unexecuted input exceeds"), 1, "only that client is closed")


def test_refused_commands_show_no_password_in_the_slow_log(options):
    client = cluster_shard(options.server, size=1, slowlog_log_slower_than=0)[0].client()
    for text in (
        "HELLO 4 AUTH ann secret",
        "HELLO 3 TYPO AUTH ann secret",
        "HELLO 3 AUTH secret",
        "MIGRATE 127.0.0.1 0 key 0 1 TYPO AUTH secret",
        "MIGRATE 127.0.0.1 0 key 0 1 AUTH2 secret",
        "CONFIG SET masterauth secret timeout",
        "CONFIG SET timeout masterauth secret",
        "CLUSTER MIGRATESLOTS SLOTSRANGE 0 0 NODE none AUTH ann secret",
    ):
        assert isinstance(client(*text.split()), Error), text
        logged = client.ok("SLOWLOG", "GET", 1)[0][3]
        assert b"(redacted)" in logged and b"secret" not in logged, logged
