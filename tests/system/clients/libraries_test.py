"""Runs each library's own unit tests and lint. Those of libkeel run with those of all other C++."""

import pytest

from tests.system.clients.drivers import in_language

# With empty caches these tasks download and compile for minutes.
pytestmark = [pytest.mark.timeout(2400), pytest.mark.parametrize("name", [in_language(name) for name in ("python", "go", "java")])]


def test_unit_tests_pass_and_generated_code_is_current(library, name):
    print(library(name).run("check"))


@pytest.mark.slow
def test_lint_passes_and_the_library_installs(library, name):
    print(library(name).run("lint"))
