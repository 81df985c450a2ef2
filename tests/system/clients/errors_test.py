"""Provokes every kind of error of api/keel/errors.proto through every library, and checks that no library decides by words."""

import collections
import contextlib
import json
import re

import pytest
from grpc import StatusCode

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CHEAP_PASSWORDS, STEADY_LEADER, Cluster
from tests.support.ports import free_ports
from tests.support.settings import ROOT, program_path
from tests.support.tls_cluster import Authority, TlsCluster
from tests.system.clients.abilities import step
from tests.system.clients.balancer import BalancedCluster, Balancer, Refusal
from tests.system.clients.direct import FENCE_NONE, FENCE_READS_AND_WRITES, FENCE_WRITES, Gateway, key_range
from tests.system.clients.drivers import REPLY_TIMEOUT_S, CallError, fails, for_each, new_name, open_clients
from tests.system.clients.live.permissions_test import add_user
from tests.system.clients.restore_test import keelctl
from tests.system.clients.workers_test import Shop, awaiting_refusal

PROTO = (ROOT / "api/keel/errors.proto").read_text(encoding="utf-8")
KINDS = [name.lower() for name in re.findall(r"^ +(\w+) = \d+;", re.search(r"enum Kind \{(.*?)\}", PROTO, re.DOTALL)[1], re.MULTILINE)]
# No test waits this long, so a library that retries a lasting error fails the test.
TIMEOUT_MS = 600_000
# Messages quote keys, so these words would mislead a library that searches them.
WORDS = "etcdserver: no leader, mvcc: database space exceeded, lease not found, permission denied, unique index, TTL"


class SteeredCluster(BalancedCluster):
    """One member, which clients reach only through its balancer."""

    def __init__(self, program):
        super().__init__(program, nodes=1, extra=[STEADY_LEADER])

    def start(self):
        super().start()
        (self.balancer,) = self.balancers.values()
        self.endpoint, self.gateway = self.balancer.endpoint, Gateway(self.members[0].endpoint)


pytestmark = pytest.mark.cluster(make=SteeredCluster, shared=True)


@contextlib.contextmanager
def setting(cluster, name, value):
    keelctl(cluster, "settings", "set", name, value)
    try:
        yield
    finally:
        keelctl(cluster, "settings", "reset", name)


@contextlib.contextmanager
def refusing_writes(cluster, refusal, times):
    """The member executes each write, and the balancer replaces so many of its replies. Yields the attempts of each write."""
    def choose_refusal(metadata):
        if "keel-sequence" not in metadata:
            return None
        attempts[write := (metadata["keel-session"], metadata["keel-sequence"])] += 1
        return refusal if attempts[write] <= times else None

    attempts = collections.Counter()
    cluster.balancer.choose_refusal = choose_refusal
    try:
        yield attempts
    finally:
        cluster.balancer.choose_refusal = lambda metadata: None


@contextlib.contextmanager
def full_store(program):
    """Yields a cluster, and a function that fills it up to its quota."""
    def fill():
        with contextlib.suppress(OSError):
            gateway.put(f"ballast/{new_name()}", "b" * 500_000)
        return gateway.post("maintenance/alarm").get("alarms")

    with Cluster(program, nodes=1, extra=[STEADY_LEADER, "--quota-backend-bytes=2000000"]) as cluster:
        gateway = Gateway(cluster.members[0].endpoint)
        yield cluster, lambda: wait_for("the store is full", fill)


