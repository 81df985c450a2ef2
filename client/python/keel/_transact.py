"""Runs a function as one transaction, and again after each conflict."""

from __future__ import annotations

import random
import time
from collections.abc import Awaitable
from typing import Any, Callable, TypeVar, cast, overload

from ._codec import check_value_type, decode
from ._core.waiting import run_blocking
from ._entries import Entry
from ._errors import ConflictError, UnavailableError
from ._keys import Key, Range, check_integer, encode_key, narrow, prefix, to_bytes
from ._number import Number, fill_in
from ._operations import LeaseOrId, make_add, make_put
from ._settings import Duration
from ._store import Store
from ._workspace import Addition, Change, Workspace

T = TypeVar("T")

# The pause after a conflict is random. Its limit doubles each time, from 1 ms to 128 ms.
_PAUSE_DOUBLINGS_MAX = 7


async def transact(
    store: Store, function: Callable[[Workspace], Awaitable[T]], timeout: Duration | None
) -> T:
    timeout_s = store.timeout_s(timeout)
    deadline = time.monotonic() + timeout_s
    conflicts = 0
    while True:
        workspace = Workspace(store, timeout_s, deadline)
        try:
            result = await function(workspace)
            numbers = workspace.numbers_with_placeholders()
            fill_in(result, numbers)  # If this fails, it must do so before the commit.
            if not workspace.has_conflict and await workspace.commit():
                return cast(T, fill_in(result, numbers))
        except Exception as error:
            if conflicts and isinstance(error, UnavailableError) and time.monotonic() >= deadline:
                raise _conflict_error(timeout_s, conflicts) from error
            if not workspace.has_conflict:
                raise
        finally:
            workspace.has_ended = True
        pause_s = random.uniform(0, 0.001 * (1 << min(conflicts, _PAUSE_DOUBLINGS_MAX)))
        conflicts += 1
        if time.monotonic() + pause_s >= deadline:
            raise _conflict_error(timeout_s, conflicts)
        await store.waiter.sleep(pause_s)


def _conflict_error(timeout_s: float, conflicts: int) -> ConflictError:
    return ConflictError(
        f"the transaction did not finish within {timeout_s:g} s, after {conflicts} "
        "conflicts with other clients: read fewer keys, or use add() for counters"
    )


class _Transaction:
    def __init__(self, workspace: Workspace) -> None:
        self._workspace = workspace

    def put(
        self,
        key: Key,
        value: object,
        *,
        ttl: Duration | None = None,
        lease: LeaseOrId | None = None,
        keep_ttl: bool = True,
        create_only: bool = False,
    ) -> None:
        """Writes a key at the commit.

        Without `ttl` or `lease`, the key keeps the one that it has, unless `keep_ttl` is false.
        With `create_only`, an existing key makes `transact` raise `AlreadyExistsError`.
        """
        put = make_put(key, value, ttl, lease)
        keeps_expiry = keep_ttl and ttl is None and lease is None
        change = Change(put.key, put.value, put.ttl_ms, put.lease, keeps_expiry, create_only)
        self._workspace.write(change)

    def delete(self, key: Key) -> None:
        """Deletes a key at the commit."""
        self._workspace.write(Change(encode_key(key), None))

    def add(
        self, key: Key, delta: int = 1, *, min: int | None = None, max: int | None = None
    ) -> Number:
        """Adds to a counter at the commit. This does not read it, so it causes no conflict.

        If the sum is outside the bounds, `transact` raises `CounterOutOfRangeError`.
        """
        addition = Addition(make_add(key, delta, min, max), Number())
        self._workspace.write(addition)
        return addition.number

    async def _get(self, key: Key, type: type[T]) -> T | None:
        check_value_type(type)
        encoded = encode_key(key)
        data = await self._workspace.get(encoded)
        return None if data is None else decode(encoded, data, type)

    async def _scan(
        self, keys: Key | Range, type: type[T], reverse: bool, limit: int | None, after: Key | None
    ) -> list[Entry[T]]:
        workspace = self._workspace
        workspace.check_open()
        check_value_type(type)
        if limit is not None:
            check_integer(limit, "limit", 0)
        if not isinstance(keys, Range):
            keys = await workspace.resolve(to_bytes(keys))
        elif keys.end == prefix(keys.begin).end:
            # The end of a prefix may have a placeholder with a changed last letter.
            keys = prefix(await workspace.resolve(keys.begin))
        else:
            keys = Range(await workspace.resolve(keys.begin), await workspace.resolve(keys.end))
        if after is not None:
            after = await workspace.resolve(to_bytes(after))
        kvs = await workspace.scan(narrow(keys, after, reverse), reverse, limit)
        return [Entry(kv, type) for kv in kvs]


class Transaction(_Transaction):
    """The argument of the function in `Client.transact`. Its reads see its own writes."""

    @overload
    def get(self, key: Key) -> str | None: ...
    @overload
    def get(self, key: Key, type: type[T]) -> T | None: ...
    def get(self, key: Key, type: type[Any] = str) -> Any:
        """Returns the value, or None. A change of the key before the commit is a conflict."""
        return run_blocking(self._get(key, type))

    @overload
    def scan(
        self,
        prefix: Key | Range,
        *,
        reverse: bool = ...,
        limit: int | None = ...,
        after: Key | None = ...,
    ) -> list[Entry[str]]: ...
    @overload
    def scan(
        self,
        prefix: Key | Range,
        type: type[T],
        *,
        reverse: bool = ...,
        limit: int | None = ...,
        after: Key | None = ...,
    ) -> list[Entry[T]]: ...
    def scan(
        self,
        prefix: Key | Range,
        type: type[Any] = str,
        *,
        reverse: bool = False,
        limit: int | None = None,
        after: Key | None = None,
    ) -> list[Entry[Any]]:
        """Returns entries as `Client.scan` does. A put or delete among them is a conflict."""
        return run_blocking(self._scan(prefix, type, reverse, limit, after))


class AsyncTransaction(_Transaction):
    """The `Transaction` of an `AsyncClient`. Only its reads need `await`."""

    @overload
    async def get(self, key: Key) -> str | None: ...
    @overload
    async def get(self, key: Key, type: type[T]) -> T | None: ...
    async def get(self, key: Key, type: type[Any] = str) -> Any:
        """Returns the value, or None. A change of the key before the commit is a conflict."""
        return await self._get(key, type)

    @overload
    async def scan(
        self,
        prefix: Key | Range,
        *,
        reverse: bool = ...,
        limit: int | None = ...,
        after: Key | None = ...,
    ) -> list[Entry[str]]: ...
    @overload
    async def scan(
        self,
        prefix: Key | Range,
        type: type[T],
        *,
        reverse: bool = ...,
        limit: int | None = ...,
        after: Key | None = ...,
    ) -> list[Entry[T]]: ...
    async def scan(
        self,
        prefix: Key | Range,
        type: type[Any] = str,
        *,
        reverse: bool = False,
        limit: int | None = None,
        after: Key | None = None,
    ) -> list[Entry[Any]]:
        """Returns entries as `Client.scan` does. A put or delete among them is a conflict."""
        return await self._scan(prefix, type, reverse, limit, after)
