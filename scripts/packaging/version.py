"""Checks or changes the version in the files that cannot read it from CMakeLists.txt.

Usage: python3 -m scripts.packaging.version [NEW]"""

import re
import sys

from scripts.packaging.common import ROOT, go_module, image_name, project_version

PAGES = ("README*.md", "docs/**/*.md", "deploy/README.md", "client/*/README.md")
POMS = ("client/**/pom.xml", "tests/system/clients/java/**/*.xml")
# Each row has some files, and the text that comes before the version in them.
PLACES = (
    (("CMakeLists.txt",), r"project\(keel VERSION "),
    (("client/python/keel/__init__.py",), r'__version__ = "'),
    (("client/go/doc.go",), r'const Version = "'),
    (("tests/**/go.mod", "examples/**/go.mod", *PAGES), rf"{re.escape(go_module())}[ @]v"),
    ((*POMS, *PAGES), r"<artifactId>keel-[a-z-]+</artifactId>\s*<version>"),
    (("deploy/kubernetes/chart/Chart.yaml",), r"^(?:version|appVersion): "),
    (("deploy/kubernetes/kubeadm/**/*.yaml", *PAGES), re.escape(f"{image_name()}:")),
    # These are the names of Maven artifacts, and of the files of a release.
    (PAGES, r"\bkeel(?:[-_][a-z-]+)?[-_:]"),
    (("tests/system/sdk/package_test.py", *PAGES), r"find_package\(Keel "),
)


def replace_versions(text, before, version):
    """Returns the new text and the number of versions in it. A version of two numbers keeps that length."""
    def replace(found):
        return found[1] + (version if found[2] else version.rpartition(".")[0])

    return re.subn(rf"({before})\d+\.\d+(\.\d+)?", replace, text, flags=re.MULTILINE)


def plan_changes(version):
    """Returns the new text of each file that has another version."""
    changes = {}
    for patterns, before in PLACES:
        total = 0
        for path in (path for pattern in patterns for path in ROOT.glob(pattern)):
            old = changes.get(path) or path.read_text(encoding="utf-8")
            new, count = replace_versions(old, before, version)
            total += count
            if new != old:
                changes[path] = new
        if total == 0:
            sys.exit(f"no version follows '{before}' in {patterns[0]}: correct PLACES in scripts/packaging/version.py")
    return changes


def main(new_version=None):
    version = new_version or project_version()
    changes = plan_changes(version)
    if changes and not new_version:
        names = ", ".join(sorted(str(path.relative_to(ROOT)) for path in changes))
        sys.exit(f"the version is {version}, but these files have another one: {names}\nRun: ./run version {version}")
    for path, text in changes.items():
        path.write_text(text, encoding="utf-8")
    print(version)


if __name__ == "__main__":
    main(*sys.argv[1:])
