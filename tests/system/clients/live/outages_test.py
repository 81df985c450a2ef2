"""Tests live config and services while the cluster or a program fails."""

import contextlib
import shutil
import threading
import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER, Cluster
from tests.system.clients.direct import Gateway, LossyCluster
from tests.system.clients.drivers import (
    for_each,
)
from tests.system.clients.live.configs import ONE, THREE, TWO, await_report, with_config
from tests.system.clients.live.handles import BAD_LIMIT, LiveConfig, Resolver, addresses_of, await_equal, raw_of
from tests.system.clients.live.layout import HOLD_S, LEASE_TTL_S, version_of
from tests.system.clients.live.releases import CANDIDATE, EVERYONE
from tests.system.clients.live.services import A, B, C, D, announce

# The first and the last key of a config are further apart than any library's page is long.
FILLER = {f"filler/{number:04}": "" for number in range(1100)}
# This is longer than a program with a cache would wait.
STALL_S = 4


def numbered(number):
    return {"db/port": str(number), "limit": str(number), "name": str(number)}


def check_unmixed(live):
    for value in live.lines("checked"):
        assert (value["db"]["port"], int(value["name"])) == (value["limit"],) * 2, "the fields of one version"


@pytest.mark.cluster(make=LossyCluster)
def test_a_config_that_changes_between_pages_comes_from_one_revision(cluster, drivers):
    """While a library loads, the config changes before each of its requests, and now and then the history is compacted."""
    def interfere(_):
        with lock:
            if numbers:
                number = numbers.pop(0)
                revision = gateway.commit({keys.prefix + name: value for name, value in numbered(number).items()})
                if number % 4 == 0:
                    gateway.compact(revision)

    gateway, numbers, lock = cluster.gateway, [], threading.Lock()
    keys = with_config(gateway, "app/", numbered(100))
    for start in range(0, len(FILLER), 100):
        gateway.commit({keys.prefix + name: "" for name in list(FILLER)[start:start + 100]})
    cluster.proxy.before_sending = interfere
    for driver in drivers:
        with driver.connect(cluster.endpoint) as client:
            numbers.extend(range(101, 121))
            with LiveConfig(client, keys) as live:
                while numbers:
                    interfere(None)
                live.await_running(numbered(120) | FILLER)
                check_unmixed(live)


@pytest.mark.cluster(extra=[STEADY_LEADER])
def test_versions_stay_whole_and_in_order_during_releases_and_a_failover(cluster, drivers):
    def release(numbers):
        keys.gateway = Gateway(cluster.leader().endpoint)
        for number in numbers:
            keys.start(numbered(number), EVERYONE)
            revision = keys.promote()
            if number % 5 == 0:
                keys.gateway.compact(revision)

    def judge(driver):
        live = configs[driver.name]
        live.await_running(numbered(140))
        await_equal(lambda: [each["value"]["limit"] for each in live.lines("config")[-1:]], [140], "the last callback")
        check_unmixed(live)
        limits = [each["value"]["limit"] for each in live.lines("config")]
        assert limits == sorted(set(limits)), "the order of the callbacks"
        for each in live.lines("config"):
            assert (each["version"], version_of(raw_of(each))) == (version_of(numbered(each["value"]["limit"])),) * 2

    keys = with_config(Gateway(cluster.leader().endpoint), "app/", numbered(100))
    with contextlib.ExitStack() as stack:
        configs = for_each(drivers, lambda driver: stack.enter_context(
            LiveConfig(stack.enter_context(driver.connect(keys.gateway.endpoint)), keys)))
        release(range(101, 121))
        cluster.leader().kill()
        release(range(121, 141))
        for_each(drivers, judge)


@pytest.mark.cluster(make=LossyCluster)
def test_changes_that_were_compacted_meanwhile_arrive(cluster, drivers):
    gateway = cluster.gateway
    keys = with_config(gateway, "app/")
    announce(gateway, "orders", A)
    with contextlib.ExitStack() as stack:
        def follow(driver):
            client = stack.enter_context(driver.connect(cluster.endpoint))
            return stack.enter_context(LiveConfig(client, keys)), stack.enter_context(Resolver(client, "orders"))

        followers = for_each(drivers, follow)
        # A resolver may list the keys once more after its start, so only the second change proves that it watches them.
        early = ["10.0.0.8:80", "10.0.0.9:80"]
        for count, address in enumerate(early, 1):
            announce(gateway, "orders", address)
            for _, resolver in followers.values():
                resolver.await_addresses(A, *early[:count])
        began = time.monotonic()
        with cluster.losing_replies():
            keys.apply(TWO)
            gateway.commit({f"services/orders/{address}": None for address in (A, *early)})
            announce(gateway, "orders", B)
            gateway.put("other", "1")
            gateway.compact(gateway.put("other", "2"))
        for live, resolver in followers.values():
            live.await_running(TWO)
            wait_for("the list has the new instance", lambda resolver=resolver: B in resolver.addresses())
            assert A in resolver.addresses() or time.monotonic() - began > HOLD_S, "a compaction may be a restore, so the list keeps its instances"
        keys.apply(THREE)
        announce(gateway, "orders", C)
        for live, resolver in followers.values():
            live.await_callbacks(TWO, THREE)
            resolver.await_addresses(B, C)


