"""Stops keel-jepsen at different moments and checks that it leaves no process, file, network
namespace, link, rule or mount behind, and that its exit code is right. The tests need root and /dev/net/tun."""

import contextlib
import os
import pathlib
import signal
import socket
import subprocess
import tempfile

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.network import own_network
from tests.system.chaos.jepsen import jepsen_command, run_jepsen

TIMEOUT_S = 120
NETWORKS = {
    "loopback": ["--faults", "pause,partition-leader,slow-disk"],
    "namespaces": ["--network", "namespaces", "--faults", "kill,partition-halves,partition-one-way,loss,slow-links"],
    "packets": ["--network", "packets", "--faults", "partition-halves,delay,loss,reorder,duplicate,slow-links"],
}
INTERRUPTIONS = (("start", "SIGINT"), ("fault", "SIGTERM"), ("fault", "SIGKILL"))


def processes_with(text):
    """Returns the processes whose command line contains `text`. The test passes its own directory,
    so it finds only its own processes."""
    found = []
    for entry in pathlib.Path("/proc").iterdir():
        if entry.name.isdigit():
            try:
                command = (entry / "cmdline").read_bytes().decode(errors="replace")
            except OSError:
                continue
            if text in command:
                found.append((int(entry.name), command))
    return found


def links():
    """Returns the network interfaces, named namespaces and mounts that this thread sees."""
    mounts = pathlib.Path("/proc/thread-self/mounts").read_text().splitlines()
    return {*socket.if_nameindex(), *os.listdir("/run/netns"), *mounts}


def namespaces_of(processes):
    """Returns the network namespaces of these processes, except that of the test."""
    found = set()
    for process, _ in processes:
        try:
            found.add(os.readlink(f"/proc/{process}/ns/net"))
        except OSError:
            continue
    return found - {os.readlink("/proc/thread-self/ns/net")}


def hold_namespaces(processes, stack):
    """Returns the same namespaces, and keeps them open, so that the kernel does not give their numbers to another run."""
    found = set()
    for process, _ in processes:
        with contextlib.suppress(OSError):
            file = stack.enter_context(open(f"/proc/{process}/ns/net", "rb"))
            found.add(os.readlink(f"/proc/thread-self/fd/{file.fileno()}"))
    return found - {os.readlink("/proc/thread-self/ns/net")}


def users_of(namespaces):
    """Returns all processes that are still in one of these network namespaces."""
    every = [(int(name), "") for name in os.listdir("/proc") if name.isdigit()]
    return [process for process in every if namespaces_of([process]) & namespaces]


@pytest.fixture
def home(root):
    """The temporary directory of the run. The test has its own namespaces, so that it sees no mounts of other tests."""
    with own_network(), tempfile.TemporaryDirectory(prefix="keel-cleanup-") as directory:
        yield directory


@pytest.mark.parametrize("network, moment, signal_name",
                         [("loopback", "fault", "SIGINT"), *((network, *each) for network in NETWORKS for each in INTERRUPTIONS)])
def test_an_interrupted_run_leaves_nothing(home, tmp_path, network, moment, signal_name):
    """The signal comes at the start of the first server, or during the first fault."""
    before, output = links(), (tmp_path / "log").read_text
    command = jepsen_command("--time", "290", "--rate", "50", *NETWORKS[network])
    has_come = {"start": lambda: processes_with(home), "fault": lambda: " start-" in output()}[moment]
    with open(tmp_path / "log", "wb") as log, contextlib.ExitStack() as held:
        with subprocess.Popen(command, stdout=log, stderr=log, env=dict(os.environ, TMPDIR=home)) as tool:
            try:
                wait_for(f"the first {moment}", lambda: tool.poll() is not None or has_come(), TIMEOUT_S)
                assert tool.poll() is None, f"keel-jepsen exited too early: {output()}"
                servers = processes_with(home)
                assert servers, f"no server runs: {output()}"
                namespaces = hold_namespaces([*servers, (tool.pid, "")], held)
                tool.send_signal(signal.Signals[signal_name])
                assert wait_for_end(tool, 30) is not None, f"keel-jepsen did not end after the signal: {output()}"
            finally:
                tool.kill()
        assert tool.returncode == (-signal.SIGKILL if signal_name == "SIGKILL" else 130)
        wait_for("no process is left", lambda: not processes_with(home))
        wait_for("no file is left", lambda: not os.listdir(home))
        wait_for("no process is left in a namespace", lambda: not users_of(namespaces))
    assert links() <= before


@pytest.mark.parametrize("network", ["namespaces", "packets"])
def test_a_complete_run_finds_no_anomaly_and_leaves_nothing(home, network):
    """all_faults_test.py has the complete run on the loopback interface."""
    before = links()
    run_jepsen("--once", "--rate", "200", *NETWORKS[network], env=dict(os.environ, TMPDIR=home))
    wait_for("no file is left", lambda: not os.listdir(home))
    assert links() <= before
