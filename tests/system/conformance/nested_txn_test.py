"""Compares transactions that put and delete one key with the real etcd."""

import itertools

import pytest

from tests.support.cluster import Cluster
from tests.support.settings import program_path
from tests.system.conformance.calls import b64, post

LEASE = 7


def nested(*ops):
    return {"request_txn": {"success": ops}}


def without_ids(reply):
    if isinstance(reply, list):
        return [without_ids(item) for item in reply]
    if not isinstance(reply, dict):
        return reply
    return {name: without_ids(value) for name, value in reply.items() if name not in ("cluster_id", "member_id", "raft_term")}


def replies_of(cluster):
    def call(path, **body):
        status, reply = post(cluster, path, body)
        return without_ids(reply) if status == 200 else reply["message"]

    key, everything = {"key": b64("k")}, {"key": b64("a"), "range_end": b64("z")}
    put = {"request_put": {**key, "value": b64("new"), "prev_kv": True, "lease": LEASE}}
    reads = [{"request_range": keys} for keys in (key, everything, {**everything, "count_only": True})]
    replies = {}
    call("lease/grant", ID=LEASE, TTL=3600)
    for existed, keys, prev_kv in itertools.product((False, True), (key, everything), (False, True)):
        delete = {"request_delete_range": {**keys, "prev_kv": prev_kv}}
        shapes = {"both nested": [nested(put), *reads, nested(delete), *reads],
                  "deeper": [nested(nested(put)), nested(nested(delete), delete)],
                  "with another put": [nested(put), nested(delete), {"request_put": {"key": b64("zz")}}],
                  "flat": [put, delete], "flat put": [put, nested(delete)], "flat delete": [nested(put), delete],
                  "one level": [nested(put, delete)], "delete first": [nested(delete), nested(put)],
                  "put again": [nested(put), nested(delete), nested(put)]}
        for name, ops in shapes.items():
            call("kv/deleterange", **everything)
            if existed:
                call("kv/put", **key, value=b64("old"), lease=LEASE)
            replies[name, existed, len(keys), prev_kv] = (
                call("kv/txn", success=ops), call("kv/range", **everything),
                call("lease/timetolive", ID=LEASE, keys=True).get("keys"))
    return replies


@pytest.mark.cluster(nodes=1)
def test_a_nested_put_and_delete_get_the_replies_of_etcd(cluster):
    with Cluster(program_path("etcd"), nodes=1) as etcd:
        wanted = replies_of(etcd)
    assert wanted["both nested", False, 1, True][0]["succeeded"]
    assert replies_of(cluster) == wanted
