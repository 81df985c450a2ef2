"""The options and the shared fixtures of all Python tests.

    pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])

    @pytest.mark.cluster(nodes=5)
    def test_a_killed_leader_is_replaced(cluster): ...

Many tests run one after another in the same process. So a test must end its threads and undo its changes to the
process, and importing a module must start nothing. Take every random choice from a `random.Random` with a fixed seed."""

import contextlib
import os
import re
import shlex
import signal
import sys
import tempfile

import pytest

pytest.register_assert_rewrite("tests.support", "tests.system")

from tests.support.cluster import Cluster
from tests.support.postgres import Postgres
from tests.support.proxy import Proxy
from tests.support.settings import OPTIONS, ROOT, program_path
from tests.support.site import Site


def pytest_addoption(parser):
    group = parser.getgroup("keel")
    group.addoption("--program", action="append", default=[], metavar="NAME=PATH",
                    help="use another program, such as keeld=build/tsan/bin/keeld or keeld=etcd; may be repeated")
    group.addoption("--seed", type=int, default=OPTIONS.seed, help="seed of the tests that make random calls")
    group.addoption("--languages", default=OPTIONS.languages, help="client libraries to test, out of cpp,python,go,java")
    group.addoption("--store", default=OPTIONS.store, choices=["moto", "seaweedfs", "minio"], help="S3 server to test with")


def pytest_configure(config):
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the fixtures stop their servers
    for choice in config.getoption("program"):
        name, _, path = choice.partition("=")
        OPTIONS.programs[name] = os.path.abspath(path) if "/" in path else path
        if not os.path.isfile(program_path(name)):
            raise pytest.UsageError(f"--program {choice}: want NAME=PATH, with the path of a program that exists")
    for name in ("seed", "languages", "store"):
        setattr(OPTIONS, name, config.getoption(name))


def cluster_options(test):
    """Merges the marks `cluster` of a test and of its module. The test's options win, and its flags come last."""
    options = {}
    for mark in reversed(list(test.iter_markers("cluster"))):
        extra = [*options.get("extra", ()), *mark.kwargs.get("extra", ())]
        options.update(mark.kwargs, **({"extra": extra} if extra else {}))
    return options


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """Forms the groups of tests that pytest-xdist runs in one process. Groups take longest, so they begin first."""
    for test in items:
        if test.get_closest_marker("xdist_group"):
            continue
        if test.get_closest_marker("heavy"):
            test.add_marker(pytest.mark.xdist_group("heavy"))
        elif cluster_options(test).get("shared"):
            test.add_marker(pytest.mark.xdist_group(test.path.stem))
    items.sort(key=lambda test: (not test.get_closest_marker("heavy"), not test.get_closest_marker("xdist_group")))


def refuse_skip(report):
    if report.skipped:
        report.outcome, report.longrepr = "failed", f"a test must not be skipped: {report.longrepr}"


@pytest.hookimpl(hookwrapper=True)
def pytest_make_collect_report():
    refuse_skip((yield).get_result())


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    """Adds the members' logs to the report of a failed test, and fails a test that was skipped."""
    report = (yield).get_result()
    refuse_skip(report)
    if report.failed and report.when == "call":
        for value in item.funcargs.values():
            if hasattr(value, "log_ends"):
                report.sections.append(("Logs", value.log_ends()))


def pytest_runtest_logreport(report):
    """Names a failed test at once, because the summary of a long run comes much later."""
    if report.failed and "PYTEST_XDIST_WORKER" not in os.environ:
        print(f"\nfailed: {report.nodeid}", flush=True)


def pytest_terminal_summary(terminalreporter):
    """Prints the command that replays each failed test."""
    options = [f"--program={name}={path}" for name, path in OPTIONS.programs.items()]
    options += [f"--{name}={value}" for name, value in vars(OPTIONS).items() if value != getattr(type(OPTIONS), name, value)]
    for report in (*terminalreporter.getreports("failed"), *terminalreporter.getreports("error")):
        test = re.sub(r"@[\w-]+$", "", report.nodeid)  # without its group
        if test:
            terminalreporter.write_line("replay: " + shlex.join([sys.executable, "-m", "pytest", "-m", "", *options, test]))


def pytest_assertrepr_compare(op, left, right):
    """Shows the end of a text that lacks an expected part. pytest would cut out nearly all of it."""
    if op == "in" and isinstance(left, str) and isinstance(right, str):
        print(f"---- the end of the text that lacks {left!r}\n{right[-2000:]}")


@pytest.fixture(scope="session", autouse=True)
def in_root():
    os.chdir(ROOT)


@pytest.fixture(scope="session")
def keeld():
    """The path of the server under test."""
    return program_path("keeld")


@pytest.fixture(scope="module")
def shared_clusters():
    with contextlib.ExitStack() as stack:
        yield stack, {}


@pytest.fixture
def cluster(request, keeld, shared_clusters):
    """A running cluster of three members. The mark `cluster` changes that: `make` is another class than Cluster, and
    gets the other options. With `shared=True`, the tests of a module that have the same options use the same cluster.
    They do not clean up, so each must use its own keys."""
    options = cluster_options(request.node)
    key = keeld, repr(options)
    make = options.pop("make", Cluster)
    if getattr(make, "needs_root", False):
        request.getfixturevalue("root")
    if options.pop("shared", False):
        stack, running = shared_clusters
        if key not in running:
            running[key] = stack.enter_context(make(keeld, **options))
        yield running[key]
    else:
        with make(keeld, **options) as own:
            yield own


@pytest.fixture
def site():
    """Hosts for `keelctl cluster init` and `cluster join` (tests/support/site.py)."""
    with tempfile.TemporaryDirectory(prefix="keel-test-site-", ignore_cleanup_errors=True) as folder, Site(folder) as hosts:
        yield hosts


@pytest.fixture
def postgres():
    """A running PostgreSQL with an empty database (tests/support/postgres.py)."""
    with Postgres() as server:
        yield server


@pytest.fixture
def start_proxy():
    """A function that starts a Proxy (tests/support/proxy.py), which is closed after the test."""
    with contextlib.ExitStack() as stack:
        yield lambda *arguments, **options: stack.enter_context(Proxy(*arguments, **options))


@pytest.fixture
def three_client_threads(monkeypatch):
    """On two cores keeld has only one client thread, which would hide the races between several."""
    monkeypatch.setenv("KEEL_CLIENT_THREADS", "3")


@pytest.fixture(scope="session")
def root():
    """Fails a test that needs root, with a clear message, if another user runs it."""
    if os.geteuid() != 0:
        pytest.fail("this test needs root, to make namespaces or mounts: run it with sudo", pytrace=False)
