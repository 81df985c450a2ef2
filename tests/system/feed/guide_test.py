"""Runs the commands of the guide "Reports in SQL" that need no shop."""

import contextlib
import os
import signal
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import PATIENT_ENVIRONMENT, STEADY_LEADER
from tests.support.pages import shell_blocks
from tests.support.settings import BIN
from tests.system.feed.sides import create, write


@pytest.mark.cluster(nodes=1, extra=[STEADY_LEADER])
def test_the_guide_follows_joins_and_retires(cluster, postgres):
    create(cluster, "users", "orders")
    orders = {number: {"user": "ann", "item": "teapot", "created": f"{year}-05-06T07:00:00Z"} for number, year in ((1, 2020), (2, 2020), (3, 2999))}
    write(cluster, "orders", orders, users={"ann": {"name": "Ann"}})
    postgres.query("CREATE DATABASE reports")
    postgres.url = postgres.url.removesuffix("postgres") + "reports"
    environment = postgres.environment(dict(PATIENT_ENVIRONMENT, KEELCTL_ENDPOINTS=cluster.members[0].endpoint, PATH=f"{BIN}:{os.environ['PATH']}"))
    follow, join, retire = (["bash", "-ec", block.script] for block in shell_blocks("docs/guides/reports.md", __file__))
    with subprocess.Popen(follow, env=environment, start_new_session=True) as shell:
        try:
            wait_for("the orders are in SQL", lambda: postgres.value("SELECT count(*) FROM keel.orders") == "3", 60)
            assert "Ann      |     3" in subprocess.check_output(join, env=environment, text=True)
            assert "Retired 2 rows" in subprocess.check_output(retire, env=environment, input="y\n", text=True)
            counts = "SELECT is_retired, count(*) FROM keel.orders_all GROUP BY 1 ORDER BY 1"
            wait_for("the feed has deleted them", lambda: postgres.query(counts) == [["f", "1"], ["t", "2"]])
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
