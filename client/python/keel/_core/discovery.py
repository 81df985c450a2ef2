"""Makes the first contact with the cluster, and finds its members and its leader."""

from __future__ import annotations

import asyncio
import contextlib
import math
import threading
import time

from .. import _proto as pb
from .._errors import InvalidArgumentError, KeelError, TlsError, UnavailableError
from .._settings import Address, Settings
from .failure import Failure, Outcome
from .loop import LoopThread
from .members import Member
from .methods import AUTH_STATUS, MEMBER_LIST, STATUS
from .sender import Sender
from .tls import diagnose
from .waiting import ASYNCIO, SharedTask, Signal

_QUERY_TIMEOUT_S = 2.0
_CONNECT_STEP_S = 0.1
_QUERY_GAP_S = 0.05
_REFRESH_S = 10.0
_REFRESH_WITHOUT_LEADER_S = 0.5


class Discovery:
    def __init__(self, settings: Settings, thread: LoopThread, sender: Sender) -> None:
        self.connected = Signal()
        self.connect = SharedTask(self._connect)
        self._settings = settings
        self._thread = thread
        self._sender = sender
        self._members = sender.members
        self._querying: set[Member] = set()
        self._again: set[Member] = set()
        self._failures: dict[Member, Failure] = {}
        self._diagnoses: dict[Member, KeelError | None] = {}
        self._refreshed_at = self._listed_at = -math.inf

    async def _connect(self) -> None:
        """Waits for the first answer of any seed, or raises the reason why there is none."""
        left_s = self._settings.connect_timeout_s
        self._failures, self._diagnoses = {}, {}
        while True:
            self.refresh()
            began = time.monotonic()
            if await ASYNCIO.wait(self.connected, _CONNECT_STEP_S):
                return
            # A pause of this process says nothing about the endpoints.
            left_s -= min(time.monotonic() - began, 2 * _CONNECT_STEP_S)
            for member, failure in self._failures.items():
                if member not in self._diagnoses and failure.code != "DEADLINE_EXCEEDED":
                    self._diagnose(member)
            found = [self._diagnoses.get(member) for member in self._members.all]
            if all(isinstance(each, TlsError) for each in found) or left_s <= 0:
                raise self.explain()

    def _diagnose(self, member: Member) -> None:
        diagnoses, tls = self._diagnoses, self._settings.tls
        diagnoses[member] = None

        def run() -> None:
            diagnoses[member] = diagnose(member.address, tls)

        threading.Thread(target=run, name="keel-diagnosis", daemon=True).start()

    def explain(self) -> KeelError:
        """Returns the error for a client that has never reached its cluster."""
        found = {member: self._diagnoses.get(member) for member in self._members.all}
        reasons = "; ".join(
            str(error or f"{member.address}: {self._failures.get(member, 'no answer')}")
            for member, error in found.items()
        )
        if any(isinstance(error, TlsError) for error in found.values()):
            return TlsError(f"TLS has failed: {reasons}")
        return UnavailableError(
            f"no endpoint answers ({reasons}): check the endpoints, and that the cluster runs"
        )

    def refresh_if_due(self, now: float) -> None:
        interval_s = _REFRESH_WITHOUT_LEADER_S if self._members.leader is None else _REFRESH_S
        if self.connected.is_set and now >= self._refreshed_at + interval_s:
            self.refresh()

    def refresh(self) -> None:
        """Queries all members. Each has its own task, so that a silent one delays no other."""
        self._refreshed_at = time.monotonic()
        for member in self._members.all:
            self._query_soon(member)

    async def confirm(self, member: Member) -> bool:
        """Returns whether the address still answers from the client's cluster."""
        reply = await self._sender.query(
            member, MEMBER_LIST, pb.MemberListRequest(), _QUERY_TIMEOUT_S
        )
        cluster_id = 0 if isinstance(reply, Failure) else reply.header.cluster_id
        return cluster_id == self._members.cluster_id

    def _query_soon(self, member: Member) -> None:
        self._again.add(member)
        if member not in self._querying:
            self._querying.add(member)
            self._thread.spawn(self._keep_querying(member))

    async def _keep_querying(self, member: Member) -> None:
        try:
            while member in self._again:
                self._again.remove(member)
                await self._query(member)
                await asyncio.sleep(_QUERY_GAP_S)
        finally:
            self._querying.remove(member)

    async def _identify_without_token(self, member: Member) -> bool:
        """Asks an advertised address for its cluster. Returns whether it may get the token."""
        reply = await self._sender.query(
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
        if not self.connected.is_set:
            timeout_s = max(timeout_s, self._settings.connect_timeout_s)
        status = await self._sender.query(member, STATUS, pb.StatusRequest(), timeout_s)
        if isinstance(status, Failure):
            self._failures[member] = status
            if status.is_from_server:
                self.connected.set()
            if status.outcome is Outcome.NEEDS_LOGIN and not member.is_seed:
                # The address may have passed to another cluster, which refuses every token.
                await self._identify_without_token(member)
            return
        took_s = time.monotonic() - began
        member.round_trip_s = min(member.round_trip_s or took_s, took_s)
        member.is_learner = status.isLearner
        member.leaderless_at = None if status.leader else began + took_s
        self._members.identify(member, status.header.cluster_id, status.header.member_id)
        self._members.note_leader(member, status.leader, status.raftTerm)
        self.connected.set()
        if self._listed_at < self._refreshed_at and self._members.belongs(member):
            await self._list(member)

    async def _list(self, member: Member) -> None:
        if not self._settings.discovers:
            return
        reply = await self._sender.query(
            member, MEMBER_LIST, pb.MemberListRequest(), _QUERY_TIMEOUT_S
        )
        if isinstance(reply, Failure):
            return
        self._members.identify(member, reply.header.cluster_id, reply.header.member_id)
        if not self._members.belongs(member):
            return
        self._listed_at = time.monotonic()
        addresses = []
        for url in (url for each in reply.members for url in each.clientURLs):
            with contextlib.suppress(InvalidArgumentError):
                addresses.append(Address.parse(url, member.address.has_tls))
        known = self._members.all
        # A client that uses TLS must never send its password or its data without it.
        secure = [each for each in addresses if each.has_tls or not member.address.has_tls]
        for gone in self._members.set_listed(secure):
            self._sender.connector.retire(gone.address)
        for each in self._members.all:
            if each not in known:
                self._query_soon(each)
