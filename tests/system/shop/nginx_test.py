"""Tests the example shop behind nginx."""

import pytest

from examples.shop.launcher import drills
from tests.system.shop.shops import PATIENT, TemporaryShop, check_pages

pytestmark = pytest.mark.xdist_group("shop_nginx")


@pytest.fixture(scope="module")
def shop():
    with TemporaryShop(PATIENT, "--balancer=nginx") as running:
        yield running


def test_the_balancer_serves_the_pages_and_nothing_else(shop):
    check_pages(shop)


# The last drill does not restart the processes that it kills.
@pytest.mark.parametrize("drill", ["balancing", "capacity", "redundancy"])
def test_the_drill_passes(shop, drill):
    drills.DRILLS[drill](shop)
