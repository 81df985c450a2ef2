"""Checks that `./run conformance --current` fails if a registry does not respond, and that the
error says what to do. Also checks how it judges the tests of other projects.

Environment variables point the package managers to a loopback port without a server."""

import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

from tests.system.conformance import newest, upstream_test

HERE = pathlib.Path(__file__).resolve().parent
NOWHERE = "http://127.0.0.1:1"
SILENT = {
    "GOPROXY": NOWHERE, "GOFLAGS": "", "npm_config_registry": NOWHERE, "PYTHONDONTWRITEBYTECODE": "1",
}


class UpstreamVerdicts(unittest.TestCase):
    def verdict(self, *results):
        exceptions = upstream_test.parse_exceptions(
            "differs: why\n    TestA/known*\ninternals: why\n    TestA/log\nvaries: why\n    TestA/race\n")
        return upstream_test.judge("TestA", "".join(f"--- {result} (0.1s)\n" for result in results), exceptions)[0]

    def test_only_listed_failures_are_accepted(self):
        self.assertEqual(self.verdict("FAIL: TestA", "FAIL: TestA/known_1", "PASS: TestA/new"), "differs")
        self.assertEqual(self.verdict("FAIL: TestA", "FAIL: TestA/known_1", "FAIL: TestA/new"), "failed")
        self.assertEqual(self.verdict("FAIL: TestA", "PASS: TestA/new"), "failed")

    def test_a_difference_is_not_hidden_by_internals(self):
        self.assertEqual(self.verdict("FAIL: TestA", "FAIL: TestA/log", "FAIL: TestA/known_1"), "differs")

    def test_a_listed_test_must_not_pass(self):
        self.assertEqual(self.verdict("PASS: TestA", "PASS: TestA/known_1"), "failed")

    def test_a_subtest_that_is_left_out_excuses_no_other(self):
        exceptions = upstream_test.parse_exceptions("crashes: why\n    TestA/panic\n")
        for word, verdict in (("PASS", "differs"), ("FAIL", "failed")):
            self.assertEqual(upstream_test.judge("TestA", f"--- {word}: TestA\n--- {word}: TestA/other\n", exceptions)[0], verdict)

    def test_a_test_that_varies_never_counts_as_passed(self):
        for result in ("PASS", "FAIL"):
            self.assertEqual(self.verdict(f"{result}: TestA", f"{result}: TestA/race"), "differs")

    def test_a_test_without_a_result_fails(self):
        self.assertEqual(self.verdict(), "failed")

    def test_a_test_passes_only_if_a_part_of_it_ran(self):
        self.assertEqual(self.verdict("PASS: TestA"), "passed")
        self.assertEqual(self.verdict("PASS: TestA", "SKIP: TestA/new"), "skipped")


class SilentRegistries(unittest.TestCase):
    def run_current(self, *suites, **extra):
        with tempfile.TemporaryDirectory() as folder:
            return subprocess.run(
                [sys.executable, HERE / "current.py", "--server", "/nonexistent", "--build-dir", f"{folder}/build",
                 "--tools-dir", f"{folder}/tools", *[f"--only={suite}" for suite in suites]],
                env={**os.environ, **SILENT, **extra}, text=True, capture_output=True, timeout=120, check=False,
            )

    def check(self, done, suites, *words):
        self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
        for word in (*words, "NOT FETCHED"):
            self.assertIn(word, done.stdout)
        self.assertTrue(done.stdout.endswith(
            f"conformance: suites={suites} passed=0 failed=0 not_fetched={suites}\n"), done.stdout)

    def test_error_names_the_setting_of_the_go_proxy(self):
        self.check(self.run_current("go", "etcdctl", "keelctl", "grpcurl"), 4, "go env GOPROXY", "go env -w GOPROXY=URL")

    def test_toolchain_needs_the_checksum_database(self):
        self.check(self.run_current("go", GOSUMDB="off"), 1, "GOSUMDB is off")

    def test_error_names_the_setting_of_the_python_index(self):
        # Call fetch directly, because creating the virtual environment would take longer than all
        # other tests here.
        with self.assertRaises(newest.NotFetched) as caught:
            newest.fetch("pip", [sys.executable, "-c", "raise SystemExit('no index answers')"], HERE)
        for words in ("no index answers", "pip config set global.index-url URL"):
            self.assertIn(words, str(caught.exception))

    def test_error_names_the_setting_of_the_npm_registry(self):
        self.check(self.run_current("node"), 1, "npm config set registry URL")


if __name__ == "__main__":
    unittest.main()
