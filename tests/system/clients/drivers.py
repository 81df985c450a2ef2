"""Builds and starts the drivers, and speaks their protocol (README.md)."""

import collections
import concurrent.futures
import contextlib
import functools
import itertools
import json
import os
import re
import shutil
import subprocess
import threading
import traceback

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.settings import BUILD, ROOT, program_path
from tests.system.clients.direct import Gateway
from tests.system.clients.planted import plant
from tests.system.conformance import newest

# The drivers of each language: their names, with the arguments of the task `driver`.
VARIANTS = {"cpp": {"cpp": []},
            "python": {"python": [], "python-asyncio": ["asyncio"]},
            "go": {"go": [], "go-clientv3": ["clientv3"]},
            "java": {"java": []}}
# The drivers whose libraries merge concurrent calls.
MERGING = ("cpp", "go", "java")
# Longer than the libraries' default timeout, so that a scenario shows their error.
REPLY_TIMEOUT_S = 90
ENVIRONMENT = {name: value for name, value in os.environ.items()
               if not name.startswith(("ETCDCTL_", "KEELCTL_", "KEEL_INSTANCE", "KEEL_LABELS", "KEEL_CACHE_DIRECTORY", "PYTEST_"))}
NUMBERS = itertools.count(1)


class CallError(Exception):
    """An error that a library has returned."""

    def __init__(self, request, reply):
        super().__init__(f"{request['op']} failed with {reply['error']}: {reply.get('message')}")
        self.kind = reply["error"]
        self.message = reply.get("message", "")
        self.details = {name: reply[name] for name in ("reason", "key", "index") if reply.get(name)}


def in_language(name, *more, slow=False):
    """Returns the parameters of a test that runs only if --languages has this name."""
    return pytest.param(name, *more, marks=[pytest.mark.languages(name), *[pytest.mark.slow] * slow])


@functools.cache
def ensure_go():
    """Debian 12 has Go 1.19, and the library needs 1.23. So an older Go fetches a current one for the tasks."""
    version = subprocess.run(["go", "env", "GOVERSION"], text=True, capture_output=True, check=True).stdout
    if int(re.search(r"go1\.(\d+)", version)[1]) < 23:
        ENVIRONMENT["PATH"] = os.path.dirname(newest.Go(ROOT / "build/newest").program) + os.pathsep + ENVIRONMENT["PATH"]


class Language:
    """The library of one language, in the source tree or, with a planted bug, in a copy."""

    def __init__(self, name, bug=None):
        self.name = name
        self.bug = bug
        self.folder = BUILD / "clients" / "-".join(filter(None, (name, bug)))
        self.root = self.folder / "source" if bug else ROOT

    def command(self, task, *arguments):
        return ["bash", self.root / f"tests/system/clients/{self.name}/tasks.sh", task, self.folder / "out", *arguments]

    def run(self, task, *arguments, **variables):
        """Returns the standard output of a task, which must succeed."""
        (self.folder / "out").mkdir(parents=True, exist_ok=True)
        environment = {**ENVIRONMENT, "KEEL_BIN": os.path.dirname(program_path("keeld")), **variables}
        done = subprocess.run(self.command(task, *arguments), env=environment,
                              stdin=subprocess.DEVNULL, text=True, capture_output=True, check=False)
        if done.returncode != 0:
            print(done.stdout, done.stderr)
            raise AssertionError(f"the task {task} of {self.name} has failed: {(done.stdout + done.stderr)[-300:]}")
        return done.stdout

    def build(self):
        if self.name == "cpp":  # CMake builds its drivers
            return self
        if self.name == "go":
            ensure_go()
        if self.bug:
            shutil.rmtree(self.root, ignore_errors=True)
            for folder in ("api", f"client/{self.name}", f"tests/system/clients/{self.name}"):
                shutil.copytree(ROOT / folder, self.root / folder, ignore=shutil.ignore_patterns("target", "__pycache__"))
            path, text = plant(self.name, self.bug)
            (self.root / path).write_text(text, encoding="utf-8")
        self.run("build")
        return self

    def start(self, variant=None, **variables):
        variant = variant or self.name
        command = self.command("driver", *VARIANTS[self.name][variant])
        if self.name == "cpp":
            command = [program_path("_".join(filter(None, ("client_driver", self.bug))))]
        return Driver(self, variant, command, {**ENVIRONMENT, **variables})


