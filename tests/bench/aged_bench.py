"""Compares Keel with etcd in a store that has deleted much. The sections are:

  churn     queues, locks, events with leases and a hot key through many compactions: the last round beside the first
  backlog   short calls beside --keys finished items of a queue and as many revoked keys, also after a restart
  watchers  the CPU time for watchers that resume in a history of 3 * --keys changes, after a restart

Each section has new members. One client in Python makes the calls, and their times include its own.
"""

import collections
import contextlib
import functools
import itertools
import random
import statistics
import sys
import time

from etcd3 import etcdrpc as rpc

from tests.bench.data_side import CALL_TIMEOUT_S, Side, find_programs, make_parser, run_main, start_sides, take_turns
from tests.bench.report import divide, print_heading, print_row

SECTIONS = ("churn", "backlog", "watchers")
BATCH = 100
PROBES = 100
EVENT_LEASES_KEPT = 10


def prefix(key):
    return {"key": key, "range_end": key[:-1] + bytes([key[-1] + 1])}


def put(key, lease=0):
    return rpc.RequestOp(request_put=rpc.PutRequest(key=key, value=b"v" * 64, lease=lease))


def delete(**keys):
    return rpc.RequestOp(request_delete_range=rpc.DeleteRangeRequest(**keys))


def item(number):
    return b"queue/%012d" % number


class Client:
    """The calls of the workloads. It keeps the times of those that have a label."""

    def __init__(self, channel):
        self.channel = channel
        self.kv, self.leases = rpc.KVStub(channel), rpc.LeaseStub(channel)
        self.took_ms = collections.defaultdict(list)

    def timed(self, label, method, request):
        began = time.monotonic()
        reply = method(request, timeout=CALL_TIMEOUT_S)
        self.took_ms[label].append(1000 * (time.monotonic() - began))
        return reply

    def write(self, operations):
        operations = iter(operations)
        while batch := list(itertools.islice(operations, BATCH)):
            self.kv.Txn(rpc.TxnRequest(success=batch), timeout=CALL_TIMEOUT_S)

    def grant(self):
        return self.leases.LeaseGrant(rpc.LeaseGrantRequest(TTL=86400), timeout=CALL_TIMEOUT_S).ID

    def revoke(self, label, lease):
        self.timed(label, self.leases.LeaseRevoke, rpc.LeaseRevokeRequest(ID=lease))

    def probe_queue(self, head):
        reply = self.timed("the head of a queue", self.kv.Range, rpc.RangeRequest(limit=1, **prefix(b"queue/")))
        if [kv.key for kv in reply.kvs] != [head]:
            sys.exit(f"bench: the head of the queue is {reply.kvs}, not {head}")
        self.timed("a missing key before the queue", self.kv.Range, rpc.RangeRequest(key=b"queue"))


@contextlib.contextmanager
def connect(side):
    with side.cluster.open_channel(side.leader.endpoint) as channel:
        yield Client(channel)


def restart(side):
    for member in side.cluster.members:
        member.stop()
    side.cluster.start()
    side.leader = side.cluster.leader()


def print_times(results):
    """`results` has the times of a client for each side."""
    for label in results[0]:
        print_row(f"{label}, median ms", [statistics.median(each[label]) for each in results])
        print_row("  the longest", [max(each[label]) for each in results])


