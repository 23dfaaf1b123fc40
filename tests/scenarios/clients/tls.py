"""TLS on every link: clients with good and bad certificates, replication with Redis, clusters, and the way from plain to TLS."""

import contextlib
import functools
import os
import re
import shutil
import socket
import ssl

import pytest

from chaos.history import Judge
from chaos.workload import RecordedWorkload
from support.all_types import link_is_up
from support.certificates import Authority
from support.cluster import Cluster
from support.ports import free_port
from support.process import Server, run, temporary_directory
from support.resp import Client
from support.router import Router
from support.scenario import ROOT, contains, equal
from support.slots import key_slot
from support.wait import eventually


def server_with(authority, binary, **options):
    server = Server(binary, tls_port=free_port(), **authority.server_options(**options))
    return server.start()


def tls_port(server):
    return server.options["tls-port"]


def refused(server, context):
    """Whether the handshake fails; with TLS 1.3 a client may notice it only when it reads."""
    try:
        with Client(tls_port(server), tls=context) as client:
            client("PING")
    except (ssl.SSLError, ConnectionError):
        return True
    return False


@pytest.mark.threads
def test_who_is_let_in(options):
    authority = Authority()
    server = server_with(authority, options.server)
    good = authority.client(authority.issue("client"))
    with Client(tls_port(server), tls=good) as client:
        equal(client("PING"), b"PONG")
        assert refused(server, authority.client()), "a client without a certificate got in"
        assert refused(server, authority.client(authority.issue("late", days=-1))), "an expired certificate was accepted"
        stranger = Authority("another")
        context = authority.client(stranger.issue("stranger"))
        assert refused(server, context), "a certificate of another authority was accepted"
        with socket.create_connection(("127.0.0.1", tls_port(server))) as plain:
            plain.sendall(b"PING\r\n")
            plain.settimeout(30)
            with contextlib.suppress(ConnectionResetError):  # if OpenSSL has not read the whole request
                while plain.recv(100):  # an alert, and the end
                    pass
        equal(client("PING"), b"PONG")
        eventually(lambda: "does not use TLS" in server.log(), 30, "the log tells of the plain text")
        contains(server.log(), "peer did not return a certificate")
        contains(server.log(), "certificate has expired")
        server.call("CONFIG", "SET", "tls-auth-clients", "optional")
        with Client(tls_port(server), tls=authority.client()) as nobody:
            equal(nobody("PING"), b"PONG")


def test_clients_need_only_know_the_highest_authority(options):
    """The one between stands in the server's file of authorities, not with its certificate."""
    root = Authority("root")
    server = server_with(Authority("between", issuer=root), options.server, tls_auth_clients="no")
    with Client(tls_port(server), tls=root.client()) as client:
        equal(client("PING"), b"PONG")


def test_who_does_not_finish_the_handshake_holds_nobody_up(options):
    authority = Authority()
    server = server_with(authority, options.server, tls_auth_clients="no", maxclients=40)
    silent = [socket.create_connection(("127.0.0.1", tls_port(server))) for _ in range(30)]
    with Client(tls_port(server), tls=authority.client()) as client:
        equal(client("PING"), b"PONG")
    for one in silent:
        one.close()


@pytest.mark.extended
def test_values_of_all_sizes(options):
    authority = Authority()
    server = server_with(authority, options.server, tls_auth_clients="no")
    sizes = [0, 1, 100, (16 << 10) - 20, 16 << 10, (16 << 10) + 1, 70_000, 1 << 20, 20_000_000]
    with Client(tls_port(server), tls=authority.client(), timeout_s=120) as client:
        for size in sizes:
            value = os.urandom(size)
            client.ok("SET", f"k{size}", value)
            equal(client("GET", f"k{size}"), value)
        replies = client.pipeline([("GETRANGE", "k20000000", 0, i) for i in range(0, 40_000, 13)])
        equal([len(reply) for reply in replies], [i + 1 for i in range(0, 40_000, 13)])


@pytest.mark.threads
def test_certificates_are_replaced_while_it_runs(options):
    authority = Authority()
    server = server_with(authority, options.server, tls_auth_clients="no")

    def serial():
        with Client(tls_port(server), tls=authority.client()) as client:
            return int(client.socket.getpeercert()["serialNumber"], 16)

    before = serial()
    files = server.options["tls-cert-file"], server.options["tls-key-file"]
    with Client(tls_port(server), tls=authority.client()) as old:
        authority.issue("server", days=5, into=files)
        eventually(lambda: serial() != before, 30, "new connections see the new certificate")
        equal(old("PING"), b"PONG")
    left = int(server.info("tls")["tls_server_cert_expires_in_seconds"])
    assert 4 * 86400 < left <= 5 * 86400, left
    now = serial()
    with open(files[0], "w") as file:
        file.write("half a certificate")
    eventually(lambda: "keeping the previous ones" in server.log(), 30, "the log tells of the bad file")
    equal(serial(), now)


