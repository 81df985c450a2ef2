"""Turns the keys of a config into an object of the program's type.

Keys have no types, so the type of each field decides how its value is read. No error shows a
value, because it may be a secret and the error goes into the instance's report.
"""

from __future__ import annotations

import collections.abc
import dataclasses
import enum
import json
import math
import typing
from collections.abc import Mapping
from typing import Any

from .._errors import InvalidArgumentError
from .._hints import (
    SEQUENCES,
    TEXTS,
    TIMES,
    UNIONS,
    find_fields,
    find_items,
    is_model,
    is_subclass,
    unwrap,
)
from .._json_form import from_json
from .._pydantic import describe_problem

_NONE = type(None)
_SCALARS = (int, float, enum.Enum, *TIMES, *TEXTS)
_INVALID = object()


class MisfitError(ValueError):
    """The keys do not fit the type."""


class _Node:
    """A key, and the keys below it."""

    def __init__(self, key: bytes) -> None:
        self.key = key
        self.value: bytes | None = None
        self.below: dict[bytes, bytes] = {}

    def split(self) -> dict[str, _Node]:
        children: dict[str, _Node] = {}
        for path, value in self.below.items():
            head, slash, rest = path.partition(b"/")
            name = head.decode(errors="surrogateescape")
            if name not in children:
                children[name] = self.make_child(name)
            if slash:
                children[name].below[rest] = value
            else:
                children[name].value = value
        return children

    def make_child(self, name: str) -> _Node:
        return _Node(self.key + b"/" + name.encode(errors="surrogateescape"))

    def check_shape(self) -> None:
        if self.value is not None and self.below:
            raise self.misfit("has both a value and keys below it")

    def misfit(self, problem: str) -> MisfitError:
        return MisfitError(f'the key "{self.key.decode(errors="backslashreplace")}" {problem}')


def check_type(hint: Any) -> None:
    if not _is_object(unwrap(hint)[0]):
        raise InvalidArgumentError(
            f"invalid type {hint!r} for a config: want a dataclass, a Pydantic model or dict"
        )


def build(prefix: bytes, values: Mapping[bytes, bytes], hint: Any) -> Any:
    """Returns the object for the values, whose names lack the prefix."""
    root = _Node(prefix[:-1])
    root.below = dict(values)
    try:
        return _convert(root, hint)
    except RecursionError:
        raise root.misfit("has too many levels below it") from None


def _is_object(kind: Any) -> bool:
    is_dataclass = isinstance(kind, type) and dataclasses.is_dataclass(kind)
    return is_dataclass or is_model(kind) or is_subclass(kind, collections.abc.Mapping)


def _describe(hint: Any) -> str:
    kind, arguments = unwrap(hint)
    if kind in UNIONS:
        return " or ".join(map(_describe, arguments))
    if kind is typing.Literal or is_subclass(kind, enum.Enum):
        return " or ".join(map(repr, arguments or [each.value for each in kind]))
    name = "null" if kind is _NONE else getattr(kind, "__name__", str(kind))
    return f"{name}[{', '.join(map(_describe, arguments))}]" if arguments else name


def _to_finite(text: str) -> float:
    if not math.isfinite(number := float(text)):
        raise ValueError("JSON has only finite numbers")
    return number


def _parse(data: bytes) -> Any:
    try:
        return json.loads(data.decode(), parse_float=_to_finite, parse_constant=_to_finite)
    except (ValueError, RecursionError):
        return _INVALID


def _convert(node: _Node, hint: Any) -> Any:
    node.check_shape()
    kind, arguments = unwrap(hint)
    if kind is Any or kind is object:
        return _guess(node)
    if kind in UNIONS:
        return _convert_union(node, arguments)
    if is_model(kind):
        return _convert_model(node, kind)
    if not _is_object(kind) or (node.value is not None and not node.below):
        return _convert_value(node, hint)
    if dataclasses.is_dataclass(kind):
        return _convert_dataclass(node, kind)
    name_hint, item_hint = arguments or (str, Any)
    # The fields of a TypedDict have types of their own.
    hints, required = find_items(kind) if hasattr(kind, "__required_keys__") else ({}, set())
    items = {}
    for name, child in node.split().items():
        items[_convert_name(child, name, name_hint)] = _convert(child, hints.get(name, item_hint))
    for name in sorted(required - set(items)):
        raise node.make_child(name).misfit("is missing")
    return items


def _convert_name(node: _Node, name: str, hint: Any) -> Any:
    if hint in (str, Any):
        return name
    value = _read(name.encode(errors="surrogateescape"), hint)
    if value is _INVALID:
        raise node.misfit(f"has a name that is not {_describe(hint)}")
    return value


def _convert_union(node: _Node, options: tuple[Any, ...]) -> Any:
    if _NONE in options and node.value == b"null" and not node.below:
        return None
    # Every value would pass for a text, so that comes last.
    others = sorted((each for each in options if each is not _NONE), key=lambda each: each is str)
    for option in others:
        try:
            return _convert(node, option)
        except MisfitError:
            if len(others) == 1:
                raise
    raise node.misfit(f"must be {' or '.join(map(_describe, options))}")


