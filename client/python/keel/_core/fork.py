"""Makes `fork` safe.

gRPC's threads do not survive a fork, and a child shares its parent's sockets. So all connections
are closed before a fork, which lets gRPC shut down. Both processes then connect again when they
need to. The parent's calls and watches continue as after any broken connection.

A program in C, such as uWSGI, forks without Python's hooks. So each call also checks the process
id, and under uWSGI the hooks of the C library close the connections.
"""

from __future__ import annotations

import contextlib
import functools
import glob
import logging
import os
import pathlib
import sys
import threading
import time
import weakref
from typing import Any, Callable, Protocol

_WAIT_S_MAX = 2.0
_BRIEF_WAIT_S = 0.05
_QUIET_WAIT_S_MAX = 5.0
# Linux shows the first 15 characters of a thread's name.
_GRPC_THREADS = ("grpc", "event_engine", "lifeguard", "timer_manager", "default-ex", "resolver-ex")


class Participant(Protocol):
    def drain(self) -> bool:
        """Starts no further calls, and returns whether the connections can be closed safely."""

    def disconnect(self) -> bool:
        """Closes all connections, and returns whether there were any."""


class Loop(Protocol):
    def post(self, function: Callable[..., object], *arguments: object) -> bool: ...


# Hold this lock to open or close a channel. The thread that forks holds it throughout.
lock = threading.RLock()
participants: weakref.WeakSet[Participant] = weakref.WeakSet()
loops: weakref.WeakSet[Loop] = weakref.WeakSet()
child_hooks: list[Callable[[], object]] = []
_process = os.getpid()
_locks = {_process: lock}
# Another library's channel keeps gRPC running. Long waits are useless then, and cost leases.
_did_grpc_stop = True
_c_hooks: list[object] = []  # The C library calls these for the life of the process.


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
    _acquire()
    everyone = list(participants)
    _wait_until(lambda: all([each.drain() for each in everyone]))
    if any([each.disconnect() for each in everyone]):
        limit_s = _WAIT_S_MAX if _did_grpc_stop else _BRIEF_WAIT_S
        _did_grpc_stop = _wait_until(_has_grpc_stopped, limit_s)


def check_process() -> int:
    """Returns the process id. The first call in a child drops what belongs to the parent."""
    global lock, _process
    process = os.getpid()
    if process != _process:
        # A thread that the child lacks may hold the parent's lock.
        lock = _locks.setdefault(process, threading.RLock())
        with lock:
            if process != _process:
                _locks.pop(_process, None)
                _process = process
                participants.clear()
                for hook in child_hooks:
                    hook()
    return process


def _acquire() -> None:
    check_process()
    lock.acquire()


def _register(before: Callable[[], object]) -> None:
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(
            before=before, after_in_parent=lambda: lock.release(), after_in_child=check_process
        )


def _pause_loops(resumed: threading.Event) -> None:
    paused = threading.Semaphore(0)

    def pause() -> None:
        paused.release()
        resumed.wait()

    for loop in list(loops):
        if loop.post(pause):
            paused.acquire(timeout=_WAIT_S_MAX)


def _describe_other_threads() -> list[str]:
    own = str(threading.get_native_id())
    tasks = [each for each in pathlib.Path("/proc/self/task").glob("*") if each.name != own]
    lines = (line for each in tasks for line in (each / "status").read_text().splitlines())
    return [line for line in lines if line.startswith("State:") or "ctxt_switches" in line]


def _are_other_threads_asleep() -> bool:
    """A thread that wants the GIL would wake up while this one sleeps."""
    try:
        before = _describe_other_threads()
        time.sleep(0.01)
        if before != _describe_other_threads():
            return False
    except OSError:
        return False  # A thread has just ended.
    return all("sleeping" in line for line in before if line.startswith("State:"))


def _register_with_uwsgi(uwsgi: Any) -> None:
    import ctypes  # Some builds of Python lack it.

    undo = contextlib.ExitStack()

    def before() -> None:
        # If Python code forks, it runs Python's hooks or another program. Some options of uWSGI
        # run those hooks too, and then this thread has the lock.
        if sys._getframe().f_back or lock._is_owned():  # type: ignore[attr-defined]
            return
        # A worker would hang if another thread had the GIL during the fork, or waited for it.
        resumed = threading.Event()
        undo.callback(resumed.set)
        _pause_loops(resumed)
        undo.callback(lambda: lock.release())
        _disconnect_all()
        # The threads of watches and callbacks outlive their connections for a moment.
        _wait_until(_are_other_threads_asleep, _QUIET_WAIT_S_MAX)

    def after_in_parent() -> None:
        if not sys._getframe().f_back:
            undo.close()

    child_hooks.append(undo.pop_all)
    _c_hooks.extend(map(ctypes.CFUNCTYPE(None), (before, after_in_parent)))
    libc = ctypes.CDLL(None)
    if hasattr(libc, "__register_atfork"):  # glibc links pthread_atfork statically.
        libc.__register_atfork(*_c_hooks, None, None)
    else:
        libc.pthread_atfork(*_c_hooks, None)
    # This keeps the configs of a worker current before its first request.
    other_hook = getattr(uwsgi, "post_fork_hook", lambda: None)
    uwsgi.post_fork_hook = lambda: (check_process(), other_hook())


@functools.cache
def note_first_channel() -> None:
    """Registers the hook that closes the connections.

    With GRPC_ENABLE_FORK_SUPPORT, gRPC's first channel registers a hook that suspends the threads
    which the closing needs. Hooks run in reverse order, so this one must be registered later.
    """
    _register(_disconnect_all)
    uwsgi: Any = sys.modules.get("uwsgi")
    if not getattr(uwsgi, "has_threads", True):
        logging.getLogger("keel").warning(
            "leases, watches and configs stand still between requests: give uWSGI --enable-threads"
        )
    if hasattr(uwsgi, "worker_id") and uwsgi.worker_id() == 0:
        _register_with_uwsgi(uwsgi)


_register(_acquire)
