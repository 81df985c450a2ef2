"""Tests that `keelctl plan` names the limits of one cluster. It needs no cluster if the command line has the whole load."""

import json
import subprocess

import pytest

from tests.support.cluster import ENVIRONMENT
from tests.support.settings import ROOT, program_path

PAGE = "docs/guides/scaling.md"
PUTS, DISK, MEMORY = "40,000 puts a second", "16 TB of disk", "512 GB of memory"


def plan(*flags):
    return subprocess.run([program_path("keelctl"), "plan", "--keys=1000", "--value-size=100", *flags],
                          capture_output=True, text=True, check=True, env=ENVIRONMENT).stdout


@pytest.mark.parametrize(("flags", "exceeded"), [
    ("--writes=40000", []),
    ("--writes=40001", [PUTS]),
    ("--writes=30000 --growth=5", [PUTS]),
    ("--writes=30000 --growth=5 --horizon=30d", []),
    ("--writes=1 --keys=10000000 --value-size=1MB", [DISK]),
    ("--writes=1 --keys=12000000000", [MEMORY]),
    ("--writes=1000000 --new-keys=1", [PUTS, DISK, MEMORY]),
])
def test_a_load_beyond_one_cluster_gets_the_limits_instead_of_hardware(flags, exceeded):
    advice = plan(*flags.split()).splitlines()[-1]
    assert [limit for limit in (PUTS, DISK, MEMORY) if limit in advice] == exceeded
    assert ("exceeds one cluster" in advice) == (PAGE in advice) == bool(exceeded)
    assert advice.startswith("advice for") != bool(exceeded)
    as_json = json.loads(plan(*flags.split(), "-w", "json"))
    assert (as_json["exceedsOneCluster"], as_json["advice"]) == (bool(exceeded), advice)


def test_the_guide_states_the_same_limits():
    page = (ROOT / PAGE).read_text(encoding="utf-8")
    assert all(limit in page for limit in (PUTS, DISK, MEMORY))
