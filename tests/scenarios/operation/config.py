"""Configuration: stock files load, faults stop the start and say where, SET is all or nothing, REWRITE keeps comments."""

import glob
import os
import subprocess
from pathlib import Path

import pytest

from support.certificates import Authority
from support.ports import free_port
from support.process import Server, at_end, run, temporary_directory
from support.resp import Client, Error
from support.scenario import ROOT, Skip, contains, equal, newer_servers
from support.wait import eventually


def with_file(options, text, **overrides):
    directory = temporary_directory()
    path = os.path.join(directory, "test.conf")
    with open(path, "w") as file:
        file.write(text)
    return Server(options.server, directory=directory, config_file=path, **overrides)


def start_fails(options, text, *arguments, input=None):
    """The output of a start that must fail quickly."""
    server = with_file(options, text)
    command = [options.server, server.config_file if input is None else "-", "--port", str(server.port), *arguments]
    done = subprocess.run(
        command, cwd=server.directory, input=input, stdin=None if input is not None else subprocess.DEVNULL,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60, text=True,
    )  # fmt: skip
    assert done.returncode != 0, f"the server started (and ended) with:\n{text}"
    return done.stdout


def test_stock_files_load(options):
    paths = [
        p for p in ["/etc/redis/redis.conf", *sorted(glob.glob(os.path.join(ROOT, "tests/config/data/*.conf")))] if os.access(p, os.R_OK)
    ]
    if not paths:
        raise Skip("no stock redis.conf on this machine")
    for path in paths:
        # The file's places belong to a system service; the command line moves them into the test's directory.
        server = Server(options.server, config_file=path, daemonize="no", pidfile="", logfile="", save=None, supervised="no",
                        unixsocket=None)  # fmt: skip
        server.start()
        with server.client() as client:
            equal(client("CONFIG", "GET", "tcp-keepalive"), [b"tcp-keepalive", b"300"])
            equal(client("CONFIG", "GET", "databases"), [b"databases", b"16"])
            equal(client("CONFIG", "GET", "appendfsync"), [b"appendfsync", b"everysec"])
            equal(client("CONFIG", "GET", "port"), [b"port", str(server.port).encode()])
        server.terminate()
        print(f"  {path}", flush=True)


def test_file_and_command_line(options):
    server = with_file(options, 'maxclients 100\ntimeout 5\nrequirepass "a \\x41\\"b"\nappendfsync no\n', timeout="7", loglevel="warning")
    server.start()
    with server.client() as client:
        equal(client("AUTH", 'a A"b'), b"OK")
        equal(client("CONFIG", "GET", "timeout"), [b"timeout", b"7"])
        equal(client("CONFIG", "GET", "maxclients"), [b"maxclients", b"100"])
        equal(client("CONFIG", "GET", "loglevel"), [b"loglevel", b"warning"])
        equal(client("CONFIG", "GET", "appendfsync"), [b"appendfsync", b"no"])


def test_includes(options):
    directory = temporary_directory()
    for name, text in {"a.conf": "timeout 11\n", "b.conf": "maxclients 123\n"}.items():
        with open(os.path.join(directory, name), "w") as file:
            file.write(text)
    server = with_file(options, f"timeout 1\ninclude {directory}/a.conf\ninclude {directory}/[b-z].conf\n").start()
    equal(server.call("CONFIG", "GET", "timeout"), [b"timeout", b"11"])
    equal(server.call("CONFIG", "GET", "maxclients"), [b"maxclients", b"123"])


def test_configuration_from_standard_input(options):
    directory = temporary_directory()
    server = Server(options.server, directory=directory)
    process = subprocess.Popen(
        ["setpriv", "--pdeathsig", "KILL", options.server, "-", "--timeout", "9"], cwd=directory, stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
    )  # fmt: skip
    server.process = process
    process.stdin.write(f'port {server.port}\nsave ""\nmaxclients 77\n'.encode())
    process.stdin.close()
    server.wait_until_ready()
    equal(server.call("CONFIG", "GET", "maxclients"), [b"maxclients", b"77"])
    equal(server.call("CONFIG", "GET", "timeout"), [b"timeout", b"9"])


