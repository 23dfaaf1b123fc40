"""Clients that have gone count no longer, from the next request of anybody on."""

from support.process import Server
from support.scenario import equal
from support.wait import eventually


def test_their_place_is_free(options):
    server = Server(options.server, maxclients=2, enable_debug_command="yes").start()
    eventually(lambda: server.call("PING") == b"PONG", 60, "the start's connections are gone")
    with server.client() as client:
        for _ in range(100):
            other = server.client()
            equal(other("PING"), b"PONG")
            other.close()
        # All of this is there at once when the server looks up; some leave before they have read their replies.
        for last_words in ((), ("PING",), ("QUIT",)):
            leaving = server.client()
            equal(leaving("PING"), b"PONG")
            client.send("DEBUG", "SLEEP", "0.2")
            if last_words:
                leaving.send(*last_words)
            leaving.close()
            with server.client() as newcomer:
                equal(newcomer("PING"), b"PONG", f"after {last_words}")
            equal(client.read(), b"OK")
        # No connection waits for ever while the server is at maxclients.
        with server.client() as second:
            equal(second("PING"), b"PONG")
            equal(server.client().read(), b"ERR max number of clients reached")


def test_nothing_is_given_to_them(options):
    server = Server(options.server).start()
    with server.client() as client:
        lost = 0
        for _ in range(400):
            worker = server.client()
            worker.send("BLPOP", "jobs", "0")
            eventually(lambda: client.info("clients")["blocked_clients"] == "1", 60, interval_s=0)
            worker.close()
            client("RPUSH", "jobs", "one")
            lost += client("LPOP", "jobs") is None
        equal(lost, 0)


def test_nobody_counts_them(options):
    server = Server(options.server, protected_mode="no").start()
    with server.client() as client:
        for _ in range(100):
            listener, caching, replica = (server.client() for _ in range(3))
            listener("SUBSCRIBE", "news")
            caching("CLIENT", "TRACKING", "ON", "BCAST")
            replica("REPLCONF", "listening-port", "1")
            equal(client("PUBSUB", "NUMSUB", "news"), [b"news", 1])
            # The last one leaves with a request nobody has read yet.
            for leaving in (listener, caching, replica):
                leaving.send("PING")
                leaving.close()
            equal(client("PUBLISH", "news", "x"), 0)
            equal(client("PUBSUB", "NUMSUB", "news"), [b"news", 0])
            figures = client.info("clients")
            equal((figures["connected_clients"], figures["tracking_clients"]), ("1", "0"))
            equal(client("CLIENT", "LIST").count(b"\n"), 1)
