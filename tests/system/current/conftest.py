"""The fixtures that download clients. If a download fails, the tests that need it fail, and the others still run.

The tests share their downloads and some need an idle machine, so run them in one process."""

import pathlib

import pytest

from tests.support.settings import BUILD
from tests.system.conformance import newest

TESTED = []


def pytest_addoption(parser):
    parser.addoption("--downloads", type=pathlib.Path, default=BUILD, help="directory for the newest clients and for Go")


def pytest_terminal_summary(terminalreporter):
    if TESTED:
        terminalreporter.section("tested releases")
        terminalreporter.line("\n".join(TESTED))


@pytest.fixture(scope="session")
def tested():
    """A list of lines that name the tested releases. pytest prints them at its end."""
    return TESTED


@pytest.fixture(scope="session")
def build_dir(pytestconfig):
    folder = pytestconfig.getoption("downloads").resolve() / "conformance/current"
    folder.mkdir(parents=True, exist_ok=True)
    return folder


@pytest.fixture(scope="session")
def go(pytestconfig):
    return newest.Go(pytestconfig.getoption("downloads") / "tools")
