"""Lets the same coroutines serve the blocking client and the asyncio client.

Shared code waits only through a `Waiter`. The blocking waiter blocks its thread and never suspends
the coroutine, so `run_blocking` can run that coroutine without an event loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import random
import threading
from collections.abc import Coroutine
from typing import Any, Callable, Generic, TypeVar

T = TypeVar("T")


class Signal:
    """A flag that any thread may set, and for which threads and tasks can wait."""

    __slots__ = ("is_set", "listeners")

    def __init__(self) -> None:
        self.is_set = False
        self.listeners: list[Callable[[], object]] = []

    def set(self) -> None:
        self.is_set = True
        for listener in self.listeners.copy():
            listener()


class Waiter:
    """Waits in the manner of one of the two clients."""

    def __init__(self, blocks: bool) -> None:
        self.blocks = blocks

    async def wait(self, signal: Signal, timeout_s: float | None = None) -> bool:
        """Returns whether the signal was set in time."""
        if not signal.is_set:
            if self.blocks:
                _block(signal, timeout_s)
            else:
                await _suspend(signal, timeout_s)
        return signal.is_set

    async def sleep(self, seconds: float) -> None:
        await self.wait(Signal(), seconds)


BLOCKING = Waiter(blocks=True)
ASYNCIO = Waiter(blocks=False)


def _block(signal: Signal, timeout_s: float | None) -> None:
    event = threading.Event()
    signal.listeners.append(event.set)
    try:
        if not signal.is_set:
            event.wait(timeout_s)
    finally:
        signal.listeners.remove(event.set)


async def _suspend(signal: Signal, timeout_s: float | None) -> None:
    loop = asyncio.get_running_loop()
    future: asyncio.Future[None] = loop.create_future()

    def resume() -> None:
        if not future.done():
            future.set_result(None)

    def listener() -> None:
        with contextlib.suppress(RuntimeError):  # The application may have closed its loop.
            loop.call_soon_threadsafe(resume)

    timer = None if timeout_s is None else loop.call_later(timeout_s, resume)
    signal.listeners.append(listener)
    try:
        if not signal.is_set:
            await future
    finally:
        signal.listeners.remove(listener)
        if timer is not None:
            timer.cancel()


def run_blocking(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that waits only through `BLOCKING`."""
    try:
        coroutine.send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    raise AssertionError("a coroutine of the blocking client has suspended")


def backoff_s(failures: int) -> float:
    """Returns the pause before a retry: it doubles from 20 ms to a second, and has jitter."""
    return min(1.0, 0.02 * (1 << min(failures, 6))) * random.uniform(0.5, 1)


class SharedTask(Generic[T]):
    """Runs a coroutine once for all the tasks of a loop that need it at the same time."""

    def __init__(self, function: Callable[[], Coroutine[Any, Any, T]]) -> None:
        self._function = function
        self._task: asyncio.Task[T] | None = None

    def start(self) -> asyncio.Task[T]:
        if self._task is None or self._task.done():
            self._task = asyncio.ensure_future(self._function())
            # If nobody waits any more, asyncio must not log the error as forgotten.
            self._task.add_done_callback(lambda task: task.cancelled() or task.exception())
        return self._task

    async def join(self) -> T:
        return await asyncio.shield(self.start())
