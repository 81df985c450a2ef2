"""Scenarios of programs that give a health function. The server takes the steps of their releases."""

import contextlib
import pathlib
import tempfile
import time
import urllib.error

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.system.clients.direct import encode
from tests.system.clients.live.configs import ONE, THREE, TWO, await_report, with_config
from tests.system.clients.live.handles import LiveConfig, await_equal
from tests.system.clients.live.layout import version_of
from tests.system.clients.live.services import A, service_of

HEALTH_INTERVAL_S = 3


@contextlib.contextmanager
def ill_file():
    with tempfile.TemporaryDirectory() as folder:
        yield pathlib.Path(folder, "ill")


def take_step(keys, step, config=None, **fields):
    values = [{"name": encode(name), "value": encode(value)} for name, value in (config or {}).items()]
    keys.gateway.post("keel/releases/step", prefix=encode(keys.prefix), step=step, values=values, target={"percent": 100}, **fields)


def await_health(keys, config, *is_unhealthy):
    """Waits until the instances, in the order of their names, report this config and this health."""
    def read():
        reports = sorted(keys.reports().values(), key=lambda report: report["instance"])
        return [(report["version"], report.get("unhealthy", False)) for report in reports]

    await_equal(read, [(version_of(config), each) for each in is_unhealthy], "the versions and the health in the reports")


def a_candidate_that_breaks_one_instance_of_three_waits_for_it(client, prefix, gateway):
    keys = with_config(gateway, prefix)
    with ill_file() as ill, LiveConfig(client, keys, instance="a", ill_file=str(ill)), \
            LiveConfig(client, keys, instance="b"), LiveConfig(client, keys, instance="c"):
        await_health(keys, ONE, False, False, False)
        take_step(keys, "START", TWO)
        ill.touch()
        await_health(keys, TWO, True, False, False)
        adoption = gateway.post("keel/releases/describe", prefix=encode(prefix))["release"]["adoption"]
        assert (adoption["running"], adoption["chosen"]) == ("2", "3")
        assert [(each["kind"], each["instances"]) for each in adoption["objections"]] == [("UNHEALTHY", [{"name": "a"}])]
        with pytest.raises(urllib.error.HTTPError):
            take_step(keys, "PROMOTE")
        ill.unlink()
        await_health(keys, TWO, False, False, False)
        take_step(keys, "PROMOTE")


def an_instance_that_was_unhealthy_does_not_block_its_cure(client, prefix, gateway):
    keys = with_config(gateway, prefix)
    with ill_file() as ill:
        ill.touch()
        with LiveConfig(client, keys, ill_file=str(ill)):
            await_health(keys, ONE, True)
            take_step(keys, "START", TWO)
            await_health(keys, TWO, True)
            take_step(keys, "PROMOTE", dry_run=True)
            take_step(keys, "ABORT")
            take_step(keys, "START", THREE)
        with LiveConfig(client, keys, ill_file=str(ill)):
            await_health(keys, THREE, True)
            # Any instance that has just restarted causes these two.
            take_step(keys, "PROMOTE", overruled=["STOPPED", "STARTING"])


def the_first_report_of_a_version_has_its_own_health(client, prefix, gateway):
    keys = with_config(gateway, prefix)
    with ill_file() as ill, LiveConfig(client, keys, ill_file=str(ill)):
        await_health(keys, ONE, False)
        ill.touch()
        keys.apply(TWO)
        assert await_report(keys, TWO)[1]["unhealthy"] is True


def an_unhealthy_instance_keeps_its_report_and_leaves_its_service(client, prefix, gateway):
    service, keys = service_of(prefix), with_config(gateway, prefix)

    def await_state(config, is_unhealthy):
        await_health(keys, config, is_unhealthy)
        await_equal(lambda: len(gateway.list(f"services/{service}/")), 0 if is_unhealthy else 1, "the registrations")

    with ill_file() as ill:
        ill.touch()
        with client.create("register", service=service, address=A, ill_file=str(ill)), LiveConfig(client, keys, ill_file=str(ill)):
            assert not gateway.list(f"services/{service}/")
            await_state(ONE, True)
            first = keys.reports().keys()
            for illness, before, after in (("throw", ONE, TWO), ("hang", TWO, THREE)):
                ill.unlink()
                await_state(before, False)
                ill.write_text(illness)
                await_state(before, True)
                keys.apply(after)
                await_state(after, True)
            ill.unlink()
            await_state(THREE, False)
            assert keys.reports().keys() == first, "the report has kept its lease"


def a_flapping_instance_writes_at_most_once_in_an_interval(client, prefix, gateway):
    keys = with_config(gateway, prefix)
    began = time.monotonic()
    with ill_file() as ill, LiveConfig(client, keys, ill_file=str(ill)):
        key, _ = await_report(keys, ONE)

        def flap():
            ill.unlink() if ill.exists() else ill.touch()
            return int(gateway.find(key)["version"]) > 2

        wait_for("two changes of the report", flap, 300)
        assert int(gateway.find(key)["version"]) <= 1 + (time.monotonic() - began) / HEALTH_INTERVAL_S


SCENARIOS = [a_candidate_that_breaks_one_instance_of_three_waits_for_it, an_instance_that_was_unhealthy_does_not_block_its_cure,
             the_first_report_of_a_version_has_its_own_health, an_unhealthy_instance_keeps_its_report_and_leaves_its_service,
             a_flapping_instance_writes_at_most_once_in_an_interval]
