"""Tests that a program survives the replacement of its certificate at the worst moment."""

import pathlib
import tempfile
import unittest
from unittest import mock

from servers import Authority

import keel
from keel._core import tls


class RotationTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        authority = Authority(directory.name)
        cert, key = authority.issue("client")
        self.paths = [pathlib.Path(each) for each in (authority.path("ca.pem"), key, cert)]
        self.settings = keel.Tls(authority.path("ca.pem"), cert, key)
        self.old = tls.TlsFiles(self.settings).read()
        Authority(directory.name).issue("client")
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

    def test_contents_that_were_read_before_the_writer_had_finished_are_not_used(self):
        for name in tls.Pems._fields:
            for unfinished in b"", getattr(self.new, name)[:100], getattr(self.old, name):
                with self.subTest(file=name, size=len(unfinished)):
                    before = self.new._replace(**{name: unfinished})
                    self.assertIn(self.read_during_rotation(before, self.new), (self.old, self.new))

    def test_a_file_that_is_empty_before_and_after_its_check_is_not_used(self):
        for name in "key", "cert":
            with self.subTest(file=name):
                emptied = self.new._replace(**{name: b""})
                self.assertEqual(self.read_during_rotation(emptied, emptied), self.old)

    def test_a_problem_is_logged_once_each_time_it_appears(self):
        files, broken = tls.TlsFiles(self.settings), self.new._replace(key=b"")
        with self.assertLogs("keel") as logs:
            for contents in broken, broken, self.new, broken, broken:
                self.write(contents)
                self.assertEqual(files.read(), self.new)
        self.assertEqual(len(logs.records), 2)

    def test_a_new_client_names_the_file_that_is_empty(self):
        self.write(self.new._replace(key=b""))
        with self.assertRaisesRegex(keel.TlsError, "client.key is empty"):
            keel.Client("localhost", tls=self.settings)
