"""Turns values into the bytes that Keel stores, and back, as docs/reference/values.md says.

A class can lose data in more ways than anyone can list. So `encode` reads each object back, and
refuses it if the copy differs.
"""

from __future__ import annotations

import decimal
import enum
import functools
import json
import os
import re
import typing
from typing import Any, Callable, TypeVar

from ._errors import DecodeError, InvalidArgumentError
from ._hints import (
    PLAIN,
    TEXTS,
    TIMES,
    UNIONS,
    Codec,
    add_codec,
    cache_by_hint,
    find_codec,
    infer_hint,
    is_subclass,
    unwrap,
)
from ._json_form import (
    AmbiguousError,
    Decoder,
    expect,
    find_decoder,
    from_json,
    make_union_decoder,
    to_float,
    to_json,
)
from ._keys import decode_key
from ._number import Number
from ._pydantic import call_hiding_input
from ._round_trip import check_copy, is_record

T = TypeVar("T")
S = TypeVar("S")

_INTEGER = re.compile(rb"-?[0-9]+")
_ENCODER = json.JSONEncoder(
    separators=(",", ":"), sort_keys=True, ensure_ascii=False, allow_nan=False
)
# A number keeps all its digits until the type of its field is known.
_DECODER = json.JSONDecoder(parse_float=decimal.Decimal)
_PLAIN_DECODER = json.JSONDecoder()
_MARK = int.from_bytes(os.urandom(7), "big")
_SEPARATOR = b",%d," % _MARK


def register_codec(
    type: type[T], stored_as: type[S], *, encode: Callable[[T], S], decode: Callable[[S], T]
) -> None:
    """Makes all clients store a class and its subclasses as another type, such as str or bytes.

        keel.register_codec(Fraction, str, encode=str, decode=Fraction)

    The codec also applies inside lists, dicts and dataclasses, but not inside Pydantic models,
    which have serializers for that. A put checks only that `decode` returns the value's class.
    """
    if not is_subclass(type, object) or type in (*PLAIN, bytes, list, dict, object, stored_as):
        raise InvalidArgumentError(
            f"cannot register a codec for {type!r}: want a class other than bytes, the types of "
            "JSON and the type that it is stored as"
        )
    check_value_type(stored_as)
    add_codec(type, Codec(stored_as, encode, decode))


def encode(value: Any) -> bytes:
    return _store_as(_encode, value)


def encode_json(value: Any) -> str:
    """Unlike `encode`, this gives text its quotes."""
    return _store_as(
        lambda each: _ENCODER.encode(to_json(each, check=True)).encode(), value
    ).decode()


def _store_as(convert: Callable[[Any], bytes], value: Any) -> bytes:
    try:
        return convert(value)
    except Exception as error:  # Serializers, constructors and codecs raise errors of their own.
        raise InvalidArgumentError(f"cannot store this {type(value).__name__}: {error}") from error


def _encode(value: Any) -> bytes:
    kind = type(value)
    if kind in (str, int) or isinstance(value, Number):
        return str(value).encode()
    if value is None:
        raise TypeError("delete the key instead")
    if codec := find_codec(kind):
        data = _encode(codec.encode(value))
    elif isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    elif hasattr(kind, "SerializeToString"):
        return bytes(value.SerializeToString())
    elif isinstance(value, (dict, list, tuple, set, frozenset)):
        return _ENCODER.encode(to_json(value, check=True)).encode()
    else:
        document = to_json(value)
        is_text = isinstance(document, str)
        data = (document if is_text else _ENCODER.encode(document).removesuffix(".0")).encode()
    declared = check_copy(value, lambda: _decode(data, infer_hint(value)))
    return data if declared is value else _encode(declared)


def check_value_type(kind: object) -> None:
    """Refuses a value in the place of a type, such as the default that `dict.get` takes there."""
    is_hint = type(kind).__module__ in ("typing", "typing_extensions", "types")
    if not (isinstance(kind, type) or is_hint or hasattr(kind, "__supertype__")):
        raise InvalidArgumentError(f"invalid type {kind!r}: want the value's type, such as int")


def decode(key: bytes, data: bytes, kind: type[T]) -> T:
    """Returns the value of a key as the given type."""
    try:
        value: T = _find_reader(kind)(data)
        return value
    except Exception as error:  # Constructors and validators raise errors of their own.
        raise _decode_error(key, kind, error) from error


