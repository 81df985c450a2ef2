"""The fields of a table's row type, against which the library checks names and values."""

from __future__ import annotations

import contextlib
import dataclasses
import decimal
import functools
import importlib
import json
import typing
from collections.abc import Iterable
from typing import Any, NamedTuple, NoReturn

from . import _hints as hints
from ._codec import encode_json
from ._errors import InvalidArgumentError
from ._hints import is_model, list_options, unwrap
from ._json_form import from_json


def find_attributes(row_type: Any) -> dict[str, str] | None:
    """Returns a type's fields by their names in JSON, or None if it declares none."""
    kind = unwrap(row_type)[0]
    if is_model(kind) and not kind.__pydantic_root_model__:
        names = {each.serialization_alias or name: name for name, each in kind.model_fields.items()}
    elif dataclasses.is_dataclass(kind) and not hints.find_codec(kind):
        names = {each.name: each.name for each in dataclasses.fields(kind)}
    elif hasattr(kind, "__required_keys__"):
        names = {name: name for name in kind.__annotations__}
    else:
        return None
    return {k: name for k, name in names.items() if name not in hints.find_transient(kind)}


def set_field(row: Any, field: str, value: object) -> None:
    """Sets the field that has this name in JSON, even in a frozen object."""
    if isinstance(row, dict):
        row[field] = value
    elif attribute := (find_attributes(type(row)) or {}).get(field):
        object.__setattr__(row, attribute, value)


def find_hint(row_type: Any, field: str) -> Any:
    """Returns the type of the field that has this name in JSON. It refuses an unknown name."""
    kind, arguments = unwrap(row_type)
    attributes = find_attributes(kind)
    if attributes is not None and field in attributes:
        if is_model(kind):
            return kind.model_fields[attributes[field]].annotation
        # A table may be declared before a class that its row type names.
        with contextlib.suppress(NameError):
            if issubclass(kind, dict):
                return hints.find_items(kind)[0][field]
            return hints.find_fields(kind, arguments)[field]
    elif attributes is not None and getattr(kind, "model_config", {}).get("extra") != "allow":
        raise InvalidArgumentError(
            f"{kind.__name__} has no field {field!r}: want one of {', '.join(attributes)}"
        )
    return Any


class _Hooks(NamedTuple):
    """The code of a Pydantic type that applies to one of its fields."""

    has_decorator: bool  # The narrow type lacks these, because they may need the whole row.
    has_serializer: bool  # So the JSON of a value is not what the row stores.


@hints.cache_by_hint
def _find_hooks(row_type: Any, field: str) -> _Hooks:
    kind = unwrap(row_type)[0]
    found = getattr(kind, "__pydantic_decorators__", None)
    name = (find_attributes(kind) or {}).get(field)
    if found is None:
        return _Hooks(False, False)

    def applies(*groups: dict[str, Any]) -> bool:
        decorators = (each.info for group in groups for each in group.values())
        return any({name, "*"} & set(getattr(each, "fields", "*")) for each in decorators)

    serializes = applies(found.field_serializers, found.model_serializers)
    validates = applies(
        found.field_validators, found.model_validators, found.validators, found.root_validators
    )
    info = getattr(kind, "model_fields", {}).get(name)
    annotations = (info.annotation, *info.metadata) if info else ()
    encoded = list(getattr(kind, "model_config", {}).get("json_encoders") or ())
    return _Hooks(serializes or validates, serializes or _has_serializer(annotations, encoded))


def _has_serializer(parts: Iterable[Any], encoded: list[Any]) -> bool:
    """`encoded` has the types for which the model has json_encoders."""
    waiting, aliases = list(parts), []
    while waiting:
        each = waiting.pop()
        if type(each).__name__ in ("PlainSerializer", "WrapSerializer") or each in encoded:
            return True
        waiting += typing.get_args(each)
        if hasattr(each, "__value__") and each not in aliases:  # An alias may refer to itself.
            aliases.append(each)
            waiting.append(each.__value__)
    return False


def _refuse_bypass(field: str) -> NoReturn:
    raise InvalidArgumentError(
        f"this call would bypass a Pydantic validator or serializer of the field {field!r}: read "
        "or insert a whole object, use modify on the full table, or query a table of dicts"
    )


def check_separable(row_type: Any, fields: Iterable[str]) -> None:
    """Refuses the fields that cannot be read or changed without the rest of their row."""
    for field in fields:
        if _find_hooks(row_type, field).has_decorator:
            _refuse_bypass(field)


