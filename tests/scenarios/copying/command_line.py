"""The command line of `tessera-cluster`: help, mistakes, the ways to name a node or a time, and its output."""

import os
import pty
import re
import shlex
import shutil
import signal
import socket
import subprocess
from pathlib import Path

import pytest

from support.backups import backup, new_path, new_server, restore
from support.certificates import Authority
from support.cluster_tool import program_beside, report, tool
from support.copies import back_up
from support.namespaces import launcher
from support.ports import free_port, free_ports_in_a_row
from support.process import Server, run, temporary_directory
from support.proxy_port import KEYS, ProxiedShards, connect
from support.s3 import isolate_rclone, use_local_remote
from support.scenario import contains, equal
from support.wait import eventually


@pytest.mark.extended
def test_each_command_has_its_own_help_with_examples(options):
    commands = re.findall(r"^  ([a-z-]+)  ", tool(options.server, "--help"), re.M)
    assert {"up", "backup", "cut-over"} < set(commands)
    for command in commands:
        text = tool(options.server, "help", command, says=f"usage: tessera-cluster {command} ")
        equal(run([program_beside(options.server), command, "-h"]), text)
        examples, _, listed = text.partition("Examples:\n")[2].partition("\n\n")
        lines = re.findall(rf"tessera-cluster {command}\b(.*?)(?: -- .*)?$", examples, re.M)
        assert lines, command
        for word in shlex.split(" ".join(lines)):
            assert not word.startswith("-") or re.search(rf" {word}[ ,]", listed), (command, word)
    contains(run([options.server, "--version"]), "v=" + tool(options.server, "--version").split()[1])


def test_mistakes_get_advice(options):
    for arguments, advice in (
        ("bakcup", "Did you mean 'backup'?"), ("cutover", "Did you mean 'cut-over'?"), ("restore x --overwirte", "Did you mean '--overwrite'?"),
        ("restore x --keep 1", "an option of backup"), ("backup x --retention 1w", "requires --follow"), ("backup x --keep 0", "positive number"),
        ("backup x --follow --retention 1x", "not a duration"), ("restore x --address= --overwrite", "needs a host"), ("wipe now", "unknown argument"),
        ("backup x -h -p 1", "needs a host"), ("restore x --port 1", "--port is an option of"), ("status a:1 -p 2", "either"),
        ("backup ftp://x -p 1", "s3://BUCKET/PATH"), ("restore x redis://a/3", "Remove the database"), ("up --nodes 4", "three primaries"),
    ):  # fmt: skip
        tool(options.server, *arguments.split(), exit_code=2, says=advice)
    equal(report(options.server, "history"), {"ok": False, "error": "history needs one directory"})


def test_bash_completes_commands_and_options(options):
    script = tool(options.server, "completion", "bash")
    for words, expected in (("res", "restore"), ("backup x --ret", "--retention"), ("restore --ret", "")):
        call = f"COMP_WORDS=(tessera-cluster {words}); COMP_CWORD={len(words.split())}; _tessera_cluster; echo ${{COMPREPLY[@]}}"
        equal(run(["bash", "-c", script + call]).strip(), expected)


def test_a_host_and_a_port_as_in_redis_cli(options):
    server, path = new_server(options), new_path()
    tool(options.server, "backup", path, "-h", server.host, "-p", server.port, says="Backed up")
    assert os.path.exists(f"{path}/MANIFEST")
    tool(options.server, "-h", server.host, "-p", server.port, "status", "--timeout=1m30s", "--user=", says="Single server")
    contains(run([options.server, "--restore", path, "--check"]), "The files are valid")


def test_a_lone_copy_of_the_server_has_the_tools(options):
    program = shutil.copy(options.server, temporary_directory())
    alone, server, path = ["env", f"PATH={temporary_directory()}", program], new_server(options), new_path()
    contains(run([*alone, "--backup", path, "--address", server.address]), "Backed up")
    contains(run([*alone, "--restore", path, "--check"]), "The files are valid")
    for command in ("status", "copy", "compare", "cut-over", "history", "colocate"):
        contains(run([*alone, f"--{command}", "--help"]), f"usage: tessera-cluster {command} ")


def test_a_tool_does_not_have_the_process_name_of_a_server(options):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(60)
        with subprocess.Popen([options.server, "--status", "-p", str(silent.getsockname()[1]), "--timeout=5m"]) as status:
            try:
                with silent.accept()[0]:
                    equal(Path(f"/proc/{status.pid}/comm").read_text(), "tessera-cluster\n")
            finally:
                status.kill()


