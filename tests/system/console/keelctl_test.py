"""Tests keelctl console: who may use its port, and that the pages work through it (keelctl_scenarios.mjs)."""

import base64
import contextlib
import hashlib
import json
import os
import pathlib
import signal
import socket
import subprocess
import types
import urllib.request

import grpc
import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import PATIENT_ENVIRONMENT, STEADY_LEADER, end_client
from tests.support.settings import program_path
from tests.support.tls_cluster import PASSWORD, USER, AuthCluster
from tests.system.console.calls import browse, call, send

LOGIN = f"--user={USER}:{PASSWORD}"
KEY = {"key": base64.b64encode(b"app/key").decode()}


def start(cluster, *flags, browser="true"):
    """Starts the command with a profile that has the certificate of root, and whose first endpoint is dead."""
    path = cluster.authority.path
    profile = cluster.directory / "keelctl.conf"
    profile.write_text(f"[default]\nendpoints = 127.0.0.1:1,{','.join(member.client_url for member in cluster.members)}\n"
                       f"cacert = {path('ca.pem')}\ncert = {path('root.pem')}\nkey = {path('root.key')}\n")
    return subprocess.Popen([program_path("keelctl"), "console", *flags], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                            env=dict(PATIENT_ENVIRONMENT, KEELCTL_CONFIG=str(profile), BROWSER=str(browser)))


@contextlib.contextmanager
def serve(cluster, *flags, **options):
    process = start(cluster, *flags, **options)
    try:
        link = process.stdout.readline().strip()
        assert link, process.stderr.read()
        url, secret = link.split("/#secret=")
        yield types.SimpleNamespace(client_url=url, secret=secret)
    finally:
        end_client(process, timeout_s=60)
    assert process.returncode == 0


def refusal(cluster, *flags):
    process = start(cluster, *flags)
    link, errors = process.communicate(timeout=120)
    assert (link, process.returncode > 0) == ("", True)
    return errors


def post(console, path, body, **headers):
    return urllib.request.urlopen(urllib.request.Request(console.client_url + path, body.encode(), headers), timeout=60)


def take_token(console):
    with post(console, "/console/token", console.secret) as response:
        assert "set-cookie" not in response.headers
        return json.load(response)["token"]


def watch(console, token):
    stream = post(console, "/v3/watch", json.dumps({"create_request": KEY}), authorization=token)
    first = json.loads(stream.readline())["result"]
    assert first["created"] and "canceled" not in first
    return stream


@pytest.mark.cluster(make=AuthCluster, nodes=1, extra=[STEADY_LEADER])
def test_only_the_first_holder_of_the_link_acts_as_the_user(cluster):
    assert "authentication failed" in refusal(cluster, f"--user={USER}:wrong")
    assert "127.0.0.1:1" in refusal(cluster, "--endpoints=127.0.0.1:1")
    with serve(cluster, LOGIN, browser="/no/such/browser") as console:
        port = int(console.client_url.split(":")[-1])
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.2", port))
        for wrong in ("", console.secret[:-1]):
            with pytest.raises(OSError, match="401"):
                post(console, "/console/token", wrong)
        token = take_token(console)
        with pytest.raises(OSError, match="401"):
            take_token(console)
        for path in ("/v3/kv/put", "/v3beta/kv/put", "/v3/watch"):
            for headers in ({}, {"authorization": console.secret}, {"authorization": token[:-1]}):
                assert send(console, path, KEY, **headers)[0] == 401
        assert send(console, "/v3/kv/put", KEY, authorization=token, host=f"evil.example:{port}")[0] == 421
        status, headers, _ = send(console, "/v3/kv/put", KEY, authorization=token, origin="http://127.0.0.1:1")
        assert (status, headers["access-control-allow-origin"]) == (403, None)
        with grpc.insecure_channel(f"127.0.0.1:{port}") as channel, pytest.raises(grpc.RpcError, match="UNIMPLEMENTED"):
            channel.unary_unary("/etcdserverpb.Maintenance/Status")(b"", timeout=60)
        assert "kvs" not in call(console, "kv/range", KEY, authorization=token)
        assert send(console, "/v3/auth/user/list", {}, authorization=token, grpc_metadata_token="")[0] == 403, "the user is not root"

        # A new password ends the login, even if it is the same one.
        with serve(cluster) as root:
            call(root, "auth/user/changepw", {"name": USER, "password": PASSWORD}, authorization=take_token(root))
        stream = watch(console, token)
        call(console, "kv/put", KEY, authorization=token)
        assert KEY["key"] in stream.readline().decode()
    stream.close()  # the command had to end while the stream was open


@pytest.mark.cluster(make=AuthCluster, nodes=1, extra=[STEADY_LEADER])
def test_a_download_that_exceeds_all_buffers_arrives_whole(cluster):
    with serve(cluster) as console:
        token = take_token(console)
        for _ in range(8):
            call(console, "kv/put", {**KEY, "value": base64.b64encode(os.urandom(1_000_000)).decode()}, authorization=token)
        with post(console, "/v3/maintenance/snapshot", "{}", authorization=token) as stream:
            snapshot = b"".join(base64.b64decode(json.loads(line)["result"]["blob"]) for line in stream)
        assert len(snapshot) > 8_000_000 and hashlib.sha256(snapshot[:-32]).digest() == snapshot[-32:]
        post(console, "/v3/maintenance/snapshot", "{}", authorization=token).close()
        call(console, "console/cluster", authorization=token)


@pytest.mark.cluster(make=AuthCluster, extra=[STEADY_LEADER])
def test_it_leaves_a_frozen_member_and_needs_no_quorum(cluster):
    def serving(console, token):
        state = json.loads(send(console, "/v3/console/cluster", {}, authorization=token)[2])
        return [each["member"]["name"] for each in state.get("members", []) if each["member"]["ID"] == state["header"]["member_id"]]
    leader = cluster.leader()
    killed, survivor = cluster.others(leader)
    with serve(cluster, LOGIN) as console:
        token = take_token(console)
        wait_for("the move to the leader", lambda: serving(console, token) == [leader.name])
        with watch(console, token) as stream:
            leader.process.send_signal(signal.SIGSTOP)
            stream.read()  # returns when keelctl ends the watch
        killed.kill()
        wait_for("the move to the survivor", lambda: serving(console, token) == [survivor.name])
    with serve(cluster) as console:
        token = take_token(console)
        assert serving(console, token) == [survivor.name]
        call(console, "kv/range", {**KEY, "serializable": True}, authorization=token)
    assert "needs a quorum" in refusal(cluster, LOGIN, "--command-timeout=2s")


@pytest.mark.cluster(make=AuthCluster, extra=[STEADY_LEADER])
def test_in_a_browser_through_keelctl(cluster):
    opener, arguments = cluster.directory / "opener", cluster.directory / "arguments"
    opener.write_text(f'#!/bin/sh\necho "$@" > {arguments}\n')
    opener.chmod(0o700)
    named = {member.name: member for member in cluster.members}
    with serve(cluster, browser=opener) as console:
        page = pathlib.Path(wait_for("the browser's start", lambda: arguments.exists() and arguments.read_text().strip()))
        assert console.secret not in str(page) and page.parent.stat().st_mode & 0o077 == 0
        actions = {"kill": lambda name: named[name].kill(),
                   "put": lambda key: wait_for("a put", lambda: cluster.etcdctl(
                       LOGIN, "put", key, "x", endpoints=cluster.running()).returncode == 0)}
        browse(console, "keelctl_scenarios.mjs", "throughKeelctl", actions=actions, environment={"START_PAGE": page.as_uri()})
    assert not page.exists()
