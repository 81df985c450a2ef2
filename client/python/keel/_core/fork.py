"""Makes `fork` safe.

gRPC's threads do not survive a fork, and a child shares its parent's sockets. So all connections
are closed before a fork, which lets gRPC shut down. Both processes then connect again when they
need to. The parent's calls and watches continue as after any broken connection.
"""

from __future__ import annotations

import functools
import glob
import os
import pathlib
import threading
import time
import weakref
from typing import Callable, Protocol

_WAIT_S_MAX = 2.0
_BRIEF_WAIT_S = 0.05
# Linux shows the first 15 characters of a thread's name.
_GRPC_THREADS = ("grpc", "event_engine", "lifeguard", "timer_manager", "default-ex", "resolver-ex")


class Participant(Protocol):
    def drain(self) -> bool:
        """Starts no further calls, and returns whether the connections can be closed safely."""

    def disconnect(self) -> bool:
        """Closes all connections, and returns whether there were any."""


class Inheritable(Protocol):
    is_inherited: bool


# Hold this lock to open or close a channel. The thread that forks holds it throughout.
lock = threading.RLock()
participants: weakref.WeakSet[Participant] = weakref.WeakSet()
threads: weakref.WeakSet[Inheritable] = weakref.WeakSet()
# Another library's channel keeps gRPC running. Long waits are useless then, and cost leases.
_did_grpc_stop = True


def _has_grpc_stopped() -> bool:
    try:
        names = [pathlib.Path(path).read_text() for path in glob.glob("/proc/self/task/*/comm")]
    except OSError:
        return False  # A thread has just ended.
    if not names:
        time.sleep(0.2)  # This system does not list threads.
    return not any(name.startswith(_GRPC_THREADS) for name in names)


def _wait_until(condition: Callable[[], bool], limit_s: float = _WAIT_S_MAX) -> bool:
    deadline = time.monotonic() + limit_s
    while not (is_met := condition()) and time.monotonic() < deadline:
        time.sleep(0.002)
    return is_met


def _disconnect_all() -> None:
    global _did_grpc_stop
    lock.acquire()
    everyone = list(participants)
    _wait_until(lambda: all([each.drain() for each in everyone]))
    if any([each.disconnect() for each in everyone]):
        limit_s = _WAIT_S_MAX if _did_grpc_stop else _BRIEF_WAIT_S
        _did_grpc_stop = _wait_until(_has_grpc_stopped, limit_s)


def _after_fork_in_child() -> None:
    for thread in threads:
        thread.is_inherited = True
    participants.clear()
    lock.release()


def _register(before: Callable[[], object], after_in_child: Callable[[], object]) -> None:
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(
            before=before, after_in_parent=lock.release, after_in_child=after_in_child
        )


@functools.cache
def note_first_channel() -> None:
    """Registers the hook that closes the connections.

    With GRPC_ENABLE_FORK_SUPPORT, gRPC's first channel registers a hook that suspends the threads
    which the closing needs. Hooks run in reverse order, so this one must be registered later.
    """
    _register(_disconnect_all, lock.release)


_register(lock.acquire, _after_fork_in_child)