class Driver:
    """A running driver. Any thread may send requests."""

    def __init__(self, language, name, command, environment):
        self.language = language
        self.name = name
        self.is_complete = name != "go-clientv3"  # whether it has all abilities
        self.accepts_etcd = name in ("cpp", "go-clientv3")  # keelctl and the chaos tool use libkeel with etcd
        self.streams = collections.defaultdict(list)
        self._waiting = {}
        self._lock = threading.Lock()
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8", env=environment)
        threading.Thread(target=self._read, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with contextlib.suppress(OSError):
            self.process.stdin.close()
        if wait_for_end(self.process, 5) is None:
            self.process.kill()
            self.process.wait()

    def _read(self):
        try:
            for line in self.process.stdout:
                message = json.loads(line)
                if "stream" in message:
                    self.streams[message["stream"]].append(message)
                    continue
                request, future = self._waiting.pop(message.pop("id"))
                if message.get("error"):
                    future.set_exception(CallError(request, message))
                else:
                    future.set_result(message)
        finally:
            self.process.stdout.close()
            with self._lock:
                waiting, self._waiting = self._waiting, None
            for _, future in waiting.values():
                future.set_exception(EOFError(f"the driver {self.name} has ended, or has broken the protocol"))

    def send(self, op, **fields):
        """Returns the future of the reply."""
        request = {"id": next(NUMBERS), "op": op, **{name.rstrip("_"): value for name, value in fields.items()}}
        future = concurrent.futures.Future()
        with self._lock:
            if self._waiting is None:
                raise EOFError(f"the driver {self.name} has ended with the exit code {self.process.poll()}")
            self._waiting[request["id"]] = request, future
            print(json.dumps(request), file=self.process.stdin, flush=True)
        return future

    def call(self, op, **fields):
        return await_reply(self.send(op, **fields), op)

    def connect(self, *endpoints, **options):
        """Opens a client that has had its first answer, so that it takes every later outage for temporary."""
        client = self.open(*endpoints, **options)
        client.read("app/")
        return client

    def open(self, *endpoints, name=None, **options):
        name = name or new_name()
        self.call("open", name=name, **({"endpoints": endpoints} if endpoints else {}), **options)
        return Client(self, name)


class Client:
    """A client in a driver. `client.put(key=..., value=...)` sends a request and returns its reply; the fields `if` and
    `else` are written `if_` and `else_`."""

    def __init__(self, driver, name):
        self.driver = driver
        self.name = name

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.driver.call("close", name=self.name)

    def __getattr__(self, op):
        return lambda **fields: await_reply(self.send(op, **fields), op)

    def send(self, op, **fields):
        return self.driver.send(op, client=self.name, **fields)

    def read(self, key):
        """Returns the value of a key, or None."""
        kv = self.get(key=key).get("kv")
        return kv and kv["value"]

    def create(self, op, **fields):
        """Begins a watch, a lease, a lock, a campaign or an observation, and waits for its reply."""
        handle = self.begin(op, **fields)
        handle.await_reply()
        return handle

    def begin(self, op, name=None, **fields):
        name = name or new_name()
        return Handle(self.driver, name, self.send(op, name=name, **fields))


class Handle:
    """A watch, lease, lock, campaign or observation in a driver."""

    def __init__(self, driver, name, future):
        self.driver = driver
        self.name = name
        self.future = future
        self.messages = driver.streams[name]

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        if failure:
            self.driver.send("close", name=self.name)
        else:
            self.close()

    def await_reply(self):
        return await_reply(self.future, self.name)

    def close(self):
        self.driver.call("close", name=self.name)

    def is_alive(self):
        return self.driver.call("alive", name=self.name)["alive"]

    def events(self):
        """Returns the events so far, and raises the error that has ended the watch."""
        messages = list(self.messages)
        if messages and "error" in messages[-1]:
            raise CallError({"op": "watch"}, messages[-1])
        return [event for message in messages for event in message["events"]]

    def last_revision(self):
        messages = self.messages[-1:]
        events = messages and messages[0].get("events") or self.events()
        return events[-1]["kv"]["mod_revision"] if events else 0

    def await_revision(self, revision):
        """Waits for an event of this revision or a later one, and returns all events."""
        wait_for(f"the watch of {self.driver.name} reaches revision {revision}",
                 lambda: self.last_revision() >= revision, REPLY_TIMEOUT_S)
        return self.events()


def new_name():
    return f"h{next(NUMBERS)}"


def await_reply(future, what="a request"):
    wait_for(f"the reply to {what}", lambda: concurrent.futures.wait([future], 1).done, REPLY_TIMEOUT_S, pause_s=0)
    return future.result()


@contextlib.contextmanager
def fails(*kinds, saying="", **details):
    """The block must raise a library's error of one of these kinds, with these details, and with this text in its message, in any case."""
    try:
        yield
    except CallError as error:
        if error.kind not in kinds or saying.lower() not in error.message.lower():
            raise AssertionError(f"want {' or '.join(kinds)} with {saying!r} in its message, but {error}") from error
        if not details.items() <= error.details.items():
            raise AssertionError(f"want the details {details}, but {error} has {error.details}") from error
    else:
        raise AssertionError(f"want the error {' or '.join(kinds)}, but there was none")


def run_all(tasks, at_once=16):
    """Runs the functions of a dictionary side by side. If any fail, raises one error with their names and reasons."""
    with concurrent.futures.ThreadPoolExecutor(at_once) as pool:
        futures = {name: pool.submit(task) for name, task in tasks.items()}
    errors = {name: future.exception() for name, future in futures.items() if future.exception()}
    for name, error in errors.items():
        frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename.startswith(str(ROOT))
                  and frame.filename != __file__]
        print(f"---- {name}: {error}\n" + "".join(traceback.format_list(frames)), flush=True)
    if errors:
        raise AssertionError("; ".join(f"{name}: {error}" for name, error in errors.items()))
    return {name: future.result() for name, future in futures.items()}


def for_each(drivers, function):
    """Calls `function(driver)` for all drivers side by side, and returns the results by their names."""
    return run_all({driver.name: lambda driver=driver: function(driver) for driver in drivers})


@contextlib.contextmanager
def open_clients(cluster, drivers, **options):
    """Yields a client for each driver, which has written once, and so has its connection and its session."""
    with contextlib.ExitStack() as stack:
        clients = {driver: stack.enter_context(driver.open(cluster.endpoint, **options)) for driver in drivers}
        for_each(drivers, lambda driver: clients[driver].put(key="warm", value=""))
        yield clients


def run_scenario(scenario, cluster, drivers):
    """Calls a scenario for each driver, with a new client, a prefix of its own and the gateway of the first member."""
    gateway = Gateway(cluster.members[0].endpoint)

    def run(driver):
        with driver.connect(gateway.endpoint) as client:
            scenario(client, f"{driver.name}/{scenario.__name__}/", gateway)

    for_each(drivers, run)
