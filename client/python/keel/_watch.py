"""Watches as iterators."""

from __future__ import annotations

import copy
import time
import weakref
from collections.abc import AsyncIterator, Generator, Iterator
from typing import Any, Callable, Generic, TypeVar

from . import _proto as pb
from ._codec import check_value_type
from ._core.home_cluster import HomeCluster
from ._core.methods import RANGE
from ._core.waiting import run_blocking
from ._core.watches import Subscription
from ._entries import Entry, Event
from ._errors import ClosedError, UnavailableError
from ._keys import Key, Range, check_integer, to_bounds
from ._settings import Duration, to_wait
from ._store import Store

T = TypeVar("T")


class Watcher(Generic[T]):
    """The part of a watch that both clients share."""

    def __init__(
        self, store: Store, keys: Key | Range, type: type[T], start: int = 0, previous: bool = False
    ) -> None:
        check_value_type(type)
        self._store, self._type = store, type
        self._begin, end = to_bounds(keys)
        self._engine = engine = store.engine
        engine.check_thread()
        self._subscription = Subscription(
            self._begin, end, check_integer(start, "start", 0), previous
        )
        self._is_added = self._is_closed = False
        self._remove: Callable[[], object] = lambda: None

    async def _add(self) -> None:
        """Starts the watch in the background."""
        subscription, engine = self._subscription, self._engine
        if not subscription.next_revision:
            # The member that serves the watch may lag, and would begin with changes of the past.
            request = pb.RangeRequest(key=self._begin, count_only=True)
            header = (await self._store.call(RANGE, request)).header
            if not subscription.next_revision:
                subscription.next_revision = header.revision + 1
                subscription.home = HomeCluster(header.cluster_id)
        if not self._is_added and not self._is_closed:
            self._is_added = True
            # A program that leaves its loop and forgets the watch must not keep it running.
            closed = ClosedError("the watch is closed")
            self._remove = weakref.finalize(
                self, engine.post, engine.watches.remove, subscription, closed
            )
            if not engine.post(engine.watches.add, subscription):
                raise engine.closed_error()

    async def _open(self) -> None:
        """Starts the watch, and waits until a member has accepted it."""
        subscription, timeout_s = self._subscription, self._store.settings.timeout_s
        try:
            await self._add()
            if not await self._store.waiter.wait(subscription.created, timeout_s):
                failure = self._engine.cluster.last_failure
                cause = (
                    f"the last failure was at {failure}" if failure else "does a proxy buffer it?"
                )
                raise UnavailableError(
                    f"no member has accepted the watch within {timeout_s:g} s; {cause}"
                )
            if subscription.error is not None and not subscription.was_accepted:
                raise copy.copy(subscription.error)
        except BaseException:
            self._close()
            raise

    async def _poll(self, timeout_s: float | None) -> Event[T] | None:
        """Returns the next event, or None after the timeout or when the watch was closed."""
        subscription, engine = self._subscription, self._engine
        if engine.thread.is_inherited:
            raise engine.closed_error()
        if not self._is_added and not self._is_closed:
            await self._add()
        deadline = None if timeout_s is None else time.monotonic() + timeout_s
        while True:
            subscription.changed.is_set = False
            error = subscription.error  # All events arrive before the error.
            if self._is_closed:
                return None
            if (event := subscription.take()) is not None:
                previous = Entry(event.prev_kv, self._type) if event.HasField("prev_kv") else None
                return Event(
                    "delete" if event.type else "put", Entry(event.kv, self._type), previous
                )
            if error is not None:
                raise copy.copy(error)
            if subscription.is_paused:
                engine.post(engine.watches.resume, subscription)
            left_s = None if deadline is None else max(0, deadline - time.monotonic())
            if not await self._store.waiter.wait(subscription.changed, left_s):
                return None

    def _close(self) -> None:
        self._is_closed = True
        self._remove()

    async def _poll_if_open(self, timeout: Duration | None) -> Event[T] | None:
        event = await self._poll(to_wait(timeout))
        if event is None and self._is_closed:
            raise ClosedError("the watch is closed")
        return event


class Watch(Watcher[T], Iterator[Event[T]]):
    """An iterator over all changes of some keys, each once and in order, whatever members fail.

    It raises `CompactedError` if the cluster no longer has the next revision, and
    `ClusterChangedError` after a restore. It is also a context manager, which closes the watch.
    """

    def __next__(self) -> Event[T]:
        event = run_blocking(self._poll(None))
        if event is None:
            raise StopIteration
        return event

    def poll(self, timeout: Duration = 0) -> Event[T] | None:
        """Returns the next event, or None if there is none within the timeout."""
        return run_blocking(self._poll_if_open(timeout))

    def close(self) -> None:
        """Ends the watch, and also a loop over it in another thread."""
        self._close()

    def __enter__(self) -> Watch[T]:
        return self

    def __exit__(self, *exception: object) -> None:
        self._close()


class AsyncWatch(Watcher[T], AsyncIterator[Event[T]]):
    """The `Watch` of an `AsyncClient`. It begins with `await`, `async with` or `async for`."""

    async def __anext__(self) -> Event[T]:
        event = await self._poll(None)
        if event is None:
            raise StopAsyncIteration
        return event

    async def poll(self, timeout: Duration = 0) -> Event[T] | None:
        """Returns the next event, or None if there is none within the timeout."""
        return await self._poll_if_open(timeout)

    async def aclose(self) -> None:
        """Ends the watch, and also a loop over it in another task."""
        self._close()

    def __await__(self) -> Generator[Any, None, AsyncWatch[T]]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> AsyncWatch[T]:
        await self._open()
        return self

    async def __aexit__(self, *exception: object) -> None:
        self._close()
