"""The parts that the Debian packages and the image share: the version, the time and .deb files."""

import email
import hashlib
import os
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]


def run(*command, **options):
    """Returns the output of a command. If the command fails, ends the program with that output."""
    ended = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    if ended.returncode != 0:
        sys.exit(f"{ended.stdout}{ended.stderr}{command[0]} failed with exit code {ended.returncode}")
    return ended.stdout


def project_version():
    return re.search(r"project\(keel VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text())[1]


def source_time_s():
    """Returns the time that all output carries instead of the time of the build."""
    if "SOURCE_DATE_EPOCH" in os.environ:
        return int(os.environ["SOURCE_DATE_EPOCH"])
    if (ROOT / ".git").exists():
        return int(run("git", "log", "-1", "--format=%ct", cwd=ROOT))
    # `git archive` gives every file the time of the commit.
    return int((ROOT / "CHANGELOG.md").stat().st_mtime)


def sha256(data):
    return hashlib.sha256(data).hexdigest()


class Deb:
    """A .deb file and the fields of its control file."""

    def __init__(self, path):
        self.path = path
        self.control = run("dpkg-deb", "--field", path)
        self.fields = email.message_from_string(self.control)
        self.name = self.fields["Package"]


def dependency_names(fields):
    """Returns the packages that a package depends on; of alternatives only the first."""
    relations = f"{fields.get('Pre-Depends', '')},{fields.get('Depends', '')}".split(",")
    return sorted({re.match(r"[^\s:(|]+", each.strip())[0] for each in relations if each.strip()})
