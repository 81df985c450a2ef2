"""Sends the calls of one client in one process.

The caller's own thread sends the first attempt of a call to the leader, and usually gets the reply.
If the attempt fails, or a tick finds it late, a `Retrier` on the engine's thread takes over. The
thread that removes a call from `_direct` decides how it goes on.
"""

from __future__ import annotations

import asyncio
import math
import threading
import time
from typing import Any, Protocol

from .. import _proto as pb
from .._errors import ClosedError, OutcomeUnknownError, UnsupportedError
from .._settings import Settings
from . import greenlets
from .call import Call, Retrier
from .cluster import Cluster
from .failure import Outcome
from .loop import LoopThread
from .members import Member
from .methods import Method, Reply
from .silence import TICK_S
from .telemetry import find_telemetry
from .tls import TlsFiles
from .transport import Attempt, Connector
from .waiting import ASYNCIO, Signal, Waiter
from .watches import WatchStream

# The ticks go on for this time after a call, so that the next one need not wake the thread.
_LINGER_S = 0.25
# A lease that cannot be revoked within this time is left to expire.
_CLOSE_TIMEOUT_S = 1.0


class OpenLease(Protocol):
    """A lease that must end with its client."""

    ended: Signal

    async def try_to_revoke(self, timeout_s: float) -> None: ...


