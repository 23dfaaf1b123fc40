"""sentinel-port gives the replies and events of a real Sentinel (7.2 or later) that watches a primary with two replicas."""

import os
import re

import pytest

from support.group_ports import NAME, GroupWithPorts, read_events
from support.process import Server, temporary_directory
from support.resp import Client
from support.scenario import equal
from support.wait import eventually

pytestmark = pytest.mark.against("redis-8")

PASSWORD = "watch"
BEFORE_LOGIN = """PING | GET a | SENTINEL FOO | SENTINEL MASTERS | SENTINEL MASTER | SUBSCRIBE a | INFO | HELLO | HELLO 3
    | HELLO 3 AUTH default wrong | AUTH wrong | AUTH other watch | AUTH a b c | AUTH | AUTH watch | AUTH default watch"""
COMMANDS = """PING | PING a | PING a b | ECHO a | SELECT 0 | CONFIG GET x | PUBLISH a b | ROLE | ROLE x | HELLO | HELLO 4 | HELLO x
    | HELLO 2 FOO | CLIENT | CLIENT FOO | CLIENT GETNAME | CLIENT SETNAME n | CLIENT SETNAME | CLIENT GETNAME
    | CLIENT SETINFO lib-name x | CLIENT SETINFO lib-ver 1 | CLIENT SETINFO other 1 | INFO sentinel | INFO replication
    | SENTINEL | SENTINEL MASTERS | sentinel masters x | SENTINEL MASTER mymaster | SENTINEL MASTER MYMASTER
    | SENTINEL REPLICAS mymaster | SENTINEL SLAVES mymaster | SENTINEL REPLICAS other | SENTINEL SENTINELS mymaster
    | SENTINEL SENTINELS other | SENTINEL GET-MASTER-ADDR-BY-NAME mymaster | SENTINEL GET-MASTER-ADDR-BY-NAME other
    | SENTINEL CKQUORUM mymaster | SENTINEL CKQUORUM other | SENTINEL MYID | SENTINEL RESET other* | SENTINEL FLUSHCONFIG
    | SENTINEL FAILOVER other | SENTINEL FAILOVER | SENTINEL PENDING-SCRIPTS
    | SENTINEL CONFIG GET resolve-* | SENTINEL CONFIG GET loglevel | SENTINEL CONFIG GET other | SENTINEL CONFIG GET | SENTINEL CONFIG FOO a
    | CLIENT LIST TYPE foo | CLIENT LIST ID x | CLIENT LIST x | CLIENT LIST TYPE master | CLIENT INFO x | COMMAND INFO get | ACL WHOAMI
    | UNSUBSCRIBE | SUBSCRIBE a | PSUBSCRIBE b* | PING | PING x | ROLE | SENTINEL MYID | UNSUBSCRIBE a | PUNSUBSCRIBE | PING"""
# Fields whose values are times, counters or settings. They must be there, and be numbers.
VARYING = {
    b"link-pending-commands", b"last-ping-sent", b"last-ok-ping-reply", b"last-ping-reply", b"down-after-milliseconds", b"info-refresh",
    b"role-reported-time", b"config-epoch", b"failover-timeout", b"parallel-syncs", b"slave-repl-offset", b"last-hello-message", b"id",
}  # fmt: skip


class Side:
    """Three data nodes and three Sentinels. `names` replaces their ports, so that both sides read the same."""

    def __init__(self, primary, replicas, sentinel_ports):
        self.primary, self.replicas, self.port = primary, replicas, sentinel_ports[0]
        self.names = {primary.port: b"PRIMARY", **{r.port: b"REPLICA" for r in replicas}, **{p: b"SENTINEL" for p in sentinel_ports}}

    def connect(self):
        client = Client(self.port, timeout_s=120)
        client.ok("AUTH", PASSWORD)
        return client

    def text(self, text):
        text = re.sub(rb"[0-9a-f]{40}", b"ID", text).replace(b"sentinel_total_tilt:0\r\n", b"")  # new in Redis 8
        return re.sub(rb"\b\d{5}\b", lambda number: self.names.get(int(number[0]), number[0]), text)

    def frame(self, frame, field=None):
        kind, payload = frame
        if isinstance(payload, list):
            return kind, [self.frame(item, payload[i - 1][1] if i % 2 else None) for i, item in enumerate(payload)]
        if isinstance(field, bytes) and (field in VARYING and payload.isdigit() or field == b"version"):
            return kind, "any"
        return kind, payload and self.text(payload)

    def replies(self, protocol):
        commands = f"{BEFORE_LOGIN} | HELLO {protocol} AUTH default watch | {COMMANDS}".split("|")
        with Client(self.port) as client:
            return [(command.strip(), client.send(*command.split()) or self.frame(client.read_any_frame())) for command in commands]

    def failover_events(self):
        with self.connect() as client, self.connect() as subscriber:
            subscriber("PSUBSCRIBE", "*")
            eventually(lambda: client("SENTINEL", "FAILOVER", NAME) == b"OK", 90)
            events = read_events(subscriber, lambda events: [channel for channel, _ in events].count("+slave") == 2)
        last = [(channel, self.text(message.encode())) for channel, message in events[-3:]]
        return last[:1] + sorted(last[1:])


def start_redis(binary):
    primary = Server(binary, repl_diskless_sync_delay=0).start()
    replicas = [Server(binary, replicaof=["127.0.0.1", primary.port]).start() for _ in range(2)]
    eventually(lambda: all(replica.info("replication")["master_link_status"] == "up" for replica in replicas))
    ports = []
    for _ in range(3):
        directory = temporary_directory()
        path = os.path.join(directory, "sentinel.conf")
        with open(path, "w") as file:
            file.write(f"sentinel monitor {NAME} 127.0.0.1 {primary.port} 2\nrequirepass {PASSWORD}\n")
        ports.append(Server(os.path.join(os.path.dirname(binary), "redis-sentinel"), directory, config_file=path, save=None).start().port)
    return Side(primary, replicas, ports)


def test_replies_and_events(options):
    theirs = start_redis(options.reference)
    group = GroupWithPorts(options.server, sentinel_password=PASSWORD)
    ours = Side(group.primary(), group.replicas(), [node.options["sentinel-port"] for node in group.nodes])

    def same_replies():
        for protocol in (2, 3):
            for (command, reply), (_, expected) in zip(ours.replies(protocol), theirs.replies(protocol)):
                assert reply == expected, f"{command} in RESP{protocol}:\n{reply}\n{expected}"
        return True

    # The real Sentinels need some seconds to find each other and the replicas.
    eventually(same_replies, 60, interval_s=0.5, ignore=(AssertionError,))
    equal(ours.failover_events(), theirs.failover_events())
