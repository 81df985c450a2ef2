"""Runs the test with which the guide on partitions begins."""

import os
import subprocess
import sys

import pytest

from tests.support import pages
from tests.support.cluster import ENVIRONMENT
from tests.support.settings import ROOT, program_path

# This run shows the bug without waiting for a timeout.
ONLY_THE_KILL = {"KEEL_SANDBOX_REPLAY": "kill-after:add:1"}


def partition_test(is_fixed):
    """A starved machine needs longer timeouts."""
    test, fix = (block.text for block in pages.read("docs/guides/partitions.md") if block.language == "python")
    return test.replace("timeout=3", "timeout=60, connect_timeout=60") + (fix if is_fixed else "")


@pytest.mark.parametrize("is_fixed, outcome", [(False, "assert 40 == 70"), (True, "PASSED: no bug is found")])
def test_the_checkout_charges_twice_until_it_is_fixed(tmp_path, is_fixed, outcome):
    (tmp_path / "test_checkout.py").write_text(partition_test(is_fixed), encoding="utf-8")
    variables = {"KEEL_BIN": os.path.dirname(program_path("keel-sandbox")), "PYTHONPATH": str(ROOT / "client/python")}
    variables |= {} if is_fixed else ONLY_THE_KILL
    done = subprocess.run([sys.executable, "-B", "-m", "pytest", "-p", "keel.pytest_plugin"], cwd=tmp_path, env=ENVIRONMENT | variables,
                          capture_output=True, text=True, check=False)
    assert outcome in done.stdout and done.returncode == (0 if is_fixed else 1), done.stdout + done.stderr
