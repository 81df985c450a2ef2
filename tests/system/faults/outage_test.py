"""Kills all members at the same moment, many times, under load. No acknowledged write may be lost."""

import random
import time

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.calls import Client, rpc
from tests.support.cluster import STEADY_LEADER
from tests.support.load import VALUE, Load

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])

ROUNDS = 4
ROUNDS_SLOW = 200
WRITES_BETWEEN = 60
PATIENCE_S = 120
SPOT_CHECKS = 20
PREFIX = "outage/"


class Ledger(Load):
    """Two kinds of writers, and a record of the value, revision and version that each acknowledged
    write must have.

    Writers with even numbers put each key once. Writers with odd numbers increase a counter in a
    transaction that compares its value. So the version of the counter equals its value if and
    only if every step took effect exactly once."""

    def __init__(self, members):
        super().__init__(members, writers=4, readers=2, prefix=PREFIX, pause_s=0.001)
        # for each writer, a map from keys to (value, revision)
        self.promised = [{} for _ in range(4)]
        self.unknown = 0
        self.choose = random.Random(1)

    def _each_connection(self, act):
        """Calls `act(client)` repeatedly, and opens a new client after an error. A client whose
        members were all down may take long to reconnect."""
        while not self.ends.is_set():
            with Client(self.members, self.timeout_s) as client:
                try:
                    while not self.ends.is_set():
                        act(client)
                        time.sleep(self.pause_s)
                except grpc.RpcError:
                    time.sleep(0.05)

    def _write(self, writer):
        step = self._count if writer % 2 else self._put
        number = 0

        def act(client):
            nonlocal number
            # If this step fails, its outcome is unknown. So a put continues with a new key, and a
            # counter is read again.
            asked, number = number, -1 if writer % 2 else number + 1
            try:
                number = step(client, writer, asked)
            except grpc.RpcError:
                self.unknown += 1
                raise

        self._each_connection(act)

    def _put(self, client, writer, number):
        key = f"{self.prefix}{writer}/{number:07}"
        request = rpc.PutRequest(key=key.encode(), value=VALUE.encode())
        answer = client.kv.Put(request, timeout=self.timeout_s)
        self._promise(writer, key, VALUE, answer.header.revision)
        return number + 1

    def _count(self, client, writer, number):
        """Increases the counter from `number` by one. If `number` is negative, the value is
        unknown, so the method only reads it."""
        key = f"{self.prefix}{writer}/count"
        if number < 0:
            found = client.kv.Range(rpc.RangeRequest(key=key.encode()), timeout=self.timeout_s).kvs
            return int(found[0].value) if found else 0
        compare = rpc.Compare(key=key.encode(), target=rpc.Compare.VALUE, result=rpc.Compare.EQUAL,
                              value=str(number).encode())
        if number == 0:
            compare = rpc.Compare(key=key.encode(), target=rpc.Compare.VERSION, result=rpc.Compare.EQUAL, version=0)
        put = rpc.RequestOp(request_put=rpc.PutRequest(key=key.encode(), value=str(number + 1).encode()))
        answer = client.kv.Txn(rpc.TxnRequest(compare=[compare], success=[put]), timeout=self.timeout_s)
        if not answer.succeeded:
            return -1  # an earlier step with an unknown outcome took effect late
        self._promise(writer, key, str(number + 1), answer.header.revision)
        return number + 1

    def _promise(self, writer, key, value, revision):
        self.promised[writer][key] = (value, revision)
        self.acknowledged[writer].append(key)

    def _read(self, reader):
        """Reads keys and checks that each has at least the acknowledged revision."""
        choose = random.Random(reader)

        def act(client):
            writer = choose.randrange(4)
            if self.acknowledged[writer]:
                key = self.acknowledged[writer][-1]
                self._hold(client, key, self.promised[writer][key])
                self.reads[reader] += 1

        self._each_connection(act)

    def _hold(self, client, key, promised):
        answer = client.kv.Range(rpc.RangeRequest(key=key.encode()), timeout=self.timeout_s)
        wrong = self._wrong(key, answer.kvs[0] if answer.kvs else None, promised)
        if wrong:
            self.lost.append(wrong)

    @staticmethod
    def _wrong(key, found, promised):
        """Returns what is wrong with a key, or an empty string if it matches the acknowledged
        write."""
        value, revision = promised
        if found is None:
            return f"{key} is missing, although it was acknowledged at revision {revision}"
        if found.mod_revision < revision or (found.mod_revision == revision and found.value.decode() != value):
            return f"{key} is {found.value[:20]!r} at revision {found.mod_revision}, expected {value[:20]} at {revision}"
        if key.endswith("/count") and found.version != int(found.value):
            return f"{key} has the value {int(found.value)} after {found.version} writes"
        if not key.endswith("/count") and (found.version != 1 or found.mod_revision != revision):
            return f"{key} has version {found.version} at revision {found.mod_revision}, expected 1 at {revision}"
        return ""

    def spot_check(self, members):
        """Checks the newest acknowledged key of each writer and some older ones, with linearizable
        reads from different members."""
        wanted = [(keys[-1], writer) for writer, keys in enumerate(self.acknowledged) if keys]
        for _ in range(SPOT_CHECKS):
            writer = self.choose.randrange(0, 4, 2)
            if self.acknowledged[writer]:
                wanted.append((self.choose.choice(self.acknowledged[writer]), writer))
        for number, (key, writer) in enumerate(wanted):
            promised = self.promised[writer][key]
            with Client([members[number % len(members)]]) as client:
                self._hold(client, key, promised)
        self.demand_no_loss()

    def demand_no_loss(self):
        assert not self.lost, f"{len(self.lost)} acknowledged writes are missing or wrong: {self.lost[:5]}"

    def demand_every_promise(self):
        """Checks that each member has all acknowledged writes in its own copy of the data."""
        self.demand_no_loss()
        for member in self.members:
            with Client([member]) as client:
                # after this linearizable read the member has applied all writes
                client.get(self.prefix + "0/")
                begin = self.prefix.encode()
                request = rpc.RangeRequest(key=begin, range_end=begin[:-1] + b"0", serializable=True)
                found = {each.key.decode(): each for each in client.kv.Range(request, timeout=60).kvs}
            for promised in self.promised:
                for key, promise in promised.items():
                    wrong = self._wrong(key, found.get(key), promise)
                    assert not wrong, f"{member.name}: {wrong}"


