"""One run of a transaction's function, as a list of steps (docs/design/transactions.md).

The cluster answers each read on top of the writes before it, at the revision of the first read.
The commit repeats the reads in their places, with the digests of their results.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from typing import Any, Callable, TypeVar

from . import _proto as pb
from ._errors import CompactedError, ConflictError, InvalidArgumentError, KeelError, NotFoundError
from ._keys import Range, prefix
from ._number import Reference
from ._operations import txn_method
from ._steps import Step, make_get, make_get_row, make_modify, make_query, to_limit
from ._store import Store
from ._tables import Id, Page, Query, RowRead, Table, to_query

T = TypeVar("T")

# These are the modes of TxnRequest in api/keel/kv.proto, and its limit.
_STEPS, PREVIEW = 1, 2
_STEPS_MAX = 2000
_COUNTERS = prefix("__keel/counters/")


def _overlap(one: bytes | Range, other: bytes | Range) -> bool:
    if isinstance(one, bytes):
        return one == other if isinstance(other, bytes) else one in other
    return other in one if isinstance(other, bytes) else one.begin in other or other.begin in one


def _can_touch(write: Step, read: Step) -> bool:
    takes_number = isinstance(write.keys, Range)
    return _overlap(write.keys, read.keys) or (takes_number and _overlap(_COUNTERS, read.keys))


def _lacks_digest(operation: pb.RequestOp) -> bool:
    return operation.HasField("request_query") and not operation.request_query.HasField("digest")


def explain_foreign_reference() -> InvalidArgumentError:
    return InvalidArgumentError(
        "the reference is from another transaction, or from an earlier run of this "
        "function: use it only on the transaction that has inserted the row"
    )


class Workspace:
    def __init__(self, store: Store, timeout_s: float, deadline: float | None) -> None:
        self.has_conflict = False
        self.has_ended = False
        self.references: list[Reference] = []  # one for each insert
        self._store = store
        self._timeout_s = timeout_s
        self._deadline = deadline
        self._revision = 0
        # A failed read ends the transaction, even if the function catches its error. Otherwise the
        # commit could accept a write that the function has seen refused.
        self._failure: KeelError | None = None
        self._steps: list[Step] = []
        self._writes: list[Step] = []
        # The last result of each request, with the number of writes that it has seen.
        self._results: dict[bytes, tuple[pb.QueryResponse, int]] = {}

    def _check(self, step: Step) -> None:
        if self.has_ended:
            raise InvalidArgumentError("the transaction has ended: use it only within its function")
        for reference in step.references:
            if not any(reference is own for own in self.references):
                raise explain_foreign_reference()

    def _left_s(self) -> float:
        if self._deadline is None:
            return self._timeout_s
        # The last run gets a fair chance, since a commit that is cut short has no known outcome.
        return max(self._deadline - time.monotonic(), min(1, self._timeout_s))

    def write(self, step: Step) -> None:
        self._check(step)
        self._steps.append(step)
        self._writes.append(step)

    async def read(self, reads: Sequence[Step]) -> list[pb.QueryResponse]:
        if self._failure:
            raise self._failure
        results: dict[bytes, pb.QueryResponse] = {}
        unknown: dict[bytes, Step] = {}
        requests = [read.operation.SerializeToString() for read in reads]
        for request, read in zip(requests, reads):
            self._check(read)
            if (known := self._recall(request, read)) is not None:
                results[request] = known
            else:
                unknown[request] = read
        # Concurrent tasks may add steps while this one waits, so its reads take their places now.
        self._steps += unknown.values()
        seen, left = len(self._writes), list(unknown)
        needs_writes = any(
            read.references or any(_can_touch(write, read) for write in self._writes)
            for read in unknown.values()
        )
        writes = self._writes.copy() if needs_writes else []
        room = max(1, _STEPS_MAX - len(writes))
        for part in (left[first : first + room] for first in range(0, len(left), room)):
            responses = await self._preview(writes, [unknown[request] for request in part])
            for request, response in zip(part, responses):
                result = results[request] = response.response_query
                check = unknown[request].operation.request_query
                check.digest, check.revision = result.digest, 0
                self._results[request] = result, seen
        return [results[request] for request in requests]

    def _recall(self, request: bytes, read: Step) -> pb.QueryResponse | None:
        """Returns the result of a read, if that needs no call."""
        result, seen = self._results.get(request, (None, 0))
        last = next(
            (each for each in reversed(self._writes[seen:]) if _can_touch(each, read)), None
        )
        if last is None:
            return result
        is_same_key = isinstance(read.keys, bytes) and last.keys == read.keys
        if is_same_key and not read.operation.request_query.fields:
            if last.operation.HasField("request_delete_range"):
                return pb.QueryResponse()
            if last.operation.HasField("request_put"):
                kv = pb.KeyValue(key=read.keys, value=last.operation.request_put.value)
                return pb.QueryResponse(rows=[kv])
        return None

    async def _preview(self, writes: list[Step], reads: list[Step]) -> Sequence[pb.ResponseOp]:
        revision = self._revision
        for read in reads:
            read.operation.request_query.revision = revision
        request = pb.TxnRequest(mode=PREVIEW, success=[each.operation for each in writes + reads])
        is_long = len(request.success) > 1 or isinstance(reads[0].keys, Range)
        method = txn_method(writes=False, is_long=is_long)
        try:
            reply = await self._store.call(method, request, self._left_s())
        except CompactedError:
            self.has_conflict = True
            raise ConflictError("the revision of the transaction has been compacted") from None
        except KeelError as error:
            self._failure = self._failure or error
            raise
        self._revision = self._revision or reply.header.revision
        if not revision and reply.header.revision != self._revision:
            return await self._preview(writes, reads)  # A concurrent read has chosen the revision.
        return reply.responses[len(writes) :]

    async def create_revision(self, key: bytes) -> int:
        """Returns the revision that has created the key, or 0. This counts as a read."""
        (result,) = await self.read([make_get(key)])
        return result.rows[0].create_revision if result.rows else 0

    async def read_rows(self, reads: Sequence[RowRead[Any]]) -> tuple[Any, ...]:
        if not all(isinstance(read, RowRead) for read in reads):
            raise InvalidArgumentError("each argument of read must come from by_id or by_ids")
        gets = [make_get_row(read._table, id) for read in reads for id in read._ids]
        results = iter(await self.read(gets))

        def take(read: RowRead[Any]) -> Any:
            pages = [read._table._read_rows(next(results), self.references) for _ in read._ids]
            rows = [page[0].value if page else None for page in pages]
            return rows if read._is_list else rows[0]

        return tuple(map(take, reads))

    async def get_rows(self, table: Table[T], ids: Iterable[Id]) -> list[T | None]:
        return list(*await self.read_rows([table.by_ids(ids)]))

    async def modify(self, table: Table[T], id: Id, change: Callable[[T], T | None]) -> T:
        (stored,) = await self.get_rows(table, [id])
        if stored is None:
            raise NotFoundError(f"the row {id!r} of the table {table.name!r} does not exist")
        row, step = make_modify(table, id, stored, change)
        self.write(step)
        return row

    async def query(
        self, rows: Table[T] | Query[T], reverse: bool, limit: int | None, cursor: str | None
    ) -> Page[T]:
        query = to_query(rows)
        page: Page[T] = Page()
        while True:
            step = make_query(query, reverse=reverse, limit=to_limit(limit), cursor=cursor)
            (result,) = await self.read([step])
            page.extend(query._table._read_rows(result, self.references))
            cursor = page.cursor = result.cursor or None
            if cursor is None or limit is not None:
                return page
            self._deadline = None  # Each page of a long query gets the whole timeout.

    async def count(self, rows: Table[Any] | Query[Any]) -> int:
        return (await self.read([make_query(to_query(rows), count_only=True, fields=())]))[0].count

    async def commit(self) -> bool:
        """Returns False after a conflict."""
        if self._failure:
            raise self._failure
        # The reads were made at one revision, so without writes there is nothing to check.
        if not self._writes:
            return True
        # A read that was cancelled has no digest.
        steps = [step for step in self._steps if not _lacks_digest(step.operation)]
        request = pb.TxnRequest(mode=_STEPS, success=[step.operation for step in steps])
        reply = await self._store.call(txn_method(writes=True), request, self._left_s())
        if reply.succeeded:
            for step, response in zip(steps, reply.responses):
                step.on_commit(response)
        return reply.succeeded
