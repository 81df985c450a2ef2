"""Grants a lease, and renews it in the background."""

from __future__ import annotations

import asyncio
import contextlib
import time

from .. import _proto as pb
from .._errors import ClusterChangedError, KeelError, LeaseNotFoundError
from .engine import Engine
from .home_cluster import HomeCluster
from .methods import GRANT, KEEP_ALIVE, REVOKE
from .waiting import ASYNCIO, Signal, Waiter

_RETRY_S = 0.2
# A lease that cannot be revoked in the background within this time is left to expire.
_ABANDON_TIMEOUT_S = 30.0


class LeaseKeeper:
    """One lease. Any thread may use its public methods."""

    def __init__(self, engine: Engine, granted: pb.LeaseGrantResponse, began: float) -> None:
        self.id = granted.ID
        self.ttl_s = granted.TTL
        self.ended = Signal()  # set when the lease is lost or revoked
        self.engine = engine
        self.cluster_change: ClusterChangedError | None = None  # set if that has ended the lease
        self._home = HomeCluster(granted.header.cluster_id)
        self._renewed_at = began  # the lease cannot expire before its TTL has passed since then
        self._is_gone = False

    @classmethod
    async def grant(cls, engine: Engine, waiter: Waiter, ttl_s: int) -> LeaseKeeper:
        engine.check_thread()
        timeout_s = engine.settings.timeout_s
        while True:
            began = time.monotonic()
            reply = await engine.call(waiter, GRANT, pb.LeaseGrantRequest(TTL=ttl_s), timeout_s)
            keeper = cls(engine, reply, began)
            # A grant that has waited for an election says too little about the remaining time.
            if time.monotonic() > began + keeper.ttl_s / 3:
                await keeper._renew(waiter, timeout_s)
            if not keeper.ended.is_set and keeper._left_s() > 0:
                break
            timeout_s = max(_RETRY_S, timeout_s - (time.monotonic() - began))
        # Closing has already revoked the leases, and would miss this one.
        if engine.is_closing or not engine.post(keeper._start):
            raise engine.closed_error()
        return keeper

    @property
    def is_alive(self) -> bool:
        if not self.ended.is_set and self._left_s() <= 0:
            self.ended.set()  # Once this has returned False, it must never return True again.
        return not self.ended.is_set and not self.engine.thread.is_inherited

    def check_cluster(self, reply: pb.ResponseHeader) -> None:
        """Ends the lease if the reply comes from a cluster in which it is void."""
        if not self.ended.is_set and (changed := self._home.check_lease(reply)):
            self.cluster_change = changed
            self.ended.set()

    async def revoke(self, waiter: Waiter, timeout_s: float) -> None:
        """Ends the lease. In a forked child it does nothing, since the lease is the parent's."""
        thread = self.engine.thread
        if self._is_gone or thread.is_inherited or thread.stopped.is_set:
            return
        self.ended.set()
        with contextlib.suppress(LeaseNotFoundError):
            await self.engine.call(waiter, REVOKE, pb.LeaseRevokeRequest(ID=self.id), timeout_s)
        self._is_gone = True
        self.engine.post(self.engine.leases.discard, self)

    async def try_to_revoke(self, timeout_s: float) -> None:
        with contextlib.suppress(KeelError):
            await self.revoke(ASYNCIO, timeout_s)
        self.engine.leases.discard(self)

    def abandon(self) -> None:
        """Revokes the lease in the background."""
        self.engine.post(lambda: self.engine.spawn(self.try_to_revoke(_ABANDON_TIMEOUT_S)))

    def _left_s(self) -> float:
        return self._renewed_at + self.ttl_s - time.monotonic()

    def _start(self) -> None:
        self.engine.leases.add(self)
        self.engine.spawn(self._keep())

    async def _keep(self) -> None:
        while not await ASYNCIO.wait(self.ended, self._left_s() - self.ttl_s * 2 / 3):
            if not self.is_alive:
                break
            try:
                await self._renew(ASYNCIO, self._left_s())
            except KeelError:
                await asyncio.sleep(min(_RETRY_S, self._left_s()))
        # A lease whose revocation is under way stays listed, so that closing the client repeats it.
        if self._is_gone or self.cluster_change or self._left_s() <= 0:
            self.engine.leases.discard(self)

    async def _renew(self, waiter: Waiter, timeout_s: float) -> None:
        began = time.monotonic()
        request = pb.LeaseKeepAliveRequest(ID=self.id)
        reply = await self.engine.call(waiter, KEEP_ALIVE, request, timeout_s)
        self.check_cluster(reply.header)
        if reply.TTL > 0:
            self._renewed_at = began
        else:
            self._is_gone = True
            self.ended.set()
