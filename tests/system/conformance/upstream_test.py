"""Runs a Go test program of another project, and compares the results with the list of exceptions
in upstream/NAME.txt. The run fails if a test fails that is not listed, or if a listed test passes.

The tests use fixed ports and may leave servers behind, so each one runs in a process with its own
network and process namespaces. Its output goes to a file in --logs.

A list consists of groups. A group begins with `KIND: REASON`. Its indented lines name tests or
subtests, in which * stands for any text. KIND is one of:

    internals   The test needs etcd itself: its log texts, files, failpoints, proxies or old
                releases. Or it uses no server. It does not run; if only a subtest is named, the
                test runs and its other subtests must pass.
    differs     Keel behaves differently from etcd. The test runs and must fail.
    varies      Like differs, but timing decides whether the test notices. It may pass, and always
                counts as differs.
    crashes     Like varies, but the failure of this subtest can crash the program. It does not run,
                so that the other subtests do. They must pass. The name must not contain *."""

import argparse
import collections
import concurrent.futures
import fnmatch
import os
import pathlib
import re
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
TEST_SECONDS = 600
# These tests allow a delay of 150 ms while they keep all cores busy.
RUNS_ALONE = "TestWatchDelay"
Listed = collections.namedtuple("Listed", "pattern kind reason")


def parse_exceptions(text):
    exceptions = []
    kind = reason = None
    for line in text.splitlines():
        if not line or line.startswith("#"):
            continue
        if not line.startswith(" "):
            kind, _, reason = line.partition(": ")
        if kind not in ("internals", "differs", "varies", "crashes") or not reason:
            raise ValueError(f"want `KIND: REASON` with a known kind at: {line}")
        if line.startswith(" "):
            exceptions.append(Listed(line.strip(), kind, reason))
    return exceptions


def find_exception(exceptions, name):
    """Returns the first exception that names the test `name` or a test that contains it."""
    for listed in exceptions:
        if fnmatch.fnmatchcase(name, listed.pattern) or fnmatch.fnmatchcase(name, listed.pattern + "/*"):
            return listed
    return None


def find_crashing_subtests(exceptions, test):
    return [listed for listed in exceptions if listed.kind == "crashes" and listed.pattern.startswith(test + "/")]


def judge(test, output, exceptions):
    """Returns the verdict on one test and its reason. The verdict is passed, skipped, failed,
    internals or differs."""
    results = {name: word for word, name in re.findall(r"^ *--- (PASS|FAIL|SKIP): (\S+)", output, re.MULTILINE)}
    # A test fails with each of its subtests, so only the innermost results count.
    innermost = {name: word for name, word in results.items()
                 if not any(other.startswith(name + "/") and results[other] in (word, "FAIL") for other in results)}
    failures = [name for name, word in innermost.items() if word == "FAIL"]
    if test not in results:
        failures = [test]  # the program crashed or ran out of time
    if unlisted := [name for name in failures if not find_exception(exceptions, name)]:
        return "failed", " ".join(unlisted)
    passes = (find_exception(exceptions, name) for name, word in innermost.items() if word == "PASS")
    listed_passes = [listed for listed in passes if listed]
    if stale := [listed.pattern for listed in listed_passes if listed.kind != "varies"]:
        return "failed", f"{stale[0]} passes: remove it from the list of exceptions"
    if found := [find_exception(exceptions, name) for name in failures] + listed_passes + find_crashing_subtests(exceptions, test):
        listed = min(found, key=lambda each: each.kind == "internals")
        return "internals" if listed.kind == "internals" else "differs", listed.reason
    if not any(word == "PASS" and (name != test or len(results) == 1) for name, word in results.items()):
        return "skipped", "it skips itself"
    return "passed", ""


def run_test(options, test, exceptions):
    listed = find_exception(exceptions, test)
    if listed and listed.kind == "internals":
        return listed.kind, listed.reason
    as_root = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
    left_out = "|".join(f"^{each.pattern}$" for each in find_crashing_subtests(exceptions, test))
    log = options.logs / f"{test}.log"
    # Some tests put Unix sockets into the temporary directory, so its path must be short.
    with tempfile.TemporaryDirectory(prefix="keel-") as scratch, log.open("w") as output:
        subprocess.run(
            ["unshare", *as_root, "--net", "--pid", "--kill-child", "--mount-proc",
             "sh", "-c", 'ip link set lo up && "$@"', "sh",
             options.program, "-test.v", f"-test.run=^{test}$", f"-test.skip={left_out}", f"-test.timeout={options.seconds}s"],
            cwd=options.program.parent, env=dict(os.environ, TMPDIR=scratch, UPSTREAM_SERVER=str(options.server)),
            stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT, check=False,
        )
    # The exit code is of no use: at its end, etcd's program fails if the test has left a server running.
    return judge(test, log.read_text(errors="replace"), exceptions)


def parse_options():
    def path(text):
        return pathlib.Path(text).resolve()

    parser = argparse.ArgumentParser(description="Run the tests of another project against keeld.")
    parser.add_argument("--name", required=True, help="name of the suite and of its list of exceptions")
    parser.add_argument("--program", required=True, type=path, help="test program, in the folder of its package")
    parser.add_argument("--server", required=True, type=path, help="server program for Kubernetes' tests")
    parser.add_argument("--logs", required=True, type=path, help="directory for the output of each test")
    parser.add_argument("--only", default=".", help="run only the tests that match this regular expression")
    parser.add_argument("--jobs", type=int, default=2, help="number of tests that run at once")
    parser.add_argument("--seconds", type=int, default=TEST_SECONDS, help="time limit of each test")
    return parser.parse_args()


def main():
    options = parse_options()
    options.logs.mkdir(parents=True, exist_ok=True)
    list_file = HERE / "upstream" / f"{options.name}.txt"
    exceptions = parse_exceptions(list_file.read_text()) if list_file.exists() else []
    listing = subprocess.run([options.program, "-test.list=^Test"], cwd=options.program.parent,
                             text=True, capture_output=True, check=True).stdout
    tests = [test for test in re.findall(r"^Test\w*$", listing, re.MULTILINE) if re.search(options.only, test)]
    counts = collections.Counter()
    alone = [test for test in tests if test.startswith(RUNS_ALONE)]
    for group, jobs in (([test for test in tests if test not in alone], options.jobs), (alone, 1)):
        with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
            for test, (verdict, reason) in zip(group, pool.map(lambda each: run_test(options, each, exceptions), group)):
                counts[verdict] += 1
                print(f"{verdict:9} {test}{': ' if reason else ''}{reason}", flush=True)
    if counts["failed"]:
        print(f"The output of each test is in {options.logs}.")
    print(f"suite={options.name}", *(f"{verdict}={counts[verdict]}" for verdict in
                                     ("passed", "failed", "differs", "internals", "skipped")))
    return 1 if counts["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
