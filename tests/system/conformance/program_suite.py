"""The common part of suites that are programs in other languages. Such a program prints its results
and requests faults by printing a line.

The program gets the client URLs as arguments, prints a line for each case and ends with `cases:
passed=N failed=N`. When it prints `kill-leader`, this suite kills the leader and then replies
"done". When it prints `restart`, this suite starts the member again and replies "done".

The program then runs a second time, against a cluster with TLS and auth. The environment variables
TEST_CERTIFICATES (a directory), TEST_USER and TEST_PASSWORD select the cases for that cluster."""

import argparse
import pathlib
import re
import subprocess

from tests.support.steady_cluster import SteadyAuthCluster, SteadyCluster
from tests.support.suite import print_replay, report, require
from tests.support.tls_cluster import PASSWORD, USER

LIMIT_SECONDS = 300


class ProgramSuite:
    name = ""
    tools = ()

    def prepare(self, build_dir):
        """Builds the pinned client in `build_dir` and returns the same path that --client would
        name."""
        raise NotImplementedError

    def command(self, client, cluster):
        raise NotImplementedError

    def main(self):
        parser = argparse.ArgumentParser(description=f"Run the conformance suite {self.name}.")
        parser.add_argument("--server", default="build/bin/keeld", help="server program to test (may be etcd)")
        parser.add_argument("--build-dir", default="build/conformance", help="directory in which clients are built")
        parser.add_argument("--client", type=pathlib.Path, help="path of an existing client, used instead of the pinned one")
        options = parser.parse_args()
        require(*self.tools)
        client = (options.client or self.prepare(pathlib.Path(options.build_dir).resolve())).resolve()
        with SteadyCluster(options.server) as cluster:
            passed, failed = self.follow(self.command(client, cluster), cluster)
        with SteadyAuthCluster(options.server) as cluster:
            login = [f"TEST_CERTIFICATES={cluster.authority.directory}", f"TEST_USER={USER}", f"TEST_PASSWORD={PASSWORD}"]
            auth_passed, auth_failed = self.follow(["env", *login, *self.command(client, cluster)], cluster)
        if failed or auth_failed:
            print_replay()
        report(self.name, passed + auth_passed, failed + auth_failed)

    def follow(self, command, cluster):
        passed, failed = 0, 1
        dead = []
        with subprocess.Popen(
            ["timeout", "--kill-after=5", str(LIMIT_SECONDS), *command],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
        ) as program:
            for line in program.stdout:
                print(line, end="", flush=True)
                if line.strip() == "kill-leader":
                    dead.append(cluster.leader())
                    dead[-1].kill()
                    self.answer(program)
                elif line.strip() == "restart":
                    while dead:
                        member = dead.pop()
                        member.start()
                        cluster.wait_healthy([member])
                    self.answer(program)
                elif match := re.match(r"cases: passed=(\d+) failed=(\d+)", line):
                    passed, failed = int(match[1]), int(match[2])
            if program.wait() != 0 or not passed:
                failed = max(failed, 1)
        if failed:
            cluster.print_logs()
        return passed, failed

    @staticmethod
    def answer(program):
        program.stdin.write("done\n")
        program.stdin.flush()
