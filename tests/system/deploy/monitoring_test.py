"""Runs the queries of Keel's dashboard, and the alerts and the dashboard of etcd's mixin, in a real Prometheus that
scrapes a cluster under load."""

import functools
import itertools
import json
import math
import pathlib
import queue
import re
import subprocess
import urllib.parse
import urllib.request

import pytest
from etcd3 import etcdrpc as rpc

from tests.support import adaptive_timeout
from tests.support.calls import Client
from tests.support.cluster import Cluster
from tests.support.load import Load
from tests.support.ports import free_ports
from tests.support.settings import ROOT, program_path

pytestmark = pytest.mark.xdist_group("monitoring")
DASHBOARD = json.loads((ROOT / "deploy" / "dashboard.json").read_text())
PANELS = {panel["title"]: panel for panel in DASHBOARD["panels"]}
# Keel's alerts want "keel" in the name of the job, and etcd's want "etcd".
JOB = "keel-etcd"
VARIABLES = {"$job": JOB, "$cluster": JOB, "$instance": ".+", "$__rate_interval": "5m"}
# This is etcd 3.4.13, whose mixin needs no other Jsonnet library.
MIXIN_MODULE = "go.etcd.io/etcd@v0.5.0-alpha.5.0.20200910180754-dd1b699fc489"
# Besides the series of that mixin, the one of etcd 3.5 and later reads these.
NEWER_MIXIN_SERIES = (
    "etcd_mvcc_db_total_size_in_bytes", "etcd_mvcc_db_total_size_in_use_in_bytes", "etcd_server_quota_backend_bytes",
    'etcd_network_peer_round_trip_time_seconds_bucket{To!=""}', 'etcd_network_peer_sent_failures_total{To!=""}',
    *(f'grpc_server_handled_total{{grpc_type="unary", grpc_code="{code}"}}' for code in (
        "Unknown", "FailedPrecondition", "ResourceExhausted", "Internal", "Unavailable", "DataLoss", "DeadlineExceeded")))
OUTAGE_ALERTS = {"etcdMembersDown", "etcdInsufficientMembers", "etcdNoLeader", "KeelMemberDown", "KeelNoLeader"}


def wait_for(what, condition):
    """Prometheus needs several scrapes for most answers."""
    return adaptive_timeout.wait_for(what, condition, timeout_s=120, pause_s=0.5)


@functools.cache
def read_mixin(part):
    module = json.loads(subprocess.check_output(["go", "mod", "download", "-json", MIXIN_MODULE], cwd="/"))
    source = pathlib.Path(module["Dir"], "Documentation/etcd-mixin/mixin.libsonnet").read_text(encoding="utf-8")
    return json.loads(subprocess.check_output(["jsonnet", "-"], input=f"({source}).{part}", text=True))


def queries_in(node):
    """Yields all queries of a dashboard or of a file of rules."""
    if isinstance(node, dict):
        yield from [node["expr"]] if "expr" in node else queries_in(list(node.values()))
    elif isinstance(node, list):
        for each in node:
            yield from queries_in(each)


class Monitored:
    def __init__(self, cluster, url):
        self.cluster = cluster
        self.url = url

    def get(self, path, **parameters):
        with urllib.request.urlopen(f"{self.url}/api/v1/{path}?{urllib.parse.urlencode(parameters)}", timeout=60) as page:
            return json.load(page)["data"]

    def values(self, query):
        for variable, value in VARIABLES.items():
            query = query.replace(variable, value)
        values = [float(sample["value"][1]) for sample in self.get("query", query=query)["result"]]
        return [value for value in values if not math.isnan(value)]

    def wait_for_data(self, queries):
        queries = list(queries)
        assert queries, "there are queries"
        for query in queries:
            wait_for(f"{query} has data", lambda: self.values(query))

    def wait_until_shown(self, title, values):
        query = PANELS[title]["targets"][0]["expr"]
        wait_for(f"the panel {title} shows {values}", lambda: self.values(query) == values)

    def wait_for_alerts(self, names):
        """An alert counts from the moment at which its condition holds."""
        wait_for(f"the alerts about outages are {names}", lambda: names == OUTAGE_ALERTS & {
            alert["labels"]["alertname"] for alert in self.get("alerts")["alerts"]})

    def log_ends(self):
        return (self.cluster.directory / "prometheus.log").read_text()[-2000:] + self.cluster.log_ends()


