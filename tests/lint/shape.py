"""Checks the form of files: the start of headers, the length of files and functions, and forbidden words and paths."""

import functools
import re

from tests.lint.source import TOKENS, Complaint

FILE_LINES_MAX = 500
FUNCTION_LINES_MAX = 70
# Only code has a length limit. Documents may be as long as they need to be.
LENGTH_BOUND_SUFFIXES = {".h", ".cc", ".py", ".sh", ".cmake"}


def check_header(source):
    """Checks that a header starts with a comment about its purpose, followed by #pragma once."""
    if source.suffix != ".h":
        return
    if not source.lines or not source.lines[0].startswith("//"):
        yield Complaint(source.path, 1,
                        "a header must start with a comment that says its purpose, owner and thread")
    for number, line in enumerate(source.lines, start=1):
        if line.startswith("//") or not line.strip():
            continue
        if line != "#pragma once":
            yield Complaint(source.path, number, "#pragma once must come directly after the opening comment")
        return
    yield Complaint(source.path, max(1, len(source.lines)), "#pragma once is missing")


MUTANT_HEADERS = {"base/mutant.h", "base/mutant_list.h"}


def check_mutants(source):
    """Checks that headers contain no mutant. Only .cc files with a mutant are compiled twice, so files
    without one would use the wrong version of the header."""
    if source.suffix != ".h" or str(source.path) in MUTANT_HEADERS:
        return
    for number, line in enumerate(source.lines, start=1):
        if "KEEL_MUTANT" in line or '"base/mutant.h"' in line:
            yield Complaint(source.path, number,
                            "a header must not use a mutant: move the code that it changes to a .cc file")


def check_file_length(source):
    if source.suffix in LENGTH_BOUND_SUFFIXES and len(source.lines) > FILE_LINES_MAX:
        yield Complaint(source.path, FILE_LINES_MAX + 1,
                        f"the file has {len(source.lines)} lines, but the limit is {FILE_LINES_MAX}: "
                        f"split it by purpose")


def check_function_length(source):
    if not source.is_cpp or len(source.lines) <= FUNCTION_LINES_MAX:
        return
    for first, last in functions_of(source):
        length = last - first + 1
        if length > FUNCTION_LINES_MAX:
            yield Complaint(source.path, first,
                            f"the function has {length} lines, but the limit is {FUNCTION_LINES_MAX}: "
                            f"move parts of it to functions of their own")


SCOPE = re.compile(r"\b(?:namespace|class|struct|union|enum)\b|\bextern\s*$")
# An assignment, but not a comparison, the name of an operator or the default value of a template
# argument.
ASSIGNMENT = re.compile(r"(?<![=!<>+\-*/%&|^r])=(?![=\]])")
# The end of a constructor's head before the braces that initialise a member.
MEMBER_TO_INITIALISE = re.compile(r"(?<!:):(?!:)[^:]*\b(?!noexcept\b|try\b)\w+\s*$")


def functions_of(source):
    """Yields (first line, last line) of each function, from its opening to its closing brace.

    This only counts braces in code without comments and literals. Every outermost block that is neither a namespace
    nor a type nor a table counts as a function.
    """
    stack = []  # (kind, line of the opening brace, text before the brace) of every open block
    head = ""
    for number, code, character in source.braces_and_semicolons():
        head += code
        if character == "{":
            inside_code = any(kind != "scope" for kind, _, _ in stack)
            stack.append(("inner" if inside_code else kind_of(head), number, head))
            head = ""
        elif character == "}" and stack:
            kind, first, before = stack.pop()
            if kind == "function":
                yield first, number
            # After `: member_{1}` or `(v = {}` the head continues.
            head = before + "{}" if kind == "value" else ""
        else:
            head = ""


def kind_of(head):
    outside = without_brackets(head)
    if "(" in outside or ("(" in head and MEMBER_TO_INITIALISE.search(outside)):
        return "value"
    is_table = ASSIGNMENT.search(outside) and "[" not in head
    if "(" in head and not is_table:
        return "function"
    return "scope" if SCOPE.search(outside) else "table"


def without_brackets(text):
    """Removes everything in round and angle brackets, so that `template <class T>` does not look like a class."""
    while True:
        shorter = re.sub(r"\([^()]*\)|<[^<>]*>", " ", text)
        if shorter == text:
            return text
        text = shorter


STANDARD_LOCK = re.compile(r"std::(?:\w*mutex|condition_variable\w*|lock_guard|(?:unique|shared|scoped)_lock)\b")
MUTEX = re.compile(r"\bMutex\s+(?P<name>\w+)\s*[;\[{]")