@pytest.mark.extended
def test_a_password_in_a_url_is_used_and_never_shown(options):
    source, target = new_server(options), new_server(options)
    source.call("SET", "key", 1)
    source.call("ACL", "SETUSER", "reader", "on", ">other", "+@all")
    source.call("CONFIG", "SET", "requirepass", "sesame=1")
    url = f"redis://:sesame=1@{source.address}"
    for exit_code, *arguments in (
        (0, "copy", f"--from={url}", f"--to={target.address}"), (0, "backup", new_path(), f"--address={url}"), (0, "backup", url, new_path()),
        (2, "copy", url), (2, url), (2, "status", "-asesame"), (2, "copy", f"--form={url}"), (2, "copy", "--db", url), (2, "copy", "--force=sesame"),
        (2, "backup", url, "--address", source.address), (2, "down", f"redis://{source.address}?password=sesame"),
    ):  # fmt: skip
        assert "sesame" not in tool(options.server, *arguments, exit_code=exit_code), arguments
    equal(target.call("GET", "key"), b"1")
    for form in (
        "redis://sesame=1@{}/0",
        "valkey://default:sesame%3D1@{}/?protocol=3",
        "redis://{}?db=2&password=sesame=1",
        ":sesame=1@{}",
    ):
        tool(options.server, "status", "-u", form.format(source.address), "--timeout=60", says="Single server")
    tool(options.server, "status", f"redis://reader@{source.address}", "--timeout=60", password="other", says="Single server")


def test_a_misplaced_password_is_not_shown(options, monkeypatch):
    isolate_rclone(monkeypatch)
    monkeypatch.chdir(temporary_directory())
    node = new_server(options, rename_command=["AUTH", "LOGIN"]).address
    for arguments in (
        f"status redis://:sesame@{node}", f"status {node},password=sesame", f"top {node},Password=a@sesame", f"memory {node};pwd=sesame:1",
        f"status redis://{node}?password=a@sesame", f"copy {node},password=sesame {node} --json", f"{node},password=sesame", "--auth sesame status",
        f"status {node} --password-file sesame", f"backup x -p 1,password=sesame -u {node}", "history localhost,password=sesame", f"history :sesame@{node}",
        "history s3://key:sesame@bucket", "history :nothing,url='a:b',pass=sesame", f"status {node} --tls --cacert redis://:sesame@{node}",
    ):  # fmt: skip
        ended = subprocess.run([program_beside(options.server), *arguments.split()], capture_output=True, text=True)
        assert ended.returncode in (1, 2, 3) and "sesame" not in ended.stdout + ended.stderr, ended


@pytest.mark.release
def test_a_missing_remote_is_no_directory(options, monkeypatch):
    isolate_rclone(monkeypatch)
    monkeypatch.chdir(temporary_directory())
    server = new_server(options)
    for place in ("offsite:b/shop", "b2:10-shop", "store01:2026/shop", "s3:/bucket", "rclone:offsite"):
        backup(options, server, path=place, exit_code=2)
    equal(os.listdir(), [])
    for place in ("./offsite:b", "2026-01-31T04:00:00+01:00", "monday 4:00/shop"):
        assert os.path.exists(f"{backup(options, server, path=place)}/MANIFEST")
        tool(options.server, "restore", place, "--check")
    backup(options, server, "--keep=2", path="offsite:b", exit_code=2, says="put ./ in front")


@pytest.mark.release
def test_a_directory_does_not_hide_a_remote(options, monkeypatch):
    use_local_remote(monkeypatch)
    monkeypatch.chdir(temporary_directory())
    os.mkdir("disk:shop")
    backup(options, new_server(options), path="disk:shop", says="using rclone's remote")
    equal((os.listdir("disk:shop"), os.path.exists("shop/MANIFEST")), ([], True))


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.extended
def test_commands_stop_as_process_1(options, number):
    unshare = [*(word for word in launcher() if word != "--net"), "--pid", "--kill-child"]
    source = new_server(options)
    for arguments in (
        ["restore", backup(options, source), "--overwrite"], ["backup", new_path()], ["backup", new_path(), "--follow"], ["top"], ["status"],
        ["memory"], ["colocate"], ["copy", source.address], ["compare", source.address], ["cut-over", source.address],
    ):  # fmt: skip
        with socket.create_server(("127.0.0.1", 0)) as silent:
            silent.settimeout(60)
            parent = subprocess.Popen(
                [*unshare, program_beside(options.server), *arguments, "-p", str(silent.getsockname()[1]), "--timeout=5m"]
            )
            try:
                with silent.accept()[0]:
                    os.kill(int(Path(f"/proc/{parent.pid}/task/{parent.pid}/children").read_text()), number)
                    equal(parent.wait(30), 128 + number, arguments[0])
            finally:
                parent.kill()
                parent.wait()


def test_the_forms_of_a_time(options, monkeypatch):
    monkeypatch.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
    path, _ = back_up(options, new_server(options))

    def refusal(time):
        return report(options.server, "restore", path, "--check", "--until", time)["error"]

    for time in (
        "2020-03-01 14:02", "2020-03-01T14:02:00", "2020-03-01T13:02Z", "2020-03-01 08:02:00 -05:00", "2020-03-01T13-02-00Z", "1583067720",
        "@1583067720.000", "1583067720000", "01 Mar 2020 14:02:00.000", "Sun Mar  1 14:02:00 CET 2020", "Sun Mar  1 01:02:00 PM UTC 2020",
        "Sun 01 Mar 2020 02:02:00 PM CET", "Sun, 01 Mar 2020 14:02:00 +0100",
    ):  # fmt: skip
        contains(refusal(time), "does not cover 2020-03-01T13:02:00.000Z", time)
    contains(refusal("2020-10-25 02:30:00"), "occurs twice in this time zone. Add its offset")
    contains(refusal("2020-10-25 02:30:00.25 CEST"), "does not cover 2020-10-25T00:30:00.250Z")
    contains(refusal("1w 10 minutes ago"), "does not cover")
    for time in ("2020-03-29 02:30", "2020-03-01 14:02 PST", "20200301", "2020-03-01", "soon ago"):
        contains(refusal(time), "is not a time", time)


