"""Runs the attempts of one call, by rules 2, 3 and 6 for silent members."""

from __future__ import annotations

import copy
import os
import time
from typing import Any

from .. import _proto as pb
from .._errors import ClosedError, KeelError, OutcomeUnknownError, UnavailableError
from .._proto import Effect, Retry
from .chores import TICK_S, WAIT_S_MAX, Chore, pause
from .cluster import Cluster
from .failure import Failure
from .hedging import stay_s
from .members import Member
from .methods import AUTHENTICATE, Method, Reply
from .session import Session
from .transport import STALL_S, Exchange, Metadata
from .waiting import Waiter, backoff_s

# After so many internal errors, refusals of a proxy or refused tokens in a row, more would follow.
_STRIKES_MAX = 3
# A call that times out after such a refusal has its kind. The others concern the client itself.
_EXPLAINS_TIMEOUT = Retry.LATER, Retry.AT_OTHER_MEMBER, Retry.AT_OTHER_CLUSTER
# A call looks this often whether others have finished the login, or made room in the session.
_LOOK_S = 0.005
# A member accepts no slower upload.
_UPLOAD_BYTES_PER_S = 16 << 10


class Call:
    """One request. It belongs to its caller."""

    _session: Session | None = None
    _sequence = _nonce = 0
    _chore: Chore | None = None  # the one for which it waits
    _retry_at: float | None = 0.0  # None while an attempt is enough
    _verdict: Failure | None = None  # a refusal that waits for the other attempts
    _failed_at: Member | None = None
    _last_failure = ""
    _last_refusal: Failure | None = None
    _may_be_executed = _is_hedged = _must_be_oldest = False
    _moves = _stalls = _retries = _strikes = _refused_tokens = 0

    def __init__(
        self, cluster: Cluster, method: Method[Any], request: bytes, timeout_s: float
    ) -> None:
        self.metadata: tuple[tuple[str, str], ...] = ()
        self._cluster, self._method, self._request = cluster, method, request
        self._timeout_s, self._began = timeout_s, time.monotonic()
        self._running: dict[Exchange, Member] = {}
        self._replaced: set[Exchange] = set()  # the attempts that have a successor

    async def run(self, waiter: Waiter | None, takes_slot: bool = False) -> bytes:
        cluster, running, now = self._cluster, self._running, self._began
        deadline = now + self._timeout_s
        try:
            if waiter and takes_slot and (turn := cluster.slots.take(self)) is not None:
                await waiter.wait(turn, self._timeout_s)
                now = time.monotonic()
            while self._began > cluster.closed_at and now < deadline:
                wait_s = min(self._send_what_is_due(now), deadline - now)
                await cluster.chores.wait(waiter, list(running), wait_s)
                now = time.monotonic()
                for attempt, member in running.items():
                    if attempt.is_done and attempt.failure is None:
                        cluster.note_reply(self._method, attempt, member, now)
                        return attempt.reply
                for attempt in [each for each in running if each.is_done]:
                    self._handle_failure(attempt, now)
            if self._began <= cluster.closed_at:
                raise self._explain(ClosedError("the client is closed"))
            raise self._explain(self._describe_timeout())
        finally:
            self._leave_session()
            if takes_slot:
                cluster.slots.release(self)
            for attempt in running:
                if not attempt.is_done:
                    cluster.abandon(attempt, is_short=not self._method.is_long)

    def _send_what_is_due(self, now: float) -> float:
        """Returns how long the call may wait."""
        delay_s = self._cluster.hedging.latency_of(self._method).delay_s
        if self._retry_at is not None and self._verdict is None:
            if now < self._retry_at:
                return self._retry_at - now
            if not (self._running and self._has_active_attempt()):
                if not self._prepare():
                    return _LOOK_S
                self._send(self._cluster.members.pick(now, avoid=self._failed_at))
            self._retry_at = None
            return delay_s
        wait_s = WAIT_S_MAX
        for attempt, member in list(self._running.items()):
            age_s = now - attempt.moved_at
            if attempt in self._replaced:
                continue
            if age_s < delay_s and not member.is_silent:
                wait_s = min(wait_s, delay_s - age_s)
                continue
            wait_s = min(wait_s, max(TICK_S, age_s / 4))
            self._cluster.silence.note_late_call(member, attempt.sent_at, until=now + 2 * wait_s)
            self._send_elsewhere(attempt, member, now)
        return wait_s

    def _prepare(self) -> bool:
        """Returns whether the call can be sent, and gives a write its sequence."""
        if self._chore is not None and self._chore.error is not None:
            # Several calls may have waited for the same failed login.
            raise self._explain(copy.copy(self._chore.error))
        self._chore = self._cluster.prepare(self._method, self._session is None)
        if self._chore is not None or not self._method.writes:
            return self._chore is None
        if self._session is None:
            # A clone of this process would repeat the numbers of any generator in its memory.
            self._nonce = int.from_bytes(os.urandom(8), "little")
            self._session = session = self._cluster.session
            self._sequence = 0 if session is None else session.take(self)
            if not self._sequence:
                self._session = None
        return self._session is not None and (
            not self._must_be_oldest or self._session.is_oldest(self._sequence)
        )

    def _leave_session(self) -> None:
        if self._session is not None:
            self._session.release(self)
            self._session, self._must_be_oldest = None, False

    def _send(self, member: Member) -> None:
        cluster = self._cluster
        metadata: Metadata = (
            *(() if self._method is AUTHENTICATE else cluster.login.metadata + self.metadata),
            *cluster.members.describe_cluster(member),
            *(self._session.describe(self._sequence, self._nonce) if self._session else ()),
        )
        self._running[cluster.sender.send(member, self._method, self._request, metadata)] = member

    def _send_elsewhere(self, late: Exchange, member: Member, now: float) -> None:
        """The late attempt goes on, because it may be answered first, or have the only full reply.

        It has no time limit, because a slow request would be just as slow at the next member.
        """
        members, method = self._cluster.members, self._method
        if method.writes and self._session is None:
            return
        expected_s = method.wait_s + late.queued_bytes / _UPLOAD_BYTES_PER_S
        if now >= late.moved_at + expected_s + STALL_S * (1 << self._stalls):
            # No probe finds a dead connection, or a dead member behind a load balancer.
            member.pool.drop_idle()
            self._stalls += 1
            self._replaced.add(late)
            return self._send(members.pick(now, avoid=member))
        if member.is_silent:
            if now < late.sent_at + stay_s(self._moves):
                return
        elif self._is_hedged or method.is_long or member.pool.uploads:
            return
        other = members.pick_another(now, self._running.values())
        if other is None or other is member:
            return
        if member.is_silent:
            self._replaced.add(late)
            self._moves += 1
        elif self._cluster.hedging.take_token():
            self._is_hedged = True
        else:
            return
        self._send(other)

    def _has_active_attempt(self) -> bool:
        return any(
            attempt not in self._replaced and not member.is_silent
            for attempt, member in self._running.items()
        )

    def _handle_failure(self, attempt: Exchange, now: float) -> None:
        failure, member = attempt.failure, self._running.pop(attempt)
        assert failure is not None
        self._failed_at, self._last_failure = member, f"{member.address}: {failure}"
        self._last_refusal = failure if failure.is_from_member else self._last_refusal
        self._cluster.note_failure(member, failure)
        retry = failure.retry
        if retry is Retry.NEVER and failure.effect is Effect.NONE:
            raise failure.to_error()  # This is the recorded result of all attempts.
        if attempt.is_sent and failure.effect in (Effect.MAYBE, Effect.DONE):
            self._may_be_executed = True
        if self._is_lasting(failure, attempt) and attempt not in self._replaced:
            self._verdict = self._verdict or failure
        self._verdict = self._verdict or self._cluster.members.find_fence(self._began)

        if (verdict := self._verdict) is not None:
            if self._running and self._method.writes:
                return  # Another attempt may still execute the write, or get its full reply.
            if verdict.retry is not Retry.IN_NEW_SESSION:
                raise self._explain(verdict.to_error())
            self._cluster.forget_session(self._session)
            if self._may_be_executed and not self._method.is_idempotent:
                raise self._explain(verdict.to_error())
            self._leave_session()
            self._verdict, retry = None, verdict.retry
        if not self._has_active_attempt():
            self._retry_at = now + self._choose_pause_s(retry)

    def _is_lasting(self, failure: Failure, attempt: Exchange) -> bool:
        # Only failures in a row count, so that one wrong endpoint cannot end a call in an election.
        self._strikes = self._strikes + 1 if failure.may_last else 0
        self._refused_tokens = self._refused_tokens + 1 if failure.retry is Retry.AFTER_LOGIN else 0
        if failure.retry is Retry.AFTER_LOGIN:
            can_log_in = self._cluster.login.note_refusal(attempt.metadata)
            return not can_log_in or self._refused_tokens > _STRIKES_MAX
        return failure.retry in (Retry.NEVER, Retry.IN_NEW_SESSION) or self._strikes >= _STRIKES_MAX

    def _choose_pause_s(self, retry: Retry) -> float:
        if retry is Retry.AFTER_EARLIER_WRITES:
            # A full session accepts only its oldest write, so the pauses of a backoff would add up.
            self._failed_at, self._must_be_oldest = None, True
            return 0
        # Each other member gets an attempt at once, and then the client waits.
        self._retries += 1
        rounds, place = divmod(self._retries, max(1, len(self._cluster.members.voters())))
        return backoff_s(max(0, rounds - 1)) if place == 0 or retry is Retry.LATER else 0

    def _describe_timeout(self) -> Exception:
        cluster = self._cluster
        if not cluster.discovery.is_connected:
            return cluster.discovery.explain()
        names = ", ".join(str(member.address) for member in cluster.members.all)
        message = f"no answer within {self._timeout_s:.3g} s from {names}"
        if last_failure := self._last_failure or cluster.last_failure:
            message += f"; the last failure was at {last_failure}"
        # A member without a leader may hold a request until the call times out.
        if leaderless := ", ".join(
            str(member.address)
            for member in cluster.members.voters()
            if member.leaderless_at is not None and member.leaderless_at > self._began
        ):
            message += f"; these members answer but have no leader: {leaderless}"
        refusal = self._last_refusal if self._chore is None else cluster.last_refusal
        # Discovery may have met the fence first, and so have kept the call away from it.
        refusal = refusal or cluster.members.find_fence(self._began, everywhere=False)
        if refusal is None or refusal.retry not in _EXPLAINS_TIMEOUT:
            return UnavailableError(message)
        return refusal.to_error(message)

    def _explain(self, error: Exception) -> Exception:
        """Completes an error that says nothing about the attempts."""
        is_unsettled = self._may_be_executed or any(each.is_sent for each in self._running)
        if self._method.writes and is_unsettled:
            return OutcomeUnknownError(f"the outcome of the write is unknown: {error}")
        return error


async def call_in_chore(cluster: Cluster, method: Method[Reply], request: pb.Message) -> Reply:
    """It outlasts any outage, because the calls that wait for the chore have their own timeouts."""
    while True:
        deadline = time.monotonic() + cluster.timeout_s
        try:
            call = Call(cluster, method, request.SerializeToString(), cluster.timeout_s)
            return method.reply.FromString(await call.run(waiter=None))
        except KeelError:
            if time.monotonic() < deadline:
                raise
            await pause((), backoff_s(0))
