"""Tests libkeel with three real members, also while they are killed and paused.

The tests run programs that use the library and check the results themselves (load.h)."""

import contextlib
import itertools
import os
import random
import re
import signal
import subprocess
import threading
import time

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.settings import program_path
from tests.support.tls_cluster import TlsCluster

pytestmark = pytest.mark.usefixtures("three_client_threads")
# The programs take seconds. If an operation hangs, they report it after ten minutes, so wait longer than that.
TIMEOUT_S = 700


def endpoints(cluster):
    return ",".join(member.endpoint for member in cluster.members)


def summary_of(output):
    """Returns the first failure of a test program, or the last lines of another program."""
    failed = re.findall(r"^(\S+: Failure\n.*(?:\n.*){0,2})", output, re.MULTILINE)
    return " / ".join((failed[:1] or output.strip().splitlines()[-2:] or ["(nothing)"])[0:2]).replace("\n", " ")


class Program:
    """A running program of the build. Its output is printed when it ends."""

    def __init__(self, name, *arguments, env=None):
        self.name = name
        command = [program_path(name), *arguments]
        self.process = subprocess.Popen(  # pylint: disable=consider-using-with
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=env
        )
        self.output = ""
        self.reader = threading.Thread(target=self.read)
        self.reader.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.reader.join()
        self.process.stdout.close()

    def read(self):
        self.output = self.process.stdout.read()

    def runs(self):
        return self.process.poll() is None

    def expect_success(self, timeout_s=TIMEOUT_S):
        code = wait_for_end(self.process, timeout_s)
        if code is None:
            self.process.kill()
        self.reader.join()
        print(self.output.strip()[-3000:], flush=True)
        if code != 0:
            ended = "was still running" if code is None else f"ended with {code}"
            raise AssertionError(f"{self.name} {ended}: {summary_of(self.output)}")


def kill_in_turn(cluster, program, period_s):
    """Kills and restarts one member after another while the program runs, the leader every second time."""
    kills = 0
    for turn in itertools.count():
        if not program.runs():
            break
        member = cluster.leader() if turn % 2 == 0 else cluster.members[turn % len(cluster.members)]
        member.kill()
        kills += 1
        time.sleep(period_s / 2)
        member.start()
        until = time.monotonic() + period_s
        while time.monotonic() < until and program.runs():
            time.sleep(0.05)
        try:
            cluster.wait_healthy()
        except AssertionError:
            if program.runs():
                raise
    print(f"kills={kills}", flush=True)
    assert kills > 0, "the program ended before a member was killed"


def cause_faults(cluster, program, seed):
    """Kills or pauses random members while the program runs. To the other members, a pause looks like a partition."""
    prng = random.Random(seed)
    faults = 0
    while program.runs():
        member = prng.choice(cluster.members)
        faults += 1
        if prng.random() < 0.5:
            member.kill()
            time.sleep(prng.uniform(0.2, 1.5))
            member.start()
        else:
            member.process.send_signal(signal.SIGSTOP)
            time.sleep(prng.uniform(0.5, 3.0))
            member.process.send_signal(signal.SIGCONT)
        until = time.monotonic() + prng.uniform(1.0, 3.0)
        while time.monotonic() < until and program.runs():
            time.sleep(0.05)
        cluster.wait_healthy()
    print(f"faults={faults}", flush=True)
    assert faults > 0, "the program ended before the first fault"


def load(cluster, mode, *arguments):
    return Program("client_load", f"--mode={mode}", f"--endpoints={endpoints(cluster)}", *arguments)


@contextlib.contextmanager
def load_through_one_endpoint(cluster, *arguments):
    """Yields once the load writes, because a new client gives up soon if its only endpoint is down."""
    first = cluster.members[0]
    idle = cluster.leader().last_index()
    with load(cluster, "coroutines", *arguments) as program:
        wait_for("the load writes", lambda: first.last_index() > idle + 10 or not program.runs(), TIMEOUT_S)
        yield program