def test_authorities_in_a_folder_are_replaced_too(options):
    authority, folder = Authority(), temporary_directory()
    client = authority.client(authority.issue("client"))

    def trust(whom):
        shutil.copy(whom.certificate, os.path.join(folder, "ca.crt"))
        run(["openssl", "rehash", folder])

    trust(Authority("another"))
    server = server_with(authority, options.server, tls_ca_cert_file="", tls_ca_cert_dir=folder)
    assert refused(server, client), "the folder has another authority"
    trust(authority)
    eventually(lambda: not refused(server, client), 30, "the new authority is known")
    assert int(server.info("tls")["tls_ca_cert_expires_in_seconds"]) > 86400
    server.call("CONFIG", "SET", "port", 0)
    with Client(tls_port(server), tls=client) as late:
        contains(late("INFO", "server"), f"tcp_port:{tls_port(server)}\r\n".encode())


def test_options_may_come_one_by_one(options):
    """In any order, and though a file that an option does not need is gone."""
    authority = Authority()
    server = server_with(authority, options.server, tls_auth_clients="no", tls_ca_cert_file="", tls_client_cert_file="/nowhere")
    good = authority.client(authority.issue("client"))
    with server.client() as client:
        client.ok("CONFIG", "SET", "tls-auth-clients", "yes")
        assert refused(server, good), "nobody vouches for clients yet"
        client.ok("CONFIG", "SET", "tls-ca-cert-file", authority.certificate)
        assert not refused(server, good), "the authority is known now"
        contains(client("CONFIG", "SET", "tls-protocols", " "), b"Unable to update TLS configuration")
        os.remove(server.options["tls-cert-file"])
        client.ok("CONFIG", "SET", "tls-auth-clients", "no")
        assert not refused(server, authority.client()), "no certificate is wanted any more"
        client.ok("CONFIG", "SET", "tls-port", 0)


def test_a_refused_replica_says_why(options):
    authority = Authority()
    primary = server_with(authority, options.server)
    strange = server_with(Authority("another"), options.server)
    strange.call("CONFIG", "SET", "tls-ca-cert-file", authority.certificate)
    strange.call("CONFIG", "SET", "tls-replication", "yes")
    strange.call("REPLICAOF", "127.0.0.1", tls_port(primary))
    eventually(lambda: "unknown ca" in strange.log(), 30, "the log names the reason")


def test_keys_with_passwords_and_chosen_protocols(options):
    authority = Authority()
    certificate, key = authority.issue("locked")
    run(["openssl", "ec", "-aes128", "-passout", "pass:secret", "-in", key, "-out", f"{key}.locked"])
    server = server_with(authority, options.server, tls_auth_clients="no", tls_protocols="TLSv1.2", tls_key_file_pass="secret")
    server.call("CONFIG", "SET", "tls-cert-file", certificate, "tls-key-file", f"{key}.locked")
    with Client(tls_port(server), tls=authority.client()) as client:
        equal(client.socket.version(), "TLSv1.2")
        contains(client("CONFIG", "SET", "tls-key-file-pass", "wrong"), b"Unable to update TLS configuration")
        equal(client("CONFIG", "SET", "tls-protocols", "TLSv1.3"), b"OK")
    with Client(tls_port(server), tls=authority.client()) as client:
        equal(client.socket.version(), "TLSv1.3")


def test_the_certificate_names_the_user(options):
    authority = Authority()
    server = server_with(authority, options.server, tls_auth_clients_user="CN")
    server.call("ACL", "SETUSER", "ann", "on", "+@all", "~*")
    with Client(tls_port(server), tls=authority.client(authority.issue("ann"))) as client:
        equal(client("ACL", "WHOAMI"), b"ann")
    with Client(tls_port(server), tls=authority.client(authority.issue("bob"))) as client:
        equal(client("ACL", "WHOAMI"), b"default")
        equal(client("ACL", "LOG")[0][3], b"tls-cert")
    equal(server.info("stats")["acl_access_denied_tls_cert"], "1")


@pytest.mark.extended
def test_replication_with_redis(options):
    authority = Authority()
    for binaries in ((options.server, options.reference), (options.reference, options.server), (options.server, options.server)):
        primary = server_with(authority, binaries[0], repl_diskless_sync_delay=0)
        primary.call("SET", "before", "1")
        replica = server_with(authority, binaries[1], tls_replication="yes", replicaof=["127.0.0.1", tls_port(primary)])
        eventually(lambda: link_is_up(replica), 60, f"{replica} follows {primary}")
        primary.call("SET", "after", "x" * 100_000)
        with primary.client() as client:
            client.ok("SET", "last", "1")
            equal(client("WAIT", 1, 30_000), 1)
        equal(replica.call("STRLEN", "after"), 100_000)
        equal(primary.info("replication")["slave0"].split(",")[1], f"port={tls_port(replica)}")


