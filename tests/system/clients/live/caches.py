"""Scenarios of the cache on the local disk."""

import os
import pathlib
import shutil
import stat
import tempfile
import time

from tests.support.adaptive_timeout import wait_for
from tests.support.ports import free_ports
from tests.system.clients.drivers import fails, run_all
from tests.system.clients.live.configs import BAD, ONE, REASON, TWO, await_report, refusal_of, with_config
from tests.system.clients.live.handles import CHANGE_TIMEOUT_S, LiveConfig, Resolver, raw_of
from tests.system.clients.live.layout import START_TIMEOUT_S, as_bytes, version_of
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
