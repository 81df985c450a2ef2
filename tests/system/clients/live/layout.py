"""Writes and reads the keys of docs/design/config_and_services.md, with no code from any library."""

import hashlib
import itertools
import json

from tests.system.clients.direct import to_bytes

LEASE_TTL_S = 10
# A resolver removes no instance for this long after its list was stale.
HOLD_S = 15
# A program waits this long for the cluster before it takes its cache.
START_TIMEOUT_S = 3


def as_bytes(config):
    return {to_bytes(name): to_bytes(value) for name, value in config.items()}


def version_of(config):
    parts = [b"%d:%s" % (len(part), part) for pair in sorted(as_bytes(config).items()) for part in pair]
    return hashlib.sha256(b"".join(parts)).hexdigest()[:12]


def name_in_bucket(prefix, bucket, stem="web"):
    for number in itertools.count(1):
        name = f"{stem}-{number}"
        if int.from_bytes(hashlib.sha256(f"{prefix}\0{name}".encode()).digest()[:8], "big") % 100 == bucket:
            return name


class Prefix:
    """The config under a prefix, with its release and its reports. Each change is one transaction, and returns its revision."""

    def __init__(self, gateway, prefix):
        self.gateway = gateway
        self.prefix = prefix
        self.release_key = f"__keel/releases/{prefix}"
        self.candidates = f"__keel/candidates/{prefix}"

    def _changes(self, prefix, config):
        wanted = {prefix.encode() + name: value for name, value in as_bytes(config).items()}
        return {key: None for key in self.gateway.list(prefix) if key != prefix.encode()} | wanted

    def apply(self, config):
        return self.gateway.commit(self._changes(self.prefix, config))

    def start(self, config, *targets, **fields):
        release = {"version": version_of(config), "targets": targets, **fields}
        return self.gateway.commit(self._changes(self.candidates, config) | {self.release_key: json.dumps(release)})

    def widen(self, target):
        release = json.loads(self.gateway.read(self.release_key))
        return self.gateway.put(self.release_key, json.dumps({**release, "targets": [*release["targets"], target]}))

    def abort(self):
        return self.gateway.commit(self._changes(self.candidates, {}) | {self.release_key: None})

    def promote(self):
        config = {key[len(self.candidates):]: value for key, value in self.gateway.list(self.candidates).items()}
        return self.gateway.commit(self._changes(self.prefix, config) | self._changes(self.candidates, {}) | {self.release_key: None})

    def reports(self):
        """Returns the reports by their keys."""
        return {key.decode(): json.loads(value.decode()) for key, value in self.gateway.list(f"__keel/instances/{self.prefix}").items()}


def service_value(address, **fields):
    """Without more fields, this is the value that etcd's package naming/endpoints writes."""
    return json.dumps({"Op": 0, "Addr": address, "Metadata": None, **fields})
