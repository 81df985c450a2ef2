"""Turns values into the bytes that Keel stores, and back, as the clients in other languages do."""

from __future__ import annotations

import base64
import collections.abc
import dataclasses
import datetime
import decimal
import enum
import functools
import json
import re
import types
import typing
import uuid
from typing import Any, TypeVar

from ._errors import DecodeError, InvalidArgumentError
from ._keys import decode_key
from ._number import Number

T = TypeVar("T")

_INTEGER = re.compile(rb"-?[0-9]+")
_FRACTION = re.compile(r"(?<=\.)[0-9]+")
UNIONS = (typing.Union, getattr(types, "UnionType", typing.Union))
TIMES = (datetime.date, datetime.time)
TEXTS = (uuid.UUID, decimal.Decimal)
SEQUENCES: dict[type, type] = {
    list: list,
    tuple: tuple,
    set: set,
    frozenset: frozenset,
    collections.abc.Sequence: list,
}


def encode(value: Any) -> bytes:
    if isinstance(value, bytes):
        return value
    try:
        if isinstance(value, str):
            return value.encode()
        if isinstance(value, (bytearray, memoryview)):
            return bytes(value)
        if isinstance(value, Number):
            return str(value).encode()
        if isinstance(value, float):
            return float.__repr__(value).removesuffix(".0").encode()
        if hasattr(value, "SerializeToString"):
            return bytes(value.SerializeToString())
        if value is None:
            raise TypeError("delete the key instead")
        return json.dumps(
            value,
            default=_to_json,
            separators=(",", ":"),
            sort_keys=True,
            ensure_ascii=False,
            allow_nan=False,
        ).encode()
    except (TypeError, ValueError, RecursionError) as error:
        raise InvalidArgumentError(f"cannot store this {type(value).__name__}: {error}") from None


def _to_json(value: Any) -> Any:
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if hasattr(value, "model_dump"):
        return value.model_dump(mode="json", by_alias=True)
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, TIMES):
        return value.isoformat()
    if isinstance(value, (Number, *TEXTS)):
        return str(value)
    if isinstance(value, (bytes, bytearray)):
        return base64.b64encode(value).decode()
    if isinstance(value, (set, frozenset)):
        return sorted(value)
    raise TypeError(f"{type(value).__name__} has no JSON form; use a dataclass, a dict or bytes")


def check_value_type(kind: object) -> None:
    """Refuses a value in the place of a type, such as the default that `dict.get` takes there."""
    is_hint = type(kind).__module__ in ("typing", "typing_extensions", "types")
    if not (isinstance(kind, type) or is_hint or hasattr(kind, "__supertype__")):
        raise InvalidArgumentError(f"invalid type {kind!r}: want the value's type, such as int")


def decode(key: bytes, data: bytes, kind: type[T]) -> T:
    """Returns the value of a key as the given type."""
    try:
        value: T = _decode(data, kind)
        return value
    except Exception as error:  # Constructors and validators raise errors of their own.
        name = getattr(kind, "__name__", kind)
        raise DecodeError(f"cannot read the key {decode_key(key)!r} as {name}: {error}") from error


def _decode(data: bytes, kind: Any) -> Any:
    if kind is str:
        return data.decode()
    if kind is bytes:
        return data
    if kind is int:
        if not _INTEGER.fullmatch(data):
            raise ValueError("the value is not a decimal number")
        return int(data)
    if kind is float:
        return float(data)
    if hasattr(kind, "FromString"):
        return kind.FromString(data)
    if isinstance(kind, enum.EnumMeta) and issubclass(kind, str):
        return kind(data.decode())
    return from_json(json.loads(data), kind)


@functools.lru_cache(maxsize=1024)
def find_fields(kind: Any) -> dict[str, Any]:
    hints = typing.get_type_hints(kind)
    return {field.name: hints[field.name] for field in dataclasses.fields(kind) if field.init}


