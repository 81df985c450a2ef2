"""Locks and elections, with the keys that all of Keel's libraries use.

Each contender puts a key into the queue, with a lease of its own. The oldest key wins, and each of
the others watches the key before its own. Revoking the lease leaves the queue.
"""

from __future__ import annotations

import contextlib
import dataclasses
import math
import time
from collections.abc import AsyncIterator, Iterator
from typing import Generic, NamedTuple, TypeVar

from . import _proto as pb
from ._conditions import Condition, create_revision, missing
from ._core.leases import LeaseKeeper
from ._core.login import is_unchecked_login
from ._core.methods import RANGE
from ._core.waiting import ASYNCIO, run_blocking
from ._core.watches import Subscription
from ._entries import Entry
from ._errors import (
    ClosedError,
    ClusterChangedError,
    CompactedError,
    FencedError,
    KeelError,
    LeaseNotFoundError,
    LoginError,
    PermissionDeniedError,
    UnavailableError,
    WaitTimeoutError,
    reword,
)
from ._keys import Key, Range, decode_key, encode_key, prefix
from ._lease import AsyncLease, Lease, _Lease, grant
from ._operations import Get, Put, Txn, txn_method
from ._settings import Duration, to_wait
from ._store import Store
from ._transact import AsyncTransaction, Transaction
from ._watch import Watcher

T = TypeVar("T")

_ASCEND, _DESCEND, _BY_CREATION = 1, 2, 2
# A contender watches only the key before its own, so it looks at its lease this often.
_CHECK_INTERVAL_S = 0.5
# Most locks are released within this time, and so cost no watch.
_MONITOR_DELAY_S = 0.1
_MONITOR_RETRY_S = 1.0


class Turn(NamedTuple):
    keeper: LeaseKeeper
    key: bytes
    revision: int


def _queue_of(store: Store, name: Key) -> Range:
    if store.settings.etcd_locks:
        return prefix(encode_key(name) + b"/")
    # The only "@" marks the end of the name, so no queue contains another.
    escaped = encode_key(name).replace(b"%", b"%25").replace(b"@", b"%40")
    return prefix(b"__keel/locks/" + escaped + b"/@/")


@contextlib.contextmanager
def _explain_denial(queue: Range) -> Iterator[None]:
    try:
        yield
    except LoginError:
        raise
    except PermissionDeniedError as error:
        raise reword(
            error,
            f"{error}: this lock or election has its keys under {decode_key(queue.begin)!r}: "
            "grant the user's role readwrite on that prefix or a shorter one",
        ) from None


async def _read_first(store: Store, queue: Range) -> pb.RangeResponse:
    with _explain_denial(queue):
        return await store.call(RANGE, _find_by_age(queue, _ASCEND))


def _find_by_age(queue: Range, order: int) -> pb.RangeRequest:
    return pb.RangeRequest(
        key=queue.begin, range_end=queue.end, limit=1, sort_order=order, sort_target=_BY_CREATION
    )


async def acquire(
    store: Store, name: Key, value: object, ttl: Duration, wait: Duration | None
) -> Turn:
    """Joins the queue, and waits until all earlier contenders have left it."""
    queue, wait_s = _queue_of(store, name), to_wait(wait)
    deadline = math.inf if wait_s is None else time.monotonic() + wait_s
    while True:
        # A contender that has lost its lease while waiting has held nothing, so it queues again.
        with contextlib.suppress(LeaseNotFoundError), _explain_denial(queue):
            return await _queue_once(store, queue, value, ttl, deadline)
        if time.monotonic() >= deadline:
            raise WaitTimeoutError(f"the lease was lost, and the time to wait for {name!r} is over")


async def _queue_once(
    store: Store, queue: Range, value: object, ttl: Duration, deadline: float
) -> Turn:
    keeper = await grant(store, ttl)
    try:
        key = queue.begin + b"%x" % keeper.id
        join = Txn([missing(key)], [Put(key, value, lease=keeper)], [Get(key)])
        join.method = dataclasses.replace(join.method, is_idempotent=True)
        joined = await store.txn(join)
        turn = Turn(keeper, key, joined.revision if joined else joined.results[0].create_revision)
        while await _wait_for_predecessor(store, queue, turn, deadline):
            pass
        keeper.engine.post(lambda: keeper.engine.spawn(_monitor(turn)))
        return turn
    except WaitTimeoutError:
        # The caller may try again at once, and must not find its own key in the way.
        await _Lease(store, keeper)._release()
        raise
    except BaseException:
        keeper.abandon()
        raise


