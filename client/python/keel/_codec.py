"""Turns values into the bytes that Keel stores, and back, as docs/reference/values.md says.

A class can lose data in more ways than anyone can list. So `encode` reads each object back, and
refuses it if the copy differs.
"""

from __future__ import annotations

import base64
import collections.abc
import dataclasses
import datetime
import decimal
import enum
import functools
import json
import math
import os
import re
import typing
from typing import Any, Callable, TypeVar

from ._errors import DecodeError, InvalidArgumentError
from ._hints import (
    PLAIN,
    SEQUENCES,
    TEXTS,
    TIMES,
    UNIONS,
    Codec,
    codecs,
    find_codec,
    find_fields,
    find_items,
    infer_hint,
    is_model,
    is_subclass,
    unwrap,
)
from ._keys import decode_key
from ._number import Number
from ._pydantic import MICROSECOND, ModelError, call_hiding_input, dump_model, load_model
from ._round_trip import ADVICE, check_copy, is_record, list_fields

T = TypeVar("T")
S = TypeVar("S")

_INTEGER = re.compile(rb"-?[0-9]+")
_FRACTION = re.compile(r"(?<=\.)[0-9]+")
_ENCODER = json.JSONEncoder(
    separators=(",", ":"), sort_keys=True, ensure_ascii=False, allow_nan=False
)
# A number keeps all its digits until the type of its field is known.
_DECODER = json.JSONDecoder(parse_float=decimal.Decimal)
_MARK = int.from_bytes(os.urandom(7), "big")


class _AmbiguousError(ValueError):
    """A value fits several options of a union."""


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
    codecs[type] = Codec(stored_as, encode, decode)


def encode(value: Any) -> bytes:
    return _store_as(_encode, value)


