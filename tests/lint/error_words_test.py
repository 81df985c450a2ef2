"""Checks that no product code decides by the words of an error (docs/design/errors.md).

The patterns know only the usual ways to search or compare a message, so a review must find the others.
"""

import re

import pytest

from tests.lint import source
from tests.support.settings import ROOT

PATTERNS = {
    (".h", ".cc"): r"""(\b(message|what|cancel_reason)\(\)|\b(DescribeFailure|KvErrorText)\([^()]*\))
                       (\.(r?find|contains|starts_with|ends_with|compare)\( | \s*[=!]=\s*")
                     | [=!]=\s*(\w+::)*StatusOf\(""",
    (".py",): r"""\bin\s+(str\((e|err|error|exc|failure|cause)\)|[\w.]+\.(message|cancel_reason)\b|[\w.]+\.details\(\))
                | (\bstr\((e|err|error|exc|failure|cause)\)|\.message|\.details\(\)|\.cancel_reason)
                  (\.(r?find|startswith|endswith)\( | \s*[=!]=\s*["'][^"'])""",
    (".go",): r"""strings\.(Contains|HasPrefix|HasSuffix|Index)\([^,]*(\.Error\(\)|\.[mM]essage\b)
                | (\.Error\(\)|\.[mM]essage(\(\))?)\s*[=!]=\s*"[^"]""",
    (".java",): r"""\b(getMessage|getDescription|message)\(\)\)?\.((contains|startsWith|endsWith|matches|indexOf)\( | equals\(\s*["A-Z])""",
    (".js",): r"""\b(message|cancel_reason)\??\.(includes|startsWith|endsWith|match|indexOf)\(
                | \.test\([\w.?]*\b(message|cancel_reason)\) | \b(message|cancel_reason)\s*[=!]==?\s*'[^']""",
}
PATTERN_OF = {suffix: re.compile(text, re.VERBOSE) for suffixes, text in PATTERNS.items() for suffix in suffixes}
# Tests may check the words that people read.
TEST = re.compile(r"^tests/|/tests?/|_test\.\w+$")
# etcd sends no details, so this file has the one table of its phrases.
TABLE_OF_ETCD = "client/cpp/core/outcome.cc"


def test_no_product_code_decides_by_the_words_of_an_error():
    found = []
    for path in source.files_below(ROOT, source.SKIPPED_ANYWHERE | source.SKIPPED_AT_THE_TOP):
        name = path.relative_to(ROOT).as_posix()
        if path.suffix not in PATTERN_OF or TEST.search(name) or name == TABLE_OF_ETCD:
            continue
        text = path.read_text(encoding="utf-8")
        found += [(name, text.count("\n", 0, match.start()) + 1) for match in PATTERN_OF[path.suffix].finditer(text)]
    assert not found, f"use the kind or the reason of the error (api/errors/list.h) at {found}"


@pytest.mark.parametrize("suffix, refused, allowed", [
    (".cc", 'status.message().find("no leader")', 'Note("failed: " + std::string(status.message()))'),
    (".cc", "status == StatusOf(ApiError::kNoLeader)", "HasReason(status, ApiError::kNoLeader)"),
    (".py", '"no leader" in str(error)', 'warn("failed: " + str(error))'),
    (".py", 'failure.message.startswith("etcdserver")', 'failure.reason == "NoLeader"'),
    (".go", 'strings.Contains(err.Error(), "no leader")', 'failure.Message != ""'),
    (".java", 'e.getMessage().contains("no leader")', 'e.reason().equals("NoLeader")'),
    (".js", "/no leader/.test(failure.message)", "note(error.message)"),
])
def test_the_patterns_tell_a_decision_from_a_report(suffix, refused, allowed):
    assert PATTERN_OF[suffix].search(refused) and not PATTERN_OF[suffix].search(allowed)


def test_the_console_translates_only_reasons_that_the_server_has():
    lists = "".join((ROOT / "api/errors" / name).read_text() for name in ("list.h", "store_list.h"))
    rows = re.findall(r"^  \[\[(.*?)\],", (ROOT / "server/console/pages/api.js").read_text(), re.MULTILINE)
    translated = set(re.findall(r"\w+", " ".join(rows)))
    assert translated and translated <= set(re.findall(r"X\(k(\w+),", lists))
