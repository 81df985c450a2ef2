"""Checks that `./run conformance --current` fails if a registry does not respond, and that the
error says what to do. Also checks how it judges the tests of other projects.

Environment variables point the package managers to a loopback port without a server."""

import os
import subprocess
import sys

import pytest

from tests.system.conformance import newest
from tests.system.current.upstream_verdicts import judge, parse_exceptions

NOWHERE = "http://127.0.0.1:1"


def verdict_of(*results):
    exceptions = parse_exceptions(
        "differs: why\n    TestA/known*\ninternals: why\n    TestA/log\nvaries: why\n    TestA/race\n")
    return judge("TestA", "".join(f"--- {result} (0.1s)\n" for result in results), exceptions)[0]


def test_only_listed_failures_are_accepted():
    assert verdict_of("FAIL: TestA", "FAIL: TestA/known_1", "PASS: TestA/new") == "differs"
    assert verdict_of("FAIL: TestA", "FAIL: TestA/known_1", "FAIL: TestA/new") == "failed"
    assert verdict_of("FAIL: TestA", "PASS: TestA/new") == "failed"


def test_a_difference_is_not_hidden_by_internals():
    assert verdict_of("FAIL: TestA", "FAIL: TestA/log", "FAIL: TestA/known_1") == "differs"


def test_a_listed_test_must_not_pass():
    assert verdict_of("PASS: TestA", "PASS: TestA/known_1") == "failed"


def test_a_subtest_that_is_left_out_exempts_no_other():
    exceptions = parse_exceptions("crashes: why\n    TestA/panic\n")
    for word, verdict in (("PASS", "differs"), ("FAIL", "failed")):
        assert judge("TestA", f"--- {word}: TestA\n--- {word}: TestA/other\n", exceptions)[0] == verdict


def test_a_test_that_varies_never_counts_as_passed():
    for result in ("PASS", "FAIL"):
        assert verdict_of(f"{result}: TestA", f"{result}: TestA/race") == "differs"


def test_a_test_without_a_result_fails():
    assert verdict_of() == "failed"


def test_a_test_passes_only_if_a_part_of_it_ran():
    assert verdict_of("PASS: TestA") == "passed"
    assert verdict_of("PASS: TestA", "SKIP: TestA/new") == "skipped"


def check_not_fetched(folder, selection, count, *words):
    """Each of the `count` selected tests must end in an error."""
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "tests/system/current", "-q", "-k", selection, f"--downloads={folder}/downloads",
         f"--basetemp={folder}/temp", f"--override-ini=cache_dir={folder}/cache"], text=True, capture_output=True, check=False,
        env={**os.environ, "GOPROXY": NOWHERE, "GOFLAGS": "", "npm_config_registry": NOWHERE})
    assert done.returncode == pytest.ExitCode.TESTS_FAILED, done.stdout + done.stderr
    for word in (*words, "NotFetched"):
        assert word in done.stdout
    summary = done.stdout.splitlines()[-1]
    assert f" {count} errors" in summary and "passed" not in summary and "failed" not in summary


def test_error_names_the_setting_of_the_go_proxy(tmp_path):
    check_not_fetched(tmp_path, "test_go_ or test_etcdctl_ or test_keelctl_ or (grpcurl and health)", 5,
                      "go env GOPROXY", "go env -w GOPROXY=URL")


def test_toolchain_needs_the_checksum_database(tmp_path, monkeypatch):
    monkeypatch.setenv("GOPROXY", NOWHERE)
    monkeypatch.setenv("GOSUMDB", "off")
    with pytest.raises(newest.NotFetched, match="GOSUMDB is off"):
        newest.Go(tmp_path)


def test_error_names_the_setting_of_the_python_index(tmp_path):
    # Creating a virtual environment would take longer than all other tests here.
    with pytest.raises(newest.NotFetched, match="no index answers\n.*pip config set global.index-url URL"):
        newest.fetch("pip", [sys.executable, "-c", "raise SystemExit('no index answers')"], tmp_path)


def test_error_names_the_setting_of_the_npm_registry(tmp_path):
    check_not_fetched(tmp_path, "test_node_", 2, "npm config set registry URL")
