"""One run of a transaction's function: its reads, its pending writes, and their commit.

All reads see one revision, and the commit has a condition for each of them. The cluster adds to a
counter, which needs no read and so has no conflict. But if the function reads the sum, or also puts
or deletes the key, the counter is *local*: the client reads it and puts the sum.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import Any, Callable, NamedTuple, TypeVar

from . import _conditions as when
from . import _proto as pb
from ._codec import decode
from ._core.methods import RANGE, SCAN, Method
from ._errors import (
    AlreadyExistsError,
    CompactedError,
    ConflictError,
    CounterOutOfRangeError,
    InvalidArgumentError,
)
from ._keys import INT64_MAX, INT64_MIN, Range, decode_key, prefix
from ._number import Number, Reference
from ._operations import txn_method
from ._scan import make_range_request
from ._store import Store
from ._tables import TableWrite

Reply = TypeVar("Reply", pb.RangeResponse, pb.TxnResponse)

# These follow a server's default limits. Keeping a key's TTL without a read takes a nested
# transaction, which counts as a further operation and contains the value twice.
_OPERATIONS_MAX = 128
_REPEATED_BYTES_MAX = 64 << 10


class Addition(NamedTuple):
    request: pb.AddRequest
    number: Number

    @property
    def key(self) -> bytes:
        return self.request.key


class Change(NamedTuple):
    """A put, or a delete if `value` is None."""

    key: bytes
    value: bytes | None
    ttl_ms: int = 0
    lease: int = 0
    keeps_expiry: bool = False
    create_only: bool = False


def _read_first(what: str, name: bytes) -> InvalidArgumentError:
    return InvalidArgumentError(
        f"the transaction has written to the {what} {decode_key(name)!r}, and only the commit "
        "knows the result: read first, and then write"
    )


class Workspace:
    def __init__(self, store: Store, timeout_s: float, deadline: float | None) -> None:
        self.has_conflict = False
        self.has_ended = False
        self._store = store
        self._timeout_s = timeout_s
        self._deadline = deadline
        self._revision = 0
        self._keys_read: dict[bytes, pb.KeyValue | None] = {}
        self._ranges_read: list[tuple[Range, int]] = []  # with their numbers of keys
        self._queries: list[when.Condition] = []
        self._log: list[Addition | Change | TableWrite] = []
        self._references: list[Reference] = []  # one for each insert
        self._local_counters: set[bytes] = set()
        self._local_sums: dict[int, int] = {}  # by the addition's place in the log

    def check_open(self) -> None:
        if self.has_ended:
            raise InvalidArgumentError("the transaction has ended: use it only within its function")

    def write(self, write: Addition | Change) -> None:
        self.check_open()
        self._log.append(write)

    def write_table(self, write: TableWrite) -> None:
        self.check_open()
        for reference in write.references:
            if not any(reference is own for own in self._references):
                raise InvalidArgumentError(
                    "the reference is from another transaction, or from an earlier run of this "
                    "function: insert the row in the same run"
                )
        self._log.append(write)

    def insert(self, write: TableWrite) -> Reference:
        self.write_table(write)
        self._references.append(Reference(len(self._references)))
        return self._references[-1]

    # ---- stored keys ----

    def _left_s(self) -> float:
        if self._deadline is None:
            return self._timeout_s
        # The last run gets a fair chance, since a commit that is cut short has no known outcome.
        return max(self._deadline - time.monotonic(), min(1, self._timeout_s))

    async def _read(self, method: Method[Reply], make: Callable[[int], pb.Message]) -> Reply:
        """Sends the request that `make` returns for the revision, which the first read chooses."""
        revision = self._revision
        try:
            reply = await self._store.call(method, make(revision), self._left_s())
        except CompactedError:
            self.has_conflict = True
            raise ConflictError("the revision of the transaction has been compacted") from None
        self._revision = self._revision or reply.header.revision
        if not revision and reply.header.revision != self._revision:
            return await self._read(method, make)  # A concurrent read has chosen the revision.
        return reply

    async def _fetch(self, key: bytes) -> pb.KeyValue | None:
        if key not in self._keys_read:
            kvs = (await self._read(RANGE, lambda at: pb.RangeRequest(key=key, revision=at))).kvs
            self._keys_read[key] = kvs[0] if kvs else None
        return self._keys_read[key]

    async def _fetch_together(self, keys: list[bytes]) -> None:
        def make(revision: int) -> pb.TxnRequest:
            reads = (pb.RangeRequest(key=key, revision=revision) for key in keys)
            return pb.TxnRequest(success=[pb.RequestOp(request_range=each) for each in reads])

        reply = await self._read(txn_method(writes=False, is_long=True), make)
        for key, response in zip(keys, reply.responses):
            self._keys_read[key] = next(iter(response.response_range.kvs), None)

    # ---- pending writes ----

    async def _add_locally(self, place: int, add: pb.AddRequest, earlier: Change | None) -> Change:
        key = add.key
        if earlier is None:
            stored = await self._fetch(key)
            earlier = Change(key, stored.value if stored else None, keeps_expiry=True)
        total = add.delta + (0 if earlier.value is None else decode(key, earlier.value, int))
        lowest = add.min if add.HasField("min") else INT64_MIN
        highest = add.max if add.HasField("max") else INT64_MAX
        if not lowest <= total <= highest:
            bound = f"min {lowest}" if total < lowest else f"max {highest}"
            raise CounterOutOfRangeError(
                f"the counter would be outside its bounds (value {total - add.delta}, "
                f"delta {add.delta}, {bound}): {decode_key(key)!r}"
            )
        self._local_sums[place] = total
        return earlier._replace(value=b"%d" % total)

    async def _apply_log(self) -> dict[bytes, Change]:
        """Returns the last state of each key, apart from the writes left to the cluster."""
        log = self._log.copy()
        local = self._local_counters | {each.key for each in log if isinstance(each, Change)}
        changes: dict[bytes, Change] = {}
        for place, write in enumerate(log):
            key, earlier = write.key, changes.get(write.key)
            if isinstance(write, Change):
                if write.create_only and await self._exists(key, earlier):
                    raise AlreadyExistsError(decode_key(key))
                base = earlier if write.keeps_expiry and earlier is not None else write
                changes[key] = base._replace(value=write.value)
            elif isinstance(write, Addition) and key in local:
                changes[key] = await self._add_locally(place, write.request, earlier)
        return changes

    async def _exists(self, key: bytes, earlier: Change | None) -> bool:
        return (await self._fetch(key) if earlier is None else earlier.value) is not None

    async def _changes_to(self, is_read: Callable[[bytes], bool]) -> dict[bytes, Change]:
        """Returns the pending changes of the keys that the function is about to read."""
        for write in self._log:
            if write.key and is_read(write.key):
                if isinstance(write, TableWrite):
                    raise _read_first("row", write.key)
                self._local_counters.add(write.key)
        return {key: each for key, each in (await self._apply_log()).items() if is_read(key)}

    # ---- reads ----

    async def get(self, keys: Sequence[bytes]) -> list[bytes | None]:
        self.check_open()
        changes = await self._changes_to(set(keys).__contains__)
        unread = [k for k in dict.fromkeys(keys) if k not in changes and k not in self._keys_read]
        if len(unread) > 1:
            for first in range(0, len(unread), _OPERATIONS_MAX):
                await self._fetch_together(unread[first : first + _OPERATIONS_MAX])
        found = [changes.get(key) or await self._fetch(key) for key in keys]
        return [None if each is None else each.value for each in found]

    async def create_revision(self, key: bytes) -> int:
        """Returns the revision that has created the stored key, or 0. This counts as a read."""
        self.check_open()
        stored = await self._fetch(key)
        return 0 if stored is None else stored.create_revision

    async def scan(self, keys: Range, reverse: bool, limit: int | None) -> list[pb.KeyValue]:
        self.check_open()
        if limit == 0:
            return []
        for table in (write.prefix for write in self._log if isinstance(write, TableWrite)):
            if table in keys or keys.begin in prefix(table):
                raise _read_first("table", table[:-1])
        changes = await self._changes_to(keys.__contains__)
        deletes = sum(change.value is None for change in changes.values())
        wanted = 0 if limit is None else min(limit + deletes, INT64_MAX)
        stored = (
            await self._read(SCAN, lambda at: make_range_request(keys, reverse, wanted, at))
        ).kvs
        if wanted and len(stored) == wanted:
            # The keys beyond a full page do not matter.
            last = stored[-1].key
            keys = Range(last, keys.end) if reverse else Range(keys.begin, last + b"\0")
        self._ranges_read.append((keys, len(stored)))
        merged = {kv.key: kv for kv in stored if kv.key not in changes}
        for key, change in changes.items():
            if change.value is not None:
                merged[key] = pb.KeyValue(key=key, value=change.value, version=1)
        return [merged[key] for key in sorted(merged, reverse=reverse)[:limit]]

    async def query(self, table: bytes, request: pb.QueryRequest) -> pb.QueryResponse:
        """`table` is the prefix of the rows."""
        self.check_open()
        for write in self._log:
            if (write.prefix if isinstance(write, TableWrite) else write.key).startswith(table):
                raise _read_first("table", table[:-1])

        def make(revision: int) -> pb.TxnRequest:
            request.revision = revision
            return pb.TxnRequest(success=[pb.RequestOp(request_query=request)])

        reply = await self._read(txn_method(writes=False, is_long=True), make)
        page = reply.responses[0].response_query
        self._queries.append(when.same_result(request, page.digest))
        return page

    # ---- the commit ----

    def _plan_conditions(self) -> list[when.Condition]:
        conditions = [
            when.mod_revision(key) == (stored.mod_revision if stored else 0)
            for key, stored in self._keys_read.items()
        ]
        for keys, found in self._ranges_read:
            # The first condition finds puts, and the others find deletes.
            conditions.append(when.mod_revision(keys) < self._revision + 1)
            if found:
                conditions.append(when.count(keys) == found)
        return conditions + self._queries

    async def _plan_change(self, change: Change, may_nest: bool) -> pb.RequestOp:
        key = change.key
        if change.value is None:
            return pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=key))
        fields: dict[str, Any] = {"key": key, "value": change.value}
        put = pb.RequestOp(
            request_put=pb.PutRequest(ttl_ms=change.ttl_ms, lease=change.lease, **fields)
        )
        if not change.keeps_expiry:
            return put
        keep = pb.RequestOp(request_put=pb.PutRequest(ignore_lease=True, **fields))
        if may_nest and key not in self._keys_read:
            exists = when.exists(key)._compare
            return pb.RequestOp(
                request_txn=pb.TxnRequest(compare=[exists], success=[keep], failure=[put])
            )
        return keep if await self._fetch(key) else put

    async def _plan_operations(self, changes: dict[bytes, Change]) -> dict[int, pb.RequestOp]:
        """Returns the operations by their places in the log. A key changes at its last write."""
        log = list(enumerate(self._log))
        last = {write.key: place for place, write in log if not isinstance(write, TableWrite)}
        operations: dict[int, pb.RequestOp] = {}
        for place, write in log:
            if isinstance(write, TableWrite):
                operations[place] = write.operation
            elif isinstance(write, Addition) and write.key not in changes:
                operations[place] = pb.RequestOp(request_add=write.request)
        may_nest = (
            sum(len(change.value or b"") for change in changes.values()) <= _REPEATED_BYTES_MAX
            and max(len(changes) + len(operations), len(self._plan_conditions()))
            < _OPERATIONS_MAX - 1
        )
        for key, change in changes.items():
            operations[last[key]] = await self._plan_change(change, may_nest)
        return {place: operations[place] for place in sorted(operations)}

    async def commit(self) -> bool:
        """Returns False after a conflict."""
        # The reads were made at one revision, so without writes there is nothing to check.
        if not self._log:
            return True
        changes = await self._apply_log()
        operations = await self._plan_operations(changes)
        conditions = self._plan_conditions()
        request = pb.TxnRequest(
            compare=[each._compare for each in conditions], success=operations.values()
        )
        reply = await self._store.call(txn_method(writes=True), request, self._left_s())
        if reply.succeeded:
            self._set_numbers(dict(zip(operations, reply.responses)))
        return reply.succeeded

    def _set_numbers(self, responses: dict[int, pb.ResponseOp]) -> None:
        references = iter(self._references)
        for place, write in enumerate(self._log):
            if isinstance(write, Addition):
                total = self._local_sums.get(place)
                write.number._value = (
                    responses[place].response_add.value if total is None else total
                )
            elif isinstance(write, TableWrite) and write.operation.HasField("request_insert"):
                next(references)._value = responses[place].response_insert.number
