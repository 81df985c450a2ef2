"""A cluster for your tests, which they can break.

Under pytest, use the fixtures `keel_cluster` and `keel_member`. Elsewhere:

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
import os
import pathlib
import subprocess
import weakref
from collections.abc import Iterable
from typing import Any

from ._client import Client

__all__ = ["Sandbox", "SandboxError"]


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
        command = [self._program, "start", "--fixture", f"--nodes={members}", "--", *flags]
        pipe = subprocess.PIPE
        try:
            # The sandbox stops when its input ends, so also if this process is killed.
            self._process = subprocess.Popen(
                command, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True
            )
        except OSError as error:
            raise SandboxError(
                f"cannot run {self._program}: {error.strerror}; install the wheel or the Debian "
                "package keel-sandbox, or set KEEL_BIN to the folder of the program"
            ) from None
        assert self._process.stdout is not None
        _inputs.add(self._process.stdin)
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
