"""Leases as context managers."""

from __future__ import annotations

import logging
from typing import TypeVar

from ._core.leases import LeaseKeeper
from ._core.waiting import run_blocking
from ._errors import KeelError, LeaseNotFoundError, OutcomeUnknownError
from ._operations import to_ttl
from ._settings import Duration, to_wait
from ._store import Store

_log = logging.getLogger("keel")

_Blocking = TypeVar("_Blocking", bound="Lease")
_Async = TypeVar("_Async", bound="AsyncLease")


async def grant(store: Store, ttl: Duration) -> LeaseKeeper:
    return await LeaseKeeper.grant(store.engine, store.waiter, to_ttl(ttl, 1))


class _Lease:
    def __init__(self, store: Store, keeper: LeaseKeeper) -> None:
        self._store, self._keeper = store, keeper

    @property
    def id(self) -> int:
        """The lease's id in the cluster."""
        return self._keeper.id

    @property
    def ttl(self) -> int:
        """The granted time to live in seconds, which may be longer than the requested one."""
        return self._keeper.ttl_s

    @property
    def alive(self) -> bool:
        """False once the lease has ended, or may have expired because no renewal got through."""
        return self._keeper.is_alive

    @property
    def error(self) -> KeelError | None:
        """Why `alive` is false: `ClusterChangedError` after a restore, or `LeaseNotFoundError`."""
        if self.alive:
            return None
        return self._keeper.cluster_change or LeaseNotFoundError(
            "the lease has ended, or may have expired"
        )

    async def _wait_lost(self, timeout: Duration | None) -> bool:
        return not self.alive or await self._store.waiter.wait(self._keeper.ended, to_wait(timeout))

    async def _revoke(self) -> None:
        try:
            await self._keeper.revoke(self._store.waiter, self._store.settings.timeout_s)
        except BaseException as error:
            self._keeper.abandon()
            if isinstance(error, KeelError):
                raise OutcomeUnknownError(
                    f"the release is not confirmed; the lease {self.id:x} ends by itself "
                    f"within {self.ttl} s"
                ) from error
            raise

    async def _release(self) -> None:
        try:
            await self._revoke()
        except OutcomeUnknownError as error:
            # The caller would take an error for that of its own work, and might repeat it.
            _log.warning("%s: %s", error, error.__cause__)


class Lease(_Lease):
    """A lease that the client renews in the background. Its keys are deleted when it ends.

    It ends with `revoke`, at the end of a `with` block, or when the client is closed. The end of
    the block raises no error: a lease that cannot be revoked expires by itself.
    """

    def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Waits until `alive` is false. Returns False if the timeout comes first."""
        return run_blocking(self._wait_lost(timeout))

    def revoke(self) -> None:
        """Ends the lease now. It is no error if it has already ended."""
        run_blocking(self._revoke())

    def __enter__(self: _Blocking) -> _Blocking:
        return self

    def __exit__(self, kind: object, error: object, traceback: object) -> None:
        run_blocking(self._release())


class AsyncLease(_Lease):
    """The `Lease` of an `AsyncClient`. A busy event loop does not delay its renewals."""

    async def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Waits until `alive` is false. Returns False if the timeout comes first."""
        return await self._wait_lost(timeout)

    async def revoke(self) -> None:
        """Ends the lease now. It is no error if it has already ended."""
        await self._revoke()

    async def __aenter__(self: _Async) -> _Async:
        return self

    async def __aexit__(self, kind: object, error: object, traceback: object) -> None:
        await self._release()
