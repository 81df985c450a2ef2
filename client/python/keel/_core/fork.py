"""Makes `fork` safe. A child closes the sockets that it inherits, and its clients start afresh.

uWSGI forks without Python's hooks, so each call also checks the process id. It also forks without
the GIL, and a worker hangs if another thread has that. So the process that loads the application
for uWSGI keeps no thread, and counts as another process than the worker that it may become.
"""

from __future__ import annotations

import logging
import os
import socket
import sys
import threading
import weakref
from typing import Any, Callable

_uwsgi: Any = sys.modules.get("uwsgi")
_is_loading = (
    hasattr(_uwsgi, "worker_id")
    and not (_uwsgi.worker_id() or _uwsgi.mule_id())
    and not getattr(_uwsgi, "i_am_the_spooler", bool)()
)
_loader = os.getpid() if _is_loading else 0

# No fork happens while a thread holds this lock.
lock = threading.RLock()
sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()
child_hooks: list[Callable[[], object]] = []
_process = -_loader or os.getpid()
_locks = {_process: lock}


def check_process() -> int:
    """Identifies the process. The first call in a child drops what belongs to the parent."""
    global lock, _process
    process = os.getpid()
    if process == _loader and not _uwsgi.worker_id():
        process = -process
    if process != _process:
        # A thread that the child lacks may hold the parent's lock.
        lock = _locks.setdefault(process, threading.RLock())
        with lock:
            if process != _process:
                _locks.pop(_process, None)
                _process = process
                for each in list(sockets):
                    each.close()
                for hook in child_hooks:
                    hook()
    return process


def is_loader() -> bool:
    """Whether uWSGI will fork its workers from this process."""
    return check_process() < 0


def run_aside(name: str, function: Callable[[], object]) -> None:
    if is_loader():
        function()
    else:
        # An executor's thread would keep the program from exiting while the function blocks.
        threading.Thread(target=function, name=name, daemon=True).start()


def warn_without_threads() -> None:
    if not getattr(_uwsgi, "has_threads", True):
        logging.getLogger("keel").warning(
            "leases, watches and configs stand still between requests: give uWSGI --enable-threads"
        )


if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=lambda: (check_process(), lock.acquire()),
        after_in_parent=lambda: lock.release(),
        after_in_child=check_process,
    )
if _loader:
    # This keeps the configs of a worker current before its first request.
    _other_hook = getattr(_uwsgi, "post_fork_hook", lambda: None)
    _uwsgi.post_fork_hook = lambda: (check_process(), _other_hook())
