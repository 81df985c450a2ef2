"""Claims tasks, and runs the program's function for each.

The functions run on threads of their own, or as tasks in the program's event loop. Claims, waits
and extensions run on the client's thread. So they go on while a function blocks, a stop can cancel
a wait, and a claim outlives a caller that is cancelled.
"""

from __future__ import annotations

import asyncio
import logging
import math
import threading
import time
from collections.abc import Awaitable, Coroutine
from typing import Any, Callable, Generic, TypeVar

from . import _errors as errors
from . import _proto as pb
from ._core.engine import Engine
from ._core.methods import AWAIT_TASK
from ._core.waiting import ASYNCIO, Signal, Waiter, backoff_s, run_blocking
from ._keys import check_integer
from ._operations import txn_method
from ._settings import Duration, to_ms
from ._steps import EXTEND, FAIL, FINISH, RELEASE, make_settle
from ._store import Store, current_worker
from ._tables import Queue, Task
from ._transact import transact
from ._workspace import Workspace

T = TypeVar("T")

_log = logging.getLogger("keel")

_ROUND_S = AWAIT_TASK.wait_s


async def _write(
    engine: Engine, operation: pb.RequestOp, timeout_s: float, waiter: Waiter = ASYNCIO
) -> pb.ResponseOp:
    request = pb.TxnRequest(success=[operation])
    return (await engine.call(waiter, txn_method(writes=True), request, timeout_s)).responses[0]


async def _await_task(engine: Engine, waiter: Waiter, queue: str, wait_s: float) -> bool:
    wait_s = min(wait_s, _ROUND_S)
    request = pb.AwaitTaskRequest(queue=queue, wait_ms=math.ceil(1000 * wait_s))
    reply = await engine.call(waiter, AWAIT_TASK, request, wait_s + engine.settings.timeout_s)
    return reply.is_due


async def _claim_now(store: Store, queue: Queue[T], duration_ms: int) -> Task[T] | None:
    """A claim is never cancelled, because its task would lose an attempt without running."""
    engine, timeout_s = store.engine, store.settings.timeout_s
    operation = pb.RequestOp(request_claim={"queue": queue.name, "duration_ms": duration_ms})

    async def send(waiter: Waiter = ASYNCIO) -> Task[T] | None:
        reply = (await _write(engine, operation, timeout_s, waiter)).response_claim
        return Task(queue, reply.task) if reply.HasField("task") else None

    async def release() -> None:
        if task := await claiming.join(ASYNCIO):
            await _write(engine, make_settle(task, RELEASE).operation, timeout_s)

    if store.waiter.blocks:
        return await send(store.waiter)
    claiming = _Background(engine, send)
    try:
        await store.waiter.wait(claiming.ended)
    except BaseException:
        engine.add_worker(_Background(engine, release).ended, Signal())
        raise
    return await claiming.join(store.waiter)


async def claim(store: Store, queue: Queue[T], duration: Duration, wait_s: float) -> Task[T] | None:
    deadline, duration_ms = time.monotonic() + wait_s, to_ms(duration, "duration")
    while not (task := await _claim_now(store, queue, duration_ms)):
        is_due = False
        while not is_due:
            if (left_s := deadline - time.monotonic()) <= 0:
                return None
            is_due = await _await_task(store.engine, store.waiter, queue.name, left_s)
    return task


class _Background(Generic[T]):
    """Runs a coroutine on the client's thread. Any thread may cancel it."""

    def __init__(self, engine: Engine, function: Callable[[], Coroutine[Any, Any, T]]) -> None:
        self.ended = Signal()
        self._result: T | None = None
        self._error: Exception | None = None
        self._engine = engine
        if not engine.post(self._start, function):
            self._error = engine.closed_error()
            self.ended.set()

    def _start(self, function: Callable[[], Coroutine[Any, Any, T]]) -> None:
        async def run() -> None:
            try:
                self._result = await function()
            except Exception as error:
                self._error = error

        self._task = self._engine.spawn(run())
        self._task.add_done_callback(lambda _: self.ended.set())

    async def join(self, waiter: Waiter) -> T | None:
        """Returns None if the coroutine was cancelled."""
        await waiter.wait(self.ended)
        if self._error is not None:
            raise self._error
        return self._result

    def cancel(self) -> None:
        self._engine.post(lambda: self._task.cancel())


