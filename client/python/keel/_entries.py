"""The results of reads and watches."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from typing import Generic, Literal, TypeVar

from . import _proto as pb
from ._codec import decode
from ._errors import InvalidArgumentError
from ._keys import decode_key

T = TypeVar("T")


class Entry(Generic[T]):
    """A stored key with its value and its metadata."""

    def __init__(self, kv: pb.KeyValue, type: type[T]) -> None:
        self._kv = kv
        self._type = type

    @property
    def key(self) -> str:
        """The key. Bytes that are not UTF-8 become surrogates, which the client accepts back."""
        return decode_key(self._kv.key)

    @cached_property
    def value(self) -> T:
        """The value as the requested type. It raises `DecodeError` if it has another type."""
        if not self._kv.version:
            raise InvalidArgumentError(f"the key {self.key!r} was deleted, and has no value")
        return decode(self._kv.key, self._kv.value, self._type)

    @property
    def raw_key(self) -> bytes:
        """The key as it is stored."""
        return self._kv.key

    @property
    def raw_value(self) -> bytes:
        """The value as it is stored."""
        return self._kv.value

    @property
    def create_revision(self) -> int:
        """The revision that has created the key."""
        return self._kv.create_revision

    @property
    def mod_revision(self) -> int:
        """The revision of the last change."""
        return self._kv.mod_revision

    @property
    def version(self) -> int:
        """The number of puts since the key was created."""
        return self._kv.version

    @property
    def lease(self) -> int:
        """The id of the key's lease, or 0."""
        return self._kv.lease

    @property
    def expires_at_ms(self) -> int:
        """The deadline of a key with a TTL, in milliseconds since 1970, or 0."""
        return self._kv.expires_at_ms

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Entry) and self._kv == other._kv

    def __hash__(self) -> int:
        return hash((self.raw_key, self.mod_revision))

    def __repr__(self) -> str:
        return f"Entry({self.key!r}, {self.raw_value!r}, mod_revision={self.mod_revision})"


@dataclass(frozen=True)
class Event(Generic[T]):
    """A change of a key.

    Attributes:
        type: "put" or "delete".
        entry: The key after the change. After a delete it has only `key` and `mod_revision`.
        previous: The key before the change, if it existed and the watch has `previous=True`.
    """

    type: Literal["put", "delete"]
    entry: Entry[T]
    previous: Entry[T] | None

    @property
    def key(self) -> str:
        """The key that has changed."""
        return self.entry.key

    @property
    def value(self) -> T | None:
        """The new value, or None after a delete."""
        return self.entry.value if self.type == "put" else None

    @property
    def revision(self) -> int:
        """The revision of the change. The events of one transaction share it."""
        return self.entry.mod_revision
