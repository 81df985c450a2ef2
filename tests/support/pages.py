"""Reads the blocks of the documentation, and the comments that tell tests how to run them.

CONTRIBUTING.md, "Commands in the documentation", describes the comments."""

import dataclasses
import pathlib
import re
import textwrap

from tests.support.settings import ROOT

DEFAULT_TEST = "tests/system/docs/pages_test.py"
NOTES = {"file", "shows", "fails", "background", "meanwhile", "interrupt", "slow", "by", "cannot run"}
# No test runs these lines of a block.
LEFT_OUT = {
    "./run test": "it runs the tests of the pages",
}
PART = re.compile(
    r"^(?P<indent> *)```(?P<language>[^\n]*)\n(?P<text>.*?)^ *```$"
    r"|^ *<!-- test (?P<note>[a-z ]+?)(?::\s(?P<value>.*?))?\s*-->$"
    r"|(?<=\n\n)(?P<indented>(?: {4}[^\n]*\n)+)", re.MULTILINE | re.DOTALL)
PROMPTED = re.compile(r"^\$ ([^\n]*<< *'?(\w+)'?[^\n]*\n.*?^\2\n|(?:[^\n]*\\\n)*[^\n]*\n)", re.MULTILINE | re.DOTALL)


@dataclasses.dataclass
class Block:
    place: str  # "docs/reference/api.md:68"
    language: str  # "setup" for the commands in a comment
    text: str
    notes: dict

    @property
    def is_shell(self):
        return self.language in ("sh", "console") and "file" not in self.notes

    @property
    def script(self):
        """The commands, without the prompts and the output that a `console` block shows."""
        text = "".join(found[1] for found in PROMPTED.finditer(self.text)) if self.language == "console" else self.text
        return "".join(line for line in text.splitlines(keepends=True) if without_comment(line) not in LEFT_OUT)

    @property
    def commands(self):
        """The lines of the script, without comments, and joined where they end in a backslash."""
        return [line for line in map(without_comment, self.script.replace("\\\n", "").splitlines()) if line]


def without_comment(line):
    return re.sub(r"(^|\s)#(\s.*)?$", "", line.strip()).strip()


def all_pages():
    patterns = ("README*.md", "docs/**/*.md", "deploy/README.md")
    return [str(path.relative_to(ROOT)) for pattern in patterns for path in sorted(ROOT.glob(pattern))]


def parse(page, text):
    blocks, notes, test = [], {}, DEFAULT_TEST
    for part in PART.finditer(text):
        place = f"{page}:{text.count(chr(10), 0, part.start()) + 1}"
        if part["note"] == "setup":
            blocks.append(Block(place, "setup", part["value"] + "\n", {"by": test}))
        elif part["note"] == "page by":
            test = part["value"]
        elif part["note"] in NOTES:
            notes[part["note"]] = part["value"] or ""
        elif part["note"]:
            raise AssertionError(f"{place}: unknown comment 'test {part['note']}': see CONTRIBUTING.md")
        else:
            body = textwrap.dedent(part["indented"] or part["text"])
            blocks.append(Block(place, part["language"] or "", body, {"by": test} | notes))
            notes = {}
    return blocks


def read(page):
    return parse(page, (ROOT / page).read_text(encoding="utf-8"))


def join_blocks(pages, language):
    """Returns the programs or outputs of some pages by name. The blocks that begin with "```LANGUAGE NAME" are joined."""
    texts = {}
    for page in pages:
        for block in read(page):
            kind, _, name = block.language.partition(" ")
            if kind == language and name:
                texts[name] = texts.get(name, "") + block.text
    return texts


def shell_blocks(page, test):
    """Returns the blocks of a page that the test in the file `test` must run, all of them."""
    name = str(pathlib.Path(test).resolve().relative_to(ROOT))
    return [block for block in read(page) if block.is_shell and block.notes["by"] == name and "cannot run" not in block.notes]
