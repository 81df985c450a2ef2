"""Sends single attempts. The queries of chores go to one member, and have no retry."""

from __future__ import annotations

import math
import time
from typing import Any

from .. import _proto as pb
from .._proto import Retry
from .chores import TICK_S, WAIT_S_MAX, pause
from .failure import Failure
from .login import Login
from .members import Member, Members
from .methods import Method, Reply
from .tls import TlsFiles
from .transport import Exchange, Metadata


class Sender:
    def __init__(self, files: TlsFiles, members: Members, login: Login) -> None:
        self.members = members
        self._files, self._login = files, login

    def send(
        self, member: Member, method: Method[Any], request: bytes, metadata: Metadata
    ) -> Exchange:
        return Exchange(member.pool, self._files, method.path, request, metadata, method.is_stream)

    async def query(
        self,
        member: Member,
        method: Method[Reply],
        request: pb.Message,
        timeout_s: float,
        sends_token: bool = True,
    ) -> tuple[Reply | Failure, float]:
        """Returns the result, and how long it has taken, not counting while nobody looked."""
        metadata = self._login.metadata if sends_token else ()
        attempt = self.send(member, method, request.SerializeToString(), metadata)
        took_s = idle_s = 0.0
        try:
            while not attempt.is_done and took_s < timeout_s:
                idle_s += await pause([attempt], min(timeout_s - took_s, WAIT_S_MAX))
                took_s = time.monotonic() - attempt.sent_at - idle_s
            failure = attempt.failure if attempt.is_done else Failure("unavailable", "no answer")
        finally:
            attempt.close()
        if failure is None:
            member.note_answer()
            if idle_s < TICK_S:
                member.round_trip_s = min(member.round_trip_s or took_s, took_s)
            return method.reply.FromString(attempt.reply), took_s
        if failure.is_from_member and failure.retry is not Retry.AT_OTHER_CLUSTER:
            member.fenced_at = -math.inf  # A fenced member would have said that first.
        if failure.retry is Retry.AFTER_LOGIN:
            # Only a token that has expired is renewed here; a call reports a failed first login.
            # A member of another cluster would refuse every token.
            if sends_token and not self._login.is_needed and self.members.belongs(member):
                self._login.note_refusal(attempt.metadata)
                self._login.has_expired = self._login.is_needed
        elif failure.retry is Retry.AT_OTHER_CLUSTER:
            self.members.note_fence(member, failure)
        elif not failure.is_from_member:
            self.note_unreachable(member)
        return failure, took_s

    def note_unreachable(self, member: Member) -> None:
        member.pool.drop_idle()  # These may be dead too.
        member.note_unreachable(time.monotonic())
        self.members.forget_leader(member)
