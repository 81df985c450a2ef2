"""Runs all watches of a client on one stream, and moves them to another member without a gap."""

from __future__ import annotations

import asyncio
import collections
import copy
import functools
import threading
import time
from typing import Callable

from .. import _proto as pb
from .._errors import CompactedError, KeelError, PermissionDeniedError
from .cluster import Cluster
from .failure import FOREIGN_ANSWER, Failure, Outcome, is_foreign
from .hedging import stay_s
from .home_cluster import HomeCluster
from .login import is_unchecked_login
from .members import Member
from .methods import WATCH
from .transport import Stream
from .waiting import ASYNCIO, Signal, backoff_s

# A watch whose reader is this far behind pauses, and continues when the reader has caught up.
_BUFFER_BYTES_MAX = 16 << 20
_EVENT_OVERHEAD_BYTES = 200
# Progress reports let an idle watch resume at a recent revision, which is not compacted.
_PROGRESS_INTERVAL_S = 1.0
_PROGRESS_REQUEST = pb.WatchRequest(progress_request=pb.WatchProgressRequest()).SerializeToString()
_ALL_WATCHES = -1
_REFUSALS_MAX = 5
# A message may have been ahead of a probe if it arrives within this time after it.
_BACKLOG_S = 2.0


class Subscription:
    """One watch. The engine's thread fills its buffer, and any thread may take from it."""

    def __init__(self, begin: bytes, end: bytes, start: int, wants_previous: bool) -> None:
        self.next_revision = start
        self.home = HomeCluster()
        self.delivered_revision = 0  # the reader wants no events up to this one
        self.early_start = 0  # where the current stream begins, if that is before `next_revision`
        self.rejections = 0  # how often in a row a member was too busy to create it
        self.created = Signal()
        self.changed = Signal()  # a reader clears it before it looks into the buffer
        self.error: KeelError | None = None
        self.was_accepted = False
        self.is_paused = False
        self.pieces: list[pb.Event] = []  # the beginning of a revision that arrives in fragments
        self.pieces_bytes = 0
        self.earlier_progress_requests = 0
        self.moves = 0  # how often it has left a silent member since its last progress
        self._fields = {"key": begin, "range_end": end, "prev_kv": wants_previous}
        self._lock = threading.Lock()
        self._buffer: collections.deque[tuple[pb.Event, int]] = collections.deque()
        self._buffer_bytes = 0

    def make_request(self) -> bytes:
        create = pb.WatchCreateRequest(
            start_revision=self.next_revision, fragment=True, **self._fields
        )
        create.start_revision = self.early_start or create.start_revision
        return pb.WatchRequest(create_request=create).SerializeToString()

    def deliver_pieces(self) -> None:
        events, self.pieces = self.pieces, []
        event_bytes, self.pieces_bytes = self.pieces_bytes // len(events), 0
        event_bytes += _EVENT_OVERHEAD_BYTES
        self.delivered_revision = events[-1].kv.mod_revision
        self.next_revision = self.delivered_revision + 1
        self.moves = 0
        with self._lock:
            self._buffer.extend((event, event_bytes) for event in events)
            self._buffer_bytes += event_bytes * len(events)
            self.is_paused = self._buffer_bytes > _BUFFER_BYTES_MAX
        self.changed.set()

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


