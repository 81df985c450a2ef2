"""Lets Porcupine judge the histories of counters, tables and queues."""

import os
import re
import shutil
import subprocess

import pytest

from tests.support.settings import ROOT, program_path
from tests.system.chaos.jepsen import jepsen_command, run_jepsen

LOAD = ("--rate", "400", "--workload", "orders,tables")


def judge(folder):
    return subprocess.run([ROOT / "run", "chaos", "--no-install", "--porcupine", folder], capture_output=True, text=True, check=False)


def test_real_histories_pass_and_one_wrong_reply_does_not(tmp_path):
    run_jepsen(*LOAD, "--once", "--faults", "kill,pause,partition-leader,partition-clients", "--out", tmp_path / "real")
    verdict = judge(tmp_path / "real")
    assert verdict.returncode == 0 and verdict.stdout.count(": linearizable") == 3, verdict.stdout + verdict.stderr
    # The first acknowledged order and insert get another number, and the last read finds a finished task undone.
    for name, history, pattern, wrong in (("counters", "orders", r"(:ok, :f :order, :key \d+, :value \[)", r"\g<1>9"),
                                          ("tables", "tables", r"(:ok, :f :insert, :key \d+, :value )", r"\g<1>9"),
                                          ("queues", "tables", r"(?s)(.*:orders \[[^\n]*?\[\d+ \d+ )[01]\]", r"\g<1>2]")):
        path = shutil.copytree(tmp_path / "real", tmp_path / name) / f"{history}.edn"
        path.write_text(re.sub(pattern, wrong, path.read_text(encoding="utf-8"), count=1), encoding="utf-8")
        verdict = judge(path.parent)
        assert verdict.returncode == 1 and f"{name}: NOT LINEARIZABLE" in verdict.stdout, verdict.stdout + verdict.stderr


@pytest.mark.soak
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("mutant, name", [("kAddRepeated132", "counters"), ("kAddRepeated132", "tables"), ("kLostClaimFinishes", "queues")])
def test_it_finds_the_planted_bugs(tmp_path, mutant, name):
    subprocess.run([ROOT / "run", "build", "keeld-mutants"], check=True)
    for seed in range(1, 16):
        subprocess.run(jepsen_command(*LOAD, "--time", "20", "--faults", "pause,kill,partition-clients,delay", "--seed", str(seed), "--out", tmp_path,
                                      "--server", program_path("keeld-mutants")), env=os.environ | {"CHAOS_MUTANT": mutant}, check=False)
        if f"{name}: NOT LINEARIZABLE" in judge(tmp_path).stdout:
            return
    pytest.fail(f"Porcupine has not found {mutant}")
