"""Tests keel.testing, and the fixtures for pytest."""

import json
import os
import pathlib
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

import keel
from keel.testing import Sandbox, SandboxError, explore
from tests.support.adaptive_timeout import wait_for

PATIENT = {"timeout": 120, "connect_timeout": 120}


def is_running(process):
    try:
        return ") Z " not in pathlib.Path(f"/proc/{process}/stat").read_text()
    except OSError:
        return False


def find_processes(status):
    return [member["pid"] for member in json.loads(status)["members"]]


@pytest.mark.parametrize("fault", ["cut", "freeze", "kill"])
def test_a_write_goes_to_the_next_leader(keel_cluster, fault):
    client, leader = keel_cluster.client(**PATIENT), keel_cluster.run("leader")
    getattr(keel_cluster, fault)(leader)
    assert client.add("orders") == 1
    assert keel_cluster.run("leader") != leader
    keel_cluster.heal()


def test_a_write_waits_for_a_slow_disk(keel_member):
    client = keel_member.client(**PATIENT)
    client.put("order", "open")
    keel_member.slow_disk("1h")
    with pytest.raises(keel.OutcomeUnknownError):
        client.put("order", "paid", timeout=2)
    keel_member.heal()
    client.put("order", "sent")


def test_a_single_member_comes_back_with_its_data(keel_member):
    client = keel_member.client(**PATIENT)
    client.put("order", "paid")
    keel_member.kill("n1")
    with pytest.raises(keel.UnavailableError):
        client.get("order", timeout=0.2)
    keel_member.heal()
    assert client.get("order") == "paid"
    with pytest.raises(SandboxError, match="has no follower"):
        keel_member.freeze("follower")


def test_sandboxes_side_by_side_share_nothing_and_leave_nothing():
    def use(_):
        with Sandbox(members=1) as sandbox:
            assert sandbox.client(**PATIENT).add("orders") == 1
            sandbox.freeze("n1")
            return find_processes(sandbox.run("status --json"))[0]

    with ThreadPoolExecutor(4) as pool:
        assert not any(map(is_running, pool.map(use, range(4))))


def test_the_members_end_if_the_test_is_killed(environment):
    program = (
        "import keel.testing, os; sandbox = keel.testing.Sandbox();"
        "os.fork() and print(sandbox.run('status --json'), flush=True); os.read(0, 1)"
    )
    environment = {**environment, "KEEL_BIN": os.environ["KEEL_BIN"]}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", program], env=environment, **pipes) as test:
        members = find_processes(test.stdout.readline())
        assert all(map(is_running, members))
        test.send_signal(signal.SIGKILL)
        # Its child still runs.
        wait_for("the members have ended", lambda: not any(map(is_running, members)))


def test_a_failed_start_says_why(monkeypatch):
    with pytest.raises(SandboxError, match="1, 3 or 5"):
        Sandbox(members=2)
    with pytest.raises(SandboxError, match="no-such-flag"):
        Sandbox(members=1, flags=["--no-such-flag"])
    monkeypatch.setenv("KEEL_BIN", "/nowhere")
    with pytest.raises(SandboxError, match="install the wheel"):
        Sandbox()


def explore_payments(pay):
    """The program and the rival each pay once. Only one fault is tried, to keep the test short."""

    def check(client):
        if (balance := client.get("balance", int)) != 40:
            pytest.fail(f"wrong balance:\n{balance} is left")

    return explore(
        setup=lambda client: client.put("balance", 100),
        program=lambda client: pay(client, "first"),
        rival=lambda client: pay(client, "second"),
        check=check,
        flags=["--faults=kill-after"],
        **PATIENT,
    )


def test_an_exploration_finds_a_payment_that_is_charged_twice():
    with pytest.raises(AssertionError, match=r"wrong balance:\n *10 is left"):
        explore_payments(lambda client, order: client.add("balance", -30))


def test_an_exploration_passes_a_payment_that_is_recorded_with_its_charge():
    def pay(client, order):
        charge = [keel.Add("balance", -30), keel.Put(order, "paid")]
        client.txn(when=[keel.missing(order)], then=charge)

    assert "PASSED" in explore_payments(pay)


def test_an_exploration_refuses_a_check_that_cannot_fail():
    async def never_awaited(client):
        pass

    with pytest.raises(TypeError, match="without async"):
        explore(program=print, check=never_awaited)
    with pytest.raises(SandboxError, match="use assert"):
        explore(program=lambda client: client.put("a", 1), check=lambda client: 0, **PATIENT)
