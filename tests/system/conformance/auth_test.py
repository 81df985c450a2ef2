"""Users, roles and the JSON gateway, as etcdctl and curl use them. The tests build on each other, and also pass with etcd."""

import json
import subprocess

import pytest

from tests.support.cluster import CHEAP_PASSWORDS
from tests.support.steady_cluster import SteadyCluster
from tests.system.conformance.calls import b64, post, run

pytestmark = [pytest.mark.cluster(shared=True, make=SteadyCluster, extra=[CHEAP_PASSWORDS]),
              pytest.mark.usefixtures("three_client_threads")]
ROOT = ("--user", "root:root's password")
ANN = ("--user", "ann:ann's password")


def test_a_client_with_a_user_name_works_while_auth_is_off(cluster):
    run(cluster, *ANN, "put", "auth/off", "1")
    assert run(cluster, "get", "auth/off", "--print-value-only") == "1\n"


def test_users_and_roles_are_set_up_and_enabled(cluster):
    for user in ("root", "ann", "bob"):
        run(cluster, "user", "add", f"{user}:{user}'s password")
    run(cluster, "user", "add", "ann:x", fails_with="user name already exists")
    for role in ("root", "app"):
        run(cluster, "role", "add", role)
    run(cluster, "role", "grant-permission", "app", "readwrite", "app/", "--prefix")
    run(cluster, "role", "grant-permission", "app", "read", "shared")
    run(cluster, "user", "grant-role", "ann", "app")
    run(cluster, "user", "grant-role", "root", "root")
    run(cluster, "auth", "enable")
    assert run(cluster, *ROOT, "user", "list").split() == ["ann", "bob", "root"]
    assert "KV Read:" in run(cluster, *ROOT, "role", "get", "app")


def test_permissions_decide_at_every_member(cluster):
    run(cluster, "put", "app/a", "1", fails_with="user name is empty")
    run(cluster, "--user", "ann:wrong", "put", "app/a", "1", fails_with="authentication failed")
    for member in cluster.members:
        done = cluster.etcdctl(*ANN, "put", "app/a", member.name, endpoints=[member])
        assert done.returncode == 0, done.stderr
        assert cluster.etcdctl(*ANN, "put", "other", "1", endpoints=[member]).returncode != 0
    run(cluster, *ANN, "put", "shared", "1", fails_with="permission denied")
    run(cluster, *ANN, "get", "", "--prefix", fails_with="permission denied")
    run(cluster, *ANN, "member", "add", "x", "--peer-urls=http://127.0.0.1:1", fails_with="permission denied")
    run(cluster, *ANN, "user", "add", "eve:x", fails_with="permission denied")
    run(cluster, "--user", "bob:bob's password", "get", "app/a", fails_with="permission denied")
    assert run(cluster, *ROOT, "get", "app/a", "--print-value-only") == "n3\n"


def test_the_gateway_takes_the_token_of_a_login(cluster):
    status, login = post(cluster, "auth/authenticate", {"name": "ann", "password": "ann's password"})
    assert status == 200
    token = login["token"]
    assert post(cluster, "kv/put", {"key": b64("app/json"), "value": b64("1")}, token)[0] == 200
    status, found = post(cluster, "kv/range", {"key": b64("app/json")}, token, member=2)
    assert (status, found["kvs"][0]["value"], found["count"]) == (200, b64("1"), "1")
    assert post(cluster, "kv/range", {"key": b64("app/json")}, "forged")[0] == 401
    status, failure = post(cluster, "kv/range", {"key": b64("other")}, token)
    assert (status, failure["code"], failure["message"]) == (403, 7, "etcdserver: permission denied")


def test_curl_watches_through_the_gateway(cluster):
    token = post(cluster, "auth/authenticate", {"name": "root", "password": "root's password"})[1]["token"]
    with subprocess.Popen(
        ["curl", "-sN", "--max-time", "60", f"{cluster.members[0].client_url}/v3/watch", "-H",
         f"Authorization: {token}", "-d", json.dumps({"create_request": {"key": b64("app/w")}})],
        stdout=subprocess.PIPE, text=True,
    ) as curl:
        assert json.loads(curl.stdout.readline())["result"]["created"]
        run(cluster, *ROOT, "put", "app/w", "1")
        events = json.loads(curl.stdout.readline())["result"]["events"]
        assert events[0]["kv"]["key"] == b64("app/w")
        curl.kill()


def test_a_new_password_counts_at_once(cluster):
    done = cluster.etcdctl(*ROOT, "user", "passwd", "bob", "--interactive=false", stdin="new\n")
    assert done.returncode == 0, done.stderr
    run(cluster, "--user", "bob:bob's password", "get", "app/a", fails_with="authentication failed")
    run(cluster, "--user", "bob:new", "get", "app/a", fails_with="permission denied")


def test_a_change_without_a_password_lets_nobody_in(cluster):
    token = post(cluster, "auth/authenticate", {"name": "root", "password": "root's password"})[1]["token"]
    assert post(cluster, "auth/user/changepw", {"name": "bob"}, token)[0] == 200
    for password in ("", "!", "new"):
        assert post(cluster, "auth/authenticate", {"name": "bob", "password": password})[0] == 400
    assert post(cluster, "auth/user/changepw", {"name": "bob", "password": "newer"}, token)[0] == 200
    assert post(cluster, "auth/authenticate", {"name": "bob", "password": "newer"})[0] == 200


def test_auth_can_be_disabled(cluster):
    run(cluster, *ANN, "auth", "disable", fails_with="permission denied")
    run(cluster, *ROOT, "auth", "disable")
    assert run(cluster, "get", "app/a", "--print-value-only") == "n3\n"
