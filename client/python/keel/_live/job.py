"""The background work of a config, a registration or a resolver, and the handle that ends it."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import logging
import math
import random
import threading
import time
from collections.abc import Awaitable, Coroutine, Iterable, Iterator
from typing import Any, Callable, Generic, TypeVar

from .. import _proto as pb
from .._core import fork
from .._core.methods import RANGE, SCAN
from .._core.waiting import ASYNCIO, BLOCKING, Signal, backoff_s, run_blocking
from .._core.watches import Subscription
from .._errors import (
    ClosedError,
    CompactedError,
    KeelError,
    LoginError,
    PermissionDeniedError,
    TlsError,
    UnavailableError,
    UnsupportedError,
    reword,
)
from .._keys import Range, decode_key, narrow, to_bounds
from .._store import Store

log = logging.getLogger("keel")

T = TypeVar("T")
J = TypeVar("J", bound="Job")
_Blocking = TypeVar("_Blocking", bound="BlockingHandle[Any]")
_Async = TypeVar("_Async", bound="AsyncHandle[Any]")

# A job waits this long for the cluster when it starts, and when it is closed.
PATIENCE_S = 3.0
# After a job has waited in vain, those of the same client do not wait for this time.
_OUTAGE_MEMORY_S = 10.0
# Waiting does not cure these errors, so they fail the start of a job.
REFUSALS = (PermissionDeniedError, TlsError, UnsupportedError)
_REFUSAL_PAUSE_S = 5.0
# A cluster that was restored to an older revision sends no events, so the keys are read again.
_REREAD_S = 60.0
_FAILED_WATCH_PAUSE_S = 1.0
_PAGE_SIZE = 1000
# A child that only closes its files or runs another program has done so after this time.
_CHILD_PAUSE_S = 0.1

_jobs_for_children: set[Job] = set()


class Job:
    """Runs tasks on the client's thread until it is closed, or the client is.

    Any thread may use `start`, `close` and `is_closed`. The rest is for the client's thread.
    """

    runs_in_children = True

    def __init__(self, store: Store, subject: str) -> None:
        self.store, self.subject = store, subject
        self.engine = store.engine
        self.is_closed = False
        self.ready = Signal()  # set when `start` may return
        # In uWSGI's loader, a job stands still after its start, and the workers go on with it.
        self.is_from_loader = fork.is_loader()
        self.refreshed = Signal()  # set when a child has read the cluster itself
        self._error: BaseException | None = None
        self._ended = Signal()
        self._tasks: set[asyncio.Task[None]] = set()
        self._is_cancelled = False
        self.cluster_id = 0  # from the last read

    async def run(self) -> None:
        """Does the work, and sets `ready`. In a forked child it runs again, with `ready` set."""
        raise NotImplementedError

    async def start(self: J) -> J:
        with self.engine.thread.running():
            try:
                if not self.engine.post(self._begin):
                    raise self.engine.closed_error()
                await self.store.waiter.wait(self.ready)
                if self._error is not None:
                    raise self._error
            except BaseException:
                self._stop()
                raise
        if self.runs_in_children:
            _jobs_for_children.add(self)
        if self.is_closed:  # The client was closed meanwhile.
            _jobs_for_children.discard(self)
        return self

    async def close(self) -> None:
        if self._stop():
            await self.store.waiter.wait(self._ended, 2 * PATIENCE_S)

    def _stop(self) -> bool:
        self.is_closed = True
        _jobs_for_children.discard(self)
        return self.engine.post(self._cancel)

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        task = self.engine.spawn(coroutine)
        for tasks in self._tasks, self.engine.jobs:
            tasks.add(task)
            task.add_done_callback(tasks.discard)
        task.add_done_callback(self._note_end)

    def _begin(self) -> None:
        if self.is_closed or self.engine.is_closing:
            self._cancel()
        else:
            self.spawn(self.run())

    def _note_end(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled():
            self._error = task.exception()
        self._cancel()

    def _cancel(self) -> None:
        self.is_closed = True
        _jobs_for_children.discard(self)
        if not self._is_cancelled:
            self._is_cancelled = True
            for task in self._tasks:
                task.cancel()
        if not self._tasks:
            if not self.ready.is_set:
                self._error = self._error or self.engine.closed_error()
            self.ready.set()
            self._ended.set()

    def reset_in_child(self) -> None:
        """Forgets the parent's threads and tasks."""
        self._tasks, self._ended, self.refreshed = set(), Signal(), Signal()

    def resume_in_child(self) -> None:
        with contextlib.suppress(ClosedError):
            if self in _jobs_for_children:
                self.engine = self.store.engine
                self.engine.post(self._begin)

    async def repeat(self, step: Callable[[], Awaitable[None]], action: str) -> None:
        """Runs the step for ever, and warns once of each series of like errors."""
        failures, last_kind = 0, None
        while True:
            try:
                await step()
                failures, last_kind = 0, None
            except Exception as error:
                is_refusal = isinstance(error, REFUSALS)
                if is_refusal and not self.ready.is_set:
                    raise
                if type(error) is not last_kind:
                    log.warning("cannot %s %s, and will try again: %s", action, self.subject, error)
                failures, last_kind = failures + 1, type(error)
                await asyncio.sleep(_REFUSAL_PAUSE_S if is_refusal else backoff_s(failures))

    @property
    def is_outage_known(self) -> bool:
        return time.monotonic() < self.engine.known_outage_ends_at

    def remember_outage(self) -> None:
        self.engine.known_outage_ends_at = time.monotonic() + _OUTAGE_MEMORY_S

    def forget_outage(self) -> None:
        self.engine.known_outage_ends_at = -math.inf

    def explain_refusal(self, error: KeelError, action: str, need: str, prefix: bytes) -> KeelError:
        text = f"cannot {action} {self.subject}: {error}"
        if isinstance(error, PermissionDeniedError) and not isinstance(error, LoginError):
            text += f'; the user needs the permission {need} for the prefix "{decode_key(prefix)}"'
        return reword(error, text)

    async def read_at_start(
        self, key: bytes, read: Callable[[], Awaitable[T]], has_cache: bool
    ) -> T:
        """Gives the cluster three seconds to answer for the key. The read may take longer.

        Without a copy in the cache, a slow cluster also gets the client's usual timeout.
        """
        if has_cache and self.is_outage_known:
            raise UnavailableError("the cluster was unavailable a moment ago")
        deadline = time.monotonic() + PATIENCE_S
        errors: list[KeelError] = []
        while (left_s := deadline - time.monotonic()) > 0 or not errors:
            try:
                await self.read_revision(key, left_s)
                return await read()
            except REFUSALS:
                raise
            except KeelError as error:
                errors.append(error)
                await asyncio.sleep(backoff_s(0))
        self.remember_outage()
        if not has_cache:
            return await read()
        raise errors[0]  # The later attempts had too little time to find the cause.

    async def read_revision(self, key: bytes, timeout_s: float) -> int:
        request = pb.RangeRequest(key=key, count_only=True)
        reply = await self.engine.call(ASYNCIO, RANGE, request, timeout_s)
        self.cluster_id = reply.header.cluster_id
        return reply.header.revision

    async def read_key(self, key: bytes) -> tuple[pb.KeyValue | None, int]:
        """Returns the key if it exists, and the current revision."""
        timeout_s = self.engine.settings.timeout_s
        reply = await self.engine.call(ASYNCIO, RANGE, pb.RangeRequest(key=key), timeout_s)
        return (reply.kvs[0] if reply.kvs else None), reply.header.revision

    async def read_range(self, keys: Range, revision: int = 0) -> tuple[dict[bytes, bytes], int]:
        """Returns the keys with their values, and the one revision of them all."""
        values: dict[bytes, bytes] = {}
        while True:
            request = pb.RangeRequest(
                key=keys.begin,
                range_end=keys.end,
                limit=_PAGE_SIZE,
                revision=revision,
                skip_count=True,
            )
            reply = await self.engine.call(ASYNCIO, SCAN, request, self.engine.settings.timeout_s)
            self.forget_outage()
            self.cluster_id = reply.header.cluster_id
            revision = revision or reply.header.revision
            values.update((kv.key, kv.value) for kv in reply.kvs)
            if not reply.more or not reply.kvs:
                return values, revision
            keys = narrow(keys, reply.kvs[-1].key, reverse=False)

    @contextlib.contextmanager
    def watch(self, keys: bytes | Range, revision: int, changed: Signal) -> Iterator[Subscription]:
        """Watches the changes after a revision. An event or an error sets `changed`."""
        engine = self.engine
        subscription = Subscription(*to_bounds(keys), revision + 1, wants_previous=False)
        subscription.changed = changed
        engine.watches.add(subscription)
        try:
            yield subscription
        finally:
            # A forked child may get here by garbage collection. Posting then does nothing.
            engine.post(engine.watches.remove, subscription, ClosedError("the watch is closed"))

    async def wait_for_change(
        self, watched: Iterable[bytes | Range], revision: int, signals: Iterable[Signal] = ()
    ) -> None:
        """Returns when the keys may have changed since the revision, or a signal is set."""
        changed = Signal()
        with contextlib.ExitStack() as stack:
            for signal in signals:
                signal.listeners.append(changed.set)
                stack.callback(signal.listeners.remove, changed.set)
                changed.is_set |= signal.is_set
            watches = [stack.enter_context(self.watch(keys, revision, changed)) for keys in watched]
            await ASYNCIO.wait(changed, choose_reread_s())
            errors = [each.error for each in watches]
        for error in errors:
            await pause_after(error)


