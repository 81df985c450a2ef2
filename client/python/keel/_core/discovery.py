"""Makes the first contact with the cluster, and finds its members and its leader."""

from __future__ import annotations

import contextlib
import math
import time

from .. import _proto as pb
from .._errors import InvalidArgumentError, KeelError, TlsError, UnavailableError, UnsupportedError
from .._proto import Retry
from .._settings import Address, Settings
from .chores import Chores, pause
from .failure import Failure
from .members import Member
from .methods import AUTH_STATUS, MEMBER_LIST, STATUS
from .sender import Sender

_QUERY_TIMEOUT_S = 2.0
_CONNECT_STEP_S = 0.1
_QUERY_GAP_S = 0.05
# The first call waits so long for the handshakes with the other members.
_GREETING_STEPS, _GREETING_STEP_S = 20, 0.005
_REFRESH_S = 10.0
_REFRESH_WITHOUT_LEADER_S = 0.5


class Discovery:
    def __init__(self, settings: Settings, chores: Chores, sender: Sender) -> None:
        self.is_connected = False
        self._settings = settings
        self._chores = chores
        self._sender = sender
        self._members = sender.members
        self._again: set[Member] = set()
        self._refreshed_at = self._listed_at = -math.inf

    async def connect(self) -> None:
        """Waits for the first answer of any seed, or raises the reason why there is none."""
        left_s = self._settings.connect_timeout_s
        for member in self._members.all:
            member.first_failure = None
        while not self.is_connected:
            failures = [member.first_failure for member in self._members.all]
            if left_s <= 0 or all(each and each.diagnosis for each in failures):
                raise self.explain()
            self.refresh()
            began = time.monotonic()
            idle_s = await pause((), _CONNECT_STEP_S)
            # A pause of this process says nothing about the endpoints.
            left_s -= min(time.monotonic() - began - idle_s, 2 * _CONNECT_STEP_S)

    def explain(self) -> KeelError:
        """Returns the error for a client that has never reached its cluster."""
        failures = {member.address: member.first_failure for member in self._members.all}
        kinds = {type(each.diagnosis) for each in failures.values() if each}
        reasons = "; ".join(
            str(each) if each and each.diagnosis else f"{address}: {each or 'no answer'}"
            for address, each in failures.items()
        )
        if TlsError in kinds:
            return TlsError(f"TLS has failed: {reasons}")
        if UnsupportedError in kinds:
            return UnsupportedError(reasons)
        return UnavailableError(
            f"no endpoint answers ({reasons}): check the endpoints, and that the cluster runs"
        )

    def refresh_if_due(self, now: float) -> None:
        interval_s = _REFRESH_WITHOUT_LEADER_S if self._members.leader is None else _REFRESH_S
        if self.is_connected and now >= self._refreshed_at + interval_s:
            self.refresh()

    def refresh(self) -> None:
        """Queries all members. Each has its own chore, so that a silent one delays no other."""
        self._refreshed_at = time.monotonic()
        for member in self._members.all:
            self._query_soon(member)

    async def list_once(self) -> None:
        """Makes sure that the first call knows all members, since no chore may run after it."""
        if self._listed_at == -math.inf:
            await self._list(self._members.pick(time.monotonic()))

    def _query_soon(self, member: Member) -> None:
        self._again.add(member)
        self._chores.start(("status", member.address), self._keep_querying, member)

    async def _keep_querying(self, member: Member) -> None:
        while member in self._again:
            self._again.discard(member)
            await self._query(member)
            await pause((), _QUERY_GAP_S)

    async def _identify_without_token(self, member: Member) -> bool:
        """Asks an advertised address for its cluster. Returns whether it may get the token."""
        reply, _ = await self._sender.query(
            member, AUTH_STATUS, pb.StatusRequest(), _QUERY_TIMEOUT_S, sends_token=False
        )
        if isinstance(reply, Failure):
            return False
        self._members.identify(member, reply.header.cluster_id, reply.header.member_id)
        return self._members.belongs(member)

    async def _query(self, member: Member) -> None:
        is_stranger = self._settings.user and not self._members.belongs(member)
        if is_stranger and not await self._identify_without_token(member):
            return
        began = time.monotonic()
        timeout_s = _QUERY_TIMEOUT_S
        if not self.is_connected:
            timeout_s = max(timeout_s, self._settings.connect_timeout_s)
        status, took_s = await self._sender.query(member, STATUS, pb.StatusRequest(), timeout_s)
        if isinstance(status, Failure):
            # A reset can hide the reason that an earlier attempt has found.
            if status.diagnosis or not (member.first_failure and member.first_failure.diagnosis):
                member.first_failure = status
            if status.is_from_member:
                self.is_connected = True
            if status.retry is Retry.AFTER_LOGIN and not member.is_seed:
                # The address may have passed to another cluster, which refuses every token.
                await self._identify_without_token(member)
            return
        member.is_learner = status.isLearner
        member.leaderless_at = None if status.leader else began + took_s
        self._members.identify(member, status.header.cluster_id, status.header.member_id)
        self._members.note_leader(member, status.leader, status.raftTerm)
        if self._listed_at < self._refreshed_at and self._members.belongs(member):
            await self._list(member)
        self.is_connected = True

    async def _list(self, member: Member) -> None:
        if not self._settings.discovers:
            return
        reply, _ = await self._sender.query(
            member, MEMBER_LIST, pb.MemberListRequest(), _QUERY_TIMEOUT_S
        )
        if isinstance(reply, Failure):
            return
        self._members.identify(member, reply.header.cluster_id, reply.header.member_id)
        if not self._members.belongs(member):
            return
        is_first, self._listed_at = self._listed_at == -math.inf, time.monotonic()
        addresses = []
        for url in (url for each in reply.members for url in each.clientURLs):
            with contextlib.suppress(InvalidArgumentError):
                addresses.append(Address.parse(url, member.address.has_tls))
        known = self._members.all
        # A client that uses TLS must never send its password or its data without it.
        secure = [each for each in addresses if each.has_tls or not member.address.has_tls]
        self._members.set_listed(secure)
        for each in self._members.all:
            if each not in known:
                self._query_soon(each)
        for _ in range(_GREETING_STEPS if is_first else 0):
            if all(
                each.cluster_id or each.first_failure or each.failures for each in self._members.all
            ):
                break
            await pause((), _GREETING_STEP_S)
