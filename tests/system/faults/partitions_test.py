"""Tests silent leaders, partial partitions and the placement of the leader. The partitions need root.

No case asserts a time. With ONLY_DETECTOR the election timeout is longer than a case waits, so only the detector of silent
leaders can explain an election. A busy machine may cause further elections, so only cases with slow timers forbid them."""

import concurrent.futures
import contextlib
import itertools
import queue
import time

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client, describe, rpc
from tests.support.cluster import CALL_TIMEOUT_S
from tests.support.hosts import HostsCluster, call, encode, post, writes

ONLY_DETECTOR = ["--election-timeout=50000"]
# The detector needs seconds with these heartbeats, so a busy machine causes no election.
SLOW_MOTION = [*ONLY_DETECTOR, "--heartbeat-interval=1000"]
LONGER_THAN_SUSPICION_S = 5  # in slow motion
# With the default flags, every timer of elections fires at least once in this time.
QUIET_S = 3
# A preferred member gets the leadership when it has replied steadily for five election timeouts.
QUICK_RETURN = ["--election-timeout=500"]
NO_EFFECT = ("UNAVAILABLE: etcdserver: leader changed", "UNAVAILABLE: etcdserver: no leader")
HAS_LEADER = [("hasleader", "true")]


def terms(members):
    return [member.metric("keel_raft_term") for member in members]


def count_suspicions(member):
    return member.log().count(" lost leader ")


def write_through(members, value="value"):
    for member in members:
        wait_for(f"{member.name} accepts a write", lambda: writes(member, value=value))


def await_value(members, value):
    for member in members:
        wait_for(f"{member.name} returns '{value}'",
                 lambda: encode(value) in str(post(member, "/v3/kv/range", {"key": encode("key")})))


def settled_leader(cluster):
    write_through(cluster.running())
    return cluster.leader()


@contextlib.contextmanager
def frozen(*members):
    for member in members:
        member.freeze()
    yield
    for member in members:
        member.wake()


# Silent leaders


def replace_leaders(cluster, silence):
    """Silences the leader twice, so that the detector must also work for a leader that it has elected."""
    for value in ("first", "second"):
        old = settled_leader(cluster)
        with silence(old):
            write_through(cluster.others(old), value)
        await_value([old], value)


@pytest.mark.cluster(extra=ONLY_DETECTOR)
def test_a_frozen_leader_is_replaced_before_the_election_timeout(cluster):
    replace_leaders(cluster, frozen)


@pytest.mark.cluster(make=HostsCluster, nodes=5, extra=ONLY_DETECTOR)
def test_a_leader_that_is_cut_off_is_replaced_before_the_election_timeout(cluster):
    @contextlib.contextmanager
    def cut_off(member):
        cluster.cut_off(member)
        yield
        cluster.heal()

    replace_leaders(cluster, cut_off)


@contextlib.contextmanager
def without_suspicion(cluster):
    before, suspicions = terms(cluster.members), [count_suspicions(member) for member in cluster.members]
    yield
    write_through(cluster.members)
    assert terms(cluster.members) == before, "the terms"
    assert [count_suspicions(member) for member in cluster.members] == suspicions, "how often each member has lost its leader"


@pytest.mark.cluster(extra=SLOW_MOTION)
def test_a_follower_that_was_frozen_does_not_blame_the_leader(cluster):
    follower = cluster.others(settled_leader(cluster))[0]
    with without_suspicion(cluster), frozen(follower):
        time.sleep(LONGER_THAN_SUSPICION_S)


@pytest.mark.cluster(extra=SLOW_MOTION)
def test_a_pause_of_all_members_causes_no_election(cluster):
    """The followers wake first, and find no heartbeat in their sockets."""
    leader = settled_leader(cluster)
    with without_suspicion(cluster), frozen(leader):
        with frozen(*cluster.others(leader)):
            time.sleep(LONGER_THAN_SUSPICION_S)
        time.sleep(0.1)


# Requests during a failover


