"""Tests that a closed client frees its files, threads and tasks."""

import contextlib
import os

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.system.clients import abilities
from tests.system.clients.drivers import (
    for_each,
)
from tests.system.clients.live import services


@pytest.mark.cluster(nodes=1)
@pytest.mark.parametrize("count", [60, pytest.param(1000, marks=pytest.mark.slow)])
def test_closed_clients_leave_nothing_behind(cluster, all_drivers, count):
    """Each client writes, watches and holds a lease. Every other one is closed while its watch is open.
    The first ones also have a config, a registration and a resolver."""
    def use_live_objects(client, closes):
        handles = [client.create("load_config", name="config", prefix="idle/", allow_empty=True),
                   client.create("register", name="registration", service=client.driver.name, address=services.A),
                   client.create("resolve", name="resolver", service="idle")]
        if closes or client.driver.name == "cpp":  # in C++ they must not outlive their client
            for handle in handles:
                handle.close()

    def use_clients(driver, how_many):
        for number in range(how_many):
            with driver.open(cluster.members[0].endpoint, name="client") as client:
                client.put(key="k", value="v")
                if driver.is_complete:
                    watch = client.create("watch", name="watch", key="idle")
                    client.create("lease", name="lease", ttl_s=abilities.LONG_TTL_S).close()
                    if number < 40:
                        use_live_objects(client, closes=number % 2)
                    if number % 2:
                        watch.close()

    def count_resources(driver):
        files, threads = (len(os.listdir(f"/proc/{driver.process.pid}/{folder}")) for folder in ("fd", "task"))
        return {"files": files, "threads": threads, "tasks": driver.call("census")["tasks"]}

    def measure(shared):
        with shared.language.start(shared.name) as driver:
            use_clients(driver, 16)
            before = count_resources(driver)
            use_clients(driver, count)
            with contextlib.suppress(AssertionError):
                # Runtimes start some threads of their own at any time.
                wait_for("resources are freed", lambda: all(now <= before[name] + 12 for name, now in count_resources(driver).items()))
                print(f"{driver.name}: {before} before {count} clients, {count_resources(driver)} afterwards", flush=True)
                return
            raise AssertionError(f"{before} before {count} clients, but {count_resources(driver)} afterwards")

    for_each(all_drivers, measure)
