"""The fixtures that pytest finds once this library is installed. See `keel.testing`."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from .testing import Sandbox, explore


@pytest.fixture
def keel_explore(request: pytest.FixtureRequest) -> Callable[..., None]:
    """Tries each fault at each call of a function. It takes the arguments of `testing.explore`."""

    def run(**arguments: Any) -> None:
        __tracebackhide__ = True
        request.node.user_properties.append(("keel_explore", explore(**arguments)))

    return run


def pytest_terminal_summary(terminalreporter: Any) -> None:
    """Shows the reports of explorations that have passed, because they say what was not tried."""
    for test in terminalreporter.getreports("passed"):
        for name, report in getattr(test, "user_properties", ()):
            if name == "keel_explore":
                terminalreporter.write_sep("-", test.nodeid)
                terminalreporter.write_line(report)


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
