"""Runs keelctl and waits for archives."""

import json
import subprocess
import time

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import PATIENT_CLIENT
from tests.support.settings import program_path

KEELCTL = program_path("keelctl")
TIMEOUT_S = 300
# For a `keelctl restore --data-dir` whose member never starts.
UNUSED_MEMBER = ("--drill", "--name=a", "--initial-cluster=a=http://127.0.0.1:1")


def keelctl(*arguments, member=None):
    """Runs a command that needs no cluster, or one that uses `member`."""
    if member is not None:
        # These two commands run without a majority, so some of their calls only wait for the timeout.
        timeouts = () if arguments[0] in ("doctor", "restore") else PATIENT_CLIENT
        return member.cluster.run_client(KEELCTL, *timeouts, *arguments, endpoints=[member], timeout_s=TIMEOUT_S)
    return subprocess.run([KEELCTL, *arguments], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIMEOUT_S,
                          check=False)


def succeeds(*arguments, member=None):
    result = keelctl(*arguments, member=member)
    assert result.returncode == 0, f"{' '.join(arguments)}: {result.stderr}"
    return result.stdout


def wait_until_archived(cluster):
    """Waits until the archive contains all entries so far."""
    end = cluster.leader().last_index()

    def has_all():
        """The exposure counts only applied entries, and is 0 on a member that no longer leads."""
        leader = cluster.leader()
        return ((leader.metric("etcd_server_proposals_applied_total") or 0) >= end
                and leader.metric("keel_archive_exposure_seconds") == leader.metric("keel_archive_alarm") == 0 and leader.leads())
    wait_for("the archive has received all entries", has_all)


def wait_until_voters(cluster):
    """The members that join a restored one begin as learners."""
    for member in cluster.members:
        wait_for(f"{member.name} is a voter", lambda: member.metric("etcd_server_is_learner") == 0, 60)


def now_ms():
    return time.time_ns() // 1_000_000


def make_leader(cluster, target):
    def moved():
        leader = cluster.leader()
        if leader is target:
            return True
        status = json.loads(succeeds("endpoint", "status", "-w", "json", member=target))
        keelctl("move-leader", f"{status[0]['Status']['header']['member_id']:x}", member=leader)
        return False
    wait_for(f"{target.name} leads", moved, pause_s=0.2)
