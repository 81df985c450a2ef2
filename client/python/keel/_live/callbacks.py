"""Runs the program's functions and other slow work away from the client's thread.

That thread must stay free to renew leases, and to serve the calls that these functions make.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
from typing import Any, Callable, NamedTuple, TypeVar

from .._core import fork
from .._core.waiting import ASYNCIO, Signal
from .._errors import InvalidArgumentError, KeelError
from .job import Job, log

T = TypeVar("T")

_LOOP_CHECK_S = 0.5


class Outcome(NamedTuple):
    result: Any = None
    error: BaseException | None = None


async def try_in_thread(function: Callable[[], object]) -> Outcome:
    outcome, ended = Outcome(), Signal()

    def run() -> None:
        nonlocal outcome
        try:
            outcome = Outcome(function())
        except BaseException as error:
            outcome = Outcome(error=error)
        ended.set()

    fork.run_aside("keel-callback", run)
    await ASYNCIO.wait(ended)
    return outcome


async def run_in_thread(function: Callable[..., T], *arguments: object) -> T:
    outcome = await try_in_thread(lambda: function(*arguments))
    if outcome.error is not None:
        raise outcome.error
    result: T = outcome.result
    return result


class Callback:
    """A function of the program. With an `AsyncClient` it runs in the loop that has passed it."""

    def __init__(self, job: Job, name: str, function: Callable[..., object] | None) -> None:
        self._job, self._name, self._function = job, name, function
        self.is_given = function is not None
        self._is_async = not job.store.waiter.blocks
        if function is not None and not callable(function):
            raise InvalidArgumentError(f"invalid {name} {function!r}: want a function")
        if inspect.iscoroutinefunction(function) and not self._is_async:
            raise InvalidArgumentError(f"{name} is async: use keel.AsyncClient")
        self._loop = asyncio.get_running_loop() if self._is_async else None
        self._engine = job.engine

    async def call(self, *arguments: object) -> Outcome:
        if self._function is None:
            return Outcome()
        if not self._is_async:
            return await try_in_thread(lambda: self._invoke(arguments))
        if self._loop is not None and not self._engine.thread.is_inherited:
            if (outcome := await self._call_in_loop(self._loop, arguments)) is not None:
                return outcome
        # The program's loop is closed, or belongs to the parent process.
        outcome = await try_in_thread(lambda: asyncio.run(self._invoke_async(arguments)))
        return outcome.result or outcome

    async def notify(self, argument: object) -> None:
        """Calls the function, and logs its error."""
        if (error := (await self.call(argument)).error) is not None:
            log.error("%s of %s has failed", self._name, self._job.subject, exc_info=error)

    def _invoke(self, arguments: tuple[object, ...]) -> object:
        assert self._function is not None
        return None if self._job.is_closed else self._function(*arguments)

    async def _invoke_async(self, arguments: tuple[object, ...]) -> Outcome:
        try:
            result = self._invoke(arguments)
            return Outcome(await result if inspect.isawaitable(result) else result)
        except (KeyboardInterrupt, GeneratorExit, asyncio.CancelledError):
            raise
        except BaseException as error:
            return Outcome(error=error)

    async def _call_in_loop(
        self, loop: asyncio.AbstractEventLoop, arguments: tuple[object, ...]
    ) -> Outcome | None:
        """Returns None if the loop has ended before the function could run."""
        ended = Signal()
        task: asyncio.Task[Outcome] | None = None

        def begin() -> None:
            nonlocal task
            task = loop.create_task(self._invoke_async(arguments))
            task.add_done_callback(lambda _: ended.set())

        with contextlib.suppress(RuntimeError):  # The loop is closed.
            loop.call_soon_threadsafe(begin)
        while not ended.is_set and not loop.is_closed():
            await ASYNCIO.wait(ended, _LOOP_CHECK_S)
        if task is None or not task.done():
            return None
        if task.cancelled() or task.exception() is not None:
            # The program is ending, which says nothing about the config.
            raise KeelError(f"{self._name} was interrupted")
        return task.result()
