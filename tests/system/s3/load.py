"""A client that writes all the time, and knows the keys that a cluster must have after each of its writes."""

import dataclasses
import random
import time

import grpc
from etcd3 import etcdrpc as rpc

from tests.support.adaptive_timeout import wait_for
from tests.support.repeating import repeating

PREFIX, PREFIX_END, COUNTER = b"load/", b"load0", b"load/count"


@dataclasses.dataclass
class Write:
    key: bytes
    value: bytes  # None: the key is deleted
    revision: int = None  # None until the write is acknowledged
    acknowledged_s: float = None


class Load:
    """Write number N changes a random key, and sets COUNTER to N if that is N - 1. So it can be repeated until it is
    acknowledged, and a restored cluster tells which writes it must have."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.random = random.Random(1)
        self.writes = []
        self.acknowledged = 0
        self.member = None

    def step(self):
        if self.acknowledged == len(self.writes):
            value = None if self.random.randrange(5) == 0 else b"plain-" + self.random.randbytes(24).hex().encode()
            self.writes.append(Write(PREFIX + b"%d" % self.random.randrange(40), value))
        write = self.writes[-1]
        change = ({"request_delete_range": {"key": write.key}} if write.value is None
                  else {"request_put": {"key": write.key, "value": write.value}})
        request = rpc.TxnRequest(compare=[{"key": COUNTER, "target": "VERSION", "version": self.acknowledged}],
                                 success=[change, {"request_put": {"key": COUNTER, "value": b"%d" % len(self.writes)}}],
                                 failure=[{"request_range": {"key": COUNTER}}])
        self.member = self.member or self.cluster.leader()
        try:
            reply = rpc.TxnResponse.FromString(self.member.call("/etcdserverpb.KV/Txn", request.SerializeToString()))
        except grpc.RpcError:
            members = self.cluster.members
            self.member = members[(members.index(self.member) + 1) % len(members)]
            return
        write.revision = reply.header.revision
        if not reply.succeeded:
            counter, = reply.responses[0].response_range.kvs
            assert counter.version == len(self.writes), "only an earlier attempt of this write can have changed the counter"
            write.revision = counter.mod_revision
        write.acknowledged_s = time.monotonic()
        self.acknowledged += 1

    def write(self, count):
        """Returns the revision of the last write."""
        goal = self.acknowledged + count
        wait_for(f"{count} writes", lambda: self.step() or self.acknowledged == goal, 120, pause_s=0)
        return self.writes[-1].revision

    def running(self, pause_s=0.02):
        """Writes until the end of a `with` block."""
        return repeating(self.step, pause_s)

    def revision_of(self, number):
        return self.writes[number - 1].revision or self.writes[number - 2].revision + 1

    def check_state(self, member):
        """Compares the member's keys and their revisions with the model. Returns how many writes it has."""
        request = rpc.RangeRequest(key=PREFIX, range_end=PREFIX_END).SerializeToString()
        reply = rpc.RangeResponse.FromString(member.call("/etcdserverpb.KV/Range", request))
        found = {kv.key: (kv.value, kv.mod_revision) for kv in reply.kvs}
        assert COUNTER in found, f"{member.name} has some of the writes"
        count = int(found[COUNTER][0])
        model = {write.key: (write.value, self.revision_of(number)) for number, write in enumerate(self.writes[:count], 1)}
        model[COUNTER] = (b"%d" % count, self.revision_of(count))
        assert found == {key: pair for key, pair in model.items() if pair[0] is not None}, f"{member.name} after write {count}"
        return count

    def rewind(self, count):
        """Forgets the writes that a restored cluster lacks. Returns for how many seconds they were acknowledged."""
        self.writes[count - 1].revision = self.revision_of(count)
        times_s = [write.acknowledged_s for write in self.writes[count - 1:self.acknowledged]]
        del self.writes[count:]
        self.acknowledged, self.member = count, None
        return times_s[-1] - times_s[0] if times_s else 0
