"""Installs the files of `./run release` with the commands of the documentation, and runs them.
packages_test.py does that for the Debian packages and the image.

Run it as root with `./run test --stage packages`."""

import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import urllib.request

import pytest

from tests.support.settings import ROOT

PACKAGING = ROOT / "scripts" / "packaging"

from common import DOWNLOADS, project_version

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import Cluster
from tests.support.pages import shell_blocks
from tests.support.ports import free_ports
from tests.system.kubernetes import programs
from tests.system.release.clean_system import run

RELEASE = ROOT / "build" / "release"
VERSION = project_version()
GLIBC_PROMISED = (2, 36)
# This repository keeps Maven's downloads, and the test leaves the user's own repository alone.
MAVEN_REPOSITORY = DOWNLOADS / "maven"
PYTHON_PROGRAM = """import sys, keel
with keel.Client(sys.argv[1]) as client:
    client.put("greeting", "hello")
    print(keel.__version__, client.get("greeting", str))
"""
# The empty root has its own network, and its processes end with this script. The loader needs /proc
# to find the program's folder.
IN_EMPTY_ROOT = """ip link set lo up
mount -t proc proc proc
for device in null urandom; do touch dev/$device; mount --bind /dev/$device dev/$device; done
inside() { env -i HOME=/tmp PATH=/bin KEELCTL_COMMAND_TIMEOUT=60s "$(command -v chroot)" . "$@"; }
inside keeld --version
inside keel-sandbox start --detach
inside keelctl --endpoints=127.0.0.1:2391 put greeting hello-from-the-tarball
inside keelctl --endpoints=127.0.0.1:2392 get greeting
inside keel-sandbox stop
"""


@contextlib.contextmanager
def download(_server):
    """Gives a folder with copies of all files of the release."""
    with tempfile.TemporaryDirectory(prefix="keel_release_") as directory:
        yield pathlib.Path(shutil.copytree(RELEASE, f"{directory}/download"))


pytestmark = pytest.mark.cluster(make=download)


def follow_documentation(folder, word, **variables):
    """Runs the one block of commands that contains this word."""
    [script] = [block.script for block in shell_blocks("docs/guides/packages.md", __file__) if word in block.script]
    return run("bash", "-ec", script, cwd=folder, env=os.environ | variables)


def unpack_tarball(folder):
    follow_documentation(folder, "tar.gz")
    [top] = folder.glob("keel-*-linux-*/")
    return top


def test_the_checksums_cover_every_file(folder):
    checked = re.findall(r"^(\S+): OK$", follow_documentation(folder, "SHA256SUMS", LC_ALL="C"), re.MULTILINE)
    assert sorted([*checked, "SHA256SUMS"]) == sorted(path.name for path in folder.iterdir())
    assert [name for name in checked if VERSION not in name] == [], "files without the version"
    assert {path.stat().st_mode & 0o777 for path in folder.iterdir()} == {0o644}, "modes of the files"


def test_the_tarball_runs_a_cluster_in_a_root_that_has_only_glibc(folder):
    top, root = unpack_tarball(folder), folder / "root"
    for name in ("bin", "dev", "proc", "tmp"):
        (root / name).mkdir(parents=True)
    for path in map(pathlib.Path, run("dpkg-query", "--listfiles", "libc6").splitlines()):
        if re.fullmatch(r"(lib|ld-).*\.so\.\d+", path.name):
            for place in (path, "/usr" / path.relative_to("/")):
                (root / place.parent.relative_to("/")).mkdir(parents=True, exist_ok=True)
                shutil.copy(path, root / place.relative_to("/"))
    for program in (top / "bin").iterdir():
        (root / "bin" / program.name).symlink_to(f"/{top.name}/bin/{program.name}")
    top.rename(root / top.name)
    output = run("unshare", "--mount", "--net", "--pid", "--kill-child", "sh", "-ec", IN_EMPTY_ROOT, cwd=root)
    assert VERSION in output
    assert "hello-from-the-tarball" in output


def test_a_crash_of_the_released_server_names_its_functions(folder):
    with Cluster(unpack_tarball(folder) / "bin" / "keeld", nodes=1) as cluster:
        member = cluster.members[0]
        member.process.send_signal(signal.SIGSEGV)
        member.process.wait()
        assert "keel::server::Main()" in member.log()


