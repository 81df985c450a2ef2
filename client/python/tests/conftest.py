"""The fixtures of the library's own tests. Run them with `./run pytest client/python/tests`.

They count and patch the threads of their process, so they do not share it with the system tests.
KEEL_BIN may name the folder of another keeld."""

import logging
import os
import pathlib
import subprocess
import sys
import uuid

import pytest

import keel
from keel.pytest_plugin import keel_cluster, keel_member  # noqa: F401
from tests.support.cluster import ENVIRONMENT, Cluster
from tests.support.settings import BIN

os.environ.setdefault("KEEL_BIN", str(BIN))


@pytest.fixture(scope="session")
def keeld():
    return pathlib.Path(os.environ["KEEL_BIN"], "keeld")


@pytest.fixture(scope="module")
def member(keeld):
    with Cluster(keeld, nodes=1) as cluster:
        yield cluster.members[0]


@pytest.fixture
def client(member):
    """A new client of the module's member, which has no keys at first."""
    with keel.Client(member.endpoint) as new:
        new.delete(keel.Range())
        yield new


@pytest.fixture
def queue(client):
    new = keel.Queue(uuid.uuid4().hex, max_attempts=2, backoff=0.01)
    client.create(new)
    return new


@pytest.fixture
def forget_codecs():
    """Removes the codecs that the test registers, with the decoders that use them."""
    yield
    keel._hints.codecs.clear()
    keel._hints._cache.clear()


@pytest.fixture
def environment(member):
    """The variables with which a program finds the member and the library under test."""
    library = pathlib.Path(keel.__file__).parents[1]
    return {**ENVIRONMENT, "KEELCTL_ENDPOINTS": member.endpoint, "PYTHONPATH": str(library)}


@pytest.fixture
def run_python(environment):
    """A function that returns the output of a program, which must succeed and log nothing."""

    def run(*arguments):
        command = [sys.executable, *arguments]
        done = subprocess.run(command, env=environment, text=True, capture_output=True, timeout=300)
        assert (done.returncode, done.stderr) == (0, ""), done.stdout
        return done.stdout

    return run


@pytest.fixture
def count_warnings(caplog):
    """A function that returns how many warnings the library has logged during the test."""
    return lambda: sum(
        name == "keel" and level >= logging.WARNING for name, level, _ in caplog.record_tuples
    )
