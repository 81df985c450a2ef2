"""Writes the address of Keel's repository into the files that name it, or prints how to publish a release.

Usage: python3 -m scripts.packaging.address write|steps ADDRESS

The address must be in the tree, and not only in the files of a release, because Go fetches a module from a commit."""

import re
import sys

from scripts.packaging.common import GO_FOLDER, ROOT, go_module, image_name, project_version, repository_url, run
from scripts.packaging.version import PAGES

# These characters are valid both in the path of a Go module and in the name of an image.
ADDRESS = re.compile(r"https://([a-z0-9-]+(?:\.[a-z0-9-]+)+(?:/[A-Za-z0-9]+(?:(?:[._]|-+)[A-Za-z0-9]+)*)+)/?")
GO_USERS = (f"{GO_FOLDER}/**/*.go", f"{GO_FOLDER}/go.mod", "tests/**/*.go", "tests/**/go.mod", "tests/system/clients/go/tasks.sh",
            "examples/**/*.go", "examples/**/go.mod", *PAGES)
IMAGE_USERS = ("deploy/kubernetes/kubeadm/**/*.yaml", *PAGES)
# Each row has a file, the start of a line in it, and the link that follows that line.
LINKS = (
    ("deploy/debian/control", "Standards-Version:", "Homepage: {}"),
    ("deploy/debian/copyright", "Upstream-Name:", "Source: {}"),
    ("deploy/keeld.service", "Documentation=man:", "Documentation={}"),
    ("deploy/kubernetes/chart/Chart.yaml", "description:", "home: {}"),
    ("client/python/pyproject.toml", "readme =", 'urls.Homepage = "{}"'),
    ("client/java/pom.xml", "  <description>", "  <url>{}</url>"),
    ("client/spring/pom.xml", "  <description>", "  <url>{}</url>"),
    ("scripts/site/mkdocs.yml", "site_name:", "repo_url: {}"),
)
STEPS = """
Nothing is published yet. To publish this release:

  1. Tag this commit. Go finds a module in a subfolder only by a tag that begins with that folder.
       git tag v{version} && git tag {folder}/v{version}
  2. Push the commit and both tags.
       git push {url} HEAD v{version} {folder}/v{version}
  3. Offer the files of build/release/ for download at {url}.
  4. Upload the image as {image}:{version}, the name that the chart uses. If your host
     serves images under another name, users must give that one to Helm as image.repository.
  5. Check in an empty Go module that users get the library.
       go get {module}@v{version}"""


def parse_address(address):
    """Returns the host and the path."""
    if found := ADDRESS.fullmatch(address):
        return found[1].removesuffix(".git")
    print(f"release: invalid address '{address}': want the repository's web page as https://HOST/PATH, without a user or a port",
          file=sys.stderr)
    sys.exit(2)


def plan_changes(place):
    """Returns the new text of each file that may name the repository."""
    texts = {}

    def replace(patterns, old, new):
        total = 0
        for path in {path for pattern in patterns for path in ROOT.glob(pattern)}:
            texts[path], count = re.subn(old, new, texts.get(path) or path.read_text(encoding="utf-8"), flags=re.MULTILINE)
            total += count
        if total == 0:
            sys.exit(f"nothing matches '{old}' in {patterns[0]}: correct scripts/packaging/address.py")

    # Before the first address, the module's path is also the start of a C++ header's name and a part of Java's paths.
    replace(GO_USERS, rf"(?<![\w/.-]){re.escape(go_module())}(?![\w-]|\.\w)", f"{place}/{GO_FOLDER}")
    replace(IMAGE_USERS, rf"(?<![\w/.-]){re.escape(image_name())}(?=:\d+\.\d+\.\d)", place.lower())
    replace(["deploy/kubernetes/chart/values.yaml"], r"(?<=^  repository: ).*", place.lower())
    for name, before, link in LINKS:
        old_link = re.escape(link.format(repository_url()))
        replace([name], rf"^({before}.*\n)(?:{old_link}\n)?", rf"\1{link.format(f'https://{place}')}\n")
    return texts


def write_address(place):
    for path, text in plan_changes(place).items():
        if text != path.read_text(encoding="utf-8"):
            path.write_text(text, encoding="utf-8")
    if (ROOT / ".git").exists() and run("git", "status", "--porcelain", "--untracked-files=no", cwd=ROOT):
        sys.exit(f"The files of the tree now name https://{place}, but there are uncommitted changes. A release must\n"
                 "come from a commit, because Go users get the library from there. Nothing has been built yet.\n\n"
                 "  1. Review the changes with git diff.\n"
                 "  2. Commit them with git commit --all.\n"
                 "  3. Run this command again.")


def main(action, address):
    if action == "write":
        write_address(parse_address(address))
    else:
        print(STEPS.format(version=project_version(), folder=GO_FOLDER, url=repository_url(), image=image_name(), module=go_module()))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
