"""Checks that all files have the version of CMakeLists.txt, and that `./run version NEW` changes every one."""

import re
import shutil
import subprocess

from tests.support.settings import ROOT

COPIED = ("scripts", "client", "deploy", "docs", "examples/bugs", "tests/system/sdk", "tests/system/clients")
# These kinds of files define packages, or say which package to use.
MANIFESTS = ("**/*.xml", "**/*.toml", "deploy/**/*.yaml", "client/python/keel/*.py", "client/go/*.go")


def run_version(root, *arguments):
    return subprocess.run([root / "run", "version", *arguments], capture_output=True, text=True, check=False)


def test_all_files_have_the_same_version():
    done = run_version(ROOT)
    assert done.returncode == 0, done.stderr


def test_a_difference_is_found_and_one_command_changes_all_files(tmp_path):
    root = tmp_path
    for name in COPIED:
        shutil.copytree(ROOT / name, root / name, ignore=shutil.ignore_patterns("target"))
    for name in ("run", "CMakeLists.txt"):
        shutil.copy(ROOT / name, root)
    project = (root / "CMakeLists.txt").read_text()
    old = re.search(r"keel VERSION (\S+)", project)[1]
    (root / "CMakeLists.txt").write_text(project.replace(old, "98.76.5"))
    done = run_version(root)
    assert done.returncode == 1
    assert "client/java/pom.xml" in done.stderr

    assert run_version(root, "98.76").returncode == 2
    assert run_version(root, "98.76.6").returncode == 0
    assert run_version(root).stdout == "98.76.6\n"
    left = [str(path.relative_to(root)) for pattern in MANIFESTS for path in root.glob(pattern)
            if re.search(rf"(?<![\d.]){re.escape(old)}(?![\d.])", path.read_text())]
    assert left == [], "add these to PLACES in scripts/packaging/version.py"
