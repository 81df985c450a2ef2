"""Translates between Pydantic's JSON and Keel's, which differ in durations, bytes and null.

Otherwise a model would take another language's nanoseconds for seconds, and base64 for the bytes.
"""

from __future__ import annotations

import base64
import dataclasses
import datetime
import decimal
import functools
import importlib
import json
import typing
from collections.abc import Mapping
from typing import Any, Callable

from ._hints import SEQUENCES, UNIONS, find_transient, is_model, is_subclass, unwrap

MICROSECOND = datetime.timedelta(microseconds=1)
MODEL_ADVICE = "change its type, or give the field a Pydantic serializer and validator that agree"


class ModelError(ValueError):
    """Pydantic has refused a value."""


def describe_problem(problem: Any) -> str:
    """Returns the message for one item of a ValidationError, without the value."""
    # Some messages quote a part of the value. Those of the program's validators are its own.
    is_own = problem["type"] in ("value_error", "assertion_error")
    may_quote = not is_own and {"error", "tag"} & set(problem.get("ctx", ()))
    return str(problem["type" if may_quote else "msg"])


def call_hiding_input(function: Callable[..., Any], /, *arguments: Any, **named: Any) -> Any:
    """Calls a function that may raise a ValidationError, whose text would show secrets."""
    try:
        return function(*arguments, **named)
    except ValueError as error:
        if not (hasattr(error, "errors") and hasattr(error, "error_count")):
            raise
        first = error.errors()[0]
    # Outside of the handler, the new error keeps no link to the old one.
    path = ".".join(map(str, first["loc"]))
    raise ModelError(f"{path}: {describe_problem(first)}".removeprefix(": "))


def dump_model(model: Any) -> Any:
    transient = set(find_transient(type(model))) or None
    try:
        # The warnings would show values too.
        document = model.model_dump(
            mode="json", by_alias=True, round_trip=True, warnings=False, exclude=transient
        )
    except ValueError as error:
        binary = 'for binary data, set ser_json_bytes and val_json_bytes to "base64" in the model'
        raise ValueError(f"{error}; {MODEL_ADVICE}; {binary}") from error
    return _translate(document, type(model), {}, _to_keel)


def load_model(document: Any, kind: Any) -> Any:
    document = _translate(document, kind, {}, _to_pydantic)
    return call_hiding_input(kind.model_validate_json, json.dumps(document, default=float))


@functools.cache
def _durations() -> Any:
    return importlib.import_module("pydantic").TypeAdapter(datetime.timedelta)


def _to_keel(value: Any, kind: Any, config: Any) -> Any:
    if kind is datetime.timedelta and value is not None:
        return _durations().validate_python(value) // MICROSECOND * 1000
    if kind is bytes and isinstance(value, str):
        form = config.get("ser_json_bytes")
        if form == "base64":
            return value.replace("-", "+").replace("_", "/")
        return base64.b64encode(bytes.fromhex(value) if form == "hex" else value.encode()).decode()
    return value


def _to_pydantic(value: Any, kind: Any, config: Any) -> Any:
    if kind is datetime.timedelta and isinstance(value, int):
        return _durations().dump_python(value // 1000 * MICROSECOND, mode="json")
    if kind is bytes:
        data = base64.b64decode("" if value is None else value, validate=True)
        form = config.get("val_json_bytes")
        if form == "base64":
            return base64.urlsafe_b64encode(data).decode()
        return data.hex() if form == "hex" else data.decode()
    if kind is decimal.Decimal and isinstance(value, decimal.Decimal):
        return str(value)
    if value is None and (kind in SEQUENCES or is_subclass(kind, Mapping)):
        return [] if kind in SEQUENCES else {}
    return value


@functools.lru_cache(maxsize=1024)
def _find_hints(kind: Any) -> dict[str, Any]:
    """Returns the types of a class's fields by their names in JSON."""
    if is_model(kind):
        return {
            name: field.rebuild_annotation()
            for own_name, field in kind.model_fields.items()
            for name in (own_name, field.serialization_alias, field.validation_alias)
            if isinstance(name, str)
        }
    has_fields = dataclasses.is_dataclass(kind) or is_subclass(kind, dict, tuple)
    return typing.get_type_hints(kind) if has_fields else {}


def _rate_option(value: Any, hint: Any) -> int:
    """Says how well an option of a union fits. Both forms of a value get the same answer."""
    kind = unwrap(hint)[0]
    if isinstance(value, list):
        return kind in SEQUENCES
    fields = {name: unwrap(each) for name, each in _find_hints(kind).items() if name in value}
    for name, (field_kind, tags) in fields.items():
        if field_kind is typing.Literal and value[name] not in tags:
            return -1
    return len(fields) or is_subclass(kind, Mapping)


def _translate(value: Any, hint: Any, config: Any, convert: Callable[..., Any]) -> Any:
    kind, arguments = unwrap(hint)
    if kind is bytes and any(hasattr(each, "encoder") for each in typing.get_args(hint)):
        return value  # Types such as Base64Bytes have chosen their form.
    if kind in UNIONS:
        options = [each for each in arguments if each is not type(None)]
        if isinstance(value, (dict, list)):
            options = [max(options, key=lambda each: _rate_option(value, each))]
        if value is None or len(options) > 1:
            return value
        return _translate(value, options[0], config, convert)
    if is_model(kind):
        config = kind.model_config
        if kind.__pydantic_root_model__:
            return _translate(value, _find_hints(kind)["root"], config, convert)
    if isinstance(value, dict):
        for name in find_transient(kind):
            field = getattr(kind, "model_fields", {}).get(name)
            stored_name = getattr(field, "serialization_alias", None) or name
            value = {k: v for k, v in value.items() if k != stored_name}
        hints = _find_hints(kind)
        other = arguments[-1] if arguments else Any
        return {k: _translate(v, hints.get(k, other), config, convert) for k, v in value.items()}
    if isinstance(value, list):
        items = [each for each in arguments or _find_hints(kind).values() if each is not ...]
        items = items or [Any]
        return [_translate(v, items[i % len(items)], config, convert) for i, v in enumerate(value)]
    return convert(value, kind, config)
