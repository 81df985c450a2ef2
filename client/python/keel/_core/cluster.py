"""Holds the client's knowledge of its cluster, with the login and the session that it has there."""

from __future__ import annotations

import asyncio
import logging
import time
from typing import Any

from .. import _proto as pb
from .._errors import UnavailableError
from .._settings import Settings
from .discovery import Discovery
from .failure import OTHER_CLUSTER, Failure
from .hedging import Hedging
from .login import Login
from .loop import LoopThread
from .members import Member, Members
from .methods import OPEN_SESSION, Method, OwnCall
from .sender import Sender
from .session import Session
from .silence import SilenceDetector
from .transport import Attempt, Connection, Connector
from .waiting import SharedTask, backoff_s

_log = logging.getLogger("keel")


class Cluster:
    """Any thread may read the fields, and use `note_reply`."""

    def __init__(
        self, settings: Settings, connector: Connector, thread: LoopThread, call: OwnCall
    ) -> None:
        self.connector = connector
        self.thread = thread
        self.members = Members(settings.seeds)
        self.hedging = Hedging()
        # The members may have refused discovery for lack of a token.
        self.login: Login = Login(settings, call, on_login=lambda: self.discovery.refresh())
        self._sender = Sender(connector, self.members, self.login)
        self.discovery: Discovery = Discovery(settings, thread, self._sender)
        self.silence = SilenceDetector(thread, self._sender, self.hedging, self.discovery)
        self.session: Session | None = None
        self.last_failure = ""
        self._call = call
        self._open_session_task = SharedTask(self._open_session)

    def inherit(self, parent: Cluster) -> None:
        """Begins with the members that the client knew before a fork."""
        self.members.set_listed(member.address for member in parent.members.all)
        self.members.cluster_id = parent.members.cluster_id
        self.discovery.connected.is_set = parent.discovery.connected.is_set

    async def prepare(self, needs_login: bool = True, needs_session: bool = False) -> None:
        """Waits for the first contact, the login and the session, as long as the caller does."""
        if not self.discovery.connected.is_set:
            await self.discovery.connect.join()
        while True:
            try:
                if needs_login and self.login.is_needed:
                    await self.login.task.join()
                if needs_session and self.session is None:
                    await self._open_session_task.join()
                return
            except UnavailableError:
                await asyncio.sleep(backoff_s(0))

    async def _open_session(self) -> None:
        reply = await self._call(OPEN_SESSION, pb.OpenRequest())
        self.session = Session(reply.session)

    def forget_session(self, session: Session | None) -> None:
        if session is not None and session is self.session:
            self.session = None
            session.wake(everyone=True)

    def note_reply(self, method: Method[Any], attempt: Attempt, member: Member) -> None:
        now = time.monotonic()
        self.hedging.note_reply(method, attempt.sent_at, now)
        if attempt.queued_bytes:
            self.hedging.note_upload(attempt.queued_bytes, now - attempt.sent_at)
        member.note_data(attempt.sent_at, now)
        if member.failures:
            member.note_answer()
        self.last_failure = ""

    def note_failure(self, member: Member, connection: Connection, failure: Failure) -> None:
        """Learns what the failure of a call or a stream says about its member."""
        _log.debug("an attempt at %s has failed: %s", member.address, failure)
        self.last_failure = f"{member.address}: {failure}"
        if "not supported for learner" in failure.message:
            member.is_learner = True
        if failure.is_answer or (failure.is_from_server and failure.code != "UNAVAILABLE"):
            return
        if failure.message == OTHER_CLUSTER:
            self.members.identify(member, cluster_id=0, member_id=0)
        elif failure.is_from_server:
            self.silence.note_no_leader(member, time.monotonic())
            self.members.forget_leader(member)
        else:
            self._sender.note_unreachable(member, connection, failure)
        self.discovery.refresh()
