"""A client leaves a fenced cluster for the living one among its endpoints, and fails at once if there is none."""

import contextlib
import itertools
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import CHEAP_PASSWORDS, ENVIRONMENT, PATIENT_CLIENT, STEADY_LEADER, Cluster
from tests.support.proxy import Proxy
from tests.support.settings import program_path
from tests.system.clients.direct import FENCE_NONE, FENCE_READS_AND_WRITES, FENCE_WRITES, Gateway
from tests.system.clients.drivers import REPLY_TIMEOUT_S, CallError, fails, for_each, new_name
from tests.system.clients.live.permissions_test import add_user

# No test waits this long, so a library that retries until its timeout fails the test.
TIMEOUT_MS = 600_000


class Clusters:
    """An old cluster of two members, and a living one. Both have the same users, as after a recovery."""

    def __init__(self, stack, keeld, has_logins):
        self.old, self.living = (stack.enter_context(Cluster(keeld, nodes, [STEADY_LEADER, CHEAP_PASSWORDS])) for nodes in (2, 1))
        self.old_gateway, self.gateway = (Gateway(each.members[0].endpoint) for each in (self.old, self.living))
        self.old_endpoints = [member.endpoint for member in self.old.members]
        self.options = {"timeout_ms": TIMEOUT_MS, **({"user": "root", "password": "password"} if has_logins else {})}
        self.flags = ["--user=root:password"] if has_logins else []
        for gateway in (self.old_gateway, self.gateway) if has_logins else ():
            add_user(gateway, "root")
            gateway.post("auth/enable")
            gateway.log_in("root", "password")

    def keelctl(self, endpoints, *words):
        return self.old.run_client(program_path("keelctl"), *PATIENT_CLIENT, *self.flags, *words, endpoints=endpoints)

    def fence(self):
        self.old_gateway.fence(FENCE_WRITES)
        self.old_gateway.fence(FENCE_READS_AND_WRITES)
        for member in self.old.members:
            wait_for("the member has applied the fence", lambda: member.fetch("/readyz")[0] == 503)

    def undo_fence(self):
        done = self.keelctl(self.old.members, "switchover", "undo")
        assert done.returncode == 0, done.stderr
        self.old.wait_healthy()

    def log_ends(self):
        return self.old.log_ends()


@pytest.fixture(scope="module", params=[False, True], ids=["anonymous", "with logins"])
def shared(request, keeld):
    with contextlib.ExitStack() as stack:
        yield Clusters(stack, keeld, request.param)


@pytest.fixture
def clusters(shared):
    """The old cluster is not fenced at first."""
    yield shared
    shared.old_gateway.fence(FENCE_NONE)
    shared.old.wait_healthy()


def test_a_new_client_finds_the_living_cluster(clusters, drivers):
    def use(driver):
        for endpoints in itertools.permutations([*clusters.old_endpoints, clusters.gateway.endpoint]):
            key = new_name()
            with driver.open(*endpoints, **clusters.options) as client:
                revision = client.put(key=key, value="1")["revision"]
                assert client.add(key=key, delta=1)["value"] == 2
                assert client.read(key) == "2" and clusters.gateway.read(key) == b"2"
            with driver.open(*endpoints, **clusters.options) as client, client.create("watch", key=key, start=revision) as watch:
                watch.await_revision(revision + 1)

    clusters.fence()
    for_each(drivers, use)


def test_keelctl_finds_the_living_cluster(clusters):
    clusters.fence()
    for endpoints in itertools.permutations([*clusters.old.members, *clusters.living.members]):
        done = clusters.keelctl(endpoints, "put", key := new_name(), "v")
        assert (done.returncode, clusters.gateway.read(key)) == (0, b"v"), done.stderr
        assert clusters.keelctl(endpoints, "get", key, "--print-value-only").stdout == "v\n"


def test_the_streams_of_keelctl_find_the_living_cluster(clusters, tmp_path):
    def await_output(wanted, *words):
        command = clusters.old.client_command(program_path("keelctl"), *PATIENT_CLIENT, *clusters.flags, *words, endpoints=endpoints)
        process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=ENVIRONMENT))
        stack.callback(process.kill)
        assert wanted in process.stdout.readline()

    clusters.fence()
    endpoints = [*clusters.old.members, *clusters.living.members]
    assert clusters.keelctl(endpoints, "put", key := new_name(), "v").returncode == 0
    with contextlib.ExitStack() as stack:
        await_output("PUT", "watch", key, "--rev=1")
        await_output(f"{key}-lock/", "lock", f"{key}-lock")
        await_output(f"{key}-election/", "elect", f"{key}-election", "me")
        await_output(f"{key}-election/", "elect", f"{key}-election", "--listen")
    assert f"saving from {endpoints[-1].endpoint}" in clusters.keelctl(endpoints, "snapshot", "save", f"{tmp_path}/saved").stderr


@pytest.mark.parametrize("place", [0, 2], ids=["living first", "living last"])
def test_a_running_client_leaves_its_cluster_when_that_is_fenced(clusters, drivers, place):
    def start(driver):
        client = stack.enter_context(driver.open(*endpoints, **clusters.options))
        client.put(key=(key := new_name()), value="old")
        assert clusters.old_gateway.read(key) == b"old"
        return client, key, client.create("watch", key=key)

    def move_on(driver):
        client, key, watch = programs[driver.name]
        assert [client.add(key=key, delta=1)["value"] for _ in range(3)] == [1, 2, 3]
        assert client.read(key) == "3" and clusters.gateway.read(key) == b"3"
        with fails("cluster_changed"):
            watch.await_revision(2**62)

    with Proxy(clusters.living) as proxy, contextlib.ExitStack() as stack:
        endpoints = clusters.old_endpoints.copy()
        endpoints.insert(place, proxy.endpoint)
        proxy.stop_listening()  # so that the clients begin with the old cluster
        programs = for_each(drivers, start)
        clusters.fence()
        proxy.listen()
        for_each(drivers, move_on)


