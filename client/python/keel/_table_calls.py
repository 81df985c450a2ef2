"""The calls of both clients on tables and queues."""

from __future__ import annotations

import copy
import logging
import math
import time
from collections.abc import Awaitable, Iterable, Mapping, Sequence
from typing import Any, Callable, TypeVar, Union

from . import _proto as pb
from . import _table_reads as reads
from ._core.methods import CREATE_TABLE, DROP_TABLE, LIST_TABLES
from ._core.waiting import backoff_s, run_blocking
from ._errors import InvalidArgumentError, WaitTimeoutError
from ._settings import Duration, to_wait
from ._steps import EXTEND, FAIL, FINISH, make_enqueue, make_insert, make_settle, make_update
from ._store import Store
from ._tables import (
    Fields,
    Id,
    Index,
    Page,
    Query,
    Queue,
    Table,
    Task,
    UpdatedRow,
    list_ids,
    to_names,
)
from ._transact import AsyncTransaction, Transaction, refuse_coroutine, transact
from ._worker import AsyncWorkers, Workers, WorkLoop, claim
from ._workspace import Workspace

T = TypeVar("T")
TableOrQueue = Union[Table[Any], Queue[Any]]

_log = logging.getLogger("keel")

# These are the states of Index in api/keel/tables.proto.
_BUILDING, _FAILED = 1, 2


def _to_wait_s(wait: Duration | None) -> float:
    wait_s = to_wait(wait)
    return math.inf if wait_s is None else wait_s


async def _create(store: Store, table: TableOrQueue, wait: Duration | None, revive: bool) -> None:
    deadline = time.monotonic() + _to_wait_s(wait)
    request = copy.copy(table._definition)
    request.revive = revive
    reply = await store.call(CREATE_TABLE, request)
    polls = 0
    while building := _find_building(request, reply.tables[0]):
        if time.monotonic() >= deadline:
            raise WaitTimeoutError(f"{building} is not complete yet; the cluster goes on with it")
        await store.waiter.sleep(backoff_s(polls))
        polls += 1
        reply = await store.call(LIST_TABLES, pb.ListTablesRequest(name=request.name))


def _find_building(request: pb.CreateTableRequest, table: pb.Table) -> str:
    """Names a declared index that is being built. If there is none, it logs the dropped ones."""
    present = {(tuple(each.fields), each.unique): each for each in table.indexes}
    building, dropped = "", []
    for declared in request.indexes:
        name = f"the index {','.join(declared.fields)} of the table {table.name!r}"
        index = present.get((tuple(declared.fields), declared.unique))
        if index is None:
            dropped.append(name)
        elif index.state == _FAILED:
            advice = "correct the rows, and call rebuild_indexes"
            raise InvalidArgumentError(f"{name} has failed: {index.failure}; {advice}")
        elif index.state == _BUILDING:
            building = name
    for name in () if building else dropped:
        _log.warning("%s was dropped: only rebuild_indexes builds it again", name)
    return building


async def _drop_index(store: Store, table: Table[Any], fields: Index, unique: bool) -> None:
    index = pb.Index(fields=to_names(fields), unique=unique)
    await store.call(DROP_TABLE, pb.DropTableRequest(name=table.name, index=index))


