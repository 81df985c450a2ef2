"""Runs each watch on a connection of its own, and moves it to another member without a gap."""

from __future__ import annotations

import asyncio
import collections
import copy
import os
import threading
import time

from .. import _proto as pb
from .._errors import CompactedError, KeelError
from .._proto import Retry
from . import fork
from .chores import WAIT_S_MAX
from .cluster import Cluster
from .failure import Failure
from .hedging import stay_s
from .home_cluster import HomeCluster
from .login import is_unchecked_login
from .loop import LoopThread
from .members import Member
from .methods import WATCH
from .transport import STALL_S
from .waiting import ASYNCIO, Signal, backoff_s

# A watch whose reader is this far behind pauses, and continues when the reader has caught up.
_BUFFER_BYTES_MAX = 16 << 20
_EVENT_OVERHEAD_BYTES = 200
# With "hasleader", a member without a leader ends the stream. Heartbeats show that the connection
# lives, and let an idle watch resume at a recent revision, which is not compacted.
_METADATA = ("hasleader", "true"), ("keel-heartbeat", "true")
_REFUSALS_MAX = 5
# A message may have been ahead of a probe if it arrives within this time after it.
_BACKLOG_S = 2.0


class Subscription:
    """One watch. The engine's thread fills its buffer, and any thread may take from it."""

    def __init__(self, begin: bytes, end: bytes, start: int, wants_previous: bool) -> None:
        self.next_revision = start
        self.home = HomeCluster()
        self.delivered_revision = 0
        self.failures = self.refusals = 0  # since its last progress
        self.failing_since = 0.0
        self.created = Signal()
        self.changed = Signal()  # a reader clears it before it looks into the buffer
        self.error: KeelError | None = None
        self.was_accepted = False
        self.is_paused = False
        self.pieces: list[pb.Event] = []  # the beginning of a revision that arrives in fragments
        self.pieces_bytes = 0
        self.moves = 0  # how often it has left a silent member since its last progress
        self._fields = {"key": begin, "range_end": end, "prev_kv": wants_previous}
        self._lock = threading.Lock()
        self._buffer: collections.deque[tuple[pb.Event, int]] = collections.deque()
        self._buffer_bytes = 0

    def make_request(self) -> bytes:
        create = pb.WatchCreateRequest(
            start_revision=self.next_revision, fragment=True, progress_notify=True, **self._fields
        )
        return pb.WatchRequest(create_request=create).SerializeToString()

    def deliver_pieces(self) -> None:
        events, self.pieces = self.pieces, []
        event_bytes, self.pieces_bytes = self.pieces_bytes // len(events), 0
        event_bytes += _EVENT_OVERHEAD_BYTES
        self.delivered_revision = events[-1].kv.mod_revision
        self.note_progress(self.delivered_revision)
        with self._lock:
            self._buffer.extend((event, event_bytes) for event in events)
            self._buffer_bytes += event_bytes * len(events)
            self.is_paused = self._buffer_bytes > _BUFFER_BYTES_MAX
        self.changed.set()

    def note_progress(self, revision: int) -> None:
        self.next_revision = max(self.next_revision, revision + 1)
        self.failures = self.refusals = self.moves = 0

    def take(self) -> pb.Event | None:
        with self._lock:
            if not self._buffer:
                return None
            event, event_bytes = self._buffer.popleft()
            self._buffer_bytes -= event_bytes
            return event

    def fail(self, error: KeelError) -> None:
        self.error = self.error or error
        self.created.set()
        self.changed.set()


