"""Tests the libraries with etcd, which lacks Keel's sessions and additions."""

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import Cluster
from tests.support.settings import program_path
from tests.system.clients import abilities
from tests.system.clients.direct import LossyCluster
from tests.system.clients.drivers import await_reply, fails, for_each, open_clients, run_scenario
from tests.system.clients.live import caches, configs, releases, services


def start_etcd(_, kind=Cluster, **options):
    return kind(program_path("etcd"), **options)


@pytest.mark.cluster(make=start_etcd, nodes=1, shared=True)
@pytest.mark.parametrize("scenario", abilities.COMMON + abilities.ETCD_ONLY)
def test_with_etcd_an_ability_works_or_fails_clearly(cluster, drivers, scenario):
    run_scenario(scenario, cluster, drivers)


@pytest.mark.cluster(make=start_etcd, nodes=1, shared=True)
@pytest.mark.parametrize("scenario", configs.SCENARIOS + releases.SCENARIOS + services.SCENARIOS + caches.SCENARIOS)
def test_with_etcd_live_config_and_services_work(cluster, drivers, scenario):
    run_scenario(scenario, cluster, drivers)


@pytest.mark.cluster(make=start_etcd, kind=LossyCluster)
def test_without_sessions_a_write_is_not_repeated(cluster, all_drivers):
    def check_write(driver):
        with fails("outcome_unknown") if driver.is_complete else fails("outcome_unknown", "other"):
            await_reply(sent[driver.name])
        assert int(cluster.gateway.find(driver.name)["version"]) == 1, "executions"

    with open_clients(cluster, all_drivers) as clients:
        with cluster.losing_replies():
            sent = {driver.name: clients[driver].send("put", key=driver.name, value="v") for driver in all_drivers}
            wait_for("the writes are executed", lambda: all(map(cluster.gateway.find, sent)))
        for_each(all_drivers, check_write)
