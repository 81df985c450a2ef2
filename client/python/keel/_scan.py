"""Reads a range page by page, all of it at one revision."""

from __future__ import annotations

import collections
from collections.abc import AsyncIterator, Iterator
from typing import Generic, TypeVar

from . import _proto as pb
from ._codec import check_value_type
from ._core.methods import SCAN
from ._core.waiting import run_blocking
from ._entries import Entry
from ._keys import Range, check_integer, narrow
from ._store import Store

T = TypeVar("T")

_DESCEND = 2


class _Scan(Generic[T]):
    def __init__(
        self,
        store: Store,
        keys: Range,
        type: type[T],
        reverse: bool,
        limit: int | None,
        page_size: int,
        revision: int,
    ) -> None:
        check_value_type(type)
        self._store, self._keys, self._type, self._reverse = store, keys, type, reverse
        self._left = None if limit is None else check_integer(limit, "limit", 0)
        self._page_size = check_integer(page_size, "page_size", 1)
        self._revision = check_integer(revision, "revision", 0)
        self._page: collections.deque[Entry[T]] = collections.deque()

    @property
    def revision(self) -> int:
        """The revision that the scan reads, or 0 before its first page. Watch from the next one."""
        return self._revision

    async def _fill(self) -> bool:
        """Reads the next page if necessary, and returns whether there is an entry."""
        if not self._page and self._left != 0:
            limit = min(self._page_size, self._left or self._page_size)
            request = pb.RangeRequest(
                key=self._keys.begin,
                range_end=self._keys.end,
                limit=limit,
                revision=self._revision,
                sort_order=_DESCEND if self._reverse else 0,
                skip_count=True,
            )
            reply = await self._store.call(SCAN, request)
            self._revision = self._revision or reply.header.revision
            self._page.extend(Entry(kv, self._type) for kv in reply.kvs)
            if not reply.more or not reply.kvs:
                self._left = 0
            else:
                self._keys = narrow(self._keys, reply.kvs[-1].key, self._reverse)
                self._left = self._left and self._left - len(reply.kvs)
        return bool(self._page)

    def _take_page(self) -> list[Entry[T]]:
        page, self._page = self._page, collections.deque()
        return list(page)


class Scan(_Scan[T], Iterator[Entry[T]]):
    """An iterator over the entries of a range. After an error it can continue where it was."""

    def __next__(self) -> Entry[T]:
        if run_blocking(self._fill()):
            return self._page.popleft()
        raise StopIteration

    def pages(self) -> Iterator[list[Entry[T]]]:
        """Yields the remaining entries page by page."""
        while run_blocking(self._fill()):
            yield self._take_page()


class AsyncScan(_Scan[T], AsyncIterator[Entry[T]]):
    """The `Scan` of an `AsyncClient`, for `async for`."""

    async def __anext__(self) -> Entry[T]:
        if await self._fill():
            return self._page.popleft()
        raise StopAsyncIteration

    async def pages(self) -> AsyncIterator[list[Entry[T]]]:
        """Yields the remaining entries page by page."""
        while await self._fill():
            yield self._take_page()