class Provocations:
    """Has a method for each kind. The errors that quote a key get one with the WORDS of other errors."""

    def __init__(self, cluster, drivers):
        self.cluster, self.drivers, self.gateway = cluster, drivers, cluster.gateway

    def run(self, function, endpoint=None, **options):
        """Calls the function for each driver, with a new client and a new key."""
        def run(driver):
            with driver.open(endpoint or self.cluster.endpoint, **{"timeout_ms": TIMEOUT_MS, **options}) as client:
                function(client, f"app/{new_name()} {WORDS}")
        for_each(self.drivers, run)

    def check(self, kind, op, fields, details=None, **options):
        def call(client, _):
            with fails(kind, **details or {}):
                getattr(client, op)(**fields)
        self.run(call, **options)

    def create_table(self, **definition):
        self.gateway.post("keel/tables/create", name=(name := new_name()), **definition)
        return name

    def other(self):
        self.check("other", "transact", {"steps": [step("fail")]})

    def unavailable(self):
        self.check("unavailable", "put", {"key": "k", "value": "v"}, endpoint=f"127.0.0.1:{free_ports(1)[0]}")

    def invalid_argument(self):
        def add(client, key):
            client.put(key=key, value=WORDS)
            with fails("invalid_argument"):
                client.add(key=key, delta=1)
            with fails("invalid_argument", saying="--max-request-bytes"):
                client.put(key=key, value="v" * 1_600_000)
        self.run(add)

    def permission_denied(self):
        with Cluster(self.cluster.program, nodes=1, extra=[CHEAP_PASSWORDS]) as cluster:
            gateway = Gateway(cluster.members[0].endpoint)
            add_user(gateway, "root")
            add_user(gateway, "ann", "app/")
            gateway.post("auth/enable")
            put, ann = {"key": WORDS, "value": "v"}, {"endpoint": gateway.endpoint, "user": "ann"}
            self.check("denied", "put", put, {"reason": "PermissionDenied"}, **ann, password="password")
            self.check("denied", "put", put, {"reason": "AuthFailed"}, **ann, password="wrong")
            self.check("denied", "put", put, endpoint=gateway.endpoint)

    def not_found(self):
        self.check("not_found", "insert", {"table": "missing", "user": "ann", "item": "tea"})
        self.check("not_found", "steps", {"program": [{"do": "update", "table": self.create_table(), "id": WORDS, "set": {"a": 1}}]})

    def already_exists(self):
        def create(client, key):
            client.put(key=key, value="v")
            with fails("already_exists", key=key):
                client.put(key=key, value="v", create_only=True)
            table = self.create_table(indexes=[{"fields": ["user", "item"], "unique": True}])
            insert = {"do": "insert", "table": table, "id": WORDS, "row": {"user": "ann", "item": WORDS}}
            client.steps(program=[insert])
            with fails("already_exists", reason="KeyExists", key=f"{table}/{WORDS}"):
                client.steps(program=[{**insert, "row": {}}])
            with fails("already_exists", reason="NotUnique", index="user,item"):
                client.insert(table=table, user="ann", item=WORDS)
        self.run(create)

    def not_as_expected(self):
        row = {"table": self.create_table(), "id": WORDS}
        program = [{"do": "insert", **row, "row": {"state": "new"}}, {"do": "update", **row, "expect": {"state": "paid"}, "set": {"a": 1}}]
        self.check("not_as_expected", "steps", {"program": program})

    def out_of_range(self):
        def add(client, key):
            with fails("out_of_range", reason="OutOfBounds", key=key):
                client.add(key=key, delta=-1, min=0)
        self.run(add)

    def compacted(self):
        def watch(client, key):
            with fails("compacted"):
                client.create("watch", key=key, start=first).await_revision(last)
        first, _, last = (self.gateway.put("k", value) for value in "123")
        self.gateway.compact(last)
        self.run(watch)

    def lease_not_found(self):
        self.check("lease_not_found", "put", {"key": WORDS, "value": "v", "lease": 1})

    def claim_lost(self):
        def finish(client, _):
            queue = self.create_table(queue={})
            self.gateway.post("keel/txn", success=[{"request_enqueue": {"queue": queue, "body": json.dumps({"order": 1})}}])
            with fails("claim_lost"):
                client.finish_twice(queue=queue)
        self.run(finish)

    def conflict(self):
        def has_conflict(client, key):
            # The timeout usually strikes in a pause, but it may also cut off a read or the commit.
            with pytest.raises(CallError) as caught:
                client.transact(steps=[step("get", key), step("interfere", key, "v", runs=10**9), step("put", key, "v")])
            return caught.value.kind == "conflict"
        self.run(lambda *arguments: wait_for("a conflict", lambda: has_conflict(*arguments), REPLY_TIMEOUT_S), timeout_ms=1000)

    def no_space(self):
        with full_store(self.cluster.program) as (cluster, fill):
            fill()
            self.check("no_space", "put", {"key": "k", "value": "v"}, endpoint=cluster.members[0].endpoint)

    def read_only(self):
        with setting(self.cluster, "read-only", "true"):
            self.check("read_only", "put", {"key": "k", "value": "v"})

    def fenced(self):
        try:
            for fence in FENCE_WRITES, FENCE_READS_AND_WRITES:
                self.gateway.fence(fence)
                self.check("fenced", "put", {"key": "k", "value": "v"})
        finally:
            self.gateway.fence(FENCE_NONE)

    def unsupported(self):
        with Cluster(program_path("etcd"), nodes=1) as etcd:
            self.check("unsupported", "add", {"key": "k", "delta": 1}, endpoint=etcd.members[0].endpoint)

    def outcome_unknown(self):
        def add(driver):
            with fails("outcome_unknown"):
                clients[driver].add(key=(key := new_name()), delta=1)
            assert self.gateway.read(key) == b"1"

        refusal = Refusal(StatusCode.UNAVAILABLE, 503, "etcdserver: no leader", is_connect=True)
        with open_clients(self.cluster, self.drivers, timeout_ms=6000) as clients, refusing_writes(self.cluster, refusal, 10**9):
            for_each(self.drivers, add)

    def tls(self):
        with TlsCluster(self.cluster.program, nodes=1) as cluster:
            stranger = Authority(cluster.directory / "stranger")
            self.check("tls", "get", {"key": "k"}, endpoint=cluster.members[0].endpoint, ca=stranger.path("ca.pem"))

    def cluster_changed(self):
        def check_end(driver):
            with fails("cluster_changed"):
                watches[driver.name].await_revision(1)

        member = self.cluster.members[0]
        with Cluster(self.cluster.program, nodes=1) as other, open_clients(self.cluster, self.drivers) as clients:
            watches = for_each(self.drivers, lambda driver: clients[driver].create("watch", key=new_name()))
            self.cluster.balancer.target = other.members[0]
            try:
                self.cluster.balancer.proxy.disconnect()
                for_each(self.drivers, check_end)
            finally:
                self.cluster.balancer.target = member

    def closed(self):
        def call(driver):
            with driver.open(nowhere) as client:
                pass
            with fails("closed"):
                if driver.name == "cpp":
                    driver.call("destroy_during_put", endpoints=[nowhere])
                else:
                    client.put(key="k", value="v")

        nowhere = f"127.0.0.1:{free_ports(1)[0]}"
        for_each(self.drivers, call)