def run_tests(cluster, pattern, **env):
    env["KEEL_ENDPOINTS"] = endpoints(cluster)
    with Program("client_live_test", "--gtest_brief=1", f"--gtest_filter={pattern}", env=env) as program:
        program.expect_success()
        assert "] 0 tests" not in program.output


# Some checks ask who leads, so a busy machine must not cause an election.
@pytest.mark.cluster(extra=["--election-timeout=5000"])
def test_the_whole_api_works_with_healthy_members(cluster):
    run_tests(cluster, "-UndoModel.*:RefusedCertificate.*:SandboxTest.*:ExploreTest.*:Traced.*:NoQuorum.*")


def test_the_fixture_for_googletest_breaks_a_cluster_of_its_own():
    folder = os.path.dirname(program_path("keel-sandbox"))
    with Program("client_live_test", "--gtest_filter=SandboxTest.*", env={"KEEL_BIN": folder}) as program:
        program.expect_success()
        assert "[  PASSED  ] 2 tests" in program.output


def test_an_exploration_in_googletest_finds_a_bug_and_passes_its_twin():
    folder = os.path.dirname(program_path("keel-sandbox"))
    with Program("client_live_test", "--gtest_filter=ExploreTest.*", env={"KEEL_BIN": folder}) as program:
        program.expect_success()
        assert "[  PASSED  ] 3 tests" in program.output


@pytest.mark.cluster(make=TlsCluster, nodes=1)
def test_a_refused_certificate_fails_at_once(cluster):
    run_tests(cluster, "RefusedCertificate.*", KEEL_CA=cluster.authority.path("ca.pem"))


def check_undos(cluster, rounds):
    run_tests(cluster, "UndoModel.*", KEEL_UNDO_ROUNDS=str(rounds))


@pytest.mark.cluster(nodes=1)
def test_undos_lose_no_write_that_they_did_not_announce(cluster):
    check_undos(cluster, 300)


@pytest.mark.slow
@pytest.mark.cluster(nodes=1)
def test_a_thousand_undos_lose_no_write_that_they_did_not_announce(cluster):
    check_undos(cluster, 1000)


def test_clients_see_no_error_while_members_are_killed(cluster):
    with load_through_one_endpoint(cluster, "--seconds=3") as program:
        kill_in_turn(cluster, program, 0.6)
        program.expect_success()


def test_a_put_takes_effect_once(cluster):
    with load(cluster, "once", "--count=4000", "--in_flight=64") as program:
        kill_in_turn(cluster, program, 0.6)
        program.expect_success()


def test_a_lock_has_one_holder_while_members_are_killed(cluster):
    with load(cluster, "locks", "--seconds=3") as program:
        kill_in_turn(cluster, program, 0.6)
        program.expect_success()


def test_a_watch_receives_each_event_once(cluster):
    with load(cluster, "watch", "--count=15000", "--in_flight=64") as program:
        cause_faults(cluster, program, seed=1)
        program.expect_success()


@pytest.mark.soak
@pytest.mark.heavy
@pytest.mark.timeout(2400)
def test_clients_see_no_error_in_a_million_operations(cluster):
    with load_through_one_endpoint(cluster, "--seconds=0", "--count=1000000", "--in_flight=64") as program:
        kill_in_turn(cluster, program, 5.0)
        program.expect_success()


@pytest.mark.soak
@pytest.mark.heavy
@pytest.mark.timeout(2400)
def test_a_hundred_thousand_puts_take_effect_once(cluster):
    with load(cluster, "once", "--count=100000", "--in_flight=64") as program:
        kill_in_turn(cluster, program, 4.0)
        program.expect_success(900)


@pytest.mark.soak
@pytest.mark.heavy
@pytest.mark.timeout(2400)
def test_a_watch_receives_a_million_events_once(cluster):
    with load(cluster, "watch", "--count=1000000", "--in_flight=512") as program:
        cause_faults(cluster, program, seed=2)
        program.expect_success(900)
