"""nodes.conf after a text editor has saved it."""

from pathlib import Path

from support.cluster import node_id, nodes_seen_by
from support.process import Server
from support.scenario import contains, equal

EDITS = {
    "no last line break": lambda text: text.rstrip().encode(),
    "as Redis writes it, no last line break": lambda text: text[: text.index(" checksum")].encode(),
    "Windows": lambda text: text.rstrip().replace("\n", "\r\n").encode("utf-8-sig"),
    "UTF-16": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "spacing and comments": lambda text: ("# a note\n\n" + text.replace(" ", "\t").replace("\n", " \n\n  ")).encode(),
    "a zone of Valkey": lambda text: text.replace(",tls-port", ",availability-zone=a,tls-port").encode(),
}


def test_an_edited_file_loads_and_a_damaged_one_does_not(options):
    server = Server(options.server, cluster_enabled="yes").start()
    server.call("CLUSTER", "ADDSLOTSRANGE", 5, 100)
    id, path = node_id(server), Path(server.path("nodes.conf"))
    server.terminate()
    text = path.read_text()
    for name, edit in EDITS.items():
        path.write_bytes(edit(text))
        equal(nodes_seen_by(server.start())[id].ranges, [(5, 100)], name)
        server.terminate()
    path.write_text(text[: text.index("vars ")] + "vars currentEpoch 25 lastVoteEpoch 2")
    server.start().call("CLUSTER", "SAVECONFIG")
    contains(path.read_text(), "lastVoteEpoch 25")
    server.terminate()
    for damaged in (text.replace(" 5-100", " 5-101").rstrip(), text[: text.index(" lastVoteEpoch")], text.rstrip()[:-1], " \r\n"):
        path.write_text(damaged)
        server.launch()
        equal(server.wait(), 1)
        contains(server.log(), "corrupted cluster config file")
