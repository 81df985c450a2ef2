"""Keeps a key in the cluster for as long as this process lives."""

from __future__ import annotations

import asyncio
from typing import Callable, NamedTuple

from .. import _proto as pb
from .._core.leases import LeaseKeeper
from .._core.methods import PUT
from .._core.waiting import ASYNCIO, Signal
from .._errors import LeaseNotFoundError, LoginError, PermissionDeniedError
from .callbacks import Callback, Outcome
from .job import PATIENCE_S, Job, log

_TTL_S = 10
_HEALTH_INTERVAL_S = 3
_HEALTH_TIMEOUT_S = 5


class Values(NamedTuple):
    """The health function chooses between these."""

    healthy: bytes
    unhealthy: bytes | None = None  # None withdraws the key


class KeptKey:
    """Puts its key again when the lease is lost or the key is deleted. It runs as a job's task."""

    def __init__(
        self, job: Job, make_key: Callable[[int], bytes], values: Values, health: Callback
    ) -> None:
        """`make_key` gets the id of the lease."""
        self._health, self._has_warned = health, False
        self._health_call: asyncio.Task[Outcome] | None = None
        self._choosing = asyncio.Lock()
        self._job, self._make_key, self._values = job, make_key, values
        self.is_ending = False
        self._changed = Signal()
        self._lease: LeaseKeeper | None = None
        # The cluster may still have the key under this lease, although it counts as lost here.
        self._lost_lease: LeaseKeeper | None = None
        self._written: tuple[int, bytes] | None = None

    def set_values(self, values: Values) -> None:
        if values != self._values:
            self._values = values
            self._changed.set()

    async def run(self, action: str) -> None:
        """Keeps the key until the task is cancelled, and then revokes the lease."""
        try:
            if self._health.is_given:
                self._job.spawn(self._watch_health())
            await self._job.repeat(self._keep, action)
        except (asyncio.CancelledError, Exception):
            self.is_ending = True
            if self._health_call is not None:
                self._health_call.cancel()
            await self._withdraw()
            raise

    async def _withdraw(self) -> None:
        leases = filter(None, (self._lease, self._lost_lease))
        await asyncio.gather(*(each.try_to_revoke(PATIENCE_S) for each in leases))
        self._lease = self._lost_lease = None

    async def _choose_value(self) -> bytes | None:
        async with self._choosing:
            # The values come first, so that a new version never gets the health of the old one.
            values = self._values
            return values.healthy if await self._is_healthy() else values.unhealthy

    async def _is_healthy(self) -> bool:
        """A function that hangs counts as false, and is not called again until it has returned."""
        if not self._health.is_given:
            return True
        if self._health_call is not None and not self._health_call.done():
            return False
        call = self._health_call = asyncio.create_task(self._health.call())
        await asyncio.wait([call], timeout=_HEALTH_TIMEOUT_S)
        result, error = call.result() if call.done() else Outcome(error=TimeoutError("it hangs"))
        if result is None and error is None:
            error = TypeError("it has returned None, which counts as false: return True or False")
        if error is not None and not self._has_warned:
            log.warning("is_healthy of %s has failed", self._job.subject, exc_info=error)
        self._has_warned = error is not None
        return bool(result)

    async def _watch_health(self) -> None:
        while True:
            await asyncio.sleep(_HEALTH_INTERVAL_S)
            written = self._written
            if self._lease is not None and written and await self._choose_value() != written[1]:
                self._changed.set()

    async def _keep(self) -> None:
        self._changed.is_set = False
        if (value := await self._choose_value()) is None:
            await self._withdraw()
            self._job.ready.set()
            await asyncio.sleep(_HEALTH_INTERVAL_S)
            return
        lease = await self._get_lease()
        key = self._make_key(lease.id)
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
