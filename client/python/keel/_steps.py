"""Makes the requests that read and write keys, rows and tasks in a transaction."""

from __future__ import annotations

import copy
import json
from collections.abc import Iterable, Mapping
from typing import Any, Callable, NamedTuple, TypeVar

from . import _proto as pb
from ._codec import encode_json
from ._errors import InvalidArgumentError
from ._keys import Range, check_integer, prefix
from ._number import Reference, find_pending
from ._operations import to_ttl
from ._row_type import (
    check_compared,
    check_missing,
    check_separable,
    check_values,
    find_attributes,
    find_default,
    set_field,
)
from ._settings import Duration, to_ms
from ._tables import Fields, Id, Index, Query, Queue, Table, Task, UpdatedRow, encode_id, to_names

T = TypeVar("T")

# These are the actions of SettleRequest in api/keel/tables.proto.
FINISH, EXTEND, FAIL, RELEASE = 0, 1, 2, 4
_ERROR_CHARACTERS_MAX = 1000
_LIMIT_OF_SERVER = -1  # the server ends the page of a query before it gets too large


class Step(NamedTuple):
    operation: pb.RequestOp
    # A write has a range, which is its table, only if the cluster chooses the key.
    keys: bytes | Range
    references: Iterable[Reference] = ()
    on_commit: Callable[[pb.ResponseOp], None] = lambda response: None


def _to_messages(references: Mapping[str, Reference]) -> list[pb.Reference]:
    return [pb.Reference(field=name, insert=each._insert) for name, each in references.items()]


def _encode_fields(value: Any) -> tuple[str, dict[str, Reference]]:
    """Returns a value as JSON with 1 for its top-level references, and those by their fields."""
    attributes = find_attributes(type(value)) or {}
    fields = {name: getattr(value, each, None) for name, each in attributes.items()}
    if found := find_pending(value if isinstance(value, dict) else fields):
        value = copy.copy(value)
        for name in found:
            set_field(value, name, 1)
    return encode_json(value), found


def make_get(key: bytes) -> Step:
    return Step(pb.RequestOp(request_query=pb.QueryRequest(key=key)), key)


def _make_row_step(operation: pb.RequestOp, table: Table[Any], id: Id, *more: Reference) -> Step:
    key, pending = table._locate(id)
    # A pending id may become any number.
    is_unknown = any(not each._own_id for each in pending)
    return Step(operation, prefix(table._prefix) if is_unknown else key, [*pending, *more])


def describe_get_row(table: Table[Any], key: bytes) -> dict[str, Any]:
    """Returns the fields of a QueryRequest."""
    return {"key": key, "is_row": True, **table._selection}


def make_get_row(table: Table[Any], id: Id) -> Step:
    request = describe_get_row(table, table._locate(id)[0])
    return _make_row_step(pb.RequestOp(request_query=request), table, id)


def make_scan(keys: Range, reverse: bool, limit: int) -> Step:
    request = pb.QueryRequest(key=keys.begin, range_end=keys.end, reverse=reverse, limit=limit)
    return Step(pb.RequestOp(request_query=request), keys)


def to_limit(limit: int | None) -> int:
    return _LIMIT_OF_SERVER if limit is None else check_integer(limit, "limit", 1)


def describe_query(query: Query[Any], options: Fields) -> dict[str, Any]:
    """Returns the fields of a QueryRequest, except for its references."""
    table = query._table
    return {"table": table.name, **table._selection, **query._fields, **options}


def make_query(query: Query[Any], **options: object) -> Step:
    found = query._references
    request = describe_query(query, {"references": _to_messages(found), **options})
    return Step(pb.RequestOp(request_query=request), prefix(query._table._prefix), found.values())


def make_delete(key: bytes) -> Step:
    return Step(pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=key)), key)


def make_delete_row(table: Table[Any], id: Id) -> Step:
    return _make_row_step(make_delete(table._locate(id)[0]).operation, table, id)


def make_insert(table: Table[Any], row: object, id: Id | None, ttl: Duration | None) -> Step:
    value, found = _encode_fields(row)
    # The encoding has already read back an object of the table's own class.
    if table._full_type not in type(row).__mro__ and (names := find_attributes(table._full_type)):
        check_values(table._full_type, value)
        check_missing(
            table._full_type, names.keys() - (json.loads(value) if value[0] == "{" else ())
        )
    request = pb.InsertRequest(table=table.name, value=value, references=_to_messages(found))
    if id is not None:
        request.id = encode_id(id)
    if ttl is not None:
        request.ttl_ms = to_ttl(ttl, 1000)
    keys = table._prefix + request.id if request.id else prefix(table._prefix)
    return Step(pb.RequestOp(request_insert=request), keys, found.values())


