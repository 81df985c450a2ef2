"""Tests that --force-new-cluster makes no second cluster when it is used by mistake, or left in place."""

import json
import shutil

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.cluster import STEADY_LEADER

FORCE = "--force-new-cluster"
pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])


def check_refused(member, reason):
    before = len(member.log())
    member.start(FORCE)
    assert wait_for_end(member.process, 60) == 1
    assert reason in member.log()[before:]


def count_new_clusters(cluster):
    return sum(member.log().count("event=new_cluster") for member in cluster.members)


def kill_all(cluster):
    for member in cluster.running():
        member.kill()


def header_of(member):
    return json.loads(member.cluster.etcdctl("get", "k", "-w=json", endpoints=[member]).stdout)["header"]


def test_the_member_keeps_its_id_and_its_revisions(cluster):
    first = cluster.members[0]
    assert first.put("k", "old") and first.put("k", "new")
    before = header_of(first)
    kill_all(cluster)
    first.start(FORCE)
    cluster.wait_healthy([first])
    after = header_of(first)
    assert (after["member_id"], after["revision"]) == (before["member_id"], before["revision"])
    assert after["cluster_id"] != before["cluster_id"]
    assert cluster.etcdctl("get", "k", f"--rev={before['revision'] - 1}", endpoints=[first]).stdout == "k\nold\n"


def test_it_is_refused_while_a_majority_answers_and_stays_refused(cluster):
    first, second, third = cluster.members
    first.kill()
    third.kill()
    check_refused(first, "a majority of the cluster answered (n2 and this member)")
    second.kill()
    check_refused(first, f"delete {first.data_dir}/forced")
    cluster.start()
    assert first.put("a", "b") and third.has("a", "b")


@pytest.mark.cluster(nodes=4)
def test_a_minority_that_answers_does_not_prevent_it(cluster):
    for member in cluster.members[:3]:
        member.kill()
    cluster.members[0].start(FORCE)
    cluster.wait_healthy(cluster.members[:1])


def test_of_members_that_get_the_flag_together_at_most_one_goes_on(cluster):
    kill_all(cluster)
    for member in cluster.members:
        member.start(FORCE)
    wait_for("all have decided", lambda: all(one.is_healthy() or "was refused" in one.log() for one in cluster.members))
    assert len([one for one in cluster.members if "was refused" not in one.log()]) <= 1


@pytest.mark.cluster(nodes=2)
def test_it_can_stay_in_the_flags_of_all_members_until_the_next_disaster(cluster):
    first, second = cluster.members
    kill_all(cluster)
    cluster.extra.append(FORCE)
    first.start()
    cluster.wait_healthy([first])
    check_refused(second, "n1 was going on without this one")
    shutil.rmtree(second.data_dir)
    second.join(cluster.add(second))
    cluster.wait_healthy()
    kill_all(cluster)
    for member in cluster.members:
        member.start()
        wait_for("it runs while no other member answers", lambda: member.fetch("/livez")[0] == 200)
        member.kill()
    cluster.start()
    assert first.put("a", "b") and second.has("a", "b")
    assert count_new_clusters(cluster) == 1
    kill_all(cluster)
    assert f"delete {second.data_dir}/forced" in second.log()
    (second.data_dir / "forced").unlink()
    second.start()
    second.await_values({"a": "b"})
