"""The operations on keys that both clients share, and the life of a client's engine."""

from __future__ import annotations

import contextvars
import weakref
from collections.abc import Coroutine
from typing import Any, Callable, TypeVar

from . import _proto as pb
from ._codec import check_value_type, decode
from ._conditions import missing
from ._core import fork, methods
from ._core.engine import Engine
from ._core.methods import Method, Reply
from ._core.tls import TlsFiles
from ._core.waiting import Signal, Waiter
from ._entries import Entry
from ._errors import ClosedError, InvalidArgumentError
from ._keys import Key, Range, check_integer, encode_key, to_bounds
from ._operations import (
    Add,
    LeaseOrId,
    Put,
    Txn,
    TxnResult,
    make_put,
    to_ttl,
    txn_method,
)
from ._settings import Duration, Settings, to_timeout
from ._steps import Step

T = TypeVar("T")

# An engine stops within about two seconds, unless it needs a lock of the code that a signal handler
# has interrupted. It then stops after the handler.
_CLOSE_WAIT_S = 10.0

# In a worker and its function, this is the signal of that worker's end.
current_worker: contextvars.ContextVar[Signal] = contextvars.ContextVar("current_worker")


class Store:
    """Any thread may use it. It starts an engine at its first use, and again after a fork."""

    def __init__(self, settings: Settings, waiter: Waiter) -> None:
        self.settings = settings
        self.waiter = waiter
        self.closes_after_workers = False
        self._files = TlsFiles(settings.tls)
        self._engine: Engine | None = None
        self._is_closed = False
        self._finalizer: Callable[[], object] = lambda: None

    @property
    def engine(self) -> Engine:
        engine = self._engine
        if engine is not None and not self._is_closed and not engine.thread.is_inherited:
            return engine
        fork.check_process()
        with fork.lock:
            if self._is_closed:
                raise ClosedError("the client is closed")
            if self._engine is None or self._engine.thread.is_inherited:
                self._engine = Engine(self.settings, self._files, parent=self._engine)
                self._finalizer = weakref.finalize(self, self._engine.close_at_exit)
            return self._engine

    async def close(self) -> None:
        fork.check_process()
        engine = self._engine
        workers = {} if engine is None or engine.thread.is_inherited else engine.workers.copy()
        for stopping in workers.values():
            stopping.set()
        if current_worker.get(None) in workers:
            self.closes_after_workers = True  # This worker cannot wait for itself.
            return
        for ended in workers:
            await self.waiter.wait(ended)
        with fork.lock:
            self._is_closed = True
        engine = self._engine
        if engine is not None and not engine.thread.is_inherited:
            engine.close()
            if await self.waiter.wait(engine.thread.stopped, _CLOSE_WAIT_S):
                engine.thread.join()
                self._finalizer()

    def timeout_s(self, timeout: Duration | None) -> float:
        return self.settings.timeout_s if timeout is None else to_timeout(timeout)

    def call(
        self, method: Method[Reply], request: pb.Message, timeout: Duration | None = None
    ) -> Coroutine[Any, Any, Reply]:
        return self.engine.call(self.waiter, method, request, self.timeout_s(timeout))

    async def get(self, key: Key, type: type[T], timeout: Duration | None) -> T | None:
        check_value_type(type)
        encoded = encode_key(key)
        kvs = (await self.call(methods.RANGE, pb.RangeRequest(key=encoded), timeout)).kvs
        return decode(encoded, kvs[0].value, type) if kvs else None

    async def entry(
        self, key: Key, type: type[T], revision: int, timeout: Duration | None
    ) -> Entry[T] | None:
        check_value_type(type)
        request = pb.RangeRequest(
            key=encode_key(key), revision=check_integer(revision, "revision", 0)
        )
        kvs = (await self.call(methods.RANGE, request, timeout)).kvs
        return Entry(kvs[0], type) if kvs else None

    async def put(
        self,
        key: Key,
        value: object,
        ttl: Duration | None,
        lease: LeaseOrId | None,
        create_only: bool,
        timeout: Duration | None,
    ) -> int:
        if ttl is None and not create_only:
            request = make_put(key, value, ttl, lease)
            return (await self.call(methods.PUT, request, timeout)).header.revision
        put = Put(key, value, ttl=ttl, lease=lease, create_only=create_only)
        return (await self.txn(Txn([], [put], []), timeout)).revision

    async def delete(self, keys: Key | Range, timeout: Duration | None) -> int:
        begin, end = to_bounds(keys)
        request = pb.DeleteRangeRequest(key=begin, range_end=end)
        return (await self.call(methods.DELETE, request, timeout)).deleted

    async def txn(self, txn: Txn, timeout: Duration | None = None) -> TxnResult:
        return txn.read_result(await self.call(txn.method, txn.request, timeout))

    async def add(self, add: Add, timeout: Duration | None) -> int:
        return int((await self.txn(Txn([], [add], []), timeout)).results[0])

    async def ttl(self, key: Key, timeout: Duration | None) -> float | None:
        read = pb.RequestOp(request_range=pb.RangeRequest(key=encode_key(key), keys_only=True))
        method = txn_method(writes=False)
        reply = await self.call(method, pb.TxnRequest(success=[read]), timeout)
        kvs = reply.responses[0].response_range.kvs
        if not kvs or not kvs[0].expires_at_ms:
            return None
        return max(0, kvs[0].expires_at_ms - reply.time_ms) / 1000

    async def renew(self, key: Key, ttl: Duration, timeout: Duration | None) -> bool:
        put = pb.PutRequest(key=encode_key(key), ignore_value=True, ttl_ms=to_ttl(ttl, 1000))
        request = pb.TxnRequest(
            compare=[missing(key)._compare], failure=[pb.RequestOp(request_put=put)]
        )
        reply = await self.call(txn_method(writes=True), request, timeout)
        return not reply.succeeded

    async def write(self, step: Step, timeout: Duration | None) -> pb.ResponseOp:
        if step.references:
            raise InvalidArgumentError("the reference belongs to a transaction: call its method")
        request = pb.TxnRequest(success=[step.operation])
        (response,) = (await self.call(txn_method(writes=True), request, timeout)).responses
        step.on_commit(response)
        return response
