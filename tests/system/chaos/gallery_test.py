"""Explores the programs of examples/bugs: each buggy version must be found by its fault, and no fixed one by any."""

import re
import shutil
import subprocess

import pytest

from tests.support.settings import ROOT
from tests.system.clients.drivers import ENVIRONMENT, ensure_go

GALLERY = ROOT / "examples/bugs"
LANGUAGES = {".cc": "cpp", ".py": "python", ".go": "go", ".java": "java", ".sh": "cpp"}


def read_guide():
    """Returns the source file of each bug that the guide links to, with the fault under whose heading it does so."""
    sections = (ROOT / "docs/guides/common_bugs.md").read_text().split("\n## ")
    return {GALLERY / path: section.partition("\n")[0] for section in sections
            for path in re.findall(r"\(\.\./\.\./examples/bugs/(\S+?)\)", section)}


FAULTS = read_guide()
each_bug = pytest.mark.parametrize("source", [
    pytest.param(source, id=source.parent.name, marks=pytest.mark.languages(LANGUAGES[source.suffix])) for source in FAULTS])


def explore(source, *arguments, code):
    if source.suffix == ".go":
        ensure_go()
    # The programs have short timeouts, which a sync could outlast while other tests load the disk.
    memory = {"TMPDIR": "/dev/shm"} if shutil.disk_usage("/dev/shm").free > 8 << 30 else {}
    done = subprocess.run([source.with_name("explore"), *arguments], env={**ENVIRONMENT, **memory}, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    print(done.stdout)
    assert done.returncode == code
    return done.stdout


def test_the_guide_has_each_program_and_a_program_for_each_fault():
    assert {source.parent for source in FAULTS} == {script.parent for script in GALLERY.glob("*/explore")}
    faults = (ROOT / "docs/reference/explore.md").read_text().partition("\n## Faults")[2].partition("\n## ")[0]
    assert set(FAULTS.values()) == set(re.findall(r"^\| `([a-z-]+)` \|", faults, re.MULTILINE))


@each_bug
def test_its_fault_breaks_only_the_buggy_version(source):
    assert f"common_bugs.md#{FAULTS[source]}" in explore(source, "buggy", "--faults", FAULTS[source], code=1)
    explore(source, "fixed", "--faults", FAULTS[source], code=0)


@pytest.mark.slow
@pytest.mark.timeout(3600)
@each_bug
def test_all_faults_find_the_bug_and_raise_no_false_alarm(source):
    assert f"common_bugs.md#{FAULTS[source]}" in explore(source, "buggy", code=1)
    explore(source, "fixed", code=0)


@pytest.mark.soak
@each_bug
def test_twenty_explorations_raise_no_false_alarm(source):
    for _ in range(20):
        explore(source, "fixed", code=0)