class Churn:
    """The four workloads of one side. Each step makes a few hundred changes, and leaves the number of keys as it was."""

    def __init__(self, side):
        self.side = side
        self.random = random.Random(1)
        self.finished = 0
        self.session = None
        self.event_leases = collections.deque()

    def new_keys(self, start):
        return [start + b"%016x" % self.random.getrandbits(64) for _ in range(BATCH)]

    def step_queue(self, client):
        head = self.finished + BATCH - 1
        client.write(put(item(number)) for number in range(self.finished, head + 1))
        client.write([delete(key=item(max(self.finished - 1, 0)), range_end=item(head))])
        self.finished += BATCH
        client.probe_queue(item(head))

    def step_locks(self, client):
        """Takes a lock as etcd's recipe does, after other clients have held it."""
        others = self.new_keys(b"lock/")
        client.write(put(key, self.session) for key in others)
        client.write(delete(key=key) for key in others)
        owner = rpc.RangeRequest(limit=1, sort_order="ASCEND", sort_target="CREATE", **prefix(b"lock/"))
        client.timed("taking a lock", client.kv.Txn,
                     rpc.TxnRequest(success=[put(b"lock/own", self.session), rpc.RequestOp(request_range=owner)]))
        client.write([delete(key=b"lock/own")])

    def step_events(self, client):
        self.event_leases.append(client.grant())
        client.write(put(key, self.event_leases[-1]) for key in self.new_keys(b"events/"))
        lease = self.event_leases.popleft() if len(self.event_leases) > EVENT_LEASES_KEPT else client.grant()
        client.revoke("revoking the lease of 100 events", lease)
        client.timed("a page of 10 events", client.kv.Range, rpc.RangeRequest(limit=10, **prefix(b"events/")))

    @staticmethod
    def step_hot_key(client):
        request = put(b"hot/key").request_put
        for call in [client.kv.Put.future(request, timeout=CALL_TIMEOUT_S) for _ in range(BATCH // 5)]:
            call.result()
        client.timed("a list with a hot key", client.kv.Range, rpc.RangeRequest(**prefix(b"hot/")))

    def run_round(self, options):
        """Returns the times of the calls, and the members' CPU time for each step."""
        cpu_s, steps = self.side.cluster.cpu_s(), 0
        with connect(self.side) as client:
            self.session = self.session or client.grant()
            for _ in range(options.compactions):
                end = time.monotonic() + options.seconds / options.compactions
                while True:
                    for step in (self.step_queue, self.step_locks, self.step_events, self.step_hot_key):
                        step(client)
                    steps += 1
                    if time.monotonic() >= end:
                        break
                self.side.compact(self.side.revision())
        return {**{f"{label}, median ms": statistics.median(times) for label, times in client.took_ms.items()},
                "CPU time of a step, ms": 1000 * (self.side.cluster.cpu_s() - cpu_s) / steps}


def churn(sides, options):
    loads = {side: Churn(side) for side in sides}
    rounds = take_turns(sides, options.rounds, "churn", lambda side: loads[side].run_round(options))
    print_heading(f"The last of {options.rounds} rounds of {options.seconds:g} s", sides)
    print_row("finished items of the queue", [loads[side].finished for side in sides])
    for label in rounds[0][0]:
        first, last = ([each[at][label] for each in rounds] for at in (0, -1))
        print_row(label, last)
        if all(first):
            print_row("  as a multiple of the first round", divide(last, first))


def measure_backlog(side, options):
    """Returns the times of the calls before and after a restart."""
    def probe(leases):
        with connect(side) as client:
            for lease in leases:
                client.probe_queue(item(options.keys))
                client.revoke("revoking an empty lease", lease)
            return client.took_ms

    with connect(side) as client:
        client.write(put(item(number)) for number in range(options.keys + 1))
        client.write(delete(key=item(number)) for number in range(options.keys))
        # The attachments of the leases are stored in the order of their ids.
        *empty, full = sorted(client.grant() for _ in range(2 * PROBES + 1))
        client.write(put(b"leased/%d" % number, full) for number in range(options.keys))
        client.revoke("", full)
    side.compact(side.revision(), physical=True)
    before = probe(empty[:PROBES])
    restart(side)
    return before, probe(empty[PROBES:])


def backlog(sides, options):
    results = take_turns(sides, 1, "backlog", lambda side: measure_backlog(side, options))
    for at, title in enumerate((f"Beside {options.keys:,} compacted items", "The same after a restart")):
        print_heading(title, sides)
        print_times([each[0][at] for each in results])


def resume(side, starts):
    """Starts a watcher at each revision, and returns the CPU time until all have the one change of their key."""
    requests = (rpc.WatchRequest(create_request=rpc.WatchCreateRequest(start_revision=start, **prefix(b"watched/%d/" % number)))
                for number, start in enumerate(starts))
    restart(side)
    side.settle(step_s=0.2)
    cpu_s, events = side.leader.cpu_s(), 0
    with connect(side) as client:
        for reply in rpc.WatchStub(client.channel).Watch(requests, timeout=CALL_TIMEOUT_S):
            events += len(reply.events)
            if events >= len(starts):
                break
        return side.leader.cpu_s() - cpu_s


def measure_watchers(side, options):
    with connect(side) as client:
        client.write(put(b"other/%d" % (number % 10_000)) for number in range(3 * options.keys))
        end = side.revision()
        client.write(put(b"watched/%d/key" % number) for number in range(options.watchers))
    spread = [end - end * number // options.watchers for number in range(options.watchers)]
    return resume(side, [1] * options.watchers), resume(side, spread)


def watchers(sides, options):
    results = take_turns(sides, 1, "watchers", lambda side: measure_watchers(side, options))
    print_heading(f"{options.watchers:,} watchers, {3 * options.keys:,} changes", sides)
    for at, label in enumerate(("CPU s, all from the first revision", "CPU s, each from an earlier revision")):
        print_row(label, [each[0][at] for each in results])


def main():
    parser = make_parser(__doc__, SECTIONS)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--keys", type=int, default=100_000)
    parser.add_argument("--watchers", type=int, default=2_000)
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--seconds", type=float, default=60, help="length of one round")
    parser.add_argument("--compactions", type=int, default=12, help="number of compactions in one round")
    options = parser.parse_args()
    if min(options.nodes, options.keys, options.watchers, options.rounds, options.seconds, options.compactions) <= 0:
        parser.error("want numbers above 0")
    programs = find_programs(options)
    for section in (churn, backlog, watchers):
        if section.__name__ in options.only:
            with start_sides(programs, options.client, options.keys, functools.partial(Side, nodes=options.nodes)) as sides:
                section(sides, options)


if __name__ == "__main__":
    run_main(main)