def test_dry_runs_change_nothing(options):
    source, target, path = new_server(options), new_server(options), new_path()
    source.call("MSET", "a", 1, "b", 2)
    target.call("SET", "old", 1)
    arguments = ["backup", path, "-p", source.port, "--keep", 1]
    tool(options.server, *arguments, "--dry-run", says="Would back up")
    assert not os.path.exists(path)
    made = report(options.server, *arguments)
    equal((made["ok"], made["keys"]), (True, 2))
    tool(options.server, *arguments, "--dry-run", says=f"Would delete {made['backup']}")
    equal(report(options.server, "history", path)["backups"], [made["backup"]])
    for files in (path, back_up(options, source)[0]):
        restore(options, files, target, "--dry-run", exit_code=1, says="--overwrite")
        restore(options, files, target, "--overwrite", "--dry-run", says="Would delete the data")
    equal((target.call("KEYS", "*"), int(target.info("persistence")["rdb_changes_since_last_save"])), ([b"old"], 1))


def test_a_local_cluster(options):
    port, data = free_ports_in_a_row(3), new_path()
    layout = ["--data", data, "--port", port, "--nodes=3", "--replicas=0"]
    try:
        equal(report(options.server, *layout, "up")["ports"], [port, port + 1, port + 2])
        tool(options.server, "up", *layout, says="already joined")
        tool(options.server, "up", *layout, "--nodes=4", "--port", port + 1, exit_code=1, says="holds another cluster")
        tool(options.server, "wipe", "--data", data, "--dry-run", says=f"Would delete {data}/node-{port}")
        status = report(options.server, "status", "--data", data, "--timeout=60")
        equal((status["ok"], sorted(node["slots"][0]["last"] for node in status["nodes"])), (True, [5460, 10922, 16383]))
        tool(options.server, "backup", new_path(), "--data", data, says="a cluster of 3 shards")
    finally:
        tool(options.server, "wipe", "--data", data)
    assert not os.path.exists(data)
    tool(options.server, "status", "--data", data, exit_code=3, says="no cluster is running")


@pytest.mark.parametrize("on_terminal", [True, False])
def test_progress(options, on_terminal):
    server = Server(
        options.reference, enable_debug_command="yes", rdb_key_save_delay=20_000, repl_diskless_sync_delay=0, rdbcompression="no"
    ).start()
    server.call("DEBUG", "POPULATE", 5000, "key", 4000)
    reader, writer = pty.openpty() if on_terminal else os.pipe()
    command = [program_beside(options.server), "backup", new_path(), "-p", str(server.port)]
    process = subprocess.Popen(command, stderr=writer, env={**os.environ, "TERM": "xterm"})
    os.close(writer)
    wanted = (
        rb"\x1b\[K\[=* +\] \d+%, \d+ keys/s, \d+:\d\d left" if on_terminal else rb"\n20\S+Z Received .*\(\d+%, \d+ keys/s, \d+:\d\d left\)"
    )
    try:
        shown = b""
        while not re.search(wanted, shown):
            assert (piece := os.read(reader, 1000)), shown
            shown += piece
    finally:
        process.kill()
        process.wait()
        os.close(reader)


def test_a_backup_finds_the_nodes_behind_a_proxy_port(options):
    cluster = ProxiedShards(options.server, node_timeout_ms=120_000)
    connect(cluster.source).ok("MSET", *(word for key in KEYS for word in (key, 1)))
    port = int(cluster.source.call("CONFIG", "GET", "proxy-port")[1])
    made = report(options.server, "backup", new_path(), "-p", port)
    equal((made["keys"], made["files"]), (len(KEYS), 3))


def test_nodes_with_addresses_and_a_certificate_for_the_given_name(options, monkeypatch):
    authority = Authority()
    certificate, key = authority.issue("service", extensions="subjectAltName=DNS:localhost")
    tls = authority.server_options(tls_cert_file=certificate, tls_key_file=key, tls_auth_clients="no")
    ports = [free_port(), free_port()]
    first, second = (Server(options.server, cluster_enabled="yes", tls_port=port, **tls).start() for port in ports)
    first.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    second.call("CLUSTER", "MEET", first.host, first.port)
    eventually(lambda: b"cluster_state:ok" in second.call("CLUSTER", "INFO"), 60, "the nodes have met")
    monkeypatch.setenv("SSL_CERT_FILE", authority.certificate)  # in place of the system's authorities
    tool(options.server, "backup", new_path(), f"rediss://localhost:{ports[1]}", says="Backed up")
    backup(options, second, f"--address=rediss://127.0.0.1:{ports[1]}", exit_code=1, says="IP address mismatch")
