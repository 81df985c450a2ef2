"""Runs keel-sandbox for a test, on its own ports and with its own temporary directory."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile

from tests.support.adaptive_timeout import wait_for
from tests.support.ports import free_ports
from tests.support.settings import program_path

TIMEOUT_S = 120


class Sandbox:
    def __init__(self, program, nodes=3, starts=True):
        self.program = pathlib.Path(program).resolve()
        self.tool = pathlib.Path(program_path("keel-sandbox"))
        self.starts = starts
        self.port = free_ports(nodes)[0]
        self.endpoints = {f"n{at + 1}": f"127.0.0.1:{self.port + at}" for at in range(nodes)}
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="keel_sandbox_test_"))
        self.home = self.directory / "home"  # for the files of the tool
        self.home.mkdir()
        self.environment = {**os.environ, "TMPDIR": str(self.home), "KEEL_SANDBOX_PORT": str(self.port)}
        self.user = None
        self.process = None

    def __enter__(self):
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            if self.starts:
                self.start()
            on_failure.pop_all()
        return self

    def __exit__(self, failure, *_):
        if failure and self.process:
            print(self.output())
        for pid in self.pids():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        if self.process:
            self.process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)

    def spawn(self, *arguments, **streams):
        return subprocess.Popen([self.tool, f"--timeout={TIMEOUT_S}", *arguments], env=self.environment, user=self.user,
                                cwd=self.directory, text=True, **streams)

    def start(self):
        with open(self.directory / "output", "wb") as log:
            self.process = self.spawn("start", f"--nodes={len(self.endpoints)}", f"--server={self.program}", stdout=log, stderr=log)
        wait_for("the sandbox starts", lambda: self.process.poll() is not None or "Ctrl-C" in self.output(), TIMEOUT_S)
        assert self.process.poll() is None, self.output()

    def output(self):
        return (self.directory / "output").read_text()

    def log_ends(self):
        return self.output() if self.process else ""

    def _finish(self, code, arguments):
        with self.spawn(*arguments, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as command:
            output, errors = command.communicate()
        assert command.returncode == code, f"{arguments}: exit code {command.returncode} instead of {code}: {output}{errors}"
        return output.strip(), errors

    def run(self, *arguments):
        """Returns the output of a command, which must succeed."""
        return self._finish(0, arguments)[0]

    def fail(self, code, *arguments):
        """Returns the error message of a command, which must exit with `code`."""
        return self._finish(code, arguments)[1]

    def status(self):
        return json.loads(self.run("status", "--json"))

    def member(self, name):
        return next(member for member in self.status()["members"] if member["name"] == name)

    def pids(self):
        """Returns the processes that name this test's directory: the tool in its environment, the members in their flags."""
        found = []
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if any(bytes(self.home) in (process / name).read_bytes() for name in ("cmdline", "environ")):
                    found.append(int(process.name))
        return found

    def leftovers(self):
        return [*self.pids(), *os.listdir(self.home)]
