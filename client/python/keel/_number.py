"""Numbers that the cluster computes when it commits a transaction."""

from __future__ import annotations

import functools
from collections.abc import Mapping

from . import _proto as pb
from ._errors import InvalidArgumentError


@functools.total_ordering
class Number:
    """The new value of a counter, which is known only after the commit.

    Then `value` is the integer. The number also compares, hashes and formats like that integer,
    but `json.dumps` needs `int(number)`.
    """

    _ADVICE = "pass min or max to add, read the counter with get, or number rows with insert"

    def __init__(self) -> None:
        self._value: int | None = None

    @property
    def value(self) -> int:
        """The number. It is known only after the commit."""
        if self._value is None:
            raise InvalidArgumentError(f"the number is not known before the commit: {self._ADVICE}")
        return self._value

    def _receive(self, response: pb.ResponseOp) -> None:
        self._value = response.response_add.value

    def __int__(self) -> int:
        return self.value

    def __bool__(self) -> bool:
        return self.value != 0

    def __eq__(self, other: object) -> bool:
        return self.value == other if isinstance(other, (int, float, Number)) else NotImplemented

    def __lt__(self, other: float | Number) -> bool:
        return self.value < other

    def __hash__(self) -> int:
        return hash(self.value)

    def __format__(self, spec: str) -> str:
        return format(self.value, spec)

    def __str__(self) -> str:
        return str(self.value)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({'unknown' if self._value is None else self._value})"

    def __deepcopy__(self, memo: object) -> Number:
        return self  # A copy, as `dataclasses.asdict` makes one, would never get its value.


class Reference(Number):
    """The number of a row that a transaction inserts.

    Before the commit, that transaction takes it as the id of the row, as a top-level field of a row
    or a task, and as a value in `where`. Its reads show this same object in those places, so look
    for it with `is`. The cluster stores it as an integer.
    """

    _ADVICE = "use it only as an id, a top-level field or a value of where() in its transaction"

    def __init__(self, insert: int, id: bytes) -> None:
        super().__init__()
        self._insert = insert  # counts the inserts of the transaction, from 0
        self._own_id = id  # empty if the cluster numbers the row

    @property
    def value(self) -> int:
        """The row's number. It is known only after the commit."""
        if self._own_id:
            raise InvalidArgumentError("the row has no number: use the id that you have given it")
        return super().value

    def _receive(self, response: pb.ResponseOp) -> None:
        self._value = response.response_insert.number


def find_pending(fields: Mapping[str, object]) -> dict[str, Reference]:
    """Returns the fields that refer to an insert that is not committed."""
    return {k: v for k, v in fields.items() if isinstance(v, Reference) and v._value is None}
