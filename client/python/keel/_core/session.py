"""Numbers the writes, so that each one is executed once, and limits the calls in flight."""

from __future__ import annotations

import collections
import threading
import weakref

from .waiting import Signal

# The cluster keeps 1,024 replies for a session. Writes beyond this window wait.
_WINDOW = 1000
# Each call in flight has a connection of its own. Further calls wait.
_CALLS_MAX = 100


class Session:
    """One session of the cluster. Any thread may take, describe and release a sequence."""

    def __init__(self, number: int) -> None:
        self._header = ("keel-session", str(number))
        self._lock = threading.RLock()
        self._last = 0
        self._acknowledged = 0  # all writes up to this one have ended
        # The key is the write itself, because an interrupt may keep it from learning its sequence.
        # It is weak, here and in Slots, because an interrupt may also keep it from calling release.
        # The containers of weakref would do the same, but they take several times as long.
        self._running: dict[weakref.ref[object], int] = {}

    def take(self, write: object) -> int:
        """Returns the next sequence, or 0 if the write must wait for room."""
        with self._lock:
            if self._last - self._acknowledged >= _WINDOW:
                return 0
            self._running[weakref.ref(write)] = self._last + 1
            self._last += 1
            return self._last

    def release(self, write: object) -> None:
        """Ends a write, whatever its outcome. The cluster then refuses late copies of it."""
        with self._lock:
            running = self._running
            running.pop(weakref.ref(write), None)
            while running and (oldest := next(iter(running)))() is None:
                running.pop(oldest, None)
            self._acknowledged = running[oldest] - 1 if running else self._last

    def is_oldest(self, sequence: int) -> bool:
        return sequence <= self._acknowledged + 1

    def describe(self, sequence: int, nonce: int) -> tuple[tuple[str, str], ...]:
        """Returns the metadata of a write."""
        return (
            self._header,
            ("keel-sequence", str(sequence)),
            ("keel-nonce", str(nonce)),
            ("keel-acknowledged", str(self._acknowledged)),
        )


class Slots:
    """Lets calls begin in the order of their arrival. Any thread may use it."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._holders: set[weakref.ref[object]] = set()
        self._waiting: collections.OrderedDict[object, Signal] = collections.OrderedDict()

    def take(self, call: object) -> Signal | None:
        """Returns the signal for which the call must wait, if all slots are taken."""
        with self._lock:
            if len(self._holders) >= _CALLS_MAX:
                return self._waiting.setdefault(call, Signal())
            self._holders.add(weakref.ref(call, self._holders.discard))
            return None

    def release(self, call: object) -> None:
        with self._lock:
            self._holders.discard(weakref.ref(call))
            self._waiting.pop(call, None)
            if self._waiting and len(self._holders) < _CALLS_MAX:
                successor, turn = self._waiting.popitem(last=False)
                self._holders.add(weakref.ref(successor, self._holders.discard))
                turn.set()
