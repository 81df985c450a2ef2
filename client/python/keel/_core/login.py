"""Logs in, and does so again when a member refuses the token."""

from __future__ import annotations

from typing import Callable

from .. import _proto as pb
from .._errors import KeelError, LoginError
from .._settings import Settings
from .methods import AUTHENTICATE, OwnCall
from .transport import Metadata
from .waiting import SharedTask

# With this metadata, a denial names the user and the key.
_WANTS_DETAILS = ("keel-details", "true")


def is_unchecked_login(error: KeelError) -> bool:
    """Returns whether a member has not checked the password, so that the next login may succeed."""
    return "too many wrong passwords" in str(error)


class Login:
    """The client's token. Any thread may read `is_needed` and `metadata`."""

    def __init__(self, settings: Settings, call: OwnCall, on_login: Callable[[], None]) -> None:
        self.is_needed = bool(settings.user)
        self.metadata: tuple[tuple[str, str], ...] = (_WANTS_DETAILS,)
        self.task = SharedTask(self._log_in)
        self._settings = settings
        self._call = call
        self._on_login = on_login

    def note_refusal(self, sent: Metadata) -> bool:
        """Forgets the token if it is the one that was sent. Returns whether a login can help."""
        if not self._settings.user:
            return False
        if dict(sent).get("token") == dict(self.metadata).get("token"):
            self.is_needed = True
        return True

    async def _log_in(self) -> None:
        settings = self._settings
        request = pb.AuthenticateRequest(name=settings.user, password=settings.password)
        try:
            reply = await self._call(AUTHENTICATE, request)
            self.metadata = (_WANTS_DETAILS, ("token", reply.token))
        except LoginError as error:
            raise LoginError(
                f"cannot log in as {settings.user!r}: check the user and the password ({error})"
            ) from None
        except KeelError as error:
            if "authentication is not enabled" not in str(error):
                raise
            self.metadata = ()
        self.is_needed = False
        self._on_login()
