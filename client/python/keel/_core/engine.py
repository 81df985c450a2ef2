"""Holds what one client has in one process: its view of the cluster, its thread and its leases."""

from __future__ import annotations

import asyncio
import math
import threading
import time
from typing import Any, Protocol

from .. import _proto as pb
from .._errors import ClosedError, KeelError, UnsupportedError
from .._settings import Settings
from . import fork, greenlets
from .call import Call, call_in_chore
from .cluster import Cluster
from .loop import LoopThread
from .methods import Method, Reply
from .telemetry import find_telemetry
from .tls import TlsFiles
from .waiting import Signal, Waiter
from .watches import Watches

# A lease that cannot be revoked within this time is left to expire.
_CLOSE_TIMEOUT_S = 1.0


class OpenLease(Protocol):
    """A lease that must end with its client."""

    ended: Signal

    async def try_to_revoke(self, timeout_s: float) -> None: ...


class Engine:
    """Any thread may use its public methods. The watches, leases and jobs belong to its own."""

    def __init__(self, settings: Settings, files: TlsFiles, parent: Engine | None) -> None:
        """`parent` is the client's engine in the process from which this one was forked."""
        self.settings = settings
        self._telemetry = find_telemetry()
        self.thread = LoopThread(self._on_stop)
        self.post, self.spawn = self.thread.post, self.thread.spawn
        self.cluster: Cluster = Cluster(
            settings, files, lambda method, request: call_in_chore(self.cluster, method, request)
        )
        if parent is not None:
            self.cluster.inherit(parent.cluster)
        self.watches = Watches(self.cluster, self.thread)
        self.leases: set[OpenLease] = set()
        self.jobs: set[asyncio.Task[None]] = set()  # of configs, registrations and resolvers
        self.workers: dict[Signal, Signal] = {}  # the end of each, and the signal that stops it
        self.known_outage_ends_at = -math.inf  # until then, jobs start without the cluster
        self.is_closing = False

    async def call(
        self, waiter: Waiter, method: Method[Reply], request: pb.Message, timeout_s: float
    ) -> Reply:
        thread = self.thread
        if thread.is_inherited:
            raise self.closed_error()
        if thread.is_real and greenlets.are_active():
            raise UnsupportedError(
                "this client has started its thread before gevent patched the process: call "
                "gevent.monkey.patch_all() first, and do not give gunicorn --preload"
            )
        # This skips the search for missing required fields, of which the API has none.
        call = Call(self.cluster, method, request.SerializePartialToString(), timeout_s)
        # The engine's tasks inherit the trace of the request that has started them, but outlive it.
        # They take no slot, because the renewal of a lease must not wait for the program's calls.
        if thread.is_current:
            data = await call.run(waiter)
        elif self._telemetry is None:
            data = await call.run(waiter, takes_slot=not method.wait_s)
        else:
            with self._telemetry.observe(method.path) as call.metadata:
                data = await call.run(waiter, takes_slot=not method.wait_s)
        reply: Any = method.reply.FromString(data)
        if self.cluster.wants_term:
            self.cluster.note_term(reply.header.raft_term)
        return reply  # type: ignore[no-any-return]

    def add_worker(self, ended: Signal, stopping: Signal) -> None:
        """Makes the client's `close` set `stopping`, and wait for `ended`."""
        self.workers[ended] = stopping
        ended.listeners.append(lambda: self.workers.pop(ended, None))

    def check_thread(self) -> None:
        """Refuses work that would need the thread for longer than it may run."""
        if fork.is_loader() and not self.thread.is_current:
            raise UnsupportedError(
                "a watch, lease, lock or worker needs a thread, with which uWSGI cannot fork: "
                "start it in a worker, with uwsgidecorators.postfork or --lazy-apps"
            )

    def closed_error(self) -> KeelError:
        if self.thread.is_inherited:
            return ClosedError("this object belongs to the parent process: make a new one")
        return ClosedError("the client is closed")

    def close(self) -> None:
        """Ends the calls and the background work, and then sets `thread.stopped`."""
        if self.thread.is_inherited:
            return
        if self.thread.stop_if_unused():
            self.cluster.close()
        else:
            self.post(lambda: self.spawn(self._revoke_and_stop()))

    def close_at_exit(self) -> None:
        """Closes a client that the application has left open."""
        self.close()
        # The garbage collector must not wait, but the interpreter must not exit too early.
        if not self.thread.is_inherited and not threading.main_thread().is_alive():
            self.thread.join()

    async def _revoke_and_stop(self) -> None:
        # A registration would otherwise replace its revoked lease.
        self.is_closing = True
        for task in self.jobs:
            task.cancel()
        self.cluster.closed_at = max(self.cluster.closed_at, time.monotonic())
        self.watches.fail_all(self.closed_error())
        revocations = [each.try_to_revoke(_CLOSE_TIMEOUT_S) for each in self.leases]
        await asyncio.gather(*revocations, return_exceptions=True)
        self.thread.stop()

    async def _on_stop(self) -> None:
        self.watches.fail_all(self.closed_error())
        for lease in self.leases:
            lease.ended.set()
        self.cluster.close()
