"""Tests real members near the limits of --max-request-bytes and --quota-backend-bytes."""

import base64
import random

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client
from tests.support.cluster import STEADY_LEADER

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])
TIMEOUT_S = 60
MIB = 1 << 20
QUOTA_BYTES = 8 * MIB
CHOOSE = random.Random(1)


def random_text(size_bytes):
    return base64.b64encode(CHOOSE.randbytes(size_bytes * 3 // 4)).decode()


def put(client, key, value):
    """Repeats the put until it succeeds, because an election or an alarm may refuse it for a while."""
    wait_for("a put succeeds", lambda: client.tries(key, value, TIMEOUT_S), TIMEOUT_S)


@pytest.mark.cluster(extra=(f"--max-request-bytes={16 * MIB}",))
def test_a_put_of_15_mib_reaches_all_members(cluster):
    """A follower forwards the put. The other follower is down and gets it later."""
    value = random_text(15 * MIB)
    follower, late = cluster.others(cluster.leader())
    late.kill()
    with Client([follower]) as client:
        put(client, "large", value)
    late.start()
    cluster.wait_healthy()
    for member in cluster.members:
        with Client([member], TIMEOUT_S) as client:
            assert client.get("large") == value, f"{member.name} has the value"


@pytest.mark.cluster(nodes=1, extra=(f"--quota-backend-bytes={QUOTA_BYTES}",))
def test_overwriting_one_key_does_not_fill_the_quota(cluster):
    """Each round writes twice the quota. The member must free the space without an operator."""
    member = cluster.members[0]
    with Client([member], TIMEOUT_S) as client:
        for _ in range(8):
            for _ in range(64):
                value = random_text(QUOTA_BYTES // 32)
                put(client, "key", value)
            wait_for("the size is within the quota", lambda: client.status(TIMEOUT_S).dbSize <= QUOTA_BYTES, TIMEOUT_S)
        assert client.get("key") == value, "the key has its last value"
    wait_for("the files of the store are small", lambda: sum(
        file.stat().st_size for file in member.data_dir.rglob("*.ldb")) <= 2 * QUOTA_BYTES, TIMEOUT_S)
    assert "event=quota_reached" in member.log()
    assert member.metric("keel_forced_compactions_total", 30) > 0, "a metric counts the compactions"
