"""A primary that consists of an RDB and a stream, to send data that no available server sends."""

import socket
import threading

from .rdb import crc64
from .resp import Incomplete, encode, parse_frame

HISTORY = b"5" * 40
END_MARK = b"e" * 40


def rdb_file(records: bytes, version: int = 11) -> bytes:
    """An RDB file of these records, with its checksum."""
    text = b"REDIS%04d" % version + records + b"\xff"
    return text + crc64(text).to_bytes(8, "little")


class ScriptedPrimary:
    """A full synchronisation gets the RDB and then the stream. A partial one gets the rest of the stream."""

    def __init__(self, image: bytes, *stream: tuple[str | int | bytes, ...], end_mark: bool = False) -> None:
        """With `end_mark` the RDB is sent without a length, and the stream follows the replica's first ACK."""
        self.image = image
        self.end_mark = end_mark
        self._awaits_ack = False
        self.stream = b"".join(encode(command) for command in stream)
        self.images_sent = 0
        self.continued = 0
        self._connections: list[socket.socket] = []
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self) -> "ScriptedPrimary":
        return self

    def __exit__(self, *unused: object) -> None:
        for end in (self._listener, *self._connections):
            try:
                end.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass  # it has ended already
            end.close()

    def say(self, *command: str | int) -> None:
        """Goes on with the stream."""
        data = encode(command)
        self.stream += data
        self._connections[-1].sendall(data)

    def _accept(self) -> None:
        while True:
            try:
                connection, _ = self._listener.accept()
            except OSError:
                return
            self._connections.append(connection)
            threading.Thread(target=self._serve, args=(connection,), daemon=True).start()

    def _serve(self, connection: socket.socket) -> None:
        received = bytearray()
        try:
            while data := connection.recv(1 << 16):
                received += data.lstrip(b"\n") if not received else data
                while received:
                    try:
                        (_, words), end = parse_frame(received)
                    except Incomplete:
                        break
                    del received[:end]
                    connection.sendall(self._answer([word for _, word in words]))
        except OSError:
            return

    def _answer(self, words: list[bytes]) -> bytes:
        name = words[0].upper()
        if name == b"PING":
            return b"+PONG\r\n"
        if name == b"REPLCONF" and self._awaits_ack and words[1].upper() == b"ACK":
            self._awaits_ack = False
            return self.stream
        if name == b"REPLCONF":
            return b"" if words[1].upper() == b"ACK" else b"+OK\r\n"
        if name != b"PSYNC":
            return b"-ERR unknown command\r\n"
        has = int(words[2]) - 1
        if words[1] == HISTORY and 0 <= has <= len(self.stream):
            self.continued += 1
            return b"+CONTINUE\r\n" + self.stream[has:]
        self.images_sent += 1
        if self.end_mark:
            self._awaits_ack = True
            return b"+FULLRESYNC %s 0\r\n$EOF:%s\r\n" % (HISTORY, END_MARK) + self.image + END_MARK
        return b"+FULLRESYNC %s 0\r\n$%d\r\n" % (HISTORY, len(self.image)) + self.image + self.stream