@pytest.fixture(scope="module")
def monitored(keeld, tmp_path_factory):
    with Cluster(keeld, extra=["--metrics=extensive", f"--archive={tmp_path_factory.mktemp('archive')}"]) as cluster:
        folder = cluster.directory
        (folder / "mixin.yml").write_text(json.dumps(read_mixin("prometheusAlerts")))
        (folder / "prometheus.yml").write_text(json.dumps({
            # A scrape fails if it takes longer than the interval.
            "global": {"scrape_interval": "3s", "evaluation_interval": "3s"},
            "rule_files": [str(folder / "mixin.yml"), str(ROOT / "deploy" / "alerts.yml")],
            "scrape_configs": [{"job_name": JOB, "static_configs": [{"targets": [each.endpoint for each in cluster.members]}]}]}))
        address = f"127.0.0.1:{free_ports(1)[0]}"
        with open(folder / "prometheus.log", "wb") as log, subprocess.Popen(
                [program_path("prometheus"), f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/series",
                 f"--web.listen-address={address}"], stderr=log) as prometheus:
            try:
                yield Monitored(cluster, f"http://{address}")
            finally:
                prometheus.kill()


def test_the_dashboard_is_well_formed():
    panels = DASHBOARD["panels"]
    assert len({panel["id"] for panel in panels}) == len(panels), "different ids"
    cells = [cell for place in (panel["gridPos"] for panel in panels) for cell in itertools.product(
        range(place["x"], place["x"] + place["w"]), range(place["y"], place["y"] + place["h"]))]
    assert sorted(cells) == sorted(itertools.product(range(24), range(len(cells) // 24))), "the panels fill the grid"
    defined = {variable["name"] for variable in DASHBOARD["templating"]["list"]}
    assert set(re.findall(r"\$\{?([a-z]+)", json.dumps(panels))) == defined, "the variables"


def test_every_query_of_the_dashboard_has_data(monitored):
    with Load(monitored.cluster.members, writers=2, readers=1, pause_s=0.1) as load:
        monitored.wait_for_data(queries_in(DASHBOARD))
        for variable in DASHBOARD["templating"]["list"][1:]:
            series, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
            monitored.wait_for_data([f'count by ({label}) ({series}) and on ({label}) {{__name__="up", {label}!=""}}'])
    with Client(monitored.cluster.members) as client:
        monitored.wait_until_shown("Keys", [len(client.keys(load.prefix))])
    for title, value in (("Leader", 1), ("Members up", 3), ("Members down", 0), ("Alarms", 0)):
        monitored.wait_until_shown(title, [value])


def test_every_query_of_the_mixin_has_data(monitored):
    with Load(monitored.cluster.members, writers=2, readers=1, pause_s=0.1):
        monitored.wait_for_data(queries_in(read_mixin("grafanaDashboards")))
        series = {each for query in queries_in(read_mixin("prometheusAlerts"))
                  for each in re.findall(r"\b(?:etcd|grpc)_\w+\{.*?\}", query)}
        # etcd_http_* are those of etcd's API v2.
        monitored.wait_for_data(each for each in series if not each.startswith("etcd_http_"))
        monitored.wait_for_data(NEWER_MIXIN_SERIES)
    wait_for("Prometheus has evaluated every rule", lambda: {"ok"} == {
        rule["health"] for group in monitored.get("rules")["groups"] for rule in group["rules"]})


def test_the_mixin_counts_watches_and_calls_of_the_gateway(monitored):
    [streams] = [query for query in queries_in(read_mixin("grafanaDashboards")) if "etcdserverpb.Watch" in query]
    member = monitored.cluster.members[0]
    requests = queue.Queue()
    requests.put(rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=b"a")))
    with Client([member]) as client, urllib.request.urlopen(
            f"{member.client_url}/v3/watch", b'{"create_request": {"key": "YQ=="}}', timeout=60):
        watch = client.watch.Watch(iter(requests.get, None))
        wait_for("two watch streams are open", lambda: monitored.values(streams) == [2])
        watch.cancel()
        requests.put(None)
    wait_for("no watch stream is open", lambda: monitored.values(streams) == [0])


def test_the_alerts_notice_outages(monitored):
    first, second, _ = monitored.cluster.members
    monitored.wait_for_alerts(set())
    first.kill()
    monitored.wait_for_alerts({"etcdMembersDown", "KeelMemberDown"})
    monitored.wait_until_shown("Members down", [1])
    # Prometheus may forget a dead member, such as a deleted pod. The mixin then relies on this counter to keep growing.
    failures = "sum(etcd_network_peer_sent_failures_total)"
    for _ in range(2):
        before = monitored.values(failures)
        wait_for("more messages to the dead member fail", lambda: monitored.values(failures) > before)
    second.kill()
    monitored.wait_for_alerts(OUTAGE_ALERTS)
