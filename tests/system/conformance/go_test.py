"""Tests a cluster with Debian's release of the official Go client, through the program in go/."""

import os
import pathlib
import subprocess

import pytest

from tests.system.conformance.newest import GO_SOURCES, RENAMED, copy_go_sources
from tests.system.conformance.programs import WITH_AND_WITHOUT_AUTH, run_cases

pytestmark = [pytest.mark.xdist_group("conformance_go"), pytest.mark.usefixtures("three_client_threads")]
GOPATH = pathlib.Path("/usr/share/gocode")
# Without modules, an import path has a version only if a folder has that name.
DEBIAN_13_IMPORTS = [(old, new.replace("/api/v3/", "/api/")) for old, new in RENAMED]
# Compiling the client takes longer than the test, so it is not optimised. Go's own library is compiled already.
QUICK_BUILD = ("-gcflags=all=-N -l -dwarf=false", "-gcflags=std=", "-ldflags=-s -w")


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    """Go's cache is in the home directory, so all clones on a machine compile the client only once."""
    folder = tmp_path_factory.mktemp("go")
    copy_go_sources(folder, () if (GOPATH / "src/go.etcd.io/etcd/clientv3").exists() else DEBIAN_13_IMPORTS)
    environment = dict(os.environ, GO111MODULE="off", GOPATH=GOPATH, GOFLAGS="", GOTOOLCHAIN="local", GOGC="400",
                       HOME=pathlib.Path.home())
    subprocess.run(["/usr/bin/go", "build", *QUICK_BUILD, "-o", "suite", *GO_SOURCES], cwd=folder, env=environment, check=True)
    return folder / "suite"


@WITH_AND_WITHOUT_AUTH
def test_the_cases_of_the_go_client_pass(program, cluster):
    run_cases([program], cluster)