class TableCalls:
    """The calls of `Client` on tables and queues. docs/reference/tables.md has their rules."""

    _store: Store

    def create(self, table: TableOrQueue, *, wait: Duration | None = None) -> None:
        """Creates a table or a queue, or adds the indexes that it lacks. Call it at each start.

        It waits until the indexes are complete, and raises `WaitTimeoutError` after `wait`.
        It only warns of an index that was dropped, and raises an error for one that has failed.
        """
        run_blocking(_create(self._store, table, wait, revive=False))

    def rebuild_indexes(self, table: TableOrQueue, *, wait: Duration | None = None) -> None:
        """Works like `create`, but also builds the indexes that were dropped or have failed."""
        run_blocking(_create(self._store, table, wait, revive=True))

    def drop_index(self, table: Table[Any], fields: Index, *, unique: bool = False) -> None:
        """Drops the index on these fields. `create` does not bring it back."""
        run_blocking(_drop_index(self._store, table, fields, unique))

    def insert(
        self,
        table: Table[T],
        row: T | dict[str, Any],
        *,
        id: Id | None = None,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
    ) -> int:
        """Inserts a row, and returns its number. With an `id` of your own, it returns 0.

        An existing id, or a duplicate in a unique index, raises `AlreadyExistsError`.
        """
        write = make_insert(table, row, id, ttl)
        return run_blocking(self._store.write(write, timeout)).response_insert.number

    def get_row(self, table: Table[T], id: Id, *, timeout: Duration | None = None) -> T | None:
        """Returns a row, or None if it does not exist."""
        return run_blocking(reads.get_row(self._store, table, id, timeout))

    def get_rows(
        self, table: Table[T], ids: Iterable[Id], *, timeout: Duration | None = None
    ) -> list[T | None]:
        """Returns the row or None for each id, all at one revision."""
        ids = list_ids(ids)
        return run_blocking(transact(self._store, lambda each: each.get_rows(table, ids), timeout))

    def delete_row(self, table: Table[Any], id: Id, *, timeout: Duration | None = None) -> bool:
        """Deletes a row. Returns False if it did not exist."""
        return run_blocking(self._store.delete(table.key(id), timeout)) > 0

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
        timeout: Duration | None = None,
    ) -> UpdatedRow[T]:
        """Sets, removes and adds to fields of a row, which keeps all others and its TTL.

        It raises `NotFoundError` without the row, `NotAsExpectedError` unless the row has the
        values in `expect`, and `CounterOutOfRangeError` if a sum is outside its `min` or `max`.
        With `returns_row`, the `value` of the result is the new row.
        """
        row, write = make_update(table, id, expect, set, remove, add, min, max, returns_row)
        run_blocking(self._store.write(write, timeout))
        return row

    def modify(
        self,
        table: Table[T],
        id: Id,
        change: Callable[[T], T | None],
        *,
        timeout: Duration | None = None,
    ) -> T:
        """Reads a row, lets the function change it or return a changed copy, and returns that.

        It writes only the differences, so the row keeps the fields that your type lacks. After a
        conflict, the function runs again. A missing row raises `NotFoundError`.
        """
        return run_blocking(
            transact(self._store, lambda each: each.modify(table, id, change), timeout)
        )

    def query(
        self,
        rows: Table[T] | Query[T],
        *,
        reverse: bool = False,
        limit: int | None = None,
        cursor: str | None = None,
        timeout: Duration | None = None,
    ) -> Page[T]:
        """Returns the rows of a table by their ids, or a selection by an index.

        For example: `query(orders.where(user="ann"), reverse=True, limit=20)`. To get the next
        page, pass the `cursor` of this one.
        """
        return run_blocking(reads.query(self._store, rows, reverse, limit, cursor, timeout))

    def count(self, rows: Table[Any] | Query[Any], *, timeout: Duration | None = None) -> int:
        """Returns the number of rows in a table or a selection, without fetching them."""
        return run_blocking(reads.count(self._store, rows, timeout))

    def enqueue(
        self,
        queue: Queue[T],
        body: T | dict[str, Any],
        *,
        delay: Duration | None = None,
        timeout: Duration | None = None,
    ) -> int:
        """Adds a task, which is due at once or after `delay`. Returns its number."""
        write = make_enqueue(queue, body, delay)
        return run_blocking(self._store.write(write, timeout)).response_insert.number

    def claim(
        self, queue: Queue[T], *, duration: Duration = 30, wait: Duration | None = None
    ) -> Task[T] | None:
        """Waits for a task, and claims it for `duration`. Returns None if `wait` passes first."""
        return run_blocking(claim(self._store, queue, duration, _to_wait_s(wait)))

    def extend(
        self, task: Task[Any], duration: Duration = 30, *, timeout: Duration | None = None
    ) -> None:
        """Lets a claim end `duration` from now. If it has ended, this raises `ClaimLostError`."""
        run_blocking(self._store.write(make_settle(task, EXTEND, duration), timeout))

    def finish(self, task: Task[Any], *, timeout: Duration | None = None) -> None:
        """Deletes a task. If its claim has ended, this raises `ClaimLostError`."""
        run_blocking(self._store.write(make_settle(task, FINISH), timeout))

    def fail(self, task: Task[Any], error: object, *, timeout: Duration | None = None) -> bool:
        """Makes a task due again after its backoff. Returns True if it is a dead letter instead.

        The task keeps the text of the error. If its claim has ended, this raises `ClaimLostError`.
        """
        write = make_settle(task, FAIL, error=error)
        return run_blocking(self._store.write(write, timeout)).response_settle.is_dead

    def work(
        self,
        queue: Queue[T],
        function: Callable[[Transaction, Task[T]], object],
        *,
        workers: int = 1,
        duration: Duration = 30,
        timeout: Duration | None = None,
    ) -> Workers:
        """Starts threads that claim tasks and call `function(txn, task)` for each.

        The function runs as in `transact`, with this `timeout` for each call, and its transaction
        finishes the task. So its writes happen exactly once. If it raises an exception, the task
        fails. A claim lasts for `duration`, and is extended while the function runs.

        The workers log their errors, such as an outage or a missing queue, and go on. When you
        close them or the client, they finish their present tasks and end.
        """

        async def run(workspace: Workspace, task: Task[T]) -> None:
            refuse_coroutine(function(Transaction(workspace), task))

        return Workers(WorkLoop(self._store, queue, run, workers, duration, timeout))


