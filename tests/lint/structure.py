"""Checks that the tree shows its design: folders and classes stay small, and includes between folders point one way."""

import collections
import graphlib
import posixpath
import re

from tests.lint import layers
from tests.lint.shape import kind_of
from tests.lint.source import Complaint

FOLDER_FILES_MAX = 40
CLASS_FIELDS_MAX = 30
# Classes that may have more fields: the limit of each, which is its size today, and the reason.
LARGE_CLASSES = {
    ("raft/raft.h", "Raft"): 50,  # the state of the Raft paper, whose rules each read most of it
}

CLASS = re.compile(r"\b(?:class|struct)\s+(?:\[\[\w+\]\]\s+)?((?:\w+::)*\w+)[^()]*$")
# Google's style ends the fields of a class with an underscore. Plain structs, such as options, hold no state of their own.
FIELD = re.compile(r"\b[a-z]\w*_\s*(?:[;={\[]|KEEL_GUARDED_BY)")


def is_product(source):
    return source.is_cpp and not source.path.startswith("tests/")


def check_folder_sizes(sources):
    folders = collections.defaultdict(list)
    for source in filter(is_product, sources.values()):
        folders[posixpath.dirname(source.path)].append(source.path)
    for folder, paths in folders.items():
        if len(paths) > FOLDER_FILES_MAX:
            yield Complaint(paths[0], 1, f"{folder}/ has {len(paths)} files of C++, but the limit is {FOLDER_FILES_MAX}: split it by subject")


def check_folder_cycles(sources):
    """The table of layers orders the large folders. This rule also holds for the folders inside them."""
    includes = collections.defaultdict(dict)  # for each folder, the folders that it includes, each with an example
    for source in filter(is_product, sources.values()):
        folder = posixpath.dirname(source.path)
        for number, _, name in layers.includes_of(source):
            if name in sources and posixpath.dirname(name) != folder:
                includes[folder].setdefault(posixpath.dirname(name), (source.path, number))
    try:
        graphlib.TopologicalSorter(includes).prepare()
    except graphlib.CycleError as error:
        cycle = error.args[1][::-1]
        yield Complaint(*includes[cycle[0]][cycle[1]],
                        f"these folders include each other: {' -> '.join(cycle)}: move the shared code to the lower one")


def classes_of(source):
    """Yields the name, the first line and the number of fields of each class."""
    stack = []  # for every open block: [name or None, line, fields]
    for number, head, character in source.braces_and_semicolons():
        if character in "{;" and stack and stack[-1][0] and FIELD.search(head.partition("=")[0] + character) and ") :" not in head:
            stack[-1][2] += 1
        if character == "{":
            found = CLASS.search(head)
            stack.append([found[1] if found and kind_of(head) == "scope" else None, number, 0])
        elif character == "}" and stack and (block := stack.pop())[0]:
            yield tuple(block)


def check_class_sizes(source):
    if not is_product(source) or len(FIELD.findall(source.code)) <= CLASS_FIELDS_MAX:
        return
    for name, line, fields in classes_of(source):
        limit = LARGE_CLASSES.get((source.path, name), CLASS_FIELDS_MAX)
        if fields > limit:
            yield Complaint(source.path, line,
                            f"{name} has {fields} fields, but the limit is {limit}: take out a class that owns some of them")