@functools.lru_cache(maxsize=1024)
def find_items(kind: Any) -> tuple[dict[str, Any], set[str]]:
    """Returns the types of a TypedDict's items, and the names of the required ones."""
    # `__required_keys__` overlooks a NotRequired in an annotation that is a string.
    marked = typing.get_type_hints(kind, include_extras=True)
    optional = {k for k in marked if str(typing.get_origin(marked[k])).endswith(".NotRequired")}
    return typing.get_type_hints(kind), set(kind.__required_keys__) - optional


def _expect(value: Any, *kinds: type) -> Any:
    if not isinstance(value, kinds) or (isinstance(value, bool) and bool not in kinds):
        raise TypeError(f"want {kinds[0].__name__}, but found {type(value).__name__}")
    return value


def from_json(value: Any, hint: Any, strict: bool = False) -> Any:
    """Converts parsed JSON to the type of a hint. With `strict`, null is no empty list or dict."""
    kind, arguments = typing.get_origin(hint) or hint, typing.get_args(hint)
    convert = functools.partial(from_json, strict=strict)
    if kind in UNIONS:
        if value is None and type(None) in arguments:
            return None
        for option in arguments[:-1]:
            try:
                return convert(value, option)
            except (TypeError, ValueError):
                continue
        return convert(value, arguments[-1])
    if kind is typing.Literal and (type(value), value) not in [(type(a), a) for a in arguments]:
        raise ValueError(f"want one of {arguments}")
    if kind is Any or kind is object or not isinstance(kind, type):
        return value
    if strict and value is None and kind is not type(None):
        raise TypeError("only an optional field takes null")
    if hasattr(kind, "model_validate_json"):
        return kind.model_validate_json(json.dumps(value))
    if dataclasses.is_dataclass(kind):
        # Unknown fields are ignored and missing ones keep their defaults, so that old and new
        # versions of a program work together.
        fields = find_fields(kind)
        known = {name: each for name, each in _expect(value, dict).items() if name in fields}
        return kind(**{name: convert(each, fields[name]) for name, each in known.items()})
    if hasattr(kind, "__required_keys__"):
        hints, required = find_items(kind)
        if missing := required - set(_expect(value, dict)):
            raise ValueError(f"the field {min(missing)!r} is missing")
        return {name: convert(each, hints.get(name, Any)) for name, each in value.items()}
    if kind in SEQUENCES:
        # Go writes an empty slice or map as null.
        items = [] if value is None else _expect(value, list)
        if kind is tuple and arguments and arguments[-1] is not ...:
            if len(items) != len(arguments):
                raise ValueError(f"want {len(arguments)} items, but found {len(items)}")
            return tuple(map(convert, items, arguments))
        items = [convert(each, arguments[0] if arguments else Any) for each in items]
        return SEQUENCES[kind](items)
    if issubclass(kind, collections.abc.Mapping):
        key_hint, item_hint = arguments or (Any, Any)
        return {
            int(name) if key_hint is int else convert(name, key_hint): convert(each, item_hint)
            for name, each in ({} if value is None else _expect(value, dict)).items()
        }
    return _from_json_scalar(value, kind)


def _from_json_scalar(value: Any, kind: Any) -> Any:
    if kind is float:
        return float(_expect(value, float, int))
    if issubclass(kind, TIMES):
        # Go writes up to nine digits of a second, but Python before 3.11 reads only three or six.
        text = _FRACTION.sub(lambda digits: digits[0][:6].ljust(6, "0"), _expect(value, str))
        return kind.fromisoformat(text.replace("Z", "+00:00"))
    if kind in (bytes, bytearray):
        # Go writes an empty slice as null.
        return kind(base64.b64decode("" if value is None else _expect(value, str), validate=True))
    if issubclass(kind, TEXTS):
        return kind(str(value))
    if issubclass(kind, enum.Enum):
        return kind(value)
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):
        hints = typing.get_type_hints(kind)
        return kind(*map(from_json, _expect(value, list), (hints.get(f) for f in kind._fields)))
    return _expect(value, kind)