class Watches:
    """Belongs to the client's thread."""

    def __init__(self, cluster: Cluster, thread: LoopThread) -> None:
        self._cluster, self._thread = cluster, thread
        self._tasks: dict[Subscription, asyncio.Task[None]] = {}
        # The member of each open stream, and the time until which it must stay there.
        self._places: dict[Subscription, tuple[Member, float]] = {}
        self._member: Member | None = None  # All prefer this one, so that one probe covers them.
        self._guard: asyncio.Task[None] | None = None

    def add(self, subscription: Subscription) -> None:
        # Another thread may have closed it, and in uWSGI's loader nobody would read the stream.
        if subscription.error is not None or fork.is_loader():
            return
        files_max = os.sysconf("SC_OPEN_MAX") if hasattr(os, "sysconf") else 1024
        if len(self._tasks) >= files_max // 2 > 0:
            return subscription.fail(
                KeelError(
                    f"the client has {len(self._tasks)} watches and locks, which may use half of "
                    "the process's files: watch a prefix instead, or raise ulimit -n"
                )
            )
        subscription.delivered_revision = subscription.next_revision - 1
        self._start(subscription)

    def resume(self, subscription: Subscription) -> None:
        if subscription.is_paused and subscription in self._tasks:
            subscription.is_paused = False
            self._start(subscription)

    def remove(self, subscription: Subscription, error: KeelError) -> None:
        subscription.fail(error)
        self._stop(subscription)

    def fail_all(self, error: KeelError) -> None:
        for subscription in list(self._tasks):
            self.remove(subscription, copy.copy(error))

    def _stop(self, subscription: Subscription) -> None:
        self._places.pop(subscription, None)
        if task := self._tasks.pop(subscription, None):
            task.cancel()

    def _start(self, subscription: Subscription) -> None:
        self._stop(subscription)
        self._tasks[subscription] = self._thread.spawn(self._run(subscription))
        if self._guard is None or self._guard.done():
            self._guard = self._thread.spawn(self._leave_silent_members())

    async def _leave_silent_members(self) -> None:
        cluster = self._cluster
        while self._tasks:
            cluster.silence.watched = {member for member, _ in self._places.values()}
            await cluster.chores.wait(ASYNCIO, (), WAIT_S_MAX)
            for subscription, (member, stays_until) in list(self._places.items()):
                if member.is_silent and time.monotonic() >= stays_until:
                    subscription.moves += 1
                    self._start(subscription)
        cluster.silence.watched = set()

    def _pick(self, failed: Member | None) -> Member:
        members, member, now = self._cluster.members, self._member, time.monotonic()
        if (
            member is None
            or member is failed
            or not member.is_up(now)
            or member not in members.voters()
        ):
            member = self._member = members.pick(now, failed, wants_leader=False)
        return member

    async def _run(self, subscription: Subscription) -> None:
        cluster, member = self._cluster, None
        try:
            while not subscription.is_paused:
                if (chore := cluster.prepare(WATCH)) is None:
                    member = self._pick(failed=member)
                    await self._serve(subscription, member)
                else:
                    await cluster.chores.wait(ASYNCIO, (), WAIT_S_MAX / 4)
                    if chore.error is None:
                        continue
                    if not is_unchecked_login(chore.error):
                        raise copy.copy(chore.error)
                    cluster.last_failure = f"the login: {chore.error}"
                # The first failure may concern only one member, so another one is tried at once.
                subscription.failures += 1
                if subscription.failures > 1:
                    await asyncio.sleep(backoff_s(subscription.failures - 2))
        except Exception as error:
            self.remove(subscription, error if isinstance(error, KeelError) else KeelError(error))

    async def _serve(self, subscription: Subscription, member: Member) -> None:
        """Returns when the watch pauses or must try again, and raises the error that ends it."""
        cluster = self._cluster
        metadata = (*cluster.login.metadata, *_METADATA, *cluster.members.describe_cluster(member))
        subscription.pieces, subscription.pieces_bytes = [], 0
        stream = cluster.sender.send(member, WATCH, subscription.make_request(), metadata)
        place = self._places[subscription] = member, stream.sent_at + stay_s(subscription.moves)
        failure = None
        try:
            while failure is None:
                await ASYNCIO.poll([stream], STALL_S if stream.is_sent else WAIT_S_MAX / 4)
                messages, stream.messages = stream.messages, []
                for message in messages:
                    failure = failure or self._receive(subscription, member, message)
                    if subscription.is_paused:
                        return
                if stream.is_done or time.monotonic() >= stream.moved_at + STALL_S:
                    failure = failure or stream.failure or Failure("unavailable", "no answer")
        finally:
            stream.close()
            if self._places.get(subscription) is place:
                del self._places[subscription]
        if not subscription.failures:
            subscription.failing_since = time.monotonic()
        cluster.note_failure(member, failure)
        needs_login = failure.retry is Retry.AFTER_LOGIN
        subscription.refusals = subscription.refusals + 1 if failure.may_last or needs_login else 0
        if (
            failure.retry is Retry.NEVER
            or (needs_login and not cluster.login.note_refusal(metadata))
            or subscription.refusals >= _REFUSALS_MAX
        ):
            raise failure.to_error()
        if fence := cluster.members.find_fence(subscription.failing_since):
            raise fence.to_error()

    def _receive(
        self, subscription: Subscription, member: Member, message: bytes
    ) -> Failure | None:
        reply = pb.WatchResponse.FromString(message)
        if reply.created and (changed := subscription.home.check_watch(reply.header)):
            raise changed
        if reply.canceled:
            return _explain_cancellation(subscription, reply)
        if reply.created:
            subscription.was_accepted = True
            subscription.created.set()
        elif reply.events:
            now = time.monotonic()
            member.note_data(now - _BACKLOG_S, now)
            subscription.pieces += reply.events
            subscription.pieces_bytes += len(message)
            if not reply.fragment:
                subscription.deliver_pieces()
        elif not subscription.pieces:
            subscription.note_progress(reply.header.revision)
        return None


def _explain_cancellation(subscription: Subscription, reply: pb.WatchResponse) -> Failure:
    if reply.compact_revision:
        raise CompactedError(
            f"the watch cannot continue at revision {subscription.next_revision}: "
            f"everything before {reply.compact_revision} has been compacted"
        )
    details = reply.cancel_details if reply.HasField("cancel_details") else None
    return Failure("canceled", reply.cancel_reason or "the watch was cancelled", details)
