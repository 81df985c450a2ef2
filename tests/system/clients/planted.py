"""Applies the bugs of LANG/bugs.json to copies of a library's source.

Usage: python3 -m tests.system.clients.planted LANG BUG FILE    writes the changed source file to FILE"""

import json
import pathlib
import sys

from tests.support.settings import ROOT


def bugs_of(language):
    return json.loads((ROOT / f"tests/system/clients/{language}/bugs.json").read_text(encoding="utf-8"))


def plant(language, name):
    """Returns the path of the bug's file, relative to the root, and its text with the bug."""
    bugs = f"tests/system/clients/{language}/bugs.json"
    bug = bugs_of(language)[name]
    text = (ROOT / bug["file"]).read_text(encoding="utf-8")
    if text.count(bug["old"]) != 1:
        raise AssertionError(f"{bug['file']} must contain {bug['old']!r} exactly once: update {name} in {bugs}")
    return bug["file"], text.replace(bug["old"], bug["new"])


if __name__ == "__main__":
    pathlib.Path(sys.argv[3]).write_text(plant(sys.argv[1], sys.argv[2])[1], encoding="utf-8")
