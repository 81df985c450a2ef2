"""Tests that a program survives the replacement of its certificate at the worst moment."""

import pathlib
from unittest import mock

import pytest

import keel
from keel._core import tls
from tests.support.tls_cluster import Authority


class Rotation:
    """The files of a client, with their old and their new contents."""

    def __init__(self, directory):
        authority = Authority(directory)
        cert, key = authority.issue("client")
        self.paths = [pathlib.Path(each) for each in (authority.path("ca.pem"), key, cert)]
        self.settings = keel.Tls(authority.path("ca.pem"), cert, key)
        self.old = tls.TlsFiles(self.settings).read()
        Authority(directory).issue("client")
        self.new = tls.TlsFiles(self.settings).read()

    def write(self, pems):
        for path, contents in zip(self.paths, pems):
            path.write_bytes(contents)

    def read_during_rotation(self, before, after):
        """The files are valid while they are checked, and have other contents around that."""
        make_context = tls._make_context

        def check(settings):
            self.write(self.new)
            make_context(settings)
            self.write(after)

        self.write(self.old)
        files = tls.TlsFiles(self.settings)
        self.write(before)
        with mock.patch.object(tls, "_make_context", check), mock.patch.object(tls, "_log"):
            return files.read()


@pytest.fixture
def rotation(tmp_path):
    return Rotation(tmp_path)


def test_contents_that_were_read_before_the_writer_had_finished_are_not_used(rotation):
    for name in tls.Pems._fields:
        for unfinished in b"", getattr(rotation.new, name)[:100], getattr(rotation.old, name):
            before = rotation.new._replace(**{name: unfinished})
            assert rotation.read_during_rotation(before, rotation.new) in (
                rotation.old,
                rotation.new,
            )


def test_a_file_that_is_empty_before_and_after_its_check_is_not_used(rotation):
    for name in "key", "cert":
        emptied = rotation.new._replace(**{name: b""})
        assert rotation.read_during_rotation(emptied, emptied) == rotation.old


def test_a_problem_is_logged_once_each_time_it_appears(rotation, count_warnings):
    files, broken = tls.TlsFiles(rotation.settings), rotation.new._replace(key=b"")
    for contents in broken, broken, rotation.new, broken, broken:
        rotation.write(contents)
        assert files.read() == rotation.new
    assert count_warnings() == 2


def test_a_new_client_names_the_file_that_is_empty(rotation):
    rotation.write(rotation.new._replace(key=b""))
    with pytest.raises(keel.TlsError, match="client.key is empty"):
        keel.Client("localhost", tls=rotation.settings)
