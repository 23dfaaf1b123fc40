"""The end of a migration resumes only the clients that wait for its keys."""

import resource
import socket

from support.process import Server
from support.scenario import equal
from support.wait import eventually

CLIENTS = 1000


def test_freeing_one_key_retries_one_client(options):
    most_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    server = Server(options.server).start()
    observer, movers = server.client(), [server.client(), server.client()]
    observer.pipeline([("SET", key, 0) for key in range(CLIENTS)])
    with socket.create_server(("127.0.0.1", 0)) as silent_target:
        links = []
        for mover, keys in zip(movers, ([0], range(1, CLIENTS))):
            mover.send("MIGRATE", *silent_target.getsockname(), "", 0, 600_000, "KEYS", *keys)
            links.append(silent_target.accept()[0])
    writers = [server.client() for _ in range(CLIENTS)]
    for key, writer in enumerate(writers):
        writer.send("INCR", key)
    eventually(lambda: int(observer.info("clients")["blocked_clients"]) == CLIENTS + len(movers))

    links[0].close()
    equal((writers[0].read(), observer.info("stats")["held_request_retries"]), (1, "1"))
    links[1].close()
    equal({writer.read() for writer in writers[1:]}, {1})
