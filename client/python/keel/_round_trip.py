"""Compares a value with the copy that was read back from its stored form."""

from __future__ import annotations

import collections.abc
import dataclasses
import datetime
import decimal
import functools
from typing import Any, Callable

from ._hints import PLAIN, TEXTS, find_codec, find_fields, find_transient, is_model, list_options
from ._number import Number
from ._pydantic import MODEL_ADVICE, ModelError

ADVICE = "change its type, or use keel.register_codec"
_TRANSIENT_ADVICE = "to leave it out, name it in the class's __keel_transient__"
_LOCK_MODULES = ("_thread", "threading", "asyncio.locks")


def is_record(kind: Any) -> bool:
    return dataclasses.is_dataclass(kind) or is_model(kind)


def list_fields(record: Any) -> dict[str, Any]:
    transient = find_transient(type(record))
    if dataclasses.is_dataclass(record):
        fields = dataclasses.fields(record)
        return {f.name: getattr(record, f.name) for f in fields if f.name not in transient}
    names = (name for name in type(record).model_fields if name not in transient)
    return {**{name: getattr(record, name) for name in names}, **(record.model_extra or {})}


def find_field_hint(kind: Any, name: str) -> Any:
    if is_model(kind):
        return getattr(kind.model_fields.get(name), "annotation", Any)
    return find_fields(kind)[name]


def check_copy(value: Any, read: Callable[[], Any]) -> Any:
    """Returns what to store: the value, or its copy if that has Decimals for plain numbers."""
    try:
        copy = read()
    except Exception as error:
        advice = MODEL_ADVICE if isinstance(error, ModelError) else ADVICE
        raise ValueError(f"it would not read back ({error}); {advice}") from error
    decimals: list[Any] = []
    if change := _find_change(value, copy, Any, False, decimals):
        raise ValueError(type(value).__name__ + change)
    return copy if decimals else value


def _find_change(value: Any, copy: Any, hint: Any, in_model: bool, decimals: list[Any]) -> str:
    """Returns the path and the kind of the first change, but no value, which may be a secret.

    Adds to `decimals` each plain number that has come back as a Decimal.
    """
    kind = type(value)
    if isinstance(value, Number):
        value, kind = value.value, int
    if type(copy) in PLAIN and value == copy and not isinstance(value, decimal.Decimal):
        return ""
    if kind is tuple and type(copy) is list and collections.abc.Sequence in list_options(hint):
        kind = list
    if kind in PLAIN and isinstance(copy, decimal.Decimal):
        decimals.append(value)
    advice = MODEL_ADVICE if in_model else ADVICE
    is_widened = isinstance(value, dict) or (kind in PLAIN and value == copy)
    if kind is not type(copy) and not (is_widened and isinstance(copy, (kind, dict, *TEXTS))):
        return f" would read back as {type(copy).__name__}, not {kind.__name__}; {advice}"
    if value is copy or (not in_model and find_codec(kind)):
        return ""
    changed = f" would read back with another value; {advice}"
    if isinstance(value, datetime.datetime):
        offset = value.utcoffset()
        if offset is None or offset.total_seconds() % 60:
            return (
                " has no time zone that other programs can read; "
                "use datetime.now(timezone.utc), or call .astimezone(timezone.utc)"
            )
        # In the hour that a zone repeats, == is false even for the same instant.
        return "" if value.isoformat() == copy.isoformat() else changed
    if isinstance(value, collections.OrderedDict) and list(value) != sorted(value, key=str):
        return " would lose its order; use a list of pairs, or a dict if the order does not matter"
    if is_record(kind):
        return _find_field_change(value, copy, in_model or is_model(kind), decimals)
    if isinstance(value, (str, int, float, list, dict)) and _attributes(value) != _attributes(copy):
        return changed
    elif isinstance(value, (list, tuple)):
        value, copy = dict(enumerate(value)), dict(enumerate(copy))
    elif isinstance(value, (set, frozenset)):
        value, copy = {each: each for each in value}, {each: each for each in copy}
    elif not isinstance(value, dict):
        return "" if value == copy else changed
    if value.keys() != copy.keys():
        return changed
    item_hint = next((each[-1] for each in list_options(hint).values() if each), Any)
    for name, each in value.items():
        if change := _find_change(each, copy[name], item_hint, in_model, decimals):
            return f".{name}{change}"
    return ""


def _find_field_change(record: Any, copy: Any, in_model: bool, decimals: list[Any]) -> str:
    kind = type(record)
    fields, copies = list_fields(record), list_fields(copy)
    if fields.keys() != copies.keys():
        return f" would read back with other fields; {MODEL_ADVICE}"
    for name, each in fields.items():
        # Pydantic does not validate defaults, so that of a URL or a path may still be a text.
        is_default = name not in getattr(record, "model_fields_set", fields)
        is_parsed = is_default and type(each) is str and type(copies[name]) not in PLAIN
        if is_parsed and str(copies[name]).rstrip("/") == each.rstrip("/"):
            continue
        hint = Any if type(each) in PLAIN else find_field_hint(kind, name)
        if change := _find_change(each, copies[name], hint, in_model, decimals):
            if is_model(kind) and getattr(kind.model_fields.get(name), "exclude", False):
                return f".{name} would be lost; remove exclude=True, or, {_TRANSIENT_ADVICE}"
            return f".{name}{change}"
    others = {*_attributes(record), *(getattr(record, "__pydantic_private__", None) or ())}
    for name in others.difference(fields, find_transient(kind), ["__orig_class__"]):
        if isinstance(getattr(kind, name, None), functools.cached_property):
            continue
        if not (hasattr(copy, name) and _is_rebuilt(getattr(record, name), getattr(copy, name))):
            return f".{name} would be lost; make it a field, or, {_TRANSIENT_ADVICE}"
    return ""


def _is_rebuilt(value: Any, copy: Any) -> bool:
    """Says whether the constructor has made an attribute again that is not stored."""
    if value is copy or type(value).__module__ in _LOCK_MODULES or (value == copy) is True:
        return True
    kind: Any = type(value)
    has_only_attributes = kind.__eq__ is object.__eq__ and bool(_attributes(value))
    return has_only_attributes and kind is type(copy) and vars(value) == vars(copy)


def _attributes(value: Any) -> Any:
    return getattr(value, "__dict__", {})
