"""Runs keel-jepsen for a few seconds. These tests need neither root nor a browser."""

import re

from tests.system.chaos.jepsen import run_jepsen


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
