"""Kills and freezes the shop's processes. The tests do not check the drill's goals, which depend on the machine's speed."""

import random

import pytest

from examples.shop.launcher import drills
from examples.shop.launcher.main import DRILL_FLAGS
from examples.shop.launcher.shop import SERVICES
from tests.system.shop.shops import TemporaryShop


@pytest.fixture
def shop():
    with TemporaryShop("--balance=least-connections", flags=DRILL_FLAGS) as running:
        yield running


def test_every_kind_of_process_is_killed_and_frozen_and_the_books_stay_exact(shop):
    # The instances freeze for longer than their leases last, and the leader for longer than an election.
    faults = [drills.Fault(["leader", "agent"], freeze_s=0), drills.Fault(["follower", *SERVICES], freeze_s=4),
              drills.Fault(["leader", "agent"], freeze_s=2), drills.Fault(["follower", *SERVICES], freeze_s=0)]
    drills.chaos(shop, checks_goals=False, faults=[*faults, next(drills.random_faults(random.Random(1), 3600))])


@pytest.mark.soak
@pytest.mark.heavy
@pytest.mark.timeout(1800)
def test_ten_minutes_of_chaos_leave_the_books_exact(shop):
    shop.options.time, shop.options.customers = 600, 8
    drills.chaos(shop, checks_goals=False)
