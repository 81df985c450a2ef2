"""Makes `fork` safe.

gRPC's threads do not survive a fork, and a child shares its parent's sockets. So all connections
are closed before a fork, which lets gRPC shut down. Both processes then connect again when they
need to. The parent's calls and watches continue as after any broken connection.
"""

from __future__ import annotations

import glob
import os
import pathlib
import threading
import time
import weakref
from typing import Callable, Protocol

_WAIT_S_MAX = 2.0
# Linux shows the first 15 characters of a thread's name.
_GRPC_THREADS = ("grpc", "event_engine", "lifeguard", "timer_manager", "default-ex", "resolver-ex")


class Participant(Protocol):
    def drain(self) -> bool:
        """Starts no further calls, and returns whether those have ended that a fork would harm."""

    def disconnect(self) -> bool:
        """Closes all connections, and returns whether there were any."""


# Hold this lock to open or close a channel. The thread that forks holds it throughout.
lock = threading.RLock()
participants: weakref.WeakSet[Participant] = weakref.WeakSet()
# The number of forks between the first process and this one.
generation = 0


def _has_grpc_stopped() -> bool:
    try:
        names = [pathlib.Path(path).read_text() for path in glob.glob("/proc/self/task/*/comm")]
    except OSError:
        return False  # A thread has just ended.
    if not names:
        time.sleep(0.2)  # This system does not list threads.
    return not any(name.startswith(_GRPC_THREADS) for name in names)


def _wait_until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + _WAIT_S_MAX
    while not condition() and time.monotonic() < deadline:
        time.sleep(0.002)


def _before_fork() -> None:
    lock.acquire()
    everyone = list(participants)
    _wait_until(lambda: all([each.drain() for each in everyone]))
    if any([each.disconnect() for each in everyone]):
        _wait_until(_has_grpc_stopped)


def _after_fork_in_child() -> None:
    global generation
    generation += 1
    participants.clear()
    lock.release()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_before_fork, after_in_parent=lock.release, after_in_child=_after_fork_in_child
    )