def cluster_of_six(binary, authority=None, **options):
    """Each node has a certificate of its own; without an authority none has."""
    cluster = Cluster(binary, nodes=0, node_timeout_ms=2000)
    for number in range(6):
        if authority:
            options.update(tls_port=free_port(), **authority.server_options(f"node{number}"))
        cluster.options = options
        cluster.add_server(binary)
    return cluster


def test_handshakes_between_nodes_have_normal_priority(options):
    """With a lower one they time out on a busy machine. The test's own connections are plain, so it causes no other handshakes."""
    authority = Authority()
    first, second = (
        Server(options.server, cluster_enabled="yes", tls_cluster="yes", tls_port=free_port(), **authority.server_options(name)).start()
        for name in ("first", "second")
    )
    first.call("CLUSTER", "MEET", second.host, tls_port(second))
    for server in (first, second):
        eventually(lambda: server.call("CLUSTER", "NODES").count(b" connected") == 2, 60, "the nodes are connected")
        threads = map(int, os.listdir(f"/proc/{server.pid}/task"))
        equal({os.getpriority(os.PRIO_PROCESS, thread) for thread in threads}, {os.getpriority(os.PRIO_PROCESS, 0)})


def moved(client, key):
    return int(client("GET", key).rpartition(b":")[2])


@pytest.mark.release
def test_a_cluster(options):
    authority = Authority()
    cluster = cluster_of_six(options.server, authority, tls_cluster="yes", tls_replication="yes")
    cli = authority.arguments(authority.issue("operator"))
    addresses = [f"127.0.0.1:{tls_port(server)}" for server in cluster.servers]
    cluster.redis_cli(*cli, "--cluster", "create", *addresses, "--cluster-replicas", 1, "--cluster-yes")
    cluster.wait_until_agreed()
    owner, other = cluster.primary_of(0), cluster.primary_of(16383)
    key = next(str(number) for number in range(1_000_000) if key_slot(str(number)) == 0)
    with Client(tls_port(other), tls=authority.client(authority.issue("client"))) as encrypted, other.client() as plain:
        equal(moved(encrypted, key), tls_port(owner))
        equal(moved(plain, key), owner.port)
        all_ports = {tls_port(server) for server in cluster.servers}
        eventually(
            lambda: {node[1] for slots in encrypted("CLUSTER", "SLOTS") for node in slots[2:]} == all_ports, 30, "replicas are told as well"
        )
    # Keys travel by TLS as well: the plain ports are closed meanwhile.
    owner.call("SET", key, "1")
    for server in cluster.servers:
        with Client(tls_port(server), tls=authority.client(authority.issue("client"))) as client:
            client.ok("CONFIG", "SET", "port", 0)
    id = {server: cluster_id(authority, server) for server in (owner, other)}
    cluster.redis_cli(*cli, "--cluster", "reshard", addresses[0], "--cluster-from", id[owner], "--cluster-to", id[other],
                      "--cluster-slots", 10, "--cluster-yes")  # fmt: skip
    equal(cluster.redis_cli(*cli, "-c", "-p", tls_port(owner), "GET", key).strip(), "1")
    other.kill()

    def taken_over():
        answer = cluster.redis_cli(*cli, "-c", "-p", tls_port(owner), "GET", key, check=False)
        return answer.strip() == "1"

    eventually(taken_over, 60, "a replica has taken over")


def cluster_id(authority, server):
    with Client(tls_port(server), tls=authority.client(authority.issue("client"))) as client:
        return client("CLUSTER", "MYID").decode()


def steps_of_the_manual():
    """The commands of each step of the change from plain to TLS."""
    with open(os.path.join(ROOT, "docs/guides/security.md")) as file:
        section = file.read().partition("## Changing a running cluster to TLS")[2].partition("\n## ")[0]
    steps = re.split(r"^\d\. ", section, flags=re.M)[1:]
    return [re.findall(r"^ {7}(CONFIG .*)$", step, re.M) for step in steps]


def read_key(router, key):
    if key.is_log:
        return [int(number) for number in router.ok("LRANGE", key.name, 0, -1)]
    value = router.ok("GET", key.name)
    return value and int(value)


