"""Moves a running kube-apiserver from etcd to Keel, with TLS, while clients write and watch.

The server reaches its store through a proxy, which stands for a load balancer, and is not restarted. The test builds
the newest etcd, unless `--program etcd=PATH` names one."""

import concurrent.futures
import contextlib
import http.client
import itertools
import json
import shutil
import threading
import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.settings import OPTIONS, TOOLS, program_path
from tests.support.tls_cluster import TlsCluster
from tests.system.conformance import newest
from tests.system.kubernetes import programs
from tests.system.kubernetes.apiserver import ApiServer, Store

OBJECTS = 5000
MAPS = "/api/v1/namespaces/default/configmaps"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/default/leases"
pytestmark = pytest.mark.xdist_group("kubernetes")


def config_map(name):
    return {"metadata": {"name": name}, "data": {"text": name * (1000 // len(name))}}


class Clients:
    """A writer, a controller that renews its lease with the version that it holds, and a watcher."""

    def __init__(self, server, version):
        self.server = server
        self.is_ended = threading.Event()
        self.created = []  # (name, time)
        self.renewals = []  # times
        self.events = []
        self.watch = server.open("GET", f"{MAPS}?watch=1&resourceVersion={version}&timeoutSeconds=1800", timeout_s=1800)
        threading.Thread(target=self.read_events, daemon=True).start()
        pool = concurrent.futures.ThreadPoolExecutor()
        self.tasks = [pool.submit(self.create), pool.submit(self.renew)]
        pool.shutdown(wait=False)

    def read_events(self):
        """Runs until the server is killed."""
        with self.watch, contextlib.suppress(OSError, http.client.HTTPException):
            self.events.extend(map(json.loads, self.watch))

    def create(self):
        while not self.is_ended.wait(0.02):
            name = f"late-{len(self.created)}"
            # 409 means that an earlier try has succeeded.
            if self.server.request("POST", MAPS, config_map(name))[0] in (201, 409):
                self.created.append((name, time.monotonic()))

    def renew(self):
        lease = self.server.call("POST", LEASES, {"metadata": {"name": "controller"}, "spec": {"holderIdentity": "one"}})
        while not self.is_ended.wait(0.1):
            lease["spec"]["leaseDurationSeconds"] = 15 + len(self.renewals)
            status, text = self.server.request("PUT", f"{LEASES}/controller", lease)
            assert status != 409, f"the controller has lost its lease: {text}"
            if status == 200:
                lease = json.loads(text)
                self.renewals.append(time.monotonic())

    def wait_for_progress(self):
        created, renewals = len(self.created) + 20, len(self.renewals) + 5
        wait_for("more writes", lambda: any(task.done() for task in self.tasks)
                 or (len(self.created) > created and len(self.renewals) > renewals), 120)

    def end(self):
        self.is_ended.set()
        for task in self.tasks:
            task.result()


def migrate(etcd, keel):
    return json.loads(programs.run(
        program_path("keelctl"), "migrate", "--switch", "--write-out=json", *keel.client_flags,
        f"--from={','.join(member.client_url for member in etcd.members)}", f"--work-dir={keel.directory}/work",
        f"--to={','.join(member.client_url for member in keel.members)}"))


def test_an_api_server_goes_on_with_every_object_and_event(keeld, start_proxy, tmp_path):
    program = program_path("etcd") if "etcd" in OPTIONS.programs else newest.etcd(newest.Go(TOOLS), TOOLS)[0]
    with TlsCluster(program, starts=False) as etcd, TlsCluster(keeld, starts=False) as keel:
        for member in (*etcd.members, *keel.members):
            member.runner = ["setpriv", "--pdeathsig=KILL"]
        etcd.start()
        shutil.copytree(etcd.authority.directory, keel.authority.directory, dirs_exist_ok=True)
        keel.tls = etcd.tls
        keel.start()
        proxy = start_proxy(etcd)
        store = Store.of(etcd)
        store.urls = [f"https://127.0.0.1:{proxy.port}"]
        with ApiServer(store, tmp_path) as server, concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda number: server.call("POST", MAPS, config_map(f"early-{number}")), range(OBJECTS)))
            before = server.call("GET", MAPS)
            clients = Clients(server, before["metadata"]["resourceVersion"])
            try:
                clients.wait_for_progress()
                report = migrate(etcd, keel)
                proxy.switch_to(keel)
                for member in etcd.members:
                    member.kill()
                clients.wait_for_progress()
            finally:
                clients.end()
            names = [name for name, _ in clients.created]
            wait_for("the watch has all events", lambda: len(clients.events) >= len(names), 120)
            assert ([(event["type"], event["object"]["metadata"].get("name")) for event in clients.events][:len(names)]
                    == [("ADDED", name) for name in names])
            # A new server has no cache, so it reads everything from Keel.
            server.kill()
            server.start()
            after = {item["metadata"]["name"]: item for item in server.call("GET", MAPS)["items"]}
            for item in before["items"]:
                assert after.get(item["metadata"]["name"]) == item
            assert set(names) - set(after) == set()
    longest_s = max(later - earlier for (_, earlier), (_, later) in itertools.pairwise(clients.created))
    print(f"{len(after)} objects, {len(names)} events; longest time between two writes: {longest_s:.2f} s; {report}")
