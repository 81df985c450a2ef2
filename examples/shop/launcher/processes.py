"""Starts programs, and starts them again when they end, as systemd would on real machines."""

import concurrent.futures
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parents[3]
RESTART_DELAY_S = 2
# Loaded machines are slow. The limit only ends a wait for something that never happens.
WAIT_LIMIT_S = 180


class ShopError(Exception):
    """A failure whose message is meant for the user."""


def wait_for(what, condition):
    """Calls `condition` until it returns a true value, and returns that value."""
    began = time.monotonic()
    reason = ""
    while (waited_s := time.monotonic() - began) < WAIT_LIMIT_S:
        try:
            if result := condition():
                return result
        except (OSError, ShopError) as error:
            reason = f" (last error: {error})"
        time.sleep(min(0.05 + waited_s / 5, 0.5))  # some conditions start programs, so a long wait polls less often
    raise ShopError(f"waited {WAIT_LIMIT_S} s in vain until {what}{reason}")


def find_tool(name):
    """./run unpacks these from Debian's packages, because installing them would start servers."""
    folders = [ROOT / "build/tools/usr/bin", ROOT / "build/tools/usr/sbin", os.environ["PATH"], "/usr/sbin"]
    if path := shutil.which(name, path=":".join(map(str, folders))):
        return path
    raise ShopError(f"{name} is missing: start the shop with ./run shop, which fetches it")


class Process:
    def __init__(self, supervisor, name, command, environment):
        self.supervisor = supervisor
        self.name = name
        self.command = [str(part) for part in command]
        self.environment = environment
        self.log_path = supervisor.directory / f"{name}.log"
        self.popen = None
        self.is_wanted = False
        self.ended_at = None

    @property
    def pid(self):
        return self.popen.pid

    def is_running(self):
        return self.popen is not None and self.popen.poll() is None

    def describe_crash(self):
        code = self.popen.returncode
        return code not in (0, -signal.SIGKILL, -signal.SIGTERM) and f"{self.name} ended with code {code}: see {self.log_path}"

    def restart(self):
        if self.stop() != 0:
            raise ShopError(f"{self.name} did not stop cleanly: see {self.log_path}")
        self.start()

    def start(self):
        self.supervisor.spawner.submit(self._spawn).result()
        return self

    def _spawn(self):
        if self.is_running():
            return
        self._kill_children()
        # If the launcher is killed, the kernel stops its children.
        with open(self.log_path, "ab") as log:
            self.popen = subprocess.Popen(  # pylint: disable=consider-using-with
                ["setpriv", "--pdeathsig", "TERM", *self.command], env={**os.environ, **self.environment},
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        self.is_wanted, self.ended_at = True, None

    def send(self, number):
        """Sends a signal. If the process ends, the supervisor starts it again."""
        self.popen.send_signal(number)
        if number == signal.SIGKILL:
            self.popen.wait()

    def stop(self, number=signal.SIGTERM):
        """Ends the process for good, and returns its exit code."""
        self.is_wanted = False
        self.send(signal.SIGCONT)
        self.send(number)
        code = self.popen.wait()
        self._kill_children()
        return code

    def _kill_children(self):
        """The workers of nginx outlive a master that was killed, and keep its ports."""
        if self.popen is not None and self.name == "balancer":
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.pid, signal.SIGKILL)


class Supervisor:
    """`on_restart` gets each process that has ended and was started again."""

    def __init__(self, directory, on_restart):
        self.directory = directory
        self.on_restart = on_restart
        self.processes = {}
        self.members = []  # of Keel's clusters; they end with their sandbox
        self.crashes = []
        # One thread starts all children, because the kernel stops a child when that thread ends.
        self.spawner = concurrent.futures.ThreadPoolExecutor(1)
        self.is_closed = threading.Event()
        self.thread = threading.Thread(target=self._supervise, daemon=True)
        self.thread.start()

    def start(self, name, command, environment=None):
        process = Process(self, name, command, environment or {}).start()
        self.processes[name] = process
        return process

    def _supervise(self):
        while not self.is_closed.wait(0.1):
            for process in [*self.processes.values(), *self.members]:
                if process.is_wanted and not process.is_running():
                    process.ended_at = process.ended_at or time.monotonic()
                    if time.monotonic() - process.ended_at >= RESTART_DELAY_S:
                        with contextlib.suppress(ShopError):  # the next round tries again
                            self._restart(process)

    def _restart(self, process):
        if crash := process.describe_crash():
            self.crashes.append(crash)
            print(crash, file=sys.stderr, flush=True)
        self.on_restart(process.start())

    def close(self):
        self.is_closed.set()
        self.thread.join()
        for process in reversed(self.processes.values()):
            # The balancer and the sandboxes have to stop their children. All others lose nothing if they are killed.
            process.stop(signal.SIGTERM if process.name.startswith(("balancer", "keel")) else signal.SIGKILL)
        self.spawner.shutdown()
