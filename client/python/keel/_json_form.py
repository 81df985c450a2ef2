"""Converts values to parsed JSON and back, as docs/reference/values.md says.

Looking into a type hint takes much longer than converting a value. So each hint gets a decoder: a
function that is built once, and has already made all decisions that depend only on the hint.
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
import re
import typing
from typing import Any, Callable

from ._hints import (
    PLAIN,
    SEQUENCES,
    TEXTS,
    TIMES,
    UNIONS,
    cache_by_hint,
    find_codec,
    find_fields,
    find_items,
    infer_hint,
    is_model,
    is_subclass,
    unwrap,
)
from ._number import Number
from ._pydantic import (
    MICROSECOND,
    ModelError,
    call_hiding_input,
    dump_model,
    hide_input,
    load_model,
)
from ._round_trip import ADVICE, check_copy, is_record, list_fields

Decoder = Callable[[Any], Any]

# Go writes up to nine digits of a second, but Python before 3.11 reads only three or six.
_ODD_FRACTION = re.compile(r"\.(?![0-9]{6}(?![0-9]))[0-9]+")


class AmbiguousError(ValueError):
    """A value fits several options of a union."""


def to_json(value: Any, check: bool = False) -> Any:
    """With `check`, reads back each item as its own class, since a list or dict names none."""
    kind = type(value)
    if kind in PLAIN:
        return value
    if isinstance(value, Number):
        return value.value
    if kind is dict and PLAIN.issuperset(map(type, value.values())) and _has_text_keys(value):
        return value
    if check and kind in (list, set, frozenset, dict, collections.defaultdict):
        _check_distinct(value.values() if isinstance(value, dict) else value)
    if kind in (dict, collections.defaultdict):
        if _has_text_keys(value):
            return {name: to_json(each, check) for name, each in value.items()}
        items = {_to_name(name, check): to_json(each, check) for name, each in value.items()}
        if len(items) < len(value) or len({isinstance(name, str) for name in value}) > 1:
            raise TypeError("JSON cannot tell the keys of a dict apart; give them all one type")
        return items
    if kind in (list, tuple):
        return [to_json(each, check) for each in value]
    if kind in (set, frozenset):
        members = [to_json(each, check) for each in value]
        return sorted(members, key=None if set(map(type, members)) in ({int}, {str}) else repr)
    document = _object_to_json(value)
    if not check:
        return document
    declared = check_copy(value, lambda: from_json(document, infer_hint(value)))
    return document if declared is value else to_json(declared, check)


def _has_text_keys(items: dict[Any, Any]) -> bool:
    return {str}.issuperset(map(type, items))


def _check_distinct(items: Any) -> None:
    """Refuses records that a reader could not tell apart with the union of their classes."""
    classes = set(map(type, items)) - PLAIN
    if len(classes) > 1 and len(classes := set(filter(is_record, classes))) > 1:
        records = [each for each in items if type(each) in classes]
        hints = tuple(dict.fromkeys(map(infer_hint, records)))
        decode = make_union_decoder(hints, False)
        check_copy(records, lambda: [decode(to_json(each)) for each in records])


def _to_name(key: Any, check: bool) -> str:
    name = to_json(key, check)
    if type(name) not in (str, int):
        raise TypeError(f"a {type(key).__name__} cannot be a key in JSON; use a str or an int")
    return str(name)


def _object_to_json(value: Any) -> Any:
    if codec := find_codec(type(value)):
        return to_json(codec.encode(value))
    if isinstance(value, enum.Enum):
        return to_json(value.value)
    if is_model(type(value)):
        return dump_model(value)
    if dataclasses.is_dataclass(value):
        return {name: to_json(each) for name, each in list_fields(value).items()}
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
            return to_json(base(value))
    raise TypeError(f"{type(value).__name__} has no JSON form; {ADVICE}")


def to_float(number: Any) -> float:
    if not math.isfinite(result := float(number)):
        raise ValueError("the number does not fit into a finite float")
    return result


def _with_floats(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _with_floats(each) for name, each in value.items()}
    if isinstance(value, list):
        return list(map(_with_floats, value))
    return to_float(value) if isinstance(value, decimal.Decimal) else value


def expect(value: Any, *kinds: type) -> Any:
    if not isinstance(value, kinds) or (isinstance(value, bool) and bool not in kinds):
        raise TypeError(f"want {kinds[0].__name__}, but found {type(_with_floats(value)).__name__}")
    return value


def from_json(value: Any, hint: Any, strict: bool = False) -> Any:
    """Converts parsed JSON to the type of a hint. Config is `strict`: null is no empty list."""
    return find_decoder(hint, strict)(value)


@cache_by_hint
def find_decoder(hint: Any, strict: bool) -> Decoder:
    """A decoder finds those of its parts when it first needs them, because a type may contain
    itself, or name a class that is defined later."""
    kind, arguments = unwrap(hint)
    if kind in UNIONS:
        return make_union_decoder(arguments, strict)
    if kind is typing.Literal:
        return _make_literal_decoder(arguments)
    if kind is Any or kind is object or not isinstance(kind, type):
        return _with_floats
    decode = _make_class_decoder(kind, arguments, strict)

    def decode_strictly(value: Any) -> Any:
        if value is None and kind is not type(None):
            raise TypeError("only an optional field takes null")
        if kind is datetime.timedelta:
            raise TypeError("a person who writes a number does not mean nanoseconds")
        return decode(value)

    def decode_plain(value: Any) -> Any:
        return value if type(value) is hint else decode_other(value)

    decode_other = decode_strictly if strict else decode
    return decode_plain if hint is kind and kind in PLAIN else decode_other


def _find_later(hints: collections.abc.Sequence[Any], strict: bool) -> Callable[[], list[Decoder]]:
    return functools.cache(lambda: [find_decoder(each, strict) for each in hints])


def _make_class_decoder(kind: Any, arguments: tuple[Any, ...], strict: bool) -> Decoder:
    if codec := find_codec(kind):
        stored = _find_later([codec.stored_as], strict)
        return lambda value: call_hiding_input(codec.decode, stored()[0](value))
    if is_model(kind) and strict:
        return lambda value: kind.model_validate_json(json.dumps(value))
    if is_model(kind):
        return functools.partial(load_model, kind)
    if dataclasses.is_dataclass(kind):
        return _make_dataclass_decoder(kind, arguments, strict)
    if hasattr(kind, "__required_keys__"):
        return _make_typed_dict_decoder(kind, strict)
    if kind is tuple and arguments and arguments[-1] is not ...:
        return _make_tuple_decoder(arguments, strict)
    if kind in SEQUENCES:
        return _make_sequence_decoder(SEQUENCES[kind], arguments[0] if arguments else Any, strict)
    if issubclass(kind, collections.abc.Mapping):
        key_hint, item_hint = (*arguments, Any, Any)[:2]
        return _make_mapping_decoder(kind, key_hint, item_hint, strict)
    return _make_scalar_decoder(kind)


def _make_literal_decoder(options: tuple[Any, ...]) -> Decoder:
    def decode(value: Any) -> Any:
        for option in options:
            if type(stored := to_json(option)) is type(value) and stored == value:
                return option
        raise ValueError(f"want one of {options}")

    return decode


def _make_dataclass_decoder(kind: Any, arguments: tuple[Any, ...], strict: bool) -> Decoder:
    @functools.cache
    def list_decoders() -> list[tuple[str, Any, Decoder]]:
        hints = find_fields(kind, arguments)
        # A value that has the plain type of its field needs no call of the decoder.
        plain = {name: each for name, each in hints.items() if type(each) is type and each in PLAIN}
        return [(name, plain.get(name), find_decoder(each, strict)) for name, each in hints.items()]

    set_later = [each.name for each in dataclasses.fields(kind) if not each.init]

    def decode(document: Any) -> Any:
        if type(document) is not dict:
            expect(document, dict)
        # Unknown fields are ignored and missing ones keep their defaults, so that old and new
        # versions of a program work together.
        fields = {}
        for name, plain, decode_field in list_decoders():
            if name in document:
                value = document[name]
                try:
                    fields[name] = value if type(value) is plain else decode_field(value)
                except (TypeError, ValueError) as error:
                    wrapper = ModelError if isinstance(error, ModelError) else ValueError
                    raise wrapper(f"{name}: {error}") from error
        others = _take_out(fields, set_later) if set_later else ()
        try:
            record = kind(**fields)
        except ValueError as error:
            if (replacement := hide_input(error)) is None:
                raise
        else:
            for name, value in others:
                object.__setattr__(record, name, value)
            return record
        raise replacement

    return decode


def _take_out(fields: dict[str, Any], names: list[str]) -> list[tuple[str, Any]]:
    return [(name, fields.pop(name)) for name in names if name in fields]


def _make_typed_dict_decoder(kind: Any, strict: bool) -> Decoder:
    @functools.cache
    def find_decoders() -> tuple[dict[str, Decoder], set[str]]:
        hints, required = find_items(kind)
        return {name: find_decoder(hint, strict) for name, hint in hints.items()}, required

    def decode(value: Any) -> Any:
        decoders, required = find_decoders()
        if missing := required.difference(expect(value, dict)):
            raise ValueError(f"the field {min(missing)!r} is missing")
        return {name: decoders.get(name, _with_floats)(each) for name, each in value.items()}

    return decode


def _to_list(value: Any) -> Any:
    # Go writes an empty slice or map as null.
    return value if type(value) is list else [] if value is None else expect(value, list)


def _make_tuple_decoder(hints: tuple[Any, ...], strict: bool) -> Decoder:
    find_decoders = _find_later(hints, strict)

    def decode(value: Any) -> Any:
        if len(items := _to_list(value)) != len(hints):
            raise ValueError(f"want {len(hints)} items, but found {len(items)}")
        return tuple(decode_item(each) for decode_item, each in zip(find_decoders(), items))

    return decode


def _make_sequence_decoder(kind: type, item_hint: Any, strict: bool) -> Decoder:
    find_decoders = _find_later([item_hint], strict)

    def decode(value: Any) -> Any:
        (decode_item,) = find_decoders()
        items = [decode_item(each) for each in _to_list(value)]
        return items if kind is list else kind(items)

    return decode


def _make_mapping_decoder(kind: Any, key_hint: Any, item_hint: Any, strict: bool) -> Decoder:
    decode_key, find_decoders = find_decoder(key_hint, False), _find_later([item_hint], strict)
    is_dict = kind in (dict, collections.defaultdict) or not issubclass(kind, dict)

    def decode_name(name: str) -> Any:
        try:
            return decode_key(name)
        except (TypeError, ValueError):
            return decode_key(int(name))

    def decode(value: Any) -> Any:
        (decode_item,) = find_decoders()
        document = {} if value is None else expect(value, dict)
        entries = {decode_name(name): decode_item(each) for name, each in document.items()}
        return entries if is_dict else kind(entries)

    return decode


def make_union_decoder(options: tuple[Any, ...], strict: bool) -> Decoder:
    unchanged = [kind for kind in (type(None), bool, int) if kind in options]
    hints = [each for each in options if each is not type(None)]
    find_decoders = _find_later(hints, strict)

    def decode(value: Any) -> Any:
        if type(value) in unchanged:
            return value
        decoders = find_decoders()
        if len(decoders) == 1:
            return decoders[0](value)
        if isinstance(value, dict):
            # Reading every option in full would double the work at each level of a recursive type.
            fitting = [each for each, hint in zip(decoders, hints) if _may_fit(value, hint)]
            decoders = fitting or decoders[:1]
        return _choose_option(value, decoders)

    return decode


def _choose_option(value: Any, decoders: list[Decoder]) -> Any:
    results, errors = [], []
    for decode in decoders:
        try:
            results.append(decode(value))
        except (TypeError, ValueError, ArithmeticError) as error:
            errors.append(error)
    if not results:
        raise errors[0]
    if len(results) == 1 or not isinstance(value, (dict, list)):
        return results[0]
    misfits = [_count_misfits(value, to_json(each)) for each in results]
    best, *others = (each for each, count in zip(results, misfits) if count == min(misfits))
    for other in others:
        if other != best:
            names = f"{type(best).__name__} and {type(other).__name__}"
            raise AmbiguousError(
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
        if field_kind is typing.Literal and document[name] not in map(to_json, tags):
            return False
    return required <= document.keys()


def _count_misfits(a: Any, b: Any) -> int:
    """Counts the fields that only one of two documents has."""
    if isinstance(a, dict) and isinstance(b, dict):
        return len(a.keys() ^ b.keys()) + sum(_count_misfits(a[k], b[k]) for k in a if k in b)
    return sum(map(_count_misfits, a, b)) if isinstance(a, list) and isinstance(b, list) else 0


def _make_scalar_decoder(kind: Any) -> Decoder:
    if issubclass(kind, enum.Enum):
        return lambda value: kind(value if type(value) is str else _with_floats(value))
    if issubclass(kind, float):
        return lambda value: kind(to_float(expect(value, float, int, decimal.Decimal)))
    if kind is datetime.timedelta:
        return lambda value: expect(value, int) // 1000 * MICROSECOND
    if issubclass(kind, TIMES):
        return functools.partial(_decode_time, kind)
    if kind in (bytes, bytearray):
        return functools.partial(_decode_bytes, kind)
    if issubclass(kind, TEXTS):
        return lambda value: kind(str(value))
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):
        return _make_named_tuple_decoder(kind)
    for base in (bool, int, str, list):
        if issubclass(kind, base):
            return functools.partial(_decode_subclass, kind, base)
    return lambda value: expect(value, kind)


def _decode_time(kind: Any, value: Any) -> Any:
    text = value if type(value) is str else expect(value, str)
    text = _ODD_FRACTION.sub(_to_six_digits, text)
    return kind.fromisoformat(text.replace("Z", "+00:00"))


def _to_six_digits(fraction: re.Match[str]) -> str:
    return fraction[0][:7].ljust(7, "0")


def _decode_bytes(kind: Any, value: Any) -> Any:
    # Go writes an empty slice as null.
    return kind(base64.b64decode("" if value is None else expect(value, str), validate=True))


def _decode_subclass(kind: Any, base: type, value: Any) -> Any:
    return kind(_with_floats(expect(value, base)))


def _make_named_tuple_decoder(kind: Any) -> Decoder:
    @functools.cache
    def find_decoders() -> list[Decoder]:
        hints = typing.get_type_hints(kind)
        return [find_decoder(hints.get(name), False) for name in kind._fields]

    def decode(value: Any) -> Any:
        pairs = zip(find_decoders(), expect(value, list))
        return kind(*(decode_item(each) for decode_item, each in pairs))

    return decode