@pytest.mark.release
def test_a_running_cluster_changes_to_tls(options, request):
    authority = Authority()
    cluster = cluster_of_six(options.server)
    cluster.create()
    places = {server: authority.issue(f"node{number}") for number, server in enumerate(cluster.servers)}
    ports = {server: free_port() for server in cluster.servers}
    workload = RecordedWorkload(1, cluster.servers, replicas=1)
    request.addfinalizer(workload.end)
    workload.resume()
    steps = steps_of_the_manual()
    equal([len(step) for step in steps], [1, 1, 1, 2])
    for step in steps[:3]:
        for server in cluster.servers:
            command = step[0].replace("/certificates/server.crt", places[server][0]).replace("/certificates/server.key", places[server][1])
            server.call(*command.replace("/certificates/ca.crt", authority.certificate).replace("6390", str(ports[server])).split())
        workload.wait_for_writes(100)
        cluster.wait_until_agreed()
        cluster.wait_until_replicas_online()
    workload.pause()
    equal(Judge(workload.take_history()).all_violations(functools.partial(read_key, Router(cluster.servers))), [])
    equal(workload.failed_requests(), 0, "requests that failed meanwhile")
    for server in cluster.servers:
        with Client(ports[server], tls=authority.client(places[server])) as client:
            for command in steps[3]:
                if command != "CONFIG REWRITE":  # these servers have no configuration file
                    client.ok(*command.split())
    cli = authority.arguments(places[cluster.servers[0]])
    contains(cluster.redis_cli(*cli, "--cluster", "check", f"127.0.0.1:{ports[cluster.servers[0]]}"), "[OK] All 16384 slots covered.")


@pytest.mark.release
def test_a_certificate_of_another_algorithm_waits_for_its_key(options):
    authority = Authority()
    server = server_with(authority, options.server, tls_auth_clients="no")
    certificate, key = (os.path.join(authority.directory, name) for name in ("rsa.crt", "rsa.key"))
    run(["openssl", "req", "-new", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-subj", "/CN=rsa", "-days", 5, "-out", certificate,
         "-CA", authority.certificate, "-CAkey", os.path.join(authority.directory, "ca.key"),
         "-addext", "basicConstraints=CA:FALSE"])  # fmt: skip

    def subject():
        with Client(tls_port(server), tls=authority.client()) as client:
            return client.socket.getpeercert()["subject"][0][0][1]

    with server.client() as client:
        for option in (
            ["tls-cert-file", certificate],
            ["tls-client-cert-file", certificate, "tls-client-key-file", server.options["tls-key-file"]],
        ):
            contains(client("CONFIG", "SET", *option), b"Unable to update TLS configuration")
    os.replace(certificate, server.options["tls-cert-file"])
    eventually(lambda: "The TLS files have changed" in server.log(), 30, "the change is noticed")
    equal(subject(), "server")
    os.replace(key, server.options["tls-key-file"])
    eventually(lambda: subject() == "rsa", 30, "the new pair is used")


def test_any_uri_of_the_certificate_may_name_the_user(options):
    authority = Authority()
    server = server_with(authority, options.server, tls_auth_clients_user="URI")
    issued = authority.issue("app", extensions="subjectAltName=URI:urn:none,URI:urn:off,DNS:localhost,URI:urn:ann,URI:urn:bob")

    def user():
        with Client(tls_port(server), tls=authority.client(issued)) as client:
            return client("ACL", "WHOAMI")

    equal(user(), b"default")
    for name, state in (("urn:off", "off"), ("urn:bob", "on"), ("urn:ann", "on")):
        server.call("ACL", "SETUSER", name, state, "+@all")
    equal(user(), b"urn:ann")
    equal(server.info("stats")["acl_access_denied_tls_cert"], "1")


def test_a_resumed_session_does_not_replace_a_certificate(options):
    authority = Authority()
    server = server_with(authority, options.server, tls_auth_clients="no")
    context = authority.client()

    def ping(session):
        with context.wrap_socket(socket.create_connection((server.host, tls_port(server)), 30), session=session) as link:
            link.sendall(b"PING\r\n")
            return link.recv(100), link.session, link.session_reused

    _, session, _ = ping(None)
    answer, session, reused = ping(session)
    equal((answer, reused), (b"+PONG\r\n", True))
    server.call("CONFIG", "SET", "tls-auth-clients", "yes")
    try:
        answer = ping(session)[0]
    except (ssl.SSLError, ConnectionError):
        answer = b""
    equal(answer, b"")


def test_the_script_debugger_stays_encrypted(options):
    authority = Authority()
    server = server_with(authority, options.server, tls_auth_clients="no")
    with Client(tls_port(server), tls=authority.client()) as client:
        client.ok("SCRIPT", "DEBUG", "SYNC")
        contains(b" ".join(client("EVAL", "local secret = 1\nreturn string.rep('x', 1000000)", 0)), b"local secret")
        contains(b" ".join(client("step")), b"string.rep")
        equal(client("continue"), [b"<endsession>"])
        equal(client.read(), b"x" * 1000000)
    with Client(tls_port(server), tls=authority.client()) as client:
        contains(client("SCRIPT", "DEBUG", "YES"), b"not available over TLS")
        equal(client("EVAL", "return 1", 0), 1)
