"""Builds the libraries that --languages names, and starts their drivers."""

import contextlib
import fcntl

import pytest

from tests.support.cluster import Cluster
from tests.support.settings import OPTIONS
from tests.system.clients.drivers import (
    VARIANTS,
    Language,
    ensure_go,
)


def chosen_languages():
    return OPTIONS.languages.split(",")


def pytest_collection_modifyitems(config, items):
    """Leaves out the tests that need a language that was not chosen."""
    chosen = set(chosen_languages())
    if unknown := chosen - set(VARIANTS):
        raise pytest.UsageError(f"unknown language {min(unknown)}: choose from {', '.join(VARIANTS)}")
    left_out = [test for test in items if any(set(mark.args) - chosen for mark in test.iter_markers("languages"))]
    items[:] = [test for test in items if test not in left_out]
    config.hook.pytest_deselected(items=left_out)


@pytest.fixture(scope="session")
def library(testrun_uid):
    """`library("go")` returns a Language that is built, and `library("go", "build-app")` runs that task too.
    Each task runs once in a test run: the first worker that needs it does the work, and the others wait."""
    def build(name, *tasks):
        language = Language(name)
        if name == "cpp":  # CMake builds its drivers
            return language
        language.folder.mkdir(parents=True, exist_ok=True)
        for task in ("build", *tasks):
            with open(language.folder / f"{task}.lock", "a+", encoding="utf-8") as last_run:
                fcntl.flock(last_run, fcntl.LOCK_EX)
                if name == "go":
                    ensure_go()
                last_run.seek(0)
                if last_run.read() != testrun_uid:
                    language.run(task)
                    last_run.truncate(0)
                    last_run.write(testrun_uid)
        return language

    return build


@pytest.fixture(scope="package")
def all_drivers(library, keeld):
    """The running drivers of the chosen languages. Tests share them, so each must close the clients that it opens."""
    with contextlib.ExitStack() as stack:
        running = [stack.enter_context(library(name).start(variant)) for name in chosen_languages() for variant in VARIANTS[name]]
        # On a busy machine a JVM needs seconds to load gRPC, which must not count against the short timeouts of some tests.
        with Cluster(keeld, nodes=1) as cluster:
            for driver in running:
                with driver.open(cluster.members[0].endpoint, timeout_ms=600_000) as client:
                    client.put(key="k", value="v")
        yield running


@pytest.fixture
def drivers(all_drivers):
    """The drivers that have all abilities."""
    return [driver for driver in all_drivers if driver.is_complete]
