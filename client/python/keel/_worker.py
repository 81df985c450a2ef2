"""Claims tasks, and runs the program's function for each.

The functions run on threads of their own, or as tasks in the program's event loop. Claims and their
extensions run on the client's thread, so they go on while a function blocks, and can be cancelled.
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
from ._core.methods import CLAIM
from ._core.waiting import ASYNCIO, Signal, Waiter, backoff_s, run_blocking
from ._keys import check_integer
from ._operations import txn_method
from ._settings import Duration
from ._store import Store
from ._tables import EXTEND, FAIL, FINISH, RELEASE, Queue, Task, make_settle, to_ms
from ._transact import transact
from ._workspace import Workspace

T = TypeVar("T")

_log = logging.getLogger("keel")

_ROUND_S = 10.0
# These errors of a claim end the loop, because another claim would get them too.
_LASTING = (
    errors.NotFoundError,
    errors.InvalidArgumentError,
    errors.PermissionDeniedError,
    errors.UnsupportedError,
)


async def claim(
    engine: Engine, waiter: Waiter, queue: Queue[T], duration_ms: int, wait_s: float
) -> Task[T] | None:
    deadline = time.monotonic() + wait_s
    while True:
        round_s = min(_ROUND_S, max(0, deadline - time.monotonic()))
        request = pb.ClaimRequest(
            queue=queue.name, duration_ms=duration_ms, wait_ms=math.ceil(1000 * round_s)
        )
        timeout_s = round_s + engine.settings.timeout_s
        reply = await engine.call(waiter, CLAIM, request, timeout_s)
        if reply.HasField("task"):
            return Task(queue, reply.task)
        if time.monotonic() >= deadline:
            return None


class _Background(Generic[T]):
    """Runs a coroutine on the client's thread. Any thread may cancel it."""

    def __init__(self, engine: Engine, function: Callable[[], Coroutine[Any, Any, T]]) -> None:
        self.ended = Signal()
        self.result: T | None = None
        self.error: Exception | None = None
        self._engine = engine
        if not engine.post(self._start, function):
            self.ended.set()

    def _start(self, function: Callable[[], Coroutine[Any, Any, T]]) -> None:
        async def run() -> None:
            try:
                self.result = await function()
            except Exception as error:
                self.error = error

        self._task = self._engine.spawn(run())
        self._task.add_done_callback(lambda _: self.ended.set())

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
        self.error: Exception | None = None
        self._store, self._engine = store, store.engine
        self._queue, self._function = queue, function
        self._duration_ms = to_ms(duration, "duration")
        self._timeout_s = store.timeout_s(timeout)
        self._ends = [Signal() for _ in range(check_integer(workers, "workers", 1))]
        self._tasks: list[asyncio.Task[None]] = []  # The event loop keeps only weak references.
        for ended in self._ends:
            if store.waiter.blocks:
                arguments = [self._work(ended)]
                threading.Thread(None, run_blocking, "keel-worker", arguments, daemon=True).start()
            else:
                self._tasks.append(asyncio.get_running_loop().create_task(self._work(ended)))

    async def wait(self) -> None:
        if not self._engine.thread.is_inherited:
            for ended in self._ends:
                await self._store.waiter.wait(ended)

    async def join(self) -> None:
        await self.wait()
        if self.error is not None:
            raise self.error

    async def _work(self, ended: Signal) -> None:
        try:
            while not self.stopping.is_set and (task := await self._next_task()):
                await self._run(task)
        except errors.ClosedError:
            pass
        except Exception as error:
            _log.error("the workers of the queue %r stop: %s", self._queue.name, error)
            self.error = error
        finally:
            self.stopping.set()
            ended.set()

    async def _next_task(self) -> Task[T] | None:
        """Returns None if the loop is stopped or the client is closed."""
        claiming = _Background(self._engine, self._claim)
        self.stopping.listeners.append(claiming.cancel)
        try:
            if self.stopping.is_set:
                claiming.cancel()
            await self._store.waiter.wait(claiming.ended)
        finally:
            self.stopping.listeners.remove(claiming.cancel)
            if not claiming.ended.is_set:
                claiming.cancel()
        if claiming.error is not None:
            raise claiming.error
        return claiming.result

    async def _claim(self) -> Task[T] | None:
        failures = 0
        while True:
            try:
                return await claim(self._engine, ASYNCIO, self._queue, self._duration_ms, math.inf)
            except errors.KeelError as error:
                is_being_built = "no complete index" in str(error)
                if isinstance(error, (errors.ClosedError, *_LASTING)) and not is_being_built:
                    raise
                if not failures:
                    _log.warning("cannot claim a task of %r for now: %s", self._queue.name, error)
                await asyncio.sleep(backoff_s(failures))
                failures += 1

    async def _keep_claim(self, task: Task[T]) -> None:
        duration_s = self._duration_ms / 1000
        request = pb.TxnRequest(success=[make_settle(task, EXTEND, duration_s).operation])
        method = txn_method(writes=True)
        while True:
            await asyncio.sleep(duration_s / 3)
            try:
                await self._engine.call(ASYNCIO, method, request, duration_s)
            except (errors.ClaimLostError, errors.ClosedError):
                return
            except errors.KeelError:
                pass  # The error passes, or shows when the task is finished.

    async def _call_function(self, workspace: Workspace, task: Task[T]) -> None:
        """Makes the function's `sys.exit` or cancelled subtask a failure of this task alone."""
        if self._store.waiter.blocks:
            try:
                await self._function(workspace, task)
            except SystemExit as error:
                raise RuntimeError(f"the function has called exit({error})") from error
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
            workspace.write_table(make_settle(task, FINISH))

        keeper = _Background(self._engine, lambda: self._keep_claim(task))
        try:
            await transact(self._store, run_and_finish, self._timeout_s, is_task=True)
        except Exception as error:
            await self._fail(task, error)
        finally:
            keeper.cancel()

    async def _fail(self, task: Task[T], error: Exception) -> None:
        text = f"{type(error).__name__}: {error}"
        action = RELEASE if "mvcc: database space exceeded" in text else FAIL
        try:
            await self._store.write_table(make_settle(task, action, error=text), None)
            _log.warning("%r has failed", task, exc_info=error)
            if action == RELEASE:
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
        """Waits until the workers have ended, and raises the error that has ended them, if any."""
        run_blocking(self._loop.join())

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
        """Waits until the workers have ended, and raises the error that has ended them, if any."""
        await self._loop.join()

    async def aclose(self) -> None:
        """Stops the workers, and waits for their present tasks."""
        self.stop()
        await self._loop.wait()

    async def __aenter__(self) -> AsyncWorkers:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.aclose()
