"""Tests every ability of the libraries, and that they work with each other."""

import contextlib
import re

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER
from tests.system.clients import abilities
from tests.system.clients.drivers import (
    for_each,
    run_scenario,
)


@pytest.mark.cluster(nodes=1, shared=True)
@pytest.mark.parametrize("scenario", abilities.SCENARIOS)
def test_every_ability_works(cluster, drivers, scenario):
    run_scenario(scenario, cluster, drivers)


@pytest.mark.cluster(nodes=1)
def test_languages_share_values_locks_and_elections(cluster, drivers):
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(driver.open(cluster.members[0].endpoint)) for driver in drivers]
        for writer, successor in zip(clients, clients[1:] + clients[:1]):
            for kind, value in abilities.TYPED_VALUES.items():
                writer.put_typed(key=kind, type=kind, value=value)
                for reader in clients:
                    assert reader.get_typed(key=kind, type=kind)["value"] == value, f"{reader.driver.name} reads {writer.driver.name}"
            for op, fields in (("lock", {"lock": "shared"}), ("campaign", {"election": "shared", "value": writer.driver.name})):
                with writer.create(op, ttl_s=abilities.LONG_TTL_S, **fields):
                    waiting = successor.begin(op, ttl_s=abilities.LONG_TTL_S, **fields)
                    wait_for("both are in the queue", lambda: len(writer.list(prefix=abilities.LOCKS)["kvs"]) == 2)
                    assert successor.leader(election="shared")["value"] == fields.get("value", "")
                    assert not waiting.future.done(), f"{successor.driver.name} waits for {writer.driver.name}"
                waiting.await_reply()
                waiting.close()


@pytest.mark.cluster(nodes=3, extra=[STEADY_LEADER])
def test_one_follower_is_enough_to_find_the_leader_and_the_others(cluster, drivers):
    leader, seed = cluster.leader(), cluster.follower()

    def count_writes(member):
        return sum(map(float, re.findall(r'^grpc_server_started_total{.*"(?:Put|Txn)".*} (\S+)$', member.fetch("/metrics")[1], re.M)))

    def writes_go_to_the_leader(client):
        before = count_writes(leader)
        for _ in range(5):
            client.put(key="k", value="v")
        return count_writes(leader) >= before + 5

    with contextlib.ExitStack() as stack:
        clients = {driver: stack.enter_context(driver.open(seed.endpoint)) for driver in drivers}
        for driver, client in clients.items():
            for _ in range(3):  # a client that takes the members in turn could be lucky once
                wait_for(f"{driver.name} sends its writes to the leader", lambda: writes_go_to_the_leader(client))
        seed.kill()
        reads = for_each(clients, lambda driver: [clients[driver].read("k") for _ in range(3)])
        assert reads == dict.fromkeys(reads, ["v"] * 3)
