"""The calls of both clients on tables and queues."""

from __future__ import annotations

import math
import time
from collections.abc import Awaitable, Iterable, Mapping, Sequence
from typing import Any, Callable, TypeVar

from . import _proto as pb
from ._core.methods import CREATE_TABLE, LIST_TABLES
from ._core.waiting import backoff_s, run_blocking
from ._errors import InvalidArgumentError, WaitTimeoutError
from ._settings import Duration, to_wait
from ._store import Store
from ._tables import (
    EXTEND,
    FAIL,
    FINISH,
    Fields,
    Id,
    Page,
    Query,
    Queue,
    Table,
    Task,
    make_enqueue,
    make_insert,
    make_query,
    make_settle,
    make_update,
    to_ms,
)
from ._transact import AsyncTransaction, Transaction, get_many, modify, refuse_coroutine, transact
from ._worker import AsyncWorkers, Workers, WorkLoop, claim
from ._workspace import Workspace

T = TypeVar("T")

# These are the states of Index in api/keel/tables.proto.
_READY, _BUILDING, _FAILED = range(3)


def _to_wait_s(wait: Duration | None) -> float:
    wait_s = to_wait(wait)
    return math.inf if wait_s is None else wait_s


async def _create(store: Store, request: pb.CreateTableRequest, wait: Duration | None) -> None:
    deadline = time.monotonic() + _to_wait_s(wait)
    wanted = [list(each.fields) for each in request.indexes]
    reply = await store.call(CREATE_TABLE, request)
    polls = 0
    while pending := [
        each
        for each in reply.tables[0].indexes
        if each.state != _READY and list(each.fields) in wanted
    ]:
        for index in pending:
            name = f"the index {','.join(index.fields)} of the table {request.name!r}"
            if index.state == _FAILED:
                raise InvalidArgumentError(f"{name} has failed: {index.failure}")
        if time.monotonic() >= deadline:
            raise WaitTimeoutError(f"{name} is not complete yet; the cluster goes on building it")
        await store.waiter.sleep(backoff_s(polls))
        polls += 1
        reply = await store.call(LIST_TABLES, pb.ListTablesRequest(name=request.name))


