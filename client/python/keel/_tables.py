"""Tables and queues as a program declares them, and the requests for their rows and tasks."""

from __future__ import annotations

import builtins
import contextlib
import copy
import dataclasses
import decimal
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Callable, Generic, NamedTuple, TypeVar, Union, overload

from . import _proto as pb
from ._codec import check_value_type, decode, decode_json, encode_json
from ._errors import InvalidArgumentError, NotFoundError
from ._hints import find_codec, find_fields, find_items, is_model, is_subclass, list_options, unwrap
from ._keys import INT64_MAX, NUMBER_DIGITS, check_integer, decode_key, encode_key, pad
from ._number import Number, Reference
from ._operations import to_ttl
from ._settings import Duration, to_seconds

T = TypeVar("T")

Id = Union[int, str, Number]
Fields = Mapping[str, object]
Index = Union[str, Sequence[str]]

# These are the actions of SettleRequest in api/keel/tables.proto.
FINISH, EXTEND, FAIL, RELEASE = 0, 1, 2, 4
_ERROR_CHARACTERS_MAX = 1000
_DURATION_S_MAX = 9e9


def _to_names(names: Index) -> list[str]:
    return [names] if isinstance(names, str) else list(names)


def to_ms(duration: Duration, name: str) -> int:
    return max(1, round(1000 * min(to_seconds(duration, name), _DURATION_S_MAX)))


class Table(Generic[T]):
    """The name of a table, and the type of its rows. `Client.create` creates it.

        orders = keel.Table("orders", Order, indexes=["user", ("item", "day")], unique=["request"])

    Args:
        name: The rows are the keys that begin with this name and a slash.
        type: A dataclass, a Pydantic model or `dict`. It needs only the fields that you use.
        indexes: Each index is the name of a field, or a tuple of up to three names.
        unique: Further indexes, in which no two rows may have the same values.
    """

    @overload
    def __init__(
        self: Table[dict[str, Any]],
        name: str,
        *,
        indexes: Sequence[Index] = ...,
        unique: Sequence[Index] = ...,
    ) -> None: ...
    @overload
    def __init__(
        self,
        name: str,
        type: type[T],
        *,
        indexes: Sequence[Index] = ...,
        unique: Sequence[Index] = ...,
    ) -> None: ...
    def __init__(
        self,
        name: str,
        type: type[Any] = dict,
        *,
        indexes: Sequence[Index] = (),
        unique: Sequence[Index] = (),
    ) -> None:
        check_value_type(type)
        self.name = name
        self.type: builtins.type[T] = type
        self._prefix = encode_key(name) + b"/"
        self._definition = pb.CreateTableRequest(
            name=name,
            indexes=[
                pb.Index(fields=_to_names(each), unique=is_unique)
                for group, is_unique in ((indexes, False), (unique, True))
                for each in ([group] if isinstance(group, str) else group)
            ],
        )
        for index in self._definition.indexes:
            for field in index.fields:
                _refuse_decimal(type, field)

    def key(self, id: Id) -> str:
        """Returns the key of a row, for calls such as `watch` and `ttl`."""
        return decode_key(self._prefix + _encode_id(id))

    def where(self, /, **equal: object) -> Query[T]:
        """Selects the rows that have these values in the first fields of an index."""
        for field, value in equal.items():
            _refuse_decimal(self.type, field, value)
        return Query(self, {"equal": encode_json(equal)} if equal else {})


def _hint_of(row_type: Any, field: str) -> Any:
    """Returns the type of the field that has this name in JSON."""
    kind, arguments = unwrap(row_type)
    if is_model(kind):
        fields = {
            each.serialization_alias or name: each for name, each in kind.model_fields.items()
        }
        return getattr(fields.get(field), "annotation", Any)
    # A table may be declared before a class that its row type names.
    with contextlib.suppress(NameError):
        if hasattr(kind, "__dataclass_fields__"):
            return find_fields(kind, arguments).get(field, Any)
        if hasattr(kind, "__required_keys__"):
            return find_items(kind)[0].get(field, Any)
    return Any


def _refuse_decimal(row_type: Any, field: str, *values: object) -> None:
    for kind in (*list_options(_hint_of(row_type, field)), *map(type, values)):
        codec = None if is_model(row_type) else find_codec(kind)
        if is_subclass(codec.stored_as if codec else kind, decimal.Decimal):
            raise InvalidArgumentError(
                f"cannot index or query {field!r} as a Decimal, which is stored as a string: "
                '"9.5" differs from "9.50" and sorts after "100"; store an integer, such as cents'
            )


