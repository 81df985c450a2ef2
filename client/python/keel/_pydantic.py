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
import itertools
import json
import typing
from collections.abc import Mapping
from typing import Any, Callable

from ._hints import SEQUENCES, UNIONS, find_transient, is_model, is_subclass, unwrap

MICROSECOND = datetime.timedelta(microseconds=1)
MODEL_ADVICE = "change its type, or give the field a Pydantic serializer and validator that agree"

_ENCODER = json.JSONEncoder(default=float, check_circular=False)

# A translator is built once for a type, and returns a document of that type in the other form.
_Translator = Callable[[Any], Any]
# This translates a value without parts. It also gets its class, and the config of its model.
_Convert = Callable[[Any, Any, Any], Any]


class ModelError(ValueError):
    """Pydantic has refused a value."""


def describe_problem(problem: Any) -> str:
    """Returns the message for one item of a ValidationError, without the value."""
    # Some messages quote a part of the value. Those of the program's validators are its own.
    is_own = problem["type"] in ("value_error", "assertion_error")
    may_quote = not is_own and {"error", "tag"} & set(problem.get("ctx", ()))
    return str(problem["type" if may_quote else "msg"])


def hide_input(error: ValueError) -> ModelError | None:
    """Returns a replacement for a ValidationError, whose text would show secrets.

    Raise it outside of the handler, so that it keeps no link to the old error.
    """
    if not (hasattr(error, "errors") and hasattr(error, "error_count")):
        return None
    first = error.errors()[0]
    path = ".".join(map(str, first["loc"]))
    return ModelError(f"{path}: {describe_problem(first)}".removeprefix(": "))


def call_hiding_input(function: Callable[[Any], Any], argument: Any) -> Any:
    try:
        return function(argument)
    except ValueError as error:
        if (replacement := hide_input(error)) is None:
            raise
    raise replacement


def dump_model(model: Any) -> Any:
    kind: Any = type(model)
    transient = set(find_transient(kind)) or None
    try:
        # The warnings would show values too.
        document = model.model_dump(
            mode="json", by_alias=True, round_trip=True, warnings=False, exclude=transient
        )
    except ValueError as error:
        binary = 'for binary data, set ser_json_bytes and val_json_bytes to "base64" in the model'
        raise ValueError(f"{error}; {MODEL_ADVICE}; {binary}") from error
    return _find_model_translator(kind, _to_keel)(document)


def load_model(kind: Any, document: Any) -> Any:
    document = _find_model_translator(kind, _to_pydantic)(document)
    return call_hiding_input(kind.model_validate_json, _ENCODER.encode(document))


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
    if value is None and _is_collection(kind):
        return [] if kind in SEQUENCES else {}
    return value


def _is_collection(kind: Any) -> bool:
    return kind in SEQUENCES or is_subclass(kind, Mapping)


def _has_fields(kind: Any) -> bool:
    return dataclasses.is_dataclass(kind) or is_subclass(kind, dict, tuple)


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
    return typing.get_type_hints(kind) if _has_fields(kind) else {}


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


@functools.lru_cache(maxsize=1024)
def _find_model_translator(kind: Any, convert: _Convert) -> _Translator:
    if kind.__pydantic_root_model__:
        find_root = functools.cache(
            lambda: _make_translator(_find_hints(kind)["root"], kind.model_config, convert)
        )
        return lambda value: find_root()(value)
    return _make_class_translator(kind, (), kind.model_config, convert)


def _keep(value: Any) -> Any:
    return value


def _make_translator(hint: Any, config: Any, convert: _Convert) -> _Translator:
    """Returns `_keep` for a type that has the same form on both sides."""
    kind, arguments = unwrap(hint)
    if kind is bytes and any(hasattr(each, "encoder") for each in typing.get_args(hint)):
        return _keep  # Types such as Base64Bytes have chosen their form.
    if kind in UNIONS:
        options = [each for each in arguments if each is not type(None)]
        return _make_union_translator(options, config, convert)
    if is_model(kind):
        return _find_model_translator(kind, convert)
    has_parts = arguments or _has_fields(kind) or find_transient(kind)
    is_converted = kind in (datetime.timedelta, bytes, decimal.Decimal) or _is_collection(kind)
    if kind is typing.Literal or not (has_parts or is_converted):
        return _keep
    return _make_class_translator(kind, arguments, config, convert)


def _make_union_translator(options: list[Any], config: Any, convert: _Convert) -> _Translator:
    translators = [_make_translator(each, config, convert) for each in options]

    def translate(value: Any) -> Any:
        if len(options) == 1:
            return None if value is None else translators[0](value)
        if not isinstance(value, (dict, list)):
            return value
        rates = [_rate_option(value, each) for each in options]
        return translators[rates.index(max(rates))](value)

    return _keep if set(translators) == {_keep} else translate


def _make_class_translator(
    kind: Any, arguments: tuple[Any, ...], config: Any, convert: _Convert
) -> _Translator:
    """It makes the translators of its parts at their first use, since a type may contain itself."""

    @functools.cache
    def plan_object() -> tuple[dict[str, _Translator], _Translator, set[str]]:
        fields = getattr(kind, "model_fields", {})
        return (
            {k: _make_translator(hint, config, convert) for k, hint in _find_hints(kind).items()},
            _make_translator(arguments[-1] if arguments else Any, config, convert),
            {
                getattr(fields.get(k), "serialization_alias", None) or k
                for k in find_transient(kind)
            },
        )

    @functools.cache
    def plan_list() -> list[_Translator]:
        hints = [each for each in arguments or _find_hints(kind).values() if each is not ...]
        return [_make_translator(each, config, convert) for each in hints] or [_keep]

    def translate(value: Any) -> Any:
        if isinstance(value, dict):
            by_name, other, transient = plan_object()
            return {
                name: each if (part := by_name.get(name, other)) is _keep else part(each)
                for name, each in value.items()
                if name not in transient
            }
        if not isinstance(value, list):
            return convert(value, kind, config)
        if (parts := plan_list()) == [_keep]:
            return value
        return [part(each) for part, each in zip(itertools.cycle(parts), value)]

    return translate