@pytest.mark.cluster(extra=ONLY_DETECTOR)
def test_writes_that_were_forwarded_to_a_frozen_leader_are_settled(cluster):
    """Each write succeeds, or fails with an error that promises no effect. The old leader finds the writes in its sockets when it
    wakes, and must keep that promise."""
    old = settled_leader(cluster)
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Client([member])) for member in cluster.others(old)]
        for client in clients:
            client.get("key")  # opens the connection
        with frozen(old):
            puts = {key: client.kv.Put.future(rpc.PutRequest(key=key.encode(), value=b"x"), timeout=CALL_TIMEOUT_S)
                    for key, client in zip((f"forwarded/{number}" for number in range(10)), itertools.cycle(clients))}
            errors = {key: describe(put.exception()) for key, put in puts.items() if put.exception()}
        assert [error for error in errors.values() if error not in NO_EFFECT] == [], "errors that leave the outcome open"
        write_through([old])
        assert clients[0].keys("forwarded/") == set(puts) - set(errors), "the keys that were written"
        found = clients[0].kv.Range(rpc.RangeRequest(key=b"forwarded/", range_end=b"forwarded0"), timeout=CALL_TIMEOUT_S).kvs
        assert [each.key for each in found if each.version != 1] == [], "keys that were written twice"


@pytest.mark.cluster(extra=ONLY_DETECTOR)
def test_a_read_and_a_renewal_go_on_to_the_new_leader(cluster):
    old = settled_leader(cluster)
    with Client(cluster.others(old)[:1]) as client:
        lease = client.lease.LeaseGrant(rpc.LeaseGrantRequest(TTL=600), timeout=CALL_TIMEOUT_S)
        with frozen(old):
            read = client.kv.Range.future(rpc.RangeRequest(key=b"key"), timeout=CALL_TIMEOUT_S)
            renewals = client.lease.LeaseKeepAlive(iter([rpc.LeaseKeepAliveRequest(ID=lease.ID)]), timeout=CALL_TIMEOUT_S)
            assert next(renewals).TTL == lease.TTL, "the TTL after the renewal"
            assert read.result().kvs[0].value == b"value", "the value"


def open_watch(stack, client):
    requests = queue.Queue()
    stack.callback(requests.put, None)
    requests.put(rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=b"key")))
    replies = client.watch.Watch(iter(requests.get, None), metadata=HAS_LEADER, timeout=4 * CALL_TIMEOUT_S)
    assert next(replies).created, "the watch is created"
    return replies


@pytest.mark.cluster(extra=ONLY_DETECTOR)
def test_watches_with_hasleader_survive_a_short_election(cluster):
    """The third member is frozen at first, so the election lasts much longer than the detector needs, but less than the election
    timeout. One watch begins before the election, and one during it."""
    old = settled_leader(cluster)
    follower, third = cluster.others(old)
    with Client([follower]) as client, contextlib.ExitStack() as stack:
        watches = [open_watch(stack, client)]
        with frozen(old):
            with frozen(third):
                time.sleep(QUIET_S)
                watches.append(open_watch(stack, client))
            write_through([follower], "after")
            for watch in watches:
                assert next(watch).events[0].kv.value == b"after", "the next event"


@pytest.mark.cluster(extra=ONLY_DETECTOR)
def test_the_shortest_lease_follows_the_election_timeout(cluster):
    def grant_shortest(member):
        return wait_for("a lease", lambda: post(member, "/v3/lease/grant", {"TTL": 1}))["TTL"]

    old = settled_leader(cluster)
    assert grant_shortest(old) == "75", "the shortest TTL"
    with frozen(old):
        assert grant_shortest(cluster.others(old)[0]) == "75", "the shortest TTL after a failover"


# Partial partitions


def put(member):
    return call(member, "/v3/kv/put", {"key": encode("key"), "value": encode("during")}, CALL_TIMEOUT_S)


def read(member):
    return call(member, "/v3/kv/range", {"key": encode("key")}, CALL_TIMEOUT_S)


