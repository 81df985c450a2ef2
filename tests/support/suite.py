"""The common part of the suites that test clusters of real servers.

    SUITE = Suite("leaders")

    @SUITE.case(nodes=3)
    def a_killed_leader_is_replaced(cluster): ...

    if __name__ == "__main__":
        SUITE.main()

Each case gets its own cluster. In a suite with `shared=True` all cases use the same cluster. They do
not clean up, so each must use its own keys. A case must itself undo what it created outside the
cluster, such as mounts. The last line is `suite=NAME passed=N failed=N`, followed by the failed
cases and the reason for each. The exit code is 0 only if all cases passed."""

import argparse
import concurrent.futures
import contextlib
import shutil
import sys
import time
import traceback

from cluster import Cluster


class Suite:
    def __init__(self, name, shared=False, make=Cluster, parallel=1):
        self.name = name
        self.shared = shared
        self.make = make  # creates the clusters
        self.parallel = parallel  # number of cases that run at a time
        self.cases = []

    def case(self, function=None, *, slow=False, make=None, **options):
        """Registers a case. --slow runs only the cases that are marked `slow`. `make` creates
        another kind of cluster, and gets the other options."""
        if function is None:
            return lambda function: self.case(function, slow=slow, make=make, **options)
        self.cases.append((function, slow, lambda program: (make or self.make)(program, **options)))
        return function

    def main(self, *tools):
        """Runs the suite. `tools` are programs that must be installed."""
        parser = argparse.ArgumentParser(description=f"Run the suite {self.name}.")
        parser.add_argument("--server", default="build/bin/keeld", help="server program to test (may be etcd)")
        parser.add_argument("--only", default="", help="run only cases whose name contains this text")
        parser.add_argument("--slow", action="store_true", help="run the long cases instead of the short ones")
        options = parser.parse_args()
        require(*tools)
        chosen = [(function, make) for function, slow, make in self.cases
                  if slow == options.slow and options.only in function.__name__]
        with contextlib.ExitStack() as stack:
            if self.shared:
                cluster = stack.enter_context(self.make(options.server))
                chosen = [(function, lambda _: contextlib.nullcontext(cluster)) for function, _ in chosen]
            pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(self.parallel))
            run = map if self.parallel == 1 else pool.map
            errors = [error for error in run(lambda each: judge(*each, options.server), chosen) if error]
            if self.shared and errors:
                cluster.print_logs()
        report(self.name, len(chosen) - len(errors), len(errors), errors)


def judge(function, make, program):
    """Runs a case. Returns its name and the reason if it failed, or an empty string."""
    began = time.monotonic()
    failure = ""
    try:
        with make(program) as cluster:
            function(cluster)
    except Exception as error:  # pylint: disable=broad-except
        traceback.print_exc()
        reason = " ".join(str(error).split())[:400] or type(error).__name__
        failure = f"{function.__name__}: {reason}"
    print(f"{'FAILED' if failure else 'ok':6} {time.monotonic() - began:6.2f} s  {function.__name__}", flush=True)
    return failure


def report(name, passed, failed, errors=()):
    """Prints the summary line and ends the program."""
    print(f"suite={name} passed={passed} failed={failed} {'; '.join(errors)}".rstrip())
    sys.exit(0 if passed and not failed else 1)


def require(*tools):
    for tool in tools:
        if shutil.which(tool) is None:
            sys.exit(f"{tool} is missing: run ./run test, which installs it")


def option(name, fallback):
    """Removes `name VALUE` from the command line and returns VALUE, or `fallback` if the option is
    missing."""
    if name not in sys.argv[:-1]:
        return fallback
    at = sys.argv.index(name)
    value = sys.argv[at + 1]
    del sys.argv[at : at + 2]
    return value


def check(holds, what):
    if not holds:
        raise AssertionError(f"check failed: {what}")


def equal(got, want, what=""):
    if got != want:
        raise AssertionError(f"{what[:2000]}: got {got!r}, want {want!r}")


def contains(text, part):
    if part not in text:
        raise AssertionError(f"{part!r} is not in {text[-2000:]!r}")