def decode_objects(values: list[bytes], kind: Any) -> list[Any] | None:
    """Parses many dicts or records with one call. Returns None if each needs `decode`."""
    try:
        decode_record = _find_record_decoder(kind)
        if decode_record is None and kind is not dict:
            return None
        # The marks show that no value has been split or merged with its neighbour.
        text = (b"[%b]" % _SEPARATOR.join(values)).decode()
        items, end = (_DECODER if decode_record else _PLAIN_DECODER).raw_decode(text)
        if end < len(text) or items[1::2] != [_MARK] * (len(values) - 1):
            return None
        documents: list[Any] = items[::2]
        if set(map(type, documents)) != {dict}:
            return None
        return [decode_record(each) for each in documents] if decode_record else documents
    except Exception:  # Constructors raise errors of their own.
        return None


@cache_by_hint
def _find_record_decoder(hint: Any) -> Decoder | None:
    """Returns None unless the type is a record that is stored as JSON."""
    kind = unwrap(hint)[0]
    if not (is_record(kind) or hasattr(kind, "__required_keys__")) or find_codec(kind):
        return None
    return find_decoder(hint, False)


def decode_json(key: bytes, text: str, kind: type[T]) -> T:
    """Reads what `encode_json` has written."""
    try:
        value: T = from_json(_DECODER.decode(text), kind)
        return value
    except Exception as error:
        raise _decode_error(key, kind, error) from error


def _decode_error(key: bytes, kind: object, error: Exception) -> DecodeError:
    name = getattr(kind, "__name__", kind)
    return DecodeError(f"cannot read the key {decode_key(key)!r} as {name}: {error}")


def _decode(data: bytes, hint: Any) -> Any:
    return _find_reader(hint)(data)


@cache_by_hint
def _find_reader(hint: Any) -> Callable[[bytes], Any]:
    """Returns the function that reads a whole value of this type."""
    kind, arguments = unwrap(hint)
    if kind is str:
        return lambda data: data.decode()
    if codec := find_codec(kind):
        return lambda data: call_hiding_input(codec.decode, _decode(data, codec.stored_as))
    if is_subclass(kind, bytes, bytearray, memoryview):
        return lambda data: kind(data)
    if kind in (int, float):
        return _read_integer if kind is int else to_float
    if hasattr(kind, "FromString"):
        return lambda data: kind.FromString(data)
    if kind in UNIONS:
        options = [each for each in arguments if each is not type(None)]
        if any(map(_is_raw, options)):
            return lambda data: _decode_raw_union(data, options)
        if len(options) == 1:
            null = None if is_subclass(unwrap(options[0])[0], enum.Enum) else b"null"
            return lambda data: None if data == null else _decode(data, options[0])
    if hint in (dict, list):  # Without types there is nothing to convert.
        return functools.partial(_read_untyped, hint)
    # A value that is a string in JSON is stored without its quotes.
    is_text = kind is typing.Literal or is_subclass(kind, str, enum.Enum, *TIMES, *TEXTS)
    readings = (str, _parse) if is_text else (_parse, str)
    return functools.partial(_read_either, find_decoder(hint, False), *readings)


def _read_integer(data: bytes) -> int:
    if not _INTEGER.fullmatch(data):
        raise ValueError("the value is not a decimal number")
    return int(data)


def _read_untyped(kind: type, data: bytes) -> Any:
    document = json.loads(data.decode())
    return kind() if document is None else expect(document, kind)


def _read_either(convert: Decoder, first: Decoder, second: Decoder, data: bytes) -> Any:
    text, errors = data.decode(), []
    for read in first, second:
        try:
            return convert(read(text))
        except (TypeError, ValueError, ArithmeticError) as error:
            errors.append(error)
    raise errors[0]


def _parse(text: str) -> Any:
    """Saves the search for white space around an object, which few values have."""
    if text[:1] == "{":
        document, end = _DECODER.raw_decode(text)
        if end == len(text):
            return document
    return _DECODER.decode(text)


def _is_raw(hint: Any) -> bool:
    return is_subclass(unwrap(hint)[0], str, bytes, bytearray)


def _decode_raw_union(data: bytes, options: list[Any]) -> Any:
    """Text and bytes that are a whole value have no quotes and no base64, and are never null."""
    errors: list[Exception] = []
    if others := tuple(each for each in options if not _is_raw(each)):
        try:
            document = _DECODER.decode(data.decode())
            if document is not None and not isinstance(document, str):
                return make_union_decoder(others, False)(document)
        except AmbiguousError:
            raise
        except (TypeError, ValueError, ArithmeticError) as error:
            errors.append(error)
    for option in options:
        try:
            return _decode(data, option) if _is_raw(option) else from_json(data.decode(), option)
        except (TypeError, ValueError, ArithmeticError) as error:
            errors.append(error)
    raise errors[0]
