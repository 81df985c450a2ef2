"""Logs in, and does so again when a member refuses the token."""

from __future__ import annotations

from .. import _proto as pb
from .._errors import KeelError, LoginError
from .._settings import Settings
from .methods import AUTHENTICATE, OwnCall
from .transport import Metadata

# With this metadata, a denial names the user and the key.
_WANTS_DETAILS = ("keel-details", "true")


def is_unchecked_login(error: Exception) -> bool:
    """Returns whether a member has not checked the password, so that the next login may succeed."""
    return "too many wrong passwords" in str(error)


class Login:
    """The client's token."""

    def __init__(self, settings: Settings, call: OwnCall) -> None:
        self.is_needed = bool(settings.user)
        self.has_expired = False  # a login is due although no call waits for it
        self.metadata: tuple[tuple[str, str], ...] = (_WANTS_DETAILS,)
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
            self.metadata = (_WANTS_DETAILS, ("token", reply.token))
        except LoginError as error:
            raise LoginError(
                f"cannot log in as {settings.user!r}: check the user and the password ({error})"
            ) from None
        except KeelError as error:
            if "authentication is not enabled" not in str(error):
                raise
            self.metadata = ()
