"""Runs a function as one transaction, and again after each conflict."""

from __future__ import annotations

import inspect
import random
import time
from collections.abc import Awaitable, Iterable, Mapping, Sequence
from typing import Any, Callable, TypeVar, overload

from . import _proto as pb
from . import _steps as steps
from ._codec import check_value_type, decode
from ._core.waiting import run_blocking
from ._entries import Entry
from ._errors import ConflictError, InvalidArgumentError, UnavailableError
from ._keys import Key, Range, check_integer, encode_key, narrow
from ._number import Number, Reference
from ._operations import LeaseOrId, make_add, make_put
from ._settings import Duration
from ._store import Store
from ._tables import Fields, Id, Page, Query, Queue, RowRead, Table, Task, UpdatedRow
from ._workspace import Workspace

T = TypeVar("T")
A = TypeVar("A")
B = TypeVar("B")
C = TypeVar("C")
D = TypeVar("D")
E = TypeVar("E")
_Read = RowRead[Any]

# The pause after a conflict is random. Its limit doubles each time, from 1 ms to 128 ms.
_PAUSE_DOUBLINGS_MAX = 7


async def transact(
    store: Store,
    function: Callable[[Workspace], Awaitable[T]],
    timeout: Duration | None,
    is_task: bool = False,
) -> T:
    """A task may run for long, so its timeout limits each call, and the time after a conflict."""
    timeout_s = store.timeout_s(timeout)
    deadline = time.monotonic() + timeout_s
    conflicts = 0
    while True:
        workspace = Workspace(store, timeout_s, None if is_task else deadline)
        try:
            result = await function(workspace)
            if not workspace.has_conflict and await workspace.commit():
                return result
        except Exception as error:
            if conflicts and isinstance(error, UnavailableError) and time.monotonic() >= deadline:
                raise _conflict_error(timeout_s, conflicts) from error
            if not workspace.has_conflict:
                raise
        finally:
            workspace.has_ended = True
        pause_s = random.uniform(0, 0.001 * (1 << min(conflicts, _PAUSE_DOUBLINGS_MAX)))
        if is_task and not conflicts:
            deadline = time.monotonic() + timeout_s
        conflicts += 1
        if time.monotonic() + pause_s >= deadline:
            raise _conflict_error(timeout_s, conflicts)
        await store.waiter.sleep(pause_s)


def _conflict_error(timeout_s: float, conflicts: int) -> ConflictError:
    return ConflictError(
        f"the transaction did not finish within {timeout_s:g} s, after {conflicts} "
        "conflicts with other clients: read fewer keys, or use add() for counters"
    )


def refuse_coroutine(result: T) -> T:
    """Checks the result of a function that the blocking client has called."""
    if inspect.iscoroutine(result):
        result.close()
        raise InvalidArgumentError("the function is async: use keel.AsyncClient")
    if inspect.isgenerator(result):
        raise InvalidArgumentError("the function returns a generator, whose code would never run")
    return result


def _encode_keys(keys: Iterable[Key]) -> list[bytes]:
    if isinstance(keys, (str, bytes)):
        raise InvalidArgumentError(f"invalid keys {keys!r}: want a list of keys")
    return list(map(encode_key, keys))


async def _read(workspace: Workspace, keys: list[bytes], type: type[T]) -> list[T | None]:
    check_value_type(type)
    found = zip(keys, await workspace.read([steps.make_get(key) for key in keys]))
    return [decode(key, each.rows[0].value, type) if each.rows else None for key, each in found]