def _convert_dataclass(node: _Node, kind: Any) -> Any:
    hints, children, arguments = find_fields(kind), node.split(), {}
    for field in filter(lambda each: each.init, dataclasses.fields(kind)):
        name, hint = field.name, hints[field.name]
        if name in children:
            arguments[name] = _convert(children[name], hint)
        elif field.default is dataclasses.MISSING and field.default_factory is dataclasses.MISSING:
            field_kind, options = unwrap(hint)
            if field_kind in UNIONS and _NONE in options:
                arguments[name] = None
            elif dataclasses.is_dataclass(field_kind):
                arguments[name] = _convert(node.make_child(name), hint)
            else:
                raise node.make_child(name).misfit("is missing")
    return kind(**arguments)


def _convert_value(node: _Node, hint: Any) -> Any:
    if node.value is None:
        raise node.misfit(f"must be {_describe(hint)}, but it only has keys below it")
    value = _read(node.value, hint)
    if value is not _INVALID:
        return value
    kind = unwrap(hint)[0]
    if kind is str:
        raise node.misfit("must be text in UTF-8")
    is_nested = kind in SEQUENCES or _is_object(kind)
    if isinstance(kind, type) and not is_nested and not is_subclass(kind, *_SCALARS):
        raise node.misfit(f"cannot be read as {kind.__name__}: give its field another type")
    raise node.misfit(f"must be {_describe(hint)}{' in JSON' if is_nested else ''}")


def _read(data: bytes, hint: Any) -> Any:
    """Returns the value as the type, or _INVALID if it does not fit."""
    kind = unwrap(hint)[0]
    if kind is bytes:
        return data
    try:
        text = data.decode()
    except UnicodeError:
        return _INVALID
    if kind is str:
        return text
    is_text = kind is typing.Literal or is_subclass(kind, enum.Enum, *TIMES, *TEXTS)
    for reading in [text] * is_text + [_parse(data)]:
        try:
            if reading is not _INVALID:
                return from_json(reading, hint if typing.get_args(hint) else kind, strict=True)
        except Exception:  # Its text may show the value.
            continue
    return _INVALID


def _guess(node: _Node) -> Any:
    if node.below or node.value is None:
        return _convert(node, dict)
    return _guess_value(node.value)


def _guess_value(data: bytes) -> Any:
    """Returns the JSON that the value spells, or else its text, or else its bytes."""
    if (value := _parse(data)) is not _INVALID:
        return value
    try:
        return data.decode()
    except UnicodeError:
        return data


# ---- Pydantic, which does its own converting ----


def _convert_model(node: _Node, kind: Any) -> Any:
    text = json.dumps(_to_document(node, kind))
    try:
        return kind.model_validate_json(text)
    except ValueError as error:
        if not hasattr(error, "errors"):
            raise
        first = error.errors()[0]
    for name in first["loc"]:
        node = node.make_child(str(name))
    raise node.misfit(f"is invalid: {describe_problem(first)}")


def _find_hints(kind: Any) -> dict[str, Any]:
    if not is_model(kind):
        return typing.get_type_hints(kind)
    return {
        name: field.annotation
        for own_name, field in kind.model_fields.items()
        for name in (own_name, field.alias, field.validation_alias)
        if isinstance(name, str)
    }


def _to_document(node: _Node, hint: Any) -> Any:
    """Returns the JSON for a model. A value stays a text unless its field has a type of JSON."""
    kind, arguments = unwrap(hint)
    if kind is not Any:  # Otherwise the model may ignore this key.
        node.check_shape()
    options = [unwrap(each) for each in arguments] if kind in UNIONS else [(kind, arguments)]
    objects = [each for each in options if _is_object(each[0])]
    if node.value is None or (node.below and objects):
        kind, arguments = objects[0] if objects else (dict, ())
        hints, default = _find_hints(kind), arguments[-1] if arguments else Any
        children = node.split().items()
        return {name: _to_document(child, hints.get(name, default)) for name, child in children}
    value = _parse(node.value)
    if value is not _INVALID and any(_takes_json(value, *each) for each in options):
        return value
    if kind is Any:
        return node.value.decode(errors="replace")  # The model may ignore this key.
    return _convert_value(node, str)


def _takes_json(value: Any, kind: Any, arguments: tuple[Any, ...]) -> bool:
    if kind is Any or kind is object:
        return True
    if kind is typing.Literal or is_subclass(kind, enum.Enum):
        return value in (arguments or [each.value for each in kind])
    if isinstance(value, (list, dict)):
        return kind in SEQUENCES or _is_object(kind)
    if value is None or isinstance(value, bool):
        return kind is type(value)
    return not isinstance(value, str) and kind in (int, float)
