"""Lets a client work after gevent has turned the threads of the process into greenlets.

gRPC then waits for its events on gevent's pool of real threads, and the client makes no call that
blocks inside gRPC. The event loop of each client runs in a greenlet of its own.
"""

from __future__ import annotations

import asyncio
import functools
import importlib
import os
import selectors
import sys
import threading
import weakref
from typing import Any, cast

from .._errors import UnsupportedError

# Each connection with a running call takes one thread of the pool, which has ten by default.
_POOL_THREADS = 200


def are_active() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


def prepare() -> bool:
    """Returns whether the threads are greenlets. Call it before a client's first use of gRPC."""
    patcher = sys.modules.get("eventlet.patcher")
    if patcher is not None and patcher.is_monkey_patched("thread"):
        raise UnsupportedError("gRPC does not work under eventlet: use gevent, threads or asyncio")
    if not are_active():
        return False
    _prepare_grpc()
    pool = sys.modules["gevent"].get_hub().threadpool
    pool.maxsize = max(pool.maxsize, _POOL_THREADS)
    return True


@functools.cache
def _prepare_grpc() -> None:
    importlib.import_module("grpc.experimental.gevent").init_gevent()


def make_selector() -> selectors.BaseSelector:
    """Unlike a thread, a greenlet survives a fork. This selector stops its event loop in the child,
    which would otherwise read the parent's wake-ups."""
    selector: Any = selectors.DefaultSelector()
    select, process = selector.select, os.getpid()

    def select_in_parent(timeout: float | None = None) -> Any:
        ready = select(timeout)
        if os.getpid() != process:
            threading.Event().wait()
        return ready

    selector.select = select_in_parent
    return cast(selectors.BaseSelector, selector)


class _RunningLoops:
    """asyncio knows one running loop for each real thread. This shows a client's loop only to its
    own greenlet, or the application's code and a second client would take it for theirs."""

    def __init__(self) -> None:
        self._greenlet: Any = sys.modules["greenlet"]
        self._loops: weakref.WeakKeyDictionary[Any, Any] = weakref.WeakKeyDictionary()
        self._loop_of_others: Any = None
        self._other_trace = self._greenlet.settrace(self._on_switch)

    def add_current(self) -> None:
        self._loops[self._greenlet.getcurrent()] = None
        self._loop_of_others = self._replace(None)

    def _on_switch(self, event: str, greenlets: tuple[Any, Any]) -> None:
        origin, target = greenlets
        if origin in self._loops:
            self._loops[origin] = self._replace(self._loop_of_others)
        if target in self._loops:
            self._loop_of_others = self._replace(self._loops[target])
        if self._other_trace is not None:
            self._other_trace(event, greenlets)

    @staticmethod
    def _replace(loop: Any) -> Any:
        before = asyncio._get_running_loop()
        asyncio._set_running_loop(loop)
        return before


_running_loops = functools.cache(_RunningLoops)


def isolate_event_loop() -> None:
    """Call it in a greenlet before that runs an event loop."""
    _running_loops().add_current()
