"""Tables and queues as a program declares them, with their rows and tasks."""

from __future__ import annotations

import builtins
import copy
import dataclasses
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Generic, TypeVar, Union, overload

from . import _proto as pb
from ._codec import check_value_type, decode, decode_json, decode_objects, encode_json
from ._errors import DecodeError, InvalidArgumentError
from ._keys import INT64_MAX, NUMBER_DIGITS, check_integer, decode_key, encode_key, pad
from ._number import Number, Reference, find_pending
from ._row_type import (
    are_plain_matches,
    check_compared,
    check_indexed,
    check_separable,
    narrow_type,
    set_field,
)
from ._settings import Duration, to_ms

T = TypeVar("T")

Id = Union[int, str, Number]
Fields = Mapping[str, object]
Index = Union[str, Sequence[str]]

# A key such as users/42 has the id "=42", because the id "42" is the number.
_DECIMAL_ID = re.compile(rb"(=*)(0|[1-9][0-9]{0,18})")
_PENDING_ID = re.compile(rb"\0([0-9]+)")


def to_names(names: Index) -> list[str]:
    return [names] if isinstance(names, str) else list(names)


class Table(Generic[T]):
    """The name of a table, and the type of its rows. `Client.create` creates it.

        orders = keel.Table("orders", Order, indexes=["user", ("item", "day")], unique=["request"])

    Args:
        name: The rows are the keys that begin with this name and a slash.
        type: A dataclass, a Pydantic model or `dict`. It needs only the fields that you use.
            Except with `dict`, the table refuses other names, and values of the wrong type.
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
        self._full_type: Any = type
        self._selection: Fields = {}  # the fields of a QueryRequest that make this view
        self._prefix = encode_key(name) + b"/"
        self._definition = pb.CreateTableRequest(
            name=name,
            indexes=[
                pb.Index(fields=to_names(each), unique=is_unique)
                for group, is_unique in ((indexes, False), (unique, True))
                for each in ([group] if isinstance(group, str) else group)
            ],
        )
        for index in self._definition.indexes:
            for field in index.fields:
                check_indexed(type, field)

    def key(self, id: Id) -> str:
        """Returns the key of a row, for calls such as `watch` and `ttl`."""
        return decode_key(self._prefix + encode_id(id))

    def select(self, field: str, *more: str) -> Table[Any]:
        """Returns a view of the table whose rows have only these fields, for any read.

        In a transaction, a change of another field is no conflict for such a read.
        """
        view: Table[Any] = copy.copy(self)
        fields = tuple(dict.fromkeys((field, *more)))
        check_separable(self._full_type, fields)
        view._selection, view.type = {"fields": fields}, narrow_type(self._full_type, fields)
        return view

    def by_id(self, id: Id) -> RowRead[T | None]:
        """Names a row for `Transaction.read`, which returns it or None."""
        return RowRead(self, [id], is_list=False)

    def by_ids(self, ids: Iterable[Id]) -> RowRead[list[T | None]]:
        """Names rows for `Transaction.read`, which returns a list with each row or None."""
        return RowRead(self, list_ids(ids), is_list=True)

    def where(self, /, **equal: object) -> Query[T]:
        """Selects the rows that have these values in the first fields of an index.

        None selects the rows that lack the field.
        """
        found: dict[str, Reference] = {}
        if not are_plain_matches(self._full_type, equal):
            for field, value in equal.items():
                check_indexed(self._full_type, field, value)
            found = find_pending(equal)
            check_compared(self._full_type, equal | dict.fromkeys(found, 1))
            equal = {field: value for field, value in equal.items() if field not in found}
        return Query(self, {"equal": encode_json(equal)} if equal else {}, found)

    def _locate(self, id: Id) -> tuple[bytes, list[Reference]]:
        """Returns the key of a row in a transaction, and the pending insert that it needs."""
        if isinstance(id, Reference) and id._value is None:
            return self._prefix + (id._own_id or b"\0%d" % id._insert), [id]
        return self._prefix + encode_id(id), []

    def _read_rows(self, result: pb.QueryResponse, inserts: Sequence[Reference]) -> list[Row[T]]:
        kvs, start = result.rows[:], len(self._prefix)
        if values := decode_objects([kv.value for kv in kvs], self.type):
            rows = list(map(Row, _decode_ids([kv.key[start:] for kv in kvs], inserts), values))
        else:
            rows = [self._read_row(kv.key, kv.value, inserts) for kv in kvs]
        for each in result.pending_fields:
            if not isinstance(row := rows[each.row], _UnreadableRow):
                set_field(row.value, each.reference.field, inserts[each.reference.insert])
        return rows

    def _read_value(self, key: bytes, data: bytes) -> T:
        try:
            return decode(key, data, self.type)
        except DecodeError as error:
            row = self._make_unreadable(_decode_id(key[len(self._prefix) :], ()), error)
        return row.value

    def _read_row(self, key: bytes, data: bytes, inserts: Sequence[Reference]) -> Row[T]:
        id = _decode_id(key[len(self._prefix) :], inserts)
        try:
            return Row(id, decode(key, data, self.type))
        except DecodeError as error:
            return self._make_unreadable(id, error)

    def _make_unreadable(self, id: object, error: DecodeError) -> Row[T]:
        return _UnreadableRow(id, f"the row {id!r} of the table {self.name!r}", error.__cause__)


def list_ids(ids: Iterable[Id]) -> list[Id]:
    if isinstance(ids, (str, bytes)):
        raise InvalidArgumentError(f"invalid ids {ids!r}: want a list of ids")
    return list(ids)


class RowRead(Generic[T]):
    """Some rows of a table, such as `orders.by_id(7)`. `Transaction.read` returns them as a T."""

    def __init__(self, table: Table[Any], ids: list[Id], is_list: bool) -> None:
        self._table = table
        self._ids = ids
        self._is_list = is_list


class Query(Generic[T]):
    """A selection of rows, such as `orders.where(user="ann")`. `Client.query` runs it."""

    def __init__(self, table: Table[T], fields: Fields, found: dict[str, Reference]) -> None:
        self._table = table
        self._fields = fields
        self._references = found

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
        row_type = self._table._full_type
        check_indexed(row_type, field, *bounds.values())
        for each in bounds.values():
            check_compared(row_type, {field: each})
        texts = {name: encode_json(each) for name, each in bounds.items() if each is not None}
        return Query(self._table, {**self._fields, **texts, "order_by": field}, self._references)


def to_query(rows: Table[T] | Query[T]) -> Query[T]:
    return rows.where() if isinstance(rows, Table) else rows


@dataclasses.dataclass(frozen=True, init=False)
class Row(Generic[T]):
    """A row of a page.

    Attributes:
        id: A number or a string, or the `Reference` of a row that the transaction is inserting.
        value: It raises `DecodeError` if the row does not fit the type. An update can repair that.
    """

    id: int | str | Reference
    value: T

    def __init__(self, id: int | str | Reference, value: T) -> None:
        # This gets past a frozen class more quickly than the constructor of a dataclass would.
        fields = self.__dict__
        fields["id"], fields["value"] = id, value


class _UnreadableRow(Row[Any]):
    def __init__(self, id: object, name: str, cause: BaseException | None) -> None:
        vars(self).update(id=id, _name=name, _cause=cause)

    def __getattr__(self, attribute: str) -> Any:
        if attribute != "value":
            raise AttributeError(attribute)
        raise DecodeError(f"{self._name} does not fit its type: {self._cause}") from self._cause

    def __repr__(self) -> str:
        return f"Row(id={self.id!r}, value=<does not fit>)"


class Page(list[Row[T]]):
    """The rows that a query has found.

    Attributes:
        cursor: Pass it to `query` to get the next page. It is None on the last page.
    """

    cursor: str | None = None


class UpdatedRow(Generic[T]):
    """The result of an update."""

    def __init__(self, table: Table[T], id: Id) -> None:
        self._table, self._id = table, id
        self._text = ""

    def _receive(self, response: pb.ResponseOp) -> None:
        self._text = response.response_update.value

    @property
    def value(self) -> T:
        """The row as the update has left it. It is known after the commit, with `returns_row`."""
        if not self._text:
            raise InvalidArgumentError("the row is known only after the commit, with returns_row")
        return self._table._read_value(self._table._locate(self._id)[0], self._text.encode())


class Queue(Generic[T]):
    """The name of a queue, and the type of its tasks' bodies. `Client.create` creates it.

    Args:
        name: The tasks are the keys that begin with this name and a slash.
        type: Any type that has a form in JSON.
        max_attempts: After so many attempts a task becomes a dead letter. A new queue has 36,
            which take about a day with the default backoff.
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
        key = self._queue._prefix + encode_id(self.number)
        return decode_json(key, self._task.body, self._queue.type)

    def __repr__(self) -> str:
        return f"Task({self._queue.name!r}, {self.number}, attempts={self.attempts})"


