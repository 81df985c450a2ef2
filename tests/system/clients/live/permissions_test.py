"""Tests live config and services with missing permissions and a refused certificate."""

import os

import pytest

from tests.support.cluster import CHEAP_PASSWORDS
from tests.support.tls_cluster import TlsCluster
from tests.system.clients.direct import Gateway, key_range
from tests.system.clients.drivers import ENVIRONMENT, CallError, Driver, fails, for_each
from tests.system.clients.live.caches import files_of, fill_cache
from tests.system.clients.live.configs import BAD, ONE, REASON, THREE, TWO, await_report, refusal_of, with_config
from tests.system.clients.live.handles import LiveConfig, Resolver, addresses_of
from tests.system.clients.live.layout import Prefix
from tests.system.clients.live.releases import CANDIDATE, EVERYONE
from tests.system.clients.live.services import A, announce


def add_user(gateway, name, *prefixes):
    """The user has a role of the same name, which may read and write these prefixes."""
    gateway.post("auth/role/add", name=name)
    for prefix in prefixes:
        gateway.post("auth/role/grant", name=name, perm={"permType": "READWRITE", **key_range(prefix)})
    gateway.post("auth/user/add", name=name, password="password")
    gateway.post("auth/user/grant", user=name, role=name)


def denial_of(call):
    try:
        call()
    except CallError as error:
        return error.message
    raise AssertionError("the call has succeeded")


@pytest.mark.cluster(nodes=1, extra=[CHEAP_PASSWORDS])
def test_an_instance_needs_only_the_permission_for_its_prefix(cluster, drivers):
    endpoint = cluster.members[0].endpoint
    gateway = Gateway(endpoint)
    add_user(gateway, "root")
    add_user(gateway, "plain", "app/", "services/")
    add_user(gateway, "half", "app/", "__keel/releases/app/", "__keel/instances/app/")
    add_user(gateway, "full", "app/", "__keel/releases/app/", "__keel/candidates/app/", "__keel/instances/app/")
    add_user(gateway, "stranger", "other/", "__keel/")
    for driver in drivers:  # a member stops checking the passwords of a user after ten wrong ones
        add_user(gateway, driver.name, "app/", "services/")
    gateway.post("auth/enable")
    gateway.log_in("root", "password")
    announce(gateway, "orders", A)

    def run(driver):
        keys = with_config(gateway, f"app/{driver.name}/")
        cache = {"cache_directory": str(cluster.directory / driver.name)}
        keys.start(CANDIDATE, EVERYONE)
        with driver.connect(endpoint, user="full", password="password") as client, LiveConfig(client, keys) as live:
            await_report(keys, CANDIDATE)
        for user, old, new in (("half", ONE, TWO), ("plain", TWO, THREE)):
            with driver.connect(endpoint, user=user, password="password") as client, LiveConfig(client, keys, **cache) as live:
                live.await_running(old)
                keys.apply(new)
                live.await_callbacks(new)
        with driver.connect(endpoint, user="plain", password="password") as client, Resolver(client, "orders", **cache) as resolver:
            assert addresses_of(resolver.reply["instances"]) == [A]
        for login in ({"user": driver.name, "password": "wrong"}, {"user": "stranger", "password": "password"}):
            with driver.open(endpoint, **login) as client:
                with fails("denied"):
                    LiveConfig(client, keys, **cache)
                with fails("denied"):
                    Resolver(client, "orders", **cache)
                with fails("denied"):
                    client.create("register", service="orders", address=A)
        if driver.name.startswith(("go", "python")):
            with driver.open(endpoint, user="stranger", password="password") as client:
                assert "services/orders/" in denial_of(lambda: Resolver(client, "orders"))
                assert "services/orders/" in denial_of(lambda: client.create("register", service="orders", address=A))

    for_each(drivers, run)
    outlast_a_missing_permission(gateway, cluster.members[0], drivers)


def outlast_a_missing_permission(gateway, member, drivers):
    """A restart of the member ends the watches, so that they need the permission again."""
    keys = with_config(gateway, "app/later/")
    clients = for_each(drivers, lambda driver: driver.connect(member.endpoint, user="plain", password="password"))
    configs = for_each(drivers, lambda driver: LiveConfig(clients[driver.name], keys))
    gateway.post("auth/user/revoke", name="plain", role="plain")
    keys.apply(TWO)
    member.kill()
    member.start()
    for client in clients.values():
        with fails("denied"):
            client.read("app/")
    gateway.headers = {}
    gateway.log_in("root", "password")
    keys.apply(THREE)
    gateway.post("auth/user/grant", user="plain", role="plain")
    for name, live in configs.items():
        with clients[name], live:
            live.await_running(THREE)


@pytest.mark.cluster(make=TlsCluster, nodes=1)
def test_a_refused_certificate_does_not_lead_to_the_cache(cluster, drivers):
    endpoint, path = cluster.members[0].endpoint, cluster.authority.path
    keys = Prefix(None, "app/")

    def run(driver):
        folder = cluster.directory / driver.name
        with driver.connect(endpoint, ca=path("ca.pem"), cert=path("client.pem"), key=path("client.key")) as client:
            client.put(key="app/limit", value="1")
            fill_cache(client, keys, {"limit": "1"}, folder)
        with fails("tls"), driver.open(endpoint, ca=path("ca.pem")) as client:
            LiveConfig(client, keys, cache_directory=str(folder))

    for_each(drivers, run)


@pytest.mark.languages("java")
@pytest.mark.cluster(nodes=1)
@pytest.mark.usefixtures("root")
def test_java_as_a_user_without_a_name_trusts_only_its_own_cache(cluster, library):
    java, endpoint, folder = library("java"), cluster.members[0].endpoint, cluster.directory / "cache"
    keys = with_config(Gateway(endpoint), "app/", ONE)
    command = ["unshare", "--user", "--map-user=54321", *java.command("driver")]
    with Driver(java, "java", command, ENVIRONMENT) as driver, driver.connect(endpoint) as client:
        fill_cache(client, keys, ONE, folder)
        keys.apply(BAD)
        with LiveConfig(client, keys, cache_directory=str(folder)) as live:
            assert live.first["from_cache"]
        for path in files_of(folder):
            path.chmod(0o644)
            os.chown(path, 54322, -1)
        assert REASON in refusal_of(client, keys, cache_directory=str(folder))
