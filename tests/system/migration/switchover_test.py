"""Forgets clients at the source of a switchover, and checks that no lock gets a second holder."""

import json
import re
import shlex
import subprocess

import pytest
from etcd3 import etcdrpc as pb

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT, STEADY_LEADER, Cluster, field
from tests.support.verdicts import SLOW_MACHINE
from tests.system.migration.clusters import ETCD, KEELCTL
from tests.system.migration.contents import CALL_S, Client, failure_of

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])
FENCED = "this cluster is fenced"


def keelctl(*words, code=0):
    done = subprocess.run([KEELCTL, "--command-timeout=30s", *words], text=True,
                          capture_output=True, timeout=CALL_S, env=ENVIRONMENT, check=False)
    assert done.returncode == code, f"{words}: {done.stdout}{done.stderr}"
    return done.stdout + done.stderr


def endpoints(cluster):
    return ",".join(member.endpoint for member in cluster.running())


def switch(source, target, code=0):
    return keelctl("migrate", f"--from={endpoints(source)}", f"--to={endpoints(target)}", "--switch",
                   f"--work-dir={target.directory}/work", code=code)


def findings(cluster, code):
    said = keelctl("doctor", "-w", "json", f"--endpoints={endpoints(cluster)}", code=code)
    return [each["name"] for each in json.loads(said) if each["name"] not in ("no-backup", "single-voter", *SLOW_MACHINE)]


def renew(client, lease):
    return next(client.stubs[1].LeaseKeepAlive(iter([pb.LeaseKeepAliveRequest(ID=lease)]), CALL_S)).TTL


def restart(cluster):
    for member in cluster.members:
        member.kill()
    for member in cluster.members:
        member.start()
    for member in cluster.members:
        wait_for("it has a majority", lambda one=member: one.fetch("/readyz/linearizable_read")[0] == 200)


def check_fenced(member, lease):
    client = Client(member)
    for call in (lambda: client.put(b"late"), lambda: client.call("Range", key=b"lock/"), client.keys,
                 lambda: client.call("Txn"), lambda: renew(client, lease), lambda: client.call("LeaseTimeToLive", ID=lease),
                 client.lease_ids, lambda: client.watch(0).__enter__(),
                 lambda: member.call("/v3electionpb.Election/Leader", field(1, b"lock"), CALL_S)):
        assert FENCED in failure_of(call)
    assert client.call("Range", key=b"key", serializable=True).count == 1
    assert (member.fetch("/health")[0], member.fetch("/readyz")[0], member.fetch("/livez")[0]) == (503, 503, 200)


def test_a_source_of_keel_is_fenced_until_the_switchover_is_undone(cluster):
    source = cluster
    client = Client(source.follower())
    client.put(b"key")
    holder, waiter = (client.call("LeaseGrant", TTL=3600, ID=number).ID for number in (1, 2))
    lock = client.channel.unary_unary("/v3lockpb.Lock/Lock")
    lock(field(1, b"lock") + bytes([16, holder]), CALL_S)
    waiting = lock.future(field(1, b"lock") + bytes([16, waiter]), CALL_S)
    wait_for("the waiter is in the queue", lambda: client.call("Range", key=b"lock/2").count)
    with Cluster(source.program, nodes=1) as target, client.watch(0) as events:
        assert "The source is fenced" in switch(source, target)
        assert FENCED in failure_of(lambda: next(events))
        assert FENCED in failure_of(waiting.result)
        for member in source.members:
            wait_for("it has applied the fence", lambda one=member: FENCED in failure_of(Client(one).revision))
            check_fenced(member, holder)
        assert renew(Client(target.members[0]), holder) == 3600
        assert findings(target, 0) == []
        assert "nothing is left to do" in switch(source, target, code=1)
        assert f"runs at http://{endpoints(target)}" in keelctl("switchover", "undo", f"--endpoints={endpoints(source)}", code=1)
    keelctl("alarm", "disarm", f"--endpoints={endpoints(source)}")
    restart(source)
    for member in source.members:
        wait_for("it serves", lambda one=member: FENCED in failure_of(lambda: Client(one).watch(0).__enter__()))
        check_fenced(member, holder)
    assert findings(source, 1) == ["fenced"]
    assert source.members[0].name in keelctl("status", f"--endpoints={endpoints(source)}", code=1)
    assert keelctl("get", "key", "--consistency=s", "--keys-only", f"--endpoints={endpoints(source)}").split() == ["key"]
    keelctl("snapshot", "save", f"{source.directory}/fenced.keel", f"--endpoints={source.members[0].endpoint}")
    keelctl("switchover", "undo", f"--endpoints={endpoints(source)}")
    source.wait_healthy()
    client = Client(source.members[0])
    client.put(b"back")
    assert renew(client, holder) == 3600


@pytest.mark.cluster(nodes=1)
def test_a_switch_that_was_interrupted_at_either_step_of_the_fence_is_finished(cluster):
    source = cluster
    Client(source.members[0]).put(b"key")
    for steps in ((1,), (1, 2)):
        with Cluster(source.program, nodes=1) as target:
            copy = [KEELCTL, "standby", "follow", f"--from={endpoints(source)}",
                    f"--to={endpoints(target)}", f"--work-dir={target.directory}/follow"]
            with subprocess.Popen(copy, stdout=subprocess.PIPE, text=True, env=ENVIRONMENT) as follower:
                try:
                    assert "has caught up" in follower.stdout.readline()
                    target_id = Client(target.members[0]).call("Range", key=b"key").header.cluster_id
                    for step in (1, 0, *steps):  # an earlier switch to the same target was undone
                        # A FenceRequest has the same fields as the beginning of this message.
                        request = pb.ResponseHeader(cluster_id=step, member_id=target_id).SerializeToString()
                        source.members[0].call("/keel.api.Standby/Fence", request, CALL_S)
                    assert "Switched over at revision 2" in switch(source, target)
                    assert follower.wait(CALL_S) == 0
                finally:
                    follower.kill()
            assert Client(target.members[0]).put(b"next") == 3
        keelctl("switchover", "undo", f"--endpoints={endpoints(source)}")


def test_the_leases_of_etcd_are_held_until_the_operator_confirms(cluster):
    target = cluster
    with Cluster(ETCD, nodes=1) as etcd:
        forgotten = Client(etcd.members[0])
        with forgotten.leased(b"lock"):
            said = switch(etcd, target)
            lease = forgotten.lease_ids()[0]
            assert findings(target, 0) == ["leases-held"]
            assert "then run `keelctl switchover confirm`" in switch(etcd, target, code=1)
            restart(target)
            # This lease is longer, and only measures the time.
            with Cluster(target.program, nodes=1) as clock:
                assert "still holds the leases" in switch(target, clock, code=1)
                timer = Client(clock.members[0])
                timer.put(b"timer", lease=timer.call("LeaseGrant", TTL=7).ID)
                wait_for("more than the TTL has passed", lambda: not timer.keys())
            client = Client(target.members[0])
            assert len(client.keys()) == 1
            assert renew(client, lease) == 5
            assert renew(client, lease + 1) == 0
    assert "Confirmed" in keelctl(*shlex.split(re.search(r"keelctl (switchover confirm.*)", said)[1]))
    wait_for("the lease expires", lambda: not client.keys())
    assert findings(target, 0) == []
