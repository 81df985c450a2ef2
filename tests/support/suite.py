"""The common part of the suites that test clusters of real servers.

    SUITE = Suite("leaders", extra=[STEADY_LEADER])

    @SUITE.case(nodes=3)
    def a_killed_leader_is_replaced(cluster): ...

    if __name__ == "__main__":
        SUITE.main()

Each case gets its own cluster. In a suite with `shared=True` all cases use the same cluster. They do
not clean up, so each must use its own keys. A case must itself undo what it created outside the
cluster, such as mounts. A case with `beside=True` runs beside the others, always with its own
cluster. Use it for cases that mostly wait.

Take every random choice from a `random.Random` with a fixed seed. After a failure the suite prints
the command that replays it. The last line is `suite=NAME passed=N failed=N`, followed by the failed
cases and the reason for each. The exit code is 0 only if all cases passed."""

import argparse
import contextlib
import os
import shlex
import shutil
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

from tests.support.cluster import Cluster


class Suite:
    def __init__(self, name, shared=False, make=Cluster, parallel=1, extra=()):
        self.name = name
        self.shared = shared
        self.make = make  # creates the clusters
        self.parallel = parallel  # number of cases that run at a time
        self.extra = extra  # flags for the servers of all cases; those of a case override them
        self.cases = []
        self.beside = set()  # functions of the cases with `beside`

    def case(self, function=None, *, slow=False, beside=False, make=None, **options):
        """Registers a case. --slow runs only the cases that are marked `slow`. `make` creates
        another kind of cluster, and gets the other options."""
        if function is None:
            return lambda function: self.case(function, slow=slow, beside=beside, make=make, **options)
        if self.extra:
            options["extra"] = (*self.extra, *options.get("extra", ()))
        self.cases.append((function, slow, lambda program: (make or self.make)(program, **options)))
        if beside:
            self.beside.add(function)
        return function

    def main(self, *tools):
        """Runs the suite. `tools` are programs that must be installed."""
        parser = argparse.ArgumentParser(description=f"Run the suite {self.name}.")
        parser.add_argument("--server", default="build/bin/keeld", help="server program to test (may be etcd)")
        parser.add_argument("--only", default="", help="run only cases whose name contains this text")
        parser.add_argument("--slow", action="store_true", help="run the long cases instead of the short ones")
        options = parser.parse_args()
        require(*tools)
        chosen = {function: make for function, slow, make in self.cases
                  if slow == options.slow and options.only in function.__name__}
        if not chosen:
            parser.error("no case matches; the cases are:\n" + "\n".join(
                f"  {function.__name__}{' (with --slow)' * slow}" for function, slow, _ in self.cases))

        def run_alone(function):
            if error := judge(function, chosen[function], options.server):
                print_replay("--only", function.__name__)
            return error

        others = [function for function in chosen if function not in self.beside]
        with ThreadPoolExecutor(len(self.beside) + 1) as background, ThreadPoolExecutor(self.parallel) as pool:
            beside = background.map(run_alone, [function for function in chosen if function in self.beside])
            run = map if self.parallel == 1 else pool.map
            results = self.run_shared(others, options.server) if self.shared else run(run_alone, others)
            errors = [error for error in (*results, *beside) if error]
        report(self.name, len(chosen) - len(errors), len(errors), errors)

    def run_shared(self, functions, program):
        options = {"extra": self.extra} if self.extra else {}
        with self.make(program, **options) as cluster, ThreadPoolExecutor(self.parallel) as pool:
            run = map if self.parallel == 1 else pool.map
            results = list(run(lambda function: judge(function, contextlib.nullcontext, cluster), functions))
            if any(results):
                cluster.print_logs()
                print_replay()  # of all cases, because each sees what the earlier ones have left
        return results


def print_replay(*more):
    """Prints the command of this run, with more arguments."""
    variables = [f"{name}={os.environ[name]}" for name in ("KEEL_CLIENT_THREADS",) if name in os.environ]
    is_repeated = tuple(sys.orig_argv[-len(more):]) == more
    print("replay:", shlex.join([*variables, *sys.orig_argv, *(() if is_repeated else more)]), flush=True)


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