def test_faults_stop_the_start(options):
    for text, line, reason in (
        ("port 1\nnosuchoption yes\n", 2, "Bad directive or wrong number of arguments"),
        ("# fine\n\ntimeout\n", 3, "wrong number of arguments"),
        ("timeout abc\n", 1, "argument couldn't be parsed into an integer"),
        ("timeout -1\n", 1, "argument must be between 0 and 2147483647 inclusive"),
        ("appendonly maybe\n", 1, "argument must be 'yes' or 'no'"),
        ("appendfsync sometimes\n", 1, "argument(s) must be one of the following: "),
        ("maxmemory lots\n", 1, "argument must be a memory value"),
        ('requirepass "unbalanced\n', 1, "Unbalanced quotes in configuration line"),
        ("save 10\n", 1, "Invalid save parameters"),
        ("databases 0\n", 1, "argument must be between 1 and 2147483647 inclusive"),
        ("client-output-buffer-limit strange 0 0 0\n", 1, "Invalid client class specified in buffer limit configuration."),
    ):
        output = start_fails(options, text)
        contains(output, "*** FATAL CONFIG FILE ERROR (", text)
        contains(output, f"Reading the configuration file, at line {line}", text)
        contains(output, f">>> '{text.splitlines()[line - 1].strip()}'", text)
        contains(output, reason, text)
    contains(start_fails(options, "", "--nosuchoption", "1"), "Bad directive or wrong number of arguments")
    contains(start_fails(options, "", "--timeout", "abc"), "argument couldn't be parsed into an integer")
    contains(start_fails(options, "include /nosuch/file.conf\n"), "can't open config file '/nosuch/file.conf'")
    done = subprocess.run([options.server, "/nosuch/file.conf"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60)
    assert done.returncode != 0
    contains(done.stdout, "can't open config file '/nosuch/file.conf': No such file or directory")


def test_version_and_help(options):
    output = subprocess.run([options.server, "--version"], stdout=subprocess.PIPE, text=True, timeout=60, check=True).stdout
    contains(output, "v=")
    done = subprocess.run([options.server, "--help"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60)
    contains(done.stdout, "Usage: ")
    contains(done.stdout, "  --metrics-port <0 to 65535>\n      HTTP port for /metrics")


def test_the_log_has_the_lines_people_wait_for(options):
    server = Server(options.server, unixsocket="s", save="900 1").start()
    server.call("SET", "k", "v")
    equal(server.terminate(), 0)
    log = server.log()
    at = 0
    for words in ("Tessera is starting", f"Running mode=standalone, port={server.port}.\n", "Server initialized\n",
                  "Ready to accept connections tcp\n", "Ready to accept connections unix\n",
                  "Received SIGTERM scheduling shutdown...", "User requested shutdown...\n",
                  "Saving the final RDB snapshot before exiting.\n", "DB saved on disk\n",
                  "is now ready to exit, bye bye...\n"):  # fmt: skip
        contains(log[at:], words)
        at = log.index(words, at) + len(words)


def test_port_in_use(options):
    first = Server(options.server).start()
    second = Server(options.server, port=first.port).launch()
    assert second.wait(60) != 0
    contains(second.log(), "Address already in use")
    equal(first.call("PING"), b"PONG")


def test_a_failed_start_leaves_the_pid_file_alone(options):
    directory = temporary_directory()
    first = Server(options.server, directory=directory, pidfile="my.pid").start()
    second = Server(options.server, directory=directory, port=first.port, pidfile="my.pid").launch()
    equal(second.wait(60), 1)
    with open(os.path.join(directory, "my.pid")) as file:
        equal(int(file.read()), first.pid)


def test_changes_that_cannot_be_made_real_are_taken_back(options):
    first, second = Server(options.server).start(), Server(options.server).start()
    with first.client() as client:
        for name, value, before in (("port", second.port, str(first.port)), ("bind", "203.0.113.1", "127.0.0.1")):
            assert isinstance(client("CONFIG", "SET", name, value), Error), name
            equal(client("CONFIG", "GET", name), [name.encode(), before.encode()])
            equal(first.call("PING"), b"PONG")


def test_shutdown_options_of_signals(options):
    server = Server(options.server, save="900 1", shutdown_on_sigterm="nosave").start()
    server.call("SET", "k", "v")
    equal(server.terminate(), 0)
    assert not os.path.exists(server.path("dump.rdb")), "saved in spite of nosave"
    server.start(save="", shutdown_on_sigterm="save")
    server.call("SET", "k", "v")
    os.mkdir(server.path("dump.rdb"))
    server.signal(15)
    eventually(lambda: "Not shutting down" in server.log(), 60)
    equal(server.call("GET", "k"), b"v")
    os.rmdir(server.path("dump.rdb"))
    equal(server.terminate(), 0)
    assert os.path.exists(server.path("dump.rdb"))


@pytest.mark.extended
def test_a_shutdown_that_waits_tells_how_long(options):
    primary = Server(options.server, shutdown_timeout=60, repl_diskless_sync_delay=0).start()
    replica = Server(options.server, replicaof=["127.0.0.1", primary.port]).start()
    eventually(lambda: replica.info("replication")["master_link_status"] == "up", 60, "link up")
    assert "shutdown_in_milliseconds" not in primary.info("server")
    replica.stop()
    primary.call("SET", "k", "v")
    primary.signal(15)
    eventually(lambda: 0 < int(primary.info("server").get("shutdown_in_milliseconds", 0)) <= 60_000, 60, "it waits")
    replica.cont()
    equal(primary.wait(), 0)


def test_choice_of_the_oom_killer(options):
    """oom_score_adj follows the options and the role, as with Redis; what the kernel refuses is taken back."""
    servers = [Server(binary).start() for binary in (options.server, options.reference)]

    def score(server):
        with open(f"/proc/{server.pid}/oom_score_adj") as file:
            return int(file.read())

    def both(*command):
        replies = []
        for server in servers:
            with server.client() as client:
                replies.append(client(*command))
        equal(*replies, str(command))
        eventually(lambda: score(servers[0]) == score(servers[1]), 60, f"the same score after {command}")
        return score(servers[0])

    started = score(servers[0])
    equal(both("CONFIG", "SET", "oom-score-adj-values", "10 20 30"), started)
    equal(both("CONFIG", "SET", "oom-score-adj", "relative"), started + 10)
    equal(both("CONFIG", "SET", "oom-score-adj", "absolute", "oom-score-adj-values", "700 800 900"), 700)
    equal(both("REPLICAOF", "127.0.0.1", "1"), 800)
    equal(both("REPLICAOF", "NO", "ONE"), 700)
    both("CONFIG", "SET", "oom-score-adj-values", "-1000 800 900")
    equal(both("CONFIG", "SET", "oom-score-adj", "no"), started)
    # What somebody else has set meanwhile counts, and comes back.
    for server in servers:
        with open(f"/proc/{server.pid}/oom_score_adj", "w") as file:
            file.write(str(started + 200))
    equal(both("CONFIG", "SET", "oom-score-adj", "relative", "oom-score-adj-values", "10 20 30"), started + 210)
    equal(both("CONFIG", "SET", "oom-score-adj", "no"), started + 200)


def test_huge_pages_are_off_unless_wanted(options):
    def allowed(server):
        with open(f"/proc/{server.pid}/status") as file:
            found = [line.split()[1] for line in file if line.startswith("THP_enabled:")]
        if not found:
            raise Skip("this kernel does not tell whether a process may have huge pages")
        return found[0]

    equal(allowed(Server(options.server).start()), "0")
    equal(allowed(Server(options.server, disable_thp="no").start()), "1")


def test_two_nodes_never_share_a_nodes_file(options):
    first = Server(options.server, cluster_enabled="yes").start()
    second = Server(options.server, directory=first.directory, cluster_enabled="yes").launch()
    assert second.wait(60) != 0
    contains(second.log(), "already used by a different")
    equal(first.call("PING"), b"PONG")


def test_set_is_all_or_nothing(options):
    server = Server(options.server).start()
    with server.client() as client:
        equal(client("CONFIG", "SET", "timeout", 5, "maxclients", 200), b"OK")
        for bad in (("timeout", 6, "maxmemory", "bad"), ("timeout", 6, "nosuch", 1), ("timeout", 6, "databases", 3)):
            assert isinstance(client("CONFIG", "SET", *bad), Error), bad
            equal(client("CONFIG", "GET", "timeout"), [b"timeout", b"5"])


def test_rewrite_keeps_comments_and_order(options):
    text = (
        "# This is my server.\n\ntimeout 5\n\n# How many may come\nmaxclients 100\n  # indented\nappendfsync no\n"
        "client-output-buffer-limit replica 128mb 32mb 30\n# the end\n"
    )  # fmt: skip
    server = with_file(options, text).start()
    with server.client() as client:
        client.ok("CONFIG", "SET", "timeout", 9, "maxmemory", "123mb", "slowlog-max-len", 77)
        client.ok("CONFIG", "SET", "save", "100 5 200 1")
        client.ok("CONFIG", "SET", "requirepass", 'a "b\nc')
        client.ok("CONFIG", "REWRITE")
    with open(server.config_file) as file:
        written = file.read()
    lines = written.splitlines()
    for kept in ("# This is my server.", "timeout 9", "# How many may come", "maxclients 100", "# the end", "slowlog-max-len 77"):
        assert kept in lines, f"no {kept!r} in:\n{written}"
    equal([lines.index(k) for k in ("# This is my server.", "timeout 9", "# How many may come", "maxclients 100")], sorted(
        lines.index(k) for k in ("# This is my server.", "timeout 9", "# How many may come", "maxclients 100")))  # fmt: skip
    assert "timeout 5" not in lines
    contains(written, "# Generated by CONFIG REWRITE")
    server.terminate()
    server.options = {"port": server.port}
    server.launch()

    def answers():
        with server.client() as client:
            return client("AUTH", 'a "b\nc') == b"OK" and client

    eventually(answers, 60)
    with server.client() as client:
        client.ok("AUTH", 'a "b\nc')
        for name, value in {"timeout": b"9", "maxmemory": b"128974848", "slowlog-max-len": b"77", "appendfsync": b"no",
                            "save": b"100 5 200 1"}.items():  # fmt: skip
            equal(client("CONFIG", "GET", name), [name.encode(), value])
        contains(client("CONFIG", "GET", "client-output-buffer-limit")[1], b"slave 134217728 33554432 30")
        client.ok("CONFIG", "REWRITE")
        with open(server.config_file) as file:
            again = file.read()
        client.ok("CONFIG", "REWRITE")
        with open(server.config_file) as file:
            equal(file.read(), again, "a second rewrite changes nothing")


@pytest.mark.parametrize("text", ["include {}\nuser zoe on\n", "user zoe on\ninclude {}\n"])
def test_rewrite_with_users_from_an_included_file_and_the_command_line(options, text):
    included = Path(temporary_directory(), "users.conf")
    included.write_text("user default on nopass ~* +@all\nuser same on >a\nuser changed on >a\nuser gone on >a\n")
    server = with_file(options, text.format(included), user=["argument", "on"]).start()

    def rewrite_and_restart():
        users = server.call("ACL", "LIST")
        equal(server.call("CONFIG", "REWRITE"), b"OK")
        server.kill()
        equal(server.start().call("ACL", "LIST"), users)
        return sorted(line.split()[1] for line in Path(server.config_file).read_text().splitlines() if line.startswith("user "))

    equal(rewrite_and_restart(), ["argument", "zoe"])
    server.call("ACL", "SETUSER", "changed", "resetpass", ">b")
    server.call("ACL", "SETUSER", "default", "allchannels")
    equal(server.call("ACL", "DELUSER", "gone", "zoe"), 2)
    for _ in range(2):
        equal(rewrite_and_restart(), ["argument", "changed", "default", "gone"])
    contains(server.log(), "the user 'changed' is ignored")
    server.call("ACL", "SETUSER", "gone", "on", ">a")
    equal(rewrite_and_restart(), ["argument", "changed", "default"])

    included.write_text("user same on >new\n")
    server.kill()
    equal(server.start().call("AUTH", "same", "new"), b"OK")


def test_only_a_rewritten_user_overrides_an_included_one(options):
    included = Path(temporary_directory(), "users.conf")
    included.write_text("user ann on\n")
    signature = "# Generated by CONFIG REWRITE\n"
    for text in (f"include {included}\nuser ann off\n", f"user ann off\n{signature}include {included}\n", signature + "user ann on\n" * 2):
        contains(start_fails(options, text), "Duplicate user found")
    server = with_file(options, f"{signature}user ann off\ninclude {included}\n").start()
    contains(server.call("ACL", "LIST")[0].decode(), "user ann off")


def test_files_that_are_mounted_alone_are_saved(options):
    server = with_file(options, "", aclfile="users.acl")
    outside = {name: Path(temporary_directory(), name) for name in ("test.conf", "users.acl")}
    for name, path in outside.items():
        path.write_text("\n" * 1000)
        Path(server.path(name)).touch()
        if error := run(["mount", "--bind", path, server.path(name)], check=False):
            raise Skip(error)
        at_end(lambda name=name: run(["umount", "-l", server.path(name)]))
    commands = [("ACL", "SETUSER", "ann", "on"), ("ACL", "SAVE"), ("CONFIG", "SET", "timeout", 77), ("CONFIG", "REWRITE")]
    equal(server.start().client().pipeline(commands), [b"OK"] * 4)
    equal(outside["users.acl"].read_bytes().splitlines(), server.call("ACL", "LIST"))
    contains(outside["test.conf"].read_text(), "timeout 77")
    equal(glob.glob(server.path("*.tmp*")), [])


def test_rewrite_without_a_file(options):
    server = Server(options.server).start()
    with server.client() as client:
        equal(client("CONFIG", "REWRITE"), b"ERR The server is running without a config file")


def test_log_file_and_pid_file(options):
    directory = temporary_directory()
    server = Server(options.server, directory=directory, enable_protected_configs="yes", logfile=os.path.join(directory, "my.log"),
                    pidfile=os.path.join(directory, "my.pid")).start()  # fmt: skip
    with open(os.path.join(directory, "my.pid")) as file:
        equal(int(file.read()), server.pid)
    assert os.path.getsize(os.path.join(directory, "my.log")) > 0
    os.rename(os.path.join(directory, "my.log"), os.path.join(directory, "my.log.1"))
    server.call("CONFIG", "SET", "dir", temporary_directory())
    server.call("CONFIG", "SET", "loglevel", "debug")
    with server.client() as client:
        equal(client("PING"), b"PONG")
    eventually(lambda: os.path.exists(os.path.join(directory, "my.log")), 60, "a log moved away is begun afresh")
    server.terminate()
    assert not os.path.exists(os.path.join(directory, "my.pid")), "the pid file is left behind"


def test_options_of_newer_servers_can_be_set_and_rewritten(options):
    wanted = {"availability-zone": "eu west", "hide-user-data-from-log": "yes", "dual-channel-replication-enabled": "yes",
              "slowlog-entry-max-argc": "64", "rdb-version-check": "relaxed", "rdma-bind": "192.0.2.1 192.0.2.2"}  # fmt: skip
    server = with_file(options, "availability-zone old\nlookahead 8\nunixsocketgroup wheel\n").start()
    with server.client() as client:
        for name, value in wanted.items():
            equal(client("CONFIG", "SET", name, value), b"OK", name)
        contains(client("CONFIG", "SET", "lookahead", "many"), b"couldn't be parsed into an integer")
        contains(client("CONFIG", "SET", "unixsocketgroup", "adm"), b"can't set immutable config")
        client.ok("CONFIG", "REWRITE")
    server.terminate()
    with server.start().client(protocol=3) as client:
        listed = client("CONFIG", "GET", "*")
        for name, value in {**wanted, "lookahead": "8", "unixsocketgroup": "wheel"}.items():
            equal(listed[name.encode()], value.encode(), name)
        equal(client.info("server")["availability_zone"], "eu west")
        equal(client("HELLO")[b"availability_zone"], b"eu west")
    contains(server.log(), "without effect in this version: lookahead")


def test_invalid_values_of_newer_servers_options_do_not_stop_the_start(options):
    server = with_file(options, "cluster-blacklist-ttl -1\nhide-user-data-from-log true\navailability-zone us east\n").start()
    contains(server.log(), "Ignored, because the value is invalid: cluster-blacklist-ttl, availability-zone")
    equal(server.call("CONFIG", "GET", "hide-user-data-from-log")[1], b"yes")
    equal(server.call("CONFIG", "GET", "cluster-blacklist-ttl"), [b"cluster-blacklist-ttl", b"60"])


@pytest.mark.extended
def test_every_option_of_a_newer_server_is_known(options):
    binaries = newer_servers()
    with Server(options.server).start().client() as ours:
        for binary in binaries:
            with Server(binary).start().client(protocol=3) as theirs:
                for name, value in theirs("CONFIG", "GET", "*").items():
                    assert ours("CONFIG", "GET", name), f"{name} of {binary} is unknown"
                    if name != b"port" and theirs("CONFIG", "SET", name, value) == b"OK":
                        equal(ours("CONFIG", "SET", name, value), b"OK", name.decode())


def test_a_value_cannot_add_lines_to_the_rewritten_file(options):
    server = with_file(options, "").start()
    with server.client() as client:
        client.ok("CONFIG", "SET", "metrics-bind", "127.0.0.1\nrequirepass one")
        client.ok("CONFIG", "SET", "oom-score-adj-values", "0\n 200 800")
        client.ok("REPLICAOF", "\nrequirepass", free_port())  # no valid host name, so it is never looked up
        client.ok("CONFIG", "REWRITE")
    server.terminate()
    with server.start().client() as client:
        equal(client("CONFIG", "GET", "requirepass"), [b"requirepass", b""])
        equal(client("CONFIG", "GET", "oom-score-adj-values")[1], b"0 200 800")
        equal(client("ROLE")[1], b"\nrequirepass")


def test_scripting_commands_can_be_renamed_and_removed(options):
    server = with_file(options, 'rename-command EVAL ""\nrename-command SCRIPT code\nrename-command FCALL ""\n').start()
    with server.client() as client:
        for command in (["EVAL", "return 1", 0], ["SCRIPT", "FLUSH"], ["FCALL", "f", 0]):
            contains(str(client(*command)), "unknown command")
        equal(client("CODE", "FLUSH"), b"OK")


def environment(**variables):
    """For Server(prefix=...)."""
    return ["env", *(f"TESSERA_{name}={value}" for name, value in variables.items())]


def test_the_server_reads_its_variables_itself(options):
    password = 'two "lines"\n\\'
    server = with_file(options, "", prefix=environment(PASSWORD=password, USER="node", PORT="tcp://192.0.2.1:6379")).start()
    with server.client() as client:
        contains(str(client("GET", "k")), "NOAUTH")
        client.ok("AUTH", password)
        equal(client("CONFIG", "GET", "masterauth")[1], password.encode())
        equal(client("CONFIG", "GET", "masteruser")[1], b"node")
        client.ok("CONFIG", "REWRITE")
    assert "lines" not in open(server.config_file).read(), "the password was copied to the file"

    with with_file(options, "requirepass other\n", prefix=environment(PASSWORD="pw")).start().client() as client:
        equal(client("AUTH", "other"), b"OK", "the file comes later")


def test_variables_choose_the_port_and_the_certificates(options):
    authority, port = Authority(), free_port()
    pair = authority.issue("tls")
    for variables, tls in (({}, None), ({"CERTIFICATES": authority.directory}, authority.client(pair))):
        server = Server(options.server, prefix=environment(PORT=port, **variables))
        server.options["port"] = None
        server.launch()
        eventually(lambda: "Ready to accept" in server.log() or not server.running(), 60, "it has started")
        with Client(port, tls=tls) as client:
            equal(client("CONFIG", "GET", "port")[1], b"0" if tls else str(port).encode())
            equal(client("CONFIG", "GET", "tls-replication")[1], b"yes" if tls else b"no")
        server.terminate()
