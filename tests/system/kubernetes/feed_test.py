"""Runs the chart's feed on a real node, with the commands of the guide."""

import re

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.pages import shell_blocks
from tests.support.postgres import Postgres
from tests.system.kubernetes.node import WAIT_S, Node
from tests.system.kubernetes.release import Release
from tests.system.kubernetes.scripts_test import render

pytestmark = pytest.mark.xdist_group("kubernetes")


@pytest.fixture
def release():
    with Node(1) as node:
        node.init()
        node.start_addons()
        with Release(node) as prepared:
            yield prepared


def test_the_feed_copies_with_the_login_of_a_reader(release):
    def wait_for_orders(count):
        wait_for(f"PostgreSQL has {count} orders", lambda: postgres.value("SELECT to_regclass('keel.orders')")
                 and postgres.value("SELECT count(*) FROM keel.orders") == str(count), WAIT_S, pause_s=0.3)

    start, allow = shell_blocks("docs/guides/kubernetes.md", __file__)
    release.install("replicas=1")
    for command in ("user add root --no-password", "user grant-role root root", "auth enable", "table create orders", "table insert orders {}"):
        release.keelctl(*command.split())
    with release.node.in_network(), Postgres(listen_addresses=f"127.0.0.1,{release.node.address}") as postgres:
        postgres.add_owner("feed", "secret", "reports")
        release.run_block(start, PGPASSWORD="secret", PGHOST=f"{release.node.address}:{postgres.port}")
        release.run_block(allow)
        wait_for_orders(1)
        release.kubectl("rollout", "restart", "deployment/keel-feed")
        release.kubectl("rollout", "status", "deployment/keel-feed")
        release.keelctl("table", "insert", "orders", "{}")
        wait_for_orders(2)

        def read_metrics():
            [pod] = release.node.find(f"{release.prefix}/pods?labelSelector=app.kubernetes.io/component=feed")["items"]
            return release.node.run("sh", "-c", f"busybox wget -q -O - http://{pod['status']['podIP']}:2390/metrics || true")
        wait_for("the only pod serves the lag", lambda: re.search(r"^keel_feed_lag_seconds \d", read_metrics(), re.MULTILINE), WAIT_S, pause_s=0.3)
        with pytest.raises(AssertionError, match="permission denied"):
            release.kubectl("exec", "deployment/keel-feed", "--", "keelctl", "table", "insert", "orders", "{}")


@pytest.mark.parametrize("settings, complaint", [
    ("feed.tables={orders}", "needs feed.to"),
    ("feed.tables=orders,feed.to=postgresql://db", "want a list"),
    ("feed.tables={orders},feed.to=postgresql://feed:secret@db/reports", "feed.passwordSecret"),
    ("feed.tables={orders},feed.to=host=db password=secret", "feed.passwordSecret"),
])
def test_the_chart_refuses_wrong_settings(settings, complaint):
    with pytest.raises(AssertionError, match=complaint):
        render(f"tls.create=false,{settings}")
