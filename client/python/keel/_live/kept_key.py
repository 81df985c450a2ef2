"""Keeps a key in the cluster for as long as this process lives."""

from __future__ import annotations

import asyncio
from typing import Callable

from .. import _proto as pb
from .._core.leases import LeaseKeeper
from .._core.methods import PUT
from .._core.waiting import ASYNCIO, Signal
from .._errors import LeaseNotFoundError, LoginError, PermissionDeniedError
from .callbacks import Callback
from .job import PATIENCE_S, Job, log

_TTL_S = 10
_HEALTH_INTERVAL_S = 3


class KeptKey:
    """Puts its key again when the lease is lost or the key is deleted. It runs as a job's task."""

    def __init__(
        self, job: Job, make_key: Callable[[int], bytes], value: bytes, health: Callback
    ) -> None:
        """`make_key` gets the id of the lease. The key exists only while `health` returns true."""
        self._health, self._has_warned = health, False
        self._job, self._make_key, self._value = job, make_key, value
        self.is_ending = False
        self._changed = Signal()
        self._lease: LeaseKeeper | None = None
        # The cluster may still have the key under this lease, although it counts as lost here.
        self._lost_lease: LeaseKeeper | None = None
        self._written: tuple[int, bytes] | None = None

    def set_value(self, value: bytes) -> None:
        if value != self._value:
            self._value = value
            self._changed.set()

    async def run(self, action: str) -> None:
        """Keeps the key until the task is cancelled, and then revokes the lease."""
        try:
            if self._health.is_given:
                self._job.spawn(self._watch_health())
            await self._job.repeat(self._keep, action)
        except (asyncio.CancelledError, Exception):
            self.is_ending = True
            await self._withdraw()
            raise

    async def _withdraw(self) -> None:
        leases = filter(None, (self._lease, self._lost_lease))
        await asyncio.gather(*(each.try_to_revoke(PATIENCE_S) for each in leases))
        self._lease = self._lost_lease = None

    async def _is_healthy(self) -> bool:
        if not self._health.is_given:
            return True
        # A function that hangs must not keep the key.
        timer = asyncio.get_running_loop().call_later(_TTL_S, self._abandon_lease)
        try:
            result, error = await self._health.call()
        finally:
            timer.cancel()
        if error is not None and not self._has_warned:
            log.warning("is_healthy of %s has failed", self._job.subject, exc_info=error)
        self._has_warned = error is not None
        return bool(result)

    def _abandon_lease(self) -> None:
        if self._lease is not None:
            self._lease.abandon()

    async def _watch_health(self) -> None:
        while True:
            await asyncio.sleep(_HEALTH_INTERVAL_S)
            if self._lease is not None and not await self._is_healthy():
                self._changed.set()

    async def _keep(self) -> None:
        while not await self._is_healthy():
            await self._withdraw()
            self._job.ready.set()
            await asyncio.sleep(_HEALTH_INTERVAL_S)
        lease = await self._get_lease()
        key, value = self._make_key(lease.id), self._value
        self._changed.is_set = False
        watched, revision = [key], 0
        if self._written == (lease.id, value):
            try:
                kv, revision = await self._job.read_key(key)
                # Another process with the same address may have taken the key over. Putting it
                # back would begin an endless contest.
                if kv is None or (kv.lease == lease.id and kv.value != value):
                    self._written = None
            except LoginError:
                raise
            except PermissionDeniedError:
                watched = []  # The user may only write the key.
        if self._written != (lease.id, value):
            revision = await self._put(key, value, lease)
        if lease.is_alive:
            await self._job.wait_for_change(watched, revision, [self._changed, lease.ended])

    async def _get_lease(self) -> LeaseKeeper:
        if self._lease is None or not self._lease.is_alive:
            # An earlier lost lease that has not been replaced yet is the one with the key.
            self._lost_lease, self._lease = self._lost_lease or self._lease, None
            self._lease = await LeaseKeeper.grant(self._job.engine, ASYNCIO, _TTL_S)
        return self._lease

    async def _put(self, key: bytes, value: bytes, lease: LeaseKeeper) -> int:
        engine = self._job.engine
        request = pb.PutRequest(key=key, value=value, lease=lease.id)
        self._written = None
        try:
            reply = await engine.call(ASYNCIO, PUT, request, engine.settings.timeout_s)
        except LeaseNotFoundError:
            lease.ended.set()
            lease.abandon()
            return 0
        self._job.forget_outage()
        self._written = lease.id, value
        if self._lost_lease is not None:
            self._lost_lease.abandon()
            self._lost_lease = None
        self._job.ready.set()
        return reply.header.revision