async def get_many(
    store: Store, keys: Iterable[Key], type: type[T], timeout: Duration | None
) -> list[T | None]:
    encoded = _encode_keys(keys)
    return await transact(store, lambda workspace: _read(workspace, encoded, type), timeout)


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
        put.ignore_lease = keep_ttl and ttl is None and lease is None
        put.create_only = create_only
        self._workspace.write(steps.Step(pb.RequestOp(request_put=put), put.key))

    def delete(self, key: Key) -> None:
        """Deletes a key at the commit."""
        self._workspace.write(steps.make_delete(encode_key(key)))

    def add(
        self, key: Key, delta: int = 1, *, min: int | None = None, max: int | None = None
    ) -> Number:
        """Adds to a counter at the commit. This does not read it, so it causes no conflict.

        If the sum is outside the bounds, `transact` raises `CounterOutOfRangeError`.
        """
        add, number = make_add(key, delta, min, max), Number()
        self._workspace.write(
            steps.Step(pb.RequestOp(request_add=add), add.key, (), number._receive)
        )
        return number

    def insert(
        self,
        table: Table[T],
        row: T | dict[str, Any],
        *,
        id: Id | None = None,
        ttl: Duration | None = None,
    ) -> Reference:
        """Inserts a row at the commit, as `Client.insert` does. Returns its future number."""
        step = steps.make_insert(table, row, id, ttl)
        reference = Reference(len(self._workspace.references), step.operation.request_insert.id)
        self._workspace.write(step._replace(on_commit=reference._receive))
        self._workspace.references.append(reference)
        return reference

    def update(
        self,
        table: Table[T],
        id: Id,
        *,
        expect: Fields | None = None,
        set: Fields | None = None,
        remove: Sequence[str] = (),
        add: Mapping[str, int] | None = None,
        min: Mapping[str, int] | None = None,
        max: Mapping[str, int] | None = None,
        returns_row: bool = False,
    ) -> UpdatedRow[T]:
        """Updates a row at the commit. This does not read it, so it causes no conflict.

        `transact` raises the errors that `Client.update` has, unless a later read does so first.
        """
        row, step = steps.make_update(table, id, expect, set, remove, add, min, max, returns_row)
        self._workspace.write(step)
        return row

    def delete_row(self, table: Table[Any], id: Id) -> None:
        """Deletes a row at the commit."""
        self._workspace.write(steps.make_delete_row(table, id))

    def enqueue(
        self, queue: Queue[T], body: T | dict[str, Any], *, delay: Duration | None = None
    ) -> None:
        """Adds a task at the commit, which is due then or after `delay`."""
        self._workspace.write(steps.make_enqueue(queue, body, delay))

    def extend(self, task: Task[Any], duration: Duration = 30) -> None:
        """Extends a claim at the commit. If it has ended, `transact` raises `ClaimLostError`."""
        self._workspace.write(steps.make_settle(task, steps.EXTEND, duration))

    def finish(self, task: Task[Any]) -> None:
        """Deletes a task at the commit, or writes nothing if its claim has ended."""
        self._workspace.write(steps.make_settle(task, steps.FINISH))

    def fail(self, task: Task[Any], error: object) -> None:
        """Fails a task at the commit, or writes nothing if its claim has ended."""
        self._workspace.write(steps.make_settle(task, steps.FAIL, error=error))

    async def _get(self, key: Key, type: type[T]) -> T | None:
        return (await _read(self._workspace, [encode_key(key)], type))[0]

    async def _scan(
        self, keys: Key | Range, type: type[T], reverse: bool, limit: int | None, after: Key | None
    ) -> list[Entry[T]]:
        check_value_type(type)
        if limit is not None and not check_integer(limit, "limit", 0):
            return []
        step = steps.make_scan(narrow(keys, after, reverse), reverse, limit or 0)
        (result,) = await self._workspace.read([step])
        return [Entry(kv, type) for kv in result.rows]


