"""Sends the client's own queries, each to one member and without a retry."""

from __future__ import annotations

import time
from typing import Callable

from .. import _proto as pb
from .failure import NOT_KEEL, Failure, Outcome
from .login import Login
from .members import Member, Members
from .methods import GET_CA, Method, Reply
from .transport import Attempt, Connection, Connector
from .waiting import ASYNCIO, Signal


class KeelCheck(Attempt):
    """Calls a method that only Keel has, before an address gets any other request.

    etcd would ignore the session of a write, and so execute its repetitions too.
    """

    def __init__(self, connection: Connection, member: Member) -> None:
        super().__init__(connection, GET_CA, b"", ())
        self._member = member

    def start(self, on_end: Callable[[], object], timeout_s: float | None = None) -> None:
        def finish() -> None:
            failure = self.failure
            # A cluster without a CA of its own answers with FAILED_PRECONDITION.
            if failure is None or failure.code == "FAILED_PRECONDITION" or failure.is_from_server:
                self._member.is_keel, self.failure = True, None
            elif failure.message.startswith("unknown service"):
                self.failure = NOT_KEEL
            else:
                self.failure = Failure(failure.code, failure.message, Outcome.NOT_SENT)
            on_end()

        super().start(finish, timeout_s)


async def _await_end(attempt: Attempt, timeout_s: float) -> Failure | None:
    ended = Signal()
    attempt.start(ended.set, timeout_s)
    await ASYNCIO.wait(ended)
    return attempt.failure


class Sender:
    def __init__(self, connector: Connector, members: Members, login: Login) -> None:
        self.connector = connector
        self.members = members
        self._login = login

    async def check_keel(
        self, member: Member, timeout_s: float, is_probe: bool = False
    ) -> Failure | None:
        """Returns why the member must not get a request now, or None."""
        if member.is_keel:
            return None
        connection = self.connector.connect(member.address, is_probe)
        if failure := await _await_end(KeelCheck(connection, member), timeout_s):
            self.note_unreachable(member, connection, failure)
            self.connector.close_retired()
        return failure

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
        if failure := await self.check_keel(member, timeout_s, is_probe):
            return failure
        connection = self.connector.connect(member.address, is_probe)
        metadata = self._login.metadata if sends_token else ()
        attempt = Attempt(connection, method.path, request.SerializeToString(), metadata)
        failure = await _await_end(attempt, timeout_s)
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
