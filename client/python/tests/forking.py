"""Forks while threads write and watch, and while a lock is held. test_client.py runs this."""

import faulthandler
import os
import sys
import threading
import warnings

import keel

CHILDREN = int(sys.argv[1]) if sys.argv[1:] else 5

warnings.filterwarnings("ignore", "This process .* is multi-threaded", DeprecationWarning)
client = keel.Client(timeout=120)
lock = client.lock("lock", ttl=3600)
watch = client.watch("parent", int)
is_done = threading.Event()
sums = []


def write():
    while not is_done.is_set():
        sums.append(client.add("parent"))


def run_child():
    faulthandler.dump_traceback_later(120, exit=True)
    with client.watch("children") as own:
        client.add("children")
        next(own)
    assert not lock.alive
    lock.release()
    try:
        next(watch)
    except keel.ClosedError:
        sys.exit(
            0
        )  # A normal exit runs all finalizers, which must leave the parent's things alone.
    sys.exit("the parent's watch works in the child")


threads = [threading.Thread(target=write, daemon=True) for _ in range(2)]
for thread in threads:
    thread.start()
for _ in range(CHILDREN):
    client.get("parent")
    pid = os.fork()
    if pid == 0:
        run_child()
    assert os.waitpid(pid, 0)[1] == 0
assert all(thread.is_alive() for thread in threads)
is_done.set()
for thread in threads:
    thread.join()

expected = list(range(1, len(sums) + 1))
assert sorted(sums) == expected
assert [next(watch).value for _ in expected] == expected
assert client.get("children", int) == CHILDREN
assert lock.alive and client.txn(when=[lock.held()])
