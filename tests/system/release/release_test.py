"""Installs the files of `./run release` with the commands of the documentation, and runs them.
The Debian packages, the images and the tarballs also have tests of their own."""

import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import urllib.request

import pytest

from scripts.packaging.common import DOWNLOADS
from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import Cluster
from tests.support.pages import shell_blocks
from tests.support.ports import free_ports
from tests.support.settings import ROOT
from tests.system.docs.partitions_test import partition_test
from tests.system.kubernetes import programs
from tests.system.release.tools import RELEASE, VERSION, make_release, run

# This repository keeps Maven's downloads, and the test leaves the user's own repository alone.
MAVEN_REPOSITORY = DOWNLOADS / "maven"
PYTHON_PROGRAM = """import sys, keel
with keel.Client(sys.argv[1]) as client:
    client.put("greeting", "hello")
    print(keel.__version__, client.get("greeting", str))
"""


@pytest.fixture
def folder(tmp_path):
    """A folder with copies of all files of the release."""
    yield shutil.copytree(RELEASE, tmp_path / "download")
    shutil.rmtree(tmp_path / "download")


def follow_documentation(folder, word, **variables):
    """Runs the one block of commands that contains this word."""
    [script] = [block.script for block in shell_blocks("docs/guides/packages.md", __file__) if word in block.script]
    return run("bash", "-ec", script, cwd=folder, env=os.environ | variables)


def install_tarball(folder):
    follow_documentation(folder, "tar.gz")
    [top] = folder.glob("keel-*-linux-*/")
    return top


def test_the_checksums_cover_every_file(folder):
    checked = re.findall(r"^(\S+): OK$", follow_documentation(folder, "SHA256SUMS", LC_ALL="C"), re.MULTILINE)
    assert sorted([*checked, "SHA256SUMS"]) == sorted(path.name for path in folder.iterdir())
    assert [name for name in checked if VERSION not in name] == [], "files without the version"
    assert {path.stat().st_mode & 0o777 for path in folder.iterdir()} == {0o644}, "modes of the files"


def test_helm_takes_the_chart_which_names_the_image_of_the_release(folder):
    helm, chart = shutil.which("helm") or programs.find("helm"), folder / f"keel-{VERSION}.tgz"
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
    with Cluster(install_tarball(folder) / "bin" / "keeld", nodes=1) as cluster:
        output = run(folder / "venv/bin/python", "-I", "-c", PYTHON_PROGRAM, cluster.members[0].endpoint)
    assert output == f"{VERSION} hello\n"


def test_the_wheels_are_enough_for_a_partition_test_without_root(folder):
    with tempfile.TemporaryDirectory(prefix="keel_wheels_") as home:
        run("/usr/bin/python3", "-m", "venv", home)
        follow_documentation(folder, ".whl", PATH=f"{home}/bin:{os.environ['PATH']}")
        run(f"{home}/bin/pip", "install", "pytest")
        pathlib.Path(home, "test_checkout.py").write_text(partition_test(is_fixed=True), encoding="utf-8")
        shutil.chown(home, "nobody")
        as_nobody = {"cwd": home, "user": "nobody", "env": {"HOME": home, "PATH": "/usr/bin"}}
        assert "1 passed" in run(f"{home}/bin/pytest", "test_checkout.py", **as_nobody)
        assert VERSION in run(f"{home}/bin/keeld", "--version", **as_nobody)


def fetch_config(application, port):
    assert application.poll() is None, "the application runs"
    with contextlib.suppress(OSError), urllib.request.urlopen(f"http://127.0.0.1:{port}/config", timeout=60) as page:
        return json.load(page)
    return None


def test_a_spring_application_uses_both_jars(folder):
    shutil.rmtree(MAVEN_REPOSITORY / "keel", ignore_errors=True)
    options = f"-Dmaven.repo.local={MAVEN_REPOSITORY}"
    follow_documentation(folder, ".jar", MAVEN_OPTS=options)
    project = shutil.copytree(ROOT / "tests" / "system" / "clients" / "java" / "app", folder / "app")
    run("mvn", "--batch-mode", "--quiet", options, "package", "spring-boot:repackage", cwd=project)
    [jar], [port] = project.glob("target/*.jar"), free_ports(1)
    with Cluster(install_tarball(folder) / "bin" / "keeld", nodes=1) as cluster:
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
    make_release(folder / "again", "debs", "tarball", "image", "arm64", "chart", "python", "java",
                 umask=0o077, env=os.environ | {"TZ": "UTC-9"})
    first, second = (set((each / "SHA256SUMS").read_text().splitlines()) for each in (folder, folder / "again"))
    assert first ^ second == set(), "files that differ"
