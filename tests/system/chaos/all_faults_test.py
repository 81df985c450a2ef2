"""Runs all workloads of keel-jepsen under all faults. Its library for disks and clocks does not work with sanitizers."""

import pytest

from tests.system.chaos.jepsen import run_jepsen

# The run itself reports a cluster that does not recover, so the limit leaves a slow machine much time.
pytestmark = [pytest.mark.heavy, pytest.mark.timeout(1800)]


@pytest.mark.usefixtures("three_client_threads")
def test_no_fault_causes_an_anomaly():
    run_jepsen("--once", "--rate", "600")


@pytest.mark.slow
def test_two_minutes_of_random_faults_cause_no_anomaly():
    run_jepsen("--time", "120")
