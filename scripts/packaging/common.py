"""The parts that all files of a release share: the version, the time, tar archives and .deb files."""

import email
import gzip
import hashlib
import io
import os
import pathlib
import posixpath
import re
import subprocess
import sys
import tarfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
DOWNLOADS = ROOT / "build" / "downloads"
COPYRIGHT = ROOT / "deploy" / "debian" / "copyright"
GO_FOLDER = "client/go"


def run(*command, **options):
    """Returns the output of a command. If the command fails, ends the program with that output."""
    ended = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    if ended.returncode != 0:
        sys.exit(f"{ended.stdout}{ended.stderr}{command[0]} failed with exit code {ended.returncode}")
    return ended.stdout


def project_version():
    return re.search(r"project\(keel VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text())[1]


def go_module():
    return re.match(r"module (\S+)", (ROOT / GO_FOLDER / "go.mod").read_text())[1]


def repository_url():
    """Returns None until `./run release ADDRESS` has written the address into the tree."""
    place, found, _ = go_module().rpartition(f"/{GO_FOLDER}")
    return f"https://{place}" if found else None


def image_name():
    return re.search(r"^  repository: (\S+)", (ROOT / "deploy/kubernetes/chart/values.yaml").read_text(), re.MULTILINE)[1]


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


class Archive:
    """A tar archive whose bytes do not depend on the order of additions, the clock or the user."""

    def __init__(self):
        self.entries = {}  # path -> (header, content)

    def add(self, path, content=b"", *, kind=tarfile.REGTYPE, mode=0o644, target="", owner=0):
        header = tarfile.TarInfo(path)
        header.type, header.mode, header.linkname = kind, mode, target
        header.size, header.uid, header.gid = len(content), owner, owner
        self.entries[path] = (header, content)
        parent = posixpath.dirname(path)
        if parent and parent not in self.entries:
            self.add_directory(parent)

    def add_directory(self, path, mode=0o755, owner=0):
        self.add(path, kind=tarfile.DIRTYPE, mode=mode, owner=owner)

    def add_link(self, path, target):
        self.add(path, kind=tarfile.SYMTYPE, mode=0o777, target=target)

    def serialize(self, time_s):
        output = io.BytesIO()
        with tarfile.open(fileobj=output, mode="w", format=tarfile.PAX_FORMAT) as tar:
            for _, (header, content) in sorted(self.entries.items()):
                header.mtime = time_s
                tar.addfile(header, io.BytesIO(content))
        return output.getvalue()

    def write_compressed(self, path):
        path.write_bytes(gzip.compress(self.serialize(source_time_s()), compresslevel=6, mtime=0))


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
