"""Checks that each row of the page on guarantees and limits names a test case that exists."""

import re

from tests.support.settings import ROOT

PAGE = ROOT / "docs/reference/guarantees.md"


def names_a_test(row):
    named = re.search(r"\| `(tests/\S+)`: `(\w+)` \|$", row)
    if not named or not (ROOT / named[1]).is_file():
        return False
    definition = rf"^(def {named[2]}\(|TEST(_F)?\(\w+, {named[2]}\))"
    return bool(re.search(definition, (ROOT / named[1]).read_text(encoding="utf-8"), re.MULTILINE))


def test_each_row_names_a_test():
    rows = [row for row in re.findall(r"^\| .*", PAGE.read_text(encoding="utf-8"), re.MULTILINE) if not row.endswith("| test |")]
    assert rows
    assert [row for row in rows if not names_a_test(row)] == []


def test_wrong_names_are_found():
    for cell in ("none", "`tests/none.py`: `names_a_test`", "`tests/lint/guarantees_test.py`: `names_a`"):
        assert not names_a_test(f"| A claim. | {cell} |"), cell
