"""Tests that the numbers of tables skip those which lost writes may have taken, and only then."""

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import STEADY_LEADER, Cluster
from tests.system.backup.calls import succeeds, wait_until_archived

pytestmark = pytest.mark.cluster(nodes=1, starts=False, extra=[STEADY_LEADER])


def insert(member):
    return int(succeeds("table", "insert", "orders", "{}", member=member))


def test_a_replacement_skips_numbers_and_a_second_one_skips_those_of_the_first(cluster, keeld):
    archive, snapshot, member = cluster.directory / "archive", str(cluster.directory / "a.keel"), cluster.members[0]
    archive.mkdir()
    cluster.start(f"--archive={archive}")
    wait_for("the archive has a base from before the first write", lambda: list(archive.rglob("base-*")))
    succeeds("table", "create", "orders", member=member)
    assert insert(member) == 1
    succeeds("snapshot", "save", snapshot, member=member)
    wait_until_archived(cluster)
    member.stop()
    first_folder, = archive.iterdir()
    for flags, number in (((f"--restore-from={snapshot}", "--restore-skip-ids=0"), 2),
                          ((f"--restore-from={snapshot}", "--restore-skip-ids=50"), 52),
                          ((f"--restore-from={archive}", f"--archive={archive}"), 1_000_002),
                          ((f"--restore-from={first_folder}", "--restore-to-revision=2", f"--archive={archive}"), 2_000_001)):
        with Cluster(keeld, nodes=1, extra=[STEADY_LEADER, *flags]) as restored:
            assert insert(restored.members[0]) == number
            if f"--archive={archive}" in flags:
                wait_until_archived(restored)
    with Cluster(keeld, nodes=1, extra=[STEADY_LEADER], starts=False) as restored:
        one, = restored.members
        succeeds("snapshot", "restore", snapshot, f"--name={one.name}", f"--data-dir={one.data_dir}", f"--initial-cluster={restored.initial}",
                 "--initial-cluster-token=test")
        restored.start()
        assert insert(one) == 2
