"""Tests with faults: `explore` tries each fault at each call, and a `Sandbox` is broken by hand.

Under pytest, use the fixtures `keel_explore`, `keel_cluster` and `keel_member`. Elsewhere:

    print(keel.testing.explore(setup=open_account, program=checkout, check=assert_one_charge))

    with keel.testing.Sandbox() as cluster:
        client = cluster.client()
        cluster.freeze("leader")
        client.put("order/1", "paid")

It needs the programs keel-sandbox and keeld. It looks for them in the folder that KEEL_BIN names,
then in the wheel `keel-sandbox`, and then in PATH.
"""

from __future__ import annotations

import contextlib
import importlib.util
import inspect
import os
import pathlib
import subprocess
import threading
import traceback
import weakref
from collections.abc import Callable, Iterable
from typing import Any

from ._client import Client

__all__ = ["Sandbox", "SandboxError", "explore"]


class SandboxError(RuntimeError):
    """The sandbox cannot start, or has refused a command. It is no `KeelError`, so the code under
    test does not take it for an outage."""


def _find_program() -> str:
    if folder := os.environ.get("KEEL_BIN"):
        return os.path.join(folder, "keel-sandbox")
    if (wheel := importlib.util.find_spec("keel_sandbox")) and wheel.origin:
        return str(pathlib.Path(wheel.origin).parent / "bin" / "keel-sandbox")
    return "keel-sandbox"


# A forked child that kept these open would keep the sandboxes running.
_inputs: weakref.WeakSet[Any] = weakref.WeakSet()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: [each.close() for each in _inputs])


def _start(*arguments: str) -> subprocess.Popen[str]:
    """The sandbox stops when its input ends, so also if this process is killed."""
    command, pipe = [_find_program(), *arguments], subprocess.PIPE
    try:
        process = subprocess.Popen(
            command, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, errors="replace"
        )
    except OSError as error:
        raise SandboxError(
            f"cannot run {command[0]}: {error.strerror}; install the wheel or the Debian "
            "package keel-sandbox, or set KEEL_BIN to the folder of the program"
        ) from None
    _inputs.add(process.stdin)
    return process


def explore(
    *,
    setup: Callable[[Client], object] | None = None,
    program: Callable[[Client], object],
    rival: Callable[[Client], object] | None = None,
    check: Callable[[Client], None],
    flags: Iterable[str] = (),
    **options: Any,
) -> str:
    """Runs the functions once for each call of the program and each fault, and returns the report.

    Each function gets a new client, and fails if it raises anything or returns False. The runs
    follow one another, so the functions may share variables that the setup resets. The program and
    the rival can overlap, on two threads.

    Args:
        setup: Stores the data that the program needs.
        program: One of its calls gets a fault. If it fails, it is called once more.
        rival: Another client that wants the same data. It may fail.
        check: Asserts that the data is right after the run, and returns nothing.
        flags: Flags for `keel-sandbox explore`, such as "--faults=pause".
        options: For each `Client`. To confirm a finding can take as long as its `timeout`.

    Raises:
        AssertionError: A check has failed. The message is the report.
        SandboxError: Nothing could be explored, for example because a run without a fault fails.
    """
    __tracebackhide__ = True  # pytest then shows the line of the test
    optional = {role: each for role, each in (("setup", setup), ("rival", rival)) if each}
    functions = {"program": program, "check": check, **optional}
    for role, function in functions.items():
        if not callable(function) or inspect.iscoroutinefunction(function):
            raise TypeError(f"the {role} must be a function without async, not {function!r}")
    flags = flags.split() if isinstance(flags, str) else flags
    process, report, lock = _start("explore", "--fixture", *flags, *optional), "", threading.Lock()

    def call(number: str, role: str, endpoint: str) -> None:
        outcome = "ok"
        try:
            with Client(endpoint, **options) as client:
                result = functions[role](client)
            if result is False or (role == "check" and result is not None):
                outcome = f"failed the {role} has returned {result!r}: use assert or raise instead"
        except BaseException as error:  # pytest.fail raises no Exception
            frames = traceback.extract_tb(error.__traceback__)
            place = "".join(f"{each.filename}:{each.lineno}: " for each in frames[1:2])
            outcome = f"failed {place}{type(error).__name__}: {error}".replace("\n", "\v")
        with lock, contextlib.suppress(OSError, ValueError):  # the sandbox may have ended
            print(number, outcome, file=process.stdin, flush=True)

    with contextlib.suppress(BrokenPipeError), process:
        for line in process.stdout or ():
            if line.startswith("@start "):
                threading.Thread(target=call, args=line.split()[1:], daemon=True).start()
            else:
                report += line
    if process.wait() != 0:
        raise (AssertionError if process.returncode == 1 else SandboxError)(report.strip())
    return report.strip()


class Sandbox:
    """Runs an empty cluster on free ports, until `close` or the end of this process.

    The faults take the words of keel-sandbox's commands, such as "leader", "n1,n2" or
    "all clients --one-way". Each returns when it is in effect, and they add up until `heal`.

    Args:
        members: 1, 3 or 5.
        flags: Flags for each keeld, such as "--election-timeout=500".

    Attributes:
        endpoints: The addresses of the members, separated by commas, as in KEELCTL_ENDPOINTS.
    """

    def __init__(self, members: int = 3, flags: Iterable[str] = ()) -> None:
        self._program = _find_program()
        self._clients = contextlib.ExitStack()
        self._process = _start("start", "--fixture", f"--nodes={members}", "--", *flags)
        assert self._process.stdout is not None
        try:
            self.endpoints: str = self._process.stdout.readline().strip()
            if not self.endpoints.startswith("127."):
                raise SandboxError(f"{self.endpoints}\n{self._process.stdout.read()}".strip())
        except BaseException:
            self.close()
            raise

    def client(self, **options: Any) -> Client:
        """Returns a new client with these options, which `close` closes."""
        return self._clients.enter_context(Client(self.endpoints, **options))

    def cut(self, links: str) -> None:
        """Cuts a member off from the others, as in "leader", or a link, as in "n1 clients"."""
        self.run(f"cut {links}")

    def slow_disk(self, words: str) -> None:
        """Delays each sync, as in "7s" for all members, or "7s leader"."""
        self.run(f"slow-disk {words}")

    def freeze(self, members: str) -> None:
        """Suspends members. Their connections stay open and silent."""
        self.run(f"freeze {members}")

    def kill(self, members: str) -> None:
        """Kills members with SIGKILL."""
        self.run(f"kill {members}")

    def heal(self) -> None:
        """Ends all faults, and waits until every member serves."""
        self.run("heal")

    def run(self, command: str) -> str:
        """Runs any command of keel-sandbox, such as "delay 50ms", and returns its output."""
        port = self.endpoints.split(",")[0].rpartition(":")[2]
        words = [self._program, f"--port={port}", *command.split()]
        done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True)
        if done.returncode != 0:
            raise SandboxError(done.stderr.strip())
        return done.stdout.strip()

    def close(self) -> None:
        """Closes the clients, stops the members, and deletes their data."""
        with self._process, contextlib.ExitStack() as stack:
            # A child that C code has forked may hold the input open, so its end is not enough.
            stack.callback(self._process.terminate)
            self._clients.close()

    def __enter__(self) -> Sandbox:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
