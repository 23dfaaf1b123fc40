"""Reads the findings of `tessera-cluster status`, and makes load for them."""

import re

from .cluster_tool import report
from .wait import eventually
from .writer import Writer

# A busy machine causes these by itself.
OF_THE_MACHINE = {"Stalls", "Starved host", "Busy main thread", "Low disk space"}


def as_on_a_quiet_machine(status):
    """The text of a status. Its verdict becomes Healthy if the machine has caused all that it counts."""
    count = sum(f"{kind}: " in status for kind in OF_THE_MACHINE)
    return re.sub(rf"(?<!, ){count} findings?", "Healthy", status)


def load_on(server, commands, pause_s=0.01):
    def pipelines():
        with server.client(timeout_s=120) as client:
            client("CLIENT", "SETNAME", "worker")
            while True:
                yield len(client.pipeline(commands))

    return Writer(pipelines(), pause_s)


def status_of(options, server, *arguments):
    return report(options.server, "status", server.address, "--timeout=60", *arguments)


def findings(options, server, *arguments):
    return {found["kind"]: f"{found['text']} {found['remedy']}" for found in status_of(options, server, *arguments)["findings"]}


def wait_for_finding(options, server, kind, part=""):
    def shown():
        text = findings(options, server).get(kind, "")
        return part in text and text

    return eventually(shown, 120, f"{kind}: {part}", interval_s=0.5)
