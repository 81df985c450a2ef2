"""One run of a transaction's function: its reads, its pending writes, and their commit.

All reads see one revision, and the commit has a condition for each of them. The cluster adds to a
counter, which needs no read and so has no conflict. But if the function depends on the sum, or
changes the key twice, the addition is *local*: it reads the counter and puts the sum.
"""

from __future__ import annotations

import collections
import dataclasses
import time
from typing import Any, NamedTuple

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
    UnsupportedError,
)
from ._keys import INT64_MAX, INT64_MIN, Range, decode_key, pad, prefix
from ._number import Number
from ._operations import txn_method
from ._scan import make_range_request
from ._store import Store

# These follow a server's default limits. Keeping a key's TTL without a read takes a nested
# transaction, which counts as a further operation and contains the value twice.
_OPERATIONS_MAX = 127
_PLACEHOLDERS_MAX = 8
_REPEATED_BYTES_MAX = 64 << 10


@dataclasses.dataclass
class Addition:
    request: pb.AddRequest
    number: Number
    is_local: bool = False
    sum: int | None = None  # known if the addition is local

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


class Workspace:
    def __init__(self, store: Store, timeout_s: float, deadline: float) -> None:
        self.has_conflict = False
        self.has_ended = False
        self._store = store
        self._timeout_s = timeout_s
        self._deadline = deadline
        self._is_etcd = store.engine.is_etcd
        self._revision = 0
        self._keys_read: dict[bytes, pb.KeyValue | None] = {}
        self._ranges_read: list[tuple[Range, list[bytes]]] = []
        self._log: list[Addition | Change] = []

    def check_open(self) -> None:
        if self.has_ended:
            raise InvalidArgumentError("the transaction has ended: use it only within its function")

    def write(self, write: Addition | Change) -> None:
        self.check_open()
        self._log.append(write)

    # ---- stored keys ----

    def _left_s(self) -> float:
        # The last run gets a fair chance, since a commit that is cut short has no known outcome.
        return max(self._deadline - time.monotonic(), min(1, self._timeout_s))

    async def _read(
        self, method: Method[pb.RangeResponse], request: pb.RangeRequest
    ) -> pb.RangeResponse:
        request.revision = self._revision
        try:
            reply = await self._store.call(method, request, self._left_s())
        except CompactedError:
            self.has_conflict = True
            raise ConflictError("the revision of the transaction has been compacted") from None
        self._revision = self._revision or reply.header.revision
        if not request.revision and reply.header.revision != self._revision:
            return await self._read(method, request)  # A concurrent read has chosen the revision.
        return reply

    async def _fetch(self, key: bytes) -> pb.KeyValue | None:
        if key not in self._keys_read:
            kvs = (await self._read(RANGE, pb.RangeRequest(key=key))).kvs
            self._keys_read[key] = kvs[0] if kvs else None
        return self._keys_read[key]

    # ---- counters ----

    def _additions(self) -> list[Addition]:
        return [write for write in self._log if isinstance(write, Addition)]

    def numbers_with_placeholders(self) -> list[Number]:
        return [each.number for each in self._additions() if each.number._placeholder]

    def _numbers_in(self, text: bytes | None) -> list[Addition]:
        """Returns the additions whose placeholders are in the text, and are left to the cluster."""
        return [
            each
            for each in self._additions()
            if not each.is_local
            and each.number._placeholder
            and each.number._placeholder in (text or b"")
        ]

    def _fill_in(self, text: bytes) -> bytes:
        for each in self._additions():
            placeholder = each.number._placeholder
            if each.sum is not None and placeholder and placeholder in text:
                if each.sum < 0:
                    raise CounterOutOfRangeError(
                        f"the negative number in {decode_key(each.key)!r} cannot fill a placeholder"
                    )
                text = text.replace(placeholder, pad(each.sum).encode())
        return text

    async def _add_locally(self, addition: Addition, key: bytes, earlier: Change | None) -> Change:
        if earlier is None:
            stored = await self._fetch(key)
            earlier = Change(key, stored.value if stored else None, keeps_expiry=True)
        request = addition.request
        old = 0 if earlier.value is None else decode(key, earlier.value, int)
        lowest = request.min if request.HasField("min") else INT64_MIN
        highest = request.max if request.HasField("max") else INT64_MAX
        if not lowest <= old + request.delta <= highest:
            raise CounterOutOfRangeError(
                f"the counter would be outside its bounds: {decode_key(key)!r}"
            )
        addition.sum = old + request.delta
        return earlier._replace(value=b"%d" % addition.sum)

    def _choose_local_additions(self) -> None:
        uses = collections.Counter(write.key for write in self._log)
        for each in self._additions():
            # The cluster changes a key only once in a transaction.
            if self._is_etcd or uses[each.key] > 1:
                each.is_local = True
        for each in reversed(self._additions()):
            # A key that is read, or that gives a placeholder, must not have one itself.
            if each.is_local or each.number._placeholder:
                self._make_local(self._numbers_in(each.key))
            if each.is_local:
                for write in self._log:
                    if isinstance(write, Change) and write.key == each.key:
                        self._make_local(self._numbers_in(write.value))

    @staticmethod
    def _make_local(additions: list[Addition]) -> bool:
        for each in additions:
            each.is_local = True
        return bool(additions)

    async def _apply_log(self) -> dict[bytes, Change]:
        """Returns the last state of each key, apart from the additions left to the cluster."""
        self._choose_local_additions()
        changes: dict[bytes, Change] = {}
        for write in self._log.copy():
            key = self._fill_in(write.key)
            earlier = changes.get(key)
            if isinstance(write, Addition):
                if write.is_local:
                    changes[key] = await self._add_locally(write, key, earlier)
                continue
            value = None if write.value is None else self._fill_in(write.value)
            base = earlier if write.keeps_expiry and earlier is not None else write
            if write.create_only:
                await self._check_missing(key, earlier)
            # Only the cluster can check a key that it numbers.
            create_only = bool((earlier or write).create_only and self._numbers_in(key))
            changes[key] = base._replace(key=key, value=value, create_only=create_only)
        return changes

    async def _check_missing(self, key: bytes, earlier: Change | None) -> None:
        if earlier is not None:
            exists = earlier.value is not None
        else:
            exists = not self._numbers_in(key) and await self._fetch(key) is not None
        if exists:
            raise AlreadyExistsError(decode_key(key))

    async def _changes_in(self, keys: Range) -> dict[bytes, Change]:
        """Returns the pending changes in a range, with all their numbers."""
        while True:
            changes = await self._apply_log()
            needed = [
                each
                for each in self._additions()
                if not each.is_local and self._may_be_in(each.key, keys)
            ]
            for key, change in changes.items():
                if self._may_be_in(key, keys):
                    needed += self._numbers_in(key) + self._numbers_in(change.value)
            if not self._make_local(needed):
                return {key: change for key, change in changes.items() if key in keys}

    def _may_be_in(self, key: bytes, keys: Range) -> bool:
        key = self._fill_in(key)
        places = [key.find(each.number._placeholder) for each in self._numbers_in(key)]
        if not places:
            return key in keys
        stem = key[: min(places)]
        numbered = Range(stem + b"0", prefix(stem + b"9").end)
        return numbered.begin in keys or keys.begin in numbered

    # ---- reads ----

    async def resolve(self, key: bytes) -> bytes:
        """Replaces the placeholders in a key that is about to be read."""
        self.check_open()
        self._make_local(self._numbers_in(key))
        if any(each.is_local for each in self._additions()):
            await self._apply_log()
        return self._fill_in(key)

    async def get(self, key: bytes) -> bytes | None:
        key = await self.resolve(key)
        if self._log and (change := (await self._changes_in(Range(key, key + b"\0"))).get(key)):
            return change.value
        stored = await self._fetch(key)
        return None if stored is None else stored.value

    async def create_revision(self, key: bytes) -> int:
        """Returns the revision that has created the stored key, or 0. This counts as a read."""
        self.check_open()
        stored = await self._fetch(key)
        return 0 if stored is None else stored.create_revision

    async def scan(self, keys: Range, reverse: bool, limit: int | None) -> list[pb.KeyValue]:
        if limit == 0:
            return []
        changes = await self._changes_in(keys)
        deletes = sum(change.value is None for change in changes.values())
        wanted = 0 if limit is None else min(limit + deletes, INT64_MAX)
        stored = (await self._read(SCAN, make_range_request(keys, reverse, wanted, 0))).kvs
        if wanted and len(stored) == wanted:
            # The keys beyond a full page do not matter.
            last = stored[-1].key
            keys = Range(last, keys.end) if reverse else Range(keys.begin, last + b"\0")
        self._ranges_read.append((keys, [kv.key for kv in stored]))
        merged = {kv.key: kv for kv in stored if kv.key not in changes}
        for key, change in changes.items():
            if change.value is not None:
                merged[key] = pb.KeyValue(key=key, value=change.value, version=1)
        return [merged[key] for key in sorted(merged, reverse=reverse)[:limit]]

    # ---- the commit ----

    def _plan_conditions(self) -> list[when.Condition]:
        conditions = [
            when.mod_revision(key) == (stored.mod_revision if stored else 0)
            for key, stored in self._keys_read.items()
        ]
        for keys, found in self._ranges_read:
            # The first condition finds puts, and the others find deletes.
            conditions.append(when.mod_revision(keys) < self._revision + 1)
            if self._is_etcd:
                conditions += map(when.exists, found)
            elif found:
                conditions.append(when.count(keys) == len(found))
        return conditions

    async def _plan_change(self, change: Change, may_nest: bool) -> pb.RequestOp:
        key = change.key
        if change.value is None:
            return pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=key))
        fields: dict[str, Any] = {"key": key, "value": change.value}
        put = pb.RequestOp(
            request_put=pb.PutRequest(ttl_ms=change.ttl_ms, lease=change.lease, **fields)
        )
        put.request_put.create_only = change.create_only
        if not change.keeps_expiry or self._numbers_in(key):
            return put
        keep = pb.RequestOp(request_put=pb.PutRequest(ignore_lease=True, **fields))
        if may_nest and key not in self._keys_read:
            exists = when.exists(key)._compare
            return pb.RequestOp(
                request_txn=pb.TxnRequest(compare=[exists], success=[keep], failure=[put])
            )
        return keep if await self._fetch(key) else put

    def _find_used_numbers(self) -> list[Addition]:
        texts = [write.key for write in self._log]
        texts += [write.value or b"" for write in self._log if isinstance(write, Change)]
        return self._numbers_in(b"\0".join(texts))

    async def _send_commit(self) -> bool:
        self._make_local(self._find_used_numbers()[_PLACEHOLDERS_MAX:])
        # A numbered key that was created and deleted again must not delete an older key.
        changes = [
            change
            for change in (await self._apply_log()).values()
            if change.value is not None or not change.create_only
        ]
        remote = [each for each in self._additions() if not each.is_local]
        used = {id(each) for each in self._find_used_numbers()}
        # The additions come first, because their placeholders are valid only after them.
        operations = [pb.RequestOp(request_add=each.request) for each in remote]
        for operation, each in zip(operations, remote):
            operation.request_add.key = self._fill_in(each.key)
            operation.request_add.placeholder = (
                each.number._placeholder if id(each) in used else b""
            )
        may_nest = (
            sum(len(change.value or b"") for change in changes) <= _REPEATED_BYTES_MAX
            and max(len(changes) + len(remote), len(self._plan_conditions())) < _OPERATIONS_MAX
        )
        operations += [await self._plan_change(change, may_nest) for change in changes]
        conditions = self._plan_conditions()
        needs_keel = bool(remote) or any(change.ttl_ms for change in changes)
        needs_keel |= any(each._needs_keel for each in conditions)
        request = pb.TxnRequest(compare=[each._compare for each in conditions], success=operations)
        method = txn_method(needs_keel=needs_keel, writes=True)
        reply = await self._store.call(method, request, self._left_s())
        if reply.succeeded:
            for each, response in zip(remote, reply.responses):
                each.sum = response.response_add.value
            for each in self._additions():
                each.number._value = each.sum
        return reply.succeeded

    async def commit(self) -> bool:
        """Returns False after a conflict."""
        # The reads were made at one revision, so without writes there is nothing to check.
        while self._log:
            try:
                return await self._send_commit()
            except UnsupportedError:
                if self._is_etcd:
                    raise
                self._is_etcd = True
            except InvalidArgumentError as error:
                # A numbered key has turned out to be one that the transaction also names itself.
                remote = [each for each in self._additions() if not each.is_local]
                if "duplicate key" not in str(error) or not self._make_local(remote):
                    raise
        return True
