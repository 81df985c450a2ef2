"""Reaches a member without any of the libraries under test, and puts a proxy that loses replies between them and it."""

import base64
import contextlib
import json
import threading
import urllib.request

from tests.support.cluster import CALL_TIMEOUT_S, Cluster
from tests.support.proxy import Proxy

# The values of keel.api.FenceStep.
FENCE_NONE, FENCE_WRITES, FENCE_READS_AND_WRITES = range(3)


def to_bytes(text):
    return text if isinstance(text, bytes) else text.encode()


def encode(text):
    return base64.b64encode(to_bytes(text)).decode()


def key_range(prefix):
    """The prefix must end in `/`."""
    return {"key": encode(prefix), "range_end": encode(prefix[:-1] + "0")}


class Gateway:
    """The JSON gateway of a member of Keel or etcd."""

    def __init__(self, endpoint):
        self.endpoint = endpoint
        self.headers = {}

    def post(self, path, **fields):
        request = urllib.request.Request(f"http://{self.endpoint}/v3/{path}", json.dumps(fields).encode(), self.headers)
        with urllib.request.urlopen(request, timeout=CALL_TIMEOUT_S) as reply:
            return json.load(reply)

    def log_in(self, user, password):
        self.headers = {"Authorization": self.post("auth/authenticate", name=user, password=password)["token"]}

    def put(self, key, value, **options):
        """Returns the revision."""
        return int(self.post("kv/put", key=encode(key), value=encode(value), **options)["header"]["revision"])

    def commit(self, changes):
        """Puts these values in one transaction, and deletes the keys whose value is None. Returns the revision."""
        steps = [{"request_delete_range": {"key": encode(key)}} if value is None else
                 {"request_put": {"key": encode(key), "value": encode(value)}} for key, value in changes.items()]
        return int(self.post("kv/txn", success=steps)["header"]["revision"])

    def list(self, prefix):
        """Returns the keys and values under a prefix, as bytes."""
        kvs = self.post("kv/range", **key_range(prefix)).get("kvs", [])
        return {base64.b64decode(kv["key"]): base64.b64decode(kv.get("value", "")) for kv in kvs}

    def find(self, key):
        return next(iter(self.post("kv/range", key=encode(key)).get("kvs", [])), None)

    def read(self, key):
        """Returns the stored bytes, or None."""
        kv = self.find(key)
        return kv and base64.b64decode(kv.get("value", ""))

    def compact(self, revision):
        self.post("kv/compaction", revision=revision)

    def revoke(self, lease):
        self.post("lease/revoke", ID=str(lease))

    def fence(self, step):
        """The method has no form in JSON, so this encodes a FenceRequest, with the target 1."""
        headers = {**self.headers, "Content-Type": "application/proto"}
        request = urllib.request.Request(f"http://{self.endpoint}/keel.api.Standby/Fence", bytes([8, step, 16, 1]), headers)
        urllib.request.urlopen(request, timeout=CALL_TIMEOUT_S).close()

    def seconds_left(self, lease):
        return int(self.post("lease/timetolive", ID=str(lease)).get("TTL", 0))


class LossyCluster(Cluster):
    """One member that advertises the address of a proxy, so that clients cannot go around it."""

    def __init__(self, program, **options):
        super().__init__(program, nodes=1, **options)
        self._passes = threading.Event()
        self._passes.set()
        self.proxy = Proxy(self, before_replying=lambda _: self._passes.wait())
        self.endpoint = self.proxy.endpoint
        self.gateway = Gateway(self.members[0].endpoint)

    def start(self, *more, **changed):
        super().start(*more, advertise_client_urls=f"http://{self.endpoint}", **changed)

    @contextlib.contextmanager
    def losing_replies(self):
        """Within the block, requests arrive and replies do not. At its end all connections break."""
        self._passes.clear()
        try:
            yield
        finally:
            self.proxy.disconnect()
            self._passes.set()

    def close(self):
        self.proxy.close()
        super().close()