@pytest.mark.parametrize("kind", KINDS)
def test_every_kind_of_error_reaches_the_program(cluster, drivers, kind):
    getattr(Provocations(cluster, drivers), kind)()


@pytest.mark.parametrize("refusal", [
    Refusal(StatusCode.PERMISSION_DENIED, 403, "etcdserver: permission denied"),
    Refusal(StatusCode.RESOURCE_EXHAUSTED, 413, "etcdserver: request is too large"),
    Refusal(StatusCode.UNIMPLEMENTED, 404, "not found"),
    Refusal(StatusCode.INVALID_ARGUMENT, 400, "etcdserver: no leader", is_connect=True),
    Refusal(StatusCode.RESOURCE_EXHAUSTED, 429, "etcdserver: mvcc: database space exceeded", is_connect=True),
    Refusal(StatusCode.FAILED_PRECONDITION, 400, "etcdserver: session not found", is_connect=True),
], ids=lambda refusal: f"{refusal.code.name}-{refusal.http_status}")
def test_a_failure_without_details_never_proves_that_a_write_had_no_effect(cluster, drivers, refusal):
    def add_once(driver):
        assert clients[driver].add(key=keys[driver], delta=1)["value"] == 1

    def add_in_doubt(driver):
        with fails("outcome_unknown"):
            clients[driver].add(key=keys[driver], delta=1)
        assert cluster.gateway.read(keys[driver]) == b"2"

    keys = {driver: new_name() for driver in drivers}
    with open_clients(cluster, drivers, timeout_ms=TIMEOUT_MS) as clients:
        for add, times in (add_once, 1), (add_in_doubt, 10**9):
            with refusing_writes(cluster, refusal, times) as attempts:
                for_each(drivers, add)
            assert len(attempts) == len(drivers), "each library has kept the number of its write"


def test_a_web_server_among_the_endpoints_does_no_harm(cluster, drivers):
    def add(driver):
        for endpoints in (stale.endpoint, cluster.endpoint), (cluster.endpoint, stale.endpoint):
            with driver.open(*endpoints) as client:
                assert client.add(key=new_name(), delta=1)["value"] == 1

    stale = Balancer(cluster.cleanup, cluster.members[0])
    stale.choose_refusal = lambda metadata: Refusal(StatusCode.UNIMPLEMENTED, 404, "not found")
    for_each(drivers, add)


def test_a_task_waits_for_space_and_keeps_its_attempt(keeld, drivers):
    with full_store(keeld) as (cluster, fill), contextlib.ExitStack() as stack:
        member = cluster.members[0]
        gateway = Gateway(member.endpoint)
        shops = {driver: Shop(gateway, driver) for driver in drivers}
        for shop in shops.values():
            shop.add_orders(1)
        fill()
        clients = []
        for driver, shop in shops.items():
            client = stack.enter_context(driver.connect(member.endpoint))
            with contextlib.ExitStack() as working, awaiting_refusal(member, "ResourceExhausted"):
                working.enter_context(shop.work(client))
            assert shop.read_attempts() == [0], driver.name
            clients.append(client)
        gateway.post("kv/deleterange", **key_range("ballast/"))
        for client, shop in zip(clients, shops.values()):
            with shop.work(client):
                shop.await_all_shipped()