async def _wait_for_predecessor(store: Store, queue: Range, turn: Turn, deadline: float) -> bool:
    """Waits for a change of the key before ours. Returns False if there is no such key."""
    name = decode_key(queue.begin[:-1])
    find = _find_by_age(queue, _DESCEND)
    find.max_create_revision = turn.revision - 1
    request = pb.TxnRequest(
        compare=[(create_revision(turn.key) == turn.revision)._compare],
        success=[pb.RequestOp(request_range=find)],
    )
    try:
        reply = await store.call(txn_method(writes=False), request)
    except LoginError as error:
        # Somebody else's wrong passwords must not cost a waiter its place.
        if not (is_unchecked_login(error) and turn.keeper.is_alive and time.monotonic() < deadline):
            raise
        await store.waiter.sleep(_CHECK_INTERVAL_S)
        return True
    turn.keeper.check_cluster(reply.header)
    if not reply.succeeded or not turn.keeper.is_alive:
        raise LeaseNotFoundError(f"the lease was lost while waiting for {name!r}")
    kvs = reply.responses[0].response_range.kvs
    if not kvs:
        return False
    watcher = Watcher(store, kvs[0].key, bytes, reply.header.revision + 1)
    try:
        with contextlib.suppress(CompactedError, ClusterChangedError):
            while turn.keeper.is_alive:
                left_s = deadline - time.monotonic()
                if left_s <= 0:
                    raise WaitTimeoutError(f"others have held {name!r} for the whole time to wait")
                if await watcher._poll(min(left_s, _CHECK_INTERVAL_S)):
                    break
    finally:
        watcher._close()
    return True


async def _monitor(turn: Turn) -> None:
    """Ends the holder's lease when its key is gone. It runs on the engine's thread."""
    keeper, engine = turn.keeper, turn.keeper.engine
    request = pb.RangeRequest(key=turn.key)
    pause_s = _MONITOR_DELAY_S
    while not await ASYNCIO.wait(keeper.ended, pause_s):
        try:
            reply = await engine.call(ASYNCIO, RANGE, request, engine.settings.timeout_s)
        except KeelError:
            pause_s = _MONITOR_RETRY_S
            continue
        keeper.check_cluster(reply.header)
        if keeper.cluster_change:
            return None
        if not reply.kvs or reply.kvs[0].create_revision != turn.revision:
            keeper.ended.set()
            return keeper.abandon()
        watch = Subscription(turn.key, b"", reply.header.revision + 1, wants_previous=False)
        keeper.ended.listeners.append(watch.changed.set)
        if not keeper.ended.is_set:
            engine.watches.add(watch)
            await ASYNCIO.wait(watch.changed)
        pause_s = _MONITOR_RETRY_S if watch.error else 0
        engine.watches.remove(watch, ClosedError("the watch is closed"))
        keeper.ended.listeners.remove(watch.changed.set)


class _Holder(_Lease):
    def __init__(self, store: Store, turn: Turn) -> None:
        super().__init__(store, turn.keeper)
        self._turn = turn

    @property
    def key(self) -> str:
        """The holder's key. It exists while this is the holder."""
        return decode_key(self._turn.key)

    @property
    def token(self) -> int:
        """The fencing token for other systems: each later holder has a higher one."""
        return self._turn.revision

    def held(self) -> Condition:
        """Returns the fencing check for `txn`: the condition that this is still the holder."""
        return create_revision(self._turn.key) == self._turn.revision

    async def _check(self, txn: Transaction | AsyncTransaction) -> None:
        if await txn._workspace.create_revision(self._turn.key) != self._turn.revision:
            raise LeaseNotFoundError(f"this client no longer holds {self.key!r}: acquire it again")

    async def _proclaim(self, value: object) -> None:
        put = Put(self._turn.key, value, lease=self.id)
        if not await self._store.txn(Txn([self.held()], [put], [])):
            raise LeaseNotFoundError("this client is no longer elected: campaign again")


class _BlockingHolder(_Holder, Lease):
    def check(self, txn: Transaction) -> None:
        """The fencing check for `transact`: it commits only while this is still the holder.

        Otherwise this raises `LeaseNotFoundError`.
        """
        run_blocking(self._check(txn))


