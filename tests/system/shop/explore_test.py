"""Tries faults at each call of the shop's services, and checks the books after each run. stories.py has the commands."""

import shlex
import subprocess
import sys

import pytest

from examples.shop.launcher.keel import ENVIRONMENT
from tests.support.settings import ROOT, program_path
from tests.system.shop.stories import STORIES


def explore(story, *flags):
    commands = [f"--{role}={shlex.quote(sys.executable)} -m tests.system.shop.stories {story} {role}" for role in ("setup", "drive", "rival", "check")]
    service = ["sh", "-c", 'exec "$0" --endpoints=$KEELCTL_ENDPOINTS --timeout_ms=20000 --port=$KEEL_RUN_PORT', program_path(f"shop-{STORIES[story].explored}")]
    subprocess.run([program_path("keel-sandbox"), "explore", "--timeout=3m", *flags, *commands, "--", *service], cwd=ROOT, env=ENVIRONMENT, check=True)


def test_no_lost_reply_or_pause_sells_the_last_item_twice():
    explore("checkout", "--faults=lost-reply,pause")


@pytest.mark.slow
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("story", STORIES)
def test_no_fault_at_any_call_breaks_the_shop(story):
    explore(story)
