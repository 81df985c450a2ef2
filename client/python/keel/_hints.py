"""Looks into type hints, for the code that converts values and config."""

from __future__ import annotations

import collections.abc
import dataclasses
import datetime
import decimal
import functools
import types
import typing
import uuid
from typing import Any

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


def unwrap(hint: Any) -> tuple[Any, tuple[Any, ...]]:
    """Returns the class and the arguments of a hint, without NewType, Annotated and aliases."""
    if issubclass(type(hint), type):
        return hint, ()
    if hasattr(hint, "__supertype__"):
        return unwrap(hint.__supertype__)
    if type(hint).__name__ == "TypeAliasType":
        return unwrap(hint.__value__)
    kind, arguments = typing.get_origin(hint) or hint, typing.get_args(hint)
    return unwrap(arguments[0]) if kind is typing.Annotated else (kind, arguments)


def is_subclass(kind: Any, *bases: type) -> bool:
    return isinstance(kind, type) and issubclass(kind, bases)


def is_model(kind: Any) -> bool:
    return isinstance(kind, type) and hasattr(kind, "model_validate_json")


@functools.lru_cache(maxsize=1024)
def find_fields(kind: Any) -> dict[str, Any]:
    hints = typing.get_type_hints(kind)
    return {field.name: hints[field.name] for field in dataclasses.fields(kind)}


@functools.lru_cache(maxsize=1024)
def find_items(kind: Any) -> tuple[dict[str, Any], set[str]]:
    """Returns the types of a TypedDict's items, and the names of the required ones."""
    # `__required_keys__` overlooks a NotRequired in an annotation that is a string.
    marked = typing.get_type_hints(kind, include_extras=True)
    optional = {k for k in marked if str(typing.get_origin(marked[k])).endswith(".NotRequired")}
    return typing.get_type_hints(kind), set(kind.__required_keys__) - optional