def choose_reread_s() -> float:
    """The wide range spreads the reads of instances that have started together."""
    return _REREAD_S * random.uniform(0.5, 1)


async def pause_after(watch_error: KeelError | None) -> None:
    """Keeps a watch that fails at once from causing a busy loop."""
    if watch_error is not None and not isinstance(watch_error, CompactedError):
        await asyncio.sleep(_FAILED_WATCH_PAUSE_S)


def _after_fork_in_child() -> None:
    jobs = list(_jobs_for_children)
    for job in jobs:
        job.reset_in_child()

    def resume() -> None:
        time.sleep(0 if jobs[0].is_from_loader else _CHILD_PAUSE_S)
        for job in jobs:
            job.resume_in_child()

    # Waiting for the first use would give a worker that has long been idle an old config.
    if jobs:
        threading.Thread(target=resume, name="keel-fork", daemon=True).start()


# A child that is already exiting must not connect.
atexit.register(_jobs_for_children.clear)
fork.child_hooks.append(_after_fork_in_child)


class Handle(Generic[J]):
    def __init__(self, job: J) -> None:
        self._own_job = job

    @property
    def _job(self) -> J:
        fork.check_process()  # A child that only reads its config must resume the job too.
        job = self._own_job
        if job.is_from_loader and not (job.refreshed.is_set or job.is_closed or fork.is_loader()):
            # A new worker may have inherited a version that is days old.
            run_blocking(BLOCKING.wait(job.refreshed, PATIENCE_S))
            job.refreshed.set()
        return job


class BlockingHandle(Handle[J]):
    def close(self) -> None:
        """Ends the background work. A callback may call this, and it waits for no callback."""
        run_blocking(self._job.close())

    def __enter__(self: _Blocking) -> _Blocking:
        return self

    def __exit__(self, kind: object, error: object, traceback: object) -> None:
        self.close()


class AsyncHandle(Handle[J]):
    async def aclose(self) -> None:
        """Ends the background work. A callback may call this, and it waits for no callback."""
        await self._job.close()

    async def __aenter__(self: _Async) -> _Async:
        return self

    async def __aexit__(self, kind: object, error: object, traceback: object) -> None:
        await self.aclose()
