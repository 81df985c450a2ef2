"""Brings a call to its end when its first attempt could not start, is late, or has failed."""

from __future__ import annotations

import asyncio
import copy
import os
import time
from typing import Any, Callable

from .._errors import KeelError, OutcomeUnknownError, UnavailableError
from .cluster import Cluster
from .failure import FOREIGN_ANSWER, Failure, Outcome
from .hedging import stay_s
from .members import Member
from .methods import AUTHENTICATE, Method
from .session import Session
from .transport import Attempt
from .waiting import Signal, backoff_s

# A member that returns internal errors or refuses new tokens this often will go on doing so.
_STRIKES_MAX = 3


class Call:
    """One request and its result. It belongs to its caller until a `Retrier` takes it over."""

    def __init__(self, method: Method[Any], request: bytes, timeout_s: float) -> None:
        self.method = method
        self.request = request
        self.metadata: tuple[tuple[str, str], ...] = ()
        self.timeout_s = timeout_s
        self.began = time.monotonic()
        self.session: Session | None = None
        self.sequence = self.nonce = 0
        self.reply = b""
        self.error: BaseException | None = None
        self.done = Signal()

    def join_session(self, session: Session, has_waited: bool = False) -> bool:
        """Takes a sequence if there is room. After an interrupt, `finish` still releases it."""
        # A clone of this process would repeat the numbers of any generator in its memory.
        self.nonce = int.from_bytes(os.urandom(8), "little")
        self.session = session
        self.sequence = session.take(self, has_waited)
        if not self.sequence:
            self.session = None
        return self.sequence != 0

    def leave_session(self) -> None:
        if (session := self.session) is not None:
            session.release(self)
            self.session = None

    def make_attempt(self, cluster: Cluster, member: Member) -> Attempt:
        metadata = () if self.method is AUTHENTICATE else cluster.login.metadata + self.metadata
        metadata += cluster.members.describe_cluster(member)
        if self.session is not None:
            metadata += self.session.describe(self.sequence, self.nonce)
        connection = cluster.connector.connect(member.address)
        attempt = Attempt(connection, self.method.path, self.request, metadata)
        attempt.cluster_id = cluster.members.expect_cluster(member)
        return attempt

    def finish(self, reply: bytes = b"", error: BaseException | None = None) -> None:
        if not self.done.is_set:
            self.reply, self.error = reply, error
            if self.session is not None:
                self.leave_session()
            self.done.set()