def encode_json(value: Any) -> str:
    """Unlike `encode`, this gives text its quotes."""
    return _store_as(
        lambda each: _ENCODER.encode(_to_json(each, check=True)).encode(), value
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
        return _ENCODER.encode(_to_json(value, check=True)).encode()
    else:
        document = _to_json(value)
        is_text = isinstance(document, str)
        data = (document if is_text else _ENCODER.encode(document).removesuffix(".0")).encode()
    declared = check_copy(value, lambda: _decode(data, infer_hint(value)))
    return data if declared is value else _encode(declared)


def _to_json(value: Any, check: bool = False) -> Any:
    """With `check`, reads back each item as its own class, since a list or dict names none."""
    kind = type(value)
    if kind in PLAIN:
        return value
    if isinstance(value, Number):
        return value.value
    if check and kind in (list, set, frozenset, dict, collections.defaultdict):
        _check_distinct(value.values() if isinstance(value, dict) else value)
    if kind in (dict, collections.defaultdict):
        if all(type(name) is str for name in value):
            return {name: _to_json(each, check) for name, each in value.items()}
        items = {_to_name(name, check): _to_json(each, check) for name, each in value.items()}
        if len(items) < len(value) or len({isinstance(name, str) for name in value}) > 1:
            raise TypeError("JSON cannot tell the keys of a dict apart; give them all one type")
        return items
    if kind in (list, tuple):
        return [_to_json(each, check) for each in value]
    if kind in (set, frozenset):
        members = [_to_json(each, check) for each in value]
        return sorted(members, key=None if set(map(type, members)) in ({int}, {str}) else repr)
    document = _object_to_json(value)
    if not check:
        return document
    declared = check_copy(value, lambda: from_json(document, infer_hint(value)))
    return document if declared is value else _to_json(declared, check)


def _check_distinct(items: Any) -> None:
    """Refuses records that a reader could not tell apart with the union of their classes."""
    classes = set(map(type, items)) - PLAIN
    if len(classes) > 1 and len(classes := set(filter(is_record, classes))) > 1:
        records = [each for each in items if type(each) in classes]
        hints = tuple(dict.fromkeys(map(infer_hint, records)))
        check_copy(records, lambda: [_from_union(_to_json(r), hints, False) for r in records])


def _to_name(key: Any, check: bool) -> str:
    name = _to_json(key, check)
    if type(name) not in (str, int):
        raise TypeError(f"a {type(key).__name__} cannot be a key in JSON; use a str or an int")
    return str(name)


def _object_to_json(value: Any) -> Any:
    if codec := find_codec(type(value)):
        return _to_json(codec.encode(value))
    if isinstance(value, enum.Enum):
        return _to_json(value.value)
    if is_model(type(value)):
        return dump_model(value)
    if dataclasses.is_dataclass(value):
        return {name: _to_json(each) for name, each in list_fields(value).items()}
    if isinstance(value, TIMES):
        return value.isoformat().replace("+00:00", "Z")
    if isinstance(value, datetime.timedelta):
        return value // MICROSECOND * 1000
    if isinstance(value, TEXTS):
        return str(value)
    if isinstance(value, (bytes, bytearray)):
        return base64.b64encode(value).decode()
    for base in (str, int, float, dict, list, tuple, set, frozenset):
        if is_subclass(type(value), base):
            return _to_json(base(value))
    raise TypeError(f"{type(value).__name__} has no JSON form; {ADVICE}")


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
        raise _decode_error(key, kind, error) from error


def decode_objects(values: list[bytes], kind: Any) -> list[Any] | None:
    """Parses many dicts or dataclasses with one call. Returns None if each needs `decode`."""
    is_plain_dataclass = dataclasses.is_dataclass(kind) and not is_model(kind)
    if not (kind is dict or bool(is_plain_dataclass)) or find_codec(kind):
        return None
    try:
        # The marks show that no value has been split or merged with its neighbour.
        text = (b"[%b]" % (b",%d," % _MARK).join(values)).decode()
        items = json.loads(text) if kind is dict else _DECODER.decode(text)
        documents: list[Any] = items[::2]
        if items[1::2] != [_MARK] * (len(values) - 1) or set(map(type, documents)) != {dict}:
            return None
        if kind is dict:
            return documents
        hints = find_fields(kind)
        return [_from_fields(each, kind, hints, False) for each in documents]
    except Exception:  # Constructors raise errors of their own.
        return None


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
    kind, arguments = unwrap(hint)
    if kind is str:
        return data.decode()
    if codec := find_codec(kind):
        return call_hiding_input(codec.decode, _decode(data, codec.stored_as))
    if is_subclass(kind, bytes, bytearray, memoryview):
        return kind(data)
    if kind is int:
        if not _INTEGER.fullmatch(data):
            raise ValueError("the value is not a decimal number")
        return int(data)
    if kind is float:
        return _to_float(data)
    if hasattr(kind, "FromString"):
        return kind.FromString(data)
    if kind in UNIONS:
        options = [each for each in arguments if each is not type(None)]
        if any(map(_is_raw, options)):
            return _decode_raw_union(data, options)
        if len(options) == 1:
            is_null = data == b"null" and not is_subclass(unwrap(options[0])[0], enum.Enum)
            return None if is_null else _decode(data, options[0])
    text = data.decode()
    if hint in (dict, list):  # Without types there is nothing to convert.
        document = json.loads(text)
        return hint() if document is None else _expect(document, hint)
    # A value that is a string in JSON is stored without its quotes.
    readings: list[Callable[[str], Any]] = [_DECODER.decode, str]
    if kind is typing.Literal or is_subclass(kind, str, enum.Enum, *TIMES, *TEXTS):
        readings.reverse()
    errors = []
    for read in readings:
        try:
            return from_json(read(text), hint)
        except (TypeError, ValueError, ArithmeticError) as error:
            errors.append(error)
    raise errors[0]


def _is_raw(hint: Any) -> bool:
    return is_subclass(unwrap(hint)[0], str, bytes, bytearray)


def _decode_raw_union(data: bytes, options: list[Any]) -> Any:
    """Text and bytes that are a whole value have no quotes and no base64, and are never null."""
    errors: list[Exception] = []
    if others := tuple(each for each in options if not _is_raw(each)):
        try:
            document = _DECODER.decode(data.decode())
            if document is not None and not isinstance(document, str):
                return _from_union(document, others, False)
        except _AmbiguousError:
            raise
        except (TypeError, ValueError, ArithmeticError) as error:
            errors.append(error)
    for option in options:
        try:
            return _decode(data, option) if _is_raw(option) else from_json(data.decode(), option)
        except (TypeError, ValueError, ArithmeticError) as error:
            errors.append(error)
    raise errors[0]


def _to_float(number: Any) -> float:
    if not math.isfinite(result := float(number)):
        raise ValueError("the number does not fit into a finite float")
    return result


def _with_floats(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _with_floats(each) for name, each in value.items()}
    if isinstance(value, list):
        return list(map(_with_floats, value))
    return _to_float(value) if isinstance(value, decimal.Decimal) else value


def _expect(value: Any, *kinds: type) -> Any:
    if not isinstance(value, kinds) or (isinstance(value, bool) and bool not in kinds):
        raise TypeError(f"want {kinds[0].__name__}, but found {type(_with_floats(value)).__name__}")
    return value


def from_json(value: Any, hint: Any, strict: bool = False) -> Any:
    """Converts parsed JSON to the type of a hint. Config is `strict`: null is no empty list."""
    if type(value) is hint and hint in PLAIN:
        return value
    kind, arguments = unwrap(hint)
    convert = functools.partial(from_json, strict=strict)
    if kind in UNIONS:
        return _from_union(value, arguments, strict)
    if kind is typing.Literal:
        for option in arguments:
            if (type(stored := _to_json(option)), stored) == (type(value), value):
                return option
        raise ValueError(f"want one of {arguments}")
    if kind is Any or kind is object or not isinstance(kind, type):
        return _with_floats(value)
    if strict and value is None and kind is not type(None):
        raise TypeError("only an optional field takes null")
    if strict and kind is datetime.timedelta:
        raise TypeError("a person who writes a number does not mean nanoseconds")
    if codec := find_codec(kind):
        return call_hiding_input(codec.decode, convert(value, codec.stored_as))
    if hasattr(kind, "model_validate_json"):
        return kind.model_validate_json(json.dumps(value)) if strict else load_model(value, kind)
    if dataclasses.is_dataclass(kind):
        return _from_fields(_expect(value, dict), kind, find_fields(kind, arguments), strict)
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
        key_hint, item_hint = (*arguments, Any, Any)[:2]
        entries = {
            _from_name(name, key_hint): convert(each, item_hint)
            for name, each in ({} if value is None else _expect(value, dict)).items()
        }
        if kind is collections.defaultdict or not issubclass(kind, dict):
            return entries
        return kind(entries)
    return _from_json_scalar(value, kind)


def _from_name(name: str, hint: Any) -> Any:
    try:
        return from_json(name, hint)
    except (TypeError, ValueError):
        return from_json(int(name), hint)


def _from_fields(document: dict[str, Any], kind: Any, hints: dict[str, Any], strict: bool) -> Any:
    # Unknown fields are ignored and missing ones keep their defaults, so that old and new
    # versions of a program work together.
    arguments: dict[str, Any] = {}
    others: dict[str, Any] = {}
    fields = kind.__dataclass_fields__
    for name, hint in hints.items():
        if name in document:
            target, value = arguments if fields[name].init else others, document[name]
            try:
                is_plain = type(value) is hint and hint in PLAIN  # This saves a call.
                target[name] = value if is_plain else from_json(value, hint, strict)
            except (TypeError, ValueError) as error:
                wrapper = ModelError if isinstance(error, ModelError) else ValueError
                raise wrapper(f"{name}: {error}") from error
    record = call_hiding_input(kind, **arguments)
    for name, each in others.items():
        object.__setattr__(record, name, each)
    return record


def _from_union(value: Any, options: tuple[Any, ...], strict: bool) -> Any:
    if type(value) in (type(None), bool, int) and type(value) in options:
        return value
    if isinstance(value, dict):
        # Reading every option in full would double the work at each level of a recursive type.
        options = tuple(each for each in options if each is not type(None))
        if len(options) > 1:
            options = tuple(each for each in options if _may_fit(value, each)) or options[:1]
    results, errors = [], []
    for option in options:
        try:
            if option is not type(None):
                results.append(from_json(value, option, strict))
        except (TypeError, ValueError, ArithmeticError) as error:
            errors.append(error)
    if not results:
        raise errors[0]
    if len(results) == 1 or not isinstance(value, (dict, list)):
        return results[0]
    misfits = [_count_misfits(value, _to_json(each)) for each in results]
    best, *others = (each for each, count in zip(results, misfits) if count == min(misfits))
    for other in others:
        if other != best:
            names = f"{type(best).__name__} and {type(other).__name__}"
            raise _AmbiguousError(
                f"it fits both {names}, which need a Literal field to tell them apart"
            )
    return best


def _may_fit(document: dict[str, Any], hint: Any) -> bool:
    """Looks only at the Literal fields of an option, and at the names of its required fields."""
    kind, arguments = unwrap(hint)
    if hasattr(kind, "__required_keys__"):
        hints, required = find_items(kind)
    elif hasattr(kind, "__dataclass_fields__") and not find_codec(kind):
        hints, fields = find_fields(kind, arguments), dataclasses.fields(kind)
        missing = dataclasses.MISSING
        required = {f.name for f in fields if f.init and f.default is f.default_factory is missing}
    else:
        return kind not in PLAIN
    for name in hints.keys() & document.keys():
        field_kind, tags = unwrap(hints[name])
        if field_kind is typing.Literal and document[name] not in map(_to_json, tags):
            return False
    return required <= document.keys()


def _count_misfits(a: Any, b: Any) -> int:
    """Counts the fields that only one of two documents has."""
    if isinstance(a, dict) and isinstance(b, dict):
        return len(a.keys() ^ b.keys()) + sum(_count_misfits(a[k], b[k]) for k in a if k in b)
    return sum(map(_count_misfits, a, b)) if isinstance(a, list) and isinstance(b, list) else 0


def _from_json_scalar(value: Any, kind: Any) -> Any:
    if issubclass(kind, enum.Enum):
        return kind(_with_floats(value))
    if issubclass(kind, float):
        return kind(_to_float(_expect(value, float, int, decimal.Decimal)))
    if kind is datetime.timedelta:
        return _expect(value, int) // 1000 * MICROSECOND
    if issubclass(kind, TIMES):
        # Go writes up to nine digits of a second, but Python before 3.11 reads only three or six.
        text = _FRACTION.sub(lambda digits: digits[0][:6].ljust(6, "0"), _expect(value, str))
        return kind.fromisoformat(text.replace("Z", "+00:00"))
    if kind in (bytes, bytearray):
        # Go writes an empty slice as null.
        return kind(base64.b64decode("" if value is None else _expect(value, str), validate=True))
    if issubclass(kind, TEXTS):
        return kind(str(value))
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):
        hints = typing.get_type_hints(kind)
        return kind(*map(from_json, _expect(value, list), (hints.get(f) for f in kind._fields)))
    for base in (bool, int, str, list):
        if issubclass(kind, base):
            return kind(_with_floats(_expect(value, base)))
    return _expect(value, kind)