class TableCalls:
    """The calls of `Client` on tables and queues. docs/reference/tables.md has their rules."""

    _store: Store

    def create(self, table: Table[Any] | Queue[Any], *, wait: Duration | None = None) -> None:
        """Creates a table or a queue, or adds the indexes that it lacks. Call it at each start.

        It waits until the indexes are complete, and raises `WaitTimeoutError` after `wait`.
        """
        run_blocking(_create(self._store, table._definition, wait))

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
        reply = run_blocking(self._store.write_table(write, timeout))
        return reply.response_insert.number

    def get_row(self, table: Table[T], id: Id, *, timeout: Duration | None = None) -> T | None:
        """Returns a row, or None if it does not exist."""
        return run_blocking(self._store.get(table.key(id), table.type, timeout))

    def get_rows(
        self, table: Table[T], ids: Iterable[Id], *, timeout: Duration | None = None
    ) -> list[T | None]:
        """Returns the row or None for each id, all at one revision."""
        return run_blocking(get_many(self._store, map(table.key, ids), table.type, timeout))

    def delete_row(self, table: Table[Any], id: Id, *, timeout: Duration | None = None) -> bool:
        """Deletes a row. Returns False if it did not exist."""
        return run_blocking(self._store.delete(table.key(id), timeout)) > 0

    def update(
        self,
        table: Table[Any],
        id: Id,
        *,
        expect: Fields | None = None,
        set: Fields | None = None,
        remove: Sequence[str] = (),
        add: Mapping[str, int] | None = None,
        min: Mapping[str, int] | None = None,
        max: Mapping[str, int] | None = None,
        timeout: Duration | None = None,
    ) -> None:
        """Sets, removes and adds to fields of a row, which keeps all others and its TTL.

        It raises `NotFoundError` without the row, `NotAsExpectedError` unless the row has the
        values in `expect`, and `CounterOutOfRangeError` if a sum is outside its `min` or `max`.
        """
        write = make_update(table, id, expect, set, remove, add, min, max)
        run_blocking(self._store.write_table(write, timeout))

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
            transact(self._store, lambda each: modify(each, table, id, change), timeout)
        )

    def query(
        self,
        rows: Table[T] | Query[T],
        *,
        reverse: bool = False,
        limit: int | None = None,
        cursor: bytes | None = None,
        timeout: Duration | None = None,
    ) -> Page[T]:
        """Returns the rows of a table by their ids, or a selection by an index.

        For example: `query(orders.where(user="ann"), reverse=True, limit=20)`. To get the next
        page, pass the `cursor` of this one.
        """
        table, request = make_query(rows, reverse, limit, cursor)
        return Page(table, run_blocking(self._store.query(request, timeout)))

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
        reply = run_blocking(self._store.write_table(write, timeout))
        return reply.response_insert.number

    def claim(
        self, queue: Queue[T], *, duration: Duration = 30, wait: Duration | None = None
    ) -> Task[T] | None:
        """Waits for a task, and claims it for `duration`. Returns None if `wait` passes first."""
        store, duration_ms = self._store, to_ms(duration, "duration")
        return run_blocking(claim(store.engine, store.waiter, queue, duration_ms, _to_wait_s(wait)))

    def extend(
        self, task: Task[Any], duration: Duration = 30, *, timeout: Duration | None = None
    ) -> None:
        """Lets a claim end `duration` from now. If it has ended, this raises `ClaimLostError`."""
        run_blocking(self._store.write_table(make_settle(task, EXTEND, duration), timeout))

    def finish(self, task: Task[Any], *, timeout: Duration | None = None) -> None:
        """Deletes a task. If its claim has ended, this raises `ClaimLostError`."""
        run_blocking(self._store.write_table(make_settle(task, FINISH), timeout))

    def fail(self, task: Task[Any], error: object, *, timeout: Duration | None = None) -> bool:
        """Makes a task due again after its backoff. Returns True if it is a dead letter instead.

        The task keeps the text of the error. If its claim has ended, this raises `ClaimLostError`.
        """
        write = make_settle(task, FAIL, error=error)
        reply = run_blocking(self._store.write_table(write, timeout))
        return reply.response_settle.is_dead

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

        The workers survive outages. They end when you close them or the client, or after a
        lasting error such as a missing queue, which their `join` raises.
        """

        async def run(workspace: Workspace, task: Task[T]) -> None:
            refuse_coroutine(function(Transaction(workspace), task))

        return Workers(WorkLoop(self._store, queue, run, workers, duration, timeout))


class AsyncTableCalls:
    """The calls of `AsyncClient` on tables and queues. docs/reference/tables.md has their rules."""

    _store: Store

    async def create(self, table: Table[Any] | Queue[Any], *, wait: Duration | None = None) -> None:
        """Creates a table or a queue, or adds the indexes that it lacks. Call it at each start.

        It waits until the indexes are complete, and raises `WaitTimeoutError` after `wait`.
        """
        await _create(self._store, table._definition, wait)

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
        reply = await self._store.write_table(write, timeout)
        return reply.response_insert.number

    async def get_row(
        self, table: Table[T], id: Id, *, timeout: Duration | None = None
    ) -> T | None:
        """Returns a row, or None if it does not exist."""
        return await self._store.get(table.key(id), table.type, timeout)

    async def get_rows(
        self, table: Table[T], ids: Iterable[Id], *, timeout: Duration | None = None
    ) -> list[T | None]:
        """Returns the row or None for each id, all at one revision."""
        return await get_many(self._store, map(table.key, ids), table.type, timeout)

    async def delete_row(
        self, table: Table[Any], id: Id, *, timeout: Duration | None = None
    ) -> bool:
        """Deletes a row. Returns False if it did not exist."""
        return await self._store.delete(table.key(id), timeout) > 0

    async def update(
        self,
        table: Table[Any],
        id: Id,
        *,
        expect: Fields | None = None,
        set: Fields | None = None,
        remove: Sequence[str] = (),
        add: Mapping[str, int] | None = None,
        min: Mapping[str, int] | None = None,
        max: Mapping[str, int] | None = None,
        timeout: Duration | None = None,
    ) -> None:
        """Sets, removes and adds to fields of a row, which keeps all others and its TTL.

        It raises `NotFoundError` without the row, `NotAsExpectedError` unless the row has the
        values in `expect`, and `CounterOutOfRangeError` if a sum is outside its `min` or `max`.
        """
        write = make_update(table, id, expect, set, remove, add, min, max)
        await self._store.write_table(write, timeout)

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
        return await transact(self._store, lambda each: modify(each, table, id, change), timeout)

    async def query(
        self,
        rows: Table[T] | Query[T],
        *,
        reverse: bool = False,
        limit: int | None = None,
        cursor: bytes | None = None,
        timeout: Duration | None = None,
    ) -> Page[T]:
        """Returns the rows of a table by their ids, or a selection by an index.

        For example: `query(orders.where(user="ann"), reverse=True, limit=20)`. To get the next
        page, pass the `cursor` of this one.
        """
        table, request = make_query(rows, reverse, limit, cursor)
        return Page(table, await self._store.query(request, timeout))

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
        reply = await self._store.write_table(write, timeout)
        return reply.response_insert.number

    async def claim(
        self, queue: Queue[T], *, duration: Duration = 30, wait: Duration | None = None
    ) -> Task[T] | None:
        """Waits for a task, and claims it for `duration`. Returns None if `wait` passes first."""
        store, duration_ms = self._store, to_ms(duration, "duration")
        return await claim(store.engine, store.waiter, queue, duration_ms, _to_wait_s(wait))

    async def extend(
        self, task: Task[Any], duration: Duration = 30, *, timeout: Duration | None = None
    ) -> None:
        """Lets a claim end `duration` from now. If it has ended, this raises `ClaimLostError`."""
        await self._store.write_table(make_settle(task, EXTEND, duration), timeout)

    async def finish(self, task: Task[Any], *, timeout: Duration | None = None) -> None:
        """Deletes a task. If its claim has ended, this raises `ClaimLostError`."""
        await self._store.write_table(make_settle(task, FINISH), timeout)

    async def fail(
        self, task: Task[Any], error: object, *, timeout: Duration | None = None
    ) -> bool:
        """Makes a task due again after its backoff. Returns True if it is a dead letter instead.

        The task keeps the text of the error. If its claim has ended, this raises `ClaimLostError`.
        """
        write = make_settle(task, FAIL, error=error)
        reply = await self._store.write_table(write, timeout)
        return reply.response_settle.is_dead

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

        The workers survive outages. They end when you close them or the client, or after a
        lasting error such as a missing queue, which their `join` raises.
        """

        async def run(workspace: Workspace, task: Task[T]) -> None:
            await function(AsyncTransaction(workspace), task)

        return AsyncWorkers(WorkLoop(self._store, queue, run, workers, duration, timeout))
