"""Tests the audit log and the rate limits of a real member, with etcdctl and keelctl."""

import json

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.steady_cluster import SteadyCluster
from tests.system.conformance.calls import b64, post, run
from tests.system.keelctl.calls import KEELCTL

pytestmark = pytest.mark.cluster(make=SteadyCluster)


@pytest.mark.cluster(nodes=1, starts=False)
def test_the_audit_log_has_the_writes_of_grpc_and_the_gateway(cluster):
    path = cluster.directory / "audit"
    cluster.start(audit_log_path=path, audit_log_rules="writes")
    run(cluster, "put", "a", "secret")
    run(cluster, "get", "a")
    post(cluster, "kv/deleterange", {"key": b64("a"), "range_end": b64("b")})
    assert cluster.members[0].stop() == 0
    lines = [json.loads(line) for line in path.read_text().splitlines()]
    assert ([line["keys"] for line in lines]
            == [[{"key": "a", "access": "write"}], [{"key": "a", "range_end": "b", "access": "write"}]])
    assert {line["address"].split(":")[0] for line in lines} == {"127.0.0.1"}


@pytest.mark.cluster(nodes=1, extra=["--rate-limits=prefix:slow/=1KB/s"])
def test_a_rate_limit_names_itself_and_libkeel_waits_for_it(cluster):
    lines = cluster.directory / "lines"
    run(cluster, "put", "slow/2", "v")
    done = cluster.run_client(KEELCTL, "export")
    assert done.returncode == 0, done.stderr
    lines.write_text(done.stdout)
    run(cluster, "del", "slow/2")
    put = {"key": b64("slow/1"), "value": b64("v" * 3000)}
    replies = (post(cluster, "kv/put", put) for _ in range(100))
    assert "prefix:slow/=1KB/s" in next(body["message"] for status, body in replies if status == 429)
    # Unlike put and get, import retries calls that the rate limit refuses.
    done = cluster.run_client(KEELCTL, "import", str(lines), timeout_s=60)
    assert done.returncode == 0, done.stderr
    wait_for("the imported key", lambda: cluster.members[0].has("slow/2", "v"))
