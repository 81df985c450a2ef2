"""A load that all libraries put on the same keys at once, and the checks of its histories.

Each client has one thread for each kind of work. No call may fail: the libraries must hide every fault that ends before their
timeout. keel-check judges the registers, the lists, the lock and the watches; the orders must match the replies exactly."""

import collections
import contextlib
import itertools
import json
import random
import subprocess
import threading
import time

from tests.support.adaptive_timeout import wait_for
from tests.system.clients.abilities import step
from tests.system.clients.drivers import REPLY_TIMEOUT_S, for_each

# Longer than any outage, so that no lease may be lost.
LEASE_TTL_S = 30
# Registers and lists move on to new keys, which keeps the values small and the checker fast.
OPERATIONS_PER_KEY = 30


def to_edn(value):
    """A text that begins with a colon is a keyword."""
    if isinstance(value, dict):
        return "{" + ", ".join(f":{name} {to_edn(each)}" for name, each in value.items()) + "}"
    if isinstance(value, (list, tuple)):
        return "[" + " ".join(map(to_edn, value)) + "]"
    if isinstance(value, str) and value.startswith(":"):
        return value
    return "nil" if value is None else json.dumps(value)


class History:
    """Any thread may record. An event is recorded before its call or after its reply, so their order is that of real time."""

    def __init__(self, model):
        self.model = model
        self.events = []

    @contextlib.contextmanager
    def record(self, process, function, value=None, **fields):
        """Yields the event of the reply, which the block may change."""
        event = {"process": process, "f": f":{function}", "value": value, **fields}
        self.events.append({**event, "type": ":invoke"})
        yield event
        self.events.append({**event, "type": ":ok"})

    def judge(self, checker, folder):
        path = folder / f"{self.model}.edn"
        path.write_text("".join(to_edn(event) + "\n" for event in self.events), encoding="utf-8")
        done = subprocess.run([checker, "--model", self.model, "--nil", "absent", path], text=True, capture_output=True, check=False)
        assert done.returncode == 0, f"keel-check accepts {path}: {done.stdout}{done.stderr}"


