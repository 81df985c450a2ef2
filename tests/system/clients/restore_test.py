"""Puts another cluster at the address of running clients: a restored one, or the target of a switchover."""

import contextlib

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import PATIENT_CLIENT, Cluster
from tests.support.settings import program_path
from tests.system.clients.abilities import LONG_TTL_S
from tests.system.clients.direct import Gateway, LossyCluster
from tests.system.clients.drivers import REPLY_TIMEOUT_S, await_reply, fails, for_each, open_clients
from tests.system.clients.live.configs import ONE, THREE, TWO, with_config
from tests.system.clients.live.handles import LiveConfig, Resolver
from tests.system.clients.live.services import A, B, announce

pytestmark = pytest.mark.cluster(make=LossyCluster)
# The tests wait for a renewal, which comes after a third of this time.
TTL_S = 21
SAME_REVISIONS = ("--bump-revision=0", "--mark-compacted=false")


def keelctl(cluster, *words):
    done = cluster.run_client(program_path("keelctl"), *PATIENT_CLIENT, *words, endpoints=cluster.members, timeout_s=REPLY_TIMEOUT_S)
    assert done.returncode == 0, done.stdout + done.stderr


def id_of(gateway):
    return f"{int(gateway.post('maintenance/status')['header']['cluster_id']):x}"


@contextlib.contextmanager
def restored_copy(cluster, *flags):
    """Yields a cluster that is restored from the current state, and its gateway. Clients stay where they are."""
    backup = cluster.directory / "backup.keel"
    keelctl(cluster, "snapshot", "save", backup)
    with Cluster(cluster.program, nodes=1, starts=False) as restored:
        member = restored.members[0]
        keelctl(restored, "snapshot", "restore", backup, f"--name={member.name}", f"--data-dir={member.data_dir}",
                f"--initial-cluster={restored.initial}", "--initial-cluster-token=test", *flags)
        restored.start(advertise_client_urls=f"http://{cluster.endpoint}")
        yield restored, Gateway(member.endpoint)


def await_loss(handle):
    return wait_for("the loss is reported", lambda: handle.driver.call("alive", name=handle.name).get("loss"), REPLY_TIMEOUT_S)


class Program:
    """Has a watch, a lease and a lock. Its keys begin with the name of its driver."""

    def __init__(self, stack, driver, cluster):
        self.name = driver.name
        self.client = stack.enter_context(driver.connect(cluster.endpoint))
        self.watch = stack.enter_context(self.client.create("watch", key="watched"))
        self.lease = stack.enter_context(self.client.create("lease", ttl_s=TTL_S))
        self.lock = self.client.create("lock", lock=self.name, ttl_s=LONG_TTL_S)


@pytest.mark.parametrize("flags", [(), SAME_REVISIONS], ids=["higher revisions", "lower revisions"])
def test_a_restore_ends_watches_and_leases_and_everything_else_goes_on(cluster, drivers, flags):
    def check_end(driver):
        program, waiter = programs[driver.name], waiters[driver.name]
        with fails("cluster_changed", saying=change):
            program.watch.await_revision(seen + 1)
        for held in (program.lease, program.lock):
            loss = await_loss(held)
            assert (loss["error"], change in loss["message"], held.is_alive()) == ("cluster_changed", True, False), loss
        program.lock.close()
        with fails("cluster_changed", saying=change) if driver.name == "cpp" else contextlib.nullcontext():
            assert waiter.await_reply()["key"].encode() not in old_queues, "the waiter has a new lease"
            waiter.close()

    def check_new_start(driver):
        client, (live, resolver) = programs[driver.name].client, followers[driver.name]
        with client.create("watch", key=driver.name) as watch:
            watch.await_revision(client.put(key=driver.name, value="new")["revision"])
        live.await_running(THREE)
        wait_for("the list has the new instance", lambda: B in resolver.addresses(), REPLY_TIMEOUT_S)
        wait_for("the registration is back", lambda: gateway.find(f"services/{driver.name}/{A}"), REPLY_TIMEOUT_S)

    def follow(driver):
        client = programs[driver.name].client
        stack.enter_context(client.create("register", service=driver.name, address=A))
        return stack.enter_context(LiveConfig(client, keys)), stack.enter_context(Resolver(client, "orders"))

    keys = with_config(cluster.gateway, "app/", ONE)
    with contextlib.ExitStack() as restoring, contextlib.ExitStack() as stack:
        programs = for_each(drivers, lambda driver: Program(stack, driver, cluster))
        waiters = {name: each.client.begin("lock", lock=name, ttl_s=LONG_TTL_S) for name, each in programs.items()}
        wait_for("the waiters are in the queues", lambda: len(cluster.gateway.list("__keel/locks/")) == 2 * len(drivers))
        old_queues = cluster.gateway.list("__keel/locks/")
        restored, gateway = restoring.enter_context(restored_copy(cluster, *flags))
        change = f"from {id_of(cluster.gateway)} to {id_of(gateway)}"
        keys.apply(TWO)
        seen = max(cluster.gateway.put("watched", "lost") for _ in range(100))
        followers = for_each(drivers, follow)
        for program in programs.values():
            program.watch.await_revision(seen)
        keys.gateway = gateway
        keys.apply(THREE)
        announce(gateway, "orders", B)
        gateway.put("watched", "new")
        cluster.proxy.switch_to(restored)
        for_each(drivers, check_end)
        for_each(drivers, check_new_start)


