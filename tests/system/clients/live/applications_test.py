"""Runs a Spring Boot application, a Flask application and a Go service together (../README.md)."""

import contextlib
import json
import subprocess
import threading
import time
import urllib.request

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CALL_TIMEOUT_S, LOG_LINES, STEADY_LEADER
from tests.support.ports import free_ports
from tests.support.settings import program_path
from tests.system.clients.direct import Gateway
from tests.system.clients.drivers import (
    ENVIRONMENT,
    run_all,
)
from tests.system.clients.live.handles import await_equal
from tests.system.clients.live.layout import HOLD_S, Prefix

# The service of each language's application.
SERVICES = {"java": "spring", "python": "flask", "go": "go"}
START_TIMEOUT_S = 180


class Application:
    def __init__(self, language, cluster):
        self.language = language
        self.service = SERVICES[language.name]
        port, = free_ports(1)
        self.address = f"127.0.0.1:{port}"
        self.log_path = cluster.directory / f"{self.service}.log"
        self.environment = {**ENVIRONMENT, "KEELCTL_ENDPOINTS": ",".join(member.endpoint for member in cluster.members), "PORT": str(port),
                            "KEEL_INSTANCE": f"{self.service}-1", "KEEL_CACHE_DIRECTORY": str(cluster.directory / f"{self.service}-cache")}
        self.process = None

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        if self.process:
            self.kill()
            if failure:
                lines = self.log_path.read_text(encoding="utf-8", errors="replace").splitlines()
                print(f"---- the end of {self.service}'s log", *lines[-LOG_LINES:], sep="\n")

    def start(self):
        def serves():
            assert self.process.poll() is None, f"{self.service} is running"
            return self.get("/config")

        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(self.language.command("app"), env=self.environment, stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log)
        wait_for(f"{self.service} serves", serves, START_TIMEOUT_S)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def get(self, path):
        with urllib.request.urlopen(f"http://{self.address}{path}", timeout=CALL_TIMEOUT_S) as reply:
            return json.load(reply)

    def call(self, other):
        """Returns the config of another application, which this one asks for it."""
        reply = self.get(f"/call/{other.service}")
        return reply["service"], reply["greeting"], reply["limit"]


class Traffic:
    """Has each application list and call the others all the time. No list may be wrong, and no call may fail."""

    def __init__(self, applications):
        self.pairs = [(caller, callee) for caller in applications for callee in applications if caller is not callee]
        self.calls = 0
        self._failures = []
        self._restarting = None
        self._lock = threading.Lock()  # held during a call, so that a restart breaks none
        self._ends = threading.Event()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, failure, *_):
        self._ends.set()
        self._thread.join()
        if not failure:
            assert self._failures[:5] == [], "the failures of the traffic"

    def _run(self):
        while not self._ends.wait(0.25):
            for caller, callee in self.pairs:
                try:
                    with self._lock:
                        self._call(caller, callee)
                except Exception as error:  # pylint: disable=broad-except
                    self._failures.append(f"{time.strftime('%T')} {caller.service} calls {callee.service}: {error}")

    def _call(self, caller, callee):
        if caller is not self._restarting:
            assert caller.get(f"/instances/{callee.service}") == [callee.address], "the list"
            if callee is not self._restarting:
                assert caller.call(callee)[0] == callee.service
                self.calls += 1

    def restart(self, application):
        with self._lock:
            self._restarting = application
        application.kill()
        application.start()
        self._restarting = None

    def await_config(self, greetings, limit):
        for caller, callee in self.pairs:
            await_equal(lambda: caller.call(callee), (callee.service, greetings.get(callee.service, "hello"), limit),
                        f"{caller.service} calls {callee.service}")


@pytest.mark.languages(*SERVICES)
@pytest.mark.cluster(extra=[STEADY_LEADER])
@pytest.mark.parametrize("outage_s", [pytest.param(15, marks=pytest.mark.slow), pytest.param(120, marks=pytest.mark.soak)])
def test_three_applications_serve_through_an_outage(cluster, library, outage_s):
    def rollout(*arguments):
        done = cluster.run_client(program_path("keelctl"), "rollout", *arguments, "--prefix=shop/", "--command-timeout=60s",
                                  timeout_s=120)
        assert done.returncode == 0, done.stdout + done.stderr

    def await_reports():
        await_equal(lambda: sorted(report["instance"] for report in keys.reports().values()),
                    sorted(f"{service}-1" for service in SERVICES.values()), "the reports")

    languages = [library(name, "build-app") for name in SERVICES]
    keys = Prefix(Gateway(cluster.members[0].endpoint), "shop/")
    keys.apply({"greeting": "hello", "limit": "1"})
    with contextlib.ExitStack() as stack:
        applications = [stack.enter_context(Application(language, cluster)) for language in languages]
        run_all({each.service: each.start for each in applications})
        traffic = Traffic(applications)
        traffic.await_config({}, 1)
        stack.enter_context(traffic)
        keys.apply({"greeting": "hello", "limit": "2"})
        traffic.await_config({}, 2)
        await_reports()
        candidate = cluster.directory / "candidate.json"
        candidate.write_text('{"greeting": "hi", "limit": 2}', encoding="utf-8")
        rollout("start", "-f", candidate, "--label=instance=spring-1")
        traffic.await_config({"spring": "hi"}, 2)

        for member in cluster.members:
            member.kill()
        began, calls = time.monotonic(), traffic.calls
        for application in applications:
            traffic.restart(application)
            assert application.get("/config").get("from_cache", True), f"{application.service} says that it uses its cache"
            traffic.await_config({"spring": "hi"}, 2)
        time.sleep(max(began + outage_s - time.monotonic(), 0))
        print(f"applications: {traffic.calls - calls} calls in an outage of {time.monotonic() - began:.0f} s", flush=True)

        cluster.start()
        returned = time.monotonic()
        for application in applications:
            wait_for(f"{application.service} has left its cache", lambda: not application.get("/config").get("from_cache"))
        await_reports()  # those of the killed processes have expired, and so have the leases of their registrations
        rollout("promote")
        traffic.await_config(dict.fromkeys(SERVICES.values(), "hi"), 2)
        # Only now would a resolver drop an instance that has not registered again.
        time.sleep(max(returned + HOLD_S + 5 - time.monotonic(), 0))
        assert sorted(keys.gateway.list("services/")) == sorted(f"services/{each.service}/{each.address}".encode() for each in applications)