class WorkLoop(Generic[T]):
    def __init__(
        self,
        store: Store,
        queue: Queue[T],
        function: Callable[[Workspace, Task[T]], Awaitable[object]],
        workers: int,
        duration: Duration,
        timeout: Duration | None,
    ) -> None:
        self.stopping = Signal()
        self._reported: set[type] = set()  # the kinds of error since the last success
        self._store, self._engine = store, store.engine
        self._engine.check_thread()
        self._queue, self._function = queue, function
        self._duration_ms = to_ms(duration, "duration")
        self._timeout_s = store.timeout_s(timeout)
        self._ends = [Signal() for _ in range(check_integer(workers, "workers", 1))]
        self._tasks: list[asyncio.Task[None]] = []  # The event loop keeps only weak references.
        for ended in self._ends:
            self._start(ended)
            self._engine.add_worker(ended, self.stopping)

    def _start(self, ended: Signal) -> None:
        if self._store.waiter.blocks:
            arguments = [self._work(ended)]
            threading.Thread(None, run_blocking, "keel-worker", arguments, daemon=True).start()
        else:
            self._tasks.append(asyncio.get_running_loop().create_task(self._work(ended)))
            self._tasks[-1].add_done_callback(lambda _: ended.set())  # It may never start.

    async def wait(self) -> None:
        if not self._engine.thread.is_inherited:
            for ended in self._ends:
                await self._store.waiter.wait(ended)

    async def _work(self, ended: Signal) -> None:
        current_worker.set(ended)
        is_due, failures = True, 0
        try:
            while not self.stopping.is_set:
                try:
                    is_due = (is_due or await self._await_task()) and await self._run_next()
                    failures = 0
                except errors.ClosedError:
                    break
                except Exception as error:
                    if type(error) not in self._reported:
                        self._reported.add(type(error))
                        _log.warning("cannot claim a task of %r: %s", self._queue.name, error)
                    await self._store.waiter.wait(self.stopping, backoff_s(failures))
                    # During an outage, a stop can end a wait, but not a claim.
                    is_due, failures = False, failures + 1
        finally:
            ended.set()
        if self._store.closes_after_workers:
            await self._store.close()

    async def _await_task(self) -> bool:
        engine, name = self._store.engine, self._queue.name
        waiting = _Background(engine, lambda: _await_task(engine, ASYNCIO, name, _ROUND_S))
        self.stopping.listeners.append(waiting.cancel)
        try:
            if not self.stopping.is_set and await waiting.join(self._store.waiter):
                return True
            self._reported.clear()
            return False
        finally:
            self.stopping.listeners.remove(waiting.cancel)
            waiting.cancel()

    async def _run_next(self) -> bool:
        """Returns whether there was a task. It runs the task even if the loop has just stopped."""
        task = await _claim_now(self._store, self._queue, self._duration_ms)
        self._reported.clear()
        if task is not None:
            await self._run(task)
        return task is not None

    async def _keep_claim(self, task: Task[T]) -> None:
        duration_s = self._duration_ms / 1000
        extend = make_settle(task, EXTEND, duration_s).operation
        while True:
            await asyncio.sleep(duration_s / 3)
            try:
                await _write(self._engine, extend, duration_s)
            except (errors.ClaimLostError, errors.ClosedError):
                return
            except errors.KeelError:
                pass  # The error passes, or shows when the task is finished.

    async def _call_function(self, workspace: Workspace, task: Task[T]) -> None:
        """Makes the function's `sys.exit` or cancelled subtask a failure of this task alone."""
        if self._store.waiter.blocks:
            try:
                await self._function(workspace, task)
            except Exception:
                raise
            except BaseException as error:
                raise RuntimeError(f"the function has raised {error!r}") from error
            return
        running = asyncio.ensure_future(self._function(workspace, task))
        try:
            await asyncio.wait([running])
        finally:
            running.cancel()  # This has an effect only if the worker itself is cancelled.
        if running.cancelled():
            raise RuntimeError("the function was cancelled")
        running.result()

    async def _run(self, task: Task[T]) -> None:
        async def run_and_finish(workspace: Workspace) -> None:
            await self._call_function(workspace, task)
            workspace.write(make_settle(task, FINISH))

        keeper = _Background(self._engine, lambda: self._keep_claim(task))
        try:
            await transact(self._store, run_and_finish, self._timeout_s, is_task=True)
        except Exception as error:
            await self._fail(task, error)
        finally:
            keeper.cancel()

    async def _fail(self, task: Task[T], error: Exception) -> None:
        text = f"{type(error).__name__}: {error}"
        action = RELEASE if isinstance(error, errors.NoSpaceError) else FAIL
        try:
            await self._store.write(make_settle(task, action, error=text), None)
            if action == FAIL:
                _log.warning("%r has failed", task, exc_info=error)
            else:
                _log.warning("%r waits for space: %s", task, error)
                await self._store.waiter.wait(self.stopping, 1)
        except errors.KeelError as refusal:
            # The claim has ended or soon will, and then the task is due again.
            _log.warning("%r is left to other workers after %s (%s)", task, text, refusal)


class _Workers:
    def __init__(self, loop: WorkLoop[Any]) -> None:
        self._loop = loop

    def stop(self) -> None:
        """Lets the workers end after their present tasks. It does not wait, so they may call it."""
        self._loop.stopping.set()


class Workers(_Workers):
    """The running workers of `Client.work`. They stay with the parent after a `fork`."""

    def join(self) -> None:
        """Waits until the workers have ended, after a stop or with their client."""
        run_blocking(self._loop.wait())

    def close(self) -> None:
        """Stops the workers, and waits for their present tasks."""
        self.stop()
        run_blocking(self._loop.wait())

    def __enter__(self) -> Workers:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


class AsyncWorkers(_Workers):
    """The running workers of `AsyncClient.work`."""

    async def join(self) -> None:
        """Waits until the workers have ended, after a stop or with their client."""
        await self._loop.wait()

    async def aclose(self) -> None:
        """Stops the workers, and waits for their present tasks."""
        self.stop()
        await self._loop.wait()

    async def __aenter__(self) -> AsyncWorkers:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.aclose()