class Query(Generic[T]):
    """A selection of rows, such as `orders.where(user="ann")`. `Client.query` runs it."""

    def __init__(self, table: Table[T], fields: dict[str, str]) -> None:
        self._table = table
        self._fields = fields

    def order_by(
        self,
        field: str,
        *,
        at_least: object = None,
        above: object = None,
        at_most: object = None,
        below: object = None,
    ) -> Query[T]:
        """Orders the rows by the next field of the index, and keeps those within the bounds."""
        bounds = {"at_least": at_least, "above": above, "at_most": at_most, "below": below}
        _refuse_decimal(self._table.type, field, *bounds.values())
        texts = {name: encode_json(each) for name, each in bounds.items() if each is not None}
        return Query(self._table, {**self._fields, **texts, "order_by": field})


@dataclasses.dataclass(frozen=True)
class Row(Generic[T]):
    """A row of a page. Its `id` is an integer if the row is numbered, and otherwise a string."""

    id: int | str
    value: T


class Page(list[Row[T]]):
    """The rows that a query has found.

    Attributes:
        cursor: Pass it to `query` to get the next page. It is None on the last page.
    """

    def __init__(self, table: Table[T], reply: pb.QueryResponse) -> None:
        super().__init__(
            Row(_decode_id(kv.key[len(table._prefix) :]), decode(kv.key, kv.value, table.type))
            for kv in reply.rows
        )
        self.cursor = reply.cursor or None


class Queue(Generic[T]):
    """The name of a queue, and the type of its tasks' bodies. `Client.create` creates it.

    Args:
        name: The tasks are the keys that begin with this name and a slash.
        type: Any type that has a form in JSON.
        max_attempts: After so many attempts a task becomes a dead letter; 10 in a new queue.
        backoff: The pause after a task's first failure, which then doubles; 1 s in a new queue.
    """

    @overload
    def __init__(
        self: Queue[Any],
        name: str,
        *,
        max_attempts: int | None = ...,
        backoff: Duration | None = ...,
    ) -> None: ...
    @overload
    def __init__(
        self,
        name: str,
        type: type[T],
        *,
        max_attempts: int | None = ...,
        backoff: Duration | None = ...,
    ) -> None: ...
    def __init__(
        self,
        name: str,
        type: type[Any] = object,
        *,
        max_attempts: int | None = None,
        backoff: Duration | None = None,
    ) -> None:
        check_value_type(type)
        self.name = name
        self.type: builtins.type[T] = type
        self._prefix = encode_key(name) + b"/"
        settings = pb.QueueSettings()
        if max_attempts is not None:
            settings.max_attempts = check_integer(max_attempts, "max_attempts", 1)
        if backoff is not None:
            settings.backoff_ms = to_ms(backoff, "backoff")
        self._definition = pb.CreateTableRequest(name=name, queue=settings)


class Task(Generic[T]):
    """A task that this program has claimed.

    Attributes:
        number: Its number in the queue.
        attempts: How often it was claimed, including this time.
        error: The error of the last attempt that has failed, or "".
    """

    def __init__(self, queue: Queue[T], task: pb.Task) -> None:
        self.number = task.number
        self.attempts = task.attempts
        self.error = task.error
        self._queue = queue
        self._task = task

    @property
    def body(self) -> T:
        """The body as the queue's type. It raises `DecodeError` if it has another type."""
        key = self._queue._prefix + _encode_id(self.number)
        return decode_json(key, self._task.body, self._queue.type)

    def __repr__(self) -> str:
        return f"Task({self._queue.name!r}, {self.number}, attempts={self.attempts})"


class TableWrite(NamedTuple):
    """An operation on a table or a queue. Only the cluster knows its effect."""

    operation: pb.RequestOp
    prefix: bytes
    key: bytes = b""  # of the row, unless the cluster numbers it
    references: Iterable[Reference] = ()


def _encode_id(id: Id) -> bytes:
    if isinstance(id, Number):
        id = id.value
    return pad(id).encode() if isinstance(id, int) else encode_key(id)


def _decode_id(id: bytes) -> int | str:
    is_number = len(id) == NUMBER_DIGITS and id.isdigit() and int(id) <= INT64_MAX
    return int(id) if is_number else decode_key(id)