class _AsyncHolder(_Holder, AsyncLease):
    async def check(self, txn: AsyncTransaction) -> None:
        """The fencing check for `transact`: it commits only while this is still the holder.

        Otherwise this raises `LeaseNotFoundError`.
        """
        await self._check(txn)


class Lock(_BlockingHolder):
    """A lock that this client holds, until `release` or the end of a `with` block.

    `alive` turns false when its lease is lost or its key is deleted.

    A program that was paused may have lost it without knowing, so protect writes with `held()`
    in `txn`, or with `check` in `transact`.
    """

    def release(self) -> None:
        """Lets the next client have the lock. During an outage it logs a warning, and returns."""
        run_blocking(self._release())


class AsyncLock(_AsyncHolder):
    """The `Lock` of an `AsyncClient`."""

    async def release(self) -> None:
        """Lets the next client have the lock. During an outage it logs a warning, and returns."""
        await self._release()


class Leadership(_BlockingHolder):
    """An election that this client has won, until `resign` or the end of a `with` block."""

    def proclaim(self, value: object) -> None:
        """Changes the leader's value. It raises `LeaseNotFoundError` if this is not the leader."""
        run_blocking(self._proclaim(value))

    def resign(self) -> None:
        """Lets the next candidate lead."""
        run_blocking(self._release())


class AsyncLeadership(_AsyncHolder):
    """The `Leadership` of an `AsyncClient`."""

    async def proclaim(self, value: object) -> None:
        """Changes the leader's value. It raises `LeaseNotFoundError` if this is not the leader."""
        await self._proclaim(value)

    async def resign(self) -> None:
        """Lets the next candidate lead."""
        await self._release()


async def find_leader(store: Store, name: Key, type: type[T]) -> Entry[T] | None:
    kvs = (await _read_first(store, _queue_of(store, name))).kvs
    return Entry(kvs[0], type) if kvs else None


class _Observer(Generic[T]):
    def __init__(self, store: Store, name: Key, type: type[T]) -> None:
        self._store, self._queue, self._type = store, _queue_of(store, name), type
        self._leader: Entry[T] | None = None
        self._watcher: Watcher[T] | None = None
        self._is_closed = False

    async def _next(self) -> Entry[T] | None:
        """Returns the next leader or value, or None when the observer was closed."""
        while not self._is_closed:
            cluster, began = self._store.engine.cluster, time.monotonic()
            try:
                reply = await _read_first(self._store, self._queue)
            except (UnavailableError, FencedError):
                if cluster.discovery.is_connected and not cluster.members.find_fence(began):
                    continue  # Like a watch, an observer outlasts any outage.
                raise
            except LoginError as error:
                if not is_unchecked_login(error):
                    raise
                await self._store.waiter.sleep(_CHECK_INTERVAL_S)
                continue
            leader = Entry(reply.kvs[0], self._type) if reply.kvs else None
            if leader is not None and leader != self._leader:
                self._leader = leader
                return leader
            keys = self._queue if leader is None else leader.raw_key
            self._watcher = watcher = Watcher(
                self._store, keys, self._type, reply.header.revision + 1
            )
            try:
                with contextlib.suppress(CompactedError, ClusterChangedError):
                    if not self._is_closed:
                        await watcher._poll(None)
            finally:
                watcher._close()
        return None

    def _close(self) -> None:
        self._is_closed = True
        if self._watcher is not None:
            self._watcher._close()


class Observer(_Observer[T], Iterator[Entry[T]]):
    """An iterator over the leaders of an election. A slow reader skips to the newest one."""

    def __next__(self) -> Entry[T]:
        leader = run_blocking(self._next())
        if leader is None:
            raise StopIteration
        return leader

    def close(self) -> None:
        """Ends a loop over this observer, also in another thread."""
        self._close()


class AsyncObserver(_Observer[T], AsyncIterator[Entry[T]]):
    """The `Observer` of an `AsyncClient`, for `async for`."""

    async def __anext__(self) -> Entry[T]:
        leader = await self._next()
        if leader is None:
            raise StopAsyncIteration
        return leader

    async def aclose(self) -> None:
        """Ends a loop over this observer, also in another task."""
        self._close()
