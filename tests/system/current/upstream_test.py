"""Runs the tests of etcd and of Kubernetes' storage layer against keeld.

They use fixed ports and may leave servers behind, so each one runs in its own network and process namespaces. The
variable TEST_UPSTREAM_ONLY selects some of them by a regular expression."""

import collections
import concurrent.futures
import os
import re
import subprocess
import tempfile

import pytest

from tests.system.current import upstream
from tests.system.current.upstream_verdicts import find_crashing_subtests, find_exception, judge, parse_exceptions

TEST_SECONDS = 600
# These tests allow a delay of 150 ms while they keep all cores busy.
RUNS_ALONE = "TestWatchDelay"


@pytest.fixture(scope="module")
def etcd_tests(go, build_dir, keeld):
    return *upstream.etcd_tests(go, build_dir, keeld), ["-tags=e2e"]


@pytest.fixture(scope="module")
def kubernetes_tests(go, build_dir):
    return *upstream.kubernetes_tests(go, build_dir), []


def run_test(program, server, logs, test, exceptions):
    listed = find_exception(exceptions, test)
    if listed and listed.kind == "internals":
        return listed.kind, listed.reason
    as_root = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
    left_out = "|".join(f"^{each.pattern}$" for each in find_crashing_subtests(exceptions, test))
    log = logs / f"{test}.log"
    # Some tests put Unix sockets into the temporary directory, so its path must be short.
    with tempfile.TemporaryDirectory(prefix="keel-") as scratch, log.open("w") as output:
        subprocess.run(
            ["unshare", *as_root, "--net", "--pid", "--kill-child", "--mount-proc",
             "sh", "-c", 'ip link set lo up && "$@"', "sh",
             program, "-test.v", f"-test.run=^{test}$", f"-test.skip={left_out}", f"-test.timeout={TEST_SECONDS}s"],
            cwd=program.parent, env=dict(os.environ, TMPDIR=scratch, UPSTREAM_SERVER=server),
            stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT, check=False,
        )
    # The exit code is of no use: at its end, etcd's program fails if the test has left a server running.
    return judge(test, log.read_text(errors="replace"), exceptions)


def list_tests(program):
    listing = subprocess.check_output([program, "-test.list=^Test"], cwd=program.parent, text=True)
    only = os.environ.get("TEST_UPSTREAM_ONLY", "")
    return [test for test in re.findall(r"^Test\w*$", listing, re.MULTILINE) if re.search(only, test)]


@pytest.mark.timeout(7200)
@pytest.mark.parametrize("name", ["kubernetes-etcd3", "kubernetes-cacher", "etcd-common", "etcd-e2e"])
def test_only_the_listed_tests_fail(name, request, go, build_dir, keeld, tested):
    project, package = name.split("-")
    folder, release, flags = request.getfixturevalue(f"{project}_tests")
    program = upstream.compile_tests(go, folder / package, *flags)
    list_file, logs = upstream.FILES / f"{name}.txt", build_dir / "logs" / name
    exceptions = parse_exceptions(list_file.read_text()) if list_file.exists() else []
    logs.mkdir(parents=True, exist_ok=True)

    def run(test):
        verdict, reason = run_test(program, keeld, logs, test, exceptions)
        print(f"{verdict:9} {test}{': ' if reason else ''}{reason}", flush=True)
        return test, verdict

    tests = list_tests(program)
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        verdicts = dict(pool.map(run, [test for test in tests if not test.startswith(RUNS_ALONE)]))
    verdicts.update(run(test) for test in tests if test.startswith(RUNS_ALONE))
    counts = collections.Counter(verdicts.values())
    tested.append(f"{name}, {release}: " + " ".join(f"{verdict}={count}" for verdict, count in counts.most_common()))
    assert [test for test in tests if verdicts[test] == "failed"] == [], f"the output of each test is in {logs}"
    assert counts["passed"] > 0