def _encode_fields(value: Any) -> tuple[str, list[pb.Reference], list[Reference]]:
    """Returns a value as JSON with 0 for its top-level references, and those in both forms."""
    fields = value if isinstance(value, dict) else {}
    if dataclasses.is_dataclass(value):
        fields = {each.name: getattr(value, each.name) for each in dataclasses.fields(value)}
    found = {
        name: each
        for name, each in fields.items()
        if isinstance(each, Reference) and each._value is None
    }
    if found:
        value = copy.copy(value)
    for name in found:
        if isinstance(value, dict):
            value[name] = 0
        else:
            object.__setattr__(value, name, 0)
    messages = [pb.Reference(field=name, insert=each._insert) for name, each in found.items()]
    return encode_json(value), messages, list(found.values())


def make_insert(table: Table[Any], row: object, id: Id | None, ttl: Duration | None) -> TableWrite:
    value, messages, references = _encode_fields(row)
    request = pb.InsertRequest(table=table.name, value=value, references=messages)
    if id is not None:
        request.id = _encode_id(id)
    if ttl is not None:
        request.ttl_ms = to_ttl(ttl, 1000)
    key = request.id and table._prefix + request.id
    return TableWrite(pb.RequestOp(request_insert=request), table._prefix, key, references)


def make_update(
    table: Table[Any],
    id: Id,
    expect: Fields | None,
    set: Fields | None,
    remove: Index,
    add: Mapping[str, int] | None,
    min: Mapping[str, int] | None,
    max: Mapping[str, int] | None,
) -> TableWrite:
    sums = {
        name: pb.Add(field=name, delta=check_integer(delta, "delta"))
        for name, delta in (add or {}).items()
    }
    for bound, limits in ("min", min), ("max", max):
        for name, limit in (limits or {}).items():
            if name not in sums:
                raise InvalidArgumentError(f"invalid {bound} for {name!r}: want a field of add")
            setattr(sums[name], bound, check_integer(limit, bound))
    values, messages, references = _encode_fields(dict(set or {}))
    request = pb.UpdateRequest(
        table=table.name,
        id=_encode_id(id),
        expected=encode_json(dict(expect)) if expect else "",
        set=values,
        remove=_to_names(remove),
        add=sums.values(),
        references=messages,
    )
    key = table._prefix + request.id
    return TableWrite(pb.RequestOp(request_update=request), table._prefix, key, references)


def make_modify(
    table: Table[T], id: Id, row: T | None, change: Callable[[T], T | None]
) -> tuple[T, TableWrite]:
    """Runs the function on the row. Returns the new row, and the update with the differences."""
    if row is None:
        raise NotFoundError(f"the row {table.key(id)!r} does not exist")
    base = encode_json(row)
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
    values, messages, references = _encode_fields(row)
    request = pb.UpdateRequest(
        table=table.name, id=_encode_id(id), base=base, set=values, references=messages
    )
    key = table._prefix + request.id
    return row, TableWrite(pb.RequestOp(request_update=request), table._prefix, key, references)


def make_query(
    rows: Table[T] | Query[T], reverse: bool, limit: int | None, cursor: bytes | None
) -> tuple[Table[T], pb.QueryRequest]:
    query = rows.where() if isinstance(rows, Table) else rows
    request = pb.QueryRequest(table=query._table.name, reverse=reverse, **query._fields)
    request.limit = 0 if limit is None else check_integer(limit, "limit", 1)
    request.cursor = cursor or b""
    return query._table, request


def make_enqueue(queue: Queue[Any], body: object, delay: Duration | None) -> TableWrite:
    text, messages, references = _encode_fields(body)
    request = pb.EnqueueRequest(queue=queue.name, body=text, references=messages)
    if delay:
        request.delay_ms = to_ms(delay, "delay")
    return TableWrite(pb.RequestOp(request_enqueue=request), queue._prefix, b"", references)


def make_settle(
    task: Task[Any], action: int, duration: Duration | None = None, error: object = ""
) -> TableWrite:
    request = pb.SettleRequest(
        queue=task._queue.name,
        number=task.number,
        claim=task._task.claim,
        action=action,
        duration_ms=0 if duration is None else to_ms(duration, "duration"),
        error=str(error)[:_ERROR_CHARACTERS_MAX].encode(errors="replace").decode(),
    )
    prefix = task._queue._prefix
    key = prefix + _encode_id(task.number)
    return TableWrite(pb.RequestOp(request_settle=request), prefix, key)
