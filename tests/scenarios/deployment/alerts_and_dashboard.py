"""The alert rules pass their unit tests, and they and the dashboard fit what a real Prometheus scrapes from real servers."""

import json
import os
import re
import shutil
import subprocess
import urllib.parse

import pytest

from support.certificates import Authority
from support.group import Group
from support.http import get
from support.ports import free_port
from support.process import Server, run, temporary_directory
from support.scenario import ROOT, Skip, equal
from support.wait import eventually

pytestmark = pytest.mark.extended

ALERTS = os.path.join(ROOT, "conf/helm/tessera/monitoring/alerts.yaml")
DASHBOARD = os.path.join(ROOT, "conf/helm/tessera/monitoring/dashboard.json")
UNIT_TESTS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "alerts_test.yaml")


def read(path):
    with open(path) as file:
        return file.read()


def need(program):
    if not shutil.which(program):
        raise Skip(f"{program} is not installed (Debian: prometheus)")


class Prometheus:
    def __init__(self, servers):
        self.port, directory = free_port(), temporary_directory()
        targets = [f"127.0.0.1:{server.options['metrics-port']}" for server in servers]
        job = {"job_name": "tessera", "scrape_interval": "1s", "static_configs": [{"targets": targets}]}
        with open(os.path.join(directory, "prometheus.yml"), "w") as file:
            json.dump({"scrape_configs": [job]}, file)
        options = [
            "--config.file=prometheus.yml",
            "--storage.tsdb.path=data",
            f"--web.listen-address=127.0.0.1:{self.port}",
            "--log.level=error",
        ]
        self.process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "prometheus", *options], cwd=directory)

    def __enter__(self):
        eventually(lambda: get(self.port, "/-/ready")[0] == 200, 120, "Prometheus is ready", interval_s=0.2)
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def query(self, expression):
        status, body = get(self.port, "/api/v1/query?" + urllib.parse.urlencode({"query": expression}))
        equal(status, 200, f"{expression}: {body}")
        return json.loads(body)["data"]["result"]


def with_variables(text):
    """As Grafana fills them in."""
    for name, value in {"$job": "tessera", "$namespace": ".*", "$instance": ".*", "$__rate_interval": "10m"}.items():
        text = text.replace(name, value)
    return text


@pytest.mark.release
def test_every_rule_passes_its_unit_test(options):
    need("promtool")
    run(["promtool", "check", "rules", ALERTS])
    run(["promtool", "test", "rules", UNIT_TESTS])
    equal(re.findall(r"- name: (\w+)", read(UNIT_TESTS)), re.findall(r"- alert: (\w+)", read(ALERTS)), "tested rules")


@pytest.mark.release
def test_every_query_finds_data(options):
    need("prometheus")
    group = Group(
        options.server, appendonly="yes", maxmemory="100mb", target_sync_replicas=-1, cluster_node_timeout=15000,
        node_options=lambda _: {"metrics-port": free_port()},
    ).start()  # fmt: skip
    node = Server(
        options.server,
        cluster_enabled="yes",
        cluster_shards=3,
        maxmemory="100mb",
        tiering_dir=temporary_directory(),
        tiering_max_size="256mb",
        metrics_port=free_port(),
        tls_port=free_port(),
        **Authority().server_options(),
    ).start()
    dashboard = json.loads(read(DASHBOARD))
    queries = {
        with_variables(target["expr"]): target.get("legendFormat", "") for panel in dashboard["panels"] for target in panel["targets"]
    }
    for variable in dashboard["templating"]["list"]:
        if variable["type"] == "query":
            queries[with_variables(re.fullmatch(r"label_values\((.*), \w+\)", variable["query"])[1])] = ""
    # A rule is silent while all is well, so each of its series is looked for.
    queries.update(dict.fromkeys(re.findall(r'\w+\{job="tessera".*?\}', read(ALERTS)), ""))

    def all_answered():
        with group.primary().client() as client:
            client.pipeline([("SET", "key", 1), ("LPOP", "key")])
        for query, legend in list(queries.items()):
            if series := prometheus.query(query):
                labels = set(re.findall(r"\{\{(\w+)\}\}", legend))
                assert all(labels <= set(one["metric"]) for one in series), f"{query} lacks a label of {legend}: {series}"
                del queries[query]
        if queries:
            raise LookupError(f"no data for {list(queries)}")
        return True

    with Prometheus([*group.nodes, node]) as prometheus:
        eventually(all_answered, 120, "every query has data", interval_s=1, ignore=(OSError, LookupError))
