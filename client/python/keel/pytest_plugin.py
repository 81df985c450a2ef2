"""The fixtures that pytest finds once this library is installed. See `keel.testing`."""

from collections.abc import Iterator

import pytest

from .testing import Sandbox


@pytest.fixture
def keel_cluster() -> Iterator[Sandbox]:
    """A new Keel cluster of three members, with `client` and faults such as `cut` and `kill`."""
    with Sandbox(members=3) as sandbox:
        yield sandbox


@pytest.fixture
def keel_member() -> Iterator[Sandbox]:
    """Like `keel_cluster`, with only one member."""
    with Sandbox(members=1) as sandbox:
        yield sandbox
