"""Runs the client's own work, such as a login or a probe, without a thread.

A chore is a coroutine that waits only in `pause`. Each caller adopts the chores that nobody has
while it waits for its own sockets, and puts them back when it wakes. So a chore outlives the call
that has started it, and stands still while nobody calls.
"""

from __future__ import annotations

import collections
import contextlib
import logging
import math
import time
import types
from collections.abc import Awaitable, Coroutine, Generator, Hashable, Sequence
from typing import Any, Callable

from .hedging import DELAY_S_MIN
from .transport import Exchange
from .waiting import Waiter

_log = logging.getLogger("keel")

TICK_S = DELAY_S_MIN / 2
# No wait is longer, so that each caller notices a silent member or the end of the client.
WAIT_S_MAX = 0.4
# A chore is replaced if its caller keeps it for this time, as when that caller's event loop stops.
_LOST_S = 2.0


@types.coroutine
def pause(exchanges: Sequence[Exchange], timeout_s: float) -> Generator[Any, float, float]:
    """Waits until an exchange has ended. Returns how long the chore has stood still meanwhile."""
    return (yield exchanges, time.monotonic() + timeout_s)


class Chore:
    def __init__(self, coroutine: Coroutine[Any, Any, None]) -> None:
        self.is_done = False
        self.error: Exception | None = None
        self.exchanges: Sequence[Exchange] = ()
        self.until = 0.0
        self.adopted_at = self.parked_at = time.monotonic()
        self.idle_s = 0.0
        self.coroutine = coroutine

    def resume(self, value: float | None) -> None:
        try:
            self.idle_s = 0.0
            self.exchanges, self.until = self.coroutine.send(value)
        except BaseException as error:
            self.is_done, self.exchanges = True, ()
            if not isinstance(error, Exception):
                raise
            if not isinstance(error, StopIteration):
                _log.debug("%s has failed: %s", self.coroutine, error)
                self.error = error

    def advance(self, now: float) -> None:
        if not self.is_done and (now >= self.until or any(x.is_done for x in self.exchanges)):
            self.resume(self.idle_s)


class Chores:
    def __init__(self, tick: Callable[[float], float]) -> None:
        """`tick` starts the chores that are due, and returns the time at which it has more."""
        self._tick = tick
        self._ticks_again_at = self._due_at = -math.inf
        self._newest: dict[Hashable, Chore] = {}
        self._parked: collections.deque[Chore] = collections.deque()

    def find(self, name: Hashable) -> Chore | None:
        """Returns the chore if it is running."""
        chore = self._newest.get(name)
        if chore is None or chore.is_done or time.monotonic() > chore.adopted_at + _LOST_S:
            return None
        return chore

    def start(self, name: Hashable, work: Callable[..., Any], *arguments: object) -> Chore:
        """Starts the chore, unless it is running."""
        if (chore := self.find(name)) is None:
            chore = self._newest[name] = Chore(work(*arguments))
            self.add(chore)
        return chore

    def add(self, chore: Chore) -> None:
        chore.resume(None)
        self._park([chore])

    def close(self) -> None:
        for chore in self._adopt(time.monotonic()):
            chore.coroutine.close()

    def wait(
        self, waiter: Waiter | None, exchanges: Sequence[Exchange], timeout_s: float
    ) -> Awaitable[object]:
        """Waits for the exchanges, and may return early. A chore passes no waiter."""
        if waiter is None:
            return pause(exchanges, min(timeout_s, WAIT_S_MAX))
        now = time.monotonic()
        if now < self._ticks_again_at and not self._parked:
            return waiter.poll(exchanges, min(timeout_s, WAIT_S_MAX, self._due_at - now))
        return self._wait_with_chores(waiter, exchanges, min(timeout_s, WAIT_S_MAX), now)

    async def _wait_with_chores(
        self, waiter: Waiter, exchanges: Sequence[Exchange], timeout_s: float, now: float
    ) -> None:
        chores = self._adopt(now)
        try:
            if now >= self._ticks_again_at:
                self._ticks_again_at = self._due_at = now + TICK_S
                # Replies may have been waiting in their sockets, and must not count as late.
                for chore in chores:
                    for exchange in chore.exchanges:
                        exchange.step()
                    chore.advance(now)
                self._due_at = max(self._due_at, self._tick(now))
                chores += self._adopt(now)
            until = min([self._due_at, *(each.until for each in chores if not each.is_done)])
            others = [exchange for chore in chores for exchange in chore.exchanges]
            await waiter.poll([*exchanges, *others], min(timeout_s, until - now))
            now = time.monotonic()
            for chore in chores:
                chore.advance(now)
        finally:
            self._park(chores)

    def _adopt(self, now: float) -> list[Chore]:
        chores = []
        with contextlib.suppress(IndexError):
            while self._parked:
                chores.append(chore := self._parked.popleft())
                chore.adopted_at = now
                chore.idle_s += max(0, now - chore.parked_at)
        return chores

    def _park(self, chores: list[Chore]) -> None:
        now = time.monotonic()
        for chore in chores:
            if not chore.is_done:
                chore.adopted_at, chore.parked_at = math.inf, now
                self._parked.append(chore)
