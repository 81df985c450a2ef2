"""Reaches a member without any of the libraries under test, and puts a proxy that loses replies between them and it."""

import base64
import contextlib
import json
import threading
import urllib.request

from cluster import CALL_TIMEOUT_S, Cluster
from proxy import Proxy


def encode(text):
    return base64.b64encode(text.encode()).decode()


class Gateway:
    """The JSON gateway of a member of Keel or etcd."""

    def __init__(self, endpoint):
        self.endpoint = endpoint

    def post(self, path, **request):
        with urllib.request.urlopen(f"http://{self.endpoint}/v3/{path}", json.dumps(request).encode(), CALL_TIMEOUT_S) as reply:
            return json.load(reply)

    def put(self, key, value):
        """Returns the revision."""
        return int(self.post("kv/put", key=encode(key), value=encode(value))["header"]["revision"])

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
            self.proxy.switch_to(self)
            self._passes.set()

    def close(self):
        self.proxy.shut(self.proxy.listener)
        super().close()
