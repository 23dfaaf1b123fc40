"""nodes.conf as a person reads it, and after a text editor has saved it."""

from pathlib import Path

import pytest

from support.cluster import node_id, nodes_seen_by
from support.process import Server
from support.scenario import contains, equal
from support.volume import Volume

EDITS = {
    "no last line break": lambda text: text.rstrip().encode(),
    "as Redis writes it, no last line break": lambda text: text[: text.index(" checksum")].encode(),
    "Windows": lambda text: text.rstrip().replace("\n", "\r\n").encode("utf-8-sig"),
    "UTF-16": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "spacing and comments": lambda text: ("# a note\n\n" + text.replace(" ", "\t").replace("\n", " \n\n  ")).encode(),
    "padded by an earlier release": lambda text: text.ljust(16384, "\n").encode(),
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


@pytest.mark.parametrize("kind", ["tmpfs", "ext4"])
def test_the_file_has_no_padding_and_still_grows_on_a_full_disk(options, kind):
    volume = Volume(kind)
    path = Path(volume.path, "nodes.conf")
    server = Server(options.server, cluster_enabled="yes", cluster_config_file=path).start()
    server.terminate()
    text = path.read_text()
    for padded in (path, path.with_suffix(".conf.spare")):
        padded.write_text(text.ljust(16384, "\n"))
    server.start()
    slots = range(10000, 14000, 2)  # 12,000 bytes

    def save_both_files(*command):
        equal(server.client().pipeline([command, *[("CLUSTER", "SAVECONFIG")] * 2]), [b"OK"] * 3)
        return path.read_text()

    for command in ("ADDSLOTS", "DELSLOTS"):
        equal(save_both_files("CLUSTER", command, *slots).count("\n"), 2)
    for command in ("ADDSLOTS", "DELSLOTS", "ADDSLOTS"):
        volume.fill(f"ballast-{len(list(path.parent.iterdir()))}")
        equal(" 13998" in save_both_files("CLUSTER", command, *slots), command == "ADDSLOTS")
    id = node_id(server)
    server.kill()
    equal(len(nodes_seen_by(server.start())[id].ranges), len(slots))