def kill_all(cluster):
    """Kills all members within a few system calls."""
    for member in cluster.members:
        member.process.kill()
    for member in cluster.members:
        member.process.wait()


def writes(cluster):
    with Client(cluster.members) as client:
        return client.tries("probe", "x", 30)


def outages(cluster, rounds):
    longest_s = 0
    with Ledger(cluster.members) as load:
        for _ in range(rounds):
            load.wait_writes(WRITES_BETWEEN, timeout_s=PATIENCE_S)
            kill_all(cluster)
            began = time.monotonic()
            for member in cluster.members:
                member.start()
            wait_for("a write succeeds", lambda: writes(cluster), timeout_s=PATIENCE_S)
            longest_s = max(longest_s, time.monotonic() - began)
            cluster.wait_healthy(timeout_s=PATIENCE_S)
            load.spot_check(cluster.members)
    print(f"  {rounds} outages, {load.writes()} writes acknowledged, {load.unknown} of unknown outcome, "
          f"{sum(load.reads)} reads; from the start to the next write {longest_s:.1f} s at most")
    load.demand_every_promise()


def test_all_members_are_killed_at_once(cluster):
    outages(cluster, ROUNDS)


@pytest.mark.soak
def test_all_members_are_killed_at_once_two_hundred_times(cluster):
    outages(cluster, ROUNDS_SLOW)
