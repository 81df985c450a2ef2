"""Tests a cluster with grpcurl, which knows nothing about Keel and discovers the services by
reflection."""

import base64
import json
import re
import subprocess

import pytest

from tests.system.conformance import newest

pytestmark = pytest.mark.cluster(shared=True)

SERVICES = {
    "etcdserverpb.KV", "etcdserverpb.Watch", "etcdserverpb.Lease", "etcdserverpb.Cluster", "etcdserverpb.Maintenance",
    "v3lockpb.Lock", "v3electionpb.Election", "grpc.health.v1.Health",
}


@pytest.fixture(scope="module", autouse=True)
def newest_grpcurl(go, build_dir, tested):
    program, releases = newest.grpcurl(go, build_dir)
    tested.append(releases)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", str(program.parent), prepend=":")
        yield


def text(value):
    return base64.b64encode(value.encode()).decode()


def call(member, *arguments):
    return subprocess.run(
        ["grpcurl", "-plaintext", "-max-time=20", *arguments[:-1], member.endpoint, *arguments[-1].split()],
        text=True, capture_output=True, timeout=30, check=False,
    )


def ask(member, *arguments):
    result = call(member, *arguments)
    assert result.returncode == 0, result.stderr
    return result.stdout


def invoke(member, method, **request):
    return json.loads(ask(member, "-d", json.dumps(request), method))


def test_every_member_lists_its_services(cluster):
    for member in cluster.members:
        listed = set(ask(member, "list").split())
        assert SERVICES - listed == set(), "services missing in the list"


def test_every_service_is_described(cluster):
    member = cluster.members[0]
    for service in ask(member, "list").split():
        described = ask(member, f"describe {service}")
        assert f"{service} is a service:" in described
        methods = re.findall(r"rpc (\w+)", described)
        assert sorted(f"{service}.{name}" for name in methods) == sorted(ask(member, f"list {service}").split())


def test_messages_are_described(cluster):
    described = ask(cluster.members[1], "describe etcdserverpb.RangeRequest")
    for field in ("bytes key = 1;", "bytes range_end = 2;", "int64 limit = 3;", "int64 revision = 4;"):
        assert field in described
    # This message belongs to another package, which the files of the services import.
    assert "int64 mod_revision = 3;" in ask(cluster.members[1], "describe mvccpb.KeyValue")


def test_a_put_is_read_through_every_member(cluster):
    put = invoke(cluster.members[0], "etcdserverpb.KV/Put", key=text("grpcurl/a"), value=text("one"))
    for member in cluster.members:
        got = invoke(member, "etcdserverpb.KV/Range", key=text("grpcurl/a"))
        assert (got["count"], got["kvs"][0]["value"]) == ("1", text("one"))
        assert got["kvs"][0]["mod_revision"] == put["header"]["revision"]


def test_a_transaction_runs_the_branch_of_its_comparison(cluster):
    key = text("grpcurl/txn")
    answer = invoke(
        cluster.members[1], "etcdserverpb.KV/Txn",
        compare=[{"key": key, "target": "VERSION", "result": "EQUAL", "version": 0}],
        success=[{"requestPut": {"key": key, "value": text("made")}}, {"requestRange": {"key": key}}],
    )
    assert answer["succeeded"]
    assert answer["responses"][1]["response_range"]["kvs"][0]["value"] == text("made")


def test_a_watch_returns_past_events(cluster):
    member, key = cluster.members[2], text("grpcurl/watched")
    first = invoke(member, "etcdserverpb.KV/Put", key=key, value=text("0"))["header"]["revision"]
    invoke(member, "etcdserverpb.KV/Put", key=key, value=text("1"))
    requests = json.dumps({"createRequest": {"key": key, "startRevision": first}})
    result = call(member, "-max-time=3", "-d", requests, "etcdserverpb.Watch/Watch")
    assert re.findall(r'"value": "(\S+)"', result.stdout) == [text("0"), text("1")], result.stdout + result.stderr


def test_errors_have_code_and_message(cluster):
    member = cluster.members[0]
    for request, code, words in (
        ({"value": text("x")}, "InvalidArgument", "etcdserver: key is not provided"),
        ({"key": text("x"), "lease": 77}, "NotFound", "etcdserver: requested lease not found"),
    ):
        result = call(member, "-d", json.dumps(request), "etcdserverpb.KV/Put")
        assert f"Code: {code}" in result.stderr
        assert f"Message: {words}" in result.stderr
    assert "Symbol not found" in call(member, "describe etcdserverpb.Nobody").stderr


def test_health_is_reported(cluster):
    for member in cluster.members:
        assert invoke(member, "grpc.health.v1.Health/Check") == {"status": "SERVING"}
