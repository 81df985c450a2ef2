"""Finds members that have fallen silent (rules 4 and 5 for silent members).

A member is silent if its probe stays unanswered although another member has answered one. So
nobody is silent during an election, or while the whole cluster is slow.
"""

from __future__ import annotations

import logging
import math
import time
import weakref

from .. import _proto as pb
from .._proto import Retry
from .chores import TICK_S, Chores
from .discovery import Discovery
from .failure import Failure
from .hedging import Hedging
from .members import Member
from .methods import MEMBER_LIST
from .sender import Sender

_log = logging.getLogger("keel")

_PROBE_TIMEOUT_S = 5.0
_PROBE_INTERVAL_S = 0.4
_NEVER = -math.inf


class _Probing:
    """The state of the probes of one member."""

    def __init__(self) -> None:
        self.failures = 0
        self.sent_at = _NEVER
        self.late_call_at = _NEVER  # when the newest call was sent that is late
        self.late_until = _NEVER  # by this time, that call says so again or has ended
        self.no_leader_at = _NEVER
        self.is_suspected = False
        self.overtaken_at: float | None = None  # when another member has answered
        self.grace_s = 0.0
        self.is_needed = False  # whether a call or a watch waits for this member


class SilenceDetector:
    def __init__(
        self, chores: Chores, sender: Sender, hedging: Hedging, discovery: Discovery
    ) -> None:
        self.watched: set[Member] = set()  # the members that serve watches
        self._chores = chores
        self._sender = sender
        self._members = sender.members
        self._hedging = hedging
        self._discovery = discovery
        self._states: weakref.WeakKeyDictionary[Member, _Probing] = weakref.WeakKeyDictionary()

    def _state_of(self, member: Member) -> _Probing:
        return self._states.get(member) or self._states.setdefault(member, _Probing())

    def _is_probing(self, member: Member) -> bool:
        return self._chores.find(("probe", member.address)) is not None

    def note_late_call(self, member: Member, sent_at: float, until: float) -> None:
        state = self._state_of(member)
        state.late_call_at = max(state.late_call_at, sent_at)
        state.late_until = max(state.late_until, until)

    def note_no_leader(self, member: Member, now: float) -> None:
        self._state_of(member).no_leader_at = now

    def check(self, now: float) -> float:
        """Sends the probes that are due, and returns the time of the next check."""
        return min((self._check(each, now) for each in self._members.voters()), default=math.inf)

    def _next_probe_at(self, member: Member, state: _Probing, now: float) -> float:
        late_at = state.late_call_at if now < state.late_until else _NEVER
        if now < state.no_leader_at + _PROBE_INTERVAL_S:
            late_at = max(late_at, state.no_leader_at)
        if late_at > state.sent_at:
            return now
        is_watched = member in self.watched
        return state.sent_at + _PROBE_INTERVAL_S if is_watched or late_at > _NEVER else math.inf

    def _check(self, member: Member, now: float) -> float:
        state = self._state_of(member)
        delay_s = self._hedging.probe_delay_s(now)
        if member.is_silent and now >= state.sent_at + _PROBE_INTERVAL_S:
            self._probe(member, now)
        probe_at = self._next_probe_at(member, state, now)
        if probe_at != math.inf:
            state.is_needed = True
        elif state.is_suspected and not self._is_probing(member):
            state.is_suspected = False
        if not state.is_suspected:
            if now < probe_at:
                return probe_at
            if len(self._members.voters()) < 2:
                return now + _PROBE_INTERVAL_S  # There is nowhere to go.
            self._suspect(member, now, delay_s)
        self._probe(member, now)
        late_at = member.busy_until + delay_s
        if now < late_at:
            return late_at
        if state.overtaken_at is None:
            if state.is_needed:
                self._probe_all(now, delay_s)
        elif now >= max(late_at, state.overtaken_at) + state.grace_s + 2 * member.round_trip_s:
            state.is_suspected = False
            self._leave(member)
        return now + TICK_S

    def _suspect(self, member: Member, now: float, delay_s: float) -> None:
        state = self._state_of(member)
        state.is_suspected, state.overtaken_at = True, None
        # This is fixed now, because the replies that wait for an election lengthen the delay.
        state.grace_s = delay_s / 2
        upload_bytes = member.pool.upload_bytes
        member.probed_at, member.busy_until = now, now + self._hedging.upload_s(upload_bytes)

    def _probe_all(self, now: float, delay_s: float) -> None:
        # All of them become suspects, because a partition may have taken several members.
        for member in self._members.voters():
            if not member.is_silent:
                self._probe(member, now)
                state = self._state_of(member)
                if not state.is_suspected:
                    self._suspect(member, now, delay_s)
                    state.is_needed = False

    def _probe(self, member: Member, now: float) -> None:
        state = self._state_of(member)
        # An election may fail one probe, so only further failures cause a pause.
        pause_s = min(TICK_S * (1 << min(state.failures, 8)), _PROBE_INTERVAL_S)
        if not self._is_probing(member) and (state.failures < 2 or now >= state.sent_at + pause_s):
            state.sent_at = now
            self._chores.start(("probe", member.address), self._run_probe, member, state)

    async def _run_probe(self, member: Member, state: _Probing) -> None:
        request = pb.MemberListRequest(linearizable=True)
        reply, took_s = await self._sender.query(member, MEMBER_LIST, request, _PROBE_TIMEOUT_S)
        now = time.monotonic()
        # A refusal, such as that of an old token, shows at least that the member is running.
        if isinstance(reply, Failure) and reply.retry not in (Retry.NEVER, Retry.AFTER_LOGIN):
            state.failures += 1
            if state.failures == 1 and state.is_suspected:
                state.sent_at = now
                await self._run_probe(member, state)
            return
        state.failures, state.is_suspected = 0, False
        limit_s = self._hedging.probe_delay_s(now) + 2 * member.round_trip_s
        if not isinstance(reply, Failure):
            self._hedging.note_reply(MEMBER_LIST, now - took_s, now)
        if member.is_silent:
            if took_s > limit_s:
                return
            _log.info("%s answers again", member.address)
            member.is_silent = False
            self._discovery.refresh()
        for other in map(self._state_of, self._members.all):
            if other.is_suspected and other.overtaken_at is None:
                other.overtaken_at = now

    def _leave(self, member: Member) -> None:
        if not member.is_silent:
            _log.info("%s is silent: using the other members", member.address)
            member.is_silent = True
            self._members.forget_leader(member)
            self._discovery.refresh()