@pytest.mark.cluster(make=LossyCluster)
def test_a_start_without_a_cache_outlasts_a_stall(cluster, drivers):
    keys = with_config(cluster.gateway, "stall/")
    announce(cluster.gateway, "stall", A)
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(driver.connect(cluster.endpoint)) for driver in drivers]
        cluster.members[0].freeze()
        starts = [(client.begin("resolve", service="stall"), client.begin("load_config", prefix=keys.prefix, reject=BAD_LIMIT))
                  for client in clients]
        time.sleep(STALL_S)
        cluster.members[0].wake()
        for resolver, config in starts:
            with resolver, config:
                assert addresses_of(resolver.await_reply()["instances"]) == [A]
                assert config.await_reply()["config"]["version"] == version_of(ONE)


@pytest.mark.cluster(make=LossyCluster)
def test_a_resolver_notices_another_cluster_with_a_higher_revision(cluster, drivers):
    """The watch goes on without an error, and misses B. Only the id of the cluster shows the restore."""
    with Cluster(cluster.program, nodes=1) as restored, contextlib.ExitStack() as stack:
        gateway = Gateway(restored.members[0].endpoint)
        announce(gateway, "orders", B)
        announce(cluster.gateway, "orders", A)
        for _ in range(20):
            gateway.put("other", "1")
        resolvers = for_each(drivers, lambda driver: stack.enter_context(
            Resolver(stack.enter_context(driver.connect(cluster.endpoint)), "orders")))
        began = time.monotonic()
        cluster.proxy.switch_to(restored)
        for resolver in resolvers.values():
            wait_for("the list has the new instance", lambda resolver=resolver: B in resolver.addresses())
            assert A in resolver.addresses() or time.monotonic() - began > HOLD_S, "the list keeps its instances after a restore"


class Instance:
    """A program with a config, a registration at A and a resolver. B is the address of another program."""

    def __init__(self, stack, driver, cluster, gateway):
        self.stack = stack
        self.driver = driver
        self.endpoints = [member.endpoint for member in cluster.members]
        self.cache = {"cache_directory": str(cluster.directory / f"cache-{driver.name}")}
        self.service = driver.name
        self.keys = with_config(gateway, f"{driver.name}/")
        announce(gateway, self.service, B)
        client = stack.enter_context(driver.connect(*self.endpoints))
        stack.enter_context(client.create("register", service=self.service, address=A))
        wait_for("the key exists", lambda: gateway.find(f"services/{self.service}/{A}"))
        self.configs = [stack.enter_context(LiveConfig(client, self.keys, **self.cache))]
        self.resolvers = [stack.enter_context(Resolver(client, self.service, **self.cache))]

    def start_another(self):
        """Starts a second program from a copy of the cache, while the cluster is down. It registers at C."""
        cache = {"cache_directory": str(shutil.copytree(self.cache["cache_directory"], self.cache["cache_directory"] + "-copy"))}
        client = self.stack.enter_context(self.driver.open(*self.endpoints))
        registration = self.stack.enter_context(client.begin("register", service=self.service, address=C))
        self.configs.append(self.stack.enter_context(LiveConfig(client, self.keys, **cache)))
        self.resolvers.append(self.stack.enter_context(Resolver(client, self.service, **cache)))
        registration.await_reply()
        assert ([(live.current()["version"], live.current()["from_cache"]) for live in self.configs]
                == [(version_of(ONE), False), (version_of(ONE), True)]), "version and from_cache"
        for resolver in self.resolvers:
            wait_for("the list is stale", resolver.is_stale)
            assert sorted(resolver.pick(2)) == [A, B]

    def check_return(self, returned_at):
        """B was deleted before D is added. So a list that has D and lacks B has removed B. A stale list keeps B anyway."""
        wait_for("the lists are fresh", lambda: not any(resolver.is_stale() for resolver in self.resolvers))
        announce(self.keys.gateway, self.service, D)
        for resolver in self.resolvers:
            wait_for("the list has the new instance", lambda: D in resolver.addresses())
            assert B in resolver.addresses() or time.monotonic() - returned_at > HOLD_S, "the list keeps its instances after an outage"
        for live in self.configs:
            live.await_running(ONE)
        self.keys.apply(TWO)
        for live, resolver in zip(self.configs, self.resolvers):
            live.await_callbacks(TWO)
            resolver.await_addresses(A, C, D)
            wait_for("the list is fresh", lambda: not resolver.is_stale())
            assert all(A in addresses_of(each) for each in resolver.lines("instances")), "every list has the instance that runs"
        await_equal(lambda: [report["version"] for report in self.keys.reports().values()], [version_of(TWO)] * 2, "the reports")