def test_a_running_client_follows_its_load_balancer_to_the_living_cluster(clusters, drivers):
    def start(driver):
        client = stack.enter_context(driver.open(proxy.endpoint, **clusters.options))
        client.put(key="k", value="old")
        return client

    def move_on(driver):
        def is_written():
            try:
                return clients[driver.name].put(key=key, value="new")
            except CallError as error:
                # If one attempt got no reply in time, the refusal of the next one does not show that the put has failed.
                assert error.kind == "fenced" or (error.kind == "outcome_unknown" and "is fenced" in str(error)), error

        key = new_name()
        wait_for("the client has reconnected", is_written, REPLY_TIMEOUT_S)
        assert clusters.gateway.read(key) == b"new"

    with Proxy(clusters.old) as proxy, contextlib.ExitStack() as stack:
        clients = for_each(drivers, start)
        clusters.fence()
        proxy.switch_to(clusters.living, keeps_connections=True)
        for_each(drivers, move_on)


def test_keelctl_changes_no_fenced_cluster_while_the_living_one_is_away(clusters):
    clusters.fence()
    with Proxy(clusters.living) as proxy:
        proxy.stop_listening()
        endpoints = [*clusters.old.members, proxy]
        for words in (["settings", "set", "read-only", "1"], ["get", "k", "--consistency=s"], ["member", "list"]):
            done = clusters.keelctl(endpoints, *words, "--command-timeout=1s")
            assert done.returncode != 0 and done.stdout == "", done
        # This command is about the fenced cluster, and the silent endpoint may be one of its members.
        done = clusters.keelctl(endpoints, "switchover", "undo")
        assert done.returncode == 0, done.stderr


def test_keelctl_saves_a_snapshot_of_a_fenced_member(clusters, tmp_path):
    clusters.fence()
    done = clusters.keelctl(clusters.old.members[:1], "snapshot", "save", f"{tmp_path}/saved")
    assert done.returncode == 0, done.stderr


def test_a_client_with_a_dead_endpoint_names_the_fence_and_returns_when_it_is_undone(clusters, drivers):
    def start(driver):
        client = stack.enter_context(driver.open(*clusters.old_endpoints, dead.endpoint, **{**clusters.options, "timeout_ms": 3000}))
        with fails("fenced"):
            client.put(key="k", value="v")
        return client

    def write(driver):
        with contextlib.suppress(CallError):
            return clients[driver.name].put(key="k", value="v")

    clusters.fence()
    with Proxy(clusters.living) as dead, contextlib.ExitStack() as stack:
        dead.stop_listening()
        clients = for_each(drivers, start)
        clusters.undo_fence()
        for_each(drivers, lambda driver: wait_for("the client writes again", lambda: write(driver), REPLY_TIMEOUT_S))


def test_a_client_passes_over_an_old_member_that_is_alone_and_therefore_not_fenced(clusters, drivers):
    """That member refuses the token of the living cluster."""
    def use(driver):
        for endpoints in itertools.permutations([clusters.old_endpoints[0], clusters.gateway.endpoint]):
            for _ in range(3):
                with driver.open(*endpoints, **clusters.options) as client:
                    client.put(key=(key := new_name()), value="v")
                    assert clusters.gateway.read(key) == b"v"

    clusters.old.members[1].stop()
    try:
        wait_for("the member has lost its leader", lambda: clusters.old.members[0].metric("etcd_server_has_leader") == 0)
        for_each(drivers, use)
    finally:
        clusters.old.members[1].start()
        clusters.old.wait_healthy()


def test_a_write_fails_at_once_while_only_writes_are_fenced(clusters, drivers):
    """A switchover passes through this state, and an interrupted one may stay in it."""
    def write(driver):
        with driver.open(*clusters.old_endpoints, **clusters.options) as client:
            for _ in range(5):
                with fails("fenced"):
                    client.put(key="k", value="v")

    clusters.old_gateway.fence(FENCE_WRITES)
    for_each(drivers, write)


def test_a_client_with_only_fenced_endpoints_fails_at_once_until_the_fence_is_undone(clusters, drivers):
    def start(driver):
        running, new = (stack.enter_context(driver.open(*clusters.old_endpoints, **clusters.options)) for _ in range(2))
        running.put(key="k", value="v")
        return running, new, running.create("watch", key=new_name())

    def fail(driver):
        *clients, watch = programs[driver.name]
        with fails("fenced"):
            watch.await_revision(2**62)
        for client in clients:
            for op, fields in ("put", {"key": "k", "value": "v"}), ("get", {"key": "k"}), ("lease", {"name": new_name(), "ttl_s": 60}):
                with fails("fenced", saying="this cluster is fenced"):
                    getattr(client, op)(**fields)
            with fails("fenced"):
                client.create("watch", key="k").await_revision(2**62)

    def succeed(driver):
        for client in programs[driver.name][:2]:
            with client.create("watch", key=(key := new_name())) as watch:
                watch.await_revision(client.put(key=key, value="v")["revision"])

    with contextlib.ExitStack() as stack:
        programs = for_each(drivers, start)
        clusters.fence()
        for_each(drivers, fail)
        done = clusters.keelctl(clusters.old.members, f"--command-timeout={TIMEOUT_MS}ms", "put", "k", "v")
        assert done.returncode != 0 and "this cluster is fenced" in done.stderr, done.stderr
        clusters.undo_fence()
        for_each(drivers, succeed)
