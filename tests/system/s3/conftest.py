"""Gives each test of this folder an S3 server. Each process starts its own, which takes seconds, so the tests are in
a group that pytest-xdist runs in one process."""

import pytest

from tests.support.settings import OPTIONS
from tests.system.s3.s3_cluster import S3Cluster
from tests.system.s3.s3_servers import MinIo, Moto, SeaweedFs


@pytest.fixture(scope="session")
def moto():
    with Moto() as server:
        yield server


@pytest.fixture(scope="session")
def seaweedfs():
    with SeaweedFs() as server:
        yield server


@pytest.fixture(scope="session")
def minio():
    with MinIo() as server:
        yield server


@pytest.fixture(autouse=True)
def store(request, monkeypatch):
    """--store chooses the server, but the slow tests always need a real one."""
    name = "seaweedfs" if request.node.get_closest_marker("slow") and OPTIONS.store == "moto" else OPTIONS.store
    monkeypatch.setattr(S3Cluster, "store", request.getfixturevalue(name))
