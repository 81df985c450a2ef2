"""Where tests and benchmarks find programs, and the options of a test run.

tests/conftest.py fills `OPTIONS` from pytest's command line before it imports any test. Benchmarks see the defaults."""

import dataclasses
import os
import pathlib
import shutil

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = ROOT / "build"
BIN = BUILD / "bin"
TOOLS = BUILD / "tools"  # programs of other projects that ./run has unpacked instead of installing them


@dataclasses.dataclass
class Options:
    programs: dict = dataclasses.field(default_factory=dict)
    seed: int = 1
    languages: str = "cpp,python"
    store: str = "moto"


OPTIONS = Options()


def program_path(name):
    """Returns the path of a program: the one that --program names, or else one that is built, installed or unpacked.
    A missing program fails only the tests that start it."""
    name = OPTIONS.programs.get(name, name)
    folders = [BIN, *os.get_exec_path(), "/usr/sbin", TOOLS / "usr/bin", TOOLS / "usr/sbin"]
    if name.startswith("keel"):
        folders = [BIN]  # an installed Keel is not the one under test
    found = name if "/" in name else shutil.which(name, path=os.pathsep.join(map(str, folders)))
    return os.path.abspath(found or BIN / name)
