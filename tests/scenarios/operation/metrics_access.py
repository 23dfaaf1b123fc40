"""Access to metrics-port: TLS, the switch for logins, and the headers that browsers and reverse proxies add."""

import contextlib
import socket

import pytest

from support.certificates import Authority
from support.http import get, parse_metrics
from support.ports import free_port
from support.process import Server
from support.resp import Client
from support.scenario import contains, equal

LOGIN = ("viewer", "secret")


def start(options, **arguments):
    port = free_port()
    return Server(options.server, metrics_port=port, user=["viewer", "on", ">secret", "~*", "+@all"], **arguments).start(), port


@pytest.mark.sanitized
def test_a_password_does_not_replace_a_client_certificate(options):
    authority, tls_port = Authority(), free_port()
    certified = authority.client(authority.issue("client"))
    _, port = start(options, **authority.server_options(tls_port=tls_port))
    with Client(tls_port, tls=certified) as client:
        client.ok("CONFIG", "SET", "port", 0)
        equal([get(port, path, login=LOGIN)[0] for path in ("/login", "/memory", "/readyz")], [403, 403, 200])
        assert "Logged in" not in get(port, "/", login=LOGIN)[1]
        client.ok("CONFIG", "SET", "metrics-login", "yes")
        contains(get(port, "/login", login=LOGIN)[1], "Logged in as viewer")

        client.ok("CONFIG", "SET", "metrics-login", "auto", "metrics-tls", "yes")
        contains(get(port, "/login", login=LOGIN, tls=certified)[1], "Logged in as viewer")
        with pytest.raises(OSError):
            get(port, "/login", login=LOGIN, tls=authority.client())


@pytest.mark.sanitized
def test_https_without_a_tls_port(options):
    authority = Authority()
    server, port = start(options, **authority.server_options(metrics_tls="yes", tls_auth_clients="no"))
    with contextlib.ExitStack() as stack:
        idle = [stack.enter_context(socket.create_connection((server.host, port), timeout=30)) for _ in range(20)]
        headers = {"Connection": "close", "Cookie": "a" * 20000}
        assert parse_metrics(get(port, "/metrics", headers=headers, tls=authority.client())[1])
        while idle[0].recv(100):  # The oldest handshakes have made room.
            pass
        equal(server.terminate(), 0)


def test_https_needs_a_certificate(options):
    server, port = start(options)
    with server.client() as client:
        contains(client("CONFIG", "SET", "metrics-tls", "yes"), b"Unable to update TLS configuration")
    equal(get(port, "/healthz")[0], 200)


def test_behind_a_reverse_proxy(options):
    server, port = start(options)
    equal(get(port, "/", login=("proxy-user", "other"), headers={"Cookie": "a" * 9000})[0], 200)
    server.call("CONFIG", "SET", "metrics-login", "no")
    equal(get(port, "/", login=("viewer", "other"))[0], 200)
    equal(get(port, "/login", login=LOGIN), (403, "Logins are off: metrics-login is no\n"))
    equal(server.call("ACL", "LOG"), [])
