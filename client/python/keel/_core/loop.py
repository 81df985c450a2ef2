"""The thread of a client, with its event loop."""

from __future__ import annotations

import asyncio
import selectors
import threading
from collections.abc import Awaitable, Coroutine
from typing import Any, Callable

from . import fork, greenlets
from .waiting import Signal


class LoopThread:
    """Runs functions and tasks until `stop`, and then calls `on_stop`. Any thread may post."""

    def __init__(self, on_stop: Callable[[], Awaitable[None]]) -> None:
        self.is_greenlet = greenlets.prepare()
        # A forked child would share an epoll object with its parent, and could change it.
        poll = getattr(selectors, "PollSelector", selectors.SelectSelector)
        selector = greenlets.make_selector() if self.is_greenlet else poll()
        self.loop = asyncio.SelectorEventLoop(selector)
        self.stopped = Signal()
        self._on_stop = on_stop
        self._process = fork.check_process()
        self._tasks: set[asyncio.Task[None]] = set()
        # The garbage collector may close a watch, and so post, in the middle of another post.
        self._lock = threading.RLock()
        self._is_stopping = False
        self._thread = threading.Thread(target=self._run, name="keel-client", daemon=True)
        self._thread.start()
        fork.loops.add(self)

    @property
    def is_inherited(self) -> bool:
        """Whether the thread runs in the process from which this one was forked."""
        return self._process != fork.check_process()

    @property
    def is_current(self) -> bool:
        return threading.get_ident() == self._thread.ident

    def post(self, function: Callable[..., object], *arguments: object) -> bool:
        """Runs the function on the thread. Returns False if it is too late for that."""
        if self.is_inherited:
            return False
        with self._lock:
            if not self._is_stopping:
                self.loop.call_soon_threadsafe(function, *arguments)
            return not self._is_stopping

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = self.loop.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def stop(self) -> None:
        if not self.is_inherited:
            with self._lock:
                self.post(self.loop.stop)
                self._is_stopping = True

    def join(self) -> None:
        self._thread.join()

    def _run(self) -> None:
        if self.is_greenlet:
            greenlets.isolate_event_loop()
        else:
            asyncio.set_event_loop(self.loop)
        try:
            self.loop.run_forever()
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
