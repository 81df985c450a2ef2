"""The thread of a client, with its event loop. It starts when it gets its first work."""

from __future__ import annotations

import asyncio
import contextlib
import selectors
import threading
from collections.abc import Awaitable, Coroutine, Iterator
from typing import Any, Callable

from . import fork, greenlets
from .waiting import Signal

# The tasks of these loops stand still for ever, and the garbage collector must not end them.
_paused: set[asyncio.AbstractEventLoop] = set()


class LoopThread:
    """Runs functions and tasks until `stop`, and then calls `on_stop`. Any thread may post."""

    loop: asyncio.AbstractEventLoop  # exists once the thread has started

    def __init__(self, on_stop: Callable[[], Awaitable[None]]) -> None:
        self.stopped = Signal()
        self.is_real = False  # whether it runs, and not as a greenlet
        self._on_stop = on_stop
        self._process = fork.check_process()
        self._tasks: set[asyncio.Task[None]] = set()
        # The garbage collector may close a watch, and so post, in the middle of another post.
        self._lock = threading.RLock()
        self._is_stopping = False
        self._thread: threading.Thread | None = None

    @property
    def is_inherited(self) -> bool:
        """Whether it belongs to the process from which this one was forked."""
        return self._process != fork.check_process()

    @property
    def is_current(self) -> bool:
        return self._thread is not None and threading.get_ident() == self._thread.ident

    def post(self, function: Callable[..., object], *arguments: object) -> bool:
        """Runs the function on the thread. Returns False if the thread cannot run."""
        if self.is_inherited:
            return False
        with self._lock:
            if self._is_stopping or (self._thread is None and fork.is_loader()):
                return False
            self._start()
            self.loop.call_soon_threadsafe(function, *arguments)
            return True

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Lets the thread run even in uWSGI's loader, but there only until the end of the block."""
        if not fork.is_loader() or self._thread is not None or self._is_stopping:
            yield
            return
        self._start()
        try:
            yield
        finally:
            self.post(self.loop.stop)
            self.join()
            self._thread, self.is_real = None, False
            self.loop.set_exception_handler(lambda loop, context: None)
            _paused.add(self.loop)

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = self.loop.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def stop(self) -> None:
        with self._lock:
            if self._thread is not None:
                self.post(self.loop.stop)
            self._is_stopping = True

    def stop_if_unused(self) -> bool:
        """Returns True if there is no thread, and makes sure that none starts."""
        with self._lock:
            if self._thread is None:
                self._is_stopping = True
                self.stopped.set()
            return self._thread is None

    def join(self) -> None:
        if self._thread is not None:
            self._thread.join()

    def _start(self) -> None:
        if self._thread is not None:
            return
        is_greenlet = greenlets.prepare()
        if not hasattr(self, "loop"):
            fork.warn_without_threads()
            # A forked child would share an epoll object with its parent, and could change it.
            poll = getattr(selectors, "PollSelector", selectors.SelectSelector)
            selector = greenlets.make_selector() if is_greenlet else poll()
            self.loop = asyncio.SelectorEventLoop(selector)
        self._thread = threading.Thread(target=self._run, name="keel-client", daemon=True)
        self.is_real = not is_greenlet
        try:
            self._thread.start()
        except RuntimeError:  # The system has no further thread.
            self._thread = None
            raise

    def _run(self) -> None:
        if self.is_real:
            asyncio.set_event_loop(self.loop)
        else:
            greenlets.isolate_event_loop()
        self.loop.run_forever()
        if self._is_stopping:
            try:
                self.loop.run_until_complete(self._wind_down())
                self.loop.close()
            finally:
                self.stopped.set()

    async def _wind_down(self) -> None:
        await self._on_stop()
        while tasks := asyncio.all_tasks() - {asyncio.current_task()}:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
