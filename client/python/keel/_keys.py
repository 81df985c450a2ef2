"""Keys and ranges of keys."""

from __future__ import annotations

import warnings
from typing import Union

from ._errors import InvalidArgumentError

Key = Union[str, bytes]

NUMBER_DIGITS = 20
INT64_MIN, INT64_MAX = -(2**63), 2**63 - 1
# The lowest possible key. If a range ends with it, the server applies no upper limit.
_ZERO = b"\0"


def to_bytes(text: Key) -> bytes:
    if isinstance(text, bytes):
        return text
    if not isinstance(text, str):
        raise InvalidArgumentError(f"invalid key {text!r}: want str or bytes")
    try:
        return text.encode("utf-8", "surrogateescape")
    except UnicodeError as error:
        raise InvalidArgumentError(f"invalid key {text!r}: {error}") from None


def encode_key(key: Key) -> bytes:
    if encoded := to_bytes(key):
        return encoded
    raise InvalidArgumentError("the key is empty: want at least one character")


def decode_key(key: bytes) -> str:
    """Returns text that encodes to the same bytes again, even if they are not UTF-8."""
    return key.decode("utf-8", "surrogateescape")


def check_integer(number: int, name: str, lowest: int = INT64_MIN) -> int:
    if not isinstance(number, int) or isinstance(number, bool) or not lowest <= number <= INT64_MAX:
        raise InvalidArgumentError(
            f"invalid {name} {number!r}: want an integer from {lowest} to {INT64_MAX}"
        )
    return number


def pad(number: int) -> str:
    """Returns the number as it appears in the key of a row: with 20 digits, so that keys sort."""
    return str(check_integer(number, "number for a key", 0)).zfill(NUMBER_DIGITS)


class Range:
    """The keys from `begin` up to `end`, which is excluded. Without `end`, there is no limit."""

    __slots__ = ("begin", "end")

    def __init__(self, begin: Key = b"", end: Key | None = None) -> None:
        self.begin = to_bytes(begin) or _ZERO
        self.end = _ZERO if end is None else encode_key(end)

    def __contains__(self, key: Key) -> bool:
        encoded = to_bytes(key)
        return self.begin <= encoded and (self.end == _ZERO or encoded < self.end)

    def __repr__(self) -> str:
        return f"Range({self.begin!r}, {None if self.end == _ZERO else self.end!r})"


def prefix(text: Key) -> Range:
    """Returns the range of all keys that begin with the text."""
    begin = to_bytes(text)
    stem = begin.rstrip(b"\xff")
    return Range(begin, stem[:-1] + bytes([stem[-1] + 1]) if stem else None)


def warn_if_like_prefix(method: str, keys: Key | Range) -> None:
    """Warns the caller of a method that takes a string as one key."""
    if isinstance(keys, str) and keys.endswith("/"):
        warnings.warn(
            f"{method}({keys!r}) means only this one key: pass keel.prefix({keys!r}) for all keys "
            "that begin with it, or pass bytes if you do mean one key",
            stacklevel=3,
        )


def to_bounds(keys: Key | Range) -> tuple[bytes, bytes]:
    """Returns `key` and `range_end` for a request."""
    return (keys.begin, keys.end) if isinstance(keys, Range) else (encode_key(keys), b"")


def narrow(keys: Key | Range, after: Key | None, reverse: bool) -> Range:
    """Returns the part of a prefix or a range that follows the key `after` in a scan."""
    whole = keys if isinstance(keys, Range) else prefix(keys)
    if after is None:
        return whole
    last = encode_key(after)
    if last not in whole:
        raise InvalidArgumentError(
            f"invalid after {after!r}: want a whole key within {keys!r}, such as entry.key"
        )
    if not reverse:
        return Range(last + _ZERO, whole.end)
    if last == whole.begin:
        return Range(b"\1", b"\1")  # This range is empty.
    return Range(whole.begin, last)
