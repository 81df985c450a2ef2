"""Runs keel-jepsen for a few seconds. These tests need neither root nor a browser."""

import json
import re
import subprocess

import pytest

from tests.support.settings import program_path
from tests.system.chaos.jepsen import jepsen_command, run_jepsen


def test_partitions_and_a_kill_cause_no_anomaly():
    faults = ["partition-leader", "partition-halves", "kill"]
    output = run_jepsen("--once", "--rate", "200", "--faults", ",".join(faults), "--workload", "register,set,bank,watch")
    for fault in faults:
        assert f"\n{fault} " in f"\n{output}"


def test_the_shortest_run_accounts_for_each_selected_fault(tmp_path):
    faults = ["kill", "pause", "restart", "delay", "loss", "slow-links", "transfer", "partition-halves", "partition-bridge"]
    output = run_jepsen("--time", "5", "--rate", "100", "--faults", ",".join(faults), "--workload", "register", "--out", tmp_path)
    missed = re.search(r"^Not tested: (.*)\. The run ended before", output, re.MULTILINE)[1].split(", ")
    assert missed == [fault for fault in faults if f"\n{fault} " not in f"\n{output}"]


@pytest.mark.cluster(nodes=1)
def test_attach_is_not_offered_and_refuses_a_store_with_other_keys(cluster):
    assert "--attach" not in subprocess.run(jepsen_command("--help"), capture_output=True, text=True, check=True).stdout
    member = cluster.members[0]

    def read_all():
        return json.loads(cluster.run_client(program_path("keelctl"), "get", "", "--prefix", "-w", "json").stdout)

    assert member.put("/chaos/probe", "1") and member.put("orders/1", "paid")
    before = read_all()
    result = subprocess.run(jepsen_command("--attach", member.endpoint, "--attach-beside", "/chaos/", "--time", "5",
                                           "--workload", "compaction"), capture_output=True, text=True, check=False)
    assert result.returncode != 0
    assert "the store holds the key orders/1" in result.stdout + result.stderr
    after = read_all()
    assert (after["kvs"], after["header"]["revision"]) == (before["kvs"], before["header"]["revision"])
