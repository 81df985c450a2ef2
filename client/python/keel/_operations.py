"""The operations of `txn`, and its result."""

from __future__ import annotations

import functools
import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Protocol, Union

from . import _proto as pb
from ._codec import encode
from ._conditions import Condition
from ._core.methods import TXN, Method
from ._entries import Entry
from ._errors import InvalidArgumentError
from ._keys import Key, Range, check_integer, encode_key, to_bounds
from ._settings import Duration, to_seconds

_TTL_S_MAX = 9e9


class HasId(Protocol):
    @property
    def id(self) -> int: ...


LeaseOrId = Union[HasId, int]


def to_ttl(ttl: Duration, per_second: int) -> int:
    """Returns a TTL in whole units, rounded up."""
    seconds = to_seconds(ttl, "ttl")
    if seconds > _TTL_S_MAX:
        raise InvalidArgumentError(f"invalid ttl {ttl!r}: want at most {_TTL_S_MAX:.0f} seconds")
    return max(1, math.ceil(round(seconds * per_second, 6)))


def make_put(
    key: Key, value: object, ttl: Duration | None, lease: LeaseOrId | None
) -> pb.PutRequest:
    request = pb.PutRequest(key=encode_key(key), value=encode(value))
    if ttl is not None and lease is not None:
        raise InvalidArgumentError("a key cannot have both a ttl and a lease: choose one")
    if ttl is not None:
        request.ttl_ms = to_ttl(ttl, 1000)
    if lease is not None:
        request.lease = check_integer(getattr(lease, "id", lease), "lease")  # type: ignore[arg-type]
    return request


def make_add(key: Key, delta: int, min: int | None, max: int | None) -> pb.AddRequest:
    request = pb.AddRequest(key=encode_key(key), delta=check_integer(delta, "delta"))
    if min is not None:
        request.min = check_integer(min, "min")
    if max is not None:
        request.max = check_integer(max, "max")
    if min is not None and max is not None and min > max:
        raise InvalidArgumentError(f"invalid bounds: min {min} is above max {max}")
    return request


class Operation:
    """The base of `Get`, `Put`, `Delete` and `Add`."""

    _request: pb.RequestOp
    _writes = True

    def _read_result(self, response: pb.ResponseOp) -> object:
        return None


class Get(Operation):
    """Reads a key. Its result is an `Entry` or None; for a `Range` it is a list of entries."""

    _writes = False

    def __init__(self, keys: Key | Range, type: type[Any] = str) -> None:
        begin, end = to_bounds(keys)
        self._request = pb.RequestOp(request_range=pb.RangeRequest(key=begin, range_end=end))
        self._type = type

    def _read_result(self, response: pb.ResponseOp) -> object:
        entries = [Entry(kv, self._type) for kv in response.response_range.kvs]
        return entries if self._request.request_range.range_end else next(iter(entries), None)


class Put(Operation):
    """Writes a key, as `Client.put` does. Its result is None."""

    def __init__(
        self,
        key: Key,
        value: object,
        *,
        ttl: Duration | None = None,
        lease: LeaseOrId | None = None,
        create_only: bool = False,
    ) -> None:
        put = make_put(key, value, ttl, lease)
        put.create_only = create_only
        self._request = pb.RequestOp(request_put=put)


class Delete(Operation):
    """Deletes a key or a range. Its result is the number of deleted keys."""

    def __init__(self, keys: Key | Range) -> None:
        begin, end = to_bounds(keys)
        delete = pb.DeleteRangeRequest(key=begin, range_end=end)
        self._request = pb.RequestOp(request_delete_range=delete)

    def _read_result(self, response: pb.ResponseOp) -> object:
        return response.response_delete_range.deleted


class Add(Operation):
    """Adds to a counter, as `Client.add` does. Its result is the new value."""

    def __init__(
        self, key: Key, delta: int = 1, *, min: int | None = None, max: int | None = None
    ) -> None:
        self._request = pb.RequestOp(request_add=make_add(key, delta, min, max))

    def _read_result(self, response: pb.ResponseOp) -> object:
        return response.response_add.value


@dataclass(frozen=True)
class TxnResult:
    """The result of `txn`. It is true if the conditions have held.

    Attributes:
        succeeded: Whether the conditions have held, so that `then` has run.
        revision: The revision of the store after the transaction.
        results: The result of each operation that has run.
    """

    succeeded: bool
    revision: int
    results: Sequence[Any]

    def __bool__(self) -> bool:
        return self.succeeded


@functools.cache
def txn_method(*, writes: bool, is_long: bool = False) -> Method[pb.TxnResponse]:
    return Method(TXN, pb.TxnResponse, writes, is_long=is_long)


def _to_list(items: Iterable[Any], kind: type, name: str) -> list[Any]:
    found = list(items) if isinstance(items, Iterable) else [items]
    for item in found:
        if not isinstance(item, kind):
            raise InvalidArgumentError(
                f"invalid item {item!r} in {name}: want a keel.{kind.__name__}"
            )
    return found


class Txn:
    """One transaction of the API."""

    def __init__(
        self, when: Iterable[Condition], then: Iterable[Operation], otherwise: Iterable[Operation]
    ) -> None:
        conditions = _to_list(when, Condition, "when")
        self._then = _to_list(then, Operation, "then")
        self._otherwise = _to_list(otherwise, Operation, "otherwise")
        operations = self._then + self._otherwise
        self.request = pb.TxnRequest(
            compare=[each._compare for each in conditions],
            success=[each._request for each in self._then],
            failure=[each._request for each in self._otherwise],
        )
        self.method = txn_method(
            writes=any(each._writes for each in operations),
            is_long=any(each._request.request_range.range_end for each in operations),
        )

    def read_result(self, reply: pb.TxnResponse) -> TxnResult:
        operations = self._then if reply.succeeded else self._otherwise
        results = [each._read_result(answer) for each, answer in zip(operations, reply.responses)]
        return TxnResult(reply.succeeded, reply.header.revision, results)
