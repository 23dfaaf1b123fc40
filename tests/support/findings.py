"""Reads the findings of `tessera-cluster status`, and makes load for them."""

from .cluster_tool import report
from .wait import eventually
from .writer import Writer

# A busy machine causes these by itself.
OF_THE_MACHINE = {"Stalls", "Starved host", "Busy main thread"}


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
