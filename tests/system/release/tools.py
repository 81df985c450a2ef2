"""The helpers that the tests of a release share."""

import shutil
import subprocess
import sys

from scripts.packaging.common import project_version
from tests.support.fetch import fetch
from tests.support.settings import BUILD, ROOT

RELEASE = BUILD / "release"
VERSION = project_version()
# This limit only ends a test that hangs.
TIMEOUT_S = 1200


def run(*command, timeout_s=TIMEOUT_S, **options):
    """Returns the output of a command, which must succeed."""
    ended = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False,
                           timeout=timeout_s, **options)
    assert ended.returncode == 0, (f"exit code {ended.returncode} of {command[-1]}: "
                                   f"{ended.stdout[-2000:]}{ended.stderr[-2000:]}")
    return ended.stdout


def make_release(folder, *parts, **options):
    run(sys.executable, "-B", "-m", "scripts.packaging.release", folder, *parts, cwd=ROOT, **options)


def unpack_tarball(folder, architecture="amd64"):
    top = folder / f"keel-{VERSION}-linux-{architecture}"
    run("tar", "--extract", "--file", RELEASE / f"{top.name}.tar.gz", "--directory", folder)
    return top


def fetch_from_conda(package, *options):
    def command(folder):
        assert shutil.which("micromamba"), f"micromamba is missing: install it, so that it can fetch {package}"
        return ["micromamba", "create", "--quiet", "--yes", f"--prefix={folder}", "--channel=conda-forge", *options, package]

    return fetch("".join((package, *options)).replace("=", "-"), command)