def test_the_tarball_needs_no_newer_glibc_than_promised_and_replaces_no_part_of_it(folder):
    top = unpack_tarball(folder)
    needs = run("readelf", "--version-info", *top.glob("bin/*"), *top.glob("lib/*"))
    newest = max((int(major), int(minor)) for major, minor in re.findall(r"Name: GLIBC_(\d+)\.(\d+)", needs))
    assert newest <= GLIBC_PROMISED, f"the tarball needs glibc {newest}: make releases on Debian 12"
    glibc = {pathlib.Path(path).name for path in run("dpkg-query", "--listfiles", "libc6").splitlines()}
    assert glibc & {path.name for path in top.glob("lib/*")} == set()


def test_the_sbom_and_the_licenses_cover_every_library_of_the_tarball(folder):
    top = unpack_tarball(folder)
    owners = run("dpkg-query", "--search", *(f"*/lib/*-linux-gnu/{path.name}" for path in top.glob("lib/*")))
    packages = set(re.findall(r"^([^:\s]+):", owners, re.MULTILINE)) | {"keel-server", "keel-client", "keel-sandbox"}
    sbom = json.loads((folder / f"{top.name}.cdx.json").read_text())
    assert {each["name"] for each in sbom["components"] if "hashes" in each} == packages
    assert {path.name for path in top.glob("licenses/*") if path.is_file()} == packages


def test_helm_takes_the_chart_which_names_the_image_of_the_release(folder):
    helm, chart = programs.find("helm"), folder / f"keel-{VERSION}.tgz"
    run(helm, "lint", "--strict", chart)
    rendered = run(helm, "template", "keel", chart)
    # The stage `kubernetes` installs the chart from its folder.
    run("tar", "--extract", "--file", chart, "--directory", folder)
    run("diff", "--recursive", "--exclude=LICENSE", folder / "keel", ROOT / "deploy" / "kubernetes" / "chart")
    [image] = json.loads(run("tar", "-xOf", folder / f"keel-{VERSION}-image.tar", "manifest.json"))
    assert set(re.findall(r"image: \"?([^\s\"]+)", rendered)) == set(image["RepoTags"])


def test_a_python_program_uses_the_wheel(folder):
    run("/usr/bin/python3", "-m", "venv", folder / "venv")
    follow_documentation(folder, ".whl", PATH=f"{folder}/venv/bin:{os.environ['PATH']}")
    with Cluster(unpack_tarball(folder) / "bin" / "keeld", nodes=1) as cluster:
        output = run(folder / "venv/bin/python", "-I", "-c", PYTHON_PROGRAM, cluster.members[0].endpoint)
    assert output == f"{VERSION} hello\n"


def fetch_config(application, port):
    assert application.poll() is None, "the application runs"
    with contextlib.suppress(OSError), urllib.request.urlopen(f"http://127.0.0.1:{port}/config", timeout=60) as page:
        return json.load(page)
    return None


def test_a_spring_application_uses_both_jars(folder):
    shutil.rmtree(MAVEN_REPOSITORY / "keel", ignore_errors=True)
    options = f"-Dmaven.repo.local={MAVEN_REPOSITORY}"
    follow_documentation(folder, ".jar", MAVEN_OPTS=options)
    project = shutil.copytree(ROOT / "tests" / "clients" / "java" / "app", folder / "app")
    run("mvn", "--batch-mode", "--quiet", options, "package", "spring-boot:repackage", cwd=project)
    [jar], [port] = project.glob("target/*.jar"), free_ports(1)
    with Cluster(unpack_tarball(folder) / "bin" / "keeld", nodes=1) as cluster:
        [member] = cluster.members
        assert member.put("shop/greeting", "hello") and member.put("shop/limit", "3"), "the puts succeed"
        command = ["java", "-jar", jar, f"--server.port={port}", f"--keel.endpoints={member.endpoint}"]
        with subprocess.Popen(command, cwd=folder, stdin=subprocess.DEVNULL) as application:
            try:
                config = wait_for("the application answers", lambda: fetch_config(application, port), 600, 0.5)
            finally:
                application.kill()
    assert config == {"service": "spring", "greeting": "hello", "limit": 3}


def test_a_second_run_gives_the_same_bytes(folder):
    run(sys.executable, "-B", PACKAGING / "release.py", folder / "again", "debs", "tarball", "image", "chart", "python",
        "java", umask=0o077, env=os.environ | {"TZ": "UTC-9"})
    first, second = (set((each / "SHA256SUMS").read_text().splitlines()) for each in (folder, folder / "again"))
    assert first ^ second == set(), "files that differ"


if __name__ == "__main__":
    if os.geteuid() != 0:
        sys.exit("release: this test changes the root directory, so it needs root")
    SUITE.main("mvn", "java", "ip")
