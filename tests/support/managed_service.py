"""A relay in front of a server that hides sections of INFO and refuses commands, as managed services do."""

import contextlib
import select
import socket
import threading
from collections.abc import Collection

from .process import Server, at_end
from .resp import Incomplete, encode, frame_value, parse_frame


class ManagedService:
    def __init__(self, server: Server, hides: Collection[str] = (), refuses: Collection[str] = ("PSYNC", "CONFIG")) -> None:
        self.server, self.hides, self.refuses = server, hides, refuses
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        at_end(lambda: self.listener.shutdown(socket.SHUT_RDWR))
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        with self.listener, contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._relay, args=self.listener.accept()[:1], daemon=True).start()

    def _relay(self, client: socket.socket) -> None:
        with client, contextlib.suppress(OSError), socket.create_connection((self.server.host, self.server.port)) as upstream:
            for end in (client, upstream):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            pending = b""
            while data := (ready := select.select([upstream, client], [], [])[0][0]).recv(1 << 16):
                if ready is upstream:
                    client.sendall(data)
                    continue
                pending += data
                with contextlib.suppress(Incomplete):
                    while pending:
                        frame, length = parse_frame(pending)
                        pending = pending[length:]
                        upstream.sendall(encode(self._replaced(frame_value(frame))))

    def _replaced(self, command: list[bytes]) -> list[bytes]:
        """The server sends every reply, so that they stay in order."""
        name = command[0].decode().upper()
        if name in self.refuses:
            return [b"refused-" + command[0]]
        if name != "INFO":
            return command
        sections = self.server.call(*command).split(b"\r\n\r\n")
        return [b"ECHO", b"\r\n\r\n".join(text for text in sections if text[2:].split(b"\r\n")[0].decode() not in self.hides)]