class Transaction(_Transaction):
    """The argument of the function in `Client.transact`.

    Its reads see all its earlier writes. If the cluster refuses one of those, a read raises that.
    After a read has failed, `transact` raises its error, even if the function catches it.
    """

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

    @overload
    def get_many(self, keys: Iterable[Key]) -> list[str | None]: ...
    @overload
    def get_many(self, keys: Iterable[Key], type: type[T]) -> list[T | None]: ...
    def get_many(self, keys: Iterable[Key], type: type[Any] = str) -> list[Any]:
        """Returns the value or None for each key, as `get` does, but in one call."""
        return run_blocking(_read(self._workspace, _encode_keys(keys), type))

    def get_row(self, table: Table[T], id: Id) -> T | None:
        """Returns a row, or None. A change of its selected fields is a conflict."""
        return self.get_rows(table, [id])[0]

    def get_rows(self, table: Table[T], ids: Iterable[Id]) -> list[T | None]:
        """Returns the row or None for each id, in one call."""
        return run_blocking(self._workspace.get_rows(table, ids))

    @overload
    def read(self, a: RowRead[A], /) -> tuple[A]: ...
    @overload
    def read(self, a: RowRead[A], b: RowRead[B], /) -> tuple[A, B]: ...
    @overload
    def read(self, a: RowRead[A], b: RowRead[B], c: RowRead[C], /) -> tuple[A, B, C]: ...
    @overload
    def read(
        self, a: RowRead[A], b: RowRead[B], c: RowRead[C], d: RowRead[D], /
    ) -> tuple[A, B, C, D]: ...
    @overload
    def read(
        self, a: RowRead[A], b: RowRead[B], c: RowRead[C], d: RowRead[D], e: RowRead[E], /
    ) -> tuple[A, B, C, D, E]: ...
    @overload
    def read(
        self, a: _Read, b: _Read, c: _Read, d: _Read, e: _Read, f: _Read, /, *more: _Read
    ) -> tuple[Any, ...]: ...
    def read(self, *reads: _Read) -> tuple[Any, ...]:
        """Reads rows of several tables in one call, and returns a result for each argument.

        For example: `shop, goods = txn.read(shops.select("tax").by_id(1), items.by_ids(ids))`.
        """
        return run_blocking(self._workspace.read_rows(reads))

    def modify(self, table: Table[T], id: Id, change: Callable[[T], T | None]) -> T:
        """Reads a row, and updates it at the commit, as `Client.modify` does."""
        return run_blocking(self._workspace.modify(table, id, change))

    def query(
        self,
        rows: Table[T] | Query[T],
        *,
        reverse: bool = False,
        limit: int | None = None,
        cursor: str | None = None,
    ) -> Page[T]:
        """Returns rows as `Client.query` does. Another result at the commit is a conflict."""
        return run_blocking(self._workspace.query(rows, reverse, limit, cursor))

    def count(self, rows: Table[Any] | Query[Any]) -> int:
        """Returns the number of rows. Only another number at the commit is a conflict."""
        return run_blocking(self._workspace.count(rows))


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

    @overload
    async def get_many(self, keys: Iterable[Key]) -> list[str | None]: ...
    @overload
    async def get_many(self, keys: Iterable[Key], type: type[T]) -> list[T | None]: ...
    async def get_many(self, keys: Iterable[Key], type: type[Any] = str) -> list[Any]:
        """Returns the value or None for each key, as `get` does, but in one call."""
        return await _read(self._workspace, _encode_keys(keys), type)

    async def get_row(self, table: Table[T], id: Id) -> T | None:
        """Returns a row, or None. A change of its selected fields is a conflict."""
        return (await self.get_rows(table, [id]))[0]

    async def get_rows(self, table: Table[T], ids: Iterable[Id]) -> list[T | None]:
        """Returns the row or None for each id, in one call."""
        return await self._workspace.get_rows(table, ids)

    @overload
    async def read(self, a: RowRead[A], /) -> tuple[A]: ...
    @overload
    async def read(self, a: RowRead[A], b: RowRead[B], /) -> tuple[A, B]: ...
    @overload
    async def read(self, a: RowRead[A], b: RowRead[B], c: RowRead[C], /) -> tuple[A, B, C]: ...
    @overload
    async def read(
        self, a: RowRead[A], b: RowRead[B], c: RowRead[C], d: RowRead[D], /
    ) -> tuple[A, B, C, D]: ...
    @overload
    async def read(
        self, a: RowRead[A], b: RowRead[B], c: RowRead[C], d: RowRead[D], e: RowRead[E], /
    ) -> tuple[A, B, C, D, E]: ...
    @overload
    async def read(
        self, a: _Read, b: _Read, c: _Read, d: _Read, e: _Read, f: _Read, /, *more: _Read
    ) -> tuple[Any, ...]: ...
    async def read(self, *reads: _Read) -> tuple[Any, ...]:
        """Reads rows of several tables in one call, and returns a result for each argument."""
        return await self._workspace.read_rows(reads)

    async def modify(self, table: Table[T], id: Id, change: Callable[[T], T | None]) -> T:
        """Reads a row, and updates it at the commit, as `Client.modify` does."""
        return await self._workspace.modify(table, id, change)

    async def query(
        self,
        rows: Table[T] | Query[T],
        *,
        reverse: bool = False,
        limit: int | None = None,
        cursor: str | None = None,
    ) -> Page[T]:
        """Returns rows as `Client.query` does. Another result at the commit is a conflict."""
        return await self._workspace.query(rows, reverse, limit, cursor)

    async def count(self, rows: Table[Any] | Query[Any]) -> int:
        """Returns the number of rows. Only another number at the commit is a conflict."""
        return await self._workspace.count(rows)
