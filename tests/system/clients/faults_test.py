"""Runs the load of workload.py with all libraries against one cluster, under the faults of keel-sandbox.

A test passes if no call fails, keel-check finds no anomaly, no write is done twice, and no event is lost or repeated. The faults
that take the majority away end long before the libraries' timeout, except in the test that looks for errors."""

import contextlib
import http.client
import struct
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.sandbox import TIMEOUT_S, Sandbox
from tests.support.settings import OPTIONS, program_path
from tests.system.clients.direct import Gateway
from tests.system.clients.drivers import CallError, for_each
from tests.system.clients.workload import Workload

SOAK_S = 300
COMPACTION_INTERVAL_S = 5
SLOW_SYNC_AT = 8  # in ShimControl (jepsen/shim/control.h)


@pytest.fixture
def sandbox(keeld):
    with Sandbox(keeld) as running:
        yield running
        print(running.output())


def answers(client):
    with contextlib.suppress(CallError):
        return client.put(key="first", value="v")
    return None


def survive(sandbox, drivers, faults):
    """All work must go on during each fault. Afterwards the history is compacted as far as all watches have come."""
    with Workload(drivers, list(sandbox.endpoints.values()), pause_s=0.1) as workload:
        workload.await_progress()
        for fault in faults:
            print(f"fault: {fault}: {sandbox.run(*fault.split())}".partition("\n")[0], flush=True)
            revision = workload.await_progress()
            sandbox.run("heal")
            Gateway(sandbox.endpoints["n1"]).compact(revision)
        workload.judge(program_path("keel-check"), sandbox.directory)


def test_kills_and_partitions_cause_no_error_and_no_anomaly(sandbox, drivers):
    survive(sandbox, drivers, ["kill leader", "cut leader", "cut leader clients --one-way"])


def test_silent_members_cause_no_error_and_no_anomaly(sandbox, drivers):
    survive(sandbox, drivers, ["freeze n1", "freeze n2", "freeze n3"])


@pytest.mark.cluster(starts=False)
def test_calls_and_watches_leave_a_member_whose_disk_is_stalled(cluster, drivers):
    """The member still answers pings. Neither a large put nor a list is hedged, so only the probes can help them."""
    def work(driver):
        revision = clients[driver].put(key=f"{driver.name}/k", value="x" * 100_000)["revision"]
        assert [int(kv["version"]) for kv in clients[driver].list(prefix=f"{driver.name}/")["kvs"]] == [2], "executions of the puts"
        watches[driver.name].await_revision(revision)

    for member in cluster.members:
        member.data_dir.with_suffix(".control").write_bytes(bytes(4096))
        member.runner = ["env", f"LD_PRELOAD={program_path('libkeel-chaos.so')}", f"CHAOS_DATA={member.data_dir}",
                         f"CHAOS_CONTROL={member.data_dir}.control"]
    cluster.start()
    leader = cluster.leader()
    with contextlib.ExitStack() as stack:
        clients = {driver: stack.enter_context(driver.connect(leader.endpoint)) for driver in drivers}
        for_each(drivers, lambda driver: clients[driver].put(key=f"{driver.name}/k", value=""))
        watches = {driver.name: stack.enter_context(clients[driver].create("watch", key=f"{driver.name}/k")) for driver in drivers}
        with open(f"{leader.data_dir}.control", "r+b") as control:
            control.seek(SLOW_SYNC_AT)
            control.write(struct.pack("Q", 1_000_000_000))
        for_each(drivers, work)
        wait_for("the stall has an effect", lambda: not leader.leads())


@pytest.mark.slow
def test_with_the_dial_option_kills_cause_no_error_and_no_anomaly(sandbox, all_drivers):
    survive(sandbox, all_drivers, ["kill leader", "kill follower", "restart leader"])


@pytest.mark.parametrize("flags, options, pause_s", [pytest.param(["--interval=500ms"], {"timeout_ms": 1500}, 0.1, id="scaled-down"),
                                                     pytest.param([], {}, 2, id="defaults", marks=pytest.mark.slow)])
def test_a_random_schedule_reaches_the_application(sandbox, drivers, flags, options, pause_s):
    """Like customers, the writes do not wait for each other. A write is unavailable only if no member can have received it."""
    def write_until_both_errors(driver):
        writes = []

        def write():
            writes.append(clients[driver].send("put", key=driver.name, value="v"))
            return {each.exception().kind for each in writes if each.done() and each.exception()} >= {"outcome_unknown", "unavailable"}
        wait_for(f"{driver.name} gets both errors", write, 2 * TIMEOUT_S, pause_s)

    with contextlib.ExitStack() as stack:
        clients = {driver: stack.enter_context(driver.open(*sandbox.endpoints.values(), **options)) for driver in drivers}
        for_each(drivers, lambda driver: wait_for("the first answer", lambda: answers(clients[driver]), TIMEOUT_S))
        stack.callback(stack.enter_context(sandbox.spawn("random", f"--seed={OPTIONS.seed}", *flags)).terminate)
        for_each(drivers, write_until_both_errors)


def run_schedule(sandbox, workload):
    """Meanwhile compacts the history as far as all watches have come, through a member that may be broken."""
    with sandbox.spawn("random", f"--time={SOAK_S}s", f"--seed={OPTIONS.seed}", "--interval=4s") as schedule:
        while schedule.poll() is None and not workload.errors:
            with contextlib.suppress(subprocess.TimeoutExpired):
                schedule.wait(COMPACTION_INTERVAL_S)
            with contextlib.suppress(OSError, http.client.HTTPException):
                Gateway(sandbox.endpoints["n1"]).compact(min(watch.last_revision() for watch in workload.watches.values()))
        schedule.terminate()
    workload.raise_errors()
    assert schedule.returncode == 0, "the exit code of the schedule"


@pytest.mark.soak
def test_all_faults_cause_no_error_and_no_anomaly(sandbox, drivers, tmp_path):
    with Workload(drivers, list(sandbox.endpoints.values()), pause_s=0.1) as workload:
        run_schedule(sandbox, workload)
        workload.await_progress()
        workload.judge(program_path("keel-check"), tmp_path)
        for name, watch in workload.watches.items():
            rounds = sum(count for process, count in workload.rounds.items() if process.split()[0] == name)
            print(f"{name:15} operations={rounds} events={len(watch.events())} longest_wait_s={workload.longest_s[name]:.1f}")
