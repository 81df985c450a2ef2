"""Holds the client's knowledge of its cluster, with the login and the session that it has there."""

from __future__ import annotations

import logging
import math
import time
from typing import Any

from .. import _proto as pb
from .._proto import Retry
from .._settings import Settings
from .chores import Chore, Chores, pause
from .discovery import Discovery
from .failure import Failure
from .hedging import Hedging
from .login import Login
from .members import Member, Members
from .methods import AUTHENTICATE, OPEN_SESSION, Method, OwnCall
from .sender import Sender
from .session import Session, Slots
from .silence import SilenceDetector
from .tls import TlsFiles
from .transport import Exchange

_log = logging.getLogger("keel")

# So many attempts of ended calls may run on, for this time.
_ABANDONED_MAX = 100
_ABANDONED_S = 1.0


class Cluster:
    def __init__(self, settings: Settings, files: TlsFiles, call: OwnCall) -> None:
        self._call = call
        self.chores = Chores(self._tick)
        self.members = Members(settings.seeds)
        self.hedging = Hedging()
        self.slots = Slots()
        self.login = Login(settings, self._call)
        self.sender = Sender(files, self.members, self.login)
        self.discovery = Discovery(settings, self.chores, self.sender)
        self.silence = SilenceDetector(self.chores, self.sender, self.hedging, self.discovery)
        self.session: Session | None = None
        self.last_failure = ""
        self.last_refusal: Failure | None = None  # the last failure that a member has sent
        self._abandoned: set[Exchange] = set()
        self.wants_term = False
        self.closed_at = -math.inf  # the calls that have begun before this time must end
        self.timeout_s = settings.timeout_s

    def inherit(self, parent: Cluster) -> None:
        """Begins with the members that the client knew before a fork."""
        self.members.set_listed(member.address for member in parent.members.all)
        self.members.cluster_id = parent.members.cluster_id
        self.discovery.is_connected = parent.discovery.is_connected

    def close(self) -> None:
        self.closed_at = math.inf
        self.chores.close()
        for member in self.members.all:
            member.pool.close()

    def prepare(self, method: Method[Any], needs_session: bool = False) -> Chore | None:
        """Returns the chore for which a call must wait: the first contact, a login or a session."""
        if not self.discovery.is_connected:
            return self.chores.start("connect", self.discovery.connect)
        if self.login.is_needed and method is not AUTHENTICATE:
            return self.chores.start("login", self._log_in)
        if needs_session and method.writes and self.session is None:
            return self.chores.start("session", self._open_session)
        return None

    async def _log_in(self) -> None:
        await self.login.log_in()
        # The members may have refused discovery for lack of a token.
        await self.discovery.list_once()
        self.login.is_needed = False
        self.discovery.refresh()

    async def _open_session(self) -> None:
        self.session = Session((await self._call(OPEN_SESSION, pb.OpenRequest())).session)

    def abandon(self, attempt: Exchange, is_short: bool) -> None:
        """Saves its connection, or calls with less time than a handshake would never get one."""

        async def finish() -> None:
            try:
                await pause([attempt], _ABANDONED_S)
            finally:
                self._abandoned.discard(attempt)
                attempt.close()

        is_cheap = not attempt.queued_bytes and (is_short or not attempt.is_sent)
        if is_cheap and len(self._abandoned) < _ABANDONED_MAX and not attempt.pool.is_closed:
            attempt.is_wanted = False
            self._abandoned.add(attempt)
            self.chores.add(Chore(finish()))
        else:
            attempt.close()

    def forget_session(self, session: Session | None) -> None:
        if session is self.session:
            self.session = None

    def _tick(self, now: float) -> float:
        self.wants_term = True
        if self.login.has_expired:
            self.chores.start("login", self._log_in)
        self.discovery.refresh_if_due(now)
        return self.silence.check(now)

    def note_term(self, term: int) -> None:
        """Notices a change of the leader that has failed no call. Once per tick is enough."""
        self.wants_term = False
        if term > self.members.term > 0:
            self.discovery.refresh()

    def note_reply(
        self, method: Method[Any], attempt: Exchange, member: Member, now: float
    ) -> None:
        self.hedging.note_reply(method, attempt.sent_at, now)
        if attempt.queued_bytes:
            self.hedging.note_upload(attempt.queued_bytes, now - attempt.sent_at)
        member.note_data(attempt.sent_at, now)
        member.note_answer()
        self.last_failure, self.last_refusal = "", None

    def note_failure(self, member: Member, failure: Failure) -> None:
        """Learns what the failure of a call or a watch says about its member."""
        _log.debug("an attempt at %s has failed: %s", member.address, failure)
        self.last_failure = f"{member.address}: {failure}"
        self.last_refusal = failure if failure.is_from_member else self.last_refusal
        if not failure.is_from_member:
            self.sender.note_unreachable(member)
        elif failure.retry is Retry.AT_OTHER_MEMBER:
            self.silence.note_no_leader(member, time.monotonic())
            self.members.forget_leader(member)
        elif failure.retry is Retry.AT_VOTER:
            member.is_learner = True
        elif failure.retry is Retry.AT_OTHER_ADDRESS:
            self.members.identify(member, cluster_id=0, member_id=0)
        elif failure.retry is Retry.AT_OTHER_CLUSTER:
            self.members.note_fence(member, failure)
        else:
            return
        self.discovery.refresh()
