"""Tests the JSON gateway with the Python client etcd3-py, with TLS and auth. Its module has the same
name as that of the gRPC client, so `./run conformance --current` installs it separately."""


import etcd3
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.tls_cluster import PASSWORD, USER, AuthCluster

pytestmark = pytest.mark.cluster(shared=True, make=AuthCluster)


def connect(cluster):
    path = cluster.authority.path
    host, port = cluster.follower().endpoint.split(":")

    def create_client():
        try:
            return etcd3.Client(host, int(port), cert=(path("client.pem"), path("client.key")), verify=path("ca.pem"), timeout=60)
        except AttributeError:
            return None  # the client fails in this way if /version takes longer than 300 ms

    client = wait_for("the client to read the version", create_client)
    client.auth(USER, PASSWORD)
    return client


def test_keys_are_put_read_and_deleted(cluster):
    client = connect(cluster)
    for name in "ab":
        client.put(f"app/keys/{name}", name)
    assert [kv.value for kv in client.range("app/keys/", prefix=True).kvs] == [b"a", b"b"]
    assert client.delete_range("app/keys/", prefix=True).deleted == 2


def test_a_transaction_compares_and_swaps(cluster):
    client = connect(cluster)
    client.put("app/txn", "old")
    for value, succeeds in (("first", True), ("second", False)):
        txn = client.Txn()
        txn.If(txn.key("app/txn").value == "old").Then(txn.put("app/txn", value))
        assert bool(txn.commit().succeeded) == succeeds
    assert client.range("app/txn").kvs[0].value == b"first"


def test_a_watch_sees_a_key_end_with_its_lease(cluster):
    client = connect(cluster)
    with client.watch_create("app/leased") as stream:
        replies = iter(stream)
        assert next(replies).created
        lease = client.lease_grant(600).ID
        client.put("app/leased", "1", lease=lease)
        assert next(replies).events[0].kv.value == b"1"
        assert client.lease_keep_alive_once(lease).TTL == 600
        assert client.lease_time_to_live(lease, keys=True).keys == [b"app/leased"]
        client.lease_revoke(lease)
        assert next(replies).events[0].type == etcd3.EventType.DELETE


def test_members_are_listed(cluster):
    assert {member.name for member in connect(cluster).member_list().members} == {member.name for member in cluster.members}


def test_a_key_without_permission_is_denied(cluster):
    client = connect(cluster)
    with pytest.raises(etcd3.errors.ErrPermissionDenied, match="permission denied"):
        client.put("other", "1")
