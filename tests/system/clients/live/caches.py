"""Scenarios of the cache on the local disk, and of missing permissions."""

import os
import pathlib
import shutil
import stat
import tempfile
import time

from tests.support.adaptive_timeout import wait_for
from tests.support.ports import free_ports
from tests.system.clients.direct import Gateway, key_range
from tests.system.clients.drivers import CallError, fails, for_each, run_all
from tests.system.clients.live.configs import BAD, ONE, REASON, THREE, TWO, await_report, refusal_of, with_config
from tests.system.clients.live.handles import CHANGE_TIMEOUT_S, LiveConfig, Resolver, addresses_of, raw_of
from tests.system.clients.live.layout import START_TIMEOUT_S, Prefix, as_bytes, version_of
from tests.system.clients.live.releases import CANDIDATE, EVERYONE
from tests.system.clients.live.services import A, announce, service_of

# A change in the middle of a cache's file hits the long value, in whatever format the file is.
LONG = {"limit": "1", "name": "4" * 3000, b"\xff": b"\xfe\x00"}


def files_of(folder):
    return [path for path in folder.rglob("*") if path.is_file()]


def fill_cache(client, keys, config, folder):
    with LiveConfig(client, keys, cache_directory=str(folder)) as live:
        live.await_running(config)


def change_a_byte(path):
    data = bytearray(path.read_bytes())
    data[len(data) // 2] = ord("5" if data[len(data) // 2] != ord("5") else "6")
    path.write_bytes(data)


DAMAGES = {"cut": lambda path: os.truncate(path, path.stat().st_size // 2), "empty": lambda path: os.truncate(path, 0),
           "changed": change_a_byte, "writable by the group": lambda path: path.chmod(0o620),
           "writable by all": lambda path: path.chmod(0o602)}


def the_cache_is_private_and_serves_without_a_cluster(client, prefix, gateway):
    # The names of the two prefixes must not lead to the same file.
    keys, twin = with_config(gateway, prefix + "a/b/", LONG), with_config(gateway, prefix + "a_b/")
    service = service_of(prefix)
    announce(gateway, service, A, Weight=3, Labels={"zone": "a"})
    with tempfile.TemporaryDirectory() as scratch, client.driver.open(f"127.0.0.1:{free_ports(1)[0]}") as offline:
        folder = pathlib.Path(scratch, "new", "cache")
        fill_cache(client, keys, LONG, folder)
        fill_cache(client, twin, ONE, folder)
        with Resolver(client, service, cache_directory=str(folder)):
            wait_for("the cache has three files", lambda: len(files_of(folder)) == 3)
        assert [stat.S_IMODE(path.stat().st_mode) for path in (folder, *files_of(folder))] == [0o700, 0o600, 0o600, 0o600], "the modes"

        def load():
            with LiveConfig(offline, keys, cache_directory=str(folder)) as live:
                assert (live.first["version"], live.first["from_cache"], raw_of(live.first)) == (version_of(LONG), True, as_bytes(LONG))
                assert live.lines("checked") == [live.first["value"]]

        def resolve():
            with Resolver(offline, service, cache_directory=str(folder)) as resolver:
                assert (resolver.instances(), resolver.is_stale()) == ([{"address": A, "weight": 3, "labels": {"zone": "a"}}], True)
                assert resolver.pick(1) == [A]

        def refuse(open_it):
            with fails("unavailable"):
                open_it()

        shutil.copytree(folder, f"{scratch}/cut")
        for path in files_of(pathlib.Path(scratch, "cut")):
            DAMAGES["cut"](path)
        run_all({"config": load, "resolver": resolve,
                 "config without a cache": lambda: refuse(lambda: LiveConfig(offline, keys)),
                 "resolver with a damaged cache": lambda: refuse(lambda: Resolver(offline, service, cache_directory=f"{scratch}/cut"))})


def the_cache_serves_if_it_is_sound_and_nothing_on_offer_is(client, prefix, gateway):
    keys = with_config(gateway, prefix, LONG)
    with tempfile.TemporaryDirectory() as scratch:
        folder = pathlib.Path(scratch, "cache")
        fill_cache(client, keys, LONG, folder)
        keys.apply(BAD)
        for name, damage in DAMAGES.items():
            copy = shutil.copytree(folder, folder.with_name(name))
            for path in files_of(copy):
                damage(path)
            try:
                assert REASON in refusal_of(client, keys, cache_directory=str(copy))
            except AssertionError as error:
                raise AssertionError(f"with a file that is {name}: {error}") from error
        with LiveConfig(client, keys, cache_directory=str(folder)) as live:
            assert (live.first["version"], live.first["from_cache"]) == (version_of(LONG), True)
            await_report(keys, LONG, BAD)
            keys.apply(TWO)
            live.await_running(TWO)
        keys.apply({"limit": "many"})
        refusal_of(client, keys, cache_directory=str(folder), reject=2)
        with LiveConfig(client, keys, cache_directory=str(folder)) as live:
            assert live.first["version"] == version_of(TWO), "the cache has the last good version"


def a_cache_that_cannot_be_written_does_no_harm(client, prefix, gateway):
    keys = with_config(gateway, prefix)
    with LiveConfig(client, keys, cache_directory="/dev/null/cache") as live:
        keys.apply(TWO)
        live.await_callbacks(TWO)
    with Resolver(client, service_of(prefix), cache_directory="/dev/null/cache") as resolver:
        announce(gateway, service_of(prefix), A)
        resolver.await_addresses(A)


def state_of(config):
    return config["version"], config["is_candidate"], config["from_cache"]


def the_cache_has_the_promoted_version_apart_from_the_candidate(client, prefix, gateway):
    keys = with_config(gateway, prefix)
    with tempfile.TemporaryDirectory() as scratch, client.driver.open(f"127.0.0.1:{free_ports(1)[0]}") as offline:
        def first_state(through, folder):
            with LiveConfig(through, keys, cache_directory=f"{scratch}/{folder}") as live:
                return state_of(live.first)

        fill_cache(client, keys, ONE, f"{scratch}/both")
        keys.start(CANDIDATE, EVERYONE)
        keys.apply(BAD)
        for folder in ("both", "only-candidate"):
            assert first_state(client, folder) == (version_of(CANDIDATE), True, False)
        assert first_state(offline, "both") == (version_of(CANDIDATE), True, True), "an outage during the release"
        keys.abort()
        assert first_state(client, "both") == (version_of(ONE), False, True), "a start after the abort"
        assert first_state(offline, "both") == (version_of(ONE), False, True), "an outage after the abort"
        assert REASON in refusal_of(client, keys, cache_directory=f"{scratch}/only-candidate")


def a_failed_write_of_the_cache_is_repeated(client, prefix, gateway):
    keys, service = with_config(gateway, prefix), service_of(prefix)
    announce(gateway, service, A)
    with tempfile.TemporaryDirectory() as scratch:
        folder = pathlib.Path(scratch, "cache")
        folder.touch()
        with LiveConfig(client, keys, cache_directory=str(folder)), Resolver(client, service, cache_directory=str(folder)):
            folder.unlink()
            keys.apply(ONE)
            announce(gateway, service, A)
            wait_for("the cache has both files", lambda: folder.exists() and len(os.listdir(folder)) == 2, CHANGE_TIMEOUT_S)


def a_client_waits_only_once_for_a_cluster_that_is_down(client, prefix, gateway):
    """If each start waited for itself, the rounds could not end within their waits, however fast the machine is."""
    keys, service, rounds = with_config(gateway, prefix), service_of(prefix), 10
    with tempfile.TemporaryDirectory() as folder, client.driver.open(f"127.0.0.1:{free_ports(1)[0]}") as offline:
        fill_cache(client, keys, ONE, folder)
        Resolver(client, service, cache_directory=folder).close()
        began = time.monotonic()
        started = []
        for _ in range(rounds):
            started += [LiveConfig(offline, keys, cache_directory=folder), Resolver(offline, service, cache_directory=folder),
                        offline.create("register", service=service, address=A)]
            assert time.monotonic() - began < rounds * START_TIMEOUT_S, "the starts share one wait"
        run_all({str(number): each.close for number, each in enumerate(started)})


SCENARIOS = [the_cache_is_private_and_serves_without_a_cluster, the_cache_serves_if_it_is_sound_and_nothing_on_offer_is,
             a_cache_that_cannot_be_written_does_no_harm, the_cache_has_the_promoted_version_apart_from_the_candidate,
             a_failed_write_of_the_cache_is_repeated, a_client_waits_only_once_for_a_cluster_that_is_down]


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


def an_instance_needs_only_the_permission_for_its_prefix(cluster, drivers):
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


def a_refused_certificate_does_not_lead_to_the_cache(cluster, drivers):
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
