"""Logs in, and does so again when a member refuses the token."""

from __future__ import annotations

from .. import _proto as pb
from .._errors import KeelError, LoginError, reword
from .._settings import Settings
from .methods import AUTHENTICATE, OwnCall
from .transport import Metadata


def is_unchecked_login(error: Exception) -> bool:
    """Returns whether a member has not checked the password, so that the next login may succeed."""
    return isinstance(error, LoginError) and error.reason == "TooManyLogins"


class Login:
    """The client's token."""

    def __init__(self, settings: Settings, call: OwnCall) -> None:
        self.is_needed = bool(settings.user)
        self.has_expired = False  # a login is due although no call waits for it
        self.metadata: tuple[tuple[str, str], ...] = ()
        self._settings = settings
        self._call = call

    def note_refusal(self, sent: Metadata) -> bool:
        """Forgets the token if it is the one that was sent. Returns whether a login can help."""
        if not self._settings.user:
            return False
        if dict(sent).get("token") == dict(self.metadata).get("token"):
            self.is_needed = True
        return True

    async def log_in(self) -> None:
        settings, self.has_expired = self._settings, False
        request = pb.AuthenticateRequest(name=settings.user, password=settings.password)
        try:
            reply = await self._call(AUTHENTICATE, request)
            self.metadata = (("token", reply.token),)
        except LoginError as error:
            text = f"cannot log in as {settings.user!r}: check the user and the password ({error})"
            raise reword(error, text) from None
        except KeelError as error:
            if error.reason != "AuthNotEnabled":
                raise
            self.metadata = ()
