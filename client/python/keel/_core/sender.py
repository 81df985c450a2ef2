"""Sends the client's own queries, each to one member and without a retry."""

from __future__ import annotations

import time

from .. import _proto as pb
from .failure import Failure, Outcome
from .login import Login
from .members import Member, Members
from .methods import Method, Reply
from .transport import Attempt, Connection, Connector
from .waiting import ASYNCIO, Signal


class Sender:
    def __init__(self, connector: Connector, members: Members, login: Login) -> None:
        self.connector = connector
        self.members = members
        self._login = login

    async def query(
        self,
        member: Member,
        method: Method[Reply],
        request: pb.Message,
        timeout_s: float,
        sends_token: bool = True,
        is_probe: bool = False,
    ) -> Reply | Failure:
        """Sends one attempt to one member."""
        connection = self.connector.connect(member.address, is_probe)
        metadata = self._login.metadata if sends_token else ()
        attempt = Attempt(connection, method.path, request.SerializeToString(), metadata)
        ended = Signal()
        attempt.start(ended.set, timeout_s)
        await ASYNCIO.wait(ended)
        failure = attempt.failure
        if failure is None:
            member.note_answer()
            return method.reply.FromString(attempt.reply)
        if failure.outcome is Outcome.NEEDS_LOGIN:
            # Only a token that has expired is renewed here; a call reports a failed first login.
            # A member of another cluster would refuse every token.
            if metadata and not self._login.is_needed and self.members.belongs(member):
                self._login.note_refusal(attempt.metadata)
                self._login.task.start()
        elif not failure.is_answer and not failure.is_from_server:
            self.note_unreachable(member, connection, failure)
            self.connector.close_retired()
        return failure

    def note_unreachable(self, member: Member, connection: Connection, failure: Failure) -> None:
        # A new connection has the newest certificates, and does not wait for gRPC's backoff.
        connection.is_retired = True
        if failure.code != "CANCELLED":
            member.note_unreachable(time.monotonic())
            self.members.forget_leader(member)
