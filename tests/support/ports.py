"""Reserves loopback ports for test servers."""

import fcntl
import os
import pathlib
import socket
import tempfile
import threading

# The kernel takes ports for outgoing connections from a higher range, so it does not use these
# before a server does.
FIRST, END = 10_000, 22_000
OF_ONE_BLOCK = 100
# A process that runs hundreds of tests gives its oldest block back, or the ports would run out.
BLOCKS_MAX = 6

_HELD = []  # locks on the port blocks of this process; the kernel releases them when it ends
_LOCK = threading.Lock()  # some tests start clusters in several threads
_next = _end = 0


def free_ports(count):
    """Returns `count` consecutive free ports. Each block of ports belongs to one process at a time, until that
    has taken BLOCKS_MAX further blocks. So tests that run side by side do not take each other's ports, even while a
    server is down."""
    global _next
    if count > OF_ONE_BLOCK:
        raise ValueError(f"cannot reserve {count} consecutive ports: the maximum is {OF_ONE_BLOCK}")
    with _LOCK:
        while True:
            if _next + count > _end:
                _take_block()
            row = list(range(_next, _next + count))
            _next += count
            if all(_is_free(port) for port in row):
                return row


def _take_block():
    global _next, _end
    directory = pathlib.Path(tempfile.gettempdir()) / f"keel-test-ports.{os.getuid()}"
    directory.mkdir(exist_ok=True)
    held = {lock.name for lock in _HELD}
    blocks = range(FIRST, END, OF_ONE_BLOCK)
    # start at a different block than the last process, whose connections may still be closing
    begin = ((_end - FIRST) // OF_ONE_BLOCK if _HELD else os.getpid()) % len(blocks)
    for first in (*blocks[begin:], *blocks[:begin]):
        path = str(directory / str(first))
        if path in held:
            continue
        lock = open(path, "w", encoding="ascii")  # pylint: disable=consider-using-with
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            lock.close()
            continue
        _HELD.append(lock)
        if len(_HELD) > BLOCKS_MAX:
            _HELD.pop(0).close()
        _next, _end = first, first + OF_ONE_BLOCK
        return
    raise OSError(f"other tests use all ports between {FIRST} and {END}: stop them, or see their locks in {directory}")


def _is_free(port):
    with socket.socket() as one:
        try:
            one.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
