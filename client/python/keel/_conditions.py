"""The conditions of `txn`, such as `keel.value("stock") == 10`."""

from __future__ import annotations

from typing import Any, Callable, Generic, TypeVar

from . import _proto as pb
from ._codec import encode
from ._errors import InvalidArgumentError
from ._keys import Key, Range, check_integer, to_bounds

T = TypeVar("T")

# These are the enums of Compare in api/keel/kv.proto.
_EQUAL, _GREATER, _LESS, _NOT_EQUAL = range(4)
_TARGETS = {"version": 0, "create_revision": 1, "mod_revision": 2, "value": 3}
_TARGETS |= {"number": 1000, "count": 1001}


class Condition:
    """A condition that the cluster checks in `txn`."""

    def __init__(self, compare: pb.Compare) -> None:
        self._compare = compare

    def __bool__(self) -> bool:
        raise InvalidArgumentError("only the cluster can check a condition: put it in txn(when=[])")


class Operand(Generic[T]):
    """A property of keys. Compare it by `==`, `!=`, `<` or `>` to get a `Condition`."""

    def __init__(self, keys: Key | Range, field: str) -> None:
        self._begin, self._end = to_bounds(keys)
        self._field = field
        self._convert: Callable[[Any], object] = (
            encode if field == "value" else lambda number: check_integer(number, field)
        )

    def _compare(self, result: int, other: object) -> Condition:
        fields = {"key": self._begin, "range_end": self._end, self._field: self._convert(other)}
        target = _TARGETS[self._field]
        return Condition(pb.Compare(result=result, target=target, **fields))

    def __eq__(self, other: T) -> Condition:  # type: ignore[override]
        return self._compare(_EQUAL, other)

    def __ne__(self, other: T) -> Condition:  # type: ignore[override]
        return self._compare(_NOT_EQUAL, other)

    def __lt__(self, other: T) -> Condition:
        return self._compare(_LESS, other)

    def __gt__(self, other: T) -> Condition:
        return self._compare(_GREATER, other)


def value(key: Key) -> Operand[object]:
    """The value, compared byte by byte. Every comparison is false if the key is missing."""
    return Operand(key, "value")


def number(key: Key) -> Operand[int]:
    """The value as a number, which is 0 if the key is missing."""
    return Operand(key, "number")


def count(keys: Range) -> Operand[int]:
    """The number of keys in a range."""
    return Operand(keys, "count")


def version(keys: Key | Range) -> Operand[int]:
    """The number of puts since the key was created, or 0 if it is missing."""
    return Operand(keys, "version")


def create_revision(keys: Key | Range) -> Operand[int]:
    """The revision that has created the key, or 0 if it is missing."""
    return Operand(keys, "create_revision")


def mod_revision(keys: Key | Range) -> Operand[int]:
    """The revision of the key's last change, or 0 if it is missing."""
    return Operand(keys, "mod_revision")


def exists(key: Key) -> Condition:
    """The condition that the key exists."""
    return create_revision(key) > 0


def missing(key: Key) -> Condition:
    """The condition that the key does not exist."""
    return create_revision(key) == 0
