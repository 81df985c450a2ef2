"""Checks that keeld describes all its flags and metrics, and that the reference and the alerts name only those that exist."""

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
# The reference names these flags of etcd, because keeld ignores or refuses them.
FLAGS_OF_ETCD = {"--snapshot-count", "--discovery-endpoints", "--unsafe-no-fsync", "--wal-dir"}


def test_the_help_describes_every_flag(keeld):
    text = subprocess.run([keeld, "--help"], capture_output=True, text=True, timeout=10,
                          check=True).stdout
    described = set(re.findall(r"^  --([a-z-]+).*\n      \S.*\.$", text, re.MULTILINE))
    sources = "".join(path.read_text() for path in ROOT.glob("server/config/*flags.cc"))
    defined = {name.replace("_", "-") for name in re.findall(r"^DEFINE_(?!validator)\w+\(\s*(\w+),", sources, re.MULTILINE)}
    assert described == defined
    # On these pages, a flag that stands alone is one of keeld.
    for name in ("operations", "limits", "settings"):
        named = set(re.findall(r"`(--[a-z-]+)[ =`]", (ROOT / f"docs/reference/{name}.md").read_text()))
        assert named - set(re.findall(r"--[a-z-]+", text)) - FLAGS_OF_ETCD == set(), name


def metrics_on(page):
    return set(re.findall(r"^# TYPE (\S+) \S+$", page, re.MULTILINE))


def documented_metrics():
    """Returns the metrics that the reference recommends, without those of etcd that it names as missing."""
    present, missing = (ROOT / "docs/reference/metrics.md").read_text().split("## Metrics of etcd that Keel does not have")
    return set(re.findall(r"`((?:keel|etcd|grpc)_[a-z_]+)`", present) + re.findall(r", use `([a-z_]+)`", missing))


def metrics_of_alerts():
    rules = (ROOT / "deploy" / "alerts.yml").read_text()
    used = set()
    for expression in re.findall(r"expr: (.*?)\n +(?:for|labels):", rules, re.DOTALL):
        expression = re.sub(r"\"[^\"]*\"", "", expression)
        used |= set(re.findall(r"[a-z_]{2,}", expression)) - NOT_OURS
    return used


def samples_on(page):
    return set(re.findall(r"^([a-z_]+)[{ ]", page, re.MULTILINE))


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
            wait_for("the documented metrics exist", lambda: documented_metrics() <= metrics_on(member.fetch("/metrics")[1]))
            wait_for("the alerts' metrics exist", lambda: metrics_of_alerts() <= samples_on(member.fetch("/metrics")[1]))
        return member.fetch("/metrics", 30)[1]


def test_the_page_describes_every_metric(page):
    for name in metrics_on(page):
        assert re.search(rf"^# HELP {name} \S.*\.$", page, re.MULTILINE), f"the metric {name} has no HELP sentence"


def test_the_reference_names_only_metrics_that_exist(page):
    assert documented_metrics()
    assert documented_metrics() - metrics_on(page) == set()


def test_the_alerts_use_only_metrics_that_exist(page):
    assert metrics_of_alerts() - samples_on(page) == set()
