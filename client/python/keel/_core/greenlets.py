"""Lets a client's event loop run after gevent has turned the threads of the process into greenlets.

Calls need nothing of this, because gevent makes their sockets wait by itself.
"""

from __future__ import annotations

import asyncio
import functools
import os
import selectors
import sys
import threading
import weakref
from typing import Any, cast

from .._errors import UnsupportedError


def are_active() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


def prepare() -> bool:
    """Returns whether the threads are greenlets."""
    patcher = sys.modules.get("eventlet.patcher")
    if patcher is not None and patcher.is_monkey_patched("thread"):
        raise UnsupportedError("watches and leases do not work under eventlet: use gevent")
    return are_active()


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
