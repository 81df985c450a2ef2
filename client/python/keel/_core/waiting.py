"""Lets the same coroutines serve the blocking client and the asyncio client.

Shared code waits only through a `Waiter`. The blocking waiter blocks its thread and never suspends
the coroutine, so `run_blocking` can run that coroutine without an event loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import random
import select
import threading
import time
from collections.abc import Coroutine, Sequence
from typing import Any, Callable, TypeVar

from .transport import Exchange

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

    async def poll(self, exchanges: Sequence[Exchange], timeout_s: float) -> None:
        """Waits until one of the exchanges can go on, and lets them do that."""
        timeout_s = max(timeout_s, 0)
        for each in exchanges:
            if each.is_done:
                exchanges, timeout_s = [other for other in exchanges if not other.is_done], 0
                break
        if self.blocks:
            _block_on_sockets(exchanges, timeout_s)
        else:
            await _suspend_on_sockets(exchanges, timeout_s)
        for each in exchanges:
            each.step()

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


def _block_on_sockets(exchanges: Sequence[Exchange], timeout_s: float) -> None:
    if not exchanges:
        time.sleep(timeout_s)
    elif hasattr(select, "poll"):
        poll = select.poll()
        for each in exchanges:
            poll.register(each.descriptor, select.POLLOUT if each.wants_to_write else select.POLLIN)
        poll.poll(1000 * timeout_s)
    else:
        readers = [each.descriptor for each in exchanges if not each.wants_to_write]
        writers = [each.descriptor for each in exchanges if each.wants_to_write]
        select.select(readers, writers, writers, timeout_s)


async def _suspend_on_sockets(exchanges: Sequence[Exchange], timeout_s: float) -> None:
    loop = asyncio.get_running_loop()
    future: asyncio.Future[None] = loop.create_future()

    def resume() -> None:
        if not future.done():
            future.set_result(None)

    timer, added = loop.call_later(timeout_s, resume), []
    try:
        for each in exchanges:
            (loop.add_writer if each.wants_to_write else loop.add_reader)(each.descriptor, resume)
            added.append(each)
        await future
    except NotImplementedError:  # The default loop of Windows cannot watch a socket.
        await asyncio.to_thread(_block_on_sockets, exchanges, timeout_s)
    finally:
        timer.cancel()
        for each in added:
            (loop.remove_writer if each.wants_to_write else loop.remove_reader)(each.descriptor)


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
