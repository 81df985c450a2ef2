"""Looks into type hints, for the code that converts values and config."""

from __future__ import annotations

import collections.abc
import dataclasses
import datetime
import decimal
import functools
import itertools
import types
import typing
import uuid
from typing import Any, Callable, NamedTuple, TypeVar

F = TypeVar("F", bound=Callable[..., Any])

UNIONS = (typing.Union, getattr(types, "UnionType", typing.Union))
PLAIN = frozenset({str, int, float, bool, type(None)})
TIMES = (datetime.date, datetime.time)
TEXTS = (uuid.UUID, decimal.Decimal)
SEQUENCES: dict[type, type] = {
    list: list,
    tuple: tuple,
    set: set,
    frozenset: frozenset,
    collections.abc.Sequence: list,
}


class Codec(NamedTuple):
    stored_as: Any
    encode: Callable[[Any], Any]
    decode: Callable[[Any], Any]


codecs: dict[type, Codec] = {}
_cache: dict[tuple[Any, ...], tuple[Any, Any]] = {}
_CACHE_SIZE_MAX = 4096
_MADE_AT_EACH_USE = (types.GenericAlias, UNIONS[1])


def add_codec(kind: type, codec: Codec) -> None:
    codecs[kind] = codec
    _cache.clear()


def _identify(hint: Any) -> object:
    """A hint such as `list[str]` is a new object each time that it is written."""
    if type(hint) not in _MADE_AT_EACH_USE:
        return id(hint)
    return id(typing.get_origin(hint)), *map(_identify, hint.__args__)


def cache_by_hint(function: F) -> F:
    """Keeps the results of a function whose first argument is a hint, until a codec is added.

    It goes by the hint's identity, because some hints have no hash, and equal ones may differ:
    the order of a union's options decides how a value is read.
    """

    @functools.wraps(function)
    def find(hint: Any, *more: Any) -> Any:
        key = function, _identify(hint), more
        if (found := _cache.get(key)) is None:
            if len(_cache) >= _CACHE_SIZE_MAX:
                _cache.clear()
            # The entry keeps the hint alive, so that no other object gets its id.
            found = _cache[key] = function(hint, *more), hint
        return found[0]

    return typing.cast(F, find)


def find_codec(kind: Any) -> Codec | None:
    bases = getattr(kind, "__mro__", ()) if codecs else ()
    for base in bases:
        if base in codecs:
            return codecs[base]
    return None


def unwrap(hint: Any) -> tuple[Any, tuple[Any, ...]]:
    """Returns the class and the arguments of a hint, without NewType, Annotated and aliases."""
    if issubclass(type(hint), type):
        return hint, ()
    if hasattr(hint, "__supertype__"):
        return unwrap(hint.__supertype__)
    if hasattr(hint, "__value__") and typing.get_origin(hint) is None:  # a TypeAliasType
        return unwrap(hint.__value__)
    kind, arguments = typing.get_origin(hint) or hint, typing.get_args(hint)
    is_wrapped = arguments and kind in (typing.Annotated, typing.Final)
    return unwrap(arguments[0]) if is_wrapped else (kind, arguments)


def list_options(hint: Any) -> dict[Any, tuple[Any, ...]]:
    """Returns the classes that a hint allows, each with its arguments."""
    kind, arguments = unwrap(hint)
    return dict(map(unwrap, arguments)) if kind in UNIONS else {kind: arguments}


def is_subclass(kind: Any, *bases: type) -> bool:
    return isinstance(kind, type) and issubclass(kind, bases)


def is_model(kind: Any) -> bool:
    return isinstance(kind, type) and hasattr(kind, "model_validate_json")


@functools.lru_cache(maxsize=1024)
def find_fields(kind: Any, arguments: tuple[Any, ...] = ()) -> dict[str, Any]:
    """Returns the types of a dataclass's fields. A generic class takes its type arguments."""
    hints = typing.get_type_hints(kind)
    for base, base_arguments in map(unwrap, getattr(kind, "__orig_bases__", ())):
        if hasattr(base, "__dataclass_fields__"):
            for name, hint in find_fields(base, base_arguments).items():
                if kind.__dataclass_fields__.get(name) is base.__dataclass_fields__[name]:
                    hints[name] = hint
    bound = dict(zip(getattr(kind, "__parameters__", ()), arguments))
    return {field.name: _substitute(hints[field.name], bound) for field in dataclasses.fields(kind)}


def _substitute(hint: Any, bound: dict[Any, Any]) -> Any:
    if isinstance(hint, typing.TypeVar):
        return bound.get(hint, hint)
    variables = getattr(hint, "__parameters__", ()) if bound and typing.get_args(hint) else ()
    return hint[tuple(bound.get(each, each) for each in variables)] if variables else hint


def infer_hint(value: Any) -> Any:
    """Returns the class of a value, and for a generic dataclass also its type arguments."""
    kind: Any = type(value)
    if not (getattr(kind, "__parameters__", ()) and hasattr(kind, "__dataclass_fields__")):
        return kind
    if hasattr(value, "__orig_class__"):
        return value.__orig_class__
    found = (tuple(_infer_variable(each, kind, value)) for each in kind.__parameters__)
    return kind[tuple(typing.Union[each] if each else Any for each in found)]


def _infer_variable(variable: Any, hint: Any, value: Any) -> collections.abc.Iterator[Any]:
    for kind, arguments in list_options(hint).items():
        parts: list[tuple[Any, Any]] = []
        if kind is variable:
            yield infer_hint(value)
        elif hasattr(kind, "__dataclass_fields__"):
            # The value may be another option, such as the None that ends a recursive type.
            fields = find_fields(kind, arguments) if isinstance(value, kind) else {}
            parts = [(each, getattr(value, name, None)) for name, each in fields.items()]
        elif isinstance(value, dict):
            parts = [part for item in value.items() for part in zip(arguments, item)]
        elif type(value) in SEQUENCES:
            parts = list(zip(itertools.cycle(a for a in arguments if a is not ...), value))
        for part_hint, part in parts:
            if part_hint is variable or variable in getattr(part_hint, "__parameters__", ()):
                yield from _infer_variable(variable, part_hint, part)


def find_transient(kind: Any) -> collections.abc.Collection[str]:
    """Returns the names of the fields and attributes that a class leaves out on purpose."""
    names = getattr(kind, "__keel_transient__", ())
    return (names,) if isinstance(names, str) else names


@functools.lru_cache(maxsize=1024)
def find_items(kind: Any) -> tuple[dict[str, Any], set[str]]:
    """Returns the types of a TypedDict's items, and the names of the required ones."""
    # `__required_keys__` overlooks a NotRequired in an annotation that is a string.
    marked = typing.get_type_hints(kind, include_extras=True)
    optional = {k for k in marked if str(typing.get_origin(marked[k])).endswith(".NotRequired")}
    return typing.get_type_hints(kind), set(kind.__required_keys__) - optional