def keeps_leading(leader, connected, refusing=(), seconds=QUIET_S):
    """Returns whether the leader keeps its term that long. If it does, every write through the members in `connected` must have
    succeeded, and those in `refusing` must have answered a write and a read with UNAVAILABLE."""
    term, ends, replies = terms([leader]), time.monotonic() + seconds, []
    with concurrent.futures.ThreadPoolExecutor() as pool:
        refusals = [pool.submit(request, member) for member in refusing for request in (put, read)]
        while time.monotonic() < ends or not all(each.done() for each in refusals):
            replies += [(member.name, *put(member)) for member in connected]
            time.sleep(0.1)
    if not leader.leads() or terms([leader]) != term:
        return False
    assert [reply for reply in replies if reply[1] != 200] == [], "failed writes in the majority"
    for status, reply in (each.result() for each in refusals):
        assert status == 503 and reply["code"] == grpc.StatusCode.UNAVAILABLE.value[0], f"{reply} is UNAVAILABLE"
    return True


def survive(cluster, links, break_links=HostsCluster.block, refusing=False):
    """Breaks the links, each from a sender to a receiver. A member that can still talk with a majority must lead and stay."""
    def connected(member):
        return [other for other in cluster.members if (member, other) not in links and (other, member) not in links]

    def is_stable():
        leader = cluster.leader(among=[member for member in cluster.members if 2 * len(connected(member)) > len(cluster.members)])
        outside = [member for member in cluster.members if refusing and member not in connected(leader)]
        return keeps_leading(leader, connected(leader), outside)

    break_links(cluster, links)
    wait_for("a leader stays", is_stable)
    cluster.heal()
    await_value(cluster.members, "during")


def links_outside(cluster, *groups):
    """Returns all links except those between two members of one group."""
    return [link for link in itertools.permutations(cluster.members, 2) if not any(set(link) <= set(group) for group in groups)]


def leader_first(cluster):
    leader = settled_leader(cluster)
    return [leader, *cluster.others(leader)]


@pytest.mark.cluster(make=HostsCluster, nodes=5)
def test_writes_go_on_in_a_bridge(cluster):
    members = leader_first(cluster)
    survive(cluster, links_outside(cluster, members[:3], members[2:]))


@pytest.mark.cluster(make=HostsCluster, nodes=5)
def test_writes_go_on_when_only_one_member_reaches_the_others(cluster):
    """That member still hears the old leader, which has no majority (pitfall 27)."""
    *members, centre = leader_first(cluster)
    survive(cluster, links_outside(cluster, *((centre, member) for member in members)))


@pytest.mark.cluster(make=HostsCluster, nodes=5)
def test_writes_go_on_in_a_ring(cluster):
    members = leader_first(cluster)
    survive(cluster, links_outside(cluster, *zip(members, members[1:] + members[:1])))


@pytest.mark.cluster(make=HostsCluster)
def test_a_leader_that_cannot_send_is_replaced(cluster):
    leader, *followers = leader_first(cluster)
    survive(cluster, [(leader, follower) for follower in followers])


@pytest.mark.cluster(make=HostsCluster)
def test_a_leader_that_cannot_receive_is_replaced(cluster):
    """Its heartbeats still arrive, so it must step down by itself."""
    leader, *followers = leader_first(cluster)
    survive(cluster, [(follower, leader) for follower in followers])


@pytest.mark.cluster(make=HostsCluster)
def test_a_leader_that_receives_no_packets_is_replaced(cluster):
    """It gets no acknowledgements of TCP either, so its heartbeats arrive only at first."""
    leader, *followers = leader_first(cluster)
    survive(cluster, [(follower, leader) for follower in followers], HostsCluster.drop_packets)


@pytest.mark.cluster(make=HostsCluster)
def test_writes_go_on_with_one_way_links_to_and_from_a_follower(cluster):
    for direction in (1, -1):
        survive(cluster, [tuple(leader_first(cluster)[:2][::direction])])


