"""These tests need root, and most need the files that `./run release` has made."""

import os

import pytest


@pytest.fixture(autouse=True, scope="package")
def require_root():
    assert os.geteuid() == 0, "these tests start clean systems and containers: run sudo ./run test --stage release"
