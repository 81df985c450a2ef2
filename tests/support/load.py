"""Runs writers and readers during a fault and checks their results.

Each writer puts its own keys, one after the other, and remembers which were acknowledged. Each
reader reads acknowledged keys and must find them. The load records every error that a program
would see (calls.py) with its time. At the end every member must have all acknowledged keys."""

import random
import threading
import time

import grpc

from tests.support.adaptive_timeout import AdaptiveTimeout, wait_for
from tests.support.calls import Client, describe
from tests.support.repeating import repeating

VALUE = "v" * 100
JOIN_S = 60


def time_next_write(client, key, value, attempt_s, limit_s):
    """Repeats a put until it succeeds, and returns the seconds that this took. The time in which the machine stands
    still does not count towards `limit_s`."""
    began = time.monotonic()
    with repeating(lambda: client.tries(key, value, attempt_s), 0.002) as results:
        wait_for("a write succeeds", lambda: any(results), limit_s, pause_s=0.002)
        return time.monotonic() - began


class Load:
    """`with Load(members) as load:` runs the clients until the end of the block. Afterwards call
    summary() and the demand methods."""

    def __init__(self, members, writers=4, readers=2, prefix="load/", timeout_s=30.0, pause_s=0.0, credentials=None):
        self.members = list(members)
        self.credentials = credentials
        self.prefix = prefix
        self.timeout_s = timeout_s
        self.pause_s = pause_s
        self.acknowledged = [[] for _ in range(writers)]
        self.reads = [0] * readers
        self.errors = []  # pairs of the seconds since the start and the error
        self.lost = []  # acknowledged keys that a read did not find
        # For each acknowledged put: when it was sent, in seconds since the start, and how long it took.
        self.puts = []
        self.ends = threading.Event()
        self.began = time.monotonic()
        self.threads = [threading.Thread(target=self._write, args=(i,), daemon=True) for i in range(writers)]
        self.threads += [threading.Thread(target=self._read, args=(i,), daemon=True) for i in range(readers)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, kind, error, trace):
        self.ends.set()
        for thread in self.threads:
            thread.join(JOIN_S)
            if thread.is_alive():
                raise AssertionError("a client did not stop: its call continued after its deadline")

    def _note(self, what):
        self.errors.append((time.monotonic() - self.began, what))

    def _write(self, writer):
        with Client(self.members, self.timeout_s, credentials=self.credentials) as client:
            number = 0
            while not self.ends.is_set():
                key = f"{self.prefix}{writer}/{number:07}"
                number += 1
                began = time.monotonic()
                try:
                    client.put(key, VALUE)
                    self.acknowledged[writer].append(key)
                    self.puts.append((began - self.began, time.monotonic() - began))
                except grpc.RpcError as error:
                    self._note(f"put: {describe(error)}")
                time.sleep(self.pause_s)

    def _read(self, reader):
        choose = random.Random(reader)
        with Client(self.members, self.timeout_s, credentials=self.credentials) as client:
            while not self.ends.is_set():
                written = choose.choice(self.acknowledged)
                if not written:
                    time.sleep(0.01)
                    continue
                # Mostly read the newest keys, because a member that is behind does not have them.
                key = written[-1] if choose.random() < 0.7 else choose.choice(written)
                try:
                    if client.get(key) != VALUE:
                        self.lost.append(key)
                    self.reads[reader] += 1
                except grpc.RpcError as error:
                    self._note(f"get: {describe(error)}")
                time.sleep(self.pause_s)

    def writes(self):
        return sum(len(keys) for keys in self.acknowledged)

    def wait_writes(self, more, timeout_s=30):
        """Waits until this many more writes are acknowledged."""
        target, timeout = self.writes() + more, AdaptiveTimeout(timeout_s)
        while self.writes() < target:
            if timeout.is_over():
                raise AssertionError(f"no {more} writes within {timeout_s} s; errors: {self.errors[-3:]}")
            time.sleep(0.01)

    def summary(self):
        slowest_s = max((took for _, took in self.puts), default=0)
        return (f"{self.writes()} puts, {sum(self.reads)} gets, {len(self.errors)} errors, "
                f"the slowest put took {1000 * slowest_s:.0f} ms")

    def demand_nothing_lost(self, members=None):
        """Checks that every member has all acknowledged keys and that no read missed one."""
        if self.lost:
            raise AssertionError(f"reads did not find acknowledged keys: {self.lost[:5]} of {len(self.lost)}")
        for member in members or self.members:
            with Client([member], credentials=self.credentials) as client:
                found = client.keys(self.prefix)
            for keys in self.acknowledged:
                missing = [key for key in keys if key not in found]
                if missing:
                    raise AssertionError(f"{member.name} lost {len(missing)} writes, of them {missing[:5]}")

    def demand_no_errors(self):
        if self.errors:
            listed = "\n".join(f"  after {at:.2f} s: {what}" for at, what in self.errors[:10])
            raise AssertionError(f"{len(self.errors)} errors reached a client:\n{listed}")