def encode_id(id: Id) -> bytes:
    if type(id) is int and 0 <= id <= INT64_MAX:
        return b"%0*d" % (NUMBER_DIGITS, id)
    if isinstance(id, Reference) and id._own_id:
        return id._own_id
    if isinstance(id, (int, Number)):
        return pad(id.value if isinstance(id, Number) else id).encode()
    if _PENDING_ID.fullmatch(encoded := encode_key(id)):
        raise InvalidArgumentError(f"invalid id {id!r}: this form is reserved for references")
    if (match := _DECIMAL_ID.fullmatch(encoded)) and int(match[2]) <= INT64_MAX:
        return encoded[1:] if match[1] else encoded.zfill(NUMBER_DIGITS)
    return encoded


def _decode_ids(ids: list[bytes], inserts: Sequence[Reference]) -> list[int | str | Reference]:
    """The ids of most pages are all numbers, and one look at them together shows that."""
    if set(map(len, ids)) == {NUMBER_DIGITS} and b"".join(ids).isdigit():
        numbers: list[Any] = list(map(int, ids))
        if max(numbers) <= INT64_MAX:
            return numbers
    return [_decode_id(id, inserts) for id in ids]


def _decode_id(id: bytes, inserts: Sequence[Reference]) -> int | str | Reference:
    if len(id) == NUMBER_DIGITS and id.isdigit() and int(id) <= INT64_MAX:
        return int(id)
    if (match := _PENDING_ID.fullmatch(id)) and int(match[1]) < len(inserts):
        return inserts[int(match[1])]
    is_decimal = (match := _DECIMAL_ID.fullmatch(id)) and int(match[2]) <= INT64_MAX
    return decode_key(b"=" + id if is_decimal else id)