@functools.lru_cache(maxsize=1024)
def narrow_type(row_type: Any, fields: tuple[str, ...]) -> Any:
    """Returns a type of the same sort that has only these fields, with their defaults."""
    kind, attributes = unwrap(row_type)[0], find_attributes(row_type)
    if attributes is None:
        return dict
    types = {field: find_hint(row_type, field) for field in fields}
    if is_model(kind):
        own = {attributes[field]: types[field] for field in fields if field in attributes}
        declared = {name: (hint, kind.model_fields[name]) for name, hint in own.items()}
        create_model = importlib.import_module("pydantic").create_model
        return create_model(kind.__name__, __config__=kind.model_config, **declared)
    if issubclass(kind, dict):
        narrow = typing.cast(Any, typing.TypedDict)(kind.__name__, types)
        narrow.__required_keys__ = hints.find_items(kind)[1] & types.keys()
        return narrow
    copies: list[tuple[str, Any, Any]] = []
    for each in (kind.__dataclass_fields__[field] for field in types):
        defaults = {"default": each.default, "default_factory": each.default_factory}
        is_required = each.default is each.default_factory is dataclasses.MISSING
        place = 0 if is_required else len(copies)  # Fields with defaults must come last.
        copies.insert(place, (each.name, types[each.name], dataclasses.field(**defaults)))
    return dataclasses.make_dataclass(kind.__name__, copies)


@functools.lru_cache(maxsize=1024)
def find_default(row_type: Any, field: str) -> int:
    """Returns the integer that a row without this field is read as, or else 0."""
    try:
        value = json.loads(encode_json(from_json({}, narrow_type(row_type, (field,))))).get(field)
    except (TypeError, ValueError):
        return 0
    return value if isinstance(value, int) else 0


def check_values(row_type: Any, text: str, is_written: bool = True) -> None:
    """Refuses the fields of a JSON object that the type lacks, or could not read."""
    attributes = find_attributes(row_type)
    if attributes is None:
        return
    is_pydantic = hasattr(unwrap(row_type)[0], "__pydantic_decorators__")
    document = json.loads(text)
    for field, value in document.items() if isinstance(document, dict) else ():
        hint = find_hint(row_type, field)
        if value is None and not is_written:
            continue  # This stands for a missing field, which any older row may have.
        if is_pydantic:
            hooks = _find_hooks(row_type, field)
            if hooks.has_serializer or (is_written and hooks.has_decorator):
                _refuse_bypass(field)
        try:
            # Pydantic would take "3" for 3, and its constraints do not apply to a query's bound.
            if is_plain := list_options(hint).keys() <= hints.PLAIN:
                from_json(value, hint)
            if is_written or not is_plain:
                record = from_json({field: value}, narrow_type(row_type, (field,)))
            if is_written and not is_plain:
                _check_form(value, json.loads(encode_json(record)).get(field))
            if is_written and is_pydantic and field in attributes:
                _check_unchanged(value, getattr(record, attributes[field]))
        except Exception as error:  # Validators and codecs raise errors of their own.
            raise InvalidArgumentError(f"invalid value for the field {field!r}: {error}") from error


def _check_form(value: Any, stored: Any) -> None:
    """Reading forgives a number for a Decimal, but a later comparison with the row would not."""
    if isinstance(stored, str) and not isinstance(value, str):
        raise TypeError(f"want a value of the field's own type, but found {type(value).__name__}")


def _check_unchanged(value: Any, read: Any) -> None:
    """A model may convert what it reads, as with str_to_lower, but an index would not."""
    if type(read) is list and type(value) is list:
        for pair in zip(value, read):
            _check_unchanged(*pair)
    elif type(read) in hints.PLAIN and read != value:
        raise ValueError("it would read back changed; convert it, or use modify on the full table")


def are_plain_matches(row_type: Any, fields: dict[str, Any]) -> bool:
    """Returns True if the types of the values already show that a query may compare them."""
    for field, value in fields.items():
        if type(value) not in _find_plain_types(row_type, field):
            return False
    return True


@hints.cache_by_hint
def _find_plain_types(row_type: Any, field: str) -> frozenset[object]:
    if find_attributes(row_type) is None:
        return hints.PLAIN
    options = frozenset(list_options(find_hint(row_type, field)))
    is_plain = options <= hints.PLAIN and not _find_hooks(row_type, field).has_serializer
    return options if is_plain else frozenset()


def check_compared(row_type: Any, fields: dict[str, Any]) -> None:
    check_values(row_type, encode_json(fields), is_written=False)


def check_missing(row_type: Any, fields: Iterable[str]) -> None:
    """Refuses to leave out a field without which the type could not read the row."""
    for field in fields:
        narrow = narrow_type(row_type, (field,))
        try:
            from_json({}, narrow)
        except (TypeError, ValueError):
            raise InvalidArgumentError(f"the field {field!r} is required") from None


def check_indexed(row_type: Any, field: str, *values: object) -> None:
    """Refuses a field that the type lacks, and a Decimal, in an index or a query."""
    for kind in (*list_options(find_hint(row_type, field)), *map(type, values)):
        codec = None if is_model(row_type) else hints.find_codec(kind)
        if hints.is_subclass(codec.stored_as if codec else kind, decimal.Decimal):
            raise InvalidArgumentError(
                f"cannot index or query {field!r} as a Decimal, which is stored as a string: "
                '"9.5" differs from "9.50" and sorts after "100"; store an integer, such as cents'
            )
