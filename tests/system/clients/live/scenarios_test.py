"""Runs the scenarios of live config and services on a healthy member."""

import pytest

from tests.system.clients.drivers import run_scenario
from tests.system.clients.live import caches, configs, health, releases, services


@pytest.mark.cluster(nodes=1, shared=True)
@pytest.mark.parametrize("scenario", configs.SCENARIOS + releases.SCENARIOS + services.SCENARIOS + caches.SCENARIOS + health.SCENARIOS)
def test_live_config_and_services_work(cluster, drivers, scenario):
    run_scenario(scenario, cluster, drivers)