def check_mutexes(source):
    """Checks that the product locks in a way that clang's thread-safety analysis can follow."""
    if not source.is_cpp or source.path.startswith(("tests/", "base/mutex.h")):
        return
    if not STANDARD_LOCK.search(source.code) and "Mutex" not in source.code:
        return
    guarding = set(re.findall(r"KEEL_GUARDED_BY\((\w+)\)", source.code))
    # A comment is about its own line or, if it fills the line, about the next one.
    commented = {number + fills_line for number, _, fills_line in comment_lines(source)}
    for number, line in enumerate(source.code_lines, start=1):
        if match := STANDARD_LOCK.search(line):
            yield Complaint(source.path, number,
                            f"clang cannot check {match.group(0)}: use the classes of base/mutex.h")
        match = MUTEX.search(line)
        if match and match["name"] not in guarding and number not in commented:
            yield Complaint(source.path, number,
                            f"{match['name']} guards nothing: mark its fields with KEEL_GUARDED_BY, "
                            f"or say in a comment what it is for")


# Folders that exist only on one person's machine. A file that names them does not work elsewhere.
MACHINE_FOLDERS = ("home", "root", "Users", "mnt", "work", "farm")
MACHINE_PATH = re.compile(r"(?<![\w.~}$*-])/(?:" + "|".join(MACHINE_FOLDERS) + r")/")


def check_machine_paths(source):
    if not any(f"/{folder}/" in source.text for folder in MACHINE_FOLDERS):
        return
    for number, line in enumerate(source.lines, start=1):
        if match := MACHINE_PATH.search(line):
            yield Complaint(source.path, number,
                            f"{match.group(0)} is a path on one machine: use a path relative to the root of the tree")


IMPORT_PATH_CHANGE = re.compile(r"[^#]*\bsys\.path(?:\.(?:insert|append|extend|remove|pop)\(|(?:\[[^]]*\])?\s*\+?=(?!=))")


def check_import_path(source):
    if source.suffix != ".py" or "sys.path" not in source.text:
        return
    for number, line in enumerate(source.lines, start=1):
        if IMPORT_PATH_CHANGE.match(line):
            yield Complaint(source.path, number,
                            "sys.path must not change: import from the root of the tree, and start programs with `python3 -m`")


# Words that earlier names in this tree used, but that are not standard terms. CONTRIBUTING.md has
# the glossary.
PRIVATE_WORDS = set("""
    applicant asked asker chore chores chronicle contender crowd crowds deed depot desk doorkeeper
    entomb excuse excused excuses finale furniture gravity handicap handicapped heed housekeep hurry
    introducer janitor keeper keepers lively mend narrate narrator occasional office offices platter
    publisher quarries quarry reign remark remarks sayings scout shunned sight surroundings told upkeep
    uptake wander waymark waypoint waypoints
""".split())
IDENTIFIER = re.compile(r"[A-Za-z_]\w*")
PART_OF_IDENTIFIER = re.compile(r"[A-Z]?[a-z]+|[A-Z]+")


@functools.cache
def private_words_in(identifier):
    return [word.lower() for word in PART_OF_IDENTIFIER.findall(identifier) if word.lower() in PRIVATE_WORDS]


def check_private_words(source):
    if not source.is_cpp or not any(map(private_words_in, set(IDENTIFIER.findall(source.code)))):
        return
    for number, line in enumerate(source.code_lines, start=1):
        for identifier in IDENTIFIER.findall(line):
            for word in private_words_in(identifier):
                yield Complaint(source.path, number,
                                f"'{identifier}': '{word}' is not a standard term: "
                                f"use the one from the glossary in CONTRIBUTING.md")


# A clause such as "What a leader knows" has no subject that does something: say who does what.
OPENING_CLAUSE = re.compile(r"(?:what|who|whoever)\b", re.IGNORECASE)
HASH_COMMENT = re.compile(r"(?:^\s*|\s\s)#+\s+(?P<text>.*)")
DOCSTRING = re.compile(r'^\s*"""(?P<text>.*)')


def check_comment_openings(source):
    """Reports each comment that opens with What, Who or Whoever."""
    for number, text in comment_openings(source):
        if match := OPENING_CLAUSE.match(text):
            yield Complaint(source.path, number,
                            f"a comment opens with '{match.group(0)}': write a sentence that says who does what")


def comment_openings(source):
    """Yields the line number and the text of the first line of each comment."""
    previous = None  # the last line that a comment filled completely
    for number, text, fills_line in comment_lines(source):
        if text and not (fills_line and previous == number - 1):
            yield number, text
        previous = number if fills_line and text else None


def comment_lines(source):
    """Yields (line number, text, whether the line holds nothing else) for each line of a comment."""
    if source.is_cpp or source.suffix == ".proto":
        for match in TOKENS.finditer(source.text):
            if match.lastgroup == "line":
                start = source.text.rfind("\n", 0, match.start()) + 1
                yield (source.text.count("\n", 0, start) + 1, match.group("line").lstrip("/ "),
                       not source.text[start:match.start()].strip())
    elif source.suffix in {".py", ".sh", ".cmake", ".txt", ""}:
        for number, line in enumerate(source.lines, start=1):
            if match := ("#" in line and HASH_COMMENT.search(line)) or DOCSTRING.match(line):
                yield number, match.group("text"), line.lstrip().startswith("#")