class Retrier:
    """Runs the attempts of one call, by rules 2, 3 and 6 for silent members."""

    def __init__(
        self,
        cluster: Cluster,
        call: Call,
        first: tuple[Attempt, Member] | None,
        on_end: Callable[[], object],
    ) -> None:
        self._cluster = cluster
        self._call = call
        self._on_end = on_end
        self._running: dict[Attempt, Member] = dict([first] if first else [])
        self._replaced: set[Attempt] = set()  # attempts at silent members that have a successor
        self._ended: asyncio.Queue[Attempt] = asyncio.Queue()
        self._verdict: Failure | None = None  # a refusal that waits for the other attempts
        self._failed_at: Member | None = None
        self._last_failure = ""
        self._may_be_executed = False
        self._is_hedged = False
        self._moves = 0
        self._retries = self._internal_errors = self._refused_tokens = 0
        self._timer = cluster.thread.loop.call_at(call.began + call.timeout_s, self._give_up)
        self._task = cluster.thread.spawn(self._run())

    def note_end(self, attempt: Attempt) -> None:
        if attempt.failure is not None:
            self._ended.put_nowait(attempt)
        elif attempt in self._running:
            self._cluster.note_reply(self._call.method, attempt, self._running.pop(attempt))
            self._finish(attempt.reply)

    def check(self, now: float) -> None:
        """Hedges or replaces the attempts that are late.

        They have no time limit, because a slow request would be just as slow at the next member.
        """
        call, cluster = self._call, self._cluster
        delay_s = cluster.hedging.latency_of(call.method).delay_s
        for attempt, member in list(self._running.items()):
            age_s = now - attempt.sent_at
            if attempt not in self._replaced and (age_s >= delay_s or member.is_silent):
                cluster.silence.note_late_call(member, attempt.sent_at)
                if self._verdict is None:
                    self._send_elsewhere(attempt, member, now)

    def _send_elsewhere(self, late: Attempt, member: Member, now: float) -> None:
        # The late attempt goes on, because it may be answered first, or have the only full reply.
        call = self._call
        if member.is_silent:
            if now < late.sent_at + stay_s(self._moves):
                return
        elif self._is_hedged or call.method.is_long or late.connection.uploads:
            return
        other = self._cluster.members.pick_another(now, self._running.values())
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

    def _send(self, member: Member) -> None:
        attempt = self._call.make_attempt(self._cluster, member)
        self._running[attempt] = member
        attempt.start(lambda: self._cluster.thread.post(self.note_end, attempt))

    def _has_active_attempt(self) -> bool:
        return any(
            attempt not in self._replaced and not member.is_silent
            for attempt, member in self._running.items()
        )

    async def _run(self) -> None:
        try:
            if not self._running:
                await self._try_again()
            while not self._call.done.is_set:
                await self._handle_failure(await self._ended.get())
        except Exception as error:
            self.fail(error)

    async def _try_again(self) -> None:
        call, cluster = self._call, self._cluster
        await cluster.prepare(needs_login=call.method is not AUTHENTICATE)
        has_waited = False
        while call.method.writes and call.session is None:
            session = cluster.session
            if session is None:
                await cluster.prepare(needs_session=True)
            elif not call.join_session(session, has_waited):
                await session.wait_for_room()
                has_waited = True
        self._send(cluster.members.pick(time.monotonic(), avoid=self._failed_at))

    async def _handle_failure(self, attempt: Attempt) -> None:
        failure, member = attempt.failure, self._running.pop(attempt)
        assert failure is not None
        needs_confirmation = attempt.cluster_id and failure.needs_confirmation
        if needs_confirmation and not await self._cluster.discovery.confirm(member):
            failure = FOREIGN_ANSWER
        outcome = failure.outcome
        self._failed_at, self._last_failure = member, f"{member.address}: {failure}"
        self._cluster.note_failure(member, attempt.connection, failure)
        self._may_be_executed |= outcome in (Outcome.UNKNOWN, Outcome.REPLY_LOST)
        self._internal_errors += failure.is_ambiguous
        self._refused_tokens = self._refused_tokens + 1 if outcome is Outcome.NEEDS_LOGIN else 0

        if outcome is Outcome.NEEDS_LOGIN:
            can_log_in = self._cluster.login.note_refusal(attempt.metadata)
            is_lasting = not can_log_in or self._refused_tokens > _STRIKES_MAX
        elif outcome is Outcome.UNKNOWN:
            is_lasting = self._internal_errors >= _STRIKES_MAX
        else:
            is_lasting = outcome not in (Outcome.NOT_SENT, Outcome.NOT_DONE, Outcome.SESSION_FULL)
        if is_lasting and attempt not in self._replaced:
            if outcome is Outcome.REFUSED and not failure.is_refusal_at_entry:
                # In a session, this is the reply of the one execution of the write.
                return self._finish(error=failure.to_error())
            self._verdict = self._verdict or failure

        if self._verdict is not None:
            # Another attempt may still execute the write, or get its full reply.
            if not (self._running and self._call.method.writes):
                await self._apply(self._verdict)
        elif not self._has_active_attempt():
            await self._pause(outcome)
            if not self._has_active_attempt():
                await self._try_again()

    async def _apply(self, verdict: Failure) -> None:
        if verdict.outcome is not Outcome.SESSION_GONE:
            raise verdict.to_error()
        self._cluster.forget_session(self._call.session)
        if self._may_be_executed and not self._call.method.is_idempotent:
            raise verdict.to_error()
        self._call.leave_session()
        self._verdict = None
        await self._pause(verdict.outcome)
        await self._try_again()

    async def _pause(self, outcome: Outcome) -> None:
        if outcome is Outcome.SESSION_FULL and self._call.session is not None:
            # A full session accepts only its oldest write, so the pauses of a backoff would add up.
            self._failed_at = None
            return await self._call.session.wait_until_oldest(self._call.sequence)
        # Each other member gets an attempt at once, and then the client waits.
        self._retries += 1
        rounds, place = divmod(self._retries, max(1, len(self._cluster.members.voters())))
        if place == 0 or outcome is Outcome.NOT_DONE:
            await asyncio.sleep(backoff_s(max(0, rounds - 1)))

    def _give_up(self) -> None:
        cluster = self._cluster
        if not cluster.discovery.connected.is_set:
            return self.fail(cluster.discovery.explain())
        names = ", ".join(str(member.address) for member in cluster.members.all)
        message = f"no answer within {self._call.timeout_s:.3g} s from {names}"
        if last_failure := self._last_failure or cluster.last_failure:
            message += f"; the last failure was at {last_failure}"
        # A member without a leader may hold a request until the call times out.
        if leaderless := ", ".join(
            str(member.address)
            for member in cluster.members.voters()
            if member.leaderless_at is not None and member.leaderless_at > self._call.began
        ):
            message += f"; these members answer but have no leader: {leaderless}"
        self.fail(UnavailableError(message))

    def fail(self, error: Exception) -> None:
        """Ends the call with an error that says nothing about its attempts."""
        unsettled = any(
            each.failure is None or each.failure.outcome in (Outcome.UNKNOWN, Outcome.REPLY_LOST)
            for each in self._running
        )
        if self._call.method.writes and (self._may_be_executed or unsettled):
            error = OutcomeUnknownError(f"the outcome of the write is unknown: {error}")
        elif isinstance(error, KeelError):
            error = copy.copy(error)  # Several calls may have waited for the same failed login.
        self._finish(error=error)

    def _finish(self, reply: bytes = b"", error: Exception | None = None) -> None:
        self._on_end()
        self._timer.cancel()
        self._task.cancel()
        running, self._running = self._running, {}
        self._call.finish(reply, error)
        for attempt in running:
            attempt.cancel()
