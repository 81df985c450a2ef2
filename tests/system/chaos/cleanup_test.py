"""Stops keel-jepsen at different moments and checks that it leaves no process, file, network
namespace, link, rule or mount behind, and that its exit code is right."""

import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import tempfile

from tests.support.adaptive_timeout import wait_for, wait_for_end

TIMEOUT_S = 120
RUNS_AT_ONCE = 4  # they mostly wait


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


def hide_other_tests():
    """Starts this program again where it does not see the mounts and named namespaces that other tests make. Without the
    right to do so, they cannot make any either."""
    private = ["unshare", "--mount", "sh", "-c", 'mount --mkdir -t tmpfs cleanup /run/netns && exec "$@"', "sh"]
    if "KEEL_HAS_OWN_MOUNTS" not in os.environ and subprocess.run([*private, "true"], capture_output=True, check=False).returncode == 0:
        os.execvpe(private[0], [*private, sys.executable, "-B", *sys.argv], dict(os.environ, KEEL_HAS_OWN_MOUNTS="1"))


def links():
    """Returns the network interfaces, named namespaces and mounts that this process sees."""
    named = os.listdir("/run/netns") if os.path.isdir("/run/netns") else []
    mounts = pathlib.Path("/proc/self/mounts").read_text().splitlines()
    return {*os.listdir("/sys/class/net"), *named, *mounts}


def namespaces_of(processes):
    """Returns the network namespaces of these processes, except that of the test."""
    found = set()
    for process, _ in processes:
        try:
            found.add(os.readlink(f"/proc/{process}/ns/net"))
        except OSError:
            continue
    return found - {os.readlink("/proc/self/ns/net")}


def hold_namespaces(processes, stack):
    """Returns the same namespaces, and keeps them open, so that the kernel does not give their numbers to another run."""
    found = set()
    for process, _ in processes:
        with contextlib.suppress(OSError):
            file = stack.enter_context(open(f"/proc/{process}/ns/net", "rb"))
            found.add(os.readlink(f"/proc/self/fd/{file.fileno()}"))
    return found - {os.readlink("/proc/self/ns/net")}


def users_of(namespaces):
    """Returns all processes that are still in one of these network namespaces."""
    every = [(int(name), "") for name in os.listdir("/proc") if name.isdigit()]
    return [process for process in every if namespaces_of([process]) & namespaces]


def interrupt(options, moment, number, code, *arguments):
    """Stops a run with a signal, at the "start" of its first server or during its first "fault". The run uses a
    directory of its own."""
    before = links()
    with tempfile.TemporaryDirectory(prefix="keel-cleanup-") as home, tempfile.NamedTemporaryFile() as log, \
            contextlib.ExitStack() as held:
        command = [options.jepsen, "--server", options.server, "--time", "290", "--rate", "50", "--seed", "1", *arguments]
        output = pathlib.Path(log.name).read_text
        has_come = {"start": lambda: processes_with(home), "fault": lambda: " start-" in output()}[moment]
        with subprocess.Popen(command, stdout=log, stderr=log, env=dict(os.environ, TMPDIR=home)) as tool:
            try:
                wait_for(f"the first {moment}", lambda: tool.poll() is not None or has_come(), TIMEOUT_S)
                assert tool.poll() is None, f"keel-jepsen exited too early: {output()}"
                servers = processes_with(home)
                assert servers, f"no server runs: {output()}"
                namespaces = hold_namespaces([*servers, (tool.pid, "")], held)
                tool.send_signal(number)
                assert wait_for_end(tool, 30) is not None, f"keel-jepsen did not end after the signal: {output()}"
            finally:
                tool.kill()
        assert tool.returncode == code, f"exit code {tool.returncode} instead of {code}"
        wait_for("no process is left", lambda: not processes_with(home))
        wait_for("no file is left", lambda: not os.listdir(home))
        wait_for("no process is left in a namespace", lambda: not users_of(namespaces))
        assert links() <= before, f"the run has left {links() - before}"
        print(f"ok: {number.name} at the first {moment}, with {len(servers)} servers in {len(namespaces)} namespaces")


def to_the_end(options, *arguments):
    """Runs the tool without interruption. It must find no anomaly and leave nothing behind."""
    before = links()
    with tempfile.TemporaryDirectory(prefix="keel-cleanup-") as home:
        command = [options.jepsen, "--server", options.server, "--once", "--rate", "200", "--seed", "1", *arguments]
        subprocess.run(command, check=True, env=dict(os.environ, TMPDIR=home))
        wait_for("no file is left", lambda: not os.listdir(home))
    assert links() <= before, f"the run has left {links() - before}"
    print("ok: a complete run")


def may_make_namespaces():
    """Tries to create a network namespace. Containers often forbid that even to root, while some
    systems allow it to all users."""
    ways = (["unshare", "--net", "true"], ["unshare", "--user", "--map-root-user", "--net", "true"])
    may = any(subprocess.run(way, stderr=subprocess.DEVNULL, check=False).returncode == 0 for way in ways)
    if not may:
        print("this machine does not allow network namespaces: skipping these runs")
    return may


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--jepsen", required=True)
    parser.add_argument("--server", required=True)
    options = parser.parse_args()
    hide_other_tests()
    networks = [["--faults", "pause,partition-leader,slow-disk"]]
    if may_make_namespaces():
        networks.append(["--network", "namespaces", "--faults", "kill,partition-halves,partition-one-way,loss,slow-links"])
        if os.path.exists("/dev/net/tun"):
            networks.append(["--network", "packets", "--faults", "partition-halves,delay,loss,reorder,duplicate,slow-links"])
        else:
            print("this machine has no /dev/net/tun: skipping these runs")
    # The test chaos_slice has the complete run on the loopback interface.
    runs = [(to_the_end, options, *network) for network in networks[1:]]
    runs.append((interrupt, options, "fault", signal.SIGINT, 130, *networks[0]))
    for network in networks:
        runs += [(interrupt, options, "start", signal.SIGINT, 130, *network),
                 (interrupt, options, "fault", signal.SIGTERM, 130, *network),
                 (interrupt, options, "fault", signal.SIGKILL, -signal.SIGKILL, *network)]
    with concurrent.futures.ThreadPoolExecutor(RUNS_AT_ONCE) as pool:
        for result in [pool.submit(*run) for run in runs]:
            result.result()
    print("cleanup: passed")


if __name__ == "__main__":
    main()