class Workload:
    def __init__(self, drivers, endpoints, pause_s):
        self.pause_s = pause_s
        self.clients = {driver.name: driver.open(*endpoints) for driver in drivers}
        self.complete = [driver for driver in drivers if driver.is_complete]
        self.histories = {model: History(model) for model in ("register", "append", "lock", "watch")}
        self.numbers = collections.defaultdict(lambda: itertools.count(1))
        self.orders = {}  # the values by their acknowledged numbers
        self.last_put = {}  # the revision of each client's last watched put
        self.errors = []
        self.rounds = {}  # by client and kind of work
        self.longest_s = dict.fromkeys(self.clients, 0.0)
        self.stopped = threading.Event()
        self.first = 1 + max(for_each(drivers, lambda driver: self.clients[driver.name].put(key="start", value="")["revision"]).values())
        self.watches = for_each(self.complete, lambda driver: self.clients[driver.name].create("watch", prefix="events/"))
        self.leases = for_each(self.complete, lambda driver: self.clients[driver.name].create("lease", ttl_s=LEASE_TTL_S))
        self.threads = [threading.Thread(target=self.repeat, args=(driver.name, work), daemon=True) for driver in drivers
                        for work in (self.use_register, self.put_event, *(self.order, self.append, self.lock) * driver.is_complete)]
        for thread in self.threads:
            thread.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()
        for name, client in self.clients.items():
            for each in filter(None, (self.watches.get(name), self.leases.get(name), client)):
                client.driver.send("close", name=each.name)

    def repeat(self, name, work):
        process = f"{name} {work.__name__}"
        choices = random.Random(process)
        self.rounds[process] = 0
        try:
            while not self.stopped.wait(choices.uniform(0, 2 * self.pause_s)):
                began = time.monotonic()
                work(self.clients[name], process, choices)
                if work != self.lock:  # which also waits for the other clients
                    self.longest_s[name] = max(self.longest_s[name], time.monotonic() - began)
                self.rounds[process] += 1
        except Exception as error:  # pylint: disable=broad-except
            self.errors.append(f"{process}: {error}")

    def use_register(self, client, process, choices):
        number = next(self.numbers["register"])
        key = f"registers/{number // OPERATIONS_PER_KEY}"
        if choices.random() < 0.5:
            with self.histories["register"].record(process, "write", str(number), key=key):
                client.put(key=key, value=str(number))
        else:
            with self.histories["register"].record(process, "read", key=key) as reply:
                reply["value"] = client.read(key)

    def put_event(self, client, process, choices):
        key, value = f"events/{choices.randrange(10)}", str(next(self.numbers["event"]))
        with self.histories["watch"].record(process, "put", value, key=key) as reply:
            reply["revision"] = self.last_put[process] = client.put(key=key, value=value)["revision"]

    def order(self, client, process, _):
        value = f"{process} {next(self.numbers['order'])}"
        reply = client.txn(then=[step("add", "last-order", delta=1), step("put", f"orders/{value}", value)])
        number = reply["results"][0]["value"]
        assert self.orders.setdefault(number, value) == value, f"the order with the number {number}"

    def append(self, client, process, choices):
        number = next(self.numbers["append"])
        read, written = (f"lists/{number // OPERATIONS_PER_KEY}/{each}" for each in choices.sample("abcd", 2))
        with self.histories["append"].record(process, "txn", [[":r", read, None], [":append", written, number]]) as reply:
            results = client.transact(steps=[step("get", read), step("append", written, f"{number} ")])["results"]
            reply["value"] = [[":r", read, list(map(int, (results[0].get("value") or "").split()))], [":append", written, number]]

    def lock(self, client, process, _):
        history = self.histories["lock"]
        with history.record(process, "acquire") as reply:
            lock = client.create("lock", lock="lock", ttl_s=LEASE_TTL_S)
            token = reply["revision"] = client.get(key=lock.await_reply()["key"])["kv"]["create_revision"]
        with history.record(process, "guarded", token):
            assert client.txn(if_=[{"held": lock.name}], then=[step("put", "guarded", process)])["succeeded"], "the lock is held"
        with history.record(process, "release"):
            lock.close()

    def raise_errors(self):
        assert not self.errors, "no call fails, but " + "; ".join(self.errors)

    def await_progress(self):
        """Waits until each thread has begun and ended a round, and each watch has seen the puts of these rounds."""
        before = dict(self.rounds)

        def find_stuck():
            self.raise_errors()
            return [process for process, rounds in list(self.rounds.items()) if rounds < before.get(process, 0) + 2]

        try:
            wait_for("all clients go on", lambda: len(self.rounds) == len(self.threads) and not find_stuck(), REPLY_TIMEOUT_S)
        except AssertionError as error:
            raise AssertionError(f"{error}; these are stuck: {find_stuck()}") from error
        return self.await_watches()

    def await_watches(self):
        """Returns a revision that all watches have reached."""
        revision = max(self.last_put.values())
        for watch in self.watches.values():
            wait_for(f"the watch of {watch.driver.name} goes on", lambda: watch.last_revision() >= revision, REPLY_TIMEOUT_S)
        return revision

    def stop(self):
        self.stopped.set()
        for thread in self.threads:
            thread.join()

    def judge(self, checker, folder):
        """Ends the load and checks everything. The histories stay in `folder`."""
        self.stop()
        self.raise_errors()
        last = self.await_watches()
        for name, watch in self.watches.items():
            events = [[event["kv"][each] for each in ("mod_revision", "key", "value")] for event in watch.events()]
            with self.histories["watch"].record(name, "watch", {"from": self.first}) as reply:
                reply["value"] = {"from": self.first, "to": last, "events": events}
            assert self.leases[name].is_alive(), f"the lease of {name} is alive"
        reader = self.clients[self.complete[0].name]
        in_order = sorted(reader.list(prefix="orders/")["kvs"], key=lambda kv: kv["mod_revision"])
        stored = {number: kv["value"] for number, kv in enumerate(in_order, 1)}
        assert sorted(stored.items() ^ self.orders.items()) == [], "orders that are stored and not acknowledged, or the reverse"
        for kv in reader.list(prefix="lists/")["kvs"]:
            with self.histories["append"].record("last", "txn", [[":r", kv["key"], None]]) as reply:
                reply["value"] = [[":r", kv["key"], list(map(int, kv["value"].split()))]]
        for history in self.histories.values():
            history.judge(checker, folder)
