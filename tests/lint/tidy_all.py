"""Runs clang-tidy over every source file.

    python3 -m tests.lint.tidy_all COMPILE_COMMANDS [--jobs N]

Most of clang-tidy's time goes into the headers of libraries, so file by file it would take many hours. It therefore reads
the same groups of files as the compiler does, and its analyzer follows calls only into small functions.
"""

import argparse
import concurrent.futures
import json
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile

from tests.support.settings import ROOT

SHALLOW = ["-Xclang", "-analyzer-config", "-Xclang", "mode=shallow"]
# These checks would object to the grouping itself.
NOT_IN_GROUPS = "-bugprone-suspicious-include,-google-global-names-in-headers"


def sources_of(entry, build):
    """Returns the files of the tree that one compile command reads. Generated files are left out."""
    path = pathlib.Path(entry["file"])
    files = re.findall(r'^#include "(.*)"', path.read_text(encoding="utf-8"), re.MULTILINE) if path.parent.name == "Unity" else [path]
    return [str(file) for file in files if not pathlib.Path(file).is_relative_to(build)]


def check(entry, sources):
    """Returns whether clang-tidy objects."""
    options = shlex.split(re.sub(r" -o .*", "", entry["command"]))[1:]
    # The analyzer looks into included source files only if the name of the group contains this word.
    with tempfile.NamedTemporaryFile("w", prefix="UnifiedSource", suffix=".cc") as group:
        group.write("".join(f'#include "{source}"\n' for source in sources))
        group.flush()
        result = subprocess.run(["clang-tidy", "--quiet", f"--config-file={ROOT}/.clang-tidy", f"--checks={NOT_IN_GROUPS}", group.name,
                                 "--", *options, *SHALLOW], cwd=entry["directory"], capture_output=True, text=True, check=False)
    print(f"checked {pathlib.Path(sources[0]).relative_to(ROOT)} and {len(sources) - 1} more files", flush=True)
    if result.returncode:
        print(result.stdout or result.stderr, flush=True)
    return result.returncode != 0


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("compile_commands", type=pathlib.Path)
    parser.add_argument("--jobs", type=int, default=1)
    arguments = parser.parse_args()
    seen = set()
    checks = []
    with concurrent.futures.ThreadPoolExecutor(arguments.jobs) as pool:
        for entry in json.loads(arguments.compile_commands.read_text(encoding="utf-8")):
            sources = sources_of(entry, arguments.compile_commands.resolve().parent)
            if not seen.issuperset(sources):
                seen.update(sources)
                checks.append(pool.submit(check, entry, sources))
    failed = sum(each.result() for each in checks)
    print(f"clang-tidy: files={len(seen)} failed_groups={failed}")
    return 1 if failed or not seen else 0


if __name__ == "__main__":
    sys.exit(main())
