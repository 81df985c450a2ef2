"""The result of an addition, which a transaction can use before the cluster has computed it."""

from __future__ import annotations

import secrets
import string

from ._errors import InvalidArgumentError
from ._keys import NUMBER_DIGITS, pad


class Number:
    """The new value of a counter.

    Before the commit, `str(number)` is a placeholder. Use it in the keys and values of the same
    transaction, as in `f"orders/{number}"`, and the cluster replaces it by the number with 20
    digits. After the commit, `str(number)` is these digits, and `value` is the integer.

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
                "the number is not known before the commit: use str(number) in keys and values"
            )
        return self._value

    def __int__(self) -> int:
        return self.value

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