class AsyncTableCalls:
    """The calls of `AsyncClient` on tables and queues. docs/reference/tables.md has their rules."""

    _store: Store

    async def create(self, table: TableOrQueue, *, wait: Duration | None = None) -> None:
        """Creates a table or a queue, or adds the indexes that it lacks. Call it at each start.

        It waits until the indexes are complete, and raises `WaitTimeoutError` after `wait`.
        It only warns of an index that was dropped, and raises an error for one that has failed.
        """
        await _create(self._store, table, wait, revive=False)

    async def rebuild_indexes(self, table: TableOrQueue, *, wait: Duration | None = None) -> None:
        """Works like `create`, but also builds the indexes that were dropped or have failed."""
        await _create(self._store, table, wait, revive=True)

    async def drop_index(self, table: Table[Any], fields: Index, *, unique: bool = False) -> None:
        """Drops the index on these fields. `create` does not bring it back."""
        await _drop_index(self._store, table, fields, unique)

    async def insert(
        self,
        table: Table[T],
        row: T | dict[str, Any],
        *,
        id: Id | None = None,
        ttl: Duration | None = None,
        timeout: Duration | None = None,
    ) -> int:
        """Inserts a row, and returns its number. With an `id` of your own, it returns 0.

        An existing id, or a duplicate in a unique index, raises `AlreadyExistsError`.
        """
        write = make_insert(table, row, id, ttl)
        return (await self._store.write(write, timeout)).response_insert.number

    async def get_row(
        self, table: Table[T], id: Id, *, timeout: Duration | None = None
    ) -> T | None:
        """Returns a row, or None if it does not exist."""
        return await reads.get_row(self._store, table, id, timeout)

    async def get_rows(
        self, table: Table[T], ids: Iterable[Id], *, timeout: Duration | None = None
    ) -> list[T | None]:
        """Returns the row or None for each id, all at one revision."""
        ids = list_ids(ids)
        return await transact(self._store, lambda each: each.get_rows(table, ids), timeout)

    async def delete_row(
        self, table: Table[Any], id: Id, *, timeout: Duration | None = None
    ) -> bool:
        """Deletes a row. Returns False if it did not exist."""
        return await self._store.delete(table.key(id), timeout) > 0

    async def update(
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
        timeout: Duration | None = None,
    ) -> UpdatedRow[T]:
        """Sets, removes and adds to fields of a row, which keeps all others and its TTL.

        It raises `NotFoundError` without the row, `NotAsExpectedError` unless the row has the
        values in `expect`, and `CounterOutOfRangeError` if a sum is outside its `min` or `max`.
        With `returns_row`, the `value` of the result is the new row.
        """
        row, write = make_update(table, id, expect, set, remove, add, min, max, returns_row)
        await self._store.write(write, timeout)
        return row

    async def modify(
        self,
        table: Table[T],
        id: Id,
        change: Callable[[T], T | None],
        *,
        timeout: Duration | None = None,
    ) -> T:
        """Reads a row, lets the function change it or return a changed copy, and returns that.

        It writes only the differences, so the row keeps the fields that your type lacks. After a
        conflict, the function runs again. A missing row raises `NotFoundError`.
        """
        return await transact(self._store, lambda each: each.modify(table, id, change), timeout)

    async def query(
        self,
        rows: Table[T] | Query[T],
        *,
        reverse: bool = False,
        limit: int | None = None,
        cursor: str | None = None,
        timeout: Duration | None = None,
    ) -> Page[T]:
        """Returns the rows of a table by their ids, or a selection by an index.

        For example: `query(orders.where(user="ann"), reverse=True, limit=20)`. To get the next
        page, pass the `cursor` of this one.
        """
        return await reads.query(self._store, rows, reverse, limit, cursor, timeout)

    async def count(self, rows: Table[Any] | Query[Any], *, timeout: Duration | None = None) -> int:
        """Returns the number of rows in a table or a selection, without fetching them."""
        return await reads.count(self._store, rows, timeout)

    async def enqueue(
        self,
        queue: Queue[T],
        body: T | dict[str, Any],
        *,
        delay: Duration | None = None,
        timeout: Duration | None = None,
    ) -> int:
        """Adds a task, which is due at once or after `delay`. Returns its number."""
        write = make_enqueue(queue, body, delay)
        return (await self._store.write(write, timeout)).response_insert.number

    async def claim(
        self, queue: Queue[T], *, duration: Duration = 30, wait: Duration | None = None
    ) -> Task[T] | None:
        """Waits for a task, and claims it for `duration`. Returns None if `wait` passes first."""
        return await claim(self._store, queue, duration, _to_wait_s(wait))

    async def extend(
        self, task: Task[Any], duration: Duration = 30, *, timeout: Duration | None = None
    ) -> None:
        """Lets a claim end `duration` from now. If it has ended, this raises `ClaimLostError`."""
        await self._store.write(make_settle(task, EXTEND, duration), timeout)

    async def finish(self, task: Task[Any], *, timeout: Duration | None = None) -> None:
        """Deletes a task. If its claim has ended, this raises `ClaimLostError`."""
        await self._store.write(make_settle(task, FINISH), timeout)

    async def fail(
        self, task: Task[Any], error: object, *, timeout: Duration | None = None
    ) -> bool:
        """Makes a task due again after its backoff. Returns True if it is a dead letter instead.

        The task keeps the text of the error. If its claim has ended, this raises `ClaimLostError`.
        """
        write = make_settle(task, FAIL, error=error)
        return (await self._store.write(write, timeout)).response_settle.is_dead

    def work(
        self,
        queue: Queue[T],
        function: Callable[[AsyncTransaction, Task[T]], Awaitable[object]],
        *,
        workers: int = 1,
        duration: Duration = 30,
        timeout: Duration | None = None,
    ) -> AsyncWorkers:
        """Starts workers in this event loop that claim tasks and call `function(txn, task)`.

        The function runs as in `transact`, with this `timeout` for each call, and its transaction
        finishes the task. So its writes happen exactly once. If it raises an exception, the task
        fails. A claim lasts for `duration`, and is extended while the function runs.

        The workers log their errors, such as an outage or a missing queue, and go on. When you
        close them or the client, they finish their present tasks and end.
        """

        async def run(workspace: Workspace, task: Task[T]) -> None:
            await function(AsyncTransaction(workspace), task)

        return AsyncWorkers(WorkLoop(self._store, queue, run, workers, duration, timeout))
