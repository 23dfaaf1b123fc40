"""Invalidations, messages and the lines of MONITOR reach a client only while its permissions allow them."""

import pytest

from support.process import Server
from support.proxy_port import KEYS, ProxiedShards, connect, next_message
from support.scenario import contains, equal
from support.wait import eventually


@pytest.fixture(params=["one server", "proxy-port"])
def new_client(request, options):
    if request.param == "one server":
        server = Server(options.server).start()
        return lambda: server.client(protocol=3)
    cluster = ProxiedShards(options.server)
    return lambda: connect(cluster.third, protocol=3)


def invalidated_until(client, last_keys):
    keys = set()
    while not keys >= last_keys:
        keys.update((client.pushes.pop() if client.pushes else next_message(client))[1] or [])
    return keys


def test_broadcasts_name_only_readable_keys(new_client):
    admin, client, receiver, redirecting = (new_client() for _ in range(4))
    admin.ok("ACL", "SETUSER", "shop", "on", "nopass", "+@all", "db=0", "~shop:*", "%W~log:*", "(%R~price:* +get)")
    client.ok("CLIENT", "TRACKING", "ON", "BCAST")
    client.ok("AUTH", "shop", "")
    redirecting.ok("AUTH", "shop", "")
    redirecting.ok("CLIENT", "TRACKING", "ON", "BCAST", "NOLOOP", "REDIRECT", receiver.ok("CLIENT", "ID"))

    def write(prefix, db=0):
        keys = {f"{prefix}:{{{tag}}}".encode() for tag in KEYS}
        equal(set(admin.pipeline([("SELECT", db), *(("SET", key, 1) for key in keys)])), {b"OK"})
        return keys

    write("session")
    write("log")
    write("shop:elsewhere", db=1)
    readable = write("price") | write("shop")
    for listener in (client, receiver):
        equal(invalidated_until(listener, readable), readable)
    admin.ok("ACL", "SETUSER", "shop", "resetkeys", "~session:*")
    write("shop")
    readable = write("session")
    equal(invalidated_until(client, readable), readable)


def test_a_subscription_ends_with_the_user_that_began_it(new_client):
    admin = new_client()
    for command, publish in (("SUBSCRIBE", "PUBLISH"), ("PSUBSCRIBE", "PUBLISH"), ("SSUBSCRIBE", "SPUBLISH")):
        for revocation in (("DELUSER", "first"), ("SETUSER", "first", "resetchannels")):
            admin.ok("ACL", "SETUSER", "first", "on", "nopass", "+@all", "&news")
            client, unsubscribed = new_client(), new_client()
            for subscriber in (client, unsubscribed):
                subscriber.ok("AUTH", "first", "")
                subscriber.send(command, "news")
                subscriber.ok("AUTH", "default", "")
            unsubscribed.send(command.replace("SUB", "UNSUB"))
            unsubscribed.send(command, "weather")
            unsubscribed.ok("PING")
            admin.ok("ACL", "SETUSER", "first", "-get")
            admin.ok(publish, "news", "still allowed")
            equal(next_message(client)[-1], b"still allowed")
            admin.ok("ACL", *revocation)
            assert client.at_end(), (command, revocation)
            unsubscribed.ok("PING")


def test_monitor_ends_with_its_permission(new_client):
    admin = new_client()
    for revocation in (("DELUSER", "first"), ("SETUSER", "first", "-monitor")):
        admin.ok("ACL", "SETUSER", "first", "on", "nopass", "+@all")
        client = new_client()
        client.ok("AUTH", "first", "")
        client.ok("MONITOR")
        client.send("AUTH", "default", "")
        eventually(lambda: client.read() == b"OK")
        admin.ok("ACL", "SETUSER", "first", "-get")
        admin.ok("SET", KEYS[0], "still allowed")
        eventually(lambda: b"still allowed" in client.read())
        admin.ok("ACL", *revocation)
        assert client.at_end(), revocation


def test_a_waiting_command_is_checked_again(new_client):
    admin, client = new_client(), new_client()
    for keys in (KEYS[:1], KEYS):
        admin.ok("ACL", "SETUSER", "worker", "on", "nopass", "+@all", "~*")
        queueing = new_client()
        equal(queueing.pipeline([("AUTH", "worker", ""), ("MULTI",), ("DEL", *keys)])[-1], b"QUEUED")
        client.ok("AUTH", "worker", "")
        id = client.ok("CLIENT", "ID")
        client.send("BLPOP", *keys, 0)
        eventually(lambda: b"flags=b" in admin.ok("CLIENT", "LIST", "ID", id), 60, "the client is blocked")
        admin.ok("ACL", "SETUSER", "worker", "resetkeys")
        admin.ok("RPUSH", keys[0], "secret")
        contains(client.read(), b"NOPERM")
        contains(repr(queueing("EXEC")), "NOPERM")
        equal(admin("LPOP", keys[0]), b"secret")
