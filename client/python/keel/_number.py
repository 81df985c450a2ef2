"""The result of an addition, which a transaction can use before the cluster has computed it."""

from __future__ import annotations

import copy
import dataclasses
import functools
import secrets
import string
from typing import Any

from ._errors import InvalidArgumentError
from ._keys import NUMBER_DIGITS, pad


@functools.total_ordering
class Number:
    """The new value of a counter.

    Before the commit, `str(number)` is a placeholder. Use it in the keys and values of the same
    transaction, as in `f"orders/{number}"`, and the cluster replaces it by the number with 20
    digits. After the commit, `str(number)` is these digits, and `value` is the integer. The number
    then compares, hashes and formats like that integer, but `json.dumps` needs `int(number)`.

    Inside a JSON value it becomes a padded string, such as "00000000000000000042", so the field
    must be a `str`.
    """

    def __init__(self) -> None:
        self._value: int | None = None
        self._placeholder = b""

    @property
    def value(self) -> int:
        """The number. It is known only after the commit."""
        if self._value is None:
            raise InvalidArgumentError(
                "the number is not known before the commit: use str(number) in keys and values, "
                "pass min or max to add, or read the counter with get"
            )
        return self._value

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
        return format(self.value, spec) if spec else str(self)

    def __str__(self) -> str:
        if self._value is not None:
            return pad(self._value) if self._value >= 0 else str(self._value)
        return self._make_placeholder()

    def _make_placeholder(self) -> str:
        if not self._placeholder:
            # It is random, so that no text from the application's users can contain it.
            letters = string.ascii_letters.encode()
            self._placeholder = bytes(letters[n % 52] for n in secrets.token_bytes(NUMBER_DIGITS))
        return self._placeholder.decode()

    def __repr__(self) -> str:
        return f"Number({'unknown' if self._value is None else self._value})"


def fill_in(result: Any, numbers: list[Number]) -> Any:
    """Returns the result of a transaction's function with `str(number)` for each placeholder."""
    shown = repr(result) if numbers else ""
    numbers = [each for each in numbers if each._placeholder.decode() in shown]
    if not numbers:
        return result
    kind = type(result)
    if kind in (str, bytes):
        for each in numbers:
            old, new = each._placeholder.decode(), str(each)
            result = result.replace(*((old, new) if kind is str else (old.encode(), new.encode())))
        return result
    if kind in (list, tuple, set, frozenset, dict):
        return kind(fill_in(each, numbers) for each in (result.items() if kind is dict else result))
    if dataclasses.is_dataclass(kind):
        filled = copy.copy(result)
        for field in dataclasses.fields(kind):
            object.__setattr__(filled, field.name, fill_in(getattr(result, field.name), numbers))
        return filled
    raise InvalidArgumentError(
        f"the function has returned a {kind.__name__} with the placeholder of a number: "
        "return the number itself, and use it after the commit"
    )
