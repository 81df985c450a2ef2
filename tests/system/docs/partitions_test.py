"""Runs the test with which the guide on partitions begins."""

import os
import subprocess
import sys

import pytest

from tests.support import pages
from tests.support.cluster import ENVIRONMENT
from tests.support.settings import ROOT, program_path


def partition_test(is_fixed):
    """A starved machine needs more time for the first contact."""
    test, fix = (block.text for block in pages.read("docs/guides/partitions.md") if block.language == "python")
    return test.replace(".client()", ".client(connect_timeout=60)") + (fix if is_fixed else "")


@pytest.mark.parametrize("is_fixed, outcome", [(False, "assert 40 == 70"), (True, "1 passed")])
def test_the_checkout_charges_twice_until_it_is_fixed(tmp_path, is_fixed, outcome):
    (tmp_path / "test_checkout.py").write_text(partition_test(is_fixed), encoding="utf-8")
    variables = {"KEEL_BIN": os.path.dirname(program_path("keel-sandbox")), "PYTHONPATH": str(ROOT / "client/python")}
    done = subprocess.run([sys.executable, "-B", "-m", "pytest", "-p", "keel.pytest_plugin"], cwd=tmp_path, env=ENVIRONMENT | variables,
                          capture_output=True, text=True, check=False)
    assert outcome in done.stdout, done.stdout + done.stderr