@pytest.mark.cluster(make=HostsCluster)
def test_a_member_without_its_link_to_the_leader_answers_unavailable(cluster):
    leader, follower, _ = leader_first(cluster)
    survive(cluster, [(leader, follower), (follower, leader)], refusing=True)


@pytest.mark.cluster(make=HostsCluster, extra=SLOW_MOTION)
def test_a_member_without_its_link_to_the_leader_causes_no_election(cluster):
    """Nothing is written during the fault, so the member's log is good enough to win."""
    leader, follower, _ = leader_first(cluster)
    await_value(cluster.members, "value")
    before, suspicions = terms(cluster.members), count_suspicions(follower)
    cluster.block([(leader, follower), (follower, leader)])
    wait_for("the follower suspects the leader", lambda: count_suspicions(follower) > suspicions)
    time.sleep(1)  # for its campaigns
    cluster.heal()
    write_through(cluster.members)
    assert terms(cluster.members) == before, "the terms"


# The placement of the leader


def start_with_priorities(cluster, *priorities):
    """Starts the members of a cluster that has not run yet. The last one restarts when the others have a leader without it."""
    for member, priority in zip(cluster.members, priorities):
        member.start(leader_priority=priority)
    cluster.wait_healthy()
    *others, last = cluster.members
    last.kill()
    write_through(others)
    last.start(leader_priority=priorities[-1])
    write_through([last])
    return cluster.members


def await_leader(member):
    """Keeps writing, because only further writes show that a disk has recovered from a slow one."""
    wait_for(f"{member.name} leads", lambda: writes(member, key="waiting") and member.leads(), 60)


def move_leader(leader, target):
    status = wait_for("the status", lambda: post(target, "/v3/maintenance/status", {}))
    return call(leader, "/v3/maintenance/transfer-leadership", {"targetID": status["header"]["member_id"]}, CALL_TIMEOUT_S)


@pytest.mark.cluster(starts=False, extra=QUICK_RETURN)
def test_leadership_moves_to_the_preferred_member_and_returns_after_its_crash(cluster):
    *others, preferred = start_with_priorities(cluster, None, None, 2)
    await_leader(preferred)
    preferred.kill()
    write_through(others, "missed")
    preferred.start(leader_priority=2)
    await_leader(preferred)
    await_value([preferred], "missed")


@pytest.mark.cluster(starts=False, extra=QUICK_RETURN)
def test_a_restart_changes_the_priority(cluster):
    """Without the flag, the priority is 1 again."""
    _, second, first = start_with_priorities(cluster, 1, 2, 3)
    await_leader(first)
    assert first.stop() == 0, "the exit code"
    first.start()
    await_leader(second)
    write_through([first])
    wait_for("the second member stays the leader", lambda: second.leads() and keeps_leading(second, cluster.members, seconds=4))


@pytest.mark.cluster(starts=False, extra=QUICK_RETURN)
def test_members_with_priority_0_lead_only_if_no_other_can(cluster):
    """One of them leads while the third member restarts."""
    await_leader(start_with_priorities(cluster, 0, 0, 1)[-1])


@pytest.mark.cluster(starts=False, extra=QUICK_RETURN)
def test_leadership_returns_after_move_leader(cluster):
    _, other, preferred = start_with_priorities(cluster, 1, 1, 2)
    wait_for("the preferred member leads and hands over", lambda: move_leader(preferred, other)[0] == 200, 60)
    await_leader(preferred)


@pytest.mark.cluster(starts=False, extra=["--election-timeout=2000", "--election-timeout-min=2000"])
def test_a_preferred_member_that_keeps_failing_does_not_get_the_leadership(cluster):
    """It would have to run for five election timeouts. It catches up in each of its lives, and together they last longer."""
    *others, preferred = start_with_priorities(cluster, 1, 1, 2)
    ends = time.monotonic() + 12
    while time.monotonic() < ends:
        assert not preferred.leads(), "the failing member does not lead"
        preferred.kill()
        preferred.start(leader_priority=2)
        write_through([*others, preferred])
        time.sleep(1)
