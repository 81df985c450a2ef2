"""Logs in, and does so again when a member refuses the token."""

from __future__ import annotations

from typing import TYPE_CHECKING

from .. import _proto as pb
from .._errors import KeelError, LoginError
from .methods import AUTHENTICATE
from .transport import Metadata
from .waiting import ASYNCIO, SharedTask

if TYPE_CHECKING:
    from .engine import Engine

# With this metadata, a denial names the user and the key.
_WANTS_DETAILS = ("keel-details", "true")


def is_unchecked_login(error: KeelError) -> bool:
    """Returns whether a member has not checked the password, so that the next login may succeed."""
    return "too many wrong passwords" in str(error)


class Login:
    """The client's token. Any thread may read `is_needed` and `metadata`."""

    def __init__(self, engine: Engine) -> None:
        self.is_needed = bool(engine.settings.user)
        self.metadata: tuple[tuple[str, str], ...] = (_WANTS_DETAILS,)
        self.task = SharedTask(self._log_in)
        self._engine = engine

    def note_refusal(self, sent: Metadata) -> bool:
        """Forgets the token if it is the one that was sent. Returns whether a login can help."""
        if not self._engine.settings.user:
            return False
        if dict(sent).get("token") == dict(self.metadata).get("token"):
            self.is_needed = True
        return True

    async def _log_in(self) -> None:
        settings = self._engine.settings
        request = pb.AuthenticateRequest(name=settings.user, password=settings.password)
        try:
            reply = await self._engine.call(ASYNCIO, AUTHENTICATE, request, settings.timeout_s)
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
        # The members may have refused discovery for lack of a token.
        self._engine.discovery.refresh()
