"""Runs the test programs that are written in Go and JavaScript.

A program gets the client URLs as arguments, prints a line for each case and ends with `cases: passed=N failed=N`. It
prints `kill-leader` to have the leader killed, and `restart` to have that member started again. It then waits for a line
of input. The variables TEST_CERTIFICATES (a directory), TEST_USER and TEST_PASSWORD select its cases for TLS and auth."""

import re
import subprocess

import pytest

from tests.support.steady_cluster import SteadyAuthCluster, SteadyCluster
from tests.support.tls_cluster import PASSWORD, USER

LIMIT_SECONDS = 600
WITH_AND_WITHOUT_AUTH = pytest.mark.parametrize("cluster", indirect=True, argvalues=[
    pytest.param("plain", marks=pytest.mark.cluster(make=SteadyCluster)),
    pytest.param("tls_and_auth", marks=pytest.mark.cluster(make=SteadyAuthCluster))])


def run_cases(command, cluster):
    if isinstance(cluster, SteadyAuthCluster):
        login = [f"TEST_CERTIFICATES={cluster.authority.directory}", f"TEST_USER={USER}", f"TEST_PASSWORD={PASSWORD}"]
        command = ["env", *login, *command]
    output, dead = "", []
    with subprocess.Popen(
            ["timeout", "--kill-after=5", str(LIMIT_SECONDS), *command, *(member.client_url for member in cluster.members)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as program:
        for line in program.stdout:
            print(line, end="")
            output += line
            if line == "kill-leader\n":
                dead.append(cluster.leader())
                dead[-1].kill()
            elif line == "restart\n":
                while dead:
                    dead.pop().start()
                cluster.wait_healthy()
            else:
                continue
            print("done", file=program.stdin, flush=True)
    assert re.findall(r"^FAILED.*", output, re.MULTILINE) == []
    assert re.search(r"^cases: passed=[1-9]\d* failed=0$", output, re.MULTILINE)
    assert program.returncode == 0
