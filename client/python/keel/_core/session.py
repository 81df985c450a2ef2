"""Numbers the writes, so that the cluster executes each one once however often it is sent."""

from __future__ import annotations

import asyncio
import collections
import threading

from .waiting import ASYNCIO, Signal

# The cluster keeps 1,024 replies for a session. Writes beyond this window wait.
_WINDOW = 1000


class Session:
    """One session of the cluster. Any thread may take, describe and release a sequence."""

    def __init__(self, number: int) -> None:
        self._header = ("keel-session", str(number))
        self._lock = threading.Lock()
        self._last = 0
        self._acknowledged = 0  # all writes up to this one have ended
        # The key is the write itself, because an interrupt may keep it from learning its sequence.
        self._running: collections.OrderedDict[object, int] = collections.OrderedDict()
        self._waiting: collections.deque[asyncio.Future[None]] = collections.deque()
        self._is_oldest: dict[int, Signal] = {}  # for each sequence that waits for this

    def take(self, write: object, has_waited: bool = False) -> int:
        """Returns the next sequence, or 0 if the write must wait for room."""
        with self._lock:
            if self._last - self._acknowledged >= _WINDOW or (self._waiting and not has_waited):
                return 0
            self._running[write] = self._last + 1
            self._last += 1
            return self._last

    def release(self, write: object) -> None:
        """Ends a write, whatever its outcome. The cluster then refuses late copies of it."""
        with self._lock:
            self._running.pop(write, None)
            self._acknowledged = next(iter(self._running.values()), self._last + 1) - 1
        if is_oldest := self._is_oldest.get(self._acknowledged + 1):
            is_oldest.set()

    def describe(self, sequence: int, nonce: int) -> tuple[tuple[str, str], ...]:
        """Returns the metadata of a write."""
        return (
            self._header,
            ("keel-sequence", str(sequence)),
            ("keel-nonce", str(nonce)),
            ("keel-acknowledged", str(self._acknowledged)),
        )

    async def wait_until_oldest(self, sequence: int) -> None:
        is_oldest = self._is_oldest[sequence] = Signal()
        try:
            if sequence > self._acknowledged + 1:
                await ASYNCIO.wait(is_oldest)
        finally:
            del self._is_oldest[sequence]

    async def wait_for_room(self) -> None:
        future = asyncio.get_running_loop().create_future()
        self._waiting.append(future)
        await future

    def wake(self, everyone: bool = False) -> None:
        """Resumes as many waiting writes as there is room for."""
        room = _WINDOW - (self._last - self._acknowledged)
        while self._waiting and (everyone or room > 0):
            future = self._waiting.popleft()
            if not future.done():
                future.set_result(None)
                room -= 1
