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

from ._hints import SEQUENCES, UNIONS, is_model, is_subclass, unwrap

MICROSECOND = datetime.timedelta(microseconds=1)


def dump_model(model: Any) -> Any:
    document = model.model_dump(mode="json", by_alias=True, round_trip=True)
    return _translate(document, type(model), {}, _to_keel)


def load_model(document: Any, kind: Any) -> Any:
    document = _translate(document, kind, {}, _to_pydantic)
    return kind.model_validate_json(json.dumps(document, default=float))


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
        hints = _find_hints(kind)
        other = arguments[-1] if arguments else Any
        return {k: _translate(v, hints.get(k, other), config, convert) for k, v in value.items()}
    if isinstance(value, list):
        items = [each for each in arguments or _find_hints(kind).values() if each is not ...]
        items = items or [Any]
        return [_translate(v, items[i % len(items)], config, convert) for i, v in enumerate(value)]
    return convert(value, kind, config)
