"""The datasets and the work of `bench/stalls --core`: long core commands, and snapshots."""

import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from stall_probe import PLACEMENTS
from support.process import Server
from support.resp import encode
from support.wait import eventually

PATIENCE_S = 900
BITMAP_BYTES_PER_ELEMENT = 16
SNAPSHOT_BYTES_PER_ELEMENT = 64
Work = Callable[[], object]


@dataclass
class Row:
    name: str
    prepare: Callable[[Server, Server], Work]  # gets the server with the data, and an empty one
    placement: str = "pinned"
    probes_other: bool = False


@dataclass
class Group:
    fill: Callable[[Server, int], None]
    rows: list[Row]
    is_snapshot: bool = False


def repeat(server: Server, command: Sequence[object], times: int) -> None:
    """Sends the command with a counter in place of each #####."""
    request = encode(command)
    with server.client(timeout_s=PATIENCE_S) as client:
        for i in range(times):
            client.send_raw(request.replace(b"#####", b"%05d" % i))
        for _ in range(times):
            reply = client.read()
            assert isinstance(reply, int) or reply == b"OK", reply


def elements(command: str, pattern: str) -> Callable[[Server, int], None]:
    words = [*command.split(), *(word for i in range(1000) for word in pattern.replace("@", f"{i:03}").split())]
    return lambda server, size: repeat(server, words, max(1, size // 1000))


def fill_sets(server: Server, size: int) -> None:
    elements("SADD big", "m#####@")(server, size)
    sending(server, ["COPY", "big", "second"])()


def fill_bitmap(server: Server, size: int) -> None:
    sending(server, ["SET", "big", random.Random(1).randbytes(BITMAP_BYTES_PER_ELEMENT * 1000) * max(1, size // 1000)])()


def fill_texts(value_bytes: int, server: Server, size: int) -> None:
    chance = random.Random(1)
    words = [bytes(chance.choices(b"abcdefghijklmnopqrstuvwxyz", k=7)) for _ in range(500)]
    keys = max(1, min(size, size * SNAPSHOT_BYTES_PER_ELEMENT // value_bytes))
    at_once = max(1, min(keys, 1000, 2**20 // value_bytes))
    texts = (b" ".join(chance.choices(words, k=value_bytes // 8 + 1))[:value_bytes] for _ in range(at_once))
    repeat(server, ["MSET", *(word for i, text in enumerate(texts) for word in (f"k#####{i:03}", text))], keys // at_once)


def sending(server: Server, command: Sequence[object]) -> Work:
    """Encodes the command now. Its reply is dropped as it arrives, so that the client is faster than the server."""
    end = b"end of the reply"
    request = encode(command) + encode(["ECHO", end])

    def send() -> None:
        buffer, tail = bytearray(2**20), b""
        with server.client(timeout_s=PATIENCE_S) as client:
            client.send_raw(request)
            while not tail.endswith(end + b"\r\n"):
                count = client.socket.recv_into(buffer)
                assert count > 0, f"{server} has closed the connection"
                assert tail or not buffer.startswith((b"-", b"*0\r", b"$-1", b"+NOKEY")), (command[0], bytes(buffer[:100]))
                tail = tail[-32:] + buffer[max(0, count - 32) : count]

    return send


def plain(command: str) -> Row:
    return Row(f"`{command}`", lambda server, _: sending(server, command.split()))


def restore(server: Server, other: Server) -> Work:
    with server.client(timeout_s=PATIENCE_S) as client:
        return sending(other, ["RESTORE", "big", 0, client.ok("DUMP", "big")])


def migrate(options: list[str], server: Server, other: Server) -> Work:
    return sending(server, ["MIGRATE", other.host, other.port, "big", 0, PATIENCE_S * 1000, *options])


def save(meanwhile: list[list[object]], server: Server, _: Server) -> Work:
    def work() -> None:
        with server.client(timeout_s=PATIENCE_S) as client:
            client.pipeline([["BGSAVE"], *meanwhile])
            eventually(lambda: client.info("persistence")["rdb_bgsave_in_progress"] == "0", PATIENCE_S, "the save ends", 0.01)
            assert client.info("persistence")["rdb_last_bgsave_status"] == "ok"

    return work


def synchronise(server: Server, other: Server) -> Work:
    """The work ends when the primary has made the snapshot. The replica's loading would dilute the percentile."""
    eventually(lambda: server.info("replication")["connected_slaves"] == "0", what="the previous replica has gone")

    def work() -> None:
        with server.client(timeout_s=PATIENCE_S) as client:
            other.call("REPLICAOF", server.host, server.port)
            eventually(lambda: "wait_" not in client.info("replication").get("slave0", "wait_"), PATIENCE_S, "the snapshot begins", 0.01)
            eventually(lambda: client.info("persistence")["rdb_bgsave_in_progress"] == "0", PATIENCE_S, "the snapshot ends", 0.01)

    return work


def snapshots(value_bytes: int) -> Group:
    kinds: dict[str, Callable[[Server, Server], Work]] = {"BGSAVE": partial(save, []), "full synchronisation": synchronise}
    rows = [Row(f"{kind}, values of {value_bytes:,} B, {where}", kinds[kind], where) for kind in kinds for where in PLACEMENTS]
    return Group(partial(fill_texts, value_bytes), rows, is_snapshot=True)


BITMAP_SAVE = Group(
    lambda server, size: fill_bitmap(server, 8 * size),
    [Row("BGSAVE of a bitmap, with SETBIT", partial(save, [["SETBIT", "big", 0, bit] for bit in (0, 1)]))],
    is_snapshot=True,
)
# A row that destroys the data is the last of its group.
COMMANDS = [
    Group(elements("MSET", "k#####@ v"), [plain("KEYS *")]),
    Group(fill_sets, [plain("SMEMBERS big"), plain("SINTER big second")]),
    Group(elements("RPUSH big", "1@#####"), [plain("LRANGE big 0 -1"), plain("SORT big")]),
    Group(
        elements("ZADD big", "34#####@000000 m#####@"),  # These scores are also positions.
        [
            plain("ZRANGE big 0 -1 WITHSCORES"),
            plain("GEOSEARCH big FROMMEMBER m00000000 BYRADIUS 5000 km"),
            plain("ZUNIONSTORE result 2 big big"),
            plain("ZREMRANGEBYRANK big 1 -2"),
        ],
    ),
    Group(fill_bitmap, [plain("BITCOUNT big"), plain("BITOP XOR result big big")]),
    Group(
        elements("HSET big", "f#####@ v@"),
        [
            plain("HGETALL big"),
            plain("DUMP big"),
            Row("RESTORE of that hash", restore, probes_other=True),
            Row("MIGRATE of that hash, at the target", partial(migrate, ["COPY"]), probes_other=True),
            Row("MIGRATE of that hash, at the source", partial(migrate, [])),
        ],
    ),
]