class WatchStream:
    def __init__(self, cluster: Cluster, start_ticks: Callable[[], None]) -> None:
        self._cluster = cluster
        self._start_ticks = start_ticks
        self._subscriptions: set[Subscription] = set()
        self._is_running = False
        self._failures = self._refusals = 0
        # The remaining fields describe the current stream.
        self._stream: Stream | None = None
        self._ended = Signal()
        self._failure: Failure | None = None
        self._creating: collections.deque[Subscription] = collections.deque()
        self._by_id: dict[int, Subscription] = {}
        self._ids: dict[Subscription, int] = {}
        self._progress_requests = self._progress_replies = 0

    def add(self, subscription: Subscription) -> None:
        if subscription.error is not None:
            return  # Another thread has already closed it.
        subscription.delivered_revision = subscription.next_revision - 1
        self._subscriptions.add(subscription)
        self._create(subscription)
        if not self._is_running:
            self._is_running = True
            self._cluster.thread.spawn(self._run())

    def resume(self, subscription: Subscription) -> None:
        if subscription.is_paused and subscription in self._subscriptions:
            subscription.is_paused = False
            self._create(subscription)

    def remove(self, subscription: Subscription, error: KeelError) -> None:
        subscription.fail(error)
        self._subscriptions.discard(subscription)
        self._cancel(subscription)
        if not self._subscriptions:
            self._end(None)

    def fail_all(self, error: KeelError) -> None:
        for subscription in list(self._subscriptions):
            self.remove(subscription, copy.copy(error))

    def _create(self, subscription: Subscription, early_start: int = 0) -> None:
        if self._stream is not None and not subscription.is_paused:
            subscription.early_start = early_start
            subscription.pieces, subscription.pieces_bytes = [], 0
            subscription.earlier_progress_requests = self._progress_requests
            self._creating.append(subscription)
            self._stream.send(subscription.make_request())

    def _create_later(self, subscription: Subscription) -> None:
        stream = self._stream

        def create() -> None:
            if self._stream is stream and subscription in self._subscriptions:
                self._create(subscription, subscription.early_start)

        self._cluster.thread.loop.call_later(backoff_s(subscription.rejections), create)
        subscription.rejections += 1

    def _cancel(self, subscription: Subscription) -> None:
        watch_id = self._ids.pop(subscription, None)
        if watch_id is not None and self._stream is not None:
            del self._by_id[watch_id]
            cancel = pb.WatchCancelRequest(watch_id=watch_id)
            self._stream.send(pb.WatchRequest(cancel_request=cancel).SerializeToString())

    # ---- the stream ----

    async def _run(self) -> None:
        member = None
        while self._subscriptions:
            try:
                await self._cluster.prepare()
            except KeelError as error:
                if is_unchecked_login(error):
                    self._cluster.last_failure = f"the login: {error}"
                    await asyncio.sleep(backoff_s(self._failures))
                    self._failures += 1
                    continue
                self.fail_all(error)
            if not self._subscriptions:
                break
            member = self._cluster.members.pick(time.monotonic(), member, wants_leader=False)
            await self._serve(member)
            # The first failure may concern only one member, so another one is tried at once.
            self._failures += 1
            if self._failures > 1 and self._subscriptions:
                await asyncio.sleep(backoff_s(self._failures - 2))
        self._is_running = False
        self._failures = self._refusals = 0

    async def _serve(self, member: Member) -> None:
        cluster = self._cluster
        # With "hasleader", a member without a leader ends the stream.
        metadata = (*cluster.login.metadata, ("hasleader", "true"))
        metadata += cluster.members.describe_cluster(member)
        connection = cluster.connector.connect(member.address)
        self._ended = Signal()
        self._progress_requests = self._progress_replies = 0
        receive = functools.partial(self._receive, member, cluster.members.expect_cluster(member))
        stream = Stream(connection, WATCH, metadata, cluster.thread.post, receive, self._end)
        self._stream = stream
        for subscription in self._subscriptions:
            self._create(subscription)
        stays_until = time.monotonic() + stay_s(max(each.moves for each in self._subscriptions))
        cluster.silence.watched = member, lambda: self._move(stays_until)
        self._start_ticks()
        while not await ASYNCIO.wait(self._ended, _PROGRESS_INTERVAL_S):
            if self._by_id:
                self._progress_requests += 1
                stream.send(_PROGRESS_REQUEST)
        failure = self._failure
        if failure is None:
            return
        cluster.note_failure(member, connection, failure)
        is_lasting = failure.outcome is Outcome.REFUSED and failure.code != "RESOURCE_EXHAUSTED"
        if failure.outcome is Outcome.NEEDS_LOGIN:
            is_lasting = not cluster.login.note_refusal(metadata)
        if failure.outcome is not Outcome.NOT_DONE:
            self._refusals += failure.is_answer or failure.is_ambiguous
        if is_lasting or self._refusals >= _REFUSALS_MAX:
            self.fail_all(failure.to_error())

    def _move(self, not_before: float) -> None:
        if time.monotonic() >= not_before:
            for each in self._subscriptions:
                each.moves += not each.is_paused
            self._end(None)

    def _end(self, failure: Failure | None) -> None:
        if self._stream is not None:
            self._stream.close()
            self._stream, self._failure = None, failure
            self._cluster.silence.watched = None
            self._creating.clear()
            self._by_id.clear()
            self._ids.clear()
            self._ended.set()

    # ---- messages from the server ----

    def _receive(self, member: Member, cluster_id: int, message: bytes) -> None:
        if is_foreign(message, cluster_id):
            return self._end(FOREIGN_ANSWER)
        now = time.monotonic()
        member.note_data(now - _BACKLOG_S, now)
        reply = pb.WatchResponse.FromString(message)
        if reply.created:
            self._on_created(self._creating.popleft(), reply)
        elif reply.watch_id == _ALL_WATCHES and not reply.canceled:
            self._on_progress(reply.header.revision)
        elif (subscription := self._by_id.get(reply.watch_id)) is None:
            pass  # The watch was closed or paused.
        elif reply.canceled:
            self._on_canceled(subscription, reply)
        else:
            self._on_events(subscription, reply, len(message))

    def _on_created(self, subscription: Subscription, reply: pb.WatchResponse) -> None:
        if changed := subscription.home.check_watch(reply.header):
            self.remove(subscription, changed)
            if reply.canceled or self._stream is None:
                return None
        if reply.canceled:
            return self._on_canceled(subscription, reply)
        self._by_id[reply.watch_id], self._ids[subscription] = subscription, reply.watch_id
        subscription.was_accepted, subscription.rejections = True, 0
        revision = reply.header.revision
        if subscription not in self._subscriptions:
            self._cancel(subscription)
        elif subscription.delivered_revision > revision and not subscription.early_start:
            # A member reports no progress to a stream while one of its watches is in the future.
            self._cancel(subscription)
            self._create(subscription, early_start=revision + 1)
        subscription.created.set()

    def _on_progress(self, revision: int) -> None:
        self._failures = self._refusals = 0
        self._progress_replies += 1
        for each in self._ids:
            # The reply to an earlier request says nothing about a watch that was created later.
            if self._progress_replies > each.earlier_progress_requests and not each.pieces:
                each.next_revision = max(each.next_revision, revision + 1)
                each.moves = 0

    def _on_events(self, subscription: Subscription, reply: pb.WatchResponse, size: int) -> None:
        self._failures = self._refusals = 0
        # A resumed watch may start early, and no event is delivered twice.
        last = subscription.delivered_revision
        subscription.pieces += [event for event in reply.events if event.kv.mod_revision > last]
        subscription.pieces_bytes += size if subscription.pieces else 0
        if subscription.pieces and not reply.fragment:
            subscription.deliver_pieces()
            if subscription.is_paused:
                self._cancel(subscription)

    def _on_canceled(self, subscription: Subscription, reply: pb.WatchResponse) -> None:
        # The server puts gRPC's description of the status before its own words.
        reason = reply.cancel_reason.rpartition("desc = ")[2]
        failure = Failure("UNKNOWN", reason or "etcdserver: the watch was cancelled")
        if reply.created and "too many requests" in reason:
            self._cluster.last_failure = f"the creation of a watch: {reason}"
            return self._create_later(subscription)
        if subscription.early_start and 0 < reply.compact_revision <= subscription.next_revision:
            self._cancel(subscription)
            return self._create(subscription)  # Only unwanted revisions have been compacted.
        if reply.compact_revision:
            lost = f"the watch cannot continue at revision {subscription.next_revision}"
            error: KeelError = CompactedError(
                f"{lost}: everything before {reply.compact_revision} has been compacted"
            )
        elif "permission denied" in reason:
            error = PermissionDeniedError(reason)
        elif reply.created and failure.outcome is Outcome.UNKNOWN:
            error = failure.to_error()
        else:
            return self._end(failure)
        self.remove(subscription, error)
