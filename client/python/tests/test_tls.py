"""Tests TLS: its errors, and the replacement of a certificate at the worst moment."""

import asyncio
import pathlib

import pytest

import keel
from keel._core import methods
from keel._core.tls import TlsFiles
from tests.support.adaptive_timeout import wait_for
from tests.support.tls_cluster import AuthCluster, Authority, TlsCluster


@pytest.fixture
def settings(tmp_path):
    authority = Authority(tmp_path)
    return keel.Tls(authority.path("ca.pem"), *authority.issue("client"))


def test_files_that_are_unfinished_are_not_used_and_logged_once(settings, tmp_path, count_warnings):
    files, key = TlsFiles(settings), pathlib.Path(settings.key)
    old, old_key = files.read(), key.read_bytes()
    Authority(tmp_path).issue("client")
    new_key = key.read_bytes()
    for contents in b"", b"", new_key[:100], old_key:
        key.write_bytes(contents)
        assert files.read() is old
    assert 1 <= count_warnings() <= 3
    key.write_bytes(new_key)
    assert files.read() is not old


def test_a_new_client_names_the_file_that_is_empty(settings):
    pathlib.Path(settings.key).write_bytes(b"")
    with pytest.raises(keel.TlsError, match="client.key"):
        keel.Client("localhost", tls=settings)


def test_a_request_of_any_size_that_is_too_large_is_refused_as_such(keeld, client):
    with TlsCluster(keeld, nodes=1) as cluster:
        tls = files_of(cluster, "client")
        with keel.Client(cluster.members[0].endpoint, tls=tls) as secure:
            for each in client, secure:
                for size in [3 << 20, 4 << 20, 5 << 20, 50 << 20] * 3:
                    with pytest.raises(keel.InvalidArgumentError, match="--max-request-bytes"):
                        each.put("a", bytes(size))


def test_tls_to_a_plain_port_is_named(member, settings):
    with pytest.raises(keel.TlsError, match="does not speak TLS"):
        keel.Client(member.endpoint, tls=settings).get("a")


def test_plain_text_to_a_port_with_tls_is_named(keeld):
    with TlsCluster(keeld, nodes=1) as cluster, pytest.raises(keel.TlsError, match="needs TLS"):
        keel.Client(cluster.members[0].endpoint.removeprefix("https://")).get("a")


def files_of(cluster, name):
    return keel.Tls(*map(cluster.authority.path, ("ca.pem", f"{name}.pem", f"{name}.key")))


def test_with_asyncio_a_common_name_is_a_user_but_no_host(keeld):
    async def add(cluster):
        endpoint = cluster.members[0].endpoint.replace("127.0.0.1", "localhost")
        tls = files_of(cluster, "root")
        async with keel.AsyncClient(endpoint, tls=tls, connect_timeout=60) as client:
            return await client.add("n", timeout=60)

    with AuthCluster(keeld, nodes=1) as cluster:
        assert asyncio.run(add(cluster)) == 1
        cluster.authority.issue("server", hosts="IP:127.0.0.1", subject="/CN=localhost")
        with pytest.raises(keel.TlsError, match="host name"):
            asyncio.run(add(cluster))


def test_a_handshake_that_stands_still_between_calls_causes_no_warning(keeld):
    def begin_handshake():
        member.freeze()
        attempt = cluster_view.sender.send(cluster_view.members.all[0], methods.STATUS, b"", ())
        wait_for("the hello is sent", lambda: attempt.step() or not attempt.wants_to_write)
        member.wake()
        return attempt

    with TlsCluster(keeld, nodes=1, extra=["--log-level=debug"]) as cluster:
        member = cluster.members[0]
        with keel.Client(member.endpoint, tls=files_of(cluster, "client")) as client:
            cluster_view = client._store.engine.cluster
            begin_handshake().close()  # as when the program exits
            waiting = begin_handshake()
            wait_for("the member gives up", lambda: "handshake in time" in member.log(), 60)
            waiting.close()
        assert "client_tls_failed" not in member.log()
        assert member.metric("keel_client_tls_failures_total") == 0
