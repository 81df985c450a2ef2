"""Makes the documentation site from the Markdown files, the .proto files and the SDK's headers.

Usage: python3 -m scripts.site.build FOLDER    replaces the contents of FOLDER

The site needs no server and no network. The pages keep their paths in the tree, so that their links work in both
places. The program fails if a link is broken, or if mkdocs.yml lacks a page of docs/."""

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import textwrap

from scripts.site import api_reference, links

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
SDK = "docs/libkeel"
IMAGES = {".png", ".svg", ".jpg", ".gif", ".webp"}
LANGUAGES = {".yml": "yaml", ".yaml": "yaml", ".json": "json", ".h": "cpp", ".cc": "cpp", ".py": "python",
             ".go": "go", ".java": "java", ".xml": "xml"}
BUILD_OUTPUT = {"target", "__pycache__"}
# A heading that names a language begins a tab, and the next heading ends it.
TAB = re.compile(r"^### (C\+\+|Python|Go|Java)\n((?:```.*?^```\n|(?!#)[^\n]*\n)*)", re.MULTILINE | re.DOTALL)
FENCED = re.compile(r"(^ *```.*?^ *```$)", re.MULTILINE | re.DOTALL)
LINK = re.compile(r'(?:(?<=\]\()|(?<= src="))(?![a-z]+:)[^)#"\s]+(?=[)#"])')


def page_of_files(path):
    """Returns a page that shows a file, or the files of a folder."""
    parts = [f"# {path.relative_to(ROOT)}"]
    for file in sorted(path.rglob("*")) if path.is_dir() else [path]:
        if file.is_file() and BUILD_OUTPUT.isdisjoint(file.relative_to(ROOT).parts):
            parts += [f"## {file.relative_to(path)}"] * path.is_dir()
            parts.append(f"````{LANGUAGES.get(file.suffix, 'text')}\n{file.read_text(encoding='utf-8')}````")
    return "\n\n".join(parts) + "\n"


def adapt(text):
    """Translates the Markdown of the tree into that of MkDocs, which wants an empty line before a list, four spaces
    within it, and one word after ```."""
    parts = FENCED.split(re.sub(r"^ *<!--.*?-->\n", "", text, flags=re.MULTILINE | re.DOTALL))
    for at, part in enumerate(parts):
        if at % 2 == 0:
            part = re.sub(r"^((?!- |\d+\. )\S.*\n)(?=- |1\. )", r"\1\n", part, flags=re.MULTILINE)
            part = re.sub(r"(\n\n(?: +\S.*\n)+)(?=- |\d+\. )", r"\1\n", part)  # after an item's second paragraph
            parts[at] = re.sub(r"^ {2,3}(?=\S)", "    ", part, flags=re.MULTILINE)
        else:
            padding = " " * (-part.index("`") % 4)
            parts[at] = padding + re.sub(r"(```\w+).*", r"\1", part, count=1).replace("\n", "\n" + padding)
    return "".join(parts)


def make_tabs(text):
    return TAB.sub(lambda tab: f'=== "{tab[1]}"\n{textwrap.indent(tab[2], "    ")}', text)


class Sources:
    """The folder from which MkDocs reads."""

    def __init__(self, folder):
        self.folder = folder

    def write(self, name, content):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content if isinstance(content, bytes) else content.encode())

    def add(self, path):
        """Adds a file of the tree with all that it links to, and returns the suffix that its name has gained."""
        suffix = "" if path.suffix in {".md", *IMAGES} else ".md"
        name = f"{path.relative_to(ROOT)}{suffix}"
        if (self.folder / name).exists():
            return suffix
        self.write(name, page_of_files(path) if suffix else path.read_bytes())
        if path.suffix == ".md":
            parts = FENCED.split(adapt(path.read_text(encoding="utf-8")))
            parts[::2] = [LINK.sub(lambda link: self.follow(path, link[0].rstrip("/")), part) for part in parts[::2]]
            self.write(name, make_tabs("".join(parts)))
        return suffix

    def follow(self, page, link):
        target = (page.parent / link).resolve()
        if not target.is_relative_to(ROOT) or not target.exists():
            sys.exit(f"docs: {page.relative_to(ROOT)} links to {link}, which does not exist")
        return link + self.add(target)


def write_settings(folder, sources):
    """Adds the pages of the navigation to the sources, and returns the path of the settings for MkDocs."""
    settings = (HERE / "mkdocs.yml").read_text(encoding="utf-8")
    listed = re.findall(r"(\S+\.md)$", settings, re.MULTILINE)
    for page in sorted(ROOT.glob("docs/**/*.md")):
        if str(page.relative_to(ROOT)) not in listed:
            sys.exit(f"docs: add {page.relative_to(ROOT)} to the navigation in scripts/site/mkdocs.yml")
    for name in listed:
        sources.add(ROOT / name)
    services = api_reference.make_pages(ROOT)
    for name, text in services.items():
        sources.write(name, text)
    (folder / "mkdocs.yml").write_text(settings.replace("SERVICES", json.dumps(list(services))), encoding="utf-8")
    return folder / "mkdocs.yml"


def make_search_work_without_a_server(site):
    """On a file:// page a browser neither fetches the index nor starts a worker from a file, so a script has both."""
    [worker] = site.glob("assets/javascripts/workers/search*.min.js")
    (site / "search" / "search_index.js").write_text(f"""\
var __index = {(site / "search" / "search_index.json").read_text(encoding="utf-8")};
var __search = {{
  index: Promise.resolve(__index),
  // The search engine would take the dashes of a flag for operators.
  transform: (query) => (query.match(/\\w+/g) ?? []).map((word) => word + "*").join(" "),
}};
Worker = class extends Worker {{
  constructor() {{ super(URL.createObjectURL(new Blob([{json.dumps(worker.read_text(encoding="utf-8"))}]))); }}
}};
""", encoding="utf-8")


def run(name, command, **options):
    if subprocess.run(command, text=True, check=False, **options).returncode != 0:
        sys.exit(f"docs: {name} has failed")


def build(site):
    with tempfile.TemporaryDirectory(prefix="keel_site_") as scratch:
        folder = pathlib.Path(scratch)
        sources = Sources(folder / "sources")
        shutil.copytree(HERE / "theme", folder / "theme")
        shutil.copy(ROOT / "server/console/pages/icon.svg", folder / "theme" / "keel.svg")
        settings = write_settings(folder, sources)
        doxyfile = (ROOT / "docs" / "Doxyfile").read_text(encoding="utf-8")
        run("Doxygen", ["doxygen", "-"], cwd=ROOT / "docs", input=f'{doxyfile}\nHTML_OUTPUT = "{folder}/sdk"\n')
        run("MkDocs", [sys.executable, "-m", "mkdocs", "build", "--quiet", "--config-file", settings, "--site-dir", site])
        # The page for unknown paths has absolute links, and only a server would show it.
        (site / "404.html").unlink()
        pages = sorted(site.rglob("*.html"))
        shutil.copytree(folder / "sdk", site / SDK)
    make_search_work_without_a_server(site)
    if problems := list(links.find_problems(site, pages)):
        sys.exit("\n".join(f"docs: {problem}" for problem in problems))
    print(f"docs: pages={len(pages)} broken_links=0\nOpen {(site / 'index.html').as_uri()}")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    build(pathlib.Path(os.path.abspath(sys.argv[1])))