def test_a_write_that_is_retried_across_a_restore_has_an_unknown_outcome(cluster, drivers):
    """The backup has the write, so a repetition would apply it twice."""
    with contextlib.ExitStack() as restoring, open_clients(cluster, drivers, timeout_ms=600_000) as clients:
        with cluster.losing_replies():
            sent = {driver: clients[driver].send("add", key=driver.name, delta=1) for driver in drivers}
            wait_for("the writes are executed", lambda: all(cluster.gateway.find(driver.name) for driver in drivers))
            restored, gateway = restoring.enter_context(restored_copy(cluster))
            cluster.proxy.switch_to(restored)
        for driver in drivers:
            with fails("outcome_unknown"):
                await_reply(sent[driver])
            assert gateway.read(driver.name) == b"1"
            assert clients[driver].add(key=driver.name, delta=1)["value"] == 2


@pytest.mark.cluster(make=Cluster, nodes=1)
@pytest.mark.parametrize("server", ["keeld", pytest.param("etcd", marks=pytest.mark.languages("cpp"))])
def test_watches_and_leases_go_on_after_a_switchover(cluster, drivers, server):
    def check(driver):
        program = programs[driver.name]
        assert [event["kv"]["value"] for event in program.watch.await_revision(revision)] == ["before", "after"]
        assert program.lease.is_alive() and program.lock.is_alive()
        # The holder reads its key at the new cluster, and finds nothing wrong but the deletion.
        gateway.commit({program.lock.await_reply()["key"]: None})
        assert await_loss(program.lock)["error"] != "cluster_changed"
        program.lock.close()

    drivers = [driver for driver in drivers if server == "keeld" or driver.accepts_etcd]
    member = cluster.members[0]
    gateway = Gateway(member.endpoint)
    with LossyCluster(program_path(server)) as source, contextlib.ExitStack() as stack:
        programs = for_each(drivers, lambda driver: Program(stack, driver, source))
        source.gateway.put("watched", "before")
        # The refusals of a fenced source would end the watches and leases. etcd has no fence.
        with source.losing_replies() if server == "keeld" else contextlib.nullcontext():
            keelctl(cluster, "migrate", f"--from={source.gateway.endpoint}", f"--to={member.endpoint}", "--switch",
                    f"--work-dir={cluster.directory}/work")
            member.stop()  # A restart must not make the target forget its source.
            cluster.start()
            revision = gateway.put("watched", "after")
            source.proxy.switch_to(cluster)
        source.members[0].kill()
        # A client that has given its lease up would renew it only once.
        wait_for("the leases are renewed", lambda: member.metric("etcd_debugging_lease_renewed_total") >= 2 * len(drivers),
                 REPLY_TIMEOUT_S)
        for_each(drivers, check)
