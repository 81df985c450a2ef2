"""Lets the driver's coroutines serve the blocking client and the asyncio client."""

import asyncio
import inspect
import sys
import threading

IS_ASYNC = sys.argv[1:] == ["asyncio"]

objects = {}  # clients, watches and the like, by the names that the suite has chosen
tasks = set()


async def wait(result):
    return await result if inspect.isawaitable(result) else result


async def iterate(items):
    if IS_ASYNC:
        async for item in items:
            yield item
    else:
        for item in items:
            yield item


def run_to_end(coroutine):
    try:
        coroutine.send(None)
    except StopIteration as stop:
        return stop.value


def start(coroutine):
    if IS_ASYNC:
        task = asyncio.ensure_future(coroutine)
        tasks.add(task)
        task.add_done_callback(tasks.discard)
    else:
        threading.Thread(target=run_to_end, args=[coroutine], daemon=True).start()
