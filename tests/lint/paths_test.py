"""Checks that each path into this folder of tests exists, wherever a document, a comment or a script names it."""

import functools
import glob
import re

from tests.lint import source
from tests.support.settings import ROOT

# A path starts at the root, or after a variable or "../" that leads there. The match ends before a placeholder such as ${name}.
PATH = re.compile(r"(?:(?<![\w./-])|(?<=\./)|(?<=ROOT}/)|(?<=SOURCE_DIR}/))(tests/[\w./*-]*)([{$<%]?)")
PLACEHOLDER = re.compile(r"\b[A-Z][A-Z_]{2,}\b")
# These files make up their paths, or mean the tests of the Python library.
EXEMPT = ("tests/lint/paths_test.py", "tests/lint/house_rules_test.py", "tests/lint/guarantees_test.py", "client/python/tests/")
FOLDERS_OF_ETCD = {"tests/common", "tests/e2e", "tests/integration"}


@functools.cache
def exists(pattern):
    return pattern in FOLDERS_OF_ETCD or any(glob.iglob(pattern, root_dir=ROOT, recursive=True))


def missing_paths(text):
    lines = (line for line in text.split("\n") if "tests/" in line)
    return [path for line in lines for path, placeholder in PATH.findall(line)
            if not exists(PLACEHOLDER.sub("*", path.rstrip(".")) + "*" * len(placeholder))]


def test_each_named_path_exists():
    files = {path.relative_to(ROOT).as_posix() for path in source.files_below(ROOT, source.SKIPPED_ANYWHERE | source.SKIPPED_AT_THE_TOP)}
    missing = [f"{name}: {path}" for name in sorted(files) if not name.startswith(EXEMPT)
               for path in missing_paths((ROOT / name).read_text(encoding="latin-1"))]
    print("\n".join(missing))
    assert not missing


def test_missing_paths_are_found():
    text = "`tests/none`, [a](../tests/none.py), ${ROOT}/tests/none/*.py, tests/none/{name}"
    assert missing_paths(text) == ["tests/none", "tests/none.py", "tests/none/*.py", "tests/none/"]


def test_patterns_and_the_tests_of_other_folders_pass():
    assert missing_paths("See tests/lint. tests/*/source.py tests/NAME/source.py tests/lint/house_${name} client/tests/none") == []