def _make_update(table: Table[Any], id: Id, found: dict[str, Reference], **fields: object) -> Step:
    stored_id = table._locate(id)[0][len(table._prefix) :]
    request = pb.UpdateRequest(
        table=table.name, id=stored_id, references=_to_messages(found), **fields
    )
    return _make_row_step(pb.RequestOp(request_update=request), table, id, *found.values())


def make_update(
    table: Table[T],
    id: Id,
    expect: Fields | None,
    set: Fields | None,
    remove: Index,
    add: Mapping[str, int] | None,
    min: Mapping[str, int] | None,
    max: Mapping[str, int] | None,
    returns_row: bool,
) -> tuple[UpdatedRow[T], Step]:
    sums = {
        name: pb.Add(field=name, delta=check_integer(delta, "delta"))
        for name, delta in (add or {}).items()
    }
    for bound, limits in ("min", min), ("max", max):
        for name, limit in (limits or {}).items():
            if name not in sums:
                raise InvalidArgumentError(f"invalid {bound} for {name!r}: want a field of add")
            setattr(sums[name], bound, check_integer(limit, bound))
    values, found = _encode_fields(dict(set or {}))
    expect, remove = dict(expect or {}), to_names(remove)
    check_values(table._full_type, values)
    check_compared(table._full_type, expect)
    check_compared(table._full_type, dict.fromkeys(sums, 1))
    check_separable(table._full_type, (*sums, *remove))
    check_missing(table._full_type, remove)
    for name, each in sums.items():
        each.initial = find_default(table._full_type, name)
    changes = {"set": values, "remove": remove, "add": sums.values(), "returns_row": returns_row}
    step = _make_update(table, id, found, expected=encode_json(expect), **changes)
    row = UpdatedRow(table, id)
    return row, step._replace(on_commit=row._receive)


def make_modify(table: Table[T], id: Id, row: T, change: Callable[[T], T | None]) -> tuple[T, Step]:
    """Runs the function on the row. Returns the new row, and the update with the differences."""
    base, pending = _encode_fields(row)
    result = change(row)
    if result is not None and result is not row:
        # The result of a function such as `lambda row: row.pop("a")` must not replace the row.
        lacks_fields = isinstance(row, dict) and isinstance(result, dict) and row.keys() - result
        if type(result) is not type(row) or lacks_fields or _encode_fields(row)[0] != base:
            raise InvalidArgumentError(
                f"the function has returned a {type(result).__name__}: either change the row and "
                "return None, or return a changed copy with all its fields"
            )
        row = result
    values, found = _encode_fields(row)
    if isinstance(row, dict):  # The encoding has checked only the objects of other classes.
        before, after = json.loads(base), json.loads(values)
        changed = {name: each for name, each in after.items() if (name, each) not in before.items()}
        check_values(table._full_type, json.dumps(changed))
        check_missing(table._full_type, before.keys() - after)
    if pending:  # Whatever replaces a reference must differ from the base.
        base = encode_json({**json.loads(base), **dict.fromkeys(pending, -1)})
    return row, _make_update(table, id, found, base=base, set=values)


def make_enqueue(queue: Queue[Any], body: object, delay: Duration | None) -> Step:
    text, found = _encode_fields(body)
    request = pb.EnqueueRequest(queue=queue.name, body=text, references=_to_messages(found))
    if delay:
        request.delay_ms = to_ms(delay, "delay")
    return Step(pb.RequestOp(request_enqueue=request), prefix(queue._prefix), found.values())


def make_settle(
    task: Task[Any], action: int, duration: Duration | None = None, error: object = ""
) -> Step:
    request = pb.SettleRequest(
        queue=task._queue.name,
        number=task.number,
        claim=task._task.claim,
        action=action,
        duration_ms=0 if duration is None else to_ms(duration, "duration"),
        error=str(error)[:_ERROR_CHARACTERS_MAX].encode(errors="replace").decode(),
    )
    return Step(pb.RequestOp(request_settle=request), task._queue._prefix + encode_id(task.number))
