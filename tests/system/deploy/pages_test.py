"""Checks that the pages about flags and metrics list exactly those that exist."""

import contextlib
import re
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import Cluster
from tests.support.settings import ROOT
from tests.system.keelctl.calls import KEELCTL

pytestmark = pytest.mark.xdist_group("metrics_page")
# Words of PromQL, and names that Prometheus itself adds.
NOT_OURS = {"up", "by", "on", "and", "sum", "min", "max", "rate", "increase", "group_right",
            "histogram_quantile", "job", "instance", "le", "alarm", "queue", "for", "time"}


def rows(page):
    """Yields the first cell of each row in the tables of a page."""
    for line in (ROOT / page).read_text().splitlines():
        if line.startswith("| `"):
            yield line.split("|")[1]


def test_the_reference_lists_every_flag(keeld):
    text = subprocess.run([keeld, "--help"], capture_output=True, text=True, timeout=10,
                          check=True).stdout
    there = set(re.findall(r"^  --([a-z-]+)", text, re.MULTILINE))
    named = set()
    for page in ("docs/reference/operations.md", "docs/reference/security.md"):
        for cell in rows(page):
            named |= set(re.findall(r"`--([a-z-]+)`", cell))
    assert there == named


def metrics_on(page):
    return set(re.findall(r"^# TYPE (\S+) \S+$", page, re.MULTILINE))


def documented_metrics():
    return {name for cell in rows("docs/reference/metrics.md") for name in re.findall(r"`([a-z_]+)(?:\{[^}]*\})?`", cell)}


@pytest.fixture(scope="module")
def page(keeld):
    """The metrics page of a leader that has served a request."""
    with Cluster(keeld, starts=False) as cluster:
        cluster.start(metrics="extensive", auto_tls="true", election_timeout=5000, election_timeout_min=5000)
        # Only the leader exports the clocks of all members.
        member = cluster.leader()
        wait_for("a put succeeds", lambda: member.put("a", "b"))
        wait_for("a queue exists", lambda: subprocess.run([KEELCTL, f"--endpoints={member.endpoint}", "queue", "create", "mails"],
                                                          capture_output=True, check=False).returncode == 0)
        wait_for("the state has a size while all of it is in the write buffer",
                 lambda: member.metric("etcd_mvcc_db_total_size_in_bytes"))
        # Some metrics appear with their first sample. If one never does, a test names it.
        with contextlib.suppress(AssertionError):
            wait_for("all metrics exist", lambda: documented_metrics() <= metrics_on(member.fetch("/metrics")[1]))
        return member.fetch("/metrics", 30)[1]


def test_the_reference_lists_every_metric(page):
    there = metrics_on(page)
    assert there == documented_metrics()
    for name in there:
        assert re.search(rf"^# HELP {name} \S", page, re.MULTILINE), f"the metric {name} has no HELP line"


def test_the_alerts_use_only_metrics_that_exist(page):
    samples = set(re.findall(r"^([a-z_]+)[{ ]", page, re.MULTILINE))
    rules = (ROOT / "deploy" / "alerts.yml").read_text()
    used = set()
    for expression in re.findall(r"expr: (.*?)\n +(?:for|labels):", rules, re.DOTALL):
        expression = re.sub(r"\"[^\"]*\"", "", expression)
        used |= set(re.findall(r"[a-z_]{2,}", expression)) - NOT_OURS
    assert used - samples == set()
