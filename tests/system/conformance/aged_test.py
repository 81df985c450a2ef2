"""Programs that run for hours or a day on servers with their default settings, except for the cost of a password.

Keel's clocks advance in steps, through the fault library, which does not work with sanitizers. Go does not ask the C library
for the time, so etcd gets a shorter --auth-token-ttl instead; no other default of etcd depends on age."""

import concurrent.futures
import mmap
import queue
import random
import time

import grpc
import pytest
from etcd3 import etcdrpc as rpc

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client, describe
from tests.support.cluster import CALL_TIMEOUT_S, CHEAP_PASSWORDS, Cluster, field
from tests.support.settings import program_path
from tests.system.conformance.calls import b64, post, run

pytestmark = pytest.mark.cluster(nodes=1, starts=False)
SUSPENDED_AT = 40  # in ShimControl (jepsen/shim/control.h)
TOKEN_TTL_S, SCALED_TOKEN_TTL_S = 300, 20
STEP_S = 240  # a token that is used in every step stays valid
STEPS_PER_HOUR = 3600 // STEP_S
LEADER, WAITER, UNRENEWED, SHORT = 1, 2, 3, 4  # ids of leases


class Clock:
    """All clocks of the members of these clusters. Advance it only between calls, or they would time out."""

    def __init__(self, *clusters):
        path = clusters[0].directory / "control"
        path.write_bytes(bytes(4096))
        with open(path, "r+b") as file:
            self.fields = memoryview(mmap.mmap(file.fileno(), 0)).cast("q")
        for cluster in clusters:
            for member in cluster.members:
                member.runner = ["env", f"LD_PRELOAD={program_path('libkeel-chaos.so')}", f"CHAOS_CONTROL={path}"]

    def advance(self, seconds):
        self.fields[SUSPENDED_AT // 8] -= seconds * 1_000_000


def compacted(cluster):
    return cluster.members[0].metric("etcd_debugging_mvcc_compact_revision")


def restart(cluster, cleanly=True):
    member = cluster.members[0]
    (member.stop if cleanly else member.kill)()
    cluster.start()


def test_an_election_and_a_quiet_watch_go_on_after_hours_and_a_restart(cluster):
    with Cluster(cluster.program, nodes=1, starts=False, extra=["--auto-compaction-retention=1h"]) as explicit:
        clock = Clock(cluster, explicit)
        cluster.start()
        explicit.start()
        client = cluster.cleanup.enter_context(Client(cluster.members))

        def start(*arguments):
            process = cluster.cleanup.enter_context(cluster.start_client("etcdctl", *arguments))
            cluster.cleanup.callback(process.kill)
            return process

        client.put("quiet", "before")
        watch = start("watch", "quiet", "--rev=2")
        assert [watch.stdout.readline() for _ in range(3)] == ["PUT\n", "quiet\n", "before\n"]
        leader = start("elect", "job", "first")
        assert leader.stdout.readline().startswith("job/")
        waiter = start("elect", "job", "second")
        wait_for("the second candidate waits", lambda: cluster.members[0].metric("etcd_debugging_mvcc_watcher_total") == 2)
        leases = [rpc.LeaseKeepAliveRequest(ID=int(key.removeprefix("job/"), 16)) for key in client.keys("job/")]

        def has_aged():
            clock.advance(30)  # etcdctl renews its leases of a minute by the real clock, so the test does that too
            assert all(reply.TTL > 0 for reply in client.lease.LeaseKeepAlive(iter(leases), CALL_TIMEOUT_S))
            assert cluster.members[0].put("busy", "") and explicit.members[0].put("busy", "")
            return compacted(explicit) > 120

        wait_for("an explicit retention compacts the whole first hour", has_aged, timeout_s=120, pause_s=0)
        restart(cluster)
        run(cluster, "put", "quiet", "after")
        assert [watch.stdout.readline() for _ in range(3)] == ["PUT\n", "quiet\n", "after\n"]
        leader.terminate()  # it resigns
        assert waiter.stdout.readline().startswith("job/")
        assert waiter.stdout.readline() == "second\n"


@pytest.mark.heavy
@pytest.mark.parametrize("setting", [None, "auto"])
def test_a_large_history_loses_its_older_half_once_but_not_its_last_hour(cluster, setting):
    clock = Clock(cluster)
    cluster.start(*(["--auto-compaction-retention=0"] if setting else []))
    member = cluster.members[0]
    # The kept history holds the space after the compaction.
    for words in (("settings", "set", "auto-compaction-retention", setting), ("history", "keep", "hot", "--for=30d")) if setting else ():
        assert cluster.run_client(program_path("keelctl"), *words).returncode == 0
    for _ in range(260):
        assert member.put("hot", "v" * (1 << 20))

    def step():
        clock.advance(STEP_S)
        assert member.put("step", "")
        return compacted(cluster)

    for _ in range(STEPS_PER_HOUR // 2):
        assert not step()
    restart(cluster)
    oldest = wait_for("a compaction", step, timeout_s=120)
    assert 125 <= oldest <= 135
    assert member.metric("etcd_debugging_mvcc_current_revision") - 261 >= STEPS_PER_HOUR - 1
    restart(cluster)  # a new leader plans at once
    for _ in range(2 * STEPS_PER_HOUR):
        assert step() == oldest


def test_an_idle_member_that_restarts_often_forgets_a_deleted_value_at_its_age(cluster):
    clock = Clock(cluster)
    cluster.start()
    member = cluster.members[0]

    def keelctl(*words):
        result = cluster.run_client(program_path("keelctl"), *words)
        assert result.returncode == 0, result.stderr
        return result.stdout

    def idle_until_a_command(minutes):
        clock.advance(60 * (minutes - 6))
        index = member.last_index()  # any later entry has the time of that step
        clock.advance(60 * 6)
        wait_for("the log records the time", lambda: member.last_index() > index or compacted(cluster) == 3)

    keelctl("settings", "set", "auto-compaction-retention", "1h")
    keelctl("put", "ann", "7 Elm Street")
    keelctl("del", "ann")
    for _ in range(2):
        idle_until_a_command(25)
        restart(cluster)
        assert "7 Elm Street" in keelctl("history", "ann")
    wait_for("a compaction", lambda: idle_until_a_command(6) or compacted(cluster) == 3)
    assert member.metric("keel_clock_seconds") < time.time() + 105 * 60, "the restarts have lost the age"
    assert "7 Elm Street" not in cluster.run_client(program_path("keelctl"), "history", "ann").stdout


class Program:
    """Makes the same calls on any server, and collects the replies."""

    def __init__(self, cluster, advance, token_ttl_s):
        self.cluster, self.advance, self.token_ttl_s = cluster, advance, token_ttl_s
        self.choose = random.Random(1)
        self.replies = []
        self.steps = 0
        self.revision = 1
        self.client = self.token = None

    def note(self, what, reply):
        if hasattr(reply, "header"):
            self.revision = max(self.revision, reply.header.revision)
            reply.header.cluster_id = reply.header.member_id = reply.header.raft_term = 0
        self.replies.append((f"{what} in step {self.steps}", reply))
        return reply

    def call(self, method, request, token=None):
        try:
            reply = method(request, CALL_TIMEOUT_S, token or self.token)
        except grpc.RpcError as error:
            reply = describe(error)
        return self.note(type(request).__name__, reply)

    def connect(self):
        self.client = self.cluster.cleanup.enter_context(Client(self.cluster.members))
        self.token = self.log_in()

    def log_in(self):
        request = rpc.AuthenticateRequest(name="root", password="secret")
        return [("token", rpc.AuthStub(self.client.channel).Authenticate(request, CALL_TIMEOUT_S).token)]

    def get(self, key, token=None, **options):
        return self.call(self.client.kv.Range, rpc.RangeRequest(key=key, **options), token)

    def watch(self, key, revision):
        """Returns the replies of a watch that has begun."""
        requests = queue.SimpleQueue()
        requests.put(rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=key, start_revision=revision)))
        self.cluster.cleanup.callback(requests.put, None)
        replies = self.client.watch.Watch(iter(requests.get, None), metadata=self.token)
        self.note("a new watch", next(replies))
        return replies

    def campaign(self, lease):
        request = field(1, b"job") + bytes([2 << 3, lease]) + field(3, b"candidate %d" % lease)
        return self.client.channel.unary_unary("/v3electionpb.Election/Campaign").future(request, metadata=self.token)

    def renew(self):
        requests = [rpc.LeaseKeepAliveRequest(ID=lease) for lease in (LEADER, WAITER)]
        return [reply.TTL for reply in self.client.lease.LeaseKeepAlive(iter(requests), CALL_TIMEOUT_S, self.token)]

    def step(self):
        """Four minutes of a busy application."""
        kv, lease = self.client.kv, 100 + self.steps
        self.steps += 1
        self.advance(STEP_S)
        self.note("the renewals", self.renew())
        hot = rpc.PutRequest(key=b"hot/".ljust(4096, b"k"), value=b"%d" % self.steps)
        puts = [kv.Put.future(hot, CALL_TIMEOUT_S, self.token) for _ in range(20)]
        self.note("the puts of a hot key", sorted(put.result().header.revision for put in puts))
        self.call(self.client.lease.LeaseGrant, rpc.LeaseGrantRequest(ID=lease, TTL=3600))
        writes = [rpc.PutRequest(key=b"hot/%d" % number, value=self.choose.randbytes(number * 8)) for number in range(50)]
        writes += [rpc.PutRequest(key=(b"short/%d/%d/" % (self.steps, number)).ljust(self.choose.randint(1, 4096), b"k"), lease=lease)
                   for number in range(50)]
        self.call(kv.Txn, rpc.TxnRequest(success=[rpc.RequestOp(request_put=put) for put in writes]))
        self.call(self.client.lease.LeaseRevoke, rpc.LeaseRevokeRequest(ID=lease - 1))
        for prefix in (b"hot", b"short"):
            revision = self.choose.randint(1, self.revision)
            self.get(prefix + b"/", self.log_in(), range_end=prefix + b"0", revision=revision, limit=3)

    def await_end_of(self, lease):
        def has_ended():
            request = rpc.LeaseTimeToLiveRequest(ID=lease)
            return self.client.lease.LeaseTimeToLive(request, CALL_TIMEOUT_S, self.token).TTL == -1
        wait_for(f"the lease {lease} expires", has_ended, timeout_s=60)

    def abandon_a_key(self):
        def put():
            self.client.lease.LeaseGrant(rpc.LeaseGrantRequest(ID=SHORT, TTL=2), CALL_TIMEOUT_S, self.token)
            return post(self.cluster, "kv/put", {"key": b64("abandoned"), "lease": SHORT}, self.token[0][1])[0] == 200
        wait_for("a put before its lease expires", put)
        self.await_end_of(SHORT)
        self.get(b"abandoned")

    def run_a_day(self):
        """One token, one watch and one waiting candidate last for all of it."""
        unused_token = self.log_in()
        # When this lease has expired, the unused token has too, by either server's clock.
        self.client.lease.LeaseGrant(rpc.LeaseGrantRequest(ID=UNRENEWED, TTL=self.token_ttl_s + 5), CALL_TIMEOUT_S, self.token)
        watch = self.watch(b"quiet/day", 0)
        self.campaign(LEADER).result(CALL_TIMEOUT_S)
        waiter = self.campaign(WAITER)
        wait_for("the second candidate waits", lambda: self.client.kv.Range(rpc.RangeRequest(key=b"job/2"), CALL_TIMEOUT_S, self.token).count)
        for _ in range(24 * STEPS_PER_HOUR):
            self.step()
        self.await_end_of(UNRENEWED)
        assert "invalid auth token" in self.get(b"job/1", unused_token)
        self.abandon_a_key()
        self.call(self.client.kv.Put, rpc.PutRequest(key=b"quiet/day"))
        self.note("the watch of a day", next(watch))
        assert not waiter.done()
        self.call(self.client.kv.DeleteRange, rpc.DeleteRangeRequest(key=b"job/1"))
        waiter.result(CALL_TIMEOUT_S)
        self.note("the new leader", post(self.cluster, "election/leader", {"name": b64("job")}, self.token[0][1])[1]["kv"])

    def run(self):
        run(self.cluster, "user", "add", "root:secret")
        run(self.cluster, "auth", "enable")
        self.connect()
        for lease in (LEADER, WAITER):
            self.call(self.client.lease.LeaseGrant, rpc.LeaseGrantRequest(ID=lease, TTL=900))
        self.run_a_day()
        for cleanly in (True, False):
            self.client.channel.close()
            restart(self.cluster, cleanly)
            self.connect()
            watch = self.watch(b"quiet/restarts", 2)  # a client resumes after the last revision that it has seen
            for _ in range(2 * STEPS_PER_HOUR):
                self.step()
        self.call(self.client.kv.Put, rpc.PutRequest(key=b"quiet/restarts"))
        self.note("the resumed watch", next(watch))
        self.get(b"\0", range_end=b"\0")
        return self.replies


def test_a_day_on_the_defaults_gets_the_replies_of_etcd(cluster):
    clock = Clock(cluster)
    cluster.extra.append(CHEAP_PASSWORDS)
    cluster.start()
    with (concurrent.futures.ThreadPoolExecutor() as pool,
          Cluster(program_path("etcd"), nodes=1, extra=[CHEAP_PASSWORDS, f"--auth-token-ttl={SCALED_TOKEN_TTL_S}"]) as etcd):
        of_etcd = pool.submit(Program(etcd, lambda seconds: None, SCALED_TOKEN_TTL_S).run)
        replies = Program(cluster, clock.advance, TOKEN_TTL_S).run()
        for reply, wanted in zip(replies, of_etcd.result(), strict=True):
            assert reply == wanted
    assert cluster.members[0].metric("keel_clock_seconds") > time.time() + 24 * 3600, "Keel's clock has advanced"