class Engine:
    """Any thread may use `post` and the methods of the first section. The others are its own."""

    def __init__(self, settings: Settings, files: TlsFiles, parent: Engine | None) -> None:
        """`parent` is the client's engine in the process from which this one was forked."""
        self.settings = settings
        self._telemetry = find_telemetry()
        connector = Connector(files)
        self.thread = LoopThread(self._on_stop)
        self.loop, self.post, self.spawn = self.thread.loop, self.thread.post, self.thread.spawn
        self.cluster = Cluster(settings, connector, self.thread, self._call_own)
        if parent is not None:
            self.cluster.inherit(parent.cluster)
        self.watches = WatchStream(self.cluster, self.wake)
        self.leases: set[OpenLease] = set()
        self.jobs: set[asyncio.Task[None]] = set()  # of configs, registrations and resolvers
        self.workers: dict[Signal, Signal] = {}  # the end of each, and the signal that stops it
        self.known_outage_ends_at = -math.inf  # until then, jobs start without the cluster
        self.is_closing = False
        self.retriers: dict[Call, Retrier] = {}
        self._direct: dict[Call, tuple[Attempt, Member]] = {}
        self._used_at = -math.inf
        self._is_ticking = False  # whether a tick is due within TICK_S
        self._has_skipped_tick = False
        self._checks_term = False
        self._timer: asyncio.TimerHandle | None = None

    # ---- any thread ----

    async def call(
        self, waiter: Waiter, method: Method[Reply], request: pb.Message, timeout_s: float
    ) -> Reply:
        call = Call(method, request.SerializeToString(), timeout_s)
        # The engine's tasks inherit the trace of the request that has started them, but outlive it.
        if self._telemetry is None or self.thread.is_current:
            return await self._complete(waiter, call, method)
        with self._telemetry.observe(method.path) as call.metadata:
            return await self._complete(waiter, call, method)

    async def _call_own(self, method: Method[Reply], request: pb.Message) -> Reply:
        return await self.call(ASYNCIO, method, request, self.settings.timeout_s)

    async def _complete(self, waiter: Waiter, call: Call, method: Method[Reply]) -> Reply:
        try:
            self._begin(waiter, call)
            if not call.done.is_set:
                await waiter.wait(call.done)
        except BaseException:
            self.post(self._abandon, call)
            raise
        if call.error is not None:
            raise call.error
        reply = method.reply.FromString(call.reply)
        if self._checks_term:
            self._check_term(reply)
        return reply

    def _check_term(self, reply: Any) -> None:
        """Notices a change of the leader that has failed no call. Once per tick is enough."""
        self._checks_term = False
        if reply.header.raft_term > self.cluster.members.term > 0:
            self.post(self.cluster.discovery.refresh)

    def _begin(self, waiter: Waiter, call: Call) -> None:
        if self.thread.is_inherited:
            raise self.closed_error()
        if not self.thread.is_greenlet and greenlets.are_active():
            raise UnsupportedError(
                "this client was used before gevent patched the process: call "
                "gevent.monkey.patch_all() first, and do not give gunicorn --preload"
            )
        self._used_at = call.began
        if not self._reserve(call):
            if not self.post(self._take_over, call, None):
                call.finish(error=self.closed_error())
            return
        member = self.cluster.members.pick(call.began)
        attempt = call.make_attempt(self.cluster, member)
        self._direct[call] = attempt, member
        if not self._is_ticking:
            self.post(self.wake)
        if waiter.blocks and not self.thread.is_greenlet:
            attempt.run()
            self._end_direct(call, attempt)
        else:
            attempt.start(lambda: self._end_direct(call, attempt))

    def _reserve(self, call: Call) -> bool:
        """Returns whether the call can start at once, and gives a write its sequence."""
        if self.cluster.login.is_needed or not self.cluster.discovery.connected.is_set:
            return False
        if not call.method.writes:
            return True
        session = self.cluster.session
        return session is not None and call.join_session(session)

    def _end_direct(self, call: Call, attempt: Attempt) -> None:
        first = self._direct.pop(call, None)
        if first is not None and attempt.failure is None:
            self.cluster.note_reply(call.method, *first)
            call.finish(attempt.reply)
        elif not self.post(self._report_end, call, attempt, first) and first is not None:
            assert attempt.failure is not None
            error: Exception = self.closed_error()
            if call.method.writes and attempt.failure.outcome is not Outcome.NOT_SENT:
                error = OutcomeUnknownError(f"the outcome of the write is unknown: {error}")
            call.finish(error=error)

    def add_worker(self, ended: Signal, stopping: Signal) -> None:
        """Makes the client's `close` set `stopping`, and wait for `ended`."""
        self.workers[ended] = stopping
        ended.listeners.append(lambda: self.workers.pop(ended, None))

    def closed_error(self) -> ClosedError:
        if self.thread.is_inherited:
            return ClosedError("this object belongs to the parent process: make a new one")
        return ClosedError("the client is closed")

    # ---- calls on the engine's thread ----

    def _take_over(self, call: Call, first: tuple[Attempt, Member] | None) -> None:
        if not call.done.is_set:
            self.retriers[call] = Retrier(
                self.cluster, call, first, lambda: self.retriers.pop(call, None)
            )
            self.wake()

    def _report_end(
        self, call: Call, attempt: Attempt, first: tuple[Attempt, Member] | None
    ) -> None:
        if first is not None:
            self._take_over(call, first)
        if call in self.retriers:
            self.retriers[call].note_end(attempt)

    def _abandon(self, call: Call) -> None:
        if first := self._direct.pop(call, None):
            first[0].cancel()
        if call in self.retriers:
            self.retriers[call].fail(self.closed_error())
        call.finish(error=self.closed_error())

    # ---- ticks ----

    def wake(self) -> None:
        if not self._is_ticking:
            self._is_ticking = True
            self._tick_at(time.monotonic() + TICK_S)

    def _tick_at(self, due: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None if due == math.inf else self.loop.call_at(due, self._tick, due)

    def _tick(self, due: float) -> None:
        now = time.monotonic()
        # If this process was paused, the replies may be waiting in its sockets.
        self._has_skipped_tick = now > due + TICK_S and not self._has_skipped_tick
        if self._has_skipped_tick:
            return self._tick_at(now + TICK_S)
        for call, (attempt, member) in self._direct.copy().items():
            patience_s = min(self.cluster.hedging.latency_of(call.method).delay_s, call.timeout_s)
            is_late = now >= attempt.sent_at + patience_s or member.is_silent
            if is_late and self._direct.pop(call, None) is not None:
                self._take_over(call, (attempt, member))
        for retrier in list(self.retriers.values()):
            retrier.check(now)
        if self.cluster.session is not None:
            self.cluster.session.wake()
        self._checks_term = True
        due = self.cluster.silence.check(now)
        self.cluster.discovery.refresh_if_due(now)
        self.cluster.connector.close_retired()
        # A caller that misses the flag has registered its call before the next line looks.
        self._is_ticking = False
        if self._direct or self.retriers or now < self._used_at + _LINGER_S:
            self._is_ticking, due = True, now + TICK_S
        self._tick_at(due)

    # ---- the end ----

    def close(self) -> None:
        self.spawn(self._revoke_and_stop())

    def close_at_exit(self) -> None:
        """Closes a client that the application has left open. Any thread may call this."""
        # The garbage collector must not wait, but the interpreter must not exit too early.
        if self.post(self.close) and not threading.main_thread().is_alive():
            self.thread.join()

    async def _revoke_and_stop(self) -> None:
        # A registration would otherwise replace its revoked lease.
        self.is_closing = True
        for task in self.jobs:
            task.cancel()
        self._fail_calls()
        revocations = [each.try_to_revoke(_CLOSE_TIMEOUT_S) for each in self.leases]
        await asyncio.gather(*revocations, return_exceptions=True)
        self.thread.stop()

    def _fail_calls(self) -> None:
        for call in self._direct.copy():
            if first := self._direct.pop(call, None):
                self._take_over(call, first)
        for retrier in list(self.retriers.values()):
            retrier.fail(self.closed_error())
        self.watches.fail_all(self.closed_error())

    async def _on_stop(self) -> None:
        self._fail_calls()
        for lease in self.leases:
            lease.ended.set()
        self._tick_at(math.inf)
        await self.cluster.connector.close()
