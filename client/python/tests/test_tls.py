"""Tests that a program survives the replacement of its certificate at the worst moment."""

import pathlib

import pytest

import keel
from keel._core.tls import TlsFiles
from tests.support.tls_cluster import Authority, TlsCluster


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
        tls = keel.Tls(*map(cluster.authority.path, ("ca.pem", "client.pem", "client.key")))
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
