"""Runs the tests of other folders again with the newest clients. Tests that need another Python or other programs run in
a second process of pytest. So do the files *_cases.py, whose clients Debian's Python lacks.

`./run conformance --current --only NAME` selects test_NAME_passes."""

import os
import shutil
import subprocess
import sys

import pytest

from tests.support.settings import OPTIONS
from tests.system.conformance import newest
from tests.system.conformance.programs import WITH_AND_WITHOUT_AUTH, run_cases

pytestmark = pytest.mark.timeout(3600)
# pytest.ini and tests/conftest.py need these in each virtual environment.
TEST_PACKAGES = ("pytest", "pytest-timeout", "pytest-xdist", "grpcio")


@pytest.fixture
def run_pytest(tested):
    def run(path, *options, python=sys.executable, **variables):
        programs = [f"--program={name}={program}" for name, program in OPTIONS.programs.items()]
        done = subprocess.run([python, "-B", "-m", "pytest", "-q", f"tests/system/{path}", *programs, *options],
                              env={**os.environ, **variables}, stdout=subprocess.PIPE, text=True, check=False)
        print(done.stdout)
        assert done.returncode == 0, f"a test of {path} has failed"
        tested.append(f"    {path}: {done.stdout.splitlines()[-1]}")
    return run


@pytest.fixture(scope="module")
def go_command(go, build_dir, tested):
    program, releases = newest.go_client(go, build_dir)
    tested.append(releases)
    return [program]


@pytest.fixture(scope="module")
def node_command(build_dir, tested):
    folder, releases = newest.node_client(build_dir)
    tested.append(releases)
    return ["node", shutil.copy(newest.HERE / "node/suite.js", folder)]


@pytest.fixture(scope="module")
def python(build_dir, tested):
    packages = ("etcd3", "etcd-sdk-python", "aetcd", "grpcio", "protobuf")
    program, found = newest.python_clients(build_dir, "python", [*packages, *TEST_PACKAGES])
    tested.append(", ".join(f"{name} {found[name]}" for name in packages))
    return program


@WITH_AND_WITHOUT_AUTH
def test_go_passes(go_command, cluster):
    run_cases(go_command, cluster)


@WITH_AND_WITHOUT_AUTH
def test_node_passes(node_command, cluster):
    run_cases(node_command, cluster)


def test_etcdctl_passes(go, build_dir, tested, run_pytest):
    program, releases = newest.etcdctl(go, build_dir)
    tested.append(releases)
    run_pytest("conformance/etcdctl_test.py", PATH=f"{program.parent}:{os.environ['PATH']}")


def test_keelctl_passes(go, build_dir, tested, run_pytest):
    """This test needs the release of etcdctl whose output keelctl reproduces, not the newest one."""
    program, releases = newest.etcdctl(go, build_dir, newest.ETCDCTL_MODEL)
    tested.append(releases)
    run_pytest("keelctl/like_etcdctl_test.py", f"--program=etcdctl={program}")


def test_etcd3_passes(python, run_pytest):
    # The generated code of this client dates from 2020. Only the pure Python implementation of protobuf still accepts it.
    run_pytest("conformance/python_test.py", python=python, PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION="python")


def test_pyetcd_passes(python, run_pytest):
    run_pytest("conformance/python_test.py", python=python, TEST_ETCD3_MODULE="pyetcd")


def test_aetcd_passes(python, run_pytest):
    run_pytest("current/aetcd_cases.py", python=python)


def test_etcd3_py_passes(build_dir, tested, run_pytest, monkeypatch):
    program, found = newest.python_clients(build_dir, "etcd3-py", ["etcd3-py", *TEST_PACKAGES])
    tested.append(f"etcd3-py {found['etcd3-py']}")
    # The library requests prefers these variables to the CA that the client was given.
    for variable in ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"):
        monkeypatch.delenv(variable, raising=False)
    run_pytest("current/etcd3_py_cases.py", python=program)


@pytest.mark.parametrize("release", ["v3.5", "v3.6", "v3.7"])
def test_takeover_passes(go, build_dir, tested, run_pytest, release):
    etcd, releases = newest.build_program(go, build_dir, "etcd", newest.ETCD, newest.ETCD, release=release)
    etcdutl, _ = newest.build_program(go, build_dir, "etcdutl", newest.ETCDUTL, release=release)
    tested.append(releases)
    without_v2 = [] if release == "v3.5" else ["-k", "not v2_api"]  # later releases cannot write such keys
    run_pytest("migration/takeover_test.py", f"--program=etcd={etcd}", f"--program=etcdutl={etcdutl}", *without_v2)


def test_migration_passes(go, build_dir, tested, run_pytest):
    etcd, releases = newest.etcd(go, build_dir)
    etcdutl, _ = newest.build_program(go, build_dir, "etcdutl", newest.ETCDUTL)
    tested.append(releases)
    run_pytest("migration/migration_test.py", f"--program=etcd={etcd}", f"--program=etcdutl={etcdutl}", "--timeout=3000",
               "--numprocesses=3", TEST_MIGRATION_KEYS="100000")
