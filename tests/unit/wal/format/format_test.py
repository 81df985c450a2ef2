"""Compares Keel's recovery with the Python reader on sample logs, and the hex dump in the document with a real log."""

import os
import re
import subprocess

import pytest

from tests.support.settings import ROOT, program_path
from tests.unit.wal.format.wal_reader import Log, read_vote


def describe(directory):
    log = Log(os.path.join(directory, "wal"))
    yield "base %d %d" % log.base
    for index in sorted(log.entries):
        entry = log.entries[index]
        yield "entry %d %d %d %s" % (index, entry.term, entry.kind, entry.payload.hex())
    yield "closed %d" % log.closed
    if log.torn_tail:
        yield "cut %s %d %d" % log.torn_tail
    if log.damage:
        yield "damage %s %d %d %d" % tuple(log.damage)
    yield "vote %d %d %d %d" % read_vote(os.path.join(directory, "vote"))


def write_sample(directory, kind):
    """Returns the lines in which Keel describes the log after its recovery."""
    return subprocess.check_output([program_path("wal-sample"), directory, kind], text=True).splitlines()


@pytest.mark.parametrize("kind", ["tiny", "sound", "closed", "torn", "damaged", "reset"])
def test_the_reader_finds_the_same_data_as_keel(tmp_path, kind):
    expected = [line.split() for line in write_sample(tmp_path, kind)]
    assert [line.split() for line in describe(tmp_path)] == expected


def test_the_hex_dump_in_the_document_shows_a_real_log(tmp_path):
    write_sample(tmp_path, "tiny")
    data = (tmp_path / "wal/0000000000000001.wal").read_bytes()
    document = (ROOT / "docs/design/wal_format.md").read_text(encoding="utf-8")
    lines = re.findall(r"^([0-9a-f]{8})  ((?:[0-9a-f]{2} {1,2}){15}[0-9a-f]{2})$", document, re.MULTILINE)
    assert lines, "the document has no hex dump"
    for offset, shown in lines:
        assert data[int(offset, 16):int(offset, 16) + 16] == bytes.fromhex(shown), f"the line at {offset}"