def outlast(cluster, drivers, members, stop, resume):
    """The outage is longer than a lease lives."""
    gateway = Gateway(cluster.members[0].endpoint)
    with contextlib.ExitStack() as stack:
        instances = for_each(drivers, lambda driver: Instance(stack, driver, cluster, gateway))
        for member in members:
            stop(member)
        end = time.monotonic() + LEASE_TTL_S + 2
        for_each(drivers, lambda driver: instances[driver.name].start_another())
        time.sleep(max(end - time.monotonic(), 0))
        returned_at = time.monotonic()
        for member in members:
            resume(member)
        for driver in drivers:
            wait_for("the cluster takes writes", lambda: gateway.commit({f"services/{driver.name}/{B}": None}))
        for_each(drivers, lambda driver: instances[driver.name].check_return(returned_at))


@pytest.mark.cluster(extra=[STEADY_LEADER])
def test_programs_outlast_killed_members(cluster, drivers):
    outlast(cluster, drivers, cluster.members, lambda member: member.kill(), lambda member: member.start())


@pytest.mark.cluster(extra=[STEADY_LEADER])
def test_programs_outlast_frozen_members(cluster, drivers):
    outlast(cluster, drivers, cluster.members, lambda member: member.freeze(), lambda member: member.wake())


@pytest.mark.cluster(extra=[STEADY_LEADER])
def test_programs_outlast_a_lost_quorum(cluster, drivers):
    outlast(cluster, drivers, cluster.others(cluster.leader()), lambda member: member.kill(), lambda member: member.start())


@pytest.mark.slow
@pytest.mark.cluster(nodes=1)
def test_programs_follow_a_restore_to_an_older_revision(cluster, drivers):
    """A watch waits for a revision that the restored cluster will not reach, so only the periodic reads can notice."""
    member = cluster.members[0]
    gateway = Gateway(member.endpoint)
    for driver in drivers:
        with_config(gateway, f"{driver.name}/", THREE)
        announce(gateway, driver.name, D)
    member.stop()
    backup = shutil.copytree(member.data_dir, cluster.directory / "backup")
    cluster.start()
    for _ in range(100):
        gateway.commit({f"services/{driver.name}/{D}": None for driver in drivers} | {"other": "1"})

    def follow(driver):
        instance = instances[driver.name]
        instance.resolvers[0].await_addresses(A, D)
        instance.configs[0].await_running(THREE, timeout_s=120)
        await_report(instance.keys, THREE)
        instance.keys.apply(TWO)
        announce(gateway, driver.name, C)
        instance.configs[0].await_callbacks(THREE, TWO)
        instance.resolvers[0].await_addresses(A, C, D)

    with contextlib.ExitStack() as stack:
        instances = for_each(drivers, lambda driver: Instance(stack, driver, cluster, gateway))
        member.kill()
        shutil.rmtree(member.data_dir)
        backup.rename(member.data_dir)
        cluster.start()
        for_each(drivers, follow)


@pytest.mark.cluster(make=LossyCluster)
def test_an_instance_has_its_variables_and_disappears_with_its_process(cluster, drivers):
    """The process has two addresses, and a successor takes one of them before the lease has expired."""
    def die(driver):
        service, cache = driver.name, cluster.directory / driver.name
        keys = with_config(cluster.gateway, f"{driver.name}/")
        keys.start(CANDIDATE, {"percent": 100, "labels": {"instance": "web-1", "zone": "a", "tier": "web"}})
        with contextlib.ExitStack() as stack:
            survivor = stack.enter_context(driver.connect(cluster.endpoint))
            resolver = stack.enter_context(Resolver(survivor, service))
            victim = stack.enter_context(driver.language.start(
                driver.name, KEEL_INSTANCE="web-1", KEEL_LABELS="zone=a,tier=web", KEEL_CACHE_DIRECTORY=str(cache)))
            client = victim.connect(cluster.endpoint)
            for option in ({"instance": "web-2"}, {"labels": {"zone": "b"}}):
                with LiveConfig(client, keys, **option) as live:
                    assert not live.first["is_candidate"], f"{option} comes before the variable"
            LiveConfig(client, keys).await_running(CANDIDATE, is_candidate=True)
            assert await_report(keys, CANDIDATE)[1]["instance"] == "web-1"
            assert list(cache.iterdir()), "the cache has a file"
            for address in (A, B):
                client.create("register", service=service, address=address)
            resolver.await_addresses(A, B)
            old = cluster.gateway.find(f"services/{service}/{A}")
            victim.process.kill()
            stack.enter_context(survivor.create("register", service=service, address=A))
            wait_for("the old lease expires", lambda: cluster.gateway.seconds_left(old["lease"]) < 0)
            resolver.await_addresses(A)
            await_equal(keys.reports, {}, "the reports")
            assert cluster.gateway.find(f"services/{service}/{A}")["create_revision"] == old["create_revision"], "the key was never gone"

    for_each(drivers, die)
