"""Reads the files of the source tree for the rules, with and without comments and string literals."""

import dataclasses
import functools
import pathlib
import re

CPP_SUFFIXES = {".h", ".cc"}
# Files with text that people read or write. The rules ignore all others, such as images and
# archives.
TEXT_SUFFIXES = CPP_SUFFIXES | {
    ".py", ".java", ".sh", ".cmake", ".txt", ".md", ".json", ".yaml", ".yml", ".proto", ".service", ".timer", ""}
# Generated or downloaded files: folders that are skipped everywhere, and folders that are skipped
# at the top of the tree.
SKIPPED_ANYWHERE = {"__pycache__", "node_modules", ".git"}
SKIPPED_AT_THE_TOP = {"build", ".cache", ".vscode", ".idea"}
BRACE_OR_SEMICOLON = re.compile(r"([{};])")


@dataclasses.dataclass(frozen=True)
class Complaint:
    path: str
    line: int
    text: str

    def __str__(self):
        return f"{self.path}:{self.line}: {self.text}"


@dataclasses.dataclass(frozen=True)
class Source:
    path: str
    text: str

    @functools.cached_property
    def lines(self):
        return self.text.split("\n")[: -1 if self.text.endswith("\n") else None]

    @functools.cached_property
    def code(self):
        """The C++ with spaces instead of comments and literals, so that columns stay the same."""
        return blank(self.text)

    @functools.cached_property
    def code_lines(self):
        return self.code.split("\n")[: len(self.lines)]

    def braces_and_semicolons(self):
        """Yields each {, } and ; outside of directives, as (line number, the code since the previous one, character)."""
        code = ""
        for number, line in enumerate(self.code_lines, start=1):
            if line.lstrip().startswith("#"):
                continue
            *parts, rest = BRACE_OR_SEMICOLON.split(line)
            for text, character in zip(parts[::2], parts[1::2]):
                yield number, code + text, character
                code = ""
            code += rest + " "

    @functools.cached_property
    def suffix(self):
        return pathlib.PurePosixPath(self.path).suffix

    @property
    def is_cpp(self):
        return self.suffix in CPP_SUFFIXES


# The alternatives are tried in this order, so that a quote inside a comment starts no string, and
# the quote in 1'000'000 starts no character.
TOKENS = re.compile(
    r"""
    (?=[R/"'0-9])(?:  # only for speed
      (?P<raw>R"(?P<mark>[^()\s\\]{0,16})\(.*?\)(?P=mark)")
    | (?P<line>//[^\n]*)
    | (?P<block>/\*.*?\*/)
    | (?P<string>"(?:\\.|[^"\\\n])*")
    | (?P<number>\b[0-9][0-9a-zA-Z'.]*)
    | (?P<character>'(?:\\.|[^'\\\n])+'))
    """,
    re.VERBOSE | re.DOTALL)


def blank(text):
    def replace(match):
        if match.lastgroup == "number" or match.group("number"):
            return match.group(0).replace("'", "0")
        return "\n".join(" " * len(line) for line in match.group(0).split("\n"))

    return TOKENS.sub(replace, text)


def read_tree(root):
    """Returns all text files under `root`, keyed by their relative path."""
    root = pathlib.Path(root)
    sources = {}
    for path in sorted(files_below(root, SKIPPED_ANYWHERE | SKIPPED_AT_THE_TOP)):
        if path.suffix in TEXT_SUFFIXES:
            name = path.relative_to(root).as_posix()
            sources[name] = Source(name, path.read_text(encoding="utf-8", errors="replace"))
    return sources


def files_below(folder, skipped):
    """Does not enter the skipped folders, because build/ may have far more files than the sources."""
    for path in folder.iterdir():
        if path.name in skipped or path.is_symlink():
            continue
        if path.is_dir():
            yield from files_below(path, SKIPPED_ANYWHERE)
        elif path.is_file():
            yield path
