"""sentinel-port: failovers and their events, a node without a majority, passwords, TLS and bad input."""

import os
import socket

import pytest

from support.certificates import Authority
from support.group_ports import NAME, GroupWithPorts, read_events
from support.ports import free_port
from support.process import Server, run, temporary_directory
from support.resp import Client, encode
from support.scenario import Skip, contains, equal
from support.wait import eventually


def address_from(sentinel):
    reply = sentinel("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)
    return reply and (reply[0].decode(), int(reply[1]))


def subscribe(node, protocol=2):
    subscriber = node.sentinel(protocol=protocol, timeout_s=60)
    subscriber.send("PSUBSCRIBE", "*")
    subscriber.read_any_frame()
    return subscriber


def has(channel, text=""):
    return lambda events: events[-1][0] == channel and text in events[-1][1]


def test_failover_from_any_member_closes_the_clients_of_the_old_primary(options):
    group = GroupWithPorts(options.server, witnesses=1)
    for protocol, asked in zip((2, 3, 2), group.nodes):
        old, (new,) = group.primary(), group.replicas()
        idle, blocked, listener, reader = old.client(), old.client(), old.client(), new.client()
        idle.ok("INCR", "failovers")
        listener("SUBSCRIBE", "news")
        blocked.send("BLPOP", "nothing", 0)
        eventually(lambda: old.info("clients")["blocked_clients"] == "1")
        subscribers = [subscribe(node, protocol) for node in group.nodes]
        equal(asked.sentinel()("SENTINEL", "FAILOVER", NAME), b"OK")
        for subscriber in subscribers:
            events = read_events(subscriber, has("+slave"))
            contains(events, ("+switch-master", f"{NAME} 127.0.0.1 {old.port} 127.0.0.1 {new.port}"))
            equal(events[-1][1], f"slave {old.address} 127.0.0.1 {old.port} @ {NAME} 127.0.0.1 {new.port}")
        for client in (idle, blocked, listener):
            equal(client.socket.recv(100), b"", "closed without an error reply")
        equal(reader("PING"), b"PONG")
        group.wait_until_settled()
    equal(group.primary().call("GET", "failovers"), b"3")


@pytest.mark.extended
def test_a_dead_primary_and_a_lost_majority(options):
    group = GroupWithPorts(options.server, cluster_node_timeout=2000)
    old, others = group.primary(), group.replicas()
    subscriber = subscribe(others[0])
    old.kill()
    events = read_events(subscriber, has("+sdown", f"slave {old.address}"))
    contains(events, ("+sdown", f"master {NAME} 127.0.0.1 {old.port}"))
    contains([channel for channel, _ in events], "+switch-master")
    subscriber = subscribe(others[0])
    old.start()
    read_events(subscriber, has("-sdown", f"slave {old.address}"))
    group.wait_until_settled()

    # The others may have elected a new primary, so a node that is alone must send its clients to another Sentinel.
    alone = group.primary()
    subscriber, sentinel = subscribe(alone), alone.sentinel(protocol=3)
    for node in group.replicas():
        node.kill()
    eventually(lambda: getattr(sentinel("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME), "code", "") == "IDONTKNOW")
    equal(sentinel("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "other"), None)
    # Lettuce and redis-rb go on only after a connection error.
    for request in (("HELLO", 3), ("sentinel", "get-master-addr-by-name", NAME)):
        with alone.sentinel() as client:
            client.send(*request)
            equal(client.socket.recv(100), b"", str(request))
    assert subscriber.at_end()
    contains(sentinel("SENTINEL", "MASTERS")[0][b"flags"], b"s_down")
    equal(sentinel("SENTINEL", "MASTER", NAME).code, "NOQUORUM")
    contains(sentinel("SENTINEL", "CKQUORUM", NAME), b"NOQUORUM 1 usable")
    contains(sentinel("SENTINEL", "FAILOVER", NAME), b"No majority")


@pytest.mark.extended
def test_predis_passes_a_member_that_is_cut_off(options):
    if not os.path.isdir("/usr/share/php/Predis"):
        raise Skip("Debian's php-predis is not installed")
    group = GroupWithPorts(options.server, cluster_node_timeout=2000, enable_debug_command="yes")
    primary, (cut_off, other) = group.primary(), group.replicas()
    cut_off.call("DEBUG", "DROP-CLUSTER-PACKET-FILTER", -2)
    eventually(lambda: b"NOQUORUM" in cut_off.sentinel()("SENTINEL", "CKQUORUM", NAME))
    sentinels = " ".join(f"{node.host}:{node.options['sentinel-port']}" for node in (cut_off, primary, other))
    program = os.path.join(os.path.dirname(os.path.abspath(__file__)), "client_programs/by_predis.php")
    run(["env", f"SENTINELS={sentinels}", "php", program])
    equal(group.primary([primary, other]).call("GET", "predis"), b"1")


def test_clients_commands_and_acl_users(options):
    group = GroupWithPorts(options.server, sentinel_password="watch")
    node = group.primary()
    sentinel, subscriber = node.sentinel(), node.sentinel()
    for client in (sentinel, subscriber):
        client.ok("AUTH", "watch")
    subscriber("CLIENT", "SETNAME", "events")
    subscriber("SUBSCRIBE", "+switch-master")
    own = sentinel.ok("CLIENT", "INFO").decode()
    for part in (f"id={sentinel('CLIENT', 'ID')} addr=127.0.0.1:{sentinel.socket.getsockname()[1]} ", " cmd=client|info user=default "):
        contains(own, part)
    (line,) = sentinel.ok("CLIENT", "LIST", "TYPE", "pubsub").splitlines()
    contains(line, b" name=events ")
    contains(sentinel.ok("CLIENT", "LIST"), b" name=events ")
    commands = {entry[0]: entry for entry in sentinel.ok("COMMAND")}
    equal((len(commands), commands[b"ping"][1], b"get" in commands), (sentinel("COMMAND", "COUNT"), -1, False))
    contains([entry[0] for entry in commands[b"sentinel"][9]], b"sentinel|masters")
    equal(sentinel("COMMAND", "INFO", "get", "ping"), [None, commands[b"ping"]])
    equal(sentinel.ok("COMMAND", "DOCS")[::2], list(commands))

    node.call("ACL", "SETUSER", "application", "on", ">secret", "+@read")
    user = node.sentinel()
    equal(user("AUTH", "application", "secret").code, "WRONGPASS")
    node.call("CONFIG", "SET", "sentinel-acl-users", "yes")
    # The default user of the data port needs no password, which must not open this port.
    for login in (("application", "wrong"), ("default", "anything"), ("anything",)):
        equal(user("AUTH", *login).code, "WRONGPASS")
    user.ok("HELLO", 2, "AUTH", "application", "secret")
    equal((user("ACL", "WHOAMI"), address_from(user)), (b"application", (node.host, node.port)))
    equal(user("SENTINEL", "FAILOVER", NAME).code, "NOPERM")
    node.call("ACL", "DELUSER", "application")
    user.send("PING")
    equal(user.socket.recv(100), b"")


def test_passwords_channels_and_bad_input(options):
    group = GroupWithPorts(options.server, requirepass="data", sentinel_password="watch")
    primary = group.primary()
    sentinel = primary.sentinel()
    equal(sentinel("AUTH", "data").code, "WRONGPASS")
    equal(Client(primary.port)("AUTH", "watch").code, "WRONGPASS")
    equal(sentinel("SENTINEL", "FAILOVER", NAME).code, "NOAUTH")
    sentinel.ok("AUTH", "watch")
    equal(sentinel.info()["redis_mode"], "sentinel")
    equal(primary.info()["redis_mode"], "standalone")
    contains(sentinel("GET", "key"), b"unknown command")
    contains(sentinel("SENTINEL", "MONITOR", "other", "127.0.0.1", 1, 2), b"own failover group")
    equal(sentinel("SENTINEL", "GET-PRIMARY-ADDR-BY-NAME", NAME), [b"127.0.0.1", b"%d" % primary.port])
    contains(sentinel("SUBSCRIBE", *range(1001)), b"at most 1000 subscriptions")
    sentinel("SUBSCRIBE", "+switch-master")
    equal(primary.call("PUBLISH", "+switch-master", "forged"), 0)

    for request in (b"*1\r\n$x\r\n", b"*2\r\n$4\r\nAUTH\r\n$100000\r\n", b"POST / HTTP/1.1\r\n", b"QUIT\r\n"):
        with primary.sentinel() as client:
            client.send_raw(request)
            assert client.at_end(), request
    # The replies are far more than the server buffers, and they all arrive after the client has stopped sending.
    with primary.sentinel() as client:
        client.send_raw(encode(["AUTH", "watch"]) + b"SENTINEL MASTERS\r\n" * 2000 + b"PING last\r\n")
        client.socket.shutdown(socket.SHUT_WR)
        equal(client.read_until(b"last\r\n").count(b"num-slaves"), 2000)
        assert client.at_end()

    primary.call("CONFIG", "SET", "sentinel-password", "")
    equal(primary.sentinel()("PING"), b"PONG")


@pytest.mark.extended
def test_tls_clients_get_tls_ports(options):
    authority = Authority()
    context = authority.client(authority.issue("client"))
    group = GroupWithPorts(options.server, **authority.server_options())
    for node in group.nodes:
        node.call("CONFIG", "SET", "tls-port", free_port())
    primary, replica = group.primary(), group.replicas()[0]
    tls_port = int(primary.call("CONFIG", "GET", "tls-port")[1])
    eventually(lambda: address_from(replica.sentinel(tls=context)) == ("127.0.0.1", tls_port))
    equal(address_from(replica.sentinel()), ("127.0.0.1", primary.port))
    try:
        reply = replica.sentinel(tls=authority.client())("PING")
    except OSError:
        return
    raise AssertionError(f"a client without a certificate got {reply}")


def test_refused_configurations(options):
    path = os.path.join(temporary_directory(), "sentinel.conf")
    with open(path, "w") as file:
        file.write("sentinel monitor mymaster 127.0.0.1 6379 2\n")
    contains(run([options.server, path], check=False), "Start that with --sentinel, or use a failover group")
    server = Server(options.server, sentinel_port=free_port()).launch()
    equal(server.wait(), 1)
    contains(server.log(), "sentinel-port and primary-port need failover-group")
