"""Checks that Doxygen makes the reference of libkeel from the public headers without a warning.

    tests/system/sdk/reference_test.py [FOLDER]     writes the pages to FOLDER/html
"""

import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

from tests.support.settings import ROOT

# These classes must have a page of their own.
PAGES = ("Client", "Kv", "Txn", "Pipeline", "Pages", "Watcher", "Lease", "Leases", "Lock", "Election", "Elections", "Cluster",
         "Maintenance", "TypedKv", "Transaction", "Table", "Cache", "RawStream", "LiveConfig", "Registration", "Resolver")


def doxygen(docs, folder):
    settings = (docs / "Doxyfile").read_text(encoding="utf-8") + f"\nOUTPUT_DIRECTORY = {folder}\n"
    return subprocess.run(["doxygen", "-"], cwd=docs, input=settings, text=True, capture_output=True, timeout=120, check=False)


def check_reference(folder):
    made = doxygen(ROOT / "docs", folder)
    if made.returncode != 0 or made.stderr:
        sys.exit(f"reference: Doxygen reports warnings:\n{made.stderr}")
    pages = {path.name for path in (folder / "html").iterdir()}
    missing = [name for name in PAGES if not any(page.endswith(f"client_1_1{name}.html") for page in pages)]
    if missing:
        sys.exit(f"reference: no page for {missing}")


def check_that_errors_are_found(folder):
    """Doxygen must warn about a copy of the headers in which a comment names a parameter that does not exist."""
    for part in ("client", "base", "docs"):
        shutil.copytree(ROOT / part, folder / part)
    header = folder / "client/cpp/include/keel/kv.h"
    text = header.read_text(encoding="utf-8")
    invalid = re.sub(r"^(  // .*\n)(  \[\[nodiscard)", r"\1  // @param unknown does not exist\n\2", text, count=1, flags=re.MULTILINE)
    header.write_text(invalid, encoding="utf-8")
    made = doxygen(folder / "docs", folder / "out")
    if made.returncode == 0 or "unknown" not in made.stderr:
        sys.exit(f"reference: Doxygen did not report the invalid comment: {made.stderr}")


def main():
    if shutil.which("doxygen") is None:
        sys.exit("reference: doxygen is missing: ./run test installs it, and so does apt-get install doxygen")
    with tempfile.TemporaryDirectory(prefix="keel_reference_") as scratch:
        folder = pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else f"{scratch}/reference")
        folder.mkdir(parents=True, exist_ok=True)
        check_reference(folder)
        check_that_errors_are_found(pathlib.Path(scratch) / "planted")
    print(f"reference: pages={len(PAGES)} warnings=0")


if __name__ == "__main__":
    main()
